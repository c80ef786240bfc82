//! Compares the check of sessions with the definitions of its guarantees, on stores whose replicas lag.

use std::time::Duration;

use checker::{Event, History, Kind, Process, Valid};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use workloads::allowances::{Allowances, When};
use workloads::sessions::{Guarantee, Sessions};
use workloads::{Terms, Workload as _};

const CLIENTS: usize = 3;
const KEYS: usize = 3;

/// An operation that overlaps with no other one. The value of a write is its position.
#[derive(Clone, Copy, Debug)]
struct Step {
    client: usize,
    key: usize,
    is_write: bool,
    value: Option<usize>,
}

fn last_write(log: &[Step], key: usize) -> Option<usize> {
    log.iter()
        .rposition(|step| step.is_write && step.key == key)
}

/// Each read shows a prefix of the log. A share of the reads ignores how far its client has come.
fn steps(rng: &mut StdRng, count: usize, careless: f64) -> Vec<Step> {
    let mut log: Vec<Step> = Vec::new();
    let mut positions = [0; CLIENTS];

    for now in 0..count {
        let client = rng.random_range(0..CLIENTS);
        let key = rng.random_range(0..KEYS);
        let is_write = rng.random_bool(0.4);

        let least = if rng.random_bool(careless) {
            0
        } else {
            positions[client]
        };
        let position = if is_write {
            now + 1
        } else {
            rng.random_range(least..=now)
        };
        positions[client] = position.max(positions[client]);

        let value = if is_write {
            Some(now)
        } else {
            last_write(&log[..position], key)
        };
        log.push(Step {
            client,
            key,
            is_write,
            value,
        });
    }
    log
}

fn event(client: usize, kind: Kind, key: usize, is_write: bool, value: Value) -> Event {
    let verb = if is_write { "write" } else { "read" };
    Event {
        key: Some(format!("k{key}").into()),
        ..Event::new(0, Process::Client(client as u64), kind, verb, value)
    }
}

fn events(step: &Step) -> [Event; 2] {
    let argument = json!(step.value.filter(|_| step.is_write));
    [(Kind::Invoke, argument), (Kind::Ok, json!(step.value))]
        .map(|(kind, value)| event(step.client, kind, step.key, step.is_write, value))
}

fn history(events: impl IntoIterator<Item = Event>) -> History {
    let numbered = events.into_iter().zip(0..).map(|(event, index)| Event {
        index,
        time: Duration::from_millis(index),
        ..event
    });
    History::new(numbered).expect("the events fit together")
}

/// Lets each operation begin at some time after the last operation of its client.
fn overlapping(log: &[Step], rng: &mut StdRng) -> History {
    let mut all: Vec<Event> = Vec::new();
    for step in log {
        let [invocation, reply] = events(step);
        let free = all.iter().rposition(|event| event.process == reply.process);
        all.insert(
            rng.random_range(free.map_or(0, |at| at + 1)..=all.len()),
            invocation,
        );
        all.push(reply);
    }
    history(all)
}

fn judge(sessions: &Sessions, history: &History) -> Valid {
    let checkers = sessions.clone().checkers(&Allowances::default());
    checkers[0].check(history).valid
}

fn single(guarantees: &[Guarantee]) -> Sessions {
    Sessions {
        guarantees: guarantees.iter().copied().collect(),
        is_sequential: false,
    }
}

fn sequential() -> Sessions {
    Sessions {
        guarantees: [].into(),
        is_sequential: true,
    }
}

/// Returns true if the read at `now` must show the write at `write`, or a later one.
fn is_bound(sessions: &Sessions, log: &[Step], now: usize, write: usize) -> bool {
    let has = |guarantee| sessions.is_sequential || sessions.guarantees.contains(&guarantee);
    let has_read = |client: usize, write: usize, before: usize| {
        let mut earlier = log[..before].iter();
        earlier.any(|step| step.client == client && !step.is_write && step.value == Some(write))
    };
    let me = log[now].client;

    let mut later_writes = (write + 1..now).filter(|later| log[*later].is_write);
    sessions.is_sequential
        && later_writes.any(|later| log[later].client == me || has_read(me, later, now))
        || has(Guarantee::ReadYourWrites) && log[write].client == me
        || has(Guarantee::MonotonicReads) && has_read(me, write, now)
}

fn naive(sessions: &Sessions, log: &[Step]) -> Valid {
    let is_broken = (0..log.len()).filter(|now| !log[*now].is_write).any(|now| {
        let read = log[now];
        let is_missed = |write: &usize| {
            log[*write].is_write && log[*write].key == read.key && Some(*write) > read.value
        };
        (0..now)
            .filter(is_missed)
            .any(|write| is_bound(sessions, log, now, write))
    });
    if is_broken { Valid::No } else { Valid::Yes }
}

#[test]
fn each_set_of_guarantees_is_judged_as_its_definition_says() {
    let promises = [
        single(&[Guarantee::ReadYourWrites]),
        single(&[Guarantee::MonotonicReads]),
        single(&[Guarantee::ReadYourWrites, Guarantee::MonotonicReads]),
        sequential(),
    ];

    let mut failures = vec![0; promises.len()];
    for seed in 0..crate::size(400, 20_000) {
        let log = steps(&mut StdRng::seed_from_u64(seed), 24, 0.25);
        let history = history(log.iter().flat_map(events));

        for (sessions, failures) in promises.iter().zip(&mut failures) {
            let wanted = naive(sessions, &log);
            assert_eq!(
                judge(sessions, &history),
                wanted,
                "seed {seed}, {sessions:?}: {log:#?}"
            );
            *failures += usize::from(wanted == Valid::No);
        }
    }

    // Each promise finds something that the weaker ones allow.
    assert!(
        failures[0].max(failures[1]) < failures[2] && failures[2] < failures[3],
        "{failures:?}"
    );
}

#[test]
fn a_sequentially_consistent_store_is_valid_however_its_operations_overlap() {
    for seed in 0..crate::size(200, 10_000) {
        let mut rng = StdRng::seed_from_u64(seed);
        let log = steps(&mut rng, 60, 0.0);
        assert_eq!(
            judge(&sequential(), &overlapping(&log, &mut rng)),
            Valid::Yes,
            "seed {seed}"
        );
    }
}

/// Clients 0 and 1 write 1 and 2 at the same time. Then the given clients read the given values.
fn after_concurrent_writes(reads: &[(usize, i64)]) -> History {
    let writes = [Kind::Invoke, Kind::Ok]
        .into_iter()
        .flat_map(|kind| [0, 1].map(|client| event(client, kind, 0, true, json!(client + 1))));
    let reads = reads.iter().flat_map(|&(client, value)| {
        [(Kind::Invoke, Value::Null), (Kind::Ok, json!(value))]
            .map(|(kind, value)| event(client, kind, 0, false, value))
    });
    history(writes.chain(reads))
}

#[test]
fn concurrent_writes_need_one_order_for_all_clients_only_under_sequential_consistency() {
    let monotonic = single(&[Guarantee::MonotonicReads]);
    let disagree = after_concurrent_writes(&[(2, 1), (2, 2), (3, 2), (3, 1)]);
    assert_eq!(judge(&monotonic, &disagree), Valid::Yes);
    assert_eq!(judge(&sequential(), &disagree), Valid::No);
}

#[test]
fn a_client_that_misses_its_own_append_breaks_the_sessions_and_a_named_model_whatever_is_promised()
{
    let transaction =
        |kind, steps: &Value| Event::new(0, Process::Client(0), kind, "txn", steps.clone());
    let steps = [json!([["append", "k0", 1]]), json!([["r", "k0", null]])];
    let mut events = Vec::from_iter(steps.iter().flat_map(|steps| {
        [
            transaction(Kind::Invoke, steps),
            transaction(Kind::Ok, steps),
        ]
    }));
    events.extend([
        transaction(Kind::Invoke, &steps[1]),
        transaction(Kind::Ok, &json!([["r", "k0", [1]]])),
    ]);
    let history = history(events);
    assert_eq!(judge(&sequential(), &history), Valid::No);

    let stale = Allowances {
        stale_reads: When::Always,
        ..Allowances::default()
    };
    for is_model_named in [false, true] {
        let terms = Terms {
            promise: "strong-session-serializable".parse().ok(),
            is_model_named,
            ..Terms::default()
        };
        let checkers = workloads::append::Append.checkers_allowing(&terms, &stale);
        assert_eq!(
            checkers[0].check(&history).valid == Valid::No,
            is_model_named
        );
    }
}

/// Client 0 writes the key `k0` and deletes it. Then a client scans, and each time finds the key or does not.
fn scans_after_delete(client: usize, finds: &[bool]) -> History {
    let changes = [("write", json!(1)), ("delete", Value::Null)];
    let changes = changes.into_iter().flat_map(|(verb, value)| {
        [Kind::Invoke, Kind::Ok].map(|kind| Event {
            f: verb.into(),
            ..event(0, kind, 0, true, value.clone())
        })
    });

    let scans = finds.iter().flat_map(|finds| {
        let rows = Vec::from_iter(finds.then(|| json!(["k0", 1])));
        [
            (Kind::Invoke, json!(["k0", "k9"])),
            (Kind::Ok, json!(["k0", "k9", rows])),
        ]
        .map(|(kind, value)| Event::new(0, Process::Client(client as u64), kind, "scan", value))
    });
    history(changes.chain(scans))
}

#[test]
fn a_scan_must_neither_miss_a_change_of_its_client_nor_go_back() {
    let own = single(&[Guarantee::ReadYourWrites]);
    assert_eq!(judge(&own, &scans_after_delete(0, &[true])), Valid::No);
    assert_eq!(judge(&own, &scans_after_delete(1, &[true])), Valid::Yes);

    let monotonic = single(&[Guarantee::MonotonicReads]);
    let forwards = scans_after_delete(1, &[false, true, false]);
    let backwards = scans_after_delete(1, &[true, false, true]);
    assert_eq!(judge(&monotonic, &forwards), Valid::Yes);
    assert_eq!(judge(&monotonic, &backwards), Valid::No);
}

#[test]
fn no_promise_weakens_a_named_model_for_scans_in_transactions() {
    let write = json!([["w", "k0", 1]]);
    let events = [
        (Kind::Invoke, write.clone()),
        (Kind::Ok, write),
        (Kind::Invoke, json!([["scan", "k0", "k9"]])),
        (Kind::Ok, json!([["scan", "k0", "k9", []]])),
    ];
    let history =
        history(events.map(|(kind, steps)| Event::new(0, Process::Client(0), kind, "txn", steps)));

    let stale = Allowances {
        stale_reads: When::Always,
        ..Allowances::default()
    };
    let terms = Terms {
        promise: "strong-session-serializable".parse().ok(),
        is_model_named: true,
        ..Terms::default()
    };
    let checkers = workloads::phantom::Phantom.checkers_allowing(&terms, &stale);
    assert_eq!(checkers[0].check(&history).valid, Valid::No);
}
