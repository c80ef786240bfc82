//! Changes of the cluster's members, requested as an operator would do it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::Cluster;
use crate::deployment::Change;
use crate::deployment::actions::REMOVE_MEMBER;
use records::node::NodeId;

/// Pause between two attempts. It gives a node that was just added time to catch up.
const AGAIN: Duration = Duration::from_millis(50);
/// Longest time that the operator waits for a reply. A leader that is cut off cannot finish a change.
const IMPATIENT: Duration = Duration::from_millis(30);

/// Shortest pause between two attempts through actions, each of which may start a program.
const BETWEEN_ACTIONS: Duration = Duration::from_millis(200);

/// Returns the pause between two attempts: `usual`, unless the database needs more.
pub fn pause(cluster: &Cluster, usual: Duration) -> Duration {
    match cluster.protocols().operator {
        Some(_) => usual.max(BETWEEN_ACTIONS),
        None => usual,
    }
}

/// Asks one node for a change, and soon goes on without a reply. So the next request can overlap this one.
pub async fn request(cluster: &Cluster, node: NodeId, change: &Change) {
    let _ = cluster.members().change(node, change, IMPATIENT).await;
}

/// Asks the current leader for a change until it succeeds, for at most `bound`. Returns false if it
/// did not succeed.
pub async fn change(cluster: &Cluster, change: &Change, bound: Duration) -> bool {
    // Some databases refuse changes for seconds after the last one. Their file gives the action that time.
    let timeout = cluster
        .actions()
        .find(REMOVE_MEMBER)
        .map(|(_, action)| action.timeout);
    let end = Instant::now() + bound.max(timeout.unwrap_or_default());
    loop {
        if let Some(leader) = cluster.members().leader()
            && let Ok(()) = cluster
                .members()
                .change(leader, change, Duration::MAX)
                .await
        {
            return true;
        }
        if Instant::now() >= end {
            return false;
        }
        tokio::time::sleep(pause(cluster, AGAIN)).await;
    }
}

/// Makes every node a voter again, and returns the number of changes that this took. Each may take `bound`.
///
/// # Errors
/// Some nodes still do not vote when `bound` is over. The text names them.
pub async fn restore(cluster: &Cluster, bound: Duration) -> Result<u32, String> {
    let mut end = Instant::now() + bound;
    let all: BTreeSet<NodeId> = cluster.members().led().into_iter().collect();
    let mut changes = 0;
    let mut out = "nobody leads".to_owned();
    loop {
        if let Some(leader) = cluster.members().leader()
            && let Some(members) = cluster.members().listed_by(leader).await
        {
            let missing: Vec<NodeId> = all.difference(&members.voters).copied().collect();
            if missing.is_empty() {
                if members.settled {
                    return Ok(changes);
                }
                out = "a change is not committed".into();
                wait(cluster, end, &out).await?;
                continue;
            }
            let names: Vec<String> = missing.iter().map(NodeId::to_string).collect();
            out = format!("the voters lack {}", names.join(", "));
            // Add all nodes as learners before promoting any. They catch up while others are added. Some databases
            // admit only one learner, so a refusal leads to the next change.
            let (learners, absent): (Vec<NodeId>, _) = missing
                .iter()
                .partition(|node| members.learners.contains(node));
            let add = absent.first().copied().map(Change::Add);
            let before = changes;
            for wanted in add
                .into_iter()
                .chain(learners.first().copied().map(Change::Promote))
            {
                if cluster
                    .members()
                    .change(leader, &wanted, Duration::MAX)
                    .await
                    .is_ok()
                {
                    changes += 1;
                    break;
                }
            }
            if changes > before && changes as usize <= 2 * all.len() {
                end = Instant::now() + bound;
                continue;
            }
        }
        wait(cluster, end, &out).await?;
    }
}

async fn wait(cluster: &Cluster, end: Instant, problem: &str) -> Result<(), String> {
    if Instant::now() >= end {
        return Err(problem.to_owned());
    }
    tokio::time::sleep(pause(cluster, AGAIN)).await;
    Ok(())
}
