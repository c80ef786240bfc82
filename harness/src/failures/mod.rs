//! What went wrong in a run, as values, and which of it the user knows already.
//!
//! ```text
//! checks ─► detections ─► one failure for each event ─► verdict.json ─► findings, known entries, accounts
//! ```
//!
//! Two failures are the same if their symptoms are equal. Faults, workload and size are only circumstances.

mod anomalies;
mod backup;
mod circumstances;
mod detection;
mod entry;
mod events;
mod identity;
mod incidents;
mod known;
mod legacy;
mod offer;
pub(crate) mod operations;
mod output;
mod scope;
mod standing;
mod start;
#[cfg(test)]
mod tests;
mod varying;
mod versions;
mod wording;

use std::fmt;
use std::path::Path;

use checker::{History, Verdict};

use crate::failures::detection::Source;
use crate::store::account::{self, Incident};
use crate::store::assertions::Assertion;
use crate::store::calls::Prefix;
use crate::store::cause::Site;
use crate::store::failure::Report;
use crate::store::injection::Injection;
use crate::store::load::StoredRun;
use crate::store::node_names::NodeNames;
use crate::store::observation::Observation;
use crate::store::plan::Plan;
use crate::store::run_end::RunEnd;
use crate::store::verdict::{Figures, VerdictFile};
use crate::util::exit::RunVerdict;

pub use crate::store::failure::{Circumstances, Class, Needs, RunFailure, Symptom};
pub use detection::Detection;
pub use entry::Entry;
pub use identity::Identity;
pub use known::Known;
pub use legacy::complete;
pub(crate) use legacy::{output_of, without_faults};
pub use offer::Offer;
#[cfg(test)]
pub use offer::entry_for;
pub use output::cause_in_details;
pub(crate) use output::message_in_output;
pub use standing::Standing;
pub use varying::KeyPattern;
pub(crate) use wording::with_exception_names;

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

/// Makes the failures and the incidents of a verdict from what its checks have detected.
pub(crate) fn add_to(
    file: &mut VerdictFile,
    mut detections: Vec<Detection>,
    run: Records<'_>,
    history: &History,
) {
    if let Some(figures) = &file.figures {
        (file.failures, file.incidents) = make(detections, &file.verdicts, run, history, figures);
        return;
    }

    // A run in which no client worked has no failures, so that no list of known ones can let it pass.
    (_, file.incidents) = make(
        detections.clone(),
        &file.verdicts,
        run,
        history,
        &Figures::default(),
    );

    // A known crash must not excuse an assertion that failed before it.
    detections.retain(|detection| {
        detection.source == Source::Panic && file.verdict != RunVerdict::Invalid
    });
    file.start_crashes = RunFailure::from_detections(detections, run, history);
    for crash in &mut file.start_crashes {
        crash.circumstances.is_at_start = true;
        crash.incident = None;
    }
}

/// Returns one failure for each event, the gravest first, and the incidents to which they refer.
fn make(
    mut detections: Vec<Detection>,
    verdicts: &[Verdict],
    run: Records<'_>,
    history: &History,
    figures: &Figures,
) -> (Vec<RunFailure>, Vec<Incident>) {
    let names = NodeNames::new(&run.plan.layout());
    let circumstances = Circumstances::of(run, figures, &detections);

    incidents::date(&mut detections, run, history);
    let events = events::group(&mut detections, run);
    let (incidents, best) = incidents::list(&detections, verdicts, run);

    let mut failures = Vec::new();
    for (symptom, reports) in events {
        let own: Vec<&Detection> = detections
            .iter()
            .filter(|detection| detection.symptom == symptom)
            .collect();
        let incident = best.get(&symptom).copied();

        let mut failure = RunFailure {
            symptom,
            circumstances: circumstances.clone(),
            reports,
            began_ns: own.iter().filter_map(|own| own.incident.began_ns()).min(),
            certain_ns: incident.and_then(|position| incidents[position].certain_ns),
            incident,
            account: None,
        };
        failure.narrow_circumstances(&own, run);
        failures.push(failure.with_names(&names));
    }
    (failures, incidents)
}

impl RunFailure {
    /// Returns the failures of a run that has no figures yet, the gravest first.
    pub fn from_detections(
        detections: Vec<Detection>,
        run: Records<'_>,
        history: &History,
    ) -> Vec<RunFailure> {
        let (failures, _) = make(detections, &[], run, history, &Figures::default());
        failures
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

    /// Returns the failures of the stored run in `directory` with their accounts. Completes a `file` of an earlier release.
    pub fn all_of(directory: &Path, plan: &Plan, file: &mut VerdictFile) -> Vec<RunFailure> {
        legacy::complete_from_files(file, directory, plan);
        let mut failures = file.failures.clone();

        for stored in account::read(directory) {
            if let Some(failure) = failures
                .iter_mut()
                .find(|failure| failure.symptom == stored.symptom)
            {
                failure.account = Some(Box::new(stored.account));
            }
        }
        failures
    }

    /// Returns the gravest failure of its run that is graver, and began before it. That groups cards, and excuses nothing.
    pub fn graver_before<'a>(&self, run: &'a [RunFailure]) -> Option<&'a RunFailure> {
        let certain_ns = self.certain_ns.unwrap_or(u64::MAX);

        run.iter()
            .filter(|other| other.symptom.class < self.symptom.class)
            .filter(|other| {
                other
                    .began_ns
                    .is_some_and(|began_ns| began_ns <= certain_ns)
            })
            .min_by_key(|other| other.symptom.class)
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

        [&self.symptom]
            .into_iter()
            .chain(former)
            .chain(self.probed_symptoms())
    }

    /// Returns the symptoms that the first release with places gave it, if they differ.
    fn probed_symptoms(&self) -> impl Iterator<Item = &Symptom> {
        self.direct_reports()
            .filter_map(|report| report.probed_symptom.as_ref())
    }

    /// Returns where its occurrences were. Failures of earlier releases have none.
    pub(crate) fn sites(&self) -> impl Iterator<Item = &Site> {
        self.direct_reports()
            .filter_map(|report| report.site.as_ref())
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
            Class::LostWrite
            | Class::Anomaly
            | Class::Invariant
            | Class::Backup
            | Class::ServiceLevel => Some(Witness::Check(&report.check)),
            // The checks for these may say nothing if they find nothing.
            Class::Damage
            | Class::Crash
            | Class::Logged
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
            began_ns: None,
            certain_ns: None,
            incident: None,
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
