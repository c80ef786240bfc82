//! Judges scans with the checks of registers and of transactions.
//!
//! 1. The [rows](super::rows) of each scan must be in order.
//! 2. Each key must be a register, of which each scan over that key is a read. That finds missing keys, old values and
//!    deleted keys that return. The promises for reads apply.
//! 3. If a scan is a snapshot, the history must be strictly serializable with each scan as one transaction.

use checker::isolation::Model;
use checker::{AnomalyKind, Checker, History, Operation, Valid, Verdict};
use serde_json::{Value, json};

use super::parts::{self, Part};
use super::sightings::{self, Change, Key, Sighting};
use super::{NAME, ScanView, rows};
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

    fn as_registers(&self, history: &History, keys: &[Key<'_>], factor: u32) -> Verdict {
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

        // A settled read shows that a write has survived a failover.
        let with_settled = self.allowances.lost_writes != When::Never;
        for Sighting { number, key, value } in sightings::sightings(history, keys, with_settled) {
            all.push(Part {
                number,
                f: "read",
                key: Some(key.name),
                value: json!(value),
            });
        }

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

fn deletes(changes: &[Change]) -> usize {
    let deletes = changes.iter().filter(|change| change.value.is_none());
    deletes.count()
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

    let has_changed = earlier
        .iter()
        .any(|change| change.acknowledged < scan.invoke());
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
        let mut verdict = self.as_registers(history, &keys, factor);
        if verdict.valid == Valid::Yes && self.demands_snapshots() {
            // Without concurrent changes no transaction reads anything, which only that check takes for too little.
            let of_snapshots = self.as_transactions(history, &keys, factor);
            if of_snapshots.valid == Valid::No {
                verdict = torn(of_snapshots);
            } else if of_snapshots.undecided_by().is_some() {
                verdict = of_snapshots;
            }
        }
        verdict.checker = NAME.into();
        if verdict.valid != Valid::Yes {
            return verdict;
        }

        let operations = history.operations().iter();
        let scans = Vec::from_iter(operations.flat_map(|one| rows::scans(history, one)));
        if scans.iter().all(|scan| scan.rows().next().is_none()) {
            return undecided(NAME, "no scan found a key");
        }

        let apart = if self.demands_fresh_reads() && self.allowances.reads.is_linearizable() {
            ""
        } else {
            "apart from what the promises allow, "
        };
        let view = if self.demands_snapshots() {
            "each saw one moment"
        } else {
            "they need not be snapshots"
        };
        verdict.summary = format!(
            "Valid: {apart}{} scans found the keys of their ranges, once and in order; {view}.",
            scans.len()
        );
        verdict
    }
}
