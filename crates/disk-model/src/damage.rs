//! Derives all that a power loss undoes from the losses that were chosen for it.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hash;
use std::ops::Range;

use sandbox_types::disk::{DiskModel, LossFacts};

use crate::journal::{Entry, Step};
use crate::ranges::{ByteSet, common, whole_blocks};
use crate::unsynced::{Effect, Pending, Unsynced};
use crate::volatile::{EXT4_COMMITS_NS, Volatile};
use crate::{PAGE, Position, SECTOR};

/// One unsynced change, or a part of it, that a power loss discards. Each position is that of the change's call.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "the variants explain their fields")]
pub enum Loss {
    /// A change of a name or of attributes, or a change of a length by `ftruncate` or `fallocate`.
    Entry { position: Position },
    /// These bytes of a write. With `leaves_old_blocks`, the file has old bytes of the disk in place of appended bytes, and not
    /// zeros.
    Bytes {
        position: Position,
        bytes: Range<u64>,
        leaves_old_blocks: bool,
    },
    /// A write extends its file only to this length.
    Growth { position: Position, length: u64 },
    /// If this truncation is lost, the old bytes in the rest of its last page are lost too, because that page has reached the
    /// disk with zeros.
    Tail { position: Position },
}

impl Loss {
    /// Returns the position of the call.
    pub fn position(&self) -> Position {
        match self {
            Loss::Entry { position }
            | Loss::Bytes { position, .. }
            | Loss::Growth { position, .. }
            | Loss::Tail { position } => *position,
        }
    }
}

/// All that a power loss undoes on one disk.
#[derive(Clone, Debug)]
pub struct Damage<F, B> {
    /// The lost entries of the journal. Undo them from the newest to the oldest.
    pub entries: BTreeMap<Position, LossFacts>,
    /// The files that lose data or a length.
    pub files: BTreeMap<F, FileDamage<B>>,
}

impl<F, B> Default for Damage<F, B> {
    fn default() -> Self {
        Damage {
            entries: BTreeMap::new(),
            files: BTreeMap::new(),
        }
    }
}

/// The damage of a power loss to one file.
#[derive(Clone, Debug)]
pub struct FileDamage<B> {
    /// Restore these bytes in this order, each from the value that came with a call. Then set the length.
    pub restored: Vec<(Range<u64>, B)>,
    /// The bytes that have old data of the disk afterwards.
    pub old_blocks: Vec<Range<u64>>,
    /// The lost bytes of each write.
    pub writes: BTreeMap<Position, Vec<Range<u64>>>,
    /// The calls whose new length is lost.
    pub lengths: BTreeSet<Position>,
    /// The unsynced writes that have made the file longer, whether or not their length is lost.
    pub grown: BTreeSet<Position>,
    /// The file's length before the power loss.
    pub length_before: u64,
    /// The file's length after the power loss.
    pub length_after: u64,
    /// True if one of the writes is lost because its sync had failed.
    pub has_failed_sync: bool,
    /// Time of the file's oldest unsynced change, if its durable part has only been continued.
    pub continued_since_ns: Option<u64>,
    /// The facts that decide where this damage is possible.
    pub facts: LossFacts,
}

type ByPosition<'a> = BTreeMap<Position, Vec<&'a Loss>>;

impl<F: Copy + Ord + Hash, B: Clone, U: Clone> Volatile<F, B, U> {
    /// Returns the damage of a power loss at this time: the chosen losses, and all changes that cannot survive without them.
    pub fn damage(&self, losses: &[Loss], now_ns: u64) -> Damage<F, B> {
        let mut chosen = ByPosition::new();
        for loss in losses {
            chosen.entry(loss.position()).or_default().push(loss);
        }
        let lost_entries = self.lost_entries(&chosen);

        let mut files = BTreeMap::new();
        for (file, unsynced) in &self.files {
            let mut damage = Spread::new(self.model, &chosen, &lost_entries).through(unsynced);
            if !damage.writes.is_empty() || !damage.lengths.is_empty() {
                damage.facts.in_ext4 &= !self.is_flushed_by_ext4(*file, &damage, &lost_entries);
                files.insert(*file, damage);
            }
        }

        Damage {
            entries: self.facts_of(&lost_entries, now_ns),
            files,
        }
    }

    fn lost_entries(&self, chosen: &ByPosition<'_>) -> BTreeSet<Position> {
        let mut lost = BTreeSet::new();
        for entry in self.journal.entries().rev() {
            let mut own = chosen.get(&entry.position).into_iter().flatten();
            let is_chosen = own.any(|loss| matches!(loss, Loss::Entry { .. }));

            // A lost entry also discards each later growth of a file, and so an earlier entry that waits for that file's data.
            let lacks_length = entry
                .flushes_before
                .is_some_and(|flush| lost.first().is_some_and(|first| *first < flush));

            if is_chosen || lacks_length || self.lacks_data(entry, chosen) {
                lost.insert(entry.position);
            }
        }

        if !self.model.keeps_order() {
            return self.journal.with_dependents(&lost);
        }
        let positions = self.journal.entries().map(|entry| entry.position);
        positions
            .filter(|position| lost.first().is_some_and(|first| first <= position))
            .collect()
    }

    /// Returns true if a chosen loss concerns data that reaches the disk no later than this entry.
    fn lacks_data(&self, entry: &Entry<F, U>, chosen: &ByPosition<'_>) -> bool {
        let Some(unsynced) = self.files.get(&entry.step.subject()) else {
            return false;
        };
        if let Some(hole) = unsynced.hole_at(entry.position) {
            let mut own = chosen.get(&entry.position).into_iter().flatten();
            return own.any(|loss| discards_any(loss, &ByteSet::from_iter([hole.clone()])));
        }
        let Some(flush) = entry.flushes_before else {
            return false;
        };

        let protected = unsynced.new_blocks_before(flush);
        let earlier = unsynced.changes.iter().take_while(|it| it.position < flush);
        let mut losses = earlier.filter_map(|it| chosen.get(&it.position)).flatten();
        losses.any(|loss| discards_any(loss, &protected))
    }

    /// Returns true if `auto_da_alloc` rules this damage out, because the step that waits for the file's data survives.
    fn is_flushed_by_ext4(
        &self,
        file: F,
        damage: &FileDamage<B>,
        lost_entries: &BTreeSet<Position>,
    ) -> bool {
        let unsynced = &self.files[&file];
        let Some(flush) = unsynced.flushed_by else {
            return false;
        };
        let mut lost = lost_entries
            .range(..=flush)
            .filter_map(|at| self.journal.at(*at));
        if lost.any(|entry| entry.step.subject() == file) {
            return false;
        }

        let protected = unsynced.new_blocks_before(flush);
        let mut lost_bytes = damage.writes.range(..flush).flat_map(|(_, bytes)| bytes);
        damage.lengths.range(..flush).next().is_some()
            || lost_bytes.any(|bytes| !protected.within(bytes).is_empty())
    }

    fn facts_of(&self, lost: &BTreeSet<Position>, now_ns: u64) -> BTreeMap<Position, LossFacts> {
        let mut all = BTreeMap::new();
        let mut is_in_order = true;
        for entry in self.journal.entries().rev() {
            if !lost.contains(&entry.position) {
                is_in_order = false;
                continue;
            }

            let in_journaled = is_in_order && Some(entry.at_ns) > self.committed_ns;
            let facts = LossFacts {
                in_journaled,
                in_ext4: in_journaled && now_ns < entry.at_ns + EXT4_COMMITS_NS,
                ..LossFacts::default()
            };
            all.insert(entry.position, facts);
        }
        all
    }

    /// Returns true if the disk has all the data again that it had at an earlier time: no later sync, entry or overwrite survives.
    pub fn is_rewound_to(&self, time_ns: u64, damage: &Damage<F, B>, now_ns: u64) -> bool {
        let mut entries = self.journal.entries().filter(|it| it.at_ns >= time_ns);
        let keeps_overwrite = |file: &F, change: &Pending<B>| {
            let Effect::Write {
                bytes, old_length, ..
            } = &change.effect
            else {
                return false;
            };
            let of_file = damage.files.get(file);
            let lost = of_file.and_then(|it| it.writes.get(&change.position));
            let lost = ByteSet::from_iter(lost.into_iter().flatten().cloned());
            bytes.start < *old_length && !lost.gaps(&common(bytes, &(0..*old_length))).is_empty()
        };

        // The journal no longer has the entries that a sync or their age has committed.
        self.last_sync_ns < time_ns
            && now_ns < time_ns + EXT4_COMMITS_NS
            && entries.all(|entry| damage.entries.contains_key(&entry.position))
            && self.files.iter().all(|(file, unsynced)| {
                let mut later = unsynced.changes.iter().filter(|it| it.at_ns >= time_ns);
                !later.any(|change| keeps_overwrite(file, change))
            })
    }

    /// Returns true if the model also lets a file keep all its data and its length, beside the rest of this damage.
    pub fn can_stay_intact(&self, file: F, damage: &Damage<F, B>) -> bool {
        let is_own = |entry: &&Entry<F, U>| matches!(entry.step, Step::Resized(it) if it == file);
        let lost = damage.entries.keys().filter_map(|at| self.journal.at(*at));
        let mut later = lost.skip_while(is_own);
        let Some(first) = later.next().filter(|_| self.model.keeps_order()) else {
            return true;
        };

        // A new length is an entry of the journal too, so it cannot pass an entry that is lost.
        let grown = damage.files.get(&file).and_then(|it| it.grown.last());
        grown < Some(&first.position) && !later.any(|entry| is_own(&entry))
    }
}

/// Returns true if a loss discards a length, or any of these bytes.
fn discards_any(loss: &Loss, bytes: &ByteSet) -> bool {
    match loss {
        Loss::Bytes { bytes: lost, .. } => !bytes.within(lost).is_empty(),
        Loss::Growth { .. } => true,
        Loss::Entry { .. } | Loss::Tail { .. } => false,
    }
}

/// Follows the changes of a file in order, and applies the rules by which one loss causes another.
struct Spread<'a, B> {
    model: DiskModel,
    chosen: &'a ByPosition<'a>,
    lost_entries: &'a BTreeSet<Position>,
    /// Sectors that have an earlier content, so that all later writes to them are lost too.
    old_sectors: ByteSet,
    /// The length on the disk, once a change of the length is lost. No later growth survives then.
    length: Option<u64>,
    /// The length beyond which ext4 does not grow the file, because the data there is lost.
    limit: u64,
    has_lost_resize: bool,
    damage: FileDamage<B>,
}

impl<'a, B: Clone> Spread<'a, B> {
    fn new(
        model: DiskModel,
        chosen: &'a ByPosition<'a>,
        lost_entries: &'a BTreeSet<Position>,
    ) -> Self {
        Spread {
            model,
            chosen,
            lost_entries,
            old_sectors: ByteSet::default(),
            length: None,
            limit: u64::MAX,
            has_lost_resize: false,
            damage: FileDamage {
                restored: Vec::new(),
                old_blocks: Vec::new(),
                writes: BTreeMap::new(),
                lengths: BTreeSet::new(),
                grown: BTreeSet::new(),
                length_before: 0,
                length_after: 0,
                has_failed_sync: false,
                continued_since_ns: None,
                facts: LossFacts::default(),
            },
        }
    }

    fn through(mut self, unsynced: &Unsynced<B>) -> FileDamage<B> {
        let mut all = Vec::from_iter(unsynced.failed.iter().map(|change| (change, true)));
        all.extend(unsynced.changes.iter().map(|change| (change, false)));
        all.sort_by_key(|(change, _)| change.position);

        // Forwards: find what else each loss discards.
        let mut lost = Vec::new();
        for (change, has_failed) in all {
            lost.push((change, self.next(change, has_failed)));
        }

        // Backwards: restore the old content. A cut that survives has freed all that came before it.
        let mut damage = self.damage;
        damage.continued_since_ns = unsynced.continued_since_ns();
        let mut uncut = 0..u64::MAX;
        for (change, ranges) in lost.into_iter().rev() {
            if let Effect::Resize { to, .. } = change.effect
                && !damage.lengths.contains(&change.position)
            {
                uncut.end = uncut.end.min(to);
            }
            let parts = ranges.iter().map(|range| common(range, &uncut));
            for part in parts.filter(|part| !part.is_empty()) {
                damage.restored.push((part, change.before.clone()));
            }
        }

        let length = self.length.unwrap_or(unsynced.length);
        damage.length_before = unsynced.length;
        damage.length_after = length;

        let appends = damage.grown.iter().filter_map(|at| damage.writes.get(at));
        damage.facts.ends_in_zeros = appends
            .flatten()
            .any(|bytes| bytes.start < length && length <= bytes.end);
        damage.facts.has_old_blocks = !damage.old_blocks.is_empty();
        damage.facts.in_journaled = true;
        // ext4 commits the length of an append whose pages it has failed to write.
        damage.facts.in_ext4 =
            self.model == DiskModel::Ext4 || length <= self.limit || damage.has_failed_sync;
        damage
    }

    /// Returns the bytes that get their earlier content back.
    fn next(&mut self, change: &Pending<B>, has_failed: bool) -> Vec<Range<u64>> {
        let position = change.position;
        match &change.effect {
            Effect::Write {
                bytes, old_length, ..
            } => {
                if has_failed {
                    self.lose_sectors(bytes);
                    self.damage.has_failed_sync = true;
                }
                self.write(position, bytes, *old_length)
            }
            Effect::Growth { from, to } => {
                self.growth(position, *from, *to);
                Vec::new()
            }
            Effect::Resize { from, to } => Vec::from_iter(self.resize(position, *from, *to)),
        }
    }

    fn chosen_at(&self, position: Position) -> &'a [&'a Loss] {
        self.chosen.get(&position).map_or(&[], Vec::as_slice)
    }

    fn write(
        &mut self,
        position: Position,
        bytes: &Range<u64>,
        old_length: u64,
    ) -> Vec<Range<u64>> {
        // Only a punched hole is both a write and an entry. The pages that it frees belong to the entry.
        if self.lost_entries.contains(&position) {
            self.lose_sectors(&(bytes.start.next_multiple_of(PAGE)..bytes.end / PAGE * PAGE));
        }

        for loss in self.chosen_at(position) {
            let Loss::Bytes {
                bytes: lost,
                leaves_old_blocks,
                ..
            } = loss
            else {
                continue;
            };
            let lost = common(lost, bytes);
            self.lose_sectors(&lost);

            let is_torn = !lost.is_empty() && lost.start > bytes.start;
            self.damage.facts.tears_page |= is_torn && !lost.start.is_multiple_of(PAGE);

            // Without an fsync, POSIX promises nothing about any byte behind the old end of the file.
            let appended = common(&lost, &(old_length..u64::MAX));
            if *leaves_old_blocks && !appended.is_empty() {
                self.damage.old_blocks.push(appended);
            }
        }

        // With `data=ordered`, the length on the disk covers only new blocks that were written.
        let lost = self.old_sectors.within(bytes);
        let new_blocks = old_length.next_multiple_of(PAGE);
        if let Some(first) = lost.iter().find(|range| range.end > new_blocks) {
            let end = whole_blocks(first, PAGE).start.max(old_length);
            self.limit = self.limit.min(end);
        }

        // Btrfs refers to the new page only in a transaction that also has the earlier resize.
        let inside = common(bytes, &(0..self.length.unwrap_or(0)));
        self.damage.facts.tears_page |= self.has_lost_resize
            && !inside.is_empty()
            && !self.old_sectors.gaps(&inside).is_empty();

        if !lost.is_empty() {
            let of_write = self.damage.writes.entry(position).or_default();
            of_write.extend(lost.iter().cloned());
        }
        lost
    }

    fn lose_sectors(&mut self, bytes: &Range<u64>) {
        if !bytes.is_empty() {
            self.old_sectors.insert(whole_blocks(bytes, SECTOR));
        }
    }

    fn growth(&mut self, position: Position, from: u64, to: u64) {
        self.damage.grown.insert(position);

        // A new length is an entry of the journal too, so it cannot pass an entry that is lost.
        let first_lost_entry = self.lost_entries.first();
        let is_behind_loss =
            self.model.keeps_order() && first_lost_entry.is_some_and(|lost| *lost < position);
        let mut length = match self.model {
            _ if is_behind_loss => from,
            DiskModel::Ext4 => self.limit,
            DiskModel::Common | DiskModel::Journaled | DiskModel::Posix => to,
        };
        for loss in self.chosen_at(position) {
            if let Loss::Growth { length: kept, .. } = loss {
                length = length.min(*kept);
            }
        }

        if length < to {
            self.length.get_or_insert(length.max(from));
        }
        if self.length.is_some() {
            self.damage.lengths.insert(position);
        }
    }

    /// Returns the bytes that a lost cut brings back.
    fn resize(&mut self, position: Position, from: u64, to: u64) -> Option<Range<u64>> {
        self.has_lost_resize |= self.lost_entries.contains(&position);
        if !self.has_lost_resize {
            self.length = None;
            self.limit = u64::MAX;
            return None;
        }

        self.length.get_or_insert(from);
        self.damage.lengths.insert(position);
        if to >= from {
            return None;
        }

        // Btrfs changes no page in place.
        let has_zeroed_tail = self.chosen_at(position).contains(&&Loss::Tail { position });
        let mut start = to;
        if has_zeroed_tail && !to.is_multiple_of(PAGE) {
            start = to.next_multiple_of(PAGE);
            self.damage.facts.tears_page = true;
        }

        // Writes after a cut go to new blocks, which the file gets only together with that cut.
        self.lose_sectors(&(start..u64::MAX));
        Some(start..from)
    }
}
