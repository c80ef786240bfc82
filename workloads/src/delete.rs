//! Workload `delete`: clients write each key once, delete it later, and go on reading it.

use std::collections::VecDeque;

use checker::linearizable::Linearizable;
use checker::{Checker, Event, History, Kind, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::SmolStr;

use crate::draw;
use crate::generator::{Context, Generator, Next, Request, key, read_everywhere};
use crate::op::Op;
use crate::translate::undecided;
use crate::{Load, Terms, Workload};

/// Workload in which a deleted key must stay deleted.
///
/// A database that loses the record of a delete, for example in a snapshot, shows the old value again. No
/// key is written twice, so no later write hides that.
pub struct Delete;

/// Share of the reads that ask for a key of any age. The others ask for one of the newest.
const OLD: f64 = 0.3;

impl Workload for Delete {
    fn name(&self) -> &'static str {
        "delete"
    }

    fn about(&self) -> &'static str {
        "clients write each key once and delete it later; no deleted key may come back"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read", "write", "delete"]
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            kept: settings.keys,
            reads: draw::reads(settings, 0.6),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            used: 0,
            written: VecDeque::new(),
        })
    }

    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        read_everywhere((0..settings.keys).map(key), settings)
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        vec![Box::new(WithDeletes(self.name(), Linearizable::default()))]
    }
}

/// A check of registers under a name of its own. It takes a delete for a write of nothing, which is what a read of an absent
/// key returns.
pub struct WithDeletes(pub &'static str, pub Linearizable);

impl Checker for WithDeletes {
    fn name(&self) -> &'static str {
        self.0
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        let mut operations = history.operations().iter();
        let events = history.events().map(|mut event| {
            if event.f == "delete" {
                event.f = "write".into();
            }
            event
        });

        let has_deletes = operations.any(|operation| history.verb(operation) == "delete");
        let mut verdict = match has_deletes.then(|| History::new(events)).transpose() {
            Ok(copy) => (self.1).check_with_budget(copy.as_ref().unwrap_or(history), factor),
            Err(error) => undecided(self.0, &error.to_string()),
        };
        verdict.checker = self.0.into();
        verdict
    }
}

struct Clients {
    /// Number of keys that exist at a time.
    kept: usize,
    reads: f64,
    rng: StdRng,
    fresh: i64,
    /// Number of keys whose write has begun.
    used: usize,
    /// Keys that may exist and have no delete yet, the oldest first.
    written: VecDeque<SmolStr>,
}

impl Generator for Clients {
    fn next(&mut self, _context: &Context) -> Next {
        let op = if self.rng.random_bool(self.reads) {
            let oldest = match self.rng.random_bool(OLD) {
                true => 0,
                false => self.used.saturating_sub(2 * self.kept),
            };
            let key = key(self.rng.random_range(oldest..self.used.max(1)));
            Op::Read { key }
        } else if self.written.len() > self.kept
            && let Some(key) = self.written.pop_front()
        {
            Op::Delete { key }
        } else {
            (self.used, self.fresh) = (self.used + 1, self.fresh + 1);
            Op::Write {
                key: key(self.used - 1),
                value: self.fresh,
            }
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        if event.f == "write" && matches!(event.kind, Kind::Ok | Kind::Info) {
            self.written.extend(event.key.clone());
        }
    }
}
