//! Takes the crash states of a run in turn, decides how much each copy does, and keeps the states that fail in a new way.
//!
//! At a reply, the number of disks on which the value was durable only orders the states; the reads of the copy give
//! the verdict. If a minority had the value, those nodes start only after the others have had the time to elect a
//! leader. A database without leaders is read before they start, unless its reads may be stale.
//!
//! [`Triage`] decides which failed states a run keeps. The test ends at 16 kept states of new failures. A run that only asks
//! whether there is a failure, or a certain failure, ends as soon as it has the answer.

mod effort;
mod failures;
mod waiting;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use recording::{Answer, Candidate, Choice, Crashed, End, Outcome, Timeline};
use tracing::debug;

use super::budget::Budget;
use super::description::{EarlierCopy, Source};
use super::tally::Tally;
use super::triage::Triage;
use super::trial::{Attempt, Bench, Halt};
use crate::run::copies::{Copies, Load, Patience};
use cluster::disks::recording::rules;
use console::counts::counted;
use records::node::NodeId;
use records::run::crash_states::{CrashState, CrashStatesFile, Moment, StartedState};
use verdict::checks::copies::FirstRun;
use verdict::failures::Symptom;

/// Most passed states that the file of a run lists.
const MOST_LISTED: usize = 500;

/// A node that has ended alone this many times although its copy worked needs its peers.
const MOST_FALSE_HINTS: usize = 2;

/// Kind of the power loss that ends the load of a copy.
const AFTER_LOAD: &str = "after a crash: the last reply of a load";

/// Kind of the power loss after a copy has shown a write that the first crash had interrupted.
const AFTER_READ: &str = "after a crash: the reply to a read of an unacknowledged write";

/// Most such power losses for each kind of first crash.
const MOST_AFTER_READS: usize = 2;

type Context = Option<Arc<EarlierCopy>>;

/// The work on the states of one run.
pub(super) struct Examination<'a> {
    bench: Bench<'a>,
    timeline: &'a Arc<Timeline>,
    choice: Choice<Context>,
    budget: Budget,
    began: Instant,
    spent: Spent,
    /// The longest time that a copy without a load has needed. `None` before the first one has passed.
    slowest: Option<Duration>,
    /// Hashes of the kinds of files, and the kinds of crashes, on which a copy has had a load.
    loaded_files: HashSet<u64>,
    loaded_kinds: HashSet<(Arc<str>, recording::Survivors)>,
    /// Number of the loads on each kind of partial write, by the kinds of the damaged files.
    loaded_tears: BTreeMap<(BTreeSet<String>, recording::Survivors), usize>,
    false_hints: usize,
    has_skipped: bool,
    /// One state for each set of symptoms that a longer wait must confirm. `None` once they have their turn.
    postponed: Option<BTreeMap<Vec<Symptom>, Postponed>>,
    /// Number of the states with such symptoms.
    late: usize,
    /// The state on which a command has used up its whole time limit. Each further state might take as long.
    hung: Option<CrashState>,
    /// Number of the power losses of the kind [`AFTER_READ`], by the kind of the first crash.
    after_reads: BTreeMap<Arc<str>, usize>,
    triage: Triage,
    /// The failed states whose files are kept.
    kept: Vec<CrashState>,
    tally: Tally,
}

struct Postponed {
    source: Source,
    crashed: Crashed,
    kind: String,
    load: Option<Load>,
}

#[derive(Default)]
struct Spent {
    loads: Duration,
    /// The part of `loads` that went to more than a few writes.
    long_loads: Duration,
    whole_copies: Duration,
    with_checks: Duration,
    /// Searches for causes, and waits for copies that may only be slow.
    beside_budget: Duration,
}

impl<'a> Examination<'a> {
    pub(super) fn new(
        copies: &'a Copies<'a>,
        first: &'a FirstRun<'a>,
        timeline: &'a Arc<Timeline>,
    ) -> Examination<'a> {
        let (plan, cluster) = (copies.first.plan, copies.first.cluster);
        let recording = cluster
            .recording()
            .expect("a timeline comes from a recording");
        let earlier = copies.options.earlier.is_some();
        let is_search = earlier && copies.options.sought.is_none();
        let budget = Budget::of(plan, is_search);

        Examination {
            bench: Bench::new(copies, first, timeline, recording.limits()),
            timeline,
            choice: Choice::new(
                timeline,
                None,
                rules(plan),
                plan.stimulus.seed,
                cluster.behaviour().tried_states(),
            ),
            triage: Triage::new(budget.cause),
            budget,
            began: Instant::now(),
            spent: Spent::default(),
            slowest: None,
            loaded_files: HashSet::new(),
            loaded_kinds: HashSet::new(),
            loaded_tears: BTreeMap::new(),
            false_hints: 0,
            has_skipped: false,
            postponed: Some(BTreeMap::new()),
            late: 0,
            hung: None,
            after_reads: BTreeMap::new(),
            kept: Vec::new(),
            tally: Tally::new(CrashStatesFile {
                format: records::Format,
                replies: recording.replies(),
                place: copies.place(),
                went_on_after_failures: true,
                ..CrashStatesFile::default()
            }),
        }
    }

    /// Returns the record, and the states whose files are kept. The error says why no state was tested.
    pub(super) async fn run(mut self) -> Result<(CrashStatesFile, Vec<CrashState>), String> {
        let points = counted(self.choice.coverage().points, "crash point");
        let seconds = self.budget.states.as_secs_f64();
        let progress = self.bench.copies.first.progress;
        progress.say(&format!(
            "testing crash states at {points}, for up to about {seconds:.0} s"
        ));

        let halt = match self.take_turns().await {
            Ok(()) => self.test_postponed().await.err(),
            Err(halt) => Some(halt),
        };
        let mut limits = self.limits();
        if let Some(Halt::Unwritable(error)) = &halt {
            limits.insert(0, format!("Ordeal could not write its own files: {error}"));
        }
        if matches!(halt, Some(Halt::Interrupted)) {
            limits.insert(0, "the run was interrupted".into());
        }
        if self.tally.file.tested == 0 && self.tally.file.copies.is_empty() {
            let reason = limits.into_iter().next();
            return Err(reason.unwrap_or("no node changed a file in its data directory".into()));
        }

        if let Some(reason) = self.why_nothing_is_proven() {
            return Err(reason.into());
        }

        self.tally.file.saved = self.bench.built;
        self.tally.file.examination_s = self.elapsed().as_secs_f64();
        let is_whole = !self.has_skipped && halt.is_none() && limits.is_empty();
        let file = self.tally.finish(&self.choice.coverage(), is_whole, limits);
        self.kept.extend(self.hung);
        Ok((file, self.kept))
    }

    /// Returns a clause if the results of the copies say nothing about crashes.
    fn why_nothing_is_proven(&self) -> Option<&'static str> {
        let plan = self.bench.copies.first.plan;
        let has_judge = plan.has_clients() || !self.tally.coverage.judged_by.is_empty();
        // In a swarm, other episodes may have other commands.
        (!has_judge && self.kept.is_empty() && !self.has_skipped && !plan.is_aimed())
            .then_some("no check could run on a copy: add an eventually_ command or a check that judges the data")
    }

    /// Returns what has kept states from being tested, each as a clause.
    fn limits(&self) -> Vec<String> {
        let cluster = self.bench.copies.first.cluster;
        let seconds = |time_ns: u64| format!("{:.1} s", time_ns as f64 / 1e9);
        let end = seconds(self.timeline.end_ns());
        let mut limits = Vec::new();

        if let Some((time_ns, reason)) = cluster.recording().and_then(|it| it.early_end()) {
            limits.push(format!(
                "no state is later than {}, when {reason}",
                seconds(time_ns)
            ));
        } else if let Some((reason, recording)) = self.timeline.early_end().zip(cluster.recording())
        {
            let most = recording.limits();
            limits.push(match reason {
                End::Limit => format!(
                    "the recording reached its limit of {} MB or {} at {end}",
                    most.bytes / 1_000_000,
                    counted(most.events, "event")
                ),
                End::Unwritable => format!(
                    "the recording ended at {end}, because the disk of the results was full"
                ),
                End::Untracked => format!(
                    "the recording ended at {end}, when files changed without a call of a node"
                ),
            });
        }

        let covered = self.choice.coverage();
        if covered.mapped_kills > 0 {
            limits.push(
                "while a file had dirty pages in a memory map, only power losses were tested"
                    .into(),
            );
        }
        if covered.kills_beside_commands > 0 {
            limits.push("while a command ran, only power losses were tested".into());
        }
        limits
    }

    /// Returns the time so far, without the searches for causes and the long waits.
    fn elapsed(&self) -> Duration {
        self.began
            .elapsed()
            .saturating_sub(self.spent.beside_budget)
    }

    async fn take_turns(&mut self) -> Result<(), Halt> {
        let first = self.bench.copies.first;
        loop {
            let has_new_failure = self.has_new_failure();
            // Nothing waits for the other kinds of a run that has failed.
            let is_extra = self.elapsed() > self.budget.states && self.tally.file.tested > 0;
            if is_extra && self.elapsed() > self.budget.new_kinds
                || has_new_failure && self.elapsed() > self.budget.states
            {
                return Ok(());
            }
            if self.triage.is_full() || self.hung.is_some() || self.has_its_answer(has_new_failure)
            {
                self.tally.file.went_on_after_failures = false;
                return Ok(());
            }
            if first.stop.by_user() {
                return Err(Halt::Interrupted);
            }

            // The crashes of copies have no end.
            if self.choice.is_complete()
                && self.elapsed() > self.budget.states / 2
                && !self.choice.has_new_series()
            {
                return Ok(());
            }
            let Some(candidate) = self.choice.next(is_extra) else {
                return Ok(());
            };
            if first.progress.is_bar_due() {
                let of_time = self.elapsed().div_duration_f64(self.budget.states);
                self.tally
                    .show(first.progress, &self.choice.coverage(), of_time);
            }
            let outcome = self.take_turn(&candidate).await?;
            self.choice.report(&candidate, outcome);
        }
    }

    /// Returns true if the examination may end early. A bug of the first start must not hide other bugs.
    fn has_new_failure(&self) -> bool {
        let mut new = self.triage.kept().filter(|kept| !kept.is_known);
        new.any(|kept| !kept.symptoms.iter().all(Symptom::is_of_first_start))
    }

    /// Returns true if the run only asks whether there is a failure, or a certain one.
    fn has_its_answer(&self, has_new_failure: bool) -> bool {
        let first = self.bench.copies.first;
        match &first.stop.sought {
            Some(sought) => {
                let mut symptoms = self.triage.kept().flat_map(|kept| &kept.symptoms);
                symptoms.any(|symptom| *symptom == sought.identity.symptom)
            }
            None => has_new_failure && first.stop.at_any_failure(first.plan),
        }
    }

    async fn take_turn(&mut self, candidate: &Candidate<Context>) -> Result<Outcome, Halt> {
        let source = Source {
            timeline: candidate.timeline.clone(),
            copy: candidate.context.clone(),
        };
        let crashed = &candidate.crashed;

        let mut is_suspect = false;
        if let Some(state) = self.state_for_one_node(&source, candidate) {
            let node = match &state.moment {
                Moment::Step { node, .. } if self.false_hints < MOST_FALSE_HINTS => {
                    NodeId::parse(node)
                }
                Moment::Step { .. } | Moment::Reply { .. } => None,
            };
            match node {
                Some(node) if self.bench.opens_alone(&source, crashed, node).await? => {
                    self.tally.file.opened += 1;
                    self.note_tested(&state);
                    return Ok(Outcome::Opened);
                }
                Some(_) => is_suspect = true,
                None if self.false_hints >= MOST_FALSE_HINTS => {}
                None => {
                    self.has_skipped = true;
                    return Ok(Outcome::Undecided);
                }
            }
        }

        let load = self.load_for(&source, candidate);
        let (outcome, copy) = self.test(&source, crashed, &candidate.kind, load).await?;
        self.false_hints += usize::from(is_suspect && outcome == Outcome::Passed);

        if let Some(copy) = copy.filter(|_| source.copy.is_none()) {
            self.choice.add(&copy.timeline, copy.copy.clone());
            self.test_power_losses(candidate, &copy, load.is_some())
                .await?;
        }
        Ok(outcome)
    }

    /// Tests the second crashes that cannot wait for their turn. The answers and the new writes of a copy may rest on changes
    /// that the killed process had not synced.
    async fn test_power_losses(
        &mut self,
        first: &Candidate<Context>,
        copy: &Source,
        has_load: bool,
    ) -> Result<(), Halt> {
        let tries = self.after_reads.entry(first.kind.clone()).or_default();
        if *tries < MOST_AFTER_READS
            && first.crashed.leaves_unsynced_changes()
            && let Some(earlier) = &copy.copy
            && let Some(crashed) = self.choice.power_loss_after_last(&copy.timeline, |reply| {
                earlier.promising_reads.contains(&reply.invocation)
            })
            && crashed.loses_anything()
        {
            *tries += 1;
            self.test(copy, &crashed, AFTER_READ, None).await?;
        }

        if has_load
            && let Some(crashed) = self
                .choice
                .power_loss_after_last(&copy.timeline, |reply| reply.answer == Answer::Write)
            && crashed.loses_anything()
        {
            self.test(copy, &crashed, AFTER_LOAD, None).await?;
        }
        Ok(())
    }

    /// Runs a whole copy on a state. Also returns the timeline of a copy that has passed.
    async fn test(
        &mut self,
        source: &Source,
        crashed: &Crashed,
        kind: &str,
        load: Option<Load>,
    ) -> Result<(Outcome, Option<Source>), Halt> {
        let mut began = Instant::now();
        let mut attempt = Attempt {
            source,
            crashed,
            kind,
            load,
            patience: self.short_patience(),
            runs_checks: self.has_time_for_checks(load),
            seed: self.bench.built,
        };
        let mut trial = self.bench.test(attempt).await?;

        // A copy has failed only after as much time as a real recovery gets. Its like need not prove that again.
        let is_repeat = self.triage.has_seen(&trial.judgement.symptoms());
        let is_doubtful =
            trial.judgement.doubt.is_some() || self.may_be_only_slow(&trial) && !is_repeat;
        let may_fail_run = !trial.has_nothing_at_stake
            || self.fails_first_start(&trial) && !self.signature(&trial).is_known;
        if is_doubtful && may_fail_run {
            if self.postpone(attempt, &trial) {
                return Ok((Outcome::Undecided, None));
            }
            trial = self.confirm(attempt).await?;
            attempt.patience = Patience::Full;
            began = Instant::now();
        }
        self.spent.whole_copies += began.elapsed();
        if trial.judged_by().next().is_some() {
            self.spent.with_checks += began.elapsed();
        }
        self.tally.coverage.judged_by.extend(trial.judged_by());
        if load.is_some() {
            self.spent.loads += began.elapsed();
            self.tally.coverage.loaded_copies += 1;
            let tasks = trial.result.run.iter().flat_map(|run| &run.tasks);
            self.tally.coverage.tasks.extend(tasks.cloned());
        }
        if load.is_some_and(|load| !load.is_short()) {
            self.spent.long_loads += began.elapsed();
        }

        if trial.judgement.has_failed() {
            self.note_tested(&trial.state);
            self.note_failure(attempt, trial).await?;
            return Ok((Outcome::Failed, None));
        }
        if trial.judgement.doubt.is_some() {
            self.has_skipped = true;
            if trial.judgement.has_hung_call && !trial.has_nothing_at_stake {
                let number = trial.state.number;
                self.bench.keep_logs(&mut trial, number)?;
                self.bench.keep_files(crashed, &trial.state)?;
                self.tally.coverage.judged_by.extend(trial.hung_calls());
                self.hung = Some(trial.state.clone());
            }
            if !trial.has_nothing_at_stake
                && (self.hung.is_some() || self.tally.file.copies.len() < MOST_LISTED)
            {
                self.tally.file.copies.push(StartedState {
                    state: trial.state,
                    result: trial.result,
                });
            }
            return Ok((Outcome::Undecided, None));
        }

        self.note_tested(&trial.state);
        if load.is_none() {
            self.slowest = self.slowest.max(Some(trial.took));
        }
        if self.tally.file.copies.len() < MOST_LISTED {
            let mut state = trial.state.clone();
            state.lost.clear();
            state.recorded = None;
            self.tally.file.copies.push(StartedState {
                state,
                result: crate::run::copies::passed(),
            });
        }
        Ok((Outcome::Passed, trial.into_source()))
    }

    fn note_tested(&mut self, state: &CrashState) {
        let kind = state
            .recorded
            .as_ref()
            .map_or("", |recorded| &recorded.kind);
        debug!("tested {state}, of the kind '{kind}'");
        let is_first = state.crashes().count() == 1;
        self.tally.count(kind, is_first.then_some(state.at_ns));
        self.bench.copies.first.cluster.behaviour().note(|seen| {
            *seen.kinds.states.entry(kind.into()).or_default() += 1;
        });
    }
}
