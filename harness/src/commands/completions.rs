//! `ordeal completions SHELL`: prints a script that completes commands and flags.

use std::io::Write as _;
use std::path::Path;

use clap::CommandFactory as _;
use clap_complete::Shell;

use crate::commands::args::Cli;

/// Prints the script for the name under which this program was started, `harness` or `ordeal`.
pub fn print(shell: Shell) {
    let started = std::env::args_os().next().unwrap_or_default();
    let name = match Path::new(&started).file_name() {
        Some(name) if name == "ordeal" => "ordeal",
        _ => "harness",
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut Cli::command(), name, &mut script);
    // Ignore an error: the reader may close the pipe early.
    let _ = std::io::stdout().write_all(&script);
}
