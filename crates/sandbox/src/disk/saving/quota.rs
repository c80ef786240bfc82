//! The space that saved states may take, and the first error of any thread that writes those of one instant.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard};

use super::SaveError;
use crate::util::sync::lock;

/// Space for the states of several instants. It counts the pages that are not all zeros, and one page for each name.
#[derive(Debug)]
pub struct Space {
    limit_bytes: u64,
    used: AtomicU64,
    writing: Mutex<()>,
}

impl Space {
    /// Returns an empty space of this size.
    pub fn new(limit_bytes: u64) -> Arc<Space> {
        Arc::new(Space {
            limit_bytes,
            used: AtomicU64::new(0),
            writing: Mutex::default(),
        })
    }

    /// Returns its size.
    pub fn limit_bytes(&self) -> u64 {
        self.limit_bytes
    }

    /// Waits until no other instant is being written. Steps come in bursts, and a thread for each would starve the nodes.
    pub(super) fn take_turn(&self) -> MutexGuard<'_, ()> {
        lock(&self.writing)
    }
}

/// The part of a space that one instant takes.
#[derive(Debug)]
pub(super) struct Quota {
    pub(super) space: Arc<Space>,
    used: AtomicU64,
    has_failed: AtomicBool,
    error: Mutex<Option<SaveError>>,
}

impl Quota {
    pub(super) fn new(space: Arc<Space>) -> Quota {
        Quota {
            space,
            used: AtomicU64::new(0),
            has_failed: AtomicBool::new(false),
            error: Mutex::default(),
        }
    }

    /// Counts bytes that are about to be written.
    pub(super) fn charge(&self, bytes: u64) -> Result<(), SaveError> {
        self.used.fetch_add(bytes, SeqCst);

        let limit_bytes = self.space.limit_bytes;
        if self.space.used.fetch_add(bytes, SeqCst) + bytes > limit_bytes {
            return Err(SaveError::TooLarge { limit_bytes });
        }
        Ok(())
    }

    pub(super) fn used(&self) -> u64 {
        self.used.load(SeqCst)
    }

    /// Does some work unless earlier work has failed. Its error goes to [`Quota::result`], and never to a node.
    pub(super) fn attempt(&self, work: impl FnOnce() -> Result<(), SaveError>) {
        if !self.has_failed()
            && let Err(error) = work()
        {
            lock(&self.error).get_or_insert(error);
            self.has_failed.store(true, SeqCst);
        }
    }

    pub(super) fn has_failed(&self) -> bool {
        self.has_failed.load(SeqCst)
    }

    /// Takes the first error.
    pub(super) fn result(&self) -> Result<(), SaveError> {
        lock(&self.error).take().map_or(Ok(()), Err)
    }
}
