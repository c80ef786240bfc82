//! Scenarios in which one node alone carries the writes from one majority to the next, and its disk fails it.
//!
//! While all nodes work, the others make up for what one disk loses. Here nobody can.

use sandbox::disk::{self, Call, DiskCall, Means, Trap, Trouble};

use crate::faults::bad_node::{BadNode, split};
use crate::faults::disk_faults::DISK_ERROR;
use crate::faults::disk_full::DISK_FULL;
use crate::faults::prelude::*;
use crate::faults::rot::Rot;
use crate::faults::stage::Stage;
use crate::faults::traps;
use records::run::observation::Harm;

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
    let steps = stage.step_log();
    let description = format!("the disk of {shared} {words}");
    let step = steps.begin(Some(harm.word()), &[shared], description.clone());
    stage.cluster.record_harm(id, shared, harm);
    let bad = BadNode::new(stage, shared);
    disk.want(
        id,
        Some(disk::Rule {
            trouble,
            files: None,
        }),
    );
    // The next write to the same page saves what a failed sync has dropped, so often the disk stops before that.
    // A disk that has stopped loses power.
    let stops = failing != Failing::Space
        && stage.chance(0.7)
        && stage.props.means == CrashModel::PowerLoss;
    if stops {
        let skip = stage.rng.random_range(2..=3);
        let trap = Trap::new(move |step| step.kind.call == call, skip, Means::Before);
        traps::arm(stage.cluster, stage.fault, &[shared], trap);
    }
    if stage.until(|| disk.affected(id) > 0).await {
        stage.fault.count(1);
        stage.fault.note(description.clone());
        steps.note(step, Ok(description));
    }
    stage.wait(0.1..0.3).await;
    disk.want(id, None);
    if !stops {
        bad.serves(stage, &sides.first).await;
    }
    stage.kill(&[shared]).await?;
    drop(bad);
    steps.end(step);
    stage.connect(&sides.next);
    stage.start(&[shared])?;
    if stage.serves(&sides.next).await {
        stage.work(0.3..1.0).await;
    }
    Ok(())
}

/// One file of the shared node is damaged. The node may refuse to start. It must not serve the damaged data, or vote
/// without it.
pub(super) async fn damaged_copy(stage: &mut Stage<'_>, rot: &Rot) -> Result<(), String> {
    match split(stage).await {
        Some(sides) => rot.play(stage, &sides, &[sides.shared]).await,
        None => Ok(()),
    }
}
