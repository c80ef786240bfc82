//! The file layer: the few operations on one flat directory that storage needs. Tests and planted
//! bugs can replace this layer to inject faults.

pub mod direct;
#[cfg(test)]
pub(crate) mod double;
pub mod lossy;
#[cfg(feature = "planted-bugs")]
pub mod planted;

use std::io;

use super::StorageError;

/// A directory of files. Names are plain file names, without a path.
///
/// The guarantees are those of POSIX. A new, renamed or removed name is certain to survive a power
/// loss only after [`Files::sync_dir`]. A file's content is certain to survive only after
/// [`File::sync`].
pub trait Files: Send + Sync {
    /// Creates a file that must not exist yet.
    ///
    /// # Errors
    /// Returns the operating system's I/O error. It is `AlreadyExists` if the file exists.
    fn create(&self, name: &str) -> io::Result<Box<dyn File>>;

    /// Opens a file for reading and writing.
    ///
    /// # Errors
    /// Returns the operating system's I/O error. It is `NotFound` if the file does not exist.
    fn open(&self, name: &str) -> io::Result<Box<dyn File>>;

    /// Renames a file. If another file has the new name, this function replaces it.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn rename(&self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    ///
    /// # Errors
    /// Returns the operating system's I/O error. It is `NotFound` if the file does not exist.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// Returns the names of all files, sorted.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Syncs the directory, so that all earlier creations, renames and removals survive a power
    /// loss.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn sync_dir(&self) -> io::Result<()>;
}

/// Number of bytes that [`remove_part`] removes at a time.
const PART: u64 = 1 << 20;

/// An open file.
pub trait File: Send + Sync {
    /// Writes all of `bytes` at `offset`. After an error any part of them may have been written.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn write_at(&self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Returns the whole content.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn read_all(&self) -> io::Result<Vec<u8>>;

    /// Returns the length in bytes.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn length(&self) -> io::Result<u64>;

    /// Makes the file at least `length` bytes long. Reserves the blocks and fills them with zeros,
    /// so that later writes to them find space.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn preallocate(&self, length: u64) -> io::Result<()>;

    /// Cuts the file to `length` bytes, or extends it with zeros.
    ///
    /// # Errors
    /// Returns the operating system's I/O error.
    fn set_len(&self, length: u64) -> io::Result<()>;

    /// Syncs the content and length, so that they survive a power loss (`fdatasync`).
    ///
    /// # Errors
    /// Returns the operating system's I/O error. It is then unknown what is on disk. The caller may
    /// write the same bytes again and sync again, because the new write marks the pages as dirty.
    fn sync(&self) -> io::Result<()>;

    /// Hints that nobody will read the synced content soon, so the system need not keep it in its cache.
    fn uncache(&self) {}
}

/// Removes a file if it exists.
///
/// # Errors
/// Returns the operating system's I/O error.
pub fn remove_if_there(files: &dyn Files, name: &str) -> io::Result<()> {
    match files.remove(name) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Removes the last part of a file, and the file itself if nothing else is left. Returns whether the file
/// is gone for good.
///
/// A file system that is mounted with `discard` delays all syncs on its disk while it removes a file, by about a
/// millisecond for each megabyte.
///
/// # Errors
/// Returns the operating system's I/O error. The caller may retry.
pub fn remove_part(files: &dyn Files, name: &str) -> io::Result<bool> {
    match files.open(name) {
        // An earlier attempt removed the name but failed to sync the directory.
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        opened => {
            let file = opened?;
            let length = file.length()?;
            if length > PART {
                file.set_len(length - PART)?;
                return Ok(false);
            }
            files.remove(name)?;
        }
    }
    files.sync_dir()?;
    Ok(true)
}

/// Converts an I/O error. A full disk or an exceeded quota becomes [`StorageError::Full`]. Any
/// other error becomes [`StorageError::Broken`].
pub fn sort_error(error: io::Error) -> StorageError {
    match is_full(&error) {
        true => StorageError::Full,
        false => StorageError::Broken(error),
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::ENOSPC | libc::EDQUOT))
}
