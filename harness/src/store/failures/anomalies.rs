//! Which anomalies show a lost write. Each workload has its own names for what clients see of one.

use crate::store::verdict::LOST_WRITE;

/// What an anomaly says about a lost write, the most direct first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Loss {
    /// The write is missing at the end.
    Missing,
    /// The history shows that a write was undone.
    Undone,
    /// A lost write causes it, but so do other bugs.
    Possible,
    /// A read missed a write, and its check found no sign that the write is gone.
    Unlikely,
    /// No lost write causes it.
    Impossible,
}

impl Loss {
    /// Looks up the name of an anomaly. An unknown one is a failure of its own.
    pub(super) fn shown_by(anomaly: &str) -> Loss {
        match anomaly {
            LOST_WRITE => Loss::Missing,

            "acknowledged entry rolled back"
            | "lost write"
            | "lost element"
            | "lost entry"
            | "lost message"
            | "lost text"
            | "lost-append"
            | "two transactions at one revision" => Loss::Undone,

            "change that nobody made"
            | "compaction that did not last"
            | "compare-and-set that should have failed"
            | "compare-and-set that should have succeeded"
            | "condition that no longer held"
            | "found nothing though something was in"
            | "held twice"
            | "incompatible-order"
            | "key that outlived its lease"
            | "lease that came back"
            | "lease that ended early"
            | "lost addition"
            | "lost update"
            | "lost-update"
            | "missed change"
            | "no-write-order"
            | "not first in, first out"
            | "not linearizable"
            | "overwritten value in a transaction"
            | "put with a revoked lease"
            | "read of a deleted key"
            | "reads that contradict each other"
            | "released though free"
            | "released with an unknown token"
            | "resurrected element"
            | "revision of another write"
            | "stale transaction"
            | "taken twice"
            | "token that did not grow"
            | "token that is not greater"
            | "two holders" => Loss::Possible,

            // Such a cycle needs the order of time: a later transaction missed an earlier one.
            cycle if cycle.ends_with("-realtime") || cycle.ends_with("-process") => Loss::Possible,

            "stale read"
            | "stale final read"
            | "half a transaction"
            | "different copies"
            | "diverged replicas"
            | "G-single"
            | "G-nonadjacent"
            | "G2-item"
            | "fractured-read"
            | "observed-transaction-vanishes"
            | "write-skew" => Loss::Unlikely,

            _ => Loss::Impossible,
        }
    }

    /// Returns true if the anomaly is a lost write by itself.
    pub(super) fn is_certain(self) -> bool {
        self <= Loss::Undone
    }
}

/// Returns the key of an anomaly. Which order closes a cycle, and which checker spells its name, is chance.
pub(super) fn key(anomaly: &str) -> String {
    match anomaly {
        "lost-update" => "lost update".into(),
        "stale final read" | "stale transaction" => "stale read".into(),
        name => name.replace("-process", "-realtime"),
    }
}

/// Returns true if an anomaly says that an acknowledged write is gone.
pub fn is_lost_write(anomaly: &str) -> bool {
    Loss::shown_by(anomaly).is_certain()
}
