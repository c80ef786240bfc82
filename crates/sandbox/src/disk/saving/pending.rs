//! Copies of a file as it was at an instant, made while its program goes on changing it.

use std::fs::{File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError, RwLock};

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use super::SaveError;
use super::quota::Quota;
use crate::disk::holes;
use crate::disk::ranges::Ranges;
use crate::disk::unsynced::{PAGE, WHOLE, read};
use crate::util::sync::lock;

/// Bytes that are read at once. A write to the file may have to wait for that.
const PIECE: u64 = 1 << 18;

/// The incomplete copies of one file.
#[derive(Debug, Default)]
pub(in crate::disk) struct PendingCopies(Mutex<Vec<Arc<PendingCopy>>>);

impl PendingCopies {
    pub(super) fn add(&self, copy: Arc<PendingCopy>) {
        lock(&self.0).push(copy);
    }

    pub(super) fn remove(&self, copy: &Arc<PendingCopy>) {
        lock(&self.0).retain(|other| !Arc::ptr_eq(other, copy));
    }

    /// Copies the bytes that a call is about to change.
    pub(in crate::disk) fn preserve(&self, source: &File, bytes: Range<u64>) {
        let copies = lock(&self.0).clone();
        for copy in copies {
            copy.preserve(source, bytes.clone());
        }
    }

    /// Copies all that is left of the file, whose path the function returns.
    pub(in crate::disk) fn complete(&self, path: impl Fn() -> io::Result<PathBuf>) {
        let copies = lock(&self.0).clone();
        for copy in copies {
            copy.complete(path().and_then(File::open));
        }
    }
}

#[derive(Debug)]
pub(super) struct PendingCopy {
    target: PathBuf,
    length: u64,
    /// Bytes that nobody has read for the copy yet. They are still as at the instant.
    left: Mutex<Ranges>,
    /// Shared by the threads that have read bytes, until they have written them.
    writers: RwLock<()>,
    quota: Arc<Quota>,
}

impl PendingCopy {
    pub(super) fn new(target: PathBuf, length: u64, quota: Arc<Quota>) -> PendingCopy {
        let mut left = Ranges::default();
        left.insert(0..length);
        PendingCopy {
            target,
            length,
            left: Mutex::new(left),
            writers: RwLock::default(),
            quota,
        }
    }

    fn open_target(&self) -> io::Result<File> {
        let mut options = OpenOptions::new();
        options.write(true).create(true).truncate(false);
        options.open(&self.target)
    }

    fn preserve(&self, source: &File, bytes: Range<u64>) {
        let _writer = self.writers.read().unwrap_or_else(PoisonError::into_inner);
        let end = bytes.end.min(self.length).next_multiple_of(PAGE);
        let pages = bytes.start - bytes.start % PAGE..end;

        self.quota.attempt(|| {
            while let Some((offset, data)) = self.take_piece(source, &pages)? {
                write_sparse(&self.open_target()?, offset, &data, &self.quota)?;
            }
            Ok(())
        });
    }

    /// Reads the next data that is left within these pages. Returns it with its offset.
    fn take_piece(&self, source: &File, pages: &Range<u64>) -> io::Result<Option<(u64, Vec<u8>)>> {
        let mut left = lock(&self.left);

        while let Some(found) = left.first_from(pages.start) {
            let start = found.start.max(pages.start);
            let end = found.end.min(pages.end);
            if start >= end {
                break;
            }

            let data_start = match seek(source, SeekFrom::Data(start)) {
                Ok(offset) => offset - offset % PAGE,
                Err(Errno::NXIO) => end,
                Err(_) => start,
            };
            if data_start > start {
                left.take(start..data_start.min(end));
                continue;
            }

            let end = end.min(start + PIECE);
            let data = read(source, start, (end - start) as usize)?;
            left.take(start..end);
            return Ok(Some((start, data)));
        }
        Ok(None)
    }

    /// Copies all that is left.
    pub(super) fn complete(&self, source: io::Result<File>) {
        match source {
            Ok(source) => {
                holes::keep_out_of_cache(&source);
                self.preserve(&source, WHOLE);
            }
            Err(_) if lock(&self.left).bytes() == 0 => {}
            Err(error) => self.quota.attempt(|| Err(error.into())),
        }
    }

    /// Waits for the other threads that write the copy, and gives it its length. Nothing may be left to copy.
    pub(super) fn close(&self) {
        let _only_writer = self.writers.write().unwrap_or_else(PoisonError::into_inner);
        self.quota
            .attempt(|| Ok(self.open_target()?.set_len(self.length)?));
    }
}

/// Copies a file that nobody changes.
pub(super) fn copy_sparse(from: &Path, to: &Path, quota: &Quota) -> Result<(), SaveError> {
    let source = File::open(from)?;
    let target = File::create_new(to)?;
    let length = source.metadata()?.len();

    for part in holes::data_within(&source, 0..length) {
        for offset in part.clone().step_by(PIECE as usize) {
            let data = read(&source, offset, PIECE.min(part.end - offset) as usize)?;
            write_sparse(&target, offset, &data, quota)?;
        }
    }
    Ok(target.set_len(length)?)
}

/// Writes the pages that are not all zeros. Logs often fill many megabytes with zeros in advance.
fn write_sparse(target: &File, offset: u64, data: &[u8], quota: &Quota) -> Result<(), SaveError> {
    static ZEROS: [u8; PAGE as usize] = [0; _];

    let mut parts = Ranges::default();
    for (start, page) in (0..).step_by(ZEROS.len()).zip(data.chunks(ZEROS.len())) {
        if *page != ZEROS[..page.len()] {
            parts.insert(start..start + page.len() as u64);
        }
    }

    quota.charge(parts.bytes().next_multiple_of(PAGE))?;
    for part in parts.take(WHOLE) {
        let bytes = &data[part.start as usize..part.end as usize];
        target.write_all_at(bytes, offset + part.start)?;
    }
    Ok(())
}
