//! What the disks tell about a crash: its calls (`disk-calls.jsonl`), and what a run that inspects a finding adds
//! (`inspection.json`, `proof/`).

use std::collections::BTreeMap;

use sandbox_types::disk::{Change, DiskCall, LoggedCall, LostChange, Outcome, SyncCounts};
use sandbox_types::stacks::Missing;
use serde::{Deserialize, Serialize};

/// File with a [`CrashCalls`] for each power loss that took something, and for each crash point.
pub const DISK_CALLS: &str = "disk-calls.jsonl";
/// File with the [`Inspection`].
pub const FILE: &str = "inspection.json";
/// Directory with the files of a [`Proof`].
pub const PROOF: &str = "proof";
/// The node's data in that directory.
pub const DATA: &str = "data";
/// The script beside it, which starts the node on a copy of that data.
pub const SCRIPT: &str = "start.sh";
/// Largest data directory of a proof, in MiB.
pub const LARGEST_PROOF_MIB: u64 = 256;

/// The last calls of a node on some files before a crash.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CrashCalls {
    /// Time of the crash, in nanoseconds since the run began.
    pub time_ns: u64,
    /// Name of the node.
    pub node: String,
    /// The files, by their last names. A crash point adds those on either side of it.
    pub files: Vec<String>,
    /// What they lost.
    pub lost: Vec<LostChange>,
    /// The calls on them and the syncs in between, the oldest first.
    pub calls: Vec<LoggedCall>,
}

/// What a run has found out about its own failure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Inspection {
    /// The crash that most likely did the damage. `None` if none hit the traced files.
    pub crash: Option<CrashCalls>,
    /// The crash that best shows a lost creation, rename or removal of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_with_lost_name: Option<CrashCalls>,
    /// Number of crashes that hit them.
    pub crashes: usize,
    /// Their writes and syncs before all crashes, by their patterns.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sync_counts: BTreeMap<String, SyncCounts>,
    /// Why this machine allows no stacks. `None` if it does.
    pub no_stacks: Option<Missing>,
    /// `None` unless a node could not start after a crash.
    pub proof: Option<Result<Proof, NoProof>>,
}

/// A data directory on which a node does not start, even without its cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Proof {
    /// How the node ends: `exited with 1: lock file is empty`.
    pub error: String,
    /// The lost data that is left in the directory. With less of it, the node did not fail in this way.
    pub damage: Vec<Damage>,
    /// Number of files whose lost data was put back completely.
    pub repaired: usize,
    /// Number of lost changes that the reduction cannot put back, such as renames.
    pub fixed: u64,
    /// False if the reduction ran out of time, so that less damage may suffice.
    pub is_finished: bool,
    /// True if the script has shown the same error.
    pub script_fails: bool,
}

/// Lost data of one file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Damage {
    /// Path in the data directory.
    pub path: String,
    /// Numbers of the pages of 4 KiB that lack writes, counted from 0.
    pub pages: Vec<u64>,
    /// The lengths before and after the power loss, if they differ.
    pub lengths: Option<[u64; 2]>,
}

/// Why a node that could not start has no proof.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum NoProof {
    /// Its data is larger than [`LARGEST_PROOF_MIB`].
    TooLarge,
    /// It is a container or a built-in database, so no plain command starts it.
    NoCommand,
    /// It did not fail in the same way when it was started alone.
    NeedsCluster,
    /// Its data has the value of one of the user's variables.
    HasSecret,
    /// A file or a process caused this error.
    Error(String),
}

impl CrashCalls {
    /// Returns the last removal or rename that the crash has undone, or else the last such creation.
    pub fn lost_name_call(&self) -> Option<&LoggedCall> {
        let is_undone = |call: &&LoggedCall| {
            self.lost
                .iter()
                .any(|change| match (&change.lost, call.call) {
                    (Change::Creation, DiskCall::Create) | (Change::Removal, DiskCall::Delete) => {
                        change.path == call.path
                    }
                    (Change::Rename { to }, DiskCall::Rename) => *to == call.path,
                    _ => false,
                })
        };

        self.calls
            .iter()
            .filter(|call| call.outcome == Outcome::Done)
            .filter(is_undone)
            .max_by_key(|call| call.call != DiskCall::Create)
    }

    /// Returns the last call before the crash point, and the call that it kept from happening.
    pub fn around_crash_point(&self) -> (Option<&LoggedCall>, Option<&LoggedCall>) {
        let held = self.calls.iter().find(|call| call.outcome == Outcome::Held);
        let last = self
            .calls
            .iter()
            .find(|call| call.is_at_crash_point && call.outcome != Outcome::Held);
        (last, held)
    }
}

impl From<std::io::Error> for NoProof {
    fn from(error: std::io::Error) -> NoProof {
        NoProof::Error(error.to_string())
    }
}
