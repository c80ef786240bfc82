//! Finds the services and the data that a run has left untested.

use cluster::Cluster;
use cluster::deployment::Witness;
use nemesis::faults;
use records::plan::Plan;
use records::result::not_tested::NotTested;
use records::run::calls::Prefix;
use records::run::injection::Injection;

/// Returns what the faults could not reach, and whose recovery nobody could see. `commands` are those of the run.
pub(super) fn of(
    plan: &Plan,
    cluster: &Cluster,
    injections: &[Injection],
    commands: &[String],
) -> Vec<NotTested> {
    let remarks = cluster.protocols().remarks;
    let mut untested = remarks.map_or(Vec::new(), |remarks| remarks.not_tested());

    // A database's own queue or lock has no keys to scan.
    let uses_keys = workloads::find(&plan.stimulus.workload).is_some_and(workloads::uses_keys);
    if uses_keys && !plan.for_workload().speaks(workloads::scan::NAME) {
        untested.push(NotTested::Scans);
    }

    // The user who asks for no faults misses none. A swarm's episode may have none because all nodes are spared.
    if plan.stimulus.nemesis.is_empty() && !plan.is_aimed() {
        return untested;
    }

    // Only a swarm claims to try all faults.
    let tries_all = plan.is_aimed() && plan.stimulus.schedule_name.is_none();

    // The names of the files show why damage has found none.
    if tries_all || has_all_damage_missed(injections) {
        let promised = plan.promised().detects_damage_in;
        untested.extend(faults::left_alone(cluster, &promised));
    }

    // A deadlocked server still accepts connections, and drivers tolerate that it never answers.
    let is_last = |name: &String| Prefix::of(name).is_some_and(Prefix::is_last);
    let demands_answers = plan.has_clients() || commands.iter().any(is_last);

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
        } else if !described.is_load && !injections.is_empty() {
            match cluster.witness(node) {
                Witness::Nobody => untested.push(NotTested::Recovery { service }),
                Witness::Port if !demands_answers => untested.push(NotTested::Answers { service }),
                _ => {}
            }
        }
    }

    untested.dedup();
    untested
}

/// Returns true if faults tried to damage files, and none had an effect.
fn has_all_damage_missed(injections: &[Injection]) -> bool {
    let attempts: Vec<&Injection> = injections
        .iter()
        .filter(|injection| faults::record(&injection.fault).leaves_damage)
        .collect();

    !attempts.is_empty() && attempts.iter().all(|attempt| attempt.effect.is_none())
}
