//! Comparison of replication modes (`modes.json`).

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::plan::Plan;
use crate::plan::replication::Replication;
use crate::result::verdict::LostWrite;
use console::exit::RunVerdict;

/// Comparison of replication modes, the content of `modes.json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Comparison {
    /// Version of the file format: 1.
    pub format: u32,
    /// Command that repeats the comparison.
    pub command: String,
    /// Plan that all runs share, except for the replication mode.
    pub plan: Plan,
    /// Results, one for each mode. The mode that waits for the most nodes comes first. Modes are
    /// missing if the user ended the comparison early.
    pub rows: Vec<Row>,
    /// Worst verdict of all runs.
    #[serde(rename = "exit_code")]
    pub verdict: RunVerdict,
}

/// Results of one replication mode.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Row {
    /// Replication mode.
    pub replication: Replication,
    /// Folder of the run.
    pub run: PathBuf,
    /// Verdict of the run.
    #[serde(rename = "exit_code")]
    pub verdict: RunVerdict,
    /// Service that reads got.
    pub reads: Figures,
    /// Service that writes got.
    pub writes: Figures,
    /// Number of acknowledged writes whose reply named their log entry.
    pub acknowledged: u64,
    /// Acknowledged writes that are in no log any more. `None` if the check could not decide this
    /// for every write.
    pub lost: Option<Vec<LostWrite>>,
    /// Summaries of checks that failed but did not count. They expect every acknowledged write to
    /// be kept, and this mode does not promise it.
    pub strict: Vec<String>,
}

/// Returns the number of lost writes, or `unknown`.
pub fn lost_in_words(row: &Row) -> String {
    row.lost
        .as_ref()
        .map_or("unknown".into(), |lost| lost.len().to_string())
}

/// Returns the word for a verdict in the comparison table.
pub fn word(verdict: RunVerdict) -> String {
    match verdict {
        RunVerdict::Valid => "valid".into(),
        RunVerdict::Invalid => "INVALID".into(),
        RunVerdict::Unknown => "unknown".into(),
        RunVerdict::NotLive => "NOT RECOVERED".into(),
        RunVerdict::NodeFailed => "NODE FAILED".into(),
        RunVerdict::Aborted(code) => format!("exit {code}"),
    }
}

/// Service that one kind of operation got. Times are nanoseconds. Final reads are not included.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Figures {
    /// Number of operations that clients started.
    pub invoked: u64,
    /// Number of served operations. A compare-and-set that found another value counts as served.
    pub served: u64,
    /// Median latency of served operations. `None` if none was served.
    pub p50_ns: Option<u64>,
    /// 99th percentile of that latency.
    pub p99_ns: Option<u64>,
    /// Total length of all outages. In an outage clients wait and none is served. Shorter periods
    /// than 100 ms, or than ten times the usual time between two replies, do not count.
    pub unavailable_ns: u64,
    /// Length of the longest outage.
    pub longest_outage_ns: u64,
}
