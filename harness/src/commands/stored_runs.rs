//! The commands that work on stored runs.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Subcommand;

use crate::commands::{compare, prune, redraw, serve};
use console::exit::{Error, RunVerdict};
use console::values::{address, whole};

/// Command for stored runs.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Serve a web page that lists all stored runs, with links to their reports.
    Serve {
        /// Directory that holds the runs.
        #[arg(default_value = "results", value_name = "DIRECTORY")]
        folder: PathBuf,
        /// Address to listen on. Only loopback addresses are accepted.
        #[arg(long, default_value = "127.0.0.1:7373", value_parser = address)]
        address: SocketAddr,
    },
    /// Rewrite the HTML report of a stored run, without running the checks again.
    Report {
        /// The run's directory, such as results/latest.
        run: PathBuf,
    },
    /// Compare stored runs with a baseline run: verdict, throughput, latency, and outages by fault.
    Compare {
        /// The directories of two to eight runs. The first run is the baseline.
        #[arg(required = true, num_args = 2..=8)]
        runs: Vec<PathBuf>,
        /// Exit with code 3 if a run's outages are significantly longer than the baseline's.
        #[arg(long)]
        fail_if_slower: bool,
    },
    /// Delete old valid runs. Without --yes, only list the runs that would be deleted.
    Prune {
        /// Directory that holds the runs.
        #[arg(default_value = "results", value_name = "DIRECTORY")]
        folder: PathBuf,
        /// Number of newest runs to keep.
        #[arg(long, default_value = "20", allow_negative_numbers = true, value_parser = whole::<usize>(0, u64::MAX))]
        keep: usize,
        /// Also delete runs that were not valid.
        #[arg(long)]
        all: bool,
        /// Really delete the runs, instead of listing them.
        #[arg(long)]
        yes: bool,
    },
}

/// Does it. Only `compare` can have another verdict than valid.
///
/// # Errors
/// A folder is missing or damaged, or cannot be written.
pub fn act(command: &Command) -> Result<RunVerdict, Error> {
    match command {
        Command::Serve { folder, address } => serve::serve(folder, *address)?,
        Command::Report { run } => redraw::redraw(run)?,
        Command::Compare {
            runs,
            fail_if_slower,
        } => return compare::compare(runs, *fail_if_slower),
        Command::Prune {
            folder,
            keep,
            all,
            yes,
        } => prune::prune(folder, *keep, *all, *yes)?,
    }
    Ok(RunVerdict::Valid)
}
