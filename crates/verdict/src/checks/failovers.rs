//! Finds the failovers of a run, from the roles that the nodes reported and from the faults.
//!
//! A failover is a change of the leaders with a margin on both sides. Before it, a replica may be behind. After it, the
//! old leader may still answer. Only time without faults counts towards the margin, because neither can catch up during one.
//! Of a sequence or a scenario, only the steps that were in force count as faults.
//!
//! | cluster | the leader change lasts |
//! |---|---|
//! | one leader at a time | from the old leader's last reply as sole leader to the new leader's first reply as sole leader. A new term counts as a new leader. |
//! | several leaders from the start, with terms, as with shards | from one reply of a node to its next, if the node began or ceased to lead, or leads in a new term |
//! | no node ever claims to lead, or several leaders without terms | as long as any fault or action, because Ordeal cannot see which of them changed the leader |
//!
//! A change lasts until the old leader follows, because a deposed leader that reports the role of a candidate may still serve its
//! clients. If all nodes have caught up before the final reads, a later change, such as a transfer by the harness, excuses nothing
//! that happened under load.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::checks::StoredRun;
use crate::metrics::fault_windows::joined;
use records::run::injection::Injection;
use records::run::observation::Observation;
use records::run::role::NodeRole;
use records::run::steps;

/// Reply of a node to a status request.
struct Report<'a> {
    time_ns: u64,
    node: &'a str,
    /// `None` if the node did not reply.
    claim: Option<Claim>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Claim {
    /// It leads in this term. 0 if the database has no terms.
    Leads(u64),
    /// It neither leads nor follows. A leader that knows that it is deposed may still serve its clients.
    Candidate,
    Follows,
}

/// Returns the failovers after `began_ns`, in nanoseconds since the run began. They are sorted and do not overlap.
pub(super) fn of_run(run: &StoredRun, began_ns: u64, margin_ns: u64) -> Vec<Range<u64>> {
    let (layout, mut all) = (run.plan.layout(), Vec::new());
    let faults = steps::in_force(&run.injections, &run.observations);
    let settled_ns = settled_ns(run).unwrap_or(u64::MAX);
    // No other node can take over from a single one, whatever terms or faults there were.
    for group in layout.groups().iter().filter(|group| group.nodes.len() > 1) {
        let names: Vec<String> = group.nodes.iter().map(ToString::to_string).collect();
        let own = || {
            (run.observations.iter()).filter(|one| {
                report(one).is_some_and(|one| names.iter().any(|name| name == one.node))
            })
        };
        let mut services = group.nodes.iter().map(|node| layout.service_of(*node));
        let counts = match &run.plan.contract.promises.service {
            Some(name) => services.any(|one| one.is_named(name)),
            // A helper without roles would turn every fault into a failover.
            None => {
                services.any(|one| one.has_leader)
                    || own()
                        .filter_map(report)
                        .any(|one| matches!(one.claim, Some(Claim::Leads(_))))
            }
        };
        if counts {
            all.extend(find(own(), &faults, began_ns..settled_ns, margin_ns));
        }
    }
    joined(all)
}

/// Returns the start of the final reads, if all nodes had caught up by then. A later change of the leader, such as Ordeal's own
/// transfers, cannot explain what happened under load.
fn settled_ns(run: &StoredRun) -> Option<u64> {
    let ending = run.ending.as_ref()?;
    ending
        .recovered_after_ns
        .filter(|_| ending.compares_positions)?;

    let columns = run.history.columns();
    let mut starts = run.history.operations().iter().map(|one| one.invoke());
    let first_final = starts.find(|start| columns.is_final(*start))?;
    Some(columns.time_ns(first_final))
}

/// Returns the failovers of one group of services. `unsettled_ns` ends when all nodes have caught up for good.
fn find<'a>(
    observations: impl IntoIterator<Item = &'a Observation>,
    injections: &[Injection],
    unsettled_ns: Range<u64>,
    margin_ns: u64,
) -> Vec<Range<u64>> {
    let faults = joined(injections.iter().map(|fault| {
        let healed_ns = fault.healed_ns.map_or(u64::MAX, |[_, end]| end);
        fault.injected_ns.unwrap_or(fault.planned_ns)[0]..healed_ns
    }));
    let reports = observations.into_iter().filter_map(report);
    let mut reports: Vec<Report<'_>> = reports
        .filter(|one| one.time_ns >= unsettled_ns.start)
        .collect();
    reports.sort_by_key(|report| report.time_ns);
    let mut first = BTreeMap::new();
    for (node, claim) in reports
        .iter()
        .filter_map(|one| Some((one.node, one.claim?)))
    {
        first.entry(node).or_insert(claim);
    }
    let leaders = first
        .values()
        .filter(|claim| matches!(claim, Claim::Leads(_)));
    let mut terms = reports.iter().filter_map(|report| match report.claim? {
        Claim::Leads(term) => Some(term),
        _ => None,
    });
    let changes = match leaders.count() {
        0 | 1 if terms.next().is_some() => of_one_leader(&reports),
        2.. if terms.any(|term| term > 0) => of_shards(&reports),
        // The reports cannot show a change, so every fault may have caused one.
        _ => faults.clone(),
    };
    joined(changes.into_iter().map(|change| {
        let start_ns = if change.end > unsettled_ns.end {
            change.start.min(unsettled_ns.end)
        } else {
            earlier(change.start, margin_ns, &faults)
        };
        start_ns..later(change.end, margin_ns, &faults)
    }))
}

fn report(observation: &Observation) -> Option<Report<'_>> {
    let (time_ns, node, status) = observation.probe()?;
    let claim = status.map(|status| match status.role {
        NodeRole::Leader => Claim::Leads(status.term),
        NodeRole::Candidate => Claim::Candidate,
        _ => Claim::Follows,
    });
    Some(Report {
        time_ns,
        node,
        claim,
    })
}

/// Returns each period from the last report of a sole leader to the first one of the next sole leader.
fn of_one_leader(reports: &[Report<'_>]) -> Vec<Range<u64>> {
    let mut changes = Vec::new();
    let (mut claimants, mut led) = (BTreeMap::<&str, u64>::new(), BTreeMap::<&str, u64>::new());
    let (mut sole, mut was_contested) = (None, false);
    for report in reports {
        match report.claim {
            Some(Claim::Leads(term)) => {
                claimants.insert(report.node, term);
                led.insert(report.node, term);
            }
            // A leader that was silent, as in a pause, may come back deposed and still serve.
            Some(Claim::Candidate) => claimants.extend(led.get_key_value(report.node)),
            Some(Claim::Follows) => _ = (claimants.remove(report.node), led.remove(report.node)),
            None => _ = claimants.remove(report.node),
        }
        was_contested |= claimants.len() > 1;
        if let (1, Some(Claim::Leads(term))) = (claimants.len(), report.claim) {
            let leader = (report.node, term);
            let before = sole.replace((leader, report.time_ns));
            let before = before.filter(|(old, _)| was_contested || *old != leader);
            changes.extend(before.map(|(_, last_ns)| last_ns..report.time_ns));
            was_contested = false;
        }
    }
    changes.extend(
        sole.filter(|_| was_contested)
            .map(|(_, last_ns)| last_ns..u64::MAX),
    );
    changes
}

/// Returns each period between two replies of a node in which it began or ceased to lead, or its term changed.
fn of_shards(reports: &[Report<'_>]) -> Vec<Range<u64>> {
    let mut last = BTreeMap::new();
    let change = |report: &Report<'_>| {
        let leads = Some(report.claim?).filter(|claim| matches!(claim, Claim::Leads(_)));
        let (led, last_ns) = last.insert(report.node.to_owned(), (leads, report.time_ns))?;
        (led != leads).then_some(last_ns..report.time_ns)
    };
    reports.iter().filter_map(change).collect()
}

/// Returns the moment from which `margin_ns` without faults pass until `at_ns`.
fn earlier(mut at_ns: u64, mut margin_ns: u64, faults: &[Range<u64>]) -> u64 {
    for fault in faults.iter().rev() {
        let quiet_ns = at_ns.saturating_sub(fault.end);
        if quiet_ns >= margin_ns {
            break;
        }
        (at_ns, margin_ns) = (at_ns.min(fault.start), margin_ns - quiet_ns);
    }
    at_ns.saturating_sub(margin_ns)
}

/// Returns the moment at which `margin_ns` without faults have passed since `at_ns`.
fn later(mut at_ns: u64, mut margin_ns: u64, faults: &[Range<u64>]) -> u64 {
    for fault in faults {
        let quiet_ns = fault.start.saturating_sub(at_ns);
        if quiet_ns >= margin_ns {
            break;
        }
        (at_ns, margin_ns) = (at_ns.max(fault.end), margin_ns - quiet_ns);
    }
    at_ns.saturating_add(margin_ns)
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};
    use serde_json::json;

    use super::*;

    /// Each text has the replies of one node, ten nanoseconds apart: a digit leads in that term, `c` is a candidate, `f`
    /// follows, and `-` is silent. Returns the failovers with a margin of 5.
    fn failovers(nodes: &[&str], faults: &[[u64; 2]]) -> Vec<(u64, u64)> {
        failovers_until(u64::MAX, nodes, faults)
    }

    fn failovers_until(settled_ns: u64, nodes: &[&str], faults: &[[u64; 2]]) -> Vec<(u64, u64)> {
        let mut observations = Vec::new();
        for (node, replies) in nodes.iter().enumerate() {
            for (reply, time_ns) in replies.chars().zip((0..).step_by(10)) {
                let role = match reply {
                    'c' => "candidate",
                    'f' => "follower",
                    _ => "leader",
                };
                let status = json!({
                    "role": role, "term": reply.to_digit(10).unwrap_or(0), "commit": 0, "applied": 0, "last": 0,
                    "disk_full": false, "followers": [],
                });
                observations.push(Observation::Status {
                    time_ns,
                    node: format!("n{node}"),
                    status: (reply != '-').then(|| serde_json::from_value(status).unwrap()),
                });
            }
        }
        let fault = |[from, to]: &[u64; 2]| {
            serde_json::from_value(json!({
                "id": 0, "fault": "pause", "shape": "", "targets": [], "description": "", "parameters": null,
                "planned_ns": [from, to], "injected_ns": [from, from], "healed_ns": [to, to],
            }))
        };
        let faults: Vec<Injection> = faults.iter().map(|one| fault(one).unwrap()).collect();
        let found = find(&observations, &faults, 0..settled_ns, 5).into_iter();
        found.map(|one| (one.start, one.end)).collect()
    }

    #[test]
    fn a_failover_lasts_from_one_sole_leader_to_the_next() {
        assert_eq!(failovers(&["111---ff", "fffff222"], &[]), [(15, 55)]);
        assert_eq!(
            failovers(&["1111ccff", "fff22222"], &[]),
            [(25, 65)],
            "the old one lingers"
        );
        assert_eq!(
            failovers(&["000--000", "ffffffff"], &[[25, 45]]),
            [],
            "a restart is none"
        );
        assert_eq!(
            failovers(&["111--222", "ffffffff"], &[]),
            [(15, 55)],
            "a new term is one"
        );
        assert_eq!(failovers(&["11111111", "ffffff22"], &[]), [(55, u64::MAX)]);
    }

    #[test]
    fn a_change_after_the_recovery_has_no_margin_before_it() {
        let nodes = ["111fffff1", "ffff222ff"];
        assert_eq!(
            failovers_until(50, &nodes, &[[46, 48]]),
            [(15, 45), (50, 85)]
        );
    }

    #[test]
    fn shards_fail_over_when_the_term_of_a_node_changes() {
        assert_eq!(failovers(&["111--111", "22222222"], &[[25, 45]]), []);
        assert_eq!(failovers(&["111---ff", "22224444"], &[]), [(15, 65)]);
    }

    #[test]
    fn every_fault_counts_if_the_reports_cannot_show_a_change() {
        for nodes in [["ffff", "ffff"], ["0000", "0000"], ["", ""]] {
            assert_eq!(
                failovers(&nodes, &[[20, 30], [60, 70]]),
                [(15, 35), (55, 75)]
            );
        }
    }

    #[test]
    fn only_time_without_faults_counts_towards_the_margin() {
        let mut rng = StdRng::seed_from_u64(1);
        for _ in 0..2000 {
            let starts: Vec<u64> = (0..6).map(|_| rng.random_range(100..200)).collect();
            let faults = joined(starts.iter().map(|at| *at..at + rng.random_range(1..20)));
            let (at, margin) = (rng.random_range(100..200), rng.random_range(1..30));
            let is_quiet = |ns: &u64| !faults.iter().any(|fault| fault.contains(ns));
            let first = (0..at).rev().filter(is_quiet).nth(margin as usize - 1);
            let last = (at..).filter(is_quiet).nth(margin as usize - 1);
            assert_eq!(Some(earlier(at, margin, &faults)), first, "{at} {faults:?}");
            assert_eq!(
                Some(later(at, margin, &faults) - 1),
                last,
                "{at} {faults:?}"
            );
        }
    }
}
