//! Judges copies of a simulated store, whose true contents are known at each moment.

use std::collections::BTreeMap;
use std::time::Duration;

use checker::{History, Kind, Process};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use super::*;
use records::run::copies::Cut;
use records::run::crash_states::{Crash, Moment};

const KEYS: [&str; 3] = ["k0", "k1", "k2"];

type Lists = BTreeMap<String, Vec<i64>>;

/// Returns the two events of an operation that takes one second, from the second `2 * number` on.
fn operation(number: u64, f: &str, key: Option<&str>, values: [Value; 2]) -> Vec<Event> {
    let kinds = [Kind::Invoke, Kind::Ok].into_iter().zip(values);
    let event = |(index, (kind, value))| Event {
        time: Duration::from_secs(index),
        key: key.map(Into::into),
        node: Some("n1".into()),
        ..Event::new(index, Process::Client(0), kind, f, value)
    };
    (2 * number..).zip(kinds).map(event).collect()
}

fn run_of(workload: &str, events: Vec<Event>) -> StoredRun {
    let mut plan = records::fixture::usual_plan();
    plan.stimulus.workload = workload.into();
    plan.stimulus.nodes = 1;
    StoredRun {
        plan,
        history: History::new(events).unwrap(),
        torn: false,
        injections: Vec::new(),
        observations: Vec::new(),
        ending: None,
        messages: Default::default(),
    }
}

fn first(run: &StoredRun) -> FirstRun<'_> {
    FirstRun::with(Path::new(""), run, &[])
}

/// Returns a copy with one final read, which comes after a crash during the operation with this number.
fn copy(number: u64, f: &str, key: Option<&str>, values: [Value; 2]) -> CopyResult {
    let mut events = operation(1000, f, key, values);
    for event in &mut events {
        event.is_final = true;
    }
    CopyResult {
        run: Some(Box::new(CopyRun {
            cut: Some(Cut {
                invoked_before: 2 * number + 1,
                open: vec![2 * number],
            }),
            events,
            ..CopyRun::default()
        })),
        ..Outcome::Read(Contents::new()).into()
    }
}

fn copy_with_lists(number: u64, lists: &Lists) -> CopyResult {
    let asked = KEYS.map(|key| json!(["r", key, null]));
    let found = KEYS.map(|key| json!(["r", key, lists.get(key)]));
    copy(number, "txn", None, [json!(asked), json!(found)])
}

fn state(number: u64) -> CrashState {
    CrashState {
        number: 1,
        at_ns: 2 * number * 1_000_000_000 + 1,
        crash: Crash::Kill,
        moment: Moment::Reply {
            key: String::new(),
            value: None,
            durable_on: 0,
            unsynced: None,
        },
        lost: BTreeMap::new(),
        late_nodes: Vec::new(),
        recorded: None,
    }
}

fn backup(number: u64) -> Backup {
    Backup {
        number: 1,
        node: "n1".into(),
        began_ns: state(number).at_ns,
        ended_ns: state(number).at_ns,
    }
}

fn flaws(judgement: &Judgement) -> Vec<FlawKind> {
    assert_eq!(judgement.doubt, None);
    judgement
        .problems
        .iter()
        .map(|problem| problem.kind)
        .collect()
}

/// Returns transactions that each append to two keys, and the lists before each of them and at the end.
fn appends(rng: &mut StdRng) -> (StoredRun, Vec<Lists>) {
    let mut events = Vec::new();
    let mut versions = vec![Lists::new()];
    for number in 0..8 {
        let spared = rng.random_range(0..KEYS.len());
        let mut lists = versions[number].clone();
        let mut steps = Vec::new();
        for key in KEYS.iter().filter(|key| **key != KEYS[spared]) {
            let element = 10 * number as i64 + steps.len() as i64 + 1;
            lists.entry((*key).into()).or_default().push(element);
            steps.push(json!(["append", key, element]));
        }
        events.extend(operation(
            number as u64,
            "txn",
            None,
            [json!(steps), json!(steps)],
        ));
        versions.push(lists);
    }
    (run_of("append", events), versions)
}

#[test]
fn a_copy_passes_only_with_the_state_before_or_after_the_open_transaction() {
    for seed in 0..20 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (run, versions) = appends(rng);
        let open = rng.random_range(1..7);
        let judge =
            |lists: &Lists| first(&run).judge_state(&state(open), &copy_with_lists(open, lists));

        for (version, lists) in (0..).zip(&versions) {
            let judgement = judge(lists);
            assert_eq!(
                judgement.has_failed(),
                version != open && version != open + 1,
                "seed {seed}"
            );
            if version < open {
                assert_eq!(
                    judgement.symptoms()[0].class,
                    Class::LostWrite,
                    "seed {seed}"
                );
            }
        }

        let [before, after] = [open, open + 1].map(|version| &versions[version as usize]);
        let mut half = after.clone();
        let (key, _) = after
            .iter()
            .find(|(key, list)| before.get(*key) != Some(list))
            .unwrap();
        half.get_mut(key).unwrap().pop();
        assert_eq!(
            flaws(&judge(&half)),
            [FlawKind::PartialTransaction],
            "seed {seed}"
        );
    }
}

#[test]
fn an_interrupted_transaction_that_a_copy_has_shown_must_survive_the_next_crash() {
    for seed in 0..20 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let (run, versions) = appends(rng);
        let open = rng.random_range(1..7);
        let copy_with =
            |has_it: bool| copy_with_lists(open, &versions[open as usize + usize::from(has_it)]);

        for case in 0..8 {
            let [was_shown, was_answered, has_survived] = [1, 2, 4].map(|bit| case & bit != 0);
            let mut earlier = *copy_with(was_shown).run.unwrap();
            for (index, event) in (0..).zip(&mut earlier.events) {
                event.index = index;
            }
            let past = first(&run).before_state(&state(open), &earlier);
            let reads = past.reads_of_unknown_writes(&earlier.events);

            let cut = Cut {
                invoked_before: 1,
                open: Vec::from_iter((!was_answered).then_some(0)),
            };
            let mut second = copy_with(has_survived);
            second.run.as_mut().unwrap().earlier_events =
                events_before(&earlier.events, &cut, &reads);

            let has_failed = first(&run).judge_state(&state(open), &second).has_failed();
            let is_lost = was_shown && was_answered && !has_survived;
            assert_eq!(has_failed, is_lost, "seed {seed}, case {case}");
        }
    }
}

#[test]
fn a_restore_may_go_beyond_its_backup_and_may_lag_only_if_promised() {
    let (run, versions) = appends(&mut StdRng::seed_from_u64(1));
    for (version, lists) in versions.iter().enumerate() {
        let judge = |may_lag| {
            flaws(&first(&run).judge_backup(&backup(4), may_lag, &copy_with_lists(4, lists)))
        };
        let expected = if version < 4 {
            &[FlawKind::MissingWrites][..]
        } else {
            &[]
        };
        assert_eq!(judge(When::Never), expected, "version {version}");
        assert_eq!(judge(When::Always), [], "version {version}");
    }
}

#[test]
fn a_delete_long_after_a_backup_excuses_no_absent_key() {
    let write = |number, key| operation(number, "write", Some(key), [json!(number), json!(number)]);
    let mut events = write(0, "k0");
    events.extend((1..40).flat_map(|number| write(number, "k1")));
    events.extend(operation(
        40,
        "delete",
        Some("k0"),
        [Value::Null, Value::Null],
    ));

    let run = run_of("register", events);
    let absent = copy(1, "read", Some("k0"), [Value::Null, Value::Null]);
    let judge = |number| flaws(&first(&run).judge_backup(&backup(number), When::Never, &absent));
    assert_eq!(judge(1), [FlawKind::MissingWrites]);
    assert_eq!(judge(39), []);
}

#[test]
fn a_copy_does_not_owe_a_write_that_the_first_cluster_has_lost() {
    let run = run_of(
        "register",
        operation(0, "write", Some("k0"), [json!(1), json!(1)]),
    );
    let absent = copy(1, "read", Some("k0"), [Value::Null, Value::Null]);
    assert!(first(&run).judge_state(&state(1), &absent).has_failed());

    let broken = FirstRun {
        own_failures: ["lost write".into()].into(),
        has_lost_writes: true,
        ..first(&run)
    };
    assert_eq!(flaws(&broken.judge_state(&state(1), &absent)), []);
    let torn = copy(1, "read", Some("k0"), [Value::Null, json!(protocol::TORN)]);
    assert_eq!(
        flaws(&broken.judge_state(&state(1), &torn)),
        [FlawKind::UnwrittenValue]
    );
}

#[test]
fn a_copy_needs_accounts_after_a_transfer() {
    let transfer = json!({"from": "a0", "to": "a1", "amount": 5});
    let run = run_of(
        "bank",
        operation(0, "transfer", None, [transfer.clone(), transfer]),
    );
    let steps = json!([["r", "a0", null], ["r", "a1", null]]);
    let judge = |open| {
        let empty = copy(open, "txn", None, [steps.clone(), steps.clone()]);
        flaws(&first(&run).judge_state(&state(open), &empty))
    };
    assert_eq!(judge(0), []);
    assert_eq!(judge(1), [FlawKind::MissingWrites]);
}
