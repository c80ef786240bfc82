//! Tests of what the first screen says, and of where its labels stand.

use std::time::Duration;

use checker::{AnomalyKind, Event, History, Involved, Process, Valid, Violation};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use regex::Regex;
use serde_json::json;

use super::*;
use crate::{bug_report, render};
use records::result::account::OwnWords;
use records::result::account::{Cut, Kind, Role};
use records::run::observation::Observation;
use verdict::failures::{Class, Symptom};
use verdict::fixture;
use verdict::fixture::register::{account_of, vanished_key};

#[test]
fn a_lost_append_shows_its_key_its_neighbours_and_the_first_read_without_it() {
    let transactions = [
        json!([["r", "other", [91, 92]], ["append", "k", 5]]),
        json!([["r", "k", [1, 2, 3, 4, 5, 6, 7]]]),
        json!([["r", "other", [91, 92]]]),
        json!([["append", "other", 93], ["r", "k", [1, 2, 3, 4]]]),
        json!([["r", "k", [1, 2, 3, 4, 8]]]),
    ];
    let mut events = Vec::new();
    for steps in transactions {
        for kind in [checker::Kind::Invoke, checker::Kind::Ok] {
            let index = events.len() as u64;
            events.push(Event {
                time: Duration::from_secs(index),
                node: Some("n1".into()),
                ..Event::new(index, Process::Client(0), kind, "txn", steps.clone())
            });
        }
    }

    let mut run = vanished_key(4);
    run.history = History::new(events).unwrap();
    let mut result = fixture::linearizable(&run);
    result.checker = "kept".into();
    result.valid = Valid::No;
    result.violations = vec![Violation {
        key: Some("k".into()),
        anomaly: AnomalyKind::AcknowledgedWriteLost.into(),
        explanation: "It is gone.".into(),
        prefix_end: 9,
        operations: [0, 1, 4]
            .map(|number| Involved::new(&run.history, number, number != 1))
            .into(),
    }];

    let account = account_of(&fixture::judged(run, [result]));
    let proof: Vec<&str> = account
        .proof()
        .iter()
        .map(|operation| operation.words.as_str())
        .collect();
    assert_eq!(
        proof,
        [
            "append 5 to k",
            "read k → […, 4, 5, 6, …]",
            "read k → […, 3, 4]"
        ]
    );
    assert_eq!(
        sentence(&account),
        "n1 acknowledged \"append 5 to k\" at 1.000 s, but the reply of n1 at 7.000 s lacks it."
    );
}

#[test]
fn a_command_is_headed_by_its_message_and_keeps_its_output() {
    let mut account = account_of(&vanished_key(15));
    account.detection.kind = Kind::OwnTest("driver.py exited with 1".into());
    account.detection.said = Some(OwnWords::Output {
        text: "row 7 is gone\ndone".into(),
        has_exited: true,
    });

    assert_eq!(headline(&account, None, 80), "row 7 is gone");
    assert_eq!(headline(&account, None, 10), "row 7 is…");
    assert!(
        bug_report::of_run("db", &account, None, "").contains("```text\nrow 7 is gone\ndone\n```")
    );
}

#[test]
fn a_command_is_headed_by_its_output_whatever_the_check_says() {
    let mut account = account_of(&vanished_key(15));
    account.detection.kind = Kind::OwnTest("driver.py gave up".into());

    for (has_exited, expected) in [(true, "row 7 is gone"), (false, "driver.py gave up on n1")] {
        account.detection.said = Some(OwnWords::Output {
            text: "row 7 is gone".into(),
            has_exited,
        });
        assert_eq!(headline(&account, None, 80), expected);
    }
}

#[test]
fn recorded_cuts_and_pauses_are_drawn_with_their_direction() {
    let mut run = vanished_key(15);
    run.main_phase_ended_ns = None;
    for (node, receiver) in [("n2", Some("n1")), ("n3", Some("n1")), ("n2", None)] {
        run.observations.push(Observation::Block {
            time_ns: 15_000_000_000,
            fault: 0,
            node: node.into(),
            receiver: receiver.map(String::from),
            is_blocked: true,
        });
    }

    let picture = picture(&account_of(&run));
    for label in [">n1 cannot hear n2, n3<", ">paused<", ">read → 120<"] {
        assert!(picture.contains(label), "{label} is missing in {picture}");
    }
}

#[test]
fn only_a_failed_run_offers_a_bug_report() {
    assert!(render(&vanished_key(15)).contains("Bug report"));
    assert!(!render(&fixture::calm()).contains("Bug report"));
}

#[test]
fn no_label_leaves_the_picture_or_covers_another() {
    let label =
        Regex::new(r#"<text x="(-?[0-9]+)" y="(-?[0-9]+)"[^>]* textLength="([0-9]+)""#).unwrap();
    let original = account_of(&vanished_key(15));

    for seed in 0..100 {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut account = original.clone();
        account.detection.explanation = Some(String::new());

        // Names of this length are not repeated in the diagrams, which have their own coordinates.
        account.scene.nodes = (0..rng.random_range(2..10usize))
            .map(|node| format!("{}{node}", "store-".repeat(rng.random_range(1..6))))
            .collect();
        for operation in &mut account.operations {
            operation.role = Role::Involved;
            operation.node = Some(account.scene.nodes[rng.random_range(0..2usize)].clone());
            operation.words =
                ["W", "read ", "値"][rng.random_range(0..3usize)].repeat(rng.random_range(1..90));
            operation.start_ns = 1u64 << rng.random_range(0..35u32);
            operation.end_ns = rng
                .random_bool(0.8)
                .then(|| operation.start_ns + (1u64 << rng.random_range(0..35u32)));

            account.scene.cuts.push(Cut {
                links: vec![[0, rng.random_range(1..account.scene.nodes.len())]],
                from_ns: operation.start_ns,
                to_ns: 2 * operation.start_ns,
            });
        }

        for width in [TIGHT, IN_FILE, ROOMY] {
            let (content, height) = svg::draw(&account, width);
            let labels: Vec<[i32; 3]> = label
                .captures_iter(&content.into_string())
                .map(|found| [1, 2, 3].map(|group| found[group].parse().unwrap()))
                .collect();
            assert!(labels.len() > 10, "seed {seed}");

            for (position, &[x, y, length]) in labels.iter().enumerate() {
                assert!(
                    x >= 0 && x + length <= width && (12..height).contains(&y),
                    "seed {seed}"
                );
                for &[other_x, other_y, other_length] in &labels[..position] {
                    let is_apart = (y - other_y).abs() >= 16
                        || x + length <= other_x
                        || other_x + other_length <= x;
                    assert!(is_apart, "seed {seed}, width {width}, at {x} {y}");
                }
            }
        }
    }
}

#[test]
fn any_other_failure_is_headed_by_a_short_summary_or_its_symptom() {
    let mut account = account_of(&vanished_key(15));
    account.detection.kind = Kind::Other;
    let symptom = Symptom::only(Class::LostWrite);

    for (summary, expected) in [
        (
            "the backup lacks 3 writes: k, l, m",
            "the backup lacks 3 writes: k, l, m",
        ),
        (
            "The key was loaded with 7 before the faults began. After the last heal, no node has it.",
            "an acknowledged write is lost (key k)",
        ),
    ] {
        account.detection.explanation = Some(summary.into());
        assert_eq!(headline(&account, Some(&symptom), 80), expected);
    }
}

#[test]
fn a_killed_command_is_not_headed_by_its_progress() {
    let mut account = account_of(&vanished_key(15));
    account.detection.kind = Kind::OwnTest("check.py killed by signal 11".into());
    account.detection.said = Some(OwnWords::Output {
        text: "row 7 is fine".into(),
        has_exited: false,
    });

    assert_eq!(
        headline(&account, None, 80),
        "check.py killed by signal 11 on n1"
    );
}

#[test]
fn only_its_own_cuts_stand_for_a_fault() {
    const MS: u64 = 1_000_000;
    let mut account = account_of(&vanished_key(15));
    account.scene.nodes = vec!["n1".into(), "n2".into()];
    account.faults[0].name = "flaky".into();
    account.faults[0].to_ns = Some(21_000 * MS);

    for (from_ms, to_ms, is_named) in [
        (15_010, 20_990, false),
        (15_010, 16_000, true),
        (20_000, 21_000, true),
    ] {
        account.scene.cuts = vec![Cut {
            links: vec![[0, 1]],
            from_ns: from_ms * MS,
            to_ns: to_ms * MS,
        }];
        assert_eq!(
            picture(&account).contains(">flaky<"),
            is_named,
            "{from_ms} to {to_ms}"
        );
    }
}

#[test]
fn a_node_is_not_drawn_as_the_leader_while_it_follows() {
    let mut run = vanished_key(15);
    for (second, role) in [(1, "leader"), (16, "follower"), (19, "leader")] {
        run.observations.push(Observation::Transition {
            time_ns: second * 1_000_000_000,
            node: "n1".into(),
            role: role.into(),
            term: 1,
            leader: None,
        });
    }

    let states = account_of(&run).scene.states;
    assert!(
        states.iter().any(|state| state.from_ns == 19_000_000_000),
        "{states:?}"
    );
}

#[test]
fn a_split_brain_is_blamed_on_the_partition_in_which_it_began() {
    let mut run = vanished_key(15);
    let mut events = Vec::new();
    for (second, node, verb, value) in [
        (1, "n1", "write", 1),
        (5, "n1", "write", 2),
        (19, "n1", "read", 2),
        (20, "n2", "read", 1),
    ] {
        for kind in [checker::Kind::Invoke, checker::Kind::Ok] {
            let index = events.len() as u64;
            let value = (kind == checker::Kind::Ok || verb == "write").then_some(value);
            events.push(Event {
                time: Duration::from_millis(second * 1_000 + index),
                key: Some("k".into()),
                node: Some(node.into()),
                ..Event::new(index, Process::Client(0), kind, verb, json!(value))
            });
        }
    }
    run.history = History::new(events).unwrap();
    let mut result = fixture::linearizable(&run);
    result.valid = Valid::No;
    result.violations = vec![Violation {
        key: Some("k".into()),
        anomaly: AnomalyKind::LostWrite.into(),
        explanation: "It is undone.".into(),
        prefix_end: 7,
        operations: [0, 1, 3]
            .map(|number| Involved::new(&run.history, number, true))
            .into(),
    }];

    let mut split = run.injections[0].clone();
    split.id = 1;
    split.fault = "partition".into();
    split.targets = vec!["n1".into()];
    split.injected_ns = Some([4_000_000_000; 2]);
    split.healed_ns = Some([6_000_000_000; 2]);
    run.injections[0].targets = vec!["n3".into()];
    run.injections.push(split);

    let account = account_of(&fixture::judged(run, [result]));
    assert!(
        suspect(&account)
            .unwrap()
            .starts_with("partition at 4.000 s")
    );
    assert!(picture(&account).contains(">write 2: acknowledged<"));
}

#[test]
fn an_axis_has_each_label_once() {
    let mut account = account_of(&vanished_key(22));
    for (position, operation) in (0..).zip(&mut account.operations) {
        operation.start_ns = 21_000_000_000 + 20_000 * position;
        operation.end_ns = Some(operation.start_ns + 10_000);
    }
    assert_eq!(picture(&account).matches(">21.000 s<").count(), 1);
}

#[test]
fn the_first_screen_lists_the_faults_of_the_interval_if_it_names_none() {
    let mut run = vanished_key(20);
    let mut kill = run.injections[0].clone();
    kill.id = 1;
    kill.fault = "kill".into();
    kill.injected_ns = Some([20_600_000_000; 2]);
    kill.healed_ns = Some([20_700_000_000; 2]);
    run.injections.push(kill);

    let result = fixture::linearizable(&run);
    let account = account_of(&fixture::judged(run, [result]));
    assert_eq!(
        suspect(&account).unwrap(),
        "Unknown: from 20.500 s to 21.010 s, several faults affected the nodes or the data of this failure: pause at 20.000 s, kill at 20.600 s."
    );
    assert!(!picture(&account).contains(">suspect<"));
}
