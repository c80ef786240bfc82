//! A node's data folder as a file system of ours, which can lose power, fail, stall and fill up.
//!
//! [`Disk::mount`] covers the folder with a FUSE file system. Calls of the node go through it to the same
//! files below. The mount exists only in the sandbox, so it ends with the run, however that ends.
//!
//! A power loss needs no second copy of the data. The crate `disk-model` has the rules and keeps the unsynced changes, each
//! with the bytes that it has replaced, and [`Disk::lose_power`] restores those. With [`record`], a disk also passes its calls
//! on to a recording, from which crash states are built after the run.
//!
//! The running disk adds these rules to the model:
//!
//! - A file that was last written during the node's first start loses all its unsynced data, whatever the [`Loss`].
//! - If a process is killed during a blocked fsync, that fsync makes nothing durable.
//! - A call that truncates or zeroes more than 64 MiB is durable at once, because the old bytes would not fit into memory.
//!
//! Each disk has its own range of inode numbers, because nodes share their System V IPC, and PostgreSQL takes its key
//! from the inode of its data directory.
//!
//! Besides the differences from a real disk that `docs/limits.md` lists, these small ones remain:
//!
//! - Once a file was opened with `O_RDWR`, its holes count as data where a program has read them.
//! - A directory can look deleted in `/proc` during its rename.
//! - A removed file takes up space until its removal is durable.
//! - While the disk stalls, a blocked `msync` or buffered `O_DSYNC` write also blocks other writes to the same file.

mod append;
mod attributes;
mod authors;
mod cache;
mod cached_pages;
mod call_log;
mod caller;
mod data;
mod files;
mod filesystem;
mod holes;
mod maps;
mod msync;
mod names;
mod old_bytes;
pub(crate) mod overlay;
mod power_loss;
mod ranges;
mod read_back;
mod recorded;
mod replaced;
mod rules;
mod sessions;
mod shared;
mod sparing;
mod steps;
mod sync_counts;
mod syncs;
#[cfg(test)]
mod tests;
mod trap;
mod tree;
mod values;
mod write_reply;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use fuser::{BackgroundSession, Config, FopenFlags, MountOption, Session, SessionACL};
use nix::mount::{MntFlags, umount2};
use recording::Recorder;
use sandbox_types::disk::{lost, patterns};

use crate::isolation;
use crate::util::sync::lock;
use crate::util::temporary;
use call_log::Tracer;
use files::Files;
use filesystem::Kernel;
use maps::Maps;
use recorded::Recorded;
use shared::Share;

pub use call_log::{ALL_FILES, Callers, LoggedCall, Outcome, StackFrame, WHOLE_DISK};
pub use disk_model::Severity as Loss;
pub use lost::{Change, Lost, LostChange};
pub use patterns::pattern;
pub use rules::{Call, Rule, Trouble};
pub use sandbox_types::disk::DiskModel;
pub use shared::Written;
pub use steps::{DiskCall, Step, StepKind};
pub use sync_counts::SyncCounts;
pub use syncs::Syncs;
pub use trap::{Means, Sprung, Trap};
pub use values::{Durability, MATCHED_BYTES, SHORTEST_VALUE, Values, WatchedValue};

/// Threads that answer the kernel, for each disk. Syncs block a thread, and reads must go on meanwhile.
const THREADS: usize = 2;

/// Disk of one node. Dropping it uncovers the folder, which then has the node's files.
pub struct Disk {
    files: Arc<Files>,
    folder: PathBuf,
    session: Option<BackgroundSession>,
}

/// Handle of a disk for other threads.
#[derive(Clone, Debug)]
pub struct DiskHandle(Arc<Files>);

impl DiskHandle {
    /// Does what [`Disk::want`] does.
    pub fn want(&self, owner: u64, rule: Option<Rule>) {
        self.0.rules.want(owner, rule);
    }

    /// Returns whether a power loss could take a value from this node. It needs [`Disk::watch_values`].
    pub fn durability(&self, value: &WatchedValue) -> Durability {
        value.durability(&self.0.with_shared())
    }

    /// Makes the chosen files durable: their data, all their names, and the directories above them. A file goes by the last
    /// name that it had, as in [`Lost::damaged`].
    pub fn spare(&self, is_chosen: impl Fn(&Path) -> bool) {
        for (disk, author) in self.0.with_shared() {
            disk.names_as(author).spare(&is_chosen);
        }
    }

    /// Does the same for their names alone, as a sync of their directories would. Their data stay at risk.
    pub fn spare_names(&self, is_chosen: impl Fn(&Path) -> bool) {
        for (disk, author) in self.0.with_shared() {
            disk.names_as(author).spare_names(&is_chosen);
        }
    }
}

impl Disk {
    /// Covers `folder`, which must exist, with a healthy disk.
    ///
    /// # Errors
    /// This machine does not allow FUSE file systems.
    pub fn mount(folder: &Path, model: DiskModel) -> io::Result<Disk> {
        let folder = folder.canonicalize()?;
        Disk::serve(Files::below(&folder, model)?, folder, overlay::SOURCE)
    }

    /// Covers the directory of the volumes that several containers mount. `users` are their own disks. From now on, all
    /// that happens to such a disk also happens to the files that its container writes here.
    ///
    /// # Errors
    /// As for [`Disk::mount`].
    pub fn mount_shared(directory: &Path, model: DiskModel, users: &[&Disk]) -> io::Result<Disk> {
        let directory = directory.canonicalize()?;
        let mut files = Files::below(&directory, model)?;
        files.users = users.iter().map(|user| user.files.clone()).collect();
        files.names().tree.shown_as = overlay::VOLUMES.into();

        let disk = Disk::serve(files, directory, overlay::SHARED_SOURCE)?;
        for (position, user) in users.iter().enumerate() {
            user.files
                .share
                .get_or_init(|| Share::new(&disk.files, position));
        }
        Ok(disk)
    }

    fn serve(files: Files, folder: PathBuf, source: &str) -> io::Result<Disk> {
        map_large_buffers();
        let files = Arc::new(files);
        let mut config = Config::default();
        config.mount_options = vec![
            MountOption::FSName(source.into()),
            MountOption::DefaultPermissions,
            MountOption::NoAtime,
        ];
        // Servers may run as another user than the harness.
        config.acl = SessionACL::All;
        config.n_threads = Some(THREADS);
        config.clone_fd = true;
        let session = Session::new(Kernel(files.clone(), FopenFlags::empty()), &folder, &config)?;
        files.kernel.get_or_init(|| session.notifier());
        Ok(Disk {
            files,
            folder,
            session: Some(session.spawn()?),
        })
    }

    /// Returns a handle that asks this disk about values.
    pub fn handle(&self) -> DiskHandle {
        DiskHandle(self.files.clone())
    }

    /// Looks for these values in the node's writes from now on.
    pub fn watch_values(&self, values: &Values) {
        self.files.values.get_or_init(|| values.clone());
    }

    /// Returns the handle for syncs that the harness catches as system calls.
    pub fn syncs(&self) -> Syncs {
        Syncs {
            files: self.files.clone(),
            folder: self.folder.clone(),
            can_stall: true,
        }
    }

    /// Returns the folder with the files below the disk, for reading. No rule acts there.
    pub fn below(&self) -> &Path {
        &self.files.root
    }

    /// Makes everything that was written so far durable, as if it had been synced long ago.
    pub fn settle(&self) {
        for (disk, author) in self.files.with_shared() {
            disk.names_as(author).settle();
        }
    }

    /// Notes that the node is ready for the first time. The files that it has left unsynced stay at risk.
    pub fn end_first_start(&self) {
        self.flush_maps();
        self.files.names().end_first_start();
        self.files.read_back.begin();
    }

    /// Returns true if the node may have read data from this disk that it has written after its first start.
    pub fn was_read_back(&self) -> bool {
        self.files.read_back.has_happened()
    }

    /// Lets the kernel write the pages that programs have changed through memory maps. The disk does not see them before.
    pub fn flush_maps(&self) {
        for (disk, author) in self.files.with_shared() {
            for id in disk.mappable(author) {
                // After an error the file has no name, or the kernel reports the failed write to its program.
                let _ = disk.flush_maps(id);
            }
        }
    }

    /// Does what [`Disk::settle`] does for the chosen paths alone. Returns the files that had unsynced content.
    pub fn settle_where(&self, is_chosen: impl Fn(&Path) -> bool) -> Vec<PathBuf> {
        let disks = self.files.with_shared();
        disks
            .iter()
            .flat_map(|(disk, author)| disk.names_as(*author).settle_where(&is_chosen))
            .collect()
    }

    /// Lets the next power loss copy each file to this directory before it takes its data, if the model would also have
    /// allowed the file to stay intact.
    pub fn copy_intact_files_to(&self, directory: PathBuf) {
        self.files.names().intact_files = Some(directory);
    }

    /// Takes the stacks of the calls on files with these [patterns](pattern) from now on. `take` gets a thread that
    /// waits for the disk, with its call and its file, and must not wait for that thread.
    pub fn trace(
        &self,
        patterns: Vec<String>,
        take: impl Fn(u32, DiskCall, &Path) -> Callers + Send + Sync + 'static,
    ) {
        self.files
            .tracer
            .get_or_init(|| Tracer::new(patterns, take));
    }

    /// Adds the calls since the last crash to the counts of these [patterns](pattern).
    pub fn count_syncs(&self, by_pattern: &mut BTreeMap<String, SyncCounts>) {
        sync_counts::add(lock(&self.files.calls).entries(), by_pattern);
    }

    /// Empties the log of calls after a `crash`. Returns the last calls on these files with the syncs between them, and the
    /// calls on either side of a trap that has stopped the disk.
    pub fn take_calls(&self, files: &[PathBuf], crash: Instant) -> Vec<LoggedCall> {
        let is_trapped = lock(&self.files.traps)
            .values()
            .any(|(number, trap)| trap.has_stopped(*number));

        let log = std::mem::take(&mut *lock(&self.files.calls));
        log.excerpt(files, is_trapped, crash)
    }

    /// Records from now on which volumes the node's container writes.
    pub fn watch_volumes(&self) {
        self.files.has_container.store(true, Relaxed);
    }

    /// Returns what the node's container has written outside its root.
    pub fn written(&self) -> Written {
        let mut written = self
            .files
            .share
            .get()
            .map(Share::written)
            .unwrap_or_default();
        written
            .own
            .extend(lock(&self.files.written).iter().cloned());
        written
    }

    /// Returns a shared file that [`Disk::replace`] cannot restore, because the node has changed it without creating it.
    pub fn irreplaceable(&self) -> Option<PathBuf> {
        self.files.share.get()?.overwritten()
    }

    /// Removes the files that the node has created on the shared disk. It must have ended.
    ///
    /// # Errors
    /// A file cannot be moved.
    pub fn clear_shared(&self) -> io::Result<()> {
        self.files
            .share
            .get()
            .map_or(Ok(()), |share| share.set_aside(false))
    }

    /// Reads the files that [`Disk::edit`] can change, with a function that gets their folder. The node may run.
    pub fn inspect<T>(&self, read: impl FnOnce(&Path) -> T) -> T {
        let Some(share) = self.files.share.get() else {
            return read(self.below());
        };
        share.linked_into(self.below(), || read(self.below()))
    }

    /// Changes the content of files with a function, which gets their folder. The node must have ended. The changes
    /// are durable at once, and no rule acts on them.
    pub fn edit<T>(&self, change: impl FnOnce(&Path) -> T) -> T {
        let Some(share) = self.files.share.get() else {
            return self.files.edit(change);
        };
        self.settle();

        let result = self
            .files
            .edit(|root| share.linked_into(root, || change(root)));

        share.drop_pages();
        result
    }

    /// Forgets all files, and changes them with a function that gets their folder. The node must have ended.
    pub fn start_over<T>(&self, change: impl FnOnce(&Path) -> T) -> T {
        self.files.start_over(change)
    }

    /// Forgets all files, so that the caller can change them [below](Disk::below) the mount. Unlike [`Disk::start_over`], this
    /// does not wait for the kernel's cache. No program may use the disk, and the disk must never lose power afterwards.
    ///
    /// # Errors
    /// The kernel does not take the notice.
    pub fn forget_files(&self) -> io::Result<()> {
        self.files.cache.keeps_top.store(true, Relaxed);
        self.files.forget_all()
    }

    /// Takes what was not synced, as a power loss does. The node must have ended. `seed` decides which
    /// pages are lost, if not all of them are.
    ///
    /// # Errors
    /// A file below cannot be changed.
    pub fn lose_power(&self, loss: Loss, seed: u64) -> io::Result<Lost> {
        let mut lost = self.files.lose_power(loss, seed)?;
        if let Some(share) = self.files.share.get() {
            lost.add(share.lose_power(loss, seed)?);
        }
        Ok(lost)
    }

    /// Keeps a copy of the folder's files for [`Disk::replace`]. Call it before the node starts for the first time.
    ///
    /// # Errors
    /// A file cannot be copied.
    pub fn keep_first(&self) -> io::Result<()> {
        self.files.edit(|root| self.files.copies.keep_first(root))
    }

    /// Gives the node a new disk, with the files from before its first start. The node must have ended.
    ///
    /// # Errors
    /// A file cannot be moved or copied.
    pub fn replace(&self) -> io::Result<()> {
        self.clear_shared()?;
        self.files
            .start_over(|root| self.files.copies.replace(root))
    }

    /// Gives the node its old disk back, if that was replaced. The node must have ended.
    ///
    /// # Errors
    /// A file cannot be deleted or moved.
    pub fn take_back(&self) -> io::Result<()> {
        if let Some(share) = self.files.share.get()
            && self.files.copies.has_old()
        {
            share.set_aside(true)?;
        }
        self.files
            .start_over(|root| self.files.copies.take_back(root))
    }

    /// Sets the rule that `owner`, such as an injected fault, wants for this disk. `None` removes it.
    pub fn want(&self, owner: u64, rule: Option<Rule>) {
        self.files.rules.want(owner, rule);
    }

    /// Returns how many calls the rule of `owner` has affected so far.
    pub fn affected(&self, owner: u64) -> u64 {
        self.files.rules.affected(owner)
    }

    /// Sorts the program's steps into kinds from now on. Traps need that.
    pub fn learn_steps(&self) {
        lock(&self.files.learned).get_or_insert_default();
    }

    /// Sets the trap of `owner`, to which this disk has the `number`. `None` removes it, and a stopped disk goes on.
    pub fn arm(&self, owner: u64, trap: Option<(u16, Arc<Trap>)>) {
        let mut traps = lock(&self.files.traps);
        match trap {
            Some(trap) => traps.insert(owner, trap),
            None => traps.remove(&owner),
        };
    }

    /// Returns the trap of `owner`.
    pub fn trap(&self, owner: u64) -> Option<Arc<Trap>> {
        lock(&self.files.traps)
            .get(&owner)
            .map(|(_, trap)| trap.clone())
    }

    /// Removes all rules and traps.
    pub fn heal(&self) {
        self.files.rules.clear();
        lock(&self.files.traps).clear();
    }
}

impl Disk {
    /// Uncovers the folder, which then has the node's files. No call changes them afterwards.
    pub fn unmount(&self) {
        if self.files.is_unmounted.swap(true, Relaxed) {
            return;
        }
        self.heal();
        self.files.forget_maps();
        // Ignore an error: the mount ends with the sandbox anyway.
        let _ = umount2(&self.folder, MntFlags::MNT_DETACH);

        let mut names = self.files.names();
        names.clear();
        self.files.copies.end();
    }
}

/// Lets each large allocation get a memory map of its own, whose pages cost nothing until they are used.
///
/// Each thread of a disk has a buffer of 16 MB. Once such a buffer has been freed, glibc takes the next one from the heap and
/// clears it, which was a quarter of the work for a crash state. A fixed threshold turns that adjustment off (mallopt(3)).
#[allow(unsafe_code, reason = "no crate wraps mallopt")]
fn map_large_buffers() {
    #[cfg(target_env = "gnu")]
    for parameter in [libc::M_MMAP_THRESHOLD, libc::M_TRIM_THRESHOLD] {
        // SAFETY: the call takes the allocator's lock, and only changes a limit.
        unsafe { libc::mallopt(parameter, 8 << 20) };
    }
}

/// Records the calls of these disks from now on. `begin` gets their directories below the mounts, in which no file changes
/// meanwhile. The changes so far are durable for the recording.
///
/// # Errors
/// `begin` has failed.
pub fn record(
    disks: &[&Disk],
    begin: impl FnOnce(&[&Path]) -> io::Result<Arc<Recorder>>,
) -> io::Result<Arc<Recorder>> {
    for disk in disks {
        disk.flush_maps();
    }
    let mut stopped: Vec<_> = disks.iter().map(|disk| disk.files.names()).collect();
    let roots: Vec<&Path> = disks.iter().map(|disk| disk.below()).collect();
    let recorder = begin(&roots)?;
    let maps = Maps::of(&recorder);

    for (number, (disk, names)) in disks.iter().zip(&mut stopped).enumerate() {
        names.settle();
        let recorded = Recorded::new(recorder.of_disk(number), maps.clone());
        names.tree.record(&recorded);
        names.recorded = recorded;
        disk.files.maps.get_or_init(|| maps.clone());
    }
    Ok(recorder)
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.unmount();
        // The session ends when the last process has closed its files. Nobody needs to wait for that.
        let session = self.session.take();
        std::thread::spawn(move || drop(session));
    }
}

/// Tries to mount a disk. Call it in a sandbox. Returns the reason and a remedy if that fails, and `None`
/// if it works.
pub fn problem() -> Option<String> {
    let folder = match temporary::directory() {
        Ok(folder) => folder,
        Err(problem) => return Some(problem),
    };
    let tried = Disk::mount(folder.path(), DiskModel::default()).map(drop);
    let error = tried.err()?;
    Some(format!(
        "no FUSE file system can be mounted ({error}): /dev/fuse must exist, and you must be allowed to open it; a container needs --device /dev/fuse"
    ))
}

/// Returns the reason why a run cannot have disks of its own. `None` if it can.
pub fn problem_in_sandbox() -> Option<String> {
    static PROBLEM: std::sync::OnceLock<Option<String>> = std::sync::OnceLock::new();
    PROBLEM
        .get_or_init(|| isolation::problem_with(&problem))
        .clone()
}
