//! Completes the nodes and the interval of each failure that operations of the history prove.

use std::collections::HashSet;

use checker::{History, Involved};

use crate::failures::evidence::{Contradiction, Evidence, Proof};
use crate::failures::operations::{self, Pair};
use crate::failures::{CheckFailure, Interval};
use records::plan::Plan;
use records::result::account::{Operation, Role};
use records::result::node_names::NodeNames;

/// Adds to each failure what the history shows about it. Afterwards the failures need the history no more.
pub(crate) fn date(failures: &mut [CheckFailure], plan: &Plan, history: &History) {
    let names = NodeNames::new(&plan.layout());

    for failure in failures {
        let Some(proof) = failure.proof() else {
            continue;
        };
        let kind = failure.kind();
        let pair = Pair::of(history, proof, &kind, plan.promised().reads);
        let is_loss = failure.contradiction().is_some_and(Contradiction::is_loss);

        failure.time = interval(proof, &pair, is_loss, history);
        if failure.nodes.is_empty() {
            failure.nodes = nodes(&pair, failure.is_missing_write());
        }

        let proof = match &mut failure.evidence {
            Evidence::History(contradiction) => {
                narrow_periods(contradiction, &pair, failure.time, plan);
                &mut contradiction.proof
            }
            Evidence::Call(call) => &mut call.proof,
            _ => continue,
        };
        proof.facts.pair_says_all = pair.says_all;
        proof.wrong = pair
            .wrong
            .map(|wrong| operations::describe(history, &names, &wrong, Role::Wrong));
        proof.missed = pair
            .missed
            .map(|missed| operations::describe(history, &names, &missed, Role::Involved));
    }
}

fn interval(proof: &Proof, pair: &Pair, is_loss: bool, history: &History) -> Interval {
    let replied_ns = pair.wrong.as_ref().and_then(|wrong| wrong.end_ns);
    let shown_ns = operations::moment_ns(history, proof.anomaly, &proof.facts).or(replied_ns);

    // Without a wrong reply, the moment of a loss is its acknowledgement, and only the whole run shows the loss.
    let certain_ns = match pair.wrong {
        Some(_) if is_loss => replied_ns.max(shown_ns),
        None if is_loss => None,
        _ => shown_ns,
    };
    Interval {
        shown_ns,
        certain_ns,
    }
}

/// Returns the node that gave the wrong reply, and then the node that had what the reply has missed.
fn nodes(pair: &Pair, is_missing_write: bool) -> Vec<String> {
    // All nodes lack a write that is missing at the end, so the node of its final read is chance.
    let wrong = pair.wrong.as_ref().filter(|_| !is_missing_write);
    let operations = wrong.into_iter().chain(&pair.missed);

    let mut nodes = Vec::from_iter(
        operations.filter_map(|operation| operation.node.as_deref().map(String::from)),
    );
    nodes.dedup();
    nodes
}

/// Lets the periods of a contradiction begin no earlier than the write that was missed. A proof may begin long before that.
fn narrow_periods(contradiction: &mut Contradiction, pair: &Pair, time: Interval, plan: &Plan) {
    // The only node has a write while it shows the write. In a cluster, another node may have lost the write by then.
    let is_exact = plan.stimulus.nodes == 1 && (pair.says_all || contradiction.missing.is_some());
    let shown = pair.missed.as_ref().filter(|_| is_exact);

    let involved = contradiction.proof.facts.essential().chain(&pair.missed);
    let first_ns = involved
        .map(|operation: &Involved| operation.start_ns)
        .min();
    let from_ns = shown
        .map(|shown| shown.start_ns)
        .or(pair.written_ns)
        .or(first_ns)
        .unwrap_or(0);

    if let Some(span_ns) = &mut contradiction.span_ns {
        *span_ns = from_ns.max(*span_ns.start())..=*span_ns.end();
    }
    if contradiction.is_loss() {
        contradiction.loss_ns = Some(from_ns..=time.certain_ns.unwrap_or(u64::MAX));
    }
}

/// Makes a write that is missing at the end certain from the first wrong reply that has missed it, in any check.
pub(super) fn date_missing_writes(failures: &mut [CheckFailure]) {
    for position in 0..failures.len() {
        let Some((certain_ns, wrong)) = first_miss(&failures[position], failures) else {
            continue;
        };

        let failure = &mut failures[position];
        if let Evidence::History(contradiction) = &mut failure.evidence {
            failure.time.certain_ns = certain_ns;
            contradiction.proof.wrong = Some(wrong);
        }
    }
}

/// Returns the time and the operation of the first reply that shows the loss of a missing write, if that is earlier than its own proof.
fn first_miss(missing: &CheckFailure, all: &[CheckFailure]) -> Option<(Option<u64>, Operation)> {
    let proof = missing
        .proof()
        .filter(|proof| missing.is_missing_write() && proof.key.is_some())?;
    let last_seen_ns = missing.began_ns()?;
    let write = proof.facts.operations.first();
    let acknowledged_ns = write.and_then(|write| write.end_ns).unwrap_or(last_seen_ns);
    let later_values = lost_values_since(proof, all);

    let witnesses = all.iter().filter_map(|witness| {
        let undone = witness
            .contradiction()
            .filter(|found| found.is_loss() && found.missing.is_none())?;

        // A list can lose other elements before this element, so the witness must have missed this write or a later reply.
        let misses_write = undone.proof.key == proof.key
            && witness.began_ns() >= Some(acknowledged_ns)
            && witness.time.certain_ns >= Some(last_seen_ns);
        let wrong = undone.proof.wrong.as_ref().filter(|_| misses_write)?;

        // A register can go back twice. A reply with this write, or with one that replaced it, has missed only a later write.
        let found = operations::value_found_by(&undone.proof, wrong);
        let has_write = found.is_some_and(|value| later_values.contains(&value));
        (!has_write).then_some((witness.time.certain_ns, wrong))
    });

    let (certain_ns, wrong) = witnesses.min_by_key(|(certain_ns, _)| *certain_ns)?;
    let is_earlier = certain_ns < missing.time.certain_ns.or(Some(u64::MAX));
    is_earlier.then(|| (certain_ns, wrong.clone()))
}

/// Returns the values of the write that this proof misses, and of the missing writes that can have followed it on its key.
fn lost_values_since(proof: &Proof, all: &[CheckFailure]) -> HashSet<i64> {
    let write = proof.facts.operations.first();
    let since = write.map(|write| write.invoke).or(proof.facts.prefix_end);

    all.iter()
        .filter_map(CheckFailure::contradiction)
        .flat_map(|found| &found.lost_writes)
        .filter(|lost| proof.key.as_deref() == Some(lost.key.as_str()) && Some(lost.event) >= since)
        .filter_map(|lost| lost.value.as_i64().or(lost.value[1].as_i64()))
        .collect()
}
