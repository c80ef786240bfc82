//! Reads what an ended run really did.

use std::path::Path;
use std::time::Duration;

use checker::Valid;

use crate::series::record;
use records::result::not_tested::{NotTested, Omission};
use records::run::assertions::{Assertion, Claim};
use records::run::crash_states::CrashStatesFile;
use records::run::{load, observation};
use records::series::exercise::{EarlyEnd, Exercise};
use records::series::record::Record;
use verdict::failures::Known;

/// Most time of a failed recovery that counts as overtime. A control need not wait out the whole limit.
const LONGEST_WAIT: Duration = Duration::from_secs(15);

/// Returns the exercise of the run in `directory`.
pub(super) fn of(record: &Record, directory: &Path, known: &Known) -> Exercise {
    let verdicts = record::verdict(directory)
        .into_iter()
        .flat_map(|file| file.verdicts);
    let decided = verdicts.filter(|verdict| verdict.valid != Valid::Unknown);
    let kinds = record.figures.iter().flat_map(|figures| &figures.faults);
    let acted = kinds.filter(|kind| kind.with_effect > 0);
    let cut_off = record.not_tested.iter().filter_map(|gap| match gap {
        NotTested::Command {
            name,
            reason: Omission::Killed,
        } => Some(name),
        _ => None,
    });
    let evaluated = record
        .assertions
        .iter()
        .filter(|assertion| was_evaluated(assertion));

    Exercise {
        faults: acted
            .map(|kind| (kind.fault.clone(), kind.with_effect as u32))
            .collect(),
        called: cut_off.chain(&record.commands_run).cloned().collect(),
        commands: record.commands_run.iter().cloned().collect(),
        checks: decided.map(|verdict| verdict.checker).collect(),
        assertions: evaluated
            .map(|assertion| assertion.message.clone())
            .collect(),
        crowd: record.took_s / record.share_s.max(0.001),
        overtime: overtime(directory).unwrap_or_default(),
        ended_early: early_end(record, directory, known),
    }
}

fn early_end(record: &Record, directory: &Path, known: &Known) -> Option<EarlyEnd> {
    if load::ending(directory).ok()??.stopped_by_violation {
        return Some(EarlyEnd::Run);
    }

    let states: CrashStatesFile =
        records::read_json(&directory.join(records::CRASH_STATES)).ok()?;
    if states.went_on_after_failures {
        return None;
    }

    // No known failure ends the examination of the crash states.
    let mut failures = record.failures.iter();
    failures
        .any(|failure| {
            failure.circumstances.crash_state.is_some() && known.entry(failure).is_none()
        })
        .then_some(EarlyEnd::CrashStates)
}

/// An `unreachable` holds by not being reached, so only its absence can count.
fn was_evaluated(assertion: &Assertion) -> bool {
    let was_reached = assertion.held + assertion.missed > 0;
    was_reached != (assertion.claim == Claim::Unreachable)
}

fn overtime(directory: &Path) -> Option<Duration> {
    let ending = load::ending(directory).ok()??;
    if let Some(recovery_ns) = ending.recovered_after_ns {
        return Some(Duration::from_nanos(recovery_ns));
    }

    let observations = load::observations(directory).ok()?;
    let last_ns = observations.iter().map(observation::time_ns).max()?;
    let waited = Duration::from_nanos(last_ns.saturating_sub(ending.main_phase_ended_ns));
    Some(waited.min(LONGEST_WAIT))
}
