//! Order of the first start: a service waits for those that it names in `after`.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::task::spawn_blocking;

use super::Cluster;
use super::step::Step;
use crate::file::services::Stage;
use records::node::NodeId;

/// Time between two looks at the services for which a node waits.
pub(super) const LOOK: Duration = Duration::from_millis(20);

impl Cluster {
    /// Sets up and starts a node that waits for other services, once they have come far enough.
    ///
    /// # Errors
    /// A setup command fails, or the program cannot be started.
    pub(super) async fn start_in_turn(
        &self,
        hosts: &cluster::Cluster,
        node: NodeId,
    ) -> Result<(), String> {
        while self.awaited(hosts, node).is_some() {
            tokio::time::sleep(LOOK).await;
        }
        let commands = self.commands.clone();
        let prepared = spawn_blocking(move || commands.prepare(node)).await;
        prepared
            .map_err(|error| error.to_string())?
            .map_err(|failure| failure.message)?;
        self.restore_files(node).await?;
        hosts.disks().set_up_late(node)?;
        hosts.processes().start(node)
    }

    /// Returns the first service for which a node still waits.
    pub(super) fn awaited(&self, hosts: &cluster::Cluster, node: NodeId) -> Option<Step> {
        let mut after = self.commands.described(node).after.0.iter();
        let (name, stage) = after.find(|(name, stage)| !self.has_reached(hosts, name, *stage))?;
        Some(Step::Service(name.clone(), *stage))
    }

    fn has_reached(&self, hosts: &cluster::Cluster, service: &str, stage: Stage) -> bool {
        let layout = self.commands.addresses.layout();
        let nodes = layout.nodes_of(service).unwrap_or_default();
        let has = |node: &NodeId| match stage {
            _ if hosts.processes().has_completed(*node) => true,
            _ if self.awaits_hooks(*node) => false,
            Stage::Started => hosts.processes().has_started(*node),
            // The node that waits may be the one that gives them a majority, or creates their tables.
            Stage::Ready if self.has_clients(*node) || layout.peers_of(*node) != nodes => {
                self.probes[node].is_ready.load(Relaxed)
            }
            Stage::Ready => {
                let leads = || self.with_roles(*node, |roles| roles.leader().is_some());
                hosts.processes().is_up(*node) && (!self.knows_roles(*node) || leads())
            }
            Stage::Completed => false,
        };
        nodes.iter().all(has)
    }
}
