//! What went wrong in a run, as values, and which of it the user knows already.
//!
//! ```text
//! checks ─► detections ─► one failure for each event ─► verdict.json, journal ─► entries match them
//! ```
//!
//! Two failures are the same if their symptoms are equal. Faults, workload and size are only circumstances.

mod anomalies;
mod circumstances;
mod detection;
mod entry;
mod events;
mod known;
mod legacy;
mod offer;
mod output;
mod scope;
mod sequence;
mod standing;
mod start;
#[cfg(test)]
mod tests;
mod varying;
mod versions;
mod wording;

use std::fmt;
use std::path::Path;

use crate::failures::scope::Scope;
use crate::store::account;
use crate::store::assertions::Assertion;
use crate::store::calls::Prefix;
use crate::store::failure::Report;
use crate::store::injection::Injection;
use crate::store::load::StoredRun;
use crate::store::node_names::NodeNames;
use crate::store::observation::Observation;
use crate::store::plan::Plan;
use crate::store::run_end::RunEnd;
use crate::store::verdict::{Figures, VerdictFile};

pub use crate::store::failure::{Circumstances, Class, Needs, RunFailure, Symptom};
pub use anomalies::is_lost_write;
pub use detection::Detection;
pub use entry::Entry;
pub use known::Known;
pub use offer::Offer;
#[cfg(test)]
pub use offer::entry_for;
pub use output::cause_in_details;
pub use standing::Standing;
pub use varying::KeyPattern;

/// The part of a test that has revealed a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Witness<'a> {
    /// The check with this name.
    Check(&'a str),
    /// The user's command with this name.
    Command(&'a str),
    /// The assertion with this message.
    Assertion(&'a str),
}

/// The records of a run that its failures rest on. The history is not among them, because `--keep` may delete it.
#[derive(Clone, Copy)]
pub struct Records<'a> {
    /// Directory of the run, which has the logs.
    pub directory: &'a Path,
    /// Its plan.
    pub plan: &'a Plan,
    /// Its end. `None` if the harness was killed.
    pub ending: Option<&'a RunEnd>,
    /// Its faults.
    pub injections: &'a [Injection],
    /// What the harness saw and did.
    pub observations: &'a [Observation],
}

impl<'a> Records<'a> {
    /// Returns those of a run that was read from `directory`.
    pub fn of(directory: &'a Path, run: &'a StoredRun) -> Records<'a> {
        Records {
            directory,
            plan: &run.plan,
            ending: run.ending.as_ref(),
            injections: &run.injections,
            observations: &run.observations,
        }
    }
}

impl RunFailure {
    /// Returns one failure for each event that the checks have detected, the gravest first.
    pub fn from_detections(
        mut detections: Vec<Detection>,
        run: Records<'_>,
        figures: &Figures,
    ) -> Vec<RunFailure> {
        let circumstances = Circumstances::of(run, figures, &detections);
        let names = NodeNames::new(&run.plan.layout());

        events::group(&mut detections, run)
            .into_iter()
            .map(|(symptom, reports)| {
                let mut circumstances = circumstances.clone();
                if let Some(scope) = Scope::of_nodes(&symptom, &detections, run) {
                    circumstances.narrow(&scope, run);
                }

                RunFailure {
                    symptom,
                    circumstances,
                    reports,
                    account: None,
                }
                .with_names(&names)
            })
            .collect()
    }

    fn with_names(mut self, names: &NodeNames) -> RunFailure {
        if let Some(report) = self.reports.first_mut()
            && let Some(stored) = report.lines.first()
        {
            let named = match self.symptom.class {
                // The key may lack the name of the command.
                Class::Command if Prefix::of(&report.what).is_some() => {
                    format!("{}. {}", report.what, names.in_users_failure(stored))
                }
                Class::Assertion | Class::Command => names.in_users_failure(stored),
                Class::LostWrite | Class::Anomaly | Class::Outage | Class::Calm => {
                    names.in_sentence(stored)
                }
                // The others quote a log.
                _ => report.shown.as_ref().unwrap_or(stored).clone(),
            };
            report.shown = (named != *stored).then_some(named);
        }
        self
    }

    /// Returns the failures of the stored run in `directory`, the gravest first.
    ///
    /// A run in which no client worked has none, so that no list of known failures can let it pass.
    pub fn all_of(directory: &Path, plan: &Plan, file: &VerdictFile) -> Vec<RunFailure> {
        let mut failures = if file.failures.is_empty() {
            legacy::failures_of_run(directory, plan, file)
        } else {
            file.failures.clone()
        };

        for stored in account::read(directory) {
            if let Some(failure) = failures
                .iter_mut()
                .find(|failure| failure.symptom == stored.symptom)
            {
                failure.account = Some(Box::new(stored.account));
            }
        }
        circumstances::end_at_accounts(&mut failures, directory, plan);
        failures
    }

    /// Returns the first moment at which the failure was certain, in nanoseconds since its run began.
    ///
    /// A fault that began later cannot be its cause. `None` if only the whole run shows it, or if it has no account.
    pub fn certain_ns(&self) -> Option<u64> {
        self.account.as_ref()?.incident.certain_ns
    }

    /// Returns the symptom that the releases whose keys had no place gave this failure, if that differs.
    ///
    /// Several failures may share it, and it may quote a line that the node has survived.
    pub fn former_symptom(&self) -> Option<&Symptom> {
        self.reports.first()?.former_symptom.as_ref()
    }

    /// Returns the symptom that a driver with the same error would have. `None` unless its key names another command.
    ///
    /// A last check often shares its code with the drivers, and so meets the same bug in the same words.
    pub fn symptom_in_driver(&self) -> Option<Symptom> {
        let report = self
            .reports
            .first()
            .filter(|_| self.symptom.class == Class::Command)?;
        let after = |name: &String| self.symptom.key.strip_prefix(name)?.strip_prefix(": ");
        let cause = after(&report.what).or_else(|| after(&report.check))?;

        detection::is_telling(cause).then(|| Symptom {
            key: cause.into(),
            ..self.symptom.clone()
        })
    }

    /// Returns its symptom, and the former ones under which an entry may describe it.
    fn symptoms(&self) -> impl Iterator<Item = &Symptom> {
        let reports = self
            .direct_reports()
            .filter(|report| !report.has_survived_former);
        let former = reports.filter_map(|report| report.former_symptom.as_ref());

        [&self.symptom].into_iter().chain(former)
    }

    /// Returns true if this check has seen the failure itself, and not just a consequence.
    pub fn is_seen_by(&self, check: &str) -> bool {
        self.direct_reports().any(|report| report.check == check)
    }

    /// Returns true if a check has this name for it, such as that of an anomaly.
    pub fn is_called(&self, name: &str) -> bool {
        self.direct_reports().any(|report| report.what == name)
    }

    /// Returns the explanation or the log line.
    pub fn evidence(&self) -> &str {
        self.reports.first().map_or("", |report| {
            report
                .shown
                .as_ref()
                .or(report.lines.first())
                .unwrap_or(&report.what)
        })
    }

    /// Returns the names of the checks that saw it, the most direct one first.
    pub fn checks(&self) -> Vec<&str> {
        let mut checks = Vec::new();
        for report in &self.reports {
            if !checks.contains(&report.check.as_str()) {
                checks.push(report.check.as_str());
            }
        }
        checks
    }

    /// Returns what has revealed the failure. A run in which that did not decide says nothing about it.
    pub fn witness(&self) -> Option<Witness<'_>> {
        let report = self.reports.first()?;
        let command = report
            .what
            .split(' ')
            .next()
            .filter(|name| Prefix::of(name).is_some());

        match self.symptom.class {
            Class::Assertion => Assertion::message_in(&report.what).map(Witness::Assertion),
            Class::Command => Some(command.map_or(Witness::Check(&report.check), Witness::Command)),
            Class::LostWrite | Class::Anomaly | Class::Invariant | Class::ServiceLevel => {
                Some(Witness::Check(&report.check))
            }
            // The checks for these may say nothing if they find nothing.
            Class::Damage
            | Class::Crash
            | Class::Stuck
            | Class::NoRecovery
            | Class::Outage
            | Class::Calm => None,
        }
    }

    /// Returns the failure with only its first occurrence, to be kept as an example.
    #[must_use]
    pub fn abridged(mut self) -> RunFailure {
        self.reports.truncate(1);
        self
    }

    fn direct_reports(&self) -> impl Iterator<Item = &Report> {
        self.reports.iter().filter(|report| !report.follows)
    }

    /// Returns a failure of three nodes without faults.
    #[cfg(test)]
    pub fn example(class: Class, key: &str) -> RunFailure {
        let symptom = Symptom::new(class, key);
        let report = Report {
            check: class.to_string(),
            what: key.into(),
            lines: vec![symptom.title()],
            ..Report::default()
        };
        let circumstances = Circumstances {
            system: "db".into(),
            nodes: Some(3),
            ..Circumstances::default()
        };

        RunFailure {
            symptom,
            circumstances,
            reports: vec![report],
            account: None,
        }
    }
}

/// Prints `redis: an acknowledged write is lost`.
impl fmt::Display for RunFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}: {}",
            self.circumstances.full_system(),
            self.symptom.title()
        )
    }
}
