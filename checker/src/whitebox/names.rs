//! Ids of the entries that a log has, or once had.

use std::collections::BTreeMap;

use crate::whitebox::Id;

/// Ids of the entries in a log. A new entry replaces the one at its index and all after it.
///
/// Most neighbours have the same term, so the log is stored as one item for each change of the term.
#[derive(Clone, Debug, Default)]
pub(super) struct Names {
    /// Index of the first entry.
    first: u64,
    /// Index after the last entry.
    end: u64,
    /// Index and term of each entry whose term differs from that of the entry before it.
    changes: Vec<Id>,
    /// Entries that were replaced or dropped, as ranges that do not overlap: the last index of each,
    /// by term and first index.
    replaced: BTreeMap<(u64, u64), u64>,
}

impl Names {
    /// Returns the term of the entry at `index`, or `None` if there is no such entry. O(log terms).
    pub(super) fn term(&self, index: u64) -> Option<u64> {
        if index < self.first || index >= self.end {
            return None;
        }
        // Most questions are about the end of the log.
        let change = match self.changes.last() {
            Some(last) if last.index <= index => last,
            _ => &self.changes[self.changes.partition_point(|change| change.index <= index) - 1],
        };
        Some(change.term)
    }

    /// Returns true if the log has this entry.
    pub(super) fn has(&self, id: Id) -> bool {
        self.term(id.index) == Some(id.term)
    }

    /// Returns true if the log has, or ever had, this entry.
    pub(super) fn ever_had(&self, id: Id) -> bool {
        let before = || self.replaced.range(..=(id.term, id.index)).next_back();
        let was_replaced =
            || before().is_some_and(|((term, _), last)| *term == id.term && *last >= id.index);
        self.has(id) || was_replaced()
    }

    /// Returns the last entry.
    pub(super) fn last(&self) -> Option<Id> {
        let term = self.changes.last()?.term;
        let index = self.end - 1;
        Some(Id { index, term })
    }

    /// Returns the index of the first entry, or of the next one if the log is empty.
    pub(super) fn first(&self) -> u64 {
        self.first
    }

    /// Adds an entry, which replaces the entry at its index and all after it. Returns the number of
    /// replaced entries. After a gap the log starts anew with this entry, because the evidence for
    /// earlier ones is missing.
    pub(super) fn put(&mut self, id: Id) -> u64 {
        let dropped = if self.changes.is_empty() || id.index < self.first || id.index > self.end {
            let dropped = self.end - self.first;
            self.begin(id.index);
            dropped
        } else {
            self.cut(id.index)
        };
        if self.changes.last().is_none_or(|last| last.term != id.term) {
            self.changes.push(id);
        }
        self.end = id.index.saturating_add(1);
        dropped
    }

    /// Drops all entries from `index` on, and returns their number.
    pub(super) fn cut(&mut self, index: u64) -> u64 {
        let from = index.clamp(self.first, self.end);
        let dropped = self.end - from;
        while self.end > from
            && let Some(change) = self.changes.last().copied()
        {
            let first = change.index.max(from);
            self.note_replaced(change.term, first, self.end - 1);
            self.end = first;
            if first == change.index {
                self.changes.pop();
            }
        }
        dropped
    }

    fn note_replaced(&mut self, term: u64, mut first: u64, mut last: u64) {
        while let Some((known, end)) = self.replaced.range(..=(term, last)).next_back()
            && known.0 == term
            && *end >= first
        {
            let known = *known;
            (first, last) = (first.min(known.1), last.max(*end));
            self.replaced.remove(&known);
        }
        self.replaced.insert((term, first), last);
    }

    /// Starts the log anew at index `first`. `ever_had` still finds the old entries.
    pub(super) fn begin(&mut self, first: u64) {
        self.cut(self.first);
        self.changes.clear();
        (self.first, self.end) = (first, first);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        /// Compares the ranges with a list of single entries.
        #[test]
        fn ranges_answer_like_single_entries(steps in prop::collection::vec((0..8_u8, 1..12_u64, 1..4_u64), 0..60)) {
            let mut names = Names::default();
            let (mut log, mut replaced) = (Vec::<Id>::new(), BTreeSet::<Id>::new());
            for (step, index, term) in steps {
                let (first, end) = (names.first(), log.last().map_or(0, |last| last.index + 1));
                let is_new = log.is_empty() || index < first || index > end;
                let from = if step == 0 || (step > 1 && is_new) { 0 } else { index };
                let dropped: Vec<Id> = log.extract_if(.., |id| id.index >= from).collect();
                replaced.extend(&dropped);
                match step {
                    0 => names.begin(index),
                    1 => prop_assert_eq!(names.cut(index), dropped.len() as u64),
                    _ => {
                        log.push(Id { index, term });
                        prop_assert_eq!(names.put(Id { index, term }), dropped.len() as u64);
                    }
                }
                prop_assert_eq!(names.last(), log.last().copied());
                for id in (0..13).flat_map(|index| (0..5).map(move |term| Id { index, term })) {
                    prop_assert_eq!(names.has(id), log.contains(&id));
                    prop_assert_eq!(names.ever_had(id), log.contains(&id) || replaced.contains(&id));
                }
            }
        }
    }

    #[test]
    fn an_entry_replaces_all_behind_it_and_is_remembered() {
        let mut names = Names::default();
        for index in 1..=5 {
            names.put(Id::new(index, 1));
        }
        assert_eq!(names.put(Id::new(3, 2)), 3);
        assert_eq!(names.last(), Some(Id::new(3, 2)));
        assert!(names.ever_had(Id::new(5, 1)) && !names.has(Id::new(5, 1)));
        assert!(!names.ever_had(Id::new(6, 1)));
    }

    #[test]
    fn a_log_may_begin_anywhere_and_anew() {
        let mut names = Names::default();
        names.put(Id::new(100, 3));
        names.put(Id::new(101, 3));
        assert_eq!(names.term(99), None);
        names.begin(200);
        assert_eq!((names.last(), names.first()), (None, 200));
        assert!(names.ever_had(Id::new(101, 3)));
    }
}
