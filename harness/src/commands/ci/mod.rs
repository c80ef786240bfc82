//! The end of a job: its findings on the terminal, a JUnit file, output for GitHub Actions, and its verdict.

mod github;
mod misspelt;
mod offers;
mod unfinished;

use std::path::Path;

use crate::commands::args::{CiArgs, UnknownIs};
use crate::commands::artifacts;
use crate::run::options::RunOptions;
use crate::series::record;
use console::exit::{Error, RunVerdict};
use console::stdout::{complain, complain_in_paragraph};
use records::own_files::Kind;
use records::plan::CrashCommand;
use records::plan::Target;
use records::run::assertions::Reach;
use records::run::load;
use records::series::record::Record;
use records::{cannot_write, write_whole};
use report::{CiFinding, CiJob, CiRun, junit};
use verdict::failures::Known;
use verdict::findings::{Night, Summary, Tolerance};

pub use unfinished::Outputs;

/// The flags for CI, with the failures that do not fail the job.
pub struct Ci<'a> {
    args: &'a CiArgs,
    /// Known failures.
    pub known: Known,
}

/// How a command ends. Commands differ in this on purpose.
pub struct Ending<'a> {
    /// Directory of the runs.
    pub out: &'a Path,
    /// How many runs may prove nothing without `--unknown-is ok`.
    pub tolerance: Tolerance,
    /// Why the job is unknown at best, such as missing runs or shards.
    pub why_incomplete: Option<&'a str>,
    /// True if `out` has a page and the directories of the findings.
    pub has_page: bool,
}

impl<'a> Ci<'a> {
    /// Reads the file of `--known`. Without that flag it reads `usual`, if that file exists.
    ///
    /// # Errors
    /// As for [`Known::read`]. Exit code 73 if an output would replace a file of the user.
    pub fn new(args: &'a CiArgs, usual: Option<&Path>) -> Result<Ci<'a>, Error> {
        let known = match (&args.known, usual) {
            (Some(path), _) => Known::read(path)?,
            (None, Some(path)) => Known::read_if_there(path)?,
            (None, None) => Known::default(),
        };

        if let Some(path) = &args.junit {
            Kind::Junit.check(path, "--junit")?;
        }
        if let Some(folder) = &args.artifacts {
            artifacts::check(folder, false)?;
        }
        Ok(Ci { args, known })
    }

    /// Checks that the artifacts of a job with a page of findings replace no file of the user.
    ///
    /// # Errors
    /// Exit code 73 if they would.
    pub fn check_room_for_findings(&self) -> Result<(), Error> {
        let mut folders = self.args.artifacts.iter();
        folders.try_for_each(|folder| artifacts::check(folder, true))
    }

    /// Warns of each fault that a known entry names, and that none of its systems has.
    pub fn warn_of_misspelt_faults(&self, targets: &[&Target]) {
        for (entry, problem) in misspelt::faults(&self.known, targets) {
            complain(&format!(
                "{}:{}: {problem}",
                self.known_file(),
                entry.begins_at
            ));
        }
    }

    /// Publishes the runs of one plan. Each is a directory and its verdict.
    ///
    /// # Errors
    /// As for [`Ci::publish`].
    pub fn publish_stored<'r>(
        &self,
        options: &RunOptions,
        runs: impl IntoIterator<Item = (&'r Path, RunVerdict)>,
        was_interrupted: bool,
    ) -> Result<RunVerdict, Error> {
        let records = runs.into_iter().map(|(directory, reported)| {
            let plan = load::plan(directory).ok();
            let stored = record::read(directory, plan.as_ref().unwrap_or(&options.plan), reported);
            record::without_secrets(stored)
        });
        self.publish_records(options, records.collect(), was_interrupted)
    }

    /// Returns true if the user has given `--unknown-is ok`.
    pub fn accepts_unknown(&self) -> bool {
        self.args.unknown_is == UnknownIs::Ok
    }

    /// Publishes the runs of one plan. `was_interrupted` is true if an interrupt has prevented further runs.
    ///
    /// # Errors
    /// As for [`Ci::publish`].
    pub fn publish_records(
        &self,
        options: &RunOptions,
        records: Vec<Record>,
        was_interrupted: bool,
    ) -> Result<RunVerdict, Error> {
        let is_incomplete = was_interrupted && options.plan.contract.interrupted_is_unknown;
        let ending = Ending {
            out: &options.out,
            tolerance: Tolerance::None,
            why_incomplete: is_incomplete.then_some("it was interrupted"),
            has_page: false,
        };
        self.publish(
            &Summary::of_one_plan(&Night::default().with(records), &self.known),
            &ending,
        )
    }

    /// Prints the findings, writes what the flags ask for, and returns the job's verdict.
    ///
    /// # Errors
    /// Exit code 73 if a file cannot be written.
    pub fn publish(&self, summary: &Summary<'_>, ending: &Ending<'_>) -> Result<RunVerdict, Error> {
        let args = self.args;
        let is_single = summary.night.records.len() == 1 && !ending.has_page;
        let verdict = self.verdict(summary, ending, is_single);

        let reach = Reach::of(summary.night.records.iter().flat_map(|run| &run.assertions));
        let undeclared = reach.unknown().filter(|_| args.fail_unreached);

        let findings = summary.findings.iter();
        let job = CiJob {
            headline: summary.headline(),
            findings: findings
                .map(|finding| {
                    CiFinding::of(finding, summary, ending.has_page.then_some(ending.out))
                })
                .collect(),
            unused: summary.unused_entries(),
            broad: summary.broad_entries(),
            why_unknown: (verdict == RunVerdict::Unknown)
                .then(|| why_unknown(summary, ending, is_single))
                .flatten(),
            unreached: reach.unreached(summary.runs.len()).or(undeclared),
            fails_unreached: args.fail_unreached,
            runs: summary
                .runs
                .iter()
                .map(|record| CiRun::of(record, ending.out, &self.known))
                .collect(),
            is_single,
        };
        // The user of `ordeal crash` has no campaign that would offer the entries.
        let mut systems = summary.findings.iter().map(|finding| &finding.system);
        let is_of_program = systems.any(|system| CrashCommand::of_system(system).is_some());
        self.print(&job);
        if !job.is_single || self.known.path.is_some() || is_of_program {
            offers::publish(&job, ending.out, &self.known_file());
        }

        if let Some(unfinished) = summary.unfinished_recovery() {
            complain_in_paragraph(&unfinished);
        }

        if let Some(path) = &args.junit {
            write_whole(path, junit(&job).as_bytes())
                .map_err(|error| cannot_write(path, &error))?;
        }
        if let Some(folder) = &args.artifacts {
            let morning = ending
                .has_page
                .then_some((ending.out, &summary.findings[..]));
            artifacts::write(folder, args.artifacts_limit, &job.runs, morning)?;
        }
        if args.github {
            github::publish(&job)?;
        }

        let is_unreached = job.fails_unreached && job.unreached.is_some();
        Ok(if is_unreached {
            RunVerdict::worst([verdict, RunVerdict::Unknown])
        } else {
            verdict
        })
    }

    fn verdict(&self, summary: &Summary<'_>, ending: &Ending<'_>, is_single: bool) -> RunVerdict {
        let strict = summary.verdict(ending.tolerance);
        if ending.why_incomplete.is_some() {
            return RunVerdict::worst([strict, RunVerdict::Unknown]);
        }
        if !self.accepts_unknown() {
            return strict;
        }

        let lenient = summary.verdict(if is_single {
            Tolerance::All
        } else {
            Tolerance::Half
        });
        if lenient != strict {
            complain(
                "some runs proved nothing, apart from any known failures; that counts as ok here (--unknown-is ok)",
            );
        }
        lenient
    }

    fn print(&self, job: &CiJob<'_>) {
        // A single run has printed its verdict already.
        if !job.is_single || self.known.path.is_some() {
            self.print_findings(job);
        }

        if let Some(unreached) = job
            .unreached
            .as_ref()
            .filter(|_| job.fails_unreached || !job.is_single)
        {
            complain(&format!("{}:", unreached.heading));
            unreached
                .all
                .iter()
                .for_each(|assertion| complain_in_paragraph(&format!("  {assertion}")));
        }

        let was_lenient = self.known.path.is_some() || self.args.unknown_is == UnknownIs::Ok;
        if let Some(why) = job
            .why_unknown
            .as_ref()
            .filter(|_| !job.is_single || was_lenient)
        {
            complain_in_paragraph(&format!("the job is unknown: {why}"));
        }
    }

    fn known_file(&self) -> String {
        self.known
            .path
            .as_ref()
            .map_or("a file for --known".into(), |path| {
                path.display().to_string()
            })
    }

    fn print_findings(&self, job: &CiJob<'_>) {
        job.headline.iter().for_each(|headline| complain(headline));
        for finding in job.findings.iter().filter(|finding| finding.is_news) {
            complain_in_paragraph(&format!("  {}", finding.heading));
            finding
                .details
                .iter()
                .for_each(|line| complain_in_paragraph(&format!("    {line}")));
            for line in finding.crash_state.iter().filter(|_| !job.is_single) {
                complain(&format!("    {line}"));
            }

            if let Some(command) = finding.command.as_ref().filter(|_| !job.is_single) {
                complain(&format!("    repeat: {command}"));
            }
        }

        for entry in &job.unused {
            let place = format!("{}:{}", self.known_file(), entry.begins_at);
            complain(&format!(
                "{place}: this known failure did not occur this time: {}",
                entry.with_reason()
            ));
        }
    }
}

/// Says why a job is unknown. `None` if its only run has said that.
fn why_unknown(summary: &Summary<'_>, ending: &Ending<'_>, is_single: bool) -> Option<String> {
    if let Some(gap) = summary.missing_check() {
        Some(gap.to_string())
    } else if let Some(undecided) = &summary.undecided {
        Some(undecided.to_string())
    } else if let Some(reason) = ending.why_incomplete {
        Some(reason.into())
    } else if summary.runs.is_empty() {
        Some("no run finished".into())
    } else if let Some(system) = summary.never_run() {
        Some(format!(
            "{} was not tested, because the budget ended first: give more --budget",
            summary.name_of(system)
        ))
    } else if let Some(system) = summary.only_surveyed() {
        Some(format!(
            "{system} was only measured, not tested: give it more time or more seeds"
        ))
    } else {
        let is_most = !is_single && summary.proves_too_little();
        let most = is_most.then(|| "most runs that searched for failures proved nothing".into());

        // Such a run is counted as failed, so no other line says that it is also unknown.
        let excused = summary
            .deciding_run(RunVerdict::Unknown)
            .filter(|run| run.has_failed());
        let gap =
            excused.and_then(|run| run.unmet.iter().find(|unmet| !unmet.follows_from_failure()));
        let known = gap.map(|gap| {
            let words = format!("a run with only known failures proves too little: {gap}");
            if !gap.is_forgivable() {
                return words;
            }
            format!(
                "{}. Accept such runs with --unknown-is ok, or leave out the faults that cause the known failure.",
                words.trim_end_matches('.')
            )
        });

        most.or(known)
            .or_else(|| summary.unproven().filter(|_| !is_single))
    }
}
