//! Summarizes the ledger of a run for the checks of its final reads.

use workloads::ledger::{Audit, Ledger};

use records::run::run_end::RunEnd;

/// The state of the data, as the final reads show it.
#[derive(Clone)]
pub(super) struct FinalState {
    pub(super) audit: Audit,
    /// Number of writes that all nodes lacked when an interrupt ended the wait for them. They are not among the lost ones.
    pub(super) awaited: usize,
    /// As in [`Ledger::missing_on_some_nodes`].
    pub(super) missing_on_some_nodes: usize,
    /// As in [`Ledger::lost_conflicts`].
    pub(super) lost_conflicts: usize,
    /// As in [`Ledger::last_change`].
    pub(super) last_change: Option<[usize; 2]>,
}

impl FinalState {
    pub(super) fn of(ledger: &Ledger, ending: Option<&RunEnd>) -> FinalState {
        let mut audit = ledger.audit();

        let mut awaited = 0;
        if ending.is_some_and(|ending| ending.reads_cut_short) {
            awaited = std::mem::take(&mut audit.lost).len();
        }

        FinalState {
            audit,
            awaited,
            missing_on_some_nodes: ledger.missing_on_some_nodes(),
            lost_conflicts: ledger.lost_conflicts(),
            last_change: ledger.last_change(),
        }
    }
}
