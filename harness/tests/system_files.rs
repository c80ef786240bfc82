//! Tests of system files. They describe the built-in store, as `examples/node-http.toml` does.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::left_out::left_out;
use crate::runner::{self, HARNESS, Outcome, ordeal};

fn examples() -> PathBuf {
    let harness = Path::new(env!("CARGO_MANIFEST_DIR"));
    harness
        .parent()
        .expect("it is in the workspace")
        .join("examples")
}

/// Writes a variant of the example into `folder`. `None` if the store is not built.
fn variant(folder: &Path, change: impl Fn(String) -> String) -> Option<PathBuf> {
    let node = Path::new(HARNESS).with_file_name("node");
    if !node.exists() {
        left_out("the store is not built: use cargo test --workspace");
        return None;
    }
    let text = fs::read_to_string(examples().join("node-http.toml")).expect("the example");
    let here = text.replace("../target/debug/node", &node.to_string_lossy());
    assert_ne!(here, text, "the example starts another program");
    let path = folder.join("my store.toml");
    fs::write(&path, change(here)).expect("a file");
    Some(path)
}

fn run(file: &Path, out: &Path, flags: &str) -> Outcome {
    let mut command = ordeal();
    command.arg("--system").arg(file).arg("--out").arg(out);
    command.current_dir(Path::new(command.get_program()).with_file_name(""));
    let nodes = if flags.contains("--nodes") {
        ""
    } else {
        "--nodes 3 "
    };
    let flags = format!("{nodes}--seed 1 --quiet {flags}");
    runner::finish(command.args(flags.split(' ')))
}

/// Checks the stored run `name` of the system file in `folder`.
#[track_caller]
fn stored(folder: &Path, name: &str, flags: &str) -> Outcome {
    fs::rename(folder.join("my store.toml"), folder.join("db.toml")).expect("a system file");
    runner::stored(
        folder,
        name,
        &format!("--system db.toml --seed 1 --quiet {flags}"),
    )
}

#[track_caller]
fn ended(outcome: &Outcome, code: i32) {
    assert_eq!(outcome.code, code, "{}", outcome.said);
}

#[test]
fn a_described_store_is_valid_and_its_stale_reads_are_found() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    let Some(healthy) = variant(folder.path(), |text| text) else {
        return;
    };
    ended(
        &run(
            &healthy,
            &out,
            "--nemesis kill,partition --interval 0.5 --time 4",
        ),
        0,
    );
    let copy = fs::read_to_string(out.join("latest/system.toml")).expect("a copy");
    assert!(copy.contains("format = 1"));
    let stale = |text: String| {
        let read = "path = \"/v1/kv/{key}\"\nvalue";
        assert!(text.contains(read), "{text}");
        text.replace(read, "path = \"/v1/kv/{key}?stale=true\"\nvalue")
    };
    let broken = variant(folder.path(), stale).expect("it was built before");
    ended(
        &run(
            &broken,
            &out,
            "--nemesis partition --interval 0.5 --time 5 --keys 2",
        ),
        1,
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_database_without_a_known_leader_is_tested_too() {
    let folder = tempfile::tempdir().expect("a folder");
    let no_leader = |text: String| {
        let (before, rest) = text.split_once("[leader]").expect("the table");
        let (_, after) = rest.split_once("[client.read]").expect("the next table");
        format!("{before}[client.read]{after}")
    };
    let Some(file) = variant(folder.path(), no_leader) else {
        return;
    };
    // The path is relative to this process, and not to the system file.
    let flags = "--nemesis kill --interval 0.5 --time 4 --binary ./node";
    ended(&run(&file, &folder.path().join("results"), flags), 0);
}

#[test]
#[ignore = "a live run"]
fn live_a_database_with_only_read_and_write_is_tested_and_other_workloads_say_what_it_can_run() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    let no_cas = |text: String| text.split("[client.cas]").next().unwrap_or_default().into();
    let Some(file) = variant(folder.path(), no_cas) else {
        return;
    };
    ended(&run(&file, &out, "--nemesis none --time 2"), 0);
    let refused = run(&file, &out, "--workload counter");
    ended(&refused, 64);
    let said = refused.stderr;
    assert!(said.contains("--workload: register, delete, mix"), "{said}");
}

#[test]
fn stored_a_lost_write_comes_first_although_only_one_node_answers_reads() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    // Only the final reads ask for a slot whose item was taken.
    let act = "def act(request):
    if request[\"f\"] == \"read\" and request[\"key\"].startswith(\"k\") and greeting[\"node\"] != \"n2\":
        return {\"type\": \"fail\", \"error\": \"not here\"}
    if request[\"f\"] == \"cas\" and request[\"key\"] == \"k0-3\":
        return {\"type\": \"ok\"}
";
    let Some(file) = with_client(folder.path(), &[("def act(request):\n", act)]) else {
        return;
    };
    let text = fs::read_to_string(&file).expect("it was written");
    fs::write(&file, text + "[cluster]\nrecovers_within = 5\n").expect("a file");
    let flags =
        "--nodes 3 --workload queue --keys 1 --concurrency 2 --nemesis none --time 3 --rate 200";
    let said = stored(folder.path(), "loss-that-one-node-reads", flags)
        .expect(1, &[])
        .expect_failure("lost-write: acknowledged write lost")
        .stdout;
    let first = said.lines().nth(1).unwrap_or_default();
    assert!(
        first.starts_with("  XX kept (durability): ") && first.contains("n1, n3"),
        "{said}"
    );
    assert!(
        said.contains("compare-and-set of k0-3 from no value"),
        "{said}"
    );
    let page = fs::read_to_string(out.join("latest/report.html")).expect("a report");
    assert!(page.contains("had acknowledged a write to key k0-3 at"));
}

/// Writes `examples/client.py` after these changes into `folder`, with a system file for it. `None` if something is not
/// installed.
fn with_client(folder: &Path, changes: &[(&str, &str)]) -> Option<PathBuf> {
    if Command::new("python3").arg("--version").output().is_err() {
        left_out("there is no python3 for examples/client.py");
        return None;
    }
    let mut client = fs::read_to_string(examples().join("client.py")).expect("the example");
    for (from, to) in changes {
        assert!(client.contains(from), "the example has no {from}");
        client = client.replace(from, to);
    }
    fs::write(folder.join("client.py"), client).expect("a file");
    variant(folder, |text| {
        let (before, _) = text.split_once("[client]").expect("the table");
        format!("{before}[client]\nprogram = [\"python3\", \"client.py\"]\n")
    })
}

/// Lets `check-system` test the store with `examples/client.py` after these changes. Returns the exit
/// code and the output, or `None` if something is not installed.
fn check_client(changes: &[(&str, &str)]) -> Option<(i32, String)> {
    let folder = tempfile::tempdir().expect("a folder");
    let file = with_client(folder.path(), changes)?;
    let mut command = runner::command(folder.path(), "check-system --no-liveness");
    let outcome = runner::finish(command.arg(file));
    Some((outcome.code, outcome.said))
}

#[test]
fn a_wrong_file_and_a_node_that_ends_are_explained() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    let missing = folder.path().join("none.toml");
    ended(&run(&missing, &out, "--time 1"), 66);
    let Some(wrong) = variant(folder.path(), |text| text.replace("[node]", "[nodes]")) else {
        return;
    };
    let output = run(&wrong, &out, "--time 1");
    ended(&output, 65);
    let said = output.stderr;
    assert!(
        said.contains("my store.toml:") && said.contains("nodes"),
        "{said}"
    );
    let levels = variant(folder.path(), |text| text).expect("it was built before");
    let output = run(&levels, &out, "--isolation serializable --time 1");
    ended(&output, 69);
    let said = output.stderr;
    assert!(said.contains("it names no isolation levels"), "{said}");
    let ends = variant(folder.path(), |text| text.replace("\"--id\"", "\"--idd\""));
    let output = run(&ends.expect("it was built before"), &out, "--time 1");
    ended(&output, 69);
}

/// Returns the events of the latest run's file of JSON lines.
fn lines(out: &Path, file: &str) -> Vec<serde_json::Value> {
    let text = fs::read_to_string(out.join("latest").join(file)).expect("a file of the run");
    let parse = |line| serde_json::from_str(line).expect("JSON");
    text.lines().map(parse).collect()
}

/// Writes a schedule of faults with their settings, each of which lasts 800 ms. Returns its flag.
fn schedule(folder: &Path, faults: &[(&str, &str)]) -> String {
    let entry = |(number, (fault, settings)): (usize, &(&str, &str))| {
        let at = 300 + 1500 * number;
        format!("[[fault]]\nat = \"{at}ms\"\nfor = \"800ms\"\nfault = \"{fault}\"\n{settings}\n")
    };
    let path = folder.join("schedule.toml");
    let text: String = faults.iter().enumerate().map(entry).collect();
    fs::write(&path, text).expect("a file");
    format!("--schedule={}", path.display())
}

const UNTIL_THE_HEAL: &str = "targets = \"n1\"\nrestart = \"heal\"\nloop = \"no\"\nhang = \"0ms\"";

#[test]
#[ignore = "a live run"]
fn live_faults_reach_a_server_that_has_detached_itself() {
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    let faults = [
        ("pause", "targets = \"n1\""),
        ("kill", UNTIL_THE_HEAL),
        ("term", UNTIL_THE_HEAL),
    ];
    let schedule = schedule(folder.path(), &faults);
    for (rest, sandbox) in [("exec sleep 1000", "auto"), ("true", "off")] {
        let start = format!("command = [\"sh\", \"-c\", 'setsid --fork \"$@\"; {rest}', \"sh\",");
        let Some(file) = variant(folder.path(), |text| text.replace("command = [", &start)) else {
            return;
        };
        let flags = format!("{schedule} --time 5 --rate 200 --sandbox {sandbox}");
        // A server that answered during a fault, or kept its port, would end the run with 2 or 4.
        ended(&run(&file, &out, &flags), 0);
    }
}

#[test]
fn stored_a_node_that_answers_while_it_is_dead_or_paused_makes_the_verdict_unknown() {
    let folder = tempfile::tempdir().expect("a folder");
    let by_setup = |text: String| {
        let start = "command = [\"sleep\", \"1000\"]\n\
            setup = [[\"sh\", \"-c\", 'setsid --fork timeout 60 \"$@\" >/dev/null 2>&1', \"sh\",";
        let text = text
            .replace("command = [", start)
            .replace(",\n]\n", ",\n]]\n");
        text.replace("version_flag = \"--version\"\n", "")
    };
    if variant(folder.path(), by_setup).is_none() {
        return;
    }
    let faults = [("pause", "targets = \"n1\""), ("kill", UNTIL_THE_HEAL)];
    schedule(folder.path(), &faults);

    let flags =
        "--schedule schedule.toml --time 3 --rate 200 --crash-model process --nodes 1 --links none";
    let words = ["n1 answered", "was paused", "was dead", "0 with a measured"];
    stored(folder.path(), "dead-node-answers", flags).expect(2, &words);
}

/// A client without a database. Each key has one node, node 1 leads, and node 3 has the longer log of the others.
const SHARDED: &str = r#"
import json, sys
hello = json.loads(sys.stdin.readline())
print(json.dumps({"protocol": 1, "verbs": ["read", "write", "cas", "status"]}), flush=True)
for line in sys.stdin:
    asked = json.loads(line)
    answer = {"id": asked["id"], "type": "ok", "value": None}
    if asked["f"] == "status":
        answer["role"] = "leader" if hello["node"] == "n1" else "follower"
        if hello["settings"]["positions"]:
            answer["position"] = {"n1": 9, "n2": 4, "n3": 7}[hello["node"]]
    else:
        answer["node"] = "n%d" % (ord(asked["key"][-1]) % 3 + 1)
    print(json.dumps(answer), flush=True)
"#;

#[test]
#[ignore = "a live run"]
fn live_the_node_and_the_position_that_a_client_reports_are_used() {
    if Command::new("python3").arg("--version").output().is_err() {
        return left_out("there is no python3 for a client program");
    }
    let folder = tempfile::tempdir().expect("a folder");
    let out = folder.path().join("results");
    fs::write(folder.path().join("client.py"), SHARDED).expect("a file");
    let faults = [
        ("latency", "targets = \"next-leader\""),
        ("latency", "targets = \"laggard\""),
    ];
    let schedule = schedule(folder.path(), &faults);
    for positions in [true, false] {
        let Some(file) = variant(folder.path(), |text| {
            let (before, _) = text.split_once("[leader]").expect("the table");
            let client = "[client]\nprogram = [\"python3\", \"client.py\"]";
            // This client's followers never catch up.
            let cluster = "[cluster]\nrecovers_within = 2";
            format!("{before}{cluster}\n{client}\nsettings = {{ positions = {positions} }}\n")
        }) else {
            return;
        };
        let flags = format!("{schedule} --time 3 --rate 100 --concurrency 4");
        let said = run(&file, &out, &flags).stdout;
        let injected = lines(&out, "injuries.jsonl");
        let has_guessed = injected.iter().any(|one| one["guessed"].is_string());
        assert_eq!(has_guessed, !positions, "{said}");
        if positions {
            let targets = injected.iter().map(|one| &one["targets"][0]);
            assert_eq!(Vec::from_iter(targets), ["n3", "n3", "n2", "n2"]);
        }
        let mut answers = lines(&out, "history.jsonl");
        answers.retain(|event| event["type"] == "ok");
        assert!(answers.len() > 20, "{said}");
        for answer in answers {
            let key = answer["key"].as_str().expect("a key").bytes();
            let node = key.last().expect("a letter") % 3 + 1;
            assert_eq!(answer["node"], format!("n{node}"), "{answer}");
        }
    }
}

mod slow {
    use super::*;

    #[test]
    #[ignore = "needs a minute"]
    fn the_example_client_passes_all_steps() {
        if let Some((code, said)) = check_client(&[]) {
            assert_eq!(code, 0, "{said}");
            assert!(!said.contains("XX"), "{said}");
        }
    }

    #[test]
    #[ignore = "needs a minute"]
    fn the_usual_mistakes_of_clients_are_named() {
        // Only compare-and-sets are repeated: a repeated write would succeed, and no failure would be reported.
        let repeats = "    try:
        for attempt in range(9):
            try:
                answer = act(request)
                break
            except ConnectionError:
                if attempt == 8 or request[\"f\"] != \"cas\":
                    raise
";
        let changes = [
            ("    try:\n        answer = act(request)\n", repeats),
            (
                "{\"type\": \"info\", \"error\": str",
                "{\"type\": \"fail\", \"error\": str",
            ),
        ];
        if let Some((code, said)) = check_client(&changes) {
            assert_eq!(code, 1, "{said}");
            for mistake in ["repeats requests", "reported as failed"] {
                assert!(said.contains(mistake), "{mistake} is missing: {said}");
            }
        }

        // Stale reads end the command after its first step, so they need a client of their own.
        let reads_stale = (
            "    if request[\"f\"] == \"read\":\n        status, body = ask(url)",
            "    if request[\"f\"] == \"read\":\n        status, body = ask(url + \"?stale=true\")",
        );
        if let Some((code, said)) = check_client(&[reads_stale]) {
            assert_eq!(code, 1, "{said}");
            assert!(said.contains("old values"), "{said}");
        }
    }
}
