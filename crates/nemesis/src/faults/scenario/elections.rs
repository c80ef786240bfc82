//! Scenarios in which two nodes could both act as the leader.

use rand::RngExt as _;
use rand::rngs::StdRng;
use sandbox::links::{Impairment, Probability};

use super::Stage;
use super::roles::{Played, ROUND_TRIP, SOME_WORK, leads};
use super::wiring::{HEARTBEATS, PRE_VOTES, VOTES, Wiring};
use records::run::observation::NodeStatus;
use records::run::role::NodeRole;

fn has_timed_out(status: &NodeStatus) -> bool {
    status.role != NodeRole::Follower
}

fn is_candidate(status: &NodeStatus) -> bool {
    status.role == NodeRole::Candidate
}

/// Two candidates need the votes of the shared nodes, and then each majority works in turn. At most one candidate may
/// win a term (Raft paper, 5.2).
pub(super) async fn split_vote(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    stage.favour_rival().await;
    stage.reboot(&[stage.leader()]).await?;
    stage.reports(stage.leader(), has_timed_out).await?;
    stage.reports(stage.rival(), has_timed_out).await?;
    // Votes can be repeated short of a majority only if the leader has a side.
    let variants = if stage.old_side().len() > 1 { 6 } else { 3 };
    match rng.random_range(0..variants) {
        0 => late_votes(stage).await?,
        1 => voters_restart(stage).await?,
        2 => {
            both_campaign(stage).await?;
            voters_restart(stage).await?;
        }
        _ => repeated_votes(stage).await?,
    }
    stage.allow(&Wiring::star(stage.rival(), stage.second(), &[VOTES]));
    stage.reports(stage.rival(), leads).await?;
    stage.works(stage.second()).await?;
    stage.reboot(stage.shared()).await?;
    stage.works(stage.first()).await
}

/// Makes the former leader and its rival candidates of the same term.
async fn both_campaign(stage: &Stage<'_>) -> Played {
    let wiring = Wiring::star(stage.leader(), stage.first(), &[PRE_VOTES]);
    stage.allow(&wiring.and(stage.rival(), stage.second(), &[PRE_VOTES]));
    stage.reports(stage.leader(), is_candidate).await?;
    stage.reports(stage.rival(), is_candidate).await.map(drop)
}

/// The shared nodes elect the former leader and restart. They get no entry, which would remind them of the term.
async fn voters_restart(stage: &Stage<'_>) -> Played {
    stage.allow(&Wiring::star(
        stage.leader(),
        stage.first(),
        &[VOTES, HEARTBEATS],
    ));
    stage.reports(stage.leader(), leads).await?;
    stage.sleep(ROUND_TRIP).await;
    stage.reboot(stage.shared()).await
}

/// The former leader gets the votes of a minority, but each of them twice.
async fn repeated_votes(stage: &Stage<'_>) -> Played {
    both_campaign(stage).await?;
    let twice = Impairment {
        duplicate: Probability::ALL,
        ..Impairment::default()
    };
    let wiring = Wiring::star(stage.leader(), stage.old_side(), &[VOTES]);
    stage.allow(&wiring.impairing(stage.old_side(), &[stage.leader()], twice));
    stage.sleep(2.0 * ROUND_TRIP).await;
    Ok(())
}

/// The former leader gets the votes of the shared nodes only when it campaigns for the next term.
async fn late_votes(stage: &Stage<'_>) -> Played {
    let (leader, late) = (stage.leader(), &stage.shared()[..1]);
    let mut prompt = stage.first().to_vec();
    prompt.retain(|node| !late.contains(node));
    let others =
        Wiring::star(leader, &prompt, &[VOTES]).and(leader, stage.new_side(), &[PRE_VOTES]);
    let held = others.clone().holding(late, leader);
    stage.allow(&held.clone().and(leader, late, &[VOTES]));
    let term = stage.reports(leader, is_candidate).await?.term;
    stage.reports(late[0], |voter| voter.term >= term).await?;
    stage.allow(&held);
    stage.reports(leader, |status| status.term > term).await?;
    stage.sleep(ROUND_TRIP).await;
    stage.allow(&others);
    stage.sleep(ROUND_TRIP).await;
    Ok(())
}

/// The shared nodes go over from the leader to a rival that is already waiting for them. The leader must serve no read
/// once the rival has acknowledged a write (Raft dissertation, 6.4).
pub(super) async fn stale_leader(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let (cluster, leader) = (stage.cluster, stage.leader());
    stage.favour_rival().await;
    let confirmed = Wiring::star(leader, stage.first(), &[HEARTBEATS]);
    stage.allow(&confirmed);
    stage.reports(stage.rival(), has_timed_out).await?;
    match rng.random_range(0..5) {
        // They may forget that the leader has a lease.
        0 => stage.reboot(stage.shared()).await?,
        // The leader wakes up to confirmations that are out of date.
        1 | 2 => {
            stage.allow(&confirmed.holding(stage.first(), leader));
            stage.sleep(ROUND_TRIP).await;
            cluster.processes().pause(stage.fault.id, leader)?;
        }
        _ => {}
    }
    stage.works(stage.second()).await?;
    cluster.processes().resume(stage.fault.id, &[leader]);
    stage.sleep(SOME_WORK).await;
    Ok(())
}
