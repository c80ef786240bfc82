//! Shows one directory in place of another. It is a mount in the sandbox, so it ends with the run, however that ends.

use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};

/// Hides a directory until it is dropped.
#[derive(Debug)]
pub struct Cover(PathBuf);

impl Cover {
    /// Shows `directory` at the path `hidden`. Only a process in the sandbox may call this.
    ///
    /// # Errors
    /// The kernel refuses the mount.
    pub fn mount(directory: &Path, hidden: &Path) -> io::Result<Cover> {
        let flags = MsFlags::MS_BIND | MsFlags::MS_REC;
        mount(Some(directory), hidden, None::<&str>, flags, None::<&str>)?;
        Ok(Cover(hidden.into()))
    }
}

impl Drop for Cover {
    fn drop(&mut self) {
        // A lazy unmount of our own mount cannot fail.
        let _ = umount2(&self.0, MntFlags::MNT_DETACH);
    }
}
