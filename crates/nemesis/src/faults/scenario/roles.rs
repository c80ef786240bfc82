//! The roles of the nodes in a scenario, and the steps that need the kinds of messages and the logs of the nodes.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::wiring::{ENTRIES, HEARTBEATS, Wiring};
use crate::faults::stage::Stage;
use cluster::Cluster;

use records::node::NodeId;
use records::run::observation::NodeStatus;

/// Pause between two requests for the status of a node.
const LOOK: Duration = Duration::from_millis(6);
/// Longest wait for an event, in election timeouts.
const PATIENCE: u32 = 6;
/// Time in which a message gets its reply, with a sync in between, in election timeouts.
pub(super) const ROUND_TRIP: f64 = 0.25;
/// Time in which clients complete some operations, in election timeouts.
pub(super) const SOME_WORK: f64 = 0.6;

/// Reason why a scenario ended before its last step.
pub(super) enum Stopped {
    /// An event did not come, for example because another node won an election. That is no error.
    OffScript,
    /// The harness could not do a step.
    Failed(String),
}

impl From<String> for Stopped {
    fn from(error: String) -> Stopped {
        Stopped::Failed(error)
    }
}

/// Result of a scenario, or of one step.
pub(super) type Played<T = ()> = Result<T, Stopped>;

/// The nodes form two majorities that share as few as possible. Their order is: the leader, its side, the shared nodes,
/// the side of the rival, and the rival.
impl Stage<'_> {
    /// Waits for a leader whose followers have caught up, and draws the other roles.
    pub(super) async fn begin_when_caught_up(&mut self) {
        let (cluster, timeout) = (self.cluster, self.unit);
        let began = Instant::now();
        let mut goal = None;
        let mut is_ready = |_, status: &NodeStatus| {
            if !leads(status) {
                return false;
            }
            let goal = *goal.get_or_insert(status.commit);
            // Other faults may keep a follower behind.
            status.followers.iter().all(|one| one.durable >= goal)
                || began.elapsed() > timeout * PATIENCE
        };
        let leader = loop {
            let known: Vec<NodeId> = cluster.members().leader().into_iter().collect();
            if let Some((leader, _)) = look(cluster, &known, &mut is_ready).await {
                break leader;
            }
        };
        self.cast(Some(leader));
    }

    /// Returns the node that led when the scenario began.
    pub(super) fn leader(&self) -> NodeId {
        self.nodes[0]
    }

    /// Returns the node that is to lead the second majority.
    pub(super) fn rival(&self) -> NodeId {
        self.nodes[self.nodes.len() - 1]
    }

    /// Returns the nodes that are only in the first majority, the leader first.
    pub(super) fn old_side(&self) -> &[NodeId] {
        &self.nodes[..(self.nodes.len() - 1) / 2]
    }

    /// Returns the nodes that are only in the second majority, the rival last.
    pub(super) fn new_side(&self) -> &[NodeId] {
        &self.nodes[self.first().len()..]
    }

    /// Returns the nodes that are in both majorities.
    pub(super) fn shared(&self) -> &[NodeId] {
        &self.first()[self.old_side().len()..]
    }

    /// Returns the majority of the leader.
    pub(super) fn first(&self) -> &[NodeId] {
        &self.nodes[..=self.nodes.len() / 2]
    }

    /// Returns the majority of the rival.
    pub(super) fn second(&self) -> &[NodeId] {
        &self.nodes[self.old_side().len()..]
    }

    /// Sets all links.
    pub(super) fn allow(&self, wiring: &Wiring) {
        self.wire(|from, to| wiring.rule((from, to)));
    }

    /// Waits for a number of election timeouts.
    pub(super) async fn sleep(&self, timeouts: f64) {
        tokio::time::sleep(self.unit.mul_f64(timeouts)).await;
    }

    /// Waits until a node reports such a status, and returns it.
    pub(super) async fn reports(
        &self,
        node: NodeId,
        is: impl Fn(&NodeStatus) -> bool,
    ) -> Played<NodeStatus> {
        self.until_any(&[node], |_, status| is(status)).await
    }

    async fn until_any(
        &self,
        nodes: &[NodeId],
        mut is: impl FnMut(NodeId, &NodeStatus) -> bool,
    ) -> Played<NodeStatus> {
        let began = Instant::now();
        while began.elapsed() < self.unit * PATIENCE {
            if let Some((_, status)) = look(self.cluster, nodes, &mut is).await {
                return Ok(status);
            }
        }
        Err(Stopped::OffScript)
    }

    /// Gives the rival the longest log of all followers, so that these may vote for it.
    pub(super) async fn favour_rival(&self) {
        let wiring = Wiring::star(self.leader(), &self.nodes, &[HEARTBEATS]);
        self.allow(&wiring.and(self.leader(), &[self.rival()], &[ENTRIES]));
        self.sleep(ROUND_TRIP).await;
    }

    /// Connects only these nodes, and lets clients work with them.
    pub(super) async fn works(&self, nodes: &[NodeId]) -> Played {
        self.allow(&Wiring::mesh(nodes));
        self.commits(nodes).await?;
        self.sleep(SOME_WORK).await;
        Ok(())
    }

    /// Waits until one of these nodes leads, and commits an entry or has none left to commit.
    pub(super) async fn commits(&self, nodes: &[NodeId]) -> Played {
        let mut before = BTreeMap::new();
        let commits = |node, status: &NodeStatus| {
            let before = *before.entry(node).or_insert(status.commit);
            leads(status) && (status.commit > before || status.commit == status.last)
        };
        self.until_any(nodes, commits).await.map(drop)
    }

    /// Cuts all links, kills these nodes and starts them again. They forget their leader and what was committed.
    pub(super) async fn reboot(&self, nodes: &[NodeId]) -> Played {
        self.allow(&Wiring::default());
        self.kill_at_once(nodes).await?;
        for &node in nodes {
            super::disks::heal(self.cluster, self.fault, node)?;
        }
        Ok(self.start(nodes)?)
    }
}

/// Returns true if the node takes itself for the leader.
pub(super) fn leads(status: &NodeStatus) -> bool {
    status.role.leads()
}

/// Returns the first of these nodes that has such a status. If none has, it pauses before it returns.
async fn look(
    cluster: &Cluster,
    nodes: &[NodeId],
    is: &mut impl FnMut(NodeId, &NodeStatus) -> bool,
) -> Option<(NodeId, NodeStatus)> {
    for &node in nodes {
        let status = cluster.deployment().status(node).await;
        if let Some(status) = status.filter(|status| is(node, status)) {
            return Some((node, status));
        }
    }
    tokio::time::sleep(LOOK * nodes.len().max(1) as u32).await;
    None
}
