//! The failures of a run, as values, and which of them the user knows already.
//!
//! ```text
//! checks ─► failures ─► excuses ─► one symptom for each event ─► the verdict
//!                                             └─► verdict.json ─► findings, known entries, accounts
//! ```
//!
//! A check returns a [`CheckFailure`] for each thing that it has found. A [`Failure`] is one event, with a [`Detection`] for each of those.
//! Two failures are the same if their symptoms are equal. Faults, workload and size are only circumstances.

mod backup;
mod check_failure;
mod circumstances;
mod cluster_events;
mod crash_state;
mod dating;
mod entry;
mod events;
mod evidence;
pub(crate) mod excuse;
mod identity;
mod kinds;
mod known;
pub(crate) mod last_answers;
mod offer;
pub mod operations;
mod ranking;
mod scope;
mod standing;
mod stored;
pub(crate) mod subject;
#[cfg(test)]
mod tests;
mod varying;
mod versions;

use std::collections::BTreeMap;
use std::path::Path;

use records::plan::Plan;
use records::result::account;
use records::result::failure::wording::Host;
use records::result::node_names::NodeNames;
use records::result::verdict::{Figures, VerdictFile};
use records::run::calls::Prefix;
use records::run::injection::Injection;
use records::run::load::StoredRun;
use records::run::observation::Observation;
use records::run::run_end::RunEnd;

pub use check_failure::CheckFailure;
use check_failure::Interval;
pub(crate) use circumstances::first_version;
pub(crate) use crash_state::fault_of;
pub use crash_state::{interrupted_files, is_of_own_cluster, is_wrong_dump};
pub(crate) use dating::date;
pub use entry::Entry;
pub(crate) use events::join;
pub(crate) use evidence::{OldKeyAnswer, OldKeyRead, Proof};
pub use identity::Identity;
pub(crate) use identity::symptom_in_driver;
pub use known::Known;
pub use offer::Offer;
#[cfg(test)]
pub use offer::entry_for;
pub use output::message_in_output;
pub use records::result::failure::{
    Circumstances, Class, Detection, Failure, Needs, Symptom, Undone, Witness,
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

    /// Returns the name of the machine on which the run took place.
    pub fn host(self) -> Host<'a> {
        Host::named(self.plan.origin.host.as_deref())
    }
}

/// Returns the failures of a run from what its checks have found, which is not yet dated or joined.
pub fn of_checks(
    mut found: Vec<CheckFailure>,
    run: Records<'_>,
    history: &checker::History,
) -> Vec<Failure> {
    date(&mut found, run.plan, history);
    events_so_far(found, run)
}

/// Returns a failure for each event among joined failures of checks, the most severe first.
pub(crate) fn to_stored(
    found: &[CheckFailure],
    run: Records<'_>,
    figures: &Figures,
) -> Vec<Failure> {
    let names = NodeNames::new(&run.plan.layout());
    let circumstances = circumstances::of(run, figures, found);
    let mut detections = Vec::from_iter(found.iter().map(|failure| failure.detection(&names)));
    ranking::rank(found, &mut detections, run);

    let mut by_symptom: BTreeMap<&Symptom, Vec<_>> = BTreeMap::new();
    for (failure, detection) in found.iter().zip(detections) {
        by_symptom
            .entry(&failure.symptom)
            .or_default()
            .push((failure, detection));
    }

    let mut events = Vec::new();
    for (symptom, occurrences) in by_symptom {
        let own = Vec::from_iter(occurrences.iter().map(|(failure, _)| *failure));
        let mut event = Failure {
            symptom: symptom.clone(),
            circumstances: circumstances.clone(),
            detections: Vec::new(),
            began_ns: own.iter().filter_map(|own| own.began_ns()).min(),
            certain_ns: None,
            has_provisional_key: false,
            account: None,
        };
        for (failure, detection) in occurrences {
            if detection.rank.is_some() || detection.proof.is_some() && !failure.is_repeat {
                event.detections.push(detection);
            } else {
                event.add_without_proof(detection);
            }
        }

        let best = event
            .rank()
            .and_then(|rank| event.detections.iter().find(|own| own.rank == Some(rank)));
        event.certain_ns = best.and_then(|best| best.certain_ns);
        circumstances::narrow_to_failure(&mut event, &own, run);
        event.circumstances.cluster_events = cluster_events::before(&own, run);
        crash_state::add_crashes(&mut event, &own);
        stored::keep_circumstances(&mut event, &own);
        events.push(with_names(event, &names));
    }
    events.sort_by_key(|event| event.symptom.is_of_first_start());
    events
}

/// Joins the failures of a run that has no figures yet. Returns them in the form that known entries and findings match.
pub(crate) fn events_so_far(mut failures: Vec<CheckFailure>, run: Records<'_>) -> Vec<Failure> {
    join(&mut failures, run);
    to_stored(&failures, run, &Figures::default())
}

fn with_names(mut failure: Failure, names: &NodeNames) -> Failure {
    if let Some(first) = failure.detections.first_mut()
        && let Some(stored) = first.lines().first().map(ToString::to_string)
    {
        let named = match failure.symptom.class {
            // The key may lack the name of the command.
            Class::Command if Prefix::of(&first.what).is_some() => {
                format!("{}. {}", first.what, names.in_users_failure(&stored))
            }
            Class::Assertion | Class::Command => names.in_users_failure(&stored),
            Class::LostWrite | Class::Anomaly | Class::Outage | Class::Calm => {
                names.in_sentence(&stored)
            }
            // The others quote a log.
            _ => first.shown.as_ref().unwrap_or(&stored).clone(),
        };
        first.shown = (named != stored).then_some(named);
    }
    failure
}

/// Returns the failures of the stored run in `directory` as a journal keeps them: with their accounts, and without their proofs.
pub fn all_of(directory: &Path, file: &VerdictFile) -> Vec<Failure> {
    let mut failures = Vec::from_iter(file.failures.iter().cloned().map(Failure::without_proofs));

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
