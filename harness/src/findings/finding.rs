//! A finding: failures of one symptom and the same needs, across runs and nights.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::findings::control::Control;
use crate::findings::examination::Examination;
use crate::findings::experiment::{Answer, MOST_INCONCLUSIVE};
use crate::findings::inquiry::RootCause;
use crate::store::build::Build;
use crate::store::exercise::Doubt;
use crate::store::failures::{Entry, Known, Needs, RunFailure, Symptom};
use crate::store::record::{Purpose, Record};
use crate::util::word::word_enum;

/// Number of earlier nights that a finding remembers.
const NIGHTS: usize = 13;
/// Most repeats of a gone finding in a night.
const REGRESSION_TRIES: u32 = 5;

word_enum! {
    /// The state of a finding, the most urgent first.
    pub enum State {
        /// It was first seen tonight.
        New = "new",
        /// It was gone, and was seen tonight.
        Back = "back",
        /// It was seen in an earlier night, and is not shown to be gone.
        Open = "open",
        /// The build has changed, and so many repeats were valid that chance does not explain them.
        Gone = "gone",
    }
}

/// When a finding was seen, and in which build.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Sighting {
    /// End of the run, as in RFC 3339. Earlier releases did not record it.
    pub utc: Option<String>,
    /// The user's labels, such as the commit.
    pub labels: BTreeMap<String, String>,
    /// Versions of the database.
    pub versions: Vec<String>,
}

/// What one night saw of a finding. Experiments on it do not count.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Number of runs that had it.
    pub seen: u32,
    /// Number of valid repeats.
    pub passed: u32,
    /// Number of repeats without a verdict on it.
    pub inconclusive: u32,
}

/// A failure in one of tonight's runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Occurrence {
    /// The failure.
    pub failure: RunFailure,
    /// Position of the run among the night's records.
    pub record: usize,
}

/// Failures of one symptom and the same needs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// Stable name, such as `lost-write-3f2a`.
    pub id: String,
    /// The database, as the campaign names it.
    pub system: String,
    /// The latest failure.
    pub failure: RunFailure,
    /// The first sighting.
    pub first: Sighting,
    /// The last sighting.
    pub last: Sighting,
    /// State at the start of the night. `None` if it is new.
    pub before: Option<State>,
    /// Counts of the last nights since it was first seen, the oldest first.
    pub nights: Vec<Counts>,
    /// Counts of tonight.
    pub tonight: Counts,
    /// Number of valid repeats since the last sighting.
    pub passes: u32,
    /// Number of those that tested the build of the last sighting. They do not help to make it gone.
    #[serde(default)]
    pub unchanged_passes: u32,
    /// The build of the last sighting. `None` if an earlier release saw it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// True if tonight tests that build.
    #[serde(default)]
    pub is_unchanged: bool,
    /// Number of earlier nights that saw it.
    #[serde(default)]
    pub nights_seen: u32,
    /// The reason why the latest of tonight's repeats without a verdict on it had none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// Number of runs of its system since the last night that saw it.
    pub runs_since: u64,
    /// Other symptoms of runs that had it. They evidently do not hide it.
    pub companions: BTreeSet<Symptom>,
    /// Why its plan cannot run tonight. `None` if it can.
    pub misfit: Option<String>,
    /// Its plans and controls.
    pub examination: Examination,
    /// Tonight's failures. The records have them too, so the journal need not.
    #[serde(skip)]
    pub occurrences: Vec<Occurrence>,
}

impl Sighting {
    fn of(failure: &RunFailure, record: &Record) -> Sighting {
        Sighting {
            utc: record.ended_utc.clone(),
            labels: record.labels.clone(),
            versions: failure.circumstances.versions.clone(),
        }
    }
}

impl Finding {
    /// Returns a new finding. Call [`Finding::add`] for the failure itself.
    pub(super) fn new(id: String, failure: &RunFailure, record: &Record) -> Finding {
        Finding {
            id,
            system: record.system.clone(),
            failure: failure.clone(),
            first: Sighting::of(failure, record),
            last: Sighting::of(failure, record),
            before: None,
            nights: Vec::new(),
            tonight: Counts::default(),
            passes: 0,
            unchanged_passes: 0,
            build: None,
            is_unchanged: false,
            nights_seen: 0,
            doubt: None,
            runs_since: 0,
            companions: BTreeSet::new(),
            misfit: None,
            examination: Examination::default(),
            occurrences: Vec::new(),
        }
    }

    /// Returns the symptom.
    pub fn symptom(&self) -> &Symptom {
        &self.failure.symptom
    }

    /// Returns the failure that shows it best: that of the smallest run, or else the latest.
    pub fn example(&self) -> &RunFailure {
        let smallest = self.examination.smallest();
        smallest
            .and_then(|case| case.failure.as_ref())
            .unwrap_or(&self.failure)
    }

    /// Returns what experiments have proven about its cause. `None` if they have proven nothing.
    pub fn cause(&self) -> Option<RootCause<'_>> {
        self.examination.inquiry()?.cause()
    }

    /// Returns true if a run had it tonight.
    pub fn is_seen(&self) -> bool {
        self.tonight.seen > 0
    }

    /// Returns the state.
    pub fn state(&self) -> State {
        match self.before {
            None => State::New,
            Some(State::Gone) if self.is_seen() => State::Back,
            Some(_) if self.is_unchanged => State::Open,
            Some(State::Gone) => State::Gone,
            Some(_) if !self.is_seen() && self.passes_missing() == Some(0) => State::Gone,
            Some(_) => State::Open,
        }
    }

    /// Returns how many valid repeats of another build show that it is gone. `None` if it never reproduced.
    pub fn passes_needed(&self) -> Option<u32> {
        let rate = self.examination.repeated()?.rate;
        let remembered = self.nights.iter().filter(|night| night.seen > 0).count();

        // Earlier releases did not count the nights.
        rate.passes_needed(self.nights_seen.max(remembered as u32))
    }

    /// Returns how many more valid repeats it needs to be gone. `None` if it never reproduced.
    pub fn passes_missing(&self) -> Option<u32> {
        let counting = self.passes.saturating_sub(self.unchanged_passes);
        Some(self.passes_needed()?.saturating_sub(counting))
    }

    /// Returns how many more repeats it wants tonight.
    pub fn repeats_wanted(&self) -> u32 {
        let Counts {
            passed,
            inconclusive,
            ..
        } = self.tonight;
        let can_run = self.misfit.is_none() && self.examination.smallest().is_some();
        if !can_run || self.is_seen() || inconclusive >= MOST_INCONCLUSIVE + passed {
            return 0;
        }

        match self.passes_needed() {
            // These repeats can only show it once more.
            Some(needed) if self.is_unchanged => needed.saturating_sub(passed),
            Some(needed) if self.before == Some(State::Gone) => {
                needed.min(REGRESSION_TRIES).saturating_sub(passed)
            }
            Some(_) => self.passes_missing().unwrap_or(0),
            None => 1u32.saturating_sub(passed + inconclusive),
        }
    }

    /// Returns the needs that the controls have shown.
    pub fn needs(&self) -> Needs {
        let mut needs = Needs::default();
        for claim in self.examination.claims() {
            claim.narrow(&mut needs);
        }
        needs
    }

    /// Returns true if a failure has this symptom, and its run had all that the finding needs.
    pub fn explains(&self, failure: &RunFailure) -> bool {
        let needs_fault = self.examination.needs(Control::NoFaults);
        let lacks_fault = needs_fault && failure.circumstances.faults.is_empty();

        failure.symptom == *self.symptom()
            && !lacks_fault
            && self.needs().are_met_by(&failure.circumstances)
    }

    /// Returns tonight's failures, or else the latest one.
    pub fn failures(&self) -> impl Iterator<Item = &RunFailure> {
        let tonight = self
            .occurrences
            .iter()
            .map(|occurrence| &occurrence.failure);
        tonight.chain(self.occurrences.is_empty().then_some(&self.failure))
    }

    /// Returns an entry that makes it known. `None` unless all of these failures are excused.
    pub fn entry<'a>(&self, known: &'a Known) -> Option<&'a Entry> {
        self.failures()
            .try_fold(None, |_, failure| known.entry(failure).map(Some))?
    }

    /// Notes which build a run of its system has tested.
    pub(super) fn note_build(&mut self, record: &Record) {
        if let Some(tested) = &record.build {
            self.is_unchanged = self
                .build
                .as_ref()
                .is_some_and(|failed| failed.is_same_as(tested));
        }
    }

    /// Notes that the build of this run has the bug.
    pub(super) fn note_broken_build(&mut self, record: &Record) {
        self.build.clone_from(&record.build);
        self.is_unchanged = self.build.is_some();
    }

    /// Counts a repeat. A failure is also an occurrence, which the caller adds.
    pub(super) fn count_repeat(&mut self, record: &Record) {
        match self.answer(record) {
            Answer::Passed => {
                self.tonight.passed += 1;
                self.passes += u32::from(!self.is_seen());
                self.unchanged_passes += u32::from(!self.is_seen() && self.is_unchanged);
            }
            Answer::Inconclusive(doubt) => {
                self.tonight.inconclusive += 1;
                self.doubt = Some(doubt);
            }
            failure => {
                // Valid repeats of a fixed build say nothing about the rate of a broken one.
                let was_fixed = self.before == Some(State::Gone);
                let passes = if was_fixed {
                    self.passes.min(self.tonight.passed)
                } else {
                    self.passes
                };

                self.examination.count_repeats(passes, &failure);
                self.forget_passes();
            }
        }
    }

    /// Adds a failure of this record.
    pub(super) fn add(&mut self, occurrence: Occurrence, record: &Record) {
        let is_own_experiment =
            matches!(&record.purpose, Purpose::Experiment { finding, .. } if *finding == self.id);
        if let Some(reproducer) = record.reproducer.as_ref().filter(|_| !is_own_experiment) {
            let is_own_repeat = record.purpose == Purpose::Repeat(self.id.clone());
            if !is_own_repeat && self.has_stale_plan() {
                self.examination.restart();
                self.misfit = None;
            }
            if !is_own_repeat || self.examination.experiments().is_empty() {
                self.examination.offer(reproducer, &occurrence.failure);
            }
        }

        let symptoms = record.failures.iter().map(|failure| &failure.symptom);
        self.companions.extend(
            symptoms
                .filter(|symptom| **symptom != occurrence.failure.symptom)
                .cloned(),
        );

        self.last = Sighting::of(&occurrence.failure, record);
        self.failure = occurrence.failure.clone().abridged();
        self.note_broken_build(record);
        self.forget_passes();
        self.runs_since = 0;
        self.occurrences.push(occurrence);
        self.tonight.seen = self.records().len() as u32;
    }

    /// Removes and returns tonight's failures that lack what the controls have shown to be needed.
    pub(super) fn take_unexplained(&mut self) -> Vec<Occurrence> {
        let (own, others): (Vec<_>, Vec<_>) = self
            .occurrences
            .iter()
            .cloned()
            .partition(|occurrence| self.explains(&occurrence.failure));

        // Without any failure of its own, the finding would be examined again under a new ID.
        let Some(latest) = own.last() else {
            return Vec::new();
        };
        self.failure = latest.failure.clone().abridged();
        self.occurrences = own;
        self.tonight.seen = self.records().len() as u32;
        others
    }

    /// Returns the positions of tonight's runs that had it.
    pub fn records(&self) -> BTreeSet<usize> {
        self.occurrences
            .iter()
            .map(|occurrence| occurrence.record)
            .collect()
    }

    /// Returns true if its plan had its repeats tonight, or cannot run, and has not shown it.
    fn has_stale_plan(&self) -> bool {
        self.before.is_some() && !self.is_seen() && self.repeats_wanted() == 0
    }

    /// Forgets its valid repeats, because another build is tested.
    pub fn reopen(&mut self) {
        self.before = Some(State::Open);
        self.forget_passes();
    }

    fn forget_passes(&mut self) {
        self.passes = 0;
        self.unchanged_passes = 0;
    }

    /// Makes tonight the last night.
    pub(super) fn begin_night(&mut self) {
        self.before = Some(self.state());
        self.nights_seen += u32::from(self.is_seen());
        self.nights.push(std::mem::take(&mut self.tonight));
        self.nights
            .drain(..self.nights.len().saturating_sub(NIGHTS));
        self.occurrences.clear();
        self.misfit = None;
        self.doubt = None;

        // Only a run shows which build tonight's is.
        self.is_unchanged = false;
        self.examination.extend_controls();
    }
}
