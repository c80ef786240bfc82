//! Storage: the log, term, vote and snapshots of a node on disk. Only this module can confirm that
//! a write is durable.
//!
//! # Files
//!
//! | file | version | content |
//! |---|---|---|
//! | `LOCK` | | empty; locked with `flock` while the node runs |
//! | `hard-state` | 1 | term and vote |
//! | `peers` | 1 | the id of each peer's data directory at first contact |
//! | `wal-0000000001`, … | 2 | segments of the log |
//! | `snapshot-00000000000000000120` | 2; the state inside: 4 | the newest snapshot, named by its last index |
//! | `spare-…` | | at most two files for future segments, and one being removed |
//! | `*.new`, `snapshot.tmp`, `snapshot.aside`, `.held-…` | | unfinished files |
//!
//! The layouts of files and frames list fields in order, without padding. Fixed fields are little
//! endian, and checksums are CRC-32C. The field `cluster` is the 64-bit FNV-1a hash of the
//! cluster's name. `log` is a random id of the data directory.
//!
//! Payloads use the
//! [postcard wire format](https://postcard.rs/wire/1.1/). `?`
//! marks an optional field, and an *entry id* is an index and a term. Integers in payloads are
//! `u64` unless stated.

pub mod damage;
pub mod disk;
pub mod durable;
#[cfg(feature = "planted-bugs")]
pub mod eager;
pub mod files;
pub mod hard_state;
#[cfg(feature = "planted-bugs")]
pub mod late;
pub mod memory;
pub mod peers;
pub mod read_only;
pub mod snapshot;
pub mod snapshot_writer;
#[cfg(test)]
mod tests;
pub mod verify;
pub mod wal;

pub use damage::{Damage, OpenError};
pub use disk::{Boot, Disk, Mode, Options};
pub use durable::Durable;
pub use peers::KnownDisks;
pub use snapshot_writer::Aside;

use std::fmt;
use std::time::Duration;

use crate::exit;
use crate::log::say;
use crate::raft::{Entry, HardState, NodeId, Snapshot, Write};

/// Storage for a node's log, term, vote and snapshots.
pub trait Storage: Send {
    /// Writes `writes` to disk in order, syncs them as one batch, and returns proof that they are
    /// durable.
    ///
    /// # Errors
    /// [`StorageError::Full`]: none of the writes counts, although some entries may already be on
    /// disk. The caller may retry the same writes later.
    ///
    /// [`StorageError::Broken`]: the process must stop. Only a restart can find out what is on
    /// disk.
    fn persist(&mut self, writes: &[Write]) -> Result<Durable, StorageError>;

    /// Returns the place for snapshots that are written in advance, or `None` if there is none.
    fn aside(&self) -> Option<Aside> {
        None
    }

    /// Returns the number of log segments that were made from spare files.
    fn recycled(&self) -> u64 {
        0
    }

    /// Does postponed work while no writes are waiting. Returns the delay until the next call, or
    /// `None` if no work is left.
    ///
    /// # Errors
    /// As [`Storage::persist`].
    fn idle(&mut self) -> Result<Option<Duration>, StorageError> {
        Ok(None)
    }
}

/// Returns `disk` as storage. If this run enables planted bugs of storage, they wrap the disk.
/// `now` is a monotonic clock.
#[cfg(feature = "planted-bugs")]
pub fn wrap(disk: Disk, now: Box<dyn Fn() -> Duration + Send>) -> Box<dyn Storage> {
    use crate::bugs::{Bug, on};
    let follower = on(Bug::FollowerAckBeforeFsync);
    let leader = on(Bug::LeaderSelfAckBeforeFsync);
    if follower || leader {
        Box::new(eager::Eager::new(disk, follower, leader, now))
    } else if on(Bug::GroupCommitAcksNextBatch) {
        Box::new(late::Late(disk))
    } else {
        Box::new(disk)
    }
}

/// Returns `disk` as storage. Only builds with planted bugs use the clock.
#[cfg(not(feature = "planted-bugs"))]
pub fn wrap(disk: Disk, _now: Box<dyn Fn() -> Duration + Send>) -> Box<dyn Storage> {
    Box::new(disk)
}

/// The owner of data on disk: a cluster, a node and a data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// ID of the cluster, from [`cluster_id`].
    pub cluster: u64,
    /// ID of the node.
    pub node: NodeId,
    /// Random ID of the data directory, drawn when the directory was created.
    pub log: u64,
}

/// Returns the number that stands for a cluster's name in files and handshakes (FNV-1a, 64 bits).
pub fn cluster_id(name: &str) -> u64 {
    name.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3)
    })
}

/// State that a node finds on disk when it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Term and vote.
    pub hard_state: HardState,
    /// The newest snapshot, or `None` if there is none.
    pub snapshot: Option<Snapshot>,
    /// The log entries, without gaps. They begin at index 1, or at the latest directly after the
    /// snapshot.
    pub entries: Vec<Entry>,
}

/// Reason why a write did not become durable.
#[derive(Debug)]
pub enum StorageError {
    /// The disk has no space left. The node keeps running.
    Full,
    /// A write or sync failed, so it is unknown what is on disk.
    Broken(std::io::Error),
}

impl fmt::Display for StorageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            StorageError::Full => f.write_str("no space left on the data directory's disk"),
            StorageError::Broken(error) => write!(f, "a write or sync failed: {error}"),
        }
    }
}

impl std::error::Error for StorageError {}

impl StorageError {
    /// Ends the process. Every caller that gets [`StorageError::Broken`] must do this: only reading
    /// the disk again shows what is on it (PostgreSQL's fsyncgate, 2018).
    pub fn end_process(&self, id: NodeId) -> ! {
        say!("{id} stops: {self}; restart it to recover from what is on disk");
        std::process::exit(exit::IO_FAILED);
    }
}
