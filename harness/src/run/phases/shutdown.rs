//! The end of the nodes, and the search of their logs.

use cluster::Cluster;
use cluster::health::recovery::FailedRecovery;
use records::node::NodeId;
use records::result::not_tested::NotTested;
use records::run::cause::{Cause, Unrecovered};
use records::run::run_end::{Clue, FatalLine};
use records::run::stacks::Occasion;

/// Record of the search of the logs.
#[derive(Clone, Default)]
pub(in crate::run) struct Logs {
    /// Nodes that ended by themselves.
    pub(in crate::run) crashes: Vec<Cause>,
    /// The same for people.
    pub(in crate::run) crash_clauses: Vec<String>,
    pub(in crate::run) forbidden_lines: Vec<Cause>,
    pub(in crate::run) fatal_lines: Vec<FatalLine>,
    /// Logs that grew too fast to be searched.
    pub(in crate::run) unsearched: Vec<NotTested>,
    pub(in crate::run) clues: Vec<Clue>,
    /// Nodes that started with a damaged file and did not notice, each with the file.
    pub(in crate::run) unnoticed_damage: Vec<String>,
}

/// Ends all nodes for good, and searches their logs. Takes the stacks of those that are stuck in a failed recovery.
pub(in crate::run) async fn run(cluster: &Cluster, failed: Option<&FailedRecovery>) -> Logs {
    if let Some(stuck) = failed.and_then(stuck_nodes) {
        let diagnosis = cluster.diagnosis();
        diagnosis
            .end_with_stacks(Occasion::FailedRecovery, &stuck)
            .await;
    }
    cluster.processes().end_for_good();

    let unsearched = cluster.diagnosis().finish_trimming();
    let (crashes, crash_clauses) = cluster.diagnosis().causes_of_crashes();
    Logs {
        unsearched,
        crashes,
        crash_clauses,
        forbidden_lines: cluster.diagnosis().forbidden_lines(),
        fatal_lines: cluster.diagnosis().fatal_lines(),
        clues: cluster.diagnosis().clues(),
        unnoticed_damage: cluster.disks().unnoticed(),
    }
}

/// Returns the nodes that a failed recovery names. `None` if a node that has ended explains it, or if no node is stuck any more.
fn stuck_nodes(failed: &FailedRecovery) -> Option<Vec<NodeId>> {
    if failed.problem.has_ended() || failed.causes.iter().any(|cause| cause.exit.is_some()) {
        return None;
    }

    // Any node may keep the others from electing a leader.
    let obstacles = failed.problem.obstacles.iter();
    let names = obstacles
        .filter(|obstacle| obstacle.state != Unrecovered::NoLeader)
        .flat_map(|obstacle| &obstacle.node)
        .chain(&failed.silent);
    Some(names.filter_map(|name| NodeId::parse(name)).collect())
}
