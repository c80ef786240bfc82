//! Runs all workloads with their final reads against a database in memory that drops one write, or none.

use crate::memory;
use crate::memory::database::Mistake;
use crate::memory::{Node, World};
use checker::{History, Valid};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use workloads::Workload;
use workloads::allowances::When;
use workloads::conditions::with_mismatches;
use workloads::ledger::{Audit, Ledger};

fn named(name: &str) -> &'static dyn Workload {
    workloads::find(name).expect("the workload exists")
}

/// A short run. Some seeds have so many keys that most writes are the last of their key, and some have no reads.
fn world(mistake: Mistake, seed: u64) -> World {
    let mut world = World::new(mistake, seed);
    world.operations = 600;
    world.settings.keys = [2, 10, 1500][seed as usize % 3];
    world.settings.reads = seed.is_multiple_of(2).then_some(0.0);
    world
}

/// Returns the workloads whose histories name the written values. A transfer does not.
fn with_known_values() -> Vec<&'static dyn Workload> {
    let mut all = memory::workloads();
    all.retain(|workload| !workload.verbs().contains(&"transfer"));
    all
}

fn audit(history: &History) -> Audit {
    Ledger::of(history).audit()
}

fn assert_whole(audit: &Audit, run: &str) {
    assert_eq!((audit.lost.first(), audit.unread), (None, 0), "{run}");
    assert!(audit.acknowledged > 0, "{run}");
}

#[test]
fn a_correct_database_loses_nothing_whatever_happens_to_replies_and_at_every_isolation_level() {
    for workload in &with_known_values() {
        for seed in 0..crate::size(9, 25) {
            let levels = [Mistake::None, Mistake::IsSnapshot, Mistake::IsReadCommitted];
            let world = World {
                late: 0.02,
                lost: 0.05,
                ..world(levels[seed as usize / 3 % 3], seed)
            };
            let run = format!("{}, seed {seed}", workload.name());
            assert_whole(&audit(&world.run(*workload)), &run);
        }
    }
}

#[test]
#[ignore = "takes seconds"]
fn slow_one_dropped_write_is_found_and_no_other_is_accused() {
    for workload in &with_known_values() {
        let mut found = 0;
        for seed in 0..25 {
            let writes = world(Mistake::None, seed)
                .run_with_database(*workload)
                .1
                .writes;
            let number = StdRng::seed_from_u64(seed).random_range(1..=writes);
            let world = world(Mistake::DropsWrite(number), seed);
            let (history, database) = world.run_with_database(*workload);
            let (key, value, is_written_since) = database.dropped.expect("a write was dropped");
            let run = format!("{}, seed {seed}: {value:?} of {key}", workload.name());
            let audit = audit(&history);
            assert_eq!(audit.unread, 0, "{run}");
            for lost in &audit.lost {
                assert_eq!((&lost.key, lost.effect.value()), (&key, value), "{run}");
            }
            let part = match workload.name() {
                "mix" => key.split('-').next().unwrap_or_default(),
                name => name,
            };
            let must_show = match part {
                // Nothing overwrites an element, and each compare-and-set depends on all before it.
                "append" | "set" | "counter" | "queue" | "lock" => true,
                // The key may have expired. Only the check of leases knows that it was too early.
                "lease" => false,
                _ => !is_written_since && value.is_some() && !overlaps(&history, &key, value),
            };
            if must_show && audit.lost.is_empty() {
                // No read came in between, so the database may as well have ignored the condition.
                assert!(accepts_a_condition_twice(&history, &key), "{run}");
                let checker = with_mismatches(
                    workload.checkers().remove(0),
                    When::Never,
                    &Default::default(),
                );
                assert_eq!(checker.check(&history).valid, Valid::No, "{run}");
            }
            let is_refused = || workload.checkers()[0].check(&history).valid == Valid::No;
            found += u64::from(!audit.lost.is_empty() || part == "lease" && is_refused());
        }
        assert!(found >= 3, "{}: found {found}", workload.name());
    }
}

fn accepts_a_condition_twice(history: &History, key: &str) -> bool {
    let on_key = history
        .operations()
        .iter()
        .filter(|operation| history.key(operation).is_some_and(|own| own == key));
    let mut accepted = on_key.filter_map(|operation| history.answer(operation)?.pair());

    let mut expected = std::collections::BTreeSet::new();
    accepted.any(|[old, _]| !expected.insert(old.as_i64()))
}

/// Returns true if the write of `value` ran beside another change of its key, which may then have come last. A delete
/// at any time counts, too: the key may have been absent before.
fn overlaps(history: &History, key: &str, value: Option<i64>) -> bool {
    let changes = history.operations().iter().filter_map(|operation| {
        let asked = history.argument(operation).to_value();
        let text = asked.to_string();
        let is_plain = history.key(operation).is_some_and(|own| own == key) && !asked.is_null();
        let has = |verb: &str, rest: String| text.contains(&format!("[\"{verb}\",\"{key}\"{rest}"));
        let value = value.unwrap_or_default();
        let is_it = is_plain && (asked == value || asked[1] == value)
            || ["w", "put"]
                .iter()
                .any(|verb| has(verb, format!(",{value}]")));
        let changes = is_plain
            || ["w", "put", "delete"]
                .iter()
                .any(|verb| has(verb, String::new()));
        changes.then_some((is_it, operation.invoke(), operation.complete()?))
    });
    let changes: Vec<_> = changes.collect();
    let (_, began, ended) = changes
        .iter()
        .find(|(is_it, ..)| *is_it)
        .expect("it was asked for");
    (changes.iter()).any(|(is_it, from, to)| !is_it && from < ended && to > began)
}

#[test]
fn every_key_is_read_although_nodes_refuse_hang_or_are_slow() {
    use Node::*;
    let clusters = [
        [Refuses, Answers, Refuses],
        [Hangs, Hangs, Answers],
        [HasShard; 3],
        [Slow(300_000); 3],
        [Hangs, Refuses, Slow(200_000)],
    ];
    for (nodes, seed) in clusters.into_iter().zip(0..) {
        for name in ["queue", "set", "append", "wr"] {
            let mut world = world(Mistake::None, seed);
            (world.nodes, world.settings.keys) = (nodes.into(), 150);
            let run = format!("{name} at {nodes:?}");
            assert_whole(&audit(&world.run(named(name))), &run);
        }
    }
}

#[test]
fn late_writes_are_stale_and_not_lost() {
    let clusters = [
        [Node::Lags(u64::MAX), Node::Lags(u64::MAX), Node::Answers],
        [Node::Lags(12_000_000); 3],
    ];
    for (nodes, seed) in clusters.into_iter().zip(0..) {
        for name in ["register", "append", "wr", "set", "counter", "queue"] {
            let mut world = world(Mistake::None, seed);
            world.nodes = nodes.into();
            let (history, run) = (world.run(named(name)), format!("{name} at {nodes:?}"));
            assert_whole(&audit(&history), &run);
            assert!(audit(&history).stale > 0, "{run}");
            if name == "set" {
                let verdict = named(name).checkers()[0].check(&history);
                assert!(!verdict.summary.contains("lost"), "{}", verdict.summary);
            }
        }
    }
}

#[test]
fn writes_that_only_a_deposed_leader_still_shows_are_lost() {
    let behind = Node::Lags(u64::MAX);
    for name in ["register", "append", "wr", "counter"] {
        let mut world = world(Mistake::None, 1);
        world.nodes = vec![Node::RollsBack(3_000_000), behind, behind];
        let audit = audit(&world.run(named(name)));
        assert!(!audit.lost.is_empty() && audit.stale == 0, "{name}");
    }
}

/// Returns the number of final reads, and the simulated seconds that they took.
fn cost(history: &History) -> (usize, u64) {
    let columns = history.columns();
    let events: Vec<usize> = (0..columns.len())
        .filter(|at| columns.is_final(*at))
        .collect();
    let time = columns.time(events[events.len() - 1]) - columns.time(events[0]);
    (events.len() / 2, time.as_secs())
}

#[test]
fn a_long_run_needs_one_read_for_each_key_and_a_dead_cluster_is_given_up() {
    let mut world = World::new(Mistake::None, 1);
    (world.operations, world.nodes) = (20_000, vec![Node::Hangs]);
    let history = world.run(named("queue"));
    let (ledger, (reads, seconds)) = (Ledger::of(&history), cost(&history));
    assert_whole(&ledger.audit(), "one node hangs");
    assert!(
        ledger.keys() > 5000 && reads < ledger.keys() + 100,
        "{reads}"
    );
    assert!(seconds < 25, "{seconds}");
    world.nodes = vec![Node::Hangs; 3];
    let history = world.run(named("queue"));
    let audit = audit(&history);
    assert_eq!((audit.unread, audit.lost.len()), (audit.acknowledged, 0));
    assert!(cost(&history).1 < 15);
}

#[test]
fn a_database_without_compare_and_set_gets_reads_and_writes() {
    for name in ["register", "mix"] {
        let mut world = world(Mistake::None, 1);
        world.settings.verbs = vec!["read".into(), "write".into()];
        let history = world.run(named(name));
        assert!(history.events().all(|event| event.f != "cas"));
        assert_eq!(named(name).checkers()[0].check(&history).valid, Valid::Yes);
    }
}

/// The oracle is the simulated database: its nodes differ in the end only if one lags for ever.
#[test]
fn nodes_disagree_iff_one_never_catches_up() {
    for workload in memory::workloads() {
        for (seed, lag) in (0..6).zip([0, 12_000_000, u64::MAX].repeat(2)) {
            let mut world = world(Mistake::None, seed);
            (world.compares, world.late, world.lost) = (true, 0.02, 0.05);
            world.settings.keys = [2, 30][seed as usize % 2];
            world.nodes = vec![Node::Answers, Node::Lags(lag)];
            let found = audit(&world.run(workload)).differences;
            let run = format!("{}, seed {seed}: {:?}", workload.name(), found.first());
            // Leases may have ended on both nodes.
            let may_agree = lag < u64::MAX || workload.name() == "lease" && found.is_empty();
            assert_eq!(found.is_empty(), may_agree, "{run}");
            assert!(found.iter().all(|one| one.is_certain), "{run}");
        }
    }
}
