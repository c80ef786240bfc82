//! A new disk for a node: it has the files from before the node's first start. The old files are kept aside.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use crate::util::files::{copy_all, remove};

/// Folders beside the data folder, on the same file system.
#[derive(Debug)]
pub(super) struct Copies {
    /// The node's files from before its first start.
    first: PathBuf,
    /// The files of the disk that was replaced last.
    old: PathBuf,
}

impl Copies {
    pub(super) fn beside(folder: &Path) -> Copies {
        Copies {
            first: beside(folder, ".first"),
            old: beside(folder, ".old"),
        }
    }

    /// Copies the files from before the first start.
    pub(super) fn keep_first(&self, root: &Path) -> io::Result<()> {
        copy_all(root, &self.first)
    }

    /// Moves the files aside, and puts those from before the first start in their place.
    pub(super) fn replace(&self, root: &Path) -> io::Result<()> {
        remove(&self.old)?;
        fs::create_dir(&self.old)?;
        move_all(root, &self.old)?;
        copy_all(&self.first, root)
    }

    /// Returns true if files were moved aside.
    pub(super) fn has_old(&self) -> bool {
        self.old.is_dir()
    }

    /// Brings the files back that were moved aside. Does nothing if there are none.
    pub(super) fn take_back(&self, root: &Path) -> io::Result<()> {
        if !self.has_old() {
            return Ok(());
        }
        for entry in fs::read_dir(root)? {
            remove(&entry?.path())?;
        }
        move_all(&self.old, root)?;
        fs::remove_dir(&self.old)
    }

    /// Deletes both copies.
    pub(super) fn end(&self) {
        // Ignore errors: the run deletes the folder around them.
        let _ = remove(&self.first).and_then(|()| remove(&self.old));
    }
}

/// Returns the path of a folder with this ending, next to the data folder.
pub(super) fn beside(folder: &Path, ending: &str) -> PathBuf {
    let mut path = folder.as_os_str().to_owned();
    path.push(ending);
    path.into()
}

fn move_all(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        fs::rename(entry.path(), to.join(entry.file_name()))?;
    }
    Ok(())
}
