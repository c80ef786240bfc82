//! Sentences about operations: who acknowledged or answered what, and which write is lost.

use std::collections::BTreeSet;

use serde_json::Value;

use super::{BOTH, Kind, PAGE, Run, Sentence, TERMINAL, Time};
use crate::samples::raw::{Operation, list};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        pattern: r#"{writer} acknowledged "(?<write>[^"]+)"(?: on key (?<key>\S+))? at <acknowledged>, but the reply of {reader} at <answered> lacks it"#,
        places: PAGE,
        is_true: reply_lacks_write,
    },
    Kind {
        pattern: r#"{reader} (?:answered|acknowledged) "(?<read>[^"]+)" at <answered>, although {writer} had (?:answered|acknowledged) "(?<write>[^"]+)" at <acknowledged>, before that request began"#,
        places: BOTH,
        is_true: reply_misses_earlier_operation,
    },
    Kind {
        pattern: r"\(key (?<key>\S+)\)[:;] {node} had (?:(?<acknowledged>acknowledged)|returned) the write at <at>",
        places: TERMINAL,
        is_true: write_was_last_seen,
    },
    Kind {
        pattern: r"{writer} acknowledged the (?:write of (?<value>\d+) to|compare-and-set of) (?<key>\S+)(?: from .+? to (?<new>\d+))? at <acknowledged>\. After all faults had ended, the write is missing: the last read at (?:each of )?(?<readers>[\w, -]+?) lacks it",
        places: BOTH,
        is_true: final_reads_lack_write,
    },
    Kind {
        pattern: r"first the write of (?<value>\d+) to (?<key>[\w-]+)",
        places: BOTH,
        is_true: write_was_acknowledged,
    },
    Kind {
        pattern: r"^ +[*!]? +(?<from>[\d,.]+) – <to>  {node} +(?<words>(?:read|write|cas|append) .*?)(?:: (?<outcome>acknowledged|failed|outcome unknown).*)?$",
        places: TERMINAL,
        is_true: row_is_an_operation,
    },
];

fn reply_lacks_write(run: &Run, sentence: &Sentence<'_>) -> bool {
    let words = sentence.text("write");
    let mut writes = ended(run, &sentence.node("writer"), sentence.time("acknowledged"));
    writes.retain(|write| write.is_ok() && has_words(write, words));
    writes.retain(|write| !sentence.has("key") || has_key(write, sentence.text("key")));

    let replies = ended(run, &sentence.node("reader"), sentence.time("answered"));
    writes.iter().any(|write| {
        replies.iter().any(|reply| {
            reply.is_served() && reply.start_ns >= write.end_ns && lacks(run, reply, write)
        })
    })
}

fn reply_misses_earlier_operation(run: &Run, sentence: &Sentence<'_>) -> bool {
    let mut earlier = ended(run, &sentence.node("writer"), sentence.time("acknowledged"));
    earlier
        .retain(|operation| operation.is_served() && has_words(operation, sentence.text("write")));

    let mut replies = ended(run, &sentence.node("reader"), sentence.time("answered"));
    replies.retain(|reply| reply.is_served() && has_words(reply, sentence.text("read")));

    earlier.iter().any(|earlier| {
        replies
            .iter()
            .any(|reply| reply.start_ns >= earlier.end_ns && lacks(run, reply, earlier))
    })
}

fn write_was_last_seen(run: &Run, sentence: &Sentence<'_>) -> bool {
    let operations = ended(run, &sentence.node("node"), sentence.time("at"));

    operations.iter().any(|operation| {
        let is_write = operation.is_ok() && operation.invocation["f"] != "read";
        operation.is_served()
            && has_key(operation, sentence.text("key"))
            && (is_write || !sentence.has("acknowledged"))
    })
}

fn final_reads_lack_write(run: &Run, sentence: &Sentence<'_>) -> bool {
    let key = sentence.text("key");
    let value = sentence.text(if sentence.has("new") { "new" } else { "value" });
    let writes = ended(run, &sentence.node("writer"), sentence.time("acknowledged"));
    let Some(write) = writes
        .into_iter()
        .find(|write| is_write_of(write, value, key))
    else {
        return false;
    };

    sentence.nodes("readers").iter().all(|reader| {
        let last_read = run.raw.operations.iter().rfind(|read| {
            read.invocation["f"] == "read"
                && read.is_ok()
                && read.node() == reader
                && has_key(read, key)
        });
        last_read.is_some_and(|read| read.is_final() && lacks(run, read, write))
    })
}

fn write_was_acknowledged(run: &Run, sentence: &Sentence<'_>) -> bool {
    let mut all = run.raw.operations.iter();
    all.any(|write| is_write_of(write, sentence.text("value"), sentence.text("key")))
}

fn row_is_an_operation(run: &Run, sentence: &Sentence<'_>) -> bool {
    let outcome = sentence
        .captures
        .name("outcome")
        .map(|outcome| outcome.as_str());
    let operations = ended(run, &sentence.node("node"), sentence.time("to"));

    operations.iter().any(|operation| {
        let has_outcome = match outcome {
            Some("acknowledged") => operation.is_ok(),
            Some("failed") => operation.completion["type"] == "fail",
            Some(_) => operation.completion["type"] == "info",
            None => operation.is_served(),
        };
        has_outcome
            && sentence.time("from").is(operation.start_ns)
            && has_words(operation, sentence.text("words"))
    })
}

/// Returns the operations that ended at a node at a time.
fn ended<'a>(run: &'a Run, node: &str, at: Time) -> Vec<&'a Operation> {
    let all = run.raw.operations.iter();
    Vec::from_iter(all.filter(|operation| operation.node() == node && at.is(operation.end_ns)))
}

/// A transaction has its keys in its value.
fn has_key(operation: &Operation, key: &str) -> bool {
    operation.invocation["key"] == key
        || operation.invocation["value"]
            .to_string()
            .contains(&format!("\"{key}\""))
}

fn is_write_of(operation: &Operation, value: &str, key: &str) -> bool {
    operation.is_ok()
        && operation.invocation["f"] != "read"
        && has_key(operation, key)
        && register_after(operation).is_some_and(|written| in_words(written) == value)
}

/// Returns true if words such as `cas 3 to 7` or `read k1 → [6, 17, …]` describe an operation.
fn has_words(operation: &Operation, words: &str) -> bool {
    describes(operation, words, in_words) || describes(operation, words, count_in_words)
}

fn describes(operation: &Operation, words: &str, in_words: fn(&Value) -> String) -> bool {
    let argument = &operation.invocation["value"];
    let answer = &operation.completion["value"];

    match operation.invocation["f"].as_str() {
        Some("write") => words == format!("write {}", in_words(argument)),
        Some("read") if operation.is_ok() => words == format!("read → {}", in_words(answer)),
        Some("cas") => {
            let request = format!(
                "cas {} to {}",
                in_words(&argument[0]),
                in_words(&argument[1])
            );
            let current = operation.completion.get("current");
            let found = current.map_or_default(|found| format!("found {}", in_words(found)));
            words.starts_with(&request) && words.ends_with(&found)
        }
        _ => {
            let recorded = BTreeSet::from_iter([argument, answer].into_iter().flat_map(numbers));
            let mut named = words.split([' ', ',', ';', '[', ']']).flat_map(str::parse);
            named.all(|number| recorded.contains(&number))
        }
    }
}

fn in_words(value: &Value) -> String {
    match value {
        Value::Null => "no value".into(),
        value => value.to_string(),
    }
}

/// The workload `counter` keeps its count in the digits above the last nine, which make each value unique.
fn count_in_words(value: &Value) -> String {
    match value.as_u64() {
        Some(value @ 1_000_000_000..) => (value / 1_000_000_000).to_string(),
        _ => in_words(value),
    }
}

fn numbers(value: &Value) -> Vec<i64> {
    match value {
        Value::Array(items) => items.iter().flat_map(numbers).collect(),
        Value::Object(fields) => fields.values().flat_map(numbers).collect(),
        value => Vec::from_iter(value.as_i64()),
    }
}

/// Returns the value that a served operation has found in its register. `None` for other operations.
fn register_before(operation: &Operation) -> Option<&Value> {
    match operation.invocation["f"].as_str()? {
        "read" if operation.is_ok() => Some(&operation.completion["value"]),
        "cas" if operation.is_ok() => Some(&operation.invocation["value"][0]),
        "cas" => operation.completion.get("current"),
        _ => None,
    }
}

/// Returns the value that an operation has left in its register, if it took effect.
fn register_after(operation: &Operation) -> Option<&Value> {
    match operation.invocation["f"].as_str()? {
        "write" => Some(&operation.invocation["value"]),
        "cas" if operation.completion["type"] != "fail" => Some(&operation.invocation["value"][1]),
        _ => register_before(operation),
    }
}

/// Returns true if a reply shows a state that lacks the effect of an earlier operation, and that no later write explains.
fn lacks(run: &Run, reply: &Operation, earlier: &Operation) -> bool {
    let Some(expected) = register_after(earlier) else {
        // Each step of a transaction is a verb, a key and a value.
        let steps = list(&earlier.completion["value"]).iter();
        let found = numbers(&reply.completion["value"]);
        let mut shown = steps.flat_map(numbers);
        return shown.any(|number| !found.contains(&number));
    };
    let Some(found) = register_before(reply) else {
        return false;
    };
    let key = &earlier.invocation["key"];

    let mut writes_of_found = Vec::from_iter(&run.raw.operations);
    writes_of_found.retain(|write| {
        write.invocation["key"] == *key
            && register_after(write) == Some(found)
            && register_before(write) != Some(found)
    });
    let is_newer = !found.is_null()
        && !writes_of_found.is_empty()
        && writes_of_found
            .iter()
            .all(|write| write.start_ns > earlier.end_ns);

    reply.invocation["key"] == *key && found != expected && !is_newer
}
