//! Scenarios in which a node could take an entry for committed that a later leader lacks.

use rand::RngExt as _;
use rand::rngs::StdRng;
use sandbox::links::Impairment;

use super::Stage;
use super::roles::{Played, ROUND_TRIP, SOME_WORK, leads};
use super::wiring::{ENTRIES, FORWARDS, HEARTBEATS, LEADS, VOTES, Wiring};

/// Bytes per second at which appends arrive one by one.
const TRICKLE: u64 = 16_000;

/// The leader collects the writes of all clients for a number of election timeouts, and cannot copy them.
async fn grow_tail(stage: &Stage<'_>, timeouts: f64) {
    stage.favour_rival().await;
    stage.allow(&Wiring::star(
        stage.leader(),
        &stage.nodes,
        &[HEARTBEATS, FORWARDS],
    ));
    stage.sleep(timeouts).await;
}

/// The second majority elects the rival, but gets no entry from it. Returns the rival's term.
async fn elect_rival(stage: &Stage<'_>) -> Played<u64> {
    stage.allow(&Wiring::star(stage.rival(), stage.second(), &[VOTES]));
    Ok(stage.reports(stage.rival(), leads).await?.term)
}

/// A former leader with many uncommitted entries meets its successor. Neither may take these entries for those of the
/// successor (Raft paper, 5.3).
pub(super) async fn long_tail(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let (leader, rival) = (stage.leader(), stage.rival());
    grow_tail(stage, rng.random_range(1.0..3.0)).await;
    if rng.random_bool(0.7) {
        stage.reboot(&[leader]).await?;
    }
    if rng.random_bool(0.5) {
        // The former leader learns what is committed, and has clients that read, but its log stays wrong.
        let wiring = Wiring::star(rival, stage.second(), &[VOTES, HEARTBEATS, ENTRIES]);
        stage.allow(&wiring.and(rival, &[leader], &[HEARTBEATS]));
        stage.commits(&[rival]).await?;
        stage.sleep(SOME_WORK).await;
        return Ok(());
    }
    // The successor needs the former leader for each commit, and so does the majority after it.
    elect_rival(stage).await?;
    let partners = [&[leader], &stage.second()[1..]].concat();
    stage.allow(&Wiring::star(rival, &partners, &[HEARTBEATS, ENTRIES]));
    stage.commits(&[rival]).await?;
    stage.sleep(ROUND_TRIP).await;
    stage.reboot(&[leader]).await?;
    stage.works(stage.first()).await
}

/// Figure 8 of the Raft paper. A leader comes back and copies entries of its earlier term to a majority. They are not
/// committed by that, because a rival of a term in between can still replace them.
pub(super) async fn figure_8(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let (leader, follower) = (stage.leader(), stage.shared()[0]);
    grow_tail(stage, rng.random_range(0.5..1.5)).await;
    let term = elect_rival(stage).await?;
    let common = stage.reports(stage.rival(), leads).await?.last;
    let slowly = Impairment {
        rate: TRICKLE,
        ..Impairment::default()
    };
    let wiring = Wiring::star(leader, stage.first(), &[VOTES, HEARTBEATS, ENTRIES]);
    stage.allow(&wiring.impairing(&[leader], stage.first(), slowly));
    stage
        .reports(leader, |status| leads(status) && status.term > term)
        .await?;
    stage
        .reports(follower, |status| status.last > common)
        .await?;
    stage.reboot(stage.shared()).await?;
    stage.allow(&Wiring::star(stage.rival(), stage.second(), LEADS));
    stage.sleep(SOME_WORK).await;
    stage.works(stage.second()).await
}

/// The acknowledgements of the shared nodes are so late that the leader sends entries again. Then the leader gets them
/// all, and the second majority takes over. A repeated append must not undo what a node has acknowledged.
pub(super) async fn late_acks(stage: &Stage<'_>, rng: &mut StdRng) -> Played {
    let wiring = Wiring::star(stage.leader(), stage.first(), LEADS);
    stage.allow(&wiring.holding(stage.shared(), stage.leader()));
    stage.sleep(rng.random_range(1.2..1.8)).await;
    stage.works(stage.second()).await
}
