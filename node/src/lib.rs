//! A replicated key-value server: Raft over a write-ahead log, behind a small HTTP API.
//!
//! | module | what it holds |
//! |---|---|
//! | `raft`, `replica` | the protocol, without I/O: they take an input, and return what to write and send |
//! | `driver` | performs that I/O |
//! | `kv` | the state machine |
//! | `storage` | the log and the snapshots. Only this module confirms that a write is durable |
//! | `transport` | connects the nodes |
//! | `http` | serves the API |

pub mod bugs;
pub mod cli;
pub mod clock;
pub mod command;
pub mod driver;
pub mod events;
pub mod exit;
pub mod http;
pub mod kv;
pub mod log;
pub mod raft;
pub mod replica;
pub mod run;
mod signals;
pub mod start;
pub mod storage;
pub mod transport;

/// A lock function that ignores poisoned mutexes. A panic ends the process, so no thread can see
/// data that a panic left half changed.
mod lock {
    use std::sync::{Mutex, MutexGuard, PoisonError};

    /// Locks `mutex`, even if a thread panicked while it held the lock.
    pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
        mutex.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
