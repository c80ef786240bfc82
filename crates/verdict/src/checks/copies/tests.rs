//! The comparison against an oracle that tries every order of every set of transactions.

use std::time::Duration;

use checker::{Event, Kind, Process};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::*;

const DEMANDS: Demands = Demands {
    before_ns: 25,
    ended_ns: 26,
    only_survivors: false,
    is_consistent: true,
    acknowledged: None,
};

#[derive(Debug)]
struct Txn {
    steps: Value,
    time_ns: Range<u64>,
    end: Kind,
}

fn writes_of(txns: &[Txn]) -> Writes {
    let mut writes = Writes::default();
    for (number, txn) in txns.iter().enumerate() {
        let f = if txn.steps.is_array() {
            "txn"
        } else {
            "transfer"
        };
        let event = |kind, ns| Event {
            time: Duration::from_nanos(ns),
            ..Event::new(0, Process::Nemesis, kind, f, txn.steps.clone())
        };
        writes.add(
            number,
            &event(Kind::Invoke, txn.time_ns.start),
            &event(txn.end, txn.time_ns.end),
        );
    }
    writes
}

fn flaws(writes: &Writes, contents: &Value, demands: Demands) -> Vec<FlawKind> {
    let contents: Contents = serde_json::from_value(contents.clone()).unwrap();
    compare(&contents, writes, demands)
        .flaws
        .into_iter()
        .map(|(kind, _)| kind)
        .collect()
}

fn apply(state: &mut Value, step: &Value) {
    let slot = &mut state[step[1].as_str().unwrap()];
    match slot.as_array_mut() {
        Some(list) => list.push(step[2].clone()),
        None => *slot = step[2].clone(),
    }
}

/// Collects each state that whole transactions can leave, with all that were acknowledged in time.
fn right_states(state: &Value, left: &[&Txn], latest_start_ns: u64, all: &mut Vec<Value>) {
    let ended_before = |txn: &Txn, ns| txn.end == Kind::Ok && txn.time_ns.end < ns;
    if !left.iter().any(|txn| ended_before(txn, DEMANDS.before_ns)) {
        all.push(state.clone());
    }
    for (position, txn) in left.iter().enumerate() {
        // Only the replay of an archive brings a delete from after the backup, and that skips nothing.
        let is_late_delete =
            txn.time_ns.start > DEMANDS.ended_ns && txn.steps.to_string().contains("delete");
        if is_late_delete
            && left
                .iter()
                .any(|other| ended_before(other, txn.time_ns.start))
        {
            continue;
        }

        if txn.end != Kind::Fail && !ended_before(txn, latest_start_ns) {
            let mut state = state.clone();
            txn.steps
                .as_array()
                .unwrap()
                .iter()
                .for_each(|step| apply(&mut state, step));
            let rest = [&left[..position], &left[position + 1..]].concat();
            right_states(&state, &rest, latest_start_ns.max(txn.time_ns.start), all);
        }
    }
}

/// Overlaps, unknown outcomes and deletes can hide a flaw. Plain transactions have none of them.
fn draw(rng: &mut StdRng, is_plain: bool) -> Vec<Txn> {
    let txn = |number: u64| {
        let step = |step: u64| match rng.random_range(0..if is_plain { 3 } else { 4 }) {
            0 => json!(["w", "x", 10 * number + step]),
            1 => json!(["w", "y", 10 * number + step]),
            2 => json!(["append", "list", 10 * number + step]),
            _ => json!(["delete", "x"]),
        };
        Txn {
            steps: (1..=2).map(step).collect(),
            time_ns: 10 * number..10 * number + rng.random_range(1..if is_plain { 9 } else { 30 }),
            end: [Kind::Ok, Kind::Ok, Kind::Fail, Kind::Info]
                [rng.random_range(0..if is_plain { 3 } else { 4 })],
        }
    };
    (0..4).map(txn).collect()
}

#[test]
fn every_right_backup_passes_and_every_wrong_one_of_plain_transactions_fails() {
    let empty = json!({"x": null, "y": null, "list": []});
    let mut wrong = 0;

    for seed in 0..1000 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let is_plain = seed % 2 == 0;
        let txns = draw(rng, is_plain);
        let writes = writes_of(&txns);

        let mut right = Vec::new();
        right_states(&empty, &txns.iter().collect::<Vec<_>>(), 0, &mut right);
        for state in &right {
            assert_eq!(flaws(&writes, state, DEMANDS), [], "{state} after {txns:?}");
        }

        let mut torn = empty.clone();
        let steps = txns.iter().flat_map(|txn| txn.steps.as_array().unwrap());
        steps
            .filter(|_| rng.random_bool(0.7))
            .for_each(|step| apply(&mut torn, step));
        if is_plain && !right.contains(&torn) {
            assert_ne!(flaws(&writes, &torn, DEMANDS), [], "{torn} after {txns:?}");
            wrong += 1;
        }
    }
    assert!(wrong > 100, "{wrong}");
}

#[test]
fn each_flaw_has_its_name_and_the_clusters_own_are_not_repeated() {
    let txn = |steps, time_ns| Txn {
        steps,
        time_ns,
        end: Kind::Ok,
    };
    let mut writes = writes_of(&[
        txn(json!([["w", "early", 1]]), 0..1),
        txn(json!([["append", "list", 2], ["w", "x", 3]]), 30..31),
        txn(json!({"from": "a0", "to": "a1", "amount": 5}), 32..33),
    ]);
    let lenient = Demands {
        only_survivors: true,
        is_consistent: false,
        ..DEMANDS
    };

    for (contents, kind) in [
        (json!({"early": null}), FlawKind::MissingWrites),
        (json!({"early": 7}), FlawKind::UnwrittenValue),
        (json!({"list": [2, 2]}), FlawKind::UnwrittenValue),
        (
            json!({"list": [2], "x": null}),
            FlawKind::PartialTransaction,
        ),
        (json!({"a0": -5, "a1": null}), FlawKind::PartialTransaction),
    ] {
        assert_eq!(flaws(&writes, &contents, DEMANDS), [kind]);
        assert_eq!(flaws(&writes, &contents, lenient), []);
    }

    writes.at_end.insert("early".into(), json!(1));
    assert_eq!(
        flaws(&writes, &json!({"early": null}), lenient),
        [FlawKind::MissingWrites]
    );
}

#[test]
fn a_later_delete_excuses_an_absent_key_only_if_the_restore_went_that_far() {
    let txn = |steps, time_ns| Txn {
        steps,
        time_ns,
        end: Kind::Ok,
    };
    let writes = writes_of(&[
        txn(json!([["w", "x", 1]]), 0..1),
        txn(json!([["w", "later", 2]]), 30..31),
        txn(json!([["delete", "x"]]), 40..41),
    ]);

    let replayed = json!({"x": null, "later": 2});
    assert_eq!(flaws(&writes, &replayed, DEMANDS), []);

    let empty = json!({"x": null, "later": null});
    assert_eq!(flaws(&writes, &empty, DEMANDS), [FlawKind::MissingWrites]);
}

#[test]
fn a_backup_after_a_transfer_needs_accounts() {
    let flaws_after = |time_ns| {
        let writes = writes_of(&[Txn {
            steps: json!({"from": "a0", "to": "a1", "amount": 5}),
            time_ns,
            end: Kind::Ok,
        }]);
        flaws(&writes, &json!({"a0": null, "a1": null}), DEMANDS)
    };

    assert_eq!(flaws_after(0..1), [FlawKind::MissingWrites]);
    assert_eq!(flaws_after(20..30), []);
}

#[test]
fn only_a_failover_in_progress_lets_a_backup_lag() {
    let backup = Backup {
        number: 1,
        node: "n1".into(),
        began_ns: 50,
        ended_ns: 60,
    };
    assert_eq!(due_ns(&backup, &[10..20, 55..70]), 50);
    assert_eq!(due_ns(&backup, &[10..20, 40..55]), 40);
}
