//! Questions that many modules ask of a deployment, with the answers for one that lacks the protocol.

use crate::Cluster;
use crate::deployment::{Members, Profile, Protocols, Reports, Witness};
use records::node::NodeId;
use records::result::account::NodeSetup;

impl Cluster {
    /// Returns the facts about the database that hold for the whole run.
    pub fn profile(&self) -> &Profile {
        &self.profile
    }

    /// Returns what the database offers beyond nodes and clients.
    pub fn protocols(&self) -> Protocols<'_> {
        self.deployment.protocols()
    }

    /// Returns which facts the leader and its followers report about themselves.
    pub fn reports(&self) -> Reports {
        let Some(probes) = self.protocols().probes else {
            return Reports::Log;
        };

        let led = self.addresses.layout().led();
        led.first()
            .map_or(Reports::Nothing, |node| probes.reports_of(*node))
    }

    /// Returns the same for the group of any node.
    pub fn reports_of(&self, node: NodeId) -> Reports {
        let probes = self.protocols().probes;
        probes.map_or(Reports::Log, |probes| probes.reports_of(node))
    }

    /// Returns who can show that a node serves.
    pub fn witness(&self, node: NodeId) -> Witness {
        let probes = self.protocols().probes;
        probes.map_or(Witness::Client, |probes| probes.witness(node))
    }

    /// Lets the next status of each node depend on its health check again.
    pub fn forget_readiness(&self) {
        if let Some(probes) = self.protocols().probes {
            probes.forget_readiness();
        }
    }

    /// Returns true if the code under test may be in any library of the node's program.
    pub fn embeds_library(&self, node: NodeId) -> bool {
        let library = self.protocols().library;
        library.is_some_and(|library| library.is_embedded_in(node))
    }

    /// Asks a node for the members. `None` if it did not reply in time, or if the database lists none.
    pub(crate) async fn ask_members(&self, node: NodeId) -> Option<Members> {
        self.protocols().membership?.members(node).await
    }

    /// Describes how a node starts, for readers who do not have Ordeal.
    pub fn node_setup(&self, node: NodeId) -> NodeSetup {
        if let Some(hosts) = self.protocols().hosts {
            return hosts.node_setup(node);
        }

        let command = self.deployment.command(node, None, &[]);
        let words = [command.get_program()]
            .into_iter()
            .chain(command.get_args());
        NodeSetup {
            node: node.to_string(),
            commands: vec![NodeSetup::command(words)],
            ..NodeSetup::default()
        }
    }
}
