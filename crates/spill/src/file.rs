//! The scratch file, as a source of memory for dlmalloc.

use std::cell::Cell;
use std::fs::{File, OpenOptions};
use std::io;
use std::num::NonZeroUsize;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::ptr::{self, NonNull};

use nix::fcntl::{FallocateFlags, OFlag, fallocate};
use nix::sys::mman::{MapFlags, MmapAdvise, ProtFlags, madvise, mmap};
use nix::sys::statfs::{TMPFS_MAGIC, fstatfs};
use nix::sys::statvfs::fstatvfs;

/// The file grows by multiples of this many bytes.
const STEP: usize = 4 << 20;
/// Bytes that the file leaves free on its disk, for the verdict and the report.
const LEFT_FREE: u64 = 256 << 20;

/// The addresses of the file. They stay mapped until the process ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Mapping {
    start: usize,
    length: usize,
}

impl Mapping {
    pub(crate) fn contains(self, block: *mut u8) -> bool {
        block.addr().wrapping_sub(self.start) < self.length
    }

    /// Hands all pages over to the kernel's cache. The next access gets a page back.
    pub(crate) fn release(self) {
        if let Some(start) = NonNull::new(self.at(0)) {
            // SAFETY: the mapping is shared, so the file keeps the content. A refusal changes nothing.
            let _ = unsafe { madvise(start.cast(), self.length, MmapAdvise::MADV_DONTNEED) };
        }
    }

    fn at(self, offset: usize) -> *mut u8 {
        ptr::with_exposed_provenance_mut(self.start + offset)
    }
}

/// A mapped file that only grows.
pub(crate) struct ScratchFile {
    file: File,
    mapping: Mapping,
    length: Cell<usize>,
    /// True after the disk had no room. The file then stays as it is.
    is_full: Cell<bool>,
}

impl ScratchFile {
    /// Creates an empty file without a name, so nothing is left of it however the process ends.
    pub(crate) fn create(folder: &Path, capacity: usize) -> io::Result<ScratchFile> {
        let mut options = OpenOptions::new();
        options.read(true).write(true).mode(0o600);
        let file = options.custom_flags(OFlag::O_TMPFILE.bits()).open(folder)?;
        if fstatfs(&file)?.filesystem_type() == TMPFS_MAGIC {
            return Err(io::Error::other("the directory is on tmpfs"));
        }
        let length = NonZeroUsize::new(capacity).ok_or(io::ErrorKind::InvalidInput)?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses unused addresses, and no other process can open the file.
        let start = unsafe { mmap(None, length, access, MapFlags::MAP_SHARED, &file, 0) }?;
        let mapping = Mapping {
            start: start.as_ptr().expose_provenance(),
            length: capacity,
        };
        Ok(ScratchFile {
            file,
            mapping,
            length: Cell::new(0),
            is_full: Cell::new(false),
        })
    }

    pub(crate) fn mapping(&self) -> Mapping {
        self.mapping
    }

    /// Adds at least `size` bytes. Returns their address and their number, or `None` if there is no room.
    fn grow(&self, size: usize) -> Option<(*mut u8, usize)> {
        let (end, size) = (self.length.get(), size.checked_next_multiple_of(STEP)?);
        if self.is_full.get() || size > self.mapping.length - end {
            return None;
        }
        let free = fstatvfs(&self.file).map(|disk| disk.blocks_available() * disk.fragment_size());
        // Reserve the blocks now. A full disk would otherwise end the process at a later write, with SIGBUS.
        if free.is_ok_and(|free| free < size as u64 + LEFT_FREE)
            || fallocate(&self.file, FallocateFlags::empty(), end as i64, size as i64).is_err()
        {
            // The kernel may have reserved a part.
            let _ = self.file.set_len(end as u64);
            self.is_full.set(true);
            return None;
        }
        self.length.set(end + size);
        Some((self.mapping.at(end), size))
    }
}

// SAFETY: `alloc` returns each range of the file once, and ranges stay valid until the process ends.
unsafe impl dlmalloc::Allocator for ScratchFile {
    fn alloc(&self, size: usize) -> (*mut u8, usize, u32) {
        let (start, size) = self.grow(size).unwrap_or((ptr::null_mut(), 0));
        (start, size, 0)
    }

    fn remap(&self, _: *mut u8, _: usize, _: usize, _: bool) -> *mut u8 {
        ptr::null_mut()
    }

    fn free_part(&self, _: *mut u8, _: usize, _: usize) -> bool {
        false
    }

    fn free(&self, _: *mut u8, _: usize) -> bool {
        false
    }

    fn can_release_part(&self, _: u32) -> bool {
        false
    }

    fn allocates_zeros(&self) -> bool {
        true
    }

    fn page_size(&self) -> usize {
        4096
    }
}
