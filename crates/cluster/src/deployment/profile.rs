//! Facts about a deployment and its nodes, as plain data.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use crate::deployment::code_patterns::CodePatterns;
use crate::deployment::programs::Program;
use console::exit::RunVerdict;
use log_search::Patterns;

/// Usual time limit for the recovery. It is generous, because an election takes well under a second.
pub const RECOVERY_BOUND: Duration = Duration::from_secs(15);

/// Facts about a database that hold for a whole run.
pub struct Profile {
    /// Time that the cluster may take to recover after the last heal.
    pub recovers_within: Duration,
    /// Verdict of a run whose cluster did not become ready.
    pub verdict_of_failed_start: RunVerdict,
    /// True if the nodes can load the library that makes their files fail.
    pub preloads: bool,
    /// True if only a fault may trace the nodes.
    pub declines_tracing: bool,
    /// Patterns that the database adds to the search of its logs.
    pub log_patterns: Patterns,
    /// Which code is the database's own.
    pub code_patterns: CodePatterns,
    /// HTTP statuses from which the clients conclude the outcome of an operation.
    pub trusted_statuses: BTreeSet<u16>,
    /// Order of the nodes in an upgrade.
    pub upgrade_order: UpgradeOrder,
    /// When an upgrade may be taken back.
    pub rollback: Rollback,
}

/// Order of the nodes in an upgrade.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum UpgradeOrder {
    /// The seed chooses it.
    #[default]
    Random,
    /// The followers in random order, and then the leader.
    LeaderLast,
    /// From n1 up.
    Ascending,
    /// Down to n1, as in a StatefulSet of Kubernetes.
    Descending,
}

/// When a node may go back to the old version, on the files that the new version has used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Rollback {
    /// At no time.
    #[default]
    Never,
    /// As long as some node has not been upgraded.
    Unfinished,
    /// Also after all nodes have been upgraded.
    Always,
}

impl Default for Profile {
    fn default() -> Profile {
        Profile {
            recovers_within: RECOVERY_BOUND,
            verdict_of_failed_start: RunVerdict::NodeFailed,
            preloads: false,
            declines_tracing: false,
            log_patterns: Patterns::default(),
            code_patterns: CodePatterns::default(),
            trusted_statuses: BTreeSet::new(),
            upgrade_order: UpgradeOrder::default(),
            rollback: Rollback::default(),
        }
    }
}

/// Facts about one node.
pub struct NodeProfile {
    /// Its programs.
    pub programs: Vec<Program>,
    /// When it starts, and what its end means.
    pub lifecycle: Lifecycle,
    /// Address at which a link reaches it, if that differs from its peer address.
    pub peer: Option<SocketAddr>,
}

impl Default for NodeProfile {
    fn default() -> NodeProfile {
        NodeProfile {
            programs: vec![Program::only(false)],
            lifecycle: Lifecycle::default(),
            peer: None,
        }
    }
}

/// Start and end of a node. By default it starts at once, and each end is a crash.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lifecycle {
    /// True if the [`Supervision`](super::Supervision) does its first start.
    pub waits: bool,
    /// True if exit code 0 means that it has done its job.
    pub may_complete: bool,
    /// Ends after which it starts again.
    pub restart: RestartPolicy,
    /// Time that a container gets for a clean stop. Its runtime then kills it.
    pub grace_period: Option<Duration>,
}

/// Ends after which a node starts again, by the names that Docker and systemd use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// None.
    #[default]
    No,
    /// All but exit code 0.
    OnFailure,
    /// All.
    Always,
}
