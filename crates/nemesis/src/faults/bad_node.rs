//! A node with a bad disk, and two majorities that both need it.

use std::path::Path;
use std::time::Instant;

use super::damage::{self, Damaged};
use super::on_disk;
use super::prelude::*;
use super::stage::Stage;

/// A node with a bad disk, which may end because of that.
pub(super) struct BadNode<'a> {
    cluster: &'a Cluster,
    fault: &'a Active,
    pub(super) node: NodeId,
    damaged: Option<Damaged>,
}

impl Drop for BadNode<'_> {
    /// Kills the node and repairs its disk, also if the run ends in the middle of the scenario. A node that ended later
    /// would seem to do so without a cause.
    fn drop(&mut self) {
        let (cluster, id, node) = (self.cluster, self.fault.id, self.node);
        let has_given_up = !cluster.processes().is_running(node);

        // The next start reports a node that cannot be killed, or whose file stays damaged.
        let _ = cluster.processes().kill(id, node);
        cluster.disks().of(node).want(id, None);
        cluster.disks().of(node).arm(id, None);
        if let Some(damaged) = &self.damaged {
            let restore = |folder: &Path| {
                damage::restore(folder, damaged);

                // A node that went on may have removed the file in its usual work.
                if has_given_up {
                    let _ = damage::put_back(folder, damaged);
                }
            };
            on_disk(|| cluster.disks().edit_files(node, restore));
        }
    }
}

impl<'a> BadNode<'a> {
    /// Lets the node end, and records its damage as an effect of the fault.
    pub(super) fn new(stage: &Stage<'a>, node: NodeId, damaged: Option<Damaged>) -> BadNode<'a> {
        let (cluster, fault) = (stage.cluster, stage.fault);
        cluster.processes().may_end(fault.id, node);
        if let Some(damaged) = &damaged {
            fault.count(1);
            fault.note(format!("{damaged} on {node}"));
        }

        BadNode {
            cluster,
            fault,
            node,
            damaged,
        }
    }

    /// Lets clients work on this side, unless the node ends.
    pub(super) async fn serves(&self, stage: &mut Stage<'_>, side: &[NodeId]) {
        let (cluster, began) = (self.cluster, Instant::now());
        let runs = || cluster.processes().is_running(self.node);
        let has_written = || stage.has_written(side, began);
        if stage.until(|| has_written() || !runs()).await && runs() {
            stage.work(0.2..0.8).await;
        }
    }
}

/// Two majorities with as few shared nodes as possible. The first has the leader.
pub(super) struct Sides {
    pub(super) first: Vec<NodeId>,
    pub(super) next: Vec<NodeId>,
    pub(super) shared: NodeId,
}

impl Sides {
    /// Cuts the first majority off from the other nodes, and draws the next one.
    pub(super) fn connect_first(
        stage: &mut Stage<'_>,
        first: Vec<NodeId>,
        shared: NodeId,
    ) -> Sides {
        let next = stage.majority(|node| {
            u8::from(node != shared) + u8::from(node != shared && first.contains(&node))
        });
        stage.connect(&first);

        Sides {
            first,
            next,
            shared,
        }
    }
}

/// Lets only the first majority write. `None` if it does not.
pub(super) async fn split(stage: &mut Stage<'_>) -> Option<Sides> {
    let leader = stage.nodes[0];
    let first = stage.majority(|node| u8::from(node != leader));
    let shared = *first.choose(&mut stage.rng)?;
    let sides = Sides::connect_first(stage, first, shared);

    stage.serves(&sides.first).await.then_some(())?;
    stage.work(0.2..0.8).await;
    Some(sides)
}
