//! Starts the user's three commands with their directories and variables, and waits for their ends.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use recording::{Acknowledgements, Timeline};
use regex::bytes::Regex;
use sandbox::descriptors;
use sandbox::process::{Exit, Launched, Launcher, Stream};

use super::answer::{Answer, MOST_DUMP_BYTES};
use super::environment;
use crate::run::options::RunOptions;
use crate::run::phases::Testbed;
use cluster::Cluster;
use cluster::os::environment::ask_for_backtraces;
use console::exit::{self, Error};
use databases::file::crash::{SHELL, Translation};
use records::cannot_write;
use records::node::NodeId;
use records::plan::{CrashCommand, Judging};
use records::run::calls::{self, DATA, HOME, TEMPORARY};

/// The node that has the program's disk.
pub(super) const NODE: NodeId = NodeId(1);

/// Time between two looks at an interrupt and at the time limit.
pub(super) const LOOK_EVERY: Duration = Duration::from_millis(50);

/// Returns true if a command must end although it has time left.
pub(super) type Cancel<'a> = &'a (dyn Fn() -> bool + Sync);

/// How a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Exited(ExitStatus),
    /// It still ran at this time limit.
    Late(Duration),
    /// It is a dump that has passed its limit.
    TooLong,
    Cancelled,
}

impl End {
    pub(super) fn code(self) -> Option<i32> {
        match self {
            End::Exited(status) => status.code(),
            End::Late(_) | End::TooLong | End::Cancelled => None,
        }
    }

    /// Returns a clause such as `exited with 0`, for a command that has met an injected error.
    pub(super) fn after_error(self) -> String {
        match self {
            End::Late(_) => "hung and was killed".into(),
            _ => self.problem().unwrap_or("exited with 0".into()),
        }
    }

    /// Returns a clause such as `exited with 1`. `None` after a success.
    pub(super) fn problem(self) -> Option<String> {
        match self {
            End::Exited(status) => {
                let exit = Exit {
                    status,
                    last_line: None,
                };
                (!status.success()).then(|| exit.status_only())
            }
            End::Late(limit) => Some(format!(
                "did not end within {} (--command-timeout) and was killed",
                humantime::format_duration(limit)
            )),
            End::TooLong => Some("printed more than 64 MiB".into()),
            End::Cancelled => Some("was cut off by the end of the run".into()),
        }
    }
}

/// All that the commands of one test share.
pub(super) struct Shell {
    pub(super) texts: Translation,
    pub(super) judging: Judging,
    /// True for `--errors`.
    pub(super) has_errors: bool,
    /// The pattern of `--acknowledgements`.
    pub(super) marks: Option<Regex>,
    /// Time limit of the setup and of each check.
    pub(super) limit: Duration,
    /// The directory with the data directory, `$HOME` and `$TMPDIR`. All commands see their files at this path.
    pub(super) disk: PathBuf,
    /// The directory with `$ORDEAL_OUTPUT`.
    pub(super) work: PathBuf,
    cluster: Arc<Cluster>,
    /// The variables in which the commands differ from the other programs of a run.
    variables: BTreeMap<OsString, OsString>,
}

impl Shell {
    /// Also creates the directories on the run's own disk.
    pub(super) fn new(
        testbed: Testbed<'_>,
        options: &RunOptions,
        command: &CrashCommand,
        temporary: Option<&Path>,
    ) -> Result<Shell, Error> {
        let cluster = testbed.cluster;
        let suite = cluster.protocols().suite;
        let suite =
            suite.ok_or_else(|| Error::new(exit::INTERNAL, "the system has no commands"))?;

        let disk = cluster.addresses().node_folder(NODE);
        let unwritable = |error| cannot_write(&disk, &error);
        let short_path = create_directories(&disk, temporary).map_err(unwritable)?;

        let mut usual = suite.call(SHELL.as_ref(), Some(NODE));
        ask_for_backtraces(&mut usual);
        let mut variables = BTreeMap::new();
        for (name, value) in usual.get_envs() {
            variables.extend(value.map(|value| (name.to_owned(), value.to_owned())));
        }
        variables.extend(environment::choosing_code(
            &std::env::current_dir().map_err(unwritable)?,
        ));
        variables.insert("HOME".into(), disk.join(HOME).into());
        variables.insert("TMPDIR".into(), short_path.join(TEMPORARY).into());
        variables.extend(options.variables.pairs());

        let common = cluster.addresses().command(SHELL);
        variables.retain(|name, value| {
            let mut given = common.get_envs();
            !given.any(|pair| pair == (name.as_os_str(), Some(value.as_os_str())))
        });

        let marks = command.acknowledgements.as_deref().map(Regex::new);
        let marks = marks.transpose();
        Ok(Shell {
            marks: marks.map_err(|error| Error::new(exit::USAGE, error.to_string()))?,
            texts: Translation::of(command)?,
            judging: command.judging,
            has_errors: command.has_errors,
            limit: testbed.plan.limits().command.unwrap_or(suite.ends_within()),
            work: disk.with_file_name(calls::HOST),
            disk,
            cluster: cluster.clone(),
            variables,
        })
    }

    pub(super) fn command(&self, text: &str) -> Command {
        // The harness has raised its own limit, and a launcher cannot lower that for a child.
        let text = match descriptors::original_limits() {
            Some((soft, _)) => format!("ulimit -Sn {soft}; {text}"),
            None => text.to_owned(),
        };

        let mut command = self.cluster.addresses().command(SHELL);
        command
            .args(["-c", &text])
            .current_dir(self.disk.join(DATA));
        command.envs(&self.variables);
        command
    }

    /// Returns the command of the program under test.
    pub(super) fn program(&self) -> Command {
        let mut command = self.command(&self.texts.program);
        // Python then needs no terminal to flush its lines, and a program that finds a terminal keeps its lines plain.
        for name in ["PYTHONUNBUFFERED", "NO_COLOR"] {
            if command.get_envs().all(|(given, _)| given != name) {
                command.env(name, "1");
            }
        }
        command
    }

    /// Returns the canonical path of `$ORDEAL_OUTPUT`.
    pub(super) fn output(&self) -> io::Result<PathBuf> {
        Ok(self.work.canonicalize()?.join(calls::OUTPUT))
    }

    pub(super) fn acknowledgements(&self, timeline: &Timeline) -> io::Result<Acknowledgements> {
        timeline.acknowledgements(|line| self.marks.as_ref().is_none_or(|it| it.is_match(line)))
    }

    /// Runs the check or the dump, and kills all processes that it leaves. `log` gets all output but the dump itself.
    pub(super) fn check(
        &self,
        launcher: &Launcher,
        limit: Duration,
        cancel: Cancel<'_>,
        log: &mut dyn FnMut(&[u8]),
    ) -> io::Result<Answer> {
        let command = self.command(&self.texts.check);
        let mut launched = launcher.start(command, Stdio::null(), self.judging != Judging::Dump)?;

        let mut answer = Answer::new();
        let is_too_long = AtomicBool::new(false);
        let cancel = &|| cancel() || is_too_long.load(Relaxed);
        let end = follow(&mut launched, limit, cancel, &mut |stream, bytes| {
            answer.add(stream, bytes);
            is_too_long.store(answer.dump.len() > MOST_DUMP_BYTES, Relaxed);
            if stream == Stream::Error {
                log(bytes);
            }
        })?;
        answer.finish(if is_too_long.into_inner() {
            End::TooLong
        } else {
            end
        });
        Ok(answer)
    }
}

/// Returns a short path to the disk, because the path of a socket in `$TMPDIR` has at most 107 bytes.
fn create_directories(disk: &Path, temporary: Option<&Path>) -> io::Result<PathBuf> {
    for name in [DATA, HOME, TEMPORARY] {
        fs::create_dir_all(disk.join(name))?;
    }
    // The commands may run as several users.
    fs::set_permissions(disk.join(TEMPORARY), Permissions::from_mode(0o1777))?;

    let Some(temporary) = temporary else {
        return Ok(disk.into());
    };
    let link = temporary.join("disk");
    symlink(disk, &link)?;
    Ok(link)
}

/// Passes the output of a command to `take`, until its first process ends or must be killed.
pub(super) fn follow(
    launched: &mut Launched<'_>,
    limit: Duration,
    cancel: Cancel<'_>,
    take: &mut dyn FnMut(Stream, &[u8]),
) -> io::Result<End> {
    let began = Instant::now();
    loop {
        if let Some(status) = launched.wait(LOOK_EVERY, take)? {
            return Ok(End::Exited(status));
        }
        if cancel() {
            return Ok(End::Cancelled);
        }
        if began.elapsed() > limit {
            return Ok(End::Late(limit));
        }
    }
}
