//! Builds one crash state after another, and runs the check on each.
//!
//! A worker has its own files, disk and namespaces for the whole examination, and its checks see those files at the paths that the
//! program had. The disk records the check, so the next state undoes only what has changed, and the check has crash points too.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use recording::{Acknowledgements, Candidate, Crashed, Recorder, Timeline, Workspace};
use sandbox::disk::Disk;
use sandbox::process::{Launcher, View};
use sandbox_types::disk::io_error::AfterError;

use super::answer::{Answer, Complaint, EMPTY};
use super::dump::Dumps;
use super::errors::failed_read;
use super::examination::Examination;
use super::shell::{Cancel, End, NODE};
use records::run::calls::{self, DATA, HOME, TEMPORARY};

/// The state on which a check has run, if that check is crashed too.
pub(super) type FirstCrash = Option<Arc<Job>>;

/// One state to test.
#[derive(Clone)]
pub(super) struct Job {
    /// The timeline of the program, or that of a check after the first crash.
    pub(super) timeline: Arc<Timeline>,
    pub(super) first: FirstCrash,
    pub(super) crashed: Crashed,
    /// The kind of its crash point.
    pub(super) kind: Arc<str>,
    pub(super) after_error: Option<AfterError>,
    /// Text that the check gets in place of the state's own output.
    pub(super) output: Option<Vec<u8>>,
}

impl Job {
    pub(super) fn new(timeline: &Arc<Timeline>, crashed: Crashed) -> Job {
        Job {
            timeline: timeline.clone(),
            first: None,
            crashed,
            kind: "the end of the program".into(),
            after_error: None,
            output: None,
        }
    }

    pub(super) fn of(candidate: &Candidate<FirstCrash>) -> Job {
        Job {
            first: candidate.context.clone(),
            kind: candidate.kind.clone(),
            ..Job::new(&candidate.timeline, candidate.crashed.clone())
        }
    }

    /// Returns the job for another state of the same timeline.
    pub(super) fn at(&self, crashed: Crashed) -> Job {
        Job {
            crashed,
            ..self.clone()
        }
    }

    /// Returns the number of the last acknowledgement before the first crash.
    pub(super) fn acknowledged(&self, acknowledgements: &Acknowledgements) -> usize {
        let first = self.first.as_deref().unwrap_or(self);
        acknowledgements.last_before(first.crashed.state())
    }
}

/// The result of a job.
pub(super) enum Tested {
    /// With the timeline of the check, if the check has changed the data.
    Passed(Option<Arc<Timeline>>),
    Failed(Complaint),
    /// The check has not ended within its time limit.
    Hung(Complaint),
    Cancelled,
}

pub(super) struct Worker<'a> {
    pub(super) examination: &'a Examination<'a>,
    launcher: Launcher,
    recorder: Arc<Recorder>,
    workspace: Workspace,
    disk: Disk,
    /// The directory with the output. No disk records it.
    work: PathBuf,
}

impl<'a> Worker<'a> {
    /// Creates a worker in this new directory. Its first state copies the files of the setup.
    pub(super) fn new(
        examination: &'a Examination<'a>,
        directory: &Path,
    ) -> io::Result<Worker<'a>> {
        let Examination { test, timeline, .. } = *examination;
        let cluster = test.testbed.cluster;
        let shell = &test.shell;
        let mounted = directory.join(NODE.to_string());
        let work = directory.join(calls::HOST);
        fs::create_dir_all(&mounted)?;
        fs::create_dir_all(&work)?;

        let limits = cluster.recording().ok_or(io::ErrorKind::NotFound)?.limits();
        let recorder = Recorder::idle(cluster.began(), limits);
        let disk = Disk::mount(&mounted, test.testbed.plan.disk_model())?;
        sandbox::disk::record(&[&disk], |_| Ok(recorder.clone()))?;

        let launcher = Launcher::new(View {
            directories: vec![
                (mounted, shell.disk.clone()),
                (work.clone(), shell.work.clone()),
            ],
            disk: Some(disk.syncs().seen_at(shell.disk.canonicalize()?)),
            ..View::default()
        })?;
        Ok(Worker {
            examination,
            launcher,
            recorder,
            workspace: Workspace::new(timeline, vec![disk.below().into(), work.clone()]),
            disk,
            work,
        })
    }

    /// Runs the check on a state, for at most `limit`.
    pub(super) fn test(
        &mut self,
        job: &Job,
        limit: Duration,
        cancel: Cancel<'_>,
    ) -> io::Result<Tested> {
        let (answer, recorded) = self.call(job, limit, cancel)?;
        let has_passed = match (answer.end, self.examination.dumps) {
            (End::Cancelled, _) => return Ok(Tested::Cancelled),
            (End::Late(_), _) => return Ok(Tested::Hung(answer.into_complaint())),
            (_, None) => answer.problem().is_none(),
            (_, Some(dumps)) => self.is_legal(dumps, &answer, job, cancel)?,
        };

        Ok(if has_passed {
            Tested::Passed(recorded)
        } else if cancel() {
            // The legal dumps may be missing.
            Tested::Cancelled
        } else {
            Tested::Failed(answer.into_complaint())
        })
    }

    /// Does the same outside the time of the states.
    pub(super) fn retest(&mut self, job: &Job) -> io::Result<Tested> {
        let test = self.examination.test;
        self.test(job, test.shell.limit, &|| test.is_interrupted())
    }

    /// Runs the check on a state, and fails the read with this number, from 1. Returns the end of the check, and its timeline
    /// if it has changed the data. `None` if the check has fewer reads.
    pub(super) fn fail_read(
        &mut self,
        job: &Job,
        number: u32,
        limit: Duration,
        cancel: Cancel<'_>,
    ) -> io::Result<Option<(End, Option<Arc<Timeline>>)>> {
        const OWNER: u64 = 1;

        let earlier_errors = self.disk.affected(OWNER);
        self.disk.want(OWNER, Some(failed_read(number)));
        let called = self.call(job, limit, cancel);
        self.disk.want(OWNER, None);

        let (answer, changes) = called?;
        Ok((self.disk.affected(OWNER) > earlier_errors).then_some((answer.end, changes)))
    }

    /// Also returns the timeline of the check, if the check has changed the data.
    fn call(
        &mut self,
        job: &Job,
        limit: Duration,
        cancel: Cancel<'_>,
    ) -> io::Result<(Answer, Option<Arc<Timeline>>)> {
        let crashed = &job.crashed;
        self.workspace.build(crashed)?;
        if let Some(output) = &job.output {
            fs::write(self.work.join(calls::OUTPUT), output)?;
        }
        let output_before = self.stamps_of_output();

        self.workspace.record_with(&self.recorder, crashed);
        let shell = &self.examination.test.shell;
        let answer = shell.check(&self.launcher, limit, cancel, &mut |_| {});
        self.disk.forget_files()?;
        let recorded = self
            .workspace
            .finish(&self.recorder, &job.timeline, crashed);

        if job.output.is_some() || self.stamps_of_output() != output_before {
            self.workspace.forget();
        }
        if recorded.as_ref().and_then(Timeline::early_end) == Some(recording::End::Unwritable) {
            return Err(io::ErrorKind::StorageFull.into());
        }
        let changes = recorded.filter(|it| it.early_end().is_none() && it.has_changes());
        Ok((answer?, changes.map(Arc::new)))
    }

    /// Returns values that change if a check writes to the output or beside it.
    fn stamps_of_output(&self) -> [Option<(u64, u32, SystemTime)>; 2] {
        [self.work.clone(), self.work.join(calls::OUTPUT)].map(|path| {
            let found = fs::symlink_metadata(path).ok()?;
            Some((found.ino(), found.mode(), found.modified().ok()?))
        })
    }

    /// Compares a dump with that at the last acknowledgement, and with that at the next one.
    fn is_legal(
        &mut self,
        dumps: &Dumps,
        answer: &Answer,
        job: &Job,
        cancel: Cancel<'_>,
    ) -> io::Result<bool> {
        let numbers = self.legal_after(job);
        if dumps.accepts_any_after(numbers[0]) && answer.problem().is_none() {
            return Ok(true);
        }

        let digest = answer.digest();
        for number in numbers {
            let legal = self.legal(dumps, number, cancel)?;
            if legal == Some(digest) || digest == EMPTY && dumps.data_at(number) == Some(EMPTY) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the numbers of the acknowledgements whose dumps are legal in a state. Nothing follows the end.
    pub(super) fn legal_after(&self, job: &Job) -> [usize; 2] {
        let acknowledgements = self.examination.acknowledgements;
        let number = job.acknowledged(acknowledgements);
        [number, (number + 1).min(acknowledgements.end())]
    }

    /// Returns the digest of the dump at an acknowledgement. `None` if the dump fails there, or is cancelled.
    pub(super) fn legal(
        &mut self,
        dumps: &Dumps,
        number: usize,
        cancel: Cancel<'_>,
    ) -> io::Result<Option<u64>> {
        if let Some(learned) = dumps.learned(number) {
            return Ok(learned);
        }
        let answer = self.dump_at(number, cancel)?;
        let digest = answer.digest();

        // Before the program has created its data, the dump may fail. That same failure stays legal until the data exists.
        let is_legal = match answer.end {
            End::Cancelled => return Ok(None),
            End::TooLong => return Err(io::Error::other("a dump has more than 64 MiB")),
            End::Late(_) => false,
            End::Exited(_) if number == 0 || answer.problem().is_none() => true,
            End::Exited(_) if number == self.examination.acknowledgements.end() => false,
            End::Exited(_) => self.legal(dumps, 0, cancel)? == Some(digest),
        };
        if number == 0 && answer.problem().is_some() && answer.dump.is_empty() {
            dumps.failure_at_start.get_or_init(|| digest);
        }
        dumps.learn(number, is_legal.then_some(digest));
        Ok(is_legal.then_some(digest))
    }

    /// Runs the dump on the files that the program had at an acknowledgement.
    pub(super) fn dump_at(&mut self, number: usize, cancel: Cancel<'_>) -> io::Result<Answer> {
        let job = self.examination.job_at(number);
        let (answer, _) = self.call(&job, self.examination.test.shell.limit, cancel)?;
        Ok(answer)
    }

    /// Saves the files of a state in its directory. `$HOME` and `$TMPDIR` go beside the output.
    pub(super) fn save(&mut self, crashed: &Crashed, directory: &Path) -> io::Result<()> {
        self.workspace.build(crashed)?;
        let disk = self.disk.below();
        let work = directory.join(calls::HOST);

        self.workspace
            .export_directory(&disk.join(DATA), &directory.join(NODE.to_string()))?;
        self.workspace.export_directory(&self.work, &work)?;

        for name in [HOME, TEMPORARY] {
            let has_files = fs::read_dir(disk.join(name)).is_ok_and(|mut it| it.next().is_some());
            if has_files {
                self.workspace
                    .export_directory(&disk.join(name), &work.join(name))?;
            }
        }
        Ok(())
    }
}
