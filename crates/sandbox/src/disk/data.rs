//! Passes writes, changes of lengths and syncs on to the files below, to the model and to the recording.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::PathBuf;

use disk_model::{FileSync, WHOLE, Write};
use nix::fcntl::{FallocateFlags, fallocate};
use recording::{DiskEvent, Piece, SyncCall, SyncOutcome};

use super::files::Open;
use super::names::{Names, Undo};
use super::old_bytes::{OldBytes, read};
use super::recorded::Origin;
use super::tree::Id;

/// Most bytes that a call may free without being durable at once. More old bytes would not fit into memory.
const MOST_FREED: u64 = 64 << 20;

/// The safest place in which a file has some bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Found {
    Nowhere,
    /// Programs can read them, but a power loss can discard them.
    InCache,
    /// They stay if a power loss discards all unsynced changes.
    OnDisk,
}

/// The part of a file or directory that a program syncs.
pub(super) struct SyncRange {
    pub(super) file: Id,
    pub(super) bytes: Range<u64>,
    /// True for `fdatasync(2)`.
    pub(super) only_data: bool,
}

impl Names {
    /// Writes all of `data`.
    pub(super) fn write(
        &mut self,
        opened: &Open,
        offset: u64,
        data: &[u8],
        origin: Origin,
    ) -> io::Result<()> {
        if data.is_empty() {
            return Ok(());
        }
        let mut bytes = offset..offset + data.len() as u64;
        let old_length = opened.file.metadata()?.len();
        let (before, fills_hole) = OldBytes::before_write(&opened.file, &bytes, old_length)?;

        let result = opened.file.write_all_at(data, offset);
        if result.is_ok() {
            let piece = Piece {
                offset,
                data,
                is_mapped: origin == Origin::Map,
                fills_hole,
            };
            self.recorded
                .write(&opened.file, opened.inode, &piece, origin);
        } else {
            // Any part of the data may have been written.
            self.recorded.lose_track();
            bytes.end = bytes.end.min(opened.file.metadata()?.len());
        }

        if !bytes.is_empty() {
            let write = Write {
                bytes,
                old_length,
                fills_hole,
            };
            let now = self.next_moment();
            self.volatile.write(now, opened.id, write, before);
        }
        result
    }

    /// Cuts or extends a file.
    pub(super) fn resize(&mut self, id: Id, file: &File, length: u64) -> io::Result<()> {
        self.will_write(id)?;
        let old_length = file.metadata()?.len();
        let before = freed_bytes(file, length..old_length)?;
        file.set_len(length)?;

        let is_durable = before.is_none();
        self.resized(id, old_length..length, before.unwrap_or_default());
        if is_durable {
            self.volatile.forget_file(id);
        }
        Ok(())
    }

    fn resized(&mut self, id: Id, lengths: Range<u64>, before: OldBytes) {
        let recorded = self.recorded.resize(&self.tree, id, lengths.end);
        let undo = Undo::of_length(self.author, recorded);
        let now = self.next_moment();
        self.volatile.resize(now, id, lengths, before, undo);
    }

    /// Reserves, zeroes or frees a range, as `fallocate(2)` does.
    pub(super) fn allocate(
        &mut self,
        opened: &Open,
        flags: FallocateFlags,
        range: &Range<u64>,
    ) -> io::Result<()> {
        self.will_write(opened.id)?;
        let old_length = opened.file.metadata()?.len();
        let zeroes = FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_ZERO_RANGE;
        let mut hole = range.start..range.end.min(old_length);
        if !flags.intersects(zeroes) {
            hole = 0..0;
        }
        let before = freed_bytes(&opened.file, hole.clone())?;

        let length = range.end - range.start;
        let result = fallocate(&opened.file, flags, range.start as i64, length as i64);
        if result.is_ok() && !hole.is_empty() {
            self.punched(opened, hole, old_length, before);
        }

        // The file may have grown in spite of an error.
        let new_length = opened.file.metadata()?.len();
        if new_length != old_length {
            self.resized(opened.id, old_length..new_length, OldBytes::default());
        }
        result?;

        self.recorded
            .note(&self.tree, opened.id, DiskEvent::Allocated);
        let now = self.next_moment();
        self.volatile.allocate(now, opened.id);
        Ok(())
    }

    fn punched(&mut self, opened: &Open, bytes: Range<u64>, length: u64, before: Option<OldBytes>) {
        let recorded = self
            .recorded
            .punch(&opened.file, opened.inode, bytes.clone());
        let Some(before) = before else {
            return self.volatile.forget_file(opened.id);
        };

        let hole = Write {
            bytes,
            old_length: length,
            fills_hole: false,
        };
        let undo = Undo::of_length(self.author, recorded);
        let now = self.next_moment();
        self.volatile.punch(now, opened.id, hole, before, undo);
    }

    /// Notes that a program has closed a descriptor of a file.
    pub(super) fn closed(&mut self, file: Id) {
        // A shell closes a copy of the descriptor before it writes, and ext4 acts only on the last one.
        if self.volatile.was_emptied(file)
            && self.tree.attributes(file).is_ok_and(|found| found.size > 0)
        {
            let recorded = self.recorded.note(&self.tree, file, DiskEvent::Closed);
            let undo = Undo::of_length(self.author, recorded);
            let now = self.next_moment();
            self.volatile.close(now, file, undo);
        }
    }

    /// Syncs a directory or bytes of a file, as `fsync(2)` does, or `fdatasync(2)` with `only_data`.
    pub(super) fn sync(&mut self, range: &SyncRange) -> io::Result<()> {
        let file = range.file;
        // A file that no program has found since a power loss is stale.
        self.tree.cached(file)?;
        self.recorded.sync(&self.tree, range, SyncOutcome::Done);

        let now = self.next_moment();
        let directories = &Vec::from_iter(self.tree.directories_above(file));
        let committed = if self.tree.is_folder(file) {
            self.volatile.sync_directory(now, file, directories)
        } else {
            let sync = FileSync {
                file,
                directories,
                bytes: range.bytes.clone(),
                only_data: range.only_data,
            };
            self.volatile.sync_file(now, &sync)
        };
        self.release(&committed);
        Ok(())
    }

    /// Notes a sync that a fault has failed or faked.
    pub(super) fn spoil_sync(&mut self, range: &SyncRange, outcome: SyncOutcome) {
        self.recorded.sync(&self.tree, range, outcome);
        if outcome == SyncOutcome::Failed {
            self.next_moment();
            self.volatile.fail_sync(range.file, &range.bytes);
        }
    }

    /// Syncs the author's files and all names, except those for whose paths `is_left_out` is true. If the call `fails`, their
    /// pages are dropped.
    pub(super) fn sync_all(&mut self, is_left_out: impl Fn(&[PathBuf]) -> bool, fails: bool) {
        for file in self.unsynced_files() {
            if !is_left_out(&self.tree.shown_paths(file)) {
                self.volatile.sync_data(file);
            } else if fails {
                let range = SyncRange {
                    file,
                    bytes: WHOLE,
                    only_data: false,
                };
                self.spoil_sync(&range, SyncOutcome::Failed);
            }
        }

        // The recording counts a partly faked call as a whole one, which only gives it fewer crash states.
        self.recorded.push(DiskEvent::Sync {
            call: SyncCall::Syncfs,
            file: None,
            directories: Box::default(),
            bytes: WHOLE,
            outcome: SyncOutcome::Done,
        });
        if !is_left_out(&[PathBuf::new()]) {
            let now = self.next_moment();
            let committed = self.volatile.sync_names(now);
            self.release(&committed);
        }
    }

    /// Returns the author's files that have unsynced data.
    pub(super) fn unsynced_files(&mut self) -> Vec<Id> {
        self.next_moment();
        let mut files = Vec::from_iter(self.volatile.files().keys().copied());
        files.retain(|file| self.tree.belongs_to(*file, self.author));
        files
    }

    /// Looks for these bytes at an offset of a file.
    pub(super) fn find(&self, opened: &Open, offset: u64, wanted: &[u8]) -> io::Result<Found> {
        let cached = read(&opened.file, offset, wanted.len())?;
        let bytes = offset..offset + wanted.len() as u64;

        let mut stored = cached.clone();
        if let Some(unsynced) = self.volatile.files().get(&opened.id) {
            if bytes.end > unsynced.durable_length() {
                stored.clear();
            } else {
                stored.resize(wanted.len(), 0);
                for (part, before) in unsynced.replaced_within(&bytes) {
                    before.restore(&part, &mut stored, offset);
                }
            }
        }

        Ok(if stored == wanted {
            Found::OnDisk
        } else if cached == wanted {
            Found::InCache
        } else {
            Found::Nowhere
        })
    }
}

/// Returns the bytes that a call is about to free. `None` if there are too many.
fn freed_bytes(file: &File, bytes: Range<u64>) -> io::Result<Option<OldBytes>> {
    if bytes.end.saturating_sub(bytes.start) > MOST_FREED {
        return Ok(None);
    }
    OldBytes::before_freeing(file, bytes).map(Some)
}
