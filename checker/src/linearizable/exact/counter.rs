//! Quick check for counters on which no addition is negative. It finds plain contradictions and the
//! few calls that show them.
//!
//! In a linearizable history three bounds hold:
//!
//! - A read returns at least the sum of all additions that certainly happened and ended before it
//!   started.
//! - A read returns at most the sum of all additions that started before it ended.
//! - If read a ends before read b starts, b returns at least the result of a plus all certain
//!   additions between them.
//!
//! A history can keep all these bounds and still not be linearizable. To decide that is NP-hard,
//! because it asks whether given amounts can form a sum. The result is then [`Exact::Undecided`].
//!
//! Two more bounds for such reads a and b would add nothing:
//!
//! - An upper bound for b is the result of a plus all additions possible between the start of a and
//!   the end of b. But a already returns at least all additions that ended before it started.
//! - A lower bound for b follows from the result of a and from total sums of additions. But a
//!   returns at most all additions that started before it ended.
//!
//! So the check looks at single additions only between b and the last `NEAR` reads before it. This
//! keeps the cost at O(n log n).

use crate::anomaly::AnomalyKind;
use crate::linearizable::exact::Exact;
use crate::models::Call;
use crate::models::counter::Op;

/// A call of a counter.
pub type CounterCall = Call<Op, i64>;

/// Maximum number of other reads to compare with each read in detail.
const NEAR: usize = 8;

/// Call with its times and a number: the amount added, or the value read.
#[derive(Clone, Copy)]
struct Timed {
    at: u32,
    start: u32,
    end: u32,
    must: bool,
    number: i64,
}

/// Finds a contradiction, or leaves the counter undecided. O(n log n) if each client has at most
/// one open call.
pub fn judge(calls: &[CounterCall]) -> Exact {
    let (mut adds, mut reads) = (Vec::new(), Vec::new());
    for (at, call) in (0..).zip(calls) {
        let timed = |number| Timed {
            at,
            start: call.start,
            end: call.end,
            must: call.must,
            number,
        };
        match (call.op, call.reply) {
            (Op::Add(amount), _) if amount < 0 => return Exact::NotForThis,
            (Op::Add(amount), _) => adds.push(timed(amount)),
            (Op::Read, Some(reported)) if call.must => reads.push(timed(reported)),
            (Op::Read, _) => {}
        }
    }
    if overflows(calls) {
        return Exact::NotForThis;
    }
    let near = reads_near(&reads, &adds);
    match near.or_else(|| reads_alone(&reads, &adds)) {
        Some(wrong) => wrong,
        None => Exact::Undecided,
    }
}

/// Returns true if some selection and order of the additions leaves the range of 64 bits.
pub fn overflows(calls: &[CounterCall]) -> bool {
    let amounts = calls.iter().map(|call| i128::from(added(call)));
    let (low, high) = amounts.fold((0, 0), |(low, high): (i128, i128), amount| {
        (low + amount.min(0), high + amount.max(0))
    });
    low < i128::from(i64::MIN) || high > i128::from(i64::MAX)
}

fn added(call: &CounterCall) -> i64 {
    match call.op {
        Op::Add(amount) => amount,
        Op::Read => 0,
    }
}

/// Running sums of amounts, in the order of time.
struct Sums(Vec<(u32, i64)>);

impl Sums {
    fn new(amounts: impl Iterator<Item = (u32, i64)>) -> Sums {
        let mut all: Vec<(u32, i64)> = amounts.collect();
        all.sort_unstable_by_key(|(time, _)| *time);
        let mut sum = 0_i64;
        for (_, amount) in &mut all {
            sum = sum.saturating_add(*amount);
            *amount = sum;
        }
        Sums(all)
    }

    /// Returns the sum of all amounts before `time`.
    fn before(&self, time: u32) -> i64 {
        let next = self.0.partition_point(|(other, _)| *other < time);
        next.checked_sub(1).map_or(0, |at| self.0[at].1)
    }
}

fn too_little(calls: Vec<u32>) -> Option<Exact> {
    let name = AnomalyKind::LostAddition;
    Some(Exact::Wrong { calls, name })
}

fn too_much(read: u32) -> Exact {
    Exact::Wrong {
        calls: vec![read],
        name: AnomalyKind::CountedTooMuch,
    }
}

/// Compares each read with the last few reads before it and with the additions between them.
fn reads_near(reads: &[Timed], adds: &[Timed]) -> Option<Exact> {
    let mut ended: Vec<Timed> = reads.to_vec();
    ended.sort_unstable_by_key(|read| read.end);
    let mut done: Vec<Timed> = adds.iter().copied().filter(|add| add.must).collect();
    done.sort_unstable_by_key(|add| add.end);
    reads.iter().find_map(|b| {
        let before = ended.partition_point(|a| a.end < b.start);
        let near = &ended[before.saturating_sub(NEAR)..before];
        // If there are fewer earlier reads, the start of the history counts as one that returned 0.
        let first = near.first().filter(|_| before >= NEAR);
        let from = first.map_or(0, |a| a.end);
        let added = &done[..done.partition_point(|add| add.end < b.start)];
        let added = &added[added.partition_point(|add| add.end <= from)..];
        let least = |reported: i64, since: u32| {
            let between: Vec<&Timed> = added.iter().filter(|add| add.start > since).collect();
            let sum = between.iter().map(|add| add.number);
            let wrong = b.number < sum.fold(reported, i64::saturating_add);
            wrong.then_some(between)
        };
        let since = near.iter().rev().map(|a| (Some(a.at), a.number, a.end));
        let beginning = (before < NEAR).then_some((None, 0, 0));
        since.chain(beginning).find_map(|(at, reported, since)| {
            let mut needed = least(reported, since)?;
            // The largest additions come first, so that the fewest calls show the contradiction.
            needed.sort_by_key(|add| std::cmp::Reverse(add.number));
            let (mut sum, mut calls) = (reported, Vec::new());
            for add in needed {
                if sum > b.number {
                    break;
                }
                sum = sum.saturating_add(add.number);
                calls.push(add.at);
            }
            calls.extend(at.into_iter().chain([b.at]));
            too_little(calls)
        })
    })
}

/// Compares each read by itself with the sums of the additions before it.
fn reads_alone(reads: &[Timed], adds: &[Timed]) -> Option<Exact> {
    let musts = adds.iter().filter(|add| add.must);
    let ended = Sums::new(musts.clone().map(|add| (add.end, add.number)));
    let started = Sums::new(adds.iter().map(|add| (add.start, add.number)));
    reads.iter().find_map(|read| {
        if read.number < ended.before(read.start) {
            let added = musts.clone().filter(|add| add.end < read.start);
            return too_little(added.map(|add| add.at).chain([read.at]).collect());
        }
        let most = started.before(read.end);
        (read.number > most).then(|| too_much(read.at))
    })
}
