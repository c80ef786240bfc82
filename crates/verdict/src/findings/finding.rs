//! A finding: failures of one symptom and the same needs, across runs and nights.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::failures::{Entry, Failure, KeyPattern, Known, Needs, Symptom, symptom_in_driver};
use crate::findings::audit::Audits;
use crate::findings::examination::Examination;
use crate::findings::experiment::{Answer, MOST_INCONCLUSIVE};
use crate::findings::identity::Onset;
use crate::findings::inquiry::RootCause;
use records::run::build::Build;
use records::series::exercise::Doubt;
use records::series::record::{Purpose, Record};
use stdx::word::word_enum;

/// Number of earlier nights that a finding remembers.
const NIGHTS: usize = 13;
/// Most repeats of a gone finding in a night.
const REGRESSION_TRIES: u32 = 5;
/// Most extensions that a finding remembers. Runs also lack a verdict for other reasons than their length.
const MOST_EXTENSIONS: u32 = 3;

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
    /// End of the run, as in RFC 3339.  `None` if its record has no time.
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
    /// Number of inconclusive repeats.
    pub inconclusive: u32,
}

/// A failure in one of tonight's runs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Occurrence {
    /// The failure.
    pub failure: Failure,
    /// Position of the run among the night's records.
    pub record: usize,
    /// The gravest failure of that run that is graver, and began before it.
    pub after: Option<Box<Failure>>,
}

impl Occurrence {
    /// Describes one of the failures of a `run`.
    pub(super) fn new(failure: &Failure, run: &[Failure], record: usize) -> Occurrence {
        Occurrence {
            failure: failure.clone(),
            record,
            after: failure.graver_before(run).cloned().map(Box::new),
        }
    }
}

/// Failures of one symptom and the same needs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// Stable name, such as `lost-write-3f2a`.
    pub id: String,
    /// IDs of the findings that have turned out to be this one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub former_ids: BTreeSet<String>,
    /// The database, as the campaign names it.
    pub system: String,
    /// The latest failure.
    pub failure: Failure,
    /// Its keys, once repeats have shown that some of their words are data.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub varying: Option<KeyPattern>,
    /// Its key, and those of its first repeats that have almost or quite the same words. They show which words are data.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub near_misses: Vec<String>,
    /// The command or the damaged file whose other errors count as this finding too. Only `shrink` sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub any_failure_of: Option<String>,
    /// Whether faults come before its failures.
    #[serde(default)]
    pub onset: Onset,
    /// Needs without which an audit has failed. Failures without them belong to that other bug.
    #[serde(default)]
    pub stated_needs: Needs,
    /// Its audits.
    #[serde(default)]
    pub audits: Audits,
    /// ID of the graver finding after which it last appeared. `None` once it has appeared alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_after: Option<String>,
    /// Number of times that its plans had to be made longer until a run without the failure had a verdict.
    #[serde(default)]
    pub extensions: u32,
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
    /// The build of the last sighting. `None` if that is unknown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub build: Option<Build>,
    /// True if tonight tests that build.
    #[serde(default)]
    pub is_unchanged: bool,
    /// Number of earlier nights that saw it.
    #[serde(default)]
    pub nights_seen: u32,
    /// The reason why the latest of tonight's inconclusive repeats proved nothing.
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
    fn of(failure: &Failure, record: &Record) -> Sighting {
        Sighting {
            utc: record.ended_utc.clone(),
            labels: record.labels.clone(),
            versions: failure.circumstances.versions.clone(),
        }
    }
}

impl Finding {
    /// Returns a new finding. Call [`Finding::add`] for the failure itself.
    pub(super) fn new(id: String, failure: &Failure, record: &Record) -> Finding {
        Finding {
            id,
            former_ids: BTreeSet::new(),
            system: record.system.clone(),
            failure: failure.clone(),
            varying: None,
            near_misses: Vec::new(),
            any_failure_of: None,
            onset: Onset::of(failure),
            stated_needs: Needs::default(),
            audits: Audits::default(),
            only_after: None,
            extensions: 0,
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

    /// Returns true if this is its ID, or that of a finding which has turned out to be this one.
    pub(super) fn has_id(&self, id: &str) -> bool {
        self.id == id || self.former_ids.contains(id)
    }

    /// Returns the symptom.
    pub fn symptom(&self) -> &Symptom {
        &self.failure.symptom
    }

    /// Returns the failure that shows it best: that of the smallest run, or else the latest.
    pub fn example(&self) -> &Failure {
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
        rate.passes_needed(self.nights_seen)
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

    /// Returns tonight's failures, or else the latest one.
    pub fn failures(&self) -> impl Iterator<Item = &Failure> {
        let tonight = self
            .occurrences
            .iter()
            .map(|occurrence| &occurrence.failure);
        tonight.chain(self.occurrences.is_empty().then_some(&self.failure))
    }

    /// Returns an entry that makes it known. `None` unless all of these failures are excused.
    pub fn entry<'a>(&self, known: &'a Known) -> Option<&'a Entry> {
        if self.occurrences.is_empty() {
            return known.entry(&self.failure);
        }

        let mut all = self.occurrences.iter();
        all.try_fold(None, |_, occurrence| {
            known.entry(&occurrence.failure).map(Some)
        })?
    }

    /// Returns true if it fails the job: it was seen tonight, and is not known.
    pub fn fails(&self, known: &Known) -> bool {
        self.is_seen() && self.entry(known).is_none()
    }

    /// Notes which build a run of its system has tested.
    pub(super) fn note_build(&mut self, record: &Record) {
        if let Some(tested) = &record.build {
            // The digests stay the same after such a change, so later nights must not compare with the old build either.
            if tested.is_assumed_changed && !self.is_seen() {
                self.build = None;
            }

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
                self.note_extensions(self.tonight.inconclusive);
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

    /// Notes that a run has passed after so many without a verdict. The next ones begin with the length that it had.
    pub(super) fn note_extensions(&mut self, inconclusive: u32) {
        self.extensions = self.extensions.max(inconclusive.min(MOST_EXTENSIONS));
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

        self.last = Sighting::of(&occurrence.failure, record);

        // The symptom of a driver covers those of the other commands, so it stays.
        if symptom_in_driver(&occurrence.failure).as_ref() != Some(self.symptom()) {
            self.failure = occurrence.failure.clone().abridged();
        }

        let others = record.failures.iter().filter(|other| !self.shows(other));
        let others = Vec::from_iter(others.map(|other| other.symptom.clone()));
        self.companions.extend(others);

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

    /// Takes over the sightings of a younger finding that has turned out to be this one.
    pub(super) fn absorb(&mut self, twin: Finding) {
        if twin.is_seen() {
            self.forget_passes();
            self.runs_since = 0;
        }
        if twin.first.utc < self.first.utc {
            self.first = twin.first;
        }
        if twin.last.utc > self.last.utc {
            self.last = twin.last;
            self.build = twin.build;
            self.is_unchanged = twin.is_unchanged;
        }

        self.only_after = self.only_after.take().and(twin.only_after);
        self.former_ids
            .extend(twin.former_ids.into_iter().chain([twin.id]));
        self.occurrences.extend(twin.occurrences);
        self.occurrences.sort_by_key(|occurrence| occurrence.record);
        self.tonight.seen = self.records().len() as u32;
    }

    /// Returns a new finding for a further cause that its examination has found.
    pub(super) fn offshoot(&self, id: String, examination: Examination) -> Finding {
        let mut offshoot = Finding {
            id,
            former_ids: BTreeSet::new(),
            examination,
            first: self.last.clone(),
            before: None,
            nights: Vec::new(),
            nights_seen: 0,
            tonight: Counts::default(),
            ..self.clone()
        };

        // The runs that have lost both files may have failed for either reason. The others stay where they are.
        offshoot.forget_passes();
        offshoot.tonight.seen = offshoot.records().len() as u32;
        offshoot.take_unexplained();
        offshoot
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
        self.audits.begin_night();
        self.misfit = None;
        self.doubt = None;

        // Only a run shows which build tonight's is.
        self.is_unchanged = false;
        self.examination.extend_controls();
    }
}
