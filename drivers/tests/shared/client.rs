//! Talks to a client program as the harness does.

use std::io::{BufRead as _, BufReader, Lines, Write as _};
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// Time limit of requests in milliseconds.
pub const TIMEOUT: u64 = 1000;

/// Starts a client with wrong settings. Returns what it says about them.
pub fn refusal(program: &str, settings: Value) -> String {
    let mut command = Command::new(program);
    let piped = command.stdin(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.stdout(Stdio::null()).spawn().unwrap();
    writeln!(child.stdin.take().unwrap(), "{}", greeting(&[1], &settings)).unwrap();
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(64));
    String::from_utf8(output.stderr).unwrap()
}

/// Returns the first line of the harness, for nodes that listen on these ports.
fn greeting(ports: &[u16], settings: &Value) -> Value {
    let nodes = (1..).zip(ports);
    let nodes = nodes.map(|(id, port)| (format!("n{id}"), json!(format!("127.0.0.1:{port}"))));
    let nodes = Value::Object(nodes.collect());
    json!({ "protocol": 1, "node": "n1", "nodes": nodes, "timeout_ms": TIMEOUT, "settings": settings })
}

/// Client program of node 1.
pub struct Client {
    child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    /// First line of the program.
    pub hello: Value,
}

impl Drop for Client {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Client {
    /// Starts a client program for the server at `port`.
    pub fn new(program: &str, port: u16, settings: &Value) -> Client {
        Client::among(program, &[port], settings)
    }

    /// Starts a client program for several nodes. The first port is that of its own node.
    pub fn among(program: &str, ports: &[u16], settings: &Value) -> Client {
        let mut child = Command::new(program)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the client starts");
        let output = child.stdout.take().expect("it is piped");
        let mut client = Client {
            input: child.stdin.take().expect("it is piped"),
            output: BufReader::new(output).lines(),
            child,
            hello: Value::Null,
        };
        client.hello = client.say(&greeting(ports, settings));
        assert_eq!(client.hello["protocol"], 1);
        client
    }

    /// Waits until the node says which role it has. A server may listen before it can answer.
    pub fn until_ready(mut self) -> Client {
        let began = Instant::now();
        loop {
            let (kind, why) = self.ask(json!({"f": "status"}));
            if kind == "ok" {
                return self;
            }
            assert!(began.elapsed() < Duration::from_secs(30), "{why}");
            thread::sleep(Duration::from_millis(50));
        }
    }

    fn say(&mut self, line: &Value) -> Value {
        writeln!(self.input, "{line}").expect("the client listens");
        let answer = self.output.next().expect("an answer").expect("a text");
        serde_json::from_str(&answer).expect("it is JSON")
    }

    /// Sends a request. Returns the whole answer.
    pub fn answer(&mut self, mut request: Value) -> Value {
        request["id"] = json!(1);
        let answer = self.say(&request);
        assert_eq!(answer["id"], 1, "{answer}");
        answer
    }

    /// Sends a request. Returns the type of the answer, with the value or transaction if it has one.
    pub fn ask(&mut self, request: Value) -> (String, Value) {
        let answer = self.answer(request);
        let kind = answer["type"].as_str().expect("a type").to_owned();
        let found = ["value", "txn", "role", "error"].into_iter();
        let found = found.filter_map(|name| answer.get(name)).next();
        (kind, found.cloned().unwrap_or_default())
    }

    /// Sends a request, and checks the fields of the answer that `expected` names.
    pub fn expect(&mut self, request: Value, expected: Value) {
        let answer = self.answer(request.clone());
        for (name, value) in expected.as_object().unwrap() {
            assert_eq!(answer.get(name), Some(value), "{request}: {answer}");
        }
    }

    pub fn read(&mut self, key: &str) -> (String, Value) {
        self.ask(json!({"f": "read", "key": key}))
    }

    pub fn write(&mut self, key: &str, value: i64) -> String {
        let request = json!({"f": "write", "key": key, "value": value});
        self.ask(request).0
    }

    pub fn cas(&mut self, key: &str, old: Option<i64>, new: i64) -> String {
        let request = json!({"f": "cas", "key": key, "old": old, "new": new});
        self.ask(request).0
    }

    /// Uses every verb on keys that begin with `prefix` and do not exist yet. Every database has to
    /// answer alike.
    pub fn speaks_every_verb(&mut self, prefix: &str) {
        let (register, list) = (format!("{prefix}-register"), format!("{prefix}-list"));
        let key = register.as_str();
        assert_eq!(self.read(key), ok(Value::Null));
        assert_eq!(self.cas(key, Some(1), 2), "mismatch");
        assert_eq!(self.cas(key, None, 1), "ok");
        assert_eq!(self.cas(key, None, 2), "mismatch");
        assert_eq!(self.write(key, 5), "ok");
        assert_eq!(self.write(key, 5), "ok", "it already has this value");
        assert_eq!(self.cas(key, Some(5), 6), "ok");
        assert_eq!(self.cas(key, Some(5), 7), "mismatch");
        assert_eq!(self.read(key), ok(json!(6)));

        let txn = json!({"f": "txn", "txn": [
            ["append", list, 1], ["r", list, null], ["append", list, 2], ["r", list, null],
            ["w", key, 8], ["r", key, null], ["r", "nothing", null],
        ]});
        let done = json!([
            ["append", list, 1],
            ["r", list, [1]],
            ["append", list, 2],
            ["r", list, [1, 2]],
            ["w", key, 8],
            ["r", key, 8],
            ["r", "nothing", null],
        ]);
        assert_eq!(self.ask(txn), ok(done));
        assert_eq!(self.read(key), ok(json!(8)));

        if self.hello["verbs"]
            .as_array()
            .is_some_and(|verbs| verbs.contains(&json!("delete")))
        {
            let key = &format!("{prefix}-deleted");
            assert_eq!(self.write(key, 9), "ok");
            // The second delete finds no key.
            for _ in 0..2 {
                assert_eq!(self.ask(json!({"f": "delete", "key": key})).0, "ok");
                assert_eq!(self.read(key), ok(Value::Null));
            }
        }
    }
}

/// Returns the answer to a read or a transaction that found `value`.
pub fn ok(value: Value) -> (String, Value) {
    ("ok".into(), value)
}
