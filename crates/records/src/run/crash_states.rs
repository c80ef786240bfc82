//! The crash states of a run, and the results of their copies (`crash-states.json`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use sandbox_types::disk::{Change, DiskCall, Lost, LostChange};
use serde::{Deserialize, Serialize};

use crate::run::copies::CopyResult;

/// Version of the format.
pub const FORMAT: u32 = 1;
/// Directory with a numbered directory for each state. After the run it has only those that have failed.
pub const DIRECTORY: &str = "crash-states";
/// Directory in a failed state with the records of its run, which a replay needs.
pub const RECORDS: &str = "records";

/// Returns the name of the script in a failed state that starts a node.
pub fn script(node: &str) -> String {
    format!("start-{node}.sh")
}

/// Content of the file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CrashStatesFile {
    pub format: u32,
    /// Number of states that were saved.
    pub saved: usize,
    /// Number of those that only one node had to open, and did.
    pub opened: usize,
    /// The kinds of the states that were opened or got a copy.
    pub kinds: BTreeSet<String>,
    /// `None` if the promises allow the loss of acknowledged writes.
    pub replies: Option<Replies>,
    pub place: Place,
    /// The states that got a copy.
    pub copies: Vec<StartedState>,
}

/// Counts of the acknowledged writes whose values the disks looked for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Replies {
    /// Number of writes whose value was in a file at the reply.
    pub measured: u64,
    /// Number of measured writes that were durable on too few disks.
    pub early: u64,
}

/// The addresses and paths of a run, which its saved files may name. A replay needs the same.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Place {
    pub subnet: [u8; 2],
    pub port: u16,
    /// Path of each node's data.
    pub data: BTreeMap<String, String>,
    /// Digest of the program under test and of its system file.
    pub program: u32,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StartedState {
    pub state: CrashState,
    #[serde(flatten)]
    pub result: CopyResult,
}

/// The files that a crash of all nodes would have left at one instant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CrashState {
    pub number: u32,
    /// The instant, in nanoseconds since the run began.
    pub at_ns: u64,
    pub crash: Crash,
    pub moment: Moment,
    /// The lost changes of each node that lost any.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub lost: BTreeMap<String, Lost>,
    /// Nodes that start only after the others have had the time to elect a leader.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_nodes: Vec<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Crash {
    Kill,
    PowerLoss,
}

/// Why a state was saved.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Moment {
    /// A node had just taken a step on its disk.
    Step {
        node: String,
        call: DiskCall,
        path: String,
    },
    /// A client had just got the acknowledgement of a write.
    Reply {
        key: String,
        /// `None` for a delete.
        value: Option<i64>,
        /// Number of disks on which its value was durable.
        durable_on: usize,
        /// A node that had written the value without a sync, and that file.
        unsynced: Option<(String, String)>,
    },
}

impl CrashState {
    /// Returns its directory, relative to the run's.
    pub fn files(&self) -> String {
        format!("{DIRECTORY}/{}", self.number)
    }

    /// Returns the node whose disk explains the state best.
    pub fn node(&self) -> Option<&str> {
        match &self.moment {
            Moment::Step { node, .. } => Some(node),
            Moment::Reply { unsynced, .. } => unsynced.as_ref().map(|(node, _)| node.as_str()),
        }
    }

    /// Says which sync had not happened by then, as a clause. `None` if the crash took nothing.
    pub fn missing_sync(&self) -> Option<String> {
        if let Moment::Reply {
            value: Some(value),
            unsynced: Some((node, file)),
            ..
        } = &self.moment
            && let Some(lost) = self.lost.get(node)
        {
            let missing = if lost.pages == 0 {
                "no sync of the directory had made that file durable"
            } else {
                "no sync had made it durable"
            };
            let file = file.escape_debug();
            return Some(format!(
                "{node} had written {value} to {file}, and {missing}"
            ));
        }

        let own = self.node().and_then(|node| self.lost.get_key_value(node));
        let (node, lost) = own.or_else(|| self.lost.iter().next())?;
        let needs_directory = |change: &LostChange| !matches!(change.lost, Change::Data { .. });
        let sync = if lost.files.iter().all(needs_directory) {
            "no sync of the directory"
        } else {
            "no sync"
        };
        Some(format!("{node} lost {lost}, which {sync} had made durable"))
    }
}

/// Prints `a power loss at 5.244 s, right after n1 did 'rename snap/db'`.
impl fmt::Display for CrashState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let crash = match self.crash {
            Crash::Kill => "a kill",
            Crash::PowerLoss => "a power loss",
        };
        write!(f, "{crash} at {:.3} s, ", self.at_ns as f64 / 1e9)?;

        match &self.moment {
            Moment::Step { node, call, path } => {
                write!(f, "right after {node} did '{call} {}'", path.escape_debug())
            }
            Moment::Reply {
                key,
                value: Some(value),
                ..
            } => write!(f, "right after the reply to the write of {value} to {key}"),
            Moment::Reply { key, .. } => write!(f, "right after the reply to a delete of {key}"),
        }
    }
}

/// Counts of a run's crash states, for its figures.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Number of states on which a node or a copy has started.
    pub started: usize,
    /// Checksums of their kinds. A night counts the different ones.
    pub kinds: BTreeSet<u32>,
}

impl CrashStatesFile {
    pub fn counts(&self) -> Counts {
        let checksum = |kind: &String| crc32c::crc32c(kind.as_bytes());

        Counts {
            started: self.opened + self.copies.len(),
            kinds: self.kinds.iter().map(checksum).collect(),
        }
    }
}
