//! Checks that each scan returns only keys of its range, each once and in ascending order. No promise excuses anything else.

use checker::history::Scan;
use checker::{History, Involved, Operation, Outcome, Valid, Verdict};
use serde_json::Value;

use crate::violation::violation;

/// Returns the scans of a successful operation: the operation itself, or its steps.
pub(crate) fn scans<'a>(
    history: &'a History,
    operation: &Operation,
) -> impl Iterator<Item = Scan<'a>> + use<'a> {
    let is_ok = operation.outcome == Outcome::Ok;
    let answer = history.answer(operation).filter(|_| is_ok);

    let steps = answer.and_then(|answer| answer.list()).into_iter();
    let steps = steps.flatten().filter_map(Scan::step);
    answer.and_then(Scan::alone).into_iter().chain(steps)
}

/// Returns an invalid verdict on the first scan that has a misplaced key. `None` if there is none. O(rows).
pub(crate) fn disorder(checker: &str, history: &History) -> Option<Verdict> {
    let mut operations = history.operations().iter().enumerate();
    let (number, Scan { from, to, .. }, (key, kind)) =
        operations.find_map(|(number, operation)| {
            scans(history, operation).find_map(|scan| Some((number, scan, scan.misplaced_key()?)))
        })?;

    let explanation =
        format!("the scan from {from} up to, but without, {to} has {key} in a wrong place.");
    let proof = vec![Involved::new(history, number, true)];
    Some(Verdict {
        checker: checker.into(),
        valid: Valid::No,
        summary: format!("Invalid: a scan has a misplaced row: {kind}."),
        violations: vec![violation(Some(key.clone()), kind, explanation, proof)],
        details: Value::Null,
    })
}
