//! Applies layers to a directory, and never touches anything outside it.
//!
//! The kernel follows no link here: [`resolve`] does, as if the directory were the root. Nobody else changes the
//! directory meanwhile, so a resolved path stays free of links.

use std::cell::Cell;
use std::collections::HashSet;
use std::ffi::OsStr;
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Read};
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, lchown, symlink};
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, XattrFlags};
use tar::{Archive, Entry, EntryType};

pub(crate) const MOST_BYTES: u64 = 32 << 30;
const MOST_FILES: u64 = 2_000_000;
pub(crate) const TOO_LARGE: &str = "it has more than 32 GiB or 2,000,000 files";
/// Most bytes between two files. The tar crate keeps long names and attributes in memory.
const LARGEST_HEADER: u64 = 4 << 20;
/// As in Linux.
const MOST_LINKS: usize = 40;

/// Returns where a path leads if `root` is the root. The file need not exist.
pub(crate) fn resolve(root: &Path, path: &Path) -> io::Result<PathBuf> {
    let (mut done, mut left, mut links) = (root.to_owned(), path.to_owned(), 0);
    loop {
        let mut parts = left.components();
        let mut target = PathBuf::new();
        match parts.next() {
            None => return Ok(done),
            Some(Component::RootDir) => done = root.to_owned(),
            Some(Component::ParentDir) if done != root => _ = done.pop(),
            Some(Component::Normal(name)) => match fs::read_link(done.join(name)) {
                Ok(_) if links == MOST_LINKS => return Err(rustix::io::Errno::LOOP.into()),
                Ok(link) => (target, links) = (link, links + 1),
                Err(_) => done.push(name),
            },
            Some(_) => {}
        }
        left = target.join(parts);
    }
}

/// Directory that receives layers.
pub(crate) struct Tree<'a> {
    root: &'a Path,
    /// False for the archive around the layers, whose owners and modes mean nothing.
    keeps_attributes: bool,
    bytes: u64,
    files: u64,
    /// Paths that the present layer has made, and their parents. Its whiteouts spare them.
    fresh: HashSet<PathBuf>,
}

impl Tree<'_> {
    pub(crate) fn new(root: &Path, keeps_attributes: bool) -> io::Result<Tree<'_>> {
        make_directories(root)?;
        Ok(Tree {
            root,
            keeps_attributes,
            bytes: 0,
            files: 0,
            fresh: HashSet::new(),
        })
    }

    /// Applies a tar archive, and reads it to its end.
    pub(crate) fn apply(&mut self, layer: &mut dyn Read) -> io::Result<()> {
        self.fresh.clear();
        let allowed = Cell::new(LARGEST_HEADER);
        let mut archive = Archive::new(Limited {
            input: layer,
            allowed: &allowed,
            position: 0,
        });
        for entry in archive.entries()? {
            let mut entry = entry?;
            self.bytes = self.bytes.saturating_add(entry.size());
            self.files += 1;
            if self.bytes > MOST_BYTES || self.files > MOST_FILES {
                return Err(io::Error::other(TOO_LARGE));
            }
            allowed.set(entry.size() + LARGEST_HEADER);
            let name = entry.path()?.into_owned();
            let named =
                |error: io::Error| io::Error::new(error.kind(), format!("{name:?}: {error}"));
            self.add(&name, &mut entry).map_err(named)?;
        }
        io::copy(&mut archive.into_inner(), &mut io::sink()).map(drop)
    }

    /// Resolves all parts of a name but the last.
    fn place(&self, name: &Path) -> io::Result<PathBuf> {
        if name.components().any(|part| part == Component::ParentDir) {
            return Err(io::Error::other("a name with '..' could leave the root"));
        }
        Ok(match name.parent().zip(name.file_name()) {
            Some((parent, last)) => resolve(self.root, parent)?.join(last),
            None => self.root.to_owned(),
        })
    }

    fn add(&mut self, name: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
        let (path, kind) = (self.place(name)?, entry.header().entry_type());
        // Docker ignores entries for the root, too.
        let Some(parent) = path.parent().filter(|_| path != self.root) else {
            return Ok(());
        };
        match path
            .file_name()
            .unwrap_or_default()
            .as_bytes()
            .strip_prefix(b".wh.")
        {
            Some(b".wh..opq") => return self.hide_below(parent),
            Some(b"" | b"." | b"..") => {
                return Err(io::Error::other("this whiteout names no file"));
            }
            Some(hidden) => return self.hide(&parent.join(OsStr::from_bytes(hidden))),
            None if kind.is_pax_global_extensions() => return Ok(()),
            None => make_directories(parent)?,
        }
        if !(kind.is_dir() && is_directory(&path)) {
            remove(&path)?;
        }
        self.fresh.extend(path.ancestors().map(Path::to_owned));
        let target = entry.link_name()?.unwrap_or_default().into_owned();
        match kind {
            EntryType::Directory => make_directories(&path)?,
            EntryType::Symlink => symlink(target, &path)?,
            // This does not follow a symbolic link.
            EntryType::Link => return fs::hard_link(self.place(&target)?, &path),
            EntryType::Fifo => rustix::fs::mknodat(CWD, &path, FileType::Fifo, Mode::RUSR, 0)?,
            // A container gets its own /dev.
            EntryType::Char | EntryType::Block => return Ok(()),
            _ => {
                if io::copy(entry, &mut File::create_new(&path)?)? < entry.size() {
                    return Err(ErrorKind::UnexpectedEof.into());
                }
            }
        }
        match self.keeps_attributes {
            true => set_attributes(&path, entry),
            false => Ok(()),
        }
    }

    /// Removes all that lower layers have at a path.
    fn hide(&self, path: &Path) -> io::Result<()> {
        match self.fresh.contains(path) {
            true => self.hide_below(path),
            false => remove(path),
        }
    }

    fn hide_below(&self, path: &Path) -> io::Result<()> {
        match is_directory(path) {
            true => fs::read_dir(path)?.try_for_each(|entry| self.hide(&entry?.path())),
            false => Ok(()),
        }
    }
}

fn set_attributes(path: &Path, entry: &mut Entry<'_, impl Read>) -> io::Result<()> {
    let header = entry.header();
    let id = |id: io::Result<u64>| u32::try_from(id.unwrap_or(0)).ok();
    match lchown(path, id(header.uid()), id(header.gid())) {
        // A user without a range of IDs keeps all files.
        Err(error)
            if matches!(
                error.kind(),
                ErrorKind::InvalidInput | ErrorKind::PermissionDenied
            ) => {}
        owned => owned?,
    }
    let time = Timespec {
        tv_sec: header.mtime().unwrap_or(0) as i64,
        tv_nsec: 0,
    };
    let times = Timestamps {
        last_access: time,
        last_modification: time,
    };
    rustix::fs::utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?;
    if !header.entry_type().is_symlink() {
        fs::set_permissions(path, Permissions::from_mode(header.mode()? & 0o7777))?;
    }
    for extension in entry.pax_extensions()?.into_iter().flatten().flatten() {
        // Attributes of overlayfs would change how the kernel reads the tree.
        if let Some(name) = extension
            .key()
            .unwrap_or_default()
            .strip_prefix("SCHILY.xattr.")
            && (name == "security.capability"
                || name.starts_with("user.") && !name.starts_with("user.overlay."))
        {
            // Ignore an error, as Docker does: not all file systems have them.
            let _ = rustix::fs::lsetxattr(path, name, extension.value_bytes(), XattrFlags::empty());
        }
    }
    Ok(())
}

fn is_directory(path: &Path) -> bool {
    fs::symlink_metadata(path).is_ok_and(|file| file.is_dir())
}

/// Makes directories that all users can enter, whatever the umask is.
fn make_directories(path: &Path) -> io::Result<()> {
    let missing: Vec<&Path> = path.ancestors().take_while(|one| !one.is_dir()).collect();
    missing.iter().rev().try_for_each(|path| {
        fs::create_dir(path)?;
        fs::set_permissions(path, Permissions::from_mode(0o755))
    })
}

pub(crate) fn remove(path: &Path) -> io::Result<()> {
    match fs::symlink_metadata(path) {
        Ok(file) if file.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

/// Fails after the allowed number of bytes. It also fills up the last block, which umoci leaves short.
struct Limited<'a> {
    input: &'a mut dyn Read,
    allowed: &'a Cell<u64>,
    position: usize,
}

impl Read for Limited<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut length = self.input.read(buffer)?;
        if length == 0 {
            length = buffer
                .len()
                .min(self.position.next_multiple_of(512) - self.position);
            buffer[..length].fill(0);
        }
        self.position += length;
        let left = self.allowed.get().checked_sub(length as u64);
        (self.allowed).set(left.ok_or_else(|| io::Error::other("a header has more than 4 MiB"))?);
        Ok(length)
    }
}
