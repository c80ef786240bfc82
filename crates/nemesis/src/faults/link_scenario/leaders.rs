//! Scenarios in which a leader is replaced.
//!
//! One that waits in vain for a write ends at once, and leaves the links as they are. The heal then goes on waiting.

use crate::faults::prelude::*;
use crate::faults::stage::Stage;

/// One link of the leader after the other holds its messages, and often the leader stops, too. When the others have
/// gone on without it, the messages arrive, one link after the other. None of them may count for the present.
pub(super) async fn late_messages(stage: &mut Stage<'_>) -> Result<(), String> {
    let leader = stage.nodes[0];
    let mut links = stage.props.links.of(leader).0;
    links.shuffle(&mut stage.rng);
    let is_paused = stage.chance(0.7) && stage.props.allows(facts::PAUSE.name);
    let hold = Rule::Hold(Duration::from_millis(stage.rng.random_range(0..8)));
    let first = stage.rng.random_range(0..=links.len());
    let mut held = Vec::new();
    // All this must be over before anybody misses the leader.
    for (at, link) in links.iter().enumerate() {
        if at == first {
            hold_only(stage, &held, &hold);
            stage.wait(0.0..0.6).await;
        }
        if !is_paused || stage.chance(0.8) {
            held.push(*link);
        }
    }
    hold_only(stage, &held, &hold);
    if is_paused {
        stage.wait(0.0..0.1).await;
        stage.pause(&[leader])?;
    }
    if !stage.serves(&stage.others(leader)).await {
        return Ok(());
    }
    stage.work(0.0..1.0).await;
    stage.resume(&[leader]);
    stage.work(0.0..0.1).await;
    links.shuffle(&mut stage.rng);
    for link in links {
        held.retain(|other| *other != link);
        hold_only(stage, &held, &hold);
        stage.work(0.0..0.05).await;
    }
    stage.work(0.2..0.6).await;
    Ok(())
}

fn hold_only(stage: &Stage<'_>, links: &[(NodeId, NodeId)], hold: &Rule) {
    stage.disturb(hold, |from, to| links.contains(&(from, to)));
}

/// Random majorities follow each other. Each ends at a random time, right after its election, or after some writes.
pub(super) async fn majorities(stage: &mut Stage<'_>) -> Result<(), String> {
    let cluster = stage.cluster;
    let mut before = stage.nodes.clone();
    for _ in 0..stage.rng.random_range(3..8) {
        let led = stage.fault.leader(cluster);
        let leader = led.map(|(leader, _)| leader).filter(|_| stage.chance(0.7));
        // Most often it shares few nodes with the one before, and not the leader.
        let is_far = stage.chance(0.7);
        let side = stage.majority(|node| {
            2 * u8::from(Some(node) == leader) + u8::from(is_far && before.contains(&node))
        });
        let mut shared = side.clone();
        shared.retain(|node| before.contains(node));
        let restarted = match stage.rng.random_range(0..10) {
            0..3 => shared,
            3 => before.clone(),
            _ => Vec::new(),
        };
        stage.kill(&restarted).await?;
        stage.connect(&side);
        stage.start(&restarted)?;
        match stage.rng.random_range(0..10) {
            0..2 => stage.wait(0.3..1.5).await,
            2..5 if led.is_some() => {
                let is_new = |now: &(NodeId, u64)| Some(*now) != led && side.contains(&now.0);
                let keeps_leader = led.is_some_and(|(leader, _)| side.contains(&leader));
                stage
                    .until(|| {
                        keeps_leader || stage.fault.leader(cluster).as_ref().is_some_and(is_new)
                    })
                    .await;
                stage.work(0.0..0.3).await;
            }
            _ if stage.serves(&side).await => stage.work(0.0..0.6).await,
            _ => return Ok(()),
        }
        before = side;
    }
    stage.connect_all();
    Ok(())
}
