//! The files that a user reads after many runs: the page, `findings.json`, `coverage.json`, and a directory for each finding.

pub mod directory;

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::run::options::RunOptions;
use console::exit::{Error, RunVerdict};
use records::cannot_write;
use records::own_files::{FindingFiles, Kind, LATEST};
use records::plan::culprits;
use records::series::campaign::{self, Shard};
use records::series::journal::Recorded;
use records::series::record::Record;
use report::{CampaignPage, Cards};
use stdx::files;
use verdict::failures::KeyPattern;
use verdict::findings::{Finding, Summary, words};

/// Most earlier nights that the page compares.
const EARLIER_NIGHTS: usize = 9;

/// Writer of these files.
#[derive(Default)]
pub struct Morning {
    /// Directory of the runs.
    pub out: PathBuf,
    /// Name of the campaign.
    pub name: String,
    /// Part of the campaign. `None` for all of it.
    pub shard: Option<Shard>,
    /// Combinations that cannot run, each with the reason.
    pub left_out: Vec<(String, String)>,
    /// True if one run that proves nothing makes the job unknown.
    pub is_strict: bool,
    /// The cards that the swarms could have played.
    pub cards: Cards,
    earlier: Vec<Vec<Record>>,
    faults: Vec<String>,
    workloads: Vec<String>,
    /// Runs that the findings' directories have, by ID.
    copied: BTreeMap<String, Option<String>>,
    /// The directory with the newest copy of each run, by the name of the run.
    directories: BTreeMap<String, PathBuf>,
}

impl Morning {
    /// Prepares to write into `out`, after these nights.
    pub fn new(out: &Path, name: &str, earlier: &[Recorded<Record>]) -> Morning {
        let recent = &earlier[earlier.len().saturating_sub(EARLIER_NIGHTS)..];

        Morning {
            out: out.into(),
            name: name.into(),
            earlier: recent
                .iter()
                .map(|night| night.results.values().cloned().collect())
                .collect(),
            ..Morning::default()
        }
    }

    /// Notes the faults and workloads that runs with these options could test.
    pub fn expect(&mut self, options: &RunOptions) {
        match &options.swarm {
            Some(swarm) => {
                self.faults.extend(swarm.faults.iter().cloned());
                self.workloads
                    .extend(swarm.drawn_workloads().into_iter().map(String::from));
            }
            None => {
                self.faults
                    .extend(options.plan.stimulus.nemesis.iter().cloned());
                self.workloads.push(options.plan.stimulus.workload.clone());
            }
        }

        for names in [&mut self.faults, &mut self.workloads] {
            names.sort();
            names.dedup();
        }
    }

    /// Notes the cards of a swarm with these options. They are known only after its survey.
    pub fn expect_cards(&mut self, options: &RunOptions) {
        if let Some(swarm) = &options.swarm {
            let system = options.plan.target.system.clone();
            self.cards.entry(system).or_default().extend(swarm.cards());
        }
    }

    /// Writes all files. `state` says how far the runs are. Returns the path of the page.
    ///
    /// # Errors
    /// Exit code 73 if a file cannot be written.
    pub fn write(&mut self, summary: &Summary<'_>, state: &str) -> Result<PathBuf, Error> {
        Morning::check_directory(&self.out)?;
        fs::create_dir_all(&self.out).map_err(|error| cannot_write(&self.out, &error))?;
        for finding in &summary.findings {
            self.write_directory(finding, summary)?;
        }

        let findings = Vec::from_iter(
            summary
                .findings
                .iter()
                .map(|finding| entry(finding, summary)),
        );
        let list = self.out.join(campaign::FINDINGS);
        records::write_json(
            &list,
            &json!({"format": records::Format::OF_LISTS, "findings": findings}),
        )
        .map_err(|error| cannot_write(&list, &error))?;

        self.write_coverage(summary)?;

        let known = self.out.join(campaign::KNOWN);
        if !summary.known.text.is_empty() || known.exists() {
            write(&known, &summary.known.text)?;
        }

        let page = CampaignPage {
            name: &self.name,
            shard: self.shard,
            state,
            summary,
            out: &self.out,
            faults: &self.faults,
            workloads: &self.workloads,
            cards: &self.cards,
            earlier: &self.earlier,
            left_out: &self.left_out,
            is_strict: self.is_strict,
        };
        let path = self.out.join(campaign::INDEX);
        write(&path, &report::campaign(&page))?;
        Ok(path)
    }

    /// Points `latest` to the first run that gives the job this verdict, or else to the last run that is left.
    ///
    /// # Errors
    /// Exit code 73 if the link cannot be written.
    pub fn link_latest(&self, summary: &Summary<'_>, verdict: RunVerdict) -> Result<(), Error> {
        let records = summary
            .deciding_run(verdict)
            .into_iter()
            .chain(summary.night.records.iter().rev());
        let mut runs = records.filter_map(|record| Some(self.out.join(record.run.as_ref()?)));

        match runs.find(|run| run.is_dir()) {
            Some(run) => records::make_latest(&run).map_err(|error| cannot_write(&run, &error)),
            None => Ok(()),
        }
    }

    /// Checks that the directory has no file of the user where the page and its lists belong.
    ///
    /// # Errors
    /// Exit code 73 if it has such a file.
    pub fn check_directory(out: &Path) -> Result<(), Error> {
        Kind::Page.check(&out.join(campaign::INDEX), "--out")?;
        Kind::Findings.check(&out.join(campaign::FINDINGS), "--out")?;
        Kind::Latest.check(&out.join(LATEST), "--out")?;

        let is_used = [campaign::FINDINGS, campaign::JOURNAL].map(|name| out.join(name).exists());
        if !is_used.contains(&true) {
            Kind::Unmarked.check(&out.join(campaign::KNOWN), "--out")?;
        }
        Ok(())
    }

    /// Returns true if the page of a swarm would replace that of a campaign, or a file of the user.
    pub fn has_other_page(&self) -> bool {
        let has = |name: &str| self.out.join(name).exists();
        has(campaign::INDEX) && has(campaign::JOURNAL)
            || Morning::check_directory(&self.out).is_err()
    }

    fn write_coverage(&self, summary: &Summary<'_>) -> Result<(), Error> {
        let path = self.out.join(campaign::COVERAGE);

        // Other tools have files of this name too. The page has the same figures, so the job goes on.
        if !Kind::Coverage.may_replace(&path) {
            return Ok(());
        }

        let written = match report::coverage_json(summary.night) {
            Some(coverage) => records::write_json(&path, &coverage),
            // The list of an earlier night would pass for tonight's.
            None => files::remove(&path),
        };
        written.map_err(|error| cannot_write(&path, &error))
    }

    fn write_directory(&mut self, finding: &Finding, summary: &Summary<'_>) -> Result<(), Error> {
        for id in &finding.former_ids {
            let former = self.out.join(words::directory(id));
            self.directories.retain(|_, other| *other != former);
            FindingFiles::of(&former)
                .remove_all()
                .map_err(|error| cannot_write(&former, &error))?;
        }

        let directory = self.out.join(finding.directory());
        records::Format::check_directory(&directory)?;
        let smallest = finding
            .examination
            .smallest()
            .and_then(|case| case.run.clone());
        let first = finding
            .records()
            .first()
            .and_then(|first| summary.night.records[*first].run.clone());
        let run = [smallest, first]
            .into_iter()
            .flatten()
            .find(|run| self.out.join(run).join(records::REPORT).is_file());

        let copied = self.copied.insert(finding.id.clone(), run.clone());
        if copied.as_ref() != Some(&run)
            && let Some(run) = &run
            && !directory::has_copy(&directory, &self.out.join(run))
        {
            let twin = self.directories.get(run).map(PathBuf::as_path);
            directory::copy_run(&self.out.join(run), &directory, twin)?;

            self.directories.retain(|_, other| *other != directory);
            self.directories.insert(run.clone(), directory.clone());
        }

        directory::attach_proof(finding, &self.out, &directory)?;

        let positions = finding.records();
        let records = positions.iter().map(|at| &summary.night.records[*at]);
        let with_state = records.filter_map(|record| {
            let mut own = record
                .failures
                .iter()
                .filter(|failure| failure.symptom == finding.failure.symptom);
            let state = own.find_map(|failure| failure.circumstances.crash_state.as_deref());
            record.run.as_ref().zip(state)
        });
        // The reports describe the state of the example.
        let told = finding.example().circumstances.crash_state.as_deref();
        if let Some((run, state)) = with_state.min_by_key(|(_, state)| Some(*state) != told) {
            directory::attach_state(&self.out.join(run).join(state.files()), state, &directory)?;
        }

        // Most findings of a long memory do not change during a night.
        if copied.is_none() || finding.tonight != Default::default() {
            directory::describe(finding, &directory)?;
        }
        Ok(())
    }
}

/// Returns a finding's entry in `findings.json`.
fn entry(finding: &Finding, summary: &Summary<'_>) -> Value {
    let controls = finding.examination.claims().iter().map(|claim| {
        json!({"control": claim.control, "failed": claim.rate.failed, "tries": claim.rate.tries, "shows_need": claim.shows_need(), "conclusive": claim.is_conclusive()})
    });
    let smallest = finding.examination.smallest().map(|case| {
        json!({"faults": case.plan.stimulus.schedule.len(), "nodes": case.plan.stimulus.nodes, "seconds": case.plan.stimulus.time.as_secs_f64()})
    });

    let later = summary.listed_on(finding).into_iter().map(|later| {
        json!({"title": later.title(), "symptom": later.symptom(), "runs": later.tonight.seen, "known": later.entry(summary.known).is_some()})
    });
    let audit = Some(finding.audits.rate).filter(|rate| rate.tries > 0);

    let mut needs = finding.needs();
    needs.files = needs
        .files
        .iter()
        .map(|file| culprits::glob(file))
        .collect();

    json!({
        "id": finding.id,
        "former_ids": finding.former_ids,
        "title": finding.title(),
        "state": finding.state(),
        "known": finding.entry(summary.known).is_some(),
        "runs": finding.tonight.seen,
        "reproduced": finding.examination.reproduced(),
        "directory": finding.directory(),
        "system": finding.system,
        "symptom": finding.symptom(),
        "key_pattern": finding.varying.as_ref().map(KeyPattern::expression),
        "later_symptoms": Vec::from_iter(later),
        "audit": audit,
        "needs": needs,
        "controls": Vec::from_iter(controls),
        "cause": report::cause::json(finding),
        "smallest": smallest,
        "first_seen": finding.first,
        "last_seen": finding.last,
        "valid_repeats": finding.passes,
        "runs_since": finding.runs_since,
        "misfit": finding.misfit,
        "same_build": finding.is_unchanged,
        "doubt": finding.doubt.as_ref().map(ToString::to_string),
    })
}

fn write(path: &Path, text: &str) -> Result<(), Error> {
    records::write_whole(path, text.as_bytes()).map_err(|error| cannot_write(path, &error))
}
