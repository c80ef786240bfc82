//! The names and attributes of all files of a disk at one instant, from which a directory can be built.

use std::collections::{BTreeMap, HashMap};
use std::ffi::{OsStr, OsString};
use std::fs::{self, DirBuilder, Metadata};
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, symlink};
use std::path::{Path, PathBuf};

use rustix::fs::{AtFlags, CWD, FileType, Mode, Timespec, Timestamps, mknodat, utimensat};

use super::pending::copy_sparse;
use super::quota::Quota;
use super::{CrashKind, SaveError, WantedState};
use crate::disk::attributes::{read_extended, set_extended};
use crate::disk::tree::{Id, Name, ROOT, Tree, kept_beside};
use crate::disk::unsynced::PAGE;
use crate::util::files::give;

/// Most names of one disk.
const MOST_NAMES: usize = 50_000;

/// Directory that has the content of each regular file under its number, and the way in which a state gets it.
#[derive(Clone, Copy, Debug)]
pub(super) enum Contents<'a> {
    Copied(&'a Path),
    Moved(&'a Path),
}

#[derive(Debug, Default)]
pub(super) struct Listing {
    /// Each directory comes before its entries.
    places: Vec<Place>,
    files: BTreeMap<Id, Listed>,
}

/// One name of a file.
#[derive(Clone, Debug)]
struct Place {
    id: Id,
    /// True if the path is in the directory of kept files. A power loss may bring such a file back.
    is_kept: bool,
    path: PathBuf,
}

#[derive(Debug)]
struct Listed {
    metadata: Metadata,
    extended: Vec<(OsString, Vec<u8>)>,
    /// Target of a symbolic link.
    link: Option<PathBuf>,
}

impl Listing {
    /// Lists all files, and gives a number to those that have none yet.
    pub(super) fn of(tree: &mut Tree) -> Result<Listing, SaveError> {
        let mut listing = Listing::default();

        for id in [ROOT].into_iter().chain(tree.pinned_kept()) {
            let is_kept = id != ROOT;
            let (below, path) = if is_kept {
                (tree.kept_path(id), id.to_string().into())
            } else {
                (tree.path(ROOT)?, PathBuf::new())
            };
            let place = Place { id, is_kept, path };
            listing.add(place, &below, fs::symlink_metadata(&below)?)?;
        }

        let mut next = 0;
        while let Some(place) = listing.places.get(next) {
            next += 1;
            if listing.files[&place.id].metadata.is_dir() {
                listing.add_entries(&place.clone(), tree)?;
            }
        }
        Ok(listing)
    }

    fn add_entries(&mut self, directory: &Place, tree: &mut Tree) -> Result<(), SaveError> {
        for entry in fs::read_dir(tree.path(directory.id)?)? {
            let entry = entry?;
            let metadata = entry.metadata()?;
            let name = Name {
                folder: directory.id,
                name: entry.file_name(),
            };

            let place = Place {
                id: tree.number(&name, metadata.ino(), metadata.is_dir()),
                is_kept: directory.is_kept,
                path: directory.path.join(name.name),
            };
            self.add(place, &entry.path(), metadata)?;
        }
        Ok(())
    }

    fn add(&mut self, place: Place, below: &Path, metadata: Metadata) -> Result<(), SaveError> {
        if self.places.len() == MOST_NAMES {
            return Err(SaveError::TooManyFiles { limit: MOST_NAMES });
        }

        let link = metadata.is_symlink().then(|| fs::read_link(below));
        let listed = Listed {
            link: link.transpose()?,
            extended: all_extended(below)?,
            metadata,
        };
        self.files.insert(place.id, listed);
        self.places.push(place);
        Ok(())
    }

    /// Returns the regular files with their lengths.
    pub(super) fn lengths(&self) -> impl Iterator<Item = (Id, u64)> {
        self.files
            .iter()
            .filter(|(_, file)| file.metadata.is_file())
            .map(|(id, file)| (*id, file.metadata.len()))
    }

    /// Fills the empty directory of a state with the files as they were. For a power loss, the kept files go beside it.
    pub(super) fn build(
        &self,
        state: &WantedState,
        contents: Contents<'_>,
        quota: &Quota,
    ) -> Result<(), SaveError> {
        let kept = kept_beside(&state.directory);
        let needs_kept = state.crash != CrashKind::Kill;
        if needs_kept {
            DirBuilder::new().mode(0o700).create(&kept)?;
        }

        let mut made: HashMap<Id, PathBuf> = HashMap::new();
        for place in &self.places {
            let path = match (place.is_kept, needs_kept) {
                (false, _) => state.directory.join(&place.path),
                (true, true) => kept.join(&place.path),
                (true, false) => continue,
            };
            quota.charge(PAGE)?;

            if let Some(first) = made.get(&place.id) {
                fs::hard_link(first, &path)?;
                continue;
            }
            if place.id != ROOT {
                self.files[&place.id].make(place.id, &path, contents, quota)?;
            }
            made.insert(place.id, path);
        }

        // A new entry changes the times of its directory, and its mode may forbid one.
        for place in self.places.iter().rev() {
            if let Some(path) = made.remove(&place.id) {
                self.files[&place.id].set_attributes(&path)?;
            }
        }
        Ok(())
    }
}

impl Listed {
    fn make(
        &self,
        id: Id,
        path: &Path,
        contents: Contents<'_>,
        quota: &Quota,
    ) -> Result<(), SaveError> {
        let content = |directory: &Path| directory.join(id.to_string());

        match (FileType::from_raw_mode(self.metadata.mode()), contents) {
            (FileType::RegularFile, Contents::Copied(from)) => {
                copy_sparse(&content(from), path, quota)?;
            }
            (FileType::RegularFile, Contents::Moved(from)) => fs::rename(content(from), path)?,
            (FileType::Directory, _) => fs::create_dir(path)?,
            (kind, _) => match &self.link {
                Some(target) => symlink(target, path)?,
                None => mknodat(CWD, path, kind, Mode::empty(), self.metadata.rdev())
                    .map_err(io::Error::from)?,
            },
        }
        Ok(())
    }

    fn set_attributes(&self, path: &Path) -> io::Result<()> {
        let metadata = &self.metadata;

        // In this order, because a new owner clears capabilities and the set-user-ID bit.
        give(path, metadata.uid(), metadata.gid())?;
        for (name, value) in &self.extended {
            // The machine's policy labels a new file, and may forbid another label.
            if name != "security.selinux" {
                set_extended(path, name, value, 0)?;
            }
        }
        if !metadata.is_symlink() {
            fs::set_permissions(path, metadata.permissions())?;
        }

        let times = Timestamps {
            last_access: Timespec {
                tv_sec: metadata.atime(),
                tv_nsec: metadata.atime_nsec(),
            },
            last_modification: Timespec {
                tv_sec: metadata.mtime(),
                tv_nsec: metadata.mtime_nsec(),
            },
        };
        Ok(utimensat(CWD, path, &times, AtFlags::SYMLINK_NOFOLLOW)?)
    }
}

/// Returns the extended attributes of a file.
fn all_extended(path: &Path) -> io::Result<Vec<(OsString, Vec<u8>)>> {
    let read = |name: Option<&OsStr>| -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; read_extended(path, name, &mut [])?];
        if !bytes.is_empty() {
            let length = read_extended(path, name, &mut bytes)?;
            bytes.truncate(length);
        }
        Ok(bytes)
    };

    let names = match read(None) {
        Err(error) if error.raw_os_error() == Some(libc::EOPNOTSUPP) => Vec::new(),
        names => names?,
    };
    names
        .split(|byte| *byte == 0)
        .filter(|name| !name.is_empty())
        .map(OsStr::from_bytes)
        .map(|name| Ok((name.into(), read(Some(name))?)))
        .collect()
}
