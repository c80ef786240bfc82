//! One occurrence of a failure, with the evidence of the check that has found it.

use std::borrow::Cow;

use checker::isolation::drawing::DrawnStep;
use checker::{AnomalyKind, Involved, terminal};
use serde::{Deserialize, Serialize};

use crate::is_default;
use crate::result::account::{Blame, CopyFlaw, Fault, Held, Kind, Operation, OwnWords};
use crate::result::checks::CheckVerdict;
use crate::run::cause::{LogLine, Site};
use crate::run::crash_states::CrashState;

/// Length in bytes of the longest line that the pattern of a known entry sees.
pub const LONGEST_LINE: usize = 2000;

/// The findings of one check about one occurrence of a failure. Times are nanoseconds since the run began.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Detection {
    /// Name of the check.
    pub check: String,
    /// The check that has found it in a copy, and that reports the same failure after a real crash.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub check_in_copy: Option<String>,
    /// The check's own name for it, such as the anomaly.
    pub what: String,
    /// True if the check saw only a consequence, such as a read that misses a lost write.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub follows: bool,
    /// Its position among the detections of the run, the simplest explanation first. `None` if no page shows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rank: Option<usize>,
    #[serde(skip_serializing_if = "is_default")]
    pub kind: Kind,

    /// Key or object that it concerns.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// Node on which it showed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// The same as the records of the run call it: `n2`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node_id: Option<String>,
    /// Node that last had a lost write, named in that way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub holder_id: Option<String>,

    /// The moment to look at: the wrong reply, the crash, the last answer of a silent node, or the acknowledgement of a
    /// write that is gone at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at_ns: Option<u64>,
    /// The first moment at which the failure was certain. A fault that began later cannot be its cause.
    ///
    /// That is the end of the wrong reply, the crash, or the end of the wait for a recovery. `None` if only the whole run
    /// shows the failure.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certain_ns: Option<u64>,
    /// The last moment at which its data was known to be right, if no operation of the history shows that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub right_ns: Option<u64>,

    /// The words of the check. `None` if the summary of the check says it all, and in an account if `wrong` and `missed` do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub explanation: Option<String>,
    /// The texts that known entries match, unless that is the explanation. Read them with [`Detection::lines`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lines: Option<Vec<String>>,
    /// The first of those texts with the names of containers, if that differs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shown: Option<String>,

    /// The operation whose reply is wrong.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub wrong: Option<Operation>,
    /// The latest operation that shows what the wrong one has missed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub missed: Option<Operation>,
    /// `Some` for a contradiction, a broken invariant, and a failed assertion or call of the run's own cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub proof: Option<Proof>,

    /// Line of a log that says why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<LogLine>,
    /// Where a node or a command has failed, if its own words give the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub site: Option<Site>,
    /// End of the node that crashed, such as `exited with 2`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit: Option<String>,
    /// The same without how it came about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,

    /// The crash state on which a copy has shown it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub crash_state: Option<Box<CrashState>>,
    /// The problem of that copy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub copy_flaw: Option<CopyFlaw>,

    /// Additions of further checks to the explanation. Only an account has this field and those below.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The words of the user's command or assertion.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub said: Option<OwnWords>,
    /// The last good and the first bad observation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub interval_ns: Option<[u64; 2]>,
    /// Its suspect, or why it has none.
    #[serde(skip_serializing_if = "is_default")]
    pub blame: Blame,
}

/// The part of the history that proves a failure. It has no operations if no client saw the failure.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Proof {
    /// The event that ends the shortest wrong prefix of the history. `None` if that is not certain.
    pub prefix_end: Option<u64>,
    pub operations: Vec<Involved>,
    /// True if the wrong and the missed operation need no further explanation.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub pair_says_all: bool,
    /// The cycle that the operations form, if they are transactions.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub cycle: Vec<DrawnStep>,
    /// The best guarantee that the registers of the history still keep.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held: Option<Held>,
}

impl Proof {
    /// Returns the operations that the proof cannot do without.
    pub fn essential(&self) -> impl Iterator<Item = &Involved> + Clone {
        self.operations
            .iter()
            .filter(|operation| operation.essential)
    }

    /// Returns the event at which the proof was complete.
    pub fn last_event(&self) -> Option<u64> {
        let events = self
            .essential()
            .map(|operation| operation.complete.unwrap_or(operation.invoke));
        self.prefix_end.or(events.max())
    }

    /// Returns true for the operation whose end made the proof complete.
    pub fn is_last(&self, operation: &Involved) -> bool {
        operation.complete.is_some() && operation.complete == self.last_event()
    }
}

impl Detection {
    /// Returns true if this is the result of the check that found it.
    pub fn is_of(&self, verdict: &CheckVerdict) -> bool {
        self.check == verdict.checker
    }

    /// Returns the anomaly that it names. The user's own tests may use any name.
    pub fn anomaly(&self) -> Option<AnomalyKind> {
        AnomalyKind::named(&self.what).filter(|_| !matches!(self.kind, Kind::OwnTest(_)))
    }

    /// Returns the texts that known entries match: the log line, both quoted and raw, or else the explanation.
    pub fn lines(&self) -> Vec<Cow<'_, str>> {
        match (&self.lines, &self.explanation) {
            (Some(lines), _) => lines.iter().map(Cow::from).collect(),
            (None, Some(explanation)) => vec![terminal::shortened(explanation, LONGEST_LINE)],
            (None, None) => Vec::new(),
        }
    }

    /// Leaves out `lines` if they only repeat the explanation.
    pub fn drop_repeated_lines(&mut self) {
        let lines = self.lines.take();
        if lines.as_ref().is_some_and(|lines| self.lines() != *lines) {
            self.lines = lines;
        }
    }

    /// Keeps only what findings and known entries read.
    #[must_use]
    pub fn without_proof(self) -> Detection {
        Detection {
            lines: Some(self.lines().into_iter().map(String::from).collect()),
            check: self.check,
            check_in_copy: self.check_in_copy,
            what: self.what,
            follows: self.follows,
            shown: self.shown,
            site: self.site,
            exit: self.exit,
            status: self.status,
            // The offered entry names the injected error.
            crash_state: self.crash_state.filter(|it| it.after_error().is_some()),
            ..Detection::default()
        }
    }

    /// Returns true if no known entry can distinguish it from another detection. One example of each consequence is enough.
    pub(super) fn repeats(&self, known: &Detection) -> bool {
        let is_same_end = self.site == known.site && self.exit == known.exit;
        let is_same = !known.follows
            && is_same_end
            && self.check_in_copy == known.check_in_copy
            && self.lines() == known.lines();

        self.check == known.check && self.what == known.what && (self.follows || is_same)
    }

    /// Returns the end of what its failed call printed.
    pub fn output(&self) -> Option<String> {
        match self.said.as_ref()? {
            OwnWords::Output { text, .. } => Some(text.clone()),
            OwnWords::Details(_) => None,
        }
    }

    /// Returns the operation that last showed a write which was then lost. `None` for other detections.
    pub fn lost_write(&self) -> Option<&Operation> {
        let is_loss = matches!(self.kind, Kind::Gone { .. } | Kind::Undone(_));
        self.missed.as_ref().filter(|_| is_loss)
    }

    /// Returns the time near which the cause lies. A lost write can show much later.
    pub fn began_ns(&self) -> Option<u64> {
        let last_seen_ns = self.lost_write().and_then(|write| write.end_ns);
        last_seen_ns.or(self.at_ns)
    }

    /// Returns how far a period is from the moment at which it began.
    pub fn distance_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        let began_ns = self.began_ns().unwrap_or(u64::MAX);
        began_ns
            .saturating_sub(to_ns)
            .max(from_ns.saturating_sub(began_ns))
    }

    /// Returns its suspect.
    pub fn fault(&self) -> Option<&Fault> {
        match &self.blame {
            Blame::Fault { fault, .. } => Some(fault),
            _ => None,
        }
    }
}
