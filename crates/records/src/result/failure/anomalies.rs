//! Which anomalies show a lost write. Each workload has its own kinds for what clients see of one.

use checker::AnomalyKind;
use checker::isolation::Model;

/// What an anomaly says about a lost write, the most direct first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Loss {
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
    /// Says what an anomaly shows. One without a kind is a failure of its own.
    pub fn shown_by(anomaly: Option<AnomalyKind>) -> Loss {
        use AnomalyKind::*;

        let Some(kind) = anomaly else {
            return Loss::Impossible;
        };

        // No wildcard, so that whoever adds a kind must decide.
        match kind {
            AcknowledgedWriteLost => Loss::Missing,

            LostWrite | LostText | LostEntry | LostElement | LostMessage | SameRevision
            | LostAppend | RolledBackEntry => Loss::Undone,

            NotLinearizable
            | ContradictingReads
            | LostUpdate
            | CasShouldHaveFailed
            | CasShouldHaveSucceeded
            | ResurrectedElement
            | LostAddition
            | TakenTwice
            | FalselyEmpty
            | NotFifo
            | HeldTwice
            | ReleasedThoughFree
            | TokenNotGreater
            | UnknownToken
            | TwoHolders
            | TokenDidNotGrow
            | StaleTransaction
            | OverwrittenValue
            | ConditionNoLongerHeld
            | RevisionOfOtherWrite
            | ReadOfDeletedKey
            | CompactionUndone
            | KeyOutlivedLease
            | PutWithRevokedLease
            | LeaseEndedEarly
            | LeaseCameBack
            | InventedChange
            | MissedChange
            | MissedOwnWrite
            | NonMonotonicRead
            | NotSequential
            | IncompatibleOrder
            | LostUpdateOfTransaction
            | NoWriteOrder => Loss::Possible,

            // Such a cycle needs the order of time: a later transaction missed an earlier one.
            G0Process | G0Realtime | G1cProcess | G1cRealtime | GSingleProcess
            | GSingleRealtime | GNonadjacentProcess | GNonadjacentRealtime | G2ItemProcess
            | G2ItemRealtime => Loss::Possible,

            StaleRead | StaleFinalRead | HalfTransaction | WriteSkew | VanishedTransaction
            | FracturedRead | GSingle | GNonadjacent | G2Item | DifferentCopies
            | DivergedReplicas | TornScan => Loss::Unlikely,

            FutureValue | UnwrittenValue | ReadOfFailedWrite | CircularCas | UnwrittenText
            | ReorderedTexts | UnappendedEntry | ReorderedEntries | ElementReadTwice
            | KeysOutOfOrder | KeyScannedTwice | KeyOutsideRange | ReadOfUnaddedElement
            | LateElement | DuplicatedElement | InventedElement | CountedTooMuch | WrongSum
            | DuplicateId | UnexpectedAccount | MissingBalance | NegativeBalance | WrongTotal
            | TookNeverPut | TookTooEarly | NotLifo | NotSmallestFirst | UnexpectedMessage
            | DuplicateDelivery | ReorderedMessage | TooManyHeld | ExpiredHolder
            | TransactionDoneTwice | RevisionGone | InventedValue | RepeatedChange
            | MissedFirstDelete | ReorderedChange | GarbageRead | DuplicateElements
            | AbortedRead | IntermediateRead | DirtyUpdate | FutureRead | Internal | G0 | G1c => {
                Loss::Impossible
            }
        }
    }

    /// Returns true if the anomaly is a lost write by itself.
    pub fn is_certain(self) -> bool {
        self <= Loss::Undone
    }
}

/// Returns the kind that stands for this one in a symptom. Which order closes a cycle, and which checker sees it, is chance.
pub fn canonical(kind: AnomalyKind) -> AnomalyKind {
    use AnomalyKind::*;

    match kind {
        LostUpdateOfTransaction => LostUpdate,
        StaleFinalRead | StaleTransaction => StaleRead,
        G0Process => G0Realtime,
        G1cProcess => G1cRealtime,
        GSingleProcess => GSingleRealtime,
        GNonadjacentProcess => GNonadjacentRealtime,
        G2ItemProcess => G2ItemRealtime,
        other => other,
    }
}

/// Returns the mildest cycle that a model forbids. `None` if that has no anti-dependency.
///
/// Where reads leave the order of writes open, a check proves only that each order has such a cycle, or a worse one. The
/// same bug gives the cycle itself in a workload that shows the order.
pub fn mildest_cycle(model: Model) -> Option<AnomalyKind> {
    let forbidding = [
        ("strong-session-serializable", AnomalyKind::G2ItemRealtime),
        ("repeatable-read", AnomalyKind::G2Item),
        (
            "strong-session-snapshot-isolation",
            AnomalyKind::GNonadjacentRealtime,
        ),
        ("snapshot-isolation", AnomalyKind::GNonadjacent),
        ("consistent-view", AnomalyKind::GSingle),
    ];

    let is_implied = |name: &str| name.parse().is_ok_and(|weaker| model.implies(weaker));
    let (_, kind) = forbidding.into_iter().find(|(name, _)| is_implied(name))?;
    Some(kind)
}

/// Returns true if the anomaly with this name says that an acknowledged write is gone.
pub fn is_lost_write(anomaly: &str) -> bool {
    Loss::shown_by(AnomalyKind::named(anomaly)).is_certain()
}

/// Returns true for a cycle of transactions.
pub fn is_cycle(kind: AnomalyKind) -> bool {
    use AnomalyKind::*;

    let plain = [G0, G1c, GSingle, GNonadjacent, G2Item];
    let in_time = [
        G0Realtime,
        G1cRealtime,
        GSingleRealtime,
        GNonadjacentRealtime,
        G2ItemRealtime,
    ];
    plain.contains(&kind) || in_time.contains(&canonical(kind))
}
