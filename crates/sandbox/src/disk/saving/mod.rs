//! Saves what a crash would leave on several disks at one instant, while their nodes run on.
//!
//! The disks stand still only while their files are listed and their unsynced changes are cloned. A thread then copies the
//! content, and a call that is about to change bytes copies them first. At last the thread builds each directory, and runs
//! the disk's own power loss on it.

mod listing;
mod pending;
mod quota;

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::SeqCst;
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use std::{fmt, io};

use rand::SeedableRng as _;
use rand::rngs::StdRng;

use super::call_log::CallLog;
use super::files::Files;
use super::names::Names;
use super::replaced::beside;
use super::tree::{Id, kept_beside};
use super::{DiskHandle, LoggedCall, Loss, Lost};
use crate::util::files::remove;
use crate::util::sync::lock;
use listing::{Contents, Listing};
pub(super) use pending::PendingCopies;
use pending::PendingCopy;
use quota::Quota;
pub use quota::Space;

/// Way in which a node ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CrashKind {
    /// Its processes die, and the files stay as they are.
    Kill,
    /// As in [`Disk::lose_power`](super::Disk::lose_power).
    PowerLoss {
        /// Part of the unsynced changes that is lost.
        loss: Loss,
        /// Decides which ones.
        seed: u64,
    },
}

/// One state to save.
#[derive(Clone, Debug)]
pub struct WantedState {
    /// The crash that leaves it.
    pub crash: CrashKind,
    /// Place for its files. It must not exist.
    pub directory: PathBuf,
}

/// The states to save of one disk.
#[derive(Clone, Debug)]
pub struct WantedStates {
    /// A power loss of a shared disk is that of all its containers.
    pub disk: DiskHandle,
    /// Their directories must be on one file system.
    pub states: Vec<WantedState>,
}

/// The result for a wanted state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SavedState {
    /// Its directory is complete, and lacks these changes.
    Written(Lost),
    /// It has no directory. A kill would have kept changes that the node may have made through a shared map, and that only
    /// the kernel knew. A power loss may take those, so its state is always written.
    Mapped,
}

/// The saved states of one disk.
#[derive(Debug)]
pub struct SavedDisk {
    /// In the order in which they were wanted.
    pub states: Vec<SavedState>,
    log: CallLog,
    at: Instant,
}

impl SavedDisk {
    /// Returns the last calls on these files before the instant, with the syncs between them.
    pub fn calls(&self, files: &[PathBuf]) -> Vec<LoggedCall> {
        self.log.excerpt(files, false, self.at)
    }
}

/// The saved states of one instant.
#[derive(Debug)]
pub struct Saved {
    /// Space that they have taken of the limit.
    pub bytes: u64,
    /// In the order in which they were wanted.
    pub disks: Vec<SavedDisk>,
}

/// Reason why no state of an instant was saved.
#[derive(Debug)]
pub enum SaveError {
    /// The states need more space than the caller allows.
    TooLarge {
        /// That space.
        limit_bytes: u64,
    },
    /// Listing the files would stop the nodes for too long.
    TooManyFiles {
        /// Most files of one disk.
        limit: usize,
    },
    /// The file system of the directories is full.
    NoSpace,
    /// Any other error.
    Io(io::Error),
}

impl From<io::Error> for SaveError {
    fn from(error: io::Error) -> SaveError {
        match error.raw_os_error() {
            Some(libc::ENOSPC | libc::EDQUOT) => SaveError::NoSpace,
            _ => SaveError::Io(error),
        }
    }
}

impl fmt::Display for SaveError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            SaveError::TooLarge { limit_bytes } => {
                write!(f, "the files need more than {limit_bytes} bytes")
            }
            SaveError::TooManyFiles { limit } => write!(f, "a node has more than {limit} files"),
            SaveError::NoSpace => f.write_str("the disk of this machine is full"),
            SaveError::Io(error) => write!(f, "a file cannot be copied: {error}"),
        }
    }
}

impl std::error::Error for SaveError {}

/// States whose instant has passed, and whose directories a thread is writing.
#[derive(Debug)]
pub struct Saving {
    at: Instant,
    pause: Duration,
    writer: io::Result<JoinHandle<Result<Saved, SaveError>>>,
}

impl Saving {
    /// Returns the instant. The states have each call that had returned by then.
    pub fn at(&self) -> Instant {
        self.at
    }

    /// Returns the longest time for which a disk stood still.
    pub fn pause(&self) -> Duration {
        self.pause
    }

    /// Returns true if [`Saving::wait`] would not block.
    pub fn is_finished(&self) -> bool {
        self.writer.as_ref().map_or(true, JoinHandle::is_finished)
    }

    /// Blocks until all directories are complete. A [`StepHook`](super::StepHook) must not call it.
    ///
    /// # Errors
    /// None of the directories exists then.
    pub fn wait(self) -> Result<Saved, SaveError> {
        let joined = self.writer?.join();
        joined.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
    }
}

/// Keeps all disks from being captured.
pub(super) fn exclude_captures() -> MutexGuard<'static, ()> {
    static CAPTURING: Mutex<()> = Mutex::new(());
    lock(&CAPTURING)
}

/// Saves states of these disks as they are now, and returns before their directories are complete.
pub fn save_states(wanted: Vec<WantedStates>, space: Arc<Space>) -> Saving {
    let quota = Arc::new(Quota::new(space));
    let mut jobs: Vec<Job> = wanted.into_iter().map(Job::new).collect();

    // The thread comes first, because nobody else would release a capture.
    let (sender, receiver) = std::sync::mpsc::channel();
    let writer_quota = quota.clone();
    let writer = std::thread::Builder::new().spawn(move || {
        let (jobs, at) = receiver.recv().map_err(io::Error::other)?;
        write_all(jobs, at, &writer_quota)
    });

    if writer.is_ok() {
        quota.attempt(|| prepare_all(&mut jobs));
    }
    let (at, pause) = if writer.is_ok() && !quota.has_failed() {
        capture_all(&mut jobs, &quota)
    } else {
        (Instant::now(), Duration::ZERO)
    };

    // An error means that there is no thread, which `wait` reports.
    let _ = sender.send((jobs, at));
    Saving { at, pause, writer }
}

fn prepare_all(jobs: &mut [Job]) -> Result<(), SaveError> {
    for (position, job) in jobs.iter().enumerate() {
        let is_same = |other: &Job| Arc::ptr_eq(&other.files, &job.files);
        if jobs[..position].iter().any(is_same) {
            return Err(io::Error::other("a disk is wanted twice").into());
        }
    }
    Ok(jobs.iter_mut().try_for_each(Job::prepare)?)
}

/// Stops all disks, and lets each go on as soon as it is captured. Returns the instant and the pause.
fn capture_all(jobs: &mut [Job], quota: &Arc<Quota>) -> (Instant, Duration) {
    let _only_capture = exclude_captures();
    let began = Instant::now();

    // An edit locks a node's own disk before the shared one.
    let mut jobs: Vec<&mut Job> = jobs.iter_mut().collect();
    jobs.sort_by_key(|job| job.files.is_shared());
    let disks: Vec<Arc<Files>> = jobs.iter().map(|job| job.files.clone()).collect();
    let stopped: Vec<_> = disks.iter().map(|disk| disk.stop()).collect();
    let at = Instant::now();

    for (job, (_writes, mut names)) in jobs.into_iter().zip(stopped) {
        quota.attempt(|| job.capture(&mut names, quota));
    }
    (at, began.elapsed())
}

fn write_all(mut jobs: Vec<Job>, at: Instant, quota: &Quota) -> Result<Saved, SaveError> {
    let _turn = quota.space.take_turn();

    // Until these copies are complete, they slow the nodes' writes.
    jobs.iter().for_each(Job::copy_contents);

    let written = quota.result().and_then(|()| {
        let are_mapped: Vec<bool> = jobs.iter().map(Job::is_mapped).collect();
        jobs.iter_mut()
            .zip(are_mapped)
            .map(|(job, is_mapped)| job.write(is_mapped, at, quota))
            .collect::<Result<Vec<_>, _>>()
    });

    for job in &jobs {
        job.clean_up(written.is_err());
    }
    Ok(Saved {
        disks: written?,
        bytes: quota.used(),
    })
}

/// Work for one disk.
struct Job {
    files: Arc<Files>,
    states: Vec<WantedState>,
    /// Number of states whose directory this job has made.
    made: usize,
    /// Directory with the content of each file at the instant, under its number.
    contents: PathBuf,
    capture: Option<Capture>,
}

/// A disk at the instant.
struct Capture {
    listing: Listing,
    /// The unsynced changes.
    names: Names,
    log: CallLog,
    copies: Vec<(Id, Arc<PendingCopy>)>,
    /// Files that a program may have mapped.
    mappable: BTreeSet<Id>,
    write_backs: u64,
}

impl Job {
    fn new(wanted: WantedStates) -> Job {
        let first = wanted.states.first();
        let contents = first.map(|state| beside(&state.directory, ".saving"));
        Job {
            files: wanted.disk.0,
            states: wanted.states,
            made: 0,
            contents: contents.unwrap_or_default(),
            capture: None,
        }
    }

    fn prepare(&mut self) -> io::Result<()> {
        for WantedState { directory, .. } in &self.states {
            fs::create_dir_all(directory.parent().unwrap_or(Path::new(".")))?;
            fs::create_dir(directory)?;
            self.made += 1;
        }
        if self.made > 0 {
            DirBuilder::new().mode(0o700).create(&self.contents)?;
        }
        Ok(())
    }

    fn capture(&mut self, names: &mut Names, quota: &Arc<Quota>) -> Result<(), SaveError> {
        let listing = if self.states.is_empty() {
            Listing::default()
        } else {
            Listing::of(&mut names.tree)?
        };
        let forked = names.fork(&self.contents);

        let mut copies = Vec::new();
        for (id, length) in listing.lengths() {
            let target = self.contents.join(id.to_string());
            let copy = Arc::new(PendingCopy::new(target, length, quota.clone()));
            if let Ok(pending) = names.tree.pending(id) {
                pending.add(copy.clone());
            }
            names.tree.pin(id);
            copies.push((id, copy));
        }

        let mut mappable = self.files.all_mappable();
        mappable.retain(|id| names.tree.relative_path(*id).is_some());

        self.capture = Some(Capture {
            listing,
            names: forked,
            log: lock(&self.files.calls).clone(),
            copies,
            mappable,
            write_backs: self.files.write_backs.load(SeqCst),
        });
        Ok(())
    }

    /// Copies what no call has copied yet, and releases the files.
    fn copy_contents(&self) {
        for (id, copy) in self.capture.iter().flat_map(|capture| &capture.copies) {
            // A disk that has forgotten a file has completed its copies before.
            let names = self.files.names();
            let source = names.tree.path(*id).ok().map(fs::File::open);
            drop(names);

            if let Some(source) = source {
                copy.complete(source);
            }
            copy.close();

            let tree = &mut self.files.names().tree;
            if let Ok(pending) = tree.pending(*id) {
                pending.remove(copy);
            }
            tree.unpin(*id);
        }
    }

    /// Returns true if a kill is wanted, and the kernel may have had dirty pages at the instant. Each such page has been
    /// written back once the maps are flushed.
    fn is_mapped(&self) -> bool {
        let is_kill = |state: &WantedState| state.crash == CrashKind::Kill;
        let Some(capture) = &self.capture else {
            return false;
        };
        if !self.states.iter().any(is_kill) {
            return false;
        }

        let has_written_back = || self.files.write_backs.load(SeqCst) != capture.write_backs;
        // The last close of a file has flushed it, too.
        let stays_unflushed =
            |id: &Id| self.files.flush_maps(*id).is_err() && self.files.all_mappable().contains(id);
        has_written_back() || capture.mappable.iter().any(stays_unflushed) || has_written_back()
    }

    fn write(
        &mut self,
        is_mapped: bool,
        at: Instant,
        quota: &Quota,
    ) -> Result<SavedDisk, SaveError> {
        let capture = self.capture.take();
        let capture = capture.ok_or_else(|| io::Error::other("the disk was not captured"))?;
        let is_exact = |state: &WantedState| !is_mapped || state.crash != CrashKind::Kill;
        let last = self.states.iter().rposition(is_exact);

        let mut states = Vec::new();
        for (position, state) in self.states.iter().enumerate() {
            if !is_exact(state) {
                fs::remove_dir(&state.directory)?;
                states.push(SavedState::Mapped);
                continue;
            }

            let contents = if last == Some(position) {
                Contents::Moved(&self.contents)
            } else {
                Contents::Copied(&self.contents)
            };
            capture.listing.build(state, contents, quota)?;
            states.push(SavedState::Written(self.crash(&capture, state, at)?));
        }

        Ok(SavedDisk {
            states,
            log: capture.log,
            at,
        })
    }

    /// Takes the changes from a state's directory that its crash loses.
    fn crash(&self, capture: &Capture, state: &WantedState, at: Instant) -> io::Result<Lost> {
        let mut lost = Lost::default();
        let CrashKind::PowerLoss { loss, seed } = state.crash else {
            return Ok(lost);
        };

        let mut names = capture.names.fork(&state.directory);
        for author in self.files.authors() {
            names.author = author;
            lost.add(names.lose_own_changes(loss, &mut StdRng::seed_from_u64(seed), at)?);
        }
        Ok(lost)
    }

    fn clean_up(&self, has_failed: bool) {
        // After an error here, the run deletes the directory around them.
        for WantedState { directory, .. } in &self.states[..self.made] {
            let _ = remove(&kept_beside(directory));
            if has_failed {
                let _ = remove(directory);
            }
        }
        if self.made > 0 {
            let _ = remove(&self.contents);
        }
    }
}
