//! Tests of `client.in_node`, with libraries in Python.

use std::fs::File;
use std::process::Command;

use crate::left_out::left_out;
use crate::runner::{directory_with, stored};
use crate::switches::run;

const SYSTEM: &str = include_str!("../../examples/library.toml");
const PROGRAM: &str = include_str!("../../examples/library.py");

/// Syncs on a busy machine may take long.
const FLAGS: &str = "--keys 2 --time 3 --rate 200 --operation-timeout 10s --seed 1 --quiet";

fn has_sqlite() -> bool {
    let import = Command::new("python3")
        .args(["-c", "import sqlite3"])
        .output();
    import.is_ok_and(|output| output.status.success())
}

#[test]
fn sqlite_survives_a_power_loss_only_with_syncs() {
    if !has_sqlite() || File::options().write(true).open("/dev/fuse").is_err() {
        return left_out("SQLite needs python3 and /dev/fuse");
    }
    let files = [
        ("db.toml", include_str!("../../systems/sqlite.toml")),
        ("sqlite.py", include_str!("../../systems/sqlite.py")),
        (
            "faults.toml",
            "fault = [{ at = '1s', for = '100ms', fault = 'power-loss' }]",
        ),
    ];

    let (code, said) = run(
        &files,
        &format!("--system db.toml --schedule faults.toml --workload set --preload 100 {FLAGS}"),
    );
    assert_eq!(code, 0, "{said}");

    // A power loss may spare all pages, so this run goes on until one does not.
    let (code, said) = run(
        &files,
        "--system db.toml:no-sync --nemesis power-loss --interval 0.5 --rate 200 --stop-on-violation --seed 1 --quiet",
    );
    assert!(
        matches!(code, 1 | 3 | 4) && said.contains("store.db"),
        "{said}"
    );
}

#[test]
fn stored_several_nodes_must_share_their_store() {
    let check = |name: &str, directory: &str| {
        let system =
            SYSTEM.replace("{data}", directory) + "[cluster]\nnodes = 2\nrecovers_within = 5";
        let files = directory_with(&[("db.toml", &system), ("library.py", PROGRAM)]);

        let flags = format!(
            "--system db.toml --nemesis none --setting sync=OFF --stop-on-violation {FLAGS}"
        );
        stored(files.path(), name, &flags)
    };

    check("shared-library", "{shared}").expect(0, &[]);
    check("separate-libraries", "{data}")
        .expect(1, &[])
        .expect_failure("lost-write: acknowledged write lost");
}

#[test]
fn mistakes_are_refused_before_a_run() {
    let greets = r#"read _; echo '{"protocol":1,"verbs":["read","write"]}'"#;
    for (script, line, flags, expected, words) in [
        (greets, "client.driver = 'redis'", "", 65, "client.in_node"),
        (greets, "client.port = 80", "", 65, "client.port"),
        (greets, "", "--workload append", 64, "txn"),
        (greets, "", "--nodes 3", 64, "--nodes"),
        (greets, "", "--nemesis client-partition", 69, "no network"),
        ("echo no such module >&2", "", "", 66, "no such module"),
    ] {
        let system =
            format!("format = 1\nnode.command = ['sh', 'node.sh']\nclient.in_node = true\n{line}");
        let (code, said) = run(
            &[("db.toml", &system), ("node.sh", script)],
            &format!("--system db.toml {flags}"),
        );
        assert!(code == expected && said.contains(words), "{code}: {said}");
    }
}

#[test]
#[ignore = "a live run"]
fn live_the_build_has_the_packages_of_a_script_that_leaves_its_directory() {
    let packages = directory_with(&[("engine.py", "")]);
    let program =
        format!("import os, sys, engine\nos.chdir(os.path.dirname(sys.argv[1]))\n{PROGRAM}");
    let system = format!(
        "format = 1\nnode.command = ['python3', 'library.py', '{{data}}/store.db', 'OFF']\nnode.environment.PYTHONPATH = '{}'\nclient.in_node = true",
        packages.path().display()
    );
    let files = directory_with(&[("db.toml", &system), ("library.py", &program)]);

    let flags = format!("--system db.toml --nemesis none --out results {FLAGS}");
    crate::runner::run(files.path(), &flags).expect(0, &[]);

    let build = std::fs::read_to_string(files.path().join("results/latest/build.json")).unwrap();
    assert!(build.contains("library.py imports engine"), "{build}");
}

/// A library with one log, which its compaction rewrites from memory. Its recovery cuts off a torn record only with the
/// argument `truncate`.
const COMPACTING_LOG: &str = r#"
import json, os, sys, zlib
sys.stdin.readline()
print(json.dumps({"protocol": 1, "verbs": ["add", "list"], "maintenance": ["compact"]}), flush=True)
os.chdir(sys.argv[1])
directory = os.open(".", os.O_RDONLY)

def record(item):
    body = json.dumps(item).encode() + b"\n"
    return b"%08x" % zlib.crc32(body) + body

log = os.open("log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
items, intact = [], 0
for line in open("log", "rb"):
    if line[:8] != b"%08x" % zlib.crc32(line[8:]):
        break
    items.append(json.loads(line[8:]))
    intact += len(line)
if sys.argv[2] == "truncate":
    os.ftruncate(log, intact)
os.fsync(log)
os.fsync(directory)

for line in sys.stdin:
    request = json.loads(line)
    answer = {"id": request["id"], "type": "ok"}
    if request["f"] == "add":
        items.append([request["key"], request["value"]])
        os.write(log, record(items[-1]))
        os.fdatasync(log)
    elif request["f"] == "maintain":
        os.close(log)
        log = os.open("next", os.O_CREAT | os.O_WRONLY | os.O_APPEND | os.O_TRUNC)
        os.write(log, b"".join(map(record, items)))
        os.fsync(log)
        os.rename("next", "log")
        os.fsync(directory)
    else:
        answer["value"] = [value for key, value in items if key == request["key"]]
    print(json.dumps(answer), flush=True)
"#;

#[test]
#[ignore = "a live run"]
fn live_a_compaction_does_not_hide_writes_behind_a_torn_record() {
    let test = |torn_record: &str| {
        let system = format!(
            "format = 1\nnode.command = ['python3', 'log.py', '{{data}}', '{torn_record}']\nclient.in_node = true"
        );
        run(
            &[("db.toml", &system), ("log.py", COMPACTING_LOG)],
            "--system db.toml --workload set --nemesis none --crash-states --time 8 --rate 80 --operation-timeout 10s --stop-on-violation --seed 1 --quiet",
        )
    };

    let (code, said) = test("keep");
    assert!(code == 1 && said.contains("is not atomic"), "{said}");

    let (code, said) = test("truncate");
    assert!(code == 0 && said.contains("ran compact"), "{said}");
}
