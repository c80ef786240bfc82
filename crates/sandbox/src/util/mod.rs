//! Helpers that the harness uses too.

pub mod files;
pub(crate) mod kernel;
pub mod lease;
pub mod temporary;
pub mod word;

/// Access to mutexes after a panic. The harness must still heal and check a run if a thread
/// panicked while it held a lock.
pub mod sync {
    use std::sync::{Mutex, MutexGuard, PoisonError};

    /// Locks the mutex, even if a thread panicked while it held it.
    pub fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
        mutex.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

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
