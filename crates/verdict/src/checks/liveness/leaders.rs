//! Finds the times in which a healthy core lost its leader again and again.
//!
//! A node that misses one heartbeat on a busy machine rightly starts an election. So a loss counts only if every node of the
//! core was evidently running before it, and only several such losses are a breach.
//!
//! Four losses within 30 s are a breach, unless members change, or a late node or a busy machine explains most losses.
//! The 30 s grow with the limit of a standstill.

use std::ops::Range;
use std::time::Duration;

use super::{Evidence, Found, although, from_to};
use records::result::excuse::Excuse;
use records::result::liveness::Rule;
use records::run::cores::Span;
use stdx::clock::nanos;

/// Fewest losses of a breach.
const FEWEST: usize = 4;
/// They must lie within this many limits of an outage.
const WITHIN_LIMITS: u32 = 3;
/// A node is late if its answer to the monitor comes this many intervals after the one before.
const LATE: f64 = 2.0;
/// Time before a loss in which its cause may lie, unless a failover takes longer.
const CAUSE_WITHIN: Duration = Duration::from_millis(500);

const KEY: &str = "its leader does not stay";

/// The end of a node's leadership.
struct Loss {
    /// From its last claim to its next answer.
    time_ns: Range<u64>,
    is_explained: bool,
}

/// Finds the breaches in a span.
pub(super) fn depositions(evidence: &Evidence<'_>, span: &Span) -> Vec<Found> {
    // A leader that is removed from the members must go.
    let periods = evidence.timeline.until_start_of(span);
    let voters = periods.last().and_then(|period| period.voters.as_ref());
    if voters.is_some_and(|voters| voters.certain != voters.possible) {
        return Vec::new();
    }

    let mut losses = Vec::from_iter(
        span.core
            .iter()
            .flat_map(|node| losses_of(evidence, span, node)),
    );
    if losses.len() < FEWEST {
        return Vec::new();
    }
    losses.sort_by_key(|loss| loss.time_ns.end);

    // The first election may still be due to the faults before.
    let heard_ns = evidence.duty.heard_from(periods, &span.core).unwrap_or(0);
    let settled_ns =
        heard_ns.max(span.time_ns.start) + nanos(evidence.failover().max(CAUSE_WITHIN));
    losses.retain(|loss| loss.time_ns.start >= settled_ns);

    let within_ns = nanos(evidence.limit * WITHIN_LIMITS);
    let bursts = losses.chunk_by(|loss, next| next.time_ns.end - loss.time_ns.end <= within_ns);
    let is_dense = |losses: &[&Loss]| {
        let mut runs = losses.windows(FEWEST);
        runs.any(|some| some[FEWEST - 1].time_ns.end - some[0].time_ns.end <= within_ns)
    };

    let breach = |burst: &[Loss]| {
        let all = Vec::from_iter(burst);
        let own = Vec::from_iter(burst.iter().filter(|loss| !loss.is_explained));
        let mut found = is_dense(&all).then(|| describe(evidence, span, burst))?;

        // On a machine that explains most losses, the others probably have the same cause.
        if !is_dense(&own) || 2 * own.len() <= all.len() {
            let elections = all.len() - own.len();
            found.doubt = Some(Excuse::LateNodes { elections });
        }
        Some(found)
    };
    bursts.filter_map(breach).collect()
}

fn losses_of(evidence: &Evidence<'_>, span: &Span, node: &str) -> Vec<Loss> {
    let answers = evidence.answers(node, &span.time_ns);
    let pairs = answers.clone().zip(answers.skip(1));

    let mut losses = Vec::new();
    for ((claimed_ns, before), (answered_ns, now)) in pairs {
        if !before.role.leads() || now.role.leads() && now.term == before.term {
            continue;
        }

        let cause_ns =
            claimed_ns.saturating_sub(nanos(evidence.failover().max(CAUSE_WITHIN)))..answered_ns;
        if evidence.operated.within_ns(cause_ns.start, cause_ns.end) == 0 {
            // One thread that waits for a CPU can cost the leadership, while another one answers the monitor in time.
            let was_busy = evidence.overload.may_have_delayed(&cause_ns);

            losses.push(Loss {
                time_ns: claimed_ns..answered_ns,
                is_explained: was_busy
                    || (span.core.iter())
                        .any(|node| was_late(evidence, node, &(cause_ns.start..claimed_ns))),
            });
        }
    }
    losses
}

/// Returns true if a node let the monitor wait in a time. It may not have been running.
fn was_late(evidence: &Evidence<'_>, node: &str, time_ns: &Range<u64>) -> bool {
    let late_ns = nanos(evidence.run.plan.status_interval().mul_f64(LATE));

    let statuses = evidence
        .statuses(node, time_ns)
        .iter()
        .map(|(at_ns, _)| *at_ns);
    let moments_ns = Vec::from_iter(
        [time_ns.start]
            .into_iter()
            .chain(statuses)
            .chain([time_ns.end]),
    );
    moments_ns
        .windows(2)
        .any(|pair| pair[1] - pair[0] > late_ns)
}

fn describe(evidence: &Evidence<'_>, span: &Span, burst: &[Loss]) -> Found {
    let time_ns = burst[0].time_ns.start..burst[burst.len() - 1].time_ns.end;

    let breach = evidence.breach(Rule::LeaderStays, time_ns.clone(), &span.core, |under| {
        format!(
            "the healthy quorum lost its leader {} times {}{under}, {}",
            burst.len(),
            from_to(&time_ns),
            although(&span.core)
        )
    });
    Found {
        breach,
        key: Some(KEY.into()),
        doubt: None,
    }
}
