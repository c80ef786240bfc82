//! Workload `phantom`: transactions that scan ranges of registers, and insert keys into those ranges.
//!
//! A scan counts as a read of every key in its range, also of the absent keys. So a phantom is an ordinary cycle of
//! dependencies, and the check of [`crate::wr`] finds it.

use checker::isolation::Model;
use checker::{Checker, History, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::append::STEPS;
use crate::draw::{self, Keys};
use crate::generator::{Context, Generator, Next, Request, at_every_node};
use crate::op::{ReadWriteTxn, Step};
use crate::scan::{self, rows};
use crate::wr::Wr;
use crate::{Load, Terms, Workload};

/// Workload in which a transaction must notice the inserts into a range that it has scanned.
pub struct Phantom;

/// Models that protect only the keys which exist: see Adya, "Weak consistency", 1999, sections 3.2.4 and 4.2.
const WITH_PHANTOMS: [&str; 2] = ["repeatable-read", "cursor-stability"];

impl Workload for Phantom {
    fn name(&self) -> &'static str {
        "phantom"
    }

    fn about(&self) -> &'static str {
        "transactions of up to four steps that scan ranges and insert keys into them, checked as strictly serializable"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["txn", "scan"]
    }

    fn generator(&self, load: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            window: load.keys,
            keys: Keys::new(load),
            reads: draw::reads(load, 0.5),
            length: load.shape.length.unwrap_or(STEPS),
            writes_per_key: load.shape.writes_per_key.unwrap_or(1) as usize,
            rng: StdRng::seed_from_u64(load.seed),
            writes: 0,
            values_above: load.values_above,
        })
    }

    fn final_reads(&self, load: &Load) -> Vec<Request> {
        // No key is deleted, so all keys may be too many for one reply.
        let oldest = Step::Scan(scan::range(0..2 * load.keys));
        at_every_node([ReadWriteTxn(vec![oldest])], load)
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        let promise = match terms.promise {
            Some(model) if WITH_PHANTOMS.contains(&model.name()) => Some(Model::READ_COMMITTED),
            other => other,
        };
        let checkers = Wr.checkers_under(&Terms { promise, ..*terms }).into_iter();
        checkers.map(|one| Box::new(InOrder(one)) as _).collect()
    }
}

/// Checks the rows of the scans before the transactions.
struct InOrder(Box<dyn Checker>);

impl Checker for InOrder {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        if let Some(invalid) = rows::disorder(self.name(), history) {
            return invalid;
        }

        let mut verdict = self.0.check_with_budget(history, factor);
        for violation in &mut verdict.violations {
            violation.explanation += " Each scan counts here as a read of every key in its range.";
        }
        verdict
    }
}

/// Generator of transactions on a window of keys. The window moves on with the writes, so most writes insert a key.
struct Clients {
    /// Number of keys in the window.
    window: usize,
    keys: Keys,
    reads: f64,
    /// Most steps of a transaction.
    length: u32,
    writes_per_key: usize,
    rng: StdRng,
    writes: usize,
    values_above: i64,
}

impl Clients {
    fn step(&mut self) -> Step {
        let oldest = self.writes / self.writes_per_key;
        let number = oldest + self.keys.draw(&mut self.rng);

        if !self.rng.random_bool(self.reads) {
            self.writes += 1;
            return Step::Write(scan::key(number), self.values_above + self.writes as i64);
        }

        let length = self.rng.random_range(1..=self.window.div_ceil(2) + 1);
        let first = if self.rng.random_bool(scan::OLD) {
            self.rng.random_range(0..=number)
        } else {
            number.saturating_sub(length / 2)
        };
        Step::Scan(scan::range(first..first + length))
    }
}

impl Generator for Clients {
    fn next(&mut self, _context: &Context) -> Next {
        let count = self.rng.random_range(1..=self.length);
        let op = ReadWriteTxn((0..count).map(|_| self.step()).collect());
        Next::invoke(op)
    }
}
