//! Replays a recording: the files that programs see, and the changes among them that a power loss can still undo.

pub(crate) mod image;

use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use disk_model::{FileSync, Moment, Step, Write};

use crate::attributes::Attributes;
use crate::content::{Extents, Source};
use crate::event::{
    Body, Change, DiskEvent, Event, FileId, FileKind, Mark, Name, Position, SyncCall, SyncOutcome,
};
use crate::store::Store;
use image::{Image, file_named};

pub(crate) type Volatile = disk_model::Volatile<FileId, Before, Undo>;
pub(crate) type Pending = disk_model::Pending<Before>;
pub(crate) type Damage = disk_model::Damage<FileId, Before>;

/// The state of a file before a change of its data.
#[derive(Clone, Debug)]
pub(crate) struct Before {
    /// The content that the change has replaced.
    pub(crate) extents: Arc<Extents>,
    pub(crate) modified: Option<SystemTime>,
}

/// The facts that a step has replaced, apart from the names.
#[derive(Clone, Debug, Default)]
pub(crate) struct Undo {
    /// The directories of its names, each with its earlier time of modification.
    pub(crate) directory_times: Vec<(FileId, Option<SystemTime>)>,
    pub(crate) replaced: Option<Replaced>,
}

/// The attributes that a call has replaced.
#[derive(Clone, Debug)]
pub(crate) struct Replaced {
    pub(crate) attributes: Option<Arc<Attributes>>,
    pub(crate) modified: Option<SystemTime>,
    /// The time of modification that the call has left.
    pub(crate) modified_after: SystemTime,
}

/// All disks at one position.
#[derive(Clone, Debug)]
pub(crate) struct Model {
    pub(crate) store: Arc<Store>,
    pub(crate) position: Position,
    pub(crate) now_ns: u64,
    pub(crate) image: Image,
    /// The unsynced changes of each node's disk.
    pub(crate) disks: Vec<Volatile>,
    /// Position at which the first start was over. `None` until then.
    pub(crate) ready: Option<Position>,
    /// The time of modification that the present event gives its files.
    modified: SystemTime,
}

impl Model {
    pub(crate) fn new(store: Arc<Store>) -> Model {
        Model {
            disks: vec![Volatile::new(store.model); store.nodes],
            modified: store.began,
            store,
            position: 0,
            now_ns: 0,
            image: Image::default(),
            ready: None,
        }
    }

    /// Returns the number of extents and unsynced changes. A copy of the model needs its own, once the original has changed.
    pub(crate) fn own_parts(&self) -> usize {
        let files = self.image.files.values();
        let extents = files.map(|file| file.content.extents().saturating_sub(1));

        let unsynced = self.disks.iter().flat_map(|disk| disk.files().values());
        let changes = unsynced.map(|file| file.changes().len().saturating_sub(2));
        extents.chain(changes).sum()
    }

    /// Returns the number of names, files and entries of journals. A copy of the model needs only a pointer to each.
    pub(crate) fn shared_parts(&self) -> usize {
        let entries: usize = self
            .disks
            .iter()
            .map(|disk| disk.journal().entries().len())
            .sum();
        self.image.names.len() + self.image.files.len() + entries
    }

    /// Applies the event at the model's position.
    pub(crate) fn apply(&mut self, event: &Event) {
        self.now_ns = event.at_ns;
        self.modified = event
            .modified
            .unwrap_or_else(|| self.store.began + Duration::from_nanos(event.at_ns));
        for disk in &mut self.disks {
            disk.age(self.now_ns);
        }

        match &event.body {
            Body::Disk { disk, event } => self.apply_to_disk(*disk, event),
            Body::Mark(Mark::Ready) if self.ready.is_none() => self.ready = Some(self.position),
            Body::Mark(_) => {}
        }
        self.position += 1;
    }

    fn now(&self) -> Moment {
        Moment {
            position: self.position,
            at_ns: self.now_ns,
        }
    }

    fn apply_to_disk(&mut self, disk: usize, event: &DiskEvent) {
        let now = self.now();
        match event {
            DiskEvent::Change(change) => self.change(disk, change),
            DiskEvent::Settled(changes) => {
                changes.iter().for_each(|change| self.change(disk, change));
                if let Some(volatile) = self.disks.get_mut(disk) {
                    *volatile = Volatile::new(self.store.model);
                    volatile.sync_names(now);
                }
            }
            // The disk with the output of a test never loses power.
            _ if disk >= self.disks.len() => {}
            DiskEvent::Sync {
                call,
                file,
                directories,
                bytes,
                outcome,
            } => match (outcome, *file) {
                (SyncOutcome::Done, Some(file)) => {
                    let sync = FileSync {
                        file,
                        directories,
                        bytes: bytes.clone(),
                        only_data: *call == SyncCall::Fdatasync,
                    };
                    self.sync(disk, &sync);
                }
                (SyncOutcome::Done, None) => self.sync_disk(disk),
                (SyncOutcome::Failed, Some(file)) => self.disks[disk].fail_sync(file, bytes),
                (SyncOutcome::Failed | SyncOutcome::Faked, _) => {}
            },
            DiskEvent::RangeSynced(_) | DiskEvent::MapWatched(_) => {}
            DiskEvent::Allocated(file) => self.disks[disk].allocate(now, *file),
            DiskEvent::Closed(file) => self.disks[disk].close(now, *file, Undo::default()),
            DiskEvent::Spared(positions) => {
                self.disks[disk].spare(|entry| positions.binary_search(&entry.position).is_ok());
            }
        }
    }

    fn change(&mut self, disk: usize, change: &Change) {
        let store = self.store.clone();
        let named = |image: &Image, name| file_named(&image.names, name, &store.first);

        match change {
            Change::Created {
                file,
                name,
                kind,
                attributes,
            } => {
                let image = self.image.file_mut(*file, &store.first);
                image.kind = FileKind::clone(kind);
                image.attributes = Some(attributes.clone());
                image.modified = Some(attributes.modified);
                if let Some(name) = name {
                    let step = Step::Created(*file, name.clone());
                    self.assign(disk, step, &[(name, Some(*file))]);
                }
            }
            Change::Linked { file, name } => {
                let step = Step::Linked(*file, name.clone());
                self.assign(disk, step, &[(name, Some(*file))]);
            }
            Change::Removed { file, name } => {
                self.assign(disk, Step::Removed(*file, name.clone()), &[(name, None)]);
            }
            Change::Renamed { file, from, to } => {
                let step = Step::Renamed {
                    file: *file,
                    is_directory: self.is_directory(*file),
                    from: from.clone(),
                    to: to.clone(),
                    replaced: named(&self.image, to),
                };
                self.assign(disk, step, &[(from, None), (to, Some(*file))]);
            }
            Change::Exchanged { one, other } => {
                let files = named(&self.image, one).zip(named(&self.image, other));
                if let Some((of_one, of_other)) = files {
                    let step = Step::Exchanged([(of_other, one.clone()), (of_one, other.clone())]);
                    self.assign(disk, step, &[(one, Some(of_other)), (other, Some(of_one))]);
                }
            }
            Change::Written {
                file,
                bytes,
                source,
                fills_hole,
                ..
            } => self.write(disk, *file, bytes, *source, *fills_hole),
            Change::Resized { file, length } => self.resize(disk, *file, *length),
            Change::Attributes {
                file,
                attributes,
                can_be_lost,
            } => {
                let undo = Undo {
                    replaced: Some(self.set_attributes(*file, attributes)),
                    ..Undo::default()
                };
                if *can_be_lost {
                    self.add_step(disk, Step::Attributes(*file), undo);
                }
            }
        }
    }

    fn is_directory(&self, file: FileId) -> bool {
        self.image.file(file, &self.store.first).kind == FileKind::Directory
    }

    fn set_attributes(&mut self, file: FileId, attributes: &Arc<Attributes>) -> Replaced {
        let image = self.image.file_mut(file, &self.store.first);
        Replaced {
            attributes: image.attributes.replace(attributes.clone()),
            modified: image.modified.replace(attributes.modified),
            modified_after: attributes.modified,
        }
    }

    /// Changes some names in one step.
    fn assign(&mut self, disk: usize, step: Step<FileId>, names: &[(&Name, Option<FileId>)]) {
        let first = &self.store.first;
        let mut undo = Undo::default();
        for (name, file) in names {
            self.image.assign(name, *file, first);

            let directory = self.image.file_mut(name.directory, first);
            let modified = directory.modified.replace(self.modified);
            undo.directory_times.push((name.directory, modified));
        }
        self.add_step(disk, step, undo);
    }

    fn add_step(&mut self, disk: usize, step: Step<FileId>, undo: Undo) {
        let now = self.now();
        if let Some(volatile) = self.disks.get_mut(disk) {
            let ancestors = |directory| self.image.ancestors(directory, &self.store.first);
            volatile.step(now, step, ancestors, undo);
        }
    }

    fn write(
        &mut self,
        disk: usize,
        file: FileId,
        bytes: &Range<u64>,
        source: Option<Source>,
        fills_hole: bool,
    ) {
        let now = self.now();
        let image = self.image.file_mut(file, &self.store.first);
        let write = Write {
            bytes: bytes.clone(),
            old_length: image.content.length(),
            fills_hole,
        };
        let before = Before {
            extents: Arc::new(image.content.slice(bytes)),
            modified: image.modified.replace(self.modified),
        };
        image.content.write(bytes.clone(), source);

        match (self.disks.get_mut(disk), source) {
            (Some(volatile), Some(_)) => volatile.write(now, file, write, before),
            (Some(volatile), None) => volatile.punch(now, file, write, before, Undo::default()),
            (None, _) => {}
        }
    }

    fn resize(&mut self, disk: usize, file: FileId, to: u64) {
        let now = self.now();
        let image = self.image.file_mut(file, &self.store.first);
        let from = image.content.length();
        let before = Before {
            extents: Arc::new(image.content.slice(&(to..from))),
            modified: image.modified.replace(self.modified),
        };
        image.content.resize(to);

        if let Some(volatile) = self.disks.get_mut(disk) {
            volatile.resize(now, file, from..to, before, Undo::default());
        }
    }

    fn sync(&mut self, disk: usize, sync: &FileSync<'_, FileId>) {
        let now = self.now();
        if self.is_directory(sync.file) {
            self.disks[disk].sync_directory(now, sync.file, sync.directories);
        } else {
            self.disks[disk].sync_file(now, sync);
        }
    }

    fn sync_disk(&mut self, disk: usize) {
        let now = self.now();
        let volatile = &mut self.disks[disk];
        for file in Vec::from_iter(volatile.files().keys().copied()) {
            volatile.sync_data(file);
        }
        volatile.sync_names(now);
    }
}
