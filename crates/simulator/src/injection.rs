//! Faults that a run injects. They are drawn before the run, so that a failing run can be repeated
//! with fewer of them.

use crate::rng::Rng;
use crate::swarm::Swarm;

/// One fault to inject.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Injection {
    /// Number of the fault in the seed's list. `--keep` selects faults by it.
    pub number: usize,
    /// Start, in nanoseconds since the run began.
    pub at: u64,
    /// Duration in nanoseconds.
    pub length: u64,
    /// Kind of the fault.
    pub kind: Kind,
    /// Seed of the fault's own random numbers. So its draws do not depend on other faults.
    pub seed: u64,
}

macro_rules! kinds {
    ($($(#[$doc:meta])* $kind:ident $weight:literal,)*) => {
        /// Kinds of faults.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Kind { $($(#[$doc])* $kind,)* }

        /// All kinds, each with its weight in the draw.
        pub const KINDS: &[(Kind, u64)] = &[$((Kind::$kind, $weight),)*];
    };
}

kinds! {
    /// One node loses all links.
    Isolate 6,
    /// Two groups of nodes cannot reach each other.
    Halves 4,
    /// Some links of a node fail in one direction.
    OneWay 4,
    /// Two groups cannot reach each other, but one node reaches both.
    Bridge 2,
    /// A node, mostly the leader, can reach only one other node.
    LeaderPlusOne 3,
    /// Messages on some links arrive only when the fault ends.
    Hold 2,
    /// Messages of some kinds, such as votes, are late, lost or duplicated.
    ByKind 6,
    /// Any message may be late, lost or duplicated.
    Noise 3,
    /// A node loses power.
    PowerLoss 5,
    /// A node loses power at one of its next disk operations.
    PowerLossInWrite 6,
    /// The next node that sends a message of a certain kind loses power right after it.
    PowerLossOnWord 4,
    /// All nodes lose power.
    Blackout 2,
    /// A process is killed. The page cache survives.
    Kill 3,
    /// A process is asked to stop, and starts again.
    Stop 2,
    /// A process stands still for a while.
    Pause 4,
    /// Syncs take 5 to 900 ms.
    SlowDisk 4,
    /// The disk has no space left, or at most 5,000 bytes.
    FullDisk 4,
    /// One write or sync fails.
    DiskError 3,
    /// A bit flips on the disk of a stopped node. Only a minority of the nodes is hit.
    BitFlip 2,
    /// A monotonic clock runs fast or slow.
    ClockRate 3,
    /// A monotonic clock jumps ahead, as after a suspended machine.
    ClockJump 2,
    /// A node is asked to hand over its leadership.
    Transfer 3,
    /// A node is asked to take a snapshot.
    Snapshot 2,
    /// The next leader is cut off as soon as it leads, and all other cuts end.
    NewLeader 4,
    /// Replies to leaders are late. Halfway through, the leader is cut off, and clients still ask
    /// it.
    LateAnswers 4,
    /// A node returns from a partition. When it asks for votes, the leader is cut off.
    OldLeader 4,
    /// A member is added, promoted, demoted or removed, or all voters are replaced.
    Membership 10,
    /// Only a bare majority is connected, then only another one. The nodes that belong to both lose
    /// power in between.
    Handover 6,
    /// A node, mostly the leader, is cut off and stands still. It wakes up before the others reach
    /// it again.
    Asleep 4,
    /// A node finds an empty disk. Its own disk returns when the fault ends.
    LostDisk 2,
    /// A wall clock is set.
    ClockSet 2,
    /// The election timers of several nodes end at almost the same time, and votes are late.
    VoteStorm 2,
}

/// Draws the faults for a run of `length` nanoseconds.
pub fn draw(seed: u64, swarm: &Swarm, length: u64) -> Vec<Injection> {
    let mut rng = Rng::new(seed, 2);
    let kinds: Vec<(Kind, u64)> = KINDS
        .iter()
        .filter(|(kind, _)| swarm.spared >> (*kind as u64) & 1 == 0)
        .copied()
        .collect();
    let all: u64 = kinds.iter().map(|(_, weight)| weight).sum();
    let mut injections = Vec::new();
    let mut at = rng.between(200, 600) * MILLISECOND;
    while at < length && all > 0 {
        let mut left = rng.below(all);
        let drawn = kinds.iter().find(|(_, weight)| match left < *weight {
            true => true,
            false => {
                left -= weight;
                false
            }
        });
        let kind = drawn.map_or(Kind::Isolate, |(kind, _)| *kind);
        let span = rng.one_of(&[20, 100, 300, 600, 1500]);
        let mut length = rng.between(span / 4, span) * MILLISECOND;
        if matches!(kind, Kind::OldLeader | Kind::Handover) {
            // In its first half, an election timeout must be able to pass.
            let timeout = swarm.config.election_timeout.1.as_nanos() as u64;
            length = length.max(timeout * rng.between(20, 50) / 10);
        }
        injections.push(Injection {
            number: injections.len(),
            at,
            length,
            kind,
            seed: rng.next(),
        });
        at += rng.between(swarm.cadence / 10, swarm.cadence * 2) * MILLISECOND;
    }
    injections
}

/// One millisecond in nanoseconds.
pub const MILLISECOND: u64 = 1_000_000;
