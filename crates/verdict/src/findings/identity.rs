//! Decides which failures belong to a finding: those with its symptom, in runs that had what it needs.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use crate::checks::catalogue;
use crate::failures::{Class, Failure, Identity, KeyPattern, Known, Needs, subject};
use crate::findings::control::Control;
use crate::findings::finding::Finding;

/// A key that so many repeats have given word for word has no data in it.
const STABLE_AFTER: u32 = 4;
/// Most words of data in a message.
const MOST_DATA: usize = 3;
/// Number of different words from which they count as data. Two may be two bugs.
const FEWEST_VALUES: usize = 3;
/// Number of keys that decide about data. Later, even a random word may come back.
const MOST_NEAR_MISSES: usize = 8;

/// Whether faults come before the failures of a finding.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Onset {
    /// Its failures may come with or without faults.
    #[default]
    Any,
    /// They do. That changes if its smallest run has none.
    AfterFault,
    /// They do not.
    WithoutFault,
}

impl Onset {
    /// All lost writes have one symptom, so a loss without a fault must not hide behind one with a fault.
    pub(super) fn of(failure: &Failure) -> Onset {
        if failure.symptom.class != Class::LostWrite {
            Onset::Any
        } else if failure.circumstances.faults.is_empty() {
            Onset::WithoutFault
        } else {
            Onset::AfterFault
        }
    }
}

impl Finding {
    /// Returns all by which its failures are recognized.
    pub(super) fn identity(&self) -> Identity {
        Identity {
            symptom: self.symptom().clone(),
            varying: self.varying.clone(),
            any_failure_of: self.any_failure_of.clone(),
            ..Identity::of(&self.failure)
        }
    }

    /// Lets the other errors of its command or its file count as this finding, because one damaged file gives many.
    ///
    /// This is for the examination of a single run. A night must keep two such bugs apart, and so must a user
    /// who knows one already.
    pub fn accept_other_errors(&mut self, known: &Known) {
        let usual_check = match self.symptom().class {
            Class::Crash => catalogue::NODES.name,
            _ => catalogue::COMMANDS.name,
        };
        let may_be_known = known.may_cover(usual_check)
            || (self.failure.checks().iter()).any(|check| known.may_cover(check));

        let subject = subject::of(&self.failure).filter(|_| !may_be_known);
        self.any_failure_of = subject.map(String::from);
    }

    /// Names the other errors that count as this finding. `code` marks the name of the command or file.
    pub fn other_errors(&self, code: fn(&str) -> String) -> Option<String> {
        let subject = code(self.any_failure_of.as_ref()?);

        Some(match self.symptom().class {
            Class::Crash => format!("other crashes that name a damaged {subject}"),
            _ => format!("other errors of {subject} after a fault"),
        })
    }

    /// Returns true if a failure has its symptom.
    pub fn shows(&self, failure: &Failure) -> bool {
        self.identity().matches(failure)
    }

    fn has_class_of(&self, failure: &Failure) -> bool {
        let own = self.symptom();
        own.class == failure.symptom.class && own.service == failure.symptom.service
    }

    /// Returns true if a failure has its symptom, and its run had all that the finding needs.
    pub fn explains(&self, failure: &Failure) -> bool {
        let run = &failure.circumstances;
        let had_fault = !self.example().circumstances.faults.is_empty();
        let lacks_fault =
            self.examination.needs(Control::NoFaults) && had_fault && run.faults.is_empty();
        let has_onset = self.onset == Onset::Any || self.onset == Onset::of(failure);

        self.shows(failure)
            && has_onset
            && !lacks_fault
            && self.needs().are_met_by(run)
            && self.stated_needs.are_met_by(run)
    }

    /// Returns true if a run of it has had this failure too. That failure evidently does not hide it.
    pub(super) fn has_companion(&self, failure: &Failure) -> bool {
        self.companions.contains(&failure.symptom)
    }

    /// Takes the key that a replay of its plan has given, if its own key is provisional. Returns true if its key has changed.
    ///
    /// Otherwise the replays that pass would count while those that fail would not, and the finding would seem gone.
    pub(super) fn take_key_of_replay(&mut self, failures: &[Failure]) -> bool {
        if !self.failure.has_provisional_key || failures.iter().any(|failure| self.shows(failure)) {
            return false;
        }

        let class = self.symptom().class;
        let candidates = failures
            .iter()
            .filter(|failure| !failure.has_provisional_key && !self.has_companion(failure));
        let Some(failure) = candidates.min_by_key(|failure| failure.symptom.class != class) else {
            return false;
        };

        self.failure = failure.clone().abridged();
        self.varying = None;
        self.near_misses.clear();
        true
    }

    /// Returns the needs that experiments have shown.
    pub fn needs(&self) -> Needs {
        let mut needs = Needs::default();
        for claim in self.examination.claims() {
            claim.narrow(&mut needs);
        }

        // A node may crash over what another one has lost. Its circumstances then lack the power loss.
        if needs
            .faults
            .is_disjoint(&self.example().circumstances.faults)
        {
            needs.faults.clear();
        }

        if self.is_told_by_files() {
            needs.files = self.culprit_files();
        }
        needs
    }

    /// Returns true if only its culprit files identify its bug. A crash has its message and its place.
    pub(super) fn is_told_by_files(&self) -> bool {
        matches!(self.symptom().class, Class::LostWrite | Class::Anomaly)
    }

    /// Returns the patterns of the files whose loss is its proven cause.
    pub(super) fn culprit_files(&self) -> BTreeSet<String> {
        let cause = self.cause().filter(|cause| cause.spared.is_some());
        cause.iter().flat_map(|cause| cause.sets.concat()).collect()
    }

    /// Returns true if its repeats have given the same key again and again.
    pub(super) fn has_stable_key(&self) -> bool {
        let repeated = self.examination.repeated();
        self.varying.is_none() && repeated.is_some_and(|case| case.rate.failed >= STABLE_AFTER)
    }

    /// Notes the key that a repeat of its plan has given, if that is close to its own.
    pub(super) fn note_repeat(&mut self, failures: &[Failure]) {
        let Some(exact) = KeyPattern::exact(&self.failure) else {
            return;
        };

        // Two failures of one run are two events, however alike their words are.
        let is_close = |failure: &&Failure| {
            self.has_class_of(failure)
                && !self.has_companion(failure)
                && !self.identity().is_at_other_line(failure)
                && exact.widened(&failure.symptom.key, MOST_DATA).is_some()
        };
        let own = failures.iter().find(|failure| self.shows(failure));
        let Some(failure) = own.or_else(|| failures.iter().find(is_close)) else {
            return;
        };

        if self.near_misses.is_empty() {
            self.near_misses.push(self.symptom().key.clone());
        }
        if self.near_misses.len() < MOST_NEAR_MISSES {
            self.near_misses.push(failure.symptom.key.clone());
        }
    }

    /// Returns a pattern with further words of data, if enough of its repeats fit one.
    pub(super) fn wider_pattern(&self) -> Option<KeyPattern> {
        let known = (self.varying.clone()).or_else(|| KeyPattern::exact(&self.failure))?;
        let wider = known.widened(self.near_misses.last()?, MOST_DATA)?;
        let fitting = self.near_misses.iter().filter(|key| wider.matches(key));

        (fitting.count() >= FEWEST_VALUES && wider != known).then_some(wider)
    }

    /// Returns true if its repeats have given the same word again where a pattern has data.
    pub(super) fn refutes(&self, pattern: &KeyPattern) -> bool {
        pattern.has_recurring_word(&self.near_misses)
            || self.has_stable_key() && pattern.matches(&self.symptom().key)
    }
}
