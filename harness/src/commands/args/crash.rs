//! `ordeal crash`: turns its arguments into those of an ordinary run.

use std::ffi::OsString;
use std::time::Duration;

use clap::{Arg, Args};

use super::{Given, RunArgs, usage};
use crate::run::program::ProgramOptions;
use crate::run::program::input::Input;
use console::exit::Error;
use records::plan::{CrashCommand, Judging, Plan};

/// The flags of a run that `ordeal crash` has too.
const OF_RUN: &[&str] = &[
    "artifacts",
    "artifacts-limit",
    "assume-changed",
    "command-timeout",
    "crash-model",
    "disk-model",
    "env",
    "github",
    "interrupted-is",
    "jobs",
    "json-lines",
    "junit",
    "keep",
    "known",
    "label",
    "out",
    "pass-env",
    "quiet",
    "repeat",
    "replay",
    "sandbox",
    "seed",
    "time",
    "unknown-is",
    "verbose",
];
/// Its own flags.
const OWN: [&str; 6] = [
    "setup",
    "dump",
    "acknowledgements",
    "check",
    "lenient",
    "errors",
];
/// The default of `--time`.
const USUAL_TIME: Duration = Duration::from_secs(60);
/// Longest text of all commands together. A shell gets each command as one argument, whose length Linux limits.
const LONGEST_BYTES: usize = 32 << 10;

const AFTER_HELP: &str = "\
The setup and then the program run in a new, empty directory. Ordeal records the program's writes and fsyncs there, and builds the \
crash states: the files that a kill or a power loss could have left at each point. The dump or the check runs on each crash state. \
A path such as ./load starts at the directory in which you call Ordeal.

Examples:
  ordeal crash --setup ./create --dump 'sqlite3 db .dump' -- ./load 100
  ordeal crash --setup ./create --check ./verify -- ./load 100

Exit code 0: every tested state passed. 1: a state or the program failed. 2: the test proves too little, and the verdict says why.";

/// Arguments of `ordeal crash`.
#[derive(Debug, Args)]
#[command(mut_args = for_help, after_help = AFTER_HELP)]
pub struct CrashArgs {
    /// Shell command that prepares the directory before the program starts. Its files survive every crash.
    #[arg(long, value_name = "COMMAND", conflicts_with = "replay")]
    setup: Option<String>,
    /// Shell command that prints the data. On each crash state, it must print what it prints at the program's last line of output
    /// before that crash, or at the next line.
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["replay", "check", "lenient"])]
    dump: Option<String>,
    /// With --dump: regular expression for the printed lines that are acknowledgements [default: all lines]
    #[arg(
        long,
        value_name = "REGEX",
        value_parser = regular_expression,
        requires = "dump",
        conflicts_with = "check"
    )]
    acknowledgements: Option<regex::bytes::Regex>,
    /// Shell command that checks the files of one crash state. Exit code 0 passes, and any other fails. The file $ORDEAL_OUTPUT
    /// holds what the program had printed before that crash.
    #[arg(long, value_name = "COMMAND", conflicts_with = "replay")]
    check: Option<String>,
    /// Accept a check that also passes if the program's files are lost or full of garbage, as the check of a cache may.
    #[arg(long, conflicts_with = "replay", hide_short_help = true)]
    lenient: bool,
    /// Also run the program again for each kind of call on its files, and fail that call with EIO or fill the disk there. The
    /// program may then exit with an error, but the check must pass.
    #[arg(long, conflicts_with = "replay")]
    errors: bool,
    /// The program under test and its arguments. Without --errors, the program runs once.
    #[arg(
        value_name = "PROGRAM",
        last = true,
        required_unless_present = "replay",
        conflicts_with = "replay"
    )]
    program: Vec<String>,
    #[command(flatten)]
    run: RunArgs,
}

/// The library's error draws the pattern and an arrow, and names the mistake in its last line.
fn regular_expression(text: &str) -> Result<regex::bytes::Regex, String> {
    regex::bytes::Regex::new(text).map_err(|error| {
        let error = error.to_string();
        let mistake = error.lines().last().unwrap_or_default();
        let mistake = mistake.trim_start_matches("error: ");
        format!("give a regular expression such as '^saved ' ({mistake})")
    })
}

/// Hides the flags that concern clusters and clients, and rewords the help of the others where it speaks of those.
fn for_help(argument: Arg) -> Arg {
    match argument.get_long() {
        None => argument,
        Some("time") => argument
            .help("Time limit of the program, and time for the crash states: seconds, or a time such as 90s or 5m [default: 60s, and then until each kind of crash point is tested]")
            .hide_default_value(true)
            .help_heading(None),
        Some("jobs") => reworded(argument, "Number of crash states that are tested at the same time [default: one for each core]"),
        Some("interrupted-is") => argument.hide(true),
        Some("command-timeout") => argument
            .help("Time limit of the setup, and of each call of the check [default: 30s]")
            .hide_short_help(false)
            .help_heading(None),
        Some("seed") => argument
            .help("Seed that picks the crash states, if there are too many to test all [default: random]")
            .help_heading(None),
        Some("crash-model") => reworded(
            argument,
            "Crashes to simulate: power-loss (kills and power losses), or process (only kills, which lose no written data) [default: power-loss]",
        ),
        Some("disk-model") => argument.hide_short_help(false).help_heading(None),
        Some("env") => reworded(argument, "Set a variable for the setup, the program and the check. May be repeated"),
        Some("pass-env") => reworded(
            argument,
            "Pass a variable of your environment on to the setup, the program and the check. May be repeated",
        ),
        Some("replay") => reworded(
            argument,
            "Run the check again on the failed crash state of an earlier run. If the program has changed, run the whole test again",
        ),
        Some("assume-changed") => reworded(
            argument,
            "With --replay: run the whole test again, even if Ordeal sees no change. Use this flag after a fix in an imported module",
        ),
        Some("repeat") => argument.help("Run the test N times, and count the verdicts"),
        Some("keep") => argument
            .help("Files that a valid run keeps: all; failed (not the program's data); or figures (only the plan, the verdict and the report) [default: all; failed with --repeat]")
            .hide_possible_values(true),
        Some("verbose") => argument.help("Print a debug log, and keep it in the run's directory"),
        Some("known") => argument.help("File of known failures, which do not fail the test"),
        Some(flag) if OF_RUN.contains(&flag) || OWN.contains(&flag) => argument,
        Some(_) => argument.hide(true),
    }
}

/// Gives a flag another help text, and shows it among the first flags.
fn reworded(argument: Arg, help: &'static str) -> Arg {
    argument
        .help(help)
        .hide_short_help(false)
        .help_heading(None)
}

impl CrashArgs {
    /// Returns the flags of the run that tests the program.
    ///
    /// # Errors
    /// Exit code 64 if a flag has no meaning here, or a command is empty or too long.
    pub fn into_run(self, given: &mut Given) -> Result<RunArgs, Error> {
        let mut run = self.run;
        let mut flags = given.names().into_iter();
        if let Some(flag) = flags.find(|flag| !OF_RUN.contains(&&**flag) && !OWN.contains(&&**flag))
        {
            return Err(usage(format!(
                "--{flag} does not work with `ordeal crash`: drop it, or put it after the program if it is the program's"
            )));
        }

        let mut words = self.program.into_iter();
        let Some(program) = words.next() else {
            return Ok(run);
        };
        let (judging, check) = match (self.dump, self.check) {
            (Some(dump), _) => (Judging::Dump, dump),
            (None, Some(check)) if self.lenient => (Judging::Lenient, check),
            (None, Some(check)) => (Judging::ExitCode, check),
            (None, None) => {
                return Err(usage(
                    "nothing judges the crash states: give --dump with a command that prints the data, or --check with a command that fails on wrong files",
                ));
            }
        };
        if check.trim().is_empty() {
            return Err(usage(format!(
                "{} is empty, so every crash state would pass: give a command that reads the program's files",
                judging.flag()
            )));
        }

        if self.errors && judging == Judging::Dump {
            return Err(usage(
                "--errors needs --check, because --dump cannot know which data is right after a failed commit",
            ));
        }

        let command = CrashCommand {
            has_errors: self.errors,
            acknowledgements: self.acknowledgements.map(|pattern| pattern.to_string()),
            setup: self.setup,
            check,
            judging,
            program,
            arguments: words.collect(),
        };
        run.system = command.to_string();
        if run.system.len() > LONGEST_BYTES {
            return Err(usage(
                "the commands are longer than 32 KiB: move them into scripts",
            ));
        }

        run.nemesis = "none".into();
        run.crash_states = true;
        given.add("nemesis");
        Ok(run)
    }
}

/// Returns the choices of `ordeal crash` that its plan does not have. `repeat` is the number of its runs.
///
/// # Errors
/// Exit code 66 if the standard input cannot be kept for several runs.
pub(super) fn options(
    jobs: Option<u16>,
    repeat: u32,
    given: &Given,
    plan: &Plan,
) -> Result<ProgramOptions, Error> {
    let Some(command) = CrashCommand::of_system(&plan.target.system) else {
        return Ok(ProgramOptions::default());
    };

    Ok(ProgramOptions {
        jobs,
        // A replay has only the time in its plan.
        tests_every_kind: !given.has("time") && plan.stimulus.time == USUAL_TIME,
        input: if repeat > 1 || command.has_errors {
            Input::for_repeats()?
        } else {
            Input::Inherited
        },
    })
}

/// Returns the words of a command line that are Ordeal's own, without the program of `ordeal crash` and its arguments.
pub fn own_words(words: &[OsString]) -> &[OsString] {
    let end = words.iter().position(|word| word == "--");
    &words[..end.unwrap_or(words.len())]
}
