//! Appends the events of all disks and clients to one recording.
//!
//! One lock orders them. A request is appended before it is sent, a reply when it arrives, and a call of a disk before the
//! call returns. So a reply never comes before a sync that the database had waited for.

use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Instant, SystemTime};

use sandbox_types::disk::DiskModel;
use stdx::sync::lock;

use crate::attributes::Attributes;
use crate::event::{Body, Change, DiskEvent, Event, FileId, FileKind, Mark, Name, Position};
use crate::first_files::Inodes;
use crate::store::Store;

/// Largest size of one recording.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// Bytes of written data.
    pub bytes: u64,
    /// Calls, requests and replies.
    pub events: usize,
}

/// Reason why a recording has ended before its run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum End {
    /// It has reached one of its [`Limits`].
    Limit,
    /// Its data could not be written, as on a full disk.
    Unwritable,
    /// Files have changed without a call that the disk could record.
    Untracked,
}

/// The events of one cluster.
#[derive(Debug)]
pub struct Recording {
    pub(crate) store: Arc<Store>,
    /// Position of the first event. The recording of a copy continues from the position of its crash.
    pub(crate) first: Position,
    pub(crate) events: Vec<Event>,
    /// Time that the run had gone on between that crash and the start of the copy.
    pub(crate) pause_ns: u64,
    pub(crate) end: Option<End>,
    /// Files whose mapped pages the kernel wrote back only after that end, each with its disk.
    pub(crate) mapped_after_end: Vec<(usize, FileId)>,
    /// The part of the store's data that these events refer to.
    data: Range<u64>,
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.store.free(&self.data);
    }
}

/// A recording that grows.
#[derive(Debug)]
pub struct Recorder {
    /// The start of the run, from which all times count.
    began: Instant,
    limits: Limits,
    /// `None` once it is finished.
    growing: Mutex<Option<Growing>>,
}

#[derive(Debug)]
struct Growing {
    recording: Recording,
    inodes: Inodes,
}

impl Recorder {
    /// Copies the files below each of `roots` into `directory`, and begins to record. Nothing may change the files meanwhile.
    /// The first `nodes` roots are the disks of nodes.
    ///
    /// # Errors
    /// A file cannot be copied.
    pub fn begin(
        directory: &Path,
        roots: &[&Path],
        nodes: usize,
        model: DiskModel,
        began: Instant,
        limits: Limits,
    ) -> io::Result<Arc<Recorder>> {
        let wall_clock = SystemTime::now() - began.elapsed();
        let (store, inodes) = Store::create(directory, roots, nodes, model, wall_clock)?;
        Ok(Recorder::new(Arc::new(store), inodes, 0, 0, began, limits))
    }

    pub(crate) fn new(
        store: Arc<Store>,
        inodes: Inodes,
        first: Position,
        pause_ns: u64,
        began: Instant,
        limits: Limits,
    ) -> Arc<Recorder> {
        let recording = Recording {
            data: store.data_end()..store.data_end(),
            store,
            first,
            events: Vec::new(),
            pause_ns,
            end: None,
            mapped_after_end: Vec::new(),
        };
        Arc::new(Recorder {
            began,
            limits,
            growing: Mutex::new(Some(Growing { recording, inodes })),
        })
    }

    /// Returns the handle through which the disk with this number records.
    pub fn of_disk(self: &Arc<Recorder>, disk: usize) -> DiskRecorder {
        DiskRecorder {
            recorder: self.clone(),
            disk,
        }
    }

    /// Appends a mark.
    pub fn mark(&self, mark: Mark) {
        if let Some(growing) = &mut *lock(&self.growing) {
            self.push(&mut growing.recording, Body::Mark(mark));
        }
    }

    /// Ends the recording. Returns `None` if it was finished before.
    pub fn finish(&self) -> Option<Recording> {
        self.take().map(|(recording, _)| recording)
    }

    pub(crate) fn take(&self) -> Option<(Recording, Inodes)> {
        let growing = lock(&self.growing).take()?;
        Some((growing.recording, growing.inodes))
    }

    fn push(&self, recording: &mut Recording, body: Body) -> Option<Position> {
        if recording.events.len() >= self.limits.events {
            recording.end.get_or_insert(End::Limit);
        }
        if recording.end.is_some() {
            return None;
        }

        let at_ns = (self.began.elapsed().as_nanos() as u64).saturating_sub(recording.pause_ns);
        recording.events.push(Event { at_ns, body });
        Some(recording.first + recording.events.len() - 1)
    }
}

/// The handle through which one disk records.
#[derive(Clone, Debug)]
pub struct DiskRecorder {
    recorder: Arc<Recorder>,
    disk: usize,
}

impl DiskRecorder {
    /// Locks the recording. No other event is appended until the writer is dropped.
    pub fn writer(&self) -> Writer<'_> {
        Writer {
            recorder: &self.recorder,
            disk: self.disk,
            growing: lock(&self.recorder.growing),
        }
    }
}

/// Turns the calls of one disk into events. A disk names its files by their inodes on the file system below.
///
/// A method returns `None` if there is nothing to record: the recording has ended, or the file had no name when it began.
pub struct Writer<'a> {
    recorder: &'a Recorder,
    disk: usize,
    growing: MutexGuard<'a, Option<Growing>>,
}

impl Writer<'_> {
    /// Appends an event.
    pub fn push(&mut self, event: DiskEvent) -> Option<Position> {
        let disk = self.disk;
        let recording = &mut self.growing.as_mut()?.recording;
        self.recorder.push(recording, Body::Disk { disk, event })
    }

    /// Ends the recording early.
    pub fn end(&mut self, reason: End) {
        if let Some(growing) = &mut *self.growing {
            growing.recording.end.get_or_insert(reason);
        }
    }

    /// Returns the number of the file with this inode.
    pub fn file(&self, inode: u64) -> Option<FileId> {
        self.growing.as_ref()?.inodes.get(&inode).copied()
    }

    /// Returns the entry of the directory with this inode.
    pub fn name(&self, directory: u64, name: &OsStr) -> Option<Name> {
        Some(Name {
            directory: self.file(directory)?,
            name: name.into(),
        })
    }

    /// Describes the creation of the file that is now at `path`.
    pub fn created(&mut self, inode: u64, path: &Path, name: Option<Name>) -> Option<Change> {
        let growing = self.growing.as_mut()?;
        let file = growing.recording.store.new_file();
        growing.inodes.insert(inode, file);
        Some(Change::Created {
            file,
            name,
            kind: Box::new(FileKind::of(path).ok()?),
            attributes: Arc::new(Attributes::read(path).ok()?),
        })
    }

    /// Stores the data of a write, and describes the write.
    pub fn written(
        &mut self,
        inode: u64,
        offset: u64,
        data: &[u8],
        is_mapped: bool,
    ) -> Option<Change> {
        let file = self.file(inode)?;
        let recording = &mut self.growing.as_mut()?.recording;
        let bytes = recording.data.end - recording.data.start + data.len() as u64;
        if bytes > self.recorder.limits.bytes {
            recording.end.get_or_insert(End::Limit);
        }

        let stored = match recording.end {
            None => recording.store.append(offset, data).ok(),
            Some(_) => None,
        };
        let Some(source) = stored else {
            recording.end.get_or_insert(End::Unwritable);
            // These pages may have been dirty before the end, so a kill would have kept more than the recording has.
            if is_mapped && !recording.mapped_after_end.contains(&(self.disk, file)) {
                recording.mapped_after_end.push((self.disk, file));
            }
            return None;
        };

        recording.data.end = recording.store.data_end();
        Some(Change::Written {
            file,
            bytes: offset..offset + data.len() as u64,
            source: Some(source),
            is_mapped,
        })
    }
}
