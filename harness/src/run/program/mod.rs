//! `ordeal crash`: runs one program on a recorded disk, and then its check on the crash states. No node starts.
//!
//! ```text
//! first_run: setup ─► program ─► check, with its paths watched
//!                        │ recording
//!                        ▼
//! controls: does the check pass again, and can it fail? ─► examination ─► workers, one for each core
//!                                                              │ a new failure
//!                                                              ▼
//!                                                          failures: repeat it, find its cause, save its files
//! ```
//!
//! [`lines`] decides whether the printed lines can be trusted as acknowledgements. With `--errors`, [`errors`] then runs the program and the check again with I/O errors.
//!
//! The results have the form of a cluster's copies, so verdicts, keys and reports are those of any other run. A run without a
//! failure is valid only if it has no [`Gap`].
//!
//! With `--dump`, the dumps are compared at all lines, or at a random sample of the lines if that takes more than a quarter of `--time`.
//! The calls of the check are the second crash points. They get as many states as the first crashes, and at least 200.

mod answer;
mod controls;
mod dump;
pub(crate) mod environment;
mod errors;
mod examination;
mod failures;
mod filter;
mod first_run;
mod gaps;
pub mod input;
mod lines;
mod paths;
mod replay;
mod shell;
mod worker;

use std::path::Path;
use std::sync::Arc;

use recording::Timeline;

use crate::run::copies::Copies;
use crate::run::options::RunOptions;
use crate::run::phases::Testbed;
use console::exit::Error;
use dump::Dumps;
use examination::{Clock, Examination};
use first_run::{Course, FinalCheck};
use gaps::Gap;
use input::Input;
use records::plan::{CrashCommand, Judging};
use records::result::not_tested::NotTested;
use records::run::crash_states::CrashStatesFile;
use records::run::run_end::RunEnd;
use shell::Shell;
use verdict::checks::copies::FirstRun;

/// The choices of `ordeal crash` that are not part of its plan.
#[derive(Clone, Debug, Default)]
pub struct ProgramOptions {
    /// Most checks at the same time. `None` for one on each core.
    pub jobs: Option<u16>,
    /// True if the user has given no `--time`, so the test goes on until each kind of crash point is tested.
    pub tests_every_kind: bool,
    /// The program's standard input.
    pub input: Input,
}

/// The test of one program.
pub(super) struct Test<'a> {
    testbed: Testbed<'a>,
    options: &'a RunOptions,
    shell: Shell,
}

impl<'a> Test<'a> {
    /// `temporary` is a directory with a short path, which the run deletes at its end.
    ///
    /// # Errors
    /// The program does not exist, or the directories of the commands cannot be created.
    pub(super) fn new(
        testbed: Testbed<'a>,
        options: &'a RunOptions,
        command: &CrashCommand,
        temporary: Option<&Path>,
    ) -> Result<Test<'a>, Error> {
        Ok(Test {
            testbed,
            options,
            shell: Shell::new(testbed, options, command, temporary)?,
        })
    }

    /// Tests the crash states, and adds to `ending` what the run has not shown.
    ///
    /// # Errors
    /// The run cannot be read, or the result cannot be written.
    pub(super) fn examine(
        &self,
        course: Course,
        copies: &Copies<'_>,
        ending: &mut RunEnd,
    ) -> Result<(), Error> {
        let run = copies.read_run()?;
        let first = FirstRun::of(self.testbed.directory, &run);

        let mut gaps = Vec::new();
        let file = match self.test_states(course, &first, &mut gaps, &mut ending.not_tested) {
            Ok(file) => Some(file),
            Err(gap) => {
                gaps.insert(0, gap);
                None
            }
        };
        if self.testbed.stop.by_user() {
            ending.interrupted = true;
            gaps = vec![Gap::Interrupted];
        }

        let has_result = |file: &CrashStatesFile| file.tested > 0 || !file.copies.is_empty();
        let Some(mut file) = file.filter(has_result) else {
            let reason = gaps::in_words(&gaps);
            ending.not_tested.push(NotTested::CrashStates { reason });
            ending.obligations.extend(gaps::obligation(&gaps));
            copies.store_states(None, None, &[])?;
            return Ok(());
        };
        ending.obligations.extend(gaps::obligation(&gaps));
        if !self.shell.has_errors {
            let reason = match self.shell.judging {
                Judging::Dump => "--errors injects them, and needs --check",
                Judging::ExitCode | Judging::Lenient => "--errors injects them",
            };
            ending.not_tested.push(NotTested::IoErrors {
                reason: reason.into(),
            });
        }

        file.place = copies.place();
        file.replies = self.testbed.cluster.recording().and_then(|it| it.replies());
        let kept = Vec::from_iter(file.copies.iter().map(|copy| copy.state.clone()));
        copies.store_states(Some(&run), Some(&file), &kept)
    }

    /// The error says why no state was tested.
    fn test_states(
        &self,
        mut course: Course,
        first: &FirstRun<'_>,
        gaps: &mut Vec<Gap>,
        not_tested: &mut Vec<NotTested>,
    ) -> Result<CrashStatesFile, Gap> {
        let recording = course.recording.take().ok_or(Gap::ProgramFailed)?;
        match course.check {
            FinalCheck::Passed => {}
            FinalCheck::Failed if course.was_killed() => {}
            FinalCheck::Failed | FinalCheck::Missing => return Err(Gap::CheckFailed),
        }

        let (timeline, printing) = Timeline::of_program(recording).map_err(Gap::of_error)?;
        let timeline = Arc::new(timeline);
        gaps.extend(course.paths.foreign_file.clone().map(Gap::FileOutside));
        gaps.extend(course.is_out_of_time.then_some(Gap::ProgramKilled));
        gaps.extend(self.incomplete_recording(&timeline));
        if !timeline.has_changes() {
            return Err(Gap::NoChanges);
        }

        let acknowledgements = self.shell.acknowledgements(&timeline);
        let acknowledgements = acknowledgements.map_err(Gap::of_error)?;
        let dumps = (self.shell.judging == Judging::Dump).then(Dumps::default);
        let examination = Examination {
            test: self,
            first,
            timeline: &timeline,
            course: &course,
            clock: &Clock::start(self).into(),
            dumps: dumps.as_ref(),
            acknowledgements: &acknowledgements,
        };
        examination
            .run(printing, gaps, not_tested)
            .map_err(Gap::of_error)?
    }

    fn incomplete_recording(&self, timeline: &Timeline) -> Option<Gap> {
        Some(Gap::IncompleteRecording {
            end: timeline.early_end()?,
            limits: self.testbed.cluster.recording()?.limits(),
        })
    }
}
