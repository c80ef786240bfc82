//! Takes the crash states of a run in turn, decides how much each copy does, and keeps the states that fail in a new way.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use recording::{Candidate, Choice, Crashed, End, Outcome, Timeline, find_cause};
use tracing::debug;

use super::budget::Budget;
use super::description::{EarlierCopy, Source};
use super::trial::{self, Attempt, Bench, Halt, Trial};
use crate::run::copies::{Copies, Load, Patience};
use cluster::disks::recording::rules;
use console::counts::counted;
use records::node::NodeId;
use records::run::crash_states::{
    self, Coverage, Crash, CrashState, CrashStatesFile, Moment, StartedState,
};
use verdict::checks::copies::FirstRun;
use verdict::failures::{Class, Symptom};

/// Most failed states that a run keeps, and most passed states that its file lists.
const MOST_FAILED: usize = 16;
const MOST_LISTED: usize = 500;

/// Most searches for the cause of one signature. A search may end at a state that is kept already, and hide another bug.
const MOST_SEARCHES: u32 = 3;

/// A node that has ended alone this many times although its copy worked needs its peers.
const MOST_FALSE_HINTS: usize = 2;

/// Share of the time for copies with a load, and for whole copies of a cluster where one node would give a hint.
const SHARE_OF_LOADS: f64 = 0.25;
const SHARE_OF_WHOLE_COPIES: f64 = 0.6;

/// Share of the time for copies that get the user's checks, if clients can judge the others.
const SHARE_WITH_CHECKS: f64 = 0.35;

/// One copy in this many gets a load even if nothing is special about its state.
const LOAD_EVERY: usize = 16;

/// A copy first gets this multiple of the longest time that a copy has needed, and some more.
const PATIENCE: u32 = 3;
const MORE_PATIENCE: Duration = Duration::from_millis(700);

/// A longer wait for one copy is announced, and comes last if possible.
const LONG_WAIT: Duration = Duration::from_secs(10);

/// Kind of the power loss that ends the load of a copy.
const AFTER_LOAD: &str = "after a crash: the last reply of a load";

type Context = Option<Arc<EarlierCopy>>;

/// All that makes a failed state worth a report of its own.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Signature {
    symptoms: Vec<Symptom>,
    crash: Crash,
    is_known: bool,
}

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
    false_hints: usize,
    has_skipped: bool,
    /// One state for each set of symptoms that a longer wait must confirm. `None` once they have their turn.
    postponed: Option<BTreeMap<Vec<Symptom>, Postponed>>,
    /// Number of the states with such symptoms.
    late: usize,
    /// True if a command has used up its whole time limit. Each further state might take as long.
    has_hung: bool,
    searches: BTreeMap<Signature, u32>,
    kept: Vec<(Signature, CrashState)>,
    file: CrashStatesFile,
    coverage: Coverage,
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
            budget: Budget::of(plan, is_search),
            began: Instant::now(),
            spent: Spent::default(),
            slowest: None,
            loaded_files: HashSet::new(),
            loaded_kinds: HashSet::new(),
            false_hints: 0,
            has_skipped: false,
            postponed: Some(BTreeMap::new()),
            late: 0,
            has_hung: false,
            searches: BTreeMap::new(),
            kept: Vec::new(),
            file: CrashStatesFile {
                format: crash_states::FORMAT,
                replies: recording.replies(),
                place: copies.place(),
                went_on_after_failures: true,
                ..CrashStatesFile::default()
            },
            coverage: Coverage {
                tested_ns: [u64::MAX, 0],
                ..Coverage::default()
            },
        }
    }

    /// Returns the record and the failed states. The error says why no state was tested.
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
        if self.file.tested == 0 && self.file.copies.is_empty() {
            return Err(match (halt, limits.into_iter().next()) {
                (Some(Halt::Interrupted), _) => "the run was interrupted".into(),
                (_, Some(limit)) => limit,
                (_, None) => "no node changed a file in its data directory".into(),
            });
        }

        if let Some(reason) = self.why_nothing_is_proven() {
            return Err(reason.into());
        }

        let covered = self.choice.coverage();
        self.file.saved = self.bench.built;
        self.file.examination_s = self.elapsed().as_secs_f64();
        self.file.coverage = Some(Coverage {
            tested_kinds: covered.tested_kinds.len(),
            untested_kinds: covered
                .untested_kinds
                .iter()
                .map(ToString::to_string)
                .collect(),
            points: covered.points,
            tested_points: covered.tested_points,
            is_complete: covered.is_complete
                && !self.has_skipped
                && halt.is_none()
                && limits.is_empty(),
            limits,
            ..self.coverage
        });
        Ok((
            self.file,
            self.kept.into_iter().map(|(_, state)| state).collect(),
        ))
    }

    /// Returns a clause if the results of the copies say nothing about crashes.
    fn why_nothing_is_proven(&self) -> Option<&'static str> {
        let plan = self.bench.copies.first.plan;
        if plan.runs_one_program() && !self.timeline.has_changes() && self.kept.is_empty() {
            return Some(
                "the program changed no file in its working directory: give it relative paths for its data",
            );
        }
        if self.bench.judges.has_failed_after_kill && self.file.tested == self.coverage.failed {
            return Some(
                "the check has passed on no files at all: correct the check, or let the program end within --time",
            );
        }

        let has_judge = plan.has_clients() || !self.coverage.judged_by.is_empty();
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
            let has_new_failure = self.kept.iter().any(|(signature, _)| !signature.is_known);
            // Nothing waits for the other kinds of a run that has failed.
            let is_extra = self.elapsed() > self.budget.states && self.file.tested > 0;
            if is_extra && self.elapsed() > self.budget.new_kinds
                || has_new_failure && self.elapsed() > self.budget.after_failure
            {
                return Ok(());
            }
            if self.kept.len() >= MOST_FAILED
                || self.has_hung
                || self.has_its_answer(has_new_failure)
            {
                self.file.went_on_after_failures = false;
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
            self.show_progress();
            let outcome = self.take_turn(&candidate).await?;
            self.choice.report(&candidate, outcome);
        }
    }

    fn show_progress(&self) {
        let progress = self.bench.copies.first.progress;
        if !progress.is_bar_due() {
            return;
        }

        // The examination ends with its states or with its time, whichever comes first.
        let covered = self.choice.coverage();
        let of_time = self.elapsed().div_duration_f64(self.budget.states);
        let text = format!(
            "tested {} at {} of {}; {} failed",
            counted(self.file.tested, "crash state"),
            covered.tested_points,
            counted(covered.points, "crash point"),
            self.coverage.failed
        );
        progress.bar(of_time.max(covered.share_of_turns), &text);
    }

    /// Returns true if the run only asks whether there is a failure, or a certain one.
    fn has_its_answer(&self, has_new_failure: bool) -> bool {
        let first = self.bench.copies.first;
        match &first.stop.sought {
            Some(sought) => {
                let mut symptoms = self
                    .kept
                    .iter()
                    .flat_map(|(signature, _)| &signature.symptoms);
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
                    self.file.opened += 1;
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
            // The new writes may rest on changes that the killed process had not synced.
            if load.is_some()
                && let Some(crashed) = self.choice.power_loss_after_last_write(&copy.timeline)
                && crashed.loses_anything()
            {
                self.test(&copy, &crashed, AFTER_LOAD, None).await?;
            }
        }
        Ok(outcome)
    }

    /// Describes a state of a cluster if whole copies, which take seconds, have had their share of the time.
    fn state_for_one_node(
        &self,
        source: &Source,
        candidate: &Candidate<Context>,
    ) -> Option<CrashState> {
        if self.bench.copies.first.cluster.size() == 1 {
            return None;
        }
        let state = source.describe(
            self.bench.first.run(),
            &candidate.crashed,
            0,
            &candidate.kind,
        );

        // A copy for each new kind of reply is the quickest way to a missing sync.
        let is_urgent = candidate.is_new && source.copy.is_none() && candidate.is_suspicious;
        let share = self
            .elapsed()
            .min(self.budget.states)
            .mul_f64(SHARE_OF_WHOLE_COPIES);
        (!is_urgent && self.spent.whole_copies > share).then_some(state)
    }

    /// Gives a load to the copies whose recovery may leave something behind that only later writes meet.
    fn load_for(&mut self, source: &Source, candidate: &Candidate<Context>) -> Option<Load> {
        let crashed = &candidate.crashed;
        let has_time = self.spent.loads
            <= self
                .elapsed()
                .max(self.budget.states / 3)
                .mul_f64(SHARE_OF_LOADS);
        let has_clients = self.bench.copies.first.plan.has_clients();
        if source.copy.is_some()
            || !has_time
            || !has_clients
            || Bench::has_nothing_at_stake(source, crashed)
        {
            return None;
        }

        // The leftovers of a rare step, such as a checkpoint, may only disturb its next time.
        if self.loaded_files.insert(crashed.kinds_of_files()) {
            return Some(Load {
                within: self.budget.load,
                ..Load::of(self.writes_until_rare_steps())
            });
        }
        let is_special =
            candidate.survivors.is_partial_write() || crashed.leaves_unsynced_changes();
        let is_first = is_special
            && self
                .loaded_kinds
                .insert((candidate.kind.clone(), candidate.survivors));
        (is_first || self.file.tested.is_multiple_of(LOAD_EVERY)).then_some(Load::SHORT)
    }

    /// Returns the number of writes within which the run has taken each kind of step.
    fn writes_until_rare_steps(&self) -> usize {
        let history = &self.bench.first.run().history;
        let operations = history.operations().iter();
        let writes = operations
            .filter(|it| it.outcome == checker::Outcome::Ok && history.verb(it) != "read")
            .count();
        // The step may have come just before the crash, and a recovery may begin its count anew.
        self.choice
            .fewest_points()
            .map_or(0, |points| 3 * writes / (2 * points))
    }

    /// Returns true if a copy gets the user's checks. A check may take many times as long as the rest of a copy.
    fn has_time_for_checks(&self, load: Option<Load>) -> bool {
        let plan = self.bench.copies.first.plan;
        load.is_some()
            || !plan.has_clients()
            || self.spent.with_checks <= self.elapsed().mul_f64(SHARE_WITH_CHECKS)
    }

    fn short_patience(&self) -> Patience {
        let first = self.bench.copies.first;
        let first_start = Duration::from_secs_f64(first.cluster.seen().start_s);
        let limit = self.slowest.unwrap_or(first_start) * PATIENCE + MORE_PATIENCE;
        Patience::Short(limit + first.plan.limits().failover())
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
        let is_repeat = |trial: &Trial| {
            self.searches
                .keys()
                .any(|seen| seen.symptoms == trial.judgement.symptoms())
        };
        let is_doubtful =
            trial.judgement.doubt.is_some() || self.may_be_only_slow(&trial) && !is_repeat(&trial);
        if is_doubtful && !trial.has_nothing_at_stake {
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
        self.coverage.judged_by.extend(trial.judged_by());
        if load.is_some() {
            self.spent.loads += began.elapsed();
            self.coverage.loaded_copies += 1;
        }

        if trial.judgement.has_failed() {
            self.note_tested(&trial.state);
            self.note_failure(attempt, trial).await?;
            return Ok((Outcome::Failed, None));
        }
        if trial.judgement.doubt.is_some() {
            self.has_skipped = true;
            self.has_hung |= trial.judgement.has_hung_call && !trial.has_nothing_at_stake;
            if !trial.has_nothing_at_stake
                && (self.has_hung || self.file.copies.len() < MOST_LISTED)
            {
                self.file.copies.push(StartedState {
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
        if self.file.copies.len() < MOST_LISTED {
            let mut state = trial.state.clone();
            state.lost.clear();
            state.recorded = None;
            self.file.copies.push(StartedState {
                state,
                result: trial::passed(),
            });
        }
        Ok((Outcome::Passed, trial.into_source()))
    }

    /// Returns true if the long wait for a copy can come after the other states, which may decide the run sooner.
    fn postpone(&mut self, attempt: Attempt<'_>, trial: &Trial) -> bool {
        let limit = self.bench.copies.first.cluster.profile().recovers_within;
        // If most copies are late, then the short time is too short for this database.
        let is_exception = self.slowest.is_some() && self.late < self.file.tested / 2;
        let postponed = self
            .postponed
            .as_mut()
            .filter(|_| limit > LONG_WAIT && is_exception);
        let Some(postponed) = postponed.filter(|_| trial.judgement.has_failed()) else {
            return false;
        };

        self.late += 1;
        self.has_skipped = true;
        postponed
            .entry(trial.judgement.symptoms())
            .or_insert_with(|| Postponed {
                source: attempt.source.clone(),
                crashed: attempt.crashed.clone(),
                kind: attempt.kind.into(),
                load: attempt.load,
            });
        true
    }

    /// Tests the postponed states, unless the run has failed anyway.
    async fn test_postponed(&mut self) -> Result<(), Halt> {
        for state in self.postponed.take().unwrap_or_default().into_values() {
            if self.kept.iter().all(|(signature, _)| signature.is_known) {
                self.test(&state.source, &state.crashed, &state.kind, state.load)
                    .await?;
            }
        }
        Ok(())
    }

    /// Tests a state again with the whole time of a recovery, which the other states do not pay for.
    async fn confirm(&mut self, attempt: Attempt<'_>) -> Result<Trial, Halt> {
        let first = self.bench.copies.first;
        let limit = first.cluster.profile().recovers_within;
        if limit > LONG_WAIT {
            first.progress.say(&format!(
                "a copy may only be slow, so it starts again and gets up to {} s (cluster.recovers_within)",
                limit.as_secs()
            ));
        }

        let trial = self
            .bench
            .test(Attempt {
                patience: Patience::Full,
                ..attempt
            })
            .await?;
        self.spent.beside_budget += trial.took;
        Ok(trial)
    }

    /// Returns true if more time might have let a failed copy pass. Where reads may be stale, a missing write may be late.
    fn may_be_only_slow(&self, trial: &Trial) -> bool {
        let may_be_late = crate::run::final_reads::may_be_stale(self.bench.copies.first.plan);
        trial.has_missed_deadline() || may_be_late && trial.judgement.has_failed()
    }

    fn note_tested(&mut self, state: &CrashState) {
        let kind = state
            .recorded
            .as_ref()
            .map_or("", |recorded| &recorded.kind);
        debug!("tested {state}, of the kind '{kind}'");
        self.file.tested += 1;
        self.file.kinds.insert(kind.into());
        self.coverage.second_crashes += state.crashes().count() - 1;

        let [from_ns, to_ns] = self.coverage.tested_ns;
        self.coverage.tested_ns = [from_ns.min(state.at_ns), to_ns.max(state.at_ns)];
        self.bench.copies.first.cluster.behaviour().note(|seen| {
            *seen.kinds.states.entry(kind.into()).or_default() += 1;
        });
    }

    fn signature(&self, trial: &Trial) -> Signature {
        let known = &self.bench.copies.options.known;
        let is_known = !known.entries.is_empty()
            && known.excuses(&self.bench.first.events_of(&trial.state, &trial.judgement));
        Signature {
            symptoms: trial.judgement.symptoms(),
            crash: trial.state.crash,
            is_known,
        }
    }

    fn is_kept(&self, signature: &Signature) -> bool {
        let is_alike = |kept: &Signature| {
            kept.crash == signature.crash && (signature.is_known || !kept.is_known)
        };
        let kept = self
            .kept
            .iter()
            .map(|(kept, _)| kept)
            .filter(|kept| is_alike(kept));
        let symptoms = Vec::from_iter(kept.flat_map(|kept| &kept.symptoms));
        signature
            .symptoms
            .iter()
            .all(|symptom| symptoms.contains(&symptom))
    }

    /// Finds the cause of a failure that no kept state has, and keeps the simplest state that shows it.
    async fn note_failure(&mut self, attempt: Attempt<'_>, mut trial: Trial) -> Result<(), Halt> {
        if trial.has_nothing_at_stake {
            let words = trial.judgement.words().unwrap_or_default();
            self.file.first_start.get_or_insert(format!(
                "after {}, {}",
                trial.state,
                Bench::without_logs(&words)
            ));
            return Ok(());
        }

        self.coverage.failed += 1;
        let signature = self.signature(&trial);
        let is_kept = self.is_kept(&signature);
        let searches = self.searches.entry(signature.clone()).or_default();
        if is_kept || *searches >= MOST_SEARCHES {
            return Ok(());
        }
        *searches += 1;
        let number = trial.state.number;
        self.bench.keep_logs(&mut trial, number)?;

        let began = Instant::now();
        let (crashed, cause) = if signature.is_known && self.bench.copies.first.plan.is_aimed() {
            (attempt.crashed.clone(), None)
        } else {
            let (crashed, cause) = self.search_cause(attempt, &mut trial).await;
            (crashed, Some(cause))
        };
        self.spent.beside_budget += began.elapsed();

        let run = self.bench.first.run();
        let mut state = attempt.source.describe(run, &crashed, number, attempt.kind);
        attempt.source.explain(run, &crashed, &mut state, cause);
        state.late_nodes = trial.state.late_nodes;
        trial.state = state.clone();
        let signature = self.signature(&trial);
        if !self.is_kept(&signature) {
            self.bench.keep_files(&crashed, &state)?;
            self.kept.push((signature, state.clone()));
            self.file.copies.push(StartedState {
                state,
                result: trial.result,
            });
        }
        Ok(())
    }

    /// Returns the gravest symptom of a failed copy, if possible one that is neither known nor kept.
    fn newest_symptom(&self, failed: &Trial) -> Option<Symptom> {
        let known = &self.bench.copies.options.known;
        let failures = self.bench.first.events_of(&failed.state, &failed.judgement);
        let is_kept = |symptom| {
            self.kept
                .iter()
                .any(|(kept, _)| kept.symptoms.contains(symptom))
        };
        let newest = failures
            .iter()
            .min_by_key(|failure| (known.entry(failure).is_some(), is_kept(&failure.symptom)));
        Some(newest?.symptom.clone())
    }

    /// Returns the simplest state that fails like `failed`, which then has the result of that state.
    async fn search_cause(
        &mut self,
        attempt: Attempt<'_>,
        failed: &mut Trial,
    ) -> (Crashed, sandbox_types::disk::crash::CrashCause) {
        let first = self.bench.copies.first;
        first.progress.say(&format!(
            "a copy has failed after {}; searching for the cause",
            failed.state
        ));
        let deadline = Instant::now() + self.budget.cause;
        let patience = self.short_patience();
        let symptom = self.newest_symptom(failed);
        let number = failed.state.number;
        let run = self.bench.first.run();
        let source = attempt.source;

        // A load only costs time if the first reads have failed already.
        let mut events = failed.result.run.iter().flat_map(|run| &run.events);
        let load = attempt.load.filter(|_| events.any(|event| !event.is_final));

        let runs_checks = symptom.as_ref().is_some_and(|it| {
            matches!(it.class, Class::Assertion | Class::Command | Class::Logged)
        });

        let fails = async |crashed: &Crashed| {
            if Instant::now() > deadline {
                return None;
            }
            let mut trial = self
                .bench
                .test(Attempt {
                    crashed,
                    patience,
                    load,
                    runs_checks,
                    ..attempt
                })
                .await
                .ok()?;
            let has_failed = !trial.has_nothing_at_stake
                && symptom
                    .as_ref()
                    .is_some_and(|symptom| trial.judgement.symptoms().contains(symptom));
            if has_failed {
                self.bench.keep_logs(&mut trial, number).ok()?;
                *failed = trial;
            }
            Some(has_failed)
        };
        let operations = |index| source.operation(run, index);
        find_cause(
            &source.timeline,
            attempt.crashed.state(),
            &operations,
            fails,
        )
        .await
    }
}
