//! Checks the copies that a run has started on its crash states, and says what they cover.

use std::path::Path;

use crate::checks::copies::{self, FirstRun};
use crate::checks::{Input, Output};
use console::counts::{count, counted};
use records::faults::{self, Capability};
use records::plan::Plan;
use records::result::not_tested::NotTested;
use records::run::copies::Outcome;
use records::run::crash_states::{
    Counts, Coverage, CrashState, CrashStatesFile, Replies, StartedState,
};

/// Most untested kinds that the summary names.
const MOST_NAMED: usize = 3;

/// Returns no result if the run has not asked for crash states, or if other episodes of its swarm may test them.
pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    if !copies::has_file(input, records::CRASH_STATES) {
        return untested(input);
    }
    let file: CrashStatesFile = match copies::read(input, records::CRASH_STATES) {
        Ok(file) => file,
        Err(why) => {
            let summary = format!("the crash states cannot be checked: {why}");
            return Some(Output::undecided(summary));
        }
    };
    let directory = input.records.directory;

    let first = FirstRun::after_checks(input);
    let mut failures = Vec::new();
    let mut doubt = None;
    // The headline and the suspect are both about the earliest state, if possible one with a single crash.
    let mut copies: Vec<_> = file
        .copies
        .iter()
        .filter(|started| has_evidence(started))
        .collect();
    copies.sort_by_key(|StartedState { state, .. }| {
        (
            state.has_nothing_at_stake(),
            state.is_of_program().then(|| state.severity()),
            state.crashes().count(),
            state.at_ns,
        )
    });
    for StartedState { state, result } in copies {
        let judgement = first.judge_state(state, result);
        failures.extend(judgement.failures_in(state));
        if let Some(why) = judgement.doubt.filter(|_| doubt.is_none()) {
            doubt = Some(undecided_state(state, &why, directory));
        }
    }
    if has_wrong_clocks(&input.run.plan) {
        for failure in &mut failures {
            failure.add_remark_on_copy(
                "The run had clock faults, but a copy starts with the correct time.",
            );
        }
    }

    let tested = file.counts().started;
    let output = match (failures.first(), doubt) {
        (Some(first), _) => Output::failed(first.explanation.clone(), failures),
        (None, Some(doubt)) => Output::undecided(doubt),
        (None, None) if tested == 0 => return untested(input),
        (None, None) => Output::passed(evidence(&file, &input.run.plan)),
    };
    Some(output)
}

/// Describes a state without a result. A check may hang because the state is damaged, so the reader needs its losses and files.
fn undecided_state(state: &CrashState, why: &str, run: &Path) -> String {
    let mut text = format!("after {state}, there was no result: {why}");
    if let Some(discarded) = state.discarded() {
        text += &format!(". In this state, {discarded}");
    }
    if run.join(state.files()).is_dir() {
        text += &format!(". Its files: {}", state.files());
    }
    text
}

/// Returns false for a state that has passed, of which the file keeps no answers.
fn has_evidence(StartedState { result, .. }: &StartedState) -> bool {
    let is_empty = matches!(&result.outcome, Outcome::Read(contents) if contents.is_empty());
    result.run.is_some() || !is_empty || !result.checks.is_empty()
}

/// A user who has asked for crash states must not take a run without any for a proof.
fn untested(input: &Input<'_>) -> Option<Output> {
    let plan = &input.run.plan;
    let ending = input.run.ending.as_ref()?;
    let reason = ending.not_tested.iter().find_map(|gap| match gap {
        NotTested::CrashStates { reason } => Some(reason),
        _ => None,
    })?;

    let has_failed = ending.recovered_after_ns.is_none() || ending.stopped_by_violation;
    let is_demanded = plan.stimulus.crash_states && !plan.is_aimed();
    let may_be_cut_short = ending.interrupted && !plan.runs_one_program();
    (is_demanded && !has_failed && !may_be_cut_short)
        .then(|| Output::undecided(format!("no crash state was tested, because {reason}")))
}

/// Returns the figures of the states of the run in this directory.
pub(super) fn counts(directory: &Path) -> Option<Counts> {
    let file: CrashStatesFile = records::read_json(&directory.join(records::CRASH_STATES)).ok()?;
    Some(file.counts())
}

fn has_wrong_clocks(plan: &Plan) -> bool {
    let names = plan.stimulus.nemesis.iter();
    let mut all = names.filter_map(|name| faults::find(name));
    all.any(|fault| fault.needs == Capability::Clocks)
}

fn evidence(file: &CrashStatesFile, plan: &Plan) -> String {
    let states = counted(file.counts().started, "state");
    let mut clauses = match &file.coverage {
        Some(coverage) => covered(coverage, &states, plan),
        None => vec![format!(
            "tested {states} of {}",
            counted(file.kinds.len(), "kind")
        )],
    };
    if file.opened > 0 {
        clauses.push(format!(
            "on {} only one node was started",
            counted(file.opened, "state")
        ));
    }
    clauses.extend(replies(file.replies, plan));

    let mut text = clauses.join("; ");
    if let Some(note) = &file.first_start {
        text += &format!(". A note on the first start, before any write was acknowledged: {note}");
    }
    text
}

fn covered(coverage: &Coverage, states: &str, plan: &Plan) -> Vec<String> {
    let [from, to] = coverage.tested_ns.map(|time_ns| time_ns as f64 / 1e9);
    let points = counted(coverage.points, "crash point");
    let untested = &coverage.untested_kinds;
    let kinds = counted(coverage.tested_kinds + untested.len(), "kind");

    let mut clauses = vec![if coverage.is_complete {
        format!(
            "tested every crash point: {states} at {points} of {kinds}, from {from:.1} s to {to:.1} s of the run"
        )
    } else {
        let share = if untested.is_empty() {
            "all".into()
        } else {
            format!("{} of", coverage.tested_kinds)
        };
        format!(
            "tested {states} at {} of {points}, from {from:.1} s to {to:.1} s of the run, with {share} {kinds}",
            count(coverage.tested_points as u64)
        )
    }];

    if let Some(errors) = coverage.errors {
        clauses.push(format!(
            "injected {} at {} of calls, tested {} after them, and failed {} of the check",
            counted(errors.runs, "I/O error"),
            counted(errors.kinds, "kind"),
            counted(errors.states, "state"),
            counted(errors.reads, "read")
        ));
    }
    if !untested.is_empty() {
        let named = untested.iter().take(MOST_NAMED);
        let mut names = Vec::from_iter(named.map(|kind| format!("'{}'", kind.escape_debug())));
        if untested.len() > MOST_NAMED {
            names.push(format!(
                "{} more in {}",
                untested.len() - MOST_NAMED,
                records::CRASH_STATES
            ));
        }
        clauses.push(format!("not tested: {}", names.join(", ")));
    }
    if coverage.partly_tested_kinds > 0 {
        clauses.push(format!(
            "for {}, the time was too short for some sorts of loss, such as a torn write",
            counted(coverage.partly_tested_kinds, "tested kind")
        ));
    }
    if plan.runs_one_program() {
        if coverage.second_crashes > 0 {
            let states = counted(coverage.second_crashes, "state");
            clauses.push(format!(
                "a sample of {states} came from a second crash, during the check"
            ));
        }
        if !coverage.is_complete && coverage.limits.is_empty() {
            clauses.push("a longer --time tests more states".into());
        }
    } else {
        clauses.push(format!(
            "{} came from a second crash during or after a recovery, and {} accepted new writes after the recovery",
            counted(coverage.second_crashes, "state"),
            match coverage.loaded_copies {
                1 => "1 copy".into(),
                copies => format!("{} copies", count(copies as u64)),
            }
        ));
        if !coverage.tasks.is_empty() {
            let tasks = Vec::from_iter(coverage.tasks.iter().map(String::as_str)).join(", ");
            clauses.push(format!("those copies ran {tasks} before their restart"));
        }
    }
    clauses.extend(coverage.limits.iter().cloned());
    clauses
}

fn replies(replies: Option<Replies>, plan: &Plan) -> Option<String> {
    match replies {
        None => Some("the promises allow a crash to lose acknowledged writes".into()),
        Some(Replies { measured: 0, .. }) => None,
        Some(Replies { measured, early: 0 }) => Some(format!(
            "each of {} was {} before its reply",
            counted(measured, "measured write"),
            if plan.stimulus.nodes == 1 {
                "on disk"
            } else {
                "on a majority of disks"
            }
        )),
        Some(Replies { measured, early }) => Some(format!(
            "{} of {} seemed to come before an fsync on a majority of nodes, but no tested crash state lost such a write",
            count(early),
            counted(measured, "acknowledgement")
        )),
    }
}
