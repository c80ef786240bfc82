//! Syncs that the harness catches as system calls, before the kernel runs them.
//!
//! The kernel does not pass `sync(2)` and `syncfs(2)` on to a FUSE file system. It passes `fsync(2)` on, but holds the
//! file's lock meanwhile (`fuse_fsync`), so a sync that stalled there would also stop writes to that file. It does
//! not pass `mmap(2)` on.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use recording::DiskEvent;

use super::call_log::{Entry, WHOLE_DISK};
use super::caller::Caller;
use super::files::Files;
use super::rules::{Call, Fate};
use super::steps::DiskCall;
use crate::util::sync::lock;

/// Handle of a disk for the threads that answer system calls. `thread` is always the id of the calling thread.
#[derive(Clone)]
pub struct Syncs {
    pub(super) files: Arc<Files>,
    pub(crate) folder: PathBuf,
    /// Set it to false if no sync will stall. Then `fsync(2)` and `fdatasync(2)` are not caught, so no signal can fail them.
    pub can_stall: bool,
}

/// Sync of one file that must not begin yet.
pub(crate) struct Stall {
    files: Arc<Files>,
    path: PathBuf,
    thread: u32,
}

impl Stall {
    /// Blocks until the stall ends or the caller is killed. The call may then continue.
    pub(crate) fn wait(self) {
        let fate = Fate {
            stalled: true,
            ..Fate::default()
        };
        let stalls = || self.files.rules.stalls(&[&self.path]);

        // Without this entry, a crash during the stall would look as if the program had not asked for a sync.
        lock(&self.files.calls).push(Entry::new(DiskCall::Sync, self.path.clone(), self.thread));

        // The kernel does not run the call of a killed thread.
        if Caller::new(self.thread)
            .waits_for_sync(fate, stalls)
            .is_ok()
        {
            lock(&self.files.calls).withdraw_sync(self.thread);
        }
    }
}

impl Syncs {
    /// Says that programs find the disk at another path than that of its mount.
    #[must_use]
    pub fn seen_at(self, folder: PathBuf) -> Syncs {
        Syncs { folder, ..self }
    }

    /// Returns the path in the data folder of a thread's descriptor. `None` if it is on another disk.
    fn path(&self, thread: u32, descriptor: i32) -> Option<PathBuf> {
        let path = std::fs::read_link(format!("/proc/{thread}/fd/{descriptor}")).ok()?;
        let direct = path.strip_prefix(&self.folder).ok().map(Path::to_path_buf);
        direct.or_else(|| super::overlay::path_on_disk(thread, descriptor, &path))
    }

    /// Returns whether a thread's descriptor is on this disk.
    pub(crate) fn covers(&self, thread: u32, descriptor: i32) -> bool {
        self.path(thread, descriptor).is_some()
    }

    /// Returns the stall that holds up an `fsync(2)` or `fdatasync(2)`, if there is one. Does not block.
    pub(crate) fn stall(&self, thread: u32, descriptor: i32) -> Option<Stall> {
        let rules = &self.files.rules;
        let path = rules.any().then(|| self.path(thread, descriptor))??;
        rules.begins_to_stall(&path).then(|| Stall {
            files: self.files.clone(),
            path,
            thread,
        })
    }

    /// Watches the file that a thread is about to map for shared writes, if the disk is recorded.
    pub(crate) fn watch_map(&self, thread: u32, descriptor: i32) {
        // After an error, no kill is simulated while this file may have dirty pages.
        let watched = self
            .files
            .maps()
            .map(|maps| maps.watch(&self.files, thread, descriptor));
        if let Some(Ok(Some(file))) = watched {
            let names = self.files.names();
            names
                .recorded
                .note(&names.tree, file, DiskEvent::MapWatched);
        }
    }

    /// Returns true if [`Syncs::watch_map`] can watch the file of a thread's descriptor. A container maps its files through
    /// an overlay or from a shared disk, where this disk cannot reach their pages.
    pub(crate) fn can_watch_map(&self, thread: u32, descriptor: i32) -> bool {
        let path = std::fs::read_link(format!("/proc/{thread}/fd/{descriptor}"));
        self.files.maps().is_some() && path.is_ok_and(|path| path.starts_with(&self.folder))
    }

    /// Records a `sync_file_range(2)`, so that the cause of a crash state can name the call. By its manual page, the call
    /// writes no metadata and does not flush the drive's cache, so it makes nothing durable.
    pub(crate) fn record_range(&self, thread: u32, descriptor: i32) {
        let file = std::fs::metadata(format!("/proc/{thread}/fd/{descriptor}"));
        if let Ok(file) = file {
            let names = self.files.names();
            names
                .recorded
                .note(&names.tree, file.ino(), DiskEvent::RangeSynced);
        }
    }

    /// Makes everything on the disk durable, as `sync(2)` and `syncfs(2)` do. Blocks while faults hold the call up.
    ///
    /// # Errors
    /// A fault fails the call, or the caller was killed while it waited.
    pub(crate) fn sync_all(&self, thread: u32) -> io::Result<()> {
        self.files.record_maps();
        lock(&self.files.calls).push(Entry::new(DiskCall::Sync, WHOLE_DISK.into(), thread));

        // Pages that were changed through a memory map are still in the kernel.
        let disks = self.files.with_shared();
        for (disk, author) in &disks {
            for id in disk.mappable(*author) {
                // After an error the file has no name, or its write-back has failed. The kernel reports that to its program.
                let _ = disk.flush_maps(id);
            }
        }

        let rules = &self.files.rules;
        let paths = if rules.any() {
            disks
                .iter()
                .flat_map(|(disk, author)| disk.unsynced_paths(*author))
                .collect()
        } else {
            Vec::new()
        };
        let fate = rules.decide(Call::Sync, &paths);
        Caller::new(thread).waits_for_sync(fate, || rules.stalls(&paths))?;
        let fails = fate.error.is_some();
        let is_spoiled = |paths: &[PathBuf]| (fails || fate.lies) && rules.spoils_syncs(paths);
        for (disk, author) in disks {
            disk.names_as(author).sync_all(is_spoiled, fails);
        }
        if !fails && !fate.lies {
            lock(&self.files.calls).finish_sync(thread);
        }
        fate.result()
    }
}
