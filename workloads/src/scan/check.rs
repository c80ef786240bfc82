//! Judges scans with the checks of registers and of transactions.
//!
//! 1. The [rows](super::rows) of each scan must be in order.
//! 2. Each key must be a register, of which each scan over that key is a read. That finds missing keys, old values and
//!    deleted keys that return. The promises for reads apply.
//! 3. If a scan is a snapshot, the history must be strictly serializable with each scan as one transaction.
//!
//! The last two steps are slow, so the check first tries to prove both with one [order](super::order).

use checker::isolation::Model;
use checker::{AnomalyKind, Checker, History, Operation, Valid, Verdict};
use serde_json::{Value, json};

use super::parts::{self, Part};
use super::sightings::{self, Key, NEVER, Sighting, deletes};
use super::{NAME, ScanView, order, rows};
use crate::allowances::{Allowances, When};
use crate::delete::Delete;
use crate::translate::undecided;
use crate::wr::Wr;
use crate::{Terms, Workload};

/// Value that a delete writes in a transaction, where `null` stands only for the first state of a key.
const TOMBSTONE: &str = "deleted";

pub(super) struct ScanCheck {
    pub(super) terms: Terms,
    pub(super) allowances: Allowances,
}

impl ScanCheck {
    /// Where reads of one key may disagree, or see uncommitted writes, a scan has no single state to show.
    fn demands_snapshots(&self) -> bool {
        let model = self.terms.promise;
        self.terms.scans == ScanView::Snapshot
            && self.allowances.reads.is_linearizable()
            && model.is_none_or(|model| model.implies(Model::READ_COMMITTED))
    }

    /// Returns true if each read must show all writes that were acknowledged before it began.
    fn demands_fresh_reads(&self) -> bool {
        [self.allowances.lost_writes, self.allowances.stale_reads] == [When::Never; 2]
    }

    /// Returns true if an [order](super::order) proves the history valid without any allowance.
    fn is_proved(&self, history: &History, keys: &[Key<'_>], factor: u32) -> bool {
        // The general checks know when a history has too little work for a verdict.
        let mut changes = keys.iter().flat_map(|key| &key.changes);
        if changes.all(|change| change.acknowledged == NEVER) {
            return false;
        }

        let sightings = sightings::sightings(history, keys, false);
        let are_snapshots = self.demands_snapshots();
        let Some(unproved) = order::unproved_keys(history, keys, &sightings, are_snapshots) else {
            return false;
        };

        let mut rest = register_parts(history, &sightings);
        rest.retain(|part| part.key.is_some_and(|key| unproved.contains(key)));
        rest.is_empty()
            || parts::judge(&*Delete.checkers()[0], history, &rest, factor).valid == Valid::Yes
    }

    /// Returns the verdict of the general checks. `None` if they find the history valid.
    fn objection(&self, history: &History, keys: &[Key<'_>], factor: u32) -> Option<Verdict> {
        let of_registers = self.as_registers(history, keys, factor);
        if of_registers.valid != Valid::Yes {
            return Some(of_registers);
        }
        if !self.demands_snapshots() {
            return None;
        }

        let of_snapshots = self.as_transactions(history, keys, factor);
        if of_snapshots.valid == Valid::No {
            return Some(torn(of_snapshots));
        }
        // Without concurrent changes no transaction reads anything, which only that check takes for too little.
        of_snapshots.undecided_by().map(|_| of_snapshots)
    }

    fn as_registers(&self, history: &History, keys: &[Key<'_>], factor: u32) -> Verdict {
        // A settled read shows that a write has survived a failover.
        let with_settled = self.allowances.lost_writes != When::Never;
        let all = register_parts(history, &sightings::sightings(history, keys, with_settled));

        let checkers = Delete.checkers_allowing(&self.terms, &self.allowances);
        parts::judge(&*checkers[0], history, &all, factor)
    }

    fn as_transactions(&self, history: &History, keys: &[Key<'_>], factor: u32) -> Verdict {
        let is_fresh = self.demands_fresh_reads();
        let mut all = Vec::new();

        for key in keys {
            let has_tombstone = is_fresh && deletes(&key.changes) == 1;
            for change in &key.changes {
                let value = match change.value {
                    Some(value) => json!(value),
                    None if has_tombstone => json!(TOMBSTONE),
                    None => continue,
                };
                all.push(transaction(change.number, json!([["w", key.name, value]])));
            }
        }

        // A scan that may be stale can be wrong by being partly fresh.
        let sightings = sightings::sightings(history, keys, !is_fresh);
        for of_scan in sightings.chunk_by(|one, next| one.number == next.number) {
            let number = of_scan[0].number;
            let steps = of_scan.iter().filter_map(|sighting| {
                let value = version(sighting, &history.operations()[number], is_fresh)?;
                Some(json!(["r", sighting.key.name, value]))
            });
            all.push(transaction(number, steps.collect()));
        }

        let checkers = Wr.checkers_allowing(&Terms::default(), &self.allowances);
        parts::judge(&*checkers[0], history, &all, factor)
    }
}

/// Returns all writes and deletes, and a read for each sighting.
fn register_parts<'a>(history: &'a History, sightings: &[Sighting<'a>]) -> Vec<Part<'a>> {
    let mut all = Vec::new();
    for (number, operation) in history.operations().iter().enumerate() {
        let f = match history.verb(operation).as_str() {
            "write" => "write",
            "delete" => "delete",
            _ => continue,
        };
        all.push(Part {
            number,
            f,
            key: history.key(operation),
            value: history.argument(operation).to_value(),
        });
    }

    all.extend(sightings.iter().map(|sighting| Part {
        number: sighting.number,
        f: "read",
        key: Some(sighting.key.name),
        value: sighting.value.into(),
    }));
    all
}

fn transaction(number: usize, steps: Value) -> Part<'static> {
    Part {
        number,
        f: "txn",
        key: None,
        value: steps,
    }
}

/// Returns the value that a scan has read in a transaction. `None` if an absent key may be not yet inserted, or deleted again.
fn version(sighting: &Sighting<'_>, scan: &Operation, is_fresh: bool) -> Option<Value> {
    let earlier = sighting.key.changes_until_end_of(scan);
    if sighting.value.is_some() || deletes(earlier) == 0 {
        return Some(json!(sighting.value));
    }

    let has_changed = sighting.key.has_changed_before(scan);
    (is_fresh && has_changed && deletes(&sighting.key.changes) == 1).then(|| json!(TOMBSTONE))
}

/// Words the verdict on the transactions for scans whose keys are all correct by themselves.
fn torn(mut verdict: Verdict) -> Verdict {
    verdict.violations.truncate(1);
    for violation in &mut verdict.violations {
        violation.anomaly = AnomalyKind::TornScan.into();
        violation.explanation += "\nEach scan counts here as a transaction that reads the keys of its range. If the database does not promise that a scan is a snapshot, set scans = \"per-key\" in [promises].";
    }
    verdict.summary =
        "Invalid: each key is correct by itself, but not every scan saw the keys as they were at one moment.".into();
    verdict
}

impl Checker for ScanCheck {
    fn name(&self) -> &'static str {
        NAME
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        if let Some(invalid) = rows::disorder(NAME, history) {
            return invalid;
        }

        let keys = sightings::keys(history);
        if !self.is_proved(history, &keys, factor)
            && let Some(mut verdict) = self.objection(history, &keys, factor)
        {
            verdict.checker = NAME.into();
            return verdict;
        }

        let operations = history.operations().iter();
        let scans = Vec::from_iter(operations.flat_map(|one| rows::scans(history, one)));
        if scans.iter().all(|scan| scan.rows().next().is_none()) {
            return undecided(NAME, "no scan found a key");
        }

        let apart = self.allowances.reservation();
        let view = if self.demands_snapshots() {
            "each saw one moment"
        } else {
            "they need not be snapshots"
        };
        let summary = format!(
            "Valid: {apart}{} scans found the keys of their ranges, once and in order; {view}.",
            scans.len()
        );
        Verdict {
            checker: NAME.into(),
            valid: Valid::Yes,
            summary,
            violations: Vec::new(),
            details: Value::Null,
        }
    }
}
