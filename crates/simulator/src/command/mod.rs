//! Command line of the simulator.
//!
//! | exit code | meaning |
//! |---|---|
//! | 0 | no check failed |
//! | 1 | a check failed; with `--table` or `--witnesses`: a planted bug was not found |
//! | 2 | `--sometimes`: a rare situation never occurred |
//! | 64 | wrong usage |
//! | 73 | `--witnesses`: the file cannot be written |

mod campaign;
#[cfg(feature = "planted-bugs")]
mod table;

use std::ops::Range;
use std::process::ExitCode;

use clap::Parser;
use nix::time::{ClockId, clock_gettime};
use simulator::run;
use simulator::scenario::Scenario;

/// Runs real nodes in a simulated world that follows from a seed, and checks everything they do.
///
/// Exit codes: 0 no check failed, 1 a check failed, 2 a rare situation was never seen
/// (--sometimes), 64 wrong usage.
#[derive(Clone, Parser)]
#[command(version)]
pub(crate) struct Arguments {
    /// Seeds to run: one, or a range without its end, such as 0..1000.
    #[arg(long, default_value = "0..100", value_parser = range)]
    seeds: Range<u64>,
    /// Time in which clients work and faults act in each run, in simulated milliseconds; 30000, or
    /// 3000 in a search for planted bugs.
    #[arg(long)]
    ms: Option<u64>,
    /// Number of clients.
    #[arg(long, default_value_t = 6)]
    clients: usize,
    /// Number of voters; by default each seed draws its own.
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=5))]
    nodes: Option<u16>,
    /// Fails unless the runs saw every rare situation.
    #[arg(long)]
    sometimes: bool,
    /// Injects only these faults of the seed's list, by number: `3,5,9`, or `none`.
    #[arg(long)]
    keep: Option<String>,
    /// Prints every message, change of role, client operation and fault.
    #[arg(long)]
    trace: bool,
    /// Maximum number of runs to shorten a failing run; 0 switches shortening off.
    #[arg(long, default_value_t = 300)]
    shrink: u32,
    /// Stops after this number of failing seeds.
    #[arg(long, default_value_t = 10)]
    stop_after: u64,
    /// Number of seeds that run at the same time.
    #[arg(long, default_value_t = 1)]
    jobs: usize,
    /// Plants this bug in all nodes.
    #[cfg(feature = "planted-bugs")]
    #[arg(long)]
    bug: Option<node::bugs::Bug>,
    /// Prints how soon the checks find each planted bug, or those whose name contains a text.
    #[cfg(feature = "planted-bugs")]
    #[arg(long, num_args = 0..=1, default_missing_value = "")]
    table: Option<String>,
    /// Number of searches for each planted bug, each from another seed.
    #[cfg(feature = "planted-bugs")]
    #[arg(long, default_value_t = 20)]
    trials: u64,
    /// Number of seeds after which a search gives up; by default only its time counts.
    #[cfg(feature = "planted-bugs")]
    #[arg(long)]
    patience: Option<u64>,
    /// CPU time in seconds after which a search gives up; 60 without --patience.
    #[cfg(feature = "planted-bugs")]
    #[arg(long)]
    search_time: Option<f64>,
    /// Writes a short failing scenario for each planted bug to this file.
    #[cfg(feature = "planted-bugs")]
    #[arg(long)]
    witnesses: Option<std::path::PathBuf>,
}

impl Arguments {
    /// Returns the arguments of a search for planted bugs. Short runs find most bugs sooner.
    #[cfg(feature = "planted-bugs")]
    fn of_search(mut self) -> Arguments {
        self.ms = self.ms.or(Some(3_000));
        if self.patience.is_none() {
            self.search_time = self.search_time.or(Some(60.0));
        }
        self
    }

    fn scenario(&self, seed: u64) -> Scenario {
        let scenario = Scenario::sized(seed, self.ms.unwrap_or(30_000), self.clients, self.nodes);
        match &self.keep {
            None => scenario,
            Some(kept) => {
                let numbers = kept.split(',').filter_map(|number| number.parse().ok());
                scenario.keep(&numbers.collect())
            }
        }
    }
}

/// Runs the command line and returns the exit code.
pub(crate) fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    run::keep_panics();
    #[cfg(feature = "planted-bugs")]
    {
        if let Some(names) = &arguments.table {
            return table::print(&arguments.clone().of_search(), names);
        }
        if let Some(path) = &arguments.witnesses {
            return table::write_witnesses(&arguments.clone().of_search(), path);
        }
        node::bugs::replace(arguments.bug.as_slice());
    }
    campaign::run(&arguments)
}

/// Returns the CPU time that this thread has used, in nanoseconds.
fn spent() -> u64 {
    clock_gettime(ClockId::CLOCK_THREAD_CPUTIME_ID).map_or(0, |time| {
        time.tv_sec() as u64 * 1_000_000_000 + time.tv_nsec() as u64
    })
}

fn range(text: &str) -> Result<Range<u64>, String> {
    let bad = |_| format!("{text:?} is neither a number nor a range such as 0..1000");
    match text.split_once("..") {
        Some((first, end)) => Ok(first.parse().map_err(bad)?..end.parse().map_err(bad)?),
        None => {
            let seed: u64 = text.parse().map_err(bad)?;
            Ok(seed..seed + 1)
        }
    }
}
