//! Padded values, of which a reader can check every byte.
//!
//! A padded value names its number and its size, and its filler follows from both. So a reader needs no setting.
//!
//! ```
//! use protocol::padding::{pad, unpad};
//!
//! let stored = pad("k0", 17, 4096);
//! assert!(stored.starts_with("v17_4096_"));
//! assert_eq!(unpad("k0", stored.as_bytes()), Ok(17));
//! assert!(unpad("k0", &stored.as_bytes()[..512]).is_err());
//! ```

use crate::TORN;

/// Largest size that the harness asks for, in bytes.
pub const LARGEST: usize = 1_000_000;

/// First character of a padded value. Without it, a value that was cut early would read as a plain number.
pub const MARK: char = 'v';

/// These need no quoting in SQL, JSON or a URL. Servers log values, and without vowels none spells a word such as `PANIC`.
const LETTERS: &[u8] = b"0123456789bcdfghjklmnpqrstvwxzBCDFGHJKLMNPQRSTVWXZ";

/// Number of bytes that a description of damage quotes. Every heading is shorter.
const QUOTED: usize = 48;

/// Returns the text to store for a number. It has `size` bytes, or more if its heading needs them. Size 0 gives the plain
/// number. With any other size, [some values are empty](is_empty).
pub fn pad(key: &str, number: i64, size: usize) -> String {
    if size == 0 {
        number.to_string()
    } else if is_empty(key, number) {
        String::new()
    } else {
        padded(number, size)
    }
}

/// Returns true for a value that is stored as no bytes at all, which databases tend to mistake for a deleted key.
///
/// An empty value cannot say which write it is, so its key must. That holds for lasting writes, and every eighth is empty.
pub fn is_empty(key: &str, number: i64) -> bool {
    number_if_empty(key) == Some(number)
}

fn number_if_empty(key: &str) -> Option<i64> {
    lasting_number(key).filter(|number| number % 8 == 0)
}

fn lasting_number(key: &str) -> Option<i64> {
    key.strip_prefix("lasting-")?.parse().ok()
}

/// Returns the size of a lasting write that tests how a library stores [large values](large_size_of_number).
pub fn large_size(key: &str) -> Option<usize> {
    large_size_of_number(lasting_number(key)?)
}

/// Returns the size of the write with this number, if it is a large one. Every eighth write spans a whole page, and every fourth of
/// those is too long for a length of 16 bits.
pub fn large_size_of_number(number: i64) -> Option<usize> {
    match number {
        number if number % 32 == 11 => Some(70_000),
        number if number % 8 == 3 => Some(9000),
        _ => None,
    }
}

fn padded(number: i64, size: usize) -> String {
    let heading = format!("{MARK}{number}_{size}_");
    let seed = number.cast_unsigned() ^ (size as u64).rotate_right(20);
    let filler = filler(seed, size.saturating_sub(heading.len()));
    heading + &filler
}

/// Returns random letters and digits. No compression saves more than 30 % of them.
pub fn filler(seed: u64, length: usize) -> String {
    let mut bytes = vec![0; length];
    let mut state = seed;

    for chunk in bytes.chunks_mut(8) {
        // Steele, Lea and Flood, "Fast splittable pseudorandom number generators", 2014.
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut random = (state ^ (state >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        random = (random ^ (random >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        random ^= random >> 31;

        for (byte, drawn) in chunk.iter_mut().zip(random.to_le_bytes()) {
            *byte = LETTERS[usize::from(drawn) * LETTERS.len() / 256];
        }
    }
    String::from_utf8(bytes).unwrap_or_default()
}

/// Returns the number of a stored value, plain or padded to any size.
///
/// # Errors
/// No write has stored these bytes. The text says where they go wrong.
pub fn unpad(key: &str, stored: &[u8]) -> Result<i64, String> {
    if stored.is_empty() {
        return number_if_empty(key).ok_or_else(|| "it is empty".into());
    }
    if let Some(plain) = str::from_utf8(stored)
        .ok()
        .and_then(|text| text.parse().ok())
    {
        return Ok(plain);
    }

    let length = stored.len();
    let quote = |from: usize| String::from_utf8_lossy(&stored[from..length.min(from + QUOTED)]);
    let Some((number, size)) = heading(&quote(0)) else {
        return Err(format!("its {length} bytes begin with {:?}", quote(0)));
    };

    let written = padded(number, size);
    if written.as_bytes() == stored {
        return Ok(number);
    }
    let mut pairs = written.bytes().zip(stored);
    Err(match pairs.position(|(wanted, found)| wanted != *found) {
        Some(at) => format!(
            "it begins as the write of {number}, but has {:?} at byte {at}",
            quote(at)
        ),
        None => format!(
            "it has {length} bytes, but the write of {number} had {}",
            written.len()
        ),
    })
}

fn heading(text: &str) -> Option<(i64, usize)> {
    let mut words = text.strip_prefix(MARK)?.split('_');
    let number = words.next()?.parse().ok()?;
    let size = words.next()?.parse().ok()?;
    (size <= LARGEST).then_some((number, size))
}

/// Does the same as [`unpad`], but reports damage as a client program must: with [`TORN`], and a line on standard error.
pub fn number(key: &str, stored: &[u8]) -> i64 {
    unpad(key, stored).unwrap_or_else(|damage| {
        // One write keeps the line whole in the log that all clients share.
        let line = format!("the value of {key} is torn or mixed: {damage}\n");
        eprint!("{line}");
        TORN
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn every_number_comes_back_at_every_size() {
        for number in [0, 7, -7, i64::MIN, i64::MAX] {
            for size in (0..70).chain([4096, LARGEST]) {
                let stored = pad("k", number, size);
                assert_eq!(unpad("k", stored.as_bytes()), Ok(number));
                assert!(stored.len() == size || (size..QUOTED).contains(&stored.len()));
            }
        }
    }

    #[test]
    fn every_cut_flip_and_mix_is_damage() {
        let whole = pad("k", 1234, 600).into_bytes();
        let other = pad("k", 1235, 600).into_bytes();

        for at in 0..whole.len() {
            assert!(unpad("k", &whole[..at]).is_err(), "an end at {at}");
            for bit in 0..8 {
                let mut flipped = whole.clone();
                flipped[at] ^= 1 << bit;
                assert!(unpad("k", &flipped).is_err(), "bit {bit} at {at}");
            }

            let mixed = [&whole[..at], &other[at..]].concat();
            let is_written = mixed == whole || mixed == other;
            assert_eq!(unpad("k", &mixed).is_ok(), is_written, "a seam at {at}");
        }
        assert!(unpad("k", &whole.repeat(2)).is_err());
        assert!(unpad("k", b"v1_99999999999999_").is_err());
    }

    #[test]
    fn only_a_value_that_its_key_names_is_empty() {
        assert_eq!(pad("lasting-16", 16, 100), "");
        assert_eq!(unpad("lasting-16", b""), Ok(16));
        assert_eq!(pad("lasting-16", 16, 0), "16");
        assert_eq!(pad("lasting-16", 24, 100).len(), 100);
        assert!(unpad("lasting-17", b"").is_err());
    }

    #[test]
    fn filler_repeats_neither_within_a_value_nor_between_values() {
        let all: String = (1..=4).map(|number| pad("k", number, 20_000)).collect();
        let pieces: BTreeSet<&[u8]> = all.as_bytes().windows(12).collect();
        assert_eq!(pieces.len(), all.len() - 11);
    }
}
