//! Finds the times in which the machine may be to blame for what a cluster does.
//!
//! Many runnable threads alone prove little, because a swarm fills the machine on purpose. So an overload counts only while
//! most nodes let the monitor wait.

use std::ops::Range;

use super::Evidence;
use crate::metrics::pauses::Pauses;
use records::run::observation::{self, Observation};
use stdx::clock::nanos;

/// Length of the parts in which an overload is examined.
const SLICE_NS: u64 = 250_000_000;
/// A node is prompt if each answer comes at most this many intervals after the one before.
const PROMPT: f64 = 1.5;

/// Returns those times.
pub(super) fn times(evidence: &Evidence<'_>) -> Pauses {
    let mut starved = Vec::new();

    for observation in &evidence.run.observations {
        let end_ns = observation::time_ns(observation);
        match observation {
            Observation::Stall { duration_ns, .. } | Observation::BusyDisk { duration_ns, .. } => {
                starved.push(end_ns.saturating_sub(*duration_ns)..end_ns);
            }
            Observation::Overload { duration_ns, .. } => {
                let starts =
                    (end_ns.saturating_sub(*duration_ns)..end_ns).step_by(SLICE_NS as usize);
                let slices = starts.map(|start_ns| start_ns..end_ns.min(start_ns + SLICE_NS));
                starved.extend(slices.filter(|slice| !are_most_prompt(evidence, slice)));
            }
            _ => {}
        }
    }
    Pauses::new(starved)
}

fn are_most_prompt(evidence: &Evidence<'_>, time_ns: &Range<u64>) -> bool {
    let longest_ns = nanos(evidence.run.plan.status_interval().mul_f64(PROMPT));
    let around_ns = time_ns.start.saturating_sub(longest_ns)..time_ns.end + longest_ns;

    let is_prompt = |node: &&&str| {
        let answers_ns = evidence.answers(node, &around_ns).map(|(at_ns, _)| at_ns);
        let mut waits = answers_ns.clone().zip(answers_ns.clone().skip(1));

        answers_ns.clone().any(|at_ns| at_ns <= time_ns.start)
            && answers_ns.clone().any(|at_ns| at_ns >= time_ns.end)
            && waits.all(|(before_ns, at_ns)| at_ns - before_ns <= longest_ns)
    };
    2 * evidence.statuses.keys().filter(is_prompt).count() > evidence.statuses.len()
}
