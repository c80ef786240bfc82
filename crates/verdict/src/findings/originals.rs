//! The first plans of an examination. They use what a failed run already knows about the moment of its failure.

use std::time::Duration;

use crate::failures::Failure;
use crate::findings::reduction::{self, Reduction};
use records::plan::{Plan, ScheduledFault};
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

/// Returns a short plan with only the likeliest fault of the account, and the last ones before it. `None` if that saves little.
///
/// A lost write may show only in the final reads, long after the fault that took it.
pub(super) fn last_faults(reproducer: &Reproducer, failure: &Failure) -> Option<Plan> {
    let whole = first_plans(reproducer, failure)
        .into_iter()
        .next()?
        .stimulus;
    let account = failure.account.as_ref()?;

    // The likeliest fault may be the first after a write was last seen. A later power loss may have taken it.
    let suspects = account.losses.iter();
    let loss_ns = suspects
        .filter(|loss| loss.is_suspect)
        .map(|loss| loss.at_ns)
        .min();
    let blamed_ns = account
        .faults_to_try()
        .first()?
        .from_ns
        .max(loss_ns.unwrap_or(0));
    let blamed = Duration::from_nanos(blamed_ns.saturating_sub(reproducer.faults_began_ns?));

    let faults = Vec::from_iter(
        whole
            .schedule
            .iter()
            .filter(|fault| fault.at <= blamed)
            .cloned(),
    );
    let last = Reduction::LastFaults(faults.len().min(SUSPECTED_FAULTS));
    let short = last.apply(&reduction::with_faults(&whole, faults), &reproducer.freedom)?;

    (whole.time >= LONG && short.time <= whole.time / 2).then(|| reproducer.plan.with(short))
}
