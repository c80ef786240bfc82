//! Waits for a healthy core to serve and to catch up, and plays its operator.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Instant;

use sandbox::links::LinkBackend;

use crate::faults::prelude::*;
use crate::faults::stage::{LOOK, Stage};

/// A core must serve for this many failover times.
const FAILOVERS: u32 = 10;
/// A slow database gets only this much time for them, but no fewer than [`FEWEST_FAILOVERS`].
const LONG: Duration = Duration::from_secs(20);
const FEWEST_FAILOVERS: u32 = 4;
/// Number of times that a node must come and go.
pub(super) const CYCLES: u32 = 3;
/// Each loss of a leader within the core prolongs the fault, until the check `calm` has more than enough of them.
const MOST_DEPOSITIONS: u32 = 8;
/// Number of times that an operator tries a handover within the core.
const TRIES: u32 = 4;

/// Returns the time for which one core must serve.
fn core_time(failover: Duration) -> Duration {
    (failover * FAILOVERS)
        .min(LONG)
        .max(failover * FEWEST_FAILOVERS)
}

/// All nodes of a stage but those outside.
pub(super) struct Core<'a> {
    pub(super) stage: &'a Stage<'a>,
    pub(super) outside: &'a [NodeId],
    /// Number of times that the nodes outside have come back.
    pub(super) cycles: AtomicU32,
}

impl Core<'_> {
    /// Keeps the clients at work until the core has served for long enough, or has stood still for long enough. Returns
    /// false if there was no core.
    pub(super) async fn serve(&self, ends_with_handover: bool) -> bool {
        let stage = self.stage;
        let end = Instant::now() + core_time(stage.unit);
        let has_core = || !stage.cluster.cores().nodes().is_empty();
        if !stage.until(has_core).await {
            return false;
        }

        if self.serves_until(end).await && ends_with_handover {
            self.hand_over_within().await;
        }

        // The first look may have seen the core from before the fault.
        has_core()
    }

    /// Returns the leader and its term, if it is in the core.
    fn leader(&self) -> Option<(NodeId, u64)> {
        let leader = self
            .stage
            .cluster
            .members()
            .leader_and_term_among(&self.stage.nodes);
        leader.filter(|(node, _)| !self.outside.contains(node))
    }

    /// Returns false as soon as the core has stood still for long enough.
    async fn serves_until(&self, mut end: Instant) -> bool {
        let stage = self.stage;
        let mut leader = None;
        let mut depositions = 0;

        while Instant::now() < end || self.cycles.load(Relaxed) < CYCLES {
            if !stage.wait_for_service().await {
                return false;
            }

            let before = std::mem::replace(&mut leader, self.leader());
            if before.is_some() && before != leader && depositions < MOST_DEPOSITIONS {
                depositions += 1;
                end = end.max(Instant::now() + core_time(stage.unit));
            }
            tokio::time::sleep(stage.unit / 10).await;
        }
        true
    }

    /// Tries until a handover works, or has failed often enough for the check `calm`.
    async fn hand_over_within(&self) -> Option<()> {
        for _ in 0..TRIES {
            let (leader, _) = self.leader()?;
            let mut others = self.stage.nodes.iter().filter(|node| **node != leader);
            let successor = *others.find(|node| !self.outside.contains(node))?;

            hand_over(self.stage.cluster, leader, successor).await;
            if !self.stage.wait_for_service().await || self.stage.leader_now() == Some(successor) {
                break;
            }
        }
        Some(())
    }
}

async fn hand_over(cluster: &Cluster, leader: NodeId, successor: NodeId) {
    if cluster.members().led().contains(&leader) {
        // The cluster records the outcome for the check `calm`.
        let _ = cluster.actions().hand_over(leader, successor).await;
    }
}

/// Hands the leadership to a node that cannot send, and leaves that node so. Its election fails, while the others must go
/// on. Returns false if they do not.
pub(super) async fn fail_handover(stage: &mut Stage<'_>) -> bool {
    let cluster = stage.cluster;
    let Some(leader) = stage.leader_now() else {
        return true;
    };
    stage.cast(Some(leader));
    let successor = stage.nodes[1];

    // A leader hands over only to a node that it knows to have all its entries.
    cluster.set_quiet(true);
    tokio::time::sleep(stage.unit / 2).await;

    // TCP must not deliver the requests for votes later.
    let mute = match cluster.addresses().way() {
        LinkBackend::Packets => Rule::reset_data(),
        LinkBackend::Proxies | LinkBackend::None => Rule::Drop,
    };
    stage.disturb(&mute, |from, _| from == successor);

    let resume_clients = async {
        tokio::time::sleep(stage.unit / 2).await;
        cluster.set_quiet(false);
        tokio::time::sleep(2 * stage.unit).await;
    };
    tokio::join!(hand_over(cluster, leader, successor), resume_clients);
    stage.fault.note(format!(
        "first {leader} was asked to hand over to {successor}, which could not send"
    ));

    stage.wait_for_service().await
}

/// Waits until all nodes have reached the position that the first one has now. The next fault would hide that one never does.
pub(super) async fn let_all_catch_up(stage: &Stage<'_>) {
    let cluster = stage.cluster;
    let began = Instant::now();
    let fresh = || cluster.members().statuses_among(&stage.nodes, began);

    stage.until(|| fresh().len() == stage.nodes.len()).await;
    let goal = fresh().iter().map(|(_, status)| status.progress()).max();
    let laggards = || {
        let behind = fresh()
            .into_iter()
            .filter(|(_, status)| Some(status.progress()) < goal);
        Vec::from_iter(behind.map(|(node, _)| node))
    };

    // After the end of the faults, the check `recovery` takes over.
    let goes_on = || {
        let serving = cluster.serving();
        stage.fault.is_in_time() && serving.is_awaited() && !serving.is_repair_due()
    };
    let since = Instant::now();
    while !laggards().is_empty() && goes_on() {
        if cluster.is_catch_up_overdue(since) {
            return cluster
                .diagnosis()
                .save_standstill_stacks(&laggards(), None)
                .await;
        }
        tokio::time::sleep(10 * LOOK).await;
    }

    stage.wait_for_service().await;

    // The next core would owe no service for as long as TCP may be silent.
    stage.until(|| !cluster.may_tcp_sleep() || !goes_on()).await;
}
