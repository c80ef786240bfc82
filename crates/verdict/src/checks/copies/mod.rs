//! Judges a copy as a short run that continues the first run, with the ordinary checks. So a bug has the same key in a copy as
//! after a real crash.
//!
//! The checks of backups and of crash states share this, and so does the harness, which must know which states have failed.
//!
//! The copy's operations are appended to the part of the first history that comes before the crash. That run gets the
//! checks of the workload, `kept`, and those of old data, convergence, assertions, commands, recovery, nodes and log
//! lines. If the first cluster has itself lost writes or given wrong answers, a copy must have only the writes that the
//! first cluster still had, and the checks of the workload are left out.

mod continued;
mod past;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::HashSet;
use std::path::Path;
use std::sync::OnceLock;

use checker::{AnomalyKind, Event, Kind, Valid};
use serde::de::DeserializeOwned;
use workloads::allowances::When;
use workloads::ledger::{self, Ledger};

use crate::checks::catalogue::{self, Check};
use crate::checks::{Input, Output, counted_failures, distinct_excuses};
use crate::failures::{self, CheckFailure, Class, Failure, Records};
use console::counts::{count, counted};
use console::excerpt::excerpt;
use records::result::excuse::Excuse;
use records::result::failure::output::{is_error, message_in_output};
use records::run::backups::Backup;
use records::run::calls;
use records::run::copies::{Contents, CopyResult, CopyRun, FlawKind, Outcome};
use records::run::crash_states::CrashState;
use records::run::load::StoredRun;

pub use past::{Past, events_before};

/// Most characters that are quoted of an error.
const QUOTED: usize = 400;
/// Most lines that are quoted of a command's output.
const QUOTED_LINES: usize = 3;

/// The checks of the data that a cluster has.
const OF_DATA: [Check; 4] = [
    catalogue::WORKLOAD,
    catalogue::KEPT,
    catalogue::OLD_DATA,
    catalogue::CONVERGENCE,
];

/// The other checks that a copy gets.
const OF_PROGRAMS: [Check; 6] = [
    catalogue::ASSERTIONS,
    catalogue::COMMANDS,
    catalogue::OWN,
    catalogue::RECOVERY,
    catalogue::NODES,
    catalogue::LOG_LINES,
];

/// The run that its copies continue.
pub struct FirstRun<'a> {
    directory: &'a Path,
    run: &'a StoredRun,
    /// The names of the failures in its own cluster's data. A true copy of those is no second failure.
    own_failures: HashSet<String>,
    has_lost_writes: bool,
    survivors: OnceLock<HashSet<(String, i64)>>,
}

/// All that one copy shows.
#[derive(Default)]
pub struct Judgement {
    /// One for each symptom, the most severe first.
    pub(super) problems: Vec<Problem>,
    /// Why it cannot decide, as a clause.
    pub doubt: Option<String>,
    /// True if that is because a command did not end.
    pub has_hung_call: bool,
    /// Number of the acknowledged writes that the copy's reads have checked. `None` if the copy answered no read.
    pub(super) checked_writes: Option<usize>,
    pub(super) has_transactions: bool,
}

/// One thing that is wrong with a copy.
pub(super) struct Problem {
    pub(super) kind: FlawKind,
    /// The database's own words, if it has said why.
    pub(super) cause: Option<String>,
    /// The evidence, as a clause.
    pub(super) words: String,
    /// `None` for a restore that has failed.
    failure: Option<CheckFailure>,
}

impl<'a> FirstRun<'a> {
    /// Takes a run that was read from `directory`, and checks its data.
    pub fn of(directory: &'a Path, run: &'a StoredRun) -> FirstRun<'a> {
        let outputs = super::run_rows(directory, run, &OF_DATA).unwrap_or_default();
        FirstRun::with(directory, run, &outputs)
    }

    /// Does the same after the checks of the run's own cluster.
    pub(super) fn after_checks(input: &'a Input<'_>) -> FirstRun<'a> {
        FirstRun::with(input.records.directory, input.stored, &input.outputs)
    }

    fn with(directory: &'a Path, run: &'a StoredRun, outputs: &[Output]) -> FirstRun<'a> {
        let is_about_data = |output: &&Output| {
            let row = catalogue::of(&output.check, &run.plan.contract.checks);
            output.valid() == Valid::No && OF_DATA.iter().any(|data| data.name == row.name)
        };
        let mut failures = outputs
            .iter()
            .filter(is_about_data)
            .flat_map(Output::failures);
        FirstRun {
            directory,
            run,
            own_failures: failures
                .clone()
                .map(|failure| failure.name.clone())
                .collect(),
            has_lost_writes: failures.any(|failure| {
                failure.class() == Class::LostWrite
                    || failure.contradiction().is_some_and(|it| it.is_loss())
            }),
            survivors: OnceLock::new(),
        }
    }

    fn has_wrong_data(&self) -> bool {
        !self.own_failures.is_empty()
    }

    /// Returns true if a check of the workload may have found in a copy only what the first cluster had done wrong.
    fn may_have_inherited(&self, failure: &CheckFailure) -> bool {
        let row = catalogue::of(&failure.check, &self.run.plan.contract.checks);
        let is_of_workload =
            [catalogue::WORKLOAD.name, catalogue::CONVERGENCE.name].contains(&row.name);
        // A lost write leaves all kinds of anomalies, but no value that nobody wrote.
        let may_follow_loss =
            self.has_lost_writes && flaw_of_anomaly(failure) != FlawKind::UnwrittenValue;
        is_of_workload && (may_follow_loss || self.own_failures.contains(&failure.name))
    }

    pub fn run(&self) -> &'a StoredRun {
        self.run
    }

    /// Returns the values that its own final reads have found.
    fn survivors(&self) -> &HashSet<(String, i64)> {
        self.survivors.get_or_init(|| {
            let events = self.run.history.events().filter(|event| event.is_final);
            past::shown_values(&Vec::from_iter(events))
        })
    }

    /// A copy that has not started has no run.
    fn run_of<'b>(result: &'b CopyResult) -> Cow<'b, CopyRun> {
        match &result.run {
            Some(run) => Cow::Borrowed(run),
            None => Cow::Owned(CopyRun::default()),
        }
    }

    /// Judges the copy of a crash state.
    pub fn judge_state(&self, state: &CrashState, result: &CopyResult) -> Judgement {
        let copy = FirstRun::run_of(result);
        self.judge(&self.before_state(state, &copy), Some(state), result, &copy)
    }

    /// Judges a restored backup.
    pub fn judge_backup(&self, backup: &Backup, may_lag: When, result: &CopyResult) -> Judgement {
        let copy = FirstRun::run_of(result);
        self.judge(
            &self.before_backup(backup, may_lag, &copy.events),
            None,
            result,
            &copy,
        )
    }

    /// Judges a copy whose past is at hand.
    pub fn judge(
        &self,
        past: &Past,
        state: Option<&CrashState>,
        result: &CopyResult,
        copy: &CopyRun,
    ) -> Judgement {
        let mut judgement = Judgement::default();
        match &result.outcome {
            Outcome::Undecided(why) => judgement.doubt = Some(excerpt(why, QUOTED)),
            Outcome::Refused { status, output } => judgement.problems.push(Problem {
                kind: FlawKind::Refused,
                cause: Some(output.clone()),
                words: format!(
                    "its restore {status}: {}",
                    excerpt(reason_in(output), QUOTED)
                ),
                failure: None,
            }),
            _ => {
                if let Err(error) = self.apply_checks(past, state, result, copy, &mut judgement) {
                    judgement.doubt = Some(format!("its history is damaged: {error}"));
                }
            }
        }

        if state.is_some_and(CrashState::has_nothing_at_stake) {
            judgement.attribute_to_first_start();
        }

        for (name, check) in result
            .checks
            .iter()
            .filter(|(_, it)| it.valid == Valid::Unknown)
        {
            let said = excerpt(&check.output.replace('\n', "; "), QUOTED).to_string();
            judgement.doubt = Some(format!("the check {name} {}: {said}", check.ended));
        }

        let mut calls = copy.events.iter().filter(|event| calls::is_call(&event.f));
        if let Some(killed) = calls.find(|event| event.kind == Kind::Info) {
            let how = killed.error.as_deref().unwrap_or("did not end");
            let output = last_output(killed).map(|output| format!(", and had printed {output}"));
            judgement.doubt = Some(format!(
                "{} {how}{}",
                calls::in_words(&killed.f),
                output.unwrap_or_default()
            ));
            judgement.has_hung_call = !judgement.has_failed();
        }
        judgement
    }

    /// Checks the first reads by themselves, because the new writes may hide what those have shown.
    fn apply_checks(
        &self,
        past: &Past,
        state: Option<&CrashState>,
        result: &CopyResult,
        copy: &CopyRun,
        judgement: &mut Judgement,
    ) -> Result<(), String> {
        let load = copy.events.iter().position(continued::is_load);
        let mut parts = vec![&copy.events[..load.unwrap_or(copy.events.len())]];
        if load.is_some() && !result.is_volatile {
            parts.push(&copy.events);
        }

        for (number, events) in parts.into_iter().enumerate() {
            let has_load = number > 0;
            let run = self.continued(past.clone(), state, events, &copy.ending)?;
            let mut rows = [&OF_DATA[..], &OF_PROGRAMS].concat();
            let mut earlier = copy.earlier_events.iter();
            let has_new_writes =
                has_load || earlier.any(|event| !ledger::writes(event, event).is_empty());
            let is_trusted = self.trusts_workload(has_new_writes, copy);
            if !is_trusted {
                rows.retain(|row| {
                    ![catalogue::WORKLOAD.name, catalogue::CONVERGENCE.name].contains(&row.name)
                });
            }

            let outputs = self.check(&run, &copy.broken_assertions, &rows, past.time_ns)?;
            if !has_load && matches!(result.outcome, Outcome::Read(_)) {
                judgement.note_reads(&run, past, is_trusted && !self.has_wrong_data());
            }
            let mut failures = counted_failures(&outputs);
            failures.retain(|failure| !self.may_have_inherited(failure));
            failures::join(&mut failures, Records::of(self.directory, &run));
            for failure in failures {
                judgement.add(failure, result, has_load);
            }
            if !judgement.problems.is_empty() {
                break;
            }

            let mut excused = outputs.iter().flat_map(distinct_excuses);
            if let Some(doubt) = excused.find(|it| matches!(it.excuse, Excuse::Starved { .. })) {
                judgement.doubt = Some(format!("{}; but {}", doubt.symptom.title(), doubt.excuse));
            }
        }
        Ok(())
    }

    /// Returns false if the checks of the workload could fail for another reason than the crash.
    fn trusts_workload(&self, has_new_writes: bool, copy: &CopyRun) -> bool {
        let plan = &self.run.plan;
        let lacks_revisions = copy.has_only_answers && plan.stimulus.workload == "transactions";
        // Only as lasting writes can the checks tell the new writes from those of the workload.
        let has_foreign_writes = has_new_writes && !plan.stimulus.load.lasting_writes;
        !lacks_revisions && !has_foreign_writes
    }

    /// Returns the failures that a state gives its run, in the form that known entries match.
    pub fn events_of(&self, state: &CrashState, judgement: &Judgement) -> Vec<Failure> {
        let records = Records::of(self.directory, self.run);
        let failures = judgement.failures_in(state).into_iter();
        let name =
            catalogue::name_beside(catalogue::CRASH_STATES.name, &self.run.plan.contract.checks);
        failures::events_so_far(failures.map(|failure| failure.by(&name)).collect(), records)
    }
}

impl Judgement {
    pub fn has_failed(&self) -> bool {
        !self.problems.is_empty()
    }

    /// Returns true if the store does not come back from a crash in its first start.
    pub fn fails_first_start(&self) -> bool {
        let symptoms = self.symptoms();
        symptoms.iter().any(failures::Symptom::is_of_first_start)
    }

    /// Gives a store that does not start or serve the key of the first start. Its other failures only follow from that.
    fn attribute_to_first_start(&mut self) {
        if !self.problems.iter().any(Problem::keeps_store_down) {
            return;
        }

        self.problems.retain(Problem::keeps_store_down);
        for failure in self.problems.iter_mut().flat_map(|it| &mut it.failure) {
            failure.symptom = failure.symptom.after_first_start();
        }
    }

    /// Returns the symptoms of its failures, the most severe first.
    pub fn symptoms(&self) -> Vec<failures::Symptom> {
        let failures = self.problems.iter().flat_map(|problem| &problem.failure);
        failures.map(|failure| failure.symptom.clone()).collect()
    }

    /// Returns the keys on which its failures show.
    pub fn keys(&self) -> Vec<&str> {
        let failures = self.problems.iter().flat_map(|problem| &problem.failure);
        failures.flat_map(CheckFailure::data_keys).collect()
    }

    /// Says what is wrong with the copy: `a copy does not start: n1 exited with 1`. `None` if nothing is.
    pub fn words(&self) -> Option<String> {
        self.problems.first().map(Problem::sentence)
    }

    /// Returns its failures as failures of the run that has the state.
    pub(super) fn failures_in(&self, state: &CrashState) -> Vec<CheckFailure> {
        let in_run = |problem: &Problem| {
            let failure = problem.failure.clone()?;
            let cause = state.cause_in_words().map(|cause| format!(" {cause}"));
            let explanation = format!(
                "after {state}, {}.{} Its files: {}",
                problem.sentence(),
                cause.unwrap_or_default(),
                state.files()
            );
            let failure = failure.with_flaw(problem.kind, &problem.words);
            Some(failure.in_copy(state, &explanation))
        };
        self.problems.iter().filter_map(in_run).collect()
    }

    fn note_reads(&mut self, run: &StoredRun, past: &Past, has_checked_workload: bool) {
        let audit = Ledger::of(&run.history).audit();
        let old_keys = match run
            .ending
            .as_ref()
            .and_then(|ending| ending.old_data.as_ref())
        {
            Some(records::run::old_data::OldData::Loaded { sample, .. }) => sample.len(),
            _ => 0,
        };
        self.checked_writes = Some(audit.acknowledged - audit.unread + old_keys);
        self.has_transactions = has_checked_workload && continued::has_transactions(past);
    }

    fn add(&mut self, failure: CheckFailure, result: &CopyResult, has_load: bool) {
        if self.symptoms().contains(&failure.symptom) {
            return;
        }

        let of_data = |kind| (kind, None, evidence(&failure));
        let (kind, cause, words) = match (failure.class(), &result.outcome) {
            (Class::LostWrite, _) if has_load => of_data(FlawKind::LostNewWrite),
            (Class::LostWrite, _) => of_data(FlawKind::MissingWrites),
            (Class::Anomaly, _) => of_data(flaw_of_anomaly(&failure)),
            (Class::Assertion, _) => {
                let words = format!("{}: {}", failure.name, evidence(&failure));
                (FlawKind::FailedCheck, None, words)
            }
            (Class::Command, _) => {
                let output = result
                    .checks
                    .get(&failure.check)
                    .map(|check| check.output.clone());
                let words = match &output {
                    Some(_) => {
                        format!("the check {} failed: {}", failure.check, evidence(&failure))
                    }
                    None => failed_call(&failure, result),
                };
                (FlawKind::FailedCheck, output, words)
            }
            (Class::Logged, Outcome::Logged { words, cause }) => {
                (FlawKind::Logged, cause.clone(), words.clone())
            }
            (Class::Logged, _) => of_data(FlawKind::Logged),
            (_, Outcome::NoStart { words, cause }) => {
                (FlawKind::NoStart, cause.clone(), words.clone())
            }
            (_, Outcome::Unreadable { key, error }) => {
                let words = format!("each read of {key} failed: {}", excerpt(error, QUOTED));
                (FlawKind::Unreadable, Some(error.clone()), words)
            }
            (_, Outcome::Unwritable { key, error }) => {
                let words = format!("each write to {key} failed: {}", excerpt(error, QUOTED));
                (FlawKind::Unwritable, Some(error.clone()), words)
            }
            _ => of_data(FlawKind::NoStart),
        };
        self.problems.push(Problem {
            kind,
            cause,
            words,
            failure: Some(failure),
        });
    }
}

impl Problem {
    fn keeps_store_down(&self) -> bool {
        matches!(
            self.failure.as_ref().map(CheckFailure::class),
            Some(Class::Crash | Class::Stuck | Class::NoRecovery)
        )
    }

    fn sentence(&self) -> String {
        // The check of `ordeal crash` is all that its user knows of a copy.
        if calls::command_in(&self.words) == calls::CHECK {
            return self.words.clone();
        }
        format!(
            "a copy {}: {}",
            self.kind.words(),
            self.words.trim_end_matches('.')
        )
    }
}

/// Returns the last answer for each key among the events of a copy.
pub fn contents(events: &[Event]) -> Contents {
    let reads = past::final_reads(events).into_iter();
    reads
        .map(|(_, key, found)| (key.into(), found.clone()))
        .collect()
}

/// Returns the evidence of an ordinary check as one line about a copy.
fn evidence(failure: &CheckFailure) -> String {
    let missing = failure
        .contradiction()
        .and_then(|found| found.missing.zip(found.lost_writes.first()));
    let Some((counts, first)) = missing else {
        let text = Vec::from_iter(failure.explanation.lines()).join(" ");
        let text = excerpt(&text, 2 * QUOTED);
        return match failure.data_keys().first() {
            Some(key) if !text.contains(key) => format!("key {key}: {text}"),
            _ => text,
        };
    };

    let write = match first.value.as_i64().or(first.value[1].as_i64()) {
        Some(value) if first.f == "append" => format!("the append of {value} to"),
        Some(value) => format!("the write of {value} to"),
        None => "the delete of".into(),
    };
    format!(
        "the reads after the restart miss {} of {}, first {write} {}",
        count(counts.lost),
        counted(counts.acknowledged, "write"),
        first.key
    )
}

/// Describes the failed call of a copy with the end of its output. The ordinary explanation names the first run's log.
fn failed_call(failure: &CheckFailure, result: &CopyResult) -> String {
    let mut events = result.run.iter().flat_map(|run| &run.events);
    let end = events.find(|event| event.kind == Kind::Fail && calls::is_call(&event.f));
    match end.and_then(last_output) {
        Some(output) => format!("{}: {output}", failure.name),
        None => format!("{}, and printed nothing", failure.name),
    }
}

/// Quotes the last lines that a call has printed. `None` if it has printed nothing.
fn last_output(end: &Event) -> Option<String> {
    let lines = end.value["output"].as_str()?.lines().map(str::trim);
    let lines = Vec::from_iter(lines.filter(|line| !line.is_empty()));
    let last = lines[lines.len().saturating_sub(QUOTED_LINES)..].iter();
    let last = Vec::from_iter(last.map(|line| excerpt(line, QUOTED / 2).to_string()));
    (!last.is_empty()).then(|| format!("\"{}\"", last.join(" | ")))
}

fn flaw_of_anomaly(failure: &CheckFailure) -> FlawKind {
    use AnomalyKind::*;
    let proofs = failure.contradiction().into_iter();
    let mut needed = proofs.flat_map(|found| found.proof.facts.essential());
    let needs_unacknowledged_write = needed.any(|operation| operation.outcome == "info");

    match AnomalyKind::named(&failure.name) {
        Some(NotLinearizable | StaleRead | ContradictingReads) if needs_unacknowledged_write => {
            FlawKind::OlderValue
        }
        Some(
            UnwrittenValue | FutureValue | ReadOfFailedWrite | GarbageRead | DuplicateElements
            | AbortedRead | InventedElement | DuplicatedElement | ReadOfUnaddedElement
            | ElementReadTwice | InventedValue | CountedTooMuch | UnexpectedMessage,
        ) => FlawKind::UnwrittenValue,
        Some(
            NotLinearizable | StaleRead | ContradictingReads | StaleFinalRead | LostElement
            | LostMessage | DivergedReplicas,
        ) => FlawKind::MissingWrites,
        _ => FlawKind::PartialTransaction,
    }
}

/// Returns the line in which a failed restore says why. The first error is the cause, and later ones sum up.
fn reason_in(output: &str) -> &str {
    let first_error = output.lines().find(|line| is_error(line));
    first_error
        .or(message_in_output(output))
        .unwrap_or("it printed nothing")
}

/// Reads the file `name` with the results of copies, or returns why they cannot be checked.
pub(super) fn read<T: DeserializeOwned>(input: &Input<'_>, name: &str) -> Result<T, String> {
    if let Some(obstacle) = obstacle(input) {
        return Err(obstacle);
    }
    records::read_json(&input.records.directory.join(name)).map_err(|error| error.message)
}

/// Returns why the copies of a run cannot be checked. `None` if they can.
fn obstacle(input: &Input<'_>) -> Option<String> {
    let ending = input.run.ending.as_ref()?;
    let is_full = ending.machine.disk_full_ns.is_some();
    input
        .gap
        .clone()
        .or(is_full.then(|| "the disk of the results was full".into()))
}

/// Returns true if a run has written this file.
pub(super) fn has_file(input: &Input<'_>, name: &str) -> bool {
    let ending = input.run.ending.as_ref();
    ending.is_some_and(|ending| ending.files.contains_key(name))
}
