//! Replication modes: when the database under test acknowledges a write, and what it then
//! guarantees.

use console::counts::counted;
use std::fmt;

use serde::{Deserialize, Serialize};

/// Replication mode: it decides when the database acknowledges a write.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Replication {
    /// Acknowledges a write once every node has it.
    Sync,
    /// Acknowledges a write once a majority has it.
    #[default]
    Majority,
    /// Acknowledges a write once the leader and one other node have it.
    SemiSync,
    /// Acknowledges a write once one other node has it and shows it to readers. Only PostgreSQL has
    /// this mode.
    RemoteApply,
    /// Acknowledges a write once the leader has it.
    Async,
}

impl Replication {
    /// All modes that at least one database offers.
    pub const NAMED: [Replication; 5] = [
        Replication::Sync,
        Replication::Majority,
        Replication::RemoteApply,
        Replication::SemiSync,
        Replication::Async,
    ];

    /// All modes of `node`. The mode that waits for the most nodes comes first.
    pub const ALL: [Replication; 4] = [
        Replication::Sync,
        Replication::Majority,
        Replication::SemiSync,
        Replication::Async,
    ];

    /// Returns the name of the mode, as `--replication` takes it.
    pub fn name(self) -> &'static str {
        match self {
            Replication::Sync => "sync",
            Replication::Majority => "majority",
            Replication::RemoteApply => "remote-apply",
            Replication::SemiSync => "semi-sync",
            Replication::Async => "async",
        }
    }

    /// Returns true if an acknowledged write survives every change of the leader in a cluster of
    /// `nodes` nodes.
    ///
    /// This holds if every majority contains a node that had the write when it was acknowledged.
    pub fn keeps_what_is_acknowledged(self, nodes: u16) -> bool {
        match self {
            Replication::Sync | Replication::Majority => true,
            Replication::SemiSync | Replication::RemoteApply => nodes <= 3,
            Replication::Async => nodes <= 1,
        }
    }
}

/// Guarantee that an acknowledged write has in a run.
#[derive(Clone, Copy, Debug)]
pub struct AckGuarantee {
    /// Replication mode of the run.
    pub mode: Replication,
    /// Number of nodes.
    pub nodes: u16,
    /// True if every acknowledged write must be kept, even if the mode does not guarantee it
    /// (`--strict`).
    pub strict: bool,
}

impl AckGuarantee {
    /// Returns true if every acknowledged write must be kept.
    pub fn keeps(self) -> bool {
        self.strict || self.mode.keeps_what_is_acknowledged(self.nodes)
    }

    /// Names what demands that writes are kept: the promise of the mode, or `--strict`.
    pub fn whose(self) -> String {
        if self.mode.keeps_what_is_acknowledged(self.nodes) || !self.strict {
            format!("the promise of {}", self.mode)
        } else {
            "--strict".into()
        }
    }

    /// Explains why an acknowledged write must be kept.
    pub fn reason(self) -> String {
        let (mode, nodes) = (self.mode, self.nodes);
        if mode.keeps_what_is_acknowledged(nodes) {
            format!("{mode} with {} promises to keep it", counted(nodes, "node"))
        } else {
            format!(
                "--strict demands that it is kept, though {mode} with {} does not promise it",
                counted(nodes, "node")
            )
        }
    }
}

impl fmt::Display for Replication {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
