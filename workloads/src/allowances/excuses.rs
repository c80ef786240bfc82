//! Decides what the allowances excuse of each operation.
//!
//! A write of a failover is *settled* if a client saw it after that failover, or if a settled write built on it. It has
//! then survived, and must stay. Every other write of a failover may be rolled back, and so may all that saw it.

use std::collections::{HashMap, HashSet};

use checker::history::MISMATCH;
use checker::{History, Kind, Operation, Outcome};
use serde_json::Value;
use smol_str::SmolStr;

use super::regular::RegularReads;
use super::{Allowances, When};
use crate::ledger::Effect;
use crate::ledger::access::{self, Route};

/// What the allowances excuse of one operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Excuse {
    /// Nothing: it is judged as it is.
    None,
    /// It may have been rolled back, so its outcome counts as unknown.
    MayBeLost,
    /// It changed nothing, and may have seen what was rolled back. It proves nothing.
    Void,
    /// It may show any state since this time, in nanoseconds.
    StaleSince(u64),
    /// It is a read that keeps the promise read-after-write, or has no reply. It need not agree with other reads.
    Regular,
}

/// What an operation wrote and saw.
#[derive(Default)]
pub(crate) struct Access {
    pub(crate) wrote: Vec<(SmolStr, Effect)>,
    /// Keys with the number or the elements that they held.
    pub(crate) saw: Vec<(SmolStr, Vec<i64>)>,
    /// True if it may have changed something.
    changes: bool,
    /// True if its reply depends on more than `saw`, such as a revision or a lease.
    saw_more: bool,
}

impl Access {
    pub(crate) fn of(history: &History, operation: &Operation) -> Access {
        let invocation = history.invocation(operation);
        let end = (history.completion(operation)).unwrap_or_else(|| invocation.clone());
        let numbers = |found: &Value| match found.as_array() {
            Some(elements) => elements.iter().filter_map(Value::as_i64).collect(),
            None => Vec::from_iter(found.as_i64()),
        };
        let mut access = Access::default();
        if end.kind == Kind::Fail {
            let found = end.key.clone().zip(end.current.as_ref());
            access
                .saw
                .extend(found.map(|(key, now)| (key, numbers(now))));
            access.saw_more = end.current.is_none();
            return access;
        }
        for (key, effect) in access::writes(&invocation, &end) {
            access.wrote.push((key.into(), effect));
            match effect {
                Effect::Create(_) => access.saw.push((key.into(), Vec::new())),
                Effect::Swap { old, .. } => access.saw.push((key.into(), vec![old])),
                _ => {}
            }
        }
        if end.kind == Kind::Ok {
            let reads = access::reads(&invocation, &end).into_iter();
            (access.saw).extend(reads.map(|(key, found)| (key.into(), numbers(found))));
        }
        let verb = invocation.f.as_str();
        access.changes =
            !access.wrote.is_empty() || !["read", "scan", "txn", "watch"].contains(&verb);
        access.saw_more = verb != "read" && Route::of(&invocation) != Route::ReadWrite;
        access
    }
}

/// What the allowances excuse in one history.
pub struct Excuses<'a> {
    pub(super) history: &'a History,
    pub(super) allowances: &'a Allowances,
    /// Operation that wrote each value of each key, or may have.
    writers: HashMap<(SmolStr, i64), usize>,
    /// Keys that can become absent again.
    pub(super) erasable: HashSet<SmolStr>,
    /// For each operation, the failover that it may not have survived.
    pub(super) unsettled: Vec<Option<usize>>,
    /// Empty unless the database promises only read-after-write.
    pub(super) regular: RegularReads,
    /// The excuse of each operation.
    pub(super) each: Vec<Excuse>,
}

impl<'a> Excuses<'a> {
    /// Finds the excuses. O(size of the history).
    pub fn new(history: &'a History, allowances: &'a Allowances) -> Excuses<'a> {
        let mut excuses = Excuses {
            history,
            allowances,
            writers: HashMap::new(),
            erasable: HashSet::new(),
            unsettled: Vec::new(),
            regular: RegularReads::default(),
            each: Vec::new(),
        };
        if !allowances.reads.is_linearizable() {
            excuses.regular = RegularReads::of(history);
        }

        let all = 0..history.operations().len();
        let mut last_reads = HashMap::new();
        for (number, operation) in history.operations().iter().enumerate() {
            let access = excuses.access(number);
            for (key, effect) in access.wrote {
                if matches!(effect, Effect::Delete | Effect::Lease(_)) {
                    excuses.erasable.insert(key.clone());
                }
                (excuses.writers).extend(effect.value().map(|value| ((key, value), number)));
            }
            if history.is_final(operation) {
                last_reads.extend(access.saw.into_iter().map(|(key, _)| (key, number)));
            }
            let may_lose = allowances.lost_writes != When::Never;
            let failover = excuses.failover(operation).filter(|_| may_lose);
            excuses.unsettled.push(failover);
        }
        // A run may end within a failover. The last word on each key still stands.
        for number in last_reads.into_values() {
            excuses.unsettled[number] = None;
        }
        excuses.settle();
        excuses.each = all.map(|number| excuses.excuse(number)).collect();
        excuses
    }

    /// Returns true if the allowances let the database lose the write that this event acknowledged.
    pub fn may_lose(&self, acknowledgement: usize) -> bool {
        let columns = self.history.columns();
        let operations = self.history.operations();
        let before = operations.partition_point(|one| one.invoke() < acknowledgement);
        // A client has one open operation, so the search ends after about as many steps as there are clients.
        let is_own =
            |one: &Operation| columns.process(one.invoke()) == columns.process(acknowledgement);
        let number = operations[..before].iter().rposition(is_own);
        number.is_some_and(|number| self.unsettled[number].is_some())
    }

    pub(super) fn access(&self, number: usize) -> Access {
        Access::of(self.history, &self.history.operations()[number])
    }

    pub(super) fn writer(&self, key: &SmolStr, value: i64) -> Option<usize> {
        self.writers.get(&(key.clone(), value)).copied()
    }

    /// Returns the event that acknowledged an operation.
    pub(super) fn acknowledged(&self, number: usize) -> Option<usize> {
        let operation = &self.history.operations()[number];
        (operation.complete()).filter(|_| operation.outcome == Outcome::Ok)
    }

    /// Returns the failover in which an operation can have taken effect.
    fn failover(&self, operation: &Operation) -> Option<usize> {
        let time_ns = |event| self.history.columns().time_ns(event);
        let end = (operation.complete()).filter(|_| operation.outcome != Outcome::Info);
        (self.allowances).failover(time_ns(operation.invoke())..=end.map_or(u64::MAX, time_ns))
    }

    /// Settles the writes that clients saw outside their failover, and all that these have built on.
    fn settle(&mut self) {
        let operations = self.history.operations();
        // An operation of unknown outcome has seen nothing, unless somebody has seen its write.
        let is_known = |number: &usize| operations[*number].outcome != Outcome::Info;
        let mut witnesses: Vec<usize> = (0..operations.len()).filter(is_known).collect();
        while let Some(witness) = witnesses.pop() {
            for (key, values) in self.access(witness).saw {
                for value in values {
                    let Some(writer) = self.writer(&key, value) else {
                        continue;
                    };
                    let failover = self.unsettled[writer];
                    if failover.is_some() && failover != self.unsettled[witness] {
                        self.unsettled[writer] = None;
                        witnesses.push(writer);
                    }
                }
            }
        }
    }

    fn excuse(&self, number: usize) -> Excuse {
        let operation = &self.history.operations()[number];

        // If only the failed reads stayed, the writes would look unchecked.
        let is_failed_read =
            operation.outcome != Outcome::Ok && self.history.verb(operation) == "read";
        if self.regular.has(number) || is_failed_read && !self.allowances.reads.is_linearizable() {
            return Excuse::Regular;
        }

        let error = (operation.complete()).and_then(|end| self.history.columns().error(end));
        let is_reply = match operation.outcome {
            Outcome::Ok => true,
            Outcome::Fail => {
                error.is_some_and(|error| error == MISMATCH || error == crate::NO_LEASE)
            }
            Outcome::Info => false,
        };
        if !is_reply {
            return Excuse::None;
        }
        let access = self.access(number);
        if self.unsettled[number].is_some() && !self.is_inexplicable(operation, &access) {
            if access.changes {
                return Excuse::MayBeLost;
            }
            let may_be_gone = |(key, values): &(SmolStr, Vec<i64>)| {
                let mut writers = values.iter().filter_map(|value| self.writer(key, *value));
                writers.any(|writer| self.unsettled[writer].is_some())
                    || values.is_empty() && self.erasable.contains(key)
            };
            if access.saw_more || access.saw.iter().any(may_be_gone) {
                return Excuse::Void;
            }
        }
        let began_ns = (self.failover(operation)).map(|at| self.allowances.failovers[at].start);
        let since_ns = match (self.allowances.stale_reads, operation.outcome) {
            (When::Never, _) => None,
            (When::Always, Outcome::Ok) => Some(0),
            // A leader refuses a write by what it has now. Only a deposed one can be wrong about that.
            _ => began_ns,
        };
        match since_ns {
            Some(_) if access.changes => Excuse::None,
            // A refusal that names no value is expensive to place, and proves little.
            Some(_) if access.saw.is_empty() && operation.outcome == Outcome::Fail => Excuse::Void,
            Some(since_ns) if !access.saw.is_empty() => Excuse::StaleSince(since_ns),
            _ => Excuse::None,
        }
    }

    /// Returns true if an operation saw what no rollback explains: a value that nobody had written, an element twice, or
    /// a lost element before a later one that survived.
    fn is_inexplicable(&self, operation: &Operation, access: &Access) -> bool {
        let operations = self.history.operations();
        access.saw.iter().any(|(key, values)| {
            let (mut first_lost, mut last_kept) = (usize::MAX, 0);
            for value in values {
                let writer = self.writer(key, *value);
                let began = writer.map(|writer| operations[writer].invoke());
                let Some((writer, began)) =
                    writer.zip(began.filter(|at| Some(*at) < operation.complete()))
                else {
                    return true;
                };
                match self.unsettled[writer] {
                    Some(_) => {
                        first_lost = first_lost.min(self.acknowledged(writer).unwrap_or(usize::MAX))
                    }
                    None => last_kept = last_kept.max(began),
                }
            }
            first_lost < last_kept || values.iter().collect::<HashSet<_>>().len() < values.len()
        })
    }
}
