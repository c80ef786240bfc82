//! Reads the failures of earlier releases, which stored sentences. Also makes the names by which old entries know
//! a failure. No other module of this crate knows the wordings of those releases.

use std::collections::BTreeSet;
use std::path::Path;

use checker::{History, Valid, Verdict, Violation};
use serde_json::json;

use crate::failures::kinds::node_symptom;
use crate::failures::{
    Alias, Class, Failure, Proof, Records, Report, RunFailure, Symptom, wording,
};
use records::plan::Plan;
use records::result::details::Kept;
pub(super) use records::result::failure::old::class_of_check;
use records::result::failure::old::{end_of, obstacle_in, output_in};
use records::result::failure::wording::Host;
use records::result::liveness::{Breach, Liveness};
use records::result::verdict::{LOST_WRITE, VerdictFile};
use records::run::assertions::Assertions;
use records::run::backups::Flaw;
use records::run::calls::CallValue;
use records::run::cause::{self, Cause, End, Kind, LogLine, Obstacle, Sign, Status};
use records::run::injection::Injection;
use records::run::load;
use records::run::run_end::{ClientErrors, RunEnd};

/// The first release called every failure so that had neither an anomaly nor a log line.
pub(super) const UNNAMED: &str = "failed";

fn lacks_incidents(file: &VerdictFile) -> bool {
    file.incidents.is_empty()
        && file
            .verdicts
            .iter()
            .any(|verdict| verdict.valid == Valid::No)
}

/// Does what [`complete`] does without the history, which `--keep` may have deleted.
pub(super) fn complete_from_files(file: &mut VerdictFile, directory: &Path, plan: &Plan) {
    if !lacks_incidents(file) {
        return;
    }

    // A missing or damaged file only leaves the circumstances incomplete.
    let ending = load::ending(directory).unwrap_or_default();
    let run = Records {
        directory,
        plan,
        ending: ending.as_ref(),
        injections: &load::injections(directory).unwrap_or_default(),
        observations: &load::observations(directory).unwrap_or_default(),
    };
    complete(file, run, &History::default());
}

/// Adds what a `verdict.json` of an earlier release lacks: its incidents, and its failures or their times.
pub fn complete(file: &mut VerdictFile, run: Records<'_>, history: &History) {
    if !lacks_incidents(file) {
        return;
    }

    let failed = file
        .verdicts
        .iter()
        .filter(|verdict| verdict.valid == Valid::No);
    let failures = failed
        .flat_map(|verdict| {
            Failure::all_in_stored(verdict, class_of_check(&verdict.checker), &[], run)
        })
        .collect();
    let mut stored = std::mem::take(&mut file.failures);
    super::add_to(file, failures, run, history);

    // Stored failures keep their keys, which findings and entries have.
    for failure in &mut stored {
        let of_check = file
            .failures
            .iter()
            .filter(|made| made.checks().first() == failure.checks().first());
        let twin = of_check.max_by_key(|made| {
            (
                made.symptom == failure.symptom,
                failure.evidence().starts_with(made.evidence()),
            )
        });

        if let Some(twin) = twin {
            failure.began_ns = twin.began_ns;
            failure.certain_ns = twin.certain_ns;
            failure.incident = twin.incident;
            super::circumstances::narrow_to_failure(failure, &[], run);
        }
    }
    if !stored.is_empty() {
        file.failures = stored;
    }
}

impl Failure {
    /// Recovers what a check found from its stored verdict, which is invalid. That is at least one thing.
    /// `stored` has the failures of the same file.
    pub(crate) fn all_in_stored(
        verdict: &Verdict,
        class: Class,
        stored: &[RunFailure],
        run: Records<'_>,
    ) -> Vec<Failure> {
        let Verdict {
            checker,
            summary,
            details,
            ..
        } = verdict;
        let violations = verdict.violations.iter();

        let mut failures: Vec<Failure> = match class {
            _ if run.plan.contract.checks.contains(checker) => {
                vec![Failure::own_check(
                    checker,
                    details["output"].as_str().unwrap_or_default(),
                    summary,
                    run.host(),
                )]
            }
            Class::LostWrite | Class::Anomaly => {
                let failures = violations.map(Failure::of_violation).collect();
                Failure::with_missing_writes(failures, &Kept::of(verdict))
            }
            Class::Invariant | Class::Stuck => violations
                .map(|violation| {
                    Failure::invariant(class, &violation.anomaly, &violation.explanation)
                })
                .collect(),
            Class::Command => violations
                .map(|violation| stored_call(violation, run.host()))
                .collect(),
            Class::Assertion => stored_assertions(verdict, run.host()),
            Class::Backup => Flaw::all_in(verdict)
                .iter()
                .map(|flaw| Failure::backup(flaw, run.host()))
                .collect(),
            Class::Damage => {
                let key = if details["unnoticed"].is_null() {
                    "at the end"
                } else {
                    "unnoticed"
                };
                vec![Failure::summarized(class, key, summary)]
            }
            Class::Crash | Class::Logged => cause::of(verdict)
                .iter()
                .map(|cause| Failure::failed_start(cause, summary, run))
                .collect(),
            Class::NoRecovery => Failure::failed_recovery(&cause::of(verdict), summary, run),
            Class::Outage => {
                let [from_ns, to_ns] =
                    ["from_ns", "to_ns"].map(|end| details[end].as_u64().unwrap_or(0));
                vec![Failure::outage(from_ns..=to_ns, summary, run)]
            }
            Class::Calm => {
                let breaches = Liveness::of([verdict]).breaches;
                let detect = |breach: &Breach| {
                    Failure::breach(
                        breach,
                        Some(&wording::of_sentence(&breach.words)),
                        &breach.words,
                        run,
                    )
                };
                breaches
                    .iter()
                    .filter(|breach| breach.is_promised)
                    .map(detect)
                    .collect()
            }
            Class::ServiceLevel => {
                let limits = details.as_object().into_iter().flatten();
                let broken = limits.filter(|(_, limit)| limit["valid"] == json!(Valid::No));
                Failure::broken_limits(&broken.map(|(name, _)| name.clone()).collect(), summary)
            }
        };

        if failures.is_empty() || lacks_stored_key(&failures, checker, stored) {
            failures = stored_reports(checker, stored);
        }
        if failures.is_empty() {
            failures.push(failure_in_summary(class, summary));
        }
        failures
            .into_iter()
            .map(|failure| failure.by(checker))
            .collect()
    }
}

fn stored_call(violation: &Violation, host: Host<'_>) -> Failure {
    let value = CallValue {
        output: output_in(&violation.explanation).into(),
        ..CallValue::default()
    };
    Failure::call(
        &violation.anomaly,
        Proof::of(violation),
        &value,
        &violation.explanation,
        host,
    )
}

fn stored_assertions(verdict: &Verdict, host: Host<'_>) -> Vec<Failure> {
    let assertions = Assertions::of(verdict).unwrap_or_default().assertions;

    let mut failures = Vec::new();
    for (assertion, violation) in assertions.iter().zip(&verdict.violations) {
        for example in assertion.counterexamples() {
            failures.push(Failure::assertion(
                assertion,
                example,
                &violation.explanation,
                host,
            ));
        }
    }
    failures
}

/// Returns true if a check once gave a key that its entry alone does not give, such as a key with the place of a crash.
fn lacks_stored_key(failures: &[Failure], check: &str, stored: &[RunFailure]) -> bool {
    // The violations of anomalies are complete, and their keys change only when they are joined.
    let mut events = stored
        .iter()
        .filter(|event| !matches!(event.symptom.class, Class::LostWrite | Class::Anomaly));

    events.any(|event| {
        let is_reported = event.direct_reports().any(|report| report.check == check);
        is_reported
            && !failures
                .iter()
                .any(|failure| gives(failure, &event.symptom))
    })
}

/// Returns true if a failure has the key of a symptom, and the node from which the symptom's service follows.
fn gives(failure: &Failure, symptom: &Symptom) -> bool {
    failure.key() == symptom.key && (symptom.service.is_none() || failure.failed_node().is_some())
}

/// Returns what a check has reported in stored failures. They keep their keys, but their evidence is gone.
fn stored_reports(check: &str, stored: &[RunFailure]) -> Vec<Failure> {
    let mut failures = Vec::new();

    for event in stored {
        for report in event.reports.iter().filter(|report| report.check == check) {
            let explanation = report.lines.first().unwrap_or(&report.what);
            failures.push(Failure {
                aliases: report.aliases.clone(),
                ..Failure::new(event.symptom.clone(), &report.what, explanation)
            });
        }
    }
    failures
}

/// Describes a failure of which an old file has nothing but a sentence. That sentence gives the key too.
pub(crate) fn failure_in_summary(class: Class, summary: &str) -> Failure {
    Failure::summarized(class, &wording::of_sentence(summary), summary)
}

/// Returns the `what` of a failure that has no name of its own. Entries without a class match it, and no key rests on it.
pub(super) fn name_in_entries(sentence: &str) -> String {
    wording::of_sentence(sentence)
}

/// Returns the errors of client programs, for a run that did not count them.
pub(crate) fn client_errors(history: &History) -> ClientErrors {
    let ends = history
        .operations()
        .iter()
        .filter_map(|operation| operation.complete());

    let mut own = ClientErrors::default();
    for error in ends.filter_map(|end| history.columns().error(end)) {
        if error.starts_with("the client program") {
            own.add(error);
        }
    }
    own
}

/// Returns the end of a node. Earlier releases stored it only in words.
pub(super) fn end_of_cause(cause: &Cause) -> Option<End> {
    cause.end.clone().or_else(|| end_of(cause.exit.as_deref()?))
}

/// Returns what kept a cluster from recovering. Earlier releases stored it only in words.
pub(crate) fn obstacles(ending: Option<&RunEnd>, summary: &str) -> Vec<Obstacle> {
    if let Some(ending) = ending.filter(|ending| !ending.obstacles.is_empty()) {
        return ending.obstacles.clone();
    }

    let problem = ending.and_then(|ending| ending.not_recovered.as_deref());
    vec![Obstacle {
        node: ending.and_then(|ending| ending.silent.first().cloned()),
        ..obstacle_in(problem.unwrap_or(summary))
    }]
}

/// The cause of a node's failure in the releases whose keys had no place.
pub(super) struct FormerCause<'a> {
    pub(super) symptom: Option<Symptom>,
    /// The line that gave its key.
    pub(super) line: Option<&'a LogLine>,
    /// True if the node has survived that line.
    pub(super) is_survived: bool,
}

impl<'a> FormerCause<'a> {
    pub(super) fn of(cause: &'a Cause, end: Option<&End>, host: Host<'_>) -> FormerCause<'a> {
        let has_exited = end.is_some_and(|end| matches!(end.status, Status::Code(_)));
        let line = cause
            .former
            .as_ref()
            .map_or(cause.line.as_ref(), |former| former.line.as_ref())
            .filter(|line| has_exited || line.sign >= Sign::Error);

        let reason = line.map(|line| {
            let message = wording::key(&line.message, host);
            match &line.function {
                Some(function) => (line.sign, format!("{message}, in {function}")),
                None => (line.sign, message),
            }
        });

        FormerCause {
            symptom: node_symptom(end, reason),
            line,
            is_survived: line.is_some()
                && cause
                    .former
                    .as_ref()
                    .is_some_and(|former| former.is_survived),
        }
    }

    /// Returns its symptom as an alias, unless the failure still has that one.
    pub(super) fn alias_beside(&self, present: &Symptom) -> Option<Alias> {
        let symptom = self.symptom.clone().filter(|symptom| symptom != present)?;
        Some(if self.is_survived {
            Alias::Survived(symptom)
        } else {
            Alias::Unplaced(symptom)
        })
    }
}

/// Returns the `what` of a crash or a failed recovery in the first release.
pub(super) fn former_name(kind: Kind, line: Option<&LogLine>) -> Option<String> {
    let is_crash = kind == Kind::Crash;
    match line.filter(|line| is_crash || line.sign >= Sign::Error) {
        Some(line) => Some(wording::with_names(&line.message)),
        None => (!is_crash).then(|| UNNAMED.into()),
    }
}

/// Returns the `what` of an outage during these faults.
pub(super) fn name_of_outage<'a>(faults: impl Iterator<Item = &'a Injection>) -> String {
    let names: BTreeSet<String> = faults
        .map(|injection| {
            format!(
                "{} ({})",
                injection.fault,
                wording::of_sentence(&injection.shape)
            )
        })
        .collect();

    if names.is_empty() {
        "connected nodes served nobody, while no fault acted".into()
    } else {
        format!(
            "connected nodes served nobody, during {}",
            Vec::from_iter(names).join(" and ")
        )
    }
}

/// Returns true if any release has given a report the `check` and the `what` of an entry.
pub(super) fn has_name(
    report: &Report,
    class: Class,
    check: Option<&str>,
    what: Option<&str>,
) -> bool {
    let is = |own_check: &str, own_what: &str| {
        // An entry of the first release may name a day. One with a digit must not match other numbers.
        let is_dated = |what: &str| {
            !what.bytes().any(|byte| byte.is_ascii_digit())
                && wording::normalized(what, Host::UNKNOWN) == own_what
        };
        check.is_none_or(|check| check == own_check)
            && what.is_none_or(|what| {
                what == own_what
                    || is_dated(what)
                    || wording::with_secrets_as_data(what) == own_what
            })
    };

    is(&report.check, &report.what)
        || report.check == "old-data" && is("kept", &report.what)
        || report.aliases.iter().any(|alias| match alias {
            Alias::Name(name) => is(&report.check, name),
            Alias::Check(check) => is(check, &report.what),
            Alias::Unplaced(_) | Alias::Survived(_) | Alias::Placed(_) => false,
        })
        || (class == Class::LostWrite && is("kept", LOST_WRITE))
        || (report.exit.is_some() && is("nodes", &report.what))
}
