//! The operations of one key, and the result of checking them.

use smol_str::SmolStr;

use crate::anomaly::AnomalyKind;
use crate::history::{History, Operation};
use crate::limits::Meter;
use crate::models::Reported;
use crate::verdict::{Involved, NO_EVENT, Valid, Violation};
use crate::words::Words;

/// The operations of one key.
pub(super) struct Part<'a> {
    pub(super) history: &'a History,
    pub(super) key: &'a Option<SmolStr>,
    /// Positions in [`History::operations`].
    pub(super) operations: &'a [u32],
    pub(super) meter: &'a Meter<'a>,
}

/// A broken promise.
pub(super) struct Finding {
    pub(super) anomaly: AnomalyKind,
    /// The few operations that show it.
    pub(super) operations: Vec<usize>,
    /// Sentences that follow the description of these operations.
    pub(super) reason: String,
}

/// Result for one key.
pub(super) struct Outcome {
    pub(super) valid: Valid,
    /// The result as a clause.
    pub(super) sentence: String,
    /// One example of each anomaly, the worst first.
    pub(super) findings: Vec<Finding>,
}

impl Outcome {
    pub(super) fn valid(sentence: String) -> Outcome {
        Outcome {
            valid: Valid::Yes,
            sentence,
            findings: Vec::new(),
        }
    }

    pub(super) fn unknown(sentence: String) -> Outcome {
        Outcome {
            valid: Valid::Unknown,
            ..Outcome::valid(sentence)
        }
    }

    pub(super) fn out_of_budget() -> Outcome {
        Outcome::unknown("the given time or memory was used up before all was checked".into())
    }

    /// Returns an invalid result, or `None` without a finding. Each finding comes with a clause that says
    /// how often its anomaly occurs.
    pub(super) fn invalid(found: impl IntoIterator<Item = (Finding, String)>) -> Option<Outcome> {
        let clause = |(finding, often): (Finding, String)| {
            (format!("{}: {often}", finding.anomaly), finding)
        };
        let (clauses, findings): (Vec<String>, Vec<Finding>) =
            found.into_iter().map(clause).unzip();
        (!findings.is_empty()).then(|| Outcome {
            valid: Valid::No,
            sentence: clauses.join("; "),
            findings,
        })
    }
}

/// The first example of an anomaly, and the number of all.
#[derive(Default)]
pub(super) struct Tally {
    first: Option<Finding>,
    times: u64,
}

impl Tally {
    pub(super) fn add(&mut self, finding: impl FnOnce() -> Finding) {
        self.times += 1;
        self.first.get_or_insert_with(finding);
    }

    /// Returns the example, and a clause such as `3 of 40 reads`.
    pub(super) fn of(self, all: &str) -> Option<(Finding, String)> {
        Some((self.first?, format!("{} of {all}", self.times)))
    }
}

impl<'a> Part<'a> {
    /// Returns the operations with their positions in the history, in the order of their invocations.
    pub(super) fn all(&self) -> impl DoubleEndedIterator<Item = (usize, Reported<'a>)> + use<'a> {
        let history = self.history;
        self.operations.iter().map(move |number| {
            let operation = &history.operations()[*number as usize];
            (*number as usize, Reported { history, operation })
        })
    }

    pub(super) fn operation(&self, number: usize) -> &'a Operation {
        &self.history.operations()[number]
    }

    pub(super) fn explain(&self, finding: &Finding) -> Violation {
        let mut numbers = finding.operations.clone();
        numbers.sort_unstable();
        let words = Words::new(self.history, numbers.iter().copied());
        let sentences: Vec<String> = numbers
            .iter()
            .map(|number| words.sentence(*number))
            .collect();
        let involved = |number| Involved::new(self.history, number, true);
        Violation {
            key: self.key.clone(),
            anomaly: finding.anomaly.into(),
            explanation: format!("{} {}", sentences.join(" "), finding.reason),
            prefix_end: NO_EVENT,
            operations: numbers.into_iter().map(involved).collect(),
        }
    }
}
