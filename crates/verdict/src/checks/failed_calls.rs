//! Explains the calls of the user's commands that failed. One command can fail for several causes.

use std::collections::{BTreeMap, BTreeSet};

use checker::{History, Involved, Violation};
use smol_str::SmolStr;

use crate::checks::assertions::faults_between;
use crate::failures::Detection;
use records::run::calls::{self, CallValue};
use records::run::injection::Injection;

/// Most different outputs of one cause that are kept for the patterns of known failures.
const MOST_OUTPUTS: usize = 10;
/// Most causes that are kept of one command and exit status.
const MOST_CAUSES: usize = 20;

/// Nodes and outputs of the calls that failed for one cause.
type Examples = BTreeSet<(Option<SmolStr>, String)>;

/// Returns the failures. `numbers` are those of the failed operations.
pub(super) fn explain(
    history: &History,
    numbers: impl Iterator<Item = usize>,
    faults: &[Injection],
) -> Vec<Detection> {
    let mut detections = Vec::new();
    let mut seen: BTreeMap<String, BTreeMap<String, Examples>> = BTreeMap::new();
    let mut last_repeats = BTreeMap::new();

    for (violation, CallValue { output, place, .. }) in
        numbers.filter_map(|number| describe(history, number, faults))
    {
        let mut detection = Detection::call(&violation, &output).at(&place);
        let causes = seen.entry(violation.anomaly.clone()).or_default();
        if causes.len() >= MOST_CAUSES {
            continue;
        }

        let cause = (violation.anomaly.clone(), detection.key().to_owned());
        let examples = causes.entry(detection.key().into()).or_default();
        let node = violation.operations[0].node.clone();
        if !examples.is_empty() {
            detection = detection.repeated();
        }

        // Another node may belong to another service.
        let is_new_node = examples.iter().all(|(known, _)| *known != node);
        if (is_new_node || examples.len() < MOST_OUTPUTS) && examples.insert((node, output)) {
            detections.push(detection);
        } else {
            last_repeats.insert(cause, detection);
        }
    }

    // A crash may explain the first calls that failed for a cause, but not the last one.
    detections.extend(last_repeats.into_values());
    detections
}

/// Returns a failed call as a violation, and its value.
fn describe(
    history: &History,
    number: usize,
    faults: &[Injection],
) -> Option<(Violation, CallValue)> {
    let columns = history.columns();
    let end = history.operations()[number].complete()?;
    let value: CallValue = serde_json::from_value(columns.to_value(end)).unwrap_or_default();
    let CallValue { call, output, .. } = &value;

    let name = columns.verb(end);
    let operation = Involved {
        words: Some(format!("{name} #{call}")),
        ..Involved::new(history, number, true)
    };

    let mut explanation = if output.is_empty() {
        format!("Call #{call} printed nothing.")
    } else {
        format!(
            "The output of call #{call} is in {}, and ends with:\n{output}",
            calls::LOG
        )
    };
    explanation += &faults_between(
        faults,
        operation.start_ns,
        operation.end_ns.unwrap_or(u64::MAX),
    );

    let violation = Violation {
        key: None,
        anomaly: format!(
            "{name} {}",
            columns.error(end).map_or("failed", |error| error)
        ),
        explanation,
        prefix_end: end as u64,
        operations: vec![operation],
    };
    Some((violation, value))
}
