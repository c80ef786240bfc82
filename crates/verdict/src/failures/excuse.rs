//! Decides what each excuse leaves of a run: valid, or unknown.

use console::exit::RunVerdict;
use records::result::excuse::Excuse;

/// Returns the verdict of a run whose only failure has this excuse. No other table says that.
///
/// Only a promise, or a fault that provably did it, leaves a run valid. All else is doubt.
pub(crate) fn verdict(excuse: &Excuse) -> RunVerdict {
    match excuse {
        Excuse::NotPromised
        | Excuse::TimeToRecover { .. }
        | Excuse::LeaderChanged { .. }
        | Excuse::StoppedByAction { .. }
        | Excuse::ReportedDamage { .. } => RunVerdict::Valid,
        Excuse::Starved { .. }
        | Excuse::DuringAction { .. }
        | Excuse::SlowTransfer
        | Excuse::SlowProgress { .. }
        | Excuse::SlowWrites { .. }
        | Excuse::SlowErrors { .. }
        | Excuse::Contention
        | Excuse::CatchingUp { .. }
        | Excuse::LateNodes { .. }
        | Excuse::TooFewClients { .. }
        | Excuse::UnknownLeaders { .. }
        | Excuse::PossibleDamage { .. }
        | Excuse::FullOfOldData { .. }
        | Excuse::FullResultsDisk { .. }
        | Excuse::FailedKill { .. }
        | Excuse::OutOfDescriptors { .. } => RunVerdict::Unknown,
    }
}

/// Returns true if the excuse leaves open whether the database is to blame.
pub(crate) fn is_doubt(excuse: &Excuse) -> bool {
    verdict(excuse) == RunVerdict::Unknown
}
