//! Numbers by which the kernel knows the files of a disk, and where these files are below the mount.
//!
//! A file that loses a name stays in a folder beside the data folder, while a power loss may bring the name back or a
//! program has the file open. So every file has a path at all times, and the harness needs no descriptor for it.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsString;
use std::fs::{self, DirBuilder, Metadata};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use fuser::{FileAttr, Generation, INodeNo};
use rustix::fs::{CWD, RenameFlags, renameat_with};

use super::authors::{Author, Authors};
use super::cached_pages::CachedPages;
use super::recorded::Recorded;
use super::replaced::beside;
use crate::util::kernel::Release;

/// Number of a file or folder, which programs see as its inode number. It survives a power loss, and no second file gets it.
pub(super) type Id = u64;

/// Number of the data folder itself.
pub(super) const ROOT: Id = 1;

/// Distance between the first inode numbers of two disks.
///
/// Nodes share their System V IPC, and PostgreSQL takes its key from the inode of its data directory. With equal keys, a
/// server that starts looks into the memory of another node, whose own start then fails (`PGSharedMemoryCreate`).
const DISK_SPACING: u64 = 1 << 20;

/// Before Linux 5.14, the kernel may keep the cached pages of a file whose generation has changed (`fuse_stale_inode`). So only
/// a new number drops them there.
static KEEPS_NUMBERS: LazyLock<bool> = LazyLock::new(|| !Release::running().is_before(5, 14));

/// Entry of a folder.
pub(super) type Name = disk_model::Name<Id>;

/// File or folder that the disk has seen.
#[derive(Debug, Default)]
struct Node {
    /// Its inode on the file system below.
    inode: u64,
    is_folder: bool,
    /// Its known names. There are several if it has hard links.
    names: BTreeSet<Name>,
    /// True if it has a link in the folder of kept files.
    is_kept: bool,
    /// References of the kernel, which gives them back with `forget`.
    lookups: u64,
    /// Unsynced changes that refer to it.
    pins: usize,
    authors: Authors,
    cached: Arc<CachedPages>,
}

/// All files that the disk has seen. Every change of a name below the mount must go through it.
#[derive(Debug)]
pub(super) struct Tree {
    /// Path of the data folder that does not lead through the mount.
    root: PathBuf,
    /// Folder of kept files, on the same file system. It is made when it is needed.
    kept: PathBuf,
    /// Beginning of the paths that rules and records use.
    pub(super) shown_as: PathBuf,
    nodes: HashMap<Id, Node>,
    by_inode: HashMap<u64, Id>,
    /// Inode number that programs see for the data folder. The kernel knows it as [`ROOT`].
    root_inode: u64,
    last: Id,
    /// Rises when the tree forgets its files. The kernel then takes each number for a new file.
    pub(super) generation: Generation,
    /// References of the kernel to files of earlier generations.
    earlier_lookups: HashMap<Id, u64>,
    /// The recording that knows the numbers of the files in a crash state.
    recorded: Recorded,
}

/// Returns the first of [`DISK_SPACING`] numbers that no other disk uses.
fn new_range() -> Id {
    static RANGES: AtomicU64 = AtomicU64::new(1);
    RANGES.fetch_add(1, Relaxed) * DISK_SPACING
}

/// Error for a file that the kernel has known only before a power loss. The kernel then looks up the path again (`retry_estale`), so a name that it
/// has kept for too long hides no file.
fn stale() -> io::Error {
    io::Error::from_raw_os_error(libc::ESTALE)
}

/// Returns the folder of kept files for a data folder.
pub(super) fn kept_beside(folder: &Path) -> PathBuf {
    beside(folder, ".removed")
}

impl Tree {
    /// Creates a tree that has only the data folder, which has this inode below the mount.
    pub(super) fn new(root: PathBuf, inode: u64, kept: PathBuf) -> Tree {
        let root_inode = new_range();
        let folder = Node {
            inode,
            is_folder: true,
            ..Node::default()
        };
        Tree {
            root,
            kept,
            shown_as: PathBuf::new(),
            nodes: HashMap::from([(ROOT, folder)]),
            by_inode: HashMap::new(),
            root_inode,
            last: root_inode,
            generation: Generation(0),
            earlier_lookups: HashMap::new(),
            recorded: Recorded::default(),
        }
    }

    /// Shares the numbers of the files with a recording, so that the disks of its crash states show the same numbers.
    pub(super) fn record(&mut self, recorded: &Recorded) {
        if !*KEEPS_NUMBERS {
            return;
        }
        for (inode, id) in &self.by_inode {
            recorded.shown_inode(*inode, *id);
        }
        self.root_inode = recorded.shown_inode(self.nodes[&ROOT].inode, self.root_inode);
        self.recorded = recorded.clone();
    }

    fn new_number(&mut self) -> Id {
        self.last += 1;
        if self.last.is_multiple_of(DISK_SPACING) {
            self.last = new_range();
        }
        self.last
    }

    /// Returns the inode number that programs see for a file.
    pub(super) fn inode(&self, id: Id) -> u64 {
        if id == ROOT { self.root_inode } else { id }
    }

    /// Returns the inode of a file on the file system below.
    pub(super) fn inode_below(&self, id: Id) -> Option<u64> {
        Some(self.nodes.get(&id)?.inode)
    }

    fn node(&self, id: Id) -> io::Result<&Node> {
        self.nodes.get(&id).ok_or_else(stale)
    }

    fn node_mut(&mut self, id: Id) -> io::Result<&mut Node> {
        self.nodes.get_mut(&id).ok_or_else(stale)
    }

    /// Returns a path of a file below the mount.
    pub(super) fn path(&self, id: Id) -> io::Result<PathBuf> {
        match self.node(id)?.names.first() {
            Some(name) => self.path_of(name),
            None if id == ROOT => Ok(self.root.clone()),
            None => Ok(self.kept_path(id)),
        }
    }

    /// Returns the path of a name below the mount.
    pub(super) fn path_of(&self, name: &Name) -> io::Result<PathBuf> {
        Ok(self.path(name.directory)?.join(&*name.name))
    }

    fn kept_path(&self, id: Id) -> PathBuf {
        self.kept.join(id.to_string())
    }

    /// Returns the path of a name in the data folder. `None` if its folder was removed.
    pub(super) fn shown(&self, name: &Name) -> Option<PathBuf> {
        let path = self.path_of(name).ok()?;
        Some(self.shown_as.join(path.strip_prefix(&self.root).ok()?))
    }

    /// Returns the paths of a file in the data folder. A removed file has none.
    pub(super) fn shown_paths(&self, id: Id) -> Vec<PathBuf> {
        if id == ROOT {
            return vec![PathBuf::new()];
        }
        let names = self.nodes.get(&id).into_iter().flat_map(|node| &node.names);
        names.filter_map(|name| self.shown(name)).collect()
    }

    /// Returns the name of a folder and of each folder above it, the innermost first.
    pub(super) fn names_above(&self, folder: Id) -> impl Iterator<Item = &Name> {
        let name = |id: Id| self.nodes.get(&id)?.names.first();
        std::iter::successors(name(folder), move |inner| name(inner.directory))
    }

    /// Returns the known entries of the data folder itself.
    pub(super) fn names_in_root(&self) -> Vec<OsString> {
        let names = self.nodes.values().flat_map(|node| &node.names);
        let in_root = names.filter(|name| name.directory == ROOT);
        in_root.map(|name| name.name.to_os_string()).collect()
    }

    /// Returns the directories above a file, the innermost first.
    pub(super) fn directories_above(&self, file: Id) -> impl Iterator<Item = Id> {
        self.names_above(file).map(|name| name.directory)
    }

    pub(super) fn cached(&self, id: Id) -> io::Result<&Arc<CachedPages>> {
        Ok(&self.node(id)?.cached)
    }

    pub(super) fn is_pinned(&self, id: Id) -> bool {
        self.node(id).is_ok_and(|node| node.pins > 0)
    }

    /// Returns the path of a file within the mount. `None` if it was removed.
    pub(super) fn relative_path(&self, id: Id) -> Option<PathBuf> {
        let path = self.path(id).ok()?;
        Some(path.strip_prefix(&self.root).ok()?.into())
    }

    /// Returns true if the changes of a file belong to `author`.
    pub(super) fn belongs_to(&self, id: Id, author: Author) -> bool {
        self.authors(id)
            .is_some_and(|authors| authors.last == author)
    }

    pub(super) fn is_folder(&self, id: Id) -> bool {
        self.node(id).is_ok_and(|node| node.is_folder)
    }

    pub(super) fn authors(&self, id: Id) -> Option<&Authors> {
        Some(&self.nodes.get(&id)?.authors)
    }

    pub(super) fn authors_mut(&mut self, id: Id) -> io::Result<&mut Authors> {
        Ok(&mut self.node_mut(id)?.authors)
    }

    pub(super) fn all_authors(&self) -> impl Iterator<Item = (Id, &Authors)> {
        self.nodes.iter().map(|(id, node)| (*id, &node.authors))
    }

    /// Returns the files that a container has written last, without folders.
    pub(super) fn written_by(&self, author: Author) -> Vec<Id> {
        let mut files = Vec::from_iter(self.nodes.keys().copied());
        files.retain(|id| self.belongs_to(*id, author) && !self.is_folder(*id));
        files.sort_unstable();
        files
    }

    /// Returns the names of all that a container has created, the innermost first.
    pub(super) fn created_by(&self, author: Author) -> Vec<(Id, Name)> {
        let created = self
            .nodes
            .iter()
            .filter(|(_, node)| node.authors.creator == author);
        let mut names: Vec<_> = created
            .flat_map(|(id, node)| node.names.iter().map(|name| (*id, name.clone())))
            .collect();
        names.sort_by_cached_key(|(_, name)| std::cmp::Reverse(self.shown(name)));
        names
    }

    /// Returns the attributes of a file as programs see them.
    pub(super) fn attributes(&self, id: Id) -> io::Result<FileAttr> {
        self.as_seen(id, &fs::symlink_metadata(self.path(id)?)?)
    }

    fn as_seen(&self, id: Id, below: &Metadata) -> io::Result<FileAttr> {
        let node = self.node(id)?;
        let mut attributes = FileAttr::try_from(below)?;
        attributes.ino = INodeNo(self.inode(id));
        node.cached.add_blocks(&mut attributes);
        if node.is_kept {
            attributes.nlink = if node.is_folder {
                0
            } else {
                attributes.nlink - 1
            };
        }
        Ok(attributes)
    }

    /// Finds the file with this name.
    pub(super) fn find(&mut self, name: &Name) -> io::Result<FileAttr> {
        let below = fs::symlink_metadata(self.path_of(name)?)?;
        let id = self.number(name, below.ino(), below.is_dir());
        self.as_seen(id, &below)
    }

    /// Numbers a file that was just made. Its inode below may have been that of a deleted file.
    pub(super) fn add_new(&mut self, name: &Name) -> io::Result<Id> {
        let below = fs::symlink_metadata(self.path_of(name)?)?;
        let id = self.new_number();
        self.by_inode.insert(below.ino(), id);
        Ok(self.number(name, below.ino(), below.is_dir()))
    }

    /// Returns the number of the file that has this name and this inode below.
    pub(super) fn number(&mut self, name: &Name, inode: u64, is_folder: bool) -> Id {
        let id = self.by_inode.get(&inode).copied().unwrap_or_else(|| {
            let offered = self.new_number();
            self.recorded.shown_inode(inode, offered)
        });
        self.by_inode.insert(inode, id);

        let new = || Node {
            inode,
            is_folder,
            ..Node::default()
        };
        let node = self.nodes.entry(id).or_insert_with(new);
        node.names.insert(name.clone());
        id
    }

    /// Creates an empty file without a name.
    pub(super) fn create_nameless(&mut self) -> io::Result<Id> {
        let id = self.new_number();
        let inode = fs::File::create_new(self.room_for(id)?)?.metadata()?.ino();
        self.by_inode.insert(inode, id);
        self.nodes.insert(
            id,
            Node {
                inode,
                is_kept: true,
                ..Node::default()
            },
        );
        Ok(id)
    }

    /// Returns the path at which a file can be kept.
    fn room_for(&self, id: Id) -> io::Result<PathBuf> {
        DirBuilder::new()
            .recursive(true)
            .mode(0o700)
            .create(&self.kept)?;
        Ok(self.kept_path(id))
    }

    /// Gives a file another name, or a removed folder its name back.
    pub(super) fn attach(&mut self, id: Id, name: &Name) -> io::Result<()> {
        let (from, to) = (self.path(id)?, self.path_of(name)?);
        let node = self.node_mut(id)?;
        if node.is_folder {
            fs::rename(from, to)?;
            node.is_kept = false;
        } else {
            fs::hard_link(from, to)?;
        }
        node.names.insert(name.clone());
        Ok(())
    }

    /// Takes a name from a file or folder, and keeps it.
    pub(super) fn detach(&mut self, id: Id, name: &Name) -> io::Result<()> {
        let path = self.path_of(name)?;
        match self.node(id)?.is_kept {
            true => fs::remove_file(path)?,
            false => fs::rename(path, self.room_for(id)?)?,
        }
        let node = self.node_mut(id)?;
        node.is_kept = true;
        node.names.remove(name);
        Ok(())
    }

    /// Moves a file or folder to a name that is free.
    pub(super) fn rename(&mut self, id: Id, from: &Name, to: &Name) -> io::Result<()> {
        fs::rename(self.path_of(from)?, self.path_of(to)?)?;
        self.renamed(id, from, to)
    }

    /// Swaps the names of two files or folders.
    pub(super) fn exchange(&mut self, one: (Id, &Name), other: (Id, &Name)) -> io::Result<()> {
        let (from, to) = (self.path_of(one.1)?, self.path_of(other.1)?);
        renameat_with(CWD, from, CWD, to, RenameFlags::EXCHANGE)?;
        self.renamed(one.0, one.1, other.1)?;
        self.renamed(other.0, other.1, one.1)
    }

    fn renamed(&mut self, id: Id, from: &Name, to: &Name) -> io::Result<()> {
        let names = &mut self.node_mut(id)?.names;
        names.remove(from);
        names.insert(to.clone());
        Ok(())
    }

    /// Counts a reference of the kernel to a file.
    pub(super) fn looked_up(&mut self, id: Id) {
        self.update(id, |node| node.lookups += 1);
    }

    /// Fails if the kernel knows a file only from an earlier generation, and so may have its old pages.
    pub(super) fn check_looked_up(&self, id: Id) -> io::Result<()> {
        let is_known = id == ROOT || self.node(id)?.lookups > 0;
        is_known.then_some(()).ok_or_else(stale)
    }

    /// Drops references of the kernel. The request names no generation, so those to earlier generations go first.
    pub(super) fn forget(&mut self, id: Id, mut lookups: u64) {
        if let Some(earlier) = self.earlier_lookups.remove(&id) {
            self.earlier_lookups
                .extend((earlier > lookups).then(|| (id, earlier - lookups)));
            lookups = lookups.saturating_sub(earlier);
        }
        self.update(id, |node| {
            node.lookups = node.lookups.saturating_sub(lookups)
        });
    }

    /// Keeps a file for an unsynced change, until [`Tree::unpin`].
    pub(super) fn pin(&mut self, id: Id) {
        self.update(id, |node| node.pins += 1);
    }

    /// Ends [`Tree::pin`].
    pub(super) fn unpin(&mut self, id: Id) {
        self.update(id, |node| node.pins -= 1);
    }

    /// Changes the references to a file, and deletes its kept link if nothing needs that any more.
    fn update(&mut self, id: Id, change: impl FnOnce(&mut Node)) {
        let Some(node) = self.nodes.get_mut(&id) else {
            return;
        };
        change(node);
        let is_nameless = node.names.is_empty();
        if !node.is_kept || node.pins > 0 || is_nameless && node.lookups > 0 {
            return;
        }
        let path = self.kept.join(id.to_string());
        let removed = match node.is_folder {
            true => fs::remove_dir(path),
            // It has a name that nobody has looked up yet, so its unsynced changes still matter.
            false
                if is_nameless
                    && fs::symlink_metadata(&path).is_ok_and(|file| file.nlink() > 1) =>
            {
                return;
            }
            false => fs::remove_file(path),
        };
        // After an error the file stays until the disk ends.
        node.is_kept = removed.is_err();
        if is_nameless && !node.is_kept {
            self.by_inode.remove(&node.inode);
            self.nodes.remove(&id);
        }
    }

    /// Forgets the numbers of the files, because their inodes below will belong to other files.
    pub(super) fn forget_numbers(&mut self) {
        self.by_inode.clear();
    }

    /// Deletes all kept files, and forgets everything but the data folder and the numbers of the files.
    ///
    /// Files have a new generation afterwards, so the kernel drops their cached pages and the errors that it has stored.
    pub(super) fn clear(&mut self) {
        for (id, node) in self.nodes.extract_if(|id, _| *id != ROOT) {
            if node.lookups > 0 {
                *self.earlier_lookups.entry(id).or_default() += node.lookups;
            }
        }
        self.generation.0 += 1;
        if !*KEEPS_NUMBERS {
            self.forget_numbers();
        }

        // Ignore an error: the folder may not exist.
        let _ = fs::remove_dir_all(&self.kept);
    }
}
