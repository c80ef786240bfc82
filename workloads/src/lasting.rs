//! Lasting writes: a light load beside a workload, in which each write has a key of its own.
//!
//! Most workloads soon overwrite a write, and so hide its loss. Nothing overwrites these, and the final reads ask every node
//! for each of them.

use std::time::Duration;

use checker::isolation::Model;
use checker::{Checker, Event, History, Kind, Valid, Verdict};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use smol_str::{SmolStr, format_smolstr};

use crate::allowances::Allowances;
use crate::register::Register;
use crate::transactions::Transactions;
use crate::translate::{only, undecided};
use crate::{Context, Generator, Load, Next, Op, Terms, Workload};

pub(crate) const PREFIX: &str = "lasting-";

/// A [`Load::values_above`] that leaves short values for about a minute of lasting writes.
pub const SHORT_VALUES: i64 = 1000;

/// Later values are above those of all workloads, and fit into 32 bits.
const VALUES_ABOVE: i64 = 1_500_000_000;

/// Fewest operations of the workload, and shortest time, between two operations of this load.
const GAP: u32 = 7;
const PAUSE: Duration = Duration::from_millis(40);

/// Share of the operations that read an earlier write. A later snapshot may repair a copy before the final reads.
const READS: f64 = 0.4;

/// Returns true for the key of a lasting write.
pub fn is_key(key: &str) -> bool {
    key.starts_with(PREFIX)
}

/// Says why a workload cannot carry lasting writes. `None` if it can.
pub fn obstacle(workload: &dyn Workload, load: &Load) -> Option<&'static str> {
    if !crate::uses_keys(workload) {
        Some("the workload uses no keys")
    } else if workload.name() == Transactions.name() {
        Some("the workload transactions must know every revision of the store")
    } else if !Register.verbs().iter().all(|verb| load.speaks(verb)) {
        Some("the client lacks the verb read or write")
    } else {
        None
    }
}

/// Adds lasting writes to the operations of a workload. They first use the values up to [`Load::values_above`].
pub fn beside(workload: Box<dyn Generator>, load: &Load) -> Box<dyn Generator> {
    with_gap(workload, load, GAP)
}

/// Does the same with up to half of all operations. If any write of a key may win a conflict, only these writes test durability.
pub fn densely_beside(workload: Box<dyn Generator>, load: &Load) -> Box<dyn Generator> {
    with_gap(workload, load, 1)
}

fn with_gap(workload: Box<dyn Generator>, load: &Load, least_gap: u32) -> Box<dyn Generator> {
    Box::new(Writes {
        workload,
        least_gap,
        rng: StdRng::seed_from_u64(load.seed),
        gap: 0,
        due: Duration::ZERO,
        begun: 0,
        short_values: load.values_above,
        acknowledged: Vec::new(),
    })
}

struct Writes {
    workload: Box<dyn Generator>,
    rng: StdRng,
    /// Operations of the workload since the last one of this load.
    gap: u32,
    least_gap: u32,
    due: Duration,
    begun: i64,
    short_values: i64,
    acknowledged: Vec<SmolStr>,
}

impl Generator for Writes {
    fn next(&mut self, context: &Context) -> Next {
        if self.gap < self.least_gap || context.time < self.due {
            self.gap += 1;
            return self.workload.next(context);
        }
        self.gap = 0;
        self.due = context.time + PAUSE;

        let op = if self.rng.random_bool(READS)
            && let Some(key) = self.acknowledged.choose(&mut self.rng)
        {
            Op::Read { key: key.clone() }
        } else {
            self.begun += 1;
            let above = if self.begun <= self.short_values {
                0
            } else {
                VALUES_ABOVE
            };
            Op::Write {
                key: format_smolstr!("{PREFIX}{}", self.begun),
                value: above + self.begun,
            }
        };
        Next::invoke(op)
    }

    fn update(&mut self, event: &Event) {
        match event.key.as_ref().filter(|key| is_key(key)) {
            None => self.workload.update(event),
            Some(key) if event.kind == Kind::Ok && event.f == "write" => {
                self.acknowledged.push(key.clone())
            }
            Some(_) => {}
        }
    }
}

/// Returns the checkers of a workload for a history that also has lasting writes. `own` are those for its other
/// operations.
pub fn beside_checkers(
    own: Vec<Box<dyn Checker>>,
    workload: &dyn Workload,
    terms: &Terms,
    allowances: &Allowances,
) -> Vec<Box<dyn Checker>> {
    if workload.name() == Register.name() {
        return own;
    }

    // Where reads may be stale, only the final reads can judge these writes.
    let reads_are_fresh = !terms.may_be_old
        && terms
            .promise
            .is_none_or(|model| model == Model::STRICT_SERIALIZABLE);
    // A mix judges its own registers in any case.
    let are_judged = reads_are_fresh || workload.name() == crate::mix::NAME;
    let mut of_writes = Register
        .checkers_allowing(terms, allowances)
        .pop()
        .filter(|_| are_judged);

    own.into_iter()
        .map(|of_workload| {
            Box::new(Apart {
                of_workload,
                of_writes: of_writes.take(),
            }) as _
        })
        .collect()
}

/// Judges the workload and the lasting writes apart. These can fail a run, but prove nothing about its workload.
struct Apart {
    of_workload: Box<dyn Checker>,
    of_writes: Option<Box<dyn Checker>>,
}

impl Checker for Apart {
    fn name(&self) -> &'static str {
        self.of_workload.name()
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        let is_lasting = |number: usize| {
            history
                .key(&history.operations()[number])
                .is_some_and(|key| is_key(key))
        };
        let judge = |checker: &dyn Checker, part: Result<History, String>| match part {
            Ok(part) => checker.check_with_budget(&part, factor),
            Err(reason) => undecided(checker.name(), &reason),
        };

        let verdict = judge(
            &*self.of_workload,
            only(history, |number| !is_lasting(number)),
        );
        let of_writes = self
            .of_writes
            .as_deref()
            .filter(|_| verdict.valid != Valid::No);

        of_writes
            .map(|checker| judge(checker, only(history, is_lasting)))
            .filter(|of_writes| of_writes.valid == Valid::No)
            .unwrap_or(verdict)
    }
}
