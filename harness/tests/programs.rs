//! Tests of nodes with several programs and ports, in which only the leader serves. The database is a small mock.

use std::process::Command;

use tempfile::TempDir;

use crate::left_out::left_out;
use crate::runner::{self, Outcome, directory_with};

/// n2 always leads. The others answer reads with a value that nobody wrote, and stay at the position in `STANDBY`.
const SERVER: &str = r#"
import http.server, json, os, sys, threading
name, address, client_port, rest_port = sys.argv[1:]
leads, data = name == "n2", {}

class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, code, body):
        self.send_response(code)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())

    def do_GET(self):
        if self.server.server_address[1] == int(rest_port):
            return self.answer(200, {"leads": leads, "at": 7 if leads else int(os.environ["STANDBY"])})
        self.answer(200, {"value": data.get(self.path) if leads else -1})

    def do_PUT(self):
        data[self.path] = int(self.rfile.read(int(self.headers["content-length"])))
        self.answer(200 if leads else 503, {})

    def log_message(self, *_):
        pass

class Server(http.server.ThreadingHTTPServer):
    def server_bind(self):
        self.socket.bind(self.server_address)

threading.Thread(target=Server((address, int(rest_port)), Handler).serve_forever).start()
Server((address, int(client_port)), Handler).serve_forever()
"#;

const SYSTEM: &str = r#"
format = 1
ports = ["rest"]
leader = { port = "rest", path = "/", role = "/leads", is = true, position = "/at" }

[node]
tested = "server"

[node.programs]
server.command = ["python3", "server.py", "{name}", "{address}", "{client_port}", "{port.rest}"]
server.environment = { STANDBY = "7" }
manager = { command = ["sh", "-c", "exec sleep 1000"], after_port = "rest" }

[cluster]
setup = [["test", "{name}", "=", "n2"]]
setup_on = "leader"
recovers_within = "5s"

[client]
served_by = "leader"
timeout = "10s"
read = { path = "/{key}", value = "/value" }
write = { method = "PUT", path = "/{key}", body = "{value}", not_done = [503] }
"#;

const FLAGS: &str = "--system my.toml --nodes 3 --concurrency 3 --rate 200 --keys 2 --seed 1";
const CALM: &str = "--nemesis none --time 2";

/// Returns a directory with the mock, after one change of its file.
fn mock((from, to): (&str, &str)) -> TempDir {
    assert!(SYSTEM.contains(from), "{from}");
    directory_with(&[
        ("server.py", SERVER),
        ("my.toml", &SYSTEM.replace(from, to)),
    ])
}

#[track_caller]
fn assert_no_node_was_thought_silent(text: &str) {
    assert!(!text.contains("while it was"), "{text}");
}

/// Checks the stored run `name` of such a mock.
#[track_caller]
fn stored(name: &str, change: (&str, &str), flags: &str) -> Outcome {
    let outcome = runner::stored(mock(change).path(), name, &format!("{FLAGS} {flags}"));
    assert_no_node_was_thought_silent(&outcome.said);
    outcome
}

#[test]
fn stored_reads_of_standbys_count_unless_only_the_leader_serves() {
    stored("only-the-leader-serves", ("", ""), CALM)
        .expect(0, &["all nodes caught up", "--operation-timeout 10"]);
    stored("standbys-serve", ("served_by = \"leader\"", ""), CALM)
        .expect(1, &[])
        .expect_failure("anomaly: read of a value nobody wrote");
}

#[test]
fn stored_a_standby_that_never_catches_up_fails_the_recovery() {
    stored(
        "standby-behind",
        ("STANDBY = \"7\"", "STANDBY = \"0\""),
        CALM,
    )
    .expect(3, &[])
    .expect_failures(&["no-recovery: a node stays behind"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_node_goes_on_answering_while_faults_hit_its_other_program() {
    if Command::new("python3").arg("--version").output().is_err() {
        return left_out("there is no python3 for the mock");
    }
    let mock = mock(("", ""));

    let faults = "--nemesis kill:all:program=manager,pause:all:program=manager --allow-quorum-loss --interval 0.4 --time 4";
    let outcome = runner::run(mock.path(), &format!("{FLAGS} {faults}"));
    let text = outcome.said + &runner::read(mock.path(), "injuries.jsonl");

    // A busy machine may complete too few operations for a verdict.
    assert!(matches!(outcome.code, 0 | 2), "{text}");
    assert_no_node_was_thought_silent(&text);
    for part in ["(only manager)", "nodes ended", "nodes stopped"] {
        assert!(text.contains(part), "{part}: {text}");
    }

    runner::run(
        mock.path(),
        &format!("{FLAGS} --nemesis pause:program=manger"),
    )
    .expect(64, &["there is no program named 'manger'"]);
}

#[test]
fn stored_a_crash_names_the_program_and_quotes_its_log() {
    let script = "until [ -s {data}/../../history.jsonl ]; do sleep 0.1; done; echo 'panic: no lease'; exit 2";
    let flags = "--nemesis none --time 30 --stop-on-violation";

    stored("crash-of-other-program", ("exec sleep 1000", script), flags)
        .expect(
            4,
            &["(manager) exited with 2: panic: no lease", ".manager.log:1"],
        )
        .expect_failures(&["crash: no lease"]);
}
