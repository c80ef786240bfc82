//! What a CI system shows of a job. The terminal, JUnit and GitHub's summary all print this.

use std::path::{Path, PathBuf};

use checker::terminal;

use crate::account::words;
use crate::cause;
use crate::crash_state::{self, FailedCopy};
use console::exit::RunVerdict;
use records::result::checks::CheckVerdict;
use records::result::node_names::NodeNames;
use records::run::assertions::Unreached;
use records::run::load;
use records::series::record::{Purpose, Record};
use verdict::failures::{Entry, Known};
use verdict::findings::{BroadEntry, Finding, State, Summary};

/// Length of the longest evidence below a heading.
const LONGEST_EVIDENCE: usize = 500;

/// The results of one command.
#[derive(Default)]
pub struct CiJob<'a> {
    /// The number of findings in words. `None` without findings.
    pub headline: Option<String>,
    /// The findings, the most urgent first.
    pub findings: Vec<CiFinding>,
    /// Known failures that no run had.
    pub unused: Vec<&'a Entry>,
    /// Entries that have excused several findings.
    pub broad: Vec<BroadEntry<'a>>,
    /// Why the job fails for lack of evidence, whatever the flags.
    pub why_unknown: Option<String>,
    /// Assertions that never held.
    pub unreached: Option<Unreached>,
    /// True if these fail the job.
    pub fails_unreached: bool,
    /// The runs that count.
    pub runs: Vec<CiRun>,
    /// True for a command that does one run.
    pub is_single: bool,
}

/// A finding in a few lines.
pub struct CiFinding {
    /// ID and title, which stay the same over nights.
    pub name: String,
    /// State, number of runs and title.
    pub heading: String,
    /// Evidence, needs and smallest run.
    pub details: Vec<String>,
    /// The last calls before its simulated crash, and the command that replays that state. These lines must not be wrapped.
    pub crash_state: Vec<String>,
    /// Command that repeats it.
    pub command: Option<String>,
    /// Entry that would make it known. Only a finding that fails the job has one.
    pub entry: Option<String>,
    /// True if it is gone.
    pub is_gone: bool,
    /// False if it was gone in the night before too.
    pub is_news: bool,
}

impl CiFinding {
    /// Describes a finding. `out` has its directory, if it has one.
    pub fn of(finding: &Finding, summary: &Summary<'_>, out: Option<&Path>) -> CiFinding {
        let title = finding.title();
        let example = finding.example();
        let detection = example.account.as_ref().map(|account| &account.detection);

        // The line of a log says more than how its node ended.
        let explained = detection
            .filter(|detection| detection.wrong.is_some())
            .and_then(words::explanation);
        let evidence = explained.as_deref().unwrap_or(example.evidence());
        let evidence = Vec::from_iter(evidence.split_whitespace()).join(" ");
        let mut details = summary.details(finding);
        if summary.fails(finding) {
            details.splice(..0, cause::sentences(finding));
        }

        let cleared = finding.account().filter(|_| summary.fails(finding));
        let mut crash_state = Vec::new();
        if let Some(copy) = cleared
            .as_ref()
            .and_then(|account| FailedCopy::of(&account.detection))
        {
            details.splice(..0, crash_state::terminal::facts(copy));
            details.insert(0, crash_state::terminal::heading(copy));

            let directory = out.map(|out| out.join(finding.directory()));
            let replay =
                directory.and_then(|directory| crash_state::replay_command(copy.state, &directory));
            crash_state = crate::document::lines(&[crash_state::calls(copy.state)]);
            crash_state.extend(replay.map(|command| format!("replay: {command}")));
        } else if summary.fails(finding) {
            if !title.contains(&*evidence) {
                details.insert(0, terminal::shortened(&evidence, LONGEST_EVIDENCE).into());
            }
            if let Some(detection) = detection.filter(|detection| detection.at_ns.is_some()) {
                details.insert(0, words::headline(detection));
            }
        }
        // The headline of a standstill is also its evidence.
        details.dedup();
        details.extend(cleared.iter().flat_map(crate::sequence::lines));

        let first_run = finding
            .records()
            .first()
            .map(|first| &summary.night.records[*first]);
        let is_gone = finding.state() == State::Gone;
        CiFinding {
            name: format!("{}: {title}", finding.id),
            heading: summary.heading(finding),
            details,
            crash_state,
            command: out
                .map(|out| finding.command(out))
                .or(first_run.map(|run| run.command.clone())),
            entry: summary.offered_entry(finding),
            is_gone,
            is_news: !is_gone || finding.before != Some(State::Gone),
        }
    }
}

/// Run whose result a CI system shows.
#[derive(Default)]
pub struct CiRun {
    /// What was tested: `node register kill,pause`.
    pub name: String,
    /// True if it plays one file of a directory of schedules, which `name` then names.
    pub is_schedule: bool,
    /// Seed of the run. `None` if it never began.
    pub seed: Option<u64>,
    /// Verdict of the run.
    pub verdict: RunVerdict,
    /// True if all its failures are known.
    pub is_excused: bool,
    /// Checks that saw only known failures.
    pub excused_checks: Vec<String>,
    /// True if findings report its failures.
    pub has_findings: bool,
    /// Result in one sentence.
    pub sentence: String,
    /// Command that repeats the run.
    pub command: String,
    /// Path of the report. `None` if there is none.
    pub report: Option<PathBuf>,
    /// Length of the run in seconds.
    pub seconds: f64,
    /// Results of all checks. Empty if the run was not checked.
    pub checks: Vec<CheckVerdict>,
}

impl CiRun {
    /// Reads the checks of a run in `out`.
    pub fn of(record: &Record, out: &Path, known: &Known) -> CiRun {
        let file = |name: &str| record.run.as_ref().map(|run| out.join(run).join(name));
        let verdicts = file(records::VERDICT).and_then(|path| load::verdict(path.parent()?).ok());

        let (excused, others): (Vec<_>, Vec<_>) = record
            .failures
            .iter()
            .partition(|failure| known.entry(failure).is_some());
        let failing = Vec::from_iter(others.iter().flat_map(|failure| failure.checks()));
        let excused = excused
            .iter()
            .flat_map(|failure| failure.checks())
            .filter(|check| !failing.contains(check));

        let plan = file(records::PLAN).and_then(|path| load::plan(path.parent()?).ok());
        let names = plan.map_or_default(|plan| NodeNames::new(&plan.layout()));
        let mut checks = verdicts.map_or(Vec::new(), |file| file.verdicts);
        for check in &mut checks {
            check.summary = names.in_summary(check);
        }

        CiRun {
            excused_checks: excused.map(String::from).collect(),
            name: match &record.purpose {
                Purpose::Schedule(name) => name.clone(),
                _ => record.combination(),
            },
            is_schedule: matches!(record.purpose, Purpose::Schedule(_)),
            seed: Some(record.seed),
            verdict: record.verdict(),
            is_excused: known.excuses(&record.failures),
            has_findings: !record.failures.is_empty(),
            sentence: record.sentence.clone(),
            command: record.command.clone(),
            report: file(records::REPORT).filter(|report| report.is_file()),
            seconds: record.took_s,
            checks,
        }
    }

    /// Returns the name with the seed: `node register kill, seed 7`.
    pub fn title(&self) -> String {
        let seed = self.seed.map(|seed| format!(", seed {seed}"));
        format!("{}{}", self.name, seed.unwrap_or_default())
    }
}
