//! Tests one crash state: builds its files, runs a copy on them, and judges that copy.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use checker::Kind;
use recording::{Crashed, Limits, Timeline, Workspace};

use tracing::debug;

use super::description::{EarlierCopy, Source};
use super::{SAMPLE, late_nodes};
use crate::run::calls::in_copy::Judges;
use crate::run::copies::{Copies, Load, Order, Patience};
use crate::run::final_reads::may_be_stale;
use cluster::copies::Files;
use records::node::NodeId;
use records::run::calls;
use records::run::copies::{self, CopyResult, CopyRun, Cut};
use records::run::crash_states::CrashState;
use stdx::files;
use verdict::checks::copies::{FirstRun, Judgement, events_before};

/// A copy with a load reads this many times as many keys. An old key may be the only one that a crash has damaged.
const LARGER_SAMPLE: usize = 10;

/// The place where one copy after another runs.
pub(super) struct Bench<'a> {
    pub(super) copies: &'a Copies<'a>,
    pub(super) first: &'a FirstRun<'a>,
    pub(super) judges: Judges,
    workspace: Workspace,
    roots: Vec<PathBuf>,
    limits: Limits,
    /// Number of the states that were built.
    pub(super) built: usize,
}

/// One state to test.
#[derive(Clone, Copy)]
pub(super) struct Attempt<'a> {
    pub(super) source: &'a Source,
    pub(super) crashed: &'a Crashed,
    pub(super) kind: &'a str,
    pub(super) load: Option<Load>,
    pub(super) patience: Patience,
    pub(super) runs_checks: bool,
    /// Chooses the older keys that its copy reads.
    pub(super) seed: usize,
}

/// A state with the result of its copy.
pub(super) struct Trial {
    pub(super) state: CrashState,
    pub(super) result: CopyResult,
    pub(super) judgement: Judgement,
    /// The recording of the copy.
    timeline: Option<Timeline>,
    /// See [`EarlierCopy::promising_reads`].
    promising_reads: Vec<u64>,
    /// True if the crash concerns the first start, and comes before any acknowledgement.
    pub(super) has_nothing_at_stake: bool,
    /// Time from the start of the copy to its end.
    pub(super) took: Duration,
}

/// Why no further state can be tested.
pub(super) enum Halt {
    Interrupted,
    /// Ordeal's own files cannot be written, as on a full disk.
    Unwritable(io::Error),
}

impl From<io::Error> for Halt {
    fn from(error: io::Error) -> Halt {
        Halt::Unwritable(error)
    }
}

impl Trial {
    /// Returns true if the copy has failed only because it did not do something in time.
    pub(super) fn has_missed_deadline(&self) -> bool {
        let ending = self.result.run.as_ref().map(|run| &run.ending);
        let is_late =
            ending.is_some_and(|it| it.not_recovered.is_some() && it.node_failures.is_empty());
        self.judgement.has_failed() && is_late
    }

    /// Returns the names of the user's commands and checks that have decided on the copy.
    pub(super) fn judged_by(&self) -> impl Iterator<Item = String> {
        self.calls_with(&[Kind::Ok, Kind::Fail])
            .chain(self.result.checks.keys().cloned())
    }

    /// Returns the names of the user's commands that have not ended in time.
    pub(super) fn hung_calls(&self) -> impl Iterator<Item = String> {
        self.calls_with(&[Kind::Info])
    }

    /// Returns the names of the user's commands that have ended with one of the outcomes.
    fn calls_with(&self, outcomes: &'static [Kind]) -> impl Iterator<Item = String> {
        let events = self.result.run.iter().flat_map(|run| &run.events);
        events
            .filter(move |event| calls::is_call(&event.f) && outcomes.contains(&event.kind))
            .map(|call| call.f.to_string())
    }

    /// Returns the copy's own timeline. `None` unless it was recorded completely.
    pub(super) fn into_source(self) -> Option<Source> {
        let run = self.result.run?;
        let timeline = self
            .timeline
            .filter(|timeline| timeline.early_end().is_none())?;
        Some(Source {
            timeline: Arc::new(timeline),
            copy: Some(Arc::new(EarlierCopy {
                state: self.state,
                cut: run.cut?,
                events: run.events,
                promising_reads: self.promising_reads,
                has_nothing_at_stake: self.has_nothing_at_stake,
            })),
        })
    }
}

impl<'a> Bench<'a> {
    pub(super) fn new(
        copies: &'a Copies<'a>,
        first: &'a FirstRun<'a>,
        timeline: &Timeline,
        limits: Limits,
    ) -> Bench<'a> {
        let roots = copies.copier.roots();
        Bench {
            copies,
            first,
            judges: Judges::of(copies.first.directory, first.run()),
            workspace: Workspace::new(timeline, roots.clone()),
            roots,
            limits,
            built: 0,
        }
    }

    /// Returns the directory with the logs of the last copy, relative to the run's.
    fn logs() -> String {
        format!("{}/logs", copies::DIRECTORY)
    }

    /// Takes the directory of the logs out of a text, for a copy whose logs are not kept.
    pub(super) fn without_logs(text: &str) -> String {
        text.replace(&format!("{}/", Bench::logs()), "")
    }

    fn build(&mut self, crashed: &Crashed) -> io::Result<()> {
        fs::create_dir_all(self.copies.copier.directory().join("nodes"))?;
        self.workspace.build(crashed)
    }

    /// Returns true if the crash concerns the first start, and comes before any acknowledgement.
    pub(super) fn has_nothing_at_stake(source: &Source, crashed: &Crashed) -> bool {
        let is_of_first_start = match &source.copy {
            Some(copy) => copy.has_nothing_at_stake,
            None => crashed.concerns_first_start(),
        };
        is_of_first_start && !source.timeline.cut(crashed.state()).has_acknowledged_write
    }

    /// Runs a whole copy.
    pub(super) async fn test(&mut self, attempt: Attempt<'_>) -> Result<Trial, Halt> {
        let Attempt {
            source, crashed, ..
        } = attempt;
        let first = self.first;
        let asked = Instant::now();
        self.built += 1;
        let state = source.describe(first.run(), crashed, self.built as u32, attempt.kind);

        let cut = source.timeline.cut(crashed.state());
        let cut = Cut {
            invoked_before: cut.invoked_before,
            open: cut.open,
        };
        let start = match &source.copy {
            None => CopyRun {
                cut: Some(cut),
                ..CopyRun::default()
            },
            Some(earlier) => CopyRun {
                cut: Some(earlier.cut.clone()),
                earlier_events: events_before(&earlier.events, &cut, &earlier.promising_reads),
                ..CopyRun::default()
            },
        };
        let past = first.before_state(&state, &start);
        self.build(crashed)?;
        let order = Order {
            first: first.run(),
            past: &past,
            judges: attempt.runs_checks.then_some(&self.judges),
            sample: if attempt.load.is_some() {
                SAMPLE * LARGER_SAMPLE
            } else {
                SAMPLE
            },
            seed: attempt.seed,
            late_nodes: &late_nodes(&state),
            load: attempt.load,
            patience: attempt.patience,
            repeats_first_start: state.has_nothing_at_stake(),
            measures_coverage: attempt.load.is_some(),
            runs_checks: attempt.runs_checks,
        };

        let began = Instant::now();
        let recorder =
            self.workspace
                .record(crashed, self.copies.first.cluster.began(), self.limits);
        let result = self.copies.run(&order, Files::Recorded(&recorder)).await;
        let took = began.elapsed();
        let timeline = self.workspace.finish(&recorder, &source.timeline, crashed);

        let logs = self.copies.first.directory.join(Bench::logs());
        files::remove(&logs)?;
        self.copies.copier.clear(Some(&logs), &self.roots)?;
        let mut result = result.ok_or(Halt::Interrupted)?;
        result.move_logs("nodes", &Bench::logs());
        if let Some(run) = &mut result.run {
            run.cut = start.cut;
            run.earlier_events = start.earlier_events;
        }
        if timeline.as_ref().and_then(Timeline::early_end) == Some(recording::End::Unwritable) {
            return Err(Halt::Unwritable(io::ErrorKind::StorageFull.into()));
        }

        let no_run = CopyRun::default();
        let run = result.run.as_deref().unwrap_or(&no_run);
        let judgement = first.judge(&past, Some(&state), &result, run);

        let plan = self.copies.first.plan;
        let mut promising_reads = Vec::new();
        if plan.keeps_writes_through_crash() && !may_be_stale(plan) {
            promising_reads = past.reads_of_unknown_writes(&run.events);
        }
        debug!(
            "a state took {:.1?} to build, {took:.1?} to run, and {:.1?} to judge",
            began - asked,
            began.elapsed() - took
        );
        Ok(Trial {
            state,
            result,
            judgement,
            timeline,
            promising_reads,
            has_nothing_at_stake: Bench::has_nothing_at_stake(source, crashed),
            took,
        })
    }

    /// Starts one node of a cluster without the others. Returns false if it ends.
    pub(super) async fn opens_alone(
        &mut self,
        source: &Source,
        crashed: &Crashed,
        node: NodeId,
    ) -> Result<bool, Halt> {
        let copies = self.copies;
        self.built += 1;
        self.build(crashed)?;

        let recorder = self
            .workspace
            .record(crashed, copies.first.cluster.began(), self.limits);
        let opens = match copies.copier.create(Files::Recorded(&recorder), false) {
            Ok(copy) => {
                copy.opens_alone(node, copies.first.plan.limits().start())
                    .await
            }
            Err(_) => false,
        };
        self.workspace.finish(&recorder, &source.timeline, crashed);
        copies.copier.clear(None, &self.roots)?;
        Ok(opens)
    }

    /// Moves the logs of the last copy into the directory of a state.
    pub(super) fn keep_logs(&self, trial: &mut Trial, number: u32) -> io::Result<()> {
        let run = self.copies.first.directory;
        trial.state.number = number;
        let target = run.join(trial.state.files());
        files::remove(&target)?;
        fs::create_dir_all(run.join(Bench::logs()))?;
        fs::rename(run.join(Bench::logs()), target)?;
        trial.result.move_logs(&Bench::logs(), &trial.state.files());
        Ok(())
    }

    /// Adds the files that a crash has left to the directory of its state.
    pub(super) fn keep_files(&mut self, crashed: &Crashed, state: &CrashState) -> io::Result<()> {
        self.build(crashed)?;
        let directory = self.copies.first.directory.join(state.files());
        for (disk, root) in self.roots.iter().enumerate() {
            self.workspace
                .export(disk, &directory.join(root.file_name().unwrap_or_default()))?;
        }
        Ok(())
    }
}

impl Drop for Bench<'_> {
    fn drop(&mut self) {
        // Ignore an error: it only leaves files behind.
        let _ = files::remove(&self.copies.first.directory.join(Bench::logs()));
    }
}
