//! Results of all checks, the failures and the figures of a run (`verdict.json`). `docs/reference/stored-formats.md` lists the fields.

use std::collections::BTreeMap;

use checker::{AnomalyKind, Valid};
use serde::{Deserialize, Serialize};

use crate::Format;
use crate::faults::sequence::Form;
use crate::result::checks::CheckVerdict;
use crate::result::excuse::Excused;
use crate::result::failure::{Detection, Failure};
use crate::result::obligations::{Answer, NotTested, Obligation, Shortfall, Subject, Unmet};
use crate::result::situations::Situations;
use console::exit::RunVerdict;

/// Content of `verdict.json`.
#[derive(Debug, Serialize, Deserialize)]
pub struct VerdictFile {
    pub format: Format,
    /// Worst result of all checks.
    pub valid: Valid,
    /// Verdict of the run, as its exit code.
    #[serde(rename = "exit_code")]
    pub verdict: RunVerdict,
    /// True if the user ended the run early.
    #[serde(default)]
    pub interrupted: bool,
    /// Run in figures. `None` if no client worked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub figures: Option<Figures>,
    /// The failures, the most severe first. Empty if no client worked, so that no known entry lets such a run pass.
    #[serde(default)]
    pub failures: Vec<Failure>,
    /// The failures that do not count.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub excused: Vec<Excused>,
    /// Panics and fatal signals that kept the cluster from starting.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub start_crashes: Vec<Failure>,
    /// All else that went wrong in a start that failed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub start_failures: Vec<Failure>,
    /// Results of all checks, worst first.
    pub verdicts: Vec<CheckVerdict>,
    /// State of the files that the checks need. Left out of the JSON if all files were there and
    /// were checked.
    #[serde(default, skip_serializing_if = "Evidence::is_whole")]
    pub evidence: Evidence,
    /// The obligations of the run, and whether it has met them. Empty if the nodes did not start.
    #[serde(default)]
    pub obligations: Vec<Obligation>,
    /// What the verdict says nothing about.
    #[serde(default)]
    pub not_tested: Vec<NotTested>,
}

impl VerdictFile {
    /// Returns the failures, also those of a start that failed.
    pub fn all_failures(&self) -> impl Iterator<Item = &Failure> {
        self.failures
            .iter()
            .chain(&self.start_crashes)
            .chain(&self.start_failures)
    }

    /// Returns the detections that pages show. The position of each is its rank.
    pub fn ranked_detections(&self) -> Vec<Detection> {
        Failure::ranked_detections(self.all_failures())
    }

    /// Returns what keeps the run from being valid, apart from its failures.
    pub fn unmet(&self) -> Vec<Unmet> {
        if !self.obligations.is_empty() {
            return self
                .obligations
                .iter()
                .filter_map(Obligation::unmet)
                .collect();
        }

        // Without obligations, only the unknown results say what is missing.
        let unmet = |verdict: &CheckVerdict| Unmet {
            subject: Subject::Check(verdict.checker.clone()),
            shortfall: match verdict.checker.as_str() {
                _ if self.interrupted => Shortfall::Interrupted,
                "enough" | "faults" | "availability" if self.figures.is_some() => Shortfall::Chance,
                _ => Shortfall::Missing,
            },
            reason: verdict.summary.clone(),
        };
        let is_unknown = |verdict: &&CheckVerdict| verdict.valid == Valid::Unknown;
        self.verdicts.iter().filter(is_unknown).map(unmet).collect()
    }

    /// Returns the subjects that the run has shown, and that a night must show too. Commands have their own list.
    pub fn decided(&self) -> Vec<Subject> {
        let met = self
            .obligations
            .iter()
            .filter(|obligation| obligation.unmet().is_none());

        met.map(|obligation| obligation.subject.clone())
            .filter(|subject| matches!(subject, Subject::Check(_) | Subject::FinalReads))
            .collect()
    }

    /// Returns the names of the commands of which a call ended by itself.
    pub fn commands_run(&self) -> Vec<String> {
        let name = |obligation: &Obligation| match (&obligation.subject, &obligation.answer) {
            (Subject::Command(name), Answer::Met { .. }) => Some(name.clone()),
            _ => None,
        };
        self.obligations.iter().filter_map(name).collect()
    }
}

/// State of the files that the checks need.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Evidence {
    /// Files and folders that `--keep` deleted after the checks.
    #[serde(default)]
    pub deleted: Vec<String>,
    /// Names of checks whose earlier result still stands, because their files are missing now.
    #[serde(default)]
    pub not_judged_again: Vec<String>,
}

impl Evidence {
    fn is_whole(&self) -> bool {
        *self == Evidence::default()
    }
}

/// Run in figures. An outage is a period in which clients wait and the whole cluster serves none of
/// them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Figures {
    /// Number of operations that happened. No figure includes final reads.
    pub ok: u64,
    /// Number of compare-and-sets that found another value.
    #[serde(rename = "unequal")]
    pub mismatches: u64,
    /// Number of operations that did not happen.
    pub fail: u64,
    /// Number of operations with an unknown outcome.
    pub info: u64,
    /// Length of the run in seconds.
    pub seconds: f64,
    /// Time for which clients worked, in seconds.  It is 0 if it was not measured.
    #[serde(default)]
    pub loaded_s: f64,
    /// Part of that time in which the machine was overloaded, or did not run the harness.
    #[serde(default)]
    pub overloaded_s: f64,
    /// Number of served operations per second.
    pub served_per_second: f64,
    /// Median latency of served operations, in milliseconds.
    pub p50_ms: Option<f64>,
    /// 99th percentile of that latency, in milliseconds.
    pub p99_ms: Option<f64>,
    /// Length of the longest outage, in milliseconds.
    pub longest_outage_ms: f64,
    /// Total length of all outages, in milliseconds.
    pub outage_ms: f64,
    /// Number of times that another node became leader.
    pub leader_changes: u64,
    /// Number of old keys that were loaded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub old_keys: Option<u32>,
    /// Disk space of the largest data directory at the end, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub data_bytes: Option<u64>,
    /// CPU time until the checks began. In a journal, Ordeal's part includes the checks and the report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu: Option<crate::run::run_end::CpuTime>,
    /// Counts of the crash states, if a copy has started on one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub crash_states: Option<crate::run::crash_states::Counts>,
    /// The situations that the run has reached.
    #[serde(default)]
    pub situations: Situations,
    /// Figures for each kind of fault.
    pub faults: Vec<FaultFigures>,
}

/// Service that clients got while one kind of fault was active.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct FaultFigures {
    /// Name of the fault, such as `partition` or `kill`.
    pub fault: String,
    /// Number of injected faults of this kind.
    #[serde(rename = "injuries")]
    pub injections: u64,
    /// Number of these that had a measured effect.
    pub with_effect: u64,
    /// The same by their kind, if the faults are sequences.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sequences: BTreeMap<Form, u64>,
    /// Longest outage that began during such a fault, in milliseconds.
    pub longest_outage_ms: f64,
    /// Total length of all outages that began during such faults, in milliseconds.
    pub outage_ms: f64,
    /// Median latency of served operations that started during such faults, in milliseconds.
    pub p50_ms: Option<f64>,
    /// 99th percentile of that latency, in milliseconds.
    pub p99_ms: Option<f64>,
    /// Longest time from a heal to the first served operation that started after it, in
    /// milliseconds.
    pub worst_recovery_ms: Option<f64>,
}

/// Beginning of the last line of an explanation.
pub const FAULTS_THEN: &str = "\nFaults at that time: ";

/// Returns the explanation of a failed call or assertion without the list of faults at its end.
pub fn without_faults(explanation: &str) -> &str {
    explanation
        .rsplit_once(FAULTS_THEN)
        .map_or(explanation, |(own, _)| own)
}

/// Beginning of the line of an explanation that doubts the client.
pub const DOUBT: &str = "Your client or the database? ";

/// Name of the anomaly that a [`LostWrite`] is.
pub const LOST_WRITE: &str = AnomalyKind::AcknowledgedWriteLost.name();

/// Acknowledged write that was lost.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostWrite {
    /// Key of the write.
    pub key: String,
    /// Type of the operation, such as `write` or `cas`.
    pub f: String,
    /// Value that was written.
    pub value: serde_json::Value,
    /// Log entry that was acknowledged. `None` if the database keeps a journal instead of naming
    /// log entries.
    pub entry: Option<String>,
    /// Index of the log entry.
    pub index: Option<u64>,
    /// Node that acknowledged the write.
    pub asked: String,
    /// Time of the acknowledgement, in nanoseconds since the run began.
    pub time_ns: u64,
    /// Index of the acknowledgement in the history.
    pub event: u64,
    /// Leader that created the log entry. `None` if the harness did not see who led.
    pub led_by: Option<String>,
    /// Nodes that the harness saw drop the entry, each with the time in nanoseconds since the run
    /// began.
    pub dropped_by: Vec<(String, u64)>,
    /// Reason why the write should have been kept. `None` if the replication mode allows the loss.
    pub beyond: Option<String>,
}

impl std::fmt::Display for LostWrite {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let moment = |ns: u64| format!("{:.3} s", ns as f64 / 1e9);
        f.write_str(&self.key)?;
        if let (Some(index), Some(entry)) = (self.index, &self.entry) {
            write!(f, " at index {index} (entry {entry})")?;
        }
        write!(
            f,
            ": the {} of {} was acknowledged by {} at {}",
            self.f,
            self.value,
            self.asked,
            moment(self.time_ns),
        )?;
        if let Some(leader) = &self.led_by {
            write!(f, " while {leader} led")?;
        }
        match self.dropped_by.as_slice() {
            [] if self.entry.is_none() => {
                f.write_str(", and is missing from the journal at the end")
            }
            [] => f.write_str(", and is in no log any more"),
            nodes => {
                let nodes = nodes
                    .iter()
                    .map(|(node, ns)| format!("{node} at {}", moment(*ns)));
                let nodes: Vec<String> = nodes.collect();
                write!(f, ", and dropped by {}", nodes.join(", "))
            }
        }
    }
}

/// Says why [`judged_and_deleted`] finds no history. The folder does not record which flag it was.
pub const NO_HISTORY: &str = "--keep figures or --disk-limit deleted the history";

/// Returns the verdict if the history of the run was deleted after the checks.
///
/// `None` if the history is still there, or if the run was never checked.
pub fn judged_and_deleted(folder: &std::path::Path) -> Option<VerdictFile> {
    let verdict: VerdictFile = crate::read_json(&folder.join(crate::VERDICT)).ok()?;
    let mut deleted = verdict.evidence.deleted.iter();
    let is_gone = !folder.join(crate::HISTORY).exists();
    (is_gone && deleted.any(|name| name == crate::HISTORY)).then_some(verdict)
}
