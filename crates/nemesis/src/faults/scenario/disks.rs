//! Scenarios in which the only disk that carries a write from one majority to the next one fails.

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::Stage;
use super::roles::{Played, ROUND_TRIP, SOME_WORK};
use super::wiring::{LEADS, Wiring};
use crate::faults::injector::Active;
use crate::faults::spoiled::{BitFlip, Victim};
use cluster::Cluster;
use records::faults::BIT_ROT;
use records::node::NodeId;
use records::run::observation::Harm;

/// Most syncs that a disk finishes between its stall and the power loss.
const LAST_SYNCS: u64 = 4;
/// Number of bits that are flipped one after the other, while the node refuses to start with each.
const FLIPS: usize = 6;

/// A disk stalls until writes queue up, finishes a few syncs, of which one may fail, and loses power. The node must
/// have acknowledged only what these syncs covered.
pub(super) async fn last_sync(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let cluster = stage.cluster;
    let mut victims = stage.shared().to_vec();
    if rng.random_bool(0.4) {
        victims[0] = stage.leader();
    }
    stage.allow(&Wiring::star(stage.leader(), stage.first(), LEADS));
    stage
        .step_log()
        .begin_harm(Harm::DiskStall, &victims, "kept from syncing");
    for &node in &victims {
        cluster.processes().may_end(stage.fault.id, node);
        cluster.disks().shim(node).set_disk_hangs(true);
    }
    stage.sleep(SOME_WORK).await;
    let syncs = rng.random_range(2..=LAST_SYNCS);
    // The last sync succeeds, so a node that tries again believes that all is well.
    let failing = rng.random_bool(0.4).then_some(syncs - 1);
    for &node in &victims {
        let shim = cluster.disks().shim(node);
        shim.set_sync_error(failing.unwrap_or(0));
        shim.hang_disk_after(syncs);
    }
    stage.sleep(2.0 * ROUND_TRIP).await;
    stage.reboot(&victims).await?;
    stage.works(&[&victims, stage.new_side()].concat()).await
}

/// Ends what a scenario did to the disk of a node. It kills such a node, which may be about to end by itself.
pub(super) fn heal(cluster: &Cluster, fault: &Active, node: NodeId) -> Result<(), String> {
    if cluster.processes().may_end_by(fault.id, node) {
        cluster.processes().kill(fault.id, node)?;
        cluster.disks().shim(node).set_sync_error(0);
        cluster.disks().shim(node).set_disk_hangs(false);
    }
    Ok(())
}

/// A shared node starts from a damaged file, and the second majority needs it. It must refuse to start (Alagappan et
/// al., "Protocol-Aware Recovery", FAST 2018).
pub(super) async fn damaged_copy(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let (cluster, owner, node) = (stage.cluster, stage.fault.id, stage.shared()[0]);
    stage.works(stage.first()).await?;
    stage.allow(&Wiring::default());
    let steps = stage.step_log();
    let step = steps.begin(
        Some(BIT_ROT.name),
        &[node],
        format!("{node} was restarted on damaged files"),
    );
    for _ in 0..FLIPS {
        let victim = Victim::of(&BitFlip { draw: rng.random() }, cluster, owner, node)?;
        let damaged = Damaged { stage, victim };
        steps.note(step, Ok("a bit was flipped".into()));
        cluster.processes().let_start(owner, node)?;
        if damaged.victim.starts(cluster).await {
            stage.works(stage.second()).await?;
            // Clients need time to read what is damaged.
            stage.sleep(3.0 * SOME_WORK).await;
            break;
        }
    }
    Ok(())
}

/// Restores a bit when it is dropped, because the nemesis can end a scenario at any `await`.
struct Damaged<'a> {
    stage: &'a Stage<'a>,
    victim: Victim,
}

impl Drop for Damaged<'_> {
    fn drop(&mut self) {
        // If the node cannot be killed, the heal tries again and reports it.
        let _ = self
            .victim
            .flip_back(self.stage.cluster, self.stage.fault.id);
    }
}
