//! Tests of the healthy node in simulated worlds: fixed seeds, and failures of the disk that a real disk
//! cannot produce on demand.
//!
//! With fixed seeds no check may fail, every counted situation must occur, and a seed must repeat
//! itself.

use node::events::Events;
use node::raft::{Entry, LogId, NodeId, Payload, Ticket, Write};
use node::storage::{Storage, StorageError};
use simulator::coverage::Coverage;
use simulator::disk::{Disk, Failing};
use simulator::process::Process;
use simulator::rng::Rng;
use simulator::run::run;
use simulator::scenario::Scenario;
use simulator::swarm::Swarm;

const SEEDS: u64 = 200;

#[test]
fn a_seed_repeats_itself_bit_for_bit() {
    for seed in 0..8 {
        let scenario = Scenario::new(seed, 2_000, 4);
        assert_eq!(run(&scenario, true), run(&scenario, true), "seed {seed}");
    }
}

// Runs a quarter of the seeds, so that four threads share the work.
fn quarter(number: u64) -> Coverage {
    let mut sum = Coverage::default();
    for seed in (number..SEEDS).step_by(4) {
        let scenario = Scenario::new(seed, 4_000, 6);
        let outcome = run(&scenario, false);
        assert_eq!(outcome.violation, None, "simulator {scenario} --trace");
        sum.add(&outcome.coverage);
    }
    sum
}

#[test]
#[ignore = "takes seconds"]
fn slow_no_check_speaks_in_any_of_two_hundred_seeds_and_everything_happens() {
    let quarters = [0, 1, 2, 3].map(|n| std::thread::spawn(move || quarter(n)));
    let mut sum = Coverage::default();
    for quarter in quarters {
        sum.add(&quarter.join().expect("no check speaks"));
    }
    for (name, count) in sum.all() {
        let may_not = ["undecided", "writes_lost"].contains(&name);
        assert!(count > 0 || may_not, "never: {name}");
    }
}

fn write(index: u64) -> Write {
    Write {
        ticket: Ticket(index),
        hard_state: None,
        snapshot: None,
        entries: vec![Entry {
            id: LogId::new(index, 0),
            payload: Payload::Noop,
        }],
        as_leader: false,
    }
}

/// After a failed sync, the system may mark pages as clean that are not on the disk. A restarted
/// process reads these pages and relies on them. So it must first make them durable.
#[test]
fn what_a_start_rests_on_outlives_a_power_loss_even_after_a_failed_sync() {
    let (swarm, id) = (Swarm::draw(1), NodeId(1));
    let disk = Disk::default();
    let (mut storage, ..) = Process::open(&disk, id, &swarm, Events::default()).unwrap();
    storage.persist(&[write(1)]).unwrap();
    disk.set_failing(Some(Failing::SyncAndPretend));
    let failed = storage.persist(&[write(2)]);
    assert!(matches!(failed, Err(StorageError::Broken(_))));
    drop(storage);
    let (storage, recovered, _) = Process::open(&disk, id, &swarm, Events::default()).unwrap();
    assert_eq!(recovered.entries.len(), 2);
    drop(storage);
    disk.lose_power(&mut Rng::new(1, 0), 0);
    let (_, again, _) = Process::open(&disk, id, &swarm, Events::default()).unwrap();
    assert_eq!(again.entries, recovered.entries);
}
