//! The writes of a run, and which of them the contents of a cluster have.
//!
//! No value is written twice to a key. So a list has an append or lacks it, and a register lacks each write that began after
//! that of its value had ended.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use checker::{Event, History, Kind};
use serde_json::Value;
use workloads::Op;
use workloads::ledger::{self, Effect};

use records::run::copies::Contents;
use records::run::old_data::OldKey;
use stdx::clock::nanos;

/// Stands for the end of a write that may take effect at any time.
pub(super) const NEVER: u64 = u64::MAX;

/// A change of one key that did not certainly fail.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) effect: Effect,
    pub(super) began_ns: u64,
    pub(super) acknowledged_ns: u64,
    /// Number of its operation, if all writes of that take effect together.
    pub(super) transaction: Option<usize>,
}

impl Write {
    /// Returns true for the first write of an old key.
    pub(super) fn is_loading(&self) -> bool {
        self.began_ns == 0
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Shown,
    /// Another write may have replaced it, or has the same result.
    Hidden,
    Missing,
}

#[derive(Default)]
pub(super) struct Writes {
    /// Writes by key. Those of one operation are in the order of its steps.
    pub(super) by_key: BTreeMap<String, Vec<Write>>,
    /// The operation that reads each of those keys, unless it is an old one.
    pub(super) reads: BTreeMap<String, Op>,
    /// Keys between which money has moved.
    pub(super) accounts: BTreeSet<String>,
    /// Earliest acknowledgement of a transfer.
    pub(super) first_transfer_ns: Option<u64>,
    /// The run's own last read of each key.
    pub(super) at_end: Contents,
}

/// Returns the two accounts of a transfer, and none for other operations.
fn accounts(invocation: &Event) -> impl Iterator<Item = &str> {
    let sides = ["from", "to"]
        .into_iter()
        .filter(|_| invocation.f == "transfer");
    sides.filter_map(|side| invocation.value[side].as_str())
}

impl Writes {
    pub(super) fn of(history: &History) -> Writes {
        let mut writes = Writes::default();
        for (number, operation) in history.operations().iter().enumerate() {
            let invocation = history.invocation(operation);
            let end = history.completion(operation);
            writes.add(number, &invocation, end.as_ref().unwrap_or(&invocation));
        }
        writes
    }

    pub(super) fn add(&mut self, number: usize, invocation: &Event, end: &Event) {
        self.accounts.extend(accounts(invocation).map(String::from));
        if end.kind == Kind::Fail {
            return;
        }

        let is_ok = end.kind == Kind::Ok;
        if is_ok && accounts(invocation).next().is_some() {
            let first_ns = self.first_transfer_ns.unwrap_or(NEVER);
            self.first_transfer_ns = Some(first_ns.min(nanos(end.time)));
        }
        if is_ok && invocation.is_final {
            let reads = ledger::reads(invocation, end).into_iter();
            self.at_end
                .extend(reads.map(|(key, value)| (key.into(), value.clone())));
        }

        for (key, effect) in ledger::writes(invocation, end) {
            // Without a reply, a conditional transaction counts with both its branches.
            let read = ledger::read_after(invocation, key);
            let has_branches = !is_ok && read.verb() == "conditional-txn";
            self.reads.insert(key.into(), read);

            self.by_key.entry(key.into()).or_default().push(Write {
                effect,
                began_ns: nanos(invocation.time),
                acknowledged_ns: if is_ok { nanos(end.time) } else { NEVER },
                transaction: (!has_branches).then_some(number),
            });
        }
    }

    pub(super) fn add_old(&mut self, old: &OldKey, loaded_ns: u64) {
        let loading = Write {
            effect: Effect::Set(old.loaded),
            began_ns: 0,
            acknowledged_ns: loaded_ns,
            transaction: None,
        };
        let change = old.possible_change().map(|change| Write {
            effect: change.value.map_or(Effect::Delete, Effect::Set),
            began_ns: change.began_ns,
            acknowledged_ns: change.acknowledged_ns.unwrap_or(NEVER),
            transaction: None,
        });
        self.by_key.insert(
            old.key.clone(),
            [loading].into_iter().chain(change).collect(),
        );

        if let Some(value) = old.found.values().next().filter(|_| old.is_right()) {
            self.at_end.insert(old.key.clone(), (*value).into());
        }
    }

    /// Returns the start of the acknowledged write of a value, or of a delete, that the history still has open at `at_ns`.
    /// `None` unless there is exactly one.
    pub(super) fn open_at(&self, key: &str, value: Option<i64>, at_ns: u64) -> Option<u64> {
        let mut open = self.of_key(key).iter().filter(|write| {
            let is_open = (write.began_ns..=write.acknowledged_ns).contains(&at_ns);
            is_open && write.acknowledged_ns != NEVER && write.effect.value() == value
        });

        let first = open.next()?;
        open.next().is_none().then_some(first.began_ns)
    }

    pub(super) fn of_key(&self, key: &str) -> &[Write] {
        self.by_key.get(key).map_or(&[], Vec::as_slice)
    }
}

fn numbers(found: &Value) -> impl Iterator<Item = i64> {
    let all = found
        .as_array()
        .map_or(std::slice::from_ref(found), Vec::as_slice);
    all.iter().filter_map(Value::as_i64)
}

/// Returns a number that a key holds more often than it was written.
pub(super) fn unwritten(found: &Value, writes: &[Write]) -> Option<i64> {
    let mut unused: HashSet<i64> = writes
        .iter()
        .filter_map(|write| write.effect.value())
        .collect();
    numbers(found).find(|number| !unused.remove(number))
}

/// Returns the fate of each write of a key that holds `found`. A delete that began after `until_ns` explains nothing.
/// O(writes + elements).
pub(super) fn fates(found: &Value, writes: &[Write], until_ns: u64) -> Vec<Fate> {
    let shown: HashSet<i64> = numbers(found).collect();

    // Only deletes can be several. The one that ended last explains the most.
    let sources = writes
        .iter()
        .enumerate()
        .filter(|(_, write)| write.effect.value() == found.as_i64())
        .filter(|(_, write)| !found.is_null() || write.began_ns <= until_ns);
    let source = sources.max_by_key(|(_, write)| write.acknowledged_ns);
    let may_have_expired = found.is_null()
        && writes
            .iter()
            .any(|write| matches!(write.effect, Effect::Lease(_)));

    let follows_source = |position: usize, write: &Write| {
        source.is_none_or(|(own_position, source)| {
            let is_later_step = write.transaction.is_some()
                && write.transaction == source.transaction
                && position > own_position;
            write.began_ns > source.acknowledged_ns || is_later_step && !found.is_null()
        })
    };
    let fate = |(position, write): (usize, &Write)| {
        if write
            .effect
            .value()
            .is_some_and(|value| shown.contains(&value))
        {
            Fate::Shown
        } else if matches!(write.effect, Effect::Append(_))
            || !may_have_expired && follows_source(position, write)
        {
            Fate::Missing
        } else {
            Fate::Hidden
        }
    };
    writes.iter().enumerate().map(fate).collect()
}
