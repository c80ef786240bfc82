//! Tests of the difference between a lost write and a stale read.

use checker::Checker as _;
use checker::history::jsonl;
use checker::linearizable::Linearizable;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;

use super::*;

/// Judges a story of three nodes, in which one thing happens after the other, and returns its
/// violation. `n1 w 2` is a write, `r` a read, `f` a final read, `c 1 3` a compare-and-set, `o` a write
/// of another key. `n1 leads`, `n1 dies` and `n1 cut` are what the harness saw or did.
fn judged(story: &str) -> Option<Violation> {
    let (mut lines, mut observations, mut injections) = (String::new(), Vec::new(), Vec::new());
    for (at, part) in story.split(", ").enumerate() {
        let (words, time): (Vec<&str>, _) = (part.split(' ').collect(), at as u64 * 10);
        let (node, verb) = (words[0], words[1]);
        let number = |at: usize| json!(words[at].parse::<u64>().unwrap());
        let (f, key, value) = match verb {
            "w" => ("write", "k", number(2)),
            "r" | "f" => ("read", "k", number(2)),
            "c" => ("cas", "k", json!([number(2), number(3)])),
            "o" => ("write", "other", json!(at)),
            "cut" => {
                injections.push(json!({"id": at, "fault": "partition", "shape": "", "targets": [node],
                    "description": "", "parameters": null, "planned_ns": [0, 0], "injected_ns": [time, time]}));
                continue;
            }
            _ => {
                observations.push(match verb {
                    "leads" => json!({"kind": "transition", "time_ns": time, "node": node, "role": "leader", "term": at}),
                    _ => json!({"kind": "process", "time_ns": time, "node": node, "event": "killed"}),
                });
                continue;
            }
        };
        for (kind, time) in [("invoke", time + 1), ("ok", time + 2)] {
            let event = json!({"type": kind, "time": time, "process": at, "f": f, "key": key,
                "value": value, "node": node, "final": verb == "f"});
            lines += &format!("{event}\n");
        }
    }
    let history = jsonl::read("history", lines.as_bytes()).unwrap().history;
    let records = Records {
        history: &history,
        nodes: 3,
        audit: &workloads::ledger::Ledger::of(&history).audit(),
        injections: &serde_json::from_value::<Vec<_>>(injections.into()).unwrap(),
        observations: &serde_json::from_value::<Vec<_>>(observations.into()).unwrap(),
    };
    let mut verdicts = [Linearizable::default().check(&history)];
    name(&mut verdicts, &records);
    let violation = verdicts[0].violations.first()?.clone();
    assert!(verdicts[0].summary.contains(&violation.anomaly), "{story}");
    Some(violation)
}

fn named(story: &str) -> Option<String> {
    Some(judged(story)?.anomaly)
}

#[test]
fn a_rollback_of_several_writes_says_that_it_took_the_later_ones() {
    for (writes, are_several) in [("n1 w 2", false), ("n1 w 2, n1 w 3", true)] {
        let violation = judged(&format!("n1 w 1, {writes}, n2 r 1, n1 f 1")).unwrap();
        let words = violation.explanation;

        assert!(words.contains("write of 2 was rolled back"), "{words}");
        assert_eq!(
            words.ends_with("the later writes were lost with it."),
            are_several
        );
    }
}

#[test]
fn a_write_that_was_rolled_back_is_lost_though_a_later_write_hides_it() {
    for story in [
        "n1 leads, n1 w 1, n1 w 2, n1 r 2, n1 dies, n2 leads, n2 o, n2 r 1, n2 w 3, n1 f 3",
        "n1 leads, n1 w 1, n1 cut, n1 w 2, n2 leads, n2 o, n2 r 1, n1 r 2, n2 w 3, n1 f 3",
        "n1 w 1, n1 cut, n1 w 2, n1 r 2, n2 o, n2 r 1, n2 w 3, n1 f 3",
        "n1 w 1, n1 w 2, n3 r 2, n2 r 1, n3 c 1 3, n1 f 3",
        "n1 w 1, n1 w 2, n1 r 2, n2 r 1, n3 r 1, n1 r 1, n2 w 3, n1 f 3",
        "n1 w 1, n1 w 2, n1 r 2, n2 r 1, n1 f 1",
    ] {
        assert_eq!(named(story).unwrap(), LOST.name(), "{story}");
    }
}

#[test]
fn a_read_from_a_copy_that_is_behind_is_stale() {
    for story in [
        // A deposed leader.
        "n1 leads, n1 w 1, n1 cut, n2 leads, n2 w 2, n1 r 1, n1 r 1, n2 w 3, n1 f 3",
        // A new leader that has not yet applied its log.
        "n1 leads, n1 w 1, n1 w 2, n1 dies, n2 leads, n2 r 1, n2 w 3, n1 f 3",
        // A follower.
        "n1 leads, n1 w 1, n1 w 2, n2 o, n2 r 1, n2 r 1, n1 w 3, n1 f 3",
        "n1 w 1, n1 w 2, n1 cut, n2 o, n2 r 1, n2 w 3, n2 r 1, n1 f 3",
        "n1 w 1, n1 w 2, n2 r 1, n3 r 1, n1 r 1, n2 r 2, n2 w 3",
        "n1 w 1, n1 w 2, n2 r 1, n2 f 1, n1 f 2",
        // The write lives on in a compare-and-set.
        "n1 w 1, n1 w 2, n1 w 3, n1 cut, n2 o, n2 r 1, n1 c 3 4, n1 f 4, n2 f 4",
    ] {
        assert_eq!(named(story).unwrap(), STALE.name(), "{story}");
    }
}

/// The oracle is a database that keeps every write, and whose followers read at a random distance behind.
#[test]
fn a_database_that_rolls_nothing_back_never_loses_a_write() {
    let mut stale = 0;
    for seed in 0..300 {
        let mut dice = StdRng::seed_from_u64(seed);
        let (mut leader, mut last, mut applied) = (0, 1, [1; 3]);
        let mut story = vec!["n1 leads".to_string(), "n1 w 1".into()];
        for _ in 0..30 {
            let node = dice.random_range(0..3);
            let what = match dice.random_range(0..8) {
                0 => {
                    leader = node;
                    "leads".into()
                }
                1 => "o".into(),
                2 | 3 => {
                    last += 1;
                    format!("w {last}")
                }
                _ => format!("r {}", applied[node]),
            };
            applied[node] = dice.random_range(applied[node]..=last);
            if !what.starts_with(['r', 'l']) {
                applied[leader] = last;
            }
            story.push(format!("n{} {what}", node + 1));
        }
        let story = story.join(", ");
        let anomaly = named(&story);
        assert_ne!(anomaly.as_deref(), Some(LOST.name()), "{story}");
        stale += usize::from(anomaly.as_deref() == Some(STALE.name()));
    }
    assert!(stale > 100, "{stale}");
}
