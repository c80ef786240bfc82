//! Judges a run folder: reads it, runs all checks, decides its verdict and writes `verdict.json`.

pub mod assertions;
mod backup;
pub mod catalogue;
pub mod copies;
mod crash_states;
mod obligations;
mod run_end;
pub mod slo;
pub mod whitebox;

mod calls;
mod clients;
mod convergence;
mod earlier;
mod excuses;
mod failed_calls;
mod failed_operations;
mod failovers;
mod faults;
mod forbidden_lines;
mod gaps;
mod kept;
mod liveness;
mod losses;
mod machine;
mod old_data;
mod output;
mod promises;
mod redelivery;
pub mod revisions;
mod rollback;
mod status;
#[cfg(test)]
mod tests;
mod upgrade;
mod vanished;

use std::cell::OnceCell;
use std::cmp::Reverse;
use std::path::Path;
use std::sync::OnceLock;

use checker::{Valid, Verdict};
use serde_json::json;
use workloads::Workload;
use workloads::allowances::{Allowances, Excuses, When};
use workloads::ledger::{Audit, Ledger};

use crate::checks::gaps::Gaps;
use crate::checks::losses::Losses;
use crate::checks::whitebox::WhiteboxResult;
use crate::failures::{self, Detection, Records, RunFailure};
use crate::metrics::summary;
use console::exit::{self, Error, RunVerdict};
use records::plan::Plan;
use records::result::excuse::Excused;
use records::result::obligations::{NotTested, Obligation};
use records::result::verdict::{Evidence, FORMAT, VerdictFile};
use records::run::assertions::Assertions;
use records::run::load;
use records::run::old_data::OldData;
use records::run::run_end::RunEnd;

pub use crate::checks::output::Output;
pub use records::run::load::{StoredRun, injections, observations};

/// Factor for the limits of searches, unless the user asks for more.
pub const USUAL_BUDGET: u32 = 1;
/// Largest factor for the limits of searches.
pub const MAX_BUDGET: u32 = 1000;
/// Most excused failures that `verdict.json` lists for one check.
const MOST_EXCUSED: usize = 20;

/// Run with the verdicts on it.
pub struct JudgedRun {
    /// Everything that the run recorded.
    pub recorded: StoredRun,
    /// Content of `verdict.json`.
    pub file: VerdictFile,
    /// Result of the white-box check; `None` if the nodes recorded no evidence and should not have.
    pub inside: Option<WhiteboxResult>,
}

/// Waits for the white-box check, which runs on a thread of its own.
pub type Inside<'a> = &'a dyn Fn() -> Option<&'a WhiteboxResult>;

/// Everything that a check may read.
struct Input<'a> {
    /// If it has clients, its history lacks the calls of commands.
    run: &'a StoredRun,
    records: Records<'a>,
    with_calls: &'a checker::History,
    assertions: Assertions,
    /// `None` if commands are the only load.
    workload: Option<&'a dyn Workload>,
    gaps: &'a Gaps,
    /// Describes the first incomplete file that this check needs.
    gap: Option<String>,
    /// Factor for the limits of searches.
    budget: u32,
    allowances: &'a Allowances,
    /// `None` unless the promises allow some anomaly.
    excuses: Option<&'a Excuses<'a>>,
    losses: Losses<'a>,
    slo: Option<slo::Slo>,
    inside: Inside<'a>,
    audit: OnceCell<Audit>,
    /// Results of the rows above.
    verdicts: Vec<Verdict>,
}

impl Input<'_> {
    fn apply<V: IntoIterator<Item: Into<Output>>>(&self, check: fn(&Self) -> V) -> Vec<Output> {
        check(self).into_iter().map(Into::into).collect()
    }

    /// Returns what the final reads show about the acknowledged writes.
    fn audit(&self) -> &Audit {
        (self.audit).get_or_init(|| {
            Ledger::allowing(self.allowances)
                .with(&self.run.history)
                .audit()
        })
    }
}

/// Judges the run in `folder` and writes `verdict.json`. If the folder already has a verdict, its
/// violations stay unless they can be checked again. `budget` multiplies the limits of searches.
///
/// # Errors
/// The folder's files are missing or damaged, or it cannot be written to.
pub fn judge_folder(folder: &Path, budget: u32) -> Result<JudgedRun, Error> {
    let earlier = earlier::read(folder);
    let (recorded, (gaps, mut checked), inside) = beside_evidence(folder, |recorded, inside| {
        let gaps = Gaps::find(folder, recorded, earlier.as_ref());
        let checked = run_all(folder, recorded, &gaps, budget, inside)?;
        Ok((gaps, checked))
    })?;
    let records = Records::of(folder, &recorded);

    let (mut figures, _) = summary::measured(
        &recorded.history,
        &recorded.injections,
        &recorded.observations,
        &recorded.plan.layout().led(),
    );
    if let Some(ending) = &recorded.ending {
        let is_loaded = matches!(ending.old_data, Some(OldData::Loaded { .. }));
        let preload = recorded.plan.stimulus.load.preload.filter(|_| is_loaded);
        figures.old_keys = preload.map(|preload| preload.keys);
        figures.crash_states = crash_states::counts(folder);
        figures.data_bytes = ending.data_bytes;
    }

    let interrupted = (recorded.ending.as_ref()).is_some_and(|ending| ending.interrupted);
    let mut evidence = Evidence::default();
    if let Some(mut earlier) = earlier {
        if gaps.among(&[records::HISTORY]).is_some() {
            figures = earlier.figures.take().unwrap_or(figures);
        }
        evidence.deleted.clone_from(&earlier.evidence.deleted);
        evidence.not_judged_again = earlier::keep(earlier, &mut checked, &gaps, records);
    }

    let mut verdicts = checked.verdicts;
    let (failures, incidents) = failures::make(
        checked.detections,
        &verdicts,
        records,
        &recorded.history,
        &figures,
    );

    let mut answers = checked.answers;
    answers.extend(obligations::of_checks(
        &recorded,
        &verdicts,
        &checked.excused,
    ));
    let decision = obligations::decide(&recorded, &failures, answers);

    // The rest only words that decision.
    obligations::show(&decision.obligations, &mut verdicts);
    machine::name_stalls(&mut verdicts, &recorded.observations);
    if let Some(enough) = verdicts
        .iter_mut()
        .find(|verdict| verdict.checker == catalogue::MINIMUM_WORK.name)
    {
        enough.details = checked.work;
    }
    sort(&mut verdicts, &failures, &recorded.plan);
    clients::add_own_errors(&mut verdicts, &recorded.history);

    let mut not_tested = obligations::without_result(&recorded);
    not_tested.extend(checked.not_tested);
    not_tested.extend(
        recorded
            .ending
            .iter()
            .flat_map(|ending| ending.not_tested.clone()),
    );
    let old_data = recorded
        .ending
        .as_ref()
        .and_then(|ending| ending.old_data.as_ref());
    not_tested
        .extend(matches!(old_data, Some(OldData::NotLoaded(_))).then_some(NotTested::OldData));
    not_tested.sort();
    not_tested.dedup();

    let file = VerdictFile {
        format: FORMAT,
        valid: decision.valid,
        verdict: decision.verdict,
        interrupted,
        figures: Some(figures),
        failures,
        excused: checked.excused,
        incidents,
        start_crashes: Vec::new(),
        verdicts,
        evidence,
        obligations: decision.obligations,
        not_tested,
    };
    records::write_json(&folder.join(records::VERDICT), &file)
        .map_err(|error| records::cannot_write(&folder.join(records::VERDICT), &error))?;
    Ok(JudgedRun {
        recorded,
        file,
        inside,
    })
}

/// Puts the worst result first: that of a check which has seen the gravest failure itself, and not only a consequence.
fn sort(verdicts: &mut [Verdict], failures: &[RunFailure], plan: &Plan) {
    verdicts.sort_by_cached_key(|verdict| {
        let own = failures.iter().filter(|failure| {
            let mut reports = failure.direct_reports();
            reports.any(|report| report.check == verdict.checker)
        });
        let gravest = records::series::record::gravest(own).unwrap_or(RunVerdict::Valid);

        // The headline of a valid run says what the promises allowed.
        let is_loss = verdict.valid == Valid::No && verdict.checker == catalogue::KEPT.name;
        let leads = is_loss || verdict.checker == catalogue::PROMISES.name;

        let row = catalogue::of(&verdict.checker, &plan.contract.checks).name;
        let position = catalogue::ALL.iter().position(|check| check.name == row);
        (Reverse(verdict.valid), gravest.rank(), !leads, position)
    });
}

/// Returns the failures that a run would have if it ended like this now. Writes nothing, and leaves out the white-box check.
///
/// # Errors
/// The run's files cannot be read.
pub fn failures_so_far(
    directory: &Path,
    plan: Plan,
    ending: RunEnd,
) -> Result<Vec<RunFailure>, Error> {
    let recorded = StoredRun::with(plan, Some(ending), directory)?;
    let gaps = Gaps::find(directory, &recorded, None);
    let checked = run_all(directory, &recorded, &gaps, USUAL_BUDGET, &|| None)?;

    let records = Records::of(directory, &recorded);
    Ok(failures::from_detections(
        checked.detections,
        records,
        &recorded.history,
    ))
}

/// Returns the crashes and the failed recovery of a run. They need no history, so the run need not be over.
pub fn failures_of_nodes(run: Records<'_>) -> Vec<RunFailure> {
    let mut detections = Vec::new();
    for (check, output) in [
        (catalogue::RECOVERY, run_end::recovery(run)),
        (catalogue::NODES, run_end::nodes(run)),
    ] {
        let named = output.map(|output| output.by(check.name.into(), check.usual_class()));
        detections.extend(named.into_iter().flat_map(Output::into_detections));
    }

    failures::from_detections(detections, run, &Default::default())
}

/// Reads a run and does `work` with it. On another thread it judges the evidence that nodes recorded about
/// themselves, which takes as long as all the rest. The result of that is `None` if there is no evidence
/// and the nodes should not have recorded any.
///
/// # Errors
/// The folder's files are missing or damaged, or `work` fails.
pub fn beside_evidence<T>(
    folder: &Path,
    work: impl FnOnce(&StoredRun, Inside<'_>) -> Result<T, Error>,
) -> Result<(StoredRun, T, Option<WhiteboxResult>), Error> {
    let (plan, ending) = (load::plan(folder)?, load::ending(folder)?);
    crate::scratch::spill_if_long(folder);
    let (nodes, is_expected) = (plan.stimulus.nodes, whitebox::is_expected(&plan));
    let (end, result) = (ending.clone(), OnceLock::new());
    let judge = || whitebox::judge(folder, nodes, is_expected, end.as_ref());
    let inside = || result.get_or_init(judge).as_ref();
    let (done, recorded) = std::thread::scope(|scope| {
        scope.spawn(inside);
        let recorded = StoredRun::with(plan, ending, folder)?;
        Ok::<_, Error>((work(&recorded, &inside)?, recorded))
    })?;
    Ok((recorded, done, result.into_inner().flatten()))
}

/// What the files of a run show.
struct Checked {
    /// A view of each check's result.
    verdicts: Vec<Verdict>,
    /// The failures that count.
    detections: Vec<Detection>,
    excused: Vec<Excused>,
    answers: Vec<Obligation>,
    not_tested: Vec<NotTested>,
    /// Details of the check `enough`.
    work: serde_json::Value,
}

/// Runs each row of the catalogue, and answers the obligations.
fn run_all(
    directory: &Path,
    run: &StoredRun,
    gaps: &Gaps,
    budget: u32,
    inside: Inside<'_>,
) -> Result<Checked, Error> {
    let (plan, name) = (&run.plan, &run.plan.stimulus.workload);
    let unknown = format!("the plan names a workload that is unknown here: {name}");
    let workload = plan
        .has_clients()
        .then(|| workloads::find(name).ok_or(Error::new(exit::DAMAGED, unknown)));
    let (with_calls, of_clients) = (&run.history, calls::hidden(run)?);
    let run = of_clients.as_ref().unwrap_or(run);
    let allowances = promises::allowances(run);
    let is_lenient = plan.promised().allow_anomalies();
    let excuses = is_lenient.then(|| Excuses::new(&run.history, &allowances));
    let slo = directory.join(records::SLO);
    let logs = (run.ending.as_ref()).and_then(|ending| ending.applied_logs.as_deref());
    let mut input = Input {
        run,
        records: Records::of(directory, run),
        with_calls,
        assertions: Assertions::read(directory)?,
        workload: workload.transpose()?,
        gaps,
        gap: None,
        budget,
        allowances: &allowances,
        excuses: excuses.as_ref(),
        losses: Losses {
            guarantee: plan.promise(),
            at_failover: (excuses.as_ref()).filter(|_| allowances.lost_writes != When::Never),
            logs: logs.unwrap_or_default(),
        },
        slo: slo.exists().then(|| slo::read(&slo)).transpose()?,
        inside: &|| inside(),
        audit: OnceCell::new(),
        verdicts: Vec::new(),
    };

    let machine = machine::Trouble::of(run);
    let full = old_data::Full::of(run);
    let mut detections = Vec::new();
    let mut excused = Vec::new();
    for check in catalogue::ALL
        .iter()
        .filter(|check| plan.has_clients() || !catalogue::needs_clients(check))
    {
        input.gap = gaps.among(check.rests_on);
        for output in (check.run)(&input) {
            let name = check.name_of(&output, &plan.contract.checks);
            let mut output = output.by(name, check.usual_class());
            output.excuse(|detection| machine.excuse(detection).or(full.excuse(detection)));
            input.verdicts.push(output.verdict());

            let found = output.into_detections();
            excused.extend(distinct_excuses(&found));
            detections.extend(found.into_iter().filter(|found| found.excuse().is_none()));
        }
    }

    let mut coverage = obligations::Coverage::of(run).with_conditions(run);
    coverage.not_tested.extend(backup::not_tested(&input));
    coverage.not_tested.extend(status::not_tested(&input));
    Ok(Checked {
        answers: [obligations::answers(&input), coverage.obligations].concat(),
        not_tested: coverage.not_tested,
        work: obligations::details(&input),
        verdicts: input.verdicts,
        detections,
        excused,
    })
}

/// Returns the first excused failures of one check that differ, the doubts first.
fn distinct_excuses(detections: &[Detection]) -> Vec<Excused> {
    let mut excused: Vec<Excused> = detections.iter().filter_map(Detection::excused).collect();
    excused.sort_by_key(|excused| !excused.excuse.is_doubt());
    excused.dedup();
    excused.truncate(MOST_EXCUSED);
    excused
}

/// Creates a result in the form of the crate `checker`, without violations. It gets its name from the catalogue.
fn verdict(valid: Valid, summary: String) -> Verdict {
    Verdict {
        checker: String::new(),
        valid,
        summary,
        violations: Vec::new(),
        details: json!({}),
    }
}

/// Removes a leading `Valid: `, `Invalid: ` or `Unknown: ` from a summary. The output already has
/// that word before the summary.
pub fn plain(summary: &str) -> &str {
    let words = ["Valid: ", "Invalid: ", "Unknown: "];
    words
        .iter()
        .find_map(|word| summary.strip_prefix(word))
        .unwrap_or(summary)
}
