//! Fast check for a few transactions that contradict each other by the revisions in their replies.
//!
//! The revision of a store rises by one with every transaction that writes. So the replies put
//! their transactions in one order, and most violations show in two of them. The search handles the
//! others.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Bound;

use crate::anomaly::AnomalyKind;
use crate::history::History;
use crate::linearizable::exact::{Exact, deletions, revision_order};
use crate::models::container::Item;
use crate::models::txn::{Act, Compare, Op, Reply, Txn, UNSEEN};
use crate::models::{Call, Calls};
use crate::words::transaction::pair;

/// Describes the contradiction between two transactions, with the key and the revisions. `None` if
/// only the general sentence for the anomaly applies.
pub(crate) fn point(history: &History, anomaly: AnomalyKind, pair: [usize; 2]) -> Option<String> {
    match anomaly {
        AnomalyKind::TransactionDoneTwice => pair::twice(history, pair),
        AnomalyKind::HalfTransaction => pair::unseen(history, pair).map(|point| {
            format!("{point} Another key it saw as that transaction had set it: half of it.")
        }),
        AnomalyKind::OverwrittenValue => pair::unseen(history, pair),
        AnomalyKind::ConditionNoLongerHeld => pair::condition(history, pair),
        _ => None,
    }
}

/// Returns up to three transactions that contradict each other, or else an order by revisions if the search
/// finds one.
pub(crate) fn judge(model: &Txn, calls: &Calls<Txn>) -> Exact {
    match contradiction(calls) {
        None => revision_order::order(model, calls)
            .map_or(Exact::NotForThis, |order| Exact::Linearizable(Some(order))),
        Some(wrong) => wrong,
    }
}

fn contradiction(calls: &Calls<Txn>) -> Option<Exact> {
    let answered: Vec<Answered<'_>> = (calls.iter().enumerate())
        .filter_map(|(at, call)| Answered::of(at as u32, call))
        .collect();
    let writers = only_writers(calls);
    same_revision(&answered)
        .or_else(|| done_twice(&writers, &answered))
        .or_else(|| unseen_writes(calls, &writers, &answered))
        .or_else(|| deletions::contradiction(&answered))
        .or_else(|| out_of_order(&answered))
        .or_else(|| unwritten(&writers, &answered))
        .or_else(|| other_key(&answered))
}

/// Finds only the contradictions that no keys at the start can explain.
pub(crate) fn from_any_start(calls: &Calls<Txn>) -> Option<Exact> {
    let answered = (0..)
        .zip(calls)
        .filter_map(|(at, call)| Answered::of(at, call));
    let answered: Vec<Answered<'_>> = answered.collect();
    // Any value may have been there before, so none has a known writer.
    same_revision(&answered)
        .or_else(|| unseen_writes(calls, &Writers::new(), &answered))
        .or_else(|| deletions::contradiction(&answered))
        .or_else(|| out_of_order(&answered))
        .or_else(|| other_key(&answered))
}

fn wrong(calls: [&Answered<'_>; 2], name: AnomalyKind) -> Option<Exact> {
    let calls = calls.map(|answered| answered.at).to_vec();
    Some(Exact::Wrong { calls, name })
}

/// Transaction that certainly happened, with its reply.
pub(crate) struct Answered<'a> {
    pub(super) at: u32,
    call: &'a Call<Op, Reply>,
    pub(crate) reply: &'a Reply,
    pub(super) acts: &'a [Act],
    /// True if the transaction certainly raised the revision. A delete is not enough, because the
    /// key may not have existed.
    pub(crate) wrote: bool,
}

impl<'a> Answered<'a> {
    pub(crate) fn of(at: u32, call: &'a Call<Op, Reply>) -> Option<Answered<'a>> {
        let reply = call.reply.as_ref().filter(|_| call.must)?;
        let acts = call.op.acts(reply.succeeded);
        Some(Answered {
            at,
            call,
            reply,
            acts,
            wrote: acts.iter().any(Act::is_write),
        })
    }

    /// Returns the keys that hold a value from this transaction when it ends.
    fn puts(&self) -> Vec<Item> {
        let mut keys = Vec::new();
        for act in self.acts {
            match act {
                Act::Put(key, _) => keys.push(*key),
                Act::Delete(key) | Act::Remove(key) | Act::Revoke(key, _) => {
                    keys.retain(|put| put != key);
                }
                Act::Get(_) | Act::Attach(..) => {}
            }
        }
        keys
    }

    /// Returns true if the transaction certainly changed nothing.
    fn only_read(&self) -> bool {
        self.acts.iter().all(|act| matches!(act, Act::Get(_)))
    }

    /// Returns the revision of the store before the transaction. `None` if a delete leaves it open.
    pub(crate) fn found(&self) -> Option<u64> {
        match (self.wrote, self.only_read()) {
            (true, _) => self.reply.revision.checked_sub(1),
            (_, true) => Some(self.reply.revision),
            _ => None,
        }
    }

    /// Returns the keys that the transaction read before it wrote them. Each comes with the
    /// revision that had written it, or 0 if the key did not exist.
    pub(crate) fn seen(&self) -> Vec<(Item, u64)> {
        let (mut own, mut seen, mut got) = (Vec::new(), Vec::new(), self.reply.got.iter());
        for act in self.acts {
            match act {
                Act::Get(key) => {
                    let by = got.next().copied().flatten().map_or(0, |(_, by)| by);
                    if !own.contains(key) {
                        seen.push((*key, by));
                    }
                }
                _ => own.push(act.key()),
            }
        }
        seen
    }

    /// Returns the keys that the transaction found, each with its value and the revision that wrote it.
    pub(crate) fn got(&self) -> impl Iterator<Item = (Item, (Item, u64))> {
        let keys = self.acts.iter().filter_map(|act| match act {
            Act::Get(key) => Some(*key),
            _ => None,
        });
        let got = keys.zip(&self.reply.got);
        got.filter_map(|(key, got)| Some((key, (*got)?)))
    }

    /// Returns the keys and revisions that the conditions compared, if the conditions held.
    /// Conditions on values are left out.
    pub(crate) fn conditions(&self) -> impl Iterator<Item = (Item, u64)> {
        let held = self.reply.succeeded;
        self.call
            .op
            .compares
            .iter()
            .filter_map(move |compare| match compare {
                Compare::Mod(key, by) if held => Some((*key, *by)),
                _ => None,
            })
    }
}

/// Transactions that may have deleted each key. Each entry has the start and, if there was a reply,
/// the revision in it.
struct Deletes(HashMap<Item, Vec<(u32, Option<u64>)>>);

impl Deletes {
    fn of(calls: &Calls<Txn>) -> Deletes {
        let mut deletes: HashMap<Item, Vec<(u32, Option<u64>)>> = HashMap::new();
        for call in calls {
            let reported = call.reply.as_ref().filter(|_| call.must);
            for act in call.op.then.iter().chain(&call.op.otherwise) {
                if let Act::Delete(key) | Act::Remove(key) | Act::Revoke(key, _) = act {
                    let reported = reported.map(|reply| reply.revision);
                    deletes
                        .entry(*key)
                        .or_default()
                        .push((call.start, reported));
                }
            }
        }
        Deletes(deletes)
    }

    /// Returns true if a delete that started before `end` may have created a revision later than
    /// `after`.
    fn may_explain(&self, key: Item, after: u64, end: u32) -> bool {
        let all = self.0.get(&key).map_or(&[][..], Vec::as_slice);
        let may = |(start, reported): &(u32, Option<u64>)| {
            *start < end && reported.is_none_or(|revision| revision > after)
        };
        all.iter().any(may)
    }
}

fn same_revision(answered: &[Answered<'_>]) -> Option<Exact> {
    let mut by: HashMap<u64, &Answered<'_>> = HashMap::new();
    let writers = answered.iter().filter(|answered| answered.wrote);
    for one in writers {
        if let Some(other) = by.insert(one.reply.revision, one) {
            return wrong([other, one], AnomalyKind::SameRevision);
        }
    }
    None
}

/// The only transaction that can have written each value of a key, or `None` if there are several.
pub(super) type Writers = HashMap<(Item, Item), Option<u32>>;

/// Finds the writers of all values.
pub(super) fn only_writers(calls: &[Call<Op, Reply>]) -> Writers {
    let mut writers = HashMap::new();
    for (at, call) in (0..).zip(calls) {
        for act in call.op.then.iter().chain(&call.op.otherwise) {
            if let Act::Put(key, value) = act {
                let writer = writers.entry((*key, *value)).or_insert(Some(at));
                *writer = writer.filter(|known| *known == at);
            }
        }
    }
    writers
}

/// Finds a reader that saw a value without a writer.
fn unwritten(writers: &Writers, answered: &[Answered<'_>]) -> Option<Exact> {
    let is_unwritten = |(key, (value, _))| value != UNSEEN && !writers.contains_key(&(key, value));
    let reader = answered.iter().find(|one| one.got().any(is_unwritten))?;
    Some(Exact::Wrong {
        calls: vec![reader.at],
        name: AnomalyKind::UnwrittenValue,
    })
}

/// Finds a reader that saw a key under a revision that wrote only other keys. A read without values has no
/// other link to its writer.
fn other_key(answered: &[Answered<'_>]) -> Option<Exact> {
    let writers = answered.iter().filter(|one| one.wrote);
    let made: HashMap<u64, &Answered<'_>> = writers.map(|one| (one.reply.revision, one)).collect();
    let mut puts: HashSet<(Item, u64)> = HashSet::new();
    for (by, writer) in &made {
        let own = writer.acts.iter().filter(|act| matches!(act, Act::Put(..)));
        puts.extend(own.map(|act| (act.key(), *by)));
    }
    answered.iter().find_map(|one| {
        let mut strange = one.seen().into_iter().filter(|seen| !puts.contains(seen));
        let writer = strange
            .find_map(|(_, by)| made.get(&by).filter(|writer| by > 0 && writer.at != one.at))?;
        wrong([writer, one], AnomalyKind::RevisionOfOtherWrite)
    })
}

/// Finds a reader that saw a value under another revision than its only possible writer reported.
fn done_twice(writers: &Writers, answered: &[Answered<'_>]) -> Option<Exact> {
    let mut made: HashMap<(Item, Item), &Answered<'_>> = HashMap::new();
    for one in answered {
        for act in one.acts {
            if let Act::Put(key, value) = act {
                made.insert((*key, *value), one);
            }
        }
    }
    for one in answered {
        for (key, (value, by)) in one.got() {
            let only = writers.get(&(key, value)).copied().flatten();
            let writer = only.and_then(|_| made.get(&(key, value)));
            if let Some(writer) = writer.filter(|writer| writer.reply.revision != by) {
                return wrong([writer, one], AnomalyKind::TransactionDoneTwice);
            }
        }
    }
    None
}

/// Finds a transaction that missed an earlier write to a key. The revisions in the replies prove
/// that the write came first.
fn unseen_writes(
    calls: &Calls<Txn>,
    writers: &Writers,
    answered: &[Answered<'_>],
) -> Option<Exact> {
    let mut puts: HashMap<Item, BTreeMap<u64, &Answered<'_>>> = HashMap::new();
    for one in answered.iter().filter(|answered| answered.wrote) {
        for key in one.puts() {
            puts.entry(key).or_default().insert(one.reply.revision, one);
        }
    }
    let deletes = Deletes::of(calls);
    for one in answered {
        let Some(found) = one.found() else { continue };
        let seen = one.seen();
        let missed = |key: &Item, by: u64| {
            // A key as new as the store misses no write. A key newer than the store is left to the
            // search.
            if by >= found {
                return None;
            }
            let after = (Bound::Excluded(by), Bound::Included(found));
            // A key that was not found may have been deleted since the last write.
            let (revision, writer) = puts.get(key)?.range(after).next_back()?;
            let gone = by == 0 && deletes.may_explain(*key, *revision, one.call.end);
            (!gone).then_some(*writer)
        };
        for (key, by) in &seen {
            let Some(writer) = missed(key, *by) else {
                continue;
            };
            let half = seen.iter().any(|(_, by)| *by == writer.reply.revision);
            return wrong(
                [writer, one],
                if half {
                    AnomalyKind::HalfTransaction
                } else {
                    AnomalyKind::OverwrittenValue
                },
            );
        }
        for (key, by) in one.conditions() {
            if let Some(writer) = missed(&key, by) {
                return wrong([writer, one], AnomalyKind::ConditionNoLongerHeld);
            }
        }
        for compare in one.call.op.compares.iter().filter(|_| one.reply.succeeded) {
            // A value that only one transaction wrote stands for the revision of that transaction.
            if let Compare::Value(key, Some(value)) = compare
                && let Some(&Some(first)) = writers.get(&(*key, *value))
                && let Some(first) = Answered::of(first, &calls[first as usize])
                && let Some(second) = missed(key, first.reply.revision)
            {
                let calls = vec![first.at, second.at, one.at];
                return Some(Exact::Wrong {
                    calls,
                    name: AnomalyKind::ConditionNoLongerHeld,
                });
            }
        }
    }
    None
}

/// Finds a transaction that started after another had ended but reported an older revision.
/// O(n log n).
fn out_of_order(answered: &[Answered<'_>]) -> Option<Exact> {
    let mut by_start: Vec<&Answered<'_>> = answered.iter().collect();
    by_start.sort_by_key(|answered| answered.call.start);
    let mut by_end = by_start.clone();
    by_end.sort_by_key(|answered| answered.call.end);
    let mut ended = by_end.into_iter().peekable();
    let mut newest: Option<&Answered<'_>> = None;
    for one in by_start {
        while let Some(other) = ended.next_if(|other| other.call.end < one.call.start) {
            if newest.is_none_or(|newest| newest.reply.revision < other.reply.revision) {
                newest = Some(other);
            }
        }
        let least = |newest: &Answered<'_>| newest.reply.revision + u64::from(one.wrote);
        if let Some(newest) = newest.filter(|newest| one.reply.revision < least(newest)) {
            return wrong([newest, one], AnomalyKind::StaleTransaction);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::limits::Limits;
    use crate::linearizable::search::jit::{Found, search};
    use crate::models::Model as _;
    use crate::models::register::NEVER;

    fn call(
        start: u32,
        end: u32,
        then: Vec<Act>,
        revision: u64,
        got: &[Option<(Item, u64)>],
    ) -> Call<Op, Reply> {
        let op = Op {
            then,
            ..Op::default()
        };
        let reply = Reply {
            succeeded: true,
            revision,
            got: got.to_vec(),
        };
        Call {
            operation: start,
            start,
            end,
            must: true,
            op,
            reply: Some(reply),
        }
    }

    fn named(calls: &[Call<Op, Reply>]) -> Option<AnomalyKind> {
        match contradiction(&calls.to_vec()) {
            Some(Exact::Wrong { name, .. }) => Some(name),
            _ => None,
        }
    }

    fn both(start: u32, end: u32, revision: u64) -> Call<Op, Reply> {
        call(
            start,
            end,
            vec![Act::Put(1, 10), Act::Put(2, 20)],
            revision,
            &[],
        )
    }

    fn look(start: u32, end: u32, revision: u64, got: [Option<(Item, u64)>; 2]) -> Call<Op, Reply> {
        call(start, end, vec![Act::Get(1), Act::Get(2)], revision, &got)
    }

    #[test]
    fn what_is_whole_and_in_order_contradicts_nothing() {
        let seen = [Some((10, 2)), Some((20, 2))];
        assert_eq!(named(&[both(1, 2, 2), look(3, 4, 2, seen)]), None);
        assert_eq!(named(&[look(1, 4, 1, [None, None]), both(2, 3, 2)]), None);
        // A transaction that reads its own write contradicts no other one.
        let own = call(
            3,
            4,
            vec![Act::Put(1, 11), Act::Get(1)],
            3,
            &[Some((11, 3))],
        );
        assert_eq!(named(&[both(1, 2, 2), own]), None);
    }

    #[test]
    fn each_contradiction_has_its_name() {
        let half = [Some((10, 2)), None];
        assert_eq!(
            named(&[both(1, 4, 2), look(2, 3, 2, half)]),
            Some(AnomalyKind::HalfTransaction)
        );
        assert_eq!(
            named(&[both(1, 4, 2), look(2, 3, 2, [None, None])]),
            Some(AnomalyKind::OverwrittenValue)
        );
        assert_eq!(
            named(&[both(1, 2, 2), look(3, 4, 1, [None, None])]),
            Some(AnomalyKind::StaleTransaction)
        );
        assert_eq!(
            named(&[both(1, 2, 2), both(3, 4, 2)]),
            Some(AnomalyKind::SameRevision)
        );
        let again = look(3, 4, 3, [Some((10, 3)), Some((20, 3))]);
        assert_eq!(
            named(&[both(1, 2, 2), again]),
            Some(AnomalyKind::TransactionDoneTwice)
        );
        let mut late = both(3, 4, 3);
        late.op.compares = vec![Compare::Mod(1, 0)];
        assert_eq!(
            named(&[both(1, 2, 2), late]),
            Some(AnomalyKind::ConditionNoLongerHeld)
        );
        let over = call(3, 4, vec![Act::Put(1, 11)], 3, &[]);
        let mut late = call(5, 6, vec![Act::Put(1, 12)], 4, &[]);
        late.op.compares = vec![Compare::Value(1, Some(10))];
        assert_eq!(
            named(&[both(1, 2, 2), over, late]),
            Some(AnomalyKind::ConditionNoLongerHeld)
        );
        let other = look(3, 4, 2, [Some((99, 2)), Some((20, 2))]);
        assert_eq!(
            named(&[both(1, 2, 2), other]),
            Some(AnomalyKind::UnwrittenValue)
        );
    }

    #[test]
    fn what_was_deleted_is_not_there() {
        let delete = |revision| call(3, 4, vec![Act::Delete(1)], revision, &[]);
        let gone = look(5, 6, 3, [None, Some((20, 2))]);
        assert_eq!(named(&[both(1, 2, 2), delete(3), gone.clone()]), None);
        let mut lost = delete(3);
        (lost.must, lost.reply) = (false, None);
        assert_eq!(named(&[both(1, 2, 2), lost, gone.clone()]), None);
        // A delete before the write cannot explain why the key is missing.
        assert_eq!(
            named(&[delete(1), both(1, 2, 2), gone]),
            Some(AnomalyKind::HalfTransaction)
        );
    }

    #[test]
    fn what_may_not_have_happened_proves_nothing() {
        let mut lost = both(1, 2, 2);
        lost.must = false;
        assert_eq!(named(&[lost, look(3, 4, 2, [None, None])]), None);
    }

    /// Compares the check with the search on small random histories. Each may have one falsified
    /// reply, and some replies are missing.
    #[test]
    #[ignore = "takes seconds"]
    fn slow_whatever_is_found_the_search_finds_too() {
        let limits = Limits {
            configurations: 1 << 16,
            steps: 1 << 20,
            bytes: 1 << 26,
        };
        let (mut found, mut placed, mut left, mut dice) = (0, 0, 0, 7_u64);
        let mut below = |n: u64| {
            dice = dice.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
            (dice >> 33) % n
        };
        for round in 0..4000 {
            let mut calls = Vec::new();
            let mut store = Txn::default().init();
            let spoilt = below(12);
            for number in 0..8_u32 {
                let mut act = || {
                    let key = below(2) as Item;
                    match below(5) {
                        0 => Act::Delete(key),
                        1 => Act::Put(key, number),
                        2 => Act::Revoke(key, number % 3),
                        _ => Act::Get(key),
                    }
                };
                let mut then = vec![act(), act()];
                if let Act::Put(key, _) = then[1] {
                    then.push(Act::Attach(key, below(5) as Item));
                }
                let compares = match below(5) {
                    2 => vec![Compare::Version(below(2) as Item, below(3))],
                    0 => vec![Compare::Mod(below(2) as Item, below(4))],
                    1 => vec![Compare::Value(below(2) as Item, Some(below(4) as Item))],
                    _ => Vec::new(),
                };
                let op = Op {
                    compares,
                    then,
                    otherwise: vec![Act::Get(0)],
                };
                let mut done = op.clone();
                // A broken store may skip the conditions.
                done.compares.retain(|_| below(8) > 0);
                let before = store.clone();
                let Some(mut reply) = store.carry_out(&done) else {
                    store = before;
                    continue;
                };
                if u64::from(number) == spoilt {
                    reply.revision = (reply.revision + below(3)).saturating_sub(1);
                    for got in &mut reply.got {
                        *got = (below(2) == 0).then(|| (below(8) as Item, below(5)));
                    }
                }
                let must = below(6) > 0;
                calls.push(Call {
                    operation: number,
                    // No two events have the same time.
                    start: 32 * (1 + 4 * number - (below(4) as u32).min(2 * number)) + number,
                    end: if must {
                        32 * (3 + 4 * number + below(8) as u32) + 16 + number
                    } else {
                        NEVER
                    },
                    must,
                    op,
                    reply: must.then_some(reply),
                });
            }
            let searched = search(&Txn::default(), &calls, limits).found;
            let is_wrong = matches!(searched, Found::Stuck { .. });
            let says_wrong = match judge(&Txn::default(), &calls) {
                Exact::Wrong { .. } => {
                    found += 1;
                    true
                }
                Exact::Linearizable(_) => {
                    placed += 1;
                    false
                }
                // No two replies contradict each other, but all of them together do. Or the search for
                // an order gave up.
                _ => {
                    left += u32::from(!is_wrong);
                    is_wrong
                }
            };
            assert_eq!(says_wrong, is_wrong, "{round}: {calls:?}");
        }
        assert!(
            found > 500 && placed > 500 && left < placed / 10,
            "{found} {placed} {left}"
        );
    }
}
