//! Looks for acknowledged writes in the final reads. This works for every database and workload.
//!
//! A write is lost if the last read of its key, at every node that answered, does this:
//!
//! | write | the last read |
//! |---|---|
//! | append, or addition to a set | lacks the element |
//! | write or delete | finds a state from before the write began, or finds the key absent although nobody deleted it |
//! | compare-and-set | as for a write, or finds the result of a rival compare-and-set that expected the same old value |
//!
//! - Either of two concurrent writes may win, so a lost update is not a lost write. But at every isolation level, a
//!   write must overwrite all writes that completed before it began.
//! - A write with an unknown outcome never counts as lost. It may take effect at any time until a read sees it.
//! - The workload's check judges expired leases, and values that nobody wrote.
//! - If the cluster did not recover, a write counts as lost only if every node answered a final read of its key.
//! - If an interrupt ended the wait for late writes, a missing write is undecided.
//! - The comparison is skipped if `--stop-on-violation` ended the run, or `ending.json` lacks `reads_every_key`.

use std::collections::BTreeSet;

use checker::{AnomalyKind, History, Involved, Valid};
use serde_json::{Value, json};
use workloads::ledger::{self, Dated, Effect, Lost};

use super::{Search, missing};
use crate::checks::Output;
use crate::checks::final_state::FinalState;
use crate::checks::losses::Losses;
use crate::failures::{CheckFailure, Proof};
use console::excerpt::excerpt;
use records::result::verdict::LostWrite;
use records::run::run_end::RunEnd;

/// Most violations that the verdict explains. Its details list all lost writes.
const EXPLAINED: usize = 10;
/// Most writes that a valid run may leave unread. They must also be at most one in a hundred.
const FEW: usize = 5;
/// Most characters of a quoted error.
const LONGEST_ERROR: usize = 200;

/// Returns the verdict on the acknowledged writes. `None` if there are none.
pub(super) fn check(
    history: &History,
    mut state: FinalState,
    ending: &RunEnd,
    losses: Losses<'_>,
) -> Option<Output> {
    if ending.not_recovered.is_some() {
        let audit = &mut state.audit;
        // The node that did not answer may have the write, and the others may only be behind it.
        let missing = audit.lost.len();
        (audit.lost).retain(|lost| lost.nodes.len() >= losses.guarantee.nodes.into());
        audit.unread += missing - audit.lost.len();
    }

    let audit = &state.audit;
    let mut search = Search {
        acknowledged: audit.acknowledged,
        undecided: audit.unread + state.awaited,
        tolerated: match state.awaited {
            0 => FEW.min(audit.acknowledged / 100),
            _ => 0,
        },
        missing: audit.lost.iter().map(|one| listed(history, one)).collect(),
    };
    search.mark_forbidden(losses);

    let mut summary = summary(&state, search.valid(), search.forbidden(), losses);
    if search.valid() == Valid::Unknown && audit.unread > 0 {
        summary.extend(last_error(history));
    }

    let forbidden = (audit.lost.iter().zip(&search.missing))
        .filter_map(|(lost, listed)| listed.beyond.as_ref().map(|_| lost));
    let explained = ledger::date(history, &Vec::from_iter(forbidden), EXPLAINED);
    let failures = explained
        .into_iter()
        .map(|dated| failure(history, dated))
        .collect();

    (audit.acknowledged > 0).then(|| search.output(summary, failures))
}

fn summary(state: &FinalState, valid: Valid, forbidden: usize, losses: Losses<'_>) -> String {
    let were = |count: usize| if count == 1 { "was" } else { "were" };
    let (audit, awaited, lagging) = (&state.audit, state.awaited, state.missing_on_some_nodes);
    let (lost, unread, stale) = (audit.lost.len(), audit.unread, audit.stale - lagging);
    let all = match audit.acknowledged {
        1 => "1 acknowledged write".to_string(),
        count => format!("{count} acknowledged writes"),
    };
    let mut text = match (valid, lost, audit.replaced) {
        (Valid::No, ..) if losses.at_failover.is_some() => format!(
            "{lost} of {all} {} lost, {forbidden} of them against {}",
            were(lost),
            losses.forbidden_by()
        ),
        (Valid::No, ..) => format!("{lost} of {all} {} lost", were(lost)),
        (Valid::Unknown, ..) if awaited > 0 => format!(
            "{awaited} of {all} {} still missing when the run was interrupted, but may only be late",
            were(awaited)
        ),
        (Valid::Unknown, ..) => format!("{unread} of {all} could not be read at the end"),
        (Valid::Yes, 1.., _) => format!(
            "{lost} of {all} {} lost, which {} allows",
            were(lost),
            losses.allowed_by()
        ),
        (Valid::Yes, 0, 0) => format!("the final reads found {} of {all}", audit.found),
        (Valid::Yes, 0, replaced) => format!(
            "none of {all} is known to be lost: {} {} read again, and {replaced} may have been superseded by later operations",
            audit.found,
            were(audit.found)
        ),
    };
    if unread > 0 && (valid != Valid::Unknown || awaited > 0) {
        text += &format!("; {unread} could not be read again");
    }
    if lagging > 0 {
        text += &format!("; {lagging} {} still missing on some nodes", were(lagging));
    }
    if stale > 0 {
        text += &format!("; {stale} {} missing only from stale reads", were(stale));
    }
    let nodes = (1..=losses.guarantee.nodes).map(|node| format!("n{node}"));
    let silent: Vec<String> = nodes
        .filter(|node| !audit.nodes.contains(node.as_str()))
        .collect();
    if !silent.is_empty() {
        text += &format!("; no final read succeeded at {}", silent.join(", "));
    }
    text
}

/// Quotes the error of the last final read that failed, as the end of a summary.
fn last_error(history: &History) -> Option<String> {
    let columns = history.columns();
    let operations = history.operations().iter().rev();
    let mut final_reads = operations.filter(|operation| history.is_final(operation));
    let error = final_reads.find_map(|read| columns.error(read.complete()?))?;

    Some(format!(
        "; the last failed read ended with: {}",
        excerpt(error, LONGEST_ERROR)
    ))
}

/// Returns the number of the operation that this event invoked.
fn invoked_by(history: &History, event: usize) -> usize {
    let operations = history.operations();
    operations.partition_point(|operation| operation.invoke() < event)
}

/// Returns the verb and the argument of a write. Of a transaction that is only the step that was lost.
fn step(effect: Effect) -> (&'static str, Value) {
    match effect {
        Effect::Set(value) | Effect::Lease(value) => ("write", json!(value)),
        Effect::Create(new) => ("cas", json!([null, new])),
        Effect::Swap { old, new } => ("cas", json!([old, new])),
        Effect::Append(element) => ("append", json!(element)),
        Effect::Delete => ("delete", Value::Null),
    }
}

fn listed(history: &History, lost: &Lost) -> LostWrite {
    let operation = &history.operations()[invoked_by(history, lost.invoked)];
    let (f, value) = step(lost.effect);
    LostWrite {
        key: lost.key.to_string(),
        f: f.into(),
        value,
        ..missing(history, operation.complete().unwrap_or(lost.invoked))
    }
}

fn failure(history: &History, Dated { lost, last_shown }: Dated<'_>) -> CheckFailure {
    let involved = |event| Involved::new(history, invoked_by(history, event), true);
    let (write, read) = (involved(lost.invoked), involved(lost.read_between[1]));
    let moment = |ns: u64| format!("{:.3} s", ns as f64 / 1e9);
    let key = &lost.key;
    let what = match lost.effect {
        Effect::Set(value) | Effect::Lease(value) => format!("write of {value} to {key}"),
        Effect::Create(new) => format!("compare-and-set of {key} from no value to {new}"),
        Effect::Swap { old, new } => format!("compare-and-set of {key} from {old} to {new}"),
        Effect::Append(element) => format!("append of {element} to {key}"),
        Effect::Delete => format!("delete of {key}"),
    };
    let instead = match (lost.effect, lost.instead) {
        (Effect::Append(element), _) => format!("The list lacks {element}"),
        (_, None) => "The key is absent".to_string(),
        (_, Some(value)) => format!("The key holds {value}, which cannot have followed this write"),
    };
    let [first, last] = (lost.read_between).map(|event| moment(history.columns().time_ns(event)));
    let nodes = names(&lost.answered_by);
    let reads = match (lost.reads, lost.answered_by.len()) {
        (1, _) => format!("the final read at {nodes} lacks it, at {last}"),
        (count, asked) => format!(
            "the last read at {}{nodes} lacks it, after {count} final reads from {first} to {last}",
            if asked > 1 { "each of " } else { "" }
        ),
    };

    // The proof does not need this read. It only narrows the time of the loss.
    let shown = last_shown.map(|event| Involved::new(history, invoked_by(history, event), false));
    let until = shown.as_ref().map_or(String::new(), |shown| {
        let end_ns = shown.end_ns.unwrap_or(shown.start_ns);
        format!(" A read still showed it at {}.", moment(end_ns))
    });

    let explanation = format!(
        "{} acknowledged the {what} at {}. After all faults had ended, the write is missing: {reads}. {instead}.{until}",
        write.node.as_deref().unwrap_or("The database"),
        moment(write.end_ns.unwrap_or(write.start_ns)),
    );

    let last_event = read.complete.unwrap_or(read.invoke);
    let operations = [write].into_iter().chain(shown).chain([read]).collect();
    let proof = Proof::new(Some(key.clone()), last_event, operations);
    CheckFailure::anomaly(AnomalyKind::AcknowledgedWriteLost, proof, &explanation)
}

fn names(nodes: &BTreeSet<smol_str::SmolStr>) -> String {
    let names: Vec<&str> = nodes.iter().map(|node| node.as_str()).collect();
    names.join(", ")
}

#[cfg(test)]
mod tests;
