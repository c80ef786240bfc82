//! The operations that a fault orders in place of the workload's own.
//!
//! Most writes insert a key of their own, and the checks of [lasting writes](crate::lasting) judge them. Some writes
//! overwrite or delete an old key, because a snapshot that is merged into old data has all inserts right. A database's own
//! queue gets messages instead, which the final drain must find.
//!
//! A later write could hide the loss of an earlier write. So a key is changed at most once, only every second key may be
//! changed at all, and never the newest key or a key that was inserted since the first fault of the present sequence.

use std::collections::{BTreeSet, HashMap, VecDeque};

use smol_str::{SmolStr, format_smolstr};

use crate::allowances::Conflicts;
use crate::{Load, Op, Workload, lasting, native_queue};

/// Values are above those of all workloads and of lasting writes, and fit into 32 bits.
const VALUES_ABOVE: i64 = 1_900_000_000;

/// Number of old keys that the writes before a fault leave to the writes under that fault.
const KEPT_FOR_FAULT: usize = 2;

/// The kind of operation with which a database takes ordered writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ordered {
    /// Writes and reads of keys. While there are old keys, the writes of steps do these changes in turn.
    Keys(&'static [Change]),
    /// Messages in a queue.
    Messages,
}

/// What an ordered write does to its key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Sets a new key.
    Insert,
    /// Sets an old key.
    Overwrite,
    /// Deletes an old key.
    Delete,
}

/// Reason for a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It shows whether the database serves, and may be repeated often.
    Probe,
    /// A step asks for it, before the first fault of its sequence.
    BeforeFault,
    /// A later step asks for it.
    AfterFault,
}

impl Ordered {
    /// Returns the kind that the checks of a workload can judge.
    ///
    /// # Errors
    /// They can judge neither kind. The text is the reason, as a clause.
    pub fn of(
        workload: &dyn Workload,
        load: &Load,
        conflicts: Conflicts,
    ) -> Result<Ordered, &'static str> {
        use Change::{Delete, Insert, Overwrite};

        match lasting::obstacle(workload, load) {
            // If any write may win, only a write without a rival must stay.
            None if conflicts.are_allowed() => Ok(Ordered::Keys(&[Insert])),
            None if load.speaks("delete") => Ok(Ordered::Keys(&[Overwrite, Delete, Insert])),
            None => Ok(Ordered::Keys(&[Overwrite, Insert])),
            Some(_) if workload.name() == native_queue::NAME => Ok(Ordered::Messages),
            Some(obstacle) => Err(obstacle),
        }
    }
}

/// The ordered writes of a run. They are numbered from 1, and a key has the number of its insert.
#[derive(Default)]
pub struct Writes {
    count: u32,
    /// The key of each write that is no insert.
    changed: HashMap<u32, u32>,
    /// Keys with an acknowledged insert that [`Writes::age_keys`] has not passed yet.
    young: BTreeSet<u32>,
    /// Keys that a write may change.
    old: VecDeque<u32>,
    /// Number of writes that had the choice to change a key.
    turn: usize,
}

impl Writes {
    /// Returns the number of the latest write, or 0.
    pub fn count(&self) -> u32 {
        self.count
    }

    /// Returns a new write.
    pub fn add(&mut self, kind: Ordered, purpose: Purpose) -> Op {
        self.count += 1;
        let value = VALUES_ABOVE + i64::from(self.count);
        let Ordered::Keys(changes) = kind else {
            return native_queue::QueueAct::Publish(value).op();
        };

        let has_choice = match purpose {
            Purpose::Probe => false,
            Purpose::BeforeFault => self.old.len() > KEPT_FOR_FAULT,
            Purpose::AfterFault => !self.old.is_empty(),
        };
        let mut change = Change::Insert;
        if has_choice {
            change = changes[self.turn % changes.len()];
            self.turn += 1;
        }
        if let Some(old) = self.old.pop_front_if(|_| change != Change::Insert) {
            self.changed.insert(self.count, old);
        }

        let key = self.key(self.count);
        match change {
            Change::Insert | Change::Overwrite => Op::Write { key, value },
            Change::Delete => Op::Delete { key },
        }
    }

    /// Notes that the database has acknowledged a write.
    pub fn acknowledge(&mut self, number: u32) {
        if !self.changed.contains_key(&number) {
            self.young.insert(number);
        }
    }

    /// Lets later writes change every second key that was inserted so far. Call it at the start of a sequence, and at its
    /// first fault.
    pub fn age_keys(&mut self) {
        let newest = self.young.pop_last();
        self.old.extend(self.young.iter().step_by(2));
        self.young = newest.into_iter().collect();
    }

    /// Returns the key of a write.
    pub fn key(&self, write: u32) -> SmolStr {
        let insert = self.changed.get(&write).unwrap_or(&write);
        format_smolstr!("{}s{insert}", lasting::PREFIX)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::register::Register;

    fn kind(verbs: &str, conflicts: Conflicts) -> Ordered {
        let load = Load {
            verbs: verbs.split(' ').map(String::from).collect(),
            ..Load::SAMPLE
        };
        Ordered::of(&Register, &load, conflicts).unwrap()
    }

    /// Plays `write 6; cut B; write 4`, and describes the last four writes.
    fn after_fault(kind: Ordered) -> String {
        let mut writes = Writes::default();
        for number in 1..=6 {
            writes.add(kind, Purpose::BeforeFault);
            writes.acknowledge(number);
        }
        writes.age_keys();

        let later = (0..4).map(|_| writes.add(kind, Purpose::AfterFault));
        let words = later.map(|op| format!("{} {}", op.f(), op.key().unwrap()));
        Vec::from_iter(words).join(", ").replace("lasting-", "")
    }

    #[test]
    fn writes_change_old_keys_as_far_as_verbs_and_promises_allow() {
        assert_eq!(
            after_fault(kind("read write delete", Conflicts::Never)),
            "write s1, delete s3, write s9, write s5"
        );
        assert_eq!(
            after_fault(kind("read write", Conflicts::Never)),
            "write s1, write s8, write s3, write s10"
        );
        assert_eq!(
            after_fault(kind("read write delete", Conflicts::AnyWinner)),
            "write s7, write s8, write s9, write s10"
        );
    }

    #[test]
    fn only_an_old_key_with_an_acknowledged_successor_is_changed_and_only_once() {
        let mut rng = StdRng::seed_from_u64(1);
        let kind = kind("read write delete", Conflicts::Never);
        let mut writes = Writes::default();
        let mut acknowledged = Vec::new();
        let mut changeable = BTreeSet::new();
        let mut changed = BTreeSet::new();

        for number in 1..=5000 {
            if rng.random_bool(0.2) {
                writes.age_keys();
                changeable.extend(acknowledged.drain(..acknowledged.len().saturating_sub(1)));
            }

            let purposes = [Purpose::Probe, Purpose::BeforeFault, Purpose::AfterFault];
            let purpose = purposes[rng.random_range(0..purposes.len())];
            let key = writes.add(kind, purpose).key().unwrap().clone();
            assert_eq!(writes.key(number), key);

            let is_insert = key == format!("lasting-s{number}");
            if !is_insert {
                assert!(purpose != Purpose::Probe && changeable.contains(&key));
                assert!(changed.insert(key.clone()));
            }
            if rng.random_bool(0.8) {
                writes.acknowledge(number);
                acknowledged.extend(is_insert.then_some(key));
            }
        }
        assert!(changed.len() > 500, "{}", changed.len());
    }
}
