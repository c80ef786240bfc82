//! The unsynced changes of one file's data and length.

use std::collections::VecDeque;
use std::ops::Range;

use crate::ranges::{ByteSet, common, whole_blocks};
use crate::{PAGE, Position};

/// Unsynced data beyond which the kernel has written the older half back.
const MOST_BYTES: u64 = 64 << 20;

/// The same for the number of changes.
const MOST_CHANGES: usize = 16_384;

/// One unsynced change of a file. `B` has the content that the change has replaced, in the form of the model's user.
#[derive(Clone, Debug)]
pub struct Pending<B> {
    /// Position of its call.
    pub position: Position,
    /// The change.
    pub effect: Effect,
    /// The value that came with the call.
    pub before: B,
    pub(crate) at_ns: u64,
}

/// The effect of a call on a file.
#[derive(Clone, Debug)]
pub enum Effect {
    /// New data, or a punched hole.
    Write {
        /// The bytes that are still unsynced.
        bytes: Range<u64>,
        /// The length of the file before the call.
        old_length: u64,
        /// True if it was the first write into a hole or into reserved space.
        fills_hole: bool,
    },
    /// A write has made the file longer.
    Growth {
        /// The old length.
        from: u64,
        /// The new length.
        to: u64,
    },
    /// Another call has changed the length.
    Resize {
        /// The old length.
        from: u64,
        /// The new length.
        to: u64,
    },
}

/// The changes of one file that a power loss can undo.
#[derive(Clone, Debug)]
pub struct Unsynced<B> {
    /// The oldest first.
    pub(crate) changes: VecDeque<Pending<B>>,
    /// Writes whose sync has failed. The kernel writes such a page only if a program changes it again.
    pub(crate) failed: Vec<Pending<B>>,
    /// The length that programs see.
    pub(crate) length: u64,
    /// ext4 would have written the file's new blocks because of the call at this position, whatever the model is.
    pub(crate) flushed_by: Option<Position>,
    bytes: u64,
}

impl<B> Default for Unsynced<B> {
    fn default() -> Unsynced<B> {
        Unsynced {
            changes: VecDeque::new(),
            failed: Vec::new(),
            length: 0,
            flushed_by: None,
            bytes: 0,
        }
    }
}

impl<B: Clone> Unsynced<B> {
    /// Returns the changes that a sync can still make durable, the oldest first.
    pub fn changes(&self) -> &VecDeque<Pending<B>> {
        &self.changes
    }

    /// Returns true if every power loss discards some writes, because their sync has failed.
    pub fn has_failed_writes(&self) -> bool {
        !self.failed.is_empty()
    }

    /// Returns the position of the newest change.
    pub fn last_position(&self) -> Option<Position> {
        self.changes.back().map(|change| change.position)
    }

    /// Returns the time of the oldest change, if the file has only been continued: it has a durable beginning, it was not
    /// cut, and no sync has failed.
    pub(crate) fn continued_since_ns(&self) -> Option<u64> {
        let continues = |change: &Pending<B>| match &change.effect {
            Effect::Write {
                bytes,
                old_length,
                fills_hole,
            } => bytes.start > 0 || *old_length > 0 && !fills_hole,
            Effect::Growth { from, to } | Effect::Resize { from, to } => from <= to,
        };
        let oldest_ns = self.changes.iter().map(|change| change.at_ns).min();
        oldest_ns.filter(|_| self.failed.is_empty() && self.changes.iter().all(continues))
    }

    /// Returns the length that the file has on the disk.
    pub fn durable_length(&self) -> u64 {
        let first = self.changes.iter().find_map(|change| match change.effect {
            Effect::Growth { from, .. } | Effect::Resize { from, .. } => Some(from),
            Effect::Write { .. } => None,
        });
        first.unwrap_or(self.length)
    }

    /// Returns the earlier contents that turn these bytes into the ones on the disk, if they are restored in this order.
    pub fn replaced_within(&self, wanted: &Range<u64>) -> Vec<(Range<u64>, &B)> {
        let mut replaced = Vec::new();
        for change in self.failed.iter().chain(&self.changes) {
            let bytes = match &change.effect {
                Effect::Write { bytes, .. } => common(bytes, wanted),
                Effect::Resize { from, to } => common(&(*to..*from), wanted),
                Effect::Growth { .. } => continue,
            };
            if !bytes.is_empty() {
                replaced.push((change.position, bytes, &change.before));
            }
        }

        replaced.sort_by_key(|(position, ..)| std::cmp::Reverse(*position));
        Vec::from_iter(
            replaced
                .into_iter()
                .map(|(_, bytes, before)| (bytes, before)),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.changes.is_empty() && self.failed.is_empty()
    }

    pub(crate) fn push(&mut self, change: Pending<B>) {
        match &change.effect {
            Effect::Write {
                bytes, old_length, ..
            } => {
                self.length = *old_length;
                self.bytes += change.written_bytes();
                self.retry_failed(&whole_blocks(bytes, PAGE), change.at_ns);
            }
            Effect::Growth { to, .. } | Effect::Resize { to, .. } => self.length = *to,
        }
        self.changes.push_back(change);

        if self.bytes > MOST_BYTES || self.changes.len() > MOST_CHANGES {
            let middle = self.changes[self.changes.len() / 2].position;
            self.make_durable_before(middle + 1);
        }
    }

    /// Makes failed writes to these pages unsynced again.
    fn retry_failed(&mut self, pages: &Range<u64>, now_ns: u64) {
        for failed in std::mem::take(&mut self.failed) {
            if let Some(mut again) = failed.within(pages) {
                again.at_ns = now_ns;
                let later = self
                    .changes
                    .partition_point(|change| change.position < again.position);
                self.changes.insert(later, again);
            }
            self.failed.extend(failed.outside(pages));
        }
    }

    fn make_durable_before(&mut self, position: Position) {
        while let Some(oldest) = self.changes.front()
            && oldest.position < position
        {
            self.bytes = self.bytes.saturating_sub(oldest.written_bytes());
            if let Effect::Resize { to, .. } = oldest.effect {
                self.cut_failed(to);
            }
            self.changes.pop_front();
        }
    }

    /// Returns true if the oldest change was made before this time.
    pub(crate) fn is_older_than(&self, due_ns: u64) -> bool {
        self.changes.front().is_some_and(|old| old.at_ns < due_ns)
    }

    /// Makes the changes durable that the kernel has written back, because they are older than this time.
    pub(crate) fn age(&mut self, due_ns: u64) {
        let old = self.changes.iter().take_while(|old| old.at_ns < due_ns);
        if let Some(last) = old.last() {
            self.make_durable_before(last.position + 1);
        }
    }

    /// Makes the length durable that the file had after the call at this position.
    pub(crate) fn commit_length(&mut self, position: Position) {
        let mut shortest = u64::MAX;
        for change in std::mem::take(&mut self.changes).into_iter().rev() {
            match change.effect {
                _ if change.position > position => self.changes.push_front(change),
                Effect::Resize { to, .. } => shortest = shortest.min(to),
                Effect::Growth { .. } => {}
                // A durable cut has freed the blocks that the write had changed.
                Effect::Write { .. } => {
                    if let Some(rest) = change.within(&(0..shortest)) {
                        self.changes.push_front(rest);
                    }
                }
            }
        }
        self.cut_failed(shortest);
    }

    fn cut_failed(&mut self, length: u64) {
        let failed = std::mem::take(&mut self.failed);
        let rest = failed.iter().filter_map(|write| write.within(&(0..length)));
        self.failed = rest.collect();
    }

    /// Returns the pages that the writes before a position have given a block. `data=ordered` protects only those pages.
    pub(crate) fn new_blocks_before(&self, position: Position) -> ByteSet {
        let earlier = self.changes.iter().take_while(|it| it.position < position);
        earlier.map(Pending::new_blocks).collect()
    }

    /// Returns the pages that the call at this position has freed, if that call has punched a hole.
    pub(crate) fn hole_at(&self, position: Position) -> Option<Range<u64>> {
        let first = self.changes.partition_point(|it| it.position < position);
        let change = self.changes.get(first)?;
        let Effect::Write { bytes, .. } = &change.effect else {
            return None;
        };
        let freed = bytes.start.next_multiple_of(PAGE)..bytes.end / PAGE * PAGE;
        (change.position == position && !freed.is_empty()).then_some(freed)
    }

    /// Makes the content durable that these pages had before a position.
    pub(crate) fn commit_pages(&mut self, pages: &ByteSet, position: Position) {
        for change in std::mem::take(&mut self.changes) {
            match &change.effect {
                Effect::Write { bytes, .. } if change.position < position => {
                    let rest = pages.gaps(bytes);
                    self.changes
                        .extend(rest.iter().filter_map(|part| change.within(part)));
                }
                _ => self.changes.push_back(change),
            }
        }
        self.bytes = self.changes.iter().map(Pending::written_bytes).sum();
    }

    /// Makes the pages with these bytes durable, and a length that covers them. If that changes the length or the extents on the
    /// disk, returns the time of the last call that needs the change.
    pub(crate) fn sync(&mut self, bytes: &Range<u64>) -> Option<u64> {
        let mut newest_first = self.changes.iter().rev();
        let resize = newest_first.find(|change| matches!(change.effect, Effect::Resize { .. }));
        let mut metadata_ns = resize.map(|change| change.at_ns);
        if let Some(last) = resize {
            self.commit_length(last.position);
        }

        let pages = whole_blocks(bytes, PAGE);
        for mut change in std::mem::take(&mut self.changes) {
            let at_ns = Some(change.at_ns);
            match &mut change.effect {
                Effect::Write {
                    bytes, fills_hole, ..
                } => {
                    if *fills_hole && !common(bytes, &pages).is_empty() {
                        metadata_ns = metadata_ns.max(at_ns);
                    }
                    self.changes.extend(change.outside(&pages));
                }
                Effect::Growth { from, to } => {
                    if *from < bytes.end {
                        metadata_ns = metadata_ns.max(at_ns);
                    }
                    if *to > bytes.end {
                        *from = bytes.end.max(*from);
                        self.changes.push_back(change);
                    }
                }
                Effect::Resize { .. } => {}
            }
        }

        self.bytes = self.changes.iter().map(Pending::written_bytes).sum();
        metadata_ns
    }

    /// Records that a sync of these bytes has failed.
    pub(crate) fn fail(&mut self, bytes: &Range<u64>) {
        let pages = whole_blocks(bytes, PAGE);
        for change in std::mem::take(&mut self.changes) {
            if matches!(change.effect, Effect::Write { .. }) {
                self.failed.extend(change.within(&pages));
                self.changes.extend(change.outside(&pages));
            } else {
                self.changes.push_back(change);
            }
        }
    }
}

impl<B: Clone> Pending<B> {
    /// Returns the unsynced bytes of a write.
    pub fn written(&self) -> Option<&Range<u64>> {
        match &self.effect {
            Effect::Write { bytes, .. } => Some(bytes),
            Effect::Growth { .. } | Effect::Resize { .. } => None,
        }
    }

    /// Returns the part of a write that lies within these bytes.
    fn within(&self, range: &Range<u64>) -> Option<Pending<B>> {
        let inside = common(self.written()?, range);
        if inside.is_empty() {
            return None;
        }

        let mut part = self.clone();
        if let Effect::Write { bytes, .. } = &mut part.effect {
            *bytes = inside;
        }
        Some(part)
    }

    fn outside(&self, range: &Range<u64>) -> impl Iterator<Item = Pending<B>> + use<B> {
        let parts = [
            self.within(&(0..range.start)),
            self.within(&(range.end..u64::MAX)),
        ];
        parts.into_iter().flatten()
    }

    /// Returns the pages that had no block on the disk before this change.
    fn new_blocks(&self) -> Range<u64> {
        match &self.effect {
            Effect::Write {
                bytes,
                old_length,
                fills_hole,
            } => {
                let pages = whole_blocks(bytes, PAGE);
                let first_new = if *fills_hole { 0 } else { *old_length };
                common(&pages, &(first_new.next_multiple_of(PAGE)..u64::MAX))
            }
            Effect::Growth { .. } | Effect::Resize { .. } => 0..0,
        }
    }

    fn written_bytes(&self) -> u64 {
        self.written().map_or(0, |bytes| bytes.end - bytes.start)
    }
}
