//! The needs that an offered entry states for a finding that no experiment has explained yet.
//!
//! A power loss is also a kill, and Ordeal often stalls the disk before it. An entry that named all three would excuse each bug that a
//! plain kill shows. So a failure that follows discarded data is taken to need that loss, until an experiment says otherwise.

use std::collections::BTreeSet;

use sandbox_types::disk::crash::CrashCause;

use crate::failures::{Circumstances, Class, Failure, Needs};
use crate::findings::control::Control;
use crate::findings::finding::Finding;
use records::faults;
use records::faults::Power;
use records::run::crash_states::Crash;
use records::run::observation::Harm;

/// Narrows the needs to a power loss and its files, if one has discarded data before each failure of the finding.
pub(super) fn add_power_loss(finding: &Finding, needs: &mut Needs) {
    let power_loss = BTreeSet::from([Harm::PowerLoss.to_string()]);
    let examination = &finding.examination;
    let is_refuted = [Control::KilledProcess, Control::NoFaults]
        .into_iter()
        .any(|control| examination.fails_under(control));
    if is_refuted {
        return;
    }

    let failures = Vec::from_iter([finding.example()].into_iter().chain(finding.failures()));
    let is_proven = needs.faults == power_loss;
    let may_need_loss = |failure: &&Failure| {
        has_power_loss(&failure.circumstances) && (is_proven || has_no_other_suspect(failure))
    };
    let losses = Vec::from_iter(failures.iter().flat_map(|it| losses_of(&it.circumstances)));
    if !failures.iter().all(may_need_loss) || losses.iter().any(|files| files.is_empty()) {
        return;
    }

    // The files already imply a power loss. With only that need, the entry would excuse each missing sync of those files.
    needs.faults = if follows_failed_sync(&failures) {
        BTreeSet::from([Harm::DiskError.to_string()])
    } else {
        power_loss
    };
    if needs.files.is_empty() {
        needs.files = common_files(&losses);
    }
}

/// Returns true if a crash state has proved a failed sync to be the cause, and each failure has followed an I/O error.
fn follows_failed_sync(failures: &[&Failure]) -> bool {
    let mut runs = failures.iter().map(|failure| &failure.circumstances);
    let mut causes = runs
        .clone()
        .filter_map(|run| run.crash_state.as_ref()?.cause());

    causes.any(|cause| matches!(cause, CrashCause::FailedSync { .. }))
        && runs.all(|run| run.faults.contains(&Harm::DiskError.to_string()))
}

/// Returns the faults of a run without the stall that is only the first step of its power losses.
pub(super) fn without_lead_in(run: &Circumstances) -> BTreeSet<String> {
    let mut faults = run.faults.clone();
    let stall = Harm::DiskStall.to_string();
    if faults.contains(&Harm::PowerLoss.to_string()) && !run.effective.contains(&stall) {
        faults.remove(&stall);
    }
    faults
}

fn has_power_loss(run: &Circumstances) -> bool {
    let name = Harm::PowerLoss.to_string();
    let is_of_kill = run.crash_state.as_ref().is_some_and(|state| {
        let mut crashes = state.crashes();
        crashes.all(|state| state.crash == Crash::Kill)
    });

    let mut occasions = run.occasions.iter();
    !is_of_kill && run.faults.contains(&name) && occasions.all(|it| it.faults.contains(&name))
}

/// Discarded data can explain a lost write, and a node that fails on its files. A stale read after a partition and a power loss is
/// more likely to need the partition.
fn has_no_other_suspect(failure: &Failure) -> bool {
    let run = &failure.circumstances;
    let is_about_files = matches!(
        failure.symptom.class,
        Class::LostWrite | Class::Crash | Class::Stuck | Class::Damage
    );
    let is_crash = |name: &String| faults::find(name).is_some_and(|it| it.power != Power::Kept);

    is_about_files || run.crash_state.is_some() || without_lead_in(run).iter().all(is_crash)
}

/// Returns each list of damaged files of which an entry must name one file, or else it does not excuse this failure.
fn losses_of(run: &Circumstances) -> impl Iterator<Item = &Vec<String>> {
    let of_occasions = run.occasions.iter().map(|occasion| &occasion.damaged_files);
    [&run.damaged_files]
        .into_iter()
        .chain(&run.damaged_since_writes)
        .chain(of_occasions)
}

/// Returns the files that every loss has damaged. If there are none, each loss contributes its files, the smallest loss first.
fn common_files(losses: &[&Vec<String>]) -> BTreeSet<String> {
    let all = losses.iter().copied().flatten();
    let common = all.filter(|file| losses.iter().all(|files| files.contains(file)));
    let mut chosen = BTreeSet::from_iter(common.cloned());

    let mut by_size = losses.to_vec();
    by_size.sort_by_key(|files| files.len());
    for files in by_size {
        if !files.iter().any(|file| chosen.contains(file)) {
            chosen.extend(files.iter().cloned());
        }
    }

    // An entry cannot name a file whose name is only a number, or is no valid pattern.
    chosen.retain(|file| file != "*" && glob::Pattern::new(file).is_ok());
    let is_named = |files: &&Vec<String>| files.iter().any(|file| chosen.contains(file));
    if !losses.iter().all(is_named) {
        chosen.clear();
    }
    chosen
}
