//! Workload `queue`: clients put items into queues and take them out, by compare-and-set.
//!
//! A queue is a row of slots, each a key of its own. A client puts an item into the first slot that is
//! absent, and takes an item by marking the first slot that is not taken yet.

use std::collections::{BTreeMap, HashMap};

use checker::history::MISMATCH;
use checker::models::ModelKind;
use checker::{Checker, Event, History, Kind, Operation};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use smol_str::{SmolStr, format_smolstr};

use crate::conditions::FalseConditions;
use crate::counter::UNIQUE;
use crate::draw::Keys;
use crate::generator::{Context, Generator, Next, Request, read_everywhere};
use crate::op::Op;
use crate::translate::{AsObject, Translated, translate};
use crate::{Load, Terms, Workload};

/// Workload in which each item must be taken once, in the order in which the items were put in.
///
/// It creates a key for each item. The register workload creates only a few keys, and then overwrites
/// them.
pub struct Queue;

/// Returns the key of a slot.
fn slot(queue: usize, number: u64) -> SmolStr {
    format_smolstr!("k{queue}-{number}")
}

/// Returns the queue and the number of a slot.
fn place(key: &str) -> Option<(&str, u64)> {
    let (queue, number) = key.rsplit_once('-')?;
    Some((queue, number.parse().ok()?))
}

/// Returns true for the value of a slot whose item was taken. Items are below [`UNIQUE`], and marks
/// above.
fn is_taken(value: i64) -> bool {
    value > UNIQUE
}

impl Workload for Queue {
    fn name(&self) -> &'static str {
        "queue"
    }

    fn about(&self) -> &'static str {
        "clients put items into queues and take them out by compare-and-set; each item must be taken once, in order"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read", "cas"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            keys: Keys::new(settings),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            false_conditions: FalseConditions::default(),
            queues: (0..settings.keys).map(|_| Known::default()).collect(),
        })
    }

    /// Reads the first slot of each queue, which was last used long ago.
    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        read_everywhere((0..settings.keys).map(|queue| slot(queue, 0)), settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(AsObject {
            name: "queue",
            kind: ModelKind::Queue,
            as_object,
        })]
    }
}

/// Translates the history of the slots into that of queues. A slot that is absent although the one before it
/// was taken means that the queue is empty.
fn as_object(history: &History) -> Result<History, String> {
    let answer = |operation: &Operation| history.answer(operation);
    // For each slot, the first event that shows that its item was taken.
    let mut taken: HashMap<(&str, u64), usize> = HashMap::new();
    for operation in history.operations() {
        let value = answer(operation).and_then(|value| match value.pair() {
            Some([_, new]) => new.as_i64(),
            None => value.as_i64(),
        });
        let place = history.key(operation).and_then(|key| place(key));
        if let (Some(place), Some(end)) = (place, operation.complete())
            && value.is_some_and(is_taken)
        {
            let first = taken.entry(place).or_insert(end);
            *first = end.min(*first);
        }
    }
    translate(history, |operation| {
        let (queue, number) = place(history.key(operation)?)?;
        let operation_of_queue = |f, argument: Value, answer: Value| {
            Some(Translated {
                f,
                key: Some(queue.into()),
                argument,
                answer,
            })
        };
        if let Some([old, new]) = history.argument(operation).pair() {
            return match old.as_i64() {
                None => operation_of_queue("enqueue", new.to_value(), new.to_value()),
                Some(item) => operation_of_queue("dequeue", Value::Null, json!(item)),
            };
        }
        let is_next = number == 0
            || taken
                .get(&(queue, number - 1))
                .is_some_and(|end| *end < operation.invoke());
        let is_empty = answer(operation).is_some_and(|value| value.is_null());
        (is_next && is_empty).then(|| operation_of_queue("dequeue", Value::Null, Value::Null))?
    })
}

/// What clients know about a queue.
#[derive(Default)]
struct Known {
    /// Number of slots that have held an item.
    filled: u64,
    /// Number of slots whose item was taken.
    taken: u64,
    /// Items that were not taken yet, by slot.
    items: BTreeMap<u64, i64>,
}

impl Known {
    /// Learns that a slot has held an item. `value` is what it holds now, if that is known.
    fn learn(&mut self, slot: u64, value: Option<i64>) {
        self.filled = self.filled.max(slot + 1);
        match value {
            Some(value) if is_taken(value) => self.take(slot),
            Some(value) if slot >= self.taken => {
                self.items.insert(slot, value);
            }
            _ => {}
        }
    }

    fn take(&mut self, slot: u64) {
        self.taken = self.taken.max(slot + 1);
        self.items = self.items.split_off(&self.taken);
    }
}

struct Clients {
    keys: Keys,
    rng: StdRng,
    fresh: i64,
    false_conditions: FalseConditions,
    queues: Vec<Known>,
}

impl Clients {
    /// Returns a value that was not written before.
    fn fresh(&mut self, is_taken: bool) -> i64 {
        self.fresh += 1;
        self.fresh + UNIQUE * i64::from(is_taken)
    }
}

impl Generator for Clients {
    fn next(&mut self, _context: &Context) -> Next {
        if let Some((key, old)) = self.false_conditions.due() {
            let new = self.fresh(old.is_some());
            let op = Op::Cas { key, old, new };
            return Next::invoke(op);
        }

        let queue = self.keys.draw(&mut self.rng);
        let puts = self.rng.random_bool(0.5);
        let known = &self.queues[queue];
        let (last, first) = (known.filled, known.taken);
        let item = known.items.get(&first).copied();
        let op = match (puts, item) {
            (true, _) => Op::Cas {
                key: slot(queue, last),
                old: None,
                new: self.fresh(false),
            },
            (false, Some(item)) => Op::Cas {
                key: slot(queue, first),
                old: Some(item),
                new: self.fresh(true),
            },
            (false, None) => Op::Read {
                key: slot(queue, first),
            },
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        self.false_conditions.update(event);

        let place = event.key.as_ref().and_then(|key| place(key));
        let Some((queue, slot)) = place else { return };
        let queue = queue
            .strip_prefix('k')
            .and_then(|queue| queue.parse::<usize>().ok());
        let Some(known) = queue.and_then(|queue| self.queues.get_mut(queue)) else {
            return;
        };
        let is_mismatch = event.error.as_deref() == Some(MISMATCH);
        match (event.kind, event.f.as_str(), &event.current) {
            (Kind::Ok, "cas", _) => known.learn(slot, event.value[1].as_i64()),
            (Kind::Ok, _, _) if !event.value.is_null() => known.learn(slot, event.value.as_i64()),
            (Kind::Fail, _, Some(now)) if !now.is_null() => known.learn(slot, now.as_i64()),
            // A slot that is no longer absent holds an item. One that no longer holds its item was
            // taken.
            (Kind::Fail, "cas", None) if is_mismatch => match event.value[0].is_null() {
                true => known.learn(slot, None),
                false => known.take(slot),
            },
            _ => {}
        }
    }
}
