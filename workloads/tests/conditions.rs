//! Judges mismatches that name no value. The oracle tries every order of the operations.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Event, History, Kind, Process, Valid};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::json;
use workloads::allowances::{Allowances, Reads, When};
use workloads::conditions::with_mismatches;
use workloads::{Context, Load, Next, Op, Terms};

#[derive(Clone, Copy, Debug)]
enum Act {
    Read(Option<i64>),
    Write(i64),
    Cas(Option<i64>, i64),
    Mismatch(Option<i64>),
}

#[derive(Clone, Copy, Debug)]
struct Call {
    act: Act,
    start: usize,
    end: usize,
    is_unknown: bool,
}

/// Returns up to seven calls. The one with number n writes n.
fn random(rng: &mut StdRng, kinds: u32) -> Vec<Call> {
    let count = rng.random_range(2..=7);
    let mut times: Vec<usize> = (0..2 * count).collect();
    times
        .chunks_mut(rng.random_range(2..8))
        .for_each(|near| near.shuffle(rng));

    let mut values = vec![None];
    let mut calls = Vec::new();
    for (new, pair) in (1..).zip(times.chunks(2)) {
        let recent = &values[values.len().saturating_sub(2)..];
        let old = *recent.choose(rng).expect("there is the first value");
        let act = match rng.random_range(0..kinds) {
            0 => Act::Write(new),
            1 => Act::Mismatch(old),
            2 => Act::Read(old),
            _ => Act::Cas(old, new),
        };

        let writes = matches!(act, Act::Write(_) | Act::Cas(..));
        values.extend(writes.then_some(Some(new)));
        calls.push(Call {
            act,
            start: pair[0].min(pair[1]),
            end: pair[0].max(pair[1]),
            is_unknown: writes && rng.random_bool(0.3),
        });
    }
    calls
}

fn history(calls: &[Call]) -> History {
    let mut events = Vec::new();
    for (client, call) in (0..).zip(calls) {
        let (f, value, outcome) = match call.act {
            Act::Read(found) => ("read", json!(found), Kind::Ok),
            Act::Write(new) => ("write", json!(new), Kind::Ok),
            Act::Cas(old, new) => ("cas", json!([old, new]), Kind::Ok),
            Act::Mismatch(old) => ("cas", json!([old, 100 + client]), Kind::Fail),
        };
        let outcome = if call.is_unknown { Kind::Info } else { outcome };

        for (at, kind) in [(call.start, Kind::Invoke), (call.end, outcome)] {
            events.push(Event {
                key: Some("k".into()),
                error: (kind == Kind::Fail).then(|| MISMATCH.into()),
                ..Event::new(at as u64, Process::Client(client), kind, f, value.clone())
            });
        }
    }

    events.sort_by_key(|event| event.index);
    History::new(events).expect("the events fit together")
}

fn has_order(value: Option<i64>, left: &[Call]) -> bool {
    let can_be_next = |(at, next): (usize, &Call)| {
        let rest = [&left[..at], &left[at + 1..]].concat();
        let after = match next.act {
            Act::Read(found) => (value == found).then_some(value),
            Act::Write(new) => Some(Some(new)),
            Act::Cas(old, new) => (value == old).then_some(Some(new)),
            Act::Mismatch(old) => (value != old).then_some(value),
        };

        rest.iter()
            .all(|other| other.is_unknown || other.end > next.start)
            && after.is_some_and(|value| has_order(value, &rest))
    };
    left.iter().all(|call| call.is_unknown) || left.iter().enumerate().any(can_be_next)
}

fn passes(calls: &[Call], spurious: When, reads: Reads) -> bool {
    let allowances = Allowances {
        reads,
        ..Allowances::default()
    };
    let register = workloads::find("register").expect("a workload");
    let checker = register
        .checkers_allowing(&Terms::default(), &allowances)
        .remove(0);

    let verdict = with_mismatches(checker, spurious, &allowances).check(&history(calls));
    assert_eq!(verdict.undecided_by(), None, "{calls:#?}");
    verdict.valid != Valid::No
}

fn mismatches_and_others(calls: &[Call]) -> (Vec<Call>, Vec<Call>) {
    calls
        .iter()
        .partition(|call| matches!(call.act, Act::Mismatch(_)))
}

#[test]
fn a_history_passes_exactly_if_some_order_gives_each_mismatch_another_value() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut right = 0;
    let mut wrong_by_mismatch = 0;

    for _ in 0..crate::size(6000, 300_000) {
        let calls = random(&mut rng, 4);
        let (mismatches, others) = mismatches_and_others(&calls);
        let is_right = has_order(None, &calls);
        let others_are_right = has_order(None, &others);

        assert_eq!(
            passes(&calls, When::Never, Reads::Linearizable),
            is_right,
            "{calls:#?}"
        );
        assert_eq!(
            passes(&calls, When::Always, Reads::Linearizable),
            others_are_right,
            "{calls:#?}"
        );
        right += u32::from(is_right && !mismatches.is_empty());
        wrong_by_mismatch += u32::from(others_are_right && !is_right);
    }
    assert!(
        right > 500 && wrong_by_mismatch > 500,
        "{right} {wrong_by_mismatch}"
    );
}

#[test]
fn under_read_after_write_each_mismatch_needs_only_an_order_of_its_own() {
    let mut rng = StdRng::seed_from_u64(2);
    let mut only_regular = 0;

    for _ in 0..crate::size(6000, 300_000) {
        let calls = random(&mut rng, 2);
        let (mismatches, writes) = mismatches_and_others(&calls);
        let is_regular = mismatches
            .chunks(1)
            .all(|mismatch| has_order(None, &[&writes, mismatch].concat()));

        assert_eq!(
            passes(&calls, When::Never, Reads::ReadAfterWrite),
            is_regular,
            "{calls:#?}"
        );
        only_regular += u32::from(is_regular && !has_order(None, &calls));
    }
    assert!(only_regular > 5, "{only_regular}");
}

#[test]
fn a_lone_client_sends_true_and_false_conditions_of_both_forms() {
    let context = Context {
        time: Duration::ZERO,
        worker: 0,
    };

    for name in ["register", "counter", "queue", "lock"] {
        let mut generator = workloads::find(name)
            .expect("a workload")
            .generator(&Load::USUAL);
        let mut values = BTreeMap::new();
        let mut seen = BTreeSet::new();

        for _ in 0..100 {
            let Next::Invoke(request) = generator.next(&context) else {
                panic!("{name} has no operation");
            };
            let mut event = Event::new(
                0,
                Process::Client(0),
                Kind::Invoke,
                request.op.f(),
                request.op.value(),
            );
            event.key = request.op.key().cloned();
            generator.update(&event);

            event.kind = Kind::Ok;
            let value = values.entry(event.key.clone()).or_insert(None);
            match request.op {
                Op::Write { value: new, .. } => *value = Some(new),
                Op::Cas { old, new, .. } => {
                    seen.insert((old.is_none(), old == *value));
                    if old == *value {
                        *value = Some(new);
                    } else {
                        event.kind = Kind::Fail;
                        event.error = Some(MISMATCH.into());
                    }
                }
                _ => event.value = json!(value),
            }
            generator.update(&event);
        }
        assert_eq!(seen.len(), 4, "{name}: {seen:?}");
    }
}
