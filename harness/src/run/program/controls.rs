//! Tests the check itself, before any crash is blamed for its answers.

use std::io;
use std::time::Duration;

use recording::Crashed;

use super::examination::Examination;
use super::first_run::FinalCheck;
use super::gaps::Gap;
use super::shell::Cancel;
use super::worker::{Job, Tested, Worker};
use records::plan::Judging;

/// A check on wrecked files gets this multiple of its usual time, and some more. It may retry for ever, which is no pass either.
const PATIENCE: u32 = 10;
const MORE_PATIENCE: Duration = Duration::from_secs(2);

/// The crashes that may be tested after the controls.
pub(super) enum Allowed {
    /// No state is tested, for this reason.
    Nothing(Gap),
    /// The check fails on the files that it leaves, so its calls are no crash points.
    FirstCrashes,
    SecondCrashes,
}

impl Examination<'_> {
    /// Runs the check on a copy of the final files, and then on the files that this call leaves.
    pub(super) fn check_passes(
        &self,
        worker: &mut Worker<'_>,
        cancel: Cancel<'_>,
    ) -> io::Result<Allowed> {
        let limit = self.test.shell.limit;
        let has_passed_before = self.course.check == FinalCheck::Passed;
        let job = if has_passed_before {
            self.job_at_end(self.timeline.final_files())
        } else {
            Job {
                timeline: self.timeline.clone(),
                crashed: self.timeline.acknowledgements().files_at(0, self.timeline),
                acknowledged: 0,
            }
        };

        // A check that fails only sometimes is reported with the states.
        let mut tested = worker.test(&job, limit, cancel)?;
        if matches!(tested, Tested::Failed(_)) {
            tested = worker.test(&job, limit, cancel)?;
        }
        let recorded = match tested {
            Tested::Passed(Some(recorded)) => recorded,
            Tested::Passed(None) => return Ok(Allowed::SecondCrashes),
            Tested::Cancelled => return Ok(Allowed::Nothing(Gap::UnfinishedCheck)),
            Tested::Failed(complaint) | Tested::Hung(complaint) if has_passed_before => {
                return Ok(Allowed::Nothing(Gap::CheckFailsOnCopy(
                    complaint.in_words(),
                )));
            }
            Tested::Failed(_) | Tested::Hung(_) => {
                return Ok(Allowed::Nothing(Gap::CheckNeverPassed));
            }
        };

        let again = Job {
            crashed: recorded.final_files(),
            timeline: recorded,
            ..job
        };
        Ok(match worker.test(&again, limit, cancel)? {
            Tested::Passed(_) => Allowed::SecondCrashes,
            Tested::Failed(_) | Tested::Hung(_) => Allowed::FirstCrashes,
            Tested::Cancelled => Allowed::Nothing(Gap::UnfinishedCheck),
        })
    }

    /// Returns a gap unless the check fails on some wrecked files.
    pub(super) fn check_can_fail(
        &self,
        worker: &mut Worker<'_>,
        cancel: Cancel<'_>,
    ) -> io::Result<Option<Gap>> {
        let shell = &self.test.shell;
        let gap = match shell.judging {
            Judging::Lenient => return Ok(None),
            Judging::ExitCode => Gap::CheckCannotFail,
            Judging::Dump => Gap::DumpShowsNothing,
        };

        let limit = shell
            .limit
            .min(PATIENCE * self.course.check_time + MORE_PATIENCE);
        for wreck in self.timeline.wrecks() {
            let job = self.job_at_end(wreck);
            let mut tested = worker.test(&job, limit, cancel)?;
            // A failure by chance says nothing about the files.
            if matches!(tested, Tested::Failed(_)) {
                tested = worker.test(&job, limit, cancel)?;
            }

            match tested {
                Tested::Passed(_) if !cancel() => {}
                Tested::Failed(_) | Tested::Hung(_) => return Ok(None),
                Tested::Passed(_) | Tested::Cancelled => return Ok(Some(Gap::UnfinishedCheck)),
            }
        }
        Ok(Some(gap))
    }

    /// Returns a gap if the check depends on acknowledgements that the program has printed too late, or not at all.
    pub(super) fn acknowledgements_count(
        &self,
        worker: &mut Worker<'_>,
        cancel: Cancel<'_>,
    ) -> io::Result<Option<Gap>> {
        let Some(gap) = self.late_lines.clone() else {
            return self.lines_follow_commits(worker, cancel);
        };
        let Some(dumps) = self.dumps else {
            return Ok(self.course.paths.reads_output.then_some(gap));
        };

        // A silent program acknowledges with its end. A program that leaves the dump as it was has nothing to acknowledge.
        let end = dumps.acknowledgements.end();
        if matches!(gap, Gap::NoOutput)
            || worker.dump_at(dumps, 0, cancel)?.digest()
                == worker.dump_at(dumps, end, cancel)?.digest()
        {
            return Ok(None);
        }

        let last_line = end - usize::from(matches!(gap, Gap::BufferedOutput));
        dumps.accept_any_before(last_line);
        Ok(Some(gap))
    }

    /// The legal dumps are those at the lines, so a program that acknowledges before it commits would make its losses legal.
    fn lines_follow_commits(
        &self,
        worker: &mut Worker<'_>,
        cancel: Cancel<'_>,
    ) -> io::Result<Option<Gap>> {
        // A single line may be a greeting.
        let Some(dumps) = self.dumps.filter(|dumps| dumps.acknowledgements.end() > 2) else {
            return Ok(None);
        };
        let end = dumps.acknowledgements.end();

        let mut digest = |number| io::Result::Ok(worker.dump_at(dumps, number, cancel)?.digest());
        let are_early = digest(end - 1)? != digest(end)? && digest(0)? == digest(1)?;
        Ok(are_early.then_some(Gap::LinesBeforeCommits))
    }

    fn job_at_end(&self, crashed: Crashed) -> Job {
        Job {
            timeline: self.timeline.clone(),
            crashed,
            acknowledged: self.dumps.map_or(0, |dumps| dumps.acknowledgements.end()),
        }
    }
}
