//! Finds the first read that lacks a lost write. A check may name one that comes much later, such as a final read.

use checker::isolation::Model;
use checker::{AnomalyKind, Involved, Outcome};

use crate::accounts::transactions::{self, Step};
use crate::accounts::{Run, faults, operations};
use crate::failures::operations::{describe, value};
use records::result::account::{Kind, Role};
use records::result::failure::Detection;

/// Most operations that the search looks ahead.
const REACH: usize = 100_000;

/// Makes that read the wrong operation of a detection, if it is earlier than the one that the detection has.
pub(super) fn date(run: &Run, detection: &mut Detection) {
    let Some((read, key)) = find(run, detection) else {
        return;
    };

    if read.end_ns < detection.certain_ns.or(Some(u64::MAX)) {
        let wrong = describe(&run.history, &run.names(), &read, Role::Wrong);
        if is_lost_append(detection) {
            detection.node.clone_from(&wrong.node);
            detection.node_id = read.node.as_deref().map(String::from);
            detection.at_ns = read.end_ns;
        }

        detection.key = Some(key);
        detection.certain_ns = read.end_ns;
        detection.wrong = Some(wrong);
    }
}

pub(super) fn is_lost_append(detection: &Detection) -> bool {
    matches!(&detection.kind, Kind::Undone(name) if name == AnomalyKind::LostAppend.name())
}

fn lacks(step: &Step<'_>, append: &Step<'_>) -> bool {
    step.verb == "r"
        && append.key == step.key
        && !transactions::elements(step.value).contains(append.value)
}

fn find(run: &Run, detection: &Detection) -> Option<(Involved, String)> {
    let last_seen = detection
        .missed
        .as_ref()
        .filter(|_| matches!(detection.kind, Kind::Gone { .. }) || is_lost_append(detection))?;
    let proof = &detection.proof.as_ref()?.operations;
    let write = proof
        .first()
        .cloned()
        .or_else(|| operations::invoked_by(run, last_seen.invoke))?;
    let key = detection.key.as_deref().filter(|key| !key.is_empty());

    // Other appends of that transaction may have survived.
    let is_missed = |append: &Step<'_>| {
        let mut steps = proof.iter().skip(1).flat_map(transactions::steps);
        steps.any(|step| lacks(&step, append))
    };
    let is_lost = |step: &Step<'_>| {
        step.verb == "append"
            && key.is_none_or(|key| value(step.key) == key)
            && (!is_lost_append(detection) || is_missed(step))
    };
    let appends: Vec<Step<'_>> = transactions::steps(&write).filter(is_lost).collect();
    let lacks_append = |step: &Step<'_>| appends.iter().any(|append| lacks(step, append));

    // The check has shown that the final value of a register cannot have followed the write.
    let final_read = proof.last().filter(|last| last.f == "read");
    if appends.is_empty() && final_read.is_none() {
        return None;
    }

    // Where reads may be stale, only the node that had the write can show that it is gone.
    let are_reads_fresh = run.plan.promised().reads.is_linearizable()
        && run
            .plan
            .terms()
            .promise
            .is_none_or(|model| model == Model::STRICT_SERIALIZABLE);

    // Even that node may lag, so its reads must not clear the next fault.
    let next_fault_ns = faults::windows(run)
        .iter()
        .find(|window| window.to_ns >= last_seen.start_ns)
        .map_or(0, |window| window.from_ns);

    let all = run.history.operations();
    let first =
        all.partition_point(|operation| Some(operation.invoke() as u64) <= last_seen.complete);
    (first..all.len()).take(REACH).find_map(|number| {
        let own_key = run.history.key(&all[number]).map(|key| key.as_str());
        if all[number].outcome != Outcome::Ok || appends.is_empty() && own_key != key {
            return None;
        }

        let read = Involved::new(&run.history, number, true);
        let may_lag =
            read.node.as_deref() != detection.holder_id.as_deref() || read.start_ns < next_fault_ns;
        if !are_reads_fresh && may_lag {
            return None;
        }

        let has_final_value = own_key == key
            && final_read.is_some_and(|last| last.f == read.f && last.value == read.value);
        let key = if has_final_value {
            key?.to_owned()
        } else {
            value(transactions::steps(&read).find(lacks_append)?.key)
        };
        Some((read, key))
    })
}
