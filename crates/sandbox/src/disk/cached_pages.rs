//! The pages of a file that the kernel may have in its cache.
//!
//! A program can change such a page through a shared map, and the disk learns of that only at the write-back. Until then
//! the file below has a hole where the program has data. So each page that the kernel has read counts as data, as it does
//! for reserved space on ext4.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{Mutex, MutexGuard, TryLockError};

use fuser::FileAttr;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use super::append::Append;
use super::ranges::Ranges;
use crate::util::sync::lock;

/// Bytes of a block in `st_blocks`.
pub(super) const BLOCK: u64 = 512;
/// Bytes of the largest page that a kernel may use.
const LARGEST_PAGE: u64 = 1 << 16;

#[derive(Debug, Default)]
pub(super) struct CachedPages {
    read: Mutex<Ranges>,
    was_mappable: AtomicBool,
    dropping: Mutex<()>,
    /// The last write that has made the file longer. The kernel lets only one go through its cache at a time.
    pub(super) append: Mutex<Option<Append>>,
}

impl CachedPages {
    /// Notes that a program opens the file with these flags.
    pub(super) fn opened(&self, flags: i32) {
        let access = flags & libc::O_ACCMODE;
        self.was_mappable.fetch_or(access == libc::O_RDWR, SeqCst);
    }

    /// Notes that the kernel is about to read these bytes into its cache.
    pub(super) fn will_read(&self, bytes: Range<u64>) {
        lock(&self.read).insert(bytes);
    }

    /// Notes a write that has passed the cache by. Returns true if the cache may have the old bytes.
    pub(super) fn bypassed(&self, bytes: Range<u64>) -> bool {
        !lock(&self.read).take(bytes).is_empty()
    }

    /// Notes a cut or a punched hole. The kernel drops the pages that lie wholly within it.
    pub(super) fn freed(&self, bytes: Range<u64>) {
        let start = bytes.start.next_multiple_of(LARGEST_PAGE);
        lock(&self.read).take(start..bytes.end - bytes.end % LARGEST_PAGE);
    }

    /// Returns the lock to hold while the kernel drops all pages of a file that programs use.
    pub(super) fn dropping(&self) -> MutexGuard<'_, ()> {
        lock(&self.dropping)
    }

    pub(super) fn is_dropping(&self) -> bool {
        matches!(self.dropping.try_lock(), Err(TryLockError::WouldBlock))
    }

    /// Adds the pages that may be dirty to the blocks of the file below.
    pub(super) fn add_blocks(&self, attributes: &mut FileAttr) {
        if self.was_mappable.load(SeqCst) {
            let with_cached = attributes.blocks + lock(&self.read).bytes().div_ceil(BLOCK);
            let without_holes = attributes.size.div_ceil(BLOCK);
            attributes.blocks = attributes.blocks.max(with_cached.min(without_holes));
        }
    }

    /// Returns the first bytes from this offset on that may be dirty.
    fn next_dirty(&self, offset: u64) -> Option<Range<u64>> {
        if !self.was_mappable.load(SeqCst) {
            return None;
        }
        let found = lock(&self.read).first_from(offset)?;
        Some(found.start.max(offset)..found.end)
    }

    /// Answers `SEEK_DATA`.
    pub(super) fn seek_data(&self, file: &File, offset: u64) -> io::Result<u64> {
        let length = file.metadata()?.len();
        let dirty = self.next_dirty(offset).filter(|dirty| dirty.start < length);

        match (seek(file, SeekFrom::Data(offset)), dirty) {
            (Ok(below), Some(dirty)) => Ok(below.min(dirty.start)),
            (Err(Errno::NXIO), Some(dirty)) => Ok(dirty.start),
            (below, _) => Ok(below?),
        }
    }

    /// Answers `SEEK_HOLE`.
    pub(super) fn seek_hole(&self, file: &File, offset: u64) -> io::Result<u64> {
        let length = file.metadata()?.len();
        let mut hole = seek(file, SeekFrom::Hole(offset))?;

        while let Some(dirty) = self.next_dirty(hole).filter(|dirty| dirty.start == hole) {
            if dirty.end >= length {
                return Ok(length);
            }
            hole = seek(file, SeekFrom::Hole(dirty.end))?;
        }
        Ok(hole)
    }
}
