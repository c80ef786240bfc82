//! Scenarios in which a node has fallen behind.

use sandbox::disk::{Means, Trap};

use crate::faults::prelude::*;
use crate::faults::stage::Stage;
use crate::faults::traps;
use cluster::deployment::actions::{self, On};

/// What a node does while a trap of these scenarios waits.
const PHASE: &str = "catch-up";

/// Cuts a follower or the leader off, or kills it, and lets the others write. Returns that node. `None` if nobody wrote.
async fn fall_behind(stage: &mut Stage<'_>) -> Result<Option<NodeId>, String> {
    // A former leader also has entries that the others have replaced.
    let at = usize::from(stage.chance(0.7));
    let (laggard, others) = (stage.nodes[at], stage.others(stage.nodes[at]));
    stage.connect(&others);
    if stage.chance(0.25) {
        stage.wait(0.0..0.5).await;
        stage.kill(&[laggard]).await?;
    }
    if !stage.serves(&others).await {
        return Ok(None);
    }
    stage.work(0.5..3.0).await;
    Ok(Some(laggard))
}

/// A node misses so much that the log may no longer reach back to it. It may lose power while it gets a snapshot or the
/// entries, and then the cluster depends on it.
pub(super) async fn catch_up(stage: &mut Stage<'_>) -> Result<(), String> {
    let Some(laggard) = fall_behind(stage).await? else {
        return Ok(());
    };
    let others = stage.others(laggard);
    if stage.chance(0.5) {
        run_an_action(stage, &others).await;
    }
    // Many databases keep old entries only in memory.
    if stage.chance(0.8) {
        stage.restart(&others).await?;
        if !stage.serves(&others).await {
            return Ok(());
        }
        // A former connection may still hold these entries.
        stage.disturb(&Rule::Reset, |from, to| [from, to].contains(&laggard));
        stage.work(0.2..0.6).await;
    }
    let may_lose_power = stage.props.means == CrashModel::PowerLoss
        && stage.props.most_down != Some(0)
        && stage.cluster.disks().are_mounted();
    if stage.chance(0.5) && may_lose_power && stage.hits_whole_nodes() {
        crash_while_catching_up(stage, laggard).await?;
    } else {
        stage.connect_all();
        stage.start(&[laggard])?;
    }
    if stage.chance(0.7) {
        stage.catches_up(laggard).await;
    }
    stage.work(0.0..0.5).await;
    depend_on(stage, laggard).await
}

/// A leader collects writes that it cannot copy, and must roll them back. The clients wait until it has restarted and the
/// cluster depends on it, because new writes would cover a wrong end of its log.
pub(super) async fn rollback(stage: &mut Stage<'_>) -> Result<(), String> {
    let leader = stage.nodes[0];
    let others = stage.others(leader);

    stage.disturb(&stage.one_way_cut(), |from, _| from == leader);
    stage.wait(0.5..0.9).await;
    stage.cluster.set_quiet(true);

    // Without a reset, the old writes could still arrive.
    stage.disturb(&Rule::Reset, |from, to| [from, to].contains(&leader));
    stage
        .until(|| stage.leader_now().is_some_and(|now| now != leader))
        .await;
    if stage.chance(0.5) {
        run_an_action(stage, &others).await;
    }

    stage.connect_all();
    stage.recovers().await;

    // With a longer log than its partners, it wins the next election.
    let successor = stage.leader_now();
    let side = stage.majority(|node| {
        if node == leader {
            0
        } else {
            1 + u8::from(Some(node) == successor)
        }
    });
    stage.connect(&side);
    stage.restart(&[leader]).await?;

    stage.cluster.set_quiet(false);
    if stage.serves(&side).await {
        stage.work(0.3..1.0).await;
    }
    Ok(())
}

/// Picks one of the operator's actions that leave nothing to undo, such as one that compacts the log.
pub(super) fn plain_action<'a>(stage: &mut Stage<'a>, nodes: &[NodeId]) -> Option<&'a str> {
    let cluster = stage.cluster;
    let all = cluster.protocols().operator?.actions();
    let is_plain = |name: &&str| {
        let action = &all[*name];
        let is_anywhere = matches!(action.on_or_usual(name), None | Some(On::Any | On::All));
        is_anywhere
            && stage.props.allows(name)
            && nodes
                .iter()
                .all(|node| action.runs_on(cluster.addresses().layout().service_of(*node)))
            && action.is_plain()
            && !action.has_target()
    };
    let plain: Vec<&str> = actions::faults(all).filter(is_plain).collect();
    plain.choose(&mut stage.rng).copied()
}

/// Runs a [`plain_action`] at each of these nodes.
pub(in crate::faults) async fn run_an_action(stage: &mut Stage<'_>, nodes: &[NodeId]) {
    let cluster = stage.cluster;
    let Some(name) = plain_action(stage, nodes) else {
        return;
    };
    for &node in nodes {
        let mut scope = cluster.actions().scope(node, node).await;
        // The scenario goes on without an action that fails.
        stage
            .act(name, node, cluster.actions().act(name, &mut scope))
            .await;
    }
}

/// Lets a node lose power at rare steps of its disk, several times. It is still behind after most of these crashes, so
/// one long absence serves for many.
async fn crash_while_catching_up(stage: &mut Stage<'_>, laggard: NodeId) -> Result<(), String> {
    let (cluster, fault) = (stage.cluster, stage.fault);
    for _ in 0..stage.rng.random_range(1..=4) {
        if !cluster.processes().is_running(laggard) {
            // The steps of its start would spring the trap too early.
            stage.connect(&stage.others(laggard));
            stage.start(&[laggard])?;
            tokio::time::sleep(cluster.behaviour().restart_time()).await;
            stage.wait(0.5..1.0).await;
        }
        let wants = traps::rare_steps(cluster, PHASE, stage.time(1.5..4.0), stage.rng.random());
        let means = if stage.chance(0.5) {
            Means::Before
        } else {
            Means::After
        };
        let trap = Trap::new(wants, traps::draw_skip(&mut stage.rng), means);
        traps::arm(cluster, fault, &[laggard], trap);
        stage.connect_all();
        let has_sprung = || traps::of(cluster, fault).is_none_or(|trap| trap.has_sprung());
        let goes_on = stage.until(has_sprung).await;
        spring_trap(cluster, fault)?;
        if !goes_on {
            break;
        }
    }
    stage.start(&[laggard])
}

/// Removes the scenario's trap. If that has sprung, its node loses power.
///
/// # Errors
/// The node cannot be killed, or its files cannot be changed.
pub(super) fn spring_trap(cluster: &Cluster, fault: &Active) -> Result<(), String> {
    if let Some(sprung) = traps::finish(cluster, fault, PHASE)? {
        fault.note(traps::in_words(&sprung));
    }
    Ok(())
}

/// Lets this node lead, or makes it a part of the only majority. What it has got wrong then reaches clients.
async fn depend_on(stage: &mut Stage<'_>, node: NodeId) -> Result<(), String> {
    if stage.chance(0.4) {
        stage.restart(&[node]).await?;
    }
    let leader = stage.leader_now().filter(|leader| *leader != node);
    if let Some(leader) = leader
        && stage.chance(0.4)
        && stage.props.allows(actions::TRANSFER_LEADER)
        && stage.cluster.members().led().contains(&leader)
        && stage
            .act(
                actions::TRANSFER_LEADER,
                leader,
                stage.cluster.actions().hand_over(leader, node),
            )
            .await
    {
        stage.work(0.5..1.0).await;
        return Ok(());
    }
    let side = stage.majority(|other| u8::from(other != node) + u8::from(Some(other) == leader));
    stage.connect(&side);
    if stage.serves(&side).await {
        stage.work(0.3..1.0).await;
    }
    Ok(())
}

/// A node comes back after the clients have stopped. It must catch up although no new write reminds the leader of it,
/// and a leader that is elected now must know what was committed. The clients go on only after that.
pub(super) async fn quiet(stage: &mut Stage<'_>) -> Result<(), String> {
    let Some(laggard) = fall_behind(stage).await? else {
        return Ok(());
    };
    stage.cluster.set_quiet(true);
    stage.work(0.3..1.0).await;
    let restarted = match stage.rng.random_range(0..4) {
        0 => stage.nodes.clone(),
        1 => Vec::from_iter(stage.leader_now()),
        _ => Vec::new(),
    };
    stage.restart(&restarted).await?;
    stage.connect_all();
    stage.start(&[laggard])?;
    if stage.recovers().await {
        stage.work(0.3..1.0).await;
        stage.cluster.set_quiet(false);
    }
    Ok(())
}
