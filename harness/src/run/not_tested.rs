//! Finds the services and the data that a run has left untested.

use crate::cluster::Cluster;
use crate::cluster::deployment::Witness;
use crate::nemesis::faults;
use crate::store::injection::Injection;
use crate::store::not_tested::NotTested;
use crate::store::plan::Plan;

/// Returns what the faults could not reach, and whose recovery nobody could see.
pub(super) fn of(plan: &Plan, cluster: &Cluster, injections: &[Injection]) -> Vec<NotTested> {
    let deployment = cluster.deployment();
    let mut untested = deployment.not_tested();

    // The user who asks for no faults misses none. A swarm's episode may have none because all nodes are spared.
    if plan.stimulus.nemesis.is_empty() && !plan.is_aimed() {
        return untested;
    }

    let layout = cluster.addresses().layout();
    for (node, described) in layout.all() {
        if described.once || cluster.processes().has_completed(node) {
            continue;
        }

        let service = described.name.clone();
        let nodes = layout.nodes_where(|other| other.name == service);
        let has_ended_it = |fault: &Injection| {
            faults::record(&fault.fault).ends_nodes
                && nodes
                    .iter()
                    .any(|node| fault.targets.contains(&node.to_string()))
        };
        if !described.faults {
            untested.push(NotTested::Exempt { service });
        } else if described.spared && !injections.iter().any(has_ended_it) {
            untested.push(NotTested::Spared { service });
        } else if deployment.witness(node) == Witness::Nobody
            && !described.is_load
            && !injections.is_empty()
        {
            untested.push(NotTested::Recovery { service });
        }
    }

    untested.dedup();
    untested
}
