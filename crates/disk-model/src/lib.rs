//! The rules for what a power loss can discard. Live power losses and crash states both use them.
//!
//! A [`Volatile`] gets each call of a program, and keeps the changes that are not durable yet. At a power loss, its user
//! chooses some [`Loss`]es, and gets the [`Damage`] with all changes that cannot survive without the chosen ones. The crate
//! does no I/O: the running disk undoes that damage in real files, and a recording undoes it in an image of the files.
//!
//! | | `journaled` | `ext4` | `posix` |
//! |---|---|---|---|
//! | imitates | ext4 with `data=writeback,noauto_da_alloc` | ext4 with default options, as documented | only what `fsync(2)` promises |
//! | creations, removals and renames reach the disk | in order | in order | in any order; a rename is atomic |
//! | creations, removals and renames are durable after | a sync of any directory, or a sync of a file that commits the journal | as in `journaled` | a sync of their own directory |
//! | without a sync, they are durable after | 35 s | 5 s | 35 s |
//! | unsynced appends may leave | zeros | a shorter file; zeros only in its old last page, or after `ftruncate`, `fallocate` or `O_DSYNC` | zeros, or old bytes of the disk |
//! | a new, unsynced file that is renamed over another | may be empty | has its data | may be empty |
//! | a file that is truncated to 0, written and closed | is old, new, empty or partly zeros | is old or new | as in `journaled` |
//!
//! The default model `common` differs from `journaled` in three rules, which come from the log tree of Btrfs
//! (`fs/btrfs/tree-log.c`):
//!
//! - A sync makes only the changes of its own file or directory durable, with the names that lead there and the earlier
//!   changes of those names. After only an `fdatasync`, a rename of that file waits until ext4 and XFS have committed it too.
//! - After a file has moved to another directory, a sync of only the new directory can leave the file with both names.
//! - A sync of a file that a rename has replaced does nothing, so the file may come back without the synced data.
//!
//! A sync of a file commits the journal as far as the file's own metadata needs. For `fdatasync`, only its creation, its
//! length and its extents count. The extents change with each `fallocate`, and with the first write into a hole or
//! into reserved space. In the kernel's `fs/ext4`, these are the callers of `ext4_update_inode_fsync_trans` that set
//! `i_datasync_tid`. A punched hole is an entry of the journal, as a truncation is.
//!
//! The model `ext4` follows the options `data=ordered`, `commit` and `auto_da_alloc` in the kernel's
//! `Documentation/admin-guide/ext4.rst`. Even in this model, an unsynced file can lose data if it is renamed to an
//! unused name. Real ext4 keeps that order strictly only with `dioread_lock`: by default, a commit can overtake the
//! data and leave zeros. `journaled` covers that case.
//!
//! In all models:
//!
//! - A write with `O_DSYNC` or `O_SYNC` makes only its own pages durable.
//! - `fsync` and `fdatasync` make a file's data and length durable, and `msync` does so for its range. `sync` and
//!   `syncfs` make everything durable.
//! - Writes with `O_DIRECT` are unsynced, as on a drive with a volatile cache.
//! - Each unsynced sector of 512 bytes may have any of its contents since the last sync (Pillai et al., OSDI 2014).
//! - `ftruncate` and `fallocate` extend a file in one step. A lost truncation may have zeroed the rest of its last page.
//! - A new length can be lost although a later write inside the old length survives.
//! - A failed fsync drops the data that it should have written, and the next fsync succeeds (Rebello et al., ATC 2020).
//! - An unsynced write becomes durable after 35 s, or when its file has more than 64 MiB of unsynced data.
//! - A change of a mode, an owner, a time or an extended attribute is an entry of the journal, as a rename is.
//!
//! `disk/tests/real` of the sandbox compares these rules with real ext4, XFS and Btrfs in both directions.

mod damage;
mod journal;
mod random;
mod ranges;
mod unsynced;
mod volatile;

pub use damage::{Damage, FileDamage, Loss};
pub use journal::{Entry, Journal, Name, Step};
pub use random::Severity;
pub use ranges::{common, pages_of, whole_blocks};
pub use unsynced::{Effect, Pending, Unsynced};
pub use volatile::{Committed, FileSync, TICK_NS, Volatile, Write};

/// Bytes of a page, which the kernel writes back as a whole. It is the same on every machine, so that a finding means the
/// same on x86-64 and on aarch64.
pub const PAGE: u64 = 4096;

/// Bytes that a disk writes as a whole.
pub const SECTOR: u64 = 512;

/// All bytes of a file.
pub const WHOLE: std::ops::Range<u64> = 0..u64::MAX;

/// Number of a call. Later calls have higher numbers.
pub type Position = usize;

/// The position and the time of a call.
#[derive(Clone, Copy, Debug)]
pub struct Moment {
    /// No two changes of metadata may share a position.
    pub position: Position,
    /// Nanoseconds since any fixed time.
    pub at_ns: u64,
}
