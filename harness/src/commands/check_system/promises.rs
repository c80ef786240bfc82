//! Points to the promise that a system file probably lacks, when a step fails in a way that many databases document.

use checker::AnomalyKind;

use records::plan::promises::{Promises, When};
use records::result::account::OfFailure;
use verdict::failures::Class;

/// A promise that would allow the failures of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MissingPromise {
    /// Reads were stale without any fault. Each further step would fail for the same reason.
    StaleReads,
    /// Writes were missing without any fault. They may only have been late.
    LateWrites,
    /// Writes were lost under a partition, in a database whose replicas may lag.
    Conflicts,
}

impl MissingPromise {
    /// Finds the promise for the failures of a run without faults.
    pub(super) fn without_faults(failures: &[OfFailure], promises: &Promises) -> Option<Self> {
        const OF_LAGGING_REPLICAS: [AnomalyKind; 2] =
            [AnomalyKind::StaleRead, AnomalyKind::ResurrectedElement];

        if promises.stale_reads == When::Always {
            return None;
        }

        let has_stale_read = OF_LAGGING_REPLICAS.iter().any(|kind| {
            failures
                .iter()
                .any(|failure| failure.symptom.key == kind.name())
        });
        if has_stale_read {
            Some(MissingPromise::StaleReads)
        } else {
            has_lost_write(failures).then_some(MissingPromise::LateWrites)
        }
    }

    /// Finds the promise for the failures of a run with partitions.
    pub(super) fn under_partitions(failures: &[OfFailure], promises: &Promises) -> Option<Self> {
        let may_have_conflicts =
            promises.stale_reads == When::Always && !promises.conflicts.are_allowed();

        (may_have_conflicts && has_lost_write(failures)).then_some(MissingPromise::Conflicts)
    }

    /// Says what to add to the system file.
    pub(super) fn advice(self) -> &'static str {
        match self {
            MissingPromise::StaleReads => {
                "reads are stale without any fault. If the database documents that, add stale_reads = \"always\" to [promises]"
            }
            MissingPromise::LateWrites => {
                "writes are missing without any fault. If the database documents that they show only later, add stale_reads = \"always\" to [promises]"
            }
            MissingPromise::Conflicts => {
                "if both sides of a partition take writes, and the database then picks a winner, add conflicts = \"any-winner\" to [promises]"
            }
        }
    }
}

fn has_lost_write(failures: &[OfFailure]) -> bool {
    failures
        .iter()
        .any(|failure| failure.symptom.class == Class::LostWrite)
}
