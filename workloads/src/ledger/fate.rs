//! Decides what one final read shows about each write of its key.
//!
//! A list must have every acknowledged element. A register has one value, so most writes are rightly overwritten. Its
//! value leads back through compare-and-sets to an origin: a plain write, a delete, or the empty key. Nothing can have
//! taken effect between two members of this line. So every other write is missing if it cannot have come before the origin.
//! No value is written twice, which makes the line unique.

use std::collections::{HashMap, HashSet};

use serde_json::Value;

use super::access::Effect;
use crate::allowances::Conflicts;

/// Stands for the end of a write that may take effect at any time.
pub(super) const NEVER: u32 = u32::MAX;

/// State of a write, as one final read shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// The key lacks it, and nothing explains that.
    Missing,
    /// The key has an earlier write in its place, and the database may choose any winner.
    LostConflict,
    /// Another write may have come after it, or its lease may have ended.
    Replaced,
    /// The key has it.
    Found,
}

/// Write that was acknowledged, or whose outcome is unknown.
#[derive(Clone, Copy, Debug)]
pub(super) struct Write {
    pub(super) effect: Effect,
    /// Event of the invocation.
    pub(super) began: u32,
    /// Event by which it had taken effect: its acknowledgement, or else the end of a read that saw it.
    pub(super) ended: u32,
    pub(super) is_acknowledged: bool,
    pub(super) seen: Seen,
}

/// Results of all final reads for one write.
///
/// The last read at each node counts. A replica may be late, so one node that has the write is enough. But a deposed
/// leader may answer once more before it drops its writes, so an earlier read is not.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Seen {
    /// Nodes whose last read lacks the write, and nodes whose last read does not, as bits.
    lacking: u32,
    having: u32,
    pub(super) was_found: bool,
    pub(super) was_missing: bool,
    /// True if the last read shows that the write has lost a conflict.
    pub(super) has_lost_conflict: bool,
    /// Number of times that the write went missing or turned up.
    pub(super) changes: u8,
}

impl Seen {
    pub(super) fn add(&mut self, fate: Fate, node: u32) {
        let was_gone = self.is_gone();
        (self.lacking, self.having) = match fate {
            Fate::Missing => (self.lacking | node, self.having & !node),
            Fate::LostConflict | Fate::Replaced | Fate::Found => {
                (self.lacking & !node, self.having | node)
            }
        };
        self.was_found |= fate == Fate::Found;
        self.has_lost_conflict = fate == Fate::LostConflict;
        // Copies that differ are news, too, although the write is not gone.
        let is_news = was_gone != self.is_gone() || fate == Fate::Missing && !self.was_missing;
        self.changes = self.changes.saturating_add(is_news.into());
        self.was_missing |= fate == Fate::Missing;
    }

    /// Returns true if some node lacks the write.
    pub(super) fn is_in_doubt(self) -> bool {
        self.lacking != 0
    }

    /// Returns true if all nodes that answered lack the write.
    pub(super) fn is_gone(self) -> bool {
        self.lacking != 0 && self.having == 0
    }
}

/// Returns the fate of each write, if a final read finds `found`. O(writes + elements).
pub(super) fn shown_by(found: &Value, writes: &[Write], conflicts: Conflicts) -> Vec<Fate> {
    // The elements of a list do not compete, so no conflict explains a missing element.
    if matches!(
        writes.first().map(|write| write.effect),
        Some(Effect::Append(_))
    ) {
        return in_list(found, writes);
    }

    // A write can only lose to another write. A key that is absent although nobody deleted it has no winner.
    let mut fates = in_register(found, writes);
    if conflicts.are_allowed() && fates.contains(&Fate::Found) {
        for fate in fates.iter_mut().filter(|fate| **fate == Fate::Missing) {
            *fate = Fate::LostConflict;
        }
    }
    fates
}

fn in_list(found: &Value, writes: &[Write]) -> Vec<Fate> {
    let elements = found.as_array().into_iter().flatten();
    let elements: HashSet<Option<i64>> = elements.map(Value::as_i64).collect();
    let fate = |write: &Write| match elements.contains(&write.effect.value()) {
        true => Fate::Found,
        false => Fate::Missing,
    };
    writes.iter().map(fate).collect()
}

fn in_register(found: &Value, writes: &[Write]) -> Vec<Fate> {
    let mut fates = vec![Fate::Replaced; writes.len()];
    let same = (0..writes.len()).filter(|at| writes[*at].effect.value() == found.as_i64());
    // Only deletes can be several. The one that ended last explains the most.
    let Some(last) = same.max_by_key(|at| writes[*at].ended) else {
        // A value that nobody wrote is an anomaly of its own, which the check of the workload names.
        let expires = |write: &Write| matches!(write.effect, Effect::Lease(_));
        if found.is_null() && !writes.iter().any(expires) {
            fates.fill(Fate::Missing);
        }
        return fates;
    };
    let values = writes.iter().enumerate();
    let by_value: HashMap<i64, usize> = values
        .filter_map(|(at, write)| Some((write.effect.value()?, at)))
        .collect();
    let expected = |at: usize| match writes[at].effect {
        Effect::Swap { old, .. } => by_value.get(&old).copied(),
        _ => None,
    };
    let mut is_in_line = vec![false; writes.len()];
    let (mut origin, mut origin_by, mut next) = (last, NEVER, Some(last));
    while let Some(at) = next.filter(|at| !is_in_line[*at]) {
        is_in_line[at] = true;
        (origin, origin_by, next) = (at, origin_by.min(writes[at].ended), expected(at));
    }
    let deletes = |write: &Write| write.effect == Effect::Delete;
    let is_first =
        matches!(writes[origin].effect, Effect::Create(_)) && !writes.iter().any(deletes);
    for (at, write) in writes.iter().enumerate() {
        let is_later_step = write.began == writes[origin].began && at > origin;
        let branches =
            expected(at).is_some_and(|old| is_in_line[old] || fates[old] == Fate::Missing);
        if !is_in_line[at] && (is_first || write.began > origin_by || is_later_step || branches) {
            fates[at] = Fate::Missing;
        }
    }
    fates[last] = Fate::Found;
    fates
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::SliceRandom as _;
    use rand::{RngExt as _, SeedableRng as _};
    use serde_json::json;

    use super::*;

    /// Returns up to five writes of a register, in the order of their ends. The one with number n writes n.
    fn random(rng: &mut StdRng, only_sets: bool) -> Vec<Write> {
        let count = rng.random_range(1..=5);
        let mut events: Vec<u32> = (0..2 * count).collect();
        events.shuffle(rng);
        let mut write = |(pair, new): (&[u32], i64)| {
            let is_acknowledged = rng.random_bool(0.8);
            Write {
                effect: match rng.random_range(0..if only_sets { 2 } else { 6 }) {
                    0 | 1 => Effect::Set(new),
                    2 => Effect::Delete,
                    3 => Effect::Create(new),
                    _ => Effect::Swap {
                        old: rng.random_range(0..count).into(),
                        new,
                    },
                },
                began: pair[0].min(pair[1]),
                ended: if is_acknowledged {
                    pair[0].max(pair[1])
                } else {
                    NEVER
                },
                is_acknowledged,
                seen: Seen::default(),
            }
        };
        let mut writes: Vec<Write> = events.chunks(2).zip(0..).map(&mut write).collect();
        writes.sort_by_key(|write| write.ended);
        writes
    }

    /// Returns true if a correct register that holds `value` can do all acknowledged writes, and then hold `last`.
    fn can_end(value: Option<i64>, left: &[Write], last: Option<i64>) -> bool {
        let goes_on = |(at, write): (usize, &Write)| {
            let fits = match write.effect {
                Effect::Create(_) => value.is_none(),
                Effect::Swap { old, .. } => value == Some(old),
                _ => true,
            };
            let rest = [&left[..at], &left[at + 1..]].concat();
            fits && rest.iter().all(|other| other.ended > write.began)
                && can_end(write.effect.value(), &rest, last)
        };
        let is_over = value == last && !left.iter().any(|write| write.is_acknowledged);
        is_over || left.iter().enumerate().any(goes_on)
    }

    #[test]
    fn a_write_is_missing_only_if_no_order_explains_the_value_and_always_then_for_plain_writes() {
        let mut rng = StdRng::seed_from_u64(1);
        for round in 0..20_000 {
            let only_sets = round % 4 == 0;
            let writes = random(&mut rng, only_sets);
            let values = writes.iter().map(|write| write.effect.value());
            for last in values.chain([None]) {
                let mut fates =
                    writes
                        .iter()
                        .zip(shown_by(&json!(last), &writes, Conflicts::Never));
                let misses =
                    fates.any(|(write, fate)| write.is_acknowledged && fate == Fate::Missing);
                let is_right = can_end(None, &writes, last);
                assert!(!(misses && is_right), "false alarm: {last:?}, {writes:?}");
                assert!(
                    misses || is_right || !only_sets,
                    "missed: {last:?}, {writes:?}"
                );
            }
        }
    }

    #[test]
    fn under_any_winner_a_write_is_missing_only_if_no_write_explains_the_value() {
        let mut rng = StdRng::seed_from_u64(2);
        for _ in 0..5_000 {
            let writes = random(&mut rng, false);
            let values = Vec::from_iter(writes.iter().map(|write| write.effect.value()));

            for last in values.iter().copied().chain([None]) {
                let fates = shown_by(&json!(last), &writes, Conflicts::AnyWinner);
                let has_winner = values.contains(&last);
                assert_eq!(
                    fates.contains(&Fate::Missing),
                    !has_winner,
                    "{last:?}, {writes:?}"
                );
            }
        }
    }
}
