//! Helpers that the harness uses too.

pub(crate) mod kernel;
pub mod lease;
pub mod temporary;

pub use stdx::{files, sync, word};

/// Prints why a test is skipped. Panics if `NOTHING_LEFT_OUT` is set, as in CI.
#[cfg(test)]
pub(crate) fn left_out(why: &str) {
    use std::io::Write as _;

    assert!(
        std::env::var_os("NOTHING_LEFT_OUT").is_none(),
        "nothing may be left out here, but {why}"
    );
    // The test framework shows the output of `eprintln!` only if the test fails.
    let _ = writeln!(std::io::stderr(), "LEFT OUT: {why}");
}
