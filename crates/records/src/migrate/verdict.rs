//! Converts `verdict.json`. Format 1 has an occurrence of a failure up to three times: as a report, an incident and a violation.

use std::path::Path;

use checker::{AnomalyKind, Valid, Verdict, Violation};
use serde::Deserialize as _;
use serde_json::{Result, Value};

use super::{failure, or_default, run_end, sentences, set, take};
use crate::plan::Plan;
use crate::result::account::Kind;
use crate::result::checks::{CheckVerdict, Facts, Kept};
use crate::result::failure::anomalies::Loss;
use crate::result::failure::wording::{self, Host};
use crate::result::failure::{Circumstances, Class, Detection, Failure, Symptom, keys};
use crate::result::library;
use crate::result::verdict::Figures;
use crate::run::cause::{self, Cause};

/// A detection, and the symptom that its sentences give.
struct Found {
    detection: Detection,
    symptom: Symptom,
}

pub(super) fn file(file: &mut Value, directory: &Path) -> Result<()> {
    let checks = Vec::<Verdict>::deserialize(&file["verdicts"])?;
    let figures: Option<Figures> = or_default(&file["figures"]);
    let incidents: Vec<Value> = or_default(&take(file, "incidents"));

    // A start that failed has no failures, but may have crashes.
    let list = if figures.is_some() {
        "failures"
    } else {
        "start_crashes"
    };
    let stored: Vec<Value> = or_default(&file[list]);
    let best = Vec::from_iter(stored.iter().map(|failure| failure["incident"].as_u64()));
    let mut failures = stored
        .into_iter()
        .map(failure::read)
        .collect::<Result<Vec<_>>>()?;

    // The migration of the plan reads the verdict, so this must not call it.
    let text = std::fs::read_to_string(directory.join(crate::PLAN)).unwrap_or_default();
    let mut plan = serde_json::from_str(&text).unwrap_or_default();
    super::plan::rename_words(&mut plan);
    let plan: Plan = or_default(&plan);

    let found = if incidents.is_empty() {
        let failed = checks.iter().filter(|check| check.valid == Valid::No);
        failed.flat_map(of_check).collect()
    } else {
        incidents
            .iter()
            .map(|incident| of_incident(incident, &checks))
            .collect::<Result<Vec<_>>>()?
    };

    for (
        rank,
        Found {
            mut detection,
            symptom,
        },
    ) in found.into_iter().enumerate()
    {
        detection.rank = Some(rank);
        let owners = Vec::from_iter((0..best.len()).filter(|at| best[*at] == Some(rank as u64)));
        let stored = &mut failures[..best.len()];

        if !owners.is_empty() {
            for owner in owners {
                merge(&mut stored[owner], detection.clone(), true);
            }
        } else if let Some(owner) = owner_of(&detection, stored) {
            let is_first = owner.rank().is_none() && incidents.is_empty();
            merge(owner, detection, is_first);
        } else {
            // A node that only gave a wrong reply may not be the faulty one.
            let is_of_node = !matches!(symptom.class, Class::LostWrite | Class::Anomaly);
            let node = detection.node_id.as_deref().filter(|_| is_of_node);
            let service = node.and_then(|node| keys::service_of(node, &plan.layout()));
            add_guess(
                &mut failures,
                Symptom { service, ..symptom },
                detection,
                circumstances(&plan, figures.as_ref()),
            );
        }
    }

    if figures.is_none() {
        set(file, "start_failures", failures.split_off(best.len()));
    }
    set(file, list, failures);
    set(
        file,
        "verdicts",
        Vec::from_iter(checks.iter().map(check_verdict)),
    );
    Ok(())
}

fn check_verdict(check: &Verdict) -> CheckVerdict {
    let details = &check.details;
    let facts = Facts {
        quotes: details["causes"].is_array().then(|| quotes(check)),
        writes: (check.checker == "kept").then(|| or_default(details)),
        shown_by: or_default(&details["shown_by"]),
        liveness: or_default(&details["liveness"]),
        assertions: details.get("assertions").and_then(|_| or_default(details)),
        bad_backup: or_default(&details["flaws"][0]["backup"]["number"]),
        is_lenient: details.get("strict").is_some(),
    };

    CheckVerdict {
        facts,
        ..CheckVerdict::new(&check.checker, check.valid, &check.summary)
    }
}

fn causes(check: &Verdict) -> Vec<Cause> {
    let mut causes: Vec<Cause> = or_default(&check.details["causes"]);
    causes.iter_mut().for_each(run_end::complete_cause);
    causes
}

fn quotes(check: &Verdict) -> Vec<String> {
    let causes = causes(check);
    let errors: Option<Vec<String>> = or_default(&check.details["errors"]);

    let mut quotes = cause::quotes(&causes);
    quotes.extend(
        errors.unwrap_or_else(|| Vec::from_iter(sentences::last_error(&check.summary, &causes))),
    );
    quotes
}

fn of_incident(incident: &Value, checks: &[Verdict]) -> Result<Found> {
    let mut detection = Detection::deserialize(incident)?;
    let check = checks.iter().find(|check| check.checker == detection.check);
    let position: Option<usize> = or_default(&incident["violation"]);
    let violation = check
        .zip(position)
        .and_then(|(check, position)| check.violations.get(position));

    if let Some((check, violation)) = check.zip(violation) {
        let mut proof = library::proof(check, violation);
        proof.pair_says_all = detection.explanation.is_none();

        detection.what.clone_from(&violation.anomaly);
        detection.explanation = Some(violation.explanation.clone());
        detection.notes.clear();
        detection.proof = Some(proof);
    } else if let Some(line) = &detection.line {
        detection.what = wording::normalized(&line.message, Host::UNKNOWN);
        detection.lines = Some(vec![line.text.clone()]);
    } else if let Some(check) = check {
        detection.what = wording::normalized(&check.summary, Host::UNKNOWN);
    }
    Ok(with_symptom(detection))
}

/// Returns what a check has found, for a file without incidents. `ordeal check` finds more in the run's other files.
fn of_check(check: &Verdict) -> Vec<Found> {
    let summarized = Detection {
        check: check.checker.clone(),
        what: wording::normalized(&check.summary, Host::UNKNOWN),
        lines: Some(vec![check.summary.clone()]),
        ..Detection::default()
    };
    if let Some(output) = check.details["output"].as_str() {
        let symptom = sentences::symptom_of_own_check(&check.checker, output);
        return vec![Found {
            detection: summarized,
            symptom,
        }];
    }

    let mut all = Vec::from_iter(
        check
            .violations
            .iter()
            .map(|violation| of_violation(check, violation)),
    );
    for (position, detection) in all.iter_mut().enumerate() {
        // The failed assertions have the order of the violations.
        let example = &check.details["assertions"][position]["failure"];
        if example.is_object() {
            detection.node_id = or_default(&example["origin"]["node"]);
            detection.node.clone_from(&detection.node_id);
            detection.at_ns = or_default(&example["time_ns"]);
            detection.certain_ns = detection.at_ns;
        }
    }
    all.extend(
        causes(check)
            .iter()
            .filter_map(|cause| of_cause(check, cause)),
    );
    if Class::of_check(&check.checker) == Class::ServiceLevel {
        let limits = check.details.as_object().into_iter().flatten();
        all.extend(
            limits
                .filter(|(_, limit)| limit["valid"] == "no")
                .map(|(name, _)| Detection {
                    what: name.clone(),
                    ..summarized.clone()
                }),
        );
    }

    if all.is_empty() {
        all.push(summarized);
    }
    all.into_iter().map(with_symptom).collect()
}

fn of_violation(check: &Verdict, violation: &Violation) -> Detection {
    let name = violation.anomaly.clone();
    let proof = library::proof(check, violation);
    let last = proof.essential().max_by_key(|operation| operation.end_ns);
    let node = last.and_then(|last| last.node.as_deref().map(String::from));
    let at_ns = last.and_then(|last| last.end_ns);

    let kind = match (
        Class::of_check(&check.checker),
        Loss::shown_by(violation.kind()),
    ) {
        (Class::Assertion | Class::Command, _) => Kind::OwnTest(name),
        (Class::Invariant, _) => Kind::Invariant(name),
        (_, Loss::Missing) if check.details["lost"].is_array() => {
            let kept: Kept = or_default(&check.details);
            Kind::Gone {
                lost: kept.lost.len() as u64,
                acknowledged: kept.acknowledged,
            }
        }
        (_, Loss::Missing | Loss::Undone) => Kind::Undone(name),
        _ if violation.kind() == Some(AnomalyKind::NotLinearizable) => Kind::NoOrder,
        _ => Kind::Anomaly(name),
    };

    Detection {
        check: check.checker.clone(),
        what: violation.anomaly.clone(),
        kind,
        key: violation.key.as_deref().map(String::from),
        node_id: node.clone(),
        node,
        at_ns,
        certain_ns: at_ns,
        explanation: Some(violation.explanation.clone()),
        proof: Some(proof),
        ..Detection::default()
    }
}

fn of_cause(check: &Verdict, cause: &Cause) -> Option<Detection> {
    let line = cause.line.as_ref();
    let message = line.map(|line| wording::normalized(&line.message, Host::UNKNOWN));

    Some(Detection {
        check: check.checker.clone(),
        what: message.or(cause.exit.clone())?,
        kind: match cause.kind {
            cause::Kind::Crash => Kind::Crash,
            cause::Kind::FailedStart => Kind::FailedStart,
            cause::Kind::FailedRecovery => Kind::NoRecovery,
            cause::Kind::ForbiddenLine => Kind::Logged,
        },
        node: Some(cause.node.clone()),
        node_id: Some(cause.node.clone()),
        at_ns: Some(cause.time_ns),
        certain_ns: Some(cause.time_ns),
        explanation: cause
            .exit
            .as_ref()
            .map(|exit| format!("{} {exit}.", cause.node)),
        lines: Some(Vec::from_iter(line.map(|line| line.text.clone()))),
        line: cause.line.clone(),
        exit: cause.exit.clone(),
        status: cause.end.as_ref().map(ToString::to_string),
        ..Detection::default()
    })
}

fn with_symptom(detection: Detection) -> Found {
    let explanation = detection.explanation.as_deref().unwrap_or_default();
    let symptom = sentences::symptom(&detection.check, &detection.what, explanation);
    Found { detection, symptom }
}

/// Says how sure it is that a report describes a detection. `None` for the report of another check.
fn likeness(report: &Detection, detection: &Detection) -> Option<(bool, bool)> {
    let has_same_text = report.lines().first() == detection.lines().first();
    (report.check == detection.check).then_some((has_same_text, report.what == detection.what))
}

fn owner_of<'a>(detection: &Detection, failures: &'a mut [Failure]) -> Option<&'a mut Failure> {
    let ranked = failures.iter_mut().rev().filter_map(|failure| {
        let best = failure
            .detections
            .iter()
            .filter_map(|report| likeness(report, detection))
            .max()?;
        Some((best, failure))
    });
    ranked
        .max_by_key(|(best, _)| *best)
        .map(|(_, failure)| failure)
}

/// Joins a detection with the report that is most like it. Known entries still see exactly the reports of the file.
fn merge(failure: &mut Failure, detection: Detection, is_best: bool) {
    let reports = failure.detections.iter().enumerate().rev();
    let twin = reports.max_by_key(|(_, report)| {
        (
            is_best && !report.follows,
            likeness(report, &detection),
            report.rank.is_none(),
        )
    });
    let Some((position, report)) = twin else {
        return failure.detections.push(detection);
    };
    let is_taken = report.rank.is_some();
    let report = report.clone().without_proof();

    let mut merged = Detection {
        check_in_copy: report.check_in_copy,
        what: report.what,
        follows: report.follows,
        lines: report.lines,
        shown: report.shown,
        site: report.site,
        exit: report.exit,
        status: report.status,
        ..detection
    };
    merged.drop_repeated_lines();

    if is_best && failure.certain_ns.is_none() {
        failure.began_ns = failure.began_ns.or(merged.began_ns());
        failure.certain_ns = merged.certain_ns;
    }
    if is_taken {
        failure.detections.push(merged);
    } else {
        failure.detections[position] = merged;
    }
}

fn add_guess(
    failures: &mut Vec<Failure>,
    symptom: Symptom,
    detection: Detection,
    circumstances: Circumstances,
) {
    if let Some(known) = failures.iter_mut().find(|known| known.symptom == symptom) {
        return known.detections.push(detection);
    }

    failures.push(Failure {
        began_ns: detection.began_ns(),
        certain_ns: detection.certain_ns,
        detections: vec![detection],
        ..failure::guessed(symptom, circumstances)
    });
}

/// Returns the circumstances of the whole run, as far as its plan and its figures have them.
fn circumstances(plan: &Plan, figures: Option<&Figures>) -> Circumstances {
    let faults = figures.iter().flat_map(|figures| &figures.faults);
    let effective = faults
        .filter(|kind| kind.with_effect > 0)
        .map(|kind| kind.fault.clone());

    Circumstances {
        workload: Some(plan.stimulus.workload.clone()),
        nodes: Some(plan.stimulus.nodes.into()),
        settings: plan.settings(),
        faults: effective.clone().collect(),
        effective: effective.collect(),
        ..Circumstances::of_system(&plan.target.system)
    }
}
