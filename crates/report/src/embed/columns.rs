//! Columns of integers in a compact text format for the page: varints, deflated and encoded in
//! base64.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

/// Column of integers that is being written.
#[derive(Debug, Default)]
pub struct Column {
    bytes: Vec<u8>,
    last: u64,
}

impl Column {
    /// Writes a number for each item.
    pub fn of<T>(items: &[T], number: fn(&T) -> u64) -> Column {
        let mut column = Column::default();
        for item in items {
            column.push(number(item));
        }
        column
    }

    /// Appends a number in LEB128: seven bits per byte, the lowest bits first. The highest bit is
    /// set in all bytes but the last.
    pub fn push(&mut self, mut number: u64) {
        while number >= 0x80 {
            self.bytes.push(number as u8 | 0x80);
            number >>= 7;
        }
        self.bytes.push(number as u8);
    }

    /// Appends the difference from the previous number. The numbers must not decrease.
    pub fn push_rise(&mut self, number: u64) {
        self.push(number.saturating_sub(self.last));
        self.last = self.last.max(number);
    }

    /// Returns the bytes written so far.
    pub fn bytes(&self) -> &[u8] {
        &self.bytes
    }
}

/// Compresses the bytes with raw deflate (RFC 1951) and encodes them in base64. The level is 6 of
/// zlib, because higher levels take seconds longer and save only a few percent.
pub fn pack(bytes: &[u8]) -> String {
    STANDARD.encode(miniz_oxide::deflate::compress_to_vec(bytes, 6))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_leb128() {
        let mut column = Column::default();
        for number in [0, 127, 128, 300] {
            column.push(number);
        }
        assert_eq!(column.bytes(), [0, 127, 0x80, 1, 0xac, 2]);
        let mut column = Column::default();
        for number in [5, 5, 9] {
            column.push_rise(number);
        }
        assert_eq!(column.bytes(), [5, 0, 4]);
    }

    #[test]
    fn what_is_packed_comes_back() {
        let text = "packed ".repeat(100);
        let packed = pack(text.as_bytes());
        assert!(packed.len() < text.len() / 4, "{packed}");
        let raw = STANDARD.decode(packed).expect("base64");
        let back = miniz_oxide::inflate::decompress_to_vec(&raw).expect("deflate");
        assert_eq!(back, text.as_bytes());
    }
}
