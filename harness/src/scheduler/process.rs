//! The process of one run. The scheduler starts the harness again and hands the run over on its
//! standard input. So the run does exactly what was checked before, and no secret is on a command
//! line or in a file.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Seek as _, Write as _};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::SystemTime;

use nix::sys::memfd::{MFdFlags, memfd_create};
use sandbox::isolation::Wanted;
use sandbox::process::Process;
use serde::{Deserialize, Serialize};

use crate::run;
use crate::run::FailedState;
use crate::run::options::{OutputOptions, RunOptions};
use crate::run::program::ProgramOptions;
use crate::run::program::input::Input;
use crate::run::progress::Style;
use crate::run::repeat_command::RepeatCommand;
use crate::run::sought::Sought;
use cluster::os::debug_log;
use cluster::os::environment::Variables;
use console::exit::{self, Error, RunVerdict};
use console::program;
use console::secrets::placeholders;
use databases::file::images;
use records::plan::Plan;
use records::run::seen::Earlier;
use verdict::checks::slo::Slo;
use verdict::failures::Known;
use verdict::keep::Keep;

/// Hidden subcommand of the harness that does a run of the scheduler.
pub const COMMAND: &str = "planned-run";

/// A run on its way to its process. Paths are not texts, because they may not be valid UTF-8.
#[derive(Serialize, Deserialize)]
struct Handed {
    plan: Plan,
    folder: OsString,
    binary: Option<OsString>,
    slo: Option<Slo>,
    style: Style,
    live: Option<SocketAddr>,
    sandbox: Wanted,
    variables: Vec<(OsString, OsString)>,
    /// Values of the placeholders in the plan.
    credentials: BTreeMap<String, String>,
    keep: Keep,
    earlier: Option<Earlier>,
    /// Content of the file of known failures.
    known: String,
    sought: Option<Sought>,
    coverage: Option<OsString>,
    failed_state: Option<FailedState>,
    pcap_mb: Option<u64>,
    jobs: Option<u16>,
    tests_every_kind: bool,
    /// Path of the standard input of `ordeal crash`.
    input: Option<PathBuf>,
    is_verbose: bool,
    /// The time from which a lookup of an image's tag holds.
    began: SystemTime,
    /// Name of this program in advice and in commands.
    program: String,
}

/// Starts the process of a run in the reserved `folder`. Without a `log` its output goes where that
/// of this process goes.
///
/// # Errors
/// Exit code 70 if the process cannot start.
pub fn start(
    program: &Path,
    options: &RunOptions,
    folder: &Path,
    log: Option<&Path>,
) -> Result<Process, Error> {
    let handed = Handed {
        plan: (*options.plan).clone(),
        folder: folder.into(),
        binary: options.binary.as_ref().map(Into::into),
        slo: options.slo.clone(),
        style: options.shown.style,
        live: options.shown.live,
        sandbox: options.sandbox,
        variables: options.variables.pairs(),
        credentials: placeholders::with_current(|placeholders| placeholders.values()),
        keep: options.keep,
        earlier: options.earlier.clone(),
        known: options.known.text.clone(),
        sought: options.sought.clone(),
        coverage: options.coverage.as_ref().map(Into::into),
        failed_state: options.failed_state.clone(),
        pcap_mb: options.pcap_mb,
        jobs: options.program.jobs,
        tests_every_kind: options.program.tests_every_kind,
        input: options.program.input.path(),
        is_verbose: debug_log::is_on(),
        began: *images::BEGAN.get_or_init(SystemTime::now),
        program: program::name().into(),
    };
    let start = || -> io::Result<Process> {
        // This file is only in memory.
        let mut input = File::from(memfd_create(c"run", MFdFlags::MFD_CLOEXEC)?);
        input.write_all(&serde_json::to_vec(&handed)?)?;
        input.rewind()?;
        let mut command = Command::new(program);
        // The folder is only for people who list the processes.
        command.arg0("harness").arg(COMMAND).arg(folder);
        command.stdin(Stdio::from(input));
        Process::spawn_with_input(command, log)
    };
    start().map_err(|error| {
        let text = format!("cannot start the run in {}: {error}", folder.display());
        Error::new(exit::INTERNAL, text)
    })
}

/// Does the run on standard input, and returns its verdict. This is the other side of `start`.
///
/// # Errors
/// As for [`run::run`]. Exit code 64 if standard input has no run.
pub fn execute() -> Result<RunVerdict, Error> {
    // `from_reader` would compile the readers of the whole plan a second time.
    let input = io::read_to_string(io::stdin()).unwrap_or_default();
    let handed: Handed = serde_json::from_str(&input).map_err(|_| {
        let text = format!("{COMMAND} is for the harness itself: use `ordeal run`");
        Error::new(exit::USAGE, text)
    })?;
    program::inherit_name(handed.program);
    images::BEGAN.get_or_init(|| handed.began);
    placeholders::with_current(|placeholders| placeholders.adopt(handed.credentials));
    if handed.is_verbose {
        debug_log::start();
    }
    let folder = Path::new(&handed.folder);
    let options = RunOptions {
        plan: Box::new(handed.plan),
        binary: handed.binary.map(Into::into),
        out: folder.parent().unwrap_or(folder).into(),
        folder: Some(folder.into()),
        slo: handed.slo,
        shown: OutputOptions {
            style: handed.style,
            live: handed.live,
        },
        sandbox: handed.sandbox,
        repeat: 1,
        variables: Variables::from_pairs(handed.variables),
        keep: handed.keep,
        command: RepeatCommand::default(),
        notes: Vec::new(),
        warnings: Vec::new(),
        swarm: None,
        assumes_change: false,
        earlier: handed.earlier,
        known: Known::from_text(handed.known),
        sought: handed.sought,
        coverage: handed.coverage.map(Into::into),
        failed_state: handed.failed_state,
        shell: None,
        pcap_mb: handed.pcap_mb,
        program: ProgramOptions {
            jobs: handed.jobs,
            tests_every_kind: handed.tests_every_kind,
            input: Input::open(handed.input.as_deref())?,
        },
    };
    options.hide_secrets();
    run::run(&options).map(|(verdict, _)| verdict)
}
