//! Watches for a core that serves nobody. It collects the evidence that is gone after the heal: whether the database is
//! only slow, and where its nodes wait.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use workloads::Op;

use crate::faults::KILL;
use crate::{Nemesis, support};
use cluster::Cluster;
use cluster::deployment::Pinning;
use cluster::health::cores::Standstill;
use cluster::os::beat::tick;
use records::node::NodeId;
use records::plan::Plan;
use records::run::cores::Terms;
use records::run::observation::Observation;
use stdx::clock::nanos;

/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(100);
/// Key of the reads that test for a slow database. No workload needs to have written it.
const PROBED_KEY: &str = "k0";

struct Watch<'a> {
    cluster: &'a Cluster,
    plan: &'a Plan,
}

impl Nemesis {
    /// Records the cores of the cluster and judges their standstills, until the future is dropped.
    pub async fn watch_liveness(&self, plan: &Plan) {
        let cluster = &self.cluster;
        cluster.set_duty(plan);
        let watch = Watch { cluster, plan };

        tokio::join!(
            self.watch_cores(),
            self.watch_voters(),
            self.watch_failovers(),
            watch.judge(),
            watch.probe()
        );
    }
}

impl Watch<'_> {
    fn limit(&self) -> Duration {
        self.cluster.outage_limit()
    }

    /// Returns the standstill, if it has lasted for a share of its limit.
    fn standstill(&self, share: f64) -> Option<Standstill> {
        let members = self.cluster.members();
        let least = self.limit().mul_f64(share);

        // This test is cheap, and the search for the core is not.
        let has_served = members.last_served().is_some_and(|at| at.elapsed() < least);
        if has_served || !self.plan.has_clients() {
            return None;
        }
        members
            .standstill()
            .filter(|still| still.lasted >= Some(least))
    }

    /// Lets the faults end once a standstill has outlasted its limit.
    async fn judge(&self) {
        let mut has_stacks = false;
        let mut writes_before = 0;

        loop {
            self.cluster.serving().end_of_quiet().await;
            tick(LOOK).await;
            if self.standstill(0.25).is_none() {
                writes_before = self.cluster.serving().writes_asked();
                continue;
            }

            let before = self.positions();
            tokio::time::sleep(self.limit() / 10).await;
            let Some(still) = self.standstill(0.25) else {
                continue;
            };

            if still.lasted < Some(self.cluster.time_for_verdict()) {
                continue;
            }

            let is_asked = self.cluster.serving().writes_asked() > writes_before;
            let is_outage =
                is_asked && self.is_promised(&still.terms) && !self.is_only_slow(&still, &before);
            if is_outage && !std::mem::replace(&mut has_stacks, true) {
                self.save_stacks(&still).await;
            }
            self.cluster.cores().judge();
        }
    }

    /// Returns the term and the position of each node that does not lead.
    fn positions(&self) -> BTreeMap<NodeId, (u64, u64)> {
        let statuses = self.cluster.members().statuses_since(self.cluster.began());
        let followers = statuses
            .into_iter()
            .filter(|(_, status)| !status.role.leads());

        followers
            .map(|(node, status)| (node, (status.term, status.progress())))
            .collect()
    }

    fn is_only_slow(&self, still: &Standstill, before: &BTreeMap<NodeId, (u64, u64)>) -> bool {
        let now = self.positions();
        let has_moved = |node: &NodeId| {
            let both = before.get(node).zip(now.get(node));
            both.is_some_and(|(before, now)| before.0 == now.0 && before.1 < now.1)
        };

        // Followers may get further although their leader can store nothing.
        let leader = self.cluster.members().leader();
        let may_store = leader.is_some_and(|leader| still.core.contains(&leader))
            || !still.terms.kinds.iter().any(|kind| kind.stops_disk());

        may_store && still.core.iter().any(has_moved)
    }

    fn is_promised(&self, terms: &Terms) -> bool {
        let knows_limit = self.cluster.behaviour().failover_time().is_some()
            || self.plan.limits().outage.is_some();

        match self.plan.serves_through() {
            Some(kinds) => terms.kinds.is_subset(&kinds),
            None => knows_limit && *terms == Terms::default(),
        }
    }

    async fn save_stacks(&self, still: &Standstill) {
        let cluster = self.cluster;
        let mut nodes = cluster.members().primaries();
        nodes.retain(|node| cluster.processes().is_running(*node) && !still.core.contains(node));
        nodes.extend(&still.core);

        let leader = cluster.members().leader();
        nodes.sort_by_key(|node| Some(*node) != leader);

        // Replicas make up for the end of one node, and this run may kill nodes anyway.
        let has_replicas = |node: &NodeId| cluster.addresses().layout().peers_of(*node).len() > 2;
        let may_kill = support::kills(self.plan) && !self.plan.promised().are_void_under(KILL.name);
        let may_restart = nodes
            .first()
            .copied()
            .filter(|node| may_kill && has_replicas(node));

        cluster
            .diagnosis()
            .save_standstill_stacks(&nodes, may_restart)
            .await;
    }

    /// Sends patient reads while no operation succeeds. A database that answers them late is only slow.
    async fn probe(&self) {
        let cluster = self.cluster;
        let can_read = self.plan.target.verbs.iter().any(|verb| verb == "read");
        let timeout = self.plan.limits().operation();
        let read = Op::Read {
            key: PROBED_KEY.into(),
        };

        let mut turn = 0;
        loop {
            cluster.serving().end_of_quiet().await;
            let succeeded = cluster.serving().succeeded();
            tokio::time::sleep(self.limit() / 10).await;

            let is_silent = can_read && cluster.serving().succeeded() == succeeded;
            let Some(still) = is_silent.then(|| self.standstill(0.1)).flatten() else {
                continue;
            };

            let node = still.core[turn % still.core.len()];
            turn += 1;

            let mut client = cluster
                .deployment()
                .client(Pinning::Pinned(node), self.limit());
            client.prepare().await;

            let began = Instant::now();
            let answer = tokio::time::timeout(self.limit(), client.invoke(&read)).await;
            if matches!(answer, Ok(Ok(_))) && began.elapsed() > timeout {
                cluster.observe(&Observation::SlowRead {
                    time_ns: cluster.now_ns(),
                    duration_ns: nanos(began.elapsed()),
                });
            }
        }
    }
}
