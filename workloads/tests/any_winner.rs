//! Judges stores in which any write of a key may win a conflict.

use std::time::Duration;

use checker::{AnomalyKind, Event, History, Kind, Process, Valid, Verdict};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use workloads::allowances::{Allowances, Conflicts, When};
use workloads::ledger::{Audit, Ledger};
use workloads::{Terms, any_winner};

/// Operations on one key, of which none overlaps another.
struct Script {
    key: &'static str,
    events: Vec<Event>,
}

impl Script {
    fn on(key: &'static str) -> Script {
        Script {
            key,
            events: Vec::new(),
        }
    }

    fn then(mut self, outcome: Kind, f: &str, value: Value) -> Script {
        let argument = match (f, value[0][0].as_str()) {
            ("read", _) => Value::Null,
            (_, Some("r")) => json!([["r", self.key, null]]),
            _ => value.clone(),
        };

        let process = Process::Client(self.events.len() as u64);
        for (kind, value) in [(Kind::Invoke, argument), (outcome, value)] {
            let index = self.events.len() as u64;
            self.events.push(Event {
                time: Duration::from_millis(index),
                key: (f != "txn").then(|| self.key.into()),
                ..Event::new(index, process, kind, f, value)
            });
        }
        self
    }

    fn write(self, value: i64) -> Script {
        self.then(Kind::Ok, "write", json!(value))
    }

    fn add(self, element: i64) -> Script {
        let step = json!([["append", self.key, element]]);
        self.then(Kind::Ok, "txn", step)
    }

    fn list(self, elements: &[i64]) -> Script {
        let step = json!([["r", self.key, elements]]);
        self.then(Kind::Ok, "txn", step)
    }

    /// Adds two rounds of final reads, in which n1, n2 … find these values.
    fn final_reads(mut self, f: &str, found: &[Value]) -> Script {
        for (node, value) in (1..).zip(found).chain((1..).zip(found)) {
            self = self.then(Kind::Ok, f, value.clone());
            for event in self.events.iter_mut().rev().take(2) {
                event.is_final = true;
                event.node = Some(format!("n{node}").into());
            }
        }
        self
    }

    fn history(self) -> History {
        History::new(self.events).expect("the events fit together")
    }

    fn ledger(self, conflicts: Conflicts) -> Ledger {
        let ledger = Ledger::default().with_conflicts(conflicts);
        ledger.with(&self.history())
    }

    fn audit(self, conflicts: Conflicts) -> Audit {
        self.ledger(conflicts).audit()
    }
}

fn stale_reads() -> Allowances {
    Allowances {
        stale_reads: When::Always,
        ..Allowances::default()
    }
}

fn judge(workload: &str, script: Script) -> Verdict {
    let workload = workloads::find(workload).expect("a workload");
    any_winner::checkers(workload, &Terms::default(), &stale_reads())[0].check(&script.history())
}

#[test]
fn an_earlier_write_may_win_only_with_the_promise() {
    for (conflicts, lost, lost_conflicts) in
        [(Conflicts::Never, 2, 0), (Conflicts::AnyWinner, 0, 2)]
    {
        let script = Script::on("k").write(1).write(2).write(3);
        let ledger = script
            .final_reads("read", &[json!(1), json!(1)])
            .ledger(conflicts);
        let audit = ledger.audit();

        assert_eq!(audit.lost.len(), lost);
        assert_eq!(ledger.lost_conflicts(), lost_conflicts);
        assert!(audit.differences.is_empty());
    }
}

#[test]
fn a_key_must_keep_one_of_its_writes() {
    let absent = [Value::Null, Value::Null];

    let alone = Script::on("k").write(1).final_reads("read", &absent);
    assert_eq!(alone.audit(Conflicts::AnyWinner).lost.len(), 1);

    let both = Script::on("k")
        .write(1)
        .write(2)
        .final_reads("read", &absent);
    assert_eq!(both.audit(Conflicts::AnyWinner).lost.len(), 2);

    let deleted = Script::on("k")
        .then(Kind::Info, "delete", Value::Null)
        .write(1);
    assert!(
        deleted
            .final_reads("read", &absent)
            .audit(Conflicts::AnyWinner)
            .lost
            .is_empty()
    );
}

#[test]
fn replicas_must_choose_the_same_winner() {
    let script = Script::on("k").write(1).write(2);
    let audit = script
        .final_reads("read", &[json!(1), json!(2)])
        .audit(Conflicts::AnyWinner);

    assert!(audit.differences[0].is_certain);
}

#[test]
fn the_elements_of_a_set_are_no_rivals() {
    let script = Script::on("k").add(1).add(2);
    let audit = script
        .final_reads("txn", &[json!([["r", "k", [1]]])])
        .audit(Conflicts::AnyWinner);

    assert_eq!(audit.lost.len(), 1);
}

#[test]
fn two_compare_and_sets_may_replace_the_same_value() {
    for (workload, key) in [("register", "k"), ("counter", "k"), ("mix", "register-k")] {
        let script = Script::on(key)
            .then(Kind::Ok, "cas", json!([null, 1]))
            .then(Kind::Ok, "cas", json!([1, 2]))
            .then(Kind::Ok, "cas", json!([1, 3]));
        let verdict = judge(workload, script.then(Kind::Ok, "read", json!(2)));

        assert_eq!(verdict.valid, Valid::Yes, "{}", verdict.summary);
    }
}

#[test]
fn a_read_is_wrong_exactly_if_no_earlier_write_can_have_given_its_value() {
    let mut seen = Vec::new();

    for seed in 0..2000 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let outcomes = [(); 4].map(|()| *[Kind::Ok, Kind::Info, Kind::Fail].choose(rng).unwrap());
        let writes_before = rng.random_range(0..=outcomes.len());
        let found = rng.random_range(0..=outcomes.len());

        let mut script = Script::on("k");
        for value in 0..=outcomes.len() {
            if value == writes_before {
                script = script.then(Kind::Ok, "read", json!(found));
            }
            if let Some(outcome) = outcomes.get(value) {
                script = script.then(*outcome, "write", json!(value));
            }
        }

        let expected = match outcomes.get(found) {
            None => Some(AnomalyKind::UnwrittenValue),
            Some(Kind::Fail) => Some(AnomalyKind::ReadOfFailedWrite),
            Some(_) if found >= writes_before => Some(AnomalyKind::FutureValue),
            Some(_) => None,
        };
        let verdict = judge("register", script);
        let kind = verdict
            .violations
            .first()
            .and_then(|violation| violation.kind());
        assert_eq!(kind, expected, "seed {seed}");
        assert_eq!(
            verdict.valid == Valid::Yes,
            expected.is_none(),
            "seed {seed}"
        );

        if !seen.contains(&expected) {
            seen.push(expected);
        }
    }
    assert_eq!(seen.len(), 4);
}

#[test]
fn a_check_that_has_excused_stale_reads_claims_only_what_it_has_checked() {
    let set = Script::on("k").add(1).list(&[]).list(&[1]);
    let verdict = judge("set", set);
    assert!(
        verdict
            .summary
            .starts_with("Valid: no read had an element twice"),
        "{}",
        verdict.summary
    );

    let register = Script::on("k")
        .write(1)
        .write(2)
        .then(Kind::Ok, "read", json!(1));
    let checkers = workloads::find("register")
        .unwrap()
        .checkers_allowing(&Terms::default(), &stale_reads());
    let verdict = checkers[0].check(&register.history());
    assert!(
        verdict.summary.starts_with("Valid: not linearizable"),
        "{}",
        verdict.summary
    );
}
