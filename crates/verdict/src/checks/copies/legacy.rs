//! Gives the result of a copy of an earlier release the form of a run. Such a result has only the last answers, or the error.

use std::collections::HashMap;
use std::time::Duration;

use checker::{Event, History, Kind, Process};
use serde_json::{Value, json};
use workloads::{Op, ReadWriteTxn, Step, ledger};

use records::run::cause::{self, Cause, Obstacle, Unrecovered};
use records::run::copies::{Contents, CopyResult, CopyRun, Cut, Outcome};
use records::run::crash_states::{CrashState, Moment};
use records::run::run_end::RunEnd;
use stdx::clock::nanos;

/// Returns the cut that the times of a history give.
pub fn cut_of(history: &History, state: &CrashState) -> Cut {
    let mut cut = Cut::default();
    for operation in history.operations() {
        let invocation = history.invocation(operation);
        if nanos(invocation.time) > state.at_ns {
            break;
        }
        cut.invoked_before = invocation.index + 1;

        let end = history.completion(operation);
        // The history gets a reply a moment after its client did.
        let is_crash_point = |end: &Event| match &state.moment {
            Moment::Reply { key, value, .. } if value.is_some() => ledger::writes(&invocation, end)
                .iter()
                .any(|(written, effect)| written == key && effect.value() == *value),
            Moment::Reply { key, .. } => end.f == "delete" && end.key.as_deref() == Some(key),
            Moment::Step { .. } => false,
        };
        if !end.is_some_and(|end| nanos(end.time) < state.at_ns || is_crash_point(&end)) {
            cut.open.push(invocation.index);
        }
    }
    cut
}

pub(super) fn run_of(result: &CopyResult, history: &History) -> CopyRun {
    let mut run = CopyRun::default();
    let ending = &mut run.ending;
    ending.checks.clone_from(&result.checks);

    let mut operations = Vec::new();
    match &result.outcome {
        Outcome::Read(contents) => operations = reads(contents, history),
        Outcome::NoStart { words, .. } => add_failed_start(ending, words, result.cause.as_ref()),
        Outcome::Logged { .. } => ending.forbidden_lines.extend(result.cause.clone()),
        Outcome::Unreadable { error, .. } => add_obstacle(ending, Unrecovered::Unreadable, error),
        Outcome::Unwritable { error, .. } => add_obstacle(ending, Unrecovered::NoWrites, error),
        Outcome::LostNewWrite { key, value } => {
            let write = Op::Write {
                key: key.into(),
                value: *value,
            };
            operations.push((write, json!(value)));
            operations.push((Op::Read { key: key.into() }, Value::Null));
        }
        Outcome::Refused { .. } | Outcome::Undecided(_) => {}
    }

    let time = history
        .events()
        .next_back()
        .map_or(Duration::ZERO, |last| last.time);
    for (op, answer) in operations {
        for (kind, value) in [(Kind::Invoke, op.value()), (Kind::Ok, answer)] {
            run.events.push(Event {
                time,
                key: op.key().cloned(),
                node: Some("n1".into()),
                is_final: !op.may_change(),
                ..Event::new(0, Process::Client(0), kind, op.f(), value)
            });
        }
    }
    run
}

fn add_failed_start(ending: &mut RunEnd, words: &str, cause: Option<&Cause>) {
    ending.causes.extend(cause.cloned());
    if cause.is_some_and(|cause| cause.kind == cause::Kind::Crash) {
        ending.node_failures.push(words.into());
    } else {
        ending.not_recovered = Some(words.into());
    }
}

fn add_obstacle(ending: &mut RunEnd, state: Unrecovered, error: &str) {
    ending.not_recovered = Some(format!("{state}: {error}"));
    ending.obstacles.push(Obstacle {
        state,
        node: None,
        error: Some(error.into()),
    });
}

/// Returns operations with answers that have these contents. One transaction reads all keys of transactions.
fn reads(contents: &Contents, history: &History) -> Vec<(Op, Value)> {
    let mut routes = HashMap::new();
    for invocation in history.events().filter(|event| event.kind == Kind::Invoke) {
        for (key, _) in ledger::writes(&invocation, &invocation) {
            routes.insert(key.to_owned(), ledger::read_after(&invocation, key));
        }
        for account in ["from", "to"]
            .iter()
            .filter_map(|side| invocation.value[side].as_str())
        {
            routes.insert(account.into(), ReadWriteTxn(Vec::new()));
        }
    }

    let mut reads = Vec::new();
    let mut steps = Vec::new();
    let mut answers = Vec::new();
    for (key, found) in contents {
        match routes.remove(key).unwrap_or(Op::Read { key: key.into() }) {
            Op::Steps(_) => {
                steps.push(Step::Read(key.into()));
                answers.push(json!(["r", key, found]));
            }
            op @ Op::Txn(_) => reads.push((op, json!([true, null, [[found]]]))),
            op => reads.push((op, found.clone())),
        }
    }
    if !steps.is_empty() {
        reads.push((ReadWriteTxn(steps), answers.into()));
    }
    reads
}
