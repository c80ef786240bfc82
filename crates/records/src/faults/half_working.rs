//! Kinds of half-working faults. A node under one of them neither works nor is gone.

use std::collections::BTreeSet;

use stdx::word::word_enum;

word_enum! {
    /// A kind of half-working fault, as the promise `serves_through` names it.
    #[derive(PartialOrd, Ord)]
    pub enum HalfWorking {
        /// A node can send but not receive, or the other way round.
        OneWayCut = "one-way-cut",
        /// A node reaches only some of the others.
        PartialCut = "partial-cut",
        /// The links of a node delay or lose messages.
        BadLink = "bad-link",
        /// A node is cut off or paused again and again.
        Flapping = "flapping",
        /// A node restarts again and again.
        Restarts = "restarts",
        /// No sync of a node returns.
        StalledDisk = "stalled-disk",
        /// Each call to the disk of a node takes longer.
        SlowDisk = "slow-disk",
        /// The writes of a node fail for lack of space.
        FullDisk = "full-disk",
        /// A node runs for only a share of the time.
        SlowCpu = "slow-cpu",
    }
}

/// Some kinds of half-working faults.
pub type Kinds = BTreeSet<HalfWorking>;

impl HalfWorking {
    /// Returns true if the node is healthy at times, so that only several periods together show the fault.
    pub fn is_intermittent(self) -> bool {
        matches!(self, HalfWorking::Flapping | HalfWorking::Restarts)
    }

    /// Returns true if the node can store nothing. Its log may still grow on other nodes, although no write can finish.
    pub fn stops_disk(self) -> bool {
        matches!(self, HalfWorking::StalledDisk | HalfWorking::FullDisk)
    }
}

/// Joins the names of kinds: `one-way-cut and slow-disk`.
pub fn list(kinds: &Kinds) -> String {
    Vec::from_iter(kinds.iter().map(ToString::to_string)).join(" and ")
}
