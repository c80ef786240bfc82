//! Compares the checks of scans with an oracle that tries every order of a few operations.

use std::collections::{BTreeMap, BTreeSet};

use checker::{AnomalyKind, Event, History, Kind, Operation, Outcome, Process, Valid, Verdict};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use workloads::allowances::{Allowances, When};
use workloads::phantom::Phantom;
use workloads::scan::{ScanView, Scans};
use workloads::{Terms, Workload};

use crate::memory::World;
use crate::memory::database::Mistake;

const KEYS: [&str; 3] = ["a", "b", "c"];
const CLIENTS: usize = 3;

type State = BTreeMap<String, i64>;

fn rows(state: &State, from: &str, to: &str) -> Value {
    let inside = state
        .iter()
        .filter(|(key, _)| (from..to).contains(&key.as_str()));
    inside.map(|(key, value)| json!([key, value])).collect()
}

fn text(value: &Value) -> &str {
    value.as_str().expect("a text")
}

/// Returns an operation as the steps of a transaction. A delete writes `null`.
fn steps(history: &History, operation: &Operation) -> Vec<Value> {
    let value = history.value(operation);
    match history.verb(operation).as_str() {
        "txn" => value.as_array().cloned().unwrap_or_default(),
        "scan" => vec![json!(["scan", value[0], value[1], value[2]])],
        _ => vec![json!(["w", history.key(operation), value])],
    }
}

/// Returns true if some order of the operations that respects real time explains what the scans say about `keys`.
fn has_order(history: &History, left: &[&Operation], state: &State, keys: &[&str]) -> bool {
    let certain = || left.iter().filter(|one| one.outcome == Outcome::Ok);
    if certain().next().is_none() {
        return true;
    }

    left.iter().enumerate().any(|(position, next)| {
        if certain().any(|other| other.complete() < Some(next.invoke())) {
            return false;
        }
        let mut state = state.clone();
        for step in steps(history, next) {
            match (text(&step[0]), step[2].as_i64()) {
                ("w", Some(value)) => _ = state.insert(text(&step[1]).into(), value),
                ("w", None) => _ = state.remove(text(&step[1])),
                _ if next.outcome != Outcome::Ok => {}
                _ => {
                    let expected = rows(&state, text(&step[1]), text(&step[2]));
                    if of_keys(&expected, keys) != of_keys(&step[3], keys) {
                        return false;
                    }
                }
            }
        }
        let mut rest = left.to_vec();
        rest.remove(position);
        has_order(history, &rest, &state, keys)
    })
}

fn of_keys<'a>(rows: &'a Value, keys: &[&str]) -> Vec<&'a Value> {
    let rows = rows.as_array().into_iter().flatten();
    rows.filter(|row| keys.contains(&text(&row[0]))).collect()
}

fn oracle(history: &History, keys: &[&str]) -> bool {
    let all = history.operations().iter();
    let possible = Vec::from_iter(all.filter(|one| one.outcome != Outcome::Fail));
    has_order(history, &possible, &State::new(), keys)
}

/// A database whose scans take each key from a random recent state.
struct Sloppy {
    rng: StdRng,
    states: Vec<State>,
    deleted: BTreeSet<&'static str>,
    fresh: i64,
}

impl Sloppy {
    fn step(&mut self, may_delete: bool) -> Value {
        let key = KEYS[self.rng.random_range(0..KEYS.len())];
        self.fresh += 1;
        match self.rng.random_range(0..6) {
            0..3 => {
                let from = ["a", "a", "b"][self.rng.random_range(0..3)];
                json!(["scan", from, "d"])
            }
            3 if may_delete && self.deleted.insert(key) => json!(["w", key, null]),
            _ => json!(["w", key, self.fresh]),
        }
    }

    /// Runs steps, and adds the rows to the scans.
    fn apply(&mut self, steps: &mut [Value]) {
        let mut now = self.states.last().cloned().unwrap_or_default();
        let mut seen = State::new();
        for key in KEYS {
            let age = self.rng.random_range(0..8_usize).saturating_sub(5);
            let state = self.states.iter().rev().nth(age);
            seen.extend(state.and_then(|state| Some((key.into(), *state.get(key)?))));
        }

        for step in steps {
            let key = text(&step[1]).to_owned();
            if step[0] == "scan" {
                *step = json!(["scan", key, step[2], rows(&seen, &key, text(&step[2]))]);
                continue;
            }
            for state in [&mut now, &mut seen] {
                state.remove(&key);
                state.extend(step[2].as_i64().map(|value| (key.clone(), value)));
            }
        }
        self.states.push(now);
    }
}

fn event(client: u64, kind: Kind, steps: &[Value], has_transactions: bool) -> Event {
    let step = steps[0].as_array().expect("a step");
    let (f, key, value) = match text(&step[0]) {
        _ if has_transactions => ("txn", None, json!(steps)),
        "scan" => ("scan", None, json!(step[1..])),
        _ if step[2].is_null() => ("delete", Some(&step[1]), Value::Null),
        _ => ("write", Some(&step[1]), step[2].clone()),
    };
    Event {
        key: key.map(|key| text(key).into()),
        ..Event::new(0, Process::Client(client), kind, f, value)
    }
}

fn history_of(events: Vec<Event>) -> History {
    let numbered = (0..).zip(events);
    History::new(numbered.map(|(index, event)| Event { index, ..event })).expect("a history")
}

fn random_history(seed: u64, has_transactions: bool) -> History {
    let mut database = Sloppy {
        rng: StdRng::seed_from_u64(seed),
        states: Vec::new(),
        deleted: BTreeSet::new(),
        fresh: 0,
    };
    let mut events = Vec::new();
    // Each operation is a client of its own, and has three moments: its invocation, its effect, and its reply.
    let mut open: Vec<(u64, Vec<Value>, bool)> = Vec::new();
    let mut left = 0..7;

    while !left.is_empty() || !open.is_empty() {
        let position = database.rng.random_range(0..CLIENTS);
        match open.get_mut(position) {
            None => {
                let Some(client) = left.next() else { continue };
                let count = if has_transactions { 2 } else { 1 };
                let steps = Vec::from_iter((0..count).map(|_| database.step(!has_transactions)));
                events.push(event(client, Kind::Invoke, &steps, has_transactions));
                open.push((client, steps, false));
            }
            Some((_, steps, is_done @ false)) => {
                database.apply(steps);
                *is_done = true;
            }
            Some(_) => {
                let (client, steps, _) = open.remove(position);
                let kind = match database.rng.random_range(0..20) {
                    0 => Kind::Fail,
                    1 => Kind::Info,
                    _ => Kind::Ok,
                };
                events.push(event(client, kind, &steps, has_transactions));
            }
        }
    }
    history_of(events)
}

fn judge(workload: &dyn Workload, history: &History, scans: ScanView) -> Verdict {
    let terms = Terms {
        scans,
        ..Terms::default()
    };
    workload.checkers_under(&terms)[0].check(history)
}

#[test]
fn scans_are_invalid_iff_no_order_explains_them() {
    let mut seen = BTreeMap::new();

    // Only one history in a thousand has a torn scan and nothing worse.
    for seed in 0..crate::size(12_000, 100_000) {
        let history = random_history(seed, false);
        let events = Vec::from_iter(history.events());
        let has_keys_right = KEYS.iter().all(|key| oracle(&history, &[key]));
        let has_snapshots = oracle(&history, &KEYS);
        *seen.entry((has_keys_right, has_snapshots)).or_insert(0) += 1;

        let per_key = judge(&Scans, &history, ScanView::PerKey);
        assert_eq!(per_key.valid != Valid::No, has_keys_right, "{events:#?}");

        // An absent key may fit before its insert and after its delete, and the check then leaves that key out.
        let is_found = judge(&Scans, &history, ScanView::Snapshot).valid == Valid::No;
        let may_miss = has_keys_right && events.iter().any(|event| event.f == "delete");
        assert!(
            is_found != has_snapshots || !is_found && may_miss,
            "{seed}: {events:#?}"
        );

        for involved in per_key.violations.iter().flat_map(|one| &one.operations) {
            let client = events[involved.invoke as usize].process;
            assert_eq!(client, Process::Client(involved.process));
        }
    }
    assert!(
        seen.len() == 3 && seen.values().all(|count| *count > 5),
        "{seen:?}"
    );
}

#[test]
fn transactions_with_scans_are_invalid_iff_no_order_explains_them() {
    let mut valid = 0;
    let cases = crate::size(2000, 100_000);

    for seed in 0..cases {
        let history = random_history(seed, true);
        let verdict = judge(&Phantom, &history, ScanView::Snapshot);
        let events = Vec::from_iter(history.events());

        let is_right = oracle(&history, &KEYS);
        assert_eq!(verdict.valid != Valid::No, is_right, "{seed}: {events:#?}");
        valid += u64::from(is_right);
    }
    assert!(valid > cases / 10 && valid < cases * 9 / 10, "{valid}");
}

#[test]
fn rows_are_misplaced_iff_they_differ_from_their_sorted_set_within_the_range() {
    let mut rng = StdRng::seed_from_u64(1);
    let mut kinds = BTreeSet::new();

    for case in 0..2000 {
        let keys = (0..rng.random_range(0..4)).map(|_| rng.random_range(0..6).to_string());
        let keys = Vec::from_iter(keys);
        let mut tidy = BTreeSet::from_iter(keys.clone());
        tidy.retain(|key| ("1".."5").contains(&key.as_str()));

        let is_step = case % 2 == 0;
        let rows = Value::from_iter(keys.iter().map(|key| json!([key, 1])));
        let history = history_of(vec![
            event(0, Kind::Invoke, &[json!(["scan", "1", "5"])], is_step),
            event(0, Kind::Ok, &[json!(["scan", "1", "5", rows])], is_step),
        ]);
        let workload: &dyn Workload = if is_step { &Phantom } else { &Scans };
        let verdict = judge(workload, &history, ScanView::PerKey);

        // Nobody has written the rows either, which is another kind.
        assert_eq!(verdict.valid == Valid::No, !keys.is_empty());
        let is_misplaced = verdict.summary.contains("misplaced");
        assert_eq!(is_misplaced, !tidy.iter().eq(&keys), "{keys:?}");
        if is_misplaced {
            let kind = verdict.violations[0].kind();
            let has_twin = BTreeSet::from_iter(&keys).len() < keys.len();
            assert!(has_twin || kind != Some(AnomalyKind::KeyScannedTwice));
            kinds.insert(verdict.violations[0].anomaly.clone());
        }
    }
    assert_eq!(kinds.len(), 3);
}

#[test]
fn a_promise_excuses_only_its_own_anomaly() {
    let stale = Allowances {
        stale_reads: When::Always,
        ..Allowances::default()
    };
    let with_stale_reads =
        |history: &History| Scans.checkers_allowing(&Terms::default(), &stale)[0].check(history);

    let torn = World::new(Mistake::TearsScans, 1).run(&Scans);
    assert_eq!(judge(&Scans, &torn, ScanView::PerKey).valid, Valid::Yes);
    let kind = with_stale_reads(&torn).violations[0].kind();
    assert_eq!(kind, Some(AnomalyKind::TornScan));

    let mut lagging = World::new(Mistake::None, 1);
    lagging.nodes = vec![crate::memory::Node::Lags(u64::MAX)];
    let old = lagging.run(&Scans);
    assert_eq!(judge(&Scans, &old, ScanView::PerKey).valid, Valid::No);
    assert_eq!(with_stale_reads(&old).valid, Valid::Yes);

    let phantoms = World::new(Mistake::AllowsPhantoms, 1).run(&Phantom);
    for (model, valid) in [
        ("serializable", Valid::No),
        ("repeatable-read", Valid::Yes),
        ("snapshot-isolation", Valid::Yes),
    ] {
        let terms = Terms {
            promise: model.parse().ok(),
            ..Terms::default()
        };
        let verdict = Phantom.checkers_under(&terms)[0].check(&phantoms);
        assert_eq!(verdict.valid, valid, "{model}");
    }
}

#[test]
fn a_listing_of_names_shows_missing_and_deleted_keys() {
    let listing = |changes: &[Value], names: Value| {
        let mut events = Vec::new();
        for change in changes {
            let steps = std::slice::from_ref(change);
            events.extend([Kind::Invoke, Kind::Ok].map(|kind| event(0, kind, steps, false)));
        }
        events.push(event(0, Kind::Invoke, &[json!(["scan", "a", "d"])], false));
        events.push(event(
            0,
            Kind::Ok,
            &[json!(["scan", "a", "d", names])],
            false,
        ));
        judge(&Scans, &history_of(events), ScanView::PerKey).valid
    };
    let changes = [
        json!(["w", "a", 1]),
        json!(["w", "b", 2]),
        json!(["w", "b", null]),
    ];

    assert_eq!(listing(&changes, json!([["a", null]])), Valid::Yes);
    for wrong in [
        json!([]),
        json!([["a", null], ["b", null]]),
        json!([["a", null], ["c", null]]),
    ] {
        assert_eq!(listing(&changes, wrong), Valid::No);
    }
    assert_eq!(listing(&changes[1..], json!([])), Valid::Unknown);
}
