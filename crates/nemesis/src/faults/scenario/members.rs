//! Scenarios in which two groups of nodes could each take themselves for a quorum.

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::Stage;
use super::roles::{Played, leads};
use super::wiring::{LEADS, VOTES, Wiring};
use crate::faults::evict;
use cluster::deployment::Change;
use cluster::members::membership;

/// Time in which a group that has a quorum elects a leader and works, in election timeouts.
const CHANCE: f64 = 3.5;

/// An operator removes the nodes that a leader cannot reach. The quorums of all configurations that can be in effect
/// must overlap (Raft dissertation, chapter 4).
pub(super) async fn rival_changes(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let description = "leaders were asked to remove members".into();
    stage
        .step_log()
        .begin_change_of_members(&stage.nodes, description);
    if stage.nodes.len().is_multiple_of(2) {
        return remove_each_other(stage).await;
    }
    let (cluster, leader) = (stage.cluster, stage.leader());
    if rng.random_bool(0.5) {
        // A minority must not be able to remove anybody.
        let (side, others) = (&[leader], &stage.nodes[1..]);
        stage.allow(&Wiring::mesh(others));
        evict::remove(cluster, leader, side, others, rng).await;
        return stage.works(others).await;
    }
    // A majority can. A node that knows of it must not form a quorum with the removed ones, even after a restart.
    stage.allow(&Wiring::mesh(stage.first()));
    evict::remove(cluster, leader, stage.first(), stage.new_side(), rng).await;
    evict::remove(cluster, leader, stage.old_side(), stage.shared(), rng).await;
    stage.reboot(stage.shared()).await?;
    stage.allow(&Wiring::mesh(stage.second()).and(leader, stage.old_side(), LEADS));
    stage.sleep(CHANCE).await;
    Ok(())
}

/// Two leaders of different terms remove each other, so that half of the nodes are a majority for each (Ongaro, "bug in
/// single-server membership changes", raft-dev, 2015).
async fn remove_each_other(stage: &Stage<'_>) -> Played {
    let (cluster, leader, rival) = (stage.cluster, stage.leader(), stage.rival());
    stage.favour_rival().await;
    stage.allow(&Wiring::star(rival, stage.second(), &[VOTES]));
    membership::request(cluster, leader, &Change::Remove(rival)).await;
    stage.reports(rival, leads).await?;
    membership::request(cluster, rival, &Change::Remove(leader)).await;
    let (one, other) = stage.nodes.split_at(stage.nodes.len() / 2);
    stage.allow(&Wiring::mesh(one).and(rival, other, LEADS));
    stage.sleep(CHANCE).await;
    Ok(())
}
