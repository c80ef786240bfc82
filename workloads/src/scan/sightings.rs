//! Turns each scan into a read of every key in its range. A key that the reply lacks reads as absent.
//!
//! Most of these reads are *settled*: all changes of the key that began before the scan ended had been acknowledged before it
//! began, the last one after all others, and the scan found the result of that last change. A settled read is right at
//! each moment of its scan, in every order of the other operations. So a check without the settled reads has the same
//! verdict, and its time does not grow with the length of the ranges.

use std::collections::HashMap;

use checker::{History, Operation, Outcome};
use smol_str::SmolStr;

use super::rows::scans;

/// Position of an event that never comes.
pub(super) const NEVER: usize = usize::MAX;

/// Value for a listed key that no client has written. No workload writes it.
const UNWRITTEN: i64 = -1;

/// A write or a delete that may have happened. The times are positions of events.
pub(super) struct Change {
    /// Number of the operation.
    pub(super) number: usize,
    /// `None` for a delete.
    pub(super) value: Option<i64>,
    pub(super) began: usize,
    pub(super) acknowledged: usize,
    /// Its acknowledgement, if all earlier changes had been acknowledged before it began.
    settled: usize,
}

/// A key that a client has changed, or a scan has found.
pub(super) struct Key<'a> {
    pub(super) name: &'a SmolStr,
    /// In the order of their invocations.
    pub(super) changes: Vec<Change>,
    /// The value of its last failed write.
    refused: Option<i64>,
    /// The latest acknowledgement of its changes so far.
    busy_until: Option<usize>,
}

/// The state in which a scan or a read has found one key.
pub(super) struct Sighting<'a> {
    /// Number of the operation.
    pub(super) number: usize,
    pub(super) key: &'a Key<'a>,
    pub(super) value: Option<i64>,
}

impl Key<'_> {
    /// Returns the changes that began before an operation ended.
    pub(super) fn changes_until_end_of(&self, operation: &Operation) -> &[Change] {
        let end = operation.complete().unwrap_or(NEVER);
        &self.changes[..self.changes.partition_point(|change| change.began < end)]
    }

    /// Returns true if a change had been acknowledged before an operation began.
    pub(super) fn has_changed_before(&self, operation: &Operation) -> bool {
        let mut begun = self.changes_until_end_of(operation).iter();
        begun.any(|change| change.acknowledged < operation.invoke())
    }

    fn is_settled(&self, read: &Operation, value: Option<i64>) -> bool {
        match self.changes_until_end_of(read).last() {
            Some(last) => last.settled < read.invoke() && last.value == value,
            None => value.is_none(),
        }
    }

    /// Returns the value that the key has if a listing shows its name. `None` if the key has several writes.
    fn only_value(&self) -> Option<i64> {
        let mut values = self.changes.iter().filter_map(|change| change.value);
        let first = values.next().or(self.refused).unwrap_or(UNWRITTEN);
        values.next().is_none().then_some(first)
    }

    fn add(&mut self, number: usize, operation: &Operation, value: Option<i64>) {
        let acknowledged = match operation.outcome {
            Outcome::Ok => operation.complete().unwrap_or(NEVER),
            Outcome::Info => NEVER,
            Outcome::Fail => {
                self.refused = value.or(self.refused);
                return;
            }
        };

        let began = operation.invoke();
        let is_alone = self.busy_until.is_none_or(|end| end < began);
        self.busy_until = self.busy_until.max(Some(acknowledged));
        self.changes.push(Change {
            number,
            value,
            began,
            acknowledged,
            settled: if is_alone { acknowledged } else { NEVER },
        });
    }
}

pub(super) fn deletes(changes: &[Change]) -> usize {
    let deletes = changes.iter().filter(|change| change.value.is_none());
    deletes.count()
}

/// Returns all keys of a history, sorted.
pub(super) fn keys(history: &History) -> Vec<Key<'_>> {
    let new_key = |name| Key {
        name,
        changes: Vec::new(),
        refused: None,
        busy_until: None,
    };

    let mut keys = HashMap::new();
    for (number, operation) in history.operations().iter().enumerate() {
        for (name, _) in scans(history, operation).flat_map(|scan| scan.rows()) {
            keys.entry(name).or_insert_with(|| new_key(name));
        }

        if let Some(name) = history.key(operation) {
            let key = keys.entry(name).or_insert_with(|| new_key(name));
            if history.verb(operation) != "read" {
                key.add(number, operation, history.argument(operation).as_i64());
            }
        }
    }

    let mut keys = Vec::from_iter(keys.into_values());
    keys.sort_unstable_by_key(|key| key.name);
    keys
}

/// Returns what the successful scans and reads have found, in the order of the operations. The rows of each scan must be in
/// order. O(keys in all ranges).
pub(super) fn sightings<'a>(
    history: &History,
    keys: &'a [Key<'a>],
    with_settled: bool,
) -> Vec<Sighting<'a>> {
    let mut all = Vec::new();

    for (number, operation) in history.operations().iter().enumerate() {
        let mut add = |key: &'a Key<'a>, value| {
            if with_settled || !key.is_settled(operation, value) {
                all.push(Sighting { number, key, value });
            }
        };

        if history.verb(operation) == "read"
            && operation.outcome == Outcome::Ok
            && let Some((name, answer)) = history.key(operation).zip(history.answer(operation))
            && let Ok(position) = keys.binary_search_by_key(&name, |key| key.name)
        {
            add(&keys[position], answer.as_i64());
        }

        for scan in scans(history, operation) {
            let mut rows = scan.rows().peekable();
            for key in scan.select(keys, |key| key.name) {
                match rows.next_if(|(name, _)| *name == key.name) {
                    None => add(key, None),
                    Some((_, value)) => {
                        if let Some(value) = value.as_i64().or_else(|| key.only_value()) {
                            add(key, Some(value));
                        }
                    }
                }
            }
        }
    }
    all
}
