//! Anomalies that are no cycles: reads that no order of the transactions explains. One pass over all
//! micro-operations.

use std::collections::BTreeMap;

use crate::history::Outcome;
use crate::isolation::models::Anomaly;
use crate::isolation::transactions::{Kind, NEVER, Reply, Transactions};
use crate::isolation::versions::{NOBODY, UNSEEN, Versions};

/// Examples of an anomaly.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Example {
    /// Position of the micro-operation that shows the anomaly.
    pub place: u32,
    /// Position of another one that it contradicts, or [`NEVER`].
    pub other: u32,
    /// Number of such micro-operations.
    pub count: u64,
}

/// The anomalies of a history, each with its first example.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Examples {
    /// The anomalies.
    pub all: BTreeMap<Anomaly, Example>,
}

impl Examples {
    /// Counts a case of an anomaly, and keeps the first one.
    pub fn report(&mut self, anomaly: Anomaly, place: u32, other: u32) {
        let first = Example {
            place,
            other,
            count: 0,
        };
        self.all.entry(anomaly).or_insert(first).count += 1;
    }
}

/// What a transaction did with a key so far.
#[derive(Clone, Copy)]
struct Use {
    transaction: u32,
    /// Position of the micro-operation that was the last to show the state of the key.
    place: u32,
    /// The state that it showed, or [`UNSEEN`].
    seen: u32,
    /// Number of own appends since then.
    appended: u32,
    /// The state after the last own write. [`UNSEEN`] if there is none, or if another transaction
    /// appended between the own appends.
    own: u32,
    /// The latest state that a read returned, or 0.
    highest: u32,
}

impl Use {
    const NONE: Use = Use {
        transaction: NEVER,
        place: NEVER,
        seen: UNSEEN,
        appended: 0,
        own: UNSEEN,
        highest: 0,
    };
}

struct Scan<'a> {
    history: &'a Transactions,
    versions: &'a Versions,
    /// For each list the first state with an element of an aborted transaction, and the first one
    /// with an element of nobody.
    tainted: Vec<[u32; 2]>,
    /// For each state the first write by somebody who had seen it.
    replaced: Vec<u32>,
    /// What the current transaction did with each key.
    uses: Vec<Use>,
    found: Examples,
}

/// Finds all anomalies that are no cycles.
pub fn find(history: &Transactions, versions: &Versions) -> Examples {
    let mut scan = Scan {
        history,
        versions,
        tainted: vec![[NEVER; 2]; history.keys.len()],
        replaced: vec![NEVER; versions.writer.len()],
        uses: vec![Use::NONE; history.keys.len()],
        found: Examples::default(),
    };
    if history.kind == Kind::ListAppend {
        scan.lists();
    }
    for (index, transaction) in history.all.iter().enumerate() {
        if transaction.outcome == Outcome::Ok {
            scan.transaction(index);
        }
    }
    scan.found
}

impl Scan<'_> {
    fn report(&mut self, anomaly: Anomaly, place: u32, other: u32) {
        self.found.report(anomaly, place, other);
    }

    fn failed(&self, transaction: u32) -> bool {
        self.history.all[transaction as usize].outcome == Outcome::Fail
    }

    /// Reports what the lists themselves show.
    fn lists(&mut self) {
        let (history, versions) = (self.history, self.versions);
        for (key, _) in &versions.repeated {
            let longest = history.lists[*key as usize].longest;
            self.report(Anomaly::DuplicateElements, longest, NEVER);
        }
        for place in &history.strays {
            // Only the first one has its elements.
            self.report(Anomaly::GarbageRead, *place, NEVER);
        }
        for place in history.odd.keys() {
            if history.strays.first() != Some(place) {
                let longest = history.lists[history.ops[*place as usize].key()].longest;
                self.report(Anomaly::IncompatibleOrder, *place, longest);
            }
        }
        for place in &versions.turned {
            let longest = history.lists[history.ops[*place as usize].key()].longest;
            self.report(Anomaly::IncompatibleOrder, *place, longest);
        }
        for (key, list) in history.lists.iter().enumerate() {
            let mut is_dirty = false;
            for version in versions.first[key] + 1..versions.first[key + 1] {
                let writer = versions.writer[version as usize];
                let [aborted, nobodys] = &mut self.tainted[key];
                if writer == NOBODY {
                    *nobodys = version.min(*nobodys);
                } else if history.all[writer as usize].outcome == Outcome::Fail {
                    *aborted = version.min(*aborted);
                } else {
                    is_dirty |= *aborted != NEVER;
                }
            }
            if is_dirty {
                self.report(Anomaly::DirtyUpdate, list.longest, NEVER);
            }
        }
    }

    fn transaction(&mut self, transaction: usize) {
        let (history, versions) = (self.history, self.versions);
        for place in history.places(transaction) {
            let (op, version) = (history.ops[place], versions.of[place]);
            let mut used = self.uses[op.key()];
            if used.transaction != transaction as u32 {
                used = Use {
                    transaction: transaction as u32,
                    ..Use::NONE
                };
            }
            if !op.is_read() {
                self.write(place as u32, version, &mut used);
            } else if history.reply(op) == Reply::Odd {
                (used.place, used.seen, used.appended) = (NEVER, UNSEEN, 0);
            } else if version != UNSEEN {
                self.read(place as u32, version, &mut used);
            }
            self.uses[op.key()] = used;
        }
    }

    fn write(&mut self, place: u32, version: u32, used: &mut Use) {
        if used.seen != UNSEEN
            && used.appended == 0
            && let Some(other) = self.between(place, version, used)
        {
            self.report(Anomaly::LostUpdate, place, other);
        }
        match self.history.kind {
            Kind::ListAppend => {
                if version <= used.highest {
                    self.report(Anomaly::FutureRead, place, used.place);
                }
                let follows = used.appended == 0 || used.own.wrapping_add(1) == version;
                used.own = if follows { version } else { UNSEEN };
                used.appended += 1;
            }
            Kind::RwRegister => (used.own, used.seen) = (version, version),
        }
        used.place = place;
    }

    /// Returns the position of a write by another transaction that replaced a state which the
    /// current transaction saw before it wrote `version` at `place`.
    fn between(&mut self, place: u32, version: u32, used: &Use) -> Option<u32> {
        let (history, versions) = (self.history, self.versions);
        let (key, own) = (history.ops[place as usize].key(), used.transaction);
        let (seen, next) = (used.seen, used.seen + 1);
        if versions.writer[seen as usize] == own {
            return None;
        }
        if history.kind == Kind::ListAppend && next != version && next < versions.first[key + 1] {
            let writer = versions.writer[next as usize];
            if writer == own || writer == NOBODY || self.failed(writer) {
                return None;
            }
            // Only the first example needs the position, and the writer may be a long transaction.
            if self.found.all.contains_key(&Anomaly::LostUpdate) {
                return Some(NEVER);
            }
            let mut places = history.places(writer as usize);
            return (places.find(|place| versions.of[*place] == next)).map(|place| place as u32);
        }
        // Nobody read one of the two appends, or the order of the values is not known.
        let first = &mut self.replaced[seen as usize];
        let other = *first;
        if other == NEVER {
            *first = place;
            return None;
        }
        (history.owner(other as usize) != own as usize).then_some(other)
    }

    fn read(&mut self, place: u32, version: u32, used: &mut Use) {
        let is_expected = match used.appended {
            0 => used.seen == UNSEEN || used.seen == version,
            // The own appends come last, behind what was there before them.
            more => used.own == version && (used.seen == UNSEEN || used.seen + more == version),
        };
        let key = self.history.ops[place as usize].key();
        let writer = self.versions.writer[version as usize];
        let [aborted, nobodys] = self.tainted[key];
        let is_first = version == self.versions.first[key];
        match self.history.kind {
            Kind::ListAppend => {
                if version >= aborted {
                    self.report(Anomaly::AbortedRead, place, NEVER);
                }
                if version >= nobodys {
                    self.report(Anomaly::GarbageRead, place, NEVER);
                }
            }
            Kind::RwRegister if writer != NOBODY => {
                if self.failed(writer) {
                    self.report(Anomaly::AbortedRead, place, NEVER);
                }
                // Later writes have higher numbers.
                let is_done = used.own != UNSEEN && used.own >= version;
                if writer == used.transaction && !is_done {
                    self.report(Anomaly::FutureRead, place, NEVER);
                }
            }
            Kind::RwRegister if is_first => {}
            Kind::RwRegister => self.report(Anomaly::GarbageRead, place, NEVER),
        }
        if self.versions.is_passing[version as usize] && writer != used.transaction {
            self.report(Anomaly::IntermediateRead, place, NEVER);
        }
        if !is_expected {
            self.report(Anomaly::Internal, place, used.place);
        }
        (used.seen, used.appended, used.place) = (version, 0, place);
        used.highest = used.highest.max(version);
    }
}
