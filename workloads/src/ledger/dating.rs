//! Chooses the lost writes that lie nearest to their cause, and finds the last read that showed each.
//!
//! A key that vanishes loses every write that it ever had. Its first one may be minutes older than the cause.

use std::cmp::Reverse;
use std::collections::HashMap;

use checker::{Event, History, Outcome};
use serde_json::Value;

use super::{Effect, Lost, access};

/// A lost write, and the time until which the database certainly had it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dated<'a> {
    /// The write.
    pub lost: &'a Lost,
    /// Event that invoked the last read which showed it, before any read lacked it.
    pub last_shown: Option<usize>,
}

/// Records whether reads found a key, and since when they find it empty.
#[derive(Clone, Copy, Default)]
struct Presence {
    was_seen: bool,
    /// Event that invoked the read from which on all reads found nothing.
    empty_since: Option<usize>,
}

/// The order in which losses are explained. Within a kind, the number is the event that invoked the write.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    /// The key has kept older writes, so the trouble began with the first lost one.
    Partial(usize),
    /// The key had a value and has vanished. The trouble came after the last of these writes.
    Vanished(Reverse<usize>),
    /// No read has ever found the key, so it may not have lasted at all.
    NeverSeen(usize),
}

/// Returns the `most` writes that say best when the loss happened, the best first. `lost` must be in the order of
/// invocations. Takes two passes over the history.
pub fn date<'a>(history: &History, lost: &[&'a Lost], most: usize) -> Vec<Dated<'a>> {
    if lost.is_empty() {
        return Vec::new();
    }

    let keys = presence(history, lost);
    let mut ranked = rank(lost, &keys);

    // One transaction may write several keys, so the key breaks ties.
    ranked.sort_by_key(|&(rank, write)| (rank, &write.key));
    ranked.truncate(most);

    let chosen = ranked.into_iter().map(|(_, write)| write);
    last_sightings(history, chosen)
}

/// Returns the invocation and the reply of each successful operation, in the order of invocations.
fn answered(history: &History) -> impl Iterator<Item = (Event, Event)> {
    let operations = history.operations().iter();
    let successful = operations.filter(|operation| operation.outcome == Outcome::Ok);

    successful.filter_map(|operation| {
        let reply = history.completion(operation)?;
        Some((history.invocation(operation), reply))
    })
}

fn presence<'a>(history: &History, lost: &[&'a Lost]) -> HashMap<&'a str, Presence> {
    let mut keys = HashMap::new();
    for write in lost {
        keys.insert(write.key.as_str(), Presence::default());
    }

    for (invocation, reply) in answered(history) {
        for (key, found) in access::reads(&invocation, &reply) {
            let Some(presence) = keys.get_mut(key) else {
                continue;
            };

            if found.is_null() || found.as_array().is_some_and(Vec::is_empty) {
                (presence.empty_since).get_or_insert(invocation.index as usize);
            } else {
                presence.was_seen = true;
                presence.empty_since = None;
            }
        }
    }
    keys
}

/// Ranks each write of a key that still exists, and one write of each other key. That is the last before the key was
/// found empty, or the first if no read has ever found the key.
fn rank<'a>(all: &[&'a Lost], keys: &HashMap<&str, Presence>) -> Vec<(Rank, &'a Lost)> {
    let mut ranked = Vec::new();
    let mut of_empty_keys: HashMap<&str, &Lost> = HashMap::new();

    for &lost in all {
        let presence = keys[&*lost.key];
        let Some(empty_since) = presence.empty_since else {
            ranked.push((Rank::Partial(lost.invoked), lost));
            continue;
        };

        let chosen = of_empty_keys.entry(&lost.key).or_insert(lost);
        if presence.was_seen && lost.invoked < empty_since {
            *chosen = lost;
        }
    }

    for (key, lost) in of_empty_keys {
        let rank = if keys[key].was_seen {
            Rank::Vanished(Reverse(lost.invoked))
        } else {
            Rank::NeverSeen(lost.invoked)
        };
        ranked.push((rank, lost));
    }

    ranked
}

fn last_sightings<'a>(history: &History, chosen: impl Iterator<Item = &'a Lost>) -> Vec<Dated<'a>> {
    let mut all = Vec::from_iter(chosen.map(|lost| Sightings::new(history, lost)));

    for (invocation, reply) in answered(history).filter(|(invocation, _)| !invocation.is_final) {
        // An account would take a transaction that also writes for the lost write itself.
        let only_reads = access::writes(&invocation, &reply).is_empty();

        for (key, found) in access::reads(&invocation, &reply) {
            for sightings in &mut all {
                if sightings.dated.lost.key == key {
                    sightings.note(invocation.index as usize, found, only_reads);
                }
            }
        }
    }

    all.into_iter().map(|sightings| sightings.dated).collect()
}

/// Follows one lost write through the reads of its key.
struct Sightings<'a> {
    dated: Dated<'a>,
    /// Event that acknowledged the write.
    acknowledged: usize,
    /// A deposed leader may go on showing a write that is lost already, so no sighting counts after a miss.
    was_missed: bool,
}

impl<'a> Sightings<'a> {
    fn new(history: &History, lost: &'a Lost) -> Sightings<'a> {
        let operations = history.operations();
        let write = &operations[operations.partition_point(|one| one.invoke() < lost.invoked)];

        Sightings {
            dated: Dated {
                lost,
                last_shown: None,
            },
            acknowledged: write.complete().unwrap_or(usize::MAX),
            was_missed: false,
        }
    }

    /// Takes a read of the key, which this event has invoked.
    fn note(&mut self, invoked: usize, found: &Value, only_reads: bool) {
        if self.was_missed || invoked < self.acknowledged {
            return;
        }

        let written = self.dated.lost.effect.value();
        let is_written = |value: &Value| value.as_i64() == written;
        let shows_it = match self.dated.lost.effect {
            Effect::Append(_) => found
                .as_array()
                .is_some_and(|list| list.iter().any(is_written)),
            _ => is_written(found),
        };

        self.was_missed = !shows_it;
        if shows_it && only_reads {
            self.dated.last_shown = Some(invoked);
        }
    }
}

#[cfg(test)]
mod tests {
    use checker::{Kind, Process};
    use serde_json::json;

    use super::*;
    use crate::ledger::Ledger;

    /// Dates the losses of a story, in which one thing happens after the other: `w a 1` writes, `r a 1` reads, `f a 1` is
    /// a final read, `+ a 1` appends, and `l a [1]` and `L a [1]` read a list. Returns each explained write, with the
    /// position of the step that last showed it.
    fn dated(story: &str) -> Vec<(i64, Option<usize>)> {
        let mut events = Vec::new();
        for step in story.split(", ") {
            let [verb, key, value] = Vec::from_iter(step.split(' '))[..] else {
                panic!("{step}");
            };
            let value: Value = serde_json::from_str(value).unwrap();
            let (f, value) = match verb {
                "w" => ("write", value),
                "r" | "f" => ("read", value),
                "+" => ("txn", json!([["append", key, value]])),
                _ => ("txn", json!([["r", key, value]])),
            };

            for kind in [Kind::Invoke, Kind::Ok] {
                let index = events.len() as u64;
                events.push(Event {
                    key: (f != "txn").then(|| key.into()),
                    node: Some("n1".into()),
                    is_final: ["f", "L"].contains(&verb),
                    ..Event::new(index, Process::Client(0), kind, f, value.clone())
                });
            }
        }

        let history = History::new(events).unwrap();
        let audit = Ledger::of(&history).audit();
        let all = date(&history, &Vec::from_iter(&audit.lost), 3);

        let short = |dated: &Dated<'_>| {
            let step = dated.last_shown.map(|event| event / 2);
            (dated.lost.effect.value().unwrap(), step)
        };
        all.iter().map(short).collect()
    }

    #[test]
    fn a_vanished_key_is_dated_from_its_last_write_and_its_last_sighting() {
        let register = "w a 1, r a 1, w a 2, r a 2, r a 2, f a null";
        assert_eq!(dated(register), [(2, Some(4))]);

        let list = "+ a 1, + a 2, l a [1,2], L a null";
        assert_eq!(dated(list), [(2, Some(2))]);
    }

    #[test]
    fn writes_that_a_vanished_key_never_shows_do_not_move_the_date() {
        let story = "w a 1, r a 1, w a 2, r a null, w a 3, r a null, w a 4, f a null";
        assert_eq!(dated(story), [(2, None)]);
    }

    #[test]
    fn a_key_that_no_read_has_found_is_dated_from_its_first_write() {
        assert_eq!(dated("w a 1, w a 2, f a null"), [(1, None)]);
    }

    #[test]
    fn a_key_that_goes_back_is_dated_from_its_first_lost_write() {
        let story = "w a 1, w a 2, w a 3, w a 4, w a 5, f a 1";
        assert_eq!(dated(story), [(2, None), (3, None), (4, None)]);
    }

    #[test]
    fn no_sighting_counts_after_a_read_that_lacked_the_write() {
        let story = "+ a 1, + a 2, l a [1,2], l a [1], l a [1,2], L a [1]";
        assert_eq!(dated(story), [(2, Some(2))]);
    }

    #[test]
    fn the_key_that_was_in_use_last_comes_before_those_that_nobody_read() {
        let story =
            "w a 1, w b 2, r b 2, w c 3, r c 3, w d 4, f a null, f b null, f c null, f d null";
        assert_eq!(dated(story), [(3, Some(4)), (2, Some(2)), (1, None)]);
    }
}
