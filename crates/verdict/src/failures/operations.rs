//! Finds and describes the operations that show a violation: the wrong reply, and what that has missed.

use checker::{AnomalyKind, History, Involved};
use serde_json::Value;

use crate::failures::evidence::Proof;
use crate::metrics::operations::{mentions, only_reads};
use console::excerpt::shortened;
use records::plan::promises::Reads;
use records::result::account::{Kind, Operation, Outcome, Role};
use records::result::failure;
use records::result::node_names::NodeNames;

/// Most operations of all keys that a search looks back.
const REACH: usize = 100_000;
/// Most characters of a transaction.
const LONGEST_TRANSACTION: usize = 300;
/// Number of items that a long list shows at each end. The newest ones are at its end.
const ITEMS: usize = 3;
/// Most characters of an error.
const LONGEST_ERROR: usize = 120;

/// The two operations that show a violation best.
pub(super) struct Pair {
    /// Its reply completed the contradiction.
    pub wrong: Option<Involved>,
    /// The latest one that shows what `wrong` has missed.
    pub missed: Option<Involved>,
    /// True if a reader needs no other words: a register had an old value.
    pub says_all: bool,
    /// Start of the newest write that such a register has missed.
    pub written_ns: Option<u64>,
}

impl Pair {
    pub(super) fn of(history: &History, proof: &Proof, kind: &Kind, promise: Reads) -> Pair {
        let last_event = proof.facts.last_event();
        let last = proof
            .facts
            .operations
            .iter()
            .find(|operation| operation.complete.is_some() && operation.complete == last_event);
        let wrong = last.or_else(|| {
            proof
                .facts
                .essential()
                .max_by_key(|operation| operation.complete)
        });

        let mut pair = Pair {
            wrong: wrong.cloned(),
            missed: None,
            says_all: false,
            written_ns: None,
        };
        match (kind, wrong) {
            // Such a proof ends with the acknowledgement.
            (Kind::Gone { .. } | Kind::Undone(_), None) => {
                pair.missed = proof
                    .facts
                    .prefix_end
                    .and_then(|end| completed_by(history, end))
            }
            (Kind::Gone { .. }, Some(_)) => {
                pair.missed = last_with_write(proof.anomaly, &proof.facts.operations).cloned()
            }
            // The publish is the write, also if a delivery came later.
            (_, Some(_)) if proof.anomaly == Some(AnomalyKind::LostMessage) => {
                let publish = proof
                    .facts
                    .essential()
                    .find(|operation| operation.f == "publish");
                pair.missed = publish.cloned();
            }
            (_, Some(wrong)) if is_old_value(proof, wrong) => {
                if let Some((newest, last_read)) = newer_value(history, proof, wrong) {
                    pair.says_all = true;
                    pair.written_ns = is_write(&newest).then_some(newest.start_ns);
                    // Under read-after-write, only an acknowledgement binds later reads.
                    pair.missed = last_read
                        .filter(|_| promise.is_linearizable())
                        .or(Some(newest));
                }
            }
            _ => {}
        }

        if let (Kind::Undone(_), Some(wrong), None) = (kind, wrong, &pair.missed) {
            let others = proof
                .facts
                .essential()
                .filter(|other| other.outcome == "ok" && other.invoke != wrong.invoke);
            pair.missed = others.max_by_key(|other| other.complete).cloned();
        }
        pair
    }
}

/// Returns true if a register has answered with a value that it had held earlier.
fn is_old_value(proof: &Proof, wrong: &Involved) -> bool {
    let is_of_register =
        |operation: &Involved| ["read", "write", "cas"].contains(&operation.f.as_str());
    let kinds = [
        AnomalyKind::StaleRead,
        AnomalyKind::LostWrite,
        AnomalyKind::CasShouldHaveFailed,
    ];

    proof.anomaly.is_some_and(|kind| kinds.contains(&kind))
        && proof.facts.operations.iter().all(is_of_register)
        && value_before(wrong).is_some()
}

/// Returns the value that an operation found in its register.
fn value_before(operation: &Involved) -> Option<&Value> {
    match (operation.f.as_str(), operation.outcome.as_str()) {
        ("read", "ok") => Some(&operation.value),
        ("cas", "ok") => operation.value.get(0),
        _ => operation.current.as_ref(),
    }
}

/// Returns the number that an operation of a proof found in its register.
pub(super) fn value_found_by(proof: &Proof, operation: &Operation) -> Option<i64> {
    let mut all = proof.facts.operations.iter();
    let involved = all.find(|involved| involved.invoke == operation.invoke)?;
    value_before(involved)?.as_i64()
}

/// Returns the value that its register certainly held when an operation took effect.
fn value_after(operation: &Involved) -> Option<&Value> {
    match (operation.f.as_str(), operation.outcome.as_str()) {
        ("read" | "write", "ok") => Some(&operation.value),
        ("cas", "ok") => operation.value.get(1),
        _ => operation.current.as_ref(),
    }
}

fn is_write(operation: &Involved) -> bool {
    operation.f != "read" && operation.outcome == "ok"
}

/// Returns the operation that brought the last newer value before `wrong`, and the last read of that value. The proof may
/// rest on much earlier ones.
fn newer_value(
    history: &History,
    proof: &Proof,
    wrong: &Involved,
) -> Option<(Involved, Option<Involved>)> {
    let shows_newer = |operation: &Involved| {
        operation.complete.is_some_and(|end| end < wrong.invoke)
            && value_after(operation).is_some_and(|value| Some(value) != value_before(wrong))
    };
    let proving = (proof.facts.operations.iter())
        .filter(|operation| operation.essential && shows_newer(operation))
        .max_by_key(|operation| operation.complete)?;

    // A later read may be stale too, unless it has the value of a later write or of the proof.
    let later = on_key(history, proof.key.as_deref(), wrong.invoke)
        .map(|number| Involved::new(history, number, false))
        .take_while(|operation| Some(operation.invoke) > proving.complete)
        .filter(shows_newer);
    let mut reads: Vec<Involved> = Vec::new();
    let mut newest = proving.clone();
    for operation in later {
        if is_write(&operation) {
            newest = operation;
            break;
        }
        reads.push(operation);
    }

    let confirms = |read: &Involved| {
        value_after(read) == value_after(&newest) && read.complete > newest.complete
    };
    let last_read = reads.into_iter().find(confirms);
    Some((newest, last_read))
}

fn completed_by(history: &History, event: u64) -> Option<Involved> {
    let all = history.operations();
    let begun = all.partition_point(|operation| (operation.invoke() as u64) < event);

    let number = (all[..begun].iter())
        .rposition(|operation| operation.complete().map(|end| end as u64) == Some(event))?;
    Some(Involved::new(history, number, true))
}

/// Returns the numbers of the operations on a key that began before an event, the last one first. Final reads are left
/// out, because they only repeat each other.
pub(crate) fn on_key<'a>(
    history: &'a History,
    key: Option<&'a str>,
    before: u64,
) -> impl Iterator<Item = usize> + 'a {
    let all = history.operations();
    let begun = all.partition_point(|operation| (operation.invoke() as u64) < before);

    let is_on_key = move |number: &usize| match (history.key(&all[*number]), key) {
        (Some(own), Some(key)) => own == key,
        (None, Some(key)) => mentions(&history.argument(&all[*number]).to_value(), key),
        (_, None) => false,
    };
    (begun.saturating_sub(REACH)..begun)
        .rev()
        .filter(is_on_key)
        .filter(move |number| !history.is_final(&all[*number]))
}

/// Describes an operation in a bounded form.
pub fn describe(
    history: &History,
    names: &NodeNames,
    involved: &Involved,
    role: Role,
) -> Operation {
    let columns = history.columns();
    let number = (history.operations())
        .binary_search_by_key(&involved.invoke, |known| known.invoke() as u64);
    let stored = number.ok().map(|number| &history.operations()[number]);

    let only_reads = only_reads(&involved.f, || {
        stored.map_or(involved.value.clone(), |stored| {
            history.argument(stored).to_value()
        })
    });
    let outcome = match involved.outcome.as_str() {
        "ok" if only_reads => Outcome::Answered,
        "ok" => Outcome::Acknowledged,
        "fail" => Outcome::Failed,
        _ => Outcome::Unknown,
    };
    let error = stored.and_then(|stored| columns.error(stored.complete()?));

    // A check of registers knows a delete as a write of nothing.
    let words = match stored.map(|stored| history.verb(stored).as_str()) {
        Some("delete") if involved.f == "write" => "delete".into(),
        _ => words(involved),
    };

    Operation {
        words,
        process: involved.process,
        node: involved.node.as_deref().map(|node| names.of(node).into()),
        outcome,
        error: error.map(|error| shortened(error, LONGEST_ERROR)),
        invoke: involved.invoke,
        complete: involved.complete,
        start_ns: involved.start_ns,
        end_ns: involved.end_ns,
        role,
    }
}

/// Returns the time at which the contradiction was complete: the end of the shortest wrong prefix of
/// the history, or else that of the last operation in the contradiction. From then on, clients could
/// see the violation. `None` if clients could not see it.
///
/// For a lost write it returns the last time at which the database had it. The cause is near that, and not near the final
/// read that proves the loss.
pub fn moment_ns(
    history: &History,
    anomaly: Option<AnomalyKind>,
    proof: &failure::Proof,
) -> Option<u64> {
    match last_with_write(anomaly, &proof.operations) {
        Some(last) => last.end_ns,
        None => event_time_ns(history, proof.last_event()?),
    }
}

fn event_time_ns(history: &History, event: u64) -> Option<u64> {
    let event = usize::try_from(event).ok()?;
    let columns = history.columns();
    (event < columns.len()).then(|| columns.time_ns(event))
}

/// Returns the read that last showed a lost write, or else that write. `None` for other anomalies.
fn last_with_write(anomaly: Option<AnomalyKind>, operations: &[Involved]) -> Option<&Involved> {
    let before_final_read = operations.get(operations.len().saturating_sub(2));
    before_final_read.filter(|_| anomaly == Some(AnomalyKind::AcknowledgedWriteLost))
}

/// Returns the verb, argument and result of an operation: `read → 3`, `write 5`,
/// `cas 3 to 5, but found 4`.
pub fn words(operation: &Involved) -> String {
    if let Some(words) = &operation.words {
        return shortened(words, LONGEST_TRANSACTION);
    }
    let f = operation.f.as_str();
    let ended_ok = operation.outcome == "ok";
    let arguments = match (&operation.value, f) {
        (answer, "read") if ended_ok => format!("{f} → {}", value(answer)),
        (_, "read") => f.to_string(),
        (Value::Array(parts), "scan") => scan(parts),
        (Value::Null, "consume") if ended_ok => format!("{f} → no message"),
        (Value::Array(all), "txn") if all.iter().all(|step| step[0].is_string()) => {
            steps(all, ended_ok)
        }
        (Value::Array(pair), "cas") if pair.len() == 2 => {
            format!("{f} {} to {}", value(&pair[0]), value(&pair[1]))
        }
        (Value::Null, _) => f.to_string(),
        (argument, _) => format!("{f} {}", value(argument)),
    };
    match &operation.current {
        Some(found) => format!("{arguments}, but found {}", value(found)),
        None => arguments,
    }
}

/// Describes a scan by its bounds and, if it has a reply, its rows.
fn scan(parts: &[Value]) -> String {
    let labels = ["scan from", " to", " →"].iter().zip(parts);
    String::from_iter(labels.map(|(label, part)| format!("{label} {}", value(part))))
}

/// Describes the steps of a transaction on lists or registers: `read k1 → [1, 2], append 3 to k2`.
fn steps(steps: &[Value], is_answered: bool) -> String {
    let describe = |step: &Value| {
        let (key, argument) = (value(&step[1]), value(&step[2]));
        match step[0].as_str().unwrap_or_default() {
            "r" if is_answered => format!("read {key} → {argument}"),
            "r" => format!("read {key}"),
            "w" => format!("write {argument} to {key}"),
            "scan" => scan(&step.as_array().map_or(&[][..], Vec::as_slice)[1..]),
            verb => format!("{verb} {argument} to {key}"),
        }
    };

    let all = Vec::from_iter(steps.iter().map(describe));
    shortened(&all.join(", "), LONGEST_TRANSACTION)
}

/// Formats a value. Text has no quotes, and long values are shortened.
pub fn value(value: &Value) -> String {
    const LONGEST: usize = 80;
    let words = match value {
        Value::Null => "no value".to_string(),
        Value::String(text) => text.clone(),
        Value::Array(items) if items.len() > 3 * ITEMS => {
            let [first, last] = [&items[..ITEMS], &items[items.len() - ITEMS..]]
                .map(|items| Vec::from_iter(items.iter().map(Value::to_string)).join(","));
            format!("[{first},…,{last}] ({} items)", items.len())
        }
        other => other.to_string(),
    };
    shortened(&words, LONGEST)
}
