//! Checks that replicas agree in the end. Where reads may be stale, no other check notices copies that stay apart.
//!
//! The check applies where promises, isolation level or replication mode allow stale reads, or promise only
//! read-after-write. Clients retry the final reads of keys that differ, up to the time limit of `recovery`.
//!
//! - The result is unknown if the answers still change or have stopped, or if a node answers no final read under
//!   `stale_reads = "always"`.
//! - With `partial_writes`, writes with an unknown outcome are left out of the comparison.
//! - The check is skipped if the cluster did not recover.

use checker::{AnomalyKind, History, Involved, Process};
use workloads::allowances::When;
use workloads::ledger::Difference;

use crate::checks::{Input, Output};
use crate::failures::{CheckFailure, Proof};
use crate::metrics::operations::only_reads;
use console::counts::counted;
use records::run::history::END_OF_LOAD;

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
    let limit_s = ending.recovers_within_ns as f64 / 1e9;

    let output = match (certain.clone().count(), audit.differences.len()) {
        (0, 0) if all_must_answer && answered < nodes.into() => Output::undecided(format!(
            "only {answered} of {nodes} nodes answered final reads, so the others may differ"
        )),
        (0, 0) if audit.compared == 0 => return None,
        (0, 0) => {
            let change = input.final_state().last_change;
            let delay = change.and_then(|change| delay(&input.run.history, change, limit_s));
            Output::passed(format!(
                "{answered} nodes agreed on {keys} in the end{}",
                delay.unwrap_or_default()
            ))
        }
        (_, open) if ending.reads_cut_short => Output::undecided(format!(
            "nodes still disagreed on {open} of {keys} when the run was interrupted, but may only need more time"
        )),
        (0, open) => Output::undecided(format!(
            "nodes disagreed on {open} of {keys}, but their answers were still changing or had stopped; if the replicas need more than {limit_s} s to converge, raise cluster.recovers_within"
        )),
        (apart, _) => {
            let summary = format!(
                "the replicas did not converge: they still disagreed on {apart} of {keys} after at least {limit_s} s without faults and writes, which is the limit of cluster.recovers_within"
            );
            let explained = certain.take(EXPLAINED);
            let failures = explained.map(|difference| failure(&input.run.history, difference));
            Output::failed(summary, failures.collect())
        }
    };

    Some(output)
}

/// Says how long the nodes took, if that was certainly more than the limit. Their answers last changed between these events.
///
/// The final reads wait somewhat longer than the limit, because a false alarm is worse than a late agreement.
fn delay(history: &History, change: [usize; 2], limit_s: f64) -> Option<String> {
    let columns = history.columns();
    let last_cause = (0..change[0]).rev().find(|at| {
        let event = columns.event(*at);
        let is_write = !event.is_final && !only_reads(&event.f, || event.value.clone());
        (is_write || event.process == Process::Nemesis) && event.f != END_OF_LOAD
    })?;

    let quiet_since_ns = columns.time_ns(last_cause);
    let [least_s, most_s] =
        change.map(|at| columns.time_ns(at).saturating_sub(quiet_since_ns) as f64 / 1e9);
    (least_s > limit_s).then(|| {
        format!(
            ", but only after {least_s:.1} to {most_s:.1} s without faults and writes, which is more than the {limit_s} s of cluster.recovers_within"
        )
    })
}

fn failure(history: &History, difference: &Difference) -> CheckFailure {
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
    CheckFailure::anomaly(AnomalyKind::DivergedReplicas, proof, &explanation)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checker::{Event, Kind};
    use serde_json::{Value, json};
    use workloads::ledger::Ledger;

    use super::*;

    #[test]
    fn an_agreement_after_the_limit_is_dated_from_the_last_write() {
        let mut events = Vec::new();
        for (at_s, verb, value) in [
            (3, "write", json!(1)),
            (5, "read", Value::Null),
            (13, "read", Value::Null),
            (15, "read", json!(1)),
            (17, "read", json!(1)),
        ] {
            for kind in [Kind::Invoke, Kind::Ok] {
                let index = events.len() as u64;
                events.push(Event {
                    time: Duration::from_secs(at_s),
                    key: Some("k".into()),
                    node: Some("n1".into()),
                    is_final: verb == "read",
                    ..Event::new(index, Process::Client(0), kind, verb, value.clone())
                });
            }
        }
        let history = History::new(events).unwrap();
        let change = Ledger::of(&history).last_change().unwrap();

        let words = delay(&history, change, 4.0).unwrap();
        assert!(words.contains("only after 10.0 to 12.0 s"), "{words}");
        assert_eq!(delay(&history, change, 11.0), None);
    }
}
