//! Finds the weaker guarantee that is left of registers which are not linearizable. It decides whether a database's makers care.

use checker::Outcome;
use checker::promises::Promises;
use serde::Deserialize as _;

use crate::report::Run;
use crate::report::account::incidents::Found;
use crate::store::account::Held;

/// Returns the best guarantee that the checker has proven. That another check has passed proves none.
pub(super) fn guarantees(run: &Run, found: &Found<'_>) -> Vec<Held> {
    // Where the promises excuse anomalies, the checks have seen a changed history.
    let promises = promises(found);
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

fn promises(found: &Found<'_>) -> Promises {
    // The workload `mix` has the details of each part under the name with which its keys begin.
    let details = &found.verdict.details;
    let part = found
        .incident
        .key
        .as_deref()
        .and_then(|key| key.split_once('-'));
    let details = part
        .and_then(|(part, _)| details[part].get("details"))
        .unwrap_or(details);

    Promises::deserialize(&details["promises"]).unwrap_or_default()
}
