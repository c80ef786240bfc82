//! Reasons for logs: which two reads disagree, and where.

use crate::anomaly::AnomalyKind;
use crate::hash::{Map, Set};
use crate::linearizable::explain::late::Missed;
use crate::linearizable::explain::reason::{CallOf, Case, Explained, Reason, named};
use crate::models::container::Item;
use crate::models::log::{Log, Op};
use crate::words::begin;

type Read<'a> = (u32, &'a [Item]);

impl Explained for Log {
    const MISSING: &'static [AnomalyKind] = &[AnomalyKind::LostEntry];

    fn catches_up<'a>(missed: &Missed<'a, Self>) -> Option<&'a CallOf<Self>> {
        let entries =
            |read: &CallOf<Log>| -> Set<Item> { read.reply.iter().flatten().copied().collect() };
        let appended = missed.before.iter().filter_map(|call| match call.op {
            Op::Append(item) => Some(item),
            Op::Read => None,
        });
        let lacking = &appended.collect::<Set<Item>>() - &entries(missed.read);
        missed.find(|read| !lacking.is_empty() && lacking.is_subset(&entries(read)))
    }

    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let reads = case.certain().filter_map(|(at, call)| match call.op {
            Op::Read => Some((at, call.reply.as_deref()?)),
            Op::Append(_) => None,
        });
        let reads: Vec<Read<'_>> = reads.collect();
        let each = |tell: fn(&Case<'_, Self>, Read<'_>) -> Option<String>, name| {
            let text = reads.iter().find_map(|read| tell(case, *read));
            text.map(named(name))
        };
        each(from_nowhere, AnomalyKind::UnappendedEntry)
            .or_else(|| two(case, &reads).map(named(AnomalyKind::ContradictingReads)))
            .or_else(|| each(missing, AnomalyKind::LostEntry))
            .or_else(|| each(swapped, AnomalyKind::ReorderedEntries))
    }
}

fn name(case: &Case<'_, Log>, item: Item) -> String {
    let items = std::cell::RefCell::new(case.model.items.clone());
    case.element(|value| items.borrow_mut().number(value) == item)
}

/// Returns how often each entry occurs.
fn count(entries: impl Iterator<Item = Item>) -> Map<Item, usize> {
    let mut counts = Map::default();
    entries.for_each(|item| *counts.entry(item).or_default() += 1);
    counts
}

/// Returns how many appends of each entry began before a time.
fn appends(case: &Case<'_, Log>, until: u32) -> Map<Item, usize> {
    count(case.all().filter_map(|(_, call)| match call.op {
        Op::Append(item) if call.start < until => Some(item),
        _ => None,
    }))
}

/// An entry that is there more often than it was appended.
fn from_nowhere(case: &Case<'_, Log>, (at, all): Read<'_>) -> Option<String> {
    let (counts, appends) = (count(all.iter().copied()), appends(case, case.call(at).end));
    let appended = |item: &Item| appends.get(item).copied().unwrap_or(0);
    let item = *all.iter().find(|item| appended(item) < counts[item])?;
    let name = name(case, item);
    Some(match appended(&item) {
        0 => format!("Nobody had begun to append {name} by then."),
        some => format!(
            "That list has {name} {} times, but only {some} had begun to append it.",
            counts[&item]
        ),
    })
}

/// Explains two reads that disagree: neither is the beginning of the other, or the later one is shorter.
fn two(case: &Case<'_, Log>, reads: &[Read<'_>]) -> Option<String> {
    for (number, (one, a)) in reads.iter().enumerate() {
        for (other, b) in &reads[number + 1..] {
            let differs = a.iter().zip(*b).position(|(a, b)| a != b);
            let [who, whose] = [*one, *other].map(|at| case.who(at));
            if let Some(place) = differs {
                return Some(format!(
                    "The two lists disagree on entry {}: {who} read {} there, and {whose} read {}.",
                    place + 1,
                    name(case, a[place]),
                    name(case, b[place])
                ));
            }
            let (long, short, [earlier, later]) = match a.len() > b.len() {
                true => (a, b, [*one, *other]),
                false => (b, a, [*other, *one]),
            };
            if long.len() > short.len() && case.call(earlier).end < case.call(later).start {
                return Some(format!(
                    "{} had read {} as entry {} before, but {} read a shorter list.",
                    begin(&case.who(earlier)),
                    name(case, long[short.len()]),
                    short.len() + 1,
                    case.who(later)
                ));
            }
        }
    }
    None
}

/// A read that lacks an entry that was appended before it began.
fn missing(case: &Case<'_, Log>, (read, all): Read<'_>) -> Option<String> {
    let start = case.call(read).start;
    let lost = case.certain().find_map(|(at, call)| match call.op {
        Op::Append(item) if call.end < start && !all.contains(&item) => Some((at, item)),
        _ => None,
    });
    let (at, item) = lost?;
    Some(format!(
        "That list lacks {}: {}.",
        name(case, item),
        case.had(at, "appended it")
    ))
}

/// A read that has two entries in another order than they were appended, or only the second.
fn swapped(case: &Case<'_, Log>, (_, all): Read<'_>) -> Option<String> {
    let appends = appends(case, u32::MAX);
    let appended = || {
        case.certain().filter_map(|(at, call)| match call.op {
            Op::Append(item) if appends[&item] == 1 => Some((at, item, call)),
            _ => None,
        })
    };
    let place = |item: Item| all.iter().position(|other| *other == item);
    for (first, earlier, one) in appended() {
        for (then, later, other) in appended() {
            let wrong = match (place(earlier), place(later)) {
                (Some(one), Some(other)) => other < one,
                (None, Some(_)) => true,
                _ => false,
            };
            if one.end < other.start && wrong {
                return Some(format!(
                    "{} had appended {} before {} began to append {}, so it must stand before that in every list.",
                    begin(&case.who(first)),
                    name(case, earlier),
                    case.who(then),
                    name(case, later)
                ));
            }
        }
    }
    None
}
