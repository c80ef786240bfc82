//! Lets the workers test crash states for as long as the time allows, and counts their results.

use std::io;
use std::num::NonZero;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard};
use std::thread;
use std::time::{Duration, Instant};

use recording::{Acknowledgements, Candidate, Choice, Outcome, Printing, Timeline, Turn, Wanted};

use super::Test;
use super::controls::Allowed;
use super::dump::Dumps;
use super::errors::ErrorTests;
use super::failures::Failures;
use super::first_run::{Course, QUIET};
use super::gaps::Gap;
use super::worker::{FirstCrash, Job, Tested, Worker};
use crate::run::copies::crash_states::tally::Tally;
use cluster::disks::recording::rules;
use console::counts::counted;
use console::program::quoted_path;
use records::result::not_tested::NotTested;
use records::run::calls;
use records::run::crash_states::CrashStatesFile;
use stdx::sync::lock;
use verdict::checks::copies::FirstRun;

/// Least time in which any state may begin.
const LEAST_TIME: Duration = Duration::from_secs(6);

/// Second crashes get as many states as the first crashes, but at least this many.
const FEWEST_SECOND_CRASHES: usize = 200;

/// All that stays the same while the states are tested.
pub(super) struct Examination<'a> {
    pub(super) test: &'a Test<'a>,
    pub(super) first: &'a FirstRun<'a>,
    pub(super) timeline: &'a Arc<Timeline>,
    pub(super) course: &'a Course,
    pub(super) dumps: Option<&'a Dumps>,
    pub(super) acknowledgements: &'a Acknowledgements,
    /// Each check on a state holds it for reading. The work on a new failure holds it for writing, so no check disturbs that work.
    pub(super) clock: &'a RwLock<Clock>,
}

/// The time of the states.
pub(super) struct Clock {
    /// It moves on by the time for the repeats and the causes of failures, which does not count.
    pub(super) began: Instant,
    /// Time in which any state may begin. Afterwards, only the first state of a kind and a sort of loss does.
    sample: Duration,
    /// Time at which all checks are killed. `None` if the test goes on until each kind is tested.
    limit: Option<Duration>,
}

impl Clock {
    pub(super) fn start(test: &Test<'_>) -> Clock {
        let sample = test.testbed.plan.stimulus.time.max(LEAST_TIME);
        Clock {
            began: Instant::now(),
            sample,
            limit: (!test.options.program.tests_every_kind).then_some(2 * sample),
        }
    }

    fn is_over(&self) -> bool {
        self.limit.is_some_and(|limit| self.began.elapsed() > limit)
    }
}

/// The choice of the states and their results. One worker at a time uses it.
struct Turns<'a> {
    examination: &'a Examination<'a>,
    choice: Choice<FirstCrash>,
    has_second_crashes: bool,
    has_cancelled_check: bool,
    error: Option<io::Error>,
    failures: Failures,
    tally: Tally,
}

impl Examination<'_> {
    /// Returns the record of the states, or the reason why none was tested. Adds the other reasons against a valid run to `gaps`.
    pub(super) fn run(
        &self,
        printing: Printing,
        gaps: &mut Vec<Gap>,
        not_tested: &mut Vec<NotTested>,
    ) -> io::Result<Result<CrashStatesFile, Gap>> {
        let test = self.test;
        let mut first_worker = self.worker(0)?;
        let cancel = &|| test.is_interrupted() || self.clock().is_over();
        let has_second_crashes = match self.check_passes(&mut first_worker, cancel)? {
            Allowed::Nothing(gap) => return Ok(Err(gap)),
            Allowed::FirstCrashes => {
                // A check may write test data, but a dump only opens and reads.
                gaps.extend(self.dumps.map(|_| Gap::DumpChangesData));
                false
            }
            Allowed::SecondCrashes => true,
        };
        let late_lines = self.late_lines(printing, &mut first_worker, cancel)?;
        gaps.extend(late_lines.clone());
        // Each of the gaps so far may be the reason why wrecked files pass.
        if gaps.is_empty() {
            gaps.extend(self.check_can_fail(&mut first_worker, cancel)?);
        }

        let mut workers = vec![first_worker];
        for number in 1..self.number_of_workers() {
            workers.push(self.worker(number)?);
        }

        let plan = test.testbed.plan;
        let turns = Mutex::new(Turns {
            examination: self,
            choice: Choice::new(
                self.timeline,
                None,
                rules(plan),
                plan.stimulus.seed,
                Default::default(),
            ),
            has_second_crashes,
            has_cancelled_check: false,
            error: None,
            failures: Failures::new(late_lines.clone()),
            tally: Tally::new(CrashStatesFile::default()),
        });
        self.test_in_parallel(&mut workers, &turns);

        let worker = &mut workers[0];
        let turns = turns.into_inner().unwrap_or_else(PoisonError::into_inner);
        let (mut file, mut failures) = turns.finish(gaps);

        let mut tested_errors = None;
        if test.shell.has_errors && !failures.has_hung {
            let mut errors = ErrorTests::new(self, &mut failures);
            let ended = errors.run(has_second_crashes.then_some(worker), gaps, not_tested);
            gaps.extend(ended.err().map(Gap::of_error));
            file.tested += errors.tested.states;
            tested_errors = Some(errors.tested);
        }
        if late_lines.is_none() && !failures.has_hung {
            let idle = self.idle_lines(&mut workers[0]);
            let idle = idle.unwrap_or_else(|error| Some(Gap::of_error(error)));
            // Lines that may be late are not called early. Without marks, they may be no acknowledgements at all.
            gaps.extend(match idle {
                Some(Gap::IdleLines(_)) => idle,
                _ => failures.late_lines.or(idle),
            });
        }

        if let Some(coverage) = &mut file.coverage {
            coverage.errors = tested_errors;
            coverage.failed = failures.count;
        }
        file.saved = file.tested;
        file.went_on_after_failures = !failures.has_hung;
        file.copies = failures.saved;
        Ok(Ok(file))
    }

    fn clock(&self) -> RwLockReadGuard<'_, Clock> {
        self.clock.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn worker(&self, number: usize) -> io::Result<Worker<'_>> {
        let recording = self.test.testbed.cluster.recording_directory();
        let directory = recording.join(format!("worker-{number}"));
        Worker::new(self, &directory)
    }

    fn number_of_workers(&self) -> usize {
        let testbed = self.test.testbed;
        if let Some(jobs) = self.test.options.program.jobs {
            return jobs.into();
        }
        if let Some(file) = &self.course.shared_file {
            testbed.progress.say(&format!(
                "each check writes {}, so the checks run one at a time; files in $TMPDIR would allow more",
                quoted_path(file)
            ));
            return 1;
        }

        // Each worker has all files, and half of the free space stays for failed states.
        let free_bytes = nix::sys::statvfs::statvfs(testbed.directory).map_or(u64::MAX, |found| {
            found.blocks_available() * found.fragment_size()
        });
        let fitting = free_bytes / 2 / self.timeline.bytes().max(1);
        let cores = thread::available_parallelism().map_or(1, NonZero::get);
        cores.min(fitting as usize).max(1)
    }

    fn test_in_parallel(&self, workers: &mut [Worker<'_>], turns: &Mutex<Turns<'_>>) {
        let points = counted(lock(turns).choice.coverage().points, "crash point");
        let checks = counted(workers.len(), "check");
        let Clock { sample, limit, .. } = *self.clock();
        let rest = match limit {
            Some(limit) => format!("or {} s for untested kinds", limit.as_secs()),
            None => "and then until each kind is tested".into(),
        };
        self.test.testbed.progress.say(&format!(
            "testing crash states at {points}, {checks} at a time, for up to {} s, {rest}",
            sample.as_secs()
        ));

        let is_halted = &AtomicBool::new(false);
        thread::scope(|scope| {
            for worker in workers {
                scope.spawn(move || {
                    if let Err(error) = self.take_turns(worker, turns, is_halted) {
                        is_halted.store(true, Relaxed);
                        lock(turns).error.get_or_insert(error);
                    }
                });
            }
        });
    }

    /// Tests states until none is left. `is_halted` kills the running checks of all workers.
    fn take_turns(
        &self,
        worker: &mut Worker<'_>,
        turns: &Mutex<Turns<'_>>,
        is_halted: &AtomicBool,
    ) -> io::Result<()> {
        let must_stop = |clock: &Clock| {
            is_halted.load(Relaxed) || self.test.is_interrupted() || clock.is_over()
        };

        loop {
            let mut locked = lock(turns);
            if must_stop(&self.clock()) {
                return Ok(());
            }
            let state = match locked.next() {
                Turn::State(state) => state,
                Turn::Skipped => continue,
                Turn::Over => return Ok(()),
            };
            drop(locked);

            let job = Job::of(&state);
            let clock = self.clock();
            let tested = worker.test(&job, self.test.shell.limit, &|| must_stop(&clock))?;
            drop(clock);

            is_halted.fetch_or(matches!(tested, Tested::Hung(_)), Relaxed);
            lock(turns).take_result(worker, &state, job, tested)?;
        }
    }
}

impl Turns<'_> {
    fn next(&mut self) -> Turn<FirstCrash> {
        let clock = self.examination.clock();
        let of_time = clock.began.elapsed().div_duration_f64(clock.sample);
        let progress = self.examination.test.testbed.progress;
        if progress.is_bar_due() {
            self.tally.coverage.failed = self.failures.count;
            self.tally.show(progress, &self.choice.coverage(), of_time);
        }

        let is_overtime = of_time > 1.0;
        let first_crashes = self.tally.file.tested - self.tally.coverage.second_crashes;
        let most_second_crashes = if is_overtime {
            first_crashes / 2
        } else {
            first_crashes.max(FEWEST_SECOND_CRASHES)
        };
        self.choice.turn(Wanted {
            only_new: is_overtime,
            second_crashes: self.tally.coverage.second_crashes < most_second_crashes,
        })
    }

    fn take_result(
        &mut self,
        worker: &mut Worker<'_>,
        state: &Candidate<FirstCrash>,
        job: Job,
        tested: Tested,
    ) -> io::Result<()> {
        self.has_cancelled_check |= matches!(tested, Tested::Cancelled);
        if let Tested::Passed(Some(recorded)) = &tested
            && self.has_second_crashes
            && job.first.is_none()
        {
            self.choice.add(recorded, Some(Arc::new(job.clone())));
        }

        let outcome = self.failures.take(worker, job, tested)?;
        self.choice.report(state, outcome);
        if outcome != Outcome::Undecided {
            let at_ns = state.timeline.time_ns(state.crashed.state());
            let first_crash_ns = state.context.is_none().then_some(at_ns);
            self.tally.count(&state.kind, first_crash_ns);
        }
        Ok(())
    }

    fn gap_in_coverage(&self) -> Option<Gap> {
        let covered = self.choice.coverage();
        let untested = covered.untested_kinds.len();

        if untested + covered.partly_tested_kinds == 0 {
            self.has_cancelled_check.then_some(Gap::UnfinishedCheck)
        } else if self.examination.clock().is_over() {
            Some(Gap::UntestedKinds {
                untested: untested + covered.partly_tested_kinds,
                all: untested + covered.tested_kinds.len(),
            })
        } else {
            Some(Gap::UntestableKinds(untested))
        }
    }

    /// Adds the reasons against a valid run to `gaps`.
    fn finish(mut self, gaps: &mut Vec<Gap>) -> (CrashStatesFile, Failures) {
        let is_whole = self.error.is_none() && !self.failures.has_hung && !self.has_cancelled_check;
        match self.error.take() {
            Some(error) => gaps.insert(0, Gap::of_error(error)),
            None if self.failures.has_hung => {}
            None => gaps.extend(self.gap_in_coverage()),
        }

        let examination = self.examination;
        let covered = self.choice.coverage();

        let mut limits = Vec::new();
        if covered.mapped_kills > 0 {
            limits.push(
                "no kill was tested while a file may have had dirty pages in a memory map".into(),
            );
        }
        if examination.course.has_left_processes && !examination.course.is_out_of_time {
            limits.push(format!(
                "the program left processes behind, which were killed after {} s without a change of a file",
                QUIET.as_secs()
            ));
        }
        let is_whole = is_whole
            && covered.mapped_kills == 0
            && !examination.course.is_out_of_time
            && examination.timeline.early_end().is_none();
        if !self.has_second_crashes {
            limits.push(
                "not tested: a second crash during the recovery, because the check fails on the files that it leaves".into(),
            );
        }

        self.tally.coverage.judged_by.insert(calls::CHECK.into());
        self.tally.file.examination_s = examination.clock().began.elapsed().as_secs_f64();
        (self.tally.finish(&covered, is_whole, limits), self.failures)
    }
}
