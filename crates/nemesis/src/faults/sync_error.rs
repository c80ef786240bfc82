//! The fault `sync-error` makes one sync of a file fail with EIO.
//!
//! The node must then end by itself. It restarts at once, after some time, or at the heal.

use std::time::Instant;

use super::prelude::*;

/// Interval between two checks whether a node has ended.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// Time limit for a node to end after a failed sync.
const END_WITHIN: Duration = Duration::from_secs(1);

/// The fault `sync-error`.
pub const SYNC_ERROR: Fault = Fault {
    facts: &facts::SYNC_ERROR,
    is_exclusive: true,
    settings: &[TARGETS, process_faults::RESTART],
    ..Fault::of::<SyncError>()
};

#[derive(Serialize, Deserialize)]
struct SyncError {
    nth: u32,
    /// `None` if the nodes restart at the heal.
    #[serde(deserialize_with = "Option::deserialize")]
    restart_ms: Option<Millis>,
}

impl Injector for SyncError {
    type Before = (Tallies, Readings);

    fn nodes_down(&self, targets: usize) -> usize {
        targets
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let weights = [
            (Shape::Leader, 45),
            (Shape::One, 30),
            (Shape::Minority, 15),
            (Shape::Majority, 10),
        ];
        let (shape, targets) = victims(view, settings, &weights, rng);
        let restart = process_faults::restart(view, settings, rng);
        Planned {
            shape,
            description: format!(
                "an fsync on {} failed{}",
                list(&targets),
                process_faults::restarted(restart)
            ),
            targets,
            parameters: Self {
                nth: rng.random_range(1..=20),
                restart_ms: restart.map(Millis::of),
            },
        }
    }

    async fn inject(
        &self,
        cluster: &Cluster,
        fault: &Active,
    ) -> Result<(Tallies, Readings), String> {
        let tallies = process_faults::before(cluster, fault);
        let failures = readings(fault, |node| failed(cluster, node));
        for &node in &fault.targets {
            cluster.processes().may_end(fault.id, node);
            let nth = u64::from(self.nth);
            cluster.disks().shim(node).set_sync_error(nth);
        }
        Ok((tallies, failures))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let restart = restart(cluster, fault, self.restart_ms);
        tokio::try_join!(hasten(cluster, fault), restart).map(drop)
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: (Tallies, Readings)) -> Healed {
        let (tallies, failures) = before;
        let mut count = 0;
        for &node in &fault.targets {
            cluster.disks().shim(node).set_sync_error(0);
            let earlier = failures.get(&node).copied();
            let now = failed(cluster, node);
            let since = now.saturating_sub(earlier.unwrap_or(now));
            count += since;
            if since > 0 && cluster.processes().is_to_end(fault.id, node) {
                end(cluster, fault.id, node).await?;
            }
        }
        let ended = process_faults::heal(cluster, fault, &tallies).await?;
        let ended = ended.map_or(String::new(), |ended| format!(", {ended}"));
        let syncs = if count == 1 { "sync" } else { "syncs" };
        Ok((count > 0).then(|| format!("{count} {syncs} failed{ended}")))
    }
}

/// Makes the very next sync fail once half of the fault's time is over.
///
/// A node under other faults may sync so rarely that it would never reach the drawn sync.
async fn hasten(cluster: &Cluster, fault: &Active) -> Result<(), String> {
    tokio::time::sleep(fault.lasts / 2).await;
    for &node in &fault.targets {
        cluster.disks().shim(node).hasten_sync_error();
    }
    Ok(())
}

/// Restarts nodes that have ended, unless they restart at the heal.
async fn restart(cluster: &Cluster, fault: &Active, after: Option<Millis>) -> Result<(), String> {
    let Some(after) = after else {
        return std::future::pending().await;
    };
    let mut waiting = fault.targets.clone();
    loop {
        let mut ended = Vec::new();
        waiting.retain(|node| {
            let gone = !cluster.disks().shim(*node).sync_error_pending()
                && !cluster.processes().is_running(*node);
            if gone {
                cluster.processes().look_after(*node);
                ended.push(*node);
            }
            !gone
        });
        if !ended.is_empty() {
            process_faults::pause(after.time()).await;
        }
        for node in ended {
            cluster.processes().revive(fault.id, node)?;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Waits for a node to end after a failed sync, and kills it if it does not.
///
/// A node that continues breaks a rule, and the white-box check reports it. The kill makes the node
/// restart from what is on its disk.
async fn end(cluster: &Cluster, owner: u64, node: NodeId) -> Result<(), String> {
    let asked = Instant::now();
    while cluster.processes().is_running(node) && asked.elapsed() < END_WITHIN {
        tokio::time::sleep(LOOK_EVERY).await;
    }
    cluster.processes().kill(owner, node).map(drop)
}

/// Returns how many syncs of the node have failed so far.
fn failed(cluster: &Cluster, node: NodeId) -> u64 {
    cluster.disks().shim(node).effect().syncs_failed
}
