//! Random calls of a program, on a few names so that they often meet.

use std::fs::{self, File, OpenOptions, Permissions};
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, OpenOptionsExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rustix::fs::{AtFlags, CWD, FallocateFlags, Mode, OFlags, RenameFlags, XattrFlags};

use crate::disk::old_bytes::read;

/// Descriptors that the program has.
const SLOTS: usize = 4;

/// Call with paths in the data folder, or on the descriptor in a slot.
#[derive(Clone, Debug)]
pub enum Call {
    Open {
        slot: usize,
        path: PathBuf,
        flags: i32,
    },
    OpenInside {
        slot: usize,
    },
    Close(usize),
    Write {
        slot: usize,
        offset: u64,
        byte: u8,
        length: usize,
    },
    Resize(usize, u64),
    Allocate(usize, FallocateFlags, u64, u64),
    Sync {
        slot: usize,
        only_data: bool,
    },
    SyncFolder(PathBuf),
    Chmod(usize, u32),
    Attribute(usize, Option<u8>),
    LinkOpen(usize, PathBuf),
    Link(PathBuf, PathBuf),
    Symlink(PathBuf),
    MakeFolder(PathBuf),
    Remove(PathBuf),
    RemoveFolder(PathBuf),
    Rename(PathBuf, PathBuf, RenameFlags),
}

impl Call {
    pub fn draw(rng: &mut StdRng) -> Call {
        let mut path = || {
            let depth = *[1, 1, 1, 1, 2, 2, 3].choose(rng).unwrap();
            (0..depth)
                .map(|_| *["a", "b", "c"].choose(rng).unwrap())
                .collect::<PathBuf>()
        };
        let (one, other) = (path(), path());
        let (slot, offset) = (rng.random_range(0..SLOTS), rng.random_range(0..12_000));
        let length = rng.random_range(1..6000);
        let open = |path, flags| Call::Open { slot, path, flags };
        let folder = one.parent().unwrap().to_path_buf();
        match rng.random_range(0..40) {
            0..5 => open(one, libc::O_RDWR | libc::O_CREAT),
            5..7 => open(one, libc::O_RDWR | libc::O_CREAT | libc::O_TRUNC),
            7 => open(one, libc::O_RDONLY),
            8 => open(folder, libc::O_RDWR | libc::O_TMPFILE),
            9 => Call::OpenInside { slot },
            10 => Call::Close(slot),
            11..19 => Call::Write {
                slot,
                offset,
                byte: rng.random_range(1..=255),
                length,
            },
            19 => Call::Resize(slot, offset),
            20 => {
                let hole = FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE;
                let flags = *[FallocateFlags::empty(), hole].choose(rng).unwrap();
                Call::Allocate(slot, flags, offset, length as u64)
            }
            21..23 => Call::Sync {
                slot,
                only_data: rng.random(),
            },
            23 => Call::SyncFolder(folder),
            24 => Call::Chmod(slot, rng.random_range(0..0o10000)),
            25 => Call::Attribute(slot, rng.random_bool(0.7).then(|| rng.random())),
            26 => Call::LinkOpen(slot, one),
            27 => Call::Link(one, other),
            28 => Call::Symlink(one),
            29..32 => Call::MakeFolder(one),
            32..34 => Call::Remove(one),
            34 => Call::RemoveFolder(one),
            35 => Call::Rename(one, other, RenameFlags::EXCHANGE),
            36 => Call::Rename(one, other, RenameFlags::NOREPLACE),
            _ => Call::Rename(one, other, RenameFlags::empty()),
        }
    }
}

/// Program that works in one folder.
pub struct Program {
    pub root: PathBuf,
    pub slots: [Option<File>; SLOTS],
    /// Permission bits of the files and folders that the next call creates.
    pub mode: u32,
}

impl Program {
    pub fn new(root: PathBuf) -> Program {
        Program {
            root,
            slots: Default::default(),
            mode: 0o755,
        }
    }

    pub fn run(&mut self, call: &Call) -> io::Result<()> {
        let at = |path: &Path| self.root.join(path);
        let file = |slot: &usize| {
            self.slots[*slot]
                .as_ref()
                .ok_or(io::ErrorKind::NotConnected)
        };
        match call {
            Call::Open { slot, path, flags } => {
                let writes = flags & libc::O_RDWR != 0;
                let mut options = OpenOptions::new();
                let opened = options
                    .read(true)
                    .write(writes)
                    .custom_flags(*flags)
                    .mode(self.mode)
                    .open(at(path))?;
                self.slots[*slot] = Some(opened);
            }
            Call::OpenInside { slot } => {
                rustix::fs::openat(file(slot)?, "a", OFlags::CREATE, Mode::RWXU)?;
            }
            Call::Close(slot) => self.slots[*slot] = None,
            Call::Write {
                slot,
                offset,
                byte,
                length,
            } => file(slot)?.write_all_at(&vec![*byte; *length], *offset)?,
            Call::Resize(slot, length) => file(slot)?.set_len(*length)?,
            Call::Allocate(slot, flags, offset, length) => {
                rustix::fs::fallocate(file(slot)?, *flags, *offset, *length)?
            }
            Call::Sync {
                slot,
                only_data: true,
            } => file(slot)?.sync_data()?,
            Call::Sync { slot, .. } => file(slot)?.sync_all()?,
            Call::SyncFolder(path) => File::open(at(path).join("."))?.sync_all()?,
            Call::Chmod(slot, mode) => {
                file(slot)?.set_permissions(Permissions::from_mode(*mode))?
            }
            Call::Attribute(slot, Some(value)) => {
                rustix::fs::fsetxattr(file(slot)?, "user.a", &[*value], XattrFlags::empty())?
            }
            Call::Attribute(slot, None) => rustix::fs::fremovexattr(file(slot)?, "user.a")?,
            Call::LinkOpen(slot, path) => {
                let from = format!("/proc/self/fd/{}", file(slot)?.as_raw_fd());
                rustix::fs::linkat(CWD, from, CWD, at(path), AtFlags::SYMLINK_FOLLOW)?;
            }
            Call::Link(from, to) => fs::hard_link(at(from), at(to))?,
            Call::Symlink(path) => std::os::unix::fs::symlink("b", at(path))?,
            Call::MakeFolder(path) => rustix::fs::mkdir(at(path), Mode::from(self.mode))?,
            Call::Remove(path) => fs::remove_file(at(path))?,
            Call::RemoveFolder(path) => fs::remove_dir(at(path))?,
            Call::Rename(from, to, flags) => {
                rustix::fs::renameat_with(CWD, at(from), CWD, at(to), *flags)?
            }
        }
        Ok(())
    }

    /// Returns the paths of all files and folders, each folder before its entries.
    pub fn paths(&self) -> Vec<PathBuf> {
        let mut paths = vec![self.root.clone()];
        let mut next = 0;
        while let Some(path) = paths.get(next) {
            next += 1;
            if fs::symlink_metadata(path).unwrap().is_dir() {
                let mut inside: Vec<_> = fs::read_dir(path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path())
                    .collect();
                inside.sort();
                paths.extend(inside);
            }
        }
        paths
    }
}

/// Returns the bytes of a regular file, and none for anything else.
pub fn content(file: &File) -> Vec<u8> {
    let found = file.metadata().unwrap();
    let length = if found.is_file() { found.size() } else { 0 };
    read(file, 0, length as usize).unwrap()
}
