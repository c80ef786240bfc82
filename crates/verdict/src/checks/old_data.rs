//! Judges the sample of old keys that the nodes returned at the end.
//!
//! A key has at most two writes: its loading, and one overwrite or delete. So each answer says which of them are missing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use checker::{AnomalyKind, Valid};
use serde_json::json;
use workloads::allowances::When;

use crate::checks::{Input, Output, verdict};
use crate::failures::Detection;
use records::old_data::{OldData, OldKey, WrongAnswer};
use util::counts::{count, counted};

/// Most keys of each kind of anomaly that get a sentence.
const EXPLAINED: usize = 10;

/// Decides whether the database may lose a write of this time.
type MayLose<'a> = &'a dyn Fn(RangeInclusive<u64>) -> bool;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    Kept,
    Unread,
    /// A write is missing that the promises let the database lose.
    Excused,
    Wrong(AnomalyKind),
}

pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let preload = input.run.plan.stimulus.load.preload?;
    let ending = input.run.ending.as_ref()?;
    let unknown = |summary: String| Some(verdict(Valid::Unknown, summary).into());

    let (loaded_ns, sample) = match &ending.old_data {
        _ if ending.stopped_by_violation => return None,
        Some(OldData::NotLoaded(why)) => {
            return unknown(format!("the old data was not loaded: {why}"));
        }
        Some(OldData::Loaded { at_ns, sample }) if !sample.is_empty() => (*at_ns, sample),
        _ => return unknown("the old data was not read again".into()),
    };
    if let Some(gap) = &input.gap {
        return unknown(format!("the old data cannot be checked: {gap}"));
    }

    let may_lose = |time_ns: RangeInclusive<u64>| {
        let mut failovers = input.allowances.failovers.iter();
        let is_in_failover = failovers
            .any(|failover| failover.start <= *time_ns.end() && *time_ns.start() < failover.end);

        input.allowances.lost_writes != When::Never && is_in_failover
            || !input.losses.guarantee.keeps() && !input.losses.had_one_leader()
    };
    // A run compares its replicas if their reads may be stale.
    let has_fresh_reads = !ending.compares_replicas;
    let fates: Vec<Fate> = sample
        .iter()
        .map(|key| fate(key, loaded_ns, &may_lose, has_fresh_reads))
        .collect();
    let number_of = |wanted: Fate| fates.iter().filter(|fate| **fate == wanted).count();

    let mut wrong = BTreeMap::<&str, usize>::new();
    let mut sentences = Vec::new();
    let mut detections = Vec::new();
    for (key, fate) in sample.iter().zip(&fates) {
        let Fate::Wrong(kind) = *fate else { continue };
        let of_kind = wrong.entry(kind.name()).or_default();
        *of_kind += 1;

        if *of_kind <= EXPLAINED {
            let sentence = explain(key, input.allowances.partial_writes);
            let change = key.change.filter(|change| change.acknowledged_ns.is_some());
            let written_ns = change.map_or(loaded_ns, |change| change.began_ns);
            detections.push(Detection::old_key(kind, &key.key, written_ns, &sentence));
            sentences.push(sentence);
        }
    }

    let all = format!(
        "a sample of {} of the {}",
        sample.len(),
        counted(preload.keys, "old key")
    );
    let unread = number_of(Fate::Unread);
    let excused = number_of(Fate::Excused);
    let mut verdict = if let Some(first) = sentences.first() {
        let keys = counted(wrong.values().sum::<usize>(), "wrong key");
        verdict(Valid::No, format!("{all} has {keys}. {first}"))
    } else if unread > 0 {
        verdict(
            Valid::Unknown,
            format!("no node could read {unread} in {all}"),
        )
    } else if excused > 0 {
        let rule = input.losses.allowed_by();
        verdict(
            Valid::Yes,
            format!(
                "{all} lacks {}, which {rule} allows",
                counted(excused, "write")
            ),
        )
    } else {
        verdict(Valid::Yes, format!("{all} is right{}", coverage(sample)))
    };

    verdict.details = json!({"sample": sample.len(), "wrong": wrong, "excused": excused, "unread": unread, "examples": sentences});
    Some(Output {
        verdict,
        detections,
    })
}

fn fate(key: &OldKey, loaded_ns: u64, may_lose: MayLose<'_>, has_fresh_reads: bool) -> Fate {
    let answers = || key.found.values().copied();
    let mut ever = answers().chain(key.wrong_answer.iter().map(|answer| answer.value));
    if let Some(value) = ever.find(|value| key.is_unwritten(*value)) {
        return Fate::Wrong(match key.change {
            Some(change) if change.value == value => AnomalyKind::ReadOfFailedWrite,
            _ => AnomalyKind::UnwrittenValue,
        });
    }

    if key.found.is_empty() {
        return Fate::Unread;
    }
    if key.stayed_apart {
        return Fate::Wrong(AnomalyKind::DivergedReplicas);
    }
    if key.is_right() {
        return match key.wrong_answer {
            Some(_) if has_fresh_reads => Fate::Wrong(AnomalyKind::StaleRead),
            _ => Fate::Kept,
        };
    }

    let may_lack_change = key.change.is_none_or(|change| {
        change
            .acknowledged_ns
            .is_none_or(|end_ns| may_lose(change.began_ns..=end_ns))
    });
    let is_allowed = |value: Option<i64>| {
        key.may_hold(value) || may_lack_change && (value.is_some() || may_lose(0..=loaded_ns))
    };

    if !answers().any(is_allowed) {
        Fate::Wrong(AnomalyKind::AcknowledgedWriteLost)
    } else if key.is_disputed() {
        Fate::Wrong(AnomalyKind::DivergedReplicas)
    } else {
        Fate::Excused
    }
}

/// Says which nodes have answered, and how many changes their answers prove.
fn coverage(sample: &[OldKey]) -> String {
    let nodes: BTreeSet<&String> = sample.iter().flat_map(|key| key.found.keys()).collect();
    let describe = |node: &String| {
        let answers = sample
            .iter()
            .filter(|key| key.found.contains_key(node))
            .count();
        if answers == sample.len() {
            node.clone()
        } else {
            format!("{node} (only {})", count(answers as u64))
        }
    };
    let nodes: Vec<String> = nodes.into_iter().map(describe).collect();

    let (overwrites, deletes): (Vec<_>, Vec<_>) = sample
        .iter()
        .filter_map(|key| key.change)
        .filter(|change| change.acknowledged_ns.is_some())
        .partition(|change| change.value.is_some());

    format!(
        " at {}, with {} and {}",
        nodes.join(", "),
        counted(overwrites.len(), "overwrite"),
        counted(deletes.len(), "delete")
    )
}

/// Uses the words of the check `kept` where it can, because the patterns of known entries have those.
fn explain(key: &OldKey, has_partial_writes: bool) -> String {
    let moment = |ns: u64| format!("{:.3} s", ns as f64 / 1e9);
    let mut text = format!("The old key {} was loaded with {}.", key.key, key.loaded);

    if let Some(change) = key.change {
        let what = change
            .value
            .map_or("delete".into(), |value| format!("overwrite with {value}"));
        text += &match change.acknowledged_ns {
            Some(at_ns) => format!(" Its {what} was acknowledged at {}.", moment(at_ns)),
            None if change.has_failed => {
                format!(" Its {what} at {} failed.", moment(change.began_ns))
            }
            None => format!(
                " Its {what} at {} was not acknowledged.",
                moment(change.began_ns)
            ),
        };
    }

    let is_past = |answer: &&WrongAnswer| key.found.get(&answer.node) != Some(&answer.value);
    if let Some(WrongAnswer { node, value }) = key.wrong_answer.as_ref().filter(is_past) {
        let found = match value {
            None => "no value".into(),
            Some(protocol::TORN) => "a torn or mixed value".into(),
            Some(value) => value.to_string(),
        };
        text += &format!(" A final read at {node} returned {found}.");
    }

    let mut nodes = BTreeMap::<Option<i64>, Vec<&str>>::new();
    for (node, value) in &key.found {
        nodes.entry(*value).or_default().push(node);
    }
    for (value, nodes) in &nodes {
        let state = match value {
            None => "is absent".into(),
            Some(protocol::TORN) => "holds a torn or mixed value".into(),
            Some(value) => format!("holds {value}"),
        };
        text += &format!(" The key {state} at {} in the end.", nodes.join(", "));
    }

    let broke_off = key
        .possible_change()
        .is_some_and(|change| change.acknowledged_ns.is_none() && change.value.is_some());
    if has_partial_writes && broke_off && nodes.contains_key(&None) {
        text +=
            " Nobody deleted it, but it had vanished by then, with an overwrite that broke off.";
    }
    text
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::seq::IndexedRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use records::old_data::Change;

    const LOADED_NS: u64 = 10;

    /// Returns the final states of all executions. Each write has its value, and whether it may be left out.
    fn executions(writes: &[(Option<i64>, bool)]) -> Vec<Option<i64>> {
        let execute = |chosen: usize| {
            let mut state = None;
            for (position, (value, is_optional)) in writes.iter().enumerate() {
                if !is_optional || (chosen >> position) & 1 == 1 {
                    state = *value;
                }
            }
            state
        };
        (0..1 << writes.len()).map(execute).collect()
    }

    #[test]
    fn a_key_is_wrong_exactly_if_no_execution_explains_its_answers() {
        for seed in 0..5000 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let change = rng.random_bool(0.8).then(|| Change {
                value: rng.random_bool(0.5).then_some(2),
                began_ns: 20,
                acknowledged_ns: rng.random_bool(0.5).then_some(30),
                has_failed: false,
            });
            let found = (0..rng.random_range(1..=3)).map(|node| {
                (
                    format!("n{node}"),
                    *[None, Some(1), Some(2), Some(3)].choose(rng).unwrap(),
                )
            });
            let key = OldKey {
                key: "k".into(),
                loaded: 1,
                change,
                found: found.collect(),
                wrong_answer: None,
                stayed_apart: false,
            };

            let explained = |loses_load: bool, loses_change: bool| {
                let mut writes = vec![(Some(1), loses_load)];
                writes.extend(change.map(|change| {
                    (
                        change.value,
                        loses_change || change.acknowledged_ns.is_none(),
                    )
                }));
                let states = executions(&writes);
                key.found
                    .values()
                    .filter(|value| states.contains(value))
                    .count()
            };
            let [loses_load, loses_change]: [bool; 2] = rng.random();
            let all = key.found.len();

            let expected = if explained(false, false) == all {
                Fate::Kept
            } else if explained(true, true) < all {
                Fate::Wrong(AnomalyKind::UnwrittenValue)
            } else if explained(loses_load, loses_change) == 0 {
                Fate::Wrong(AnomalyKind::AcknowledgedWriteLost)
            } else if key.found.values().all(|value| *value == key.found["n0"]) {
                Fate::Excused
            } else {
                Fate::Wrong(AnomalyKind::DivergedReplicas)
            };

            let may_lose = |time_ns: RangeInclusive<u64>| {
                if time_ns.contains(&LOADED_NS) {
                    loses_load
                } else {
                    loses_change
                }
            };
            assert_eq!(fate(&key, LOADED_NS, &may_lose, true), expected, "{key:?}");
        }
    }

    /// Returns the fate of a key that was loaded with 1, after these answers of one node.
    fn fate_after(change: Option<Change>, answers: &[Option<i64>], is_fresh: bool) -> Fate {
        let mut key = OldKey {
            key: "k".into(),
            loaded: 1,
            change,
            found: BTreeMap::new(),
            wrong_answer: None,
            stayed_apart: false,
        };
        for answer in answers {
            key.note("n1".into(), *answer);
        }
        fate(&key, LOADED_NS, &|_| false, is_fresh)
    }

    #[test]
    fn a_right_answer_excuses_only_a_lag_that_is_allowed() {
        let late = [None, Some(1)];
        assert_eq!(fate_after(None, &late, false), Fate::Kept);
        assert_eq!(
            fate_after(None, &late, true),
            Fate::Wrong(AnomalyKind::StaleRead)
        );

        let torn = [None, Some(protocol::TORN), None, Some(1)];
        assert_eq!(
            fate_after(None, &torn, false),
            Fate::Wrong(AnomalyKind::UnwrittenValue)
        );
    }

    #[test]
    fn a_failed_change_must_leave_no_trace() {
        let failed = |value| {
            Some(Change {
                value,
                began_ns: 20,
                acknowledged_ns: None,
                has_failed: true,
            })
        };

        assert_eq!(fate_after(failed(Some(2)), &[Some(1)], true), Fate::Kept);
        assert_eq!(
            fate_after(failed(Some(2)), &[Some(2)], true),
            Fate::Wrong(AnomalyKind::ReadOfFailedWrite)
        );
        assert_eq!(
            fate_after(failed(None), &[None], true),
            Fate::Wrong(AnomalyKind::AcknowledgedWriteLost)
        );
    }
}
