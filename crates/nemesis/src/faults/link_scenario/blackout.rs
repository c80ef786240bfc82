//! The scenario in which all nodes go down at once. No memory survives that, so the disks must have every acknowledged write.

use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use sandbox::disk::{DiskCall, Means, Step, Trap};

use crate::faults::link_scenario::followers;
use crate::faults::prelude::*;
use crate::faults::stage::Stage;
use crate::faults::traps;

/// All nodes lose power in the middle of writes, several times. Often as few nodes as possible carry the writes across.
pub(super) async fn blackout(stage: &mut Stage<'_>) -> Result<(), String> {
    let all = stage.nodes.clone();
    let mut side = all.clone();

    if stage.chance(0.8) {
        side = stage.majority(|node| u8::from(node != all[0]));
        stage.connect(&side);
    }

    for _ in 0..stage.rng.random_range(2..=4) {
        if !stage.serves(&side).await {
            break;
        }
        stage.work(0.1..0.6).await;

        let next = if side.len() < all.len() {
            stage.majority(|node| u8::from(side.contains(&node)))
        } else {
            all.clone()
        };
        side.retain(|node| next.contains(node));

        let_disks_lag(stage, &side).await;
        stage.kill_at_once(&all).await?;
        followers::spring_trap(stage.cluster, stage.fault)?;

        stage.connect(&next);
        stage.start(&all)?;
        side = next;
    }

    if side.len() < all.len() && stage.serves(&side).await {
        stage.work(0.1..0.6).await;
    }

    // After a total outage, some databases wait for every node.
    stage.connect_all();
    Ok(())
}

/// Stalls these disks until writes queue up. Often one of them then finishes a few syncs, so that the power fails between two batches.
async fn let_disks_lag(stage: &mut Stage<'_>, nodes: &[NodeId]) {
    if !stage.props.stalls_disks() || stage.chance(0.15) {
        return;
    }

    let stall = Duration::from_millis(stage.rng.random_range(40..120));
    process_faults::hang(stage.cluster, stage.fault, nodes, stall, None).await;

    if stage.cluster.disks().are_mounted() && stage.chance(0.8) {
        let syncs = stage.rng.random_range(0..3);
        let passed = AtomicU32::new(0);
        let is_next_sync = move |step: &Step| {
            step.kind.call == DiskCall::Sync && passed.fetch_add(1, Relaxed) >= syncs
        };
        let trap = Trap::new(is_next_sync, 0, Means::Before);

        traps::arm(stage.cluster, stage.fault, &nodes[..1], trap);
        process_faults::go_on(stage.cluster, stage.fault, &nodes[..1]);
        tokio::time::sleep(stall).await;
    }
}
