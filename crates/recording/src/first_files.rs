//! The files that the disks had when the recording began. They are copied once, and never change.

use std::collections::HashMap;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use sandbox_types::disk::crash::{DATA, HOME, TEMPORARY};
use stdx::files;
use walkdir::WalkDir;

use crate::event::{FileId, FileKind, Name};

/// The recording's number for each inode of the file system below the disks.
pub(crate) type Inodes = HashMap<u64, FileId>;

#[derive(Debug)]
pub(crate) struct FirstFile {
    /// Path of its copy.
    pub(crate) path: PathBuf,
    pub(crate) kind: FileKind,
    pub(crate) length: u64,
    /// Empty for the top directory of a disk.
    pub(crate) names: Vec<Name>,
}

/// The first files of all disks. Their numbers are the lowest ones.
#[derive(Debug, Default)]
pub(crate) struct FirstFiles {
    files: Vec<FirstFile>,
    by_name: HashMap<Name, FileId>,
    /// The top directory of each disk.
    pub(crate) roots: Vec<FileId>,
    /// For `ordeal crash`: the top directory of the disk that has the data directory, `$HOME` and `$TMPDIR`.
    pub(crate) program_root: OnceLock<FileId>,
}

impl FirstFiles {
    /// Copies the files below each of `roots` into `directory`. Also returns the inodes of the originals.
    pub(crate) fn copy(roots: &[&Path], directory: &Path) -> io::Result<(FirstFiles, Inodes)> {
        let mut first = FirstFiles::default();
        let mut inodes = Inodes::new();
        for (disk, root) in roots.iter().enumerate() {
            let copy = directory.join(disk.to_string());
            files::copy(root, &copy, &mut |_, _| Ok(true))?;
            first.add_all(root, &copy, &mut inodes)?;
        }
        Ok((first, inodes))
    }

    fn add_all(&mut self, root: &Path, copy: &Path, inodes: &mut Inodes) -> io::Result<()> {
        let mut above = Vec::new();
        for entry in WalkDir::new(root) {
            let entry = entry?;
            let metadata = entry.path().symlink_metadata()?;

            let next = self.end();
            let id = *inodes.entry(metadata.ino()).or_insert(next);
            if id == next {
                let inside = entry.path().strip_prefix(root).map_err(io::Error::other)?;
                self.files.push(FirstFile {
                    path: copy.iter().chain(inside).collect(),
                    kind: FileKind::of(entry.path())?,
                    length: if metadata.is_file() {
                        metadata.len()
                    } else {
                        0
                    },
                    names: Vec::new(),
                });
            }

            above.truncate(entry.depth());
            if let Some(&directory) = above.last() {
                let name = entry.file_name().into();
                let name = Name { directory, name };
                self.files[id.0 as usize].names.push(name.clone());
                self.by_name.insert(name, id);
            } else {
                self.roots.push(id);
            }
            above.push(id);
        }
        Ok(())
    }

    /// Returns `None` for a file that was created during the recording.
    pub(crate) fn get(&self, file: FileId) -> Option<&FirstFile> {
        self.files.get(file.0 as usize)
    }

    pub(crate) fn named(&self, name: &Name) -> Option<FileId> {
        self.by_name.get(name).copied()
    }

    /// Turns a path below the top directory `root` into the path that the user knows.
    pub(crate) fn shown(&self, root: FileId, path: PathBuf) -> PathBuf {
        if self.program_root.get() != Some(&root) {
            return path;
        }

        for (directory, shown) in [(DATA, ""), (HOME, "$HOME"), (TEMPORARY, "$TMPDIR")] {
            if let Ok(rest) = path.strip_prefix(directory) {
                return Path::new(shown).iter().chain(rest).collect();
            }
        }
        Path::new("..").iter().chain(&path).collect()
    }

    /// Returns the sum of the files' lengths.
    pub(crate) fn bytes(&self) -> u64 {
        self.files.iter().map(|file| file.length).sum()
    }

    /// Returns the lowest number that no first file has.
    pub(crate) fn end(&self) -> FileId {
        FileId(self.files.len() as u32)
    }

    pub(crate) fn ids(&self) -> impl Iterator<Item = FileId> + use<> {
        (0..self.end().0).map(FileId)
    }
}

impl FileKind {
    /// Reads the type of a file, without following a symbolic link.
    pub(crate) fn of(path: &Path) -> io::Result<FileKind> {
        let metadata = fs::symlink_metadata(path)?;
        Ok(if metadata.is_file() {
            FileKind::Regular
        } else if metadata.is_dir() {
            FileKind::Directory
        } else if metadata.is_symlink() {
            FileKind::Symlink(fs::read_link(path)?)
        } else {
            FileKind::Special {
                mode: metadata.mode(),
                device: metadata.rdev(),
            }
        })
    }
}
