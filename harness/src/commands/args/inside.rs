//! Refuses `--shell-on-failure` and `--pcap` where they cannot work.

use std::io::IsTerminal as _;

use sandbox::links::LinkBackend;

use super::{Given, usage};
use crate::commands::morning::directory;
use crate::run::options::RunOptions;
use crate::run::shell::Shell;
use console::exit::Error;

/// Checks both flags. `in_all_modes` is true for the command `modes`.
///
/// # Errors
/// Exit code 64 if a flag cannot work.
pub(super) fn check(options: &RunOptions, given: &Given, in_all_modes: bool) -> Result<(), Error> {
    let is_on_saved_files = options.failed_state.is_some() || options.plan.runs_one_program();
    for flag in ["shell-on-failure", "pcap"] {
        if given.has(flag) && is_on_saved_files {
            return Err(usage(format!(
                "--{flag} does not work on a crash state: drop it, and start the state with the scripts in its directory"
            )));
        }
    }
    if options.pcap_mb.is_some() && options.plan.target.links != LinkBackend::Packets {
        return Err(usage(format!(
            "--pcap needs packet links, but this run has --links {}: a replay keeps its links, so start a new run with --links packets; the page of a run has its whole command",
            options.plan.target.links.name()
        )));
    }

    let Some(shell) = &options.shell else {
        return Ok(());
    };
    let replayed = options.command.replay.as_deref();
    let finding = replayed.map(directory::read).transpose()?.flatten();

    let problem = if options.swarm.is_some() {
        "needs a single run, but --nemesis swarm does many: use it with the --replay of a failed run"
    } else if in_all_modes {
        "needs a single run, but `ordeal modes` does many: use `ordeal run` with --replication"
    } else if options.repeat > 1 {
        "needs a single run: drop --repeat"
    } else if finding.is_some() && !given.has("repeat") {
        "needs a single run, but a finding is replayed several times: add --repeat 1"
    } else if matches!(shell, Shell::Interactive) && !std::io::stdin().is_terminal() {
        "needs a terminal: without one, give it a command, as in --shell-on-failure='ls -l $N1_DATA'"
    } else {
        return Ok(());
    };
    Err(usage(format!("--shell-on-failure {problem}")))
}
