//! Scenarios in which one node alone carries the writes from one majority to the next, and its disk fails it.
//!
//! While all nodes work, the others make up for what one disk loses. Here nobody can.

use std::path::Path;
use std::time::Instant;

use sandbox::disk::{self, Call, DiskCall, Means, Trap, Trouble};

use crate::nemesis::faults::damage::{self, Flipped, Written};
use crate::nemesis::faults::disk_faults::DISK_ERROR;
use crate::nemesis::faults::disk_full::DISK_FULL;
use crate::nemesis::faults::link_scenario::followers;
use crate::nemesis::faults::on_disk;
use crate::nemesis::faults::prelude::*;
use crate::nemesis::faults::stage::Stage;
use crate::nemesis::faults::traps;
use crate::nemesis::faults::values::Files;
use crate::store::observation::Harm;

/// Number of acknowledged writes between the choice of a byte and its damage. A power loss may tear the last records of
/// a log, so a database rightly drops them when they are damaged.
const LATER_WRITES: usize = 4;

word_enum! {
    /// Kind of disk failure that the scenario `bad-disk` injects.
    pub(super) enum Failing {
        Space = "space",
        Sync = "sync",
        Write = "write",
    }
}

impl Failing {
    /// Returns those under which the database promises anything.
    pub(super) fn possible(view: &View) -> Vec<Failing> {
        let is_promised = |failing: &Failing| {
            let fault = match failing {
                Failing::Space => DISK_FULL.name,
                Failing::Sync | Failing::Write => DISK_ERROR.name,
            };
            view.has_disks && !view.promises.void_under.iter().any(|void| void == fault)
        };
        Failing::ALL.iter().copied().filter(is_promised).collect()
    }
}

/// A node with a bad disk, which may end because of that.
struct BadNode<'a> {
    cluster: &'a Cluster,
    fault: &'a Active,
    node: NodeId,
    flipped: Option<Flipped>,
}

impl Drop for BadNode<'_> {
    /// Kills the node and repairs its disk, also if the run ends in the middle of the scenario. A node that ended later
    /// would seem to do so without a cause.
    fn drop(&mut self) {
        let (cluster, id, node) = (self.cluster, self.fault.id, self.node);
        // The next start reports a node that cannot be killed, or whose file stays damaged.
        let _ = cluster.processes().kill(id, node);
        cluster.disks().of(node).want(id, None);
        cluster.disks().of(node).arm(id, None);
        if let Some(flipped) = &self.flipped {
            let restore = |folder: &Path| damage::restore(folder, flipped);
            on_disk(|| cluster.disks().edit_files(node, restore));
        }
    }
}

impl<'a> BadNode<'a> {
    fn new(stage: &Stage<'a>, node: NodeId, flipped: Option<Flipped>) -> BadNode<'a> {
        let (cluster, fault) = (stage.cluster, stage.fault);
        cluster.processes().may_end(fault.id, node);
        BadNode {
            cluster,
            fault,
            node,
            flipped,
        }
    }

    /// Lets clients work on this side, unless the node ends.
    async fn serves(&self, stage: &mut Stage<'_>, side: &[NodeId]) {
        let (cluster, began) = (self.cluster, Instant::now());
        let runs = || cluster.processes().is_running(self.node);
        let has_written = || stage.has_written(side, began);
        if stage.until(|| has_written() || !runs()).await && runs() {
            stage.work(0.2..0.8).await;
        }
    }
}

/// Two majorities with as few shared nodes as possible. The first has the leader.
struct Sides {
    first: Vec<NodeId>,
    next: Vec<NodeId>,
    shared: NodeId,
}

/// Lets only the first majority write. `None` if it does not.
async fn split(stage: &mut Stage<'_>) -> Option<Sides> {
    let leader = stage.nodes[0];
    let first = stage.majority(|node| u8::from(node != leader));
    let shared = *first.choose(&mut stage.rng)?;
    let next = stage.majority(|node| {
        u8::from(node != shared) + u8::from(node != shared && first.contains(&node))
    });
    stage.connect(&first);
    stage.serves(&first).await.then_some(())?;
    stage.work(0.2..0.8).await;
    Some(Sides {
        first,
        next,
        shared,
    })
}

/// The shared node's disk is full for a while, or fails one call. If the node goes on, it must still keep all that it
/// acknowledges through a power loss.
pub(super) async fn bad_disk(stage: &mut Stage<'_>, failing: Failing) -> Result<(), String> {
    let Some(sides) = split(stage).await else {
        return Ok(());
    };
    let shared = sides.shared;
    let (disk, id) = (stage.cluster.disks().of(shared), stage.fault.id);
    let (trouble, call, words) = match failing {
        Failing::Space => (Trouble::Full, DiskCall::Write, "was full"),
        Failing::Sync => (
            Trouble::Fails(Call::Sync, 0),
            DiskCall::Sync,
            "failed one sync",
        ),
        Failing::Write => (
            Trouble::Fails(Call::Write, 0),
            DiskCall::Write,
            "failed one write",
        ),
    };
    let harm = if failing == Failing::Space {
        Harm::DiskFull
    } else {
        Harm::DiskError
    };
    stage.cluster.record_harm(id, shared, harm);
    let bad = BadNode::new(stage, shared, None);
    disk.want(
        id,
        Some(disk::Rule {
            trouble,
            files: None,
        }),
    );
    // The next write to the same page saves what a failed sync has dropped, so often the disk stops before that.
    let stops = failing != Failing::Space && stage.chance(0.7);
    if stops {
        let skip = stage.rng.random_range(2..=3);
        let trap = Trap::new(move |step| step.kind.call == call, skip, Means::Before);
        traps::arm(stage.cluster, stage.fault, &[shared], trap);
    }
    if stage.until(|| disk.affected(id) > 0).await {
        stage.fault.count(1);
        stage.fault.note(format!("the disk of {shared} {words}"));
    }
    stage.wait(0.1..0.3).await;
    disk.want(id, None);
    if !stops {
        bad.serves(stage, &sides.first).await;
    }
    stage.kill(&[shared]).await?;
    drop(bad);
    stage.connect(&sides.next);
    stage.start(&[shared])?;
    if stage.serves(&sides.next).await {
        stage.work(0.3..1.0).await;
    }
    Ok(())
}

/// One bit flips in a file of the shared node. The node may refuse to start. It must not serve the damaged data, or vote
/// without it.
pub(super) async fn damaged_copy(stage: &mut Stage<'_>, files: &[Files]) -> Result<(), String> {
    let Some(sides) = split(stage).await else {
        return Ok(());
    };
    let shared = sides.shared;
    let cluster = stage.cluster;
    // The node may delete a file while it is read. Another pattern then gets its turn.
    let (folder, rng) = (cluster.disks().of(shared).below(), &mut stage.rng);
    let choose = |files| Written::choose(folder, files, rng).unwrap_or_default();
    let patterns = files.iter().flat_map(|files| &files.0);
    let written = on_disk(|| Vec::from_iter(patterns.flat_map(choose)));
    for _ in 0..LATER_WRITES {
        if !stage.serves(&sides.first).await {
            return Ok(());
        }
    }
    stage.kill(&[shared]).await?;
    let flip = |folder: &Path| {
        let kept = written.iter().find(|byte| byte.is_unchanged(folder));
        kept.map(|byte| damage::flip(folder, &byte.place, stage.rng.random_range(0..8)))
    };
    let flipped = on_disk(|| cluster.disks().edit_files(shared, flip)).transpose();
    let flipped = flipped.map_err(|error| format!("cannot damage a file of {shared}: {error}"))?;
    let Some((file, offset)) = flipped.as_ref().map(|flipped| flipped.place.clone()) else {
        return Ok(());
    };
    let (id, file) = (stage.fault.id, file.display());
    stage.fault.count(1);
    stage.fault.note(format!(
        "a bit flipped in byte {offset} of {file} on {shared}"
    ));
    let bad = BadNode::new(stage, shared, flipped);
    stage.connect(&sides.next);
    cluster.processes().let_start(id, shared)?;
    bad.serves(stage, &sides.next).await;
    if let Some(refusal) = process_faults::refusal(cluster, shared) {
        stage.fault.note(refusal);
    } else {
        // The repair would hide damage that the node has loaded, unless it stores its state again.
        followers::run_an_action(stage, &[shared]).await;
        stage.work(0.3..0.6).await;
    }
    drop(bad);
    stage.connect_all();
    stage.start(&[shared])
}
