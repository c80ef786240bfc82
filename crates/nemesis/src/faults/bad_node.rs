//! A node with a bad disk, and two majorities that both need it.

use std::io;
use std::path::Path;
use std::time::Instant;

use super::damage::{self, Damaged};
use super::on_disk;
use super::prelude::*;
use super::stage::Stage;
use cluster::disks::recording::Suspension;

/// A node with a bad disk, which may end because of that.
pub(super) struct BadNode<'a> {
    cluster: &'a Cluster,
    fault: &'a Active,
    pub(super) node: NodeId,
    damaged: Option<(Damaged, Suspension<'a>)>,
}

impl Drop for BadNode<'_> {
    /// Kills the node and repairs its disk, also if the run ends in the middle of the scenario. A node that ended later
    /// would seem to do so without a cause.
    fn drop(&mut self) {
        let (cluster, id, node) = (self.cluster, self.fault.id, self.node);
        let has_given_up = !cluster.processes().is_running(node);

        if !has_given_up {
            self.fault.step_log(cluster).begin_kill(&[node]);
        }
        // The next start reports a node that cannot be killed, or whose file stays damaged.
        let _ = cluster.processes().kill(id, node);
        cluster.disks().of(node).want(id, None);
        cluster.disks().of(node).arm(id, None);
        if let Some((damaged, _)) = &self.damaged {
            let restore = |folder: &Path| {
                // The recording has the node's reaction to the damage, such as a rename, but not its repair.
                if !damaged.is_there(folder) {
                    cluster.end_crash_points(Some("a node reacted to a damaged file"));
                }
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
    /// Lets the node end.
    pub(super) fn new(stage: &Stage<'a>, node: NodeId) -> BadNode<'a> {
        let (cluster, fault) = (stage.cluster, stage.fault);
        cluster.processes().may_end(fault.id, node);

        BadNode {
            cluster,
            fault,
            node,
            damaged: None,
        }
    }

    /// Damages a file of a node that is down, and records that as an effect of the fault. `None` if `damage` finds no place.
    pub(super) fn damage(
        stage: &Stage<'a>,
        node: NodeId,
        damage: impl FnOnce(&Path) -> Option<io::Result<Damaged>>,
    ) -> Result<Option<BadNode<'a>>, String> {
        let suspension = stage.cluster.suspend_crash_points();
        let Some(damaged) = on_disk(|| stage.cluster.disks().edit_files(node, damage)) else {
            return Ok(None);
        };
        let damaged =
            damaged.map_err(|error| format!("cannot damage a file of {node}: {error}"))?;

        stage.fault.count(1);
        stage.fault.note(format!("{damaged} on {node}"));
        // The node may copy the damage, so the step stays in force until the heal.
        let steps = stage.step_log();
        let step = steps.begin(
            Some(facts::BIT_ROT.name),
            &[node],
            format!("a file of {node} was damaged"),
        );
        steps.note(step, Ok(damaged.to_string()));

        let mut bad = BadNode::new(stage, node);
        bad.damaged = Some((damaged, suspension));
        Ok(Some(bad))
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
