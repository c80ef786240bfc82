//! Output for continuous integration: a JUnit file, annotations and a summary for GitHub Actions.

mod github;
mod unfinished;

use std::path::Path;

use crate::checks;
use crate::commands::args::{CiArgs, UnknownIs};
use crate::commands::artifacts;
use crate::report::{CiRun, counted, junit};
use crate::scheduler::Outcome;
use crate::store::assertions::{Assertions, Reach};
use crate::store::campaign::Record;
use crate::store::failures::{Kinds, Known, RunFailure, entry_for};
use crate::store::plan::Plan;
use crate::store::verdict::VerdictFile;
use crate::store::{self, cannot_write, write_whole};
use crate::util::exit::{self, Failure};
use crate::util::stdout;

pub use unfinished::Outputs;

/// Reads a finished run for the output. Files that are missing leave gaps in it.
pub fn judged(folder: &Path, exit_code: u8) -> CiRun {
    let plan: Option<Plan> = store::read_json(&folder.join(store::PLAN)).ok();
    let verdict: Option<VerdictFile> = store::read_json(&folder.join(store::VERDICT)).ok();
    let figures = verdict.as_ref().and_then(|file| file.figures.as_ref());
    let seconds = figures.map_or(0.0, |figures| figures.seconds);
    let failures = plan.as_ref().zip(verdict.as_ref());
    let failures = failures.map(|(plan, verdict)| RunFailure::all_of(folder, plan, verdict));
    let checks = verdict.map_or(Vec::new(), |file| file.verdicts);
    let worst = checks
        .first()
        .map(|worst| checks::plain(&worst.summary).to_owned());
    CiRun {
        name: plan.as_ref().map_or("run".into(), |plan| {
            let faults = match &plan.nemesis[..] {
                [] => "none".into(),
                faults => faults.join(","),
            };
            format!("{} {} {faults}", plan.system, plan.workload)
        }),
        seed: plan.as_ref().map(|plan| plan.seed),
        exit_code,
        sentence: worst.unwrap_or_else(|| "the run was not checked".into()),
        command: plan.map_or(String::new(), |plan| plan.command),
        report: Some(folder.join(store::REPORT)).filter(|report| report.is_file()),
        seconds,
        assertions: checks
            .iter()
            .find_map(Assertions::of)
            .unwrap_or_default()
            .assertions,
        checks,
        failures: failures.unwrap_or_default(),
    }
}

/// Reads a run in which no client worked. It may have ended before it wrote a verdict.
pub fn unjudged(outcome: &Outcome) -> CiRun {
    let mut run = judged(&outcome.folder, outcome.code);
    if run.checks.is_empty() {
        run.sentence = format!("the run {}", outcome.exit);
    }
    run
}

/// Reads a run of the campaign in the folder `out` for the output.
pub fn of_record(record: &Record, out: &Path) -> CiRun {
    let folder = record.run.as_ref().map(|run| out.join(run));
    let read = folder.map(|folder| judged(&folder, record.exit_code));
    let (report, checks) = read.map_or((None, Vec::new()), |run| (run.report, run.checks));
    CiRun {
        name: record.combination(),
        seed: Some(record.seed),
        exit_code: record.exit_code,
        sentence: record.sentence.clone(),
        command: record.command.clone(),
        report,
        seconds: record.took_s,
        checks,
        failures: record.failures.clone(),
        assertions: record.assertions.clone(),
    }
}

/// Gives a record of an old version the signatures of its failures, if its run is still in `out`.
pub fn add_signatures(record: &mut Record, out: &Path) {
    let is_old = record.has_failed() && record.failures.is_empty();
    if let Some(run) = record.run.as_ref().filter(|_| is_old) {
        record.failures = judged(&out.join(run), record.exit_code).failures;
    }
}

/// The flags for CI, with the failures that do not fail the job.
pub struct Ci<'a> {
    args: &'a CiArgs,
    /// Known failures.
    pub known: Known,
}

impl<'a> Ci<'a> {
    /// Reads the file of `--known`. Without that flag it reads `usual`, if that file exists.
    ///
    /// # Errors
    /// As for [`Known::read`].
    pub fn new(args: &'a CiArgs, usual: Option<&Path>) -> Result<Ci<'a>, Failure> {
        let known = match (&args.known, usual) {
            (Some(path), _) => Known::read(path)?,
            (None, Some(path)) => Known::read_if_there(path)?,
            (None, None) => Known::default(),
        };
        Ok(Ci { args, known })
    }

    /// Returns the exit code with which a run counts for the job.
    pub fn code(&self, run: &CiRun) -> u8 {
        self.known.code(run.exit_code, &run.failures)
    }

    /// Writes what the flags ask for, and returns the exit code for CI. `code` is that of all runs.
    ///
    /// # Errors
    /// Exit code 73 if a file cannot be written.
    pub fn publish(&self, runs: &[CiRun], code: u8) -> Result<u8, Failure> {
        let (args, known) = (self.args, &self.known);
        let kinds = Kinds::of(known, runs.iter().map(|run| &run.failures[..]));
        // A single run has printed its verdict already.
        if known.path.is_some() || runs.len() > 1 {
            self.list(&kinds);
        }
        let unreached =
            Reach::of(runs.iter().flat_map(|run| &run.assertions)).unreached(runs.len());
        let unreached = unreached.as_ref().map(|found| (found, args.fail_unreached));
        if let Some((found, _)) = unreached.filter(|(_, fails)| *fails || runs.len() > 1) {
            stdout::complain(&format!("{}:", found.heading));
            found
                .all
                .iter()
                .for_each(|one| stdout::complain(&format!("  {one}")));
        }
        if let Some(path) = &args.junit {
            let written = write_whole(path, junit(runs, known, unreached).as_bytes());
            written.map_err(|error| cannot_write(path, &error))?;
        }
        if let Some(folder) = &args.artifacts {
            artifacts::write(folder, args.artifacts_limit, runs, known)?;
        }
        if args.github {
            github::publish(runs, &kinds, unreached)?;
        }
        if args.fail_unreached && unreached.is_some() {
            return Ok(exit::worst([code, exit::UNKNOWN]));
        }
        if code == exit::UNKNOWN && args.unknown_is == UnknownIs::Ok {
            stdout::complain("the result is unknown, which counts as ok here (--unknown-is ok)");
            return Ok(exit::VALID);
        }
        Ok(code)
    }

    /// Prints the kinds of failure, the entries to paste for new ones, and the entries that no run needed.
    fn list(&self, kinds: &Kinds<'_>) {
        let mut lines = Vec::from_iter(kinds.sentence());
        for kind in &kinds.all {
            let runs = counted(kind.runs.len() as u64, "run");
            let reason = kind.known.map(|entry| format!(" ({})", entry.reason));
            let (word, reason) = (kind.word(), reason.unwrap_or_default());
            lines.push(format!("  {word}, in {runs}: {}{reason}", kind.signature));
        }
        let path = self.known.path.as_deref();
        let file = path.map_or("a file for --known".into(), |path| {
            path.display().to_string()
        });
        for entry in &kinds.unused {
            let (line, name) = (entry.begins_at, entry.name());
            lines.push(format!(
                "{file}:{line}: this known failure did not occur this time: {name}"
            ));
        }
        let new = kinds.all.iter().filter(|kind| kind.known.is_none());
        for (number, kind) in new.enumerate() {
            if number == 0 {
                lines.push(format!(
                    "To accept a new failure, paste its entry into {file} and give the reason:"
                ));
            }
            lines.push(String::new());
            lines.extend(
                entry_for(kind.signature, &Default::default())
                    .lines()
                    .map(String::from),
            );
        }
        lines.iter().for_each(|line| stdout::complain(line));
    }
}
