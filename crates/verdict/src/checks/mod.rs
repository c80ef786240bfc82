//! Judges a run folder: reads it, runs all checks, decides its verdict and writes `verdict.json`.

mod assertions;
mod backup;
pub mod catalogue;
pub mod copies;
mod crash_states;
pub mod failed_start;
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
mod fatal_lines;
mod faults;
mod file;
mod final_state;
mod forbidden_lines;
mod gaps;
mod kept;
mod liveness;
mod losses;
mod machine;
mod old_data;
mod output;
mod overload;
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
use std::path::Path;
use std::sync::OnceLock;

use workloads::Workload;
use workloads::allowances::{Allowances, Excuses, When};
use workloads::ledger::Audit;

use crate::checks::catalogue::Check;
use crate::checks::final_state::FinalState;
use crate::checks::gaps::Gaps;
use crate::checks::losses::Losses;
use crate::checks::whitebox::WhiteboxResult;
use crate::failures::excuse;
use crate::failures::{self, CheckFailure, Failure, Records};
use console::exit::{self, Error};
use records::plan::Plan;
use records::result::excuse::{Excuse, Excused};
use records::result::obligations::{NotTested, Obligation};
use records::result::verdict::{Evidence, LostWrite, VerdictFile};
use records::run::assertions::Assertions;
use records::run::load;
use records::run::run_end::RunEnd;

pub use crate::checks::clients::of_library;
pub(crate) use crate::checks::excuses::DAMAGE;
pub(crate) use crate::checks::obligations::may_hide_failure;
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
    /// The acknowledged writes that are missing at the end, also those that may be lost.
    pub lost_writes: Vec<LostWrite>,
    /// Result of the white-box check; `None` if the nodes recorded no evidence and should not have.
    pub inside: Option<WhiteboxResult>,
}

/// Waits for the white-box check, which runs on a thread of its own.
pub type Inside<'a> = &'a dyn Fn() -> Option<&'a WhiteboxResult>;

/// Everything that a check may read.
struct Input<'a> {
    /// If it has clients, its history lacks the calls of commands.
    run: &'a StoredRun,
    /// The same with the calls. The indices of its events are those in the file.
    stored: &'a StoredRun,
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
    final_state: OnceCell<FinalState>,
    /// Results of the rows above.
    outputs: Vec<Output>,
}

impl Input<'_> {
    fn apply<V: IntoIterator<Item = Output>>(&self, check: fn(&Self) -> V) -> Vec<Output> {
        check(self).into_iter().collect()
    }

    /// Returns what the final reads show about the acknowledged writes.
    fn audit(&self) -> &Audit {
        &self.final_state().audit
    }

    fn final_state(&self) -> &FinalState {
        self.final_state.get_or_init(|| {
            let ledger = self.run.plan.promised().ledger().with(&self.run.history);
            FinalState::of(&ledger, self.run.ending.as_ref())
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
        let checked = run_all(folder, recorded, catalogue::ALL, &gaps, budget, inside)?;
        Ok((gaps, checked))
    })?;
    let records = Records::of(folder, &recorded);

    let mut figures = file::figures(folder, &recorded);
    let mut evidence = Evidence::default();
    if let Some(mut earlier) = earlier {
        if gaps.among(&[records::HISTORY]).is_some() {
            figures = earlier.figures.take().unwrap_or(figures);
        }
        evidence.deleted.clone_from(&earlier.evidence.deleted);
        evidence.not_judged_again = earlier::keep(
            earlier,
            &mut checked.outputs,
            &gaps,
            records,
            &recorded.history,
        );
    }

    let inherited = take_inherited(&mut checked.outputs, &recorded);
    let mut failures = counted_failures(&checked.outputs);
    failures::join(&mut failures, records);
    kept::admit_loss(&mut checked.outputs, &mut failures, &recorded.plan);

    let mut answers = std::mem::take(&mut checked.answers);
    answers.extend(obligations::of_checks(
        &recorded,
        &[&checked.outputs[..], &inherited].concat(),
        &checked.excused(),
    ));
    let decision = obligations::decide(&recorded, &failures, answers);

    let file = VerdictFile {
        evidence,
        ..file::make(folder, &recorded, &checked, &failures, decision, figures)
    };
    records::write_json(&folder.join(records::VERDICT), &file)
        .map_err(|error| records::cannot_write(&folder.join(records::VERDICT), &error))?;

    let lost_writes = checked
        .outputs
        .iter()
        .flat_map(Output::lost_writes)
        .collect();
    Ok(JudgedRun {
        recorded,
        file,
        lost_writes,
        inside,
    })
}

/// Returns the result of each check but the white-box check, for a run that was read from `directory`. Writes nothing.
///
/// # Errors
/// The run's files cannot be read.
pub fn check_run(directory: &Path, run: &StoredRun, budget: u32) -> Result<Vec<Output>, Error> {
    let gaps = Gaps::find(directory, run, None);
    Ok(run_all(directory, run, catalogue::ALL, &gaps, budget, &|| None)?.outputs)
}

/// Does the same for some rows of the catalogue.
fn run_rows(directory: &Path, run: &StoredRun, rows: &[Check]) -> Result<Vec<Output>, Error> {
    let gaps = Gaps::find(directory, run, None);
    Ok(run_all(directory, run, rows, &gaps, USUAL_BUDGET, &|| None)?.outputs)
}

/// Removes the failed checks that the replay of a crash state has from the run that left the state. The replay may test a
/// fixed program, which has had no part in those failures.
fn take_inherited(outputs: &mut Vec<Output>, run: &StoredRun) -> Vec<Output> {
    let is_replay = run
        .ending
        .as_ref()
        .is_some_and(|ending| ending.replays_state);
    let own = catalogue::name_beside(catalogue::CRASH_STATES.name, &run.plan.contract.checks);
    let is_inherited = |output: &mut Output| {
        is_replay && output.check != own && output.valid() == checker::Valid::No
    };
    outputs.extract_if(.., is_inherited).collect()
}

/// Returns the failures that have no excuse.
fn counted_failures(outputs: &[Output]) -> Vec<CheckFailure> {
    outputs
        .iter()
        .flat_map(Output::counted_failures)
        .cloned()
        .collect()
}

/// Returns the failures that a run would have if it ended like this now. Writes nothing, and leaves out the white-box check.
///
/// # Errors
/// The run's files cannot be read.
pub fn failures_so_far(
    directory: &Path,
    plan: Plan,
    ending: RunEnd,
) -> Result<Vec<Failure>, Error> {
    let recorded = StoredRun::with(plan, Some(ending), directory)?;
    let outputs = check_run(directory, &recorded, USUAL_BUDGET)?;

    let records = Records::of(directory, &recorded);
    Ok(failures::events_so_far(counted_failures(&outputs), records))
}

/// Returns the crashes and the failed recovery of a run. They need no history, so the run need not be over.
pub fn failures_of_nodes(run: Records<'_>) -> Vec<Failure> {
    failures::events_so_far(counted_failures(&check_nodes(run)), run)
}

/// Returns the results of the checks `recovery` and `nodes`.
pub(crate) fn check_nodes(run: Records<'_>) -> Vec<Output> {
    let of_recovery = run_end::recovery(run, &checker::History::default())
        .map(|output| output.by(catalogue::RECOVERY.name));
    let of_nodes = run_end::nodes(run).map(|output| output.by(catalogue::NODES.name));
    Vec::from_iter(of_recovery.into_iter().chain(of_nodes))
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
    let plan = load::plan(folder)?;
    let ending = load::ending(folder)?;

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
    outputs: Vec<Output>,
    answers: Vec<Obligation>,
    not_tested: Vec<NotTested>,
}

impl Checked {
    /// Returns some examples of the failures that do not count.
    fn excused(&self) -> Vec<Excused> {
        self.outputs.iter().flat_map(distinct_excuses).collect()
    }
}

/// Runs rows of the catalogue, and answers the obligations.
fn run_all(
    directory: &Path,
    run: &StoredRun,
    rows: &[Check],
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
    let stored = run;
    let run = of_clients.as_ref().unwrap_or(run);
    let allowances = promises::allowances(run);
    let is_lenient = plan.promised().allow_anomalies();
    let excuses = is_lenient.then(|| Excuses::new(&run.history, &allowances));
    let slo = directory.join(records::SLO);
    let logs = (run.ending.as_ref()).and_then(|ending| ending.applied_logs.as_deref());
    let mut input = Input {
        run,
        stored,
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
        final_state: OnceCell::new(),
        outputs: Vec::new(),
    };

    let machine = machine::Trouble::of(run);
    let full = old_data::Full::of(run);
    input.run_rows(rows, |failure| {
        machine.excuse(failure).or(full.excuse(failure))
    });

    let mut coverage = obligations::Coverage::of(run).with_conditions(run);
    coverage.not_tested.extend(backup::not_tested(&input));
    coverage.not_tested.extend(upgrade::not_tested(run));
    coverage.not_tested.extend(status::not_tested(&input));
    coverage.not_tested.extend(promises::not_tested(run));
    coverage.not_tested.extend(liveness::not_tested(run));
    Ok(Checked {
        answers: [obligations::answers(&input), coverage.obligations].concat(),
        not_tested: coverage.not_tested,
        outputs: input.outputs,
    })
}

impl Input<'_> {
    /// Runs rows of the catalogue in order, and adds their outputs. `excuse` says why a failure does not count.
    fn run_rows(&mut self, rows: &[Check], excuse: impl Fn(&CheckFailure) -> Option<Excuse>) {
        let plan = &self.run.plan;
        for row in rows {
            if catalogue::needs_clients(row) && !plan.has_clients() {
                continue;
            }

            self.gap = self.gaps.among(row.rests_on);
            for output in (row.run)(self) {
                let name = row.name_of(&output, &plan.contract.checks);
                let mut output = output.by(&name);
                failures::date(output.failures_mut(), plan, self.with_calls);
                output.excuse(&excuse);
                self.outputs.push(output);
            }
        }
    }
}

/// Returns the first excused failures of one check that differ, the doubts first.
fn distinct_excuses(output: &Output) -> Vec<Excused> {
    let mut excused: Vec<Excused> = output
        .failures()
        .iter()
        .filter_map(CheckFailure::excused)
        .collect();
    excused.sort_by_key(|excused| !excuse::is_doubt(&excused.excuse));
    excused.dedup();
    excused.truncate(MOST_EXCUSED);
    excused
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
