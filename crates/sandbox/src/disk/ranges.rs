//! A set of bytes of a file.

use std::collections::BTreeMap;
use std::ops::Range;

/// Ranges that neither overlap nor touch, as a map from start to end.
#[derive(Debug, Default)]
pub(super) struct Ranges {
    ends: BTreeMap<u64, u64>,
    bytes: u64,
}

impl Ranges {
    /// Returns the number of bytes in the set.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(super) fn insert(&mut self, bytes: Range<u64>) {
        if bytes.is_empty() {
            return;
        }
        self.take(bytes.clone());
        self.bytes += bytes.end - bytes.start;

        let end = self.ends.remove(&bytes.end).unwrap_or(bytes.end);
        match self.ends.range_mut(..bytes.start).next_back() {
            Some((_, previous_end)) if *previous_end == bytes.start => *previous_end = end,
            _ => drop(self.ends.insert(bytes.start, end)),
        }
    }

    /// Removes these bytes. Returns those that were in the set, in ascending order.
    pub(super) fn take(&mut self, bytes: Range<u64>) -> Vec<Range<u64>> {
        let mut taken = Vec::new();

        while let Some(found) = self.first_from(bytes.start) {
            let common = found.start.max(bytes.start)..found.end.min(bytes.end);
            if common.is_empty() {
                break;
            }

            self.ends.remove(&found.start);
            for rest in [found.start..common.start, common.end..found.end] {
                if !rest.is_empty() {
                    self.ends.insert(rest.start, rest.end);
                }
            }
            self.bytes -= common.end - common.start;
            taken.push(common);
        }
        taken
    }

    /// Returns the range that has this byte, or else the next one.
    pub(super) fn first_from(&self, offset: u64) -> Option<Range<u64>> {
        let previous = self.ends.range(..=offset).next_back();
        let (start, end) = previous
            .filter(|(_, end)| **end > offset)
            .or_else(|| self.ends.range(offset..).next())?;
        Some(*start..*end)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn ranges_agree_with_a_set_of_single_bytes() {
        let mut rng = StdRng::seed_from_u64(1);
        let mut ranges = Ranges::default();
        let mut naive = BTreeSet::new();

        for _ in 0..5000 {
            let start = rng.random_range(0..60_u64);
            let bytes = start..start + rng.random_range(0..12_u64);
            if rng.random() {
                ranges.insert(bytes.clone());
                naive.extend(bytes);
            } else {
                let taken: Vec<u64> = ranges.take(bytes.clone()).into_iter().flatten().collect();
                let expected: Vec<u64> = bytes.filter(|byte| naive.remove(byte)).collect();
                assert_eq!(taken, expected);
            }

            assert_eq!(ranges.bytes(), naive.len() as u64);
            let next = naive.range(start..).next().copied();
            let found = ranges.first_from(start);
            assert_eq!(found.clone().map(|found| found.start.max(start)), next);
            assert!(found.is_none_or(|found| !naive.contains(&found.end)));
        }
    }
}
