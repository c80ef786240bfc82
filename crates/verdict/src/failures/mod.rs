//! The failures of a run, as values, and which of them the user knows already.
//!
//! ```text
//! checks ─► detections ─► excuses ─► one failure for each event ─► the verdict, findings, known entries, accounts
//! ```
//!
//! Two failures are the same if their symptoms are equal. Faults, workload and size are only circumstances.

mod backup;
mod circumstances;
mod crash_state;
mod detection;
mod entry;
mod events;
mod identity;
mod incidents;
mod known;
mod legacy;
mod offer;
pub mod operations;
mod scope;
mod standing;
mod start;
#[cfg(test)]
mod tests;
mod varying;
mod versions;

use std::path::Path;

use checker::{History, Verdict};

use crate::failures::detection::Source;
use console::exit::RunVerdict;
use records::plan::Plan;
use records::result::account::{self, Incident};
use records::result::failure::Report;
use records::result::node_names::NodeNames;
use records::result::verdict::{Figures, VerdictFile};
use records::run::calls::Prefix;
use records::run::injection::Injection;
use records::run::load::StoredRun;
use records::run::observation::Observation;
use records::run::run_end::RunEnd;

pub use detection::Detection;
pub use entry::Entry;
pub use identity::Identity;
pub use known::Known;
pub use legacy::complete;
pub use offer::Offer;
#[cfg(test)]
pub use offer::entry_for;
pub use output::message_in_output;
pub use records::result::failure::{
    Alias, Circumstances, Class, Needs, RunFailure, Symptom, Witness,
};
use records::result::failure::{anomalies, output, wording};
pub use standing::Standing;
pub use varying::KeyPattern;
pub(crate) use wording::with_exception_names;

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
    /// The harness's own observations.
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
pub fn add_to(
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
    file.start_crashes = from_detections(detections, run, history);
    for crash in &mut file.start_crashes {
        crash.circumstances.is_at_start = true;
        crash.incident = None;
    }
}

/// Returns one failure for each event, the gravest first, and the incidents to which they refer.
pub(crate) fn make(
    mut detections: Vec<Detection>,
    verdicts: &[Verdict],
    run: Records<'_>,
    history: &History,
    figures: &Figures,
) -> (Vec<RunFailure>, Vec<Incident>) {
    let names = NodeNames::new(&run.plan.layout());
    let circumstances = circumstances::of(run, figures, &detections);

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
        circumstances::narrow_to_failure(&mut failure, &own, run);
        crash_state::add_crashes(&mut failure, &own);
        failures.push(with_names(failure, &names));
    }
    (failures, incidents)
}

/// Returns the failures of a run that has no figures yet, the gravest first.
pub fn from_detections(
    detections: Vec<Detection>,
    run: Records<'_>,
    history: &History,
) -> Vec<RunFailure> {
    let (failures, _) = make(detections, &[], run, history, &Figures::default());
    failures
}

fn with_names(mut failure: RunFailure, names: &NodeNames) -> RunFailure {
    if let Some(report) = failure.reports.first_mut()
        && let Some(stored) = report.lines.first()
    {
        let named = match failure.symptom.class {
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
    failure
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
