//! A disk for the volumes that several containers mount.
//!
//! All of them see the same files, locks and sockets. The disk has no faults of its own: each call gets those of the
//! caller's own disk. A power loss takes only the changes of that container, while the others go on.
//!
//! The disk finds the container of each calling thread in `/proc/TID/mounts`, applies the rules of that container's own
//! disk, and records the author of each change. A power loss undoes one author's changes, except those on which another
//! container has built. Inode numbers stay, so the mounts and open files of the others remain valid.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::{fs, io};

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::Loss;
use super::authors::Author;
use super::files::Files;
use super::lost::Lost;
use super::overlay::top_directory;
use super::tree::{Id, Name, Tree};
use crate::util::files::remove;
use crate::util::sync::lock;

/// Files in volumes that a container has written, by their paths on the disk.
#[derive(Debug, Default)]
pub struct Written {
    /// Those that its power loss reaches. A volume that no other container mounts stands for all files in it.
    pub own: BTreeSet<PathBuf>,
    /// Those that other containers write at the same time. A power loss spares most or all of their changes.
    pub concurrent: BTreeSet<PathBuf>,
}

/// One container's part of a shared disk.
#[derive(Debug)]
pub(super) struct Share {
    disk: Weak<Files>,
    pub(super) author: Author,
    /// Names that [`Share::set_aside`] has removed, the innermost first.
    aside: Mutex<Vec<(Id, Name)>>,
}

impl Share {
    pub(super) fn new(disk: &Arc<Files>, position: usize) -> Share {
        Share {
            disk: Arc::downgrade(disk),
            author: Some(position),
            aside: Mutex::default(),
        }
    }

    pub(super) fn disk(&self) -> Option<Arc<Files>> {
        self.disk.upgrade()
    }

    /// Lets the kernel drop its cached pages of this container's files.
    pub(super) fn drop_pages(&self) {
        if let Some(disk) = self.disk() {
            let files = disk.names().tree.written_by(self.author);
            disk.drop_pages(&files);
        }
    }

    /// Returns the paths that must not change, because another container has a file open for writing.
    fn in_use(&self, disk: &Files, tree: &Tree) -> Vec<PathBuf> {
        let mut handles = disk.handles();
        handles.retain(|handle| handle.is_writable && handle.author != self.author);

        let mut paths = Vec::new();
        for handle in handles {
            let is_ours = tree.authors(handle.id).is_some_and(|authors| {
                authors.last == self.author || authors.concurrent.contains(&self.author)
            });
            for mut path in tree.shown_paths(handle.id).into_iter().filter(|_| is_ours) {
                // A mapped file may describe those beside it, as the index of SQLite's log does.
                if handle.is_mappable && path != top_directory(&path) {
                    path.pop();
                }
                paths.push(path);
            }
        }
        paths
    }

    pub(super) fn written(&self) -> Written {
        let mut written = Written::default();
        let Some(disk) = self.disk() else {
            return written;
        };
        let tree = &disk.names().tree;
        let in_use = self.in_use(&disk, tree);

        for (file, authors) in tree
            .all_authors()
            .filter(|(file, _)| !tree.is_folder(*file))
        {
            let is_concurrent = authors.concurrent.contains(&self.author);
            if !is_concurrent && authors.last != self.author {
                continue;
            }
            for path in tree.shown_paths(file) {
                if is_concurrent || is_below(&path, &in_use) {
                    written.concurrent.insert(path);
                } else {
                    written.own.insert(path);
                }
            }
        }
        written
    }

    /// Takes the unsynced changes of this container, which must have ended.
    pub(super) fn lose_power(&self, loss: Loss, seed: u64) -> io::Result<Lost> {
        let Some(disk) = self.disk() else {
            return Ok(Lost::default());
        };
        disk.close_all(self.author);

        // Under this lock nobody can open a further file.
        let mut names = disk.names_as(self.author);
        let in_use = self.in_use(&disk, &names.tree);
        names.settle_where(&|path| is_below(path, &in_use));
        let files = names.tree.written_by(self.author);
        let lost = names.lose_own_changes(loss, &mut StdRng::seed_from_u64(seed));

        for file in &files {
            if let Ok(authors) = names.tree.authors_mut(*file) {
                authors.concurrent.retain(|author| *author != self.author);
            }
        }

        // The kernel may wait for a read of such a page, and that read needs the lock.
        drop(names);
        disk.drop_pages(&files);
        lost
    }

    /// Calls a function while this container's files also have their names below `root`, the directory of its own disk.
    pub(super) fn linked_into<T>(&self, root: &Path, call: impl FnOnce() -> T) -> T {
        let Some(disk) = self.disk() else {
            return call();
        };
        let names = disk.names();
        let files = names.tree.written_by(self.author);

        let mut volumes = BTreeSet::new();
        for file in &files {
            let (Some(shown), Ok(below)) =
                (names.tree.shown_paths(*file).pop(), names.tree.path(*file))
            else {
                continue;
            };
            let link = root.join(&shown);
            volumes.insert(root.join(top_directory(&shown)));
            // After an error the function misses this file, and measures no effect on it.
            let _ = fs::create_dir_all(link.parent().unwrap_or(root))
                .and_then(|()| fs::hard_link(below, &link));
        }
        drop(names);

        let result = call();

        for volume in volumes {
            // Ignore an error: no container sees these links.
            let _ = remove(&volume);
        }
        result
    }

    /// Returns a file that this container has changed, but not created. Its first content is gone.
    pub(super) fn overwritten(&self) -> Option<PathBuf> {
        let disk = self.disk()?;
        let tree = &disk.names().tree;
        tree.all_authors()
            .filter(|(_, authors)| authors.last == self.author && authors.creator != self.author)
            .flat_map(|(file, _)| tree.shown_paths(file))
            .min()
    }

    /// Removes all that this container has created, and keeps it until the next call. With `restores`, the files that the
    /// last call has removed come back.
    pub(super) fn set_aside(&self, restores: bool) -> io::Result<()> {
        let Some(disk) = self.disk() else {
            return Ok(());
        };
        let mut names = disk.names_as(self.author);
        names.settle();
        let tree = &mut names.tree;

        let mut removed = Vec::new();
        for (file, name) in tree.created_by(self.author) {
            let has_files_of_others =
                tree.is_folder(file) && tree.path(file)?.read_dir()?.next().is_some();
            if !has_files_of_others {
                tree.detach(file, &name)?;
                tree.pin(file);
                removed.push((file, name));
            }
        }

        let earlier = std::mem::replace(&mut *lock(&self.aside), removed);
        for (file, name) in earlier.into_iter().rev() {
            // Another container may have taken the name meanwhile.
            if restores && tree.path_of(&name)?.symlink_metadata().is_err() {
                tree.attach(file, &name)?;
            }
            tree.unpin(file);
        }
        Ok(())
    }
}

fn is_below(path: &Path, directories: &[PathBuf]) -> bool {
    directories
        .iter()
        .any(|directory| path.starts_with(directory))
}
