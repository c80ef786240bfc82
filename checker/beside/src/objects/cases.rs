//! Generated histories to measure.

use super::made::{Family, NAMES};

/// Name, clients, keys, unknown outcomes in a thousand, and maximum number of operations.
type Row = (&'static str, u64, u64, u64, u64);

/// Returns valid and invalid histories of about this many operations. They are shorter if their
/// cost is known to explode.
pub fn families(operations: u64) -> Vec<Family> {
    const ALL: [Row; 28] = [
        ("regu", 20, 1, 0, u64::MAX),
        ("regu", 20, 1, 50, u64::MAX),
        ("regu", 50, 1, 10, u64::MAX),
        ("regcas", 10, 1, 0, u64::MAX),
        ("regcas", 20, 1, 10, u64::MAX),
        ("regs", 10, 1, 0, u64::MAX),
        ("regs", 10, 1, 10, 10_000),
        ("regs", 10, 1, 10, u64::MAX),
        ("regs", 20, 1, 0, 10_000),
        ("regs", 50, 1, 0, 1_000),
        ("regu", 50, 100, 10, u64::MAX),
        ("regs", 10, 100, 0, u64::MAX),
        ("regs", 10, 100, 10, u64::MAX),
        ("regs", 50, 100, 10, u64::MAX),
        ("queue", 10, 1, 0, u64::MAX),
        ("queue", 50, 1, 10, u64::MAX),
        ("stack", 10, 1, 0, u64::MAX),
        ("stack", 50, 1, 10, u64::MAX),
        ("priority-queue", 10, 1, 0, 10_000),
        ("set", 10, 1, 10, 2_000),
        ("log", 10, 1, 10, 2_000),
        ("counter", 10, 1, 0, u64::MAX),
        ("counter", 10, 1, 10, 10_000),
        ("lock", 20, 1, 0, u64::MAX),
        ("lock", 20, 1, 10, u64::MAX),
        ("queue", 10, 100, 10, u64::MAX),
        ("kva", 5, 1, 10, 10_000),
        ("kva", 50, 1, 50, 10_000),
    ];
    right_and_wrong(&ALL, operations)
}

/// Does the same for each model that has a near-linear algorithm, with and without unknown outcomes.
pub fn near_linear(operations: u64) -> Vec<Family> {
    // To decide these is NP-hard, so the checker has to search.
    let is_searched = |name: &&str| ["regs", "counter"].contains(name);
    let names = NAMES.into_iter().filter(|name| !is_searched(name));
    let rows = names.flat_map(|name| [0, 10].map(|unknown| (name, 20, 1, unknown, u64::MAX)));
    right_and_wrong(&rows.collect::<Vec<_>>(), operations)
}

fn right_and_wrong(rows: &[Row], operations: u64) -> Vec<Family> {
    let both = |&(name, clients, keys, unknown, most): &Row| {
        [false, true].map(|broken| Family {
            name,
            operations: operations.min(most),
            clients,
            keys,
            unknown,
            broken,
        })
    };
    rows.iter().flat_map(both).collect()
}
