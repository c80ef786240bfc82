//! Passes the calls that change names and attributes on to the files below, to the model and to the recording.
//!
//! One lock guards all of it, so a call that takes several steps below the mount is atomic for programs.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use disk_model::{Committed, Moment, Position, Volatile};
use fuser::FileType;
use nix::sys::stat::{Mode, SFlag, mknod};
use recording::{Attributes, DiskEvent};

use super::DiskModel;
use super::authors::Author;
use super::lost::{Change, text};
use super::old_bytes::OldBytes;
use super::overlay::{UPPER, WORK};
use super::recorded::Recorded;
use super::tree::{Id, Name, Tree};

pub(super) type Step = disk_model::Step<Id>;
pub(super) type Entry = disk_model::Entry<Id, Undo>;

/// The facts that the disk needs to undo a step, and to describe that loss.
#[derive(Clone, Debug)]
pub(super) struct Undo {
    pub(super) author: Author,
    /// The files that the tree keeps until the step is durable.
    pub(super) pinned: Vec<Id>,
    /// The step's position in the recording of the disk, if there is a recording.
    pub(super) recorded: Option<Position>,
    /// The step's path and kind.
    pub(super) description: Option<(String, Change)>,
    /// The attributes before and after the step, if it changes them.
    pub(super) attributes: Option<Arc<[Attributes; 2]>>,
}

/// Files of a disk, with their changes that are not durable yet.
#[derive(Debug)]
pub(super) struct Names {
    pub(super) tree: Tree,
    pub(super) volatile: Volatile<Id, OldBytes, Undo>,
    pub(super) recorded: Recorded,
    /// Container on whose behalf the lock is held.
    pub(super) author: Author,
    /// Directory to which the next power loss copies each file before it discards the file's data.
    pub(super) intact_files: Option<PathBuf>,
    /// The changes before this position belong to the node's first start.
    pub(super) first_start_ended: Position,
    pub(super) mounted: Instant,
    /// The position of the last change, and the time of the present call.
    now: Moment,
}

impl Names {
    pub(super) fn new(tree: Tree, model: DiskModel) -> Names {
        Names {
            tree,
            volatile: Volatile::new(model),
            recorded: Recorded::default(),
            author: None,
            intact_files: None,
            first_start_ended: 0,
            mounted: Instant::now(),
            now: Moment {
                position: 0,
                at_ns: 0,
            },
        }
    }

    /// Sets the author and the time of all changes until the lock is released.
    pub(super) fn begin_call(&mut self, author: Author) {
        let now = Instant::now();
        self.author = author;
        self.recorded.now = Some(now);
        self.now.at_ns = now.duration_since(self.mounted).as_nanos() as u64;
    }

    /// Makes the changes durable that the kernel has written back by now, and returns the moment for the next change.
    pub(super) fn next_moment(&mut self) -> Moment {
        let due = self.volatile.age(self.now.at_ns);
        self.release(&due);

        self.now.position += 1;
        self.now
    }

    /// Lets the tree delete the removed files that only these entries could have brought back.
    pub(super) fn release(&mut self, committed: &Committed<Id, Undo>) {
        for file in committed.iter().flat_map(|entry| &entry.undo.pinned) {
            self.tree.unpin(*file);
        }
    }

    /// Does the same for entries that no call has committed, so that the recording must learn of them.
    pub(super) fn release_spared(&mut self, spared: &Committed<Id, Undo>) {
        let positions = Box::from_iter(spared.iter().filter_map(|entry| entry.undo.recorded));
        if !positions.is_empty() {
            self.recorded.push(DiskEvent::Spared(positions));
        }
        self.release(spared);
    }

    /// Makes all names and attributes durable, although no program has asked for that.
    pub(super) fn spare_all_names(&mut self) {
        let spared = self.volatile.commit(|_| true);
        self.release_spared(&spared);
    }

    pub(super) fn end_first_start(&mut self) {
        self.first_start_ended = self.next_moment().position;
    }

    /// Returns true if no unsynced change concerns a name of this file, or of a folder above it.
    pub(super) fn has_durable_name(&mut self, file: Id) -> bool {
        self.next_moment();

        let mut path = Vec::from_iter(self.tree.directories_above(file).chain([file]));
        path.retain(|id| self.tree.is_pinned(*id));
        let mut steps = self.volatile.journal().entries().map(|entry| &entry.step);
        path.is_empty()
            || !steps.any(|step| {
                step.names().next().is_some() && step.files().any(|id| path.contains(&id))
            })
    }

    /// Makes something new with a function that gets its path below the mount.
    pub(super) fn make(
        &mut self,
        name: Name,
        make: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<Id> {
        make(&self.tree.path_of(&name)?)?;
        let id = self.tree.add_new(&name)?;
        self.created(id)?;
        let position = self.recorded.create(&self.tree, id, Some(&name));
        self.log_at(Step::Created(id, name), position, None);
        Ok(id)
    }

    /// Records the author of a new file.
    pub(super) fn created(&mut self, file: Id) -> io::Result<()> {
        self.tree.authors_mut(file)?.creator = self.author;
        self.will_write(file)
    }

    /// Records the author of the next change of a file. The changes of another one become durable, because the author's
    /// power loss must not take them.
    pub(super) fn will_write(&mut self, file: Id) -> io::Result<()> {
        let has_unsynced = self.volatile.files().contains_key(&file);
        let authors = self.tree.authors_mut(file)?;
        if authors.record(self.author, has_unsynced) {
            self.volatile.sync_data(file);
        }
        Ok(())
    }

    /// Gives a file another name.
    pub(super) fn link(&mut self, id: Id, name: Name) -> io::Result<()> {
        self.tree.attach(id, &name)?;
        self.log(Step::Linked(id, name));
        Ok(())
    }

    /// Removes a file or an empty folder.
    pub(super) fn remove(&mut self, name: Name) -> io::Result<()> {
        let id = self.free(&name)?;
        self.log(Step::Removed(id, name));
        Ok(())
    }

    /// Takes this name from the file or the empty folder that has it.
    fn free(&mut self, name: &Name) -> io::Result<Id> {
        let found = self.tree.find(name)?;
        if found.kind == FileType::Directory
            && fs::read_dir(self.tree.path_of(name)?)?.next().is_some()
        {
            return Err(io::Error::from_raw_os_error(libc::ENOTEMPTY));
        }
        self.tree.detach(found.ino.0, name)?;
        Ok(found.ino.0)
    }

    /// Moves a file or folder. The kernel has checked that it may replace what has the new name.
    pub(super) fn rename(&mut self, from: Name, to: Name) -> io::Result<()> {
        let file = self.tree.find(&from)?.ino.0;
        let replaced = match self.free(&to) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            freed => Some(freed?),
        };
        if let Err(error) = self.tree.rename(file, &from, &to) {
            replaced.map_or(Ok(()), |replaced| self.tree.attach(replaced, &to))?;
            return Err(error);
        }
        self.log(Step::Renamed {
            file,
            is_directory: self.tree.is_folder(file),
            from,
            to,
            replaced,
        });
        Ok(())
    }

    /// Moves a file, and leaves the device with which an overlay hides a file of its image.
    pub(super) fn rename_and_hide(&mut self, from: Name, to: Name) -> io::Result<()> {
        self.rename(from.clone(), to)?;
        self.make(from, |path| {
            Ok(mknod(path, SFlag::S_IFCHR, Mode::empty(), 0)?)
        })?;
        // No power loss may separate the two steps.
        self.spare_all_names();
        Ok(())
    }

    /// Swaps the names of two files or folders.
    pub(super) fn exchange(&mut self, one: Name, other: Name) -> io::Result<()> {
        let (first, second) = (self.tree.find(&one)?.ino.0, self.tree.find(&other)?.ino.0);
        self.tree.exchange((first, &one), (second, &other))?;
        self.log(Step::Exchanged([(second, one), (first, other)]));
        Ok(())
    }

    /// Runs a call that changes the attributes of a file. The call gets the file's path below the mount.
    pub(super) fn change_attributes(
        &mut self,
        file: Id,
        call: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let path = self.tree.path(file)?;
        let before = Attributes::read(&path)?;
        let result = call(&path);
        let after = Attributes::read(&path)?;

        // An overlay keeps its own state in attributes, and would be damaged without them.
        let paths = self.tree.shown_paths(file);
        if paths
            .iter()
            .any(|path| path.starts_with(UPPER) || path.starts_with(WORK))
        {
            self.recorded.attributes(&self.tree, file, false);
        } else if before != after {
            let position = self.recorded.attributes(&self.tree, file, true);
            let attributes = Some(Arc::new([before, after]));
            self.log_at(Step::Attributes(file), position, attributes);
        }
        result
    }

    fn log(&mut self, step: Step) {
        let position = self.recorded.step(&self.tree, &step);
        self.log_at(step, position, None);
    }

    fn log_at(
        &mut self,
        step: Step,
        recorded: Option<Position>,
        attributes: Option<Arc<[Attributes; 2]>>,
    ) {
        let undo = Undo {
            author: self.author,
            pinned: step.files().collect(),
            recorded,
            description: self.describe(&step),
            attributes,
        };
        undo.pinned.iter().for_each(|file| self.tree.pin(*file));
        let is_of_overlay = step.names().any(|name| self.is_of_overlay(name.directory));

        let now = self.next_moment();
        let tree = &self.tree;
        let path_to = |directory| {
            tree.directories_above(directory)
                .chain([directory])
                .collect()
        };
        self.volatile.step(now, step, path_to, undo);

        if is_of_overlay {
            self.spare_all_names();
        }
    }

    /// Returns true for the work directory of a container's overlay, and for those in it.
    pub(super) fn is_of_overlay(&self, directory: Id) -> bool {
        let top = self.tree.names_above(directory).last();
        top.is_some_and(|top| *top.name == *WORK)
    }

    fn describe(&self, step: &Step) -> Option<(String, Change)> {
        let path = |name| self.tree.shown(name).as_deref().map(text);
        let (name, lost) = match step {
            Step::Created(_, name) | Step::Linked(_, name) => (name, Change::Creation),
            Step::Removed(_, name) => (name, Change::Removal),
            Step::Renamed { from, to, .. } => (from, Change::Rename { to: path(to)? }),
            Step::Exchanged([one, other]) => (
                &one.1,
                Change::Exchange {
                    with: path(&other.1)?,
                },
            ),
            Step::Attributes(file) => {
                let path = self.tree.shown_paths(*file).into_iter().min()?;
                return Some((text(&path), Change::Attributes));
            }
            Step::Resized(_) | Step::Flushed(_) => return None,
        };
        Some((path(name)?, lost))
    }

    /// Forgets all files. They stay as they are, so their changes are durable.
    pub(super) fn clear(&mut self) {
        self.volatile = Volatile::new(self.volatile.model());
        self.volatile.sync_names(self.now);
        self.tree.clear();
    }
}

impl Undo {
    /// Returns the facts for a step that changes neither a name nor an attribute.
    pub(super) fn of_length(author: Author, recorded: Option<Position>) -> Undo {
        Undo {
            author,
            pinned: Vec::new(),
            recorded,
            description: None,
            attributes: None,
        }
    }
}
