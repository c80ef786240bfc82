//! The result of a copy: a cluster that has started on a backup or on a crash state.

use std::collections::BTreeMap;

use checker::Event;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::run::assertions::Assertion;
use crate::run::calls::CheckResult;
use crate::run::cause::Cause;
use crate::run::run_end::RunEnd;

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
    /// `None` if the copy has not started, or is of a crash state that has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub run: Option<Box<CopyRun>>,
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
            run: None,
            cause: None,
            checks: CheckResults::new(),
            is_volatile: false,
        }
    }
}

impl CopyResult {
    /// Changes the directory of the logs that it names.
    pub fn move_logs(&mut self, from: &str, to: &str) {
        let moved =
            |text: &mut String| *text = text.replace(&format!("{from}/"), &format!("{to}/"));
        if let Outcome::NoStart { words, .. } | Outcome::Logged { words, .. } = &mut self.outcome {
            moved(words);
        }

        let mut causes = Vec::from_iter(&mut self.cause);
        if let Some(run) = &mut self.run {
            let ending = &mut run.ending;
            ending.node_failures.iter_mut().for_each(moved);
            causes.extend(ending.causes.iter_mut().chain(&mut ending.forbidden_lines));
        }
        for line in causes.into_iter().flat_map(|cause| &mut cause.line) {
            moved(&mut line.log);
        }
    }
}

/// The short run of a copy, which continues the history of the first run.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct CopyRun {
    /// The part of the first run's history that comes before the crash. `None` for a backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cut: Option<Cut>,
    /// The events between two crashes, which an earlier copy has recorded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier_events: Vec<Event>,
    /// Its own events. Their times count from the start of the first run.
    pub events: Vec<Event>,
    /// True if those events have only the copy's last answers, without their revisions.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_only_answers: bool,
    /// Number of writes that it was meant to get after its first reads.
    pub writes: usize,
    /// Names of the maintenance tasks that it has run between those writes and its restart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tasks: Vec<String>,
    /// Its end. The fields about faults and files are empty.
    pub ending: RunEnd,
    /// The assertions that its commands have broken.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub broken_assertions: Vec<Assertion>,
}

/// The part of a history that comes before a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Cut {
    /// The operations that the history invokes before this index had begun.
    pub invoked_before: u64,
    /// Indices of the invocations among them that had no reply yet, in ascending order.
    pub open: Vec<u64>,
}

/// End of a copy.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// The cluster started and answered. These are its last answers.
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
    /// The write that it lacks may never have been acknowledged, but a client has read that write.
    OlderValue,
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
            FlawKind::OlderValue => "has gone back to an older value",
            FlawKind::LostNewWrite => "loses new writes",
            FlawKind::UnwrittenValue => "has a value that nobody wrote",
            FlawKind::PartialTransaction => "has a part of a transaction",
            FlawKind::NoMoreBackups => "can no longer be taken",
        }
    }
}
