//! The result of a copy: a cluster that has started on a backup or on a crash state.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::run::calls::CheckResult;
use crate::run::cause::Cause;

/// Directory of the copy that runs. In the end it has only the logs of restored backups.
pub const DIRECTORY: &str = "restored";

/// Keys, each with a number, a list or `null`.
pub type Contents = BTreeMap<String, Value>;

/// Results by the name of the check.
pub type CheckResults = BTreeMap<String, CheckResult>;

/// Record of one copy. It ends with the first step that goes wrong.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CopyResult {
    pub outcome: Outcome,
    /// Where and when the contents were read. Earlier releases asked only the leader, once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reading: Option<Reading>,
    /// Why a node has ended, or the line that it must not log.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<Cause>,
    /// Results of the user's checks in the copy.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: CheckResults,
    /// True if the restart took the new writes too, as in a store without files. It then says nothing about a backup.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_volatile: bool,
}

impl From<Outcome> for CopyResult {
    fn from(outcome: Outcome) -> CopyResult {
        CopyResult {
            outcome,
            reading: None,
            cause: None,
            checks: CheckResults::new(),
            is_volatile: false,
        }
    }
}

/// One round of reads at one node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Reading {
    /// `None` for the client that follows the leader.
    pub node: Option<String>,
    pub is_after_restart: bool,
}

/// End of a copy.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The cluster started and answered. These are the first wrong answers, or else the first of all.
    Read(Contents),
    /// The command `restore` failed.
    Refused { status: String, output: String },
    /// The cluster did not start, or a node has ended. `cause` is the message of that node.
    NoStart {
        words: String,
        cause: Option<String>,
    },
    /// A node or a command logged a line of `[log] never`, or the report of a sanitizer. `cause` is its message.
    Logged {
        words: String,
        cause: Option<String>,
    },
    /// The read of a key kept failing.
    Unreadable { key: String, error: String },
    /// A new write to a key kept failing.
    Unwritable { key: String, error: String },
    /// The copy acknowledged a new write, and a read after its restart lacked it.
    LostNewWrite { key: String, value: i64 },
    /// The machine or the system file may be to blame, for this reason.
    Undecided(String),
}

/// The ways in which a copy can fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FlawKind {
    Refused,
    NoStart,
    Logged,
    Unreadable,
    Unwritable,
    FailedCheck,
    MissingWrites,
    LostNewWrite,
    UnwrittenValue,
    PartialTransaction,
    /// Backups worked at first, and no longer did after the last heal.
    NoMoreBackups,
}

impl FlawKind {
    /// Returns the words that follow "a backup" or "a copy". They are part of the key of the failure, so they never change.
    pub fn words(self) -> &'static str {
        match self {
            FlawKind::Refused => "cannot be restored",
            FlawKind::NoStart => "does not start",
            FlawKind::Logged => "makes a node report a bug",
            FlawKind::Unreadable => "cannot be read",
            FlawKind::Unwritable => "refuses new writes",
            FlawKind::FailedCheck => "fails a check",
            FlawKind::MissingWrites => "lacks acknowledged writes",
            FlawKind::LostNewWrite => "loses new writes",
            FlawKind::UnwrittenValue => "has a value that nobody wrote",
            FlawKind::PartialTransaction => "has a part of a transaction",
            FlawKind::NoMoreBackups => "can no longer be taken",
        }
    }
}
