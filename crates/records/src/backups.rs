//! The backups of a run, and what the restored clusters held (`backups.json`).

use std::collections::BTreeMap;
use std::fmt;

use checker::Verdict;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use workloads::allowances::When;

use crate::calls::CheckResult;

/// Directory with a numbered directory for each backup, beside those of the nodes.
pub const DIRECTORY: &str = "backups";
/// Directory of the restored clusters. In the end it has only their logs.
pub const RESTORED: &str = "restored";

/// Content of the file.
#[derive(Debug, Serialize, Deserialize)]
pub struct BackupsFile {
    /// Number of backups that reported success.
    pub taken: usize,
    /// When a backup may lack acknowledged writes.
    pub may_lag: When,
    pub restores: Vec<Restore>,
}

/// A backup that reported success. Times are nanoseconds since the run began.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backup {
    pub number: u32,
    pub node: String,
    pub began_ns: u64,
    pub ended_ns: u64,
}

impl Backup {
    /// Returns its directory, relative to the run's.
    pub fn files(&self) -> String {
        format!("nodes/{DIRECTORY}/{}", self.number)
    }

    /// Returns the directory with the logs of its restore, relative to the run's.
    pub fn logs(&self) -> String {
        format!("{RESTORED}/{}", self.number)
    }
}

impl fmt::Display for Backup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [began, ended] = [self.began_ns, self.ended_ns].map(|ns| ns as f64 / 1e9);
        write!(
            f,
            "backup {} (taken on {} from {began:.3} s to {ended:.3} s)",
            self.number, self.node
        )
    }
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Restore {
    pub backup: Backup,
    pub outcome: Outcome,
    /// Results of the user's checks in the restored cluster.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: CheckResults,
}

/// Results by the name of the check.
pub type CheckResults = BTreeMap<String, CheckResult>;

/// Keys, each with a number, a list or `null`.
pub type Contents = BTreeMap<String, Value>;

/// End of a restore.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The cluster started, and answered all reads.
    Read(Contents),
    /// The command `restore` failed.
    Refused { status: String, output: String },
    /// The cluster did not start. `cause` is the message of a node that has ended.
    NoStart {
        words: String,
        cause: Option<String>,
    },
    /// A node logged a line of `[log] never`, or the report of a sanitizer. `cause` is its message.
    Logged {
        words: String,
        cause: Option<String>,
    },
    /// The read of a key kept failing.
    Unreadable { key: String, error: String },
    /// The machine or the system file may be to blame, for this reason.
    Undecided(String),
}

/// Something that is wrong with a backup. The details of the check list them as `flaws`.
#[derive(Debug, Serialize, Deserialize)]
pub struct Flaw {
    pub backup: Backup,
    pub kind: FlawKind,
    /// The database's own words, if it has said why.
    pub cause: Option<String>,
    pub explanation: String,
}

impl Flaw {
    pub fn all_in(verdict: &Verdict) -> Vec<Flaw> {
        Vec::deserialize(&verdict.details["flaws"]).unwrap_or_default()
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FlawKind {
    Refused,
    NoStart,
    Logged,
    Unreadable,
    FailedCheck,
    MissingWrites,
    UnwrittenValue,
    PartialTransaction,
}

impl FlawKind {
    /// Returns the words that follow "a backup". They begin the key of the failure, so they never change.
    pub fn words(self) -> &'static str {
        match self {
            FlawKind::Refused => "cannot be restored",
            FlawKind::NoStart => "does not start",
            FlawKind::Logged => "makes a node report a bug",
            FlawKind::Unreadable => "cannot be read",
            FlawKind::FailedCheck => "fails a check",
            FlawKind::MissingWrites => "lacks acknowledged writes",
            FlawKind::UnwrittenValue => "has a value that nobody wrote",
            FlawKind::PartialTransaction => "has a part of a transaction",
        }
    }
}
