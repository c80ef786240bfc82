//! Checks how the user's own commands and checks ended.

use checker::{History, Involved, Operation, Outcome, Valid, Verdict, Violation};
use serde_json::json;

use crate::checks::assertions::faults_between;
use crate::checks::{Input, verdict};
use crate::store::calls::{self, CallValue, Prefix};
use crate::store::load::StoredRun;
use crate::util::counts::counted;
use crate::util::exit::{self, Failure};

/// Returns the run as its clients saw it, if it has both loads. To their checks, a call would be an unknown operation.
pub(super) fn hidden(run: &StoredRun) -> Result<Option<StoredRun>, Failure> {
    if run.plan.commands.is_none() || !run.plan.has_clients() {
        return Ok(None);
    }
    let history = run.history.without(calls::is_call);
    Ok(Some(StoredRun {
        plan: run.plan.clone(),
        history: history.map_err(|error| Failure::new(exit::DAMAGED, error.to_string()))?,
        torn: run.torn,
        injections: run.injections.clone(),
        observations: run.observations.clone(),
        ending: run.ending.clone(),
        messages: Default::default(),
    }))
}

/// Checks that no call failed.
pub(super) fn commands(on: &Input<'_>) -> Option<Verdict> {
    let (run, history) = (on.run, on.with_calls);
    run.plan.commands.as_ref()?;
    let prefix = |one: &Operation| Prefix::of(history.columns().verb(one.invoke()));
    let all = Vec::from_iter(
        history
            .operations()
            .iter()
            .enumerate()
            .filter_map(|(at, one)| Some((at, prefix(one)?, one.outcome))),
    );
    let with = |outcome| all.iter().filter(move |call| call.2 == outcome);
    let mut violations: Vec<Violation> = Vec::new();
    for mut new in with(Outcome::Fail).filter_map(|call| violation(history, call.0)) {
        if violations.iter().all(|known| known.anomaly != new.anomaly) {
            let call = &new.operations[0];
            new.explanation += &faults_between(
                &run.injections,
                call.start_ns,
                call.end_ns.unwrap_or(u64::MAX),
            );
            violations.push(new);
        }
    }
    let [ok, failed, killed] =
        [Outcome::Ok, Outcome::Fail, Outcome::Info].map(|one| with(one).count());
    let (valid, summary) = match (violations.first(), counted(all.len(), "call")) {
        (Some(first), calls) => (
            Valid::No,
            format!("{failed} of {calls} failed: {}", first.anomaly),
        ),
        (None, _) if on.gap.is_some() => (Valid::Unknown, on.gap.clone()?),
        (None, calls) if killed == 0 => (Valid::Yes, format!("{calls}, and none failed")),
        (None, calls) => (
            Valid::Yes,
            format!("{calls}, and none failed; faults or the end of the run killed {killed}"),
        ),
    };
    Some(Verdict {
        violations,
        details: json!({"ok": ok, "failed": failed, "killed": killed}),
        ..verdict(valid, summary)
    })
}

fn violation(history: &History, number: usize) -> Option<Violation> {
    let (columns, end) = (history.columns(), history.operations()[number].complete()?);
    let CallValue { call, output } =
        serde_json::from_value(columns.to_value(end)).unwrap_or_default();
    let (name, log) = (columns.verb(end), calls::LOG);
    Some(Violation {
        key: None,
        anomaly: format!(
            "{name} {}",
            columns.error(end).map_or("failed", |error| error)
        ),
        explanation: match output.is_empty() {
            true => format!("Call #{call} printed nothing."),
            false => format!("The output of call #{call} is in {log}, and ends with:\n{output}"),
        },
        prefix_end: end as u64,
        operations: vec![Involved {
            words: Some(format!("{name} #{call}")),
            ..Involved::new(history, number, true)
        }],
    })
}

/// Returns a verdict for each command of `[checks]`.
pub(super) fn checks(on: &Input<'_>) -> Vec<Verdict> {
    let of = |name: &String| {
        let Some(result) = on.run.ending.as_ref().and_then(|end| end.checks.get(name)) else {
            let summary = if on
                .run
                .ending
                .as_ref()
                .is_some_and(|end| !end.has_all_calls())
            {
                "it did not run, because it may need the files of a command that did not finish"
            } else {
                "the run stopped before this check had decided"
            };
            return verdict(Valid::Unknown, summary.into());
        };
        let summary = match result.output.replace('\n', "; ") {
            output if output.is_empty() => format!("it {}, and printed nothing", result.ended),
            output if result.valid == Valid::Unknown => format!("it {}: {output}", result.ended),
            output => output,
        };
        Verdict {
            details: json!({"output": result.output}),
            ..verdict(result.valid, summary)
        }
    };
    (on.run.plan.checks.iter())
        .map(|name| Verdict {
            checker: name.clone(),
            ..of(name)
        })
        .collect()
}
