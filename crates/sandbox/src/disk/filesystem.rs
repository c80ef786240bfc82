//! Calls of the kernel, translated for [`Files`], with the faults that are wanted.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use disk_model::WHOLE;
use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation,
    INodeNo, InitFlags, KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyLseek, ReplyOpen,
    ReplyStatfs, ReplyStatx, ReplyWrite, ReplyXattr, Request, SecurityContext, SetAttr, StatxAttr,
    StatxMask, Whence, WriteFlags, XattrFlags,
};
use nix::sys::stat::{self, SFlag};
use recording::SyncOutcome;

use super::append::Append;
use super::attributes;
use super::authors::Author;
use super::cache::NOT_KEPT;
use super::cached_pages::BLOCK;
use super::caller::Caller;
use super::data::SyncRange;
use super::files::{Files, LARGEST_WRITE, Open, Subject};
use super::maps::OWN_FLAG;
use super::msync;
use super::old_bytes;
use super::recorded::Origin;
use super::rules::{Call, Fate, Place};
use super::steps::DiskCall;
use super::trap::Passage;
use super::tree::{Id, Name};
use super::write_reply::WriteReply;
use crate::util::sync::lock;

/// Asynchronous reads and writes that can be under way at once.
const QUEUE_DEPTH: u16 = 256;

/// Returns the value of a result, or answers with its error and leaves the function.
macro_rules! or_reply {
    ($result:expr, $reply:ident) => {
        match $result {
            Ok(value) => value,
            Err(error) => return $reply.error(Errno::from(error)),
        }
    };
}

/// Begins a step of the request's thread and returns its author, or leaves the function if a trap fails it or holds it.
macro_rules! step {
    ($kernel:expr, $request:ident, $call:ident, $subject:expr, $reply:ident) => {{
        let thread = $request.pid();
        let author = $kernel.0.author(thread);
        if let Err(trapped) = $kernel.0.step(thread, author, DiskCall::$call, &$subject) {
            return $kernel.refuse(trapped, thread, author, move || $reply.error(Errno::EIO));
        }
        author
    }};
}

/// Answers the kernel's calls for one disk. The flags are for files that are opened with `O_DIRECT`.
#[derive(Clone)]
pub(super) struct Kernel(pub(super) Arc<Files>, pub(super) FopenFlags);

impl Kernel {
    /// Returns how long the kernel may keep the attributes of a file, and the names in it if it is a directory.
    fn kept(&self, id: INodeNo) -> Duration {
        // The power loss of one container gives no file of a shared disk a new generation.
        if self.0.is_shared() {
            NOT_KEPT
        } else {
            self.0.cache.grant(id.0)
        }
    }

    /// Returns how long the kernel may keep these attributes of a file.
    fn attributes_kept(&self, id: INodeNo, found: &FileAttr) -> Duration {
        // A store through a map fills a hole, and the kernel would go on reporting the old number of blocks.
        let has_holes = found.kind == FileType::RegularFile && found.blocks * BLOCK < found.size;
        if has_holes { NOT_KEPT } else { self.kept(id) }
    }

    /// Passes the attributes of a file to `answer`, as soon as the kernel has their length too.
    fn attributes(
        &self,
        thread: u32,
        id: INodeNo,
        answer: impl FnOnce(io::Result<(Duration, FileAttr)>) + Send + 'static,
    ) {
        let names = self.0.names();
        let found = names.tree.attributes(id.0);
        let append = names
            .tree
            .cached(id.0)
            .ok()
            .and_then(|cached| *lock(&cached.append));
        drop(names);

        let found = found.map(|found| (self.attributes_kept(id, &found), found));
        match append.filter(|append| append.is_unfinished_for(thread)) {
            // The kernel keeps no attributes that it asked for before the end of a write.
            Some(append) => drop(std::thread::spawn(move || {
                append.wait(thread);
                answer(found);
            })),
            None => answer(found),
        }
    }

    /// Decides what happens to a call.
    fn fate(&self, author: Author, call: Call, id: Id) -> Fate {
        self.fate_at(author, call, id, None)
    }

    /// Does the same for a call that may read or write these bytes.
    fn fate_at(&self, author: Author, call: Call, id: Id, bytes: Option<Range<u64>>) -> Fate {
        let rules = &self.0.faults_of(author).rules;
        if !rules.any() {
            return Fate::default();
        }
        let paths = self.0.names().tree.shown_paths(id);
        rules.decide_at(call, &paths, bytes.map(|bytes| Place { file: id, bytes }))
    }

    /// Fails a call for a trap. A held one fails only when its process is killed, so the program never sees that.
    fn refuse(
        &self,
        (owner, passage): (u64, Passage),
        thread: u32,
        author: Author,
        fail: impl FnOnce() + Send + 'static,
    ) {
        if passage != Passage::Held {
            return fail();
        }
        let files = self.0.clone();
        std::thread::spawn(move || {
            let fate = Fate {
                stalled: true,
                ..Fate::default()
            };
            let is_armed = || lock(&files.faults_of(author).traps).contains_key(&owner);
            // An error means that the caller was killed.
            let _ = Caller::new(thread).waits_for_sync(fate, is_armed);
            fail();
        });
    }

    /// Syncs a file or directory with the faults that are wanted, and passes the result to `done`.
    fn sync(
        &self,
        thread: u32,
        opened: Arc<Open>,
        bytes: Range<u64>,
        only_data: bool,
        done: impl FnOnce(io::Result<()>) + Send + 'static,
    ) {
        // The kernel has the new length before the sync of `O_SYNC`, which a fault may stall.
        lock(&opened.cached.append).take();

        let files = self.0.clone();
        let range = SyncRange {
            file: opened.id,
            bytes,
            only_data,
        };
        let subject = Subject::File(opened.id);
        if let Err(trapped) = files.step(thread, opened.author, DiskCall::Sync, &subject) {
            if trapped.1 == Passage::Fails {
                files.names().spoil_sync(&range, SyncOutcome::Failed);
            }
            let thread = if thread == 0 { opened.opener } else { thread };
            return self.refuse(trapped, thread, opened.author, move || {
                done(Err(io::Error::from_raw_os_error(libc::EIO)))
            });
        }
        let fate = self.fate(opened.author, Call::Sync, opened.id);
        let sync = move || {
            if fate.holds_up() {
                let paths = files.names().tree.shown_paths(opened.id);
                let caller = match thread {
                    // A thread of the kernel runs an asynchronous sync.
                    0 => Caller::process_of(opened.opener),
                    thread => Caller::new(thread),
                };
                caller
                    .waits_for_sync(fate, || files.faults_of(opened.author).rules.stalls(&paths))?;
            }
            if let Err(error) = fate.result() {
                files.names().spoil_sync(&range, SyncOutcome::Failed);
                return Err(error);
            }
            if fate.lies {
                files.names().spoil_sync(&range, SyncOutcome::Faked);
                return Ok(());
            }
            files.sync(thread, opened.author, &range)
        };
        let work = move || done(sync());
        match fate.holds_up() {
            true => drop(std::thread::spawn(work)),
            false => work(),
        }
    }

    fn open_flags(&self, flags: i32) -> FopenFlags {
        match flags & libc::O_DIRECT {
            0 => FopenFlags::empty(),
            _ => self.1,
        }
    }

    /// Writes as much as its fate allows. Returns the file and the bytes that were written. A write-back has no thread.
    fn write_some(
        &self,
        handle: FileHandle,
        fate: Fate,
        offset: u64,
        data: &[u8],
        thread: Option<u32>,
    ) -> io::Result<(Arc<Open>, Range<u64>)> {
        // A power loss closes the file, and an asynchronous write may outlive its process.
        let opened = self.0.opened(handle.0)?;
        let length = fate.written(data.len())?;
        let bytes = offset..offset + length as u64;

        let origin = match thread {
            None => Origin::Map,
            Some(thread) if self.0.maps().is_some() => opened.origin_of(thread, &bytes),
            Some(_) => Origin::NewCall,
        };
        self.0.write(&opened, offset, &data[..length], origin)?;
        Ok((opened, bytes))
    }

    /// Notes a write through the kernel's cache if it ends beyond the end of its file.
    fn note_append(&self, thread: u32, handle: FileHandle, flags: i32, end: u64) {
        let Ok(opened) = self.0.opened(handle.0) else {
            return;
        };

        let is_longer = || opened.file.metadata().is_ok_and(|found| end > found.len());
        if !self.is_direct(&opened, flags) && is_longer() {
            *lock(&opened.cached.append) = Append::by(thread);
        }
    }

    /// Returns true if a write with these flags passes the page cache by.
    fn is_direct(&self, opened: &Open, flags: i32) -> bool {
        // A file keeps the direct path that `open` chose, even if `fcntl` clears `O_DIRECT` (`fuse_file_write_iter`).
        let path = self.open_flags(opened.first_flags);
        flags & libc::O_DIRECT != 0 || path.contains(FopenFlags::FOPEN_DIRECT_IO)
    }

    /// Answers a write of these bytes, after the sync that its flags ask for.
    fn finish_write(
        &self,
        thread: u32,
        opened: Arc<Open>,
        bytes: Range<u64>,
        flags: i32,
        reply: WriteReply,
    ) {
        let length = (bytes.end - bytes.start) as u32;
        let has = |flag| flags & flag == flag;

        if has(libc::O_DSYNC) && self.is_direct(&opened, flags) {
            // The kernel sends no sync after a direct write (`fuse_direct_write_iter`).
            return self.sync(thread, opened, bytes, !has(libc::O_SYNC), move |synced| {
                or_reply!(synced, reply);
                reply.written(length);
            });
        }
        if has(libc::O_DSYNC) && thread != 0 {
            opened.will_sync(thread, bytes);
        }
        reply.written(length);
    }

    fn generation(&self) -> Generation {
        self.0.names().tree.generation
    }

    fn entry(&self, found: io::Result<FileAttr>, reply: ReplyEntry) {
        let found = or_reply!(found, reply);
        reply.entry(&NOT_KEPT, &found, self.generation());
    }

    /// Opens a file that was just made.
    fn created(
        &self,
        request: &Request,
        made: io::Result<FileAttr>,
        flags: i32,
        reply: ReplyCreate,
    ) {
        let made = or_reply!(made, reply);
        let opened = self.0.open(made.ino.0, flags, request.pid());
        let forget = |_: &io::Error| self.0.names().tree.forget(made.ino.0, 1);
        let handle = FileHandle(or_reply!(opened.inspect_err(forget), reply));
        reply.created(
            &NOT_KEPT,
            &made,
            self.generation(),
            handle,
            self.open_flags(flags),
        );
    }

    /// Answers with an extended attribute or the list of their names, or with the length of that if `size` is 0.
    fn extended(&self, id: INodeNo, name: Option<&OsStr>, size: u32, reply: ReplyXattr) {
        let mut buffer = vec![0; size as usize];
        let read = |path: &Path| attributes::read_extended(path, name, &mut buffer);
        let length = or_reply!(self.0.at(id.0, read), reply);
        match size {
            0 => reply.size(length as u32),
            _ => reply.data(&buffer[..length]),
        }
    }
}

/// Does the work of a call after the delay that its fate demands. Others go on meanwhile.
fn after(fate: Fate, work: impl FnOnce() + Send + 'static) {
    if fate.delay.is_zero() {
        return work();
    }
    std::thread::spawn(move || {
        std::thread::sleep(fate.delay);
        work();
    });
}

fn named(folder: INodeNo, name: &OsStr) -> Name {
    Name {
        directory: folder.0,
        name: name.into(),
    }
}

/// Returns the bits of a mode that give a file this type.
fn type_bits(kind: FileType) -> SFlag {
    match kind {
        FileType::NamedPipe => SFlag::S_IFIFO,
        FileType::CharDevice => SFlag::S_IFCHR,
        FileType::BlockDevice => SFlag::S_IFBLK,
        FileType::Directory => SFlag::S_IFDIR,
        FileType::RegularFile => SFlag::S_IFREG,
        FileType::Symlink => SFlag::S_IFLNK,
        FileType::Socket => SFlag::S_IFSOCK,
    }
}

fn empty(done: io::Result<()>, reply: ReplyEmpty) {
    or_reply!(done, reply);
    reply.ok();
}

impl Filesystem for Kernel {
    fn init(&mut self, _request: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // An error means that the kernel allows less, which only costs time.
        let _ = config.set_max_write(LARGEST_WRITE);
        // Without this the kernel asks for the attribute `security.capability` before every write.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        let _ = config.set_max_background(QUEUE_DEPTH);
        // These flags let several threads write at once. On older kernels they would forbid shared memory maps.
        if config
            .add_capabilities(InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP)
            .is_ok()
        {
            self.1 = FopenFlags::FOPEN_DIRECT_IO | FopenFlags::FOPEN_PARALLEL_DIRECT_WRITES;
        }
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        // The grant comes first, so that a power loss right after the search waits for it.
        let name_kept = self.kept(parent);

        let found = self
            .0
            .entry(None, |names| names.tree.find(&named(parent, name)));
        let found = or_reply!(found, reply);
        let attributes_kept = self.attributes_kept(found.ino, &found);
        reply.entry_with_ttls(&attributes_kept, &name_kept, &found, self.generation());
    }

    fn forget(&self, _: &Request, id: INodeNo, lookups: u64) {
        self.0.names().tree.forget(id.0, lookups);
    }

    fn getattr(&self, request: &Request, id: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        self.attributes(request.pid(), id, move |found| {
            let (kept, found) = or_reply!(found, reply);
            reply.attr(&kept, &found);
        });
    }

    fn statx(
        &self,
        request: &Request,
        id: INodeNo,
        _: Option<FileHandle>,
        _: StatxMask,
        reply: ReplyStatx,
    ) {
        self.attributes(request.pid(), id, move |found| {
            let (kept, found) = or_reply!(found, reply);
            let btime = Some(found.crtime).filter(|created| *created != UNIX_EPOCH);
            reply.statx(
                &kept,
                &StatxAttr {
                    btime,
                    ..found.into()
                },
            );
        });
    }

    fn setattr(
        &self,
        request: &Request,
        id: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        drops_privileges: bool,
        reply: ReplyAttr,
    ) {
        if let Some(length) = changes.size {
            let subject = Subject::Bytes(id.0, length..length);
            let author = step!(self, request, Truncate, subject, reply);
            or_reply!(self.fate(author, Call::Free, id.0).result(), reply);
            or_reply!(self.0.resize(author, id.0, length), reply);
        }
        if drops_privileges {
            or_reply!(self.0.at(id.0, attributes::drop_privileges), reply);
        }

        let apply = |path: &Path| attributes::change(path, &changes);
        let has_attributes =
            changes.mode.is_some() || changes.uid.is_some() || changes.gid.is_some();
        if has_attributes || changes.mtime.is_some() && changes.size.is_none() {
            or_reply!(self.0.change_attributes(request.pid(), id.0, apply), reply);
        } else {
            // The new time of a truncation is a part of that call.
            or_reply!(self.0.at(id.0, apply), reply);
            if drops_privileges || changes.mtime.is_some() {
                self.0.record_attributes(id.0);
            }
        }

        let found = or_reply!(self.0.names().tree.attributes(id.0), reply);
        reply.attr(&self.attributes_kept(id, &found), &found);
    }

    fn getxattr(&self, _: &Request, id: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        self.extended(id, Some(name), size, reply);
    }

    fn listxattr(&self, _: &Request, id: INodeNo, size: u32, reply: ReplyXattr) {
        self.extended(id, None, size, reply);
    }

    fn setxattr(
        &self,
        request: &Request,
        id: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let set = |path: &Path| attributes::set_extended(path, name, value, flags.bits());
        empty(self.0.change_attributes(request.pid(), id.0, set), reply);
    }

    fn removexattr(&self, request: &Request, id: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let remove = |path: &Path| attributes::remove_extended(path, name);
        empty(self.0.change_attributes(request.pid(), id.0, remove), reply);
    }

    fn readlink(&self, _: &Request, id: INodeNo, reply: ReplyData) {
        let target = or_reply!(self.0.at(id.0, |path| fs::read_link(path)), reply);
        // A link that leads out of the disk is how a store keeps its data elsewhere.
        if !target.is_absolute() && !target.starts_with("..") {
            self.0.read_back.note_read_of_names();
        }
        reply.data(target.as_os_str().as_encoded_bytes());
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let author = self.0.author(request.pid());
        self.0.record_maps();
        let kind = type_bits(kind);
        let make = |path: &Path| Ok(stat::mknod(path, kind, stat::Mode::S_IRUSR, device.into())?);
        self.entry(
            self.0.make(author, named(parent, name), owner, mode, make),
            reply,
        );
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let name = named(parent, name);
        let author = step!(self, request, Create, Subject::Name(&name), reply);
        let make = |path: &Path| fs::create_dir(path);
        let made = self.0.make(author, name, owner, mode, make);
        self.entry(made, reply);
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let author = self.0.author(request.pid());
        self.0.record_maps();
        let make = |path: &Path| std::os::unix::fs::symlink(target, path);
        self.entry(
            self.0
                .make(author, named(parent, name), owner, Mode::empty(), make),
            reply,
        );
    }

    fn link(
        &self,
        request: &Request,
        id: INodeNo,
        parent: INodeNo,
        name: &OsStr,
        reply: ReplyEntry,
    ) {
        let name = named(parent, name);
        let author = step!(self, request, Create, Subject::Name(&name), reply);
        let linked = self.0.entry(author, |names| {
            names.link(id.0, name)?;
            names.tree.attributes(id.0)
        });
        self.entry(linked, reply);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = named(parent, name);
        let author = step!(self, request, Delete, Subject::Name(&name), reply);
        let removed = self.0.names_as(author).remove(name);
        empty(removed, reply);
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.unlink(request, parent, name, reply);
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        let (from, to) = (named(parent, name), named(new_parent, new_name));
        let author = step!(self, request, Rename, Subject::Renamed(&from, &to), reply);
        self.0.cache.renamed(parent.0, new_parent.0);
        let done = if flags == RenameFlags::RENAME_EXCHANGE {
            self.0.names_as(author).exchange(from, to)
        } else if flags.contains(RenameFlags::RENAME_WHITEOUT) {
            self.0.names_as(author).rename_and_hide(from, to)
        } else if RenameFlags::RENAME_NOREPLACE.contains(flags) {
            // The kernel has checked that the new name is free, and still locks its folder.
            self.0.names_as(author).rename(from, to)
        } else {
            Err(io::Error::from_raw_os_error(libc::EINVAL))
        };
        empty(done, reply);
    }

    fn open(&self, request: &Request, id: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        // The cache outlives every open. A fault that changes a file drops its pages by itself.
        let mut granted = self.open_flags(flags.0) | FopenFlags::FOPEN_KEEP_CACHE;
        // If the harness is killed, it closes the disk's own files when no thread is left to answer a flush.
        if flags.0 & (libc::O_ACCMODE | OWN_FLAG) == OWN_FLAG {
            granted |= FopenFlags::FOPEN_NOFLUSH;
        }
        let handle = or_reply!(self.0.open(id.0, flags.0, request.pid()), reply);
        let opened = or_reply!(self.0.opened(handle), reply);

        let fails_reads = self.0.faults_of(opened.author).rules.fails_reads();
        if !fails_reads && !opened.cached.is_dropping() {
            return reply.opened(FileHandle(handle), granted);
        }

        // A read can fail only if it misses the cache. A new writer waits here until the pages are gone.
        let files = self.0.clone();
        std::thread::spawn(move || {
            let _dropping = opened.cached.dropping();
            if fails_reads && !files.has_other_buffered_writer(&opened) {
                files.drop_pages(&[id.0]);
            }
            reply.opened(FileHandle(handle), granted);
        });
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        OpenFlags(flags): OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let name = named(parent, name);
        let author = step!(self, request, Create, Subject::Name(&name), reply);
        let make = |path: &Path| File::create_new(path).map(drop);
        let made = self.0.make(author, name, owner, mode, make);
        self.created(request, made, flags, reply);
    }

    fn tmpfile(
        &self,
        request: &Request,
        parent: INodeNo,
        mode: Mode,
        _: Mode,
        OpenFlags(flags): OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let made = self
            .0
            .make_nameless(self.0.author(request.pid()), parent.0, owner, mode);
        self.created(request, made, flags, reply);
    }

    fn read(
        &self,
        _: &Request,
        id: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u32,
        _: OpenFlags,
        reader: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let opened = or_reply!(self.0.opened(handle.0), reply);
        // Only a direct read names its process (`fuse_direct_io`).
        let bytes = offset..offset + u64::from(length);
        if reader.is_none() {
            opened.cached.will_read(bytes.clone());
        }

        let fate = self.fate_at(opened.author, Call::Read, id.0, Some(bytes));
        let files = self.0.clone();
        after(fate, move || {
            or_reply!(fate.result(), reply);
            if let Some(zeros) = files.read_hole(&opened, offset, length as usize) {
                return reply.data(zeros);
            }
            let data = or_reply!(
                old_bytes::read(&opened.file, offset, length as usize),
                reply
            );
            reply.data(&data);
        });
    }

    fn write(
        &self,
        request: &Request,
        id: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        flags: WriteFlags,
        OpenFlags(mode): OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let thread = request.pid();
        let written = offset..offset + data.len() as u64;
        let is_write_back = flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let reply = WriteReply {
            reply,
            files: self.0.clone(),
            file: id.0,
            bytes: written.clone(),
            is_write_back,
        };

        if flags.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
            or_reply!(self.0.at(id.0, attributes::drop_privileges), reply);
            self.0.record_attributes(id.0);
        }
        let fate = if is_write_back {
            if let Ok(opened) = self.0.opened(handle.0) {
                self.0.log_write_back(&opened, written);
            }
            // A write-back is no step. The end of a process waits for it, so no trap may hold it. On a shared disk no
            // rule acts here, because the kernel would report the error to any container.
            self.fate(None, Call::WriteBack, id.0)
        } else {
            let author = or_reply!(self.0.opened(handle.0), reply).author;
            let subject = Subject::Bytes(id.0, written.clone());
            if let Err(trapped) = self.0.step(thread, author, DiskCall::Write, &subject) {
                return self.refuse(trapped, thread, author, move || reply.error(Errno::EIO));
            }
            self.fate_at(author, Call::Write, id.0, Some(written))
        };

        let kernel = self.clone();
        let write = move |data: &[u8]| {
            if !is_write_back {
                kernel.note_append(thread, handle, mode, offset + data.len() as u64);
            }
            let caller = (!is_write_back).then_some(thread);
            let result = kernel.write_some(handle, fate, offset, data, caller);

            let (opened, bytes) = or_reply!(result, reply);

            // A read during a direct write may have cached the old bytes. Dropping them waits for that read.
            let is_direct = !is_write_back && kernel.is_direct(&opened, mode);
            if is_direct && opened.cached.bypassed(bytes.clone()) {
                std::thread::spawn(move || {
                    kernel.0.drop_bytes(id.0, bytes.clone());
                    kernel.finish_write(thread, opened, bytes, mode, reply);
                });
            } else {
                kernel.finish_write(thread, opened, bytes, mode, reply);
            }
        };
        if fate.delay.is_zero() {
            return write(data);
        }
        let data = data.to_vec();
        after(fate, move || write(&data));
    }

    fn fallocate(
        &self,
        request: &Request,
        id: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let opened = or_reply!(self.0.opened(handle.0), reply);
        let author = step!(self, request, Truncate, Subject::File(id.0), reply);
        let call = if mode.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) {
            Call::Free
        } else {
            Call::Write
        };
        or_reply!(self.fate(author, call, id.0).result(), reply);
        let allocated = self
            .0
            .allocate(&opened, mode.bits(), offset..offset + length);
        empty(allocated, reply);
    }

    fn lseek(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        let opened = or_reply!(self.0.opened(handle.0), reply);
        let found = match whence {
            Whence::Hole => opened.cached.seek_hole(&opened.file, offset),
            Whence::Data => opened.cached.seek_data(&opened.file, offset),
        };
        let found = or_reply!(found, reply);
        reply.offset(found);
    }

    fn flush(&self, _: &Request, id: INodeNo, handle: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        // `release` would be too late: `close(2)` does not wait for it.
        let author = self
            .0
            .opened(handle.0)
            .ok()
            .and_then(|opened| opened.author);
        self.0.names_as(author).closed(id.0);
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.0.close(handle.0);
        reply.ok();
    }

    fn fsync(
        &self,
        request: &Request,
        _: INodeNo,
        handle: FileHandle,
        only_data: bool,
        reply: ReplyEmpty,
    ) {
        let opened = or_reply!(self.0.opened(handle.0), reply);
        let thread = request.pid();
        let done = |synced| empty(synced, reply);

        let bytes = opened.synced_by(thread);
        let may_be_msync = only_data && opened.is_mappable && bytes == WHOLE;
        let Some(memory) = may_be_msync.then(|| msync::memory_of(thread)).flatten() else {
            return self.sync(thread, opened, bytes, only_data, done);
        };

        // A look at the maps may wait for a page fault, which needs a thread of this disk.
        let kernel = self.clone();
        std::thread::spawn(move || {
            let bytes = msync::mapped_bytes(thread, &memory, opened.id).unwrap_or(WHOLE);
            kernel.sync(thread, opened, bytes, only_data, done);
        });
    }

    fn opendir(&self, request: &Request, id: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        self.open(request, id, flags, false, reply);
    }

    fn readdir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        let opened = or_reply!(self.0.opened(handle.0), reply);
        let entries = or_reply!(self.0.list(&opened, offset == 0), reply);
        let rest = entries.iter().enumerate().skip(offset as usize);
        for (position, (id, kind, name)) in rest {
            if reply.add(INodeNo(*id), position as u64 + 1, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.0.close(handle.0);
        reply.ok();
    }

    fn fsyncdir(
        &self,
        request: &Request,
        id: INodeNo,
        handle: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.fsync(request, id, handle, false, reply);
    }

    fn statfs(&self, request: &Request, _: INodeNo, reply: ReplyStatfs) {
        let space = or_reply!(self.0.space(), reply);
        let rules = &self.0.faults_of(self.0.author(request.pid())).rules;
        let free = |blocks| if rules.is_full() { 0 } else { blocks };
        reply.statfs(
            space.blocks(),
            free(space.blocks_free()),
            free(space.blocks_available()),
            space.files(),
            space.files_free(),
            space.block_size() as u32,
            space.name_max() as u32,
            space.fragment_size() as u32,
        );
    }
}
