//! Tests of system files with several services. The database is a mock: gateways that pass requests on to a store.

use std::fs;
use std::process::Command;

use tempfile::TempDir;

use crate::left_out::left_out;
use crate::runner::{self, directory_with};

/// As in Go, only the leader's status has the field that says so.
const SERVER: &str = r#"
import http.client, http.server, json, sys
number, port, *store = sys.argv[1:]
data = {}

class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        body = self.rfile.read(int(self.headers["content-length"] or 0))
        if self.path == "/status":
            reply = {"leads": True, "term": 1} if number == "2" else {"term": 1}
        elif store:
            other = http.client.HTTPConnection(store[0], timeout=5)
            other.request("GET", self.path, body)
            reply = json.load(other.getresponse())
        else:
            data.update({self.path: int(body)} if body else {})
            reply = {"value": data.get(self.path)}
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(reply).encode())

    def log_message(self, *_):
        pass

http.server.ThreadingHTTPServer(("", int(port)), Handler).serve_forever()
"#;

const SYSTEM: &str = r#"format = 1
[services.store]
nodes = 2
addresses = ["172.30.0.5", "172.31.9.6"]
client_port = 7000
hostname = "disk{id}"
setup = [["sh", "-c", "[ $(uname -n) = disk{id} ]"]]
command = ["python3", "server.py", "{id}", "7000"]
leader = { path = "/status", role = "/leads", is = true, term = "/term" }

[services.schema]
once = true
after = ["store"]
restart = "on-failure"
command = ["sh", "-c", 'mkdir tried && exit 1; N=$(uname -n); echo ${N} $(getent hosts store-2 | awk "{{print}}") > schema']

[services.gateway]
nodes = 2
after = { schema = "completed" }
setup = [["grep", "{service.schema.name} 172.31.9.6 disk2", "schema"]]
command = ["python3", "server.py", "{id}", "{client_port}", "disk1:{service.store.client_port}"]

[services.side]
command = ["sleep", "1000"]
ready = ["sh", "-c", "[ $(uname -n) = {name} ] && [ ! -e broken ]"]

[cluster]
recovers_within = 5

[client]
service = "gateway"
timeout = "10s"
read = { path = "/{key}", value = "/value" }
write = { path = "/{key}", body = "{value}" }

[leader]
path = "/status"
role = "/leads"
is = true
term = "/term"

[actions.poke]
service = "store"
on = "leader"
command = ["test", "{address}", "=", "172.31.9.6"]
"#;

const FLAGS: &str = "--system my.toml --concurrency 3 --rate 100 --keys 2 --seed 1 --time 3";

/// Returns a directory with the mock, after changes of its file.
fn mock(changes: &[(&str, &str)]) -> TempDir {
    let system = changes.iter().fold(SYSTEM.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replacen(from, to, 1)
    });
    directory_with(&[("server.py", SERVER), ("my.toml", &system)])
}

/// Runs such a mock. Checks the exit code, and parts of the output or the report.
fn expect(changes: &[(&str, &str)], flags: &str, code: i32, parts: &[&str]) {
    if Command::new("python3").arg("--version").output().is_err() {
        return left_out("there is no python3 for the mock");
    }

    let directory = mock(changes);
    let outcome = runner::run(directory.path(), &format!("{FLAGS} {flags}"));
    let said = outcome.said;
    if said.contains("the sandbox cannot be created") {
        return left_out("host names need the sandbox");
    }
    let report =
        fs::read_to_string(directory.path().join("results/latest/report.html")).unwrap_or_default();
    // A busy machine may complete too few operations for a verdict.
    let is_busy = code == 0 && outcome.code == 2;
    assert!(outcome.code == code || is_busy, "{said}");
    for part in parts {
        assert!(
            said.contains(part) || report.contains(part),
            "{part}: {said}"
        );
    }
}

#[test]
fn services_start_in_order_on_hosts_of_their_own() {
    let layout = "gateway: n1, n2, n3; store: n4, n5; schema: n6 (runs once); side: n7";
    expect(
        &[],
        "--nodes 3 --nemesis poke",
        0,
        &[layout, "n2 leads", "poke on n5", "n5 (store)"],
    );
}

#[test]
fn stored_a_service_without_clients_must_recover_too() {
    let breaks = (
        r#"["sleep", "1000"]"#,
        r#"["sh", "-c", "mkdir ran || touch broken; exec sleep 1000"]"#,
    );
    let slow = ("[ $(uname -n) = {name} ]", "sleep 1");
    let flags = format!("{FLAGS} --nemesis kill:service=side --interval 0.3 --crash-model process");

    runner::stored(mock(&[breaks, slow]).path(), "side-service-down", &flags)
        .expect(3, &["side did not answer"])
        .expect_failures(&["no-recovery: a node does not answer"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_failed_job_fails_the_start() {
    expect(
        &[("on-failure", "no")],
        "--nemesis none",
        69,
        &["schema exited with 1"],
    );
}

#[test]
fn mistakes_are_refused_with_their_name_and_line() {
    let promises = |text: &str| format!("[promises]\n{text}\n[cluster]");
    for (from, to, part) in [
        (
            "nodes = 2",
            "after = ['gateway']",
            ":3: services.store.after: services wait for each other in a cycle, gateway after schema after store after gateway",
        ),
        (
            r#"["store"]"#,
            "[ # stor\n'side',\n'stor']",
            ":15: services.schema.after: there is no service named 'stor'",
        ),
        (
            "{ schema =",
            "{ side =",
            ":19: services.gateway.after: side never completes",
        ),
        (
            "service.store.",
            "service.stor.",
            "there is no service named 'stor'",
        ),
        (
            "service.store.",
            "service.store.3.",
            ":21: services.gateway.command: the placeholder",
        ),
        (
            r#"service = "gateway""#,
            "",
            ":30: client.service: it is missing",
        ),
        (
            r#"= "gateway""#,
            "= 'gate'",
            ":31: client.service: there is no service named 'gate'",
        ),
        (
            r#"= "store""#,
            "= 'schema'",
            ":43: actions.poke.service: 'schema' runs once",
        ),
        (
            "once = true",
            "once = true\nnodes = 16",
            ":13: services.schema.nodes: the services have 21 nodes",
        ),
        (
            "172.30.0.5",
            "10.77.0.1",
            ":4: services.store.addresses: '10.77.0.1' is reserved",
        ),
        (
            "disk{id}",
            "a b",
            ":6: services.store.hostname: 'a b' is no host name",
        ),
        (
            "[services.side]",
            "[node]",
            ":23: node: the file also has services",
        ),
        (
            "[cluster]",
            &promises("service = 'db'"),
            ":28: promises.service: there is no service named 'db'",
        ),
        (
            "[cluster]",
            &promises("void_under = ['kill',\n'kil']"),
            ":29: promises.void_under: there is no fault",
        ),
        (
            "[cluster]",
            &promises("services.side.may_end_under = ['kil']"),
            ":28: promises.services.side.may_end_under: there is no fault",
        ),
        (
            "[cluster]",
            &promises("services.side.stale_reads = 'always'"),
            ":28: unknown field `stale_reads`",
        ),
    ] {
        expect(&[(from, to)], "", 65, &[part]);
    }
    expect(&[], "--service stor", 64, &["no service named 'stor'"]);
    expect(
        &[],
        "--service store,side",
        64,
        &["'side' runs another program"],
    );
}
