//! The reasons not to blame a database for what a check has found.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::result::failure::Symptom;

/// Why a failure does not count, with the evidence. Times are in nanoseconds, and moments count from the start of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "excuse", rename_all = "kebab-case")]
pub enum Excuse {
    /// The promise `serves_through` does not cover the faults of that time.
    NotPromised,
    /// The core owed no service before this moment.
    TimeToRecover { until_ns: u64 },
    /// The leader changed, and this replication mode then promises no linearizability.
    LeaderChanged { mode: String },
    /// The service stopped while this action ran, and came back in time after it.
    StoppedByAction { action: String },
    /// A node reported damage while this fault had damaged such a file on it.
    ReportedDamage { fault: String, file: String },

    /// The machine was starved for this part of the time.
    Starved { duration_ns: u64 },
    /// Actions of the operator ran for this part of the time.
    DuringAction { duration_ns: u64 },
    /// The links had latency while a node was behind.
    SlowTransfer,
    /// Positions or values changed at this number of moments.
    SlowProgress { moments: usize },
    /// This number of writes timed out, and the nodes report no position.
    SlowWrites { timeouts: usize },
    /// This number of errors came so late that they may be timeouts.
    SlowErrors { errors: usize },
    /// All failed operations compete with those of other clients.
    Contention,
    /// This node got further, far behind the others.
    CatchingUp { node: String },
    /// The machine was busy, or a node answered late, before this number of lost leaders.
    LateNodes { elections: usize },
    /// The run had fewer clients than this, so a node may have had none.
    TooFewClients { needed: usize },
    /// No log shows whether the leader changed, after which this replication mode promises no linearizability.
    UnknownLeaders { mode: String },
    /// This fault has damaged files, but nothing ties the failure to them.
    PossibleDamage { fault: String },
    /// The run had old data, and the database said with this error that it is full.
    FullOfOldData { error: String },
    /// The disk of the results was full from this moment on.
    FullResultsDisk { since_ns: u64 },
    /// A SIGKILL did not end its node in time.
    FailedKill { error: String },
    /// The harness reached this limit of open files.
    OutOfDescriptors { limit: u64 },
}

/// Prints a clause that can follow "but".
impl fmt::Display for Excuse {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = |ns: &u64| format!("{:.1} s", *ns as f64 / 1e9);

        match self {
            Excuse::NotPromised => f.write_str("serves_through in [promises] does not cover it"),
            Excuse::TimeToRecover { until_ns } => write!(f, "the cluster was still within its time limit for recovery, up to {}", seconds(until_ns)),
            Excuse::LeaderChanged { mode } => write!(f, "the leader changed, after which {mode} does not promise linearizability"),
            Excuse::StoppedByAction { action } => write!(f, "the cluster paused for the operator's action {action}"),
            Excuse::ReportedDamage { fault, file } => write!(f, "{fault} had damaged the file {file} of that node"),
            Excuse::Starved { duration_ns } => write!(f, "the machine was overloaded for {} of that time", seconds(duration_ns)),
            Excuse::DuringAction { duration_ns } => write!(f, "an operator's action ran for {} of that time", seconds(duration_ns)),
            Excuse::SlowTransfer => f.write_str("injected latency may have slowed a transfer of data"),
            Excuse::SlowProgress { .. } => f.write_str("the cluster made progress, and may only have been slow"),
            Excuse::SlowWrites { .. } => f.write_str("its writes timed out, and without a position in its status they may have been only slow"),
            Excuse::SlowErrors { .. } => f.write_str("the errors came late, so it may have been only slow"),
            Excuse::Contention => f.write_str("these operations may have conflicted with those of other clients"),
            Excuse::CatchingUp { node } => write!(f, "{node} was catching up"),
            Excuse::LateNodes { elections } => write!(f, "the machine or a late node may explain {elections} of them"),
            Excuse::TooFewClients { needed } => write!(f, "too few clients ran to be sure: give --concurrency {needed} or more"),
            Excuse::UnknownLeaders { mode } => write!(f, "it is unknown whether a leader was deposed, after which {mode} does not promise linearizability"),
            Excuse::PossibleDamage { fault } => write!(f, "{fault} may explain this"),
            Excuse::FullOfOldData { error } => write!(f, "the old data may have filled the database ({error}): load fewer keys with --preload"),
            Excuse::FullResultsDisk { since_ns } => write!(f, "the results disk was full at {}: free some space, or choose another --out", seconds(since_ns)),
            Excuse::FailedKill { error } => write!(f, "the machine is overloaded or its disk hangs: {error}"),
            Excuse::OutOfDescriptors { limit } => write!(f, "Ordeal itself had too many open files (its limit is {limit})"),
        }
    }
}

/// A failure that does not count.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Excused {
    /// Name of the check that found it.
    pub check: String,
    /// The symptom of its failure.
    pub symptom: Symptom,
    /// Why it does not count.
    #[serde(flatten)]
    pub excuse: Excuse,
}
