//! End of a run (`ending.json`): everything but the operations of the clients that a later check
//! needs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::Format;
use crate::result::account::{CommandSetup, NodeSetup};
use crate::result::obligations::{NotTested, Obligation};
use crate::run::calls::CheckResult;
use crate::run::cause::{Cause, Obstacle};
use crate::run::evidence;
use crate::run::old_data::OldData;

/// Facts about the end of a run that are in no other file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunEnd {
    pub format: Format,
    /// True if the user ended the run early.
    pub interrupted: bool,
    /// True if a violation or a crash ended the run early, as `--stop-on-violation` demands.
    #[serde(default)]
    pub stopped_by_violation: bool,
    /// True if it has only started a copy on a crash state, and has its other records from the run that saved it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub replays_state: bool,
    /// End of the main phase, in nanoseconds since the run began.
    pub main_phase_ended_ns: u64,
    /// True if no interrupt came before that end.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub main_phase_completed: bool,
    /// Time in nanoseconds that the harness waited for the cluster to recover after the last heal.
    /// It has recovered when all nodes are up, follow one leader and have applied the same entries.
    /// `None` if it did not recover in time.
    pub recovered_after_ns: Option<u64>,
    /// Reason why the cluster did not count as recovered, if it did not.
    pub not_recovered: Option<String>,
    /// The same as values.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obstacles: Vec<Obstacle>,
    /// True if the user interrupted the run before the recovery had its time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub recovery_cut_short: bool,
    /// Nodes whose recovery a client, a health check or a port could show. `None` stands for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub asked: Option<Vec<String>>,
    /// Time in nanoseconds that the cluster may take to recover.
    #[serde(default)]
    pub recovers_within_ns: u64,
    /// True if the wait for the recovery compared how far the nodes are.
    #[serde(default)]
    pub compares_positions: bool,
    /// Whether a write succeeded after the last heal. `None` if the run did not try.
    #[serde(default)]
    pub wrote_again: Option<bool>,
    /// True if the final reads waited for the nodes to agree.
    #[serde(default)]
    pub compares_replicas: bool,
    /// True if the user interrupted the final reads before late writes had their time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reads_cut_short: bool,
    /// True if every node had to answer final reads. Otherwise one is enough.
    #[serde(default)]
    pub reads_everywhere: bool,
    /// Nodes that did not answer during a failed recovery.
    #[serde(default)]
    pub silent: Vec<String>,
    /// Failure of an operator action that the cluster needed to recover.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub operator_failed: Option<String>,
    /// Number of final reads in the whole history. If the run ended before them, the number that it planned.
    pub final_reads_expected: u64,
    /// True if the final reads asked for every key that was written.
    #[serde(default)]
    pub reads_every_key: bool,
    /// True if a load with conditions has sent some false ones on purpose.
    #[serde(default)]
    pub sends_false_conditions: bool,
    /// True if the run was to leave quiet periods for a promise with `at-failover`.
    #[serde(default)]
    pub leaves_quiet_periods: bool,
    /// `None` unless clients drained a queue.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drain: Option<Drain>,
    /// `None` unless the plan has old data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_data: Option<OldData>,
    /// Disk space of the largest data directory, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
    /// CPU time of the run so far. `None` if nobody measured it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<CpuTime>,
    /// Nodes that ended by themselves, each with a description of how.
    pub node_failures: Vec<String>,
    /// Causes of the crashes, and of a failed recovery.
    #[serde(default)]
    pub causes: Vec<Cause>,
    /// Reports of sanitizers and lines of `[log] never`: the first of each kind in each log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forbidden_lines: Vec<Cause>,
    /// The distinct lines that nodes logged at the level fatal or critical, in the order of time.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fatal_lines: Vec<FatalLine>,
    /// Names of the system file's clues that a node has logged.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub clues: BTreeSet<String>,
    /// The nodes that logged the clues, with the times.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub clue_lines: Vec<Clue>,
    /// Machine's monotonic clock when the run began, in nanoseconds. The nodes' evidence uses this
    /// clock.
    #[serde(default)]
    pub began_monotonic_ns: Option<u64>,
    /// Data folders that failed the verification at the end, each with the reason.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged_directories: Vec<DamagedDirectory>,
    /// Nodes that started with a damaged file and did not notice, each with the file.
    #[serde(default)]
    pub unnoticed: Vec<String>,
    /// Number of data folders that were verified.
    #[serde(default)]
    pub verified: u64,
    /// Log entries that each node had applied at the end, as the node reported them. Empty if the
    /// database does not name log entries. `None` if the run did not ask.
    #[serde(default)]
    pub applied_logs: Option<Vec<AppliedLog>>,
    /// All values that clients ever wrote, read from the database's journal. `None` if it keeps no
    /// journal or if the journal could not be read.
    #[serde(default)]
    pub journal: Option<Vec<i64>>,
    /// Reason why the journal could not be read, if that failed.
    #[serde(default)]
    pub journal_unread: Option<String>,
    /// Answers to obligations that the other files cannot give, such as the reason why a command did not run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub obligations: Vec<Obligation>,
    /// What the run has left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub not_tested: Vec<NotTested>,
    /// Name of the template that ran.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<String>,
    /// Names of the commands that the seed chose for this run.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands: Vec<String>,
    /// Commands that the verdict needs, but that did not run or end, each as a clause.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub commands_missing: Vec<String>,
    /// Results of the user's own checks, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checks: BTreeMap<String, CheckResult>,
    /// Size in bytes of each file that the checks need, by its name in the folder. A later check
    /// uses it to notice missing data.
    #[serde(default)]
    pub files: BTreeMap<String, u64>,
    /// The operations that failed in a client program.  `None` if nobody counted them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_errors: Option<ClientErrors>,
    /// Trouble for which the database is not to blame.
    #[serde(default)]
    pub machine: MachineTrouble,
    /// How the first node of each service starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setups: Vec<NodeSetup>,
    /// Setup of the user's commands.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub command_setup: Option<CommandSetup>,
    /// Facts about the machine, as pairs of label and value.
    pub environment: Vec<(String, String)>,
}

/// CPU time of a run, in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct CpuTime {
    /// Time of the nodes, and of the commands and client programs beside them.
    pub nodes_s: f64,
    /// Time of Ordeal itself, with its links, disks and built-in clients.
    pub ordeal_s: f64,
}

/// First occurrence of a line with the level fatal or critical.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FatalLine {
    /// Path of the log in the run's directory.
    pub log: String,
    /// Time of the line in nanoseconds since the run began. `None` if the harness had not noted it yet.
    pub time_ns: Option<u64>,
    pub text: String,
}

impl FatalLine {
    /// Most lines that a run records.
    pub const MOST: usize = 100;
}

/// First line of a log that matches a clue of the system file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clue {
    /// Name of the clue.
    pub name: String,
    /// Name of the node, such as `n1`.
    pub node: String,
    /// Time of the line in nanoseconds since the run began. `None` if the harness had not noted it yet.
    pub time_ns: Option<u64>,
}

/// A data directory that the database's own tool has refused.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DamagedDirectory {
    pub node: String,
    /// The last line that the tool printed.
    pub reason: String,
}

impl RunEnd {
    /// Records the clues that the nodes have logged.
    pub fn set_clues(&mut self, clues: Vec<Clue>) {
        self.clues = clues.iter().map(|clue| clue.name.clone()).collect();
        self.clue_lines = clues;
    }

    /// Returns false if Ordeal has left out or cut off a call. The user's checks would blame the database for its files.
    pub fn has_all_calls(&self) -> bool {
        self.commands_missing.is_empty()
    }
}

/// The operations that failed because a client program ended, broke the protocol or lacks their verb.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientErrors {
    pub count: u64,
    /// The error of the first such operation.
    pub first: Option<String>,
}

impl ClientErrors {
    pub fn add(&mut self, error: &str) {
        self.count += 1;
        self.first.get_or_insert_with(|| error.into());
    }
}

/// What went wrong with the machine of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MachineTrouble {
    /// First time at which the results disk was full, in nanoseconds since the run began.
    pub disk_full_ns: Option<u64>,
    /// Error of a SIGKILL that did not end its node in time.
    pub failed_kill: Option<String>,
    /// Time for which the machine was overloaded during the wait for a recovery that failed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starved_recovery_ns: Option<u64>,
    /// Length of that wait.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub recovery_wait_ns: Option<u64>,
}

/// Returns the size in bytes of each file in `folder` that the checks need.
pub fn sizes(folder: &Path, nodes: u16) -> BTreeMap<String, u64> {
    let records = [
        crate::HISTORY,
        crate::INJECTIONS,
        crate::OBSERVATIONS,
        crate::SLO,
        crate::ASSERTIONS,
        crate::BACKUPS,
        crate::CRASH_STATES,
    ];
    (records.into_iter().map(String::from))
        .chain((1..=nodes).map(evidence::name))
        .filter_map(|name| {
            let bytes = fs::metadata(folder.join(&name)).ok()?.len();
            Some((name, bytes))
        })
        .collect()
}

/// Log entries that a node had applied, as the node reported them. Part of `ending.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppliedLog {
    /// Name of the node, such as `n1`.
    pub node: String,
    /// Last applied entry, such as `120@5` (index 120, term 5).
    pub applied: String,
    /// First entry of each term, in order.
    pub terms: Vec<String>,
}

/// End of the drain of a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Drain {
    /// Time in nanoseconds that an empty queue got to deliver missing messages.
    pub wait_ns: u64,
    /// Number of messages that the queue still had, if its client says so.
    pub held_messages: Option<u64>,
    /// Number of confirmed messages that did not come within the wait.
    pub missing_messages: Option<u64>,
}

impl Drain {
    /// Returns true if messages are missing, and the queue still has at least as many. They are then late, not lost.
    pub fn is_held_back(self) -> bool {
        self.missing_messages > Some(0) && self.missing_messages <= self.held_messages
    }
}
