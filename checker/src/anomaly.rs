//! The kinds of anomalies that the built-in checks report, and their names.

use std::fmt;

/// Defines each kind with its name.
macro_rules! kinds {
    ($($kind:ident = $name:literal,)*) => {
        /// What is wrong in a [`Violation`](crate::Violation).
        ///
        /// Ordeal will add kinds, so give a `match` in your program a wildcard arm. No name ever changes, because stored
        /// verdicts and users' lists of known failures have them.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum AnomalyKind {
            $(#[doc = concat!("`", $name, "`")] $kind,)*
        }

        impl AnomalyKind {
            /// All kinds.
            pub const ALL: &[AnomalyKind] = &[$(AnomalyKind::$kind),*];

            /// Returns its name in output and in files.
            pub const fn name(self) -> &'static str {
                match self {
                    $(AnomalyKind::$kind => $name,)*
                }
            }

            /// Returns the kind with this name. `None` for a name that another program has chosen.
            pub fn named(name: &str) -> Option<AnomalyKind> {
                match name {
                    $($name => Some(AnomalyKind::$kind),)*
                    _ => None,
                }
            }
        }
    };
}

kinds! {
    // Any model.
    NotLinearizable = "not linearizable",
    StaleRead = "stale read",
    FutureValue = "read from the future",
    ContradictingReads = "reads that contradict each other",

    // Registers.
    LostWrite = "lost write",
    LostUpdate = "lost update",
    UnwrittenValue = "read of a value nobody wrote",
    ReadOfFailedWrite = "read of a failed write",
    CasShouldHaveFailed = "compare-and-set that should have failed",
    CasShouldHaveSucceeded = "compare-and-set that should have succeeded",
    CircularCas = "circular compare-and-sets",

    // Texts and logs.
    LostText = "lost text",
    UnwrittenText = "read of a text nobody wrote",
    ReorderedTexts = "texts in the wrong order",
    LostEntry = "lost entry",
    UnappendedEntry = "read of an entry nobody appended",
    ReorderedEntries = "entries in the wrong order",

    // Sets.
    LostElement = "lost element",
    ElementReadTwice = "element read twice",
    ReadOfUnaddedElement = "read of an element nobody added",
    LateElement = "element that appears too late",
    ResurrectedElement = "resurrected element",
    DuplicatedElement = "duplicated element",
    InventedElement = "element that nobody added",
    StaleFinalRead = "stale final read",

    // Counters, IDs and banks.
    LostAddition = "lost addition",
    CountedTooMuch = "counted what nobody had added",
    WrongSum = "wrong sum",
    DuplicateId = "duplicate id",
    UnexpectedAccount = "unexpected account",
    MissingBalance = "missing balance",
    NegativeBalance = "negative balance",
    WrongTotal = "wrong total",

    // Queues and stacks.
    TookNeverPut = "took what nobody put in",
    TookTooEarly = "took what was not in yet",
    TakenTwice = "taken twice",
    FalselyEmpty = "found nothing though something was in",
    NotFifo = "not first in, first out",
    NotLifo = "not last in, first out",
    NotSmallestFirst = "not smallest first",
    LostMessage = "lost message",
    UnexpectedMessage = "unexpected message",
    DuplicateDelivery = "duplicate delivery",
    ReorderedMessage = "reordered message",

    // Locks and semaphores.
    HeldTwice = "held twice",
    ReleasedThoughFree = "released though free",
    TooManyHeld = "more held than there is",
    TokenNotGreater = "token that is not greater",
    UnknownToken = "released with an unknown token",
    TwoHolders = "two holders",
    TokenDidNotGrow = "token that did not grow",
    ExpiredHolder = "holder of an expired lock",

    // Stores with revisions.
    SameRevision = "two transactions at one revision",
    StaleTransaction = "stale transaction",
    TransactionDoneTwice = "transaction done twice",
    HalfTransaction = "half a transaction",
    OverwrittenValue = "overwritten value in a transaction",
    ConditionNoLongerHeld = "condition that no longer held",
    RevisionOfOtherWrite = "revision of another write",
    ReadOfDeletedKey = "read of a deleted key",
    CompactionUndone = "compaction that did not last",
    RevisionGone = "revision gone without a compaction",

    // Scans.
    KeysOutOfOrder = "keys out of order",
    KeyScannedTwice = "key scanned twice",
    KeyOutsideRange = "key outside the range",
    TornScan = "torn scan",

    // Leases and watches.
    KeyOutlivedLease = "key that outlived its lease",
    PutWithRevokedLease = "put with a revoked lease",
    LeaseEndedEarly = "lease that ended early",
    LeaseCameBack = "lease that came back",
    InventedValue = "value that nobody put",
    RepeatedChange = "repeated change",
    ReorderedChange = "change out of order",
    InventedChange = "change that nobody made",
    MissedChange = "missed change",
    MissedFirstDelete = "missed delete at the start of a watch",

    // Sessions.
    MissedOwnWrite = "read that misses its client's write",
    NonMonotonicRead = "non-monotonic read",
    NotSequential = "not sequentially consistent",

    // Isolation of transactions. `isolation::Anomaly` defines them.
    GarbageRead = "garbage-read",
    DuplicateElements = "duplicate-elements",
    IncompatibleOrder = "incompatible-order",
    AbortedRead = "G1a",
    IntermediateRead = "G1b",
    DirtyUpdate = "dirty-update",
    FutureRead = "future-read",
    Internal = "internal",
    LostUpdateOfTransaction = "lost-update",
    WriteSkew = "write-skew",
    LostAppend = "lost-append",
    VanishedTransaction = "observed-transaction-vanishes",
    FracturedRead = "fractured-read",
    NoWriteOrder = "no-write-order",

    // Cycles of transactions: by their data alone, with the order of each client, and with real time.
    G0 = "G0",
    G0Process = "G0-process",
    G0Realtime = "G0-realtime",
    G1c = "G1c",
    G1cProcess = "G1c-process",
    G1cRealtime = "G1c-realtime",
    GSingle = "G-single",
    GSingleProcess = "G-single-process",
    GSingleRealtime = "G-single-realtime",
    GNonadjacent = "G-nonadjacent",
    GNonadjacentProcess = "G-nonadjacent-process",
    GNonadjacentRealtime = "G-nonadjacent-realtime",
    G2Item = "G2-item",
    G2ItemProcess = "G2-item-process",
    G2ItemRealtime = "G2-item-realtime",

    // Checks that also look at the nodes of a cluster.
    AcknowledgedWriteLost = "acknowledged write lost",
    RolledBackEntry = "acknowledged entry rolled back",
    DifferentCopies = "different copies",
    DivergedReplicas = "diverged replicas",
}

impl fmt::Display for AnomalyKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl From<AnomalyKind> for String {
    fn from(kind: AnomalyKind) -> String {
        kind.name().into()
    }
}
