//! Which nodes could serve clients at the moment, and which have done so.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};
use std::time::Instant;

use sandbox::links::Rule;

use crate::cluster::{Cluster, MemberControl};
use crate::network::addresses::{CLIENTS, NodeId};
use crate::network::layout::Group;
use crate::store::majority::{Duty, Period};
use crate::store::observation::Observation;
use crate::util::sync::lock;

/// The service of a cluster, and what scenarios ask of its clients.
#[derive(Default)]
pub struct Serving {
    /// Beginning of the newest write that each node has acknowledged.
    writes: Mutex<BTreeMap<NodeId, Instant>>,
    periods: Mutex<Vec<Period>>,
    duty: OnceLock<Duty>,
    /// Time since which the workload must begin no operation.
    quiet_since_ns: Mutex<Option<u64>>,
    is_awaited: AtomicBool,
    is_stopped: AtomicBool,
    is_repair_due: AtomicBool,
    steps: AtomicU64,
    succeeded: AtomicU64,
}

impl Serving {
    /// Sets the rule for when the cluster owes its service.
    pub fn set_duty(&self, duty: Duty) {
        self.duty.get_or_init(|| duty);
    }

    /// Notes that an operation has succeeded.
    pub fn succeed(&self) {
        self.succeeded.fetch_add(1, Relaxed);
    }

    /// Returns the number of operations that have succeeded.
    pub fn succeeded(&self) -> u64 {
        self.succeeded.load(Relaxed)
    }

    /// Notes that a node has acknowledged a write that began at `asked`.
    pub fn wrote(&self, node: NodeId, asked: Instant) {
        let mut writes = lock(&self.writes);
        let newest = writes.entry(node).or_insert(asked);
        *newest = asked.max(*newest);
    }

    /// Returns true if one of these nodes has acknowledged a write that began after `since`.
    pub fn has_written(&self, nodes: &[NodeId], since: Instant) -> bool {
        let writes = lock(&self.writes);
        nodes
            .iter()
            .any(|node| writes.get(node).is_some_and(|asked| *asked > since))
    }

    /// Returns true while the workload must begin no operation.
    pub fn is_quiet(&self) -> bool {
        lock(&self.quiet_since_ns).is_some()
    }

    /// Keeps the clients at work after the end of their time, or releases them and the fault that waits.
    pub fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Relaxed);
    }

    /// Returns true while a fault waits for the cluster to serve again.
    pub fn is_awaited(&self) -> bool {
        self.is_awaited.load(Relaxed)
    }

    /// Notes whether the operator waits for the end of all faults, to repair the cluster.
    pub fn set_repair_due(&self, is_due: bool) {
        self.is_repair_due.store(is_due, Relaxed);
    }

    /// Returns true while the operator waits for that.
    pub fn is_repair_due(&self) -> bool {
        self.is_repair_due.load(Relaxed)
    }

    /// Notes that the run was stopped, so that no client will write any more.
    pub fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    /// Returns true after [`Serving::stop`].
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }

    /// Notes a step of a scenario after which nodes may answer that could not do so before.
    pub fn stepped(&self) {
        self.steps.fetch_add(1, Relaxed);
    }

    /// Returns the number of such steps.
    pub fn steps(&self) -> u64 {
        self.steps.load(Relaxed)
    }
}

impl Cluster {
    /// Stops the workload, or lets it go on. The pause is recorded, because it is no outage.
    pub fn set_quiet(&self, is_quiet: bool) {
        let time_ns = self.now_ns();

        if is_quiet {
            lock(&self.serving.quiet_since_ns).get_or_insert(time_ns);
            return;
        }

        let since_ns = lock(&self.serving.quiet_since_ns).take();
        if let Some(since_ns) = since_ns {
            self.observe(&Observation::Quiet {
                time_ns,
                duration_ns: time_ns.saturating_sub(since_ns),
            });
        }
    }
}

impl MemberControl<'_> {
    /// Returns the majority of nodes that are up and reach each other and the clients, if each other node is down or
    /// cut off from them. Otherwise it is empty: no database promises to serve over links that only partly work.
    pub fn connected_majority(self) -> Vec<NodeId> {
        if self.0.disks.hang() || self.0.serving.is_quiet() {
            return Vec::new();
        }
        let mut up = self.0.nodes();
        up.retain(|node| self.0.processes().is_up(*node));
        let unhealthy = self.0.links.unhealthy().into_iter();
        let rules = unhealthy.map(|(link, rule)| ((NodeId(link.from), NodeId(link.to)), rule));
        let mut side = connected(&up, &self.0.groups(), &rules.collect());
        if !side.is_empty() {
            // Nobody misses a node that has done its job.
            side.extend(
                self.0
                    .nodes()
                    .into_iter()
                    .filter(|node| self.0.processes().has_completed(*node)),
            );
        }
        side
    }

    /// Records that this is the connected majority from now on.
    pub fn begin_period(self, connected: &[NodeId]) {
        let period = Period {
            time_ns: self.0.now_ns(),
            connected: connected.iter().map(ToString::to_string).collect(),
        };
        self.0.observe(&Observation::Majority(period.clone()));
        lock(&self.0.serving.periods).push(period);
    }

    /// Returns the time from which the present majority owes its service. `None` if there is none.
    pub fn service_owed_from_ns(self) -> Option<u64> {
        let serving = &self.0.serving;
        serving.duty.get()?.owed_from(&lock(&serving.periods))
    }
}

/// Finds a connected majority of each group among the nodes that are `up`. `rules` has those of all links that are not healthy.
fn connected(
    up: &[NodeId],
    groups: &[Group],
    rules: &BTreeMap<(NodeId, NodeId), Rule>,
) -> Vec<NodeId> {
    let is_healthy =
        |a: NodeId, b: NodeId| !rules.contains_key(&(a, b)) && !rules.contains_key(&(b, a));
    let is_cut = |from: NodeId, to: NodeId| rules.get(&(from, to)).is_some_and(Rule::cuts);
    let around = |first: &NodeId| {
        let (side, others): (Vec<NodeId>, Vec<NodeId>) =
            up.iter().partition(|node| is_healthy(*first, **node));
        let is_inside =
            |a: &NodeId| is_healthy(*a, CLIENTS) && side.iter().all(|b| is_healthy(*a, *b));
        let is_outside =
            |a: &NodeId| side.iter().all(|b| is_cut(*a, *b)) || side.iter().all(|b| is_cut(*b, *a));
        let is_clean = side.iter().all(is_inside) && others.iter().all(is_outside);
        let has_majority = |group: &Group| {
            2 * side
                .iter()
                .filter(|node| group.nodes.contains(node))
                .count()
                > group.nodes.len()
        };
        (is_clean && groups.iter().all(has_majority)).then_some(side)
    };
    up.iter().find_map(around).unwrap_or_default()
}

#[test]
fn only_a_majority_with_clean_borders_is_connected() {
    let found = |up: &[u16], cut: &[(u16, u16)], rule: Rule| {
        let up: Vec<NodeId> = up.iter().copied().map(NodeId).collect();
        let rules = cut
            .iter()
            .map(|(from, to)| ((NodeId(*from), NodeId(*to)), rule.clone()));
        Vec::from_iter(
            connected(
                &up,
                &crate::network::layout::Layout::single(3).groups(),
                &rules.collect(),
            )
            .iter()
            .map(|node| node.0),
        )
    };
    let (all, into_1) = ([1, 2, 3], [(2, 1), (3, 1)]);
    assert_eq!(found(&all, &[], Rule::Drop), all);
    assert_eq!(found(&[1, 3], &[], Rule::Drop), [1, 3]);
    assert_eq!(found(&all, &into_1, Rule::Drop), [2, 3]);
    assert_eq!(found(&all, &into_1, Rule::lose_data()), [2, 3]);
    let slow = Rule::shape(sandbox::links::Impairment::default());
    for nobody in [
        found(&[1], &[], Rule::Drop),
        found(&all, &into_1, slow),
        found(&all, &[(1, 2), (2, 1)], Rule::Drop),
        found(&[1, 3], &[(0, 3)], Rule::Drop),
    ] {
        assert_eq!(nobody, [0; 0]);
    }
}
