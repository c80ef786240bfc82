//! What a night means for the job: the runs that count, the findings in their order, and the verdict.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use crate::checks::catalogue;
use crate::failures::{Entry, Known, Standing};
use crate::findings::finding::{Finding, State};
use crate::findings::night::Night;
use crate::findings::obligations::Undecided;
use console::counts::counted;
use console::exit::{self, RunVerdict};
use records::result::obligations::{NotTested, Subject, Unmet};
use records::series::record::{DRAWN_WORKLOAD, Purpose, Record};

/// How many runs may prove nothing in a job that passes. No tolerance covers a missing check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tolerance {
    /// None.
    None,
    /// At most half of them.
    Half,
    /// All. Only a single run with `--unknown-is ok` has this.
    All,
}

/// A night, seen with the user's known failures.
pub struct Summary<'a> {
    /// The night.
    pub night: &'a Night,
    /// Failures that do not fail the job.
    pub known: &'a Known,
    /// The runs that count for the job.
    pub runs: Vec<&'a Record>,
    /// The findings. Those that fail the job come first, and among them the gravest.
    pub findings: Vec<&'a Finding>,
    /// Symptoms that have appeared only after a graver finding, each with the ID of that finding.
    listed: Vec<(&'a str, &'a Finding)>,
    /// The systems of all runs.
    systems: BTreeSet<&'a str>,
    /// Checks and last commands that decided in no run.
    pub undecided: Option<Undecided<'a>>,
}

impl<'a> Summary<'a> {
    /// Summarizes a night.
    pub fn of(night: &'a Night, known: &'a Known) -> Summary<'a> {
        let mut summary = Summary::of_one_plan(night, known);
        summary.undecided = Undecided::find(&summary.runs, &night.records);

        summary.findings.retain(|finding| {
            let host = night.host_of(finding, known);
            summary
                .listed
                .extend(host.map(|host| (host.id.as_str(), *finding)));
            host.is_none()
        });
        summary
    }

    /// Summarizes runs of one plan. They search for nothing, so a known failure excuses all that it has made impossible.
    /// They have no cards either, so each symptom is a finding.
    pub fn of_one_plan(night: &'a Night, known: &'a Known) -> Summary<'a> {
        let mut findings = Vec::from_iter(&night.findings);
        findings.sort_by_cached_key(|finding| {
            let state = finding.state();
            let calm = (
                state == State::Gone,
                finding.entry(known).is_some(),
                !finding.is_seen(),
                state == State::Open,
            );
            (
                calm,
                finding.symptom().class,
                Reverse(finding.tonight.seen),
                finding.id.clone(),
            )
        });

        Summary {
            night,
            known,
            runs: night
                .records
                .iter()
                .filter(|record| counts_for_job(record, known))
                .collect(),
            findings,
            listed: Vec::new(),
            systems: night.records.iter().map(|run| &*run.system).collect(),
            undecided: None,
        }
    }

    /// Returns the symptoms that have appeared only after this finding.
    pub fn listed_on(&self, finding: &Finding) -> Vec<&'a Finding> {
        let own = self.listed.iter().filter(|(host, _)| *host == finding.id);
        own.map(|(_, listed)| *listed).collect()
    }

    /// Returns true if a record is one of the [runs](Summary::runs) that count for the job.
    pub fn counts(&self, record: &Record) -> bool {
        counts_for_job(record, self.known)
    }

    /// Returns true if a finding fails the job: it was seen tonight, and is not known.
    pub fn fails(&self, finding: &Finding) -> bool {
        finding.fails(self.known)
    }

    /// Names a run that a limit ended while its cluster had not recovered. A node may have been stuck.
    pub fn unfinished_recovery(&self) -> Option<String> {
        self.runs.iter().find_map(|run| {
            let problem = run.awaited.as_ref()?;
            Some(format!(
                "the time ended while seed {} waited for a recovery: {problem}",
                run.seed
            ))
        })
    }

    /// Counts the valid runs with fatal or critical log lines, and quotes the first of those runs.
    pub fn fatal_lines(&self) -> Option<String> {
        let mut runs = self.runs.iter().filter(|run| run.fatal_lines.is_some());
        let first = runs.next()?;
        Some(format!(
            "{} had fatal or critical log lines. With seed {}, {}",
            counted(1 + runs.count(), "valid run"),
            first.seed,
            first.fatal_lines.as_ref()?
        ))
    }

    /// Returns the verdict of the job. It is invalid if any run was, whatever else happened.
    pub fn verdict(&self, tolerance: Tolerance) -> RunVerdict {
        let standings = Vec::from_iter(self.runs.iter().map(|run| self.known.standing(run)));
        if standings.is_empty() {
            return RunVerdict::Unknown;
        }
        if standings.contains(&Standing::Failed(RunVerdict::Invalid)) {
            return RunVerdict::Invalid;
        }

        let is_tolerated = match tolerance {
            Tolerance::None => false,
            Tolerance::Half => !self.proves_too_little() && self.missing_check().is_none(),
            Tolerance::All => true,
        };
        let verdicts = standings.into_iter().map(|standing| match standing {
            Standing::Unproven if is_tolerated => RunVerdict::Valid,
            other => other.verdict(),
        });

        let is_untested = self.never_run().is_some()
            || self.only_surveyed().is_some()
            || self.undecided.is_some();
        let untested = is_untested.then_some(RunVerdict::Unknown);
        RunVerdict::worst(verdicts.chain(untested))
    }

    /// Returns a system of the campaign for which the budget left no run.
    pub fn never_run(&self) -> Option<&'a str> {
        let mut planned = self.night.planned.iter().map(String::as_str);
        planned.find(|system| !self.systems.contains(system))
    }

    /// Returns a system that had no episode after its survey. The survey has one fault, so it cannot make a night pass.
    pub fn only_surveyed(&self) -> Option<&'a str> {
        let systems_with = |purpose| {
            let runs = self.night.records.iter();
            let meant = runs.filter(|run| run.purpose == purpose);
            BTreeSet::from_iter(meant.map(|run| run.system.as_str()))
        };

        let surveyed = systems_with(Purpose::Survey);
        let searched = systems_with(Purpose::Search);
        surveyed.difference(&searched).next().copied()
    }

    /// Returns evidence that no other run makes up for, such as a check that hung.
    pub fn missing_check(&self) -> Option<&'a Unmet> {
        let mut gaps = self.runs.iter().flat_map(|run| &run.unmet);
        gaps.find(|unmet| !unmet.is_forgivable())
    }

    fn is_searching(&self) -> bool {
        self.runs.iter().any(|run| run.purpose == Purpose::Search)
    }

    /// Returns true if most runs of one of the systems proved nothing.
    pub fn proves_too_little(&self) -> bool {
        let systems = BTreeSet::from_iter(self.runs.iter().map(|run| &run.system));

        systems.into_iter().any(|system| {
            // A short survey, or repeats of one small plan, must not make up for a search that proved nothing.
            let says_little = |run: &Record| match run.purpose {
                Purpose::Survey => run.verdict() == RunVerdict::Valid,
                Purpose::Schedule(_) => self.is_searching() && run.verdict() == RunVerdict::Valid,
                Purpose::Repeat(_) => {
                    run.failures.is_empty() || self.known.standing(run) != Standing::Unproven
                }
                _ => false,
            };
            let runs = self
                .runs
                .iter()
                .filter(|run| run.system == *system && !says_little(run));
            let unproven = runs
                .clone()
                .filter(|run| self.known.standing(run) == Standing::Unproven);
            2 * unproven.count() > runs.count()
        })
    }

    /// Returns the known failures of the tested systems and versions that no run had.
    pub fn unused_entries(&self) -> Vec<&'a Entry> {
        let records = &self.night.records;
        let failures = records.iter().flat_map(|run| &run.failures);
        let tested = BTreeSet::from_iter(
            records
                .iter()
                .map(|run| (&run.system, run.version.as_slice())),
        );

        let mut unused = self.known.unused(failures);
        unused.retain(|entry| {
            let mut tested = tested.iter();
            tested.any(|(system, versions)| entry.applies_to(system, versions))
        });
        unused
    }

    /// Returns what the night did not test. A command counts only if no run called it, and so do backups, old data,
    /// damage and invariants.
    pub fn not_tested(&self) -> Vec<String> {
        let called = BTreeSet::from_iter(
            self.night
                .records
                .iter()
                .flat_map(|run| &run.commands_run)
                .map(String::as_str),
        );

        let was_decided = |check: &str| {
            let check = Subject::Check(check.into());
            let mut decided = self.runs.iter().flat_map(|run| &run.decided);
            decided.any(|subjects| subjects.contains(&check))
        };
        let has_backups = was_decided(catalogue::BACKUP.name);
        let has_old_data = was_decided(catalogue::OLD_DATA.name);

        let all = self
            .runs
            .iter()
            .flat_map(|run| &run.not_tested)
            .filter(|gap| match gap {
                NotTested::Backups { .. } => !has_backups,
                NotTested::OldData => !has_old_data,
                _ => true,
            });
        let gaps = all.filter(|gap| gap.command().is_none_or(|name| !called.contains(name)));

        let was_done = |key: &str| {
            let mut records = self.night.records.iter();
            records.any(|run| run.tried.damage.contains_key(key))
        };
        let mut gaps: BTreeSet<_> = gaps.collect();
        gaps.retain(|gap| !gap.is_closed_by(was_done) && !self.is_closed_in_a_run(gap));
        NotTested::lines(gaps)
    }

    /// Returns true if a run has looked for a gap, and has not had it.
    fn is_closed_in_a_run(&self, gap: &NotTested) -> bool {
        let status = Subject::Check(catalogue::STATUS.name.into());
        let mut others = self.runs.iter().filter(|run| !run.not_tested.contains(gap));

        others.any(|run| match gap {
            NotTested::Invariant { .. } => run.decided.iter().any(|all| all.contains(&status)),
            NotTested::UnmatchedFiles { .. } => {
                run.not_tested.iter().any(NotTested::is_about_files)
            }
            _ => false,
        })
    }

    /// Says how many runs proved nothing. `None` if there is no such run.
    pub fn unproven(&self) -> Option<String> {
        let standings = self.runs.iter().map(|run| self.known.standing(run));
        let count = standings.filter(|one| *one == Standing::Unproven).count();

        (count > 0).then(|| {
            format!(
                "{count} of {} runs proved nothing, and --unknown-is ok would accept that",
                self.runs.len()
            )
        })
    }

    /// Returns the first run that gives the job this verdict. `None` for a job that passes.
    pub fn deciding_run(&self, verdict: RunVerdict) -> Option<&'a Record> {
        let deciding = self.runs.iter().filter(|run| {
            verdict != RunVerdict::Valid && self.known.standing(run).verdict() == verdict
        });
        deciding
            .min_by_key(|run| self.known.standing(run) == Standing::Unproven)
            .copied()
    }

    /// Returns a system without the directories of its file, unless another system of the night would then look the same.
    pub fn name_of<'s>(&self, system: &'s str) -> &'s str {
        let name = without_directories(system);
        let is_taken = self
            .systems
            .iter()
            .any(|other| *other != system && without_directories(other) == name);

        if is_taken { system } else { name }
    }

    /// Describes what a run tested: `etcd with register under kill`, or `etcd under the swarm`.
    pub fn combination(&self, run: &Record) -> String {
        let name = self.name_of(&run.system);
        let workload = match run.workload.as_str() {
            DRAWN_WORKLOAD => String::new(),
            workload => format!(" with {workload}"),
        };
        let faults = match run.faults.as_str() {
            "none" => "and no faults".into(),
            "swarm" => "under the swarm".into(),
            faults => format!("under {faults}"),
        };

        format!("{name}{workload} {faults}")
    }

    /// Returns `known`, or else the finding's state.
    pub fn label(&self, finding: &Finding) -> String {
        match finding.state() {
            state if state == State::Gone || finding.entry(self.known).is_none() => {
                state.to_string()
            }
            _ => "known".into(),
        }
    }

    /// Returns `40 runs and 25 experiments`. An experiment that counts for the job is one of the runs.
    pub fn extent(&self) -> String {
        let runs = counted(self.runs.len(), "run");
        let experiments = self
            .night
            .records
            .iter()
            .filter(|record| record.purpose.is_experiment() && !self.counts(record));

        match experiments.count() {
            0 => runs,
            count => format!("{runs} and {}", counted(count, "experiment")),
        }
    }

    /// Returns `3 findings in 40 runs: 1 new, 2 known`. `None` without findings.
    pub fn headline(&self) -> Option<String> {
        let mut counts: Vec<(String, usize)> = Vec::new();
        for label in self.findings.iter().map(|finding| self.label(finding)) {
            match counts.iter_mut().find(|(counted, _)| *counted == label) {
                Some((_, count)) => *count += 1,
                None => counts.push((label, 1)),
            }
        }

        let findings = counted(self.findings.len(), "finding");
        let runs = counted(self.runs.len(), "run");
        let counts = Vec::from_iter(
            counts
                .iter()
                .map(|(label, count)| format!("{count} {label}")),
        );
        (!counts.is_empty()).then(|| format!("{findings} in {runs}: {}", counts.join(", ")))
    }
}

fn without_directories(system: &str) -> &str {
    system.rsplit_once('/').map_or(system, |(_, name)| name)
}

fn counts_for_job(record: &Record, known: &Known) -> bool {
    match record.purpose {
        _ if record.verdict() == RunVerdict::Aborted(exit::INTERNAL) => true,
        Purpose::Search | Purpose::Schedule(_) | Purpose::Retry(_) => true,
        Purpose::Survey => {
            record.verdict() != RunVerdict::Unknown
                || record.lacked_time
                || known.standing(record) == Standing::Unchecked
        }
        // The finding reports a repeat without a verdict.
        Purpose::Repeat(_) => record.has_evidence() || !record.failures.is_empty(),
        Purpose::Experiment { .. } | Purpose::Audit { .. } => {
            !record.failures.is_empty() && !known.excuses(&record.failures)
        }
    }
}
