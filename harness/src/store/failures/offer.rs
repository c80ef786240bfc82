//! Writes the entry that a user can paste to accept a failure.

use std::collections::BTreeSet;

use checker::terminal;

use crate::store::failures::{Class, Needs, RunFailure};

/// Returns the entry that makes a failure known, without its reason.
///
/// Many bugs share a symptom that quotes no cause, such as a lost write. If `needs` names no fault, such an entry demands
/// one of the faults of its run: whatever the bug needs is among them.
pub fn entry_for(failure: &RunFailure, needs: &Needs) -> String {
    let RunFailure {
        symptom,
        circumstances,
        ..
    } = failure;

    let faults = if needs.faults.is_empty() && !quotes_cause(failure) {
        &circumstances.faults
    } else {
        &needs.faults
    };
    let clues = list(&circumstances.clues).filter(|_| !quotes_cause(failure));

    // A version that changes with each build would make the failure new each night, so the user decides.
    let versions = circumstances
        .versions
        .last()
        .map(|newest| format!("<={newest}"));

    let fields = [
        ("system", Some(quoted(&circumstances.system))),
        ("variant", circumstances.variant.as_deref().map(quoted)),
        ("# versions", versions.as_deref().map(quoted)),
        ("class", Some(quoted(&symptom.class.to_string()))),
        ("service", symptom.service.as_deref().map(quoted)),
        ("what", Some(quoted(&symptom.key))),
        ("exit", common_status(failure).map(quoted)),
        ("nodes", needs.nodes.map(|nodes| nodes.to_string())),
        ("needs", list(faults)),
        ("clues", clues),
        ("reason", Some(quoted(""))),
    ];

    let mut lines = vec!["[[known]]".to_owned()];
    for (name, value) in fields {
        lines.extend(value.map(|value| format!("{name} = {value}")));
    }
    lines.join("\n")
}

fn quotes_cause(failure: &RunFailure) -> bool {
    let class = failure.symptom.class;
    !class.is_deadline() && !matches!(class, Class::LostWrite | Class::Anomaly | Class::Damage)
}

/// Returns the exit status that all crashes of a failure had, unless the key has it already.
fn common_status(failure: &RunFailure) -> Option<&str> {
    let mut statuses = failure
        .direct_reports()
        .map(|report| report.status.as_deref());
    let first = statuses.next()??;

    (statuses.all(|status| status == Some(first)) && !failure.symptom.key.starts_with(first))
        .then_some(first)
}

/// Returns an array of TOML, unless it would be empty.
fn list(names: &BTreeSet<String>) -> Option<String> {
    let names: Vec<String> = names.iter().map(|name| quoted(name)).collect();
    (!names.is_empty()).then(|| format!("[{}]", names.join(", ")))
}

/// Returns a string of TOML that neither the terminal's escapes nor those of XML change.
fn quoted(text: &str) -> String {
    // A string of JSON is one of TOML too.
    terminal::json(&text.into())
        .replace("`ordeal ", "\\u0060ordeal ")
        .replace('\u{fffe}', "\\ufffe")
        .replace('\u{ffff}', "\\uffff")
}
