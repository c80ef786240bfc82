//! Tests in which the test itself is the node's program.

use std::io::{BufRead as _, BufReader, PipeReader, PipeWriter, Write as _};
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::task::JoinHandle;
use workloads::{Op, Reply};

use super::{Caller, Endpoint};
use crate::file::program::Program;
use cluster::deployment::{Client as _, Error};
use records::node::NodeId;

const LONG: Duration = Duration::from_secs(60);

struct Node {
    input: BufReader<PipeReader>,
    output: PipeWriter,
    log: tempfile::NamedTempFile,
}

impl Node {
    fn start(endpoint: &Endpoint) -> Node {
        let log = tempfile::NamedTempFile::new().unwrap();
        let pipes = endpoint.connect(r#"{"protocol":1}"#, log.path()).unwrap();
        let mut node = Node {
            input: BufReader::new(pipes.input),
            output: pipes.output,
            log,
        };

        assert_eq!(node.next(), json!({"protocol": 1}));
        node.print(&json!({"protocol": 1, "verbs": ["read"], "pads_values": true}));
        node
    }

    fn next(&mut self) -> Value {
        let mut line = String::new();
        self.input.read_line(&mut line).unwrap();
        serde_json::from_str(&line).unwrap()
    }

    fn print(&mut self, line: &Value) {
        writeln!(self.output, "{line}").unwrap();
    }

    fn answer(&mut self, request: &Value) {
        self.print(&json!({"id": request["id"], "type": "ok", "value": request["value_size"]}));
    }
}

fn read(endpoint: &Arc<Endpoint>, value_size: usize) -> JoinHandle<Result<Reply, Error>> {
    let mut client = Program::in_node(Caller::new(endpoint.clone(), value_size), NodeId(1), LONG);
    tokio::spawn(async move { client.invoke(&Op::Read { key: "k".into() }).await })
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_come_in_any_order_and_other_lines_go_to_the_log() {
    let endpoint: Arc<Endpoint> = Arc::default();
    let mut node = Node::start(&endpoint);
    let small = read(&endpoint, 1);
    let large = read(&endpoint, 2);

    let requests = [node.next(), node.next()];
    let structured = json!({"id": requests[0]["id"], "level": "debug"});
    node.print(&json!("compacting"));
    node.print(&structured);
    node.answer(&requests[1]);
    node.answer(&requests[0]);

    assert_eq!(small.await.unwrap(), Ok(Reply::Value(Some(1))));
    assert_eq!(large.await.unwrap(), Ok(Reply::Value(Some(2))));
    assert_eq!(
        std::fs::read_to_string(node.log.path()).unwrap(),
        format!("\"compacting\"\n{structured}\n")
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn half_a_line_before_the_end_is_no_answer() {
    let endpoint: Arc<Endpoint> = Arc::default();
    let mut node = Node::start(&endpoint);
    let open = read(&endpoint, 1);

    let id = node.next()["id"].clone();
    let half = format!(r#"{{"id": {id}, "type": "ok", "value": 16"#);
    write!(node.output, "{half}").unwrap();
    drop(node.output);

    assert!(matches!(open.await.unwrap(), Err(Error::Indefinite(_))));
    let log = std::fs::read_to_string(node.log.path()).unwrap();
    assert_eq!(log, format!("{half}\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_end_makes_open_requests_unknown_and_later_ones_fail_until_the_restart() {
    let endpoint: Arc<Endpoint> = Arc::default();
    let mut node = Node::start(&endpoint);
    let open = read(&endpoint, 1);
    node.next();
    drop(node);

    assert!(matches!(open.await.unwrap(), Err(Error::Indefinite(_))));
    assert!(matches!(
        read(&endpoint, 2).await.unwrap(),
        Err(Error::Definite(_))
    ));

    let mut node = Node::start(&endpoint);
    let later = read(&endpoint, 3);
    let request = node.next();
    node.answer(&request);
    assert_eq!(later.await.unwrap(), Ok(Reply::Value(Some(3))));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_waits_for_a_late_answer_and_does_not_take_it_for_the_next() {
    let endpoint: Arc<Endpoint> = Arc::default();
    let mut node = Node::start(&endpoint);
    let mut caller = Caller::new(endpoint, 5);
    let hello = caller.ready(LONG).await.unwrap();

    let short = Duration::from_millis(500);
    assert!(caller.exchange(json!({}), &hello, short).await.is_err());
    assert!(caller.ready(Duration::ZERO).await.is_err());

    let late = node.next();
    node.answer(&late);
    caller.ready(LONG).await.unwrap();
    assert!(caller.exchange(json!({}), &hello, short).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_wrong_answer_is_named() {
    for (answer, named) in [
        (r#"{"type": "ok", "value": 1}"#, "with its id"),
        (r#"{"id": 1, "tipe": "ok"}"#, "'tipe'"),
        (r#"compacting... {"id": 1, "type": "ok"}"#, "other text"),
    ] {
        let endpoint: Arc<Endpoint> = Arc::default();
        let mut node = Node::start(&endpoint);
        let open = read(&endpoint, 0);
        node.next();
        writeln!(node.output, "{answer}").unwrap();

        let result = open.await.unwrap();
        assert!(
            matches!(&result, Err(Error::Indefinite(why)) if why.contains(named)),
            "{result:?}"
        );
    }
}
