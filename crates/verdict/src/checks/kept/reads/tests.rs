//! Judges runs in which a client appends to a hundred lists, and two of three nodes answer final reads.

use checker::{Event, Kind, Process};

use super::*;
use crate::checks::kept::join;
use crate::failures::{Records, of_checks};
use records::plan::replication::{AckGuarantee, Replication};
use records::run::run_end::AppliedLog;

const KEYS: i64 = 100;
const ELEMENTS: i64 = 300;

/// `has` returns whether the list of a node has an element. Nobody reads the first `unread` keys.
fn history(unread: i64, has: impl Fn(&str, i64) -> bool) -> History {
    let mut events = Vec::new();
    let mut run = |node: &str, is_final, asked: Value, answer: Value| {
        for (kind, value) in [(Kind::Invoke, asked), (Kind::Ok, answer)] {
            events.push(Event {
                node: Some(node.into()),
                is_final,
                ..Event::new(events.len() as u64, Process::Client(0), kind, "txn", value)
            });
        }
    };
    for element in 0..ELEMENTS {
        let append = json!([["append", format!("k{}", element % KEYS), element]]);
        run("n1", false, append.clone(), append);
    }
    for (key, node) in (unread..KEYS).flat_map(|key| [(key, "n1"), (key, "n2")]) {
        let all = (key..ELEMENTS).step_by(KEYS as usize);
        let list: Vec<i64> = all.filter(|element| has(node, *element)).collect();
        let key = format!("k{key}");
        run(
            node,
            true,
            json!([["r", key, null]]),
            json!([["r", key, list]]),
        );
    }
    History::new(events).expect("a history")
}

fn ending() -> RunEnd {
    RunEnd {
        reads_every_key: true,
        ..RunEnd::default()
    }
}

fn judge(history: &History, ending: &RunEnd, mode: Replication) -> Output {
    output(history, ending, mode)
}

fn output(history: &History, ending: &RunEnd, mode: Replication) -> Output {
    let promise = AckGuarantee {
        mode,
        nodes: 3,
        strict: false,
    };
    let losses = Losses::of(promise, ending.applied_logs.as_deref().unwrap_or_default());
    let state = FinalState::of(&ledger::Ledger::of(history), Some(ending));
    check(history, state, ending, losses).expect("writes were acknowledged")
}

fn said(history: &History) -> (Valid, String) {
    let verdict = judge(history, &ending(), Replication::Majority);
    let summary = verdict
        .summary
        .strip_suffix("; no final read succeeded at n3");
    (verdict.valid(), summary.expect("n3 is named").into())
}

#[test]
fn a_write_that_no_node_has_is_lost_and_one_that_some_node_has_is_not() {
    let lost = history(0, |_, element| element != 107);
    let text = "1 of 300 acknowledged writes was lost";
    assert_eq!(said(&lost), (Valid::No, text.into()));
    let verdict = judge(&lost, &ending(), Replication::Majority);
    let explanation = &verdict.failures()[0].explanation;
    assert!(
        explanation.starts_with("n1 acknowledged the append of 107 to k7"),
        "{explanation}"
    );
    assert_eq!(verdict.lost_writes()[0].event, 215);
    for behind in ["n1", "n2"] {
        let late = history(0, |node, element| element != 107 || node != behind);
        let text = "the final reads found 300 of 300 acknowledged writes; 1 was still missing on some nodes";
        assert_eq!(said(&late), (Valid::Yes, text.into()));
    }
}

#[test]
fn a_write_that_has_reached_all_nodes_was_missing_only_from_stale_reads() {
    let mut events = Vec::from_iter(history(0, |_, element| element != 107).events());
    let complete = history(0, |_, _| true);
    for event in complete.events().filter(|event| event.is_final) {
        let index = events.len() as u64;
        events.push(Event { index, ..event });
    }

    let text =
        "the final reads found 300 of 300 acknowledged writes; 1 was missing only from stale reads";
    let late = History::new(events).expect("a history");
    assert_eq!(said(&late), (Valid::Yes, text.into()));
}

#[test]
fn a_write_is_not_lost_if_an_interrupt_ended_the_wait_for_it() {
    let ending = RunEnd {
        reads_cut_short: true,
        ..ending()
    };
    let late = history(0, |_, element| element != 107);
    let verdict = judge(&late, &ending, Replication::Majority);

    assert_eq!(verdict.valid(), Valid::Unknown);
    let text = "1 of 300 acknowledged writes was still missing when the run was interrupted";
    assert!(verdict.summary.starts_with(text), "{}", verdict.summary);
}

/// Returns the history of a register, with an event in each second. The last operation is the final read.
fn register(operations: &[(&str, Value)]) -> History {
    let mut events = Vec::new();
    for (position, (verb, value)) in operations.iter().enumerate() {
        for kind in [Kind::Invoke, Kind::Ok] {
            let index = events.len() as u64;
            events.push(Event {
                time: std::time::Duration::from_secs(index),
                key: Some("k".into()),
                node: Some("n1".into()),
                is_final: position + 1 == operations.len(),
                ..Event::new(index, Process::Client(0), kind, verb, value.clone())
            });
        }
    }
    History::new(events).unwrap()
}

#[test]
fn a_reply_with_a_write_or_with_its_successor_does_not_lack_that_write() {
    let mut operations = Vec::from_iter((1..=4).map(|value| ("write", json!(value))));
    operations.extend([("read", json!(3)), ("read", json!(1))]);
    let history = register(&operations);

    // The first read has missed only the write of 4.
    let pair = [3, 4].map(|number| Involved::new(&history, number, true));
    let proof = Proof::new(Some("k".into()), 9, pair.into());
    let mut found = judge(&history, &ending(), Replication::Majority)
        .failures()
        .to_vec();
    found.push(CheckFailure::anomaly(AnomalyKind::LostWrite, proof, ""));

    let plan = crate::fixture::calm().plan;
    let run = Records {
        directory: std::path::Path::new(""),
        plan: &plan,
        ending: None,
        injections: &[],
        observations: &[],
    };
    let failures = of_checks(found, run, &history);

    // The writes of 2 and 3 are missing only from the final read.
    let detections = failures[0].detections[..3].iter();
    let wrong = Vec::from_iter(detections.filter_map(|it| Some(it.wrong.as_ref()?.invoke)));
    assert_eq!(wrong, [10, 10, 8]);
}

#[test]
fn a_vanished_register_counts_all_its_writes_and_explains_the_last_one() {
    let mut operations = Vec::from_iter((1..=20).map(|value| ("write", json!(value))));
    operations.extend([("read", json!(20)), ("read", Value::Null)]);

    let history = register(&operations);
    let verdict = judge(&history, &ending(), Replication::Majority);
    assert!(verdict.summary.starts_with("20 of 20 acknowledged writes"));

    let [violation] = verdict.failures() else {
        panic!("{}", verdict.summary);
    };
    let words = &violation.explanation;
    assert!(
        words.contains("the write of 20 to k at 39.000 s"),
        "{words}"
    );
    assert!(words.ends_with("still showed it at 41.000 s."), "{words}");
}

#[test]
fn unread_writes_are_counted_and_more_than_a_few_are_unknown() {
    let text = "the final reads found 297 of 300 acknowledged writes; 3 could not be read again";
    assert_eq!(said(&history(1, |_, _| true)), (Valid::Yes, text.into()));
    let text = "6 of 300 acknowledged writes could not be read at the end";
    assert_eq!(
        said(&history(2, |_, _| true)),
        (Valid::Unknown, text.into())
    );
    assert_eq!(said(&history(2, |_, element| element != 107)).0, Valid::No);
}

#[test]
fn a_node_that_did_not_recover_may_have_the_missing_writes() {
    let ending = RunEnd {
        not_recovered: Some("n3 did not answer".into()),
        ..ending()
    };
    let behind = history(0, |_, element| element < 290);
    assert_eq!(
        judge(&behind, &ending, Replication::Majority).valid(),
        Valid::Unknown
    );
}

#[test]
fn asynchronous_replication_may_lose_writes_only_with_a_leader() {
    let lost = history(0, |_, element| element != 107);
    for (terms, valid) in [(&["1@1", "9@2"][..], Valid::Yes), (&["1@1"], Valid::No)] {
        let log = AppliedLog {
            node: "n1".into(),
            applied: "300@2".into(),
            terms: terms.iter().map(ToString::to_string).collect(),
        };
        let ending = RunEnd {
            applied_logs: Some(vec![log]),
            ..ending()
        };
        let verdict = judge(&lost, &ending, Replication::Async);
        assert_eq!(verdict.valid(), valid);
        assert_eq!(verdict.lost_writes()[0].value, 107);
    }
}

#[test]
fn a_whole_log_does_not_hide_a_write_that_clients_cannot_read() {
    let by_reads = |has| output(&history(0, |_, _| has), &ending(), Replication::Majority);
    let by_log = || Some(Output::passed("the log"));
    let joined = |has| join(Some(by_reads(has)), by_log()).expect("a verdict");
    assert_eq!(joined(false).valid(), Valid::No);
    assert_eq!(joined(true).summary, "the log");
}
