//! Answers whether anything has judged the promise that a healthy core serves.

use super::Coverage;
use records::faults;
use records::result::obligations::{NotTested, Shortfall, Subject};
use records::run::load::StoredRun;

pub(super) fn examine(run: &StoredRun, coverage: &mut Coverage) {
    let plan = &run.plan;
    if plan.serves_through().is_none() || plan.has_clients() {
        return;
    }
    coverage.not_tested.push(NotTested::Service);

    // Whoever asks for this fault wants the promise tested. A swarm draws it for the other checks too.
    let mut names = plan.stimulus.nemesis.iter();
    if names.any(|name| faults::of(name).tests_service) && !plan.is_aimed() {
        let reason = "the promise serves_through was not checked, because commands do not show which requests were served: run a workload with a [client]";
        coverage
            .obligations
            .push(Subject::Service.unmet(Shortfall::Chance, reason));
    }
}
