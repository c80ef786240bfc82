//! The bytes of objects. Each piece of 512 bytes names its key, value, size and offset, so a reader can check every byte.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use protocol::padding;

use crate::store::{PART, Upload};

/// Size of the smallest object, which has room for any heading.
pub const SMALLEST: usize = 128;
/// Size of the largest object, unless `--value-size` asks for more.
pub const LARGEST: usize = PART + (1 << 20);

/// Distance between two headings. Disks tear writes at such sectors.
const PIECE: usize = 512;

/// Size of an object, and the way to store it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shape {
    pub size: usize,
    pub upload: Upload,
}

impl Shape {
    pub const SMALLEST: Shape = Shape {
        size: SMALLEST,
        upload: Upload::Single,
    };
}

/// Limits for the shapes of a run.
pub struct Sizes {
    pub least: usize,
    pub most: usize,
    pub has_multipart: bool,
}

impl Sizes {
    /// Chooses the shape of a value, the same in each run.
    ///
    /// Stores keep small objects with their metadata, and split large ones: Garage at 3 KiB and 1 MiB, MinIO at 128 KiB
    /// for each drive. Large objects are rare, because they cost as much as hundreds of small ones.
    pub fn shape(&self, key: &str, value: i64) -> Shape {
        if self.least > 0 && padding::is_empty(key, value) {
            return Shape {
                size: 0,
                upload: Upload::Single,
            };
        }

        let random = hash(key, value);
        let (sizes, upload) = match random % 256 {
            0 => (PART + 1..LARGEST, Upload::Multipart),
            1..3 => (1 << 19..3 << 19, Upload::Single),
            3..12 => (1 << 16..1 << 19, Upload::Single),
            12..28 => (SMALLEST..1 << 15, Upload::Multipart),
            28..140 => (1 << 12..1 << 15, Upload::Single),
            _ => (SMALLEST..1 << 12, Upload::Single),
        };
        let size = sizes.start + (random >> 32) as usize % sizes.len();

        Shape {
            size: size.min(self.most).max(self.least),
            upload: if self.has_multipart {
                upload
            } else {
                Upload::Single
            },
        }
    }
}

fn hash(key: &str, value: i64) -> u64 {
    let mut hasher = DefaultHasher::new();
    (key, value).hash(&mut hasher);
    hasher.finish()
}

/// Returns the object for a value.
pub fn of(key: &str, value: i64, size: usize) -> Vec<u8> {
    let mut bytes = padding::filler(hash(key, value), size).into_bytes();
    for (number, piece) in bytes.chunks_mut(PIECE).enumerate() {
        let heading = format!("{value} {size} {} {key}\n", number * PIECE);
        let length = heading.len().min(piece.len());
        piece[..length].copy_from_slice(&heading.as_bytes()[..length]);
    }
    bytes
}

/// Returns the value of an object.
///
/// # Errors
/// No write of this key has stored these bytes. The text says where they go wrong.
pub fn value_in(key: &str, bytes: &[u8]) -> Result<i64, String> {
    if bytes.is_empty() {
        return padding::unpad(key, bytes);
    }

    let first = heading(bytes);
    let mut words = first.split(' ');
    let value = words.next().and_then(|word| word.parse::<i64>().ok());
    let size = words.next().and_then(|word| word.parse::<usize>().ok());

    let Some((value, size)) = value.zip(size) else {
        return Err(format!("its {} bytes begin with {first:?}", bytes.len()));
    };
    if size != bytes.len() {
        return Err(format!(
            "it has {} bytes, but the write of {value} had {size}",
            bytes.len()
        ));
    }

    let expected = of(key, value, size);
    let mut pieces = bytes.chunks(PIECE).zip(expected.chunks(PIECE));
    match pieces.position(|(found, expected)| found != expected) {
        None => Ok(value),
        Some(piece) => Err(format!(
            "it begins as the write of {value}, but the piece at byte {} differs, and begins with {:?}",
            piece * PIECE,
            heading(&bytes[piece * PIECE..])
        )),
    }
}

fn heading(piece: &[u8]) -> String {
    let line = piece
        .iter()
        .take(SMALLEST)
        .take_while(|byte| **byte != b'\n');
    line.map(|byte| char::from(*byte)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_change_of_an_object_shows() {
        let whole = of("k", 7, 1300);
        assert_eq!(value_in("k", &whole), Ok(7));
        assert!(value_in("other", &whole).is_err());

        for at in 0..whole.len() {
            let mut flipped = whole.clone();
            flipped[at] ^= 1;
            assert!(value_in("k", &flipped).is_err(), "a bit at {at}");
            assert!(value_in("k", &whole[..at]).is_err(), "an end at {at}");
        }

        let mixed = [&whole[..PIECE], &of("k", 8, 1300)[PIECE..]].concat();
        let damage = value_in("k", &mixed).unwrap_err();
        assert!(damage.contains("\"8 1300 512 k\""), "{damage}");
    }

    #[test]
    fn shapes_vary_within_their_limits() {
        let shapes = |most, has_multipart| {
            let sizes = Sizes {
                least: 0,
                most,
                has_multipart,
            };
            Vec::from_iter((0..2000).map(|value| sizes.shape("k", value)))
        };

        let usual = shapes(LARGEST, true);
        let has_parts = |shape: &Shape| shape.size > PART && shape.upload == Upload::Multipart;
        assert!(usual.iter().any(has_parts) && usual.iter().any(|shape| shape.size < 1000));

        let is_plain = |shape: &Shape| shape.size <= 1000 && shape.upload == Upload::Single;
        assert!(shapes(1000, false).iter().all(is_plain));
    }
}
