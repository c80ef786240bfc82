//! Changes of the cluster's members, requested as an operator would do it.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::cluster::deployment::Change;
use crate::network::addresses::NodeId;

/// Pause between two attempts. It gives a node that was just added time to catch up.
const AGAIN: Duration = Duration::from_millis(50);
/// Longest time that the operator waits for a reply. A leader that is cut off cannot finish a change.
const IMPATIENT: Duration = Duration::from_millis(30);

/// Asks one node for a change, and soon goes on without a reply. So the next request can overlap this one.
pub async fn request(cluster: &Cluster, node: NodeId, change: &Change) {
    let asked = cluster.deployment().change_members(node, change);
    let _ = tokio::time::timeout(IMPATIENT, asked).await;
}

/// Asks the current leader for a change until it succeeds, for at most `bound`. Returns false if it
/// did not succeed.
pub async fn change(cluster: &Cluster, change: &Change, bound: Duration) -> bool {
    let end = Instant::now() + bound;
    loop {
        if let Some(leader) = cluster.leader()
            && let Ok(()) = cluster.deployment().change_members(leader, change).await
        {
            return true;
        }
        if Instant::now() >= end {
            return false;
        }
        tokio::time::sleep(AGAIN).await;
    }
}

/// Makes every node a voter again, within at most `bound`. Returns the number of changes that this
/// took.
///
/// # Errors
/// Some nodes still do not vote when `bound` is over. The text names them.
pub async fn restore(cluster: &Cluster, bound: Duration) -> Result<u32, String> {
    let end = Instant::now() + bound;
    let all: BTreeSet<NodeId> = cluster.nodes().into_iter().collect();
    let mut changes = 0;
    let mut out = "nobody leads".to_owned();
    loop {
        if let Some(leader) = cluster.leader()
            && let Some(members) = cluster.deployment().members(leader).await
        {
            let missing: Vec<NodeId> = all.difference(&members.voters).copied().collect();
            let Some(next) = missing.first().copied() else {
                if members.settled {
                    return Ok(changes);
                }
                out = "a change is not committed".into();
                wait(end, &out).await?;
                continue;
            };
            let names: Vec<String> = missing.iter().map(NodeId::to_string).collect();
            out = format!("{} do not vote", names.join(", "));
            // Add all nodes as learners before promoting any. They catch up while others are added.
            let promote = missing.iter().find(|node| members.learners.contains(node));
            let add = missing.iter().find(|node| !members.learners.contains(node));
            let wanted = match (add, promote) {
                (Some(node), _) => Change::Add(*node),
                (None, Some(node)) => Change::Promote(*node),
                (None, None) => Change::Add(next),
            };
            if cluster
                .deployment()
                .change_members(leader, &wanted)
                .await
                .is_ok()
            {
                changes += 1;
                continue;
            }
        }
        wait(end, &out).await?;
    }
}

async fn wait(end: Instant, problem: &str) -> Result<(), String> {
    if Instant::now() >= end {
        return Err(problem.to_owned());
    }
    tokio::time::sleep(AGAIN).await;
    Ok(())
}
