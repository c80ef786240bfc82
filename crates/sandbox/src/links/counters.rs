//! Counters of links. They only grow, so the effect of an injected fault is the difference between
//! two snapshots.

use std::collections::BTreeMap;
use std::ops::{AddAssign, Sub};

use serde::{Deserialize, Serialize};

pub use sandbox_types::links::Traffic;

use crate::links::LinkId;

/// The counters of one link. A link counts everything that its first node sends to the second. So
/// replies on a connection count on the opposite link.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counters {
    /// Traffic that the link passed on.
    pub passed: Traffic,
    /// Traffic that a rule dropped.
    pub dropped: Traffic,
    /// Frames with a wrong checksum, passed or dropped.
    pub damaged: u64,
    /// Connections that the proxy accepted, under any rule.
    pub opened: u64,
    /// Connections that a rule reset: at once, or at the heal because bytes had been dropped.
    pub resets: u64,
    /// Connections that ended because the proxy could not connect to the target.
    pub refused: u64,
    /// Frames that a rule delayed. In a stream without frames: pieces that it delayed.
    pub delayed: u64,
    /// Sum of these delays in nanoseconds, measured when the frames left.
    pub delay_ns: u64,
    /// Bytes that a rule held back.
    pub held: u64,
    /// Additional copies of frames that a rule sent.
    pub duplicated: u64,
    /// Frames that left after a frame that had arrived later.
    pub reordered: u64,
    /// Frames in which a rule flipped a bit.
    pub corrupted: u64,
}

impl AddAssign for Counters {
    fn add_assign(&mut self, other: Counters) {
        self.passed += other.passed;
        self.dropped += other.dropped;
        self.damaged += other.damaged;
        self.opened += other.opened;
        self.resets += other.resets;
        self.refused += other.refused;
        self.delayed += other.delayed;
        self.delay_ns += other.delay_ns;
        self.held += other.held;
        self.duplicated += other.duplicated;
        self.reordered += other.reordered;
        self.corrupted += other.corrupted;
    }
}

impl Sub for Counters {
    type Output = Counters;

    fn sub(self, before: Counters) -> Counters {
        Counters {
            passed: self.passed - before.passed,
            dropped: self.dropped - before.dropped,
            damaged: self.damaged.saturating_sub(before.damaged),
            opened: self.opened.saturating_sub(before.opened),
            resets: self.resets.saturating_sub(before.resets),
            refused: self.refused.saturating_sub(before.refused),
            delayed: self.delayed.saturating_sub(before.delayed),
            delay_ns: self.delay_ns.saturating_sub(before.delay_ns),
            held: self.held.saturating_sub(before.held),
            duplicated: self.duplicated.saturating_sub(before.duplicated),
            reordered: self.reordered.saturating_sub(before.reordered),
            corrupted: self.corrupted.saturating_sub(before.corrupted),
        }
    }
}

/// The counters of all links at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Snapshot(pub BTreeMap<LinkId, Counters>);

impl Snapshot {
    /// Returns the sum over the links for which `wanted` returns true.
    pub fn total_of(&self, wanted: impl Fn(LinkId) -> bool) -> Counters {
        let mut sum = Counters::default();
        for (_, counters) in self.0.iter().filter(|(id, _)| wanted(**id)) {
            sum += *counters;
        }
        sum
    }

    /// Returns the sum over all links.
    pub fn total(&self) -> Counters {
        self.total_of(|_| true)
    }
}
