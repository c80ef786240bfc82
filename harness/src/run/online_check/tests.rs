//! Tests of the checks on files that still grow.

use std::io::Write as _;

use serde_json::{Value, json};

use super::*;
use verdict::fixture;

fn append(path: &Path, text: &str) {
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    let file = std::fs::File::options()
        .create(true)
        .append(true)
        .open(path);
    file.unwrap().write_all(text.as_bytes()).unwrap();
}

/// Lets one client do operations, each given as its invocation and the fields that its completion changes. Returns what
/// the check reports after each.
fn reports(workload: &str, operations: &[(Value, Value)]) -> Vec<String> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join(records::HISTORY);
    let mut plan = fixture::valid().plan;
    plan.stimulus.workload = workload.into();

    let mut check = HistoryCheck::new(folder.path(), &plan);
    let mut reports = Vec::new();
    for (number, (asked, answer)) in operations.iter().enumerate() {
        let mut event = json!({"process": 0, "value": null});
        for (index, kind, fields) in [
            (2 * number, "invoke", asked),
            (2 * number + 1, "ok", answer),
        ] {
            for (name, value) in fields.as_object().unwrap() {
                event[name] = value.clone();
            }
            (event["index"], event["time"], event["type"]) =
                (index.into(), index.into(), kind.into());
            append(&path, &event.to_string());
            assert_eq!(check.check(), None, "the line is not whole");
            append(&path, "\n");
            let report = check.check().map(|wrong| wrong.to_string());
            reports.extend((kind == "ok").then(|| report.unwrap_or_default()));
        }
    }
    reports
}

fn write(key: &str, number: u64, revision: u64) -> (Value, Value) {
    (
        json!({"f": "write", "key": key, "value": number}),
        json!({"revision": revision}),
    )
}

fn txn(asked: Value, answer: Value) -> (Value, Value) {
    (
        json!({"f": "txn", "value": asked}),
        json!({"value": answer}),
    )
}

#[test]
fn a_stale_read_is_reported_at_once_and_later_ones_are_counted() {
    let read = |key| (json!({"f": "read", "key": key}), json!({}));
    let reports = reports(
        "register",
        &[write("a", 1, 1), read("a"), write("b", 2, 2), read("b")],
    );
    assert_eq!(
        reports[..2],
        ["", "1 violation: stale read on key a, or a lost write"]
    );
    assert_eq!(
        reports[3],
        "2 violations, the first: stale read on key a, or a lost write"
    );
}

#[test]
fn a_lost_write_is_reported_before_anybody_reads() {
    let reports = reports("register", &[write("a", 1, 7), write("b", 2, 7)]);
    assert_eq!(reports, ["", "1 violation: lost write on key a"]);
}

#[test]
fn half_a_transaction_is_reported() {
    let operations = [
        txn(
            json!([[], [["put", "a", 1], ["put", "b", 2]], []]),
            json!([true, 2, [null, null]]),
        ),
        txn(
            json!([[], [["get", "a"], ["get", "b"]], []]),
            json!([true, 2, [[1, 2], null]]),
        ),
    ];
    assert_eq!(
        reports("transactions", &operations),
        ["", "1 violation: half a transaction"]
    );
}

#[test]
fn a_wrong_list_is_reported() {
    let operations = [
        txn(json!([["append", "a", 1]]), json!([["append", "a", 1]])),
        txn(json!([["r", "a", null]]), json!([["r", "a", [1, 1]]])),
    ];
    let reports = reports("append", &operations);
    assert!(
        reports[0].is_empty() && reports[1].contains("violation"),
        "{reports:?}"
    );
}

#[test]
fn a_broken_invariant_is_reported_once_its_event_has_settled() {
    const SECOND: u64 = 1_000_000_000;
    let folder = tempfile::tempdir().unwrap();
    let record = |number: u64, event: Value| {
        let line = json!({"s": number, "t": number * SECOND, "e": event});
        append(
            &records::run::evidence::file(folder.path(), 1),
            &format!("{line}\n"),
        );
    };
    let mut check = EvidenceCheck::new(folder.path(), 3);
    record(1, json!({"start": {"node": 1}}));
    assert_eq!(check.check(2 * SECOND), None);
    // No disk has this vote.
    record(
        2,
        json!({"send": {"to": 2, "term": 5, "message": {"vote-reply": {"granted": true}}}}),
    );
    assert_eq!(check.check(2 * SECOND), None);
    let wrong = check.check(3 * SECOND).expect("a violation");
    assert!(wrong.first.starts_with("a node broke V"), "{wrong}");
}
