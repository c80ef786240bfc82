//! The first plans of an examination. They use what a failed run already knows about the moment of its failure.

use std::time::Duration;

use crate::failures::Failure;
use crate::findings::reduction::{self, MARGIN};
use records::plan::{Plan, ScheduledFault, Stimulus};
use records::series::record::Reproducer;

/// Time for which a plan goes on after the moment of its failure.
const AFTER_FAILURE: Duration = Duration::from_secs(1);
/// A plan of this length is worth a try with its last faults, even before it is confirmed.
pub(super) const LONG: Duration = Duration::from_secs(15);
/// Number of faults in such a try.
const SUSPECTED_FAULTS: usize = 3;

/// Returns the plans that may show a failure again: one by roles that ends with it, and the exact one. Neither has a
/// fault that began after the failure was certain. Sequences have only the first plan.
pub(super) fn first_plans(reproducer: &Reproducer, failure: &Failure) -> Vec<Plan> {
    let recorded = &reproducer.plan.stimulus;
    let certain = failure.certain_ns.zip(reproducer.faults_began_ns);
    let certain = certain
        .map(|(certain_ns, began_ns)| Duration::from_nanos(certain_ns.saturating_sub(began_ns)));
    let moment = certain.or(reproducer.failed_by).unwrap_or(Duration::MAX);

    let with_earlier = |faults: &[ScheduledFault]| {
        let earlier = faults.iter().filter(|fault| fault.at <= moment);
        reduction::with_faults(recorded, earlier.cloned().collect())
    };
    let end = moment.saturating_add(AFTER_FAILURE).min(recorded.time);
    let mut stimuli = vec![
        reduction::until(&with_earlier(&reproducer.by_roles), end),
        with_earlier(&recorded.schedule),
    ];

    // The steps of a sequence name roles even in the exact plan, but only the first plan can lose steps.
    if stimuli[0].plays_sequences() {
        stimuli = vec![reduction::with_steps(&stimuli[0], |sequence| {
            Some(sequence.with_ending())
        })];
    }

    stimuli.dedup();
    Vec::from_iter(
        stimuli
            .into_iter()
            .map(|stimulus| reproducer.plan.with(stimulus)),
    )
}

/// Returns a short plan with only the likeliest fault of the account, or else the last fault before the failure, and the
/// faults just before it. `None` if that saves little.
///
/// A lost write may show only in the final reads, long after the fault that took it.
pub(super) fn last_faults(reproducer: &Reproducer, failure: &Failure) -> Option<Plan> {
    let whole = first_plans(reproducer, failure)
        .into_iter()
        .next()?
        .stimulus;
    let began_ns = reproducer.faults_began_ns.filter(|_| whole.time >= LONG)?;
    let blamed_ns = blamed_ns(failure).unwrap_or(u64::MAX);
    let blamed = Duration::from_nanos(blamed_ns.saturating_sub(began_ns));

    let mut faults = whole.schedule.clone();
    faults.retain(|fault| fault.at <= blamed);

    let short = (faults.len().saturating_sub(SUSPECTED_FAULTS)..faults.len())
        .filter_map(|first| on_fresh_cluster(&whole, &faults[first..]))
        .find(|short| short.time <= whole.time / 2)?;
    Some(reproducer.plan.with(short))
}

/// Returns the start of the likeliest fault. `None` if the account suggests no fault.
fn blamed_ns(failure: &Failure) -> Option<u64> {
    let account = failure.account.as_ref()?;

    // The likeliest fault may be the first after a write was last seen. A later power loss may have taken it.
    let losses = account.losses.iter().filter(|loss| loss.is_suspect);
    let loss_ns = losses.map(|loss| loss.at_ns).min().unwrap_or(0);
    Some(account.faults_to_try().first()?.from_ns.max(loss_ns))
}

/// Returns a run that begins just before these faults, and ends soon after them.
fn on_fresh_cluster(whole: &Stimulus, faults: &[ScheduledFault]) -> Option<Stimulus> {
    let ends = faults.iter().map(|fault| fault.at + time_for(fault, whole));
    let chosen = reduction::with_faults(whole, faults.to_vec());
    reduction::without_idle_time(&reduction::until(&chosen, ends.max()? + MARGIN))
}

/// Returns the time that a replay needs for one fault of a run.
pub(super) fn time_for(fault: &ScheduledFault, whole: &Stimulus) -> Duration {
    let planned = fault.lasts.min(whole.time);
    if whole.time < LONG || !fault.spec.facts().is_scenario || whole.plays_sequences() {
        return planned;
    }

    // A scenario may take minutes by its plan, but it was over when the next scenario began. A replay may be slower.
    let mut all = whole.schedule.iter();
    let next = all.find(|next| next.at > fault.at && next.spec.fault == fault.spec.fault);
    let end = next.map_or(whole.time, |next| next.at);
    planned.min(2 * end.saturating_sub(fault.at))
}
