//! `--schedule DIRECTORY`: runs each schedule file of a directory once, side by side. A campaign begins with such runs too.

use std::collections::VecDeque;
use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use serde_json::json;

use crate::commands::args::schedule_file::ScheduleFile;
use crate::commands::args::{self, Given, RunArgs};
use crate::commands::ci::Ci;
use crate::run;
use crate::run::options::RunOptions;
use crate::run::progress::Style;
use crate::scheduler::{Limits, Outcome, Scheduler};
use crate::series::{self, Job, Slot, Source};
use console::counts::counted;
use console::exit::{self, Error, RunVerdict};
use console::stdout::{self, print_line};
use records::cannot_write;
use records::series::record::{Purpose, Record};
use verdict::keep::Keep;

/// Returns the runs of a directory's schedules, in the order of their names. `jobs_of` plans the runs of one file.
///
/// # Errors
/// Exit code 66 if the directory has no schedule. If files have mistakes, prints them all, and has the code of the first.
pub fn read(
    directory: &Path,
    mut jobs_of: impl FnMut(&ScheduleFile) -> Result<Vec<Job>, Error>,
) -> Result<Vec<Job>, Error> {
    let place = directory.display();
    let missing = |problem| Error::new(exit::MISSING, format!("{place}: {problem}"));
    let entries = fs::read_dir(directory);
    let entries =
        entries.map_err(|error| missing(format!("cannot read schedules there: {error}")))?;
    let mut paths = Vec::from_iter(entries.flatten().map(|entry| entry.path()));
    paths.retain(|path| !name_of(path).starts_with('.'));
    paths.sort();

    let mut jobs = Vec::new();
    let mut mistakes = Vec::new();
    for path in paths
        .iter()
        .filter(|path| path.is_dir() || name_of(path).ends_with(".toml"))
    {
        match plan_file(path, &mut jobs_of) {
            Ok(planned) => jobs.extend(planned),
            Err(error) => {
                stdout::complain(&format!("{} cannot run: {}", name_of(path), error.message));
                mistakes.push((error.code, name_of(path).to_string()));
            }
        }
    }

    // A suite that passes without one of its tests would hide a regression, so nothing runs.
    if let [(code, ref first), ..] = mistakes[..] {
        let files = counted(mistakes.len(), "file");
        let text =
            format!("no run has begun, because {files} in {place} cannot run, such as {first}");
        return Err(Error::new(code, text));
    }
    if jobs.is_empty() {
        return Err(missing(
            "it has no schedule: add a file NAME.toml with a [[fault]]".into(),
        ));
    }
    Ok(jobs)
}

fn plan_file(
    path: &Path,
    jobs_of: impl FnOnce(&ScheduleFile) -> Result<Vec<Job>, Error>,
) -> Result<Vec<Job>, Error> {
    let file = (!path.is_dir()).then(|| ScheduleFile::read(path));
    if let Some(file) = file.transpose()?.filter(|file| !file.is_other_file) {
        return jobs_of(&file);
    }

    stdout::complain(&format!(
        "{}: skipped, as it is no schedule",
        path.display()
    ));
    Ok(Vec::new())
}

fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().display().to_string()
}

/// Returns the run of a file that these flags describe. `suffix` follows the file's name in the run's name.
///
/// # Errors
/// As for [`args::one_of_many`].
pub fn job(file: &ScheduleFile, suffix: &str, flags: RunArgs, given: &Given) -> Result<Job, Error> {
    let keep = flags.keep.unwrap_or(Keep::Failed);
    let options = args::options(flags, given, false)?;
    run::check_installed(&options)?;

    let name = name_of(&file.path) + suffix;
    Ok(Job {
        purpose: Purpose::Schedule(name.clone()),
        ..Job::search(name, 0, RunOptions { keep, ..options })
    })
}

/// Returns the record of a schedule whose run has not begun, so that the job cannot pass without it.
pub fn missed(job: &Job, reason: &str) -> Record {
    let plan = &job.options.plan;

    Record {
        system: plan.target.system.clone(),
        workload: plan.stimulus.workload.clone(),
        faults: plan.stimulus.nemesis.join(","),
        seed: plan.stimulus.seed,
        sentence: format!("it did not run: {reason}"),
        command: plan.origin.command.clone(),
        purpose: job.purpose.clone(),
        ..Record::default()
    }
}

/// Runs the schedules in `directory`, and returns the worst verdict. `flags` are those of the command line `words`.
///
/// # Errors
/// A flag or a file has a mistake, a run cannot start, or results cannot be written.
pub fn run(directory: &Path, flags: &RunArgs, words: &[OsString]) -> Result<RunVerdict, Error> {
    let began = Instant::now();
    if flags.repeat > 1 || flags.live.is_some() || flags.shell_on_failure.is_some() {
        let text = "--repeat, --live and --shell-on-failure are for a single schedule: drop the flag, or name one file of the directory";
        return Err(Error::new(exit::USAGE, text));
    }

    let ci = Ci::new(&flags.ci, None)?;
    let jobs = read(directory, |file| {
        let (flags, given) = file.join(words)?;
        let mut job = job(file, "", *flags, &given.without("jobs"))?;
        job.options.known = ci.known.clone();
        Ok(vec![job])
    })?;
    let options = jobs[0].options.clone();
    ci.warn_of_misspelt_faults(&Vec::from_iter(
        jobs.iter().map(|job| &job.options.plan.target),
    ));

    let mut suite = Suite {
        waiting: jobs.into(),
        at_once: flags.jobs.map(usize::from),
        records: Vec::new(),
    };
    let mut scheduler = Scheduler::new(Limits::for_source(1))?;
    let broken = series::run(&mut suite, None, &mut scheduler, Duration::ZERO)?;
    for job in std::mem::take(&mut suite.waiting) {
        suite.add(&job, missed(&job, broken.map_or("", series::Break::reason)));
    }

    let records = Vec::from_iter(&suite.records);
    let worst = records
        .iter()
        .min_by_key(|record| (record.run.is_none(), record.verdict().rank()));
    if let Some(run) = worst.and_then(|record| directory_of(record, &options)) {
        records::make_latest(&run).map_err(|error| cannot_write(&run, &error))?;
    }

    if options.shown.style != Style::JsonLines {
        let count = counted(records.len(), "schedule");
        let took_s = began.elapsed().as_secs_f64();
        print_line!("{count} in {took_s:.0} s: {}", report::tally(&records));
    }
    ci.publish_records(&options, suite.records, broken.is_some())
}

fn directory_of(record: &Record, options: &RunOptions) -> Option<PathBuf> {
    Some(options.out.join(record.run.as_ref()?))
}

struct Suite {
    waiting: VecDeque<Job>,
    /// Number of runs at a time. `None` fits it to the machine.
    at_once: Option<usize>,
    records: Vec<Record>,
}

impl Suite {
    /// Keeps the result of a file, and prints its line.
    fn add(&mut self, job: &Job, record: Record) {
        let report = directory_of(&record, &job.options).map(|run| run.join(records::REPORT));
        let report = report
            .filter(|report| report.exists())
            .map(|report| report.display().to_string());
        let has_passed = record.verdict() == RunVerdict::Valid;

        let mut line = format!("{}: {}", job.name, record.result());
        if record.has_failed() && job.options.known.excuses(&record.failures) {
            line += " (known)";
        }
        line.extend(
            report
                .iter()
                .filter(|_| !has_passed)
                .map(|report| format!(" See {report}")),
        );

        match job.options.shown.style {
            Style::JsonLines => stdout::json(
                &json!({"type": "schedule", "name": job.name, "text": line, "exit_code": record.verdict(), "report": report}),
            ),
            Style::Quiet if has_passed => {}
            Style::Quiet | Style::People => print_line!("{line}"),
        }
        self.records.push(record);
    }
}

impl Source for Suite {
    type Entry = ();

    fn next(&mut self, slot: &Slot) -> Option<Job> {
        self.waiting
            .pop_front_if(|job| slot.has_room_among(self.at_once, &job.options.plan.stimulus))
    }

    fn ended(&mut self, job: &Job, record: Record, _: &Outcome) -> Result<Option<()>, Error> {
        self.add(job, record);
        Ok(Some(()))
    }
}
