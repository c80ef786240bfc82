//! What the disk does for each call: it passes it on to the files below, and remembers what is not synced.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ffi::OsString;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};
use std::time::Duration;

use disk_model::{PAGE, WHOLE};
use fuser::{FileAttr, FileType, INodeNo, Mode, Notifier, Owner};
use nix::fcntl::FallocateFlags;
use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::append::finished_writes;
use super::attributes::hand_over;
use super::authors::Author;
use super::cache::Cache;
use super::cached_pages::CachedPages;
use super::call_log::{self, CallLog, Outcome, Tracer};
use super::data::SyncRange;
use super::holes;
use super::lost::Lost;
use super::maps::Maps;
use super::names::Names;
use super::overlay::{self, UPPER, WORK};
use super::read_back::ReadBack;
use super::recorded::Origin;
use super::replaced::Copies;
use super::rules::Rules;
use super::sessions::Sessions;
use super::shared::Share;
use super::steps::{DiskCall, Learned};
use super::trap::{Passage, Trap};
use super::tree::{Id, Name, ROOT, Tree, kept_beside};
use super::values::Values;
use super::{DiskModel, Loss};
use crate::util::sync::lock;

/// Time of a sync. A fast drive needs as long, and writes can overlap with it.
const SYNC: Duration = Duration::from_micros(300);

/// Largest write that the kernel passes on at once, in bytes.
pub(super) const LARGEST_WRITE: u32 = 1 << 20;

/// Times that the disk tries to open a file by its path, while renames move it.
const MOST_OPENS: usize = 5;

/// Entry of a folder: the number of the file, its type and its name.
pub(super) type Entry = (Id, FileType, OsString);

/// Open file or folder.
#[derive(Debug)]
pub(super) struct Open {
    pub(super) id: Id,
    pub(super) file: File,
    /// Inode of that file.
    pub(super) inode: u64,
    /// Thread that has opened it.
    pub(super) opener: u32,
    pub(super) author: Author,
    pub(super) is_writable: bool,
    /// True if the program may change it through a memory map.
    pub(super) is_mappable: bool,
    /// The flags of `open(2)`. The program may have changed some since.
    pub(super) first_flags: i32,
    pub(super) cached: Arc<CachedPages>,
    /// Bytes that each thread has written with `O_DSYNC`, and that the kernel is about to sync.
    to_sync: Mutex<HashMap<u32, Range<u64>>>,
    /// The last write, if the kernel may have divided its call there.
    divided: Mutex<Option<Piece>>,
    /// Entries of a folder, as they were when the program began to read them.
    entries: Mutex<Option<Arc<Vec<Entry>>>>,
}

/// The end of one write request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Piece {
    thread: u32,
    end: u64,
    /// Number of the write calls that the thread had finished before.
    earlier_calls: u64,
}

impl Open {
    /// Finds out whether a write continues the call of the one before. The kernel ends a request at a page that is partly
    /// written and not cached, and at its largest size (`fuse_fill_write_pages`).
    pub(super) fn origin_of(&self, thread: u32, bytes: &Range<u64>) -> Origin {
        let piece_at = |end| {
            let earlier_calls = finished_writes(thread)?;
            Some(Piece {
                thread,
                end,
                earlier_calls,
            })
        };
        let mut divided = lock(&self.divided);
        let before = divided.take().filter(|before| before.end == bytes.start);

        let is_large = bytes.end - bytes.start + PAGE > LARGEST_WRITE.into();
        if is_large || bytes.end.is_multiple_of(PAGE) && !bytes.start.is_multiple_of(PAGE) {
            *divided = piece_at(bytes.end);
        }

        if before.is_some() && before == piece_at(bytes.start) {
            Origin::SameCall
        } else {
            Origin::NewCall
        }
    }

    /// Limits the next sync of a thread to these bytes. A long write arrives in pieces, in ascending order.
    pub(super) fn will_sync(&self, thread: u32, bytes: Range<u64>) {
        lock(&self.to_sync)
            .entry(thread)
            .or_insert(bytes.clone())
            .end = bytes.end;
    }

    /// Returns the bytes that this sync of a thread covers. FUSE does not name them.
    pub(super) fn synced_by(&self, thread: u32) -> Range<u64> {
        lock(&self.to_sync).remove(&thread).unwrap_or(WHOLE)
    }
}

/// File of a step.
pub(super) enum Subject<'a> {
    File(Id),
    /// A file, and the bytes that are written.
    Bytes(Id, Range<u64>),
    Name(&'a Name),
    /// The old and the new name.
    Renamed(&'a Name, &'a Name),
}

/// Files below the mount.
#[derive(Debug)]
pub(super) struct Files {
    /// The data folder, opened before the mount covered it.
    folder: File,
    /// Path to it that does not lead through the mount.
    pub(super) root: PathBuf,
    /// Path to it through the mount.
    mount: PathBuf,
    /// Set when the mount exists.
    pub(super) kernel: OnceLock<Notifier>,
    /// Each change holds this lock, so the model and the recording get all changes in the same order.
    names: Mutex<Names>,
    pub(super) cache: Cache,
    pub(super) copies: Copies,
    open: Mutex<HashMap<u64, Arc<Open>>>,
    next: AtomicU64,
    /// Faults of this disk.
    pub(super) rules: Rules,
    /// Kinds of steps so far. `None` while nobody needs them.
    pub(super) learned: Mutex<Option<Learned>>,
    /// The mapped files of all disks in the recording. Set while the disk is recorded.
    pub(super) maps: OnceLock<Arc<Maps>>,
    /// Set if writes are searched for values.
    pub(super) values: OnceLock<Values>,
    /// Traps by their owners, each with the number that it has for this disk.
    pub(super) traps: Mutex<BTreeMap<u64, (u16, Arc<Trap>)>>,
    pub(super) calls: Mutex<CallLog>,
    /// Set if calls get their stacks.
    pub(super) tracer: OnceLock<Tracer>,
    pub(super) sessions: Sessions,
    pub(super) read_back: ReadBack,
    /// True once the mount is gone. A call that is still under way must no longer change the files.
    pub(super) is_unmounted: AtomicBool,
    /// True if the node is a container.
    pub(super) has_container: AtomicBool,
    /// Source of the root of this node's container.
    container: String,
    /// Volumes in which that container has opened a file for writing.
    pub(super) written: Mutex<BTreeSet<PathBuf>>,
    /// That container's part of the shared disk, if there is one.
    pub(super) share: OnceLock<Share>,
    /// For a shared disk: the own disk of each container.
    pub(super) users: Vec<Arc<Files>>,
}

impl Files {
    /// Opens a folder that is about to be covered.
    pub(super) fn below(folder: &Path, model: DiskModel) -> io::Result<Files> {
        let opened = File::open(folder)?;
        // The dot leads through the symbolic link to the folder itself.
        let root = PathBuf::from(format!("/proc/self/fd/{}/.", opened.as_raw_fd()));
        let tree = Tree::new(root.clone(), opened.metadata()?.ino(), kept_beside(folder));
        Ok(Files {
            names: Mutex::new(Names::new(tree, model)),
            cache: Cache::default(),
            copies: Copies::beside(folder),
            folder: opened,
            root,
            mount: folder.into(),
            kernel: OnceLock::new(),
            open: Mutex::default(),
            next: AtomicU64::new(1),
            rules: Rules::default(),
            learned: Mutex::default(),
            maps: OnceLock::new(),
            values: OnceLock::new(),
            traps: Mutex::default(),
            calls: Mutex::default(),
            tracer: OnceLock::new(),
            sessions: Sessions::default(),
            read_back: ReadBack::default(),
            is_unmounted: AtomicBool::new(false),
            has_container: AtomicBool::new(false),
            container: overlay::root_source(folder),
            written: Mutex::default(),
            share: OnceLock::new(),
            users: Vec::new(),
        })
    }

    /// Syncs an open directory, or bytes of an open file.
    ///
    /// The sync does not reach the disk below. This disk knows by itself what is durable, and nodes that share the one
    /// below would wait for each other's syncs.
    pub(super) fn sync(&self, thread: u32, author: Author, range: &SyncRange) -> io::Result<()> {
        let mut names = self.names();
        names.sync(range)?;

        lock(&self.faults_of(author).calls).finish_sync(thread);
        drop(names);

        std::thread::sleep(SYNC);
        Ok(())
    }

    /// Returns the result of a large read if it lies within a hole.
    pub(super) fn read_hole(
        &self,
        opened: &Open,
        offset: u64,
        length: usize,
    ) -> Option<&'static [u8]> {
        let _unchanging = (length >= holes::LARGE_READ).then(|| lock(&self.names))?;
        holes::read(&opened.file, offset, length)
    }

    /// Returns the mapped files of the recording. `None` unless the disk is recorded.
    pub(super) fn maps(&self) -> Option<&Maps> {
        self.maps.get().map(Arc::as_ref)
    }

    /// Records the pages that programs have changed through memory maps, because they come before the next call.
    pub(super) fn record_maps(&self) {
        self.maps().inspect(|maps| maps.record());
    }

    /// Stops watching the mapped files of this disk.
    pub(super) fn forget_maps(&self) {
        self.maps().inspect(|maps| maps.forget(self));
    }

    /// Runs a program's call that changes the attributes of a file. The call gets the file's path below the mount.
    pub(super) fn change_attributes(
        &self,
        thread: u32,
        id: Id,
        call: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<()> {
        self.record_maps();
        self.names_as(self.author(thread))
            .change_attributes(id, call)
    }

    /// Records the attributes that a file has got as a side effect of another call.
    pub(super) fn record_attributes(&self, id: Id) {
        let names = self.names();
        names.recorded.attributes(&names.tree, id, false);
    }

    /// Locks the names of all files.
    pub(super) fn names(&self) -> MutexGuard<'_, Names> {
        self.names_as(None)
    }

    /// Locks them for changes by a container.
    pub(super) fn names_as(&self, author: Author) -> MutexGuard<'_, Names> {
        let mut names = lock(&self.names);
        names.begin_call(author);
        names
    }

    pub(super) fn is_shared(&self) -> bool {
        !self.users.is_empty()
    }

    /// Notes that a thread uses the disk. Returns its container, if this is a shared disk.
    pub(super) fn author(&self, thread: u32) -> Author {
        self.sessions.note(thread);

        let container = self
            .is_shared()
            .then(|| overlay::root_source_of(thread))??;
        self.users
            .iter()
            .position(|user| user.container == container)
    }

    /// Returns the disks with files of this node, each with the node's identity there.
    pub(super) fn with_shared(self: &Arc<Files>) -> Vec<(Arc<Files>, Author)> {
        let shared = self
            .share
            .get()
            .and_then(|share| Some((share.disk()?, share.author)));
        [(self.clone(), None)].into_iter().chain(shared).collect()
    }

    /// Returns the disk whose rules and traps act on a container's calls.
    pub(super) fn faults_of(&self, author: Author) -> &Files {
        author.map_or(self, |position| &self.users[position])
    }

    /// Writes all of `data`.
    pub(super) fn write(
        &self,
        opened: &Arc<Open>,
        offset: u64,
        data: &[u8],
        origin: Origin,
    ) -> io::Result<()> {
        let mut names = self.names_as(opened.author);
        if self.is_unmounted.load(Relaxed) {
            return Err(io::Error::from_raw_os_error(libc::EIO));
        }

        if self.is_shared() {
            names.will_write(opened.id)?;
        }
        names.write(opened, offset, data, origin)?;
        drop(names);

        self.read_back.note_write(opened.inode);
        if let Some(values) = self.faults_of(opened.author).values.get() {
            values.scan(opened, offset, data);
        }
        Ok(())
    }

    /// Records the volume of a file that a thread opens for writing, if the thread belongs to this node's container.
    fn record_volume(&self, path: &Path, thread: u32) {
        let volume = overlay::top_directory(path);
        let is_new = !path.starts_with(UPPER)
            && !path.starts_with(WORK)
            && !lock(&self.written).contains(&volume);
        if is_new
            && !overlay::is_bytecode(path)
            && overlay::root_source_of(thread).is_some_and(|source| source == self.container)
        {
            lock(&self.written).insert(volume);
        }
    }

    /// Logs a step of a thread, and asks the traps what happens to it. The error has the owner of the trap that
    /// acts.
    pub(super) fn step(
        &self,
        thread: u32,
        author: Author,
        call: DiskCall,
        subject: &Subject<'_>,
    ) -> Result<(), (u64, Passage)> {
        self.record_maps();

        let faults = self.faults_of(author);
        let Some(mut entry) = self.log_entry(thread, call, subject) else {
            return Ok(());
        };

        let trapped = faults.ask_traps(&entry);
        match trapped {
            Some((_, Passage::Held)) => entry.outcome = Outcome::Held,
            Some(_) => entry.outcome = Outcome::Unfinished,
            None => {}
        }

        entry.callers = faults.tracer.get().and_then(|tracer| tracer.trace(&entry));
        lock(&faults.calls).push(entry);
        trapped.map_or(Ok(()), Err)
    }

    /// Logs the kernel's write of pages that a program has changed through a memory map.
    pub(super) fn log_write_back(&self, opened: &Open, bytes: Range<u64>) {
        if let Some(entry) = self.log_entry(0, DiskCall::Write, &Subject::Bytes(opened.id, bytes)) {
            lock(&self.faults_of(opened.author).calls).push(entry);
        }
    }

    /// Returns `None` for a removed file, and for the work of a container's overlay.
    fn log_entry(
        &self,
        thread: u32,
        call: DiskCall,
        subject: &Subject<'_>,
    ) -> Option<call_log::Entry> {
        let tree = &self.names().tree;
        let path = match subject {
            Subject::File(id) | Subject::Bytes(id, _) => tree.shown_paths(*id).pop()?,
            Subject::Name(name) | Subject::Renamed(_, name) => tree.shown(name)?,
        };

        let mut entry = call_log::Entry::new(call, path, thread);
        match subject {
            Subject::Bytes(_, bytes) => entry.bytes = Some(bytes.clone()),
            Subject::Renamed(from, _) => entry.from = tree.shown(from),
            Subject::File(_) | Subject::Name(_) => {}
        }

        let is_work = |path: &PathBuf| path.starts_with(WORK);
        let is_of_overlay = is_work(&entry.path) || entry.from.as_ref().is_some_and(is_work);
        (!is_of_overlay).then_some(entry)
    }

    /// Sorts a call into its kind, and returns the trap that acts on the call.
    fn ask_traps(&self, entry: &call_log::Entry) -> Option<(u64, Passage)> {
        let mut learned = lock(&self.learned);
        let step = learned
            .as_mut()?
            .step(entry.call, entry.path.clone(), entry.from.as_deref());

        lock(&self.traps)
            .iter()
            .map(|(owner, (disk, trap))| (*owner, trap.pass(*disk, &step)))
            .find(|(_, passage)| *passage != Passage::Free)
    }

    /// Calls a function with the path of a file below the mount. The file cannot move meanwhile.
    pub(super) fn at<T>(&self, id: Id, call: impl FnOnce(&Path) -> io::Result<T>) -> io::Result<T> {
        let names = self.names();
        call(&names.tree.path(id)?)
    }

    /// Lets the kernel drop its cached pages of these files. It may wait for a read, so the caller must hold no lock.
    ///
    /// No program may write the files meanwhile. The kernel would also drop the pages of a write that is still on its
    /// way here. A read could then put the old bytes into the cache, where they outlive that write.
    pub(super) fn drop_pages(&self, files: &[Id]) {
        for file in files {
            self.drop_bytes(*file, 0..0);
        }
    }

    /// Does the same for some bytes of a file. An empty range reaches to the end.
    pub(super) fn drop_bytes(&self, file: Id, bytes: Range<u64>) {
        if let Some(kernel) = self.kernel.get() {
            let length = bytes.end - bytes.start;
            // An error means that the kernel no longer has the file.
            let _ = kernel.inval_inode(INodeNo(file), bytes.start as i64, length as i64);
        }
    }

    /// Lets the kernel write the pages of a file that programs have changed through maps, and keep them in its cache. It
    /// does so whenever a descriptor is closed (`fuse_flush`). The caller must hold no lock, and be no thread of the disk.
    pub(super) fn flush_maps(&self, id: Id) -> io::Result<()> {
        for _ in 0..MOST_OPENS {
            let Some(path) = self.names().tree.relative_path(id) else {
                break;
            };
            let opened = OpenOptions::new()
                .read(true)
                .custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK)
                .open(self.mount.join(path));

            if let Ok(file) = opened
                && file.metadata()?.ino() == id
            {
                return Ok(nix::unistd::close(file)?);
            }
        }
        Err(io::ErrorKind::NotFound.into())
    }

    /// Finds or makes a file with a function, and returns its attributes for the kernel, which then refers to it.
    pub(super) fn entry(
        &self,
        author: Author,
        find: impl FnOnce(&mut Names) -> io::Result<FileAttr>,
    ) -> io::Result<FileAttr> {
        let mut names = self.names_as(author);
        let found = find(&mut names)?;
        names.tree.looked_up(found.ino.0);
        Ok(found)
    }

    /// Makes something new with a function that gets its path, and gives it to `owner`.
    pub(super) fn make(
        &self,
        author: Author,
        name: Name,
        owner: Owner,
        mode: Mode,
        make: impl FnOnce(&Path) -> io::Result<()>,
    ) -> io::Result<FileAttr> {
        self.entry(author, |names| {
            let folder = names.tree.path(name.directory)?;
            // A recording must never have the file with another owner.
            let id = names.make(name, |path| {
                make(path)?;
                hand_over(path, &folder, owner, mode)
            })?;
            names.tree.attributes(id)
        })
    }

    /// Makes a file without a name, as `O_TMPFILE` does.
    pub(super) fn make_nameless(
        &self,
        author: Author,
        folder: Id,
        owner: Owner,
        mode: Mode,
    ) -> io::Result<FileAttr> {
        if self.names().is_of_overlay(folder) {
            // The kernel then gives its copy a name, by which this disk recognises it.
            return Err(io::Error::from_raw_os_error(libc::EOPNOTSUPP));
        }
        self.entry(author, |names| {
            let id = names.tree.create_nameless()?;
            names.created(id)?;
            let tree = &names.tree;
            hand_over(&tree.path(id)?, &tree.path(folder)?, owner, mode)?;
            names.recorded.create(tree, id, None);
            tree.attributes(id)
        })
    }

    /// Opens a file or folder for a thread that gave these flags. Returns its handle.
    pub(super) fn open(&self, id: Id, flags: i32, opener: u32) -> io::Result<u64> {
        let author = self.author(opener);
        let names = self.names();
        names.tree.check_looked_up(id)?;
        let opened = Open {
            id,
            file: open_below(&names.tree.path(id)?)?,
            inode: names.tree.inode_below(id).unwrap_or_default(),
            opener,
            author,
            is_writable: flags & libc::O_ACCMODE != libc::O_RDONLY,
            is_mappable: flags & libc::O_ACCMODE == libc::O_RDWR,
            first_flags: flags,
            cached: names.tree.cached(id)?.clone(),
            to_sync: Mutex::default(),
            divided: Mutex::default(),
            entries: Mutex::default(),
        };
        opened.cached.opened(flags);
        if flags & libc::O_ACCMODE != libc::O_WRONLY {
            self.read_back.note_reader(opened.inode);
        }
        if opened.is_writable
            && self.has_container.load(Relaxed)
            && let Some(path) = names.tree.shown_paths(id).first()
        {
            self.record_volume(path, opener);
        }
        let handle = self.next.fetch_add(1, Relaxed);
        lock(&self.open).insert(handle, Arc::new(opened));
        Ok(handle)
    }

    /// Returns an open file or folder.
    pub(super) fn opened(&self, handle: u64) -> io::Result<Arc<Open>> {
        let strange = || io::Error::from_raw_os_error(libc::EBADF);
        lock(&self.open).get(&handle).cloned().ok_or_else(strange)
    }

    /// Returns the files that a program may have changed through a memory map.
    pub(super) fn mappable(&self, author: Author) -> Vec<Id> {
        let open = lock(&self.open);
        let mappable = open
            .values()
            .filter(|opened| opened.is_mappable && opened.author == author);
        mappable.map(|opened| opened.id).collect()
    }

    /// Returns all open files and folders.
    pub(super) fn handles(&self) -> Vec<Arc<Open>> {
        lock(&self.open).values().cloned().collect()
    }

    /// Returns true if a program has another handle of this file, to write it through the page cache.
    pub(super) fn has_other_buffered_writer(&self, opened: &Arc<Open>) -> bool {
        lock(&self.open).values().any(|other| {
            let is_buffered = other.first_flags & libc::O_DIRECT == 0;
            other.id == opened.id && other.is_writable && is_buffered && !Arc::ptr_eq(other, opened)
        })
    }

    /// Closes those of a dead node. The kernel may still pass on its calls, which must not reach the files.
    pub(super) fn close_all(&self, author: Author) {
        lock(&self.open).retain(|_, opened| opened.author != author);
        if author.is_none() {
            self.forget_maps();
        }
    }

    /// Closes a file or folder.
    pub(super) fn close(&self, handle: u64) {
        lock(&self.open).remove(&handle);
    }

    /// Cuts or extends a file.
    pub(super) fn resize(&self, author: Author, id: Id, length: u64) -> io::Result<()> {
        let mut names = self.names_as(author);
        let file = open_below(&names.tree.path(id)?)?;
        names.resize(id, &file, length)?;

        names.tree.cached(id)?.freed(length..u64::MAX);
        Ok(())
    }

    /// Reserves, zeroes or frees a range, as `fallocate(2)` does.
    pub(super) fn allocate(&self, opened: &Open, mode: i32, range: Range<u64>) -> io::Result<()> {
        let flags = FallocateFlags::from_bits_retain(mode);
        self.names_as(opened.author)
            .allocate(opened, flags, &range)?;

        if flags.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            opened.cached.freed(range);
        }
        Ok(())
    }

    /// Returns the entries of an open folder. A program that reads from the start gets the present ones.
    pub(super) fn list(&self, opened: &Open, from_start: bool) -> io::Result<Arc<Vec<Entry>>> {
        self.read_back.note_read_of_names();
        let mut listed = lock(&opened.entries);
        if let Some(entries) = listed.as_ref().filter(|_| !from_start) {
            return Ok(entries.clone());
        }
        let (tree, folder) = (&mut self.names().tree, opened.id);
        let above = tree.directories_above(folder).next().unwrap_or(folder);
        let dots = [(folder, "."), (above, "..")];
        let mut entries: Vec<Entry> = dots
            .map(|(id, name)| (tree.inode(id), FileType::Directory, name.into()))
            .into();
        for entry in fs::read_dir(tree.path(folder)?)? {
            let entry = entry?;
            let kind = FileType::from_std(entry.file_type()?).unwrap_or(FileType::RegularFile);
            let name = Name {
                directory: folder,
                name: entry.file_name().into(),
            };
            let id = tree.number(&name, entry.ino(), kind == FileType::Directory);
            entries.push((id, kind, entry.file_name()));
        }
        Ok(listed.insert(Arc::new(entries)).clone())
    }

    /// Returns size and free space of the file system below.
    pub(super) fn space(&self) -> io::Result<nix::sys::statvfs::Statvfs> {
        Ok(nix::sys::statvfs::fstatvfs(&self.folder)?)
    }

    /// Returns the paths of all files with unsynced data, and that of the data folder.
    pub(super) fn unsynced_paths(&self, author: Author) -> Vec<PathBuf> {
        let mut names = self.names_as(author);
        let files = names.unsynced_files().into_iter();
        let paths = files.flat_map(|id| names.tree.shown_paths(id));
        paths.chain([PathBuf::new()]).collect()
    }

    /// Makes everything durable, and then changes the content of the files below with a function.
    pub(super) fn edit<T>(&self, change: impl FnOnce(&Path) -> T) -> T {
        let mut names = self.names();
        names.settle();
        let result = change(&self.root);
        let files = names.tree.written_by(None);
        drop(names);

        self.drop_pages(&files);
        self.cache.wait_for_all();
        result
    }

    /// Forgets all files, and then changes them with a function that gets their folder. The node must have ended.
    pub(super) fn start_over<T>(&self, change: impl FnOnce(&Path) -> T) -> T {
        let mut names = self.names();
        names.recorded.lose_track();
        names.clear();
        let result = change(&self.root);
        drop(names);

        self.cache.wait_for_top();
        result
    }

    /// Forgets all files, and lets the kernel forget them at once. No program may use the disk.
    pub(super) fn forget_all(&self) -> io::Result<()> {
        self.close_all(None);
        let top = {
            let mut names = self.names();
            let top = names.tree.names_in_root();
            names.clear();
            names.tree.forget_numbers();
            top
        };
        *lock(&self.calls) = CallLog::default();
        self.sessions.clear();

        // The kernel drops all that is below these names. It may wait for a lookup, so no lock is held.
        let kernel = self.kernel.get().ok_or(io::ErrorKind::NotConnected)?;
        for name in top {
            kernel.inval_entry(INodeNo(ROOT), &name)?;
        }
        kernel.inval_inode(INodeNo(ROOT), 0, 0)
    }

    /// Takes what is not synced. The node must have ended.
    pub(super) fn lose_power(&self, loss: Loss, seed: u64) -> io::Result<Lost> {
        self.close_all(None);
        let lost = self
            .names()
            .lose_power(loss, &mut StdRng::seed_from_u64(seed));

        self.cache.wait_for_top();
        lost
    }
}

/// Opens a file or folder. The kernel has checked the permissions, and a write may need the old content.
fn open_below(path: &Path) -> io::Result<File> {
    let both = OpenOptions::new().read(true).write(true).open(path);
    both.or_else(|_| File::open(path))
        .inspect(holes::keep_out_of_cache)
}
