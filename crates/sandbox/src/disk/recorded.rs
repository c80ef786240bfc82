//! Passes the calls of a disk on to a [`recording`], which names files by their inodes below the mount.

use std::fs::{self, File};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Instant, SystemTime};

use disk_model::PAGE;
use recording::{
    Attributes, Change, DiskEvent, DiskRecorder, End, FileId, Piece, Position, SyncCall,
    SyncOutcome, Writer,
};

use super::data::SyncRange;
use super::maps::Maps;
use super::names::Step;
use super::old_bytes::read;
use super::tree::{Id, Name, Tree};

/// The reason for which the kernel sends a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A program has begun a call.
    NewCall,
    /// The kernel has divided a call, and this is a later piece.
    SameCall,
    /// A program has changed the pages through a memory map.
    Map,
}

/// The recorder of one disk. Its methods do nothing while the disk is not recorded.
#[derive(Clone, Debug, Default)]
pub(super) struct Recorded {
    recorder: Option<DiskRecorder>,
    /// The mapped files of all disks in the recording.
    maps: Option<Arc<Maps>>,
    /// The time of the present call. The model of the running disk gets the same time, so that both decide alike.
    pub(super) now: Option<Instant>,
}

impl Recorded {
    pub(super) fn new(recorder: DiskRecorder, maps: Arc<Maps>) -> Recorded {
        Recorded {
            recorder: Some(recorder),
            maps: Some(maps),
            now: None,
        }
    }

    fn writer(&self) -> Option<Writer<'_>> {
        let recorder = self.recorder.as_ref()?;
        Some(recorder.writer(self.now.unwrap_or_else(Instant::now)))
    }

    /// Returns the inode number that the file with this inode below has in the whole recording, and else `offered`.
    pub(super) fn shown_inode(&self, inode: u64, offered: u64) -> u64 {
        self.writer()
            .and_then(|writer| writer.shown_inode(inode, offered))
            .unwrap_or(offered)
    }

    pub(super) fn push(&self, event: DiskEvent) -> Option<Position> {
        self.writer()?.push(event)
    }

    /// Ends the recording, because files change without a call.
    pub(super) fn lose_track(&self) {
        if let Some(mut writer) = self.writer() {
            writer.end(End::Untracked);
        }
    }

    pub(super) fn write(&self, file: &File, inode: u64, piece: &Piece<'_>, origin: Origin) {
        let Some(mut writer) = self.writer() else {
            return;
        };
        let is_same_call = origin == Origin::SameCall;
        if is_same_call && writer.extend_write(inode, piece, modified(file)).is_some() {
            return;
        }

        if let Some(change) = writer.written(inode, piece) {
            writer.push_change(change, modified(file));
        }
        if let Some(maps) = self.maps.as_ref().filter(|_| piece.is_mapped) {
            maps.note_write_back();
        }
    }

    /// Records an event that names only a file.
    pub(super) fn note(
        &self,
        tree: &Tree,
        id: Id,
        event: fn(FileId) -> DiskEvent,
    ) -> Option<Position> {
        let mut writer = self.writer()?;
        let file = writer.file(tree.inode_below(id)?)?;
        writer.push(event(file))
    }

    pub(super) fn punch(&self, file: &File, inode: u64, bytes: Range<u64>) -> Option<Position> {
        let mut writer = self.writer()?;
        let change = Change::Written {
            file: writer.file(inode)?,
            bytes,
            source: None,
            is_mapped: false,
            fills_hole: false,
        };
        writer.push_change(change, modified(file))
    }

    pub(super) fn resize(&self, tree: &Tree, id: Id, length: u64) -> Option<Position> {
        let mut writer = self.writer()?;
        let file = writer.file(tree.inode_below(id)?)?;
        writer.push_change(Change::Resized { file, length }, modified_in(tree, id))
    }

    /// Records the present attributes of a file. The file may have had no name when the recording began.
    pub(super) fn attributes(&self, tree: &Tree, id: Id, can_be_lost: bool) -> Option<Position> {
        let mut writer = self.writer()?;
        let change = attributes_of(&writer, tree, id, can_be_lost)?;
        writer.push(DiskEvent::Change(change))
    }

    pub(super) fn sync(
        &self,
        tree: &Tree,
        range: &SyncRange,
        outcome: SyncOutcome,
    ) -> Option<Position> {
        let mut writer = self.writer()?;
        let recorded = |id| writer.file(tree.inode_below(id)?);
        let directories = tree.directories_above(range.file);
        let event = DiskEvent::Sync {
            call: if range.only_data {
                SyncCall::Fdatasync
            } else {
                SyncCall::Fsync
            },
            file: Some(recorded(range.file)?),
            directories: directories.filter_map(recorded).collect(),
            bytes: range.bytes.clone(),
            outcome,
        };
        writer.push(event)
    }

    /// Records a new file, which has no name if it was made with `O_TMPFILE`.
    pub(super) fn create(&self, tree: &Tree, id: Id, name: Option<&Name>) -> Option<Position> {
        self.change_names(tree, name, |writer| {
            let name = match name {
                Some(name) => Some(recorded_name(writer, tree, name)?),
                None => None,
            };
            let inode = tree.inode_below(id)?;
            let change = writer.created(inode, &tree.path(id).ok()?, name);
            writer.shown_inode(inode, id);
            change
        })
    }

    /// Records any other change of names.
    pub(super) fn step(&self, tree: &Tree, step: &Step) -> Option<Position> {
        self.change_names(tree, step.names().last(), |writer| {
            change_of(writer, tree, step)
        })
    }

    /// The directories of all names that one call changes get the same time, so `name` may be any of them.
    fn change_names(
        &self,
        tree: &Tree,
        name: Option<&Name>,
        change: impl FnOnce(&mut Writer<'_>) -> Option<Change>,
    ) -> Option<Position> {
        let mut writer = self.writer()?;
        let Some(change) = change(&mut writer) else {
            writer.end(End::Untracked);
            return None;
        };
        writer.push_change(
            change,
            name.and_then(|name| modified_in(tree, name.directory)),
        )
    }

    /// Returns the changes by which a power loss has undone a step.
    pub(super) fn undone(&self, tree: &Tree, step: &Step) -> Vec<Change> {
        let Some(writer) = self.writer() else {
            return Vec::new();
        };
        let reverse = match step.clone() {
            Step::Created(file, name) | Step::Linked(file, name) => vec![Step::Removed(file, name)],
            Step::Removed(file, name) => vec![Step::Linked(file, name)],
            Step::Renamed {
                file,
                is_directory,
                from,
                to,
                replaced,
            } => {
                let mut steps = vec![Step::Renamed {
                    file,
                    is_directory,
                    from: to.clone(),
                    to: from,
                    replaced: None,
                }];
                steps.extend(replaced.map(|replaced| Step::Linked(replaced, to)));
                steps
            }
            step @ (Step::Exchanged(_) | Step::Attributes(_)) => vec![step],
            Step::Resized(_) | Step::Flushed(_) => Vec::new(),
        };
        let changes = reverse.iter().map(|step| change_of(&writer, tree, step));
        changes.flatten().collect()
    }

    /// Returns the changes that give a file the length and the pages which a power loss has left.
    pub(super) fn restored(&self, inode: u64, file: &File, pages: &[u64]) -> Vec<Change> {
        let Some(mut writer) = self.writer() else {
            return Vec::new();
        };
        let Some((id, metadata)) = writer.file(inode).zip(file.metadata().ok()) else {
            return Vec::new();
        };

        let mut changes = vec![Change::Resized {
            file: id,
            length: metadata.len(),
        }];
        for offset in pages.iter().map(|page| page * PAGE) {
            match read(file, offset, PAGE as usize) {
                Ok(data) if data.is_empty() => {}
                Ok(data) => changes.extend(writer.written(inode, &Piece::plain(offset, &data))),
                Err(_) => writer.end(End::Untracked),
            }
        }
        changes
    }
}

fn modified(file: &File) -> Option<SystemTime> {
    file.metadata().ok()?.modified().ok()
}

fn modified_in(tree: &Tree, id: Id) -> Option<SystemTime> {
    fs::symlink_metadata(tree.path(id).ok()?)
        .ok()?
        .modified()
        .ok()
}

fn recorded_name(writer: &Writer<'_>, tree: &Tree, name: &Name) -> Option<recording::Name> {
    writer.name(tree.inode_below(name.directory)?, &name.name)
}

fn attributes_of(writer: &Writer<'_>, tree: &Tree, id: Id, can_be_lost: bool) -> Option<Change> {
    Some(Change::Attributes {
        file: writer.file(tree.inode_below(id)?)?,
        attributes: Arc::new(Attributes::read(&tree.path(id).ok()?).ok()?),
        can_be_lost,
    })
}

fn change_of(writer: &Writer<'_>, tree: &Tree, step: &Step) -> Option<Change> {
    let file = writer.file(tree.inode_below(step.subject())?)?;
    Some(match step {
        Step::Created(_, name) | Step::Linked(_, name) => Change::Linked {
            file,
            name: recorded_name(writer, tree, name)?,
        },
        Step::Removed(_, name) => Change::Removed {
            file,
            name: recorded_name(writer, tree, name)?,
        },
        Step::Renamed { from, to, .. } => Change::Renamed {
            file,
            from: recorded_name(writer, tree, from)?,
            to: recorded_name(writer, tree, to)?,
        },
        Step::Exchanged([(_, one), (_, other)]) => Change::Exchanged {
            one: recorded_name(writer, tree, one)?,
            other: recorded_name(writer, tree, other)?,
        },
        Step::Attributes(id) => attributes_of(writer, tree, *id, true)?,
        Step::Resized(_) | Step::Flushed(_) => return None,
    })
}
