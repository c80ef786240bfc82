//! Describes the machine and the setup of a run, for readers who want to repeat it.

use super::Testbed;
use crate::run::calls::{self, Commands};
use records::result::account::{CommandSetup, NodeSetup};

/// Most services whose start is described.
const MOST_SERVICES: usize = 3;

/// Record of what a run consisted of.
#[derive(Clone, Default)]
pub(in crate::run) struct Description {
    /// Facts about the machine, as pairs of label and value.
    pub(in crate::run) environment: Vec<(String, String)>,
    /// How the first node of each service starts, that under test first.
    pub(in crate::run) setups: Vec<NodeSetup>,
    pub(in crate::run) command_setup: Option<CommandSetup>,
}

/// Describes a run, and copies the scripts of its commands into its directory.
pub(in crate::run) fn of(
    testbed: Testbed<'_>,
    commands: &Commands,
    environment: Vec<(String, String)>,
) -> Description {
    let cluster = testbed.cluster;

    let mut nodes: Vec<_> = cluster.addresses().layout().all().collect();
    nodes.dedup_by_key(|(_, service)| &service.name);
    nodes.sort_by_key(|(_, service)| !service.is_tested);
    let setups = nodes
        .into_iter()
        .take(MOST_SERVICES)
        .map(|(node, _)| cluster.node_setup(node).shareable(testbed.directory));

    Description {
        environment,
        setups: setups.collect(),
        command_setup: calls::setup::record(cluster, testbed.plan, commands),
    }
}
