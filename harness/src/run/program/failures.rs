//! Repeats each new failure, finds its cause, and saves the simplest state that shows it.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, io};

use futures_util::FutureExt as _;
use recording::{Crashed, Outcome, Retest};
use sandbox_types::disk::crash::CrashCause;

use super::answer::Complaint;
use super::dump;
use super::examination::Examination;
use super::gaps::Gap;
use super::worker::{Job, Tested, Worker};
use crate::run::copies::crash_states::description::{EarlierCopy, Source};
use crate::run::copies::crash_states::triage::{Signature, Triage};
use console::secrets;
use records::run::calls;
use records::run::copies::{self, CopyResult, Cut};
use records::run::crash_states::{Crash, CrashState, StartedState};

/// Most states of one signature that are shown to be ahead of their lines. The run is unknown by then, so the rest count as such.
const MOST_AHEAD: usize = 8;

/// Number of times that a failure must repeat, before and after the search for its cause.
const REPEATS: usize = 2;

/// The same once the check has failed and passed on the same files.
const REPEATS_OF_FLAKY_CHECK: usize = 10;

/// Time for one search, and least time for all searches together.
const SEARCH_TIME: Duration = Duration::from_secs(30);

/// Ends the difference after a kill, because a correct program may only have printed too few lines.
const SEVERAL_COMMITS: &str = "(if the program rightly makes several commits between two lines, print a line after each, or use --check)";

/// A failed state with its record.
struct Suspect {
    job: Job,
    complaint: Complaint,
    state: CrashState,
    result: CopyResult,
    signature: Signature,
}

/// The failures of all runs of the program.
pub(super) struct Failures {
    triage: Triage,
    /// The reason to distrust the times of the program's lines.
    pub(super) late_lines: Option<Gap>,
    /// Number of the failed states that were only ahead of their lines.
    ahead: BTreeMap<Signature, usize>,
    /// Number of the other failed states.
    pub(super) count: usize,
    pub(super) saved: Vec<StartedState>,
    is_flaky: bool,
    /// True if a check has used up its time limit. Each further state might take as long.
    pub(super) has_hung: bool,
}

impl Failures {
    pub(super) fn new(late_lines: Option<Gap>) -> Failures {
        Failures {
            triage: Triage::new(SEARCH_TIME),
            late_lines,
            ahead: BTreeMap::new(),
            count: 0,
            saved: Vec::new(),
            is_flaky: false,
            has_hung: false,
        }
    }

    /// Takes the result that a worker has got for a job.
    pub(super) fn take(
        &mut self,
        worker: &mut Worker<'_>,
        job: Job,
        tested: Tested,
    ) -> io::Result<Outcome> {
        let examination = worker.examination;
        let suspect = match tested {
            Tested::Passed(_) => return Ok(Outcome::Passed),
            Tested::Failed(complaint) => self.describe(examination, job, complaint),
            Tested::Hung(complaint) if !self.has_hung => {
                self.has_hung = true;
                self.save(worker, self.describe(examination, job, complaint))?;
                return Ok(Outcome::Undecided);
            }
            Tested::Hung(_) | Tested::Cancelled => return Ok(Outcome::Undecided),
        };

        if self.ahead.get(&suspect.signature) >= Some(&MOST_AHEAD) {
            return Ok(Outcome::Failed);
        }
        if self.triage.needs_search(&suspect.signature, &suspect.state) {
            let clock = examination.clock.write();
            let mut clock = clock.unwrap_or_else(PoisonError::into_inner);
            let began = Instant::now();

            // The repeats of a flaky check have no end, so they count as time of the states.
            if !self.investigate(worker, suspect)? {
                return Ok(Outcome::Failed);
            }
            clock.began += began.elapsed();
        }
        self.count += 1;
        Ok(Outcome::Failed)
    }

    /// Returns false if the failure does not repeat, or if the state is only ahead of its lines.
    fn investigate(&mut self, worker: &mut Worker<'_>, suspect: Suspect) -> io::Result<bool> {
        let Suspect { job, signature, .. } = &suspect;
        if self.triage.has_kill_like(signature)
            && let Some(kill) = job.timeline.kill_instead_of(job.crashed.state())
            && let Ok(kill) = self.retest(worker, job.at(kill))?
            && kill.signature.symptoms == signature.symptoms
        {
            return Ok(true);
        }

        match self.repeat(worker, job)? {
            Some(Retest::Passed) => return self.keep_flaky(worker, suspect).map(|()| false),
            None => return self.keep(worker, suspect, None).map(|()| true),
            Some(_) if self.is_ahead(worker, &suspect)? => return Ok(false),
            Some(_) => {}
        }

        let state = &suspect.state;
        if self.triage.begin_search(signature, state) && job.after_error.is_none() {
            let progress = worker.examination.test.testbed.progress;
            progress.say_for_now(&format!(
                "found a failure after {state}; searching for the cause"
            ));
        }
        let (simplest, cause) = if signature.has_crashed {
            self.search_cause(worker, suspect)?
        } else {
            (suspect, CrashCause::IoError)
        };
        self.keep(worker, simplest, Some(cause)).map(|()| true)
    }

    fn is_ahead(&mut self, worker: &mut Worker<'_>, suspect: &Suspect) -> io::Result<bool> {
        let examination = worker.examination;
        let Suspect { job, complaint, .. } = suspect;
        let late_lines = self.late_lines.as_ref();
        let Some(gap) = examination.excuse(job, complaint, late_lines, worker)? else {
            return Ok(false);
        };

        self.late_lines.get_or_insert(gap);
        *self.ahead.entry(suspect.signature.clone()).or_default() += 1;
        Ok(true)
    }

    /// Returns the record of a state that fails, and the result of any other state.
    fn retest(&self, worker: &mut Worker<'_>, job: Job) -> io::Result<Result<Suspect, Tested>> {
        Ok(match worker.retest(&job)? {
            Tested::Failed(complaint) => Ok(self.describe(worker.examination, job, complaint)),
            other => Err(other),
        })
    }

    /// Returns `None` if the user interrupts the repeats.
    fn repeat(&self, worker: &mut Worker<'_>, job: &Job) -> io::Result<Option<Retest>> {
        let times = if self.is_flaky {
            REPEATS_OF_FLAKY_CHECK
        } else {
            REPEATS
        };
        if let Some(dumps) = worker.examination.dumps {
            dumps.forget(job.acknowledged(worker.examination.acknowledgements));
        }

        for _ in 0..times {
            match worker.retest(job)? {
                Tested::Failed(_) => {}
                Tested::Passed(_) => return Ok(Some(Retest::Passed)),
                Tested::Hung(_) => break,
                Tested::Cancelled => return Ok(None),
            }
        }
        Ok(Some(Retest::SameFailure))
    }

    /// Returns the simplest state that fails like the suspect, and does so again.
    fn search_cause(
        &mut self,
        worker: &mut Worker<'_>,
        suspect: Suspect,
    ) -> io::Result<(Suspect, CrashCause)> {
        let examination = worker.examination;
        let job = &suspect.job;
        let for_all = examination.test.testbed.plan.stimulus.time.max(SEARCH_TIME);
        let limit = SEARCH_TIME.min(for_all.saturating_sub(self.triage.search_time));
        let began = Instant::now();

        let mut complaint = suspect.complaint.clone();
        let retest =
            async |crashed: &Crashed| match self.retest(worker, job.at(crashed.clone())).ok()? {
                Ok(found) if found.signature.symptoms == suspect.signature.symptoms => {
                    complaint = found.complaint;
                    Some(Retest::SameFailure)
                }
                Ok(_) => Some(Retest::OtherFailure),
                Err(tested) => matches!(tested, Tested::Passed(_)).then_some(Retest::Passed),
            };
        let source = source_of(examination, job);
        let search = source.search_cause(examination.first.run(), &job.crashed, limit, retest);
        let (crashed, mut cause) = search.now_or_never().expect("no retest waits for a task");

        // The same kills have passed without the error.
        if cause == CrashCause::Kill && job.after_error.is_some() {
            cause = CrashCause::IoError;
        }
        let simplest = job.at(crashed);
        let repeated = self.repeat(worker, &simplest)?;
        self.triage.search_time += began.elapsed();

        Ok(match repeated {
            Some(Retest::SameFailure) => (self.describe(examination, simplest, complaint), cause),
            _ => (suspect, CrashCause::NotFound),
        })
    }

    /// Judges a failed state as the verdict will.
    fn describe(&self, examination: &Examination<'_>, job: Job, complaint: Complaint) -> Suspect {
        let first = examination.first;
        let number = self.saved.len() as u32 + 1;
        let source = source_of(examination, &job);
        let mut state = source.describe(first.run(), &job.crashed, number, &job.kind);
        if let Some(recorded) = &mut state.recorded {
            recorded.after_error.clone_from(&job.after_error);
            secrets::current().mask_in(&mut recorded.after_error);
        }

        // The history has only the call of the program before any crash.
        let has_ended = state.at_ns >= examination.timeline.end_ns();
        let cut = Cut {
            invoked_before: 1,
            open: Vec::from_iter((!has_ended).then_some(0)),
        };
        let result = complaint.result(cut, state.at_ns);
        let judgement = first.judge_state(&state, &result);

        Suspect {
            signature: Signature::of(first, &examination.test.options.known, &state, &judgement),
            job,
            complaint,
            state,
            result,
        }
    }

    /// Saves a failure, unless it adds nothing to the saved failures.
    fn keep(
        &mut self,
        worker: &mut Worker<'_>,
        mut suspect: Suspect,
        cause: Option<CrashCause>,
    ) -> io::Result<()> {
        let run = worker.examination.first.run();
        let source = source_of(worker.examination, &suspect.job);
        source.explain(
            run,
            &suspect.job.crashed,
            &mut suspect.state,
            &suspect.result,
            cause,
        );

        if self.triage.keep(&suspect.signature, &suspect.state) {
            self.save(worker, suspect)?;
        }
        Ok(())
    }

    fn keep_flaky(&mut self, worker: &mut Worker<'_>, mut suspect: Suspect) -> io::Result<()> {
        if std::mem::replace(&mut self.is_flaky, true) {
            return Ok(());
        }

        let reason = format!(
            "the check {}, but passed when it ran again on the same files: make the check deterministic, \
             or add --jobs 1 if two checks can disturb each other",
            suspect.complaint.in_words()
        );
        suspect.result = copies::Outcome::Undecided(reason).into();
        self.save(worker, suspect)
    }

    fn save(&mut self, worker: &mut Worker<'_>, mut suspect: Suspect) -> io::Result<()> {
        // The failure is reported even if its files do not fit on the disk.
        let written = write_files(worker, &mut suspect);
        let Suspect { state, result, .. } = suspect;
        self.saved.push(StartedState { state, result });
        written
    }
}

fn source_of(examination: &Examination<'_>, job: &Job) -> Source {
    let earlier = job.first.as_ref().map(|first| {
        let source = source_of(examination, first);
        EarlierCopy {
            state: source.describe(examination.first.run(), &first.crashed, 0, &first.kind),
            cut: Cut::default(),
            events: Vec::new(),
            promising_reads: Vec::new(),
            has_nothing_at_stake: false,
        }
    });
    Source {
        timeline: job.timeline.clone(),
        copy: earlier.map(Arc::new),
    }
}

/// Fills the directory of a state, and adds the difference to the record of a wrong dump.
fn write_files(worker: &mut Worker<'_>, suspect: &mut Suspect) -> io::Result<()> {
    let Suspect {
        job,
        complaint,
        state,
        ..
    } = suspect;
    let directory = worker
        .examination
        .test
        .testbed
        .directory
        .join(state.files());
    worker.save(&job.crashed, &directory)?;
    fs::write(directory.join("commands.log"), &complaint.log)?;
    if worker.examination.dumps.is_none() {
        return Ok(());
    }

    for (name, number) in calls::LEGAL_DUMPS.into_iter().zip(worker.legal_after(job)) {
        let legal = worker.dump_at(number, &|| false)?.dump;
        fs::write(directory.join(calls::HOST).join(name), &legal)?;

        let is_compared = name == calls::LEGAL_DUMPS[0] && complaint.is_wrong_data();
        if let Some(recorded) = state.recorded.as_mut().filter(|_| is_compared) {
            recorded.difference = dump::difference(&legal, &complaint.dump);
            if state.crash == Crash::Kill {
                recorded.difference.push(SEVERAL_COMMITS.into());
            }
        }
    }
    Ok(())
}
