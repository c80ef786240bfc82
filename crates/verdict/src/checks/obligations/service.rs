//! Answers whether anything has judged the promise that a healthy core serves.

use super::Coverage;
use crate::checks::liveness;
use records::faults;
use records::load::StoredRun;
use records::obligations::{NotTested, Shortfall, Subject};

pub(super) fn examine(run: &StoredRun, coverage: &mut Coverage) {
    let plan = &run.plan;
    if plan.serves_through().is_none() {
        return;
    }

    let reason = if plan.has_clients() {
        liveness::clients_wanted(run).map(|fewest| {
            format!("too few clients ran to judge a standstill by the promise serves_through: give --concurrency {fewest}")
        })
    } else {
        coverage.not_tested.push(NotTested::Service);

        // Whoever asks for this fault wants the promise tested. A swarm draws it for the other checks too.
        let has_core = plan
            .stimulus
            .nemesis
            .iter()
            .any(|name| faults::of(name).tests_service);
        (has_core && !plan.is_aimed()).then(|| {
            "nothing has judged the promise serves_through, because commands do not show who was served: run a workload with a [client]".into()
        })
    };

    let unmet = reason.map(|reason| Subject::Service.unmet(Shortfall::Chance, reason));
    coverage.obligations.extend(unmet);
}
