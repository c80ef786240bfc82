//! A list of words in which neighbours are close to each other, such as times or log indices. Each block stores its
//! smallest word, and the others as distances of as few bits as they need (frame of reference; Goldstein et al.,
//! "Compressing Relations and Indexes", ICDE 1998).

/// Number of words in a block. A block with distances of n bits then fills n words.
const BLOCK: usize = 64;

#[derive(Clone, Copy, Debug)]
struct Block {
    smallest: u64,
    /// Position of its first word in [`Packed::bits`].
    start: u32,
    /// Bits for each distance.
    width: u8,
}

/// A list of at most 2³² words that only grows.
#[derive(Clone, Debug, Default)]
pub(crate) struct Packed {
    blocks: Vec<Block>,
    bits: Vec<u64>,
    /// The words after the last full block.
    rest: Vec<u64>,
}

impl Packed {
    pub(crate) fn len(&self) -> usize {
        self.blocks.len() * BLOCK + self.rest.len()
    }

    /// Appends a word. Amortized O(1).
    pub(crate) fn push(&mut self, word: u64) {
        self.rest.push(word);
        if self.rest.len() == BLOCK {
            self.pack();
        }
    }

    /// Returns the word at a position below [`Packed::len`]. O(1).
    #[inline]
    pub(crate) fn get(&self, at: usize) -> u64 {
        let Some(block) = self.blocks.get(at / BLOCK) else {
            return self.rest[at - self.blocks.len() * BLOCK];
        };
        let bit = at % BLOCK * usize::from(block.width);
        let first = block.start as usize + bit / 64;
        let word = |at: usize| u128::from(self.bits.get(at).copied().unwrap_or(0));
        let both = word(first + 1) << 64 | word(first);
        block.smallest + (both >> (bit % 64) & ((1 << block.width) - 1)) as u64
    }

    fn pack(&mut self) {
        let smallest = self.rest.iter().copied().fold(u64::MAX, u64::min);
        let largest = self.rest.iter().copied().fold(0, u64::max);
        let width = (u64::BITS - (largest - smallest).leading_zeros()) as u8;
        let start = self.bits.len() as u32;
        self.blocks.push(Block {
            smallest,
            start,
            width,
        });
        let (mut waiting, mut count) = (0_u128, 0);
        for word in self.rest.drain(..) {
            waiting |= u128::from(word - smallest) << count;
            count += width;
            if count >= 64 {
                self.bits.push(waiting as u64);
                (waiting, count) = (waiting >> 64, count - 64);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn words_of_every_width_come_back(base: u64, words in prop::collection::vec(any::<u64>(), 0..200)) {
            for shift in 0..=64 {
                let words = words.iter().map(|word| base.wrapping_add(word.unbounded_shr(shift)));
                let mut packed = Packed::default();
                words.clone().for_each(|word| packed.push(word));
                prop_assert!((0..packed.len()).map(|at| packed.get(at)).eq(words));
            }
        }
    }

    #[test]
    fn consecutive_words_take_six_bits() {
        let mut packed = Packed::default();
        (0..640).for_each(|word| packed.push((1 << 50) + word));
        assert_eq!(packed.bits.len(), 60);
    }
}
