//! Finds values that readers got with another revision than that of their write.
//!
//! Then either the write was applied twice, or the replicas have applied different writes.

use std::num::NonZeroU32;

use checker::history::Datum;
use checker::{History, Kind};

use super::Seen;

/// Returns each operation that saw a value with another revision than an earlier one did, after that one. Leaves out
/// values that several operations wrote. O(n log n).
pub(super) fn moved(history: &History) -> Vec<(Seen, Seen)> {
    let columns = history.columns();
    let values = unique(history);
    // The first event that shows each value. It is never event 0, because it ends an operation.
    let mut firsts: Vec<Option<NonZeroU32>> = vec![None; values.len()];
    let mut found = Vec::new();
    for event in 0..columns.len() {
        let Some(seen) = Seen::at(history, event) else {
            continue;
        };
        let meet = |value: i64| {
            let Ok(at) = values.binary_search(&value) else {
                return;
            };
            match firsts[at].and_then(|first| Seen::at(history, first.get() as usize)) {
                None => firsts[at] = NonZeroU32::new(seen.event),
                Some(first) if first.revision == seen.revision => {}
                Some(first) => found.push((first, seen)),
            }
        };
        match is_write(history, event) {
            true => written(history, event, meet),
            false => read(history, event, meet),
        }
    }
    found
}

/// Returns the values that only one operation wrote, sorted.
fn unique(history: &History) -> Vec<i64> {
    let columns = history.columns();
    let mut values = Vec::new();
    let begins = (0..columns.len()).filter(|event| columns.kind(*event) == Kind::Invoke);
    begins.for_each(|event| written(history, event, |value| values.push(value)));
    values.sort_unstable();
    let repeated = values
        .chunk_by(|a, b| a == b)
        .filter_map(|same| same.get(1));
    let repeated: Vec<i64> = repeated.copied().collect();
    values.retain(|value| repeated.binary_search(value).is_err());
    values
}

/// Returns true if the operation that this event ends has written something.
pub(super) fn is_write(history: &History, event: usize) -> bool {
    // The reply of a conditional transaction begins with `true` or `false`. It has a revision only if it wrote.
    let reply = history.columns().value(event);
    let first = reply.list().and_then(|mut parts| parts.next());
    let mut writes = first.is_some_and(|first| first.as_bool().is_some());
    written(history, event, |_| writes = true);
    writes
}

/// Calls `meet` with each value that the operation of this event writes.
fn written(history: &History, event: usize, mut meet: impl FnMut(i64)) {
    let columns = history.columns();
    let value = columns.value(event);
    match columns.verb(event).as_str() {
        "write" => value.as_i64().into_iter().for_each(meet),
        "cas" => {
            let new = value.pair().and_then(|[_, new]| new.as_i64());
            new.into_iter().for_each(meet);
        }
        // This writes a key that has a lease. The argument is `[value, lease]`.
        "put" => {
            let new = value.pair().and_then(|[new, _]| new.as_i64());
            new.into_iter().for_each(meet);
        }
        "txn" => steps(value, |verb, value| {
            if matches!(verb, "append" | "w") {
                value.as_i64().into_iter().for_each(&mut meet);
            }
        }),
        _ => {}
    }
}

/// Calls `meet` with the value that an operation read. The event ends this operation. For a list, `meet` gets the last
/// element, because the last write of the key appended it.
fn read(history: &History, event: usize, mut meet: impl FnMut(i64)) {
    let columns = history.columns();
    let value = columns.value(event);
    match columns.verb(event).as_str() {
        "read" => value.as_i64().into_iter().for_each(meet),
        "txn" => steps(value, |_, found| {
            let last = match found.list() {
                Some(list) => list.last().and_then(Datum::as_i64),
                None => found.as_i64(),
            };
            last.into_iter().for_each(&mut meet);
        }),
        _ => {}
    }
}

/// Calls `meet` with the verb and the value of each step `[verb, key, value]`.
fn steps<'a>(transaction: Datum<'a>, mut meet: impl FnMut(&str, Datum<'a>)) {
    for step in transaction.list().into_iter().flatten() {
        let Some(mut parts) = step.list() else {
            continue;
        };
        if let (Some(verb), Some(_), Some(value)) = (parts.next(), parts.next(), parts.next())
            && let Some(verb) = verb.as_str()
        {
            meet(verb, value);
        }
    }
}
