//! Checks that a majority of nodes that are up and connected serves clients, after the time that a failover may take.
//!
//! - An outage counts only while all nodes outside the majority are down or cut off.
//! - It counts only while the active faults are `kill`, `term`, `power-loss`, `pause`, `partition` or `link-scenario`,
//!   because no database promises service over half-working links.
//! - It does not count while a fault hits only one of a node's programs, or while the machine is stalled or overloaded.
//!   It never counts in a run that changes the membership.
//! - A newly formed majority gets the time limit of the check `recovery` to catch up.
//! - With `--links packets`, an outage does not count after a cut for as long as the cut lasted, at most 120 s. TCP may
//!   wait that long.
//! - The promise `serves_with` can demand more nodes than a majority. Replication modes other than `majority` demand
//!   all.
//! - The check needs at least 2 × nodes − 1 clients, so that each node has a dedicated client.

use std::ops::Range;
use std::time::Duration;

use checker::{Valid, Verdict};
use serde_json::json;

use crate::checks::{Output, StoredRun, verdict};
use crate::metrics::operations::Samples;
use crate::metrics::outages::{Outage, Outages};
use crate::nemesis::backoff;
use crate::store::failures::{Detection, Records};
use crate::store::majority::{Duty, Period};
use crate::store::observation::Observation;
use crate::util::clock::nanos;
use crate::util::median::median;

/// An outage while a majority owed its service.
#[derive(Debug, PartialEq)]
struct Unserved<'a> {
    time_ns: Range<u64>,
    /// Its length without the time in which the machine was overloaded, or did not run the harness.
    length_ns: u64,
    connected: &'a [String],
}

/// Returns the verdict. `None` if there is no limit, or if the limit follows from the run itself and holds.
pub(super) fn check(run: &StoredRun, records: Records<'_>) -> Option<Output> {
    let (plan, nodes) = (&run.plan, usize::from(run.plan.layout().serving()));
    let (mut periods, mut failovers, mut stalls) = (Vec::new(), Vec::new(), Vec::new());
    for observation in &run.observations {
        match observation {
            Observation::Majority(period) => periods.push(period.clone()),
            Observation::Failover { duration_ns, .. } => failovers.push(*duration_ns as f64 / 1e9),
            Observation::Stall {
                time_ns,
                duration_ns,
            }
            | Observation::Overload {
                time_ns,
                duration_ns,
            } => stalls.push(time_ns.saturating_sub(*duration_ns)..*time_ns),
            _ => {}
        }
    }
    // A database that has never replaced a leader may not be meant to.
    let failover = median(failovers).map(Duration::from_secs_f64);
    let limit = plan
        .limits()
        .outage_after(failover.or(plan.limits().outage)?);
    // With fewer clients, a node may have none of its own.
    if plan.stimulus.concurrency < 2 * nodes - 1 {
        return None;
    }
    let recovery = Duration::from_nanos(run.ending.as_ref()?.recovers_within_ns);
    let samples = Samples::new(&run.history);
    let duty = Duty::of(plan, recovery, backoff::cuts_ns(&run.injections));
    let all = unserved(&periods, &Outages::new(&samples).all, &stalls, &duty);
    let was_asked = |one: &&Unserved<'_>| {
        samples
            .invoked_in(one.time_ns.start, one.time_ns.end)
            .count()
            >= plan.stimulus.concurrency
    };
    let longest = all.iter().filter(was_asked).max_by_key(|one| one.length_ns);
    let seconds = |ns: u64| ns as f64 / 1e9;
    let mut allowed = format!("the limit is {:.1} s", limit.as_secs_f64());
    if let Some(failover) = failover {
        allowed += &format!(", and its failovers took {:.2} s", failover.as_secs_f64());
    }
    let Some(worst) = longest.filter(|one| one.length_ns > nanos(limit)) else {
        let longest = seconds(longest.map_or(0, |one| one.length_ns));
        let summary =
            format!("a connected majority served nobody for at most {longest:.1} s; {allowed}");
        return plan
            .limits()
            .outage
            .map(|_| verdict(Valid::Yes, summary).into());
    };
    let Range { start, end } = worst.time_ns;
    let summary = format!(
        "the cluster served nobody from {:.1} s to {:.1} s, although {} were up and connected; {allowed}",
        seconds(start),
        seconds(end),
        worst.connected.join(", "),
    );
    let detections = vec![Detection::outage(start..=end, &summary, records)];
    let verdict = Verdict {
        details: json!({ "from_ns": start, "to_ns": end, "connected": worst.connected, "limit_ns": nanos(limit) }),
        ..verdict(Valid::No, summary)
    };
    Some(Output {
        verdict,
        detections,
    })
}

/// Cuts the outages down to the times in which one majority owed its service.
fn unserved<'a>(
    periods: &'a [Period],
    outages: &[Outage],
    stalls: &[Range<u64>],
    duty: &Duty,
) -> Vec<Unserved<'a>> {
    let mut found = Vec::new();
    for outage in outages {
        let first = periods.partition_point(|period| period.time_ns <= outage.from_ns);
        // The last period only marks the end of the one before.
        let ends = first.max(1)..periods.len();
        for end in ends.take_while(|end| periods[end - 1].time_ns < outage.to_ns) {
            let Some(owed_ns) = duty.owed_from(&periods[..end]) else {
                continue;
            };
            let time_ns = owed_ns.max(outage.from_ns)..periods[end].time_ns.min(outage.to_ns);
            let overlap = |other: &Range<u64>| {
                other
                    .end
                    .min(time_ns.end)
                    .saturating_sub(other.start.max(time_ns.start))
            };
            let length_ns = overlap(&time_ns).saturating_sub(stalls.iter().map(overlap).sum());
            if length_ns > 0 {
                let connected = &periods[end - 1].connected;
                found.push(Unserved {
                    time_ns,
                    length_ns,
                    connected,
                });
            }
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    const RECOVERY: u64 = 7;

    /// Asks for each single moment whether two of three nodes have been connected for long enough.
    fn is_owed(periods: &[Period], at: u64) -> bool {
        let connected = |at: u64| {
            &periods
                .iter()
                .rfind(|period| period.time_ns <= at)
                .unwrap()
                .connected
        };
        let is_steady = |node: &&String| {
            (at.saturating_sub(RECOVERY)..=at).all(|then| connected(then).contains(node))
        };
        connected(at).iter().filter(is_steady).count() >= 2
    }

    #[test]
    fn outages_count_exactly_while_a_steady_majority_is_connected() {
        let mut with_findings = 0;
        for seed in 0..2000 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let (mut periods, mut time_ns) = (Vec::new(), 0);
            while time_ns < 60 {
                let nodes = ["123", "123", "12", "13", "23", ""].choose(rng).unwrap();
                let connected = nodes.chars().map(String::from).collect();
                periods.push(Period { time_ns, connected });
                time_ns += rng.random_range(1..15);
            }
            periods.push(Period {
                time_ns,
                connected: Vec::new(),
            });
            let from_ns = rng.random_range(0..60);
            let to_ns = from_ns + rng.random_range(1..40);
            let stall = rng.random_range(0..60);
            let stalls = [stall..stall + 3, 200..201];
            let found = unserved(
                &periods,
                &[Outage {
                    from_ns,
                    to_ns,
                    paused_ns: 0,
                }],
                &stalls,
                &Duty {
                    groups: vec![(
                        "123".chars().map(String::from).collect(),
                        Default::default(),
                    )],
                    recovery: Duration::from_nanos(RECOVERY),
                    cuts_ns: Vec::new(),
                },
            );
            let wanted =
                (from_ns..to_ns).filter(|at| is_owed(&periods, *at) && !stalls[0].contains(at));
            let sum: u64 = found.iter().map(|one| one.length_ns).sum();
            assert_eq!(sum, wanted.count() as u64, "seed {seed}");
            with_findings += u32::from(sum > 0);
        }
        assert!(with_findings > 500, "{with_findings}");
    }
}
