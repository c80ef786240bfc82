//! Usual mistakes in clients, found in the history of a run with the workload `register`.
//!
//! No value is written twice there, so the value of a read names its write.

use std::collections::BTreeMap;

use checker::history::MISMATCH;
use checker::{Event, Kind, Process};
use smol_str::SmolStr;

/// What a history says about refused operations, and about mistakes of the client.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Number of writes and compare-and-sets that were refused, and whose value nobody ever saw.
    pub refused: u64,
    /// One sentence for each kind of mistake, with an example.
    pub mistakes: Vec<String>,
}

/// What can explain a read that returns an old value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OldReads {
    /// No way to read helps: the database has lost data, or has only one node.
    Database,
    /// The promises of the database allow it.
    Promises,
    /// The client may have asked a replica.
    Replica,
    /// The client may have asked another node than the leader.
    Follower,
}

/// Life of one written value.
struct Written {
    verb: SmolStr,
    /// Index of the event that began to write it.
    began: u64,
    /// How its operation ended. `None` while it runs.
    end: Option<Kind>,
    error: Option<SmolStr>,
    node: Option<SmolStr>,
    /// Index of the first event that proves that the value was there.
    seen: Option<u64>,
    /// True if another operation saw the value.
    read: bool,
}

/// Latest write of a key that had ended before a point of the history.
#[derive(Clone, Copy, Default)]
struct Latest {
    began: u64,
    value: i64,
}

/// Looks for mistakes. Time grows linearly with the history, apart from the lookup of a value.
pub fn find(events: impl Iterator<Item = Event>, old_reads: OldReads) -> Found {
    let mut written: BTreeMap<(SmolStr, i64), Written> = BTreeMap::new();
    let mut latest: BTreeMap<SmolStr, Latest> = BTreeMap::new();
    let mut reads: BTreeMap<Process, Latest> = BTreeMap::new();
    let mut stale = None;
    // Reads that succeeded, and those of them that found a value.
    let (mut succeeded, mut found_value) = (0, 0);
    for event in events {
        let Some(key) = event.key.clone() else {
            continue;
        };
        let (old, new) = values(&event);
        match event.kind {
            Kind::Invoke if event.f == "read" => {
                let before = latest.get(&key).copied().unwrap_or_default();
                reads.insert(event.process, before);
            }
            Kind::Invoke => {
                if let Some(new) = new {
                    let begun = Written {
                        verb: event.f.clone(),
                        began: event.index,
                        end: None,
                        error: None,
                        node: event.node.clone(),
                        seen: None,
                        read: false,
                    };
                    written.insert((key, new), begun);
                }
            }
            kind => {
                let observed = match (event.f.as_str(), kind) {
                    ("read", Kind::Ok) => event.value.as_i64(),
                    ("cas", Kind::Ok) => old,
                    _ => event.current.as_ref().and_then(|current| current.as_i64()),
                };
                if let Some(value) = observed
                    && let Some(write) = written.get_mut(&(key.clone(), value))
                {
                    write.seen.get_or_insert(event.index);
                    write.read = true;
                }
                if event.f == "read" && kind == Kind::Ok {
                    succeeded += 1;
                    found_value += u64::from(event.value.as_i64().is_some());
                    let before = reads.remove(&event.process).unwrap_or_default();
                    let seen =
                        observed.map_or(Some(0), |value| written.get(&(key.clone(), value))?.seen);
                    if before.began > 0 && seen.is_some_and(|seen| seen < before.began) {
                        stale.get_or_insert_with(|| old_read(&event, observed, before.value));
                    }
                    continue;
                }
                let Some(new) = new else { continue };
                let Some(write) = written.get_mut(&(key.clone(), new)) else {
                    continue;
                };
                write.end = Some(kind);
                write.error = event.error.clone();
                if kind == Kind::Ok {
                    write.seen.get_or_insert(event.index);
                    let last = latest.entry(key).or_default();
                    if write.began > last.began {
                        *last = Latest {
                            began: write.began,
                            value: new,
                        };
                    }
                }
            }
        }
    }
    if succeeded > 0 && found_value == 0 && !latest.is_empty() {
        let blind = format!(
            "none of {succeeded} reads found a value, although writes were acknowledged: compare path and value of client.read, or what the client program answers, with the replies of the database"
        );
        return Found {
            refused: 0,
            mistakes: vec![blind],
        };
    }
    let refused = |write: &&Written| write.end == Some(Kind::Fail);
    let mut found = Found {
        refused: (written.values().filter(refused))
            .filter(|write| !write.read)
            .count() as u64,
        mistakes: Vec::new(),
    };
    let broken = (written.iter()).filter(|(_, write)| write.end == Some(Kind::Fail) && write.read);
    let (repeated, uncertain): (Vec<_>, Vec<_>) =
        broken.partition(|(_, write)| write.error.as_deref() == Some(MISMATCH));
    found.mistakes.extend(repeated.first().map(|((key, value), write)| {
        format!(
            "a client repeats requests: {} reported that {key} held another value, yet its own {value} was read there; switch off the retries of the client library ({} such operations)",
            name(write), repeated.len()
        )
    }));
    found.mistakes.extend(uncertain.first().map(|((key, value), write)| {
        format!(
            "an unknown outcome is reported as failed: {} of {value} to {key} failed with '{}', yet {value} was read there; report this error as unknown ({} such operations)",
            name(write), write.error.as_deref().unwrap_or(""), uncertain.len()
        )
    }));
    let advice = match old_reads {
        OldReads::Database | OldReads::Promises => None,
        OldReads::Replica => Some("ask for linearizable reads"),
        OldReads::Follower => Some("ask for linearizable reads, or read from the leader"),
    };
    if let Some((stale, advice)) = stale.zip(advice) {
        found
            .mistakes
            .push(format!("{stale}; {advice}, if the database can do that"));
    }
    found
}

/// Returns the expected and the new value of a write or compare-and-set.
fn values(event: &Event) -> (Option<i64>, Option<i64>) {
    let item = |at: usize| event.value.get(at).and_then(|value| value.as_i64());
    match event.f.as_str() {
        "write" => (None, event.value.as_i64()),
        "cas" => (item(0), item(1)),
        _ => (None, None),
    }
}

fn name(write: &Written) -> String {
    let node = write.node.as_deref().unwrap_or("a node");
    format!("a {} at {node}", write.verb)
}

fn old_read(event: &Event, found: Option<i64>, newer: i64) -> String {
    let node = event.node.as_deref().unwrap_or("a node");
    let key = event.key.as_deref().unwrap_or("a key");
    let found = found.map_or("nothing".into(), |value| value.to_string());
    format!(
        "reads return old values: {node} answered that {key} holds {found}, after {newer} had been written and acknowledged"
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn history(lines: &[(u64, Kind, &str, Value, &str)]) -> Vec<Event> {
        let event = |(index, line): (usize, &(u64, Kind, &str, Value, &str))| {
            let (client, kind, f, value, error) = line;
            let mut event = Event::new(
                index as u64 + 1,
                Process::Client(*client),
                *kind,
                f,
                value.clone(),
            );
            event.key = Some("k".into());
            event.error = (!error.is_empty()).then(|| (*error).into());
            event
        };
        lines.iter().enumerate().map(event).collect()
    }

    fn only(lines: &[(u64, Kind, &str, Value, &str)]) -> String {
        let found = find(history(lines).into_iter(), OldReads::Follower);
        assert_eq!(found.mistakes.len(), 1, "{found:?}");
        found.mistakes[0].clone()
    }

    use Kind::{Fail, Info, Invoke, Ok};

    #[test]
    fn a_failed_write_that_is_read_later_was_not_certain() {
        let read = [
            (2, Invoke, "read", json!(null), ""),
            (2, Ok, "read", json!(5), ""),
        ];
        let write = |end, error| {
            let mut lines = vec![
                (1, Invoke, "write", json!(5), ""),
                (1, end, "write", json!(5), error),
            ];
            lines.extend(read.clone());
            lines
        };
        assert!(only(&write(Fail, "status 500")).contains("'status 500', yet 5 was read"));
        assert_eq!(
            find(
                history(&write(Info, "timed out")).into_iter(),
                OldReads::Follower
            ),
            Found::default()
        );
        let refused = find(
            history(&write(Fail, "full")[..2]).into_iter(),
            OldReads::Follower,
        );
        assert_eq!((refused.refused, refused.mistakes.len()), (1, 0));
    }

    #[test]
    fn reads_that_never_find_anything_are_a_mistake_of_the_file() {
        let lines = [
            (1, Invoke, "write", json!(5), ""),
            (1, Ok, "write", json!(5), ""),
            (2, Invoke, "read", json!(null), ""),
            (2, Ok, "read", json!(null), ""),
        ];
        assert!(only(&lines).contains("none of 1 reads found a value"));
    }

    #[test]
    fn a_mismatch_whose_own_value_is_there_was_repeated() {
        let lines = [
            (1, Invoke, "cas", json!([null, 5]), ""),
            (1, Fail, "cas", json!([null, 5]), "mismatch"),
            (2, Invoke, "cas", json!([5, 6]), ""),
            (2, Ok, "cas", json!([5, 6]), ""),
        ];
        assert!(only(&lines).contains("repeats requests"));
    }

    #[test]
    fn a_read_is_old_only_if_the_newer_write_began_after_its_value_was_there() {
        let lines = |second: [usize; 4]| {
            let all = [
                (1, Invoke, "write", json!(5), ""),
                (1, Ok, "write", json!(5), ""),
                (3, Invoke, "write", json!(6), ""),
                (3, Ok, "write", json!(6), ""),
            ];
            let mut lines: Vec<_> = second.iter().map(|&at| all[at].clone()).collect();
            lines.extend([
                (2, Invoke, "read", json!(null), ""),
                (2, Ok, "read", json!(5), ""),
            ]);
            lines
        };
        assert!(only(&lines([0, 1, 2, 3])).contains("holds 5, after 6"));
        let lost = find(
            history(&lines([0, 1, 2, 3])).into_iter(),
            OldReads::Database,
        );
        assert_eq!(lost, Found::default(), "no read brings lost data back");
        let concurrent = find(
            history(&lines([0, 2, 1, 3])).into_iter(),
            OldReads::Follower,
        );
        assert_eq!(concurrent, Found::default(), "6 may have come first");
    }
}
