//! Periods that explain the violations of a run. The page contains as much data about them as
//! possible.

use checker::{History, Valid, Verdict, Violation};

use crate::failures::operations::moment_ns;

/// Time to show before the first and after the last operation of a violation, in nanoseconds.
const AROUND_NS: u64 = 250_000_000;
/// Maximum time from the first operation to the violation, in nanoseconds. If it is longer, the
/// beginning is left out.
const LONGEST_NS: u64 = 5_000_000_000;
/// Maximum number of violations whose periods are shown.
const MOST: usize = 200;

/// Returns the violations to show, in the order in which they became visible. These are the
/// violations that clients saw. If clients saw none, all violations are returned.
pub fn reported(verdicts: &[Verdict]) -> Vec<&Violation> {
    let broken = || {
        (verdicts.iter())
            .filter(|verdict| verdict.valid == Valid::No)
            .flat_map(|verdict| &verdict.violations)
    };
    let seen = |violation: &&Violation| !violation.operations.is_empty();
    let anything_seen = broken().any(|violation| seen(&violation));
    let mut all: Vec<&Violation> = broken()
        .filter(|violation| !anything_seen || seen(violation))
        .take(MOST)
        .collect();
    all.sort_by_key(|violation| violation.last_event().unwrap_or(u64::MAX));
    all
}

/// Returns the start of the first essential operation of a violation, or `moment_ns` if that is
/// earlier.
pub fn first_ns(violation: &Violation, moment_ns: u64) -> u64 {
    let essential = violation.operations.iter().filter(|o| o.essential);
    (essential.map(|o| o.start_ns).min()).map_or(moment_ns, |first| first.min(moment_ns))
}

/// Returns the period from the first essential operation to the moment at which the violation was
/// complete, with some time around it.
pub fn around(violation: &Violation, moment_ns: u64) -> (u64, u64) {
    // The first essential operation can be much older than the violation. The end of the period
    // explains the most.
    let from_ns = first_ns(violation, moment_ns).max(moment_ns.saturating_sub(LONGEST_NS));
    (
        from_ns.saturating_sub(AROUND_NS),
        moment_ns.saturating_add(AROUND_NS),
    )
}

/// Returns the periods of the violations to show, in nanoseconds since the run began. Leaves out
/// violations that clients could not see.
pub fn stretches(history: &History, verdicts: &[Verdict]) -> Vec<(u64, u64)> {
    (reported(verdicts).into_iter())
        .filter_map(|violation| Some(around(violation, moment_ns(history, violation)?)))
        .collect()
}
