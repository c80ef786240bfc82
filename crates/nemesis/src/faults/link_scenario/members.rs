//! The scenario in which other faults overlap a change of members.
//!
//! Whichever lists of members the nodes have in memory or on disk, their quorums must overlap.

use crate::faults::evict;
use crate::faults::link_scenario::followers;
use crate::faults::prelude::*;
use crate::faults::stage::Stage;
use cluster::deployment::Change;
use cluster::members::membership;

/// Nodes leave and join while the cluster splits and its nodes restart.
pub(super) async fn new_members(stage: &mut Stage<'_>) -> Result<(), String> {
    let cluster = stage.cluster;
    if membership::restore(cluster, stage.patience())
        .await
        .is_err()
    {
        return Ok(());
    }

    if stage.chance(0.3) {
        let_a_minority_leave(stage).await;
    }

    let leader = stage.leader_now();
    stage.cast(leader);
    let size = stage.rng.random_range(1..stage.nodes.len());
    let mut side = stage.nodes[..size].to_vec();
    split(stage, &side);
    evict_others(stage, &side).await;
    let_both_sides_work(stage).await;

    // The leader's side loses one node after the other. Each takes its stored list of members to the other side.
    while side.len() > 1 && stage.chance(0.6) {
        let leaving = side.split_off(side.len() - 1);
        if stage.chance(0.7) {
            evict_others(stage, &side).await;
        }

        stage.kill(&leaving).await?;
        split(stage, &side);
        stage.start(&leaving)?;
        let_both_sides_work(stage).await;
    }

    // An action may store the list of members, and a restart reads it again.
    if stage.chance(0.5) {
        if stage.chance(0.6) {
            followers::run_an_action(stage, &side).await;
        }
        stage.restart(&side).await?;
    }

    // Nodes that have stored different lists now meet in other groups.
    if stage.chance(0.5) {
        let side = stage.majority(|_| 0);
        split(stage, &side);
        let_both_sides_work(stage).await;
    }

    stage.connect_all();
    let victim = stage.any_node();
    let joined = membership::restore(cluster, stage.patience());
    let disturbed = async {
        stage.wait(0.0..1.5).await;
        stage.restart(&[victim]).await
    };

    let (joined, disturbed) = tokio::join!(joined, disturbed);
    stage.fault.count(joined.unwrap_or_default().into());
    disturbed
}

async fn let_a_minority_leave(stage: &mut Stage<'_>) {
    let cluster = stage.cluster;
    let staying = stage.majority(|_| 0);
    let demotes = cluster.members().can_demote() && stage.chance(0.5);

    for &node in stage.nodes.iter().filter(|node| !staying.contains(node)) {
        let change = if demotes {
            Change::Demote(node)
        } else {
            Change::Remove(node)
        };
        let description = format!("the leader was asked to take the vote of {node}");
        stage
            .step_log()
            .begin_change_of_members(&[node], description);
        let is_committed = membership::change(cluster, &change, stage.unit).await;
        if is_committed {
            stage.fault.count(1);
            stage.fault.note(format!("{node} lost its vote"));
        }
    }
}

fn split(stage: &Stage<'_>, side: &[NodeId]) {
    let is_inside = |node| stage.fault.is_with(side, node);
    stage.disturb(&Rule::Drop, |from, to| is_inside(from) != is_inside(to));
}

/// Asks the first node of a side to go on with that side alone.
async fn evict_others(stage: &mut Stage<'_>, side: &[NodeId]) {
    let asked = side[0];
    let mut others = stage.nodes.clone();
    others.retain(|node| !side.contains(node));

    // A node that does not lead refuses the request, so that tests no change of members.
    let leads = stage.cluster.members().leader_among(&[asked]).is_some();
    let request = format!("{asked} was asked to remove {}", list(&others));
    stage
        .step_log()
        .begin_change_of_members(&stage.nodes, request.clone());
    evict::remove(stage.cluster, asked, side, &others, &mut stage.rng).await;
    stage.wait(0.1..0.3).await;

    if leads && evict::has_taken_change(stage.cluster, asked).await {
        stage.fault.count(1);
        stage.fault.note(request);
    } else if leads {
        evict::note_refusal(stage.cluster, stage.fault);
    }
}

async fn let_both_sides_work(stage: &mut Stage<'_>) {
    // Perhaps neither side has a quorum, so there is no event to wait for.
    stage.wait(1.0..1.5).await;
    stage.work(0.5..1.0).await;
}
