//! Reasons for counters: the bounds within which a sum must lie.

use crate::anomaly::AnomalyKind;
use crate::linearizable::explain::late::Missed;
use crate::linearizable::explain::reason::{CallOf, Case, Explained, NAMED, Reason};
use crate::models::counter::{Counter, Op};
use crate::words::begin;

/// Bounds of a sum, and the additions that make it up.
struct Bounds {
    least: i128,
    most: i128,
    adds: Vec<u32>,
}

/// Returns the bounds of what was added after the time `since` and before a read ended. An addition
/// counts for certain if it began after `after` and ended before the read began.
fn bounds(all: &[CallOf<Counter>], read: &CallOf<Counter>, [since, after]: [u32; 2]) -> Bounds {
    let mut bounds = Bounds {
        least: 0,
        most: 0,
        adds: Vec::new(),
    };
    for (at, call) in (0..).zip(all) {
        let Op::Add(amount) = call.op else { continue };
        if amount == 0 || call.end < since || call.start > read.end {
            continue;
        }
        let amount = i128::from(amount);
        bounds.adds.push(at);
        let is_certain = call.must && call.start > after && call.end < read.start;
        bounds.least += if is_certain { amount } else { amount.min(0) };
        bounds.most += if is_certain { amount } else { amount.max(0) };
    }
    bounds
}

impl Explained for Counter {
    /// A read that misses a negative amount is too high.
    const MISSING: &'static [AnomalyKind] =
        &[AnomalyKind::LostAddition, AnomalyKind::CountedTooMuch];

    fn catches_up<'a>(missed: &Missed<'a, Self>) -> Option<&'a CallOf<Self>> {
        let sum = |read: &CallOf<Counter>| i128::from(read.reply.unwrap_or_default());
        let fits = |bounds: &Bounds, sum| (bounds.least..=bounds.most).contains(&sum);
        // With no addition certain, these are the sums that a late replica can hold.
        if !fits(
            &bounds(missed.all, missed.read, [0, u32::MAX]),
            sum(missed.read),
        ) {
            return None;
        }
        let earlier = missed.before.iter().rfind(|call| call.op == Op::Read);
        missed.find_among_few(|read, is_last| {
            let all = bounds(missed.all, read, [0, 0]);
            let keeps_earlier = earlier.is_none_or(|first| {
                let more = bounds(missed.all, read, [first.start, first.end]);
                fits(&more, sum(read) - sum(first))
            });
            // An open addition can hide a lost one. So a read must count them all, unless it has the last word.
            fits(&all, sum(read)) && keeps_earlier && (is_last || sum(read) == all.most)
        })
    }

    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let reads = case.certain().filter_map(|(at, call)| match call.op {
            Op::Read => Some((at, i128::from(call.reply?))),
            Op::Add(_) => None,
        });
        let reads: Vec<(u32, i128)> = reads.collect();
        // Names the additions if they are few. They are then listed, too.
        let by = |adds: &[u32]| match adds.len() {
            0 => "nothing had been added".to_string(),
            1..=NAMED => format!("there was only {}", case.nouns(adds)),
            many => format!("{many} additions had begun"),
        };
        for &(at, reported) in &reads {
            let all = bounds(case.calls, case.call(at), [0, 0]);
            let (least, most) = (all.least, all.most);
            let who = case.who(at);
            if reported > most {
                let text = format!(
                    "But the counter can have held at most {most} when {who} read {reported}: by then {}.",
                    by(&all.adds)
                );
                return Some((AnomalyKind::CountedTooMuch, text));
            }
            // An earlier read proves more than the additions before it.
            if reported < least && reads.len() == 1 {
                // The listed additions are usually enough.
                let listed = case
                    .certain()
                    .filter(|(_, call)| call.end < case.call(at).start);
                let listed: i128 = listed
                    .map(|(_, call)| match call.op {
                        Op::Add(amount) => amount.into(),
                        Op::Read => 0,
                    })
                    .sum();
                let least = if (reported + 1..=least).contains(&listed) {
                    listed
                } else {
                    least
                };
                let text =
                    format!("But the counter held at least {least} when {who} read {reported}.");
                return Some((AnomalyKind::LostAddition, text));
            }
        }
        for &(first, before) in &reads {
            for &(then, reported) in &reads {
                let [one, other] = [first, then].map(|at| case.call(at));
                if one.end > other.start {
                    continue;
                }
                let more = bounds(case.calls, other, [one.start, one.end]);
                let (least, most) = (before + more.least, before + more.most);
                if reported < least || reported > most {
                    let bound = match reported < least {
                        true => format!("at least {least}"),
                        false => format!("at most {most}"),
                    };
                    let text = format!(
                        "{} had read {before} before, so the counter held {bound} when {} read {reported}.",
                        begin(&case.who(first)),
                        case.who(then)
                    );
                    return Some((
                        if reported < least {
                            AnomalyKind::LostAddition
                        } else {
                            AnomalyKind::CountedTooMuch
                        },
                        text,
                    ));
                }
            }
        }
        let [(only, reported)] = reads[..] else {
            return None;
        };
        let all = bounds(case.calls, case.call(only), [0, 0]);
        let text = format!(
            "The counter can have held {} to {} by then, but no choice of the additions makes {reported}: {}.",
            all.least,
            all.most,
            by(&all.adds)
        );
        Some((AnomalyKind::NotLinearizable, text))
    }
}
