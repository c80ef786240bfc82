//! Chooses the operations of an account: those that contradict each other, and the last ones on their key.

use std::collections::BTreeMap;

use checker::{AnomalyKind, History, Involved, Violation};
use serde_json::Value;

use crate::metrics::operations::{mentions, only_reads};
use crate::report::account::incidents::Found;
use crate::report::{Run, focus, operation, units};
use crate::store::account::{Kind, Operation, Outcome, Role};
use crate::store::promises::Reads;

/// Most operations of the contradiction itself. A chain of compare-and-sets can have thousands.
const MOST_INVOLVED: usize = 8;
/// Number of the last operations on the key.
const LAST: usize = 4;
/// Number of the last writes with an unknown outcome. They may take effect at any later time.
const UNKNOWN: usize = 3;
/// Number of the last writes that failed. A node that is down refuses many.
const FAILED: usize = 1;
/// Most operations of all keys that a search looks back.
const REACH: usize = 100_000;
/// Most characters of an error.
const LONGEST_ERROR: usize = 120;

/// The two operations that show a violation best.
pub(super) struct Pair {
    /// Its reply completed the contradiction.
    pub wrong: Option<Involved>,
    /// The latest one that shows what `wrong` has missed.
    pub missed: Option<Involved>,
    /// True if a reader needs no other words: a register had an old value.
    pub says_all: bool,
}

impl Pair {
    pub(super) fn of(
        history: &History,
        violation: &Violation,
        kind: &Kind,
        promise: Reads,
    ) -> Pair {
        let essential = || {
            violation
                .operations
                .iter()
                .filter(|operation| operation.essential)
        };
        let last = (violation.operations.iter()).find(|operation| violation.is_last(operation));
        let wrong = last.or_else(|| essential().max_by_key(|operation| operation.complete));

        let mut pair = Pair {
            wrong: wrong.cloned(),
            missed: None,
            says_all: false,
        };
        match (kind, wrong) {
            // Such a violation ends with the acknowledgement.
            (Kind::Gone { .. } | Kind::Undone(_), None) => {
                pair.missed = completed_by(history, violation.prefix_end)
            }
            (Kind::Gone { .. }, Some(_)) => {
                pair.missed = focus::last_with_write(violation).cloned()
            }
            // The publish is the write, also if a delivery came later.
            (_, Some(_)) if violation.anomaly == AnomalyKind::LostMessage.name() => {
                let publish = essential().find(|operation| operation.f == "publish");
                pair.missed = publish.cloned();
            }
            (_, Some(wrong)) if is_old_value(violation, wrong) => {
                pair.missed = newer_value(history, violation, wrong, promise);
                pair.says_all = pair.missed.is_some();
            }
            _ => {}
        }

        if let (Kind::Undone(_), Some(wrong), None) = (kind, wrong, &pair.missed) {
            let others =
                essential().filter(|other| other.outcome == "ok" && other.invoke != wrong.invoke);
            pair.missed = others.max_by_key(|other| other.complete).cloned();
        }
        pair
    }
}

/// Returns true if a register has answered with a value that it had held earlier.
fn is_old_value(violation: &Violation, wrong: &Involved) -> bool {
    let is_of_register =
        |operation: &Involved| ["read", "write", "cas"].contains(&operation.f.as_str());
    let names = [
        "stale read",
        "lost write",
        "compare-and-set that should have failed",
    ];

    names.contains(&violation.anomaly.as_str())
        && violation.operations.iter().all(is_of_register)
        && value_before(wrong).is_some()
}

/// Returns the value that an operation found in its register.
fn value_before(operation: &Involved) -> Option<&Value> {
    match (operation.f.as_str(), operation.outcome.as_str()) {
        ("read", "ok") => Some(&operation.value),
        ("cas", "ok") => operation.value.get(0),
        _ => operation.current.as_ref(),
    }
}

/// Returns the value that its register certainly held when an operation took effect.
fn value_after(operation: &Involved) -> Option<&Value> {
    match (operation.f.as_str(), operation.outcome.as_str()) {
        ("read" | "write", "ok") => Some(&operation.value),
        ("cas", "ok") => operation.value.get(1),
        _ => operation.current.as_ref(),
    }
}

/// Returns the last operation before `wrong` that showed a newer value. The proof may rest on a much earlier one.
fn newer_value(
    history: &History,
    violation: &Violation,
    wrong: &Involved,
    promise: Reads,
) -> Option<Involved> {
    let shows_newer = |operation: &Involved| {
        operation.complete.is_some_and(|end| end < wrong.invoke)
            && value_after(operation).is_some_and(|value| Some(value) != value_before(wrong))
    };
    let proving = (violation.operations.iter())
        .filter(|operation| operation.essential && shows_newer(operation))
        .max_by_key(|operation| operation.complete)?;

    // A later read may be stale too, unless it has the value of a later write or of the proof.
    let later = on_key(history, violation.key.as_deref(), wrong.invoke)
        .map(|number| Involved::new(history, number, false))
        .take_while(|operation| Some(operation.invoke) > proving.complete)
        .filter(shows_newer);
    let mut reads: Vec<Involved> = Vec::new();
    let mut newest = proving.clone();
    for operation in later {
        if operation.f != "read" && operation.outcome == "ok" {
            newest = operation;
            break;
        }
        reads.push(operation);
    }

    let confirms = |read: &Involved| {
        value_after(read) == value_after(&newest) && read.complete > newest.complete
    };
    // Under read-after-write, only an acknowledgement binds later reads.
    let last_read = reads
        .into_iter()
        .find(confirms)
        .filter(|_| promise.is_linearizable());
    Some(last_read.unwrap_or(newest))
}

fn completed_by(history: &History, event: u64) -> Option<Involved> {
    let all = history.operations();
    let begun = all.partition_point(|operation| (operation.invoke() as u64) < event);

    let number = (all[..begun].iter())
        .rposition(|operation| operation.complete().map(|end| end as u64) == Some(event))?;
    Some(Involved::new(history, number, true))
}

/// Returns the numbers of the operations on a key that began before an event, the last one first. Final reads are left
/// out, because they only repeat each other.
fn on_key<'a>(
    history: &'a History,
    key: Option<&'a str>,
    before: u64,
) -> impl Iterator<Item = usize> + 'a {
    let all = history.operations();
    let begun = all.partition_point(|operation| (operation.invoke() as u64) < before);

    let is_on_key = move |number: &usize| match (history.key(&all[*number]), key) {
        (Some(own), Some(key)) => own == key,
        (None, Some(key)) => mentions(&history.argument(&all[*number]).to_value(), key),
        (_, None) => false,
    };
    (begun.saturating_sub(REACH)..begun)
        .rev()
        .filter(is_on_key)
        .filter(move |number| !history.is_final(&all[*number]))
}

/// Returns the numbers of the last operations on a key before the event `until`, and of its last writes with an unknown
/// outcome. The operation that began with the event `own` does not count.
fn last_on_key(history: &History, key: Option<&str>, own: u64, until: u64) -> Vec<usize> {
    let [mut recent, mut failed, mut unknown] = [const { Vec::new() }; 3];

    for number in on_key(history, key, until) {
        let operation = &history.operations()[number];
        let (chosen, most) = match operation.outcome {
            _ if operation.invoke() as u64 == own => continue,
            checker::Outcome::Ok => (&mut recent, LAST),
            // A read without a reply shows nothing.
            _ if history.verb(operation) == "read" => continue,
            checker::Outcome::Fail => (&mut failed, FAILED),
            checker::Outcome::Info => (&mut unknown, UNKNOWN),
        };
        if chosen.len() < most {
            chosen.push(number);
        }
    }
    [recent, failed, unknown].concat()
}

/// Returns the operations of an incident's account, in the order of their starts.
pub fn around(run: &Run, found: &Found<'_>) -> Vec<Operation> {
    let incident = &found.incident;
    let mut chosen: BTreeMap<u64, Operation> = BTreeMap::new();

    if let Some(last) = incident.wrong.as_ref().or(incident.missed.as_ref()) {
        let until = last.complete.unwrap_or(last.invoke);
        for number in last_on_key(&run.history, incident.key.as_deref(), last.invoke, until) {
            let other = describe(
                run,
                &Involved::new(&run.history, number, false),
                Role::Context,
            );
            chosen.insert(other.invoke, other);
        }
    }

    // If a client has met a loss earlier, the final read would only stretch the table.
    let involved = found
        .violation
        .into_iter()
        .flat_map(|violation| &violation.operations);
    let involved = involved.filter(|operation| {
        operation.essential && operation.start_ns <= incident.certain_ns.unwrap_or(u64::MAX)
    });
    let involved = involved.rev().take(MOST_INVOLVED);

    let pair = [&incident.missed, &incident.wrong]
        .into_iter()
        .flatten()
        .cloned();
    for operation in involved
        .map(|operation| describe(run, operation, Role::Involved))
        .chain(pair)
    {
        chosen.insert(operation.invoke, operation);
    }
    chosen.into_values().collect()
}

/// Describes an operation in a bounded form.
pub(super) fn describe(run: &Run, involved: &Involved, role: Role) -> Operation {
    let (history, columns) = (&run.history, run.history.columns());
    let number = (history.operations())
        .binary_search_by_key(&involved.invoke, |known| known.invoke() as u64);
    let stored = number.ok().map(|number| &history.operations()[number]);

    let only_reads = only_reads(&involved.f, || {
        stored.map_or(involved.value.clone(), |stored| {
            history.argument(stored).to_value()
        })
    });
    let outcome = match involved.outcome.as_str() {
        "ok" if only_reads => Outcome::Answered,
        "ok" => Outcome::Acknowledged,
        "fail" => Outcome::Failed,
        _ => Outcome::Unknown,
    };
    let error = stored.and_then(|stored| columns.error(stored.complete()?));

    Operation {
        words: operation::words(involved),
        process: involved.process,
        node: involved
            .node
            .as_deref()
            .map(|node| run.names().of(node).into()),
        outcome,
        error: error.map(|error| units::shortened(error, LONGEST_ERROR)),
        invoke: involved.invoke,
        complete: involved.complete,
        start_ns: involved.start_ns,
        end_ns: involved.end_ns,
        role,
    }
}
