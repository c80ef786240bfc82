//! Runs all workloads against a database in memory and its faulty doubles.

use crate::memory;
use crate::memory::World;
use crate::memory::database::Mistake;
use checker::Valid;
use workloads::Workload;

fn named(name: &str) -> &'static dyn Workload {
    workloads::find(name).expect("the workload exists")
}

#[test]
fn a_correct_database_is_valid_for_every_workload() {
    for workload in &memory::workloads() {
        for seed in 0..crate::size(1, 3) {
            World::new(Mistake::None, seed).is(*workload, Valid::Yes);
        }
    }
}

/// Operations that take effect late are correct: their outcome was unknown. Only locks without fences
/// rely on more.
#[test]
fn late_operations_raise_no_alarm_but_defeat_a_lock_without_fences() {
    for workload in &memory::workloads() {
        for seed in 0..crate::size(1, 3) {
            let world = World {
                late: 0.005,
                operations: 6000,
                ..World::new(Mistake::None, seed)
            };
            let wanted = match workload.invalid_is_right() {
                Some(_) => Valid::No,
                None => Valid::Yes,
            };
            world.is(*workload, wanted);
        }
    }
}

/// A lost reply proves nothing, and no workload needs to know it.
#[test]
fn lost_replies_raise_no_alarm() {
    for workload in &memory::workloads() {
        for seed in 0..crate::size(1, 3) {
            let world = World {
                lost: 0.05,
                ..World::new(Mistake::None, seed)
            };
            world.is(*workload, Valid::Yes);
        }
    }
}

#[test]
fn snapshot_isolation_keeps_the_total_of_a_bank() {
    for seed in 0..crate::size(2, 10) {
        World::new(Mistake::IsSnapshot, seed).is(named("bank"), Valid::Yes);
    }
}

/// For each workload mistakes that it finds, and that the workload `register` misses. What a lock
/// without fences finds is in the test above.
const FOUND: &[(&str, Mistake)] = &[
    ("transactions", Mistake::DoesHalf(50)),
    ("append", Mistake::IsSnapshot),
    ("append", Mistake::IsReadCommitted),
    ("append", Mistake::AppendsTwice(100)),
    ("wr", Mistake::IsSnapshot),
    ("wr", Mistake::DoesHalf(20)),
    ("bank", Mistake::IsReadCommitted),
    ("bank", Mistake::DoesHalf(20)),
    ("set", Mistake::AppendsTwice(100)),
    ("set", Mistake::ForgetsIdle(300)),
    ("counter", Mistake::LosesEndOfChain(20)),
    ("queue", Mistake::ForgetsIdle(300)),
    ("lock", Mistake::LosesEndOfChain(20)),
    ("watch", Mistake::MissesChanges(10)),
    ("watch", Mistake::RepeatsChanges(10)),
    ("watch", Mistake::HidesDeletes),
    ("lease", Mistake::EndsLeasesEarly(50)),
    ("lease", Mistake::ForgetsRenewals(200)),
    ("lease", Mistake::ShowsDeleted(50)),
    ("lease", Mistake::ExpiresInTwoSteps(300)),
    ("delete", Mistake::ShowsDeleted(50)),
    ("mix", Mistake::IsSnapshot),
    ("mix", Mistake::AppendsTwice(100)),
    ("scan", Mistake::ScansMissLast(100)),
    ("scan", Mistake::ShowsDeleted(500)),
    ("scan", Mistake::ScansRepeat(100)),
    ("scan", Mistake::TearsScans),
    ("phantom", Mistake::ScansMissLast(100)),
    ("phantom", Mistake::AllowsPhantoms),
];

/// Describes a mistake as the crate's documentation does.
fn words(mistake: Mistake) -> &'static str {
    match mistake {
        Mistake::IsSnapshot => "transactions overlap and both read the old state",
        Mistake::IsReadCommitted => "transactions lose each other's updates",
        Mistake::DoesHalf(_) => "a transaction does only its first write",
        Mistake::AppendsTwice(_) => "an append happens twice",
        Mistake::ForgetsIdle(_) => "a key that was idle for long is gone",
        Mistake::LosesEndOfChain(_) => "the last of many compare-and-sets of a key is lost",
        Mistake::MissesChanges(_) => "a watch misses a change",
        Mistake::RepeatsChanges(_) => "a watch repeats a change",
        Mistake::HidesDeletes => "a watch reports no delete",
        Mistake::ExpiresInTwoSteps(_) => "a renewal succeeds during the expiry",
        Mistake::EndsLeasesEarly(_) => "a lease ends early",
        Mistake::ForgetsRenewals(_) => "a new leader forgets that a lease was renewed",
        Mistake::ShowsDeleted(_) => "a key that was deleted comes back",
        Mistake::ScansMissLast(_) => "a scan misses its last key",
        Mistake::ScansRepeat(_) => "a scan repeats a key",
        Mistake::TearsScans => "a scan mixes two states",
        Mistake::AllowsPhantoms => {
            "a transaction misses an insert into a range that it has scanned"
        }
        other => panic!("the manual does not describe {other:?}"),
    }
}

#[test]
fn the_documentation_names_what_each_workload_finds() {
    let manual = include_str!("../src/lib.rs");
    for workload in memory::workloads()
        .iter()
        .filter(|one| one.name() != "register")
    {
        let found = FOUND.iter().filter(|(name, _)| *name == workload.name());
        let mut found: Vec<&str> = found.map(|(_, mistake)| words(*mistake)).collect();
        if workload.invalid_is_right().is_some() {
            found.push("a write arrives after its client has given up");
        }
        let row = format!("| `{}` | {} |\n", workload.name(), found.join("; "));
        assert!(
            manual.contains(&row),
            "the comment of workloads/src/lib.rs lacks this row: {row}"
        );
    }
}

#[test]
fn each_workload_finds_mistakes_that_the_register_workload_misses() {
    for workload in &memory::workloads() {
        let is_there = FOUND.iter().any(|(name, _)| *name == workload.name());
        assert!(
            is_there || workload.invalid_is_right().is_some() || workload.name() == "register",
            "{}",
            workload.name()
        );
    }
    for (at, (name, mistake)) in FOUND.iter().enumerate() {
        let is_new = !FOUND[..at].iter().any(|(_, earlier)| earlier == mistake);
        for seed in 0..crate::size(1, 3) {
            let world = World::new(*mistake, seed);
            world.is(named(name), Valid::No);
            if is_new {
                world.is(named("register"), Valid::Yes);
            }
        }
    }
}
