//! The temporary directories of a run's programs. Servers lock files there that are named after their addresses, and
//! runs with packet links have the same addresses.
//!
//! They are not in the run's directory, because the path of a socket has at most 107 bytes, and because a server's user
//! may be unable to enter it.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Programs without `TMPDIR` use this directory, so every user can enter it.
const PARENT: &str = "/tmp";
const PREFIX: &str = "ordeal-tmp-";
/// A younger directory may be one that its run has not locked yet.
const LOCKED_WITHIN: Duration = Duration::from_secs(60);

/// Name of the directory of all programs that belong to no node.
pub const SHARED: &str = "run";

/// A directory with the temporary directories of one run. It is deleted when this is dropped.
#[derive(Debug)]
pub struct TemporaryDirectories {
    path: PathBuf,
    _lock: File,
}

impl TemporaryDirectories {
    /// Creates [`SHARED`] and one directory for each name. Deletes those that killed runs have left.
    ///
    /// # Errors
    /// `/tmp` cannot be written.
    pub fn create(names: impl IntoIterator<Item = String>) -> io::Result<TemporaryDirectories> {
        TemporaryDirectories::create_in(Path::new(PARENT), names)
    }

    fn create_in(
        parent: &Path,
        names: impl IntoIterator<Item = String>,
    ) -> io::Result<TemporaryDirectories> {
        let path = parent.join(format!("{PREFIX}{:010}", rand::random::<u32>()));
        fs::create_dir(&path)?;
        let lock = File::open(&path)?;
        lock.lock()?;
        let owner = lock.metadata()?.uid();
        let created = TemporaryDirectories { path, _lock: lock };

        // The programs of one node may run as several users.
        fs::set_permissions(&created.path, Permissions::from_mode(0o711))?;
        for name in names.into_iter().chain([SHARED.into()]) {
            let directory = created.path.join(name);
            fs::create_dir(&directory)?;
            fs::set_permissions(directory, Permissions::from_mode(0o1777))?;
        }

        for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
            if is_abandoned(&entry, owner).unwrap_or(false) {
                let _ = fs::remove_dir_all(entry.path());
            }
        }
        Ok(created)
    }

    /// Returns the directory that has the others.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

impl Drop for TemporaryDirectories {
    fn drop(&mut self) {
        // A later run deletes what stays.
        let _ = fs::remove_dir_all(&self.path);
    }
}

fn is_abandoned(entry: &fs::DirEntry, owner: u32) -> io::Result<bool> {
    if !entry.file_name().to_string_lossy().starts_with(PREFIX) {
        return Ok(false);
    }

    let metadata = entry.metadata()?;
    let age = metadata.modified()?.elapsed().unwrap_or_default();
    Ok(metadata.is_dir()
        && metadata.uid() == owner
        && age > LOCKED_WITHIN
        && File::open(entry.path())?.try_lock().is_ok())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn a_run_deletes_its_own_directories_and_those_of_killed_runs() {
        let parent = tempfile::tempdir().unwrap();
        let create = || TemporaryDirectories::create_in(parent.path(), ["n1".into()]).unwrap();
        let running = create();
        let killed = parent.path().join(format!("{PREFIX}1"));
        let foreign = parent.path().join("other");

        for directory in [running.path(), &killed, &foreign] {
            fs::create_dir_all(directory).unwrap();
            let long_ago = SystemTime::now() - 2 * LOCKED_WITHIN;
            File::open(directory)
                .unwrap()
                .set_modified(long_ago)
                .unwrap();
        }

        let ended = create().path().to_owned();
        assert!(running.path().join("n1").is_dir() && foreign.is_dir());
        assert!(!killed.exists() && !ended.exists());
    }
}
