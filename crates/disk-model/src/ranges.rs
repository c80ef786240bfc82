//! Arithmetic on ranges of bytes.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::PAGE;

/// Returns the bytes that are in both ranges.
pub fn common(one: &Range<u64>, other: &Range<u64>) -> Range<u64> {
    let start = one.start.max(other.start);
    start..one.end.min(other.end).max(start)
}

/// Extends a range to whole blocks of this size.
pub fn whole_blocks(bytes: &Range<u64>, block: u64) -> Range<u64> {
    let end = bytes.end.checked_next_multiple_of(block);
    bytes.start - bytes.start % block..end.unwrap_or(u64::MAX)
}

/// Returns the numbers of the pages that have these bytes.
pub fn pages_of(bytes: &Range<u64>) -> Range<u64> {
    if bytes.is_empty() {
        return 0..0;
    }
    bytes.start / PAGE..bytes.end.div_ceil(PAGE)
}

/// A set of bytes, as the ends of its ranges by their starts. No two ranges touch.
#[derive(Clone, Debug, Default)]
pub(crate) struct ByteSet(BTreeMap<u64, u64>);

impl ByteSet {
    pub(crate) fn insert(&mut self, mut bytes: Range<u64>) {
        if bytes.is_empty() {
            return;
        }
        while let Some((&start, &end)) = self.0.range(..=bytes.end).next_back()
            && end >= bytes.start
        {
            self.0.remove(&start);
            bytes = bytes.start.min(start)..bytes.end.max(end);
        }
        self.0.insert(bytes.start, bytes.end);
    }

    /// Returns the parts of a range that are in the set, in ascending order.
    pub(crate) fn within(&self, bytes: &Range<u64>) -> Vec<Range<u64>> {
        let before = self.0.range(..bytes.start).next_back();
        let inside = self.0.range(bytes.start..bytes.end.max(bytes.start));

        let parts = before.into_iter().chain(inside);
        parts
            .map(|(start, end)| common(&(*start..*end), bytes))
            .filter(|part| !part.is_empty())
            .collect()
    }

    /// Returns the parts of a range that are not in the set, in ascending order.
    pub(crate) fn gaps(&self, bytes: &Range<u64>) -> Vec<Range<u64>> {
        let mut gaps = Vec::new();
        let mut start = bytes.start;
        for part in self.within(bytes) {
            gaps.push(start..part.start);
            start = part.end;
        }
        gaps.push(start..bytes.end);

        gaps.retain(|gap| !gap.is_empty());
        gaps
    }
}

impl FromIterator<Range<u64>> for ByteSet {
    fn from_iter<T: IntoIterator<Item = Range<u64>>>(ranges: T) -> ByteSet {
        let mut set = ByteSet::default();
        for bytes in ranges {
            set.insert(bytes);
        }
        set
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn a_set_has_exactly_the_bytes_of_its_ranges() {
        for seed in 0..300 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let [asked, inserted @ ..] = [(); 6].map(|()| {
                let start = rng.random_range(0..40);
                start..start + rng.random_range(0..12)
            });
            let set = ByteSet::from_iter(inserted.clone());

            let (inside, outside): (Vec<u64>, Vec<u64>) = asked
                .clone()
                .partition(|byte| inserted.iter().any(|range| range.contains(byte)));
            let found = Vec::from_iter(set.within(&asked).into_iter().flatten());
            assert_eq!(found, inside, "seed {seed}");
            let missing = Vec::from_iter(set.gaps(&asked).into_iter().flatten());
            assert_eq!(missing, outside, "seed {seed}");
        }
    }
}
