//! Workload `set`: transactions that add elements to sets, and read the sets.

use checker::Checker;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::{SmolStr, format_smolstr};

use crate::allowances::{self, Allowances, When};
use crate::draw::{self, Keys};
use crate::elements::Elements;
use crate::generator::{Context, Generator, Next, Request, at_every_node};
use crate::op::{ReadWriteTxn, Step};
use crate::{Load, Terms, Workload};

/// Workload in which every element that was added must be in each later read, once.
///
/// Nothing is ever overwritten, so a database that loses a write shows it until the end. Sets that
/// are full are still read, because databases also lose what nobody has touched for a while.
pub struct Set;

/// Verbs that do for a client without transactions. Each transaction of this workload has one step.
const SET_VERBS: [&str; 2] = ["add", "list"];

/// Number of elements after which clients begin a new set. Each read returns the whole set.
const LARGEST: u32 = 100;

/// Share of the reads that ask for an earlier set.
const EARLIER: f64 = 0.3;

fn key(number: usize, generation: u32) -> SmolStr {
    format_smolstr!("k{number}-{generation}")
}

impl Workload for Set {
    fn name(&self) -> &'static str {
        "set"
    }

    fn about(&self) -> &'static str {
        "clients add elements to sets; none may be lost, come late, come back or be there twice"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["txn"]
    }

    fn alternative_verbs(&self) -> Option<&'static [&'static str]> {
        Some(&SET_VERBS)
    }

    fn generator(&self, settings: &Load) -> Box<dyn Generator> {
        Box::new(Additions {
            keys: Keys::new(settings),
            reads: draw::reads(settings, 0.4),
            rng: StdRng::seed_from_u64(settings.seed),
            fresh: settings.values_above,
            sets: vec![(0, 0); settings.keys],
        })
    }

    /// Reads the first generation of each set, which was last used long ago.
    fn final_reads(&self, settings: &Load) -> Vec<Request> {
        let keys = (0..settings.keys).map(|number| key(number, 0));
        at_every_node(
            keys.map(|key| ReadWriteTxn(vec![Step::Read(key)])),
            settings,
        )
    }

    fn checkers_under(&self, terms: &Terms) -> Vec<Box<dyn Checker>> {
        self.checkers_allowing(terms, &Allowances::default())
    }

    fn checkers_allowing(&self, terms: &Terms, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        // The check needs all reads to tell a lost element from a late one, so it applies this promise itself.
        let elements = Elements {
            may_be_old: terms.may_be_old,
            reads: allowances.reads,
        };
        allowances::lenient(vec![Box::new(elements)], self, allowances)
    }

    fn summary_allowing(&self, allowances: &Allowances) -> Option<&'static str> {
        Some(if allowances.stale_reads == When::Always {
            "no read had an element twice, or an element that nobody had added. Reads may be stale, so only the check kept looks for lost elements."
        } else {
            "apart from what the promises allow, no read lacked an acknowledged element, had an element twice, or had an element that nobody had added."
        })
    }
}

struct Additions {
    keys: Keys,
    reads: f64,
    rng: StdRng,
    fresh: i64,
    /// For each key its generation, and the number of additions to it.
    sets: Vec<(u32, u32)>,
}

impl Generator for Additions {
    fn next(&mut self, _context: &Context) -> Next {
        let number = self.keys.draw(&mut self.rng);
        let (generation, added) = &mut self.sets[number];
        let step = if self.rng.random_bool(self.reads) {
            let generation = match self.rng.random_bool(EARLIER) {
                true => self.rng.random_range(0..=*generation),
                false => *generation,
            };
            Step::Read(key(number, generation))
        } else {
            if *added == LARGEST {
                (*generation, *added) = (*generation + 1, 0);
            }
            *added += 1;
            self.fresh += 1;
            Step::Append(key(number, *generation), self.fresh)
        };
        Next::invoke(ReadWriteTxn(vec![step]))
    }
}
