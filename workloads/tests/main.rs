//! The crate's one test program. Cargo would link a program for each file, and run them in turn.

mod allowances;
mod any_winner;
mod conditions;
mod eventually;
mod faulty_databases;
mod isolation_levels;
mod leases;
mod lost_writes;
mod memory;
mod native;
mod read_after_write;
mod scans;
mod sessions;
mod side_by_side;
mod watches;

/// Returns `full` if `FULL_SIZE` is set, as in the nightly.
fn size<T>(quick: T, full: T) -> T {
    std::env::var_os("FULL_SIZE").map_or(quick, |_| full)
}
