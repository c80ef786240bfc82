//! Anomalies that a database documents, such as lost writes at a failover.
//!
//! A check does not learn each allowance. Instead, [`Excuses`] takes out of a history what the allowances explain, and the
//! usual check judges the rest. So an anomaly that they do not explain still shows, also beside allowed ones.
//!
//! If the workload's check fails, Ordeal changes the operations that `[promises]` excuses, and checks the history a
//! second time. In the table, a write has *survived* a failover if a client saw it after that failover, or if another
//! surviving write depends on it.
//!
//! | promise | operation | is treated as |
//! |---|---|---|
//! | `lost_writes` | a write during a failover that has not survived | a write with unknown outcome |
//! | | a read during that failover that saw such a write | absent from the history |
//! | `stale_reads` | a read during a failover | invoked at the start of the failover |
//! | | with `always`, any read | invoked at the start of the run |
//! | `reads` | with `read-after-write`, a read that a regular register can give | absent from the history |

mod count;
mod excuses;
mod lenient;
mod regular;

use std::fmt;
use std::ops::{Range, RangeInclusive};

use serde::{Deserialize, Serialize};

pub(crate) use excuses::Access;
pub use excuses::Excuses;
pub(crate) use lenient::{checkers, lenient};

/// Times at which a database may show an anomaly.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum When {
    /// The anomaly is always a violation.
    #[default]
    Never,
    /// The anomaly is counted during a failover, and is a violation at other times.
    AtFailover,
    /// The anomaly is only counted.
    Always,
}

impl fmt::Display for When {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            When::Never => "never",
            When::AtFailover => "at-failover",
            When::Always => "always",
        })
    }
}

/// Guarantee for the reads of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reads {
    /// Once a read has found a write, all later reads find it or a newer one.
    #[default]
    Linearizable,
    /// Once a write is acknowledged, all later reads find it or a newer one. Until then it may come and go.
    ReadAfterWrite,
    /// Reads may be stale, but all clients see the writes in one order, and each client sees its own writes.
    Sequential,
}

impl Reads {
    /// Returns true for the strongest guarantee.
    pub fn is_linearizable(&self) -> bool {
        *self == Reads::Linearizable
    }
}

/// What happens to writes of one key that different nodes have accepted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Conflicts {
    /// A write replaces all writes that were acknowledged before it began.
    #[default]
    Never,
    /// Any write of the key may win, as long as all replicas choose the same write in the end.
    AnyWinner,
}

impl Conflicts {
    /// Returns true if a write may lose to an earlier write of its key.
    pub fn are_allowed(self) -> bool {
        self == Conflicts::AnyWinner
    }
}

/// Anomalies that one run may have. The default allows none.
///
/// It may get new fields, so end its literal with `..Allowances::default()`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Allowances {
    /// When an acknowledged write or message may be lost.
    pub lost_writes: When,
    /// When a read may return what was true earlier.
    pub stale_reads: When,
    /// Guarantee for the reads of a key.
    pub reads: Reads,
    /// True if a write that was never acknowledged may stay on some replicas only.
    pub partial_writes: bool,
    /// When a queue may deliver a message again.
    pub duplicates: When,
    /// When two consumers may acknowledge a message that both got before either had done so. `duplicates` allows that too.
    pub double_acks: When,
    /// When a queue may deliver messages out of order.
    pub reordering: When,
    /// True if a holder of a lock may still work when its time has run out, because it does not know that.
    pub expired_holders: bool,
    /// Failovers in nanoseconds since the run began. They are sorted and do not overlap.
    pub failovers: Vec<Range<u64>>,
}

impl Allowances {
    /// Returns true if the promises allow no lost write, no stale read, and only linearizable reads.
    pub(crate) fn are_strict(&self) -> bool {
        [self.lost_writes, self.stale_reads] == [When::Never; 2] && self.reads.is_linearizable()
    }

    /// Returns the words with which a valid summary names the allowances. They are empty for strict promises.
    pub(crate) fn reservation(&self) -> &'static str {
        if self.are_strict() {
            ""
        } else {
            "apart from what the promises allow, "
        }
    }

    /// Returns true if `when` allows an anomaly of an operation that ran in this period.
    pub fn allows(&self, when: When, period_ns: RangeInclusive<u64>) -> bool {
        match when {
            When::Never => false,
            When::AtFailover => self.failover(period_ns).is_some(),
            When::Always => true,
        }
    }

    /// Returns the number of the first failover that meets this period.
    fn failover(&self, period_ns: RangeInclusive<u64>) -> Option<usize> {
        let first = (self.failovers).partition_point(|one| one.end <= *period_ns.start());
        (self.failovers.get(first)?.start <= *period_ns.end()).then_some(first)
    }
}

/// Anomalies of one kind that a promise has allowed. A verdict lists them in `details.allowed`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Allowed {
    /// Kind of anomaly in the plural, such as `stale reads`.
    pub what: String,
    /// Number of them.
    pub count: usize,
    /// Line of the system file that allows them, such as `stale_reads = "always"`.
    pub promise: String,
}

impl Allowed {
    /// Creates an entry. `field` is that of `[promises]`, and `when` is its value.
    pub fn new(what: &str, count: usize, field: &str, when: When) -> Allowed {
        Allowed {
            what: what.into(),
            count,
            promise: format!("{field} = \"{when}\""),
        }
    }
}
