//! The calls of a program to its disk.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Serialize};

use stdx::word::word_enum;

word_enum! {
    /// Call that changes a disk.
    #[derive(PartialOrd, Ord)]
    #[expect(missing_docs, reason = "the names of the calls say it all")]
    pub enum DiskCall {
        Create = "create",
        Write = "write",
        Sync = "sync",
        Truncate = "truncate",
        Rename = "rename",
        Delete = "delete",
    }
}

impl DiskCall {
    /// Returns true if the call changes a directory, so that only a sync of that directory must make it durable.
    pub fn changes_name(self) -> bool {
        matches!(self, DiskCall::Create | DiskCall::Rename | DiskCall::Delete)
    }
}

/// Path of a call to `sync(2)` or `syncfs(2)`.
pub const WHOLE_DISK: &str = "*";

/// One function on the stack of a call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StackFrame {
    /// Its name, if the program has a symbol for it.
    pub function: Option<String>,
    /// A source line such as `wal.go:90`. Without a name, it is an address such as `postgres+0x4f21a0`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub place: Option<String>,
    /// Address of the call in its program or library. It distinguishes two lines of one function.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<u64>,
    /// True if it belongs to the C library or to a language's own one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_runtime: bool,
}

impl fmt::Display for StackFrame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = self.function.iter().chain(&self.place);
        f.write_str(&Vec::from_iter(parts.map(String::as_str)).join(" "))
    }
}

/// The outcome of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// The disk took it.
    Done,
    /// A fault failed it, or it is a sync that had made nothing durable by the time of the crash.
    Unfinished,
    /// A crash point stopped the node before it.
    Held,
}

/// A call in an excerpt of the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoggedCall {
    /// Its kind.
    pub call: DiskCall,
    /// Path in the data directory. A rename has the new one here.
    pub path: String,
    /// The old path of a rename.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The bytes from the lowest to the highest one that was written. The range of a truncation is empty, and at the new end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub bytes: Option<Range<u64>>,
    /// Number of such calls in a row.
    pub times: u32,
    /// Time from the last of them to the crash, in microseconds.
    pub before_us: u64,
    /// Its outcome.
    pub outcome: Outcome,
    /// False for a sync of another file or directory than those that the excerpt is about.
    pub is_own: bool,
    /// True for the two calls on either side of a crash point.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_at_crash_point: bool,
    /// Functions that made it, the innermost first. Empty unless its file was traced.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stack: Vec<StackFrame>,
}

/// Prints `rename tmp to meta`.
impl fmt::Display for LoggedCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let path = self.path.escape_debug();
        match &self.from {
            Some(from) => write!(f, "{} {} to {path}", self.call, from.escape_debug()),
            None => write!(f, "{} {path}", self.call),
        }
    }
}

/// Calls on the files of one pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncCounts {
    /// Syncs that made a write durable.
    pub syncs: u64,
    /// The writes that they made durable.
    pub synced: u64,
    /// Writes that had no sync yet at a crash.
    pub unsynced: u64,
}
