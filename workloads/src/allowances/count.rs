//! Counts the anomalies that the allowances excuse.
//!
//! The counts are lower bounds. A register that is overwritten soon hides most of its losses.

use std::collections::{HashMap, HashSet};

use checker::Outcome;
use smol_str::SmolStr;

use super::excuses::{Excuse, Excuses};
use super::{Allowed, When};
use crate::ledger::Effect;

/// Acknowledged writes of a key.
#[derive(Default)]
struct Writes {
    /// Event of the acknowledgement, number of the operation, and value. Sorted.
    all: Vec<(usize, usize, Option<i64>)>,
    is_list: bool,
}

impl Excuses<'_> {
    /// Counts the lost writes and the stale reads that the allowances excuse. `known_losses` is the number of allowed
    /// losses that another record shows, such as a journal.
    pub fn count(&self, known_losses: usize) -> Vec<Allowed> {
        let operations = self.history.operations();
        let writes = self.writes();
        let (mut lost, mut unaware, mut stale) = (HashSet::new(), 0, 0);
        for (number, operation) in operations.iter().enumerate() {
            if operation.outcome == Outcome::Info {
                continue;
            }
            let (mut may_be_lost, mut kept) = (false, false);
            for (key, values) in self.access(number).saw {
                let Some(writes) = writes.get(&key) else {
                    continue;
                };
                for write in self.missed(writes, (&key, &values), operation.invoke()) {
                    let is_settled = self.unsettled[write].is_none();
                    (kept, may_be_lost) = (kept || is_settled, may_be_lost || !is_settled);
                    // Within the failover, a copy that is behind looks the same as a loss.
                    if !is_settled && self.unsettled[write] != self.unsettled[number] {
                        lost.insert(write);
                    }
                }
            }
            let may_be_stale = match self.each[number] {
                Excuse::StaleSince(_) => true,
                Excuse::Void => self.allowances.stale_reads != When::Never,
                Excuse::None | Excuse::MayBeLost | Excuse::Regular => false,
            };
            stale += usize::from(kept && may_be_stale);
            unaware += usize::from(may_be_lost && !kept);
        }
        let (losses, staleness) = (self.allowances.lost_writes, self.allowances.stale_reads);
        let counts = [
            (
                "lost writes",
                lost.len().max(known_losses),
                "lost_writes",
                losses,
            ),
            (
                "reads that missed a write of a failover",
                unaware,
                "lost_writes",
                losses,
            ),
            ("stale reads", stale, "stale_reads", staleness),
        ];
        let inversions = (!self.allowances.reads.is_linearizable()).then(|| Allowed {
            what: "reads of an older value than an earlier read".into(),
            count: self.regular.inversions,
            promise: "reads = \"read-after-write\"".into(),
        });
        (counts.into_iter())
            .filter(|(.., when)| *when != When::Never)
            .map(|(what, count, field, when)| Allowed::new(what, count, field, when))
            .chain(inversions)
            .collect()
    }

    fn writes(&self) -> HashMap<SmolStr, Writes> {
        let mut writes: HashMap<SmolStr, Writes> = HashMap::new();
        for number in 0..self.each.len() {
            let Some(end) = self.acknowledged(number) else {
                continue;
            };
            for (key, effect) in self.access(number).wrote {
                let writes = writes.entry(key).or_default();
                writes.is_list = matches!(effect, Effect::Append(_));
                writes.all.push((end, number, effect.value()));
            }
        }
        writes.values_mut().for_each(|one| one.all.sort_unstable());
        writes
    }

    /// Returns the writes that a read certainly lacks, although they had ended before it began.
    fn missed(
        &self,
        writes: &Writes,
        (key, values): (&SmolStr, &[i64]),
        began: usize,
    ) -> Vec<usize> {
        let before = &writes.all[..writes.all.partition_point(|(end, ..)| *end < began)];
        if writes.is_list {
            let has: HashSet<Option<i64>> = values.iter().copied().map(Some).collect();
            let lacked = before.iter().filter(|(.., value)| !has.contains(value));
            return lacked.map(|(_, write, _)| *write).collect();
        }
        let written = match values.first() {
            Some(value) => (self.writer(key, *value)).and_then(|write| self.acknowledged(write)),
            None => (!self.erasable.contains(key)).then_some(0),
        };
        let Some(written) = written else {
            return Vec::new();
        };
        let later = before.iter().rev().take_while(|(end, ..)| *end > written);
        (later.map(|(_, write, _)| *write))
            .filter(|write| self.history.operations()[*write].invoke() >= written)
            .collect()
    }
}
