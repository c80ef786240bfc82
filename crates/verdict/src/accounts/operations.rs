//! Chooses the operations of an account: those that contradict each other, and the last ones on their key.

use std::collections::BTreeMap;

use checker::{History, Involved};

use crate::accounts::transactions::Conflict;
use crate::accounts::{Run, first_miss, winner};
use crate::failures::operations::{describe, on_key};
use records::result::account::{Kind, Operation, Outcome, Role};
use records::result::failure::Detection;

/// Most operations of the contradiction itself. A chain of compare-and-sets can have thousands.
const MOST_INVOLVED: usize = 8;
/// Number of the last operations on the key.
const LAST: usize = 4;
/// Number of the last writes with an unknown outcome. They may take effect at any later time.
const UNKNOWN: usize = 3;
/// Number of the last writes that failed. A node that is down refuses many.
const FAILED: usize = 1;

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

/// Returns the operations of a detection's account, in the order of their starts.
pub fn around(run: &Run, detection: &Detection) -> Vec<Operation> {
    let names = run.names();
    let mut chosen: BTreeMap<u64, Operation> = BTreeMap::new();

    if let Some(last) = detection.wrong.as_ref().or(detection.missed.as_ref()) {
        let until = last.complete.unwrap_or(last.invoke);
        for number in last_on_key(&run.history, detection.key.as_deref(), last.invoke, until) {
            let other = describe(
                &run.history,
                &names,
                &Involved::new(&run.history, number, false),
                Role::Context,
            );
            chosen.insert(other.invoke, other);
        }
    }

    // Without this write, nobody sees where the wrong value came from. It is part of a loss, because it has won.
    if let Some(write) = winner::of(run, detection) {
        let role = if detection.lost_write().is_some() {
            Role::Involved
        } else {
            Role::Context
        };
        chosen.insert(write.invoke, describe(&run.history, &names, &write, role));
    }

    for write in winner::of_each_replica(run, detection).unwrap_or_default() {
        chosen.insert(
            write.invoke,
            describe(&run.history, &names, &write, Role::Involved),
        );
    }

    // If a client has met a loss earlier, the final read would only stretch the table.
    let involved = detection
        .proof
        .as_ref()
        .into_iter()
        .flat_map(|violation| &violation.operations);
    let involved = involved.filter(|operation| {
        operation.essential && operation.start_ns <= detection.certain_ns.unwrap_or(u64::MAX)
    });
    let involved = involved.rev().take(MOST_INVOLVED);

    let pair = [&detection.missed, &detection.wrong]
        .into_iter()
        .flatten()
        .cloned();
    for operation in involved
        .map(|operation| describe(&run.history, &names, operation, Role::Involved))
        .chain(pair)
    {
        chosen.insert(operation.invoke, operation);
    }

    let mut operations: Vec<Operation> = chosen.into_values().collect();
    shorten(run, detection, &mut operations);
    operations
}

/// Returns the acknowledged write that a detection has lost. `shown` are the operations of its account.
///
/// The write that has won over the lost write is involved too, and is often the older of the two.
pub(super) fn lost_write(
    run: &Run,
    detection: &Detection,
    shown: &[Operation],
) -> Option<Operation> {
    let last_seen = detection.lost_write()?;

    // These proofs begin with the write, and a later read may have been the last to show it.
    let begins_with_write =
        matches!(detection.kind, Kind::Gone { .. }) || first_miss::is_lost_append(detection);
    let first = detection
        .proof
        .as_ref()
        .and_then(|proof| proof.operations.first());
    let write = match first.filter(|_| begins_with_write) {
        Some(first) => describe(&run.history, &run.names(), first, Role::Involved),
        None => last_seen.clone(),
    };

    let shortened = shown
        .iter()
        .find(|operation| operation.invoke == write.invoke);
    Some(shortened.cloned().unwrap_or(write)).filter(|write| write.outcome == Outcome::Acknowledged)
}

/// Returns the number of the operation that began with this event.
pub(super) fn number(run: &Run, event: u64) -> Option<usize> {
    let all = run.history.operations();
    all.binary_search_by_key(&event, |operation| operation.invoke() as u64)
        .ok()
}

/// Returns the operation that began with this event.
pub(super) fn invoked_by(run: &Run, event: u64) -> Option<Involved> {
    Some(Involved::new(&run.history, number(run, event)?, true))
}

/// Leaves out the steps and elements that have no part in the detection.
fn shorten(run: &Run, detection: &Detection, operations: &mut [Operation]) {
    let Some(violation) = detection.proof.as_ref() else {
        return;
    };
    let whole = |operation: &Operation| {
        let named = violation
            .operations
            .iter()
            .find(|named| named.invoke == operation.invoke);
        named.cloned().or_else(|| invoked_by(run, operation.invoke))
    };

    let proof: Vec<Involved> = operations
        .iter()
        .filter(|operation| operation.role != Role::Context)
        .filter_map(whole)
        .collect();
    let conflict = Conflict::of(&proof, detection.key.as_deref());
    for operation in operations {
        if let Some(words) = whole(operation).and_then(|whole| conflict.words(&whole)) {
            operation.words = words;
        }
    }
}
