//! Judges sets: each element that was added must be in every later read, once.

use std::collections::{BTreeMap, HashMap, HashSet};

use checker::{AnomalyKind, Checker, History, Involved, Outcome, Valid, Verdict, Violation};
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::allowances::Reads;
use crate::violation::violation;

/// Checker for sets that only grow. The operations are transactions with the steps `append`, which
/// adds an element, and `r`, which reads a set.
pub(crate) struct Elements {
    /// True if a stale read is no violation.
    pub(crate) may_be_old: bool,
    /// Says from when on a read must have an element.
    pub(crate) reads: Reads,
}

/// Maximum number of violations that the verdict explains.
const EXPLAINED: usize = 10;

/// What is wrong with an element, the worst first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Wrong {
    /// It was there, and neither a later read nor a final read has it.
    Lost,
    /// A read lacks it, though an earlier and a later one have it.
    Resurrected,
    /// A read has it twice.
    Duplicated,
    /// A read has it, though nobody added it by then, or the addition failed.
    Invented,
    /// A read that began after the addition had ended lacks it. A later read has it, or a final read of another copy.
    Stale,
}

impl Wrong {
    fn kind(self) -> AnomalyKind {
        match self {
            Wrong::Lost => AnomalyKind::LostElement,
            Wrong::Resurrected => AnomalyKind::ResurrectedElement,
            Wrong::Duplicated => AnomalyKind::DuplicatedElement,
            Wrong::Invented => AnomalyKind::InventedElement,
            Wrong::Stale => AnomalyKind::StaleRead,
        }
    }
}

/// Addition of an element.
#[derive(Clone, Copy)]
pub(crate) struct Addition {
    operation: usize,
    began: usize,
    /// Event that acknowledged the addition.
    acknowledged: Option<usize>,
    has_failed: bool,
}

/// Successful read of a set.
pub(crate) struct Read {
    operation: usize,
    began: usize,
    ended: usize,
    is_final: bool,
    elements: Vec<i64>,
}

/// Everything that happened to one set.
#[derive(Default)]
pub(crate) struct Story {
    additions: HashMap<i64, Addition>,
    /// Reads in the order of their invocations.
    reads: Vec<Read>,
}

/// A wrong element, with the operations that prove it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Proof {
    wrong: Wrong,
    element: i64,
    /// Operation that shows the mistake.
    read: usize,
    /// Operations that show that the element was there before, and that it is there again.
    before: Option<usize>,
    after: Option<usize>,
}

/// Returns what happened to each set.
pub(crate) fn stories(history: &History) -> BTreeMap<SmolStr, Story> {
    let mut stories: BTreeMap<SmolStr, Story> = BTreeMap::new();
    for (number, operation) in history.operations().iter().enumerate() {
        let value = history.value(operation);
        let (began, ended) = (operation.invoke(), operation.complete());
        for step in value.as_array().into_iter().flatten() {
            let Some(key) = step[1].as_str() else {
                continue;
            };
            let story = stories.entry(key.into()).or_default();
            let is_ok = operation.outcome == Outcome::Ok;
            match (step[0].as_str(), step[2].as_i64(), ended) {
                (Some("append"), Some(element), _) => {
                    let addition = Addition {
                        operation: number,
                        began,
                        acknowledged: ended.filter(|_| is_ok),
                        has_failed: operation.outcome == Outcome::Fail,
                    };
                    story.additions.insert(element, addition);
                }
                (Some("r"), _, Some(ended)) if is_ok => story.reads.push(Read {
                    operation: number,
                    began,
                    ended,
                    is_final: history.columns().is_final(began),
                    elements: (step[2].as_array().into_iter().flatten())
                        .filter_map(Value::as_i64)
                        .collect(),
                }),
                _ => {}
            }
        }
    }
    stories
}

impl Story {
    /// Returns one proof for each wrong element and kind of mistake. O(elements of all reads, and
    /// reads times elements of the set).
    pub(crate) fn wrong(&self, promise: Reads) -> Vec<Proof> {
        let mut found: BTreeMap<(Wrong, i64), Proof> = BTreeMap::new();
        let mut add = |wrong, element, read: &Read, before, after| {
            found.entry((wrong, element)).or_insert(Proof {
                wrong,
                element,
                read: read.operation,
                before,
                after,
            });
        };
        // For each element, the first read that ended with it, and the last one that began and has it.
        let mut first: HashMap<i64, &Read> = HashMap::new();
        let mut last: HashMap<i64, &Read> = HashMap::new();
        let mut all: Vec<HashSet<i64>> = Vec::new();
        for read in &self.reads {
            let mut seen = HashSet::new();
            for element in &read.elements {
                if !seen.insert(*element) {
                    add(Wrong::Duplicated, *element, read, None, None);
                }
                let addition = self.additions.get(element);
                if addition.is_none_or(|added| added.has_failed || added.began > read.ended) {
                    let addition = addition.map(|addition| addition.operation);
                    add(Wrong::Invented, *element, read, addition, None);
                }
                let earliest = first.entry(*element).or_insert(read);
                if read.ended < earliest.ended {
                    *earliest = read;
                }
                last.insert(*element, read);
            }
            all.push(seen);
        }
        for (element, addition) in &self.additions {
            let seen = first.get(element);
            let binding = seen.filter(|_| promise.is_linearizable());
            let known = [addition.acknowledged, binding.map(|read| read.ended)];
            let Some(known) = known.into_iter().flatten().min() else {
                continue;
            };
            for (read, elements) in self.reads.iter().zip(&all) {
                if read.began < known || elements.contains(element) {
                    continue;
                }
                let again = last.get(element);
                let is_back = again.is_some_and(|last| last.began > read.ended);
                let again = again.filter(|last| is_back || last.is_final);
                let seen = seen.filter(|seen| seen.ended < read.began);
                let before = seen.map_or(addition.operation, |seen| seen.operation);
                let wrong = match (again, seen) {
                    (None, _) => Wrong::Lost,
                    (Some(_), Some(_)) if is_back => Wrong::Resurrected,
                    (Some(_), _) => Wrong::Stale,
                };
                let again = again.map(|read| read.operation);
                add(wrong, *element, read, Some(before), again);
            }
        }
        found.into_values().collect()
    }

    /// Returns true if a copy that is merely behind can explain a mistake.
    fn may_be_lag(&self, proof: &Proof) -> bool {
        match proof.wrong {
            Wrong::Stale | Wrong::Resurrected => true,
            Wrong::Lost => !self.reads.last().is_some_and(|read| read.is_final),
            Wrong::Duplicated | Wrong::Invented => false,
        }
    }

    /// Counts the acknowledged elements after which no read began.
    fn unread(&self) -> usize {
        let last = self.reads.last().map_or(0, |read| read.began);
        let acknowledged = self.additions.values().filter_map(|one| one.acknowledged);
        acknowledged.filter(|event| *event > last).count()
    }

    /// Returns for each acknowledged element that was ever read how long it stayed invisible after the
    /// acknowledgement, in nanoseconds.
    fn invisible(&self, history: &History) -> Vec<u64> {
        let time = |event| history.columns().time_ns(event);
        let mut latest: HashMap<i64, u64> = HashMap::new();
        for read in self.reads.iter().rev() {
            let elements: HashSet<&i64> = read.elements.iter().collect();
            for (element, addition) in &self.additions {
                let Some(acknowledged) = addition.acknowledged else {
                    continue;
                };
                let is_missing = read.began > acknowledged && !elements.contains(element);
                if is_missing {
                    let late = time(read.began) - time(acknowledged);
                    let latest = latest.entry(*element).or_default();
                    *latest = late.max(*latest);
                } else if elements.contains(element) {
                    latest.entry(*element).or_default();
                }
            }
        }
        latest.into_values().collect()
    }
}

impl Checker for Elements {
    fn name(&self) -> &'static str {
        "set"
    }

    fn check(&self, history: &History) -> Verdict {
        let stories = stories(history);
        let mut proofs: Vec<(Proof, &SmolStr)> = Vec::new();
        let mut invisible = Vec::new();
        let (mut acknowledged, mut unread, mut reads) = (0, 0, 0);
        for (key, story) in &stories {
            let wrong = story.wrong(self.reads).into_iter();
            let wrong = wrong.filter(|proof| !self.may_be_old || !story.may_be_lag(proof));
            proofs.extend(wrong.map(|proof| (proof, key)));
            invisible.extend(story.invisible(history));
            let added = story.additions.values();
            acknowledged += added.filter(|one| one.acknowledged.is_some()).count();
            unread += story.unread();
            reads += story.reads.len();
        }
        proofs.sort_by_key(|(proof, _)| (proof.wrong, proof.read));
        invisible.sort_unstable();
        let ms = |ns: Option<&u64>| ns.map(|ns| *ns as f64 / 1e6);
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (proof, _) in &proofs {
            *counts.entry(proof.wrong.kind().name()).or_default() += 1;
        }
        let last = ms(invisible.last()).unwrap_or(0.0);
        let (valid, summary) = match (counts.is_empty(), acknowledged, reads) {
            (false, ..) => {
                let wrong = counts
                    .iter()
                    .map(|(name, count)| format!("{count} × {name}"));
                let wrong: Vec<String> = wrong.collect();
                let text = format!(
                    "Invalid: of {acknowledged} acknowledged elements, some are wrong: {}.",
                    wrong.join(", ")
                );
                (Valid::No, text)
            }
            (true, 0, _) => (Valid::Unknown, "Unknown: no element was added.".into()),
            (true, _, 0) => (Valid::Unknown, "Unknown: no set was read.".into()),
            _ => {
                let kept = match self.may_be_old {
                    true => "none is lost, there twice or invented",
                    false => "each was in all later reads",
                };
                let read = match unread {
                    0 => format!("all {acknowledged}"),
                    _ => format!("{} of {acknowledged}", acknowledged - unread),
                };
                let text =
                    format!("Valid: {read} acknowledged elements were read again, and {kept}.");
                (Valid::Yes, text)
            }
        };
        let explain = |(proof, key): &(Proof, &SmolStr)| explain(history, proof, key);
        Verdict {
            checker: self.name().into(),
            valid,
            summary,
            violations: proofs.iter().take(EXPLAINED).map(explain).collect(),
            details: json!({
                "acknowledged": acknowledged,
                "unread": unread,
                "reads": reads,
                "wrong": counts,
                "visible_after_ms": { "p50": ms(invisible.get(invisible.len() / 2)), "max": last },
            }),
        }
    }
}

fn explain(history: &History, proof: &Proof, key: &SmolStr) -> Violation {
    let element = proof.element;
    let client = |number: usize| {
        let involved = Involved::new(history, number, true);
        format!("client {}", involved.process)
    };
    let reader = client(proof.read);
    let before = proof.before.map(|number| {
        let is_read = history.value(&history.operations()[number])[0][0] == json!("r");
        let verb = if is_read { "had read" } else { "had added" };
        format!("{} {verb} {element}", client(number))
    });
    let before = before.unwrap_or_default();
    let lacks = format!("{before}. Then {reader} read the set, and {element} was not in it");
    let explanation = match proof.wrong {
        Wrong::Lost => format!("{lacks}. No later read has it."),
        Wrong::Resurrected | Wrong::Stale => {
            let later = proof.after.map(client).unwrap_or_default();
            format!("{lacks}. The read of {later} found it there.")
        }
        Wrong::Duplicated => format!("{reader} read {element} twice in one set."),
        Wrong::Invented => match proof.before {
            Some(_) => {
                format!("{reader} read {element}, though its addition had failed or not begun.")
            }
            None => format!("{reader} read {element}, which nobody added."),
        },
    };

    // The read that finds the element again only names the anomaly. It may come long after the fault.
    let parts = [
        (proof.before, true),
        (Some(proof.read), true),
        (proof.after, false),
    ];
    let operations = parts
        .into_iter()
        .filter_map(|(number, is_essential)| Some(Involved::new(history, number?, is_essential)))
        .collect();
    let anomaly = proof.wrong.kind();
    violation(Some(key.clone()), anomaly, explanation, operations)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    /// Returns a story in which anything can happen. All events have different positions.
    fn random(rng: &mut StdRng) -> Story {
        let mut events: Vec<usize> = (0..40).collect();
        let mut draw = |rng: &mut StdRng| events.swap_remove(rng.random_range(0..events.len()));
        let mut story = Story::default();
        for element in 0..3 {
            let [began, ended] = pair(draw(rng), draw(rng));
            let outcome = rng.random_range(0..4);
            let addition = Addition {
                operation: 0,
                began,
                acknowledged: (outcome > 1).then_some(ended),
                has_failed: outcome == 0,
            };
            story.additions.insert(element, addition);
        }
        for _ in 0..rng.random_range(1..6) {
            let [began, ended] = pair(draw(rng), draw(rng));
            let count = rng.random_range(0..5);
            story.reads.push(Read {
                operation: 0,
                began,
                ended,
                is_final: began > 25,
                elements: (0..count).map(|_| rng.random_range(0..4)).collect(),
            });
        }
        story.reads.sort_by_key(|read| read.began);
        story
    }

    fn pair(one: usize, other: usize) -> [usize; 2] {
        [one.min(other), one.max(other)]
    }

    /// Returns what is wrong, straight from the definitions.
    fn defined(story: &Story, promise: Reads) -> BTreeSet<(Wrong, i64)> {
        let mut wrong = BTreeSet::new();
        for element in 0..4 {
            let addition = story.additions.get(&element);
            let has = |read: &&Read| read.elements.contains(&element);
            for read in &story.reads {
                let count = read.elements.iter().filter(|one| **one == element).count();
                let is_real =
                    addition.is_some_and(|added| !added.has_failed && added.began < read.ended);
                if count > 1 {
                    wrong.insert((Wrong::Duplicated, element));
                }
                if count > 0 && !is_real {
                    wrong.insert((Wrong::Invented, element));
                }
                let mut with = story.reads.iter().filter(has);
                let was_seen = with.any(|other| other.ended < read.began);
                let acknowledged = addition.and_then(|added| added.acknowledged);
                let is_due = was_seen && promise.is_linearizable()
                    || acknowledged.is_some_and(|event| event < read.began);
                if count > 0 || !is_due || addition.is_none() {
                    continue;
                }
                let mut with = story.reads.iter().filter(has);
                let is_back = with.any(|other| other.began > read.ended);
                let is_kept = story.reads.iter().filter(has).any(|other| other.is_final);
                wrong.insert(match (is_back, was_seen) {
                    (false, _) if is_kept => (Wrong::Stale, element),
                    (false, _) => (Wrong::Lost, element),
                    (true, true) => (Wrong::Resurrected, element),
                    (true, false) => (Wrong::Stale, element),
                });
            }
        }
        wrong
    }

    #[test]
    fn the_judge_finds_what_the_definitions_say() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut all = BTreeSet::new();
        for round in 0..20_000 {
            let promise = [Reads::Linearizable, Reads::ReadAfterWrite][round % 2];
            let story = random(&mut rng);
            let found = story.wrong(promise).into_iter();
            let found: BTreeSet<_> = found.map(|proof| (proof.wrong, proof.element)).collect();
            assert_eq!(found, defined(&story, promise));
            all.extend(found.into_iter().map(|(wrong, _)| wrong));
        }
        let expected = [
            Wrong::Lost,
            Wrong::Resurrected,
            Wrong::Duplicated,
            Wrong::Invented,
            Wrong::Stale,
        ];
        assert_eq!(all, expected.into(), "every mistake must occur");
    }
}
