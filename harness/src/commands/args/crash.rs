//! `ordeal crash`: turns its arguments into those of an ordinary run.

use std::ffi::OsString;

use clap::{Arg, Args};

use super::{Given, RunArgs, usage};
use console::exit::Error;
use records::plan::CrashCommand;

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
const OWN: [&str; 2] = ["setup", "check"];
/// Longest text of all commands together. A shell gets each command as one argument, whose length Linux limits.
const LONGEST_BYTES: usize = 32 << 10;

const AFTER_HELP: &str = "\
The setup and then the program run in a new, empty directory. Ordeal records the program's writes and fsyncs there, and builds the \
crash states: the files that a kill or a power loss could have left at each point. The check runs once on each crash state. \
A path such as ./load starts at the directory in which you call Ordeal.

Example:
  ordeal crash --setup ./create --check ./verify -- ./load 100

Exit code 0: the check passed on every tested state. 1: the check or the program failed. 2: the result is unknown.";

/// Arguments of `ordeal crash`.
#[derive(Debug, Args)]
#[command(mut_args = for_help, after_help = AFTER_HELP)]
pub struct CrashArgs {
    /// Shell command that prepares the directory before the program starts. Its files survive every crash.
    #[arg(long, value_name = "COMMAND", conflicts_with = "replay")]
    setup: Option<String>,
    /// Shell command that checks the files of one crash state. Exit code 0 passes, and any other fails. The file $ORDEAL_OUTPUT
    /// holds what the program had printed before that crash.
    #[arg(
        long,
        value_name = "COMMAND",
        required_unless_present = "replay",
        conflicts_with = "replay"
    )]
    check: Option<String>,
    /// The program under test and its arguments. The program runs once.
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

/// Hides the flags that concern clusters and clients, and rewords the help of the others where it speaks of those.
fn for_help(argument: Arg) -> Arg {
    match argument.get_long() {
        None => argument,
        Some("time") => argument
            .help("Time limit of the program, and time for the crash states: seconds, or a time such as 90s or 5m")
            .help_heading(None),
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
        let (Some(check), Some(program)) = (self.check, words.next()) else {
            return Ok(run);
        };
        if check.trim().is_empty() {
            return Err(usage(
                "--check is empty, so every crash state would pass: give a command that fails on wrong files",
            ));
        }

        let command = CrashCommand {
            setup: self.setup,
            check,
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

/// Returns the words of a command line that are Ordeal's own, without the program of `ordeal crash` and its arguments.
pub fn own_words(words: &[OsString]) -> &[OsString] {
    let end = words.iter().position(|word| word == "--");
    &words[..end.unwrap_or(words.len())]
}
