//! Appends the events of all disks and clients to one recording.
//!
//! One lock orders them. A request is appended before it is sent, a reply when it arrives, and a call of a disk before the
//! call returns. So a reply never comes before a sync that the database had waited for.

use std::ffi::OsStr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::{Instant, SystemTime};
use std::{fmt, io};

use sandbox_types::disk::DiskModel;
use stdx::sync::lock;

use crate::allocation::Allocation;
use crate::attributes::Attributes;
use crate::event::{Body, Change, DiskEvent, Event, FileId, FileKind, Mark, Name, Position};
use crate::first_files::Inodes;
use crate::store::Store;

/// Most events of other files that may lie between two pieces of one write.
const MOST_BETWEEN_PIECES: usize = 64;
/// Most bytes of earlier pieces that are copied to join a write.
const MOST_COPIED: u64 = 64 << 20;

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
    /// The parts of the store's data that these events refer to.
    pub(crate) data: Allocation,
}

impl Drop for Recording {
    fn drop(&mut self) {
        self.data.free(&self.store);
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
    before_replies: OnceLock<Hook>,
}

struct Hook(Box<dyn Fn() + Send + Sync>);

impl fmt::Debug for Hook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Hook")
    }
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
        let recorder = Recorder::idle(began, limits);
        recorder.restart(Arc::new(store), inodes, 0, None);
        Ok(recorder)
    }

    /// Returns a recorder that ignores all events until a [`Workspace`](crate::Workspace) lets it record a copy. `began` is the
    /// start of the first run.
    pub fn idle(began: Instant, limits: Limits) -> Arc<Recorder> {
        Arc::new(Recorder {
            began,
            limits,
            growing: Mutex::new(None),
            before_replies: OnceLock::new(),
        })
    }

    /// Begins a new recording, whose first event has the position `first`. That of a copy continues from the time of its crash.
    pub(crate) fn restart(
        &self,
        store: Arc<Store>,
        inodes: Inodes,
        first: Position,
        crash_ns: Option<u64>,
    ) {
        let elapsed_ns = self.since_start_ns(Instant::now());
        let recording = Recording {
            data: Allocation::default(),
            store,
            first,
            events: Vec::new(),
            pause_ns: crash_ns.map_or(0, |crash_ns| elapsed_ns.saturating_sub(crash_ns)),
            end: None,
            mapped_after_end: Vec::new(),
        };
        *lock(&self.growing) = Some(Growing { recording, inodes });
    }

    /// Returns the number of the events so far.
    pub fn events(&self) -> usize {
        let growing = lock(&self.growing);
        growing.as_ref().map_or(0, |it| it.recording.events.len())
    }

    /// Returns the handle through which the disk with this number records.
    pub fn of_disk(self: &Arc<Recorder>, disk: usize) -> DiskRecorder {
        DiskRecorder {
            recorder: self.clone(),
            disk,
        }
    }

    /// Calls a function before each reply is marked, so that the disks can record all that has come before that reply.
    pub fn before_replies(&self, hook: impl Fn() + Send + Sync + 'static) {
        self.before_replies.get_or_init(|| Hook(Box::new(hook)));
    }

    /// Appends a mark.
    pub fn mark(&self, mark: Mark) {
        if let (Mark::Reply(_), Some(Hook(hook))) = (&mark, self.before_replies.get()) {
            hook();
        }
        if let Some(growing) = &mut *lock(&self.growing) {
            self.push(
                &mut growing.recording,
                Body::Mark(mark),
                None,
                Instant::now(),
            );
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

    fn push(
        &self,
        recording: &mut Recording,
        body: Body,
        modified: Option<SystemTime>,
        now: Instant,
    ) -> Option<Position> {
        if recording.events.len() >= self.limits.events {
            recording.end.get_or_insert(End::Limit);
        }
        if recording.end.is_some() {
            return None;
        }

        recording.events.push(Event {
            at_ns: self.since_start_ns(now).saturating_sub(recording.pause_ns),
            modified,
            body,
        });
        Some(recording.first + recording.events.len() - 1)
    }

    fn since_start_ns(&self, now: Instant) -> u64 {
        now.duration_since(self.began).as_nanos() as u64
    }
}

/// The handle through which one disk records.
#[derive(Clone, Debug)]
pub struct DiskRecorder {
    recorder: Arc<Recorder>,
    disk: usize,
}

impl DiskRecorder {
    /// Locks the recording for the events of a call at this time. No other event is appended until the writer is dropped.
    pub fn writer(&self, now: Instant) -> Writer<'_> {
        Writer {
            now,
            recorder: &self.recorder,
            disk: self.disk,
            growing: lock(&self.recorder.growing),
        }
    }
}

/// The data of one request to write. The kernel may divide a call into several requests.
#[derive(Clone, Copy, Debug)]
pub struct Piece<'a> {
    /// Its offset in the file.
    pub offset: u64,
    /// Its bytes.
    pub data: &'a [u8],
    /// True if the kernel writes back pages that a program has changed through a memory map.
    pub is_mapped: bool,
    /// True if one of its pages was a hole or reserved space.
    pub fills_hole: bool,
}

impl Piece<'_> {
    /// Returns a piece of a write call that fills no hole.
    pub fn plain(offset: u64, data: &[u8]) -> Piece<'_> {
        Piece {
            offset,
            data,
            is_mapped: false,
            fills_hole: false,
        }
    }
}

/// Turns the calls of one disk into events. A disk names its files by their inodes on the file system below.
///
/// A method returns `None` if there is nothing to record: the recording has ended, or the file had no name when it began.
pub struct Writer<'a> {
    recorder: &'a Recorder,
    disk: usize,
    now: Instant,
    growing: MutexGuard<'a, Option<Growing>>,
}

impl Writer<'_> {
    /// Appends an event.
    pub fn push(&mut self, event: DiskEvent) -> Option<Position> {
        self.push_with_time(event, None)
    }

    /// Appends a change, with the time of modification that programs now see for its file or for the directories of its names.
    pub fn push_change(
        &mut self,
        change: Change,
        modified: Option<SystemTime>,
    ) -> Option<Position> {
        self.push_with_time(DiskEvent::Change(change), modified)
    }

    fn push_with_time(
        &mut self,
        event: DiskEvent,
        modified: Option<SystemTime>,
    ) -> Option<Position> {
        let disk = self.disk;
        let recording = &mut self.growing.as_mut()?.recording;
        self.recorder
            .push(recording, Body::Disk { disk, event }, modified, self.now)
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

    /// Returns the inode number that programs see for the file with this inode. A file that has none yet gets `offered`.
    pub fn shown_inode(&self, inode: u64, offered: u64) -> Option<u64> {
        let file = self.file(inode)?;
        let mut shown = lock(&self.growing.as_ref()?.recording.store.shown_inodes);
        Some(*shown.entry(file).or_insert(offered))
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

    /// Adds a further piece of a call to the write that has its earlier pieces. Returns `None` if the piece needs an event of
    /// its own.
    pub fn extend_write(
        &mut self,
        inode: u64,
        piece: &Piece<'_>,
        modified: Option<SystemTime>,
    ) -> Option<()> {
        let Piece { offset, data, .. } = *piece;
        let file = self.file(inode)?;
        let Recording {
            pause_ns,
            events,
            data: stored,
            store,
            end,
            ..
        } = &mut self.growing.as_mut()?.recording;
        let has_room = stored.bytes + data.len() as u64 <= self.recorder.limits.bytes;

        // A sync in between has covered only the earlier pieces.
        let mut recent = events.iter_mut().rev().take(MOST_BETWEEN_PIECES);
        let event = recent.find(|event| match &event.body {
            Body::Disk {
                event: DiskEvent::Change(change),
                ..
            } => change.file() == Some(file),
            Body::Disk { disk, .. } => *disk == self.disk,
            Body::Mark(_) => false,
        })?;
        let Body::Disk {
            event:
                DiskEvent::Change(Change::Written {
                    bytes,
                    source: Some(source),
                    is_mapped: false,
                    fills_hole,
                    ..
                }),
            ..
        } = &mut event.body
        else {
            return None;
        };
        let length = bytes.end - bytes.start;
        if bytes.end != offset || length > MOST_COPIED || end.is_some() || !has_room {
            return None;
        }

        // One write has one place in the store.
        if !stored.has_room(file, offset, data.len() as u64) {
            let mut earlier = vec![0; length as usize];
            store.read(file, *source, bytes.start, &mut earlier).ok()?;
            stored.prepare(store, file, bytes.start, 4 * (length + data.len() as u64));
            *source = stored.append(store, file, bytes.start, &earlier).ok()?;
            stored.bytes -= length;
        }
        stored.append(store, file, offset, data).ok()?;
        bytes.end += data.len() as u64;
        *fills_hole |= piece.fills_hole;
        event.modified = modified;
        event.at_ns = self
            .recorder
            .since_start_ns(self.now)
            .saturating_sub(*pause_ns);
        Some(())
    }

    /// Stores the data of a write, and describes the write.
    pub fn written(&mut self, inode: u64, piece: &Piece<'_>) -> Option<Change> {
        let Piece {
            offset,
            data,
            is_mapped,
            fills_hole,
        } = *piece;
        let file = self.file(inode)?;
        let recording = &mut self.growing.as_mut()?.recording;
        if recording.data.bytes + data.len() as u64 > self.recorder.limits.bytes {
            recording.end.get_or_insert(End::Limit);
        }

        let stored = match recording.end {
            None => recording
                .data
                .append(&recording.store, file, offset, data)
                .ok(),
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

        Some(Change::Written {
            file,
            bytes: offset..offset + data.len() as u64,
            source: Some(source),
            is_mapped,
            fills_hole,
        })
    }
}
