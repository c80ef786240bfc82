//! Reasons for sets: which element is missing, and who added it.

use crate::anomaly::AnomalyKind;
use crate::hash::{self, Map};
use crate::linearizable::explain::late::Missed;
use crate::linearizable::explain::reason::{CallOf, Case, Explained, Reason, named};
use crate::models::container::Item;
use crate::models::set::{Op, Reply, Set};
use crate::words::begin;

/// Reply to a read, or to a question about one element.
struct Sight<'a> {
    at: u32,
    start: u32,
    end: u32,
    /// All elements in the order of their numbers, or `None` for a question about one element.
    all: Option<&'a [Item]>,
    asked: Option<(Item, bool)>,
}

impl<'a> Sight<'a> {
    fn of(at: u32, call: &'a CallOf<Set>) -> Option<Sight<'a>> {
        let (all, asked) = match (&call.op, call.reply.as_ref()?) {
            (Op::Contains(item), Reply::Holds(has)) => (None, Some((*item, *has))),
            (_, Reply::All(all)) => (Some(all.as_slice()), None),
            _ => return None,
        };
        Some(Sight {
            at,
            start: call.start,
            end: call.end,
            all,
            asked,
        })
    }

    /// Returns whether the element was there. `None` if the reply does not show it.
    fn has(&self, item: Item) -> Option<bool> {
        match (self.all, self.asked) {
            (Some(all), _) => Some(all.binary_search(&item).is_ok()),
            (_, Some((asked, has))) => (asked == item).then_some(has),
            _ => None,
        }
    }
}

impl Explained for Set {
    const MISSING: &'static [AnomalyKind] = &[AnomalyKind::LostElement];

    fn catches_up<'a>(missed: &Missed<'a, Self>) -> Option<&'a CallOf<Self>> {
        let has = |read: &CallOf<Set>, item: &Item| Sight::of(0, read)?.has(*item);
        let added = |call: &CallOf<Set>| match call.op {
            Op::Add(item) => Some(item),
            _ => None,
        };
        let before = missed.before.iter().filter_map(|call| added(call));
        let lacking: hash::Set<Item> = before
            .filter(|item| has(missed.read, item) == Some(false))
            .collect();
        // After another add of the element, a read proves nothing about the first one.
        let mut again = missed
            .all
            .iter()
            .filter(|call| call.start > missed.read.start);
        let again = again.find(|call| added(call).is_some_and(|item| lacking.contains(&item)));
        missed.find(|read| {
            again.is_none_or(|add| read.end < add.start)
                && !lacking.is_empty()
                && lacking.iter().all(|item| has(read, item) == Some(true))
        })
    }

    fn reason(case: &Case<'_, Self>) -> Option<Reason> {
        let sights = case.certain().filter_map(|(at, call)| Sight::of(at, call));
        let sights: Vec<Sight<'_>> = sights.collect();
        let each = |tell: fn(&Case<'_, Self>, &Sight<'_>) -> Option<String>, name| {
            let text = sights.iter().find_map(|sight| tell(case, sight));
            text.map(named(name))
        };
        each(twice, AnomalyKind::ElementReadTwice)
            .or_else(|| each(unknown, AnomalyKind::ReadOfUnaddedElement))
            .or_else(|| each(lost, AnomalyKind::LostElement))
            .or_else(|| two(case, &sights).map(named(AnomalyKind::ContradictingReads)))
            .or_else(|| each(too_late, AnomalyKind::LateElement))
    }
}

fn name(case: &Case<'_, Set>, item: Item) -> String {
    let items = std::cell::RefCell::new(case.model.items.clone());
    case.element(|value| items.borrow_mut().number(value) == item)
}

/// An element that is there twice.
fn twice(case: &Case<'_, Set>, sight: &Sight<'_>) -> Option<String> {
    let mut pairs = sight.all?.windows(2);
    let twice = pairs.find(|pair| pair[0] == pair[1])?;
    Some(format!(
        "A set has each element once, but that list has {} twice.",
        name(case, twice[0])
    ))
}

/// An element that nobody had begun to add.
fn unknown(case: &Case<'_, Set>, sight: &Sight<'_>) -> Option<String> {
    let all = sight.all.unwrap_or_default();
    let asked = sight.asked.filter(|(_, has)| *has).map(|(item, _)| item);
    let added = case.all().filter_map(|(_, call)| match call.op {
        Op::Add(item) if call.start < sight.end => Some(item),
        _ => None,
    });
    let added: hash::Set<Item> = added.collect();
    let unknown = (all.iter().copied().chain(asked)).find(|item| !added.contains(item))?;
    Some(format!(
        "Nobody had begun to add {} by then.",
        name(case, unknown)
    ))
}

/// An element that was added before, and that nobody can have removed.
fn lost(case: &Case<'_, Set>, sight: &Sight<'_>) -> Option<String> {
    let added = case.certain().filter_map(|(at, call)| match call.op {
        Op::Add(item) if call.end < sight.start => Some((at, item, call.start)),
        _ => None,
    });
    let removals = Removals::of(case);
    let mut missing = added.filter(|(_, item, _)| sight.has(*item) == Some(false));
    let (at, item, _) =
        missing.find(|(_, item, since)| !removals.meet(*item, [*since, sight.end]))?;
    Some(format!(
        "{} was missing: {}, and nobody removed it.",
        begin(&name(case, item)),
        case.had(at, "added it")
    ))
}

/// Start and end of the calls that remove each element.
struct Removals(Map<Item, Vec<[u32; 2]>>);

impl Removals {
    fn of(case: &Case<'_, Set>) -> Removals {
        let mut all = Map::<Item, Vec<[u32; 2]>>::default();
        for (_, call) in case.all() {
            if let Op::Remove(item) = call.op {
                all.entry(item).or_default().push([call.start, call.end]);
            }
        }
        Removals(all)
    }

    /// Returns true if a call can have removed the element between these times.
    fn meet(&self, item: Item, [since, until]: [u32; 2]) -> bool {
        let mut all = self.0.get(&item).into_iter().flatten();
        all.any(|[start, end]| *end > since && *start < until)
    }
}

/// Two reads that disagree.
fn two(case: &Case<'_, Set>, sights: &[Sight<'_>]) -> Option<String> {
    let removals = Removals::of(case);
    for one in sights {
        for other in sights.iter().filter(|other| one.end < other.start) {
            let items = one.all.unwrap_or_default().iter().copied();
            let asked = one.asked.filter(|(_, has)| *has).map(|(item, _)| item);
            let gone = items.chain(asked).find(|item| {
                other.has(*item) == Some(false) && !removals.meet(*item, [one.start, other.end])
            });
            if let Some(item) = gone {
                let item = name(case, item);
                return Some(format!(
                    "{} found {item}, but {} did not find it later, and nobody removed it.",
                    begin(&case.who(one.at)),
                    case.who(other.at)
                ));
            }
        }
    }
    let is_kept = removals.0.is_empty();
    for (number, one) in sights.iter().enumerate() {
        for other in &sights[number + 1..] {
            let (Some(a), Some(b)) = (one.all, other.all) else {
                continue;
            };
            let only = |a: &[Item], b: &[Item]| {
                a.iter()
                    .copied()
                    .find(|item| b.binary_search(item).is_err())
            };
            if let (Some(first), Some(second), true) = (only(a, b), only(b, a), is_kept) {
                return Some(format!(
                    "{} found {} but not {}, and {} the other way round: nobody removes elements, so one of the two lists must have all that the other one has.",
                    begin(&case.who(one.at)),
                    name(case, first),
                    name(case, second),
                    case.who(other.at)
                ));
            }
        }
    }
    None
}

/// A read that has an element but lacks one that was added before it.
fn too_late(case: &Case<'_, Set>, sight: &Sight<'_>) -> Option<String> {
    let adds = || {
        case.certain().filter_map(|(at, call)| match call.op {
            Op::Add(item) => Some((at, item, call)),
            _ => None,
        })
    };
    let removals = Removals::of(case);
    for (first, missing, one) in adds().filter(|(_, item, _)| sight.has(*item) == Some(false)) {
        for (then, there, other) in adds().filter(|(_, item, _)| sight.has(*item) == Some(true)) {
            let is_only = !case
                .all()
                .any(|(at, call)| at != then && call.op == Op::Add(there));
            if one.end < other.start && is_only && !removals.meet(missing, [one.start, sight.end]) {
                return Some(format!(
                    "{} had added {} before {} began to add {}, so whoever finds the second must find the first.",
                    begin(&case.who(first)),
                    name(case, missing),
                    case.who(then),
                    name(case, there)
                ));
            }
        }
    }
    None
}
