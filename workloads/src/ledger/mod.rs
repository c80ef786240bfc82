//! Keeps track of every write of a run, and of what the final reads show about it.
//!
//! The ledger needs only events, so it serves all workloads. During a run it shows which keys the final reads must ask
//! for. Afterwards it shows which acknowledged writes are lost. It keeps about 40 bytes for each write.

pub(crate) mod access;
mod copies;
mod dating;
mod fate;
mod writers;

use std::collections::{BTreeSet, HashMap};

use checker::{Event, History, Kind, Process};
use serde_json::Value;
use smol_str::SmolStr;

use crate::allowances::{Allowances, Conflicts};
use crate::native_queue::Tally;
use crate::op::Op;
use access::Route;
pub use access::{Effect, read_after, reads, writes};
use copies::Copies;
pub use copies::Difference;
pub use dating::{Dated, date};
use fate::{NEVER, Seen, Write};
pub use writers::Writers;

/// Most changes of one write that count as news. Otherwise a database with erratic reads could prolong the wait for ever.
const MOST_CHANGES: u8 = 4;

/// All writes of a run, by key. No value may be written twice to a key.
#[derive(Default)]
pub struct Ledger {
    /// Keys in the order of their first writes.
    keys: Vec<Key>,
    numbers: HashMap<SmolStr, usize>,
    /// Invocations of the open operations.
    open: HashMap<Process, Event>,
    /// Writes of unknown outcome, by key and value.
    unknown: HashMap<(usize, i64), usize>,
    /// Nodes at which a final read succeeded. [`Reads::nodes`] has a bit for each position.
    nodes: Vec<SmolStr>,
    /// Number of times that an acknowledged write went missing or turned up.
    changes: u64,
    /// Messages of the database's own queue.
    pub(crate) queue: Tally,
    copies: Copies,
    writers: Writers,
    /// Nodes that answered final reads, as for `nodes`. A node may pass a read on.
    answering: Vec<SmolStr>,
    /// As in [`Allowances`].
    partial_writes: bool,
    conflicts: Conflicts,
}

struct Key {
    name: SmolStr,
    route: Route,
    /// Writes in the order of their ends.
    writes: Vec<Write>,
    /// `None` until a final read gets an answer.
    reads: Option<Reads>,
    /// True if a delete has an unknown outcome.
    may_be_deleted: bool,
    /// True if a reply has named a value that was already replaced.
    went_back: bool,
}

impl Key {
    /// Number of writes to look back. A condition that is false on purpose expects a recent value.
    const RECENT: usize = 32;

    /// Returns true if a recent write had certainly replaced this value before an event.
    fn had_replaced(&self, value: Option<i64>, event: u32) -> bool {
        let recent = self.writes.iter().rev().take(Key::RECENT);
        let mut done = recent.filter(|write| write.is_acknowledged && write.ended < event);

        done.any(|write| {
            value.is_none()
                || matches!(write.effect, Effect::Swap { old, .. } if Some(old) == value)
        })
    }

    /// A store that accepts a false condition may have ignored it. Only a read shows that the old value was back.
    fn without_false_condition(&self, effect: Effect, began: u32) -> Effect {
        match effect {
            _ if self.went_back => effect,
            Effect::Create(new) if self.had_replaced(None, began) => Effect::Set(new),
            Effect::Swap { old, new } if self.had_replaced(Some(old), began) => Effect::Set(new),
            _ => effect,
        }
    }
}

/// The answered final reads of a key.
#[derive(Clone, Copy)]
struct Reads {
    count: u32,
    /// Invocations of the first and of the last one.
    first: u32,
    last: u32,
    nodes: u32,
    answering: u32,
    /// Result of the last one, if it was a number, and the nodes that have given it since it last changed.
    value: Option<i64>,
    agreeing: u32,
}

/// Acknowledged write that the last final read at each node lacks, although no other write can have replaced it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Lost {
    /// Key of the write.
    pub key: SmolStr,
    /// The write.
    pub effect: Effect,
    /// Event that invoked it.
    pub invoked: usize,
    /// Number of answered final reads of the key.
    pub reads: u32,
    /// Events that invoked the first and the last of them.
    pub read_between: [usize; 2],
    /// Nodes to which clients sent them.
    pub nodes: BTreeSet<SmolStr>,
    /// Nodes that answered them.
    pub answered_by: BTreeSet<SmolStr>,
    /// Value that the last of them found. `None` for a list and for an absent key.
    pub instead: Option<i64>,
}

/// State of the acknowledged writes after the final reads.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Audit {
    /// Number of acknowledged writes. Each changed key of a transaction counts.
    pub acknowledged: usize,
    /// Number of writes that a final read found.
    pub found: usize,
    /// Number of writes that may have been overwritten or deleted, or whose lease may have ended.
    pub replaced: usize,

    /// Number of found or replaced writes that another final read lacked.
    pub stale: usize,
    /// Number of writes whose key no final read got an answer for.
    pub unread: usize,
    /// Lost writes, the earliest first.
    pub lost: Vec<Lost>,
    /// Nodes at which a final read succeeded.
    pub nodes: BTreeSet<SmolStr>,
    /// Number of keys that were read at several nodes.
    pub compared: usize,
    /// Keys on which the nodes disagree.
    pub differences: Vec<Difference>,
}

impl Ledger {
    /// Returns the ledger of a whole history. O(size of the history).
    pub fn of(history: &History) -> Ledger {
        Ledger::default().with(history)
    }

    /// Returns an empty ledger for a database with these allowances. Only those for unacknowledged writes count.
    pub fn allowing(allowances: &Allowances) -> Ledger {
        Ledger {
            partial_writes: allowances.partial_writes,
            ..Ledger::default()
        }
    }

    /// Says whether a write may lose to an earlier write of its key. Call this before the first event.
    #[must_use]
    pub fn with_conflicts(self, conflicts: Conflicts) -> Ledger {
        Ledger { conflicts, ..self }
    }

    /// Takes all events of a history.
    #[must_use]
    pub fn with(mut self, history: &History) -> Ledger {
        history.events().for_each(|event| self.record(&event));
        self
    }

    /// Takes the next event of the run. Final reads must begin after all other operations have ended.
    pub fn record(&mut self, event: &Event) {
        if event.kind == Kind::Invoke {
            self.open.insert(event.process, event.clone());
            return;
        }
        let Some(invocation) = self.open.remove(&event.process) else {
            return;
        };
        self.queue.record(&invocation, event);
        self.note_old_value(&invocation, event);
        let writes = access::writes(&invocation, event);
        self.writers.record(&invocation, event, !writes.is_empty());
        for (key, effect) in writes.into_iter().filter(|_| event.kind != Kind::Fail) {
            self.write(key, effect, &invocation, event);
        }
        if event.kind != Kind::Ok {
            let is_asked = |node: &SmolStr| invocation.node.as_ref() == Some(node);
            self.copies.silent |= self.nodes.iter().position(is_asked).map_or(0, bit);
        } else if invocation.is_final {
            let node = bit_among(&mut self.nodes, &invocation);
            let named = if event.node.is_some() {
                event
            } else {
                &invocation
            };
            let by = bit_among(&mut self.answering, named);
            self.copies.silent &= !node;
            for (key, found) in access::reads(&invocation, event) {
                self.final_read(key, found, position(&invocation), [node, by]);
                self.compare(key, found, node, [&invocation, event].map(position));
            }
        } else if invocation.f == "read" {
            // Reads in transactions do not count: at weak levels they see writes that commit later.
            self.read(event);
        }
    }

    fn write(&mut self, name: &str, effect: Effect, invocation: &Event, end: &Event) {
        let number = *self.numbers.entry(name.into()).or_insert(self.keys.len());
        if number == self.keys.len() {
            self.keys.push(Key {
                name: name.into(),
                route: Route::of(invocation),
                // A queue has a key for each item, with two writes.
                writes: Vec::with_capacity(2),
                reads: None,
                may_be_deleted: false,
                went_back: false,
            });
        }
        let (key, is_acknowledged) = (&mut self.keys[number], end.kind == Kind::Ok);
        key.may_be_deleted |= !is_acknowledged && effect == Effect::Delete;
        if !is_acknowledged && (key.route == Route::Plain || self.partial_writes) {
            let unknown = |value| ((number, value), key.writes.len());
            self.unknown.extend(effect.value().map(unknown));
        }
        key.writes.push(Write {
            effect: key.without_false_condition(effect, position(invocation)),
            began: position(invocation),
            ended: if is_acknowledged {
                position(end)
            } else {
                NEVER
            },
            is_acknowledged,
            seen: Seen::default(),
        });
    }

    fn note_old_value(&mut self, invocation: &Event, end: &Event) {
        let is_read = end.kind == Kind::Ok && end.f == "read";
        let found = end.current.as_ref().or(is_read.then_some(&end.value));

        if let Some((found, name)) = found.zip(end.key.as_ref())
            && let Some(&number) = self.numbers.get(name)
        {
            let key = &mut self.keys[number];
            key.went_back |= key.had_replaced(found.as_i64(), position(invocation));
        }
    }

    /// Notes that a write of unknown outcome has taken effect, if this read saw one.
    fn read(&mut self, end: &Event) {
        let number = end.key.as_ref().and_then(|key| self.numbers.get(key));
        if let Some(seen) = number.copied().zip(end.value.as_i64())
            && let Some(&at) = self.unknown.get(&seen)
        {
            let write = &mut self.keys[seen.0].writes[at];
            write.ended = write.ended.min(position(end));
        }
    }

    /// Compares a final read with those of the other nodes, apart from writes that may stay on some of them.
    fn compare(&mut self, name: &str, found: &Value, node: u32, events: [u32; 2]) {
        let Some(&number) = self.numbers.get(name).filter(|_| self.partial_writes) else {
            return self.copies.read(name, found, node, events);
        };
        let is_partial = |value: &Value| match value.as_i64() {
            Some(value) => self.unknown.contains_key(&(number, value)),
            None => value.is_null() && self.keys[number].may_be_deleted,
        };

        match found {
            Value::Array(elements) => {
                let acknowledged = elements.iter().filter(|element| !is_partial(element));
                let acknowledged = Value::from_iter(acknowledged.cloned());
                self.copies.read(name, &acknowledged, node, events);
            }
            value if is_partial(value) => self.copies.forget(name, node),
            value => self.copies.read(name, value, node, events),
        }
    }

    fn final_read(&mut self, name: &str, found: &Value, invoked: u32, [node, by]: [u32; 2]) {
        let Some(number) = self.numbers.get(name) else {
            return;
        };
        let key = &mut self.keys[*number];
        let (before, value) = (key.reads, found.as_i64());
        let same = before.filter(|reads| value.is_some() && reads.value == value);
        let agreeing = same.map_or(0, |reads| reads.agreeing);
        key.reads = Some(Reads {
            agreeing: agreeing | node,
            count: before.map_or(0, |reads| reads.count) + 1,
            first: before.map_or(invoked, |reads| reads.first),
            last: invoked,
            nodes: before.map_or(0, |reads| reads.nodes) | node,
            answering: before.map_or(0, |reads| reads.answering) | by,
            value,
        });
        // A register may have millions of writes, and its final reads mostly agree.
        if agreeing & node != 0 {
            return;
        }
        let fates = fate::shown_by(found, &key.writes, self.conflicts);
        for (write, fate) in key.writes.iter_mut().zip(fates) {
            let changes = write.seen.changes;
            write.seen.add(fate, node);
            let is_news = write.seen.changes > changes && changes < MOST_CHANGES;
            self.changes += u64::from(is_news && write.is_acknowledged);
        }
    }

    /// Returns the number of keys that were written, or may have been. They are numbered from 0.
    pub fn keys(&self) -> usize {
        self.keys.len()
    }

    pub(crate) fn name_of(&self, key: usize) -> &str {
        &self.keys[key].name
    }

    /// Returns the operation that reads a key.
    pub(crate) fn read_of(&self, key: usize) -> Op {
        self.keys[key].route.read(self.keys[key].name.clone())
    }

    /// Returns true for the key of a lasting write that was acknowledged.
    pub(crate) fn is_lasting(&self, key: usize) -> bool {
        crate::lasting::is_key(&self.keys[key].name) && self.is_acknowledged(key)
    }

    /// Returns true if a write of this key was acknowledged.
    pub(crate) fn is_acknowledged(&self, key: usize) -> bool {
        let mut writes = self.keys[key].writes.iter();
        writes.any(|write| write.is_acknowledged)
    }

    /// Returns true if a final read of this key got an answer.
    pub(crate) fn is_read(&self, key: usize) -> bool {
        self.keys[key].reads.is_some()
    }

    /// Returns true if the last final read of this key at some node lacks one of its acknowledged writes.
    pub(crate) fn lacks_a_write(&self, key: usize) -> bool {
        let mut writes = self.keys[key].writes.iter();
        writes.any(|write| write.is_acknowledged && write.seen.is_in_doubt())
    }

    /// Returns which nodes take writes.
    pub fn writers(&self) -> &Writers {
        &self.writers
    }

    /// Returns the keys on which the nodes disagree. One without known writes, such as an account, has no number.
    pub(crate) fn differing(&self) -> impl Iterator<Item = Option<usize>> {
        self.copies
            .differences()
            .map(|one| self.numbers.get(&one.key).copied())
    }

    /// Returns a number that grows whenever an acknowledged write goes missing or turns up.
    pub(crate) fn changes(&self) -> u64 {
        self.changes
    }

    /// Returns the state of all acknowledged writes. O(writes), and a sort of the lost ones.
    pub fn audit(&self) -> Audit {
        let mut audit = Audit {
            nodes: self.nodes.iter().cloned().collect(),
            compared: self.copies.compared(),
            differences: self.copies.differences().collect(),
            ..Audit::default()
        };
        for key in &self.keys {
            for write in key.writes.iter().filter(|write| write.is_acknowledged) {
                audit.acknowledged += 1;
                let seen = write.seen;
                audit.stale += usize::from(seen.was_missing && !seen.is_gone());
                match key.reads {
                    None => audit.unread += 1,
                    Some(reads) if seen.is_gone() => audit.lost.push(self.lost(key, write, reads)),
                    Some(_) if seen.has_lost_conflict => audit.replaced += 1,
                    Some(_) if seen.was_found => audit.found += 1,
                    Some(_) => audit.replaced += 1,
                }
            }
        }
        audit.lost.sort_by_key(|lost| lost.invoked);
        audit
    }

    /// Returns the number of acknowledged writes that the last final read lacks at some nodes, but not at all of them.
    pub fn missing_on_some_nodes(&self) -> usize {
        let writes = self.keys.iter().flat_map(|key| &key.writes);
        writes
            .filter(|write| {
                write.is_acknowledged && write.seen.is_in_doubt() && !write.seen.is_gone()
            })
            .count()
    }

    /// Returns the two events between which the answers to the final reads changed for the last time. `None` if they never did.
    pub fn last_change(&self) -> Option<[usize; 2]> {
        let events = self.copies.last_change?;
        Some(events.map(|event| event as usize))
    }

    /// Returns the number of replaced writes that lost to a write which cannot have followed them. Only
    /// [`Conflicts::AnyWinner`] allows that.
    pub fn lost_conflicts(&self) -> usize {
        let read = self.keys.iter().filter(|key| key.reads.is_some());
        let writes = read.flat_map(|key| &key.writes);
        writes
            .filter(|write| {
                write.is_acknowledged && write.seen.has_lost_conflict && !write.seen.is_gone()
            })
            .count()
    }

    fn lost(&self, key: &Key, write: &Write, reads: Reads) -> Lost {
        let named = |all: &[SmolStr], bits: u32| {
            let set = all
                .iter()
                .enumerate()
                .filter(|(at, _)| bits & bit(*at) != 0);
            set.map(|(_, node)| node.clone()).collect()
        };
        Lost {
            key: key.name.clone(),
            effect: write.effect,
            invoked: write.began as usize,
            reads: reads.count,
            read_between: [reads.first as usize, reads.last as usize],
            nodes: named(&self.nodes, reads.nodes),
            answered_by: named(&self.answering, reads.answering),
            instead: reads.value,
        }
    }
}

/// Returns the position of an event. A [`History`] numbers its events with 32 bits, too.
fn position(event: &Event) -> u32 {
    u32::try_from(event.index).unwrap_or(NEVER)
}

/// Returns the bit of a node in a set of nodes. A cluster has at most twenty.
pub(crate) fn bit(node: usize) -> u32 {
    1 << (node % 32)
}

/// Returns the bit of an event's node among `known`, and adds a new one.
fn bit_among(known: &mut Vec<SmolStr>, event: &Event) -> u32 {
    let node = event.node.clone().unwrap_or_default();
    let at = known.iter().position(|known| *known == node);
    bit(at.unwrap_or_else(|| {
        known.push(node);
        known.len() - 1
    }))
}
