//! The failures of a run, as values, and which of them the user knows already.
//!
//! ```text
//! checks ─► failures ─► excuses ─► one symptom for each event ─► the verdict
//!                                             └─► verdict.json ─► findings, known entries, accounts
//! ```
//!
//! A check returns each [`Failure`]. A [`RunFailure`] is the stored form of all failures of one event.
//! Two failures are the same if their symptoms are equal. Faults, workload and size are only circumstances.

mod backup;
mod circumstances;
mod crash_state;
mod dating;
mod entry;
mod events;
mod evidence;
pub(crate) mod excuse;
mod failure;
mod identity;
mod incidents;
mod kinds;
mod known;
pub(crate) mod legacy;
mod offer;
pub(crate) mod old_host;
pub mod operations;
mod scope;
mod standing;
mod stored;
pub(crate) mod subject;
#[cfg(test)]
mod tests;
mod varying;
mod versions;

use std::path::Path;

use checker::{History, Verdict};

use console::exit::RunVerdict;
use records::plan::Plan;
use records::result::account::{self, Incident};
use records::result::failure::Report;
use records::result::failure::wording::Host;
use records::result::node_names::NodeNames;
use records::result::verdict::{Figures, VerdictFile};
use records::run::calls::Prefix;
use records::run::injection::Injection;
use records::run::load::StoredRun;
use records::run::observation::Observation;
use records::run::run_end::RunEnd;

pub(crate) use crash_state::fault_of;
pub use crash_state::interrupted_files;
pub(crate) use crash_state::is_wrong_dump;
pub(crate) use dating::date;
pub use entry::Entry;
pub(crate) use events::join;
pub(crate) use evidence::{OldKeyAnswer, OldKeyRead, Proof};
pub use failure::Failure;
use failure::Interval;
pub use identity::Identity;
pub(crate) use identity::symptom_in_driver;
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

    /// Returns the name of the machine on which the run took place.
    pub fn host(self) -> Host<'a> {
        Host::named(self.plan.origin.host.as_deref())
    }
}

/// Adds to a verdict its failures and incidents, from failures that are not yet dated or joined.
pub fn add_to(
    file: &mut VerdictFile,
    mut failures: Vec<Failure>,
    run: Records<'_>,
    history: &History,
) {
    date(&mut failures, run.plan, history);

    // A known crash must not excuse an assertion that failed before it.
    let mut panics = failures.clone();
    panics.retain(|failure| failure.is_panic() && file.verdict != RunVerdict::Invalid);

    join(&mut failures, run);
    if let Some(figures) = &file.figures {
        (file.failures, file.incidents) = to_stored(&failures, &file.verdicts, run, figures);
        return;
    }

    // A run in which no client worked has no failures, so that no list of known failures can let it pass.
    (file.incidents, _) = incidents::list(&failures, &file.verdicts, run);
    file.start_crashes = events_so_far(panics, run);
    for crash in &mut file.start_crashes {
        crash.circumstances.is_at_start = true;
        crash.incident = None;
    }
}

/// Returns the stored form of joined failures: an entry for each event, the gravest first, and the incidents to which those refer.
pub(crate) fn to_stored(
    failures: &[Failure],
    verdicts: &[Verdict],
    run: Records<'_>,
    figures: &Figures,
) -> (Vec<RunFailure>, Vec<Incident>) {
    let names = NodeNames::new(&run.plan.layout());
    let circumstances = circumstances::of(run, figures, failures);
    let (incidents, best) = incidents::list(failures, verdicts, run);

    let mut events = Vec::new();
    for (symptom, reports) in stored::reports(failures) {
        let own: Vec<&Failure> = failures
            .iter()
            .filter(|failure| failure.symptom == symptom)
            .collect();
        let incident = best.get(&symptom).copied();

        let mut event = RunFailure {
            symptom,
            circumstances: circumstances.clone(),
            reports,
            began_ns: own.iter().filter_map(|own| own.began_ns()).min(),
            certain_ns: incident.and_then(|position| incidents[position].certain_ns),
            incident,
            account: None,
        };
        circumstances::narrow_to_failure(&mut event, &own, run);
        crash_state::add_crashes(&mut event, &own);
        events.push(with_names(event, &names));
    }
    events.sort_by_key(|event| event.symptom.is_of_first_start());
    (events, incidents)
}

/// Joins the failures of a run that has no figures yet. Returns them in the form that known entries and findings match.
pub(crate) fn events_so_far(mut failures: Vec<Failure>, run: Records<'_>) -> Vec<RunFailure> {
    join(&mut failures, run);
    let (events, _) = to_stored(&failures, &[], run, &Figures::default());
    events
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
