//! Facts about log entries, by index. A long run has millions, so they are packed.

use std::collections::BTreeMap;

use crate::packed::Packed;
use crate::whitebox::{Node, Place};

/// `N` words for each index, and the place in the evidence that first showed them.
#[derive(Clone, Debug)]
pub(super) struct Table<const N: usize> {
    /// Rows are in the order of their arrival. Consecutive indices that arrived in order form a stretch, and complete
    /// evidence has only one. This maps the first index of a stretch to its first row and its length.
    stretches: BTreeMap<u64, (usize, u64)>,
    words: [Packed; N],
    nodes: Packed,
    lines: Packed,
    times: Packed,
}

impl<const N: usize> Default for Table<N> {
    fn default() -> Self {
        Table {
            stretches: BTreeMap::new(),
            words: std::array::from_fn(|_| Packed::default()),
            nodes: Packed::default(),
            lines: Packed::default(),
            times: Packed::default(),
        }
    }
}

impl<const N: usize> Table<N> {
    /// Returns the words of an index. O(log stretches).
    pub(super) fn get(&self, index: u64) -> Option<[u64; N]> {
        let row = self.row(index)?;
        Some(self.words.each_ref().map(|words| words.get(row)))
    }

    /// Returns the place that first showed an index. O(log stretches).
    pub(super) fn place(&self, index: u64) -> Option<Place> {
        let row = self.row(index)?;
        Some(Place {
            node: Node(self.nodes.get(row) as u16),
            line: self.lines.get(row),
            at_ns: self.times.get(row),
        })
    }

    /// Returns the words of an index. If it has none yet, it gets these. Amortized O(log stretches).
    pub(super) fn get_or_insert(&mut self, index: u64, words: [u64; N], place: Place) -> [u64; N] {
        if let Some(known) = self.get(index) {
            return known;
        }
        let row = self.nodes.len();
        match self.stretches.range_mut(..index).next_back() {
            Some((first, (from, length)))
                if index - first == *length && (row - *from) as u64 == *length =>
            {
                *length += 1
            }
            _ => drop(self.stretches.insert(index, (row, 1))),
        }
        for (column, word) in self.words.iter_mut().zip(words) {
            column.push(word);
        }
        self.nodes.push(place.node.0.into());
        self.lines.push(place.line);
        self.times.push(place.at_ns);
        words
    }

    fn row(&self, index: u64) -> Option<usize> {
        let last = self
            .stretches
            .last_key_value()
            .filter(|(first, _)| **first <= index);
        let (first, (row, length)) = last.or_else(|| self.stretches.range(..=index).next_back())?;
        (index - first < *length).then(|| row + (index - first) as usize)
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn a_table_answers_like_a_map(stretches in prop::collection::vec((0..200_u64, 1..40_u64), 0..20)) {
            let (mut table, mut map) = (Table::default(), BTreeMap::new());
            let indices = stretches.into_iter().flat_map(|(first, length)| first..first + length);
            for (line, index) in (0..).zip(indices.chain([u64::MAX, 1 << 61])) {
                let place = Place { node: Node(line as u16 % 3), line, at_ns: 1000 * line };
                let (first, _) = *map.entry(index).or_insert(([line, !line], place));
                prop_assert_eq!(table.get_or_insert(index, [line, !line], place), first);
            }
            for index in (0..250).chain([u64::MAX, 1 << 61]) {
                prop_assert_eq!(table.get(index).zip(table.place(index)), map.get(&index).copied());
            }
        }
    }
}
