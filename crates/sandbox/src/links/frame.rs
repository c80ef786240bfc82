//! A parser that finds frames in a stream of bytes. It works piece by piece and
//! stores no frame.
//!
//! All numbers are little endian. A frame consists of:
//!
//! - `len: u32`, the bytes of payload
//! - `crc: u32`, CRC-32C over the rest of the header, then the payload
//! - `kind: u8`, `version: u8`, `from: u16`, `to: u16`, `flags: u16` and `term: u64`
//! - the payload
//!
//! A program that sends such frames gets faults on single messages. Links know no meaning of kinds or payloads.

pub use sandbox_types::links::Frame;

use crate::links::rule::KINDS;

/// Length of a frame's header in bytes.
pub const HEADER: usize = 24;
/// The kind of the first frame of every connection.
pub(super) const HELLO: u8 = 1;
/// Maximum length of a payload in bytes. A greater number means that the bytes are not a frame.
const LONGEST: u32 = 1 << 28;
const VERSION: u8 = 3;

/// A section of the stream, with its length in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Piece {
    /// A part of a frame that continues after it.
    Part(usize),
    /// The last part of a frame, and the facts from its header.
    Last(usize, Frame),
    /// Bytes of a stream that has no frames.
    Opaque(usize),
}

/// Facts about the next frame, known before any of its bytes are taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Next {
    /// The kind's number, and the frame's length in bytes.
    Kind(u8, usize),
    /// There are too few bytes to know.
    Unknown,
    /// The bytes are not a frame, or a part of the frame was taken before.
    Begun,
}

/// A parser for one direction of one connection. A stream that does not begin with a frame is
/// opaque: the parser does not look for frames in it any more. An invalid header or a wrong
/// checksum also makes the stream opaque.
#[derive(Debug)]
pub struct Frames {
    from: u16,
    to: u16,
    header: [u8; HEADER],
    have: usize,
    left: usize,
    crc: u32,
    opaque: bool,
}

impl Frames {
    /// Creates a parser for frames of the link `from` → `to`.
    pub fn new(from: u16, to: u16) -> Frames {
        Frames {
            from,
            to,
            header: [0; HEADER],
            have: 0,
            left: 0,
            crc: 0,
            opaque: false,
        }
    }

    /// Takes the first piece of `bytes`. `None` if they are empty. O(piece), without allocation.
    pub fn take(&mut self, bytes: &[u8]) -> Option<Piece> {
        if bytes.is_empty() {
            return None;
        }
        if self.opaque {
            return Some(Piece::Opaque(bytes.len()));
        }
        let mut taken = 0;
        if self.have < HEADER {
            taken = bytes.len().min(HEADER - self.have);
            self.header[self.have..self.have + taken].copy_from_slice(&bytes[..taken]);
            self.have += taken;
            if !self.plausible(&self.header[..self.have]) {
                self.opaque = true;
                return Some(Piece::Opaque(bytes.len()));
            }
            if self.have < HEADER {
                return Some(Piece::Part(taken));
            }
            self.left = self.word(0) as usize;
            self.crc = crc32c::crc32c(&self.header[8..]);
        }
        let payload = self.left.min(bytes.len() - taken);
        self.crc = crc32c::crc32c_append(self.crc, &bytes[taken..taken + payload]);
        self.left -= payload;
        taken += payload;
        if self.left > 0 {
            return Some(Piece::Part(taken));
        }
        let frame = self.frame();
        self.have = 0;
        self.opaque = !frame.intact;
        Some(Piece::Last(taken, frame))
    }

    /// Looks at the frame at the beginning of `bytes`, without taking any of them.
    pub fn next(&self, bytes: &[u8]) -> Next {
        if self.opaque || self.have > 0 {
            return Next::Begun;
        }
        let header = &bytes[..bytes.len().min(HEADER)];
        if !self.plausible(header) {
            return Next::Begun;
        }
        if header.len() < HEADER {
            return Next::Unknown;
        }
        let len = header
            .first_chunk()
            .map_or(0, |len| u32::from_le_bytes(*len));
        Next::Kind(header[8], HEADER + len as usize)
    }

    /// Returns how many bytes remain of the current header or frame. `usize::MAX` in an opaque
    /// stream.
    pub fn remaining(&self) -> usize {
        if self.opaque {
            usize::MAX
        } else if self.have < HEADER {
            HEADER - self.have
        } else {
            self.left
        }
    }

    /// Returns true between two frames, when every frame was taken completely.
    pub fn between(&self) -> bool {
        !self.opaque && self.have == 0
    }

    /// Returns true if the stream has turned out not to consist of frames.
    pub fn is_opaque(&self) -> bool {
        self.opaque
    }

    /// Returns true if a header can begin with these bytes.
    fn plausible(&self, header: &[u8]) -> bool {
        let is = |at: usize, want: &[u8]| header.iter().skip(at).zip(want).all(|(a, b)| a == b);
        let len = header
            .first_chunk()
            .map_or(0, |len| u32::from_le_bytes(*len));
        let kind = header.get(8).copied();
        len <= LONGEST
            && kind.is_none_or(|kind| kind > 0 && usize::from(kind) < KINDS)
            && is(9, &[VERSION])
            && is(10, &self.from.to_le_bytes())
            && is(12, &self.to.to_le_bytes())
    }

    fn frame(&self) -> Frame {
        let term = self
            .header
            .last_chunk()
            .map_or(0, |t| u64::from_le_bytes(*t));
        Frame {
            kind: self.header[8],
            term,
            bytes: HEADER as u64 + u64::from(self.word(0)),
            intact: self.crc == self.word(4),
        }
    }

    fn word(&self, at: usize) -> u32 {
        self.header[at..]
            .first_chunk()
            .map_or(0, |word| u32::from_le_bytes(*word))
    }
}

/// Frames for tests, built from the same description.
#[cfg(test)]
pub mod sample {
    /// Builds a frame of the link `from` → `to`.
    pub fn frame(kind: u8, from: u16, to: u16, term: u64, payload: &[u8]) -> Vec<u8> {
        let mut rest = vec![kind, super::VERSION];
        rest.extend(from.to_le_bytes());
        rest.extend(to.to_le_bytes());
        rest.extend(0u16.to_le_bytes());
        rest.extend(term.to_le_bytes());
        rest.extend(payload);
        let mut bytes = (payload.len() as u32).to_le_bytes().to_vec();
        bytes.extend(crc32c::crc32c(&rest).to_le_bytes());
        bytes.extend(rest);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::sample::frame;
    use super::*;

    fn stream() -> Vec<u8> {
        [
            frame(1, 1, 2, 0, b"hello"),
            frame(6, 1, 2, 3, &[7; 1000]),
            frame(8, 1, 2, 4, b""),
        ]
        .concat()
    }

    /// Returns all pieces of a stream that arrives in chunks of `chunk` bytes.
    fn pieces(bytes: &[u8], chunk: usize) -> Vec<Piece> {
        let mut frames = Frames::new(1, 2);
        let mut all = vec![];
        for mut bytes in bytes.chunks(chunk) {
            while let Some(piece) = frames.take(bytes) {
                let (Piece::Part(n) | Piece::Last(n, _) | Piece::Opaque(n)) = piece;
                bytes = &bytes[n..];
                all.push(piece);
            }
        }
        all
    }

    #[test]
    fn frames_are_found_however_the_stream_is_cut_up() {
        let bytes = stream();
        for chunk in (1..60).chain([bytes.len()]) {
            let pieces = pieces(&bytes, chunk);
            let found: Vec<(u8, u64, u64)> = pieces
                .iter()
                .filter_map(|piece| match piece {
                    Piece::Last(_, frame) if frame.intact => {
                        Some((frame.kind, frame.term, frame.bytes))
                    }
                    _ => None,
                })
                .collect();
            assert_eq!(found, [(1, 0, 29), (6, 3, 1024), (8, 4, 24)], "by {chunk}");
        }
    }

    #[test]
    fn text_is_opaque_from_its_first_word() {
        assert_eq!(pieces(b"GET / HTTP/1.1\r\n", 100), [Piece::Opaque(16)]);
        assert_eq!(Frames::new(1, 2).next(b"PING"), Next::Begun);
    }

    #[test]
    fn frames_of_another_link_are_opaque() {
        let bytes = frame(6, 2, 1, 3, b"x");
        assert_eq!(pieces(&bytes, 100), [Piece::Opaque(25)]);
    }

    #[test]
    fn a_wrong_checksum_ends_the_trust_in_the_stream() {
        let mut bytes = stream();
        bytes[HEADER] ^= 1;
        let pieces = pieces(&bytes, bytes.len());
        assert!(matches!(
            pieces[0],
            Piece::Last(29, Frame { intact: false, .. })
        ));
        assert_eq!(pieces[1..], [Piece::Opaque(bytes.len() - 29)]);
    }

    #[test]
    fn garbage_never_panics_and_no_byte_is_left_out() {
        let mut state = 1u64;
        for round in 0..2000 {
            let mut bytes = stream();
            for _ in 0..round % 7 {
                state = state.wrapping_mul(6364136223846793005).wrapping_add(1);
                let at = (state >> 33) as usize % bytes.len();
                bytes[at] = (state >> 20) as u8;
            }
            let total: usize = pieces(&bytes, 1 + round % 40)
                .iter()
                .map(|(Piece::Part(n) | Piece::Last(n, _) | Piece::Opaque(n))| n)
                .sum();
            assert_eq!(total, bytes.len());
        }
    }

    #[test]
    fn the_next_frame_is_known_once_its_header_is_there() {
        let bytes = frame(4, 1, 2, 9, b"");
        let frames = Frames::new(1, 2);
        for n in 0..HEADER {
            assert_eq!(frames.next(&bytes[..n]), Next::Unknown);
        }
        assert_eq!(frames.next(&bytes), Next::Kind(4, HEADER));
    }
}
