//! The order in which a run reads and changes old keys.
//!
//! Time may run out, so each beginning of the order is spread over all keys. It needs no memory for millions of them.

/// Position of the first key that changes. The two before it are those that loaders tend to skip.
const FIRST_CHANGE: u32 = 2;

/// A permutation of the keys' numbers: the last key, the first one, and then all others in long strides.
#[derive(Clone, Copy, Debug)]
pub(super) struct Order {
    keys: u32,
    start: u64,
    stride: u64,
}

impl Order {
    pub(super) fn new(keys: u32, seed: u64) -> Order {
        let inner = inner_keys(keys);

        // Multiples of the golden ratio leave the smallest gaps. A stride without a common divisor reaches every key.
        let golden = (inner as f64 * 0.618_034) as u64;
        let stride = (golden..).find(|stride| common_divisor(*stride, inner) == 1);

        Order {
            keys,
            start: seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) % inner,
            stride: stride.unwrap_or(1),
        }
    }

    /// Returns the number of the key at a position.
    pub(super) fn number(self, position: u32) -> u32 {
        match position {
            0 => self.keys - 1,
            1 => 0,
            _ => {
                let offset = self.start + u64::from(position) * self.stride;
                1 + (offset % inner_keys(self.keys)) as u32
            }
        }
    }
}

/// Returns the position of the key that a run changes in its turn. Every second key stays as it was loaded.
pub(super) fn changed(turn: u32) -> u32 {
    FIRST_CHANGE + 2 * turn
}

/// Returns the most changes that stay within the first `keys` positions.
pub(super) fn most_changes(keys: u32) -> u32 {
    keys.saturating_sub(FIRST_CHANGE).div_ceil(2)
}

fn inner_keys(keys: u32) -> u64 {
    u64::from(keys.saturating_sub(2).max(1))
}

fn common_divisor(first: u64, second: u64) -> u64 {
    if second == 0 {
        first
    } else {
        common_divisor(second, first % second)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_key_comes_once() {
        for keys in 1..300 {
            let order = Order::new(keys, u64::from(keys) * 7);
            let mut numbers: Vec<u32> = (0..keys).map(|at| order.number(at)).collect();
            numbers.sort_unstable();

            assert!(numbers.into_iter().eq(0..keys), "{keys} keys");
        }
    }

    #[test]
    fn the_first_keys_are_spread_over_all() {
        let order = Order::new(10_000_000, 5);
        let mut numbers: Vec<u32> = (0..250).map(|at| order.number(at)).collect();
        numbers.sort_unstable();

        assert!(numbers.windows(2).all(|pair| pair[1] - pair[0] < 100_000));
    }
}
