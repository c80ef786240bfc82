//! One night: its records, and the findings that follow from them and from earlier nights.
//!
//! Each further night that sees a finding raises the number of required valid replays a little, so that the chance of a
//! wrong `gone` stays below 5 % over all nights together. A finding that never reproduced cannot be gone. It says for
//! how many runs it was not seen.
//!
//! After the open findings, a night replays a few gone ones in turn. Valid replays add up over nights. An open finding
//! that is not seen is named, and does not fail the job. A known finding is replayed like the others, and shows as
//! `known` until it is `gone`.
//!
//! A finding whose plan no longer fits the system file, the flags or the machine says why, and stays open. Its next
//! failure gives it a new plan.
//!
//! The journal remembers 200 findings. It forgets gone ones first, and then those that were seen longest ago. A
//! campaign without a budget does at most 30 replays and 2,000 experiments.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::failures::{Failure, Needs};
use crate::findings::coverage::Coverage;
use crate::findings::experiment::Answer;
use crate::findings::finding::{Finding, Occurrence, State};
use records::Format;
use records::plan::Spared;
use records::series::record::{Purpose, Record, Reproducer};
use records::series::tried::Tried;

/// Most findings that a night takes over. Gone ones are forgotten first, and then those that were seen longest ago.
const MOST_FINDINGS: usize = 200;
/// Most runs that wait for a retry.
const MOST_RETRIES: usize = 5;

/// All that a night leaves for the next one.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Memory {
    /// The version of its stored form.
    pub format: Format,
    /// The findings.
    pub findings: Vec<Finding>,
    /// Runs that lacked time, the oldest first.
    pub retries: Vec<Reproducer>,
    /// The search so far, by system.
    #[serde(default)]
    pub tried: BTreeMap<String, Tried>,
    /// The functions that the latest builds have reached.
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub coverage: Coverage,
}

/// The runs of one command, and their findings.
#[derive(Clone, Debug, Default)]
pub struct Night {
    /// The runs, in the order of their ends.
    pub records: Vec<Record>,
    /// Findings of this night and of earlier ones.
    pub findings: Vec<Finding>,
    /// Runs of earlier nights that still wait for their retry.
    pub retries: Vec<Reproducer>,
    /// The search of this night and of earlier ones, by system.
    pub tried: BTreeMap<String, Tried>,
    /// The functions that this night and earlier ones have reached.
    pub coverage: Coverage,
    /// True if a finding keeps all the causes that its examination finds, because the user has asked about one run.
    pub keeps_causes_together: bool,
    /// Systems without whose runs it cannot pass. Empty for a shard, which may lack any of them.
    pub planned: BTreeSet<String>,
}

impl Night {
    /// Begins the night after the one that left this memory. It tests these systems.
    pub fn after(memory: Memory, systems: &[String]) -> Night {
        let Memory {
            mut findings,
            mut retries,
            tried,
            mut coverage,
            ..
        } = memory;
        coverage.begin_night();

        findings.sort_by_key(|finding| (finding.state() == State::Gone, finding.runs_since));
        findings.truncate(MOST_FINDINGS);

        for finding in &mut findings {
            finding.begin_night();
            follow_move(&mut finding.system, systems);
        }
        for retry in &mut retries {
            follow_move(&mut retry.plan.target.system, systems);
        }

        let tried = tried.into_iter().map(|(mut system, mut tried)| {
            follow_move(&mut system, systems);
            tried.begin_night();
            (system, tried)
        });
        Night {
            tried: tried.collect(),
            coverage,
            findings,
            retries,
            ..Night::default()
        }
    }

    /// Adds records of a journal, in the order of their ends.
    #[must_use]
    pub fn with(mut self, records: impl IntoIterator<Item = Record>) -> Night {
        let mut records = Vec::from_iter(records);
        records.sort_by(|left, right| left.worked_s.total_cmp(&right.worked_s));

        for record in records {
            self.add(record);
        }
        self
    }

    /// Returns what the next night needs.
    pub fn memory(&self) -> Memory {
        // A failed run whose record names no failure is repeated in the same way.
        let needs_retry = |record: &&Record| {
            let is_unnamed = record.failures.is_empty() && record.start_crashes.is_empty();
            let is_planned_again =
                record.purpose.is_about_finding() || matches!(record.purpose, Purpose::Schedule(_));
            !is_planned_again && (record.lacked_time || is_unnamed)
        };
        let tonight = self.records.iter().filter(needs_retry);

        let mut retries = self.retries.clone();
        retries.extend(tonight.filter_map(|record| record.reproducer.as_deref().cloned()));
        // The oldest are forgotten first, but a run that may have had a stuck node comes last.
        retries.sort_by_key(|retry| retry.was_waiting);
        retries.drain(..retries.len().saturating_sub(MOST_RETRIES));

        Memory {
            format: Format,
            findings: self.findings.clone(),
            tried: self.tried.clone(),
            coverage: self.coverage.memory(),
            retries,
        }
    }

    /// Returns true if any run was asked to measure its coverage.
    pub fn measures_coverage(&self) -> bool {
        self.records.iter().any(|run| run.coverage.is_some())
    }

    /// Returns the number of runs that its coverage lacks, as after a resume with `--no-coverage`. Zero if it has none at all.
    pub fn unmeasured_runs(&self) -> usize {
        let unmeasured = self.records.iter().filter(|run| run.coverage.is_none());
        if self.measures_coverage() {
            unmeasured.count()
        } else {
            0
        }
    }

    /// Returns the finding with this ID.
    pub fn finding(&self, id: &str) -> Option<&Finding> {
        self.findings.iter().find(|finding| finding.id == id)
    }

    /// Makes a run's crashes at the start its failures, if the system has worked tonight or they are a finding already.
    ///
    /// Until then a wrong system file or a broken build is the likelier cause, and no known failure may excuse that.
    pub fn judge_start(&self, record: &mut Record) {
        let has_worked = self
            .records
            .iter()
            .any(|other| other.system == record.system && other.has_worked());

        // A build that does not start says nothing about a crash under load, even if both are a SIGSEGV.
        let is_finding = |crash: &Failure| {
            self.findings.iter().any(|finding| {
                finding.system == record.system
                    && finding.shows(crash)
                    && finding.example().circumstances.is_at_start
            })
        };

        // An experiment may try a size or a setting that the database never had.
        if has_worked && !record.purpose.is_experiment()
            || record.start_crashes.iter().any(is_finding)
        {
            record.blame_start_crashes();
        }
    }

    /// Blames the crashes at the start that came before a system first worked, and returns them.
    fn blame_earlier_starts(&mut self, system: &str) -> Vec<Occurrence> {
        let mut occurrences = Vec::new();

        for (position, record) in self.records.iter_mut().enumerate() {
            if record.system == system && !record.purpose.is_experiment() {
                let crashes = record.start_crashes.iter();
                occurrences.extend(crashes.map(|crash| Occurrence::new(crash, &[], position)));
                record.blame_start_crashes();
            }
        }
        occurrences
    }

    /// Adds the result of a run.
    pub fn add(&mut self, mut record: Record) {
        self.judge_start(&mut record);
        self.update_key(&record);
        self.learn_from(&record);
        if let Some(news) = &record.coverage {
            self.coverage.add(news);
        }

        for finding in &mut self.findings {
            if finding.system == record.system {
                finding.note_build(&record);
            }
        }

        // The failure that an experiment has provoked leaves its record, but others still came after it.
        let all_failures = record.failures.clone();
        let mut unfiled = Vec::new();
        let mut repeated = None;
        let mut examined = None;

        match record.purpose.clone() {
            Purpose::Search | Purpose::Survey => self
                .tried
                .entry(record.system.clone())
                .or_default()
                .add(&record.tried),
            Purpose::Schedule(_) => {}
            Purpose::Retry(seed) => self
                .retries
                .retain(|retry| retry.plan.stimulus.seed != seed),
            Purpose::Repeat(id) => {
                if let Some(at) = self.position_of(&id) {
                    self.findings[at].count_repeat(&record);
                }
                repeated = Some(id);
            }
            Purpose::Experiment {
                finding: id,
                number,
            } => {
                examined = self.position_of(&id);
                if let Some(finding) = examined.map(|at| &mut self.findings[at]) {
                    count_experiment(finding, number, &mut record);
                    repeated = (!finding.is_seen()).then_some(id);
                }
            }
            Purpose::Audit {
                finding: id,
                without,
            } => {
                examined = self.position_of(&id);
                if let Some(at) = examined {
                    count_audit(&mut self.findings[at], &without, &mut record);
                }
            }
        }

        for finding in &mut self.findings {
            let is_missed =
                finding.system == record.system && record.has_worked() && !finding.is_seen();
            finding.runs_since += u64::from(is_missed);
        }

        if let Some(at) = examined {
            let id = self.findings[at].id.clone();
            self.regroup(at);

            if let Some(at) = self.position_of(&id) {
                unfiled = self.findings[at].take_unexplained();
            }
        }
        if record.has_worked() {
            unfiled.extend(self.blame_earlier_starts(&record.system));
        }

        let position = self.records.len();
        let failures = record.failures.iter();
        unfiled.extend(failures.map(|failure| Occurrence::new(failure, &all_failures, position)));
        self.records.push(record);

        for occurrence in unfiled {
            self.file(occurrence, repeated.as_deref());
        }
    }

    /// Adds the same night of another shard.
    pub fn join(&mut self, other: Night) {
        let offset = self.records.len();
        self.records.extend(other.records);
        self.coverage.join(other.coverage);
        for (system, tried) in other.tried {
            self.tried.entry(system).or_default().join(&tried);
        }
        for retry in other.retries {
            if !self.retries.contains(&retry) {
                self.retries.push(retry);
            }
        }

        // The findings of one shard are different bugs.
        let earlier = self.findings.len();
        for mut theirs in other.findings {
            for occurrence in &mut theirs.occurrences {
                occurrence.record += offset;
            }

            // Two shards may have given one ID to different bugs of one symptom.
            let twins = self.findings[..earlier]
                .iter_mut()
                .filter(|ours| are_twins(ours, &theirs));
            match twins.max_by_key(|ours| ours.id == theirs.id) {
                Some(ours) => join_findings(ours, theirs),
                None => {
                    if self.finding(&theirs.id).is_some() {
                        theirs.id = self.free_id(&theirs.system, theirs.symptom());
                    }
                    self.findings.push(theirs);
                }
            }
        }
    }
}

/// Counts a run of an experiment, and takes the failures that it has provoked out of its record.
fn count_experiment(finding: &mut Finding, number: u32, record: &mut Record) {
    let inspection = record.inspection.take();

    if !record.lacked_time {
        let answer = finding.answer(record);
        let experiment = finding.examination.experiment(number);
        let inconclusive = experiment.map_or(0, |experiment| experiment.inconclusive);
        match answer {
            Answer::Failed(..) => finding.note_broken_build(record),
            Answer::Passed => finding.note_extensions(inconclusive),
            Answer::Inconclusive(_) => {}
        }

        if let Some((inquiry, inspection)) = finding.examination.inquiry.as_mut().zip(inspection) {
            inquiry.note(*inspection, &answer);
        }
        finding.examination.count(number, &answer, record.took_s);
    }

    // These failures would only inflate the night's counts. But the first one of a night shows that the bug is still there.
    drop_provoked(finding, record, !finding.is_seen());
    if spares_files(record) {
        record.reproducer = None;
    }
}

/// Counts an audit. Its failure stays in the record only if it is another bug.
fn count_audit(finding: &mut Finding, without: &Needs, record: &mut Record) {
    let is_other_bug = finding.count_audit(without, record);

    if !is_other_bug {
        let all = record.failures.clone();
        let follows_own = |failure: &Failure| {
            failure
                .graver_before(&all)
                .is_some_and(|graver| finding.shows(graver))
        };
        record.failures.retain(|failure| !follows_own(failure));
    }
    drop_provoked(finding, record, is_other_bug);
}

/// Removes from a record the failures that a run about this finding was bound to have.
fn drop_provoked(finding: &Finding, record: &mut Record, keeps_own: bool) {
    // Spared files reach the disk out of order, which the disk model may not allow.
    let trusts_others = !spares_files(record);

    record.failures.retain(|failure| {
        if finding.shows(failure) {
            keeps_own
        } else {
            trusts_others && !finding.has_companion(failure)
        }
    });
}

fn spares_files(record: &Record) -> bool {
    let reproducer = record.reproducer.as_ref();
    reproducer.is_some_and(|reproducer| {
        let milder = &reproducer.plan.stimulus.milder;
        milder.spared != Spared::Nothing || milder.spared_names != Spared::Nothing
    })
}

/// Returns true if two shards have found the same bug.
fn are_twins(ours: &Finding, theirs: &Finding) -> bool {
    // A run may have lost the culprit files of both.
    let files = [ours, theirs].map(|finding| finding.needs().files);
    let have_other_files =
        files.iter().all(|own| !own.is_empty()) && files[0].is_disjoint(&files[1]);

    // Only one of the shards may have learned which words are data.
    let fits = |finding: &Finding, other: &Finding| {
        finding.explains(&other.failure)
            || !finding.shows(&other.failure) && other.varying.is_some()
    };
    let have_symptom = ours.shows(&theirs.failure) || theirs.shows(&ours.failure);

    ours.system == theirs.system
        && have_symptom
        && !have_other_files
        && fits(ours, theirs)
        && fits(theirs, ours)
}

/// Renames a system whose file has another path on this machine.
fn follow_move(system: &mut String, systems: &[String]) {
    let name = records::short_name(system);
    let namesakes = Vec::from_iter(
        systems
            .iter()
            .filter(|other| records::short_name(other) == name),
    );

    if let [moved] = namesakes[..] {
        system.clone_from(moved);
    }
}

/// Joins what two shards know of one finding.
fn join_findings(ours: &mut Finding, mut theirs: Finding) {
    // Valid repeats count only since the latest sighting, and only for the plan that they ran.
    let rank = |finding: &Finding| {
        let unseen_since = (!finding.is_seen()).then(|| finding.last.utc.clone());
        let faults = finding
            .examination
            .smallest()
            .map(|case| Reverse(case.plan.stimulus.schedule.len()));
        let progress = (
            finding.examination.claims().len(),
            finding.passes_missing().is_some(),
            faults,
        );
        (finding.is_seen(), unseen_since, finding.passes, progress)
    };
    if rank(&theirs) > rank(ours) {
        std::mem::swap(ours, &mut theirs);
    }

    let plans =
        [&*ours, &theirs].map(|finding| finding.examination.repeated().map(|case| &case.plan));
    if !ours.is_seen() && plans[0] == plans[1] {
        ours.passes += theirs.tonight.passed;
        if theirs.is_unchanged {
            ours.unchanged_passes += theirs.tonight.passed;
        }
    }
    ours.is_unchanged |= theirs.is_unchanged && theirs.build == ours.build;
    ours.doubt = ours.doubt.take().or(theirs.doubt);

    if ours.before.is_none() && theirs.before.is_some() {
        ours.id = theirs.id;
        ours.before = theirs.before;
        ours.nights = theirs.nights;
        ours.nights_seen = theirs.nights_seen;
    }
    if theirs.first.utc < ours.first.utc {
        ours.first = theirs.first;
    }
    if theirs.last.utc > ours.last.utc {
        ours.last = theirs.last;
    }

    ours.tonight.seen += theirs.tonight.seen;
    ours.tonight.passed += theirs.tonight.passed;
    ours.tonight.inconclusive += theirs.tonight.inconclusive;
    ours.varying = ours.varying.take().or(theirs.varying);
    ours.only_after = ours.only_after.take().and(theirs.only_after);
    ours.former_ids.extend(theirs.former_ids);
    ours.companions.extend(theirs.companions);
    ours.occurrences.extend(theirs.occurrences);
}
