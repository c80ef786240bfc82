//! Data directories in memory, for results that lie on an overlay. The kernel takes no overlay as a writable layer.

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::{fs, io};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sys::statfs::{OVERLAYFS_SUPER_MAGIC, statfs};

use crate::disk::overlay::WORK;
use crate::util::files;

/// Name of the mount point, beside the directories.
const MOUNT: &str = "memory";

/// Directories that are symbolic links into one tmpfs. Dropping this puts their files in their place.
pub struct InMemory {
    parent: PathBuf,
    names: Vec<String>,
}

impl InMemory {
    /// Creates these directories of `parent` in memory, if that lies on an overlay. Call it in a sandbox.
    ///
    /// # Errors
    /// No tmpfs can be mounted, or one of the names exists.
    pub fn if_on_overlay(parent: &Path, names: Vec<String>) -> io::Result<Option<InMemory>> {
        if statfs(parent)?.filesystem_type() != OVERLAYFS_SUPER_MAGIC {
            return Ok(None);
        }

        let memory = parent.join(MOUNT);
        fs::create_dir(&memory)?;
        mount(
            Some("tmpfs"),
            &memory,
            Some("tmpfs"),
            MsFlags::empty(),
            Some("mode=755"),
        )?;

        for name in &names {
            fs::create_dir(memory.join(name))?;
            symlink(Path::new(MOUNT).join(name), parent.join(name))?;
        }
        Ok(Some(InMemory {
            parent: parent.into(),
            names,
        }))
    }
}

impl Drop for InMemory {
    fn drop(&mut self) {
        let memory = self.parent.join(MOUNT);
        // An overlay refuses the devices that stand for deleted files.
        let mut is_wanted = |path: &Path, file: &fs::Metadata| {
            Ok(!path.ends_with(WORK) && (file.is_dir() || file.is_file() || file.is_symlink()))
        };

        // Ignore errors: the verdict does not depend on these files.
        for name in &self.names {
            let place = self.parent.join(name);
            // A disk may still cover the directory.
            let _ = umount2(&memory.join(name), MntFlags::MNT_DETACH);
            let _ = fs::remove_file(&place)
                .and_then(|()| files::copy(&memory.join(name), &place, &mut is_wanted));
        }
        let _ = umount2(&memory, MntFlags::MNT_DETACH);
        let _ = fs::remove_dir(memory);
    }
}
