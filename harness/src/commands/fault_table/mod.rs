//! `ordeal table`: runs every fault alone against databases, several at a time, and writes a table
//! of the results. If it is stopped, the same command goes on where it stopped.

mod cells;
mod markdown;
mod trial;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use crate::commands::args::TableArgs;
use crate::scheduler::{Limits, Outcome, Scheduler};
use crate::series::{self, Break, Job, Slot, Source};
use cells::Cell;
use cluster::os::host_info;
use console::counts::counted;
use console::exit::{self, Error, RunVerdict};
use console::stdout::{self, print_line};
use records::series::journal::{self, Journal};
use records::series::record::Record;
use records::{cannot_write, write_whole};
use trial::{Measured, Trial};

use stdx::digest;

/// Runs each fault that works with a database, each in its own process. Prints a row for each run
/// and returns the worst verdict. When all runs have ended, also writes the table to a file. An
/// interrupt is passed on to the current runs, and no others begin.
///
/// # Errors
/// A run cannot begin: a database or a fault is unknown, or something is not installed.
pub fn print(args: &TableArgs) -> Result<RunVerdict, Error> {
    let cells = cells::of(args)?;
    if cells.iter().all(|cell| cell.run.is_err()) {
        let text = "no fault that was asked for can act here: choose others (`ordeal list faults --system SYSTEM`), or other --links";
        return Err(Error::new(exit::UNAVAILABLE, text));
    }
    let series = series(args);
    let path = journal::path(&args.out, &series);
    let mut journal = Journal::open(&path, &series)?;
    if args.fresh {
        journal.begin_anew()?;
    }
    let mut table = Table {
        args,
        count: cells.iter().filter(|cell| cell.run.is_ok()).count(),
        next: 0,
        cells,
        trials: journal.results().clone(),
    };
    let before = journal.results().len();
    if before > 0 {
        let count = table.count;
        let text = format!(
            "the same table was stopped after {before} of {count} runs and goes on there; --fresh begins anew"
        );
        stdout::complain(&text);
    }
    let mut scheduler = Scheduler::new(Limits::of_jobs(args.jobs.into()))?;
    let broken = series::run(
        &mut table,
        Some(&mut journal),
        &mut scheduler,
        Duration::ZERO,
    )?;
    table.print(journal, broken)
}

/// Returns the text that identifies the table. A table with other flags or with a changed system file
/// is another one, and can be made at the same time.
fn series(args: &TableArgs) -> String {
    let same = TableArgs {
        jobs: 0,
        fresh: false,
        out: PathBuf::new(),
        ..args.clone()
    };
    let files = args
        .system
        .iter()
        .filter_map(|name| databases::file::path_in(name));
    let contents: Vec<u32> = files
        .map(|file| digest::with_file(0, file).unwrap_or_default())
        .collect();
    format!("{} {same:?} {contents:?}", env!("CARGO_PKG_VERSION"))
}

/// The runs of the table.
struct Table<'a> {
    args: &'a TableArgs,
    cells: Vec<Cell>,
    /// Position of the next run in `cells`.
    next: usize,
    /// Number of runs.
    count: usize,
    /// Results by the name of their cell, also of runs that ended early.
    trials: BTreeMap<String, Trial>,
}

impl Cell {
    fn trial(&self, verdict: Option<RunVerdict>, measured: Result<Measured, String>) -> Trial {
        Trial {
            system: self.system.clone(),
            fault: self.fault.clone(),
            verdict,
            run: None,
            measured,
        }
    }

    /// Returns the results of the run. If files are missing, they say how the process ended.
    fn ended(&self, verdict: RunVerdict, outcome: &Outcome) -> Trial {
        let measured = Measured::of(&outcome.folder);
        let why = || outcome.cut_short.clone();
        let measured = measured.map_err(|_| why().unwrap_or_else(|| outcome.exit.to_string()));
        let name = outcome.folder.file_name().filter(|_| measured.is_ok());
        Trial {
            run: name.map(|name| self.folder().join(name)),
            ..self.trial(Some(verdict), measured)
        }
    }
}

impl Source for Table<'_> {
    type Entry = Trial;

    fn next(&mut self, _: &Slot) -> Option<Job> {
        while let Some(cell) = self.cells.get(self.next) {
            self.next += 1;
            if let Ok(options) = &cell.run
                && !self.trials.contains_key(&cell.name())
            {
                return Some(Job::search(cell.name(), self.next - 1, (**options).clone()));
            }
        }
        None
    }

    fn ended(
        &mut self,
        job: &Job,
        record: Record,
        outcome: &Outcome,
    ) -> Result<Option<Trial>, Error> {
        let cell = &self.cells[job.position];
        let trial = cell.ended(record.verdict(), outcome);
        self.trials.insert(cell.name(), trial.clone());

        let name = if self.args.system.len() == 1 {
            &cell.fault
        } else {
            &job.name
        };
        let verdict = record.verdict().word();
        stdout::complain(&format!(
            "{} of {}: {name} {verdict}",
            self.trials.len(),
            self.count
        ));

        Ok(series::is_final(&record, outcome).then_some(trial))
    }
}

impl Table<'_> {
    /// Returns the results of all cells, also of those without a run.
    fn trials(&self, broken: Option<Break>) -> Vec<Trial> {
        let why = broken.unwrap_or(Break::Interrupted).reason();
        let trial = |cell: &Cell| match (&cell.run, self.trials.get(&cell.name())) {
            (Err(reason), _) => cell.trial(None, Err(format!("not here: {reason}"))),
            (Ok(_), Some(trial)) => trial.clone(),
            (Ok(_), None) => {
                cell.trial(Some(RunVerdict::Unknown), Err(format!("not begun: {why}")))
            }
        };
        self.cells.iter().map(trial).collect()
    }

    /// Prints the table and returns the worst verdict. If all runs have ended, also writes the
    /// file and deletes the journal.
    fn print(self, journal: Journal<Trial>, broken: Option<Break>) -> Result<RunVerdict, Error> {
        let trials = self.trials(broken);
        markdown::HEAD
            .lines()
            .for_each(|line| print_line!("{line}"));
        for trial in &trials {
            print_line!("{}", markdown::line(trial));
        }
        if journal.results().len() == self.count {
            write(self.args, &trials)?;
            journal.delete()?;
        } else {
            stdout::complain("run the same command again to resume");
        }
        Ok(RunVerdict::worst(
            trials.iter().filter_map(|trial| trial.verdict),
        ))
    }
}

/// Writes the table to a file beside the runs.
fn write(args: &TableArgs, trials: &[Trial]) -> Result<(), Error> {
    let systems: Vec<&str> = args.system.iter().map(String::as_str).collect();
    // The trials are sorted by system, and each system has the same faults.
    let faults = trials.len() / systems.len();
    let rows: Vec<(&str, Vec<&Trial>)> = (0..faults)
        .map(|at| {
            let row: Vec<&Trial> = trials.iter().skip(at).step_by(faults).collect();
            (row[0].fault.as_str(), row)
        })
        .collect();
    let utc = host_info::utc_compact();
    let about = format!(
        "Each fault acted alone, for {} s, on {} with {} operations a second. Ordeal {}, {}.",
        args.time.as_secs_f64(),
        counted(args.nodes, "node"),
        args.rate,
        env!("CARGO_PKG_VERSION"),
        humantime::format_rfc3339_seconds(SystemTime::now()),
    );
    let path = args.out.join(format!("{utc}-table.md"));
    let page = markdown::page(&about, &systems, &rows);
    write_whole(&path, page.as_bytes()).map_err(|error| cannot_write(&path, &error))?;
    stdout::complain(&format!("table: {}", path.display()));
    Ok(())
}
