//! Control page: the shared file through which the harness controls a preloaded program's disk.
//!
//! The file has [`SIZE`] bytes. The harness maps it, writes the settings and reads the counters.
//! Each program that was started with [`PAGE`] in its environment maps it too. All fields are
//! atomic words in the machine's byte order. The harness and the library compile this same file, so
//! their layouts cannot differ.

use std::sync::atomic::{AtomicU32, AtomicU64};

/// Environment variable with the path of the page's file.
pub const PAGE: &str = "ORDEAL_SHIM_PAGE";
/// Environment variable with the folder below which the disk can be full. Its path has no symbolic
/// links.
pub const DIR: &str = "ORDEAL_SHIM_DIR";
/// Size of the file in bytes: one page of memory.
pub const SIZE: usize = 4096;
/// Magic number at the start of the file: `ORDLSHIM`.
pub const MAGIC: u64 = u64::from_le_bytes(*b"ORDLSHIM");
/// Version of the layout. Programs ignore a page with another version.
pub const VERSION: u32 = 5;

/// Layout of the control page.
#[derive(Debug)]
#[repr(C)]
pub struct Page {
    /// Offset 0: [`MAGIC`]. The harness writes it last.
    pub magic: AtomicU64,
    /// Offset 8: [`VERSION`].
    pub version: AtomicU32,
    /// Offset 12: if not 0, writes to files below [`DIR`] fail with ENOSPC.
    pub disk_full: AtomicU32,
    /// Offset 16: number of programs that have mapped the page since it was made.
    pub attached: AtomicU64,
    /// Offset 24: number of writes and reservations of space that failed with ENOSPC.
    pub writes_refused: AtomicU64,
    /// Offset 32: number of syncs that failed with ENOSPC.
    pub syncs_refused: AtomicU64,
    /// Offset 40: which sync of a file below [`DIR`] fails with EIO, counted from now: 1 for the
    /// next one, 0 for none. Only one sync fails. Only syncs read this field.
    pub sync_error: AtomicU64,
    /// Offset 48: number of syncs that failed with EIO.
    pub syncs_failed: AtomicU64,
    /// Offset 56: while it is 1, writes and syncs of files below [`DIR`] do not return. Each sync lowers
    /// a higher value by one.
    pub disk_hangs: AtomicU64,
}

const _: () = assert!(size_of::<Page>() == 64 && size_of::<Page>() <= SIZE);
