//! Columns for fields that only some events have.

use std::sync::OnceLock;

use smol_str::{SmolStr, format_smolstr};

use crate::packed::Packed;

/// The events that have a field. They are numbered in order, and a number is the event's row in a column.
#[derive(Clone, Debug, Default)]
struct Rows {
    /// For every 32 events: a bit for each one that has the field, and the row of the first of these.
    groups: Vec<(u32, u32)>,
    count: u32,
}

impl Rows {
    fn push(&mut self, event: usize) {
        self.groups.resize(event / 32 + 1, (0, self.count));
        self.groups[event / 32].0 |= 1 << (event % 32);
        self.count += 1;
    }

    #[inline]
    fn get(&self, event: usize) -> Option<usize> {
        let ((bits, first), bit) = (self.groups.get(event / 32)?, 1 << (event % 32));
        (bits & bit != 0).then(|| (first + (bits & (bit - 1)).count_ones()) as usize)
    }
}

/// A word for some events.
#[derive(Clone, Debug, Default)]
pub(super) struct Sparse {
    rows: Rows,
    words: Packed,
}

impl Sparse {
    /// Sets the word of an event after all others. Amortized O(1).
    pub(super) fn push(&mut self, event: usize, word: u64) {
        self.rows.push(event);
        self.words.push(word);
    }

    /// Returns the word of an event. O(1).
    #[inline]
    pub(super) fn get(&self, event: usize) -> Option<u64> {
        Some(self.words.get(self.rows.get(event)?))
    }
}

/// Number of names that [`Entries::name`] writes out at a time.
const PAGE: usize = 64;

/// Names of log entries. Almost every write has its own, so a name such as `5@3` is stored as two numbers.
#[derive(Clone, Debug, Default)]
pub(super) struct Entries {
    rows: Rows,
    indices: Packed,
    terms: Packed,
    /// The names of these entries, for callers that borrow one.
    pages: Vec<OnceLock<Box<[SmolStr]>>>,
    /// Names of any other form.
    other_rows: Rows,
    others: Vec<SmolStr>,
}

impl Entries {
    /// Sets the entry of an event after all others. Amortized O(1).
    pub(super) fn push(&mut self, event: usize, name: &str) {
        // These would not come back in the same spelling.
        let is_odd = name.starts_with(['0', '+']) || name.contains("@0") || name.contains("@+");
        let Some((index, term)) = parse(name).filter(|_| !is_odd) else {
            self.other_rows.push(event);
            return self.others.push(name.into());
        };
        self.pages.truncate(self.indices.len() / PAGE);
        self.pages.push(OnceLock::new());
        self.rows.push(event);
        self.indices.push(index);
        self.terms.push(term);
    }

    /// Returns index and term of an event's entry. O(1).
    #[inline]
    pub(super) fn id(&self, event: usize) -> Option<(u64, u64)> {
        match self.rows.get(event) {
            Some(row) => Some((self.indices.get(row), self.terms.get(row))),
            None => parse(self.other(event)?),
        }
    }

    /// Returns the name of an event's entry, which takes memory from now on. O(1).
    pub(super) fn name(&self, event: usize) -> Option<&SmolStr> {
        let Some(row) = self.rows.get(event) else {
            return self.other(event);
        };
        let rows = (row - row % PAGE..self.indices.len()).take(PAGE);
        let page = self.pages[row / PAGE].get_or_init(|| rows.map(|row| self.spell(row)).collect());
        page.get(row % PAGE)
    }

    /// Returns a copy of the name of an event's entry. O(1).
    pub(super) fn to_name(&self, event: usize) -> Option<SmolStr> {
        match self.rows.get(event) {
            Some(row) => Some(self.spell(row)),
            None => self.other(event).cloned(),
        }
    }

    fn other(&self, event: usize) -> Option<&SmolStr> {
        self.others.get(self.other_rows.get(event)?)
    }

    fn spell(&self, row: usize) -> SmolStr {
        format_smolstr!("{}@{}", self.indices.get(row), self.terms.get(row))
    }
}

fn parse(name: &str) -> Option<(u64, u64)> {
    let (index, term) = name.split_once('@')?;
    Some((index.parse().ok()?, term.parse().ok()?))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn events_keep_their_entries(names in prop::collection::vec(prop::option::of("[+0-9]{1,2}@[+0-9]{1,2}|[x@]?"), 0..600)) {
            let mut entries = Entries::default();
            for (event, name) in names.iter().enumerate() {
                name.iter().for_each(|name| entries.push(event, name));
                // A check may read while the history still grows.
                prop_assert_eq!(entries.name(event).map(SmolStr::as_str), name.as_deref());
            }
            for (event, name) in names.iter().map(Option::as_deref).enumerate() {
                prop_assert_eq!(entries.name(event).map(SmolStr::as_str), name);
                prop_assert_eq!(entries.to_name(event), name.map(SmolStr::new));
                prop_assert_eq!(entries.id(event), name.and_then(parse));
            }
        }
    }
}
