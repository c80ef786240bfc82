//! Workload `counter`: clients add one to counters, by compare-and-set.

use std::collections::BTreeMap;

use checker::models::ModelKind;
use checker::{Checker, Event, History, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::conditions::FalseConditions;
use crate::draw::{self, Keys};
use crate::generator::{Context, Generator, Next, Request, key, read_everywhere};
use crate::op::Op;
use crate::translate::{AsObject, Translated, translate};
use crate::{Load, Terms, Workload};

/// Workload in which no addition may be lost or counted twice.
///
/// The register workload overwrites each value soon. Here each change depends on all changes before
/// it, so a lost one shows until the end.
pub struct Counter;

/// A value holds the sum, and below it a number that makes the value unique. So a database that
/// confuses two writes is found out.
pub(crate) const UNIQUE: i64 = 1_000_000_000;

impl Workload for Counter {
    fn name(&self) -> &'static str {
        "counter"
    }

    fn about(&self) -> &'static str {
        "clients add one to counters by compare-and-set; no addition may be lost or counted twice"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read", "cas"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Additions {
            keys: Keys::new(settings),
            reads: draw::reads(settings, 0.2),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            false_conditions: FalseConditions::default(),
            known: BTreeMap::new(),
        })
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        read_everywhere((0..settings.keys).map(key), settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(AsObject {
            name: "counter",
            kind: ModelKind::Counter,
            as_object,
        })]
    }
}

/// Translates a compare-and-set into the addition of one, and a read into that of the sum.
fn as_object(history: &History) -> Result<History, String> {
    translate(history, |operation| {
        let (f, argument) = match history.verb(operation).as_str() {
            "cas" => ("add", json!(1)),
            _ => ("read", Value::Null),
        };
        let answer = history.answer(operation).and_then(|value| value.as_i64());
        Some(Translated {
            f,
            key: Some(history.key(operation)?.clone()),
            answer: match f {
                "add" => json!(1),
                _ => json!(answer.unwrap_or(0) / UNIQUE),
            },
            argument,
        })
    })
}

struct Additions {
    keys: Keys,
    reads: f64,
    rng: StdRng,
    fresh: i64,
    false_conditions: FalseConditions,
    /// Value of each counter as clients last saw it. A missing entry has to be read first.
    known: BTreeMap<SmolStr, Option<i64>>,
}

impl Additions {
    fn add_one(&mut self, key: SmolStr, old: Option<i64>) -> Op {
        self.fresh += 1;
        let sum = old.map_or(0, |old| old / UNIQUE) + 1;
        Op::Cas {
            key,
            old,
            new: sum * UNIQUE + self.fresh,
        }
    }
}

impl Generator for Additions {
    fn next(&mut self, _context: &Context) -> Next {
        if let Some((key, old)) = self.false_conditions.due() {
            let op = self.add_one(key, old);
            return Next::invoke(op);
        }

        let key = key(self.keys.draw(&mut self.rng));
        let only_reads = self.rng.random_bool(self.reads);
        let op = match self.known.get(&key) {
            Some(old) if !only_reads => self.add_one(key, *old),
            _ => Op::Read { key },
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        self.false_conditions.update(event);

        if let Some(key) = &event.key {
            match now(event) {
                Now::Is(value) => {
                    self.known.insert(key.clone(), value);
                }
                Now::Unclear => {
                    self.known.remove(key);
                }
                Now::AsBefore => {}
            }
        }
    }
}

/// What an event shows about the value of its key.
pub(crate) enum Now {
    /// The key has this value. `None` if it is absent.
    Is(Option<i64>),
    /// The value may have changed.
    Unclear,
    /// The event shows nothing new.
    AsBefore,
}

/// Returns what the end of a read or compare-and-set shows about its key.
pub(crate) fn now(event: &Event) -> Now {
    match (event.kind, event.f.as_str(), &event.current) {
        (Kind::Ok, "cas", _) => Now::Is(event.value[1].as_i64()),
        (Kind::Ok, _, _) => Now::Is(event.value.as_i64()),
        (Kind::Fail, "cas", Some(current)) => Now::Is(current.as_i64()),
        // Some databases do not report what they found.
        (Kind::Fail | Kind::Info, "cas", None) => Now::Unclear,
        _ => Now::AsBefore,
    }
}
