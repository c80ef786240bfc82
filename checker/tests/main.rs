//! The crate's one test program. Cargo would link a program for each file, and run them in turn.

#![allow(clippy::disallowed_types, reason = "tests start the command")]

mod anomalies;
mod brute;
mod certificates;
mod command;
mod containers;
mod deadline;
mod effort;
mod engines;
mod etcd_reports;
mod explanations;
mod formats;
mod fuzz_seeds;
mod invariants;
mod isolation;
mod isolation_command;
mod isolation_oracles;
mod isolation_verdicts;
mod made;
mod memory;
mod models;
mod objects;
mod online;
mod pages;
mod prefixes;
mod reading;
mod refused;
mod sequential;
mod specimens;
mod steps;
mod threads;
mod traffic;
mod verdicts;

/// Returns `full` if `FULL_SIZE` is set, as in the nightly.
fn size<T>(quick: T, full: T) -> T {
    std::env::var_os("FULL_SIZE").map_or(quick, |_| full)
}
