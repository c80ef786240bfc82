//! Loads that share a database: the parts of `mix`, and lasting writes beside a workload.

use std::collections::{BTreeMap, BTreeSet};

use checker::{History, Kind, Valid};
use workloads::allowances::Allowances;
use workloads::ledger::Ledger;
use workloads::{Terms, Workload, lasting, mix::Mix, register::Register};

use crate::memory::database::Mistake;
use crate::memory::{self, World};

fn with_lasting_writes(mistake: Mistake, seed: u64) -> World {
    World {
        has_lasting_writes: true,
        ..World::new(mistake, seed)
    }
}

fn verdict(workload: &dyn Workload, history: &History) -> Valid {
    let (terms, allowances) = (Terms::default(), Allowances::default());
    let own = workload.checkers_allowing(&terms, &allowances);

    lasting::beside_checkers(own, workload, &terms, &allowances)[0]
        .check(history)
        .valid
}

#[test]
fn each_client_of_a_mix_stays_with_its_part_and_the_seeds_reach_all_parts() {
    let mut reached = BTreeSet::new();

    for seed in 0..60 {
        let world = World {
            operations: if seed == 0 { 20_000 } else { 200 },
            ..World::new(Mistake::None, seed)
        };
        let history = world.run(&Mix);

        let mut parts = BTreeMap::new();
        for event in history
            .events()
            .filter(|event| event.kind == Kind::Invoke && !event.is_final)
        {
            let text = format!("{:?} {}", event.key, event.value);
            let (part, _) = text
                .split('"')
                .find_map(|word| word.split_once('-'))
                .unwrap();
            assert_eq!(parts.entry(event.process).or_insert(part.to_owned()), part);
        }

        let parts = BTreeSet::from_iter(parts.into_values());
        assert!(
            parts.len() == 5 && parts.contains("lease") && parts.contains("watch"),
            "{parts:?}"
        );
        reached.extend(parts);
    }
    assert_eq!(reached.len(), 13, "{reached:?}");
}

#[test]
fn values_of_a_mix_are_distinct_and_short_and_its_registers_still_swap() {
    for seed in 0..8 {
        let mut world = with_lasting_writes(Mistake::None, seed);
        world.settings.values_above = 10;
        let history = world.run(&Mix);

        let mut written = BTreeSet::new();
        let mut swaps = 0;
        for event in history.events().filter(|event| event.kind == Kind::Ok) {
            let is_register = event.key.is_some_and(|key| key.starts_with("register-"));
            let (value, is_short) = match event.f.as_str() {
                "write" => (&event.value, is_register),
                "cas" => (&event.value[1], is_register),
                "txn" if event.value[0][0] == "append" => (&event.value[0][2], true),
                _ => continue,
            };
            let value = value.as_i64().unwrap();
            assert!(written.insert(value), "{value} is written twice");
            assert!(!is_short || value < 100_000, "{value}");
            swaps += u32::from(is_register && event.value[0].is_i64());
        }
        assert!(swaps > 0 && written.contains(&1));
    }
}

#[test]
fn lasting_writes_raise_no_alarm_and_are_read_at_every_node() {
    for workload in memory::workloads() {
        for seed in 0..crate::size(1, 5) {
            let world = World {
                lost: 0.02,
                ..with_lasting_writes(Mistake::None, seed)
            };
            if lasting::obstacle(workload, &world.settings).is_some() {
                continue;
            }

            let history = world.run(workload);
            assert_eq!(
                verdict(workload, &history),
                Valid::Yes,
                "{}",
                workload.name()
            );

            let replies = history.events().filter(|event| {
                event.kind == Kind::Ok && event.key.as_deref().is_some_and(lasting::is_key)
            });
            let replies = Vec::from_iter(replies);
            let writes = Vec::from_iter(replies.iter().filter(|reply| reply.f == "write"));
            assert!(writes.len() > 10, "{}", workload.name());

            let final_reads = Vec::from_iter(
                history
                    .events()
                    .filter(|event| event.is_final && event.kind == Kind::Invoke),
            );
            for write in writes {
                let reads = final_reads.iter().filter(|read| read.key == write.key);
                assert_eq!(BTreeSet::from_iter(reads.map(|read| &read.node)).len(), 3);
            }
        }
    }
}

#[test]
fn lasting_writes_show_a_loss_that_hot_keys_hide() {
    for workload in [&Register, workloads::find("wr").unwrap()] {
        let world = with_lasting_writes(Mistake::ForgetsIdle(300), 1);
        World {
            has_lasting_writes: false,
            ..world.clone()
        }
        .is(workload, Valid::Yes);

        let history = world.run(workload);
        assert_eq!(verdict(workload, &history), Valid::No);
        assert!(!Ledger::of(&history).audit().lost.is_empty());
    }
}
