//! Reads the failures of earlier releases, which stored sentences. No other module knows their wordings.

use std::collections::BTreeSet;
use std::path::Path;

use checker::{History, Valid, Verdict, Violation};
use serde_json::json;

use crate::failures::detection::node_symptom;
use crate::failures::{Alias, Class, Detection, Records, Report, Symptom, wording};
use records::plan::Plan;
use records::result::details::Kept;
pub use records::result::failure::old::{class_of_check, end_of, obstacle_in, output_in};
use records::result::liveness::{Breach, Liveness};
use records::result::verdict::{LOST_WRITE, VerdictFile};
use records::run::assertions::{Assertion, Assertions};
use records::run::backups::Flaw;
use records::run::cause::{self, Cause, End, Kind, LogLine, Sign, Status};
use records::run::injection::Injection;
use records::run::load;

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
    let detections = failed
        .flat_map(|verdict| {
            Detection::all_in_stored(verdict, class_of_check(&verdict.checker), run)
        })
        .collect();
    let mut stored = std::mem::take(&mut file.failures);
    super::add_to(file, detections, run, history);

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

impl Detection {
    /// Recovers what a check found from its stored verdict, which is invalid. That is at least one thing.
    pub(crate) fn all_in_stored(
        verdict: &Verdict,
        class: Class,
        run: Records<'_>,
    ) -> Vec<Detection> {
        let Verdict {
            checker,
            summary,
            details,
            ..
        } = verdict;
        let violations = verdict.violations.iter();

        let mut detections: Vec<Detection> = match class {
            _ if run.plan.contract.checks.contains(checker) => {
                vec![Detection::own_check(
                    checker,
                    details["output"].as_str().unwrap_or_default(),
                    summary,
                )]
            }
            Class::LostWrite | Class::Anomaly => {
                Detection::lost_writes(&verdict.violations, &Kept::of(verdict))
            }
            Class::Invariant | Class::Stuck => violations
                .map(|violation| Detection::named(class, violation))
                .collect(),
            Class::Command => violations
                .map(|violation| Detection::call(violation, output_in(&violation.explanation)))
                .collect(),
            Class::Assertion => {
                let assertions = Assertions::of(verdict).unwrap_or_default().assertions;
                let detect = |(assertion, violation): (&Assertion, &Violation)| {
                    let examples = assertion.counterexamples();
                    Vec::from_iter(examples.map(|example| {
                        Detection::assertion(&assertion.message, example, violation)
                    }))
                };
                assertions.iter().zip(violations).flat_map(detect).collect()
            }
            Class::Backup => Flaw::all_in(verdict)
                .iter()
                .map(Detection::backup)
                .collect(),
            Class::Damage => {
                let key = if details["unnoticed"].is_null() {
                    "at the end"
                } else {
                    "unnoticed"
                };
                vec![Detection::summarized(class, key, summary)]
            }
            Class::Crash | Class::Logged => cause::of(verdict)
                .iter()
                .map(|cause| Detection::failed_start(cause, summary, run.directory))
                .collect(),
            Class::NoRecovery => Detection::failed_recovery(&cause::of(verdict), summary, run),
            Class::Outage => {
                let [from_ns, to_ns] =
                    ["from_ns", "to_ns"].map(|end| details[end].as_u64().unwrap_or(0));
                vec![Detection::outage(from_ns..=to_ns, summary, run)]
            }
            Class::Calm => {
                let breaches = Liveness::of([verdict]).breaches;
                let detect = |breach: &Breach| {
                    Detection::breach(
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
                Detection::broken_limits(&broken.map(|(name, _)| name.clone()).collect(), summary)
            }
        };

        if detections.is_empty() {
            detections.push(Detection::unexplained(class, summary));
        }
        detections
            .into_iter()
            .map(|detection| detection.by(checker))
            .collect()
    }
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
    pub(super) fn of(cause: &'a Cause, end: Option<&End>) -> FormerCause<'a> {
        let has_exited = end.is_some_and(|end| matches!(end.status, Status::Code(_)));
        let line = cause
            .former
            .as_ref()
            .map_or(cause.line.as_ref(), |former| former.line.as_ref())
            .filter(|line| has_exited || line.sign >= Sign::Error);

        let reason = line.map(|line| {
            let message = wording::key(&line.message);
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
            !what.bytes().any(|byte| byte.is_ascii_digit()) && wording::normalized(what) == own_what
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
        || report
            .aliases
            .iter()
            .any(|alias| matches!(alias, Alias::Name(name) if is(&report.check, name)))
        || (class == Class::LostWrite && is("kept", LOST_WRITE))
        || (report.exit.is_some() && is("nodes", &report.what))
}
