//! The links between nodes, and what crosses them.

use std::fmt;
use std::ops::{AddAssign, Sub};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

/// A directed pair of nodes. Displayed as `n1->n2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LinkId {
    /// The sending node.
    pub from: u16,
    /// The receiving node.
    pub to: u16,
}

impl fmt::Display for LinkId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}->n{}", self.from, self.to)
    }
}

/// The mechanism that carries messages between nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LinkBackend {
    /// A proxy for each link. It can act on connections, and on single frames.
    #[default]
    Proxies,
    /// A packet switch in the harness. It works with every system, but only in the sandbox.
    Packets,
    /// No links: nodes dial each other directly.
    None,
}

impl LinkBackend {
    /// All mechanisms with their names on the command line.
    pub const NAMED: [(&str, LinkBackend); 3] = [
        ("proxies", LinkBackend::Proxies),
        ("packets", LinkBackend::Packets),
        ("none", LinkBackend::None),
    ];

    /// Returns the name on the command line.
    pub fn name(self) -> &'static str {
        let named = LinkBackend::NAMED.into_iter().find(|(_, way)| *way == self);
        named.map_or("proxies", |(name, _)| name)
    }
}

/// Number of possible kinds of frames.
pub const KINDS: usize = 32;

/// A set of kinds of frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Kinds(u32);

impl Kinds {
    /// Creates a set of kinds. It ignores numbers that no frame can have.
    pub fn of(kinds: &[u8]) -> Kinds {
        Kinds(kinds.iter().fold(0, |set, &kind| set | Kinds::bit(kind)))
    }

    /// Returns the union of both sets.
    pub fn and(self, other: Kinds) -> Kinds {
        Kinds(self.0 | other.0)
    }

    /// Returns all kinds that are not in this set.
    pub fn others(self) -> Kinds {
        Kinds(!self.0)
    }

    /// Returns true if the set contains the kind.
    pub fn contains(self, kind: u8) -> bool {
        self.0 & Kinds::bit(kind) != 0
    }

    /// Returns true if the set contains no kind.
    pub fn is_empty(self) -> bool {
        self.0 == 0
    }

    fn bit(kind: u8) -> u32 {
        1u32.checked_shl(u32::from(kind)).unwrap_or(0)
    }
}

/// Facts about a frame, from its header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The kind's number, below 32.
    pub kind: u8,
    /// The sender's term.
    pub term: u64,
    /// The frame's length in bytes, including the header.
    pub bytes: u64,
    /// True if the checksum is correct.
    pub intact: bool,
}

impl Frame {
    /// The kind of a write whose protocol Ordeal does not know.
    pub const OPAQUE: u8 = 0;

    /// Describes such a write. Only its size is known.
    pub fn opaque(bytes: usize) -> Frame {
        Frame {
            kind: Frame::OPAQUE,
            term: 0,
            bytes: bytes as u64,
            intact: true,
        }
    }
}

/// A frame that a link passed on or dropped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameRecord {
    /// Time at which the proxy dropped its last byte, or began to write it.
    pub at: Instant,
    /// Facts from its header.
    pub frame: Frame,
    /// True if the link passed it on, false if it dropped it.
    pub passed: bool,
    /// Time that the proxy held it back. Zero if the proxy forwarded it at once.
    pub late: Duration,
}

/// Number of frames and bytes, in total and for each kind of frame.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Traffic {
    /// Complete frames. If a frame's bytes were partly passed and partly dropped, its last byte
    /// decides where it counts.
    pub frames: u64,
    /// All bytes, including those outside of frames.
    pub bytes: u64,
    /// Number of frames of each kind. The index is the kind's number.
    pub kinds: [u64; KINDS],
}

impl Traffic {
    /// Counts a frame, but not its bytes.
    pub fn add_frame(&mut self, frame: &Frame) {
        self.frames += 1;
        if let Some(count) = self.kinds.get_mut(usize::from(frame.kind)) {
            *count += 1;
        }
    }
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Traffic) {
        self.frames += other.frames;
        self.bytes += other.bytes;
        for (sum, more) in self.kinds.iter_mut().zip(other.kinds) {
            *sum += more;
        }
    }
}

impl Sub for Traffic {
    type Output = Traffic;

    fn sub(mut self, before: Traffic) -> Traffic {
        self.frames = self.frames.saturating_sub(before.frames);
        self.bytes = self.bytes.saturating_sub(before.bytes);
        for (after, before) in self.kinds.iter_mut().zip(before.kinds) {
            *after = after.saturating_sub(before);
        }
        self
    }
}
