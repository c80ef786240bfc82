//! Checks what one client may see of a database whose reads are stale: session guarantees, and sequential consistency.
//!
//! Terry et al., "Session guarantees for weakly consistent replicated data", PDIS 1994. A session is one process of the history.
//!
//! Writes are still linearizable, which the workload's own check tests. So a read of a register *misses* each write of its
//! key that began after the write of the value that it found had ended. A read of a list misses the elements that it lacks.
//! A scan is a read of each key in its range.
//!
//! | guarantee | a read must not miss |
//! |---|---|
//! | read your writes | an earlier write of its client |
//! | monotonic reads | a write that its client has read |
//! | sequential consistency | also a write that had ended before a write began which its client has made or read |
//!
//! Sequential consistency also needs one order of all operations of each register.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use checker::history::Scan;
use checker::models::register;
use checker::sequential::{self, Ordered};
use checker::{
    AnomalyKind, Checker, History, Involved, Outcome, Process, Valid, Verdict, Violation,
};
use serde::{Deserialize, Serialize};
use serde_json::json;
use smol_str::SmolStr;

use crate::allowances::{Access, Allowances, lenient};
use crate::ledger::Effect;
use crate::register::Register;
use crate::scan::rows::scans;
use crate::translate::only;
use crate::violation::violation;
use Guarantee::{MonotonicReads, ReadYourWrites};

/// Session guarantee.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Guarantee {
    /// A client sees its own earlier writes.
    ReadYourWrites,
    /// A client never sees an older state of a key than before.
    MonotonicReads,
}

/// What a database promises to each session, and the checker of that promise.
#[derive(Clone, Debug)]
pub struct Sessions {
    /// The session guarantees.
    pub guarantees: BTreeSet<Guarantee>,
    /// True for sequential consistency, which includes all session guarantees.
    pub is_sequential: bool,
}

struct Write {
    operation: usize,
    client: Process,
    start: usize,
    /// `usize::MAX` if the outcome is unknown.
    end: usize,
    value: Option<i64>,
    /// The first operation of each client that has read it.
    readers: HashMap<Process, usize>,
}

#[derive(Default)]
struct Key {
    /// In the order of their starts.
    writes: Vec<Write>,
    /// For each value: the position of each of its writes, and the last end of its writes up to that one.
    sources: HashMap<Option<i64>, Vec<(usize, usize)>>,
    is_list: bool,
    /// True if it may vanish without a write.
    has_lease: bool,
    /// True if another verb than `write` or `cas` changes it.
    is_special: bool,
}

/// Of the writes that bind the reads of a client, the one that began last, and the operation that made or read it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Newest {
    write: usize,
    through: usize,
}

fn keys(history: &History) -> BTreeMap<SmolStr, Key> {
    let mut keys: BTreeMap<SmolStr, Key> = BTreeMap::new();

    for (number, operation) in history.operations().iter().enumerate() {
        let is_ok = operation.outcome == Outcome::Ok;
        let end = operation.complete().filter(|_| is_ok).unwrap_or(usize::MAX);

        for (name, effect) in Access::of(history, operation).wrote {
            let key = keys.entry(name).or_default();
            key.is_list |= matches!(effect, Effect::Append(_));
            key.has_lease |= matches!(effect, Effect::Lease(_));
            key.is_special |= !["write", "cas"].contains(&history.verb(operation).as_str());

            let sources = key.sources.entry(effect.value()).or_default();
            let last_end = sources.last().map_or(end, |(_, last)| end.max(*last));
            sources.push((key.writes.len(), last_end));
            key.writes.push(Write {
                operation: number,
                client: history.columns().process(operation.invoke()),
                start: operation.invoke(),
                end,
                value: effect.value(),
                readers: HashMap::new(),
            });
        }
    }
    keys
}

/// Returns what a scan has found in each written key of its range.
fn found_by(scan: Scan<'_>, keys: &BTreeMap<SmolStr, Key>) -> Vec<(SmolStr, Vec<i64>)> {
    let rows: HashMap<_, _> = scan.rows().collect();
    let in_range = keys
        .range::<SmolStr, _>(scan.from..)
        .take_while(|(name, _)| *name < scan.to);

    let found = in_range.filter_map(|(name, key)| {
        let values = match rows.get(name) {
            Some(value) => vec![value.as_i64().or_else(|| key.only_value())?],
            None => Vec::new(),
        };
        Some((name.clone(), values))
    });
    found.collect()
}

impl Key {
    /// Returns the value that the key has if a listing shows its name. `None` if the key has several values.
    fn only_value(&self) -> Option<i64> {
        let mut values = self.sources.keys().flatten();
        values.next().filter(|_| values.next().is_none()).copied()
    }

    /// Returns the values of the writes that a client's read has found. An absent key shows a delete only to a client that has
    /// read the key before. Any other client may see the time before the first write.
    fn shown_by(&self, values: &[i64], client: Process) -> Vec<Option<i64>> {
        let has_read = |write: &Write| write.readers.contains_key(&client);
        if values.is_empty() && !self.has_lease && self.writes.iter().any(has_read) {
            return vec![None];
        }
        values.iter().copied().map(Some).collect()
    }

    /// Returns the write of a value, or the delete. `None` unless there is exactly one.
    fn source(&mut self, value: Option<i64>) -> Option<&mut Write> {
        match self.sources.get(&value)?[..] {
            [(position, _)] => Some(&mut self.writes[position]),
            _ => None,
        }
    }

    /// Returns the writes up to the operation `last` that a read misses which has found `values`, and ended at `end`.
    fn missed(&self, values: &[i64], end: usize, last: usize) -> impl Iterator<Item = &Write> {
        let writes = &self.writes[..self.writes.partition_point(|write| write.operation <= last)];

        let sources = self.sources.get(&values.first().copied());
        let sources = sources.map_or(&[][..], Vec::as_slice);
        let begun = sources.partition_point(|(position, _)| self.writes[*position].start < end);
        let first = match sources[..begun].last() {
            _ if self.is_list => 0,
            Some((_, source_end)) => writes.partition_point(|write| write.start < *source_end),
            None if values.is_empty() => 0,
            // The workload's check reports a value that nobody wrote.
            None => writes.len(),
        };

        let found: HashSet<_> = values.iter().copied().map(Some).collect();
        let is_missed = move |write: &&Write| !found.contains(&write.value);
        writes[first..].iter().filter(is_missed)
    }
}

impl Sessions {
    /// Returns the checker for a database with these allowances.
    pub fn checkers(self, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        // A client may miss a write that the database is allowed to lose.
        let losses = Allowances {
            lost_writes: allowances.lost_writes,
            failovers: allowances.failovers.clone(),
            ..Allowances::default()
        };
        lenient(vec![Box::new(self)], &Register, &losses)
    }

    fn has(&self, guarantee: Guarantee) -> bool {
        self.is_sequential || self.guarantees.contains(&guarantee)
    }

    /// Returns a violation if the operation `read` must not miss this write of the key.
    fn judge(
        &self,
        history: &History,
        key: &SmolStr,
        read: usize,
        missed: &Write,
        newest: Newest,
    ) -> Option<Violation> {
        let start_of = |number: usize| history.operations()[number].invoke();
        let client = history.columns().process(start_of(read));
        let earlier_read = missed.readers.get(&client);
        let mut proof = BTreeSet::from([missed.operation, read]);

        let (anomaly, why) = if self.has(ReadYourWrites) && missed.client == client {
            (AnomalyKind::MissedOwnWrite, "it had made that write itself")
        } else if self.has(MonotonicReads) && earlier_read.is_some() {
            proof.extend(earlier_read);
            (AnomalyKind::NonMonotonicRead, "it had read it before")
        } else if self.is_sequential && missed.end < start_of(newest.write) {
            proof.extend([newest.write, newest.through]);
            (AnomalyKind::NotSequential, "it knew of a later write")
        } else {
            return None;
        };

        let reader = Involved::new(history, read, true).process;
        let text = format!("Client {reader} missed a write of {key}, although {why}.");
        let proof = proof.into_iter().map(|at| Involved::new(history, at, true));
        Some(violation(Some(key.clone()), anomaly, text, proof.collect()))
    }

    /// Returns the number of reads that an earlier operation of their client has bound, or the first violation.
    fn reads(
        &self,
        history: &History,
        keys: &mut BTreeMap<SmolStr, Key>,
    ) -> Result<usize, Box<Violation>> {
        let mut sessions: HashMap<Process, Option<Newest>> = HashMap::new();
        let mut bound = 0;

        for (through, operation) in history.operations().iter().enumerate() {
            let is_known = operation.outcome != Outcome::Info;
            let Some(end) = operation.complete().filter(|_| is_known) else {
                continue;
            };
            let client = history.columns().process(operation.invoke());
            let newest = sessions.entry(client).or_default();
            let mut access = Access::of(history, operation);
            access
                .saw
                .extend(scans(history, operation).flat_map(|scan| found_by(scan, keys)));

            // The reads of one transaction or scan do not bind each other.
            let mut is_bound = false;
            for (name, values) in &access.saw {
                let key = keys.get(name).filter(|key| !key.has_lease);
                let Some((key, newest)) = key.zip(*newest) else {
                    continue;
                };
                is_bound = true;
                for missed in key.missed(values, end, newest.write.min(through - 1)) {
                    if let Some(violation) = self.judge(history, name, through, missed, newest) {
                        return Err(Box::new(violation));
                    }
                }
            }
            bound += usize::from(is_bound);

            for (name, values) in access.saw.iter().filter(|_| self.has(MonotonicReads)) {
                let Some(key) = keys.get_mut(name) else {
                    continue;
                };
                for value in key.shown_by(values, client) {
                    if let Some(source) = key.source(value) {
                        source.readers.entry(client).or_insert(through);
                        let write = source.operation;
                        *newest = Some(Newest { write, through }).max(*newest);
                    }
                }
            }
            if self.has(ReadYourWrites) && !access.wrote.is_empty() {
                let write = through;
                *newest = Some(Newest { write, through }).max(*newest);
            }
        }
        Ok(bound)
    }
}

/// Finds a register whose operations have no order that keeps the order of each client. Real time does not order writes that
/// overlap, but all clients must still see them in one order.
fn unordered_register(history: &History, keys: &BTreeMap<SmolStr, Key>) -> Option<Violation> {
    let is_of_register = |number: usize| {
        let key = history.key(&history.operations()[number]);
        key.is_some_and(|key| keys.get(key).is_some_and(|key| !key.is_special))
    };
    let history = only(history, is_of_register).ok()?;
    let involved = |step: &register::Step| Involved::new(&history, step.operation as usize, true);

    for part in register::parts(&history).ok()? {
        let clients = Vec::from_iter(part.steps.iter().map(|step| involved(step).process));
        if let Ordered::No(steps) = sequential::judge(&part.steps, &clients, part.values) {
            let text = "No order of these operations keeps the order of each client.".into();
            let proof = steps.iter().map(|at| involved(&part.steps[*at as usize]));
            let anomaly = AnomalyKind::NotSequential;
            return Some(violation(part.key, anomaly, text, proof.collect()));
        }
    }
    None
}

impl Checker for Sessions {
    fn name(&self) -> &'static str {
        "sessions"
    }

    fn check(&self, history: &History) -> Verdict {
        let mut keys = keys(history);
        let mut result = self.reads(history, &mut keys).map_err(|found| *found);
        if self.is_sequential && result.is_ok() {
            result = unordered_register(history, &keys).map_or(result, Err);
        }

        let summary = match &result {
            Err(first) => format!("Invalid: a session was inconsistent ({}).", first.anomaly),
            Ok(0) => "Valid: no read depended on its session, so none was tested.".into(),
            Ok(bound) => format!("Valid: {bound} reads kept the promises to their sessions."),
        };
        Verdict {
            checker: self.name().into(),
            valid: result.as_ref().map_or(Valid::No, |_| Valid::Yes),
            summary,
            violations: Vec::from_iter(result.err()),
            details: json!({}),
        }
    }
}
