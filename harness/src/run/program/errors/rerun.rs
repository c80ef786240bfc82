//! Runs the program again on the files of the setup, with one I/O error, and records that run.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};
use std::{fs, io};

use recording::{Answer, Mark, Recorder, Reply, Timeline, Workspace};
use sandbox::disk::{Call, Disk, DiskCall, Rule, Trouble};
use sandbox::process::{Launcher, View};
use sandbox_types::disk::io_error::{AfterError, IoError};
use sandbox_types::disk::lost::text;

use super::kinds::{Aim, Mishap, OWNER, observe};
use crate::run::program::examination::Examination;
use crate::run::program::shell::{End, NODE, follow};
use records::run::calls::{self, DATA};
use stdx::sync::lock;

/// Factor by which a run with an error may be slower than the first run, before a full disk gets free space again.
const PATIENCE: u32 = 5;
/// Time that such a run gets in addition.
const MORE_PATIENCE: Duration = Duration::from_secs(2);

/// The call that gets the error of a run.
#[derive(Clone, Copy)]
pub(super) enum Target<'a> {
    Step(&'a Aim),
    /// The disk's read request with this number, from 1. Reads are no steps, so they have no kinds.
    Read(u32),
}

/// A run in which the error has come.
pub(super) struct Rerun {
    /// Its crash points begin at the error, unless that is a failed read.
    pub(super) timeline: Arc<Timeline>,
    pub(super) after_error: AfterError,
    /// True if the program was still at work at its time limit.
    pub(super) is_killed: bool,
}

/// Returns the time in which a command with an error ends, unless it waits. It has taken `usual` without an error.
pub(super) fn patience(usual: Duration) -> Duration {
    PATIENCE * usual + MORE_PATIENCE
}

/// Runs the program in a new directory. `None` if the error has not come, or if the user has interrupted the run.
/// `wait` is the time that a program gets which waits after its error, as before a retry.
pub(super) fn run(
    examination: &Examination<'_>,
    target: Target<'_>,
    wait: Duration,
    directory: &Path,
) -> io::Result<Option<Rerun>> {
    let test = examination.test;
    let shell = &test.shell;
    let data = directory.join(NODE.to_string());
    let work = directory.join(calls::HOST);
    let store = directory.join("recording");
    fs::create_dir_all(&store)?;

    let mut workspace = Workspace::new(examination.timeline, vec![data.clone(), work.clone()]);
    workspace.build(&examination.timeline.first_files())?;

    let model = test.testbed.plan.disk_model();
    let disk = Disk::mount(&data, model)?;
    let output = Disk::mount(&work, model)?;
    let limits = test
        .testbed
        .cluster
        .recording()
        .ok_or(io::ErrorKind::NotFound)?
        .limits();
    let recorder = sandbox::disk::record(&[&disk, &output], |roots| {
        Recorder::begin(&store, roots, 1, model, Instant::now(), limits)
            .inspect(|recorder| workspace.pass_on_inodes(recorder))
    })?;
    recorder.mark(Mark::Ready);
    recorder.mark(Mark::Request(0));
    let error = match target {
        Target::Step(aim) => arm(examination, aim, &disk, &recorder),
        Target::Read(number) => {
            disk.want(OWNER, Some(failed_read(number)));
            Arc::new(OnceLock::from(IoError::ProgramRead { number }))
        }
    };

    let launcher = Launcher::new(View {
        directories: vec![(data, shell.disk.clone()), (work, shell.work.clone())],
        disk: Some(disk.syncs().seen_at(shell.disk.canonicalize()?)),
        paths: None,
        terminal: Some(shell.output()?),
    })?;
    let limit = patience(examination.course.program_time);
    let deadline = Instant::now() + limit + wait;
    let input = test.options.program.input.stdio()?;

    let mut launched = launcher.start(shell.program(), input, true)?;
    let cancel = &|| test.is_interrupted();
    let mut end = follow(&mut launched, limit, cancel, &mut |_, _| {})?;
    if matches!(end, End::Late(_)) {
        // A program may rightly wait for free space for ever.
        disk.want(OWNER, None);
        end = follow(&mut launched, wait, cancel, &mut |_, _| {})?;
    }
    if end.code().is_some() {
        let cut_off = test.await_orphans(&mut launched, &recorder, deadline, &mut |_, _| {})?;
        end = cut_off.unwrap_or(end);
    }
    launched.kill()?;

    // The end is a crash point whatever the exit code, because the check knows the promises from the output.
    recorder.mark(Mark::Reply(Reply {
        invocation: 0,
        answer: Answer::Write,
        watched: None,
    }));
    let recording = recorder.finish().ok_or(io::ErrorKind::NotFound)?;
    let (timeline, _) = Timeline::of_program(recording)?;

    // A write within a partly used sector still fits on a full disk.
    let is_certain = matches!(target, Target::Step(aim) if aim.mishap == Mishap::Fails);
    let has_come = is_certain || disk.affected(OWNER) > 0;
    let is_whole = end != End::Cancelled && timeline.early_end().is_none();
    Ok(error
        .get()
        .filter(|_| has_come && is_whole)
        .map(|error| Rerun {
            timeline: Arc::new(timeline),
            after_error: AfterError {
                error: error.clone(),
                ending: end.after_error(),
                is_final: false,
            },
            is_killed: matches!(end, End::Late(_)),
        }))
}

/// Returns the rule that fails the read with this number, from 1.
pub(in crate::run::program) fn failed_read(number: u32) -> Rule {
    Rule {
        trouble: Trouble::Fails(Call::Read, u64::from(number) - 1),
        files: None,
    }
}

/// Lets the disk wait for the call. Returns the place in which the error appears once it has come.
fn arm(
    examination: &Examination<'_>,
    aim: &Aim,
    disk: &Disk,
    recorder: &Arc<Recorder>,
) -> Arc<OnceLock<IoError>> {
    let error = Arc::new(OnceLock::new());
    let came = error.clone();
    let kinds = examination.course.calls.clone();
    let aim = aim.clone();
    let handle = disk.handle();
    let recorder = recorder.clone();
    let totals: Mutex<BTreeMap<DiskCall, u32>> = Mutex::default();

    observe(disk, move |step| {
        let mut totals = lock(&totals);
        let total = totals.entry(step.kind.call).or_default();
        *total += 1;
        if came.get().is_some() || !kinds.is_hit(&aim, &step.kind, *total - 1) {
            return false;
        }

        // The first run has had the same crash points so far.
        recorder.mark(Mark::SetupStep);
        let path = text(step.path.strip_prefix(DATA).unwrap_or(&step.path));
        let call = step.kind.call;
        match aim.mishap {
            Mishap::Fails => came.set(IoError::Call { call, path }).is_ok(),
            Mishap::FillsDisk => {
                came.get_or_init(|| IoError::FullDisk { path });
                handle.want(
                    OWNER,
                    Some(Rule {
                        trouble: Trouble::Full,
                        files: None,
                    }),
                );
                false
            }
        }
    });
    error
}
