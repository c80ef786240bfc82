//! The space that the states of one instant may take, and the first error of any thread that writes them.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};

use super::SaveError;
use crate::util::sync::lock;

#[derive(Debug)]
pub(super) struct Quota {
    limit_bytes: u64,
    used: AtomicU64,
    has_failed: AtomicBool,
    error: Mutex<Option<SaveError>>,
}

impl Quota {
    pub(super) fn new(limit_bytes: u64) -> Quota {
        Quota {
            limit_bytes,
            used: AtomicU64::new(0),
            has_failed: AtomicBool::new(false),
            error: Mutex::default(),
        }
    }

    /// Counts bytes that are about to be written.
    pub(super) fn charge(&self, bytes: u64) -> Result<(), SaveError> {
        let limit_bytes = self.limit_bytes;
        if self.used.fetch_add(bytes, SeqCst) + bytes > limit_bytes {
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
