//! Workload `scan`: clients insert, overwrite and delete keys, and read ranges of those keys.

mod check;
mod order;
mod parts;
pub(crate) mod rows;
mod sightings;

use std::ops::Range;

use checker::{Checker, Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde::{Deserialize, Serialize};
use smol_str::{SmolStr, format_smolstr};

use crate::allowances::Allowances;
use crate::draw;
use crate::generator::{Context, Generator, Next, Request, at_every_node};
use crate::op::{KeyRange, Op};
use crate::{Load, Terms, Workload};

/// Name of the workload, and of the verb that it needs.
pub const NAME: &str = "scan";

/// Workload in which a scan must find exactly the keys that its range has.
pub struct Scans;

/// What a scan outside a transaction sees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScanView {
    /// All keys as they were at one moment.
    #[default]
    Snapshot,
    /// Each key as a read of that key during the scan could find it.
    PerKey,
}

/// Clients insert the keys of one block in a scattered order, so that new keys also fall between existing keys.
const BLOCK: usize = 16;
/// Distance between two inserts. It shares no divisor with [`BLOCK`], so the inserts reach each key of the block.
const STRIDE: usize = 7;

/// Share of the scans that begin at a key of any age. The others begin among the newest keys.
pub(crate) const OLD: f64 = 0.2;
/// Share of the changes that overwrite a key.
const OVERWRITES: f64 = 0.3;
/// Number of a key that no run reaches.
const END: usize = 99_999_999;

/// Returns a key. All have the same length and differ only in digits, so every collation sorts them alike.
pub(crate) fn key(number: usize) -> SmolStr {
    format_smolstr!("r{number:08}")
}

pub(crate) fn range(numbers: Range<usize>) -> KeyRange {
    key(numbers.start)..key(numbers.end)
}

impl Workload for Scans {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "clients insert, overwrite and delete keys, and scan ranges; a scan must find exactly the keys of its range, in order"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["read", "write", "delete", "scan"]
    }

    fn generator(&self, load: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            kept: load.keys,
            reads: draw::reads(load, 0.5),
            rng: StdRng::seed_from_u64(load.seed),
            fresh: load.values_above,
            inserted: 0,
            idle: Vec::new(),
            scans_show_values: false,
        })
    }

    fn final_reads(&self, load: &Load) -> Vec<Request> {
        at_every_node([Op::Scan(range(0..END))], load)
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        self.checkers_allowing(terms, &Allowances::default())
    }

    fn checkers_allowing(&self, terms: &Terms, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        vec![Box::new(check::ScanCheck {
            terms: *terms,
            allowances: allowances.clone(),
        })]
    }
}

struct Clients {
    /// Number of keys that exist at a time.
    kept: usize,
    reads: f64,
    rng: StdRng,
    fresh: i64,
    /// Number of keys whose insert has begun.
    inserted: usize,
    /// Keys that may exist, and have no open write.
    idle: Vec<SmolStr>,
    /// A listing of names shows which write it has seen only if no key is overwritten.
    scans_show_values: bool,
}

impl Clients {
    fn scan(&mut self) -> Op {
        let end = (self.inserted + 1).next_multiple_of(BLOCK);
        let width = BLOCK + self.kept;

        let lowest = if self.rng.random_bool(OLD) {
            0
        } else {
            end.saturating_sub(width)
        };
        let first = self.rng.random_range(lowest..end);
        Op::Scan(range(first..first + self.rng.random_range(1..=width)))
    }

    fn change(&mut self) -> Op {
        if self.idle.len() > self.kept {
            let key = self.take_idle();
            return Op::Delete { key };
        }

        let can_overwrite = self.scans_show_values && !self.idle.is_empty();
        let key = if can_overwrite && self.rng.random_bool(OVERWRITES) {
            self.take_idle()
        } else {
            let number = self.inserted / BLOCK * BLOCK + self.inserted * STRIDE % BLOCK;
            self.inserted += 1;
            key(number)
        };
        self.fresh += 1;
        let value = self.fresh;
        Op::Write { key, value }
    }

    fn take_idle(&mut self) -> SmolStr {
        let position = self.rng.random_range(0..self.idle.len());
        self.idle.swap_remove(position)
    }
}

impl Generator for Clients {
    fn next(&mut self, _context: &Context) -> Next {
        let op = if self.rng.random_bool(self.reads) {
            self.scan()
        } else {
            self.change()
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        match (event.f.as_str(), event.kind) {
            ("scan", Kind::Ok) => self.scans_show_values |= event.value[2][0][1].is_i64(),
            (_, Kind::Invoke) => {}
            ("write", _) | ("delete", Kind::Fail) => self.idle.extend(event.key.clone()),
            _ => {}
        }
    }
}
