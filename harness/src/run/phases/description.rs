//! Describes the machine and the setup of a run, for readers who want to repeat it.

use super::Testbed;
use crate::run::calls::{self, Commands};
use records::run::run_end::RunEnd;

/// Most services whose start is described.
const MOST_SERVICES: usize = 3;

/// Describes a run in `ending`, and copies the scripts of its commands into its directory.
pub(in crate::run) fn add(testbed: Testbed<'_>, commands: &Commands, ending: &mut RunEnd) {
    let cluster = testbed.cluster;

    // The first node of each service stands for that service, and those under test come first.
    let mut nodes: Vec<_> = cluster.addresses().layout().all().collect();
    nodes.dedup_by_key(|(_, service)| &service.name);
    nodes.sort_by_key(|(_, service)| !service.is_tested);
    let setups = nodes
        .into_iter()
        .take(MOST_SERVICES)
        .map(|(node, _)| cluster.node_setup(node).shareable(testbed.directory));

    ending.setups = setups.collect();
    ending.command_setup = calls::setup::record(cluster, testbed.plan, commands);
}
