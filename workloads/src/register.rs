//! Workload `register`: reads, writes and compare-and-sets on a few keys. No value is written
//! twice.

use std::collections::BTreeMap;

use checker::linearizable::Linearizable;
use checker::{Checker, Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::SmolStr;

use crate::conditions::FalseConditions;
use crate::delete::WithDeletes;
use crate::draw::{self, Keys};
use crate::generator::{Context, Generator, Next, Request, key, read_everywhere};
use crate::op::Op;
use crate::{Load, Terms, Workload};

/// Workload in which each key must behave like a linearizable register.
pub struct Register;

/// Most tries to create a key with "only if absent". Once plain writes have created all keys, that is never true again.
const CREATIONS: u32 = 20;

impl Workload for Register {
    fn name(&self) -> &'static str {
        "register"
    }

    fn about(&self) -> &'static str {
        "reads, writes and compare-and-sets on a few keys, each checked as a linearizable register"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read", "write"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Mix {
            keys: Keys::new(settings),
            reads: draw::reads(settings, 0.5),
            // A load without verbs does not know the database.
            has_cas: settings.verbs.is_empty() || settings.speaks("cas"),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            false_conditions: FalseConditions::default(),
            seen: BTreeMap::new(),
            creations_left: CREATIONS,
        })
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        read_everywhere((0..settings.keys).map(key), settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        // The writes of sequences include deletes.
        let registers = Linearizable::default();
        vec![Box::new(WithDeletes(registers.name(), registers))]
    }
}

/// Generator of 50 % reads, 30 % writes and 20 % compare-and-sets. A compare-and-set expects the
/// value that the generator last saw, or now and then a wrong one. A database without compare-and-set gets writes instead.
///
/// No value is written twice, so the value of a read identifies the write. This makes the check
/// fast and counterexamples short.
struct Mix {
    keys: Keys,
    reads: f64,
    has_cas: bool,
    rng: StdRng,
    fresh: i64,
    false_conditions: FalseConditions,
    seen: BTreeMap<SmolStr, i64>,
    creations_left: u32,
}

impl Mix {
    fn fresh(&mut self) -> i64 {
        self.fresh += 1;
        self.fresh
    }

    fn draw(&mut self) -> Op {
        if self.has_cas
            && let Some((key, old)) = self.false_conditions.due()
        {
            return Op::Cas {
                key,
                old,
                new: self.fresh(),
            };
        }

        let key = key(self.keys.draw(&mut self.rng));
        if self.rng.random_bool(self.reads) {
            return Op::Read { key };
        }

        let old = self.seen.get(&key).copied();
        let new = self.fresh();
        let creates = old.is_none() && self.creations_left > 0;
        self.creations_left -= u32::from(creates);

        // Three of five changes are writes.
        if self.has_cas && (creates || self.rng.random_range(0..5) >= 3) {
            Op::Cas { key, old, new }
        } else {
            Op::Write { key, value: new }
        }
    }
}

impl Generator for Mix {
    fn next(&mut self, _context: &Context) -> Next {
        Next::invoke(self.draw())
    }

    fn update(&mut self, event: &Event) {
        self.false_conditions.update(event);
        if event.kind == Kind::Ok && event.f == "cas" {
            self.creations_left = 0;
        }

        let Some(key) = &event.key else { return };
        let value = match (event.kind, event.f.as_str()) {
            (Kind::Ok, "read" | "write") => event.value.as_i64(),
            (Kind::Ok, "cas") => event.value.get(1).and_then(|new| new.as_i64()),
            (Kind::Fail, "cas") => event.current.as_ref().and_then(|current| current.as_i64()),
            _ => None,
        };
        if let Some(value) = value {
            self.seen.insert(key.clone(), value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    const SETTINGS: Load = Load::SAMPLE;

    fn draw(seed: u64, count: usize) -> Vec<Op> {
        let mut generator = Register.generator(&Load { seed, ..SETTINGS });
        (0..count)
            .map(|_| match generator.next(&Context::SAMPLE) {
                Next::Invoke(request) => request.op,
                other => panic!("the mix never ends, but said {other:?}"),
            })
            .collect()
    }

    #[test]
    fn the_same_seed_draws_the_same_operations() {
        assert_eq!(draw(1, 500), draw(1, 500));
        assert_ne!(draw(1, 500), draw(2, 500));
    }

    #[test]
    fn no_value_is_written_twice() {
        let mut values = BTreeSet::new();
        for op in draw(3, 2000) {
            let value = match op {
                Op::Write { value, .. } => value,
                Op::Cas { new, .. } => new,
                _ => continue,
            };
            assert!(values.insert(value), "{value} is written twice");
        }
        assert!(values.len() > 500, "the mix must write");
    }

    #[test]
    fn final_reads_ask_every_key_of_every_node_once() {
        let mut asked = Vec::new();
        for request in Register.final_reads(&SETTINGS) {
            assert!(matches!(request.op, Op::Read { .. }), "{:?}", request.op);
            asked.push((request.op.key().cloned(), request.node));
        }
        // The expected keys come from the main phase, so the test does not depend on their names.
        let keys: BTreeSet<_> = draw(1, 500).iter().map(|op| op.key().cloned()).collect();
        assert_eq!(keys.len(), SETTINGS.keys);
        let nodes = 1..=SETTINGS.nodes;
        let wanted: Vec<_> = (keys.iter())
            .flat_map(|key| nodes.clone().map(move |node| (key.clone(), Some(node))))
            .collect();
        asked.sort();
        assert_eq!(asked, wanted);
    }
}
