//! A failure as one check sees it. Other checks may see the same event.

use checker::AnomalyKind;

use crate::failures::evidence::{Contradiction, Evidence, NodeFailure, Proof};
use crate::failures::scope::Scope;
use crate::failures::{Class, Symptom};
use records::result::account::CopyFlaw;
use records::result::excuse::{Excuse, Excused};
use records::run::cause::Kind;
use records::run::crash_states::CrashState;

/// One thing that a check has found. The constructors in `kinds` choose its key.
#[derive(Clone, Debug)]
pub struct CheckFailure {
    /// Its class and key. [`join`](super::join) adds the service, and gives a consequence the symptom of its cause.
    pub(crate) symptom: Symptom,
    /// Name of the check that found it.
    pub(crate) check: String,
    /// The check's own name for it, such as the anomaly.
    pub(crate) name: String,
    /// The check that has found it in a copy.
    pub(crate) check_in_copy: Option<String>,
    /// The nodes that it concerns, first the node on which it showed.
    pub(crate) nodes: Vec<String>,
    pub(crate) time: Interval,
    /// The last time at which a node's state was known to be right, if the check knows that.
    pub(crate) right_ns: Option<u64>,
    /// The evidence in words, for readers and for the patterns of known entries.
    pub(crate) explanation: String,
    pub(crate) evidence: Evidence,
    /// The crash state on which a copy has shown it. Its evidence then refers to the copy's history.
    pub(crate) crash_state: Option<Box<CrashState>>,
    /// The problem of that copy.
    pub(crate) copy_flaw: Option<CopyFlaw>,
    /// Why it does not count.
    pub(crate) excuse: Option<Excuse>,
    /// True if it is only a consequence of another failure, such as a read that misses a lost write.
    pub(crate) follows: bool,
    /// True if an earlier failure of its check has the same cause. Only the earlier failure keeps its proof.
    pub(crate) is_repeat: bool,
}

/// The time of a failure, in nanoseconds since the run began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Interval {
    /// When it showed: the wrong reply, the crash, or the start of an outage. `None` if no record dates it.
    pub(crate) shown_ns: Option<u64>,
    /// When it was certain. A later fault cannot be its cause. `None` if only the whole run shows it.
    pub(crate) certain_ns: Option<u64>,
}

impl Interval {
    /// Returns the interval of a failure that is certain as soon as it shows.
    pub(crate) fn at(time_ns: Option<u64>) -> Interval {
        Interval {
            shown_ns: time_ns,
            certain_ns: time_ns,
        }
    }
}

impl CheckFailure {
    /// Creates a failure whose only evidence is its explanation.
    pub(crate) fn new(symptom: Symptom, name: &str, explanation: &str) -> CheckFailure {
        CheckFailure {
            symptom,
            check: String::new(),
            name: name.into(),
            check_in_copy: None,
            nodes: Vec::new(),
            time: Interval::default(),
            right_ns: None,
            explanation: explanation.into(),
            evidence: Evidence::Summary,
            crash_state: None,
            copy_flaw: None,
            excuse: None,
            follows: false,
            is_repeat: false,
        }
    }

    /// Says where and when it showed.
    #[must_use]
    pub(crate) fn seen(mut self, node: Option<String>, time_ns: Option<u64>) -> CheckFailure {
        self.nodes = Vec::from_iter(node);
        self.time = Interval::at(time_ns);
        self
    }

    /// Names the check that found it.
    #[must_use]
    pub(crate) fn by(mut self, check: &str) -> CheckFailure {
        self.check = check.into();
        self
    }

    /// Returns the key of its symptom.
    pub fn key(&self) -> &str {
        &self.symptom.key
    }

    /// Returns the check's own name for it, such as the anomaly.
    pub fn name(&self) -> &str {
        &self.name
    }

    pub(crate) fn class(&self) -> Class {
        self.symptom.class
    }

    /// Marks it as no failure of the database. An earlier excuse stays.
    pub(crate) fn excuse_with(&mut self, excuse: Option<Excuse>) {
        self.excuse = self.excuse.take().or(excuse);
    }

    /// Returns its check, symptom and excuse, if it does not count.
    pub(crate) fn excused(&self) -> Option<Excused> {
        Some(Excused {
            excuse: self.excuse.clone()?,
            check: self.check.clone(),
            symptom: self.symptom.clone(),
        })
    }

    /// Returns the evidence that refers to the records of this run. A failure in a copy has none.
    pub(super) fn own_evidence(&self) -> Option<&Evidence> {
        self.crash_state.is_none().then_some(&self.evidence)
    }

    /// Returns the keys of the database on which it shows.
    pub fn data_keys(&self) -> Vec<&str> {
        match &self.evidence {
            Evidence::History(contradiction) => {
                let lost = contradiction.lost_writes.iter().map(|write| &*write.key);
                let wrong = contradiction.proof.key.as_deref();
                wrong.into_iter().chain(lost).collect()
            }
            Evidence::OldKey(answer) => vec![&answer.key],
            _ => Vec::new(),
        }
    }

    /// Returns the operations of this run's history that contradict each other.
    pub(crate) fn contradiction(&self) -> Option<&Contradiction> {
        match self.own_evidence()? {
            Evidence::History(contradiction) => Some(contradiction),
            _ => None,
        }
    }

    /// Returns the operations of this run's history that prove it.
    pub(crate) fn proof(&self) -> Option<&Proof> {
        match self.own_evidence()? {
            Evidence::History(contradiction) => Some(&contradiction.proof),
            Evidence::Call(call) => Some(&call.proof),
            _ => None,
        }
    }

    /// Returns the end or the log line of a node that gives the key.
    pub(super) fn node_failure(&self) -> Option<&NodeFailure> {
        match &self.evidence {
            Evidence::Node(node) => Some(node),
            Evidence::Recovery(recovery) => recovery.node.as_ref(),
            _ => None,
        }
    }

    /// Returns the node that has failed itself. A node that only gave a wrong reply may not be the faulty one.
    pub(super) fn failed_node(&self) -> Option<&str> {
        match self.evidence {
            Evidence::Assertion { .. }
            | Evidence::Call(_)
            | Evidence::Node(_)
            | Evidence::Recovery(_) => self.nodes.first().map(String::as_str),
            _ => None,
        }
    }

    /// Returns true if a node has ended by itself.
    pub(super) fn is_crash(&self) -> bool {
        self.node_failure()
            .is_some_and(|node| node.cause.exit.is_some())
    }

    /// Returns true if the wait for the recovery has found it.
    pub(crate) fn is_of_recovery(&self) -> bool {
        match &self.evidence {
            Evidence::Recovery(_) => true,
            Evidence::Node(node) => node.cause.kind == Kind::FailedRecovery,
            _ => false,
        }
    }

    /// Returns the time of its first sign. For a lost write, that is the last reply that still showed the write.
    pub(crate) fn began_ns(&self) -> Option<u64> {
        let loss = self.contradiction().filter(|found| found.is_loss());
        let last_seen_ns = loss.and_then(|loss| loss.proof.missed.as_ref()?.end_ns);

        last_seen_ns.or(self.time.shown_ns)
    }

    /// Returns the start of the first write that it has lost or missed. `None` for any other failure.
    pub(super) fn written_ns(&self) -> Option<u64> {
        let found = self.contradiction()?;
        let is_stale = found.proof.anomaly == Some(AnomalyKind::StaleRead);
        let own = found
            .loss_ns
            .as_ref()
            .or(found.span_ns.as_ref().filter(|_| is_stale))?;

        let others = found.lost_writes.iter().map(|write| write.time_ns);
        others.chain([*own.start()]).min()
    }

    /// Returns the scopes in which its writes were lost.
    pub(super) fn scopes_of_losses(&self) -> Vec<Scope> {
        match (&self.evidence, &self.crash_state) {
            (Evidence::History(contradiction), None) => contradiction.scopes_of_losses(),
            (Evidence::OldKey(old), None) => {
                let time_ns = old.lost_within_ns(self.time);
                Vec::from_iter(time_ns.map(|time_ns| Scope::during(&time_ns, None)))
            }
            // The old data of a copy dates from before the first fault.
            (Evidence::OldKey(old), Some(_)) if old.was_durable => vec![Scope::until(0)],

            _ => Vec::new(),
        }
    }
}
