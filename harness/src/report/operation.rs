//! Descriptions of operations.

use checker::Involved;
use serde_json::Value;

use crate::report::html::{Html, text};
use crate::report::units;
use crate::store::node_names::NodeNames;

/// Most characters of a transaction.
const LONGEST_TRANSACTION: usize = 300;
/// Number of items that a long list shows at each end. The newest ones are at its end.
const ITEMS: usize = 3;

/// Returns the verb, argument and result of an operation: `read → 3`, `write 5`,
/// `cas 3 to 5, but found 4`.
pub fn words(operation: &Involved) -> String {
    if let Some(words) = &operation.words {
        return units::shortened(words, LONGEST_TRANSACTION);
    }
    let f = operation.f.as_str();
    let ended_ok = operation.outcome == "ok";
    let arguments = match (&operation.value, f) {
        (answer, "read") if ended_ok => format!("{f} → {}", value(answer)),
        (_, "read") => f.to_string(),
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

/// Describes the steps of a transaction on lists or registers: `read k1 → [1, 2], append 3 to k2`.
fn steps(steps: &[Value], is_answered: bool) -> String {
    let describe = |step: &Value| {
        let (key, argument) = (value(&step[1]), value(&step[2]));
        match step[0].as_str().unwrap_or_default() {
            "r" if is_answered => format!("read {key} → {argument}"),
            "r" => format!("read {key}"),
            "w" => format!("write {argument} to {key}"),
            verb => format!("{verb} {argument} to {key}"),
        }
    };

    let all = Vec::from_iter(steps.iter().map(describe));
    units::shortened(&all.join(", "), LONGEST_TRANSACTION)
}

/// Formats a value. Text has no quotes, and long values are shortened.
fn value(value: &Value) -> String {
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
    units::shortened(&words, LONGEST)
}

/// Returns the start and end of an operation. If the outcome is unknown, the end is "never known".
pub fn span(operation: &Involved) -> String {
    let from = units::moment(operation.start_ns);
    match operation.end_ns {
        Some(end) => format!("{from} – {}", units::moment(end)),
        None => format!("{from} – never known"),
    }
}

/// Returns the process, and the node that it used: `process 7 at n1`.
pub fn actor(operation: &Involved, names: &NodeNames) -> String {
    match &operation.node {
        Some(node) => format!("process {} at {}", operation.process, names.of(node)),
        None => format!("process {}", operation.process),
    }
}

/// Returns an outcome in its colour.
pub fn outcome(outcome: &str) -> Html {
    let class = match outcome {
        "ok" => "ok",
        "fail" => "fail",
        _ => "info",
    };
    Html::raw(format!(
        "<span class=\"outcome {class}\">{}</span>",
        text(outcome)
    ))
}
