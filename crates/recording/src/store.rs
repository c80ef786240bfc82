//! The bytes behind the recordings of one run: the first files, and the data of all recorded writes.

use std::collections::HashMap;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU32, AtomicU64, Ordering::Relaxed};
use std::time::SystemTime;

use rustix::fs::{FallocateFlags, fallocate};
use sandbox_types::disk::DiskModel;
use stdx::files;

use crate::content::{Content, Source};
use crate::event::FileId;
use crate::first_files::{FirstFiles, Inodes};

/// Shared by the recording of a run and those of its copies. Dropping it deletes its directory.
#[derive(Debug)]
pub(crate) struct Store {
    pub(crate) directory: PathBuf,
    pub(crate) first: FirstFiles,
    pub(crate) model: DiskModel,
    /// The disks from this number on belong to the test and not to a node, so no crash loses anything on them.
    pub(crate) nodes: usize,
    /// The wall clock when the run began.
    pub(crate) began: SystemTime,
    /// The inode numbers that programs have seen. A copy on a crash state sees the same numbers.
    pub(crate) shown_inodes: Mutex<HashMap<FileId, u64>>,
    data: File,
    /// No offset is used twice, so equal sources always stand for equal bytes.
    data_end: AtomicU64,
    next_file: AtomicU32,
}

impl Store {
    /// Copies the files below `roots` into a new directory. Also returns the inodes of the originals.
    pub(crate) fn create(
        directory: &Path,
        roots: &[&Path],
        nodes: usize,
        model: DiskModel,
        began: SystemTime,
    ) -> io::Result<(Store, Inodes)> {
        fs::create_dir_all(directory)?;
        let data_path = directory.join("writes");
        let mut store = Store {
            directory: directory.into(),
            first: FirstFiles::default(),
            model,
            nodes,
            began,
            shown_inodes: Mutex::default(),
            data: File::create_new(&data_path)?,
            data_end: AtomicU64::new(0),
            next_file: AtomicU32::new(0),
        };

        // Without a name, the data also goes away if the harness is killed.
        fs::remove_file(data_path)?;

        let (first, inodes) = FirstFiles::copy(roots, &directory.join("first"))?;
        store.next_file = AtomicU32::new(first.end().0);
        store.first = first;
        Ok((store, inodes))
    }

    pub(crate) fn new_file(&self) -> FileId {
        FileId(self.next_file.fetch_add(1, Relaxed))
    }

    /// Returns the lowest number that no file has yet.
    pub(crate) fn next_file(&self) -> FileId {
        FileId(self.next_file.load(Relaxed))
    }

    /// Reserves a part of the data. It takes no space until it is written.
    pub(crate) fn reserve(&self, length: u64) -> Range<u64> {
        let start = self.data_end.fetch_add(length, Relaxed);
        start..start + length
    }

    /// Fills a reserved part of the data.
    pub(crate) fn write(&self, at: u64, data: &[u8]) -> io::Result<()> {
        self.data.write_all_at(data, at)
    }

    /// Frees the data of a recording that nobody needs any more.
    pub(crate) fn free(&self, data: &Range<u64>) {
        // An error only wastes space until the end of the run.
        let _ = punch_hole(&self.data, data);
    }

    /// Fills `buffer` with the bytes of a source, from this offset of the file on.
    pub(crate) fn read(
        &self,
        file: FileId,
        source: Source,
        offset: u64,
        buffer: &mut [u8],
    ) -> io::Result<()> {
        match source {
            Source::Recorded(distance) => self
                .data
                .read_exact_at(buffer, offset.wrapping_add(distance)),
            Source::FirstFile => self.open_first(file)?.read_exact_at(buffer, offset),
            Source::OldBlock => {
                for (at, byte) in (offset..).zip(buffer) {
                    *byte = old_block_byte(at);
                }
                Ok(())
            }
        }
    }

    /// Returns these bytes of a file with this content.
    pub(crate) fn bytes_of(
        &self,
        file: FileId,
        content: &Content,
        bytes: &Range<u64>,
    ) -> io::Result<Vec<u8>> {
        let mut buffer = vec![0; (bytes.end - bytes.start) as usize];
        for (range, source) in content.slice(bytes) {
            let within = (range.start - bytes.start) as usize..(range.end - bytes.start) as usize;
            self.read(file, source, range.start, &mut buffer[within])?;
        }
        Ok(buffer)
    }

    pub(crate) fn open_first(&self, file: FileId) -> io::Result<File> {
        let first = self.first.get(file).ok_or(io::ErrorKind::NotFound)?;
        File::open(&first.path)
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        // An error only leaves files behind.
        let _ = files::remove(&self.directory);
    }
}

pub(crate) fn punch_hole(file: &File, bytes: &Range<u64>) -> io::Result<()> {
    let flags = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
    Ok(fallocate(
        file,
        flags,
        bytes.start,
        bytes.end - bytes.start,
    )?)
}

/// Returns a byte that looks random, and is the same each time that a state is built.
fn old_block_byte(offset: u64) -> u8 {
    let mixed = (offset + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    ((mixed ^ (mixed >> 29)).wrapping_mul(0xBF58_476D_1CE4_E5B9) >> 56) as u8
}
