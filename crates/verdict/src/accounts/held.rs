//! Finds the weaker guarantee that is left of registers which are not linearizable. It decides whether a database's makers care.

use checker::Outcome;

use crate::accounts::Run;
use records::result::account::{Held, Incident};
use records::result::details;

/// Returns the best guarantee that the checker has proven. That another check has passed proves none.
pub(super) fn guarantees(run: &Run, incident: &Incident) -> Vec<Held> {
    let Some(verdict) = run.verdict_of(incident) else {
        return Vec::new();
    };

    // Where the promises excuse anomalies, the checks have seen a changed history.
    let promises = details::promises(verdict, incident.key.as_deref());
    if promises.reads == 0 || run.plan.promised().allow_anomalies() {
        return Vec::new();
    }
    if promises.stale_reads == 0 {
        return vec![Held::ReadAfterWrite(promises.reads)];
    }

    // After an unknown outcome a client gets a new process number, and the checker takes it for another client.
    let mut operations = run.history.operations().iter();
    let was_renumbered = operations.any(|operation| operation.outcome == Outcome::Info);
    if promises.read_your_writes.broken == 0 && !was_renumbered {
        return vec![Held::ReadYourWrites];
    }
    Vec::new()
}
