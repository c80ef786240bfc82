//! The account of a failure: all that any output says about it (`accounts.json`).
//!
//! The module `accounts` builds it from the files of a run. A failure takes it along into the journal, so every list here has a
//! limit. Times are nanoseconds since the run began, and nodes have the names that readers see.

mod frames;
mod outline;
mod requests;
mod scene;
mod setup;

use std::collections::BTreeMap;
use std::path::Path;

use sandbox_types::disk::LostChange;
use serde::{Deserialize, Serialize};

use crate::Format;
use crate::faults::sequence::{self, Sequence};
use crate::result::failure::{Detection, Symptom};
use crate::run::cores::Period;
use crate::run::stacks::Dump;
use console::exit::Error;
use stdx::files;

pub use frames::{Condition, FirstWrong, Frame, Frames, NodeFrame, Part};
pub use requests::{FailedRequest, Request};
pub use scene::{Cut, NodeState, Scene, State};
pub use setup::{CommandSetup, Load, NodeSetup, Setup};

/// What one run shows about one failure. It is observation: only experiments prove a cause.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Account {
    /// What went wrong, where and when.
    #[serde(rename = "incident")]
    pub detection: Detection,
    /// The operations that contradict each other and the last ones on their key, in the order of their starts.
    pub operations: Vec<Operation>,
    /// The acknowledged write that is lost. `None` for other failures, and if no operation of the proof is that write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_write: Option<Operation>,
    /// The last faults that began before the failure was certain, in the order of their starts.
    pub faults: Vec<Fault>,
    /// Number of faults before those.
    pub earlier_faults: usize,
    /// Number of faults that began after the failure was certain.
    pub later_faults: usize,
    /// The first of those.
    pub next_fault: Option<Fault>,
    /// The last sequence that began before the failure was certain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sequence: Option<PlayedSequence>,
    /// The last starts and ends of nodes before the failure was certain.
    pub processes: Vec<ProcessChange>,
    /// The steps or faults that are nearest to the first wrong state, each with the state that followed it.
    #[serde(default, skip_serializing_if = "Frames::is_empty")]
    pub frames: Frames,
    /// Power losses that took something before the failure was certain, the likeliest suspect first.
    pub losses: Vec<PowerLoss>,
    /// HTTP requests that faults hit before the failure was certain, the likeliest suspect first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<FailedRequest>,
    /// Nodes that claimed to lead at that time. `None` if no node of the run ever did.
    pub leaders: Option<Vec<Leader>>,
    /// The nodes and links that worked, if a healthy core broke a promise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub core: Option<Period>,
    /// The state of nodes and links at that time.  It may be empty.
    #[serde(default)]
    pub scene: Scene,
    /// The decisive lines of the logs.
    pub lines: Vec<Line>,
    /// The one of them that says most, if the detection has no line of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quoted_line: Option<Line>,
    /// Further occurrences of the failure that have another suspect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_suspects: Vec<OtherSuspect>,
    /// Where its nodes waited or crashed: the most telling stacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub stacks: Vec<Dump>,
    /// Guarantees that the run did not break.
    pub held: Vec<Held>,
    /// What was tested.
    pub setup: Setup,
}

/// What a copy on a crash state has shown.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyFlaw {
    /// The way in which it has failed.
    pub kind: crate::run::copies::FlawKind,
    /// The words of the check that has found it.
    pub evidence: String,
}

/// The words of a user's test that has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OwnWords {
    /// A call of a command printed this last.
    Output {
        /// The end of its output.
        text: String,
        /// True if it chose its exit code. One that hung or was killed had no chance to say why.
        has_exited: bool,
    },
    /// An assertion had these details.
    Details(String),
}

/// Kind of a detection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    /// Acknowledged writes are missing at the end.
    Gone {
        /// Their number.
        lost: u64,
        /// Number of all acknowledged writes.
        acknowledged: u64,
    },
    /// The anomaly with this name shows that a write was undone.
    Undone(String),
    /// Replies contradict each other in the way that has this name.
    Anomaly(String),
    /// Replies fit no order, and no name describes that better.
    NoOrder,
    /// The nodes' own records break this invariant.
    Invariant(String),
    /// This assertion or command of the user failed.
    OwnTest(String),
    /// A node ended by itself.
    Crash,
    /// A node reported a bug in its log, and went on.
    Logged,
    /// The cluster did not start.
    FailedStart,
    /// A node, or the cluster, did not come back after the last heal.
    NoRecovery,
    /// Only the explanation describes it, as for an outage.
    #[default]
    Other,
}

/// The relation of a detection to the faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Blame {
    /// The run had none.
    NoFaults,
    /// All began later.
    BeforeAnyFault,
    /// An experiment has failed without them. No file has this.
    Cleared,
    /// It showed in a copy, so the simulated crash comes before any fault.
    CrashState,
    /// The time of the detection is not known.
    #[default]
    Unknown,
    /// Only this one has a link to it. In accounts without an interval it is merely the nearest one.
    Fault {
        /// The fault.
        fault: Fault,
        /// Number of other faults with an effect in the interval.
        others: usize,
    },
    /// Each of these has a link to it.
    Several(FaultList),
    /// None has a link to it. These had an effect elsewhere during the interval.
    Unlinked(FaultList),
}

/// Faults of which none is the suspect.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultList {
    /// The faults, in the order of their starts.
    pub faults: Vec<Fault>,
    /// Number of further ones.
    pub omitted: usize,
}

/// The suspect of a further occurrence of a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtherSuspect {
    /// Key of that occurrence.
    pub key: Option<String>,
    /// The fault.
    pub fault: Fault,
}

impl Blame {
    /// Returns the faults that are listed in place of a suspect.
    pub fn listed(&self) -> &[Fault] {
        match self {
            Blame::Several(list) | Blame::Unlinked(list) => &list.faults,
            _ => &[],
        }
    }

    /// Returns the faults that have a link to the detection.
    pub fn linked(&self) -> &[Fault] {
        match self {
            Blame::Fault { fault, .. } => std::slice::from_ref(fault),
            Blame::Several(list) => &list.faults,
            _ => &[],
        }
    }
}

/// An operation of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// Its verb, argument and reply: `read → 3`.
    pub words: String,
    /// Number of its client.
    pub process: u64,
    /// Node that answered, or else the one that was asked.
    pub node: Option<String>,
    /// How it ended.
    pub outcome: Outcome,
    /// The error that its client got.
    pub error: Option<String>,
    /// Index of its first event in the history.
    pub invoke: u64,
    /// Index of its last event. `None` if the outcome is unknown.
    pub complete: Option<u64>,
    /// Its start.
    pub start_ns: u64,
    /// Its end. `None` if the outcome is unknown.
    pub end_ns: Option<u64>,
    /// Its part in the failure.
    pub role: Role,
}

/// How an operation ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Outcome {
    /// It has changed something, and the database said so.
    Acknowledged,
    /// It has only read.
    Answered,
    /// It certainly had no effect.
    Failed,
    /// It may take effect at any later time, or never.
    Unknown,
}

/// The part of an operation in a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Role {
    /// Its reply completed the contradiction.
    Wrong,
    /// It is part of the contradiction.
    Involved,
    /// It only worked on the same key.
    Context,
}

/// A fault, with the times at which it really acted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Its name, such as `partition`. A step has the name of the plain fault that does the same.
    pub name: String,
    /// Name of the sequence or the scenario, if it is one step of such a fault.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part_of: Option<String>,
    /// A clause that can follow "while": `n1 was cut off from n2`.
    pub words: String,
    /// The nodes that it was aimed at.
    #[serde(default)]
    pub targets: Vec<String>,
    /// Its measured effect. `None` if it had none.
    pub effect: Option<String>,
    /// Start of its injection.
    pub from_ns: u64,
    /// End of its heal. `None` if the run ended first.
    pub to_ns: Option<u64>,
}

/// A sequence as one run has played it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlayedSequence {
    /// Its steps.
    pub steps: Sequence,
    /// The node of each letter that it has used.
    pub nodes: BTreeMap<String, String>,
    /// False for a database whose nodes report no leader.
    pub has_leader: bool,
    /// Number of other sequences that the cluster had played before.
    pub earlier: usize,
    /// True if the failure showed only after the end of this sequence, which was the last one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_ended: bool,
    /// True if the failure was certain before the end of this sequence, so that it needed no later workload.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub was_playing: bool,
    /// Number of its last steps that had not begun when the failure was certain.
    #[serde(default)]
    pub later_steps: usize,
}

/// A start or an end of a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessChange {
    /// Its time.
    pub at_ns: u64,
    /// The node.
    pub node: String,
    /// True for a start.
    pub is_up: bool,
}

impl PlayedSequence {
    /// Returns the node of a letter. `None` if no step has given the letter to a node.
    pub fn node_of(&self, role: sequence::Role) -> Option<String> {
        self.nodes.get(&role.to_string()).cloned()
    }
}

/// A power loss of one node that took something.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLoss {
    /// Its time.
    pub at_ns: u64,
    /// The node.
    pub node: String,
    /// The changes that it took. Those of files that the failure's log line names come first.
    pub changes: Vec<LostChange>,
    /// Number of changes that this line names.
    pub named_in_log: usize,
    /// Number of further changes.
    pub unlisted: u64,
    /// True if it belongs to a fault that has a link to the failure.
    pub is_suspect: bool,
}

/// A time in which a node claimed to lead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leader {
    /// The node.
    pub node: String,
    /// Its term. `None` if the database reports none.
    pub term: Option<u64>,
    /// Its first claim.
    pub from_ns: u64,
    /// When it gave up the claim. `None` if it never did.
    pub to_ns: Option<u64>,
    /// A node of its group that began to lead meanwhile.
    pub rival: Option<String>,
}

/// A line of a log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Line {
    /// Its time. `None` if the run did not record it.
    pub at_ns: Option<u64>,
    /// Its node, and perhaps its program.
    pub source: String,
    /// Its text.
    pub text: String,
}

/// A guarantee that a failed run did not break.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Held {
    /// None of so many reads returned an acknowledged value that had been overwritten.
    ReadAfterWrite(u64),
    /// None did so after its own client had overwritten it.
    ReadYourWrites,
}

impl Fault {
    /// Returns true if it has ended without a measured effect.
    pub fn was_idle(&self) -> bool {
        self.effect.is_none() && self.to_ns.is_some()
    }

    /// Returns true if it chose its victim by role while it acted. Its targets are then only the candidates.
    pub fn is_by_role(&self) -> bool {
        self.targets.len() > 2
            && !self
                .targets
                .iter()
                .any(|node| self.words.contains(node.as_str()))
    }

    /// Returns true if it acted at some time from `from_ns` to `to_ns`.
    pub fn meets(&self, from_ns: u64, to_ns: u64) -> bool {
        self.from_ns <= to_ns && self.to_ns.is_none_or(|end_ns| from_ns <= end_ns)
    }
}

/// The account of the failure with this symptom.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfFailure {
    /// It identifies the failure in `verdict.json`.
    pub symptom: Symptom,
    /// Its account.
    pub account: Account,
}

#[derive(Serialize, Deserialize)]
struct File<T> {
    format: Format,
    accounts: T,
}

/// Reads the accounts of the run in `directory`.  A run without the file has none.
pub fn read(directory: &Path) -> Vec<OfFailure> {
    // A failure counts even without its account, and `ordeal report` writes the file again.
    let file: Option<File<Vec<OfFailure>>> =
        crate::read_json(&directory.join(crate::ACCOUNTS)).ok();

    file.map(|file| file.accounts).unwrap_or_default()
}

/// Replaces the accounts of the run in `directory`. A run without failures has no such file.
///
/// # Errors
/// Exit code 73 if the file cannot be written.
pub fn write(directory: &Path, accounts: &[OfFailure]) -> Result<(), Error> {
    let path = directory.join(crate::ACCOUNTS);
    let written = if accounts.is_empty() {
        files::remove(&path)
    } else {
        let format = Format;
        crate::write_json(&path, &File { format, accounts })
    };

    written.map_err(|error| crate::cannot_write(&path, &error))
}
