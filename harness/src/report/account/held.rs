//! Finds the guarantees that a failed run did not break. They decide whether a database's makers care.

use checker::promises::Promises;
use checker::{Valid, Verdict};
use serde::Deserialize as _;

use crate::checks::catalogue::{self, Check};
use crate::report::Run;
use crate::report::account::incidents::Found;
use crate::store::account::{Held, Kind};
use crate::store::failures::is_lost_write;
use crate::store::verdict::LostWrite;

/// Returns the guarantees for which a check has evidence.
pub(super) fn guarantees(run: &Run, found: &Found<'_>) -> Vec<Held> {
    let passed = |check: Check| {
        let mut verdicts = run.verdicts.iter();
        verdicts.find(|verdict| verdict.checker == check.name && verdict.valid == Valid::Yes)
    };
    let mut held = Vec::new();

    // Where the promises excuse anomalies, the checks have seen a changed history.
    if !run.plan.promised().allow_anomalies() {
        held.extend(of_registers(found));

        let is_of_clients = |verdict: &&Verdict| catalogue::is_of_clients(&verdict.checker);
        let of_clients = Vec::from_iter(run.verdicts.iter().filter(is_of_clients));
        let all_passed =
            !of_clients.is_empty() && of_clients.iter().all(|verdict| verdict.valid == Valid::Yes);
        let is_about_replies =
            found.violation.is_some() && !matches!(found.incident.kind, Kind::Invariant(_));
        if all_passed && run.plan.has_clients() && !is_about_replies {
            held.push(Held::Consistency);
        }
    }

    let mut violations = run.verdicts.iter().flat_map(|verdict| &verdict.violations);
    let has_loss = violations.any(|violation| is_lost_write(&violation.anomaly));
    if !has_loss && passed(catalogue::KEPT).is_some_and(|kept| LostWrite::all_in(kept).is_empty()) {
        held.push(Held::Durability);
    }

    held.extend(passed(catalogue::NODES).map(|_| Held::NoCrash));
    held.extend(
        passed(catalogue::RECOVERY)
            .filter(|_| !run.injections.is_empty())
            .map(|_| Held::Recovery),
    );
    held
}

/// Returns the best guarantee that is left of registers which are not linearizable.
fn of_registers(found: &Found<'_>) -> Option<Held> {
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

    let promises = Promises::deserialize(&details["promises"]).unwrap_or_default();
    if promises.reads == 0 {
        return None;
    }

    if promises.stale_reads == 0 {
        return Some(Held::ReadAfterWrite(promises.reads));
    }
    (promises.read_your_writes.broken == 0).then_some(Held::ReadYourWrites)
}
