//! Tests of transactions and outcomes against a server that follows a script.

use std::collections::VecDeque;

use serde_json::{Value, json};

use super::*;

/// Server that gives these answers in turn, and notes the statements.
struct Script {
    answers: VecDeque<Result<Rows, Refusal>>,
    said: Vec<String>,
}

impl Connection for Script {
    const DIALECT: Dialect = Dialect {
        user: "",
        database: "",
        write: "WRITE :key, :value",
        append: "APPEND :key, :value",
        create_table: "CREATE :table",
        escapes: false,
    };

    async fn open(_: &Target) -> Result<Script, String> {
        Err("connection refused".into())
    }

    async fn run(&mut self, sql: &str) -> Result<Rows, Refusal> {
        self.said.push(sql.into());
        match self.answers.pop_front() {
            Some(answer) => answer,
            None => std::future::pending().await,
        }
    }
}

fn client(settings: Value, answers: Vec<Result<Rows, Refusal>>) -> Client<Script> {
    let greeting = json!({
        "protocol": 1, "node": "n1", "nodes": {}, "timeout_ms": 50, "settings": settings,
    });
    let mut client = Client::new(&serde_json::from_value(greeting).unwrap()).unwrap();
    client.connection = Some(Script {
        answers: answers.into(),
        said: Vec::new(),
    });
    client
}

fn row(value: &str) -> Result<Rows, Refusal> {
    Ok(Rows {
        all: vec![vec![Some(value.into())]],
        ..Rows::default()
    })
}

fn changes(changed: u64) -> Result<Rows, Refusal> {
    Ok(Rows {
        changed,
        ..Rows::default()
    })
}

fn undone() -> Result<Rows, Refusal> {
    Err(Refusal::Undone("deadlock".into()))
}

fn lost() -> Result<Rows, Refusal> {
    Err(Refusal::Unknown("connection lost".into()))
}

fn not_done(result: &Result<Answer, Failure>) -> bool {
    matches!(result, Err(Failure::NotDone(_)))
}

fn unknown(result: &Result<Answer, Failure>) -> bool {
    matches!(result, Err(Failure::Unknown(_)))
}

#[tokio::test]
async fn only_a_write_that_was_sent_to_its_end_is_unknown() {
    let write = Request::Write {
        key: "k".into(),
        value: 5,
    };
    assert!(unknown(&client(json!({}), vec![lost()]).act(&write).await));
    assert!(
        unknown(&client(json!({}), vec![]).act(&write).await),
        "no answer in time"
    );
    assert!(unknown(
        &client(json!({}), vec![changes(0)]).act(&write).await
    ));
    assert!(not_done(
        &client(json!({}), vec![undone()]).act(&write).await
    ));
    let read = Request::Read { key: "k".into() };
    assert!(not_done(&client(json!({}), vec![lost()]).act(&read).await));
    let mut closed = client(json!({}), vec![]);
    closed.connection = None;
    assert!(not_done(&closed.act(&write).await), "nothing was sent");
    let warning = Rows {
        changed: 1,
        warning: Some("canceling wait for synchronous replication".into()),
        ..Rows::default()
    };
    assert!(unknown(
        &client(json!({}), vec![Ok(warning)]).act(&write).await
    ));

    let steps = json!([["w", "a", 1], ["append", "b", 2]]);
    let txn = Request::Txn {
        steps: serde_json::from_value(steps).unwrap(),
    };
    let begun = |rest: Vec<_>| {
        let answers = [changes(0), changes(1), changes(1)].into_iter();
        client(json!({}), answers.chain(rest).collect())
    };
    assert!(
        unknown(&begun(vec![lost()]).act(&txn).await),
        "the COMMIT was sent"
    );
    assert!(unknown(&begun(vec![]).act(&txn).await));
    assert!(not_done(&begun(vec![undone(), changes(0)]).act(&txn).await));
    let mut half = client(json!({}), vec![changes(0), changes(1), lost()]);
    assert!(not_done(&half.act(&txn).await), "no COMMIT was sent");
    assert!(
        half.connection.is_none(),
        "closing it makes the server roll back"
    );
}

#[tokio::test]
async fn a_refused_step_rolls_the_transaction_back() {
    let steps = json!([["r", "a", null], ["w", "a", 1]]);
    let txn = Request::Txn {
        steps: serde_json::from_value(steps).unwrap(),
    };
    let answers = vec![changes(0), row("5"), undone(), changes(0)];
    let mut client = client(json!({}), answers);
    assert!(not_done(&client.act(&txn).await));
    let said = &client.connection.as_ref().expect("it is still good").said;
    assert_eq!(said[2..], ["WRITE 'a', '1'", "ROLLBACK"]);
    assert!(!client.in_transaction);
}

#[tokio::test]
async fn a_transaction_reads_registers_and_lists() {
    let steps = json!([
        ["r", "a", null],
        ["r", "b", null],
        ["r", "c", null],
        ["r", "d", null]
    ]);
    let txn = Request::Txn {
        steps: serde_json::from_value(steps).unwrap(),
    };
    let answers = vec![
        changes(0),
        row("5"),
        row("8,9,"),
        row("8,"),
        changes(0),
        changes(0),
    ];
    let Ok(Answer::Txn(steps)) = client(json!({}), answers).act(&txn).await else {
        panic!("it succeeds");
    };
    let values: Vec<&Value> = steps.iter().map(|Step(.., value)| value).collect();
    assert_eq!(
        values,
        [&json!(5), &json!([8, 9]), &json!([8]), &json!(null)]
    );
}

#[tokio::test]
async fn only_a_read_shows_that_a_refused_compare_and_set_was_a_mismatch() {
    let exists = Err(Refusal::Duplicate("exists".into()));
    for (old, refusal, expected) in [(Some(5), changes(0), row("5")), (None, exists, changes(0))] {
        let cas = Request::Cas {
            key: "k".into(),
            old,
            new: 6,
        };
        let then = |read| client(json!({}), vec![refusal.clone(), read]);
        let other = then(row("7")).act(&cas).await;
        assert_eq!(other, Ok(Answer::Mismatch(Some(Some(7)))));
        assert!(not_done(&then(expected).act(&cas).await));
        assert!(not_done(&then(lost()).act(&cas).await));
    }
}

#[tokio::test]
async fn a_compare_and_set_is_one_statement_or_a_transaction() {
    let cas = Request::Cas {
        key: "k".into(),
        old: Some(5),
        new: 6,
    };
    let done = client(json!({}), vec![changes(1)]).act(&cas).await;
    assert_eq!(done, Ok(Answer::Done));

    let settings = json!({"cas": ["READ :key", "WRITE :key, :new"]});
    let list = |answers| client(settings.clone(), answers);
    let mut good = list(vec![changes(0), row("5"), changes(1), changes(0)]);
    assert_eq!(good.act(&cas).await, Ok(Answer::Done));
    let said = &good.connection.as_ref().expect("it is still good").said;
    assert_eq!(said[..], ["BEGIN", "READ 'k'", "WRITE 'k', '6'", "COMMIT"]);
    let found = list(vec![changes(0), row("7"), changes(0)]).act(&cas).await;
    assert_eq!(found, Ok(Answer::Mismatch(Some(Some(7)))));
    let found = list(vec![changes(0), row("7"), undone(), changes(0)])
        .act(&cas)
        .await;
    assert!(
        not_done(&found),
        "a read that is not committed says nothing"
    );
    let none = list(vec![changes(0), row("5"), changes(0), changes(0)])
        .act(&cas)
        .await;
    assert!(not_done(&none), "it changed no row");
}

#[tokio::test]
async fn a_transfer_writes_what_it_computed_from_its_reads() {
    let transfer = json!({"f": "transfer", "from": "a", "to": "b", "amount": 5});
    let settings = json!({"transfer_read": "LOCK :key"});
    let answers = [
        changes(0),
        row("7"),
        changes(0),
        changes(1),
        changes(1),
        changes(0),
    ];
    let mut client = client(settings, answers.into());
    let answer = client.act(&serde_json::from_value(transfer).unwrap()).await;
    assert_eq!(answer, Ok(Answer::Done));
    assert_eq!(
        client.connection.unwrap().said.join("; "),
        "BEGIN; LOCK 'a'; LOCK 'b'; WRITE 'a', '2'; WRITE 'b', '5'; COMMIT"
    );
}

#[tokio::test]
async fn a_delete_that_finds_no_row_counts_only_if_a_read_agrees() {
    let delete = Request::Delete { key: "k".into() };
    let after = async |answers| client(json!({}), answers).act(&delete).await;

    assert_eq!(after(vec![changes(1)]).await, Ok(Answer::Done));
    assert_eq!(after(vec![changes(0), changes(0)]).await, Ok(Answer::Done));
    assert!(unknown(&after(vec![changes(0), row("5")]).await));
    assert!(unknown(&after(vec![changes(0), undone()]).await));
}

#[test]
fn a_file_with_its_own_write_gets_no_default_delete() {
    let deletes = |settings| client(settings, vec![]).verbs().contains(&"delete");
    assert!(deletes(json!({})));
    assert!(!deletes(json!({"write": "W :key, :value"})));
    assert!(deletes(
        json!({"write": "W :key, :value", "delete": "D :key"})
    ));
}

#[tokio::test]
async fn some_reads_use_the_index_and_all_notice_a_cut_value() {
    let cut = row(&crate::padding::pad("k", 5, 100)[..64]);
    let mut reader = client(
        json!({"read": "R :key", "index_read": "I :key"}),
        vec![cut; 200],
    );
    for _ in 0..200 {
        let found = reader.act(&Request::Read { key: "k".into() }).await;
        assert_eq!(found, Ok(Answer::Value(Some(protocol::TORN))));
    }

    let said: BTreeSet<String> = reader.connection.unwrap().said.into_iter().collect();
    assert_eq!(said, ["I 'k'", "R 'k'"].map(String::from).into());
}

#[tokio::test]
async fn a_long_pause_waits_for_a_transaction_that_has_not_written() {
    let mut pausing = client(json!({}), vec![]);
    let began = Instant::now();
    pausing.pause = Duration::from_micros(1);
    pausing.long_due = began;

    pausing.pause(true).await;
    assert_eq!(pausing.long_due, began);
    pausing.pause(false).await;
    assert!(began.elapsed() >= pausing.limit / 2 && pausing.long_due > began);
}

#[tokio::test]
async fn a_scan_returns_the_rows_in_the_order_of_the_server() {
    let pair = |key: &str, value: &str| vec![Some(key.into()), Some(value.into())];
    let found = Ok(Rows {
        all: vec![pair("b", "2"), pair("a", "1")],
        ..Rows::default()
    });
    let steps = serde_json::from_value(json!([["scan", "a", "c"]])).unwrap();

    let mut usual = client(json!({}), vec![changes(0), found, changes(0)]);
    let answer = protocol::to_json(usual.act(&Request::Txn { steps }).await);
    assert_eq!(answer["txn"], json!([["scan", "a", [["b", 2], ["a", 1]]]]));
    assert_eq!(
        usual.connection.unwrap().said[1],
        "SELECT id, value FROM items WHERE id >= 'a' AND id < 'c' ORDER BY id"
    );

    let locks = json!({"txn_read": "SELECT value FROM items WHERE id = :key FOR UPDATE"});
    assert!(!client(locks, vec![]).verbs().contains(&"scan"));
}
