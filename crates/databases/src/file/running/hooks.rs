//! Runs the `post_start` hooks of a container after each of its starts.

use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Instant;

use sandbox::container::Container;

use super::Cluster;
use super::order::LOOK;
use crate::file::commands::tool_on;
use crate::file::image_fields::Hook;
use cluster::nodes::guests::Guest;
use cluster::tools::Output;
use records::node::NodeId;

/// Starts of one node.
#[derive(Default)]
pub(super) struct Starts {
    pub(super) count: AtomicU64,
    /// Number of the last one whose hooks have run.
    with_hooks: AtomicU64,
    /// True if a hook has failed the first start.
    pub(super) has_failed_hook: AtomicBool,
}

/// Reason why a hook did not succeed.
enum Unfinished {
    /// Its container has ended.
    NoContainer,
    /// The text follows the name of the hook.
    Failed(String),
}

impl Cluster {
    /// Returns true if the hooks of a node's last start have not ended yet.
    pub(super) fn awaits_hooks(&self, node: NodeId) -> bool {
        let starts = &self.probes[&node].starts;
        !self.commands.described(node).post_start.is_empty()
            && starts.with_hooks.load(Relaxed) < starts.count.load(Relaxed)
    }

    /// Names the hooks of a node in a message.
    pub(super) fn place_of_hooks(&self, node: NodeId) -> String {
        self.commands
            .config
            .places
            .of(&self.commands.described(node).field("post_start"), None)
    }

    /// Runs the hooks of a node for the whole run.
    ///
    /// # Errors
    /// A hook fails the first time. Later a fault may be the reason, or the hook's own earlier work.
    pub(super) async fn run_hooks(
        &self,
        hosts: &cluster::Cluster,
        node: NodeId,
    ) -> Result<(), String> {
        let service = self.commands.described(node);
        let Some(container) = self
            .commands
            .container(node)
            .filter(|_| !service.post_start.is_empty())
        else {
            return Ok(());
        };
        let starts = &self.probes[&node].starts;

        'starts: loop {
            tokio::time::sleep(LOOK).await;
            let start = starts.count.load(Relaxed);
            if !self.awaits_hooks(node) || !container.is_running() {
                continue;
            }

            for (index, hook) in service.post_start.iter().enumerate() {
                let problem = match self.run_hook(hosts, node, &container, hook).await {
                    Ok(()) => continue,
                    Err(Unfinished::NoContainer) => continue 'starts,
                    Err(Unfinished::Failed(problem)) => problem,
                };

                let place = self
                    .commands
                    .config
                    .places
                    .of_item(&service.field("post_start.command"), index);
                let text = format!("{place}: the post_start hook of {} {problem}", service.name);
                if starts.with_hooks.load(Relaxed) == 0 {
                    starts.has_failed_hook.store(true, Relaxed);
                    return Err(format!("{text}: correct or remove it"));
                }
                // Ignore an error: the line only helps people.
                let log = std::fs::File::options()
                    .append(true)
                    .open(self.log_of_hooks(node));
                let _ = log.and_then(|mut log| writeln!(log, "{text}"));
            }
            starts.with_hooks.store(start, Relaxed);
        }
    }

    fn log_of_hooks(&self, node: NodeId) -> PathBuf {
        self.commands
            .addresses
            .folder()
            .join(format!("nodes/hooks-{node}.log"))
    }

    async fn run_hook(
        &self,
        hosts: &cluster::Cluster,
        node: NodeId,
        container: &Container,
        hook: &Hook,
    ) -> Result<(), Unfinished> {
        let guest = self.start_hook(hosts, node, hook).await?;
        let began = Instant::now();

        // Its daemons may print for the whole run, so its log is searched with those of its node.
        let tool = tool_on(node, "a post_start hook");
        let mut output = Output::new(self.commands.addresses.tools(), tool);

        let exit = loop {
            tokio::time::sleep(LOOK).await;
            if let Some(exit) = guest.tree.exit_of_first() {
                break exit;
            }
            if guest.has_lost_host() {
                return Err(Unfinished::NoContainer);
            }
            if began.elapsed() > self.limits.start() {
                return Err(Unfinished::Failed(format!(
                    "did not end within {} s",
                    self.limits.start().as_secs()
                )));
            }
        };
        if exit.status.success() {
            return Ok(());
        }
        output.exited(exit.status, true);

        // The end of a container kills its hooks before the runtime ends.
        tokio::time::sleep(10 * LOOK).await;
        if guest.has_lost_host() || !container.is_running() {
            return Err(Unfinished::NoContainer);
        }
        let last_line = guest.tree.kill().ok().and_then(|exit| exit.last_line);
        let output = last_line.map_or_default(|line| format!(" ({line})"));
        Err(Unfinished::Failed(exit.status_only() + &output))
    }

    /// Waits while the node is paused.
    async fn start_hook(
        &self,
        hosts: &cluster::Cluster,
        node: NodeId,
        hook: &Hook,
    ) -> Result<Arc<Guest>, Unfinished> {
        while hosts.processes().is_running(node)
            && let Some(command) = self.commands.hook(node, hook)
        {
            match hosts
                .processes()
                .host(Some(node), command, None, &self.log_of_hooks(node))
            {
                Ok(Some(guest)) => return Ok(guest),
                Ok(None) => tokio::time::sleep(LOOK).await,
                Err(error) => return Err(Unfinished::Failed(format!("cannot start ({error})"))),
            }
        }
        Err(Unfinished::NoContainer)
    }
}
