//! The harness's side of the preloaded library. Each node has a control page, a small shared file.
//! The harness writes the wanted faults to it at any time, and reads their effects from it.
//!
//! The page contains the wanted state, not commands. It is healthy at first, and a restarted
//! program finds the current state. `crates/shim/src/lib.rs` describes the library and its limits.
// Mapping a file that another process writes to has no safe wrapper.
#![allow(unsafe_code)]

#[path = "../../../shim/src/page.rs"]
mod page;
#[cfg(test)]
mod tests;

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::num::NonZeroUsize;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::Ordering;

use nix::sys::mman::{MapFlags, ProtFlags, mmap};

use page::{DIR, MAGIC, PAGE, Page, SIZE, VERSION};

/// The environment variables of a program that loads the library.
pub const VARIABLES: [&str; 3] = [PRELOAD, PAGE, DIR];
/// The dynamic linker loads the libraries that this variable lists.
const PRELOAD: &str = "LD_PRELOAD";

/// The file of the preloaded library.
#[derive(Debug)]
pub struct Library {
    /// The path for `LD_PRELOAD`.
    path: PathBuf,
    _held: Option<File>,
}

impl Library {
    /// Writes the library to a new file at `path`. The harness carries the library inside itself.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn write(path: &Path) -> io::Result<()> {
        std::fs::write(path, include_bytes!(env!("SHIM_LIBRARY")))
    }

    /// Finds the library at `path`, such as the copy that a run keeps.
    ///
    /// # Errors
    /// The library cannot be read.
    pub fn at(path: &Path) -> io::Result<Library> {
        let explain = |error: io::Error| {
            let text = format!(
                "cannot read the library {}, which disk faults need: {error}",
                path.display()
            );
            io::Error::new(error.kind(), text)
        };
        let path = std::path::absolute(path).map_err(explain)?;
        let file = File::open(&path).map_err(explain)?;
        // `LD_PRELOAD` is a list separated by spaces and colons, which cannot be escaped. If the
        // path contains one, nodes load the library through the harness's open descriptor. It stays
        // open as long as the nodes run.
        if path
            .as_os_str()
            .as_encoded_bytes()
            .iter()
            .any(|byte| b" \t\n:".contains(byte))
        {
            let path = format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()).into();
            return Ok(Library {
                path,
                _held: Some(file),
            });
        }
        Ok(Library { path, _held: None })
    }
}

/// The disk faults of one node.
#[derive(Debug)]
pub struct Shim {
    page: &'static Page,
    path: PathBuf,
    folder: PathBuf,
}

impl Shim {
    /// Creates the control page as a new file at `path`. Disk faults act on files below `folder`,
    /// which must exist.
    ///
    /// # Errors
    /// The file cannot be created or exists already, or the folder is missing.
    pub fn create(path: &Path, folder: &Path) -> io::Result<Shim> {
        let explain = |error: io::Error| {
            let text = format!("cannot make the control page {}: {error}", path.display());
            io::Error::new(error.kind(), text)
        };
        let missing = |error: io::Error| {
            let text = format!(
                "cannot find the data directory {}: {error}",
                folder.display()
            );
            io::Error::new(error.kind(), text)
        };
        // Without symbolic links, so that the path matches those of open files in /proc.
        let folder = folder.canonicalize().map_err(missing)?;
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path)
            .map_err(explain)?;
        // Writing the zeros reserves the space, even if the disk fills up later.
        file.write_all(&[0; SIZE]).map_err(explain)?;
        let page = map(&file).map_err(explain)?;
        page.version.store(VERSION, Ordering::Relaxed);
        page.magic.store(MAGIC, Ordering::Release);
        Ok(Shim {
            page,
            path: std::path::absolute(path)?,
            folder,
        })
    }

    /// Makes `command` load the library with this page and folder, before any other preloaded
    /// library.
    pub fn preload(&self, command: &mut Command, library: &Library) {
        let mut list = library.path.clone().into_os_string();
        let others = command.get_envs().find(|(name, _)| *name == PRELOAD);
        if let Some((_, Some(others))) = others {
            list.push(":");
            list.push(others);
        }
        command
            .env(PRELOAD, list)
            .env(PAGE, &self.path)
            .env(DIR, &self.folder);
    }

    /// Makes writes to files below the folder fail with ENOSPC, or succeed again.
    pub fn set_disk_full(&self, full: bool) {
        self.page.disk_full.store(full.into(), Ordering::Relaxed);
    }

    /// Lets no write and no sync of a file below the folder return, until this is called with `false`.
    pub fn set_disk_hangs(&self, hangs: bool) {
        self.page.disk_hangs.store(hangs.into(), Ordering::Relaxed);
    }

    /// Lets the disk work for this number of syncs, and then hang as after [`Shim::set_disk_hangs`].
    pub fn hang_disk_after(&self, syncs: u64) {
        self.page.disk_hangs.store(syncs + 1, Ordering::Relaxed);
    }

    /// Makes one sync of a file below the folder fail with EIO: the `nth` from now on. 0 means
    /// none.
    pub fn set_sync_error(&self, nth: u64) {
        self.page.sync_error.store(nth, Ordering::Relaxed);
    }

    /// Makes the next sync fail, if a later one was going to.
    pub fn hasten_sync_error(&self) {
        let sooner = |nth: u64| (nth > 1).then_some(1);
        // If the error has already happened, nothing changes. Otherwise a restarted node would get
        // a second one.
        let _ = (self.page.sync_error).try_update(Ordering::Relaxed, Ordering::Relaxed, sooner);
    }

    /// Returns true if a sync is still going to fail.
    pub fn sync_error_pending(&self) -> bool {
        self.page.sync_error.load(Ordering::Relaxed) != 0
    }

    /// Ends all disk faults.
    pub fn heal(&self) {
        self.set_sync_error(0);
        self.set_disk_full(false);
        self.set_disk_hangs(false);
    }

    /// Returns the effects since the page was created.
    pub fn effect(&self) -> Effect {
        let page = self.page;
        Effect {
            attached: page.attached.load(Ordering::Relaxed),
            writes_refused: page.writes_refused.load(Ordering::Relaxed),
            syncs_refused: page.syncs_refused.load(Ordering::Relaxed),
            syncs_failed: page.syncs_failed.load(Ordering::Relaxed),
        }
    }
}

/// Counters of what the library did. The effect of an injected fault is the difference between two
/// of these. All counters only grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Effect {
    /// Programs that loaded the library and found the page. If a program's start does not increase
    /// it, the library has no effect on that program.
    pub attached: u64,
    /// Writes and reservations of space that failed with ENOSPC.
    pub writes_refused: u64,
    /// Syncs that failed with ENOSPC.
    pub syncs_refused: u64,
    /// Syncs that failed with EIO.
    pub syncs_failed: u64,
}

/// Maps the control page and never unmaps it. This costs one page of memory per node.
fn map(file: &File) -> io::Result<&'static Page> {
    let size = NonZeroUsize::new(SIZE).ok_or(io::ErrorKind::InvalidInput)?;
    let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
    // SAFETY: the kernel chooses a free address, so the new mapping replaces nothing.
    let at = unsafe { mmap(None, size, access, MapFlags::MAP_SHARED, file, 0) }?;
    // SAFETY: the mapping is never removed, and is aligned to a page of memory. The file is as long
    // as `Page`, and nothing makes it shorter. `Page` consists of atomics, so other processes may
    // change it.
    Ok(unsafe { at.cast::<Page>().as_ref() })
}
