//! Checks how the user's own commands and checks ended.
//!
//! | the call | outcome | the check `commands` |
//! |---|---|---|
//! | exits with 0 | `ok` | |
//! | exits with another code, or crashes | `fail` | invalid |
//! | is killed with its node, at a request, or at the end of the run, with all its children | `info` | unknown for `first_`, `eventually_` and `finally_` |
//! | fails while a fault such as `disk-error` or `memory` hits its own node | `info` | it counts as killed, but its assertions count |
//! | is killed at `timeout` | `info` | unknown, unless it is an `anytime_` command that has never ended. The verdict quotes its last lines |
//!
//! The check is also unknown if no driver finished, or if a last command could not run. In a template without drivers,
//! an `anytime_` command or a client counts as one. A hung call and a missing last command are never forgiven. The
//! verdict names each command without a result as not tested.
//!
//! After a killed driver, only the success of a `finally_` command counts. If it fails or breaks an assertion, the run
//! is unknown. If the system file has its own checks, that command is skipped.

use std::collections::BTreeSet;

use checker::{Operation, Outcome, Valid};

use crate::checks::{Input, Output, excuses, failed_calls};
use crate::failures::CheckFailure;
use console::counts::counted;
use console::exit::{self, Error};
use records::run::calls::{self, Prefix};
use records::run::injection::last_heal_ns;
use records::run::load::StoredRun;
use records::run::observation::{ActionRun, Observation};

/// Returns the run as its clients saw it, if it has both loads. To their checks, a call would be an unknown operation.
pub(super) fn hidden(run: &StoredRun) -> Result<Option<StoredRun>, Error> {
    if run.plan.stimulus.commands.is_none() || !run.plan.has_clients() {
        return Ok(None);
    }
    let history = run.history.without(calls::is_call);
    Ok(Some(StoredRun {
        plan: run.plan.clone(),
        history: history.map_err(|error| Error::new(exit::DAMAGED, error.to_string()))?,
        torn: run.torn,
        injections: run.injections.clone(),
        observations: run.observations.clone(),
        ending: run.ending.clone(),
        messages: Default::default(),
    }))
}

/// Checks that no call failed.
pub(super) fn commands(on: &Input<'_>) -> Option<Output> {
    let (run, history) = (on.run, on.with_calls);
    run.plan.stimulus.commands.as_ref()?;
    let prefix = |one: &Operation| Prefix::of(history.columns().verb(one.invoke()));
    let all = Vec::from_iter(
        history
            .operations()
            .iter()
            .enumerate()
            .filter_map(|(at, one)| Some((at, prefix(one)?, one.outcome))),
    );
    let with = |outcome| all.iter().filter(move |call| call.2 == outcome);
    let failed = with(Outcome::Fail).map(|call| call.0);
    let failures = failed_calls::explain(history, failed, on.records);
    let [failed, killed] = [Outcome::Fail, Outcome::Info].map(|outcome| with(outcome).count());

    let calls = counted(all.len(), "call");
    let output = match (failures.first(), &on.gap) {
        (Some(first), _) if run.plan.runs_one_program() => {
            Output::failed(format!("{}, without any crash", first.name), failures)
        }
        (Some(first), _) => {
            let summary = format!("{failed} of {calls} failed: {}", first.name);
            Output::failed(summary, failures)
        }
        (None, Some(gap)) => Output::undecided(gap),
        (None, None) if killed == 0 => Output::passed(format!("{calls}, and none failed")),
        (None, None) => Output::passed(format!(
            "{calls}, and none failed; {killed} were killed by faults or at the end of the run"
        )),
    };
    Some(output)
}

/// Names the tasks of a run. Damage that shows only at the end has no moment, so no account points to one of them.
fn earlier_tasks(run: &StoredRun) -> Option<String> {
    // After the last heal, Ordeal itself hands the lead over for its final reads.
    let healed_ns = last_heal_ns(&run.injections).unwrap_or(0);
    let is_own =
        |action: &ActionRun| action.successor.is_some() && action.time_ns().start > healed_ns;

    let names = run.observations.iter().filter_map(|seen| match seen {
        Observation::Action(action) if !is_own(action) => Some(action.name.as_str()),
        _ => None,
    });
    let names: BTreeSet<&str> = names.collect();
    let names: Vec<&str> = names.into_iter().collect();

    (!names.is_empty()).then(|| format!(" (after the operator ran {})", names.join(", ")))
}

/// Returns a verdict for each command of `[checks]`.
pub(super) fn checks(on: &Input<'_>) -> Vec<Output> {
    let of = |name: &String| -> Output {
        let Some(result) = on.run.ending.as_ref().and_then(|end| end.checks.get(name)) else {
            let summary = if on
                .run
                .ending
                .as_ref()
                .is_some_and(|end| !end.has_all_calls())
            {
                "the check did not run, because it may need the files of a command that did not finish"
            } else {
                "the run stopped before this check had a result"
            };
            return Output::undecided(summary);
        };
        let mut summary = match result.output.replace('\n', "; ") {
            output if output.is_empty() => format!("it {}, and printed nothing", result.ended),
            output if result.valid == Valid::Unknown => format!("it {}: {output}", result.ended),
            output => output,
        };
        if let Some(node) = &result.node {
            summary = format!("on {node}: {summary}");
        }
        if result.needs_nodes && result.valid == Valid::No {
            summary.extend(earlier_tasks(on.run));
        }

        let mut output = match result.valid {
            Valid::Yes => Output::passed(summary),
            Valid::Unknown => Output::undecided(summary),
            Valid::No => {
                let failure =
                    CheckFailure::own_check(name, &result.output, &summary, on.records.host());
                Output::failed(summary, vec![failure])
            }
        };
        if result.needs_nodes {
            output.excuse(|_| excuses::damage(result.node.as_deref(), &on.run.injections));
        }
        output
    };

    let names = on.run.plan.contract.checks.iter();
    names.map(|name| of(name).by(name)).collect()
}
