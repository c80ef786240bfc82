//! Runs the commands of `after_start` after each start of a node, for example to unseal a store.
//!
//! They run beside the cluster's setup, and each is repeated until it succeeds. So either may wait for the other: the
//! setup may create the key that unseals a node, and then need that node.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

use tracing::debug;

use super::Cluster;
use super::order::LOOK;
use super::step::Step;
use records::node::NodeId;
use stdx::sync::lock;

/// Time between two tries of a command.
const PAUSE: Duration = Duration::from_millis(300);

/// Progress of the commands of one node.
#[derive(Default)]
pub(super) struct AfterStart {
    /// Number of the last start after which all have succeeded.
    done: AtomicU64,
    /// Reason why they have not succeeded since.
    problem: Mutex<Option<String>>,
}

impl Cluster {
    fn starts_of(&self, node: NodeId) -> u64 {
        self.probes[&node].starts.count.load(Relaxed)
    }

    /// Checks that the commands have succeeded since the node's last start.
    pub(super) fn is_past_start(&self, node: NodeId) -> Result<(), Step> {
        let progress = &self.probes[&node].after_start;
        if self.commands.described(node).after_start.is_empty()
            || progress.done.load(Relaxed) == self.starts_of(node)
        {
            return Ok(());
        }

        let problem = lock(&progress.problem).clone();
        Err(Step::AfterStart(
            problem.unwrap_or_else(|| "it has not ended yet".into()),
        ))
    }

    /// Runs the commands of a node after each of its starts, for the whole run.
    pub(super) async fn run_after_starts(&self, hosts: &cluster::Cluster, node: NodeId) {
        if self.commands.described(node).after_start.is_empty() {
            return;
        }
        let progress = &self.probes[&node].after_start;

        loop {
            tokio::time::sleep(LOOK).await;
            let start = self.starts_of(node);
            let is_same_process =
                || self.starts_of(node) == start && hosts.processes().is_running(node);
            if progress.done.load(Relaxed) == start || !is_same_process() {
                continue;
            }

            // The next process needs all commands again, and must not get the rest of these.
            let ended = async {
                while is_same_process() {
                    tokio::time::sleep(LOOK).await;
                }
            };
            *lock(&progress.problem) = None;
            tokio::select! {
                () = self.run_until_success(hosts, node) => progress.done.store(start, Relaxed),
                () = ended => {}
            }
        }
    }

    async fn run_until_success(&self, hosts: &cluster::Cluster, node: NodeId) {
        let progress = &self.probes[&node].after_start;

        for command in &self.commands.described(node).after_start {
            let run = || {
                self.commands.run_on(
                    "a command of after_start",
                    command,
                    node,
                    hosts.host(node),
                    self.limits.start(),
                )
            };
            while let Err(problem) = run().await {
                debug!("{node} after_start: {problem}");
                *lock(&progress.problem) = Some(problem);
                tokio::time::sleep(PAUSE).await;
            }
            *lock(&progress.problem) = None;
        }
    }
}
