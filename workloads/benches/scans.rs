//! Prints the time for the check of 100,000 operations with scans, beside that of the nearest workload without scans.

#[path = "../tests/memory/mod.rs"]
mod memory;

use std::time::{Duration, Instant};

use checker::Valid;
use memory::World;
use memory::database::Mistake;

/// Returns the shortest of several times, because other programs only add to a time.
fn time_of_check(name: &str) -> Duration {
    let workload = workloads::find(name).expect("the workload exists");
    let world = World {
        operations: 100_000,
        ..World::new(Mistake::None, 1)
    };
    let history = world.run(workload);

    let times = (0..5).map(|_| {
        let began = Instant::now();
        assert_eq!(workload.checkers()[0].check(&history).valid, Valid::Yes);
        began.elapsed()
    });
    times.min().unwrap_or_default()
}

fn main() {
    for pair in [["scan", "delete"], ["phantom", "wr"]] {
        let [with, without] = pair.map(time_of_check);
        let ratio = with.div_duration_f64(without);
        println!(
            "{}: {with:.0?}, {}: {without:.0?}, ratio {ratio:.2}",
            pair[0], pair[1]
        );
    }
}
