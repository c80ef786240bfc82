//! Finds out what the faults before a failure have done to the cluster, for the field `after` of an entry.
//!
//! Most runs have a kill or a partition, so those say little about a bug that logs nothing. Such a bug often needs a rarer
//! consequence of the fault, which the statuses and the healthy cores show.

use std::collections::BTreeSet;

use crate::failures::{CheckFailure, Class, Records};
use records::result::failure::ClusterEvent;
use records::run::cores::Period;
use records::run::observation::core_periods;
use records::run::steps;

/// The status of a node shows a new role within this time.
const ASKED_WITHIN_NS: u64 = 1_000_000_000;
/// The harness closes the last healthy core at most this long before the main phase ends.
const CLOSED_WITHIN_NS: u64 = 250_000_000;

/// Returns the events that came before each direct occurrence of a failure.
pub(super) fn before(own: &[&CheckFailure], run: Records<'_>) -> BTreeSet<ClusterEvent> {
    let direct = own.iter().filter(|failure| !failure.follows);
    let events = direct.map(|failure| {
        let mut events = of_leaders(failure, run);
        if lacks_quorum(failure, run) {
            events.insert(ClusterEvent::LostQuorum);
        }
        events
    });
    events.reduce(|all, own| &all & &own).unwrap_or_default()
}

fn of_leaders(failure: &CheckFailure, run: Records<'_>) -> BTreeSet<ClusterEvent> {
    let certain_ns = failure.time.certain_ns.unwrap_or(u64::MAX);
    let until_ns = certain_ns.saturating_add(ASKED_WITHIN_NS);

    let mut events = BTreeSet::new();
    let mut starts = BTreeSet::new();
    let mut restarted = BTreeSet::new();
    let mut replaced = BTreeSet::new();
    let mut leader = None;

    for observation in run.observations {
        if let Some((_, node, true)) = observation.start_or_end()
            && !starts.insert(node)
        {
            restarted.insert(node);
        }

        if let Some((time_ns, node, Some(status))) = observation.probe()
            && status.role.leads()
            && time_ns <= until_ns
        {
            replaced.extend(leader.replace(node).filter(|old| *old != node));
            if restarted.contains(node.as_str()) {
                events.insert(ClusterEvent::RestartedLeader);
            }
        }
    }

    // All nodes of a copy have started from the files of a crash.
    if failure.crash_state.is_some() {
        events.insert(ClusterEvent::RestartedLeader);
    }

    let mut involved = failure.nodes.iter().chain(leader);
    if involved.any(|node| replaced.contains(node)) {
        events.insert(ClusterEvent::ReplacedLeader);
    }
    events
}

/// Returns true if a quorum was missing between a write and the failure that has lost or missed the write.
fn lacks_quorum(failure: &CheckFailure, run: Records<'_>) -> bool {
    let Some(written_ns) = failure.written_ns() else {
        return false;
    };
    let certain_ns = failure.time.certain_ns.unwrap_or(u64::MAX);
    let ended_ns = run.ending.map_or(u64::MAX, |end| end.main_phase_ended_ns);
    let until_ns = certain_ns.min(ended_ns.saturating_sub(CLOSED_WITHIN_NS));

    // Nodes need the time of a failover to notice that they have a quorum again.
    let failover_ns = stdx::clock::nanos(run.plan.limits().failover());
    let earlier_ns = written_ns.saturating_sub(failover_ns);

    // Sequences record no cores, so any of their faults may have taken the quorum.
    if periods(earlier_ns, until_ns, run).next().is_none() {
        let faults = steps::in_force(run.injections, run.observations);
        return faults
            .iter()
            .any(|fault| fault.meets(earlier_ns, certain_ns));
    }
    let lacks_core = periods(earlier_ns, until_ns, run).any(|period| period.connected.is_empty());

    // A node that starts is outside the core only because it has not answered a probe yet.
    let is_stale_read = failure.class() == Class::Anomaly;
    let reader = failure.nodes.first().filter(|_| is_stale_read);
    let is_outside = |node: &String| {
        periods(written_ns, until_ns, run)
            .any(|period| !period.connected.contains(node) && !period.starting.contains(node))
    };

    lacks_core || reader.is_some_and(is_outside)
}

/// Returns the periods of the healthy core that overlap a time, the last period first.
fn periods<'a>(from_ns: u64, until_ns: u64, run: Records<'a>) -> impl Iterator<Item = &'a Period> {
    let mut next_ns = u64::MAX;

    core_periods(run.observations).rev().filter(move |period| {
        let end_ns = std::mem::replace(&mut next_ns, period.time_ns);
        period.time_ns <= until_ns && end_ns > from_ns
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::failures::evidence::{Evidence, Proof};
    use crate::failures::{Interval, Symptom};
    use ClusterEvent::{LostQuorum, ReplacedLeader, RestartedLeader};
    use checker::AnomalyKind;
    use records::run::observation::Observation;

    const SECOND: u64 = 1_000_000_000;

    fn events(failure: &CheckFailure, observations: &[Value]) -> Vec<ClusterEvent> {
        let observations: Vec<Observation> = serde_json::from_value(json!(observations)).unwrap();
        let run = Records {
            directory: "none".as_ref(),
            plan: &crate::fixture::calm().plan,
            ending: None,
            injections: &[],
            observations: &observations,
        };
        Vec::from_iter(before(&[failure], run))
    }

    #[test]
    fn the_restart_or_the_replacement_of_an_uninvolved_node_is_no_event() {
        let starts =
            |node| json!({ "kind": "process", "time_ns": 0, "node": node, "event": "started" });
        let leads = |node, second: u64| {
            let status = json!({
                "role": "leader", "term": 0, "commit": 0, "applied": 0, "last": 0, "disk_full": false, "followers": [],
            });
            json!({ "kind": "status", "time_ns": second * SECOND, "node": node, "status": status })
        };

        // n2 restarts, and n3 stays behind at second 10.
        let failure = CheckFailure::new(Symptom::new(Class::NoRecovery, "behind"), "", "")
            .seen(Some("n3".into()), Some(10 * SECOND));
        for (leaders, expected) in [
            (vec![leads("n1", 1)], None),
            (vec![leads("n1", 1), leads("n2", 20)], None),
            (vec![leads("n1", 1), leads("n2", 5)], Some(RestartedLeader)),
            (vec![leads("n3", 1), leads("n1", 5)], Some(ReplacedLeader)),
        ] {
            let observations = [["n1", "n2", "n3", "n2"].map(starts).to_vec(), leaders].concat();
            assert_eq!(events(&failure, &observations), Vec::from_iter(expected));
        }
    }

    #[test]
    fn a_quorum_must_be_missing_between_the_write_and_the_stale_read() {
        let proof = Proof::new(None, 0, Vec::new());
        let mut failure = CheckFailure::anomaly(AnomalyKind::StaleRead, proof, "");
        failure.nodes = vec!["n1".into()];
        failure.time = Interval::at(Some(200 * SECOND));
        if let Evidence::History(contradiction) = &mut failure.evidence {
            contradiction.span_ns = Some(100 * SECOND..=200 * SECOND);
        }

        let core = |second: u64, nodes: &[&str]| json!({ "kind": "majority", "time_ns": second * SECOND, "connected": nodes });
        for (second, nodes, expected) in [
            (150, &[][..], Some(LostQuorum)),
            (150, &["n2", "n3"], Some(LostQuorum)),
            (150, &["n1", "n3"], None),
            (10, &[], None),
            (210, &[], None),
        ] {
            let observations = [core(second, nodes), core(second + 1, &["n1", "n2", "n3"])];
            assert_eq!(events(&failure, &observations), Vec::from_iter(expected));
        }
    }
}
