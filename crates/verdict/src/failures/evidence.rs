//! The facts that show a failure, with one variant for each kind of evidence.

use std::ops::RangeInclusive;

use checker::{AnomalyKind, Involved, NO_EVENT};
use smol_str::SmolStr;

use crate::failures::Interval;
use crate::failures::anomalies::Loss;
use crate::failures::scope::Scope;
use records::result::account::Operation;
use records::result::failure::{self, Circumstances, Detection};
use records::result::liveness::Rule;
use records::result::verdict::LostWrite;
use records::run::cause::{Cause, LogLine};

/// An acknowledgement may reach its client this long after its node has lost power.
const ARRIVES_WITHIN_NS: u64 = 1_000_000_000;
const AFTER_ALL_FAULTS_NS: u64 = u64::MAX;

#[derive(Clone, Debug)]
pub(crate) enum Evidence {
    /// Operations contradict each other.
    History(Box<Contradiction>),
    /// A key of `--preload` has a wrong value. The history lacks the operations on such keys.
    OldKey(OldKeyAnswer),

    /// The nodes' own records break an invariant.
    Invariant,
    /// An assertion of the user has failed.
    Assertion {
        message: String,
        /// The call in which it failed. `None` if a server has reported it.
        call: Option<String>,
    },
    /// A call of a user's command has failed.
    Call(Box<FailedCall>),
    /// A command of the table `checks` has failed, with this cause in its output.
    OwnCheck { cause: String },
    /// A node has ended, has not started, or has logged a forbidden line.
    Node(Box<NodeFailure>),
    /// The cluster has not recovered after the last heal.
    Recovery(Box<FailedRecovery>),
    /// A healthy core has broken a rule.
    Breach {
        rule: Rule,
        /// The breach alone, without the limit that the explanation adds.
        words: String,
    },
    /// An earlier check of the run has found it, in files that are gone now.
    Stored(Box<StoredFailure>),
    /// Another check has the evidence.
    OtherCheck,
    /// The explanation says all that is known.
    Summary,
}

/// The record of one occurrence in `verdict.json`.
#[derive(Clone, Debug)]
pub(crate) struct StoredFailure {
    pub(super) detection: Detection,
    pub(super) circumstances: Circumstances,
}

/// The operations of the history that prove a failure, and what the history shows about them.
#[derive(Clone, Debug)]
pub(crate) struct Proof {
    /// `None` for a failed call, and if a check of the user has named the anomaly.
    pub(crate) anomaly: Option<AnomalyKind>,
    /// Key or object that the operations work on.
    pub(crate) key: Option<SmolStr>,
    pub(crate) facts: failure::Proof,

    /// The operation whose reply is wrong. [`date`](super::date) finds this and the following fields in the history.
    pub(super) wrong: Option<Operation>,
    /// The latest operation that shows what the wrong operation has missed.
    pub(super) missed: Option<Operation>,
}

impl Proof {
    pub(crate) fn new(key: Option<SmolStr>, prefix_end: u64, operations: Vec<Involved>) -> Proof {
        Proof {
            anomaly: None,
            key,
            facts: failure::Proof {
                prefix_end: (prefix_end != NO_EVENT).then_some(prefix_end),
                operations,
                ..failure::Proof::default()
            },
            wrong: None,
            missed: None,
        }
    }

    /// Returns a proof that a library has found, or that a file has.
    pub(crate) fn of(key: Option<SmolStr>, facts: failure::Proof) -> Proof {
        Proof {
            facts,
            ..Proof::new(key, NO_EVENT, Vec::new())
        }
    }
}

/// Operations that contradict each other.
#[derive(Clone, Debug)]
pub(crate) struct Contradiction {
    pub(crate) proof: Proof,
    /// `Some` if its write is among those that are missing at the end of the run.
    pub(crate) missing: Option<MissingWrites>,
    /// All writes that are missing at the end. Only the first failure of the check has them.
    pub(crate) lost_writes: Vec<LostWrite>,
    /// The period in which a loss of data would explain the contradiction.
    pub(super) span_ns: Option<RangeInclusive<u64>>,
    /// The period in which its own write was lost, if it shows a loss.
    pub(super) loss_ns: Option<RangeInclusive<u64>>,
}

/// Counts of the writes at the end of a run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct MissingWrites {
    pub(crate) lost: u64,
    pub(crate) acknowledged: u64,
}

impl Contradiction {
    pub(super) fn loss(&self) -> Loss {
        Loss::shown_by(self.proof.anomaly)
    }

    /// Returns true if it shows a lost write by itself.
    pub(crate) fn is_loss(&self) -> bool {
        self.loss().is_certain()
    }

    fn last_forbidden_loss_ns(&self) -> Option<u64> {
        let writes = self.lost_writes.iter();
        let forbidden = writes.filter(|write| write.beyond.is_some());
        forbidden.map(|write| write.time_ns).max()
    }

    pub(super) fn scopes_of_losses(&self) -> Vec<Scope> {
        // Of all missing writes, the fewest faults can have discarded the last write, and the fewest bytes belong to the first.
        let forbidden = self
            .lost_writes
            .iter()
            .filter(|write| write.beyond.is_some());
        let first_ns = forbidden.map(|write| write.time_ns).min();
        let ends_ns = first_ns.into_iter().chain(self.last_forbidden_loss_ns());
        let of_missing = ends_ns.map(|time_ns| {
            Scope::during(
                &(time_ns.saturating_sub(ARRIVES_WITHIN_NS)..=u64::MAX),
                Some(time_ns),
            )
        });

        let seen_ns = self.proof.missed.as_ref().and_then(|missed| missed.end_ns);
        let of_own = self
            .loss_ns
            .iter()
            .map(|time_ns| Scope::during(time_ns, seen_ns));
        of_missing.chain(of_own).collect()
    }
}

/// A wrong answer for a key of `--preload`. The failure's time is that of the first read that gave this answer.
#[derive(Clone, Debug)]
pub(crate) struct OldKeyAnswer {
    pub(crate) anomaly: AnomalyKind,
    pub(crate) key: String,
    /// Time of the key's last write.
    pub(crate) written_ns: u64,
    pub(crate) found_by: OldKeyRead,
    /// True if that write was durable before the first fault. No power loss has discarded it, whatever files it damaged.
    pub(crate) was_durable: bool,
}

/// The kind of read that has found a wrong old key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OldKeyRead {
    AtTheEnd,
    DuringRun {
        /// True if the key is right in the end.
        came_back: bool,
    },
}

impl OldKeyAnswer {
    /// Returns when the key was last known to be right. A later reply of its node says nothing about this key.
    pub(super) fn right_ns(&self) -> Option<u64> {
        let came_back = self.found_by == OldKeyRead::DuringRun { came_back: true };
        (!came_back).then_some(self.written_ns)
    }

    /// Returns the period in which a loss of data would explain the answer.
    pub(super) fn span_ns(&self, time: Interval) -> Option<RangeInclusive<u64>> {
        let stayed_wrong = self.found_by == OldKeyRead::DuringRun { came_back: false };
        stayed_wrong.then_some(self.written_ns..=time.shown_ns?)
    }

    pub(super) fn lost_within_ns(&self, time: Interval) -> Option<RangeInclusive<u64>> {
        if self.was_durable {
            return Some(AFTER_ALL_FAULTS_NS..=AFTER_ALL_FAULTS_NS);
        }

        // No fault after the first wrong read has discarded the write.
        let read_ns = time.shown_ns.unwrap_or(u64::MAX);
        let is_loss = Loss::shown_by(Some(self.anomaly)).is_certain();
        is_loss.then_some(self.written_ns.min(read_ns)..=read_ns)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct FailedCall {
    /// Its only operation is the call.
    pub(super) proof: Proof,
    /// The cause in its output. It may be empty.
    pub(super) cause: String,
    /// The functions in which it has crashed, the innermost first.
    pub(super) place: Vec<String>,
}

impl FailedCall {
    /// Returns the name and the number of the call: `finally_check #7`.
    pub(super) fn label(&self) -> Option<&str> {
        self.proof.facts.operations.first()?.words.as_deref()
    }

    /// Returns the period in which the call ran.
    pub(super) fn time_ns(&self) -> Option<RangeInclusive<u64>> {
        let call = self.proof.facts.operations.first()?;
        Some(call.start_ns..=call.end_ns?)
    }
}

#[derive(Clone, Debug)]
pub(crate) struct NodeFailure {
    pub(crate) cause: Cause,
    /// The lines of the log that known entries match, both quoted and raw.
    pub(super) lines: Vec<String>,
    /// The line that the node printed last, if no line says why it ended.
    pub(super) last_line: Option<LogLine>,
}

#[derive(Clone, Debug)]
pub(crate) struct FailedRecovery {
    /// The error or the end of a node that gives the key. `None` if only the state of the cluster does.
    pub(super) node: Option<NodeFailure>,
    /// A node that does not answer, if possible the failed node.
    pub(super) silent: Option<String>,
    /// The line that best explains why that node is silent.
    pub(super) line: Option<LogLine>,
}
