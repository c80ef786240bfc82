//! Tests the check itself, before any crash is blamed for its answers.

use std::io;
use std::sync::Arc;
use std::time::Duration;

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
            self.job_at(self.acknowledgements.end())
        } else {
            self.job_at(0)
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
            first: Some(Arc::new(job)),
            ..Job::new(&recorded, recorded.final_files())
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
        let gap = match self.test.shell.judging {
            Judging::Lenient => return Ok(None),
            Judging::ExitCode => Gap::CheckCannotFail,
            Judging::Dump => Gap::DumpShowsNothing,
        };

        let limit = self.limit_of_controls();
        for wreck in self.timeline.wrecks() {
            let job = Job::new(self.timeline, wreck);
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

    /// Returns the time limit of a check on files or lines that the program has never left.
    pub(super) fn limit_of_controls(&self) -> Duration {
        let patience = PATIENCE * self.course.check_time + MORE_PATIENCE;
        self.test.shell.limit.min(patience)
    }

    /// Returns the job for the files that the program had at an acknowledgement.
    pub(super) fn job_at(&self, number: usize) -> Job {
        let files = self.acknowledgements.files_at(number, self.timeline);
        Job::new(self.timeline, files)
    }
}
