//! All unsynced changes of one disk: how calls add to them, and how syncs and time make them durable.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::Hash;
use std::ops::Range;
use std::sync::Arc;

use sandbox_types::disk::DiskModel;

use crate::journal::{Claim, Entry, Journal, Step};
use crate::ranges::ByteSet;
use crate::unsynced::{Effect, Pending, Unsynced};
use crate::{Moment, PAGE, WHOLE};

/// Age at which the kernel has written a change back without a sync: a page is due after 30 s, and the kernel looks every 5 s
/// (`dirty_expire_centisecs`, `dirty_writeback_centisecs`).
pub(crate) const WRITTEN_BACK_NS: u64 = 35_000_000_000;

/// Age at which ext4 has committed its journal, by the default of its option `commit`.
pub(crate) const EXT4_COMMITS_NS: u64 = 5_000_000_000;

/// Time between two searches for changes that have reached these ages.
const AGE_EVERY_NS: u64 = 100_000_000;

/// Longest step of the clock for the times of files. A second write within one step changes no metadata.
pub const TICK_NS: u64 = 10_000_000;

/// Entries beyond which the older half counts as written, as from a full journal.
const MOST_ENTRIES: usize = 16_384;

/// The entries that a call has made durable.
pub type Committed<F, U> = Vec<Arc<Entry<F, U>>>;

/// A write to a file.
#[derive(Clone, Debug)]
pub struct Write {
    /// The written bytes.
    pub bytes: Range<u64>,
    /// The length of the file before the write.
    pub old_length: u64,
    /// True if one of its pages was a hole or reserved space.
    pub fills_hole: bool,
}

/// A sync of a file that is no directory.
#[derive(Clone, Debug)]
pub struct FileSync<'a, F> {
    /// The file.
    pub file: F,
    /// The directories above the file. Empty if the file has no name.
    pub directories: &'a [F],
    /// The bytes that the call covers.
    pub bytes: Range<u64>,
    /// True for `fdatasync`.
    pub only_data: bool,
}

/// The times of the changes to one inode that outlast its unsynced data.
#[derive(Clone, Copy, Debug, Default)]
struct InodeTimes {
    modified_ns: Option<u64>,
    /// Time of the last `fallocate(2)`. ext4 counts each such call as a change of the extents.
    allocated_ns: Option<u64>,
}

/// The changes of one disk that are not durable yet.
///
/// `F` identifies a file. To undo a change, the model's user passes a `B` with each change of data, and a `U` with each step.
#[derive(Clone, Debug)]
pub struct Volatile<F, B, U> {
    pub(crate) model: DiskModel,
    pub(crate) journal: Journal<F, U>,
    pub(crate) files: BTreeMap<F, Arc<Unsynced<B>>>,
    inodes: BTreeMap<F, InodeTimes>,
    /// Files that were cut to no length, and not closed with new content since.
    emptied: BTreeSet<F>,
    pub(crate) last_sync_ns: u64,
    /// Time until which syncs would have committed a journal that commits in order, as those of ext4 and XFS do.
    pub(crate) committed_ns: Option<u64>,
    aged_ns: u64,
}

impl<F: Copy + Ord + Hash, B: Clone, U: Clone> Volatile<F, B, U> {
    /// Returns a disk on which everything is durable.
    pub fn new(model: DiskModel) -> Self {
        Volatile {
            model,
            journal: Journal(VecDeque::new()),
            files: BTreeMap::new(),
            inodes: BTreeMap::new(),
            emptied: BTreeSet::new(),
            last_sync_ns: 0,
            committed_ns: None,
            aged_ns: 0,
        }
    }

    /// Returns the disk's model.
    pub fn model(&self) -> DiskModel {
        self.model
    }

    /// Returns the unsynced changes of metadata.
    pub fn journal(&self) -> &Journal<F, U> {
        &self.journal
    }

    /// Returns the files with unsynced data.
    pub fn files(&self) -> &BTreeMap<F, Arc<Unsynced<B>>> {
        &self.files
    }

    /// Takes a write.
    pub fn write(&mut self, now: Moment, file: F, write: Write, before: B) {
        let Write {
            bytes,
            old_length,
            fills_hole,
        } = write;
        let growth = (bytes.end > old_length).then_some(Effect::Growth {
            from: old_length,
            to: bytes.end,
        });

        let effect = Effect::Write {
            bytes,
            old_length,
            fills_hole,
        };
        self.change(now, file, effect, before.clone());
        if let Some(growth) = growth {
            self.change(now, file, growth, before);
        }
    }

    /// Takes a call that zeroes bytes within a file. If the call frees a whole page, it is also a step of the journal.
    pub fn punch(&mut self, now: Moment, file: F, hole: Write, before: B, undo: U) {
        let frees_page = hole.bytes.start.next_multiple_of(PAGE) + PAGE <= hole.bytes.end;
        self.write(now, file, hole, before);
        if frees_page {
            self.push(now, Step::Resized(file), Vec::new(), undo);
        }
    }

    /// Takes a call that changes a file's length from the start of `lengths` to its end. Even without a change, the call journals
    /// the length of unsynced appends.
    pub fn resize(&mut self, now: Moment, file: F, lengths: Range<u64>, before: B, undo: U) {
        let Range {
            start: from,
            end: to,
        } = lengths;

        let unsynced = self.files.get(&file);
        if from != to || unsynced.is_some_and(|unsynced| unsynced.durable_length() < to) {
            self.change(now, file, Effect::Resize { from, to }, before);
        }
        self.push(now, Step::Resized(file), Vec::new(), undo);

        if to == 0 {
            self.emptied.insert(file);
        }
    }

    /// Takes any `fallocate(2)`, after its effects on data and length.
    pub fn allocate(&mut self, now: Moment, file: F) {
        self.inodes.entry(file).or_default().allocated_ns = Some(now.at_ns);
    }

    /// Takes a change of a name or of attributes. `directories_above` returns a directory and all directories above it.
    pub fn step(
        &mut self,
        now: Moment,
        step: Step<F>,
        directories_above: impl Fn(F) -> Vec<F>,
        undo: U,
    ) {
        let mut directories = Vec::new();
        if step.is_move() && !self.model.syncs_in_order() {
            directories.extend(
                step.names()
                    .flat_map(|name| directories_above(name.directory)),
            );
        }
        let replacement = match step {
            Step::Renamed { file, replaced, .. } => replaced.map(|_| file),
            _ => None,
        };

        self.push(now, step, directories, undo);
        if let Some(file) = replacement {
            self.flush(now, file);
        }
    }

    /// Returns true if [`Volatile::close`] needs the next close of this file, once the file has content.
    pub fn was_emptied(&self, file: F) -> bool {
        self.emptied.contains(&file)
    }

    /// Takes the close of a file that was cut to no length and then written. That may add a step to the journal.
    pub fn close(&mut self, now: Moment, file: F, undo: U) {
        self.emptied.remove(&file);

        // The flush delays only a commit that has not happened yet.
        let newest = self.journal.entries().rfind(|it| it.step.subject() == file);
        let is_in_transaction = newest.is_some_and(|it| it.last_sync_ns == self.last_sync_ns);
        if self.model == DiskModel::Ext4 && !is_in_transaction {
            self.push(now, Step::Flushed(file), Vec::new(), undo);
        }
        self.flush(now, file);
    }

    /// `auto_da_alloc`: ext4 starts to write a file that replaces another content, and commits that step only afterwards.
    fn flush(&mut self, now: Moment, file: F) {
        self.update(file, |unsynced| unsynced.flushed_by = Some(now.position));

        let mut entries = self.journal.0.iter_mut();
        if self.model == DiskModel::Ext4
            && let Some(entry) = entries.rfind(|entry| entry.step.subject() == file)
        {
            Arc::make_mut(entry).flushes_before = Some(now.position);
        }
    }

    fn change(&mut self, now: Moment, file: F, effect: Effect, before: B) {
        self.inodes.entry(file).or_default().modified_ns = Some(now.at_ns);
        Arc::make_mut(self.files.entry(file).or_default()).push(Pending {
            position: now.position,
            effect,
            before,
            at_ns: now.at_ns,
        });
    }

    fn push(&mut self, now: Moment, step: Step<F>, directories: Vec<F>, undo: U) {
        self.journal.0.push_back(Arc::new(Entry {
            position: now.position,
            step,
            undo,
            at_ns: now.at_ns,
            last_sync_ns: self.last_sync_ns,
            directories,
            flushes_before: None,
            is_logged: false,
        }));
    }

    /// Takes a successful sync of a file. Like `ext4_sync_file`, it commits the journal only as far as the file's own metadata
    /// needs that.
    pub fn sync_file(&mut self, now: Moment, sync: &FileSync<'_, F>) -> Committed<F, U> {
        let file = sync.file;
        let is_common = self.model == DiskModel::Common;
        let replaces_it = |entry: &Entry<F, U>| matches!(entry.step, Step::Renamed { replaced, .. } if replaced == Some(file));
        let is_ignored =
            is_common && sync.directories.is_empty() && self.journal.entries().any(replaces_it);

        let mut change_ns = self.last_change_of_inode(sync);
        if !is_ignored {
            self.update(file, |unsynced| {
                change_ns = change_ns.max(unsynced.sync(&sync.bytes));
            });
        }

        self.last_sync_ns = now.at_ns;
        let end_ns = change_ns.map(|ns| self.journal.end_of_transaction(ns).unwrap_or(now.at_ns));
        self.committed_ns = self.committed_ns.max(end_ns);

        if is_ignored {
            return Vec::new();
        }
        if self.model.syncs_in_order() {
            return self.commit(|entry| Some(entry.at_ns) <= end_ns);
        }

        if is_common {
            let renames_it = |entry: &&mut Arc<Entry<F, U>>| matches!(entry.step, Step::Renamed { file: it, .. } if it == file);
            for entry in self.journal.0.iter_mut().filter(renames_it) {
                Arc::make_mut(entry).is_logged = true;
            }
        }
        self.commit_claims(|entry| {
            let is_needed = match entry.step {
                Step::Resized(resized) => return Claim::whole_if(resized == file),
                Step::Attributes(changed) => changed == file,
                _ => {
                    let mut named = entry.step.named_files();
                    is_common && named.any(|it| it == file || sync.directories.contains(&it))
                }
            };
            Claim::whole_if(is_needed && Some(entry.at_ns) <= end_ns)
        })
    }

    /// Returns the time of the last change that a sync must commit, apart from the changes that come with its data.
    fn last_change_of_inode(&mut self, sync: &FileSync<'_, F>) -> Option<u64> {
        let mut times = self.inodes.remove(&sync.file).unwrap_or_default();
        let mut change_ns = times.allocated_ns.take();
        if !sync.only_data {
            change_ns = change_ns.max(times.modified_ns.and_then(|ns| ns.checked_sub(TICK_NS)));
        } else if times.modified_ns.is_some() {
            self.inodes.insert(sync.file, times);
        }

        let newest = self.journal.entries().rfind(|entry| match entry.step {
            Step::Created(file, _) => file == sync.file,
            Step::Resized(_) | Step::Flushed(_) => false,
            _ => !sync.only_data && entry.step.files().any(|file| file == sync.file),
        });
        change_ns.max(newest.map(|entry| entry.at_ns))
    }

    /// Takes a successful sync of a directory. `above` has the directories above it.
    pub fn sync_directory(&mut self, now: Moment, directory: F, above: &[F]) -> Committed<F, U> {
        self.last_sync_ns = now.at_ns;
        self.committed_ns = Some(now.at_ns);
        if self.model.syncs_in_order() {
            return self.commit(|_| true);
        }

        let is_common = self.model == DiskModel::Common;
        self.commit_claims(|entry| match &entry.step {
            Step::Renamed { from, to, .. }
                if to.directory == directory && from.directory != directory =>
            {
                Claim::NewName
            }
            Step::Attributes(changed) => Claim::whole_if(*changed == directory),
            step => {
                let is_inside = step.names().any(|name| name.directory == directory);
                let mut named = step.named_files();
                let is_on_path = named.any(|it| it == directory || above.contains(&it));
                Claim::whole_if(is_inside || is_common && is_on_path)
            }
        })
    }

    /// Takes a successful sync of all metadata.
    pub fn sync_names(&mut self, now: Moment) -> Committed<F, U> {
        self.last_sync_ns = now.at_ns;
        self.commit(|_| true)
    }

    /// Makes the data and the length of a file durable, and no entry of the journal. Writes whose sync has failed stay lost.
    pub fn sync_data(&mut self, file: F) {
        self.update(file, |unsynced| {
            unsynced.sync(&WHOLE);
        });
    }

    /// Takes a failed sync of these bytes.
    pub fn fail_sync(&mut self, file: F, bytes: &Range<u64>) {
        self.update(file, |unsynced| unsynced.fail(bytes));
    }

    /// Makes all data of a file durable, even writes whose sync has failed. No call of a program does that.
    pub fn forget_file(&mut self, file: F) {
        self.files.remove(&file);
    }

    /// Makes the chosen entries durable, and the earlier entries that must be durable before them.
    pub fn commit(&mut self, is_chosen: impl Fn(&Entry<F, U>) -> bool) -> Committed<F, U> {
        let entries = if self.model.syncs_in_order() {
            self.journal.take_in_order(is_chosen)
        } else {
            let claim = |entry: &Entry<F, U>| Claim::whole_if(is_chosen(entry));
            self.journal.take_with_dependencies(claim, false)
        };
        self.apply(entries)
    }

    /// Makes the chosen entries durable with only the entries on which they depend, even if the model commits in order. No call
    /// of a program does that.
    pub fn spare(&mut self, is_chosen: impl Fn(&Entry<F, U>) -> bool) -> Committed<F, U> {
        let claim = |entry: &Entry<F, U>| Claim::whole_if(is_chosen(entry));
        let entries = self.journal.take_with_dependencies(claim, false);
        self.apply(entries)
    }

    fn commit_claims(&mut self, claim: impl Fn(&Entry<F, U>) -> Claim) -> Committed<F, U> {
        let splits_moves = self.model == DiskModel::Common;

        // No file system can lose a rename that Btrfs has logged, and that ext4 and XFS have committed.
        let committed_ns = self.committed_ns;
        let claim = |entry: &Entry<F, U>| {
            if entry.is_logged && Some(entry.at_ns) <= committed_ns {
                Claim::Whole
            } else {
                claim(entry)
            }
        };
        let entries = self.journal.take_with_dependencies(claim, splits_moves);
        self.apply(entries)
    }

    /// Makes the lengths, holes and data durable that these entries cover.
    fn apply(&mut self, entries: Committed<F, U>) -> Committed<F, U> {
        // The last length of a file replaces its earlier ones, and each of those would cost a pass over its changes.
        let mut lengths = BTreeMap::new();

        for entry in &entries {
            let file = entry.step.subject();
            if let Step::Resized(_) = entry.step {
                let unsynced = self.files.get(&file);
                match unsynced.and_then(|unsynced| unsynced.hole_at(entry.position)) {
                    Some(hole) => self.update(file, |unsynced| {
                        unsynced.commit_pages(&ByteSet::from_iter([hole]), entry.position + 1);
                    }),
                    None => drop(lengths.insert(file, entry.position)),
                }
            }
            if let Some(position) = entry.flushes_before {
                self.update(file, |unsynced| {
                    unsynced.commit_pages(&unsynced.new_blocks_before(position), position);
                    unsynced.commit_length(position);
                });
            }
        }

        for (file, position) in lengths {
            self.update(file, |unsynced| unsynced.commit_length(position));
        }
        entries
    }

    /// Makes the changes durable that the kernel has written by now without a sync. Call it before each other call.
    pub fn age(&mut self, now_ns: u64) -> Committed<F, U> {
        if self.journal.0.len() > MOST_ENTRIES {
            let middle = self.journal.0[MOST_ENTRIES / 2].position;
            return self.commit(|entry| entry.position < middle);
        }
        if now_ns < self.aged_ns + AGE_EVERY_NS {
            return Vec::new();
        }
        self.aged_ns = now_ns;

        let pages_due_ns = now_ns.saturating_sub(WRITTEN_BACK_NS);
        let entries_due_ns = match self.model {
            DiskModel::Ext4 => now_ns.saturating_sub(EXT4_COMMITS_NS),
            DiskModel::Common | DiskModel::Journaled | DiskModel::Posix => pages_due_ns,
        };
        let committed = self.commit(|entry| entry.at_ns < entries_due_ns);

        self.files.retain(|_, unsynced| {
            if unsynced.is_older_than(pages_due_ns) {
                Arc::make_mut(unsynced).age(pages_due_ns);
            }
            !unsynced.is_empty()
        });

        // A change from an earlier transaction than all entries lets no sync commit an entry.
        let oldest = self.journal.0.front();
        let relevant_ns = oldest.map_or(self.last_sync_ns, |entry| entry.last_sync_ns);
        let relevant_ns = Some(relevant_ns.max(pages_due_ns));
        self.inodes
            .retain(|_, times| times.modified_ns.max(times.allocated_ns) >= relevant_ns);
        committed
    }

    /// Moves some entries and files to a disk of their own, so that a power loss can hit only them.
    #[must_use]
    pub fn split_off(
        &mut self,
        has_entry: impl Fn(&Entry<F, U>) -> bool,
        has_file: impl Fn(F) -> bool,
    ) -> Self {
        let mut part = Volatile::new(self.model);
        part.committed_ns = self.committed_ns;
        part.last_sync_ns = self.last_sync_ns;

        let entries = std::mem::take(&mut self.journal.0).into_iter();
        (part.journal.0, self.journal.0) = entries.partition(|entry| has_entry(entry));
        let files = std::mem::take(&mut self.files).into_iter();
        (part.files, self.files) = files.partition(|(file, _)| has_file(*file));
        part
    }

    fn update(&mut self, file: F, change: impl FnOnce(&mut Unsynced<B>)) {
        if let Some(unsynced) = self.files.get_mut(&file) {
            change(Arc::make_mut(unsynced));
            if unsynced.is_empty() {
                self.files.remove(&file);
            }
        }
    }
}
