//! Checks that replicas agree in the end. Where reads may be stale, no other check notices copies that stay apart.

use checker::{AnomalyKind, History, Involved};
use workloads::allowances::When;
use workloads::ledger::Difference;

use crate::checks::details::Details;
use crate::checks::{Input, Output};
use crate::failures::{Failure, Proof};
use console::counts::counted;

/// Most keys that the verdict explains.
const EXPLAINED: usize = 10;

pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let ending = input.run.ending.as_ref()?;
    if !ending.compares_replicas || input.gap.is_some() {
        return None;
    }
    let (audit, nodes) = (input.audit(), input.run.plan.layout().serving());
    let certain = audit.differences.iter().filter(|one| one.is_certain);
    let (keys, answered) = (counted(audit.compared, "key"), audit.nodes.len());
    // Otherwise only a leader may answer.
    let all_must_answer = input.allowances.stale_reads == When::Always;
    let output = match (certain.clone().count(), audit.differences.len()) {
        (0, 0) if all_must_answer && answered < nodes.into() => Output::undecided(format!(
            "only {answered} of {nodes} nodes answered final reads, so the others may differ"
        )),
        (0, 0) if audit.compared == 0 => return None,
        (0, 0) => Output::passed(format!("{answered} nodes agreed on {keys} in the end")),
        (0, open) => Output::undecided(format!(
            "nodes disagreed on {open} of {keys}, but their answers were still changing or had stopped"
        )),
        (apart, _) => {
            let summary = format!(
                "the replicas did not converge: they still disagreed on {apart} of {keys} after {:.0} s without faults and writes, which is the limit of cluster.recovers_within",
                ending.recovers_within_ns as f64 / 1e9
            );
            let explained = certain.take(EXPLAINED);
            let failures = explained.map(|difference| failure(&input.run.history, difference));
            Output::failed(summary, failures.collect())
        }
    };

    Some(output.with_details(Details::Convergence {
        compared: audit.compared,
        different: audit.differences.len(),
    }))
}

fn failure(history: &History, difference: &Difference) -> Failure {
    let reads = difference.reads.map(|event| {
        let number = (history.operations()).partition_point(|one| one.invoke() < event);
        Involved::new(history, number, true)
    });
    let [first, second] = reads.each_ref().map(|read| {
        let value = read.value.to_string();
        let (node, value) = (
            read.node.as_deref().unwrap_or("A node"),
            checker::terminal::shortened(&value, 200),
        );
        format!(
            "{node} answered {value} at {:.3} s",
            read.start_ns as f64 / 1e9
        )
    });
    let explanation = format!(
        "{first}, and {second}. Both nodes kept giving these answers after all writes had stopped. Stale reads are allowed, but the replicas must converge."
    );

    let last_event = reads[1].complete.unwrap_or(reads[1].invoke);
    let proof = Proof::new(Some(difference.key.clone()), last_event, reads.into());
    Failure::anomaly(AnomalyKind::DivergedReplicas, proof, &explanation)
}
