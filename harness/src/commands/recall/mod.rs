//! `ordeal recall`: lets the swarm search for known bugs, and measures how often and how soon it finds them. They are
//! planted into `node`, or published ones of real databases. Healthy databases show whether the checks accuse wrongly.

mod planted;
mod planted_table;
mod published;
mod published_table;
mod tries;

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use crate::commands::args::{self, RecallArgs};
use crate::run::options::RunOptions;
use cluster::os::host_info;
use console::exit::{Error, RunVerdict};
use console::markdown::code;
use console::stdout::{self, print_line};
use records::own_files::Kind;
use records::series::journal::Journal;
use records::series::recall::Try;
use records::{cannot_write, write_whole};
use tries::{Hunt, Tries};

/// File of all tries. A later call adds to it.
const JOURNAL: &str = "recall.jsonl";
/// File of the table.
const TABLE: &str = "recall.md";

/// Does the tries that are missing, and prints the table of all. Returns 1 if a check accused the healthy
/// node or a control.
///
/// # Errors
/// There is no such bug, the node cannot be built, or the results cannot be written.
pub fn run(args: &RecallArgs) -> Result<RunVerdict, Error> {
    Kind::RecallTable.check(&args.out.join(TABLE), "--out")?;

    let (all, is_partial, (table, is_accused)) = match &args.published {
        Some(folder) => {
            let bugs = published::read(folder, &args.bugs)?;
            let (all, is_partial) = hunt(published::hunts(&bugs, args)?, args)?;
            let judged = published_table::markdown(&bugs, &all, budget(args).as_secs_f64());
            (all, is_partial, judged)
        }
        None => {
            let (all, is_partial) = hunt(planted::hunts(args)?, args)?;
            let table = planted_table::markdown(&all, args.system.is_none());
            let is_accused = planted::is_accused(&all);
            (all, is_partial, (table, is_accused))
        }
    };
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let day = host_info::utc_compact();
    let page = format!(
        "{} on {cores} cores, {}:\n\n{}{table}",
        code(&command(args)),
        &day[..8],
        cost(&all)
    );
    let path = args.out.join(TABLE);
    write_whole(&path, page.as_bytes()).map_err(|error| cannot_write(&path, &error))?;
    page.lines().for_each(|line| print_line!("{line}"));
    Ok(match (is_accused, is_partial) {
        (true, _) => RunVerdict::Invalid,
        (false, true) => RunVerdict::Unknown,
        (false, false) => RunVerdict::Valid,
    })
}

/// Returns a paragraph with Ordeal's share of the CPU time, if any episode has measured its CPU time.
fn cost(tries: &[Try]) -> String {
    let ordeal_s: f64 = tries.iter().map(|searched| searched.cpu.ordeal_s).sum();
    let nodes_s: f64 = tries.iter().map(|searched| searched.cpu.nodes_s).sum();
    if ordeal_s == 0.0 {
        return String::new();
    }
    let percent = 100.0 * ordeal_s / (ordeal_s + nodes_s);
    format!("Ordeal itself used {percent:.0} % of the CPU time of the episodes.\n\n")
}

/// Does the tries that the journal lacks. Returns all, and whether some are still missing.
fn hunt(hunts: Vec<Hunt>, args: &RecallArgs) -> Result<(Vec<Try>, bool), Error> {
    // Tries of other builds, other budgets or with less of the machine cannot be compared.
    let mut build = vec![checksum(Path::new("/proc/self/exe"))];
    if args.published.is_none() {
        build.extend(planted::programs()?.iter().map(|program| checksum(program)));
        build.extend(args.system.iter().map(|file| checksum(Path::new(file))));
    }
    let (budget, together) = (budget(args).as_secs_f64(), args.together);
    let series = format!(
        "recall {budget} s, {:?} x {together}, {build:x?}",
        args.jobs
    );
    let mut journal: Journal<Try> = Journal::open(&args.out.join(JOURNAL), &series)?;
    if args.fresh && !journal.results().is_empty() {
        journal.begin_anew()?;
    }
    let tries = Tries::new(&hunts, args, journal);
    let (left, stored) = (tries.left(), tries.stored());
    stdout::complain(&format!(
        "{left} tries of at most {budget:.0} s, {together} at a time; {stored} are stored in {}",
        args.out.display()
    ));
    tries.run(together)?;
    let is_partial = tries.stored() < stored + left;
    Ok((tries.results(), is_partial))
}

/// Returns the time of one try.
fn budget(args: &RecallArgs) -> Duration {
    let usual = if args.published.is_some() { 600 } else { 120 };
    args.budget.unwrap_or(Duration::from_secs(usual))
}

/// Returns the options of runs with these flags. With `is_blind` the swarm draws everything else.
fn options(flags: &[String], is_blind: bool, args: &RecallArgs) -> Result<RunOptions, Error> {
    let mut all: Vec<OsString> = flags.iter().map(Into::into).collect();
    all.extend(["--out".into(), args.out.clone().into()]);

    // A real release has other bugs too. An episode that one of them stops would start no copy on its crash states.
    if !is_blind || args.published.is_none() {
        all.push("--stop-on-violation".into());
    }
    if is_blind {
        all.extend([
            "--nemesis=swarm".into(),
            format!("--time={}", budget(args).as_secs_f64()).into(),
        ]);
        all.extend(args.jobs.map(|jobs| format!("--jobs={jobs}").into()));
    }
    args::one_of_many(all)
}

/// Returns a checksum of a file. One that cannot be read is found out later.
fn checksum(file: &Path) -> u32 {
    crc32c::crc32c(&std::fs::read(file).unwrap_or_default())
}

fn command(args: &RecallArgs) -> String {
    let flags = [
        args.system.as_ref().map(|file| format!("--system {file}")),
        (args.published.as_ref()).map(|folder| format!("--published {}", folder.display())),
        (!args.bugs.is_empty()).then(|| format!("--bugs {}", args.bugs.join(","))),
        Some(format!(
            "--budget {}s --tries {}",
            budget(args).as_secs_f64(),
            args.tries
        )),
        args.jobs.map(|jobs| format!("--jobs {jobs}")),
        (args.together > 1).then(|| format!("--together {}", args.together)),
    ];
    format!(
        "ordeal recall {}",
        Vec::from_iter(flags.into_iter().flatten()).join(" ")
    )
}
