//! The events of a recording: the calls of all disks and the operations of clients, in one order.
//!
//! The position of an event is the number of the events before it. The files at a position have the effects of exactly those events.

use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

pub use disk_model::Position;

use crate::attributes::Attributes;
use crate::content::Source;

/// Number of a file or directory. It is unique over all disks and all copies of a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId(pub(crate) u32);

/// Entry of a directory.
pub type Name = disk_model::Name<FileId>;

/// Type of a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// A file with data.
    Regular,
    /// A directory.
    Directory,
    /// A symbolic link with this target.
    Symlink(PathBuf),
    /// A socket, pipe or device.
    Special {
        /// Its `st_mode`, which includes the type.
        mode: u32,
        /// Its `st_rdev`.
        device: u64,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct Event {
    /// Time since the run began. The events of a copy continue from the time of its crash.
    pub(crate) at_ns: u64,
    /// The time of modification that a change has given its file, or the directories of its names.
    pub(crate) modified: Option<SystemTime>,
    pub(crate) body: Body,
}

#[derive(Clone, Debug)]
pub(crate) enum Body {
    Disk { disk: usize, event: DiskEvent },
    Mark(Mark),
}

/// Something that happened to one disk.
#[derive(Clone, Debug)]
pub enum DiskEvent {
    /// A program has changed a file. The change is unsynced.
    Change(Change),
    /// A program has asked for a sync.
    Sync {
        /// The system call.
        call: SyncCall,
        /// `None` for the whole disk.
        file: Option<FileId>,
        /// The directories above the file, the innermost first. A file without a name has none.
        directories: Box<[FileId]>,
        /// The bytes of the file that the call covers.
        bytes: Range<u64>,
        /// Its result.
        outcome: SyncOutcome,
    },
    /// A program has called `sync_file_range`. That makes nothing durable, but the program may rely on it.
    RangeSynced(FileId),
    /// A program has called `fallocate`. Earlier events have the call's effects on data and length.
    Allocated(FileId),
    /// A program has closed a file that it had cut to no length and then written.
    Closed(FileId),
    /// Ordeal has made the changes of metadata at these positions durable, although no program has asked for that.
    Spared(Box<[Position]>),
    /// From now on, [`Mark::MapsClean`] and [`Mark::MapsDirty`] cover the memory maps of this file.
    MapWatched(FileId),
    /// Ordeal has made these changes, as at a real power loss. Afterwards the whole disk is durable.
    Settled(Vec<Change>),
}

/// Change of a name or of a file.
#[derive(Clone, Debug)]
#[expect(
    missing_docs,
    reason = "the fields have the names of the calls' arguments"
)]
pub enum Change {
    /// A new file. It has no name if it was made with `O_TMPFILE`.
    Created {
        file: FileId,
        name: Option<Name>,
        kind: Box<FileKind>,
        attributes: Arc<Attributes>,
    },
    /// A further name of a file.
    Linked { file: FileId, name: Name },
    /// A file or an empty directory has lost a name.
    Removed { file: FileId, name: Name },
    /// A rename, which replaces the file that had the new name.
    Renamed { file: FileId, from: Name, to: Name },
    /// Two files have swapped their names.
    Exchanged { one: Name, other: Name },
    /// New data. The source is `None` for a punched hole.
    Written {
        file: FileId,
        bytes: Range<u64>,
        source: Option<Source>,
        /// True if the kernel wrote back pages that a program had changed through a memory map.
        is_mapped: bool,
        /// True if one of its pages was a hole or reserved space.
        fills_hole: bool,
    },
    /// A new length, by `ftruncate` or `fallocate`.
    Resized { file: FileId, length: u64 },
    /// New mode, owner, times or extended attributes.
    Attributes {
        file: FileId,
        attributes: Arc<Attributes>,
        /// False if they are only a side effect of another call, such as the new time of a truncation.
        can_be_lost: bool,
    },
}

/// System call that asks for durability.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncCall {
    /// `fsync`, or a write with `O_SYNC`.
    Fsync,
    /// `fdatasync`, `msync`, or a write with `O_DSYNC`.
    Fdatasync,
    /// `sync` or `syncfs`.
    Syncfs,
}

/// Result of a sync.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyncOutcome {
    /// The data is durable.
    Done,
    /// A fault returned an error, and the kernel will not write these pages again.
    Failed,
    /// A fault returned success without writing anything.
    Faked,
}

/// Something that happened outside the disks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Mark {
    /// The first start of the cluster is over.
    Ready,
    /// A client is about to send the operation that the history invokes at this index.
    Request(u64),
    /// A client has got the end of an operation.
    Reply(Reply),
    /// A command begins, which a kill of the nodes would not end.
    CommandBegins,
    /// Such a command has ended.
    CommandEnds,
    /// A fault damages files, so a node may rightly refuse them.
    DamageBegins,
    /// That fault has repaired the files.
    DamageEnds,
    /// The recording has all pages that programs have changed through watched memory maps.
    MapsClean,
    /// It lacks some of those pages.
    MapsDirty,
    /// No later position is a crash point, because a copy could not undo what comes next.
    LastCrashPoint,
    /// All events so far belong to the setup, which a copy does not repeat. So none of them is a crash point.
    SetupStep,
    /// A program has printed the beginning of a line. A later event adds the whole line to its output.
    UnfinishedLine,
}

/// The end of an operation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    /// Index of its invocation in the history.
    pub invocation: u64,
    /// The kind of answer.
    pub answer: Answer,
    /// `None` unless the disks looked for the written value.
    pub watched: Option<Watched>,
}

/// The kind of answer that a client got.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Answer {
    /// The result of a read.
    Read,
    /// The result of a read that has come while a write to the same key had no reply yet.
    ContendedRead,
    /// The acknowledgement of a write.
    Write,
    /// The acknowledgement of a delete.
    Delete,
    /// An error or a timeout, which promises nothing.
    Error,
}

/// Where a written value was at its acknowledgement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// The disks on which the value was durable.
    pub durable_on: Vec<usize>,
    /// True unless those disks are a majority.
    pub is_early: bool,
}

impl Event {
    /// Returns `None` for a mark.
    pub(crate) fn on_disk(&self) -> Option<&DiskEvent> {
        match &self.body {
            Body::Disk { event, .. } => Some(event),
            Body::Mark(_) => None,
        }
    }

    /// Returns the change that a program has made. `None` for all other events.
    pub(crate) fn change(&self) -> Option<&Change> {
        match self.on_disk()? {
            DiskEvent::Change(change) => Some(change),
            _ => None,
        }
    }
}

impl Change {
    /// Returns the file that the change is about. An exchange has two, and gives `None`.
    pub(crate) fn file(&self) -> Option<FileId> {
        match self {
            Change::Created { file, .. }
            | Change::Linked { file, .. }
            | Change::Removed { file, .. }
            | Change::Renamed { file, .. }
            | Change::Written { file, .. }
            | Change::Resized { file, .. }
            | Change::Attributes { file, .. } => Some(*file),
            Change::Exchanged { .. } => None,
        }
    }

    /// Returns the directories whose entries it changes.
    pub(crate) fn directories(&self) -> impl Iterator<Item = FileId> {
        let names = match self {
            Change::Created { name, .. } => [name.as_ref(), None],
            Change::Linked { name, .. } | Change::Removed { name, .. } => [Some(name), None],
            Change::Renamed { from, to, .. } => [Some(from), Some(to)],
            Change::Exchanged { one, other } => [Some(one), Some(other)],
            Change::Written { .. } | Change::Resized { .. } | Change::Attributes { .. } => {
                [None, None]
            }
        };
        names.into_iter().flatten().map(|name| name.directory)
    }
}
