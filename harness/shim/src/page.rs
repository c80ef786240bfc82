//! Control page: the shared file through which the harness controls a preloaded program's clocks
//! and disk.
//!
//! The file has [`SIZE`] bytes. The harness maps it, writes the settings and reads the counters.
//! Each program that was started with [`PAGE`] in its environment maps it too. All fields are
//! atomic words in the machine's byte order. The harness and the library compile this same file, so
//! their layouts cannot differ.

use std::sync::atomic::{AtomicI64, AtomicU32, AtomicU64};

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
pub const VERSION: u32 = 4;

/// Layout of the control page. Settings and counters lie on different cache lines, because every
/// reading of a clock reads the settings.
#[derive(Debug)]
#[repr(C)]
pub struct Page {
    /// Offset 0: [`MAGIC`]. The harness writes it last.
    pub magic: AtomicU64,
    /// Offset 8: [`VERSION`].
    pub version: AtomicU32,
    /// Offset 12: if not 0, writes to files below [`DIR`] fail with ENOSPC.
    pub disk_full: AtomicU32,
    /// Offset 16: offset of the wall clock in nanoseconds. 0 for the true time.
    pub clock_offset_ns: AtomicI64,
    /// Offset 24: number of starts and ends of changes to the four fields below. Odd during a
    /// change; 0 if they were never set.
    pub rate_sequence: AtomicU64,
    /// Offset 32: time of the true monotonic clock when the rate last changed, in nanoseconds.
    pub rate_since_ns: AtomicI64,
    /// Offset 40: time that the program's monotonic clock had gained by then, in nanoseconds.
    pub rate_gained_ns: AtomicI64,
    /// Offset 48: rate at which the clock gains time from then on, in millionths.
    pub rate_ppm: AtomicI64,
    /// Offset 56: lead of `CLOCK_BOOTTIME` over `CLOCK_MONOTONIC` in nanoseconds. Only the former
    /// runs while the machine is suspended.
    pub boot_lead_ns: AtomicI64,
    /// Offset 64: number of programs that have mapped the page since it was made.
    pub attached: AtomicU64,
    /// Offset 72: number of readings of the wall clock with an offset.
    pub clock_reads_skewed: AtomicU64,
    /// Offset 80: number of writes and reservations of space that failed with ENOSPC.
    pub writes_refused: AtomicU64,
    /// Offset 88: number of syncs that failed with ENOSPC.
    pub syncs_refused: AtomicU64,
    /// Offset 96: number of readings of a monotonic clock that ran too fast or too slow.
    pub clock_reads_rated: AtomicU64,
    /// Offset 104: time that the monotonic clock had gained at the last of these readings, in
    /// nanoseconds.
    pub gained_ns: AtomicI64,
    /// Offset 112: which sync of a file below [`DIR`] fails with EIO, counted from now: 1 for the
    /// next one, 0 for none. Only one sync fails. Only syncs read this field.
    pub sync_error: AtomicU64,
    /// Offset 120: number of syncs that failed with EIO.
    pub syncs_failed: AtomicU64,
    /// Offset 128: while it is 1, writes and syncs of files below [`DIR`] do not return. Each sync lowers
    /// a higher value by one.
    pub disk_hangs: AtomicU64,
}

const _: () = assert!(size_of::<Page>() == 136 && size_of::<Page>() <= SIZE);

/// Rate of the program's monotonic clock. The clock never jumps: each rate starts at the time that
/// the previous one has reached.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Rate {
    /// Time of the true clock at which this rate starts, in nanoseconds.
    pub since_ns: i64,
    /// Time that the program's clock had gained by then, in nanoseconds.
    pub gained_ns: i64,
    /// Rate at which the clock gains time, in millionths. More than -1,000,000, so the clock never
    /// stands still.
    pub ppm: i64,
}

impl Rate {
    /// Returns the time gained by `at_ns`, a time of the true clock. Both are in nanoseconds.
    #[inline]
    pub fn gained(self, at_ns: i64) -> i64 {
        let since = i128::from(at_ns.saturating_sub(self.since_ns));
        let more = since
            .saturating_mul(i128::from(self.ppm))
            .div_euclid(1_000_000);
        self.gained_ns
            .saturating_add(i64::try_from(more).unwrap_or(0))
    }
}
