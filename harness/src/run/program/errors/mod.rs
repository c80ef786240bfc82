//! `ordeal crash --errors`: fails each kind of call of the program, its reads, and the reads of its check.
//!
//! After an error the program may exit as it likes, but the check must pass on its final files and on the crash states since
//! the error. A check with a failed read may refuse its files, but must pass on what it leaves once the error is gone.
//!
//! - The check must pass on up to 40 crash states after each error.
//! - If the error hits the second page of a write, or the disk fills up within a write, the program sees a short write.
//! - The first 64 reads of file data fail in turn, in the program and in the check.
//! - Each kind of call gets one error, and up to seven more while `--time` lasts.
//! - A full disk gets free space again after five times the program's usual time and 2 s. A program that waits, as before a retry,
//!   then has `--time` to end.

mod kinds;
mod rerun;

use std::collections::BTreeSet;
use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use recording::{Choice, Outcome, Survivors, Timeline};
use sandbox_types::disk::io_error::{AfterError, IoError};

use super::examination::Examination;
use super::failures::Failures;
use super::gaps::Gap;
use super::shell::End;
use super::worker::{FirstCrash, Job, Tested, Worker};
use cluster::disks::recording::rules;
use console::counts::counted;
use kinds::Aim;
use records::result::not_tested::NotTested;
use records::run::crash_states::TestedErrors;
use rerun::{Rerun, Target};

pub(super) use kinds::CallKinds;
pub(super) use rerun::failed_read;

/// Most crash states after one error.
const MOST_STATES: usize = 40;
/// Time after which an error gets no further state, if it has had [`FEWEST_STATES`].
const TIME_OF_STATES: Duration = Duration::from_millis(500);
const FEWEST_STATES: usize = 3;

/// Most states on which the reads of the check fail, and most reads that fail on one state or in the program.
const MOST_RECOVERIES: usize = 6;
const MOST_READS: u32 = 64;

/// Kind of the crash point at the end of a command.
const AFTER_ERROR: &str = "the end after an I/O error";

/// The tests with errors, and their counts so far.
pub(super) struct ErrorTests<'a> {
    examination: &'a Examination<'a>,
    failures: &'a mut Failures,
    began: Instant,
    /// The first error after which a command had to be killed. The run is unknown then, so later commands get no time to wait.
    hung_after: Option<AfterError>,
    pub(super) tested: TestedErrors,
}

impl<'a> ErrorTests<'a> {
    pub(super) fn new(
        examination: &'a Examination<'a>,
        failures: &'a mut Failures,
    ) -> ErrorTests<'a> {
        ErrorTests {
            examination,
            failures,
            began: Instant::now(),
            hung_after: None,
            tested: TestedErrors::default(),
        }
    }

    /// `worker` has the states of the first run. It is `None` if the check fails on the files that it leaves. Adds the
    /// reasons against a valid run to `gaps`.
    pub(super) fn run(
        &mut self,
        worker: Option<&mut Worker<'_>>,
        gaps: &mut Vec<Gap>,
        not_tested: &mut Vec<NotTested>,
    ) -> io::Result<()> {
        let test = self.examination.test;
        let rounds = self.examination.course.calls.rounds();
        let all = rounds[0].len();
        test.testbed.progress.say(&format!(
            "running the program again with {} of I/O errors",
            counted(all, "kind")
        ));

        let mut hit = BTreeSet::new();
        for (done, aim) in rounds[0].iter().enumerate() {
            if self.must_stop(!test.options.program.tests_every_kind) {
                let untested = all - done;
                gaps.extend(self.hung_after.take().map(Gap::HungAfterError));
                gaps.push(Gap::UntestedErrors { untested, all });
                return Ok(());
            }

            // Threads or timers may have moved the calls of this kind to an earlier place.
            let first = Aim {
                earlier_calls: 0,
                ..aim.clone()
            };
            if self.inject(Target::Step(aim))?
                || !hit.contains(&aim.kind) && self.inject(Target::Step(&first))?
            {
                hit.insert(&aim.kind);
            }
            self.tested.kinds = hit.len();
        }

        match worker {
            Some(worker) => self.fail_reads(worker)?,
            None => not_tested.push(NotTested::IoErrors {
                reason: "no read of the recovery failed, because the check fails on the files that it leaves".into(),
            }),
        }

        not_tested.extend(self.fail_reads_of_program()?);

        for aim in rounds[1..].iter().flatten() {
            if !self.must_stop(true) {
                hit.extend(self.inject(Target::Step(aim))?.then_some(&aim.kind));
            }
        }
        self.tested.kinds = hit.len();

        let kinds = BTreeSet::from_iter(rounds[0].iter().map(|aim| &aim.kind));
        if let Some(missed) = kinds.difference(&hit).next() {
            gaps.push(Gap::MissedErrors {
                kinds: kinds.len() - hit.len(),
                example: missed.to_string(),
            });
        }
        gaps.extend(self.hung_after.take().map(Gap::HungAfterError));
        Ok(())
    }

    /// Fails the reads of the program in turn. Returns a note if the program may have further reads.
    fn fail_reads_of_program(&mut self) -> io::Result<Option<NotTested>> {
        let mut failed = 0;
        while failed < MOST_READS && !self.must_stop(failed > 0) {
            if !self.inject(Target::Read(failed + 1))? {
                return Ok(None);
            }
            failed += 1;
        }

        let reads = counted(failed as usize, "read");
        let reason = format!("only {reads} of the program failed, and no later read did");
        Ok(Some(NotTested::IoErrors { reason }))
    }

    fn must_stop(&self, has_time_limit: bool) -> bool {
        let test = self.examination.test;
        let is_late = has_time_limit && self.began.elapsed() > test.testbed.plan.stimulus.time;
        is_late || test.is_interrupted() || self.failures.has_hung
    }

    /// Runs the program with one error, and tests its states. Returns false if the error has not come.
    fn inject(&mut self, target: Target<'_>) -> io::Result<bool> {
        let cluster = self.examination.test.testbed.cluster;
        let directory = cluster.recording_directory().join("error");

        let mut wait = Duration::ZERO;
        if self.hung_after.is_none() && !self.examination.course.is_out_of_time {
            wait = self.examination.test.testbed.plan.stimulus.time;
        }

        let rerun = rerun::run(self.examination, target, wait, &directory)?;
        let has_come = rerun.is_some();
        if let Some(rerun) = rerun {
            if rerun.is_killed {
                self.hung_after.get_or_insert(rerun.after_error.clone());
            }
            self.tested.runs += 1;
            self.test_states(&rerun, &directory.join("worker"))?;
        }

        stdx::files::remove(&directory)?;
        Ok(has_come)
    }

    fn test_states(&mut self, rerun: &Rerun, directory: &Path) -> io::Result<()> {
        let timeline = &rerun.timeline;
        let examination = Examination {
            timeline,
            acknowledgements: &self.examination.test.shell.acknowledgements(timeline)?,
            ..*self.examination
        };
        let worker = &mut Worker::new(&examination, directory)?;

        // If the final files are wrong, the crash states only repeat that failure.
        let end = final_state(timeline, None, rerun.after_error.clone());
        if self.test(worker, end)? != Outcome::Passed {
            return Ok(());
        }

        let began = Instant::now();
        let mut turns = self.turns(timeline);
        for tested in 0..MOST_STATES {
            let is_late = tested >= FEWEST_STATES && began.elapsed() > TIME_OF_STATES;
            let has_time = !is_late && !self.must_stop(false);
            let Some(candidate) = turns.next(false).filter(|_| has_time) else {
                break;
            };

            let mut job = Job::of(&candidate);
            job.after_error = Some(rerun.after_error.clone());
            turns.report(&candidate, self.test(worker, job)?);
        }
        Ok(())
    }

    fn turns(&self, timeline: &Arc<Timeline>) -> Choice<FirstCrash> {
        let plan = self.examination.test.testbed.plan;
        let seed = plan.stimulus.seed.wrapping_add(self.tested.runs as u64);
        Choice::new(timeline, None, rules(plan), seed, Default::default())
    }

    fn test(&mut self, worker: &mut Worker<'_>, job: Job) -> io::Result<Outcome> {
        let tested = worker.retest(&job)?;
        self.tested.states += 1;
        self.failures.take(worker, job, tested)
    }

    /// Fails the reads of the check in turn: on the final files, and after kills at different kinds of crash points.
    fn fail_reads(&mut self, worker: &mut Worker<'_>) -> io::Result<()> {
        let timeline = self.examination.timeline;
        let mut crashes = vec![Job::new(timeline, timeline.final_files())];

        let mut turns = self.turns(timeline);
        for _ in 0..MOST_STATES {
            let state = turns.next(false);
            let kill = state.filter(|state| state.survivors == Survivors::Everything);
            crashes.extend(kill.as_ref().map(Job::of));
        }

        for (number, first) in crashes.into_iter().take(MOST_RECOVERIES).enumerate() {
            if !self.must_stop(number > 0) {
                self.fail_reads_after(&Arc::new(first), worker)?;
            }
        }
        Ok(())
    }

    fn fail_reads_after(&mut self, first: &Arc<Job>, worker: &mut Worker<'_>) -> io::Result<()> {
        let examination = self.examination;
        let test = examination.test;
        let cancel = &|| test.is_interrupted();

        // A state that fails without an error says nothing about errors.
        if !matches!(worker.retest(first)?, Tested::Passed(_)) {
            return Ok(());
        }

        for number in 1..=MOST_READS {
            let mut limit = test.shell.limit;
            if self.hung_after.is_some() {
                limit = limit.min(rerun::patience(examination.course.check_time));
            }
            let failed = worker.fail_read(first, number, limit, cancel)?;
            let Some((end, changes)) = failed.filter(|(end, _)| *end != End::Cancelled) else {
                break;
            };
            self.tested.reads += 1;

            let after_error = AfterError {
                error: IoError::Read { number },
                ending: end.after_error(),
                is_final: true,
            };
            if matches!(end, End::Late(_)) {
                self.hung_after.get_or_insert(after_error.clone());
            }
            if let Some(changes) = changes {
                self.test(
                    worker,
                    final_state(&changes, Some(first.clone()), after_error),
                )?;
            }
            if self.must_stop(number > 1) {
                break;
            }
        }
        Ok(())
    }
}

/// Returns the files that a command has left after an error.
fn final_state(timeline: &Arc<Timeline>, first: FirstCrash, mut after_error: AfterError) -> Job {
    after_error.is_final = true;
    Job {
        first,
        kind: AFTER_ERROR.into(),
        after_error: Some(after_error),
        ..Job::new(timeline, timeline.final_files())
    }
}
