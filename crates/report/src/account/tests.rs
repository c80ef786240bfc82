//! Tests of the facts that an account has, on made-up runs.

use checker::{AnomalyKind, Involved, Valid, Violation};
use serde_json::{Value, json};

use crate::account::words;
use crate::render;
use records::result::account::{Account, Blame, Held, Kind, Outcome, Role};
use records::run::observation::Observation;
use records::run::run_end::RunEnd;
use verdict::accounts;
use verdict::fixture;
use verdict::fixture::register::{SECOND, account_of, run_of, vanished_key};

#[test]
fn a_vanished_key_is_told_from_its_last_value_with_the_unknown_outcomes() {
    let account = account_of(&vanished_key(15));

    assert_eq!(account.detection.certain_ns, Some(21_010_000_000));
    assert_eq!(
        words::explanation(&account.detection).unwrap(),
        "n1 answered \"read → no value\" at 21.010 s, although n1 had answered \"read → 120\" at 20.510 s, before that request began."
    );

    let unknown =
        (account.operations.iter()).filter(|operation| operation.outcome == Outcome::Unknown);
    let unknown = Vec::from_iter(unknown.map(|operation| operation.words.as_str()));
    assert_eq!(unknown, ["write 515", "write 517", "write 519"]);
    assert_eq!(account.operations.last().unwrap().role, Role::Wrong);
    assert!(account.operations.len() <= 10, "{:#?}", account.operations);
}

#[test]
fn a_fault_has_its_real_times_and_none_counts_that_began_later() {
    let before = account_of(&vanished_key(15));
    assert_eq!(before.faults[0].to_ns, Some(15_500_000_000));

    let later = account_of(&vanished_key(22));
    assert_eq!((later.faults.len(), later.later_faults), (0, 1));
    assert_eq!(later.detection.blame, Blame::BeforeAnyFault);
}

#[test]
fn a_failure_does_not_count_a_later_fault_among_its_circumstances() {
    for (paused_at, has_pause) in [(15, true), (22, false)] {
        let failures = vanished_key(paused_at).failures;
        assert_eq!(
            failures[0].circumstances.faults.contains("pause"),
            has_pause
        );
    }
}

#[test]
fn read_after_write_holds_only_if_no_read_missed_an_acknowledged_write() {
    let steps = |is_answered| {
        [
            (1_000, "write", json!(1), true),
            (2_000, "write", json!(2), is_answered),
            (3_000, "read", json!(2), true),
            (4_000, "read", json!(1), true),
        ]
    };

    assert_eq!(
        account_of(&run_of(&steps(false), 9)).held,
        [Held::ReadAfterWrite(2)]
    );
    assert_eq!(
        account_of(&run_of(&steps(true), 9)).held,
        [Held::ReadYourWrites]
    );
}

#[test]
fn a_read_that_goes_back_from_an_unacknowledged_write_is_explained_as_a_rollback() {
    for is_acknowledged in [false, true] {
        let steps = [
            (1_000, "write", json!(1), true),
            (2_000, "write", json!(2), is_acknowledged),
            (3_000, "read", json!(2), true),
            (4_000, "read", json!(1), true),
        ];
        let explanation = words::explanation(&account_of(&run_of(&steps, 9)).detection).unwrap();
        assert_eq!(
            explanation.contains("rolled back"),
            !is_acknowledged,
            "{explanation}"
        );
    }
}

#[test]
fn own_writes_are_not_said_to_hold_after_a_client_was_renumbered() {
    let steps = [
        (1_000, "write", json!(1), true),
        (2_000, "write", json!(2), false),
        (3_000, "read", Value::Null, true),
    ];

    assert_eq!(account_of(&run_of(&steps, 9)).held, []);
}

#[test]
fn a_lost_message_was_acknowledged_at_its_publish_and_not_at_its_delivery() {
    let steps = [
        (1_000, "publish", json!(81), true),
        (2_000, "consume", json!(81), true),
        (20_000, "consume", Value::Null, true),
    ];
    let run = run_of(&steps, 22);

    let mut result = fixture::linearizable(&run);
    result.valid = Valid::No;
    result.violations = vec![Violation {
        key: Some("k".into()),
        anomaly: AnomalyKind::LostMessage.into(),
        explanation: "Message 81 never came again.".into(),
        prefix_end: 5,
        operations: Vec::from_iter((0..3).map(|number| Involved::new(&run.history, number, true))),
    }];

    let detection = account_of(&fixture::judged(run, [result])).detection;
    let clause = words::clause(&detection);
    assert!(
        clause.contains("n1 had acknowledged the write at 1.010 s"),
        "{clause}"
    );
    assert_eq!(detection.wrong.unwrap().words, "consume → no message");
}

#[test]
fn a_read_that_last_showed_a_lost_element_is_no_acknowledgement() {
    let run = vanished_key(22);
    let mut result = fixture::linearizable(&run);
    let violation = &mut result.violations[0];
    violation.anomaly = "lost element".into();
    violation.operations[0].f = "read".into();
    violation.operations.retain(|operation| operation.essential);

    let clause = words::clause(&account_of(&fixture::judged(run, [result])).detection);
    assert!(
        clause.contains("n1 had returned the write at 1.010 s"),
        "{clause}"
    );
}

#[test]
fn a_page_speaks_of_no_leader_and_no_term_that_the_database_lacks() {
    let run = vanished_key(15);
    let mut result = fixture::linearizable(&run);
    result.checker = "mix".into();

    let page = render(&fixture::judged(run, [result]));
    let (_, body) = page.split_once("<main>").unwrap();
    let (body, _) = body.split_once("</main>").unwrap();
    for word in ["leader", " term", "fails the check"] {
        assert!(!body.to_lowercase().contains(word), "{word} is in {body}");
    }
}

#[test]
fn each_crash_of_a_node_gets_the_account_of_its_own_line() {
    let crash = |second: u64, text: &str| {
        let line = json!({"log": "nodes/n1.log", "offset": 0, "number": 1, "text": text, "message": text, "sign": "panic"});
        json!({"kind": "crash", "node": "n1", "time_ns": second * SECOND, "exit": "exited with 2", "end": {"status": {"code": 2}}, "line": line})
    };

    let ending = RunEnd {
        node_failures: vec!["n1".into()],
        causes: serde_json::from_value(json!([crash(3, "torn page"), crash(16, "no quorum")]))
            .unwrap(),
        ..RunEnd::default()
    };

    let accounts = accounts::of_failures(&fixture::ended(vanished_key(15), &ending));
    let facts = accounts.iter().map(|stored| {
        let Account {
            detection, faults, ..
        } = &stored.account;
        (detection.kind.clone(), detection.certain_ns, faults.len())
    });
    assert_eq!(
        Vec::from_iter(facts),
        [
            (Kind::Crash, Some(16 * SECOND), 1),
            (Kind::Crash, Some(3 * SECOND), 0)
        ]
    );
}

#[test]
fn leaders_of_shards_are_no_rivals() {
    let rival_if_n2_leads_from = |from_ms: u64| {
        let mut run = run_of(
            &[
                (1_000, "write", json!(1), true),
                (5_000, "read", json!(2), true),
            ],
            2,
        );
        let claims = [
            ("n1", 1, 100),
            ("n2", 2, from_ms),
            ("n1", 1, 6_000),
            ("n2", 2, 6_000),
        ];
        run.observations = Vec::from_iter(claims.map(|(node, term, at_ms)| {
            let status = json!({"role": "leader", "term": term, "commit": 0, "applied": 0, "last": 0, "disk_full": false, "followers": []});
            Observation::Status {
                time_ns: at_ms * SECOND / 1_000,
                node: node.into(),
                status: serde_json::from_value(status).unwrap(),
            }
        }));

        let mut leaders = account_of(&run).leaders.unwrap();
        leaders.remove(0).rival
    };

    assert_eq!(rival_if_n2_leads_from(3_000), Some("n2".into()));
    assert_eq!(rival_if_n2_leads_from(200), None);
}
