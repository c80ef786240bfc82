//! Runs the setup, records the program, and runs the check on the program's final files.

use std::io;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Stdio;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use checker::{Event, Kind, Process};
use recording::{Mark, Recorder, Recording, Reply};
use sandbox::process::{Launched, Launcher, Stream, View, last_lines};
use sandbox::seccomp::PathWatch;
use serde_json::json;

use super::Test;
use super::answer::Answer;
use super::errors::CallKinds;
use super::filter::{Route, Streams};
use super::paths::{TICK, Used, Watch};
use super::shell::{End, LOOK_EVERY, NODE, follow};
use crate::run::calls::output::Output;
use crate::run::calls::{Commands, setup};
use crate::run::phases::Testbed;
use crate::run::start;
use cluster::os::host_info;
use cluster::tools::Tool;
use console::exit::{self, Error};
use console::program::quoted_path;
use console::terminal::without_controls;
use records::Lines;
use records::run::calls::{self, DATA};
use records::run::run_end::RunEnd;
use stdx::sync::lock;

/// Processes that the program leaves behind are killed once they have changed no file for this long.
pub(super) const QUIET: Duration = Duration::from_secs(3);

/// Exit codes with which a shell reports a command that it cannot execute or find.
const CANNOT_START: [i32; 2] = [126, 127];

/// Number of the last lines of a failed setup that its message quotes.
const QUOTED_LINES: usize = 5;

/// Bytes of standard error that are searched for acknowledgements.
const SEARCHED_BYTES: usize = 1 << 20;

/// The results of the first run.
pub(in crate::run) struct Course {
    /// `None` if the program has failed or was interrupted.
    pub(super) recording: Option<Recording>,
    pub(super) is_out_of_time: bool,
    /// True if the program has left idle processes, which were killed.
    pub(super) has_left_processes: bool,
    /// The beginning of its standard error.
    pub(super) error_output: Vec<u8>,
    pub(super) route: Route,
    pub(super) program_time: Duration,
    /// Empty without `--errors`.
    pub(super) calls: CallKinds,
    pub(super) check: FinalCheck,
    pub(super) check_time: Duration,
    pub(super) paths: Used,
    /// A file outside the recorded disk that each call of the check writes.
    pub(super) shared_file: Option<PathBuf>,
    ended_ns: u64,
}

/// The result of the check on the final files.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FinalCheck {
    Passed,
    Failed,
    /// It has not run, or was killed.
    Missing,
}

impl Course {
    /// Returns true if the final files are those of a kill.
    pub(super) fn was_killed(&self) -> bool {
        self.is_out_of_time || self.has_left_processes
    }
}

/// One of the two calls in the history, with its part of the log.
struct Call<'a> {
    history: &'a Lines,
    invocation: Event,
    output: Output,
}

fn cannot_run(error: io::Error) -> Error {
    Error::new(
        exit::UNAVAILABLE,
        format!("cannot run the commands: {error}"),
    )
}

impl Test<'_> {
    /// # Errors
    /// Exit code 66 if the setup fails, 64 if the check cannot be started, and 2 if the user interrupts the setup.
    pub(in crate::run) fn run_once(&self) -> Result<Course, Error> {
        let testbed = self.testbed;
        let launcher = self.launcher(None).map_err(cannot_run)?;
        self.set_up(&launcher)?;

        records::begin(testbed.directory, testbed.plan)?;
        Lines::create(testbed.directory.join(records::INJECTIONS))?;
        let history = Lines::create(testbed.directory.join(records::HISTORY))?;
        let began = testbed.cluster.begin_recording(testbed.plan);
        began.map_err(|reason| Error::new(exit::CANNOT_WRITE, reason))?;

        let directory = testbed.directory.display();
        testbed
            .progress
            .say(&format!("running the program; run directory {directory}"));

        // The times of files must separate the program from the setup and from the check.
        let start = SystemTime::now();
        sleep(TICK);
        let mut course = self.run_program(&launcher, &history).map_err(cannot_run)?;
        let program = start..SystemTime::now();
        sleep(TICK);
        self.options.program.input.check_size()?;

        if course.recording.is_some() {
            self.check_final_files(&mut course, program, &history)?;
        }
        history.check()?;
        Ok(course)
    }

    /// Returns the record of the first run.
    pub(in crate::run) fn ending(&self, course: &Course) -> RunEnd {
        let Testbed { plan, cluster, .. } = self.testbed;
        let commands = Commands {
            template: Some("crash".into()),
            chosen: vec![calls::CHECK.into(), calls::PROGRAM.into()],
            ..Commands::default()
        };

        let mut ending = RunEnd {
            interrupted: self.is_interrupted(),
            main_phase_ended_ns: course.ended_ns,
            main_phase_completed: !self.is_interrupted(),
            // There is no node that would have to recover.
            recovered_after_ns: Some(0),
            environment: host_info::facts(None),
            command_setup: setup::record(cluster, plan, &commands),
            template: commands.template,
            commands: commands.chosen,
            ..RunEnd::default()
        };
        cluster
            .diagnosis()
            .add_reports_of_commands(&mut ending.forbidden_lines);
        cluster
            .diagnosis()
            .close_logs(ending.forbidden_lines.iter_mut());
        ending
    }

    /// Returns a launcher for commands on the run's own disk.
    pub(super) fn launcher(&self, paths: Option<PathWatch>) -> io::Result<Launcher> {
        Launcher::new(View {
            directories: Vec::new(),
            disk: self.testbed.cluster.disks().syncs(NODE),
            paths,
            terminal: Some(self.shell.output()?),
        })
    }

    pub(super) fn is_interrupted(&self) -> bool {
        self.testbed.stop.by_user()
    }

    fn set_up(&self, launcher: &Launcher) -> Result<(), Error> {
        let Some(text) = &self.shell.texts.setup else {
            return Ok(());
        };
        let started = launcher.start(self.shell.command(text), Stdio::null(), true);
        let mut launched = started.map_err(cannot_run)?;

        let mut answer = Answer::new();
        let take = &mut |stream, bytes: &[u8]| answer.add(stream, bytes);
        let end = follow(
            &mut launched,
            self.shell.limit,
            &|| self.is_interrupted(),
            take,
        );
        let end = end.map_err(cannot_run)?;

        let last = last_lines(&without_controls(&answer.log), QUOTED_LINES).join("; ");
        let problem = match (end, end.problem()) {
            (End::Cancelled, _) => return Err(start::interrupted()),
            (_, None) => return Ok(()),
            (End::Late(limit), _) => format!(
                "did not end within {} and was killed: correct --setup, or give it more time with --command-timeout",
                humantime::format_duration(limit)
            ),
            (_, Some(status)) if last.is_empty() => {
                format!("{status}, and printed nothing: correct --setup")
            }
            (_, Some(status)) => format!("{status}: {last}"),
        };
        Err(Error::new(exit::MISSING, format!("the setup {problem}")))
    }

    fn run_program(&self, launcher: &Launcher, history: &Lines) -> io::Result<Course> {
        let testbed = self.testbed;
        let recording = testbed.cluster.recording().ok_or(io::ErrorKind::NotFound)?;
        recording.mark_ready();
        recording.mark(Mark::Request(0));

        let mut call = self.invoke(history, 0, calls::PROGRAM)?;
        let mut error_output = Vec::new();
        let take = &mut |_, bytes: &[u8]| {
            error_output.extend(bytes.iter().take(SEARCHED_BYTES - error_output.len()));
            call.output.add(bytes);
        };

        let limit = testbed.plan.stimulus.time;
        let disk = testbed.cluster.disks().of(NODE);
        let census = self.shell.has_errors.then(|| CallKinds::count_on(disk));
        let output = testbed.cluster.disks().of_output();
        let streams = Streams::watch(disk, output.ok_or(io::ErrorKind::NotFound)?);

        let began = Instant::now();
        let deadline = began + limit;
        let input = self.options.program.input.stdio()?;
        let mut launched = launcher.start(self.shell.program(), input, true)?;
        let mut end = follow(&mut launched, limit, &|| self.is_interrupted(), take)?;
        if end.code() == Some(0) {
            let cut_off =
                self.await_orphans(&mut launched, recording.recorder(), deadline, take)?;
            end = cut_off.unwrap_or(end);
        }

        let is_out_of_time = matches!(end, End::Late(_));
        if is_out_of_time {
            testbed
                .progress
                .say("the time is up (--time), so the program is killed");
        }
        let has_left_processes = launched.has_orphans();
        launched.kill()?;

        // All processes have ended, so the kernel has written their mapped pages.
        recording.mark(Mark::Reply(Reply {
            invocation: 0,
            answer: if is_out_of_time {
                recording::Answer::Error
            } else {
                recording::Answer::Write
            },
            watched: None,
        }));
        let recorded = recording.recorder().finish();

        let problem = end.problem().filter(|_| !is_out_of_time);
        let kind = match end {
            End::Cancelled => Kind::Info,
            _ if problem.is_some() => Kind::Fail,
            _ => Kind::Ok,
        };
        self.complete(call, kind, problem, end);

        Ok(Course {
            recording: recorded.filter(|_| kind == Kind::Ok),
            is_out_of_time,
            has_left_processes,
            error_output,
            route: lock(&streams).route(),
            program_time: began.elapsed(),
            calls: census.map(|census| census.finish(disk)).unwrap_or_default(),
            check: FinalCheck::Missing,
            check_time: Duration::ZERO,
            paths: Used::default(),
            shared_file: None,
            ended_ns: testbed.cluster.now_ns(),
        })
    }

    /// Lets the processes that the program has left finish their work. Returns an end if they are still at work.
    pub(super) fn await_orphans(
        &self,
        launched: &mut Launched<'_>,
        recorder: &Recorder,
        deadline: Instant,
        take: &mut dyn FnMut(Stream, &[u8]),
    ) -> io::Result<Option<End>> {
        let mut events = recorder.events();
        let mut quiet_since = Instant::now();

        while launched.has_orphans() && quiet_since.elapsed() < QUIET {
            if self.is_interrupted() {
                return Ok(Some(End::Cancelled));
            }
            sleep(LOOK_EVERY);
            launched.wait(Duration::ZERO, take)?;

            if recorder.events() > events {
                if Instant::now() > deadline {
                    return Ok(Some(End::Late(self.testbed.plan.stimulus.time)));
                }
                events = recorder.events();
                quiet_since = Instant::now();
            }
        }
        Ok(None)
    }

    fn check_final_files(
        &self,
        course: &mut Course,
        program: Range<SystemTime>,
        history: &Lines,
    ) -> Result<(), Error> {
        let shell = &self.shell;
        let watch = Watch::new(
            self.testbed.directory,
            &shell.work.join(calls::OUTPUT),
            program,
        );
        let launcher = self.launcher(Some(watch.hook())).map_err(cannot_run)?;
        let cancel = &|| self.is_interrupted();

        let began = Instant::now();
        let mut call = self.invoke(history, 1, calls::CHECK).map_err(cannot_run)?;
        let answer = shell.check(&launcher, shell.limit, cancel, &mut |bytes| {
            call.output.add(bytes)
        });
        let answer = answer.map_err(cannot_run)?;
        self.refuse_unusable_check(&answer)?;
        course.check_time = began.elapsed();
        course.paths = watch.take();

        let problem = answer.end.problem();
        course.check = match answer.end {
            End::Exited(_) if answer.problem().is_none() => FinalCheck::Passed,
            End::Exited(_) => FinalCheck::Failed,
            End::Late(_) | End::TooLong | End::Cancelled => FinalCheck::Missing,
        };
        let kind = match course.check {
            _ if problem.is_none() => Kind::Ok,
            FinalCheck::Failed if !course.was_killed() => Kind::Fail,
            _ => Kind::Info,
        };
        self.complete(call, kind, problem, answer.end);

        // Only a second call shows whether the names of those files are fixed.
        if course.check == FinalCheck::Passed && !course.paths.overwritten.is_empty() {
            shell
                .check(&launcher, shell.limit, cancel, &mut |_| {})
                .map_err(cannot_run)?;
            let again = watch.take().overwritten;
            course.shared_file = again
                .intersection(&course.paths.overwritten)
                .next()
                .cloned();
        }
        Ok(())
    }

    fn refuse_unusable_check(&self, answer: &Answer) -> Result<(), Error> {
        let flag = self.shell.judging.flag();
        let usage = |text: String| Err(Error::new(exit::USAGE, text));
        if answer.end == End::TooLong {
            return usage(format!(
                "{flag} prints more than 64 MiB: let the program write less, or pipe the dump through sha256sum"
            ));
        }
        let Some(code) = answer.end.code().filter(|code| *code != 0) else {
            return Ok(());
        };

        let said = last_lines(&without_controls(&answer.log), 1).concat();
        if CANNOT_START.contains(&code) {
            return usage(format!(
                "the check cannot be started (exit code {code}, \"{said}\"): correct {flag}, or make its program executable"
            ));
        }

        // An interpreter reports a missing script with an exit code of its own.
        let data = self.shell.disk.join(DATA);
        let mut scripts = self.shell.texts.unresolved.iter();
        match scripts
            .find(|path| !data.join(path).exists() && said.contains(&*path.to_string_lossy()))
        {
            Some(path) => usage(format!(
                "the check cannot be started, because {} does not exist: correct {flag}",
                quoted_path(path)
            )),
            None => Ok(()),
        }
    }

    /// Begins the call with this number, which counts from 0.
    fn invoke<'a>(&self, history: &'a Lines, number: u64, name: &str) -> io::Result<Call<'a>> {
        let cluster = self.testbed.cluster;
        let tool = Tool {
            name: name.into(),
            node: Some(NODE),
        };
        let output = Output::create(
            cluster.addresses(),
            tool,
            &format!("{name} #{}", number + 1),
        )?;

        let value = json!({ "call": number + 1 });
        let invocation = Event {
            time: cluster.began().elapsed(),
            node: Some(NODE.to_string().into()),
            ..Event::new(2 * number, Process::Client(0), Kind::Invoke, name, value)
        };
        history.append(&invocation);
        Ok(Call {
            history,
            invocation,
            output,
        })
    }

    fn complete(&self, mut call: Call<'_>, kind: Kind, problem: Option<String>, end: End) {
        let number = call.invocation.index / 2 + 1;
        let exit_code = end.code().filter(|code| *code != 0);
        let value = call
            .output
            .complete(number, kind, problem.as_deref(), exit_code);

        call.history.append(&Event {
            index: call.invocation.index + 1,
            time: self.testbed.cluster.began().elapsed(),
            kind,
            value: json!(value),
            error: problem.map(Into::into),
            ..call.invocation
        });
    }
}
