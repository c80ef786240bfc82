//! An effect is the fault's own, and Ordeal's own doing is no failure of the database.

use std::os::unix::fs::MetadataExt as _;
use std::process::Command;

use super::{CALM, HARNESS, Suite};
use crate::left_out::left_out;

#[test]
#[ignore = "a live run"]
fn live_what_a_fault_has_only_provoked_is_no_effect() {
    let suite = Suite::new("", &[("parallel_driver_a", "")]);
    suite.run(
        "--nemesis failpoint:phase=restart --crash-model process --interval 0.2 --time 3",
        2,
        &["no thread reached"],
    );
    assert!(suite.read("injuries.jsonl").contains("has_provoked"));
}

#[test]
#[ignore = "a live run"]
fn live_a_failpoint_holds_a_command_that_embeds_its_database() {
    let driver = "#!/usr/bin/env python3\nimport sqlite3
db = sqlite3.connect('rows.db', isolation_level=None)
db.execute('CREATE TABLE IF NOT EXISTS rows (a)')
for row in range(5): db.execute('INSERT INTO rows VALUES (1)')";
    let suite = Suite::new("service = 'node'", &[]);
    suite.write("tests/serial_driver_a", driver, 0o755);
    suite.run("--nemesis failpoint:function=sync.of.rows:then=resume:hold=20ms --crash-model process --interval 0.2 --time 5", 0, &[]);
}

#[test]
#[ignore = "a live run"]
fn live_an_upgrade_waits_for_the_end_of_a_calm() {
    let driver = "$ANTITHESIS_STOP_FAULTS 3; sleep 2; ! test -e $MARK";
    let suite = Suite::new(
        "environment.MARK = '{here}/upgraded'",
        &[
            ("first_a", "$ANTITHESIS_STOP_FAULTS 3"),
            ("finally_a", ""),
            ("singleton_driver_a", driver),
        ],
    );
    suite.script("new", "touch upgraded; while sleep 0.1; do :; done");
    suite.run("--nemesis none --upgrade-to ./new --time 5", 0, &[]);
    assert!(suite.path("upgraded").exists());
}

#[test]
#[ignore = "a live run"]
fn live_a_command_of_another_user_can_take_notes() {
    let suite = Suite::new("", &[("singleton_driver_a", "id -u > $WORK/notes")]);
    let file =
        "format = 1\ncluster.max_nodes = 1\nnode = { command = ['sleep', '600'], user = 'nobody' }
commands = { directory = 'tests', service = 'node', environment.WORK = '{work}' }";
    suite.write("db.toml", file, 0o644);
    if suite.path("db.toml").metadata().unwrap().uid() != 0 {
        return left_out("only root can run a node as another user");
    }
    suite.run(CALM, 0, &[]);
    assert_ne!(suite.read("nodes/commands/notes"), "0\n");
}

#[test]
#[ignore = "a live run"]
fn live_a_driver_that_meets_a_full_results_disk_is_no_violation() {
    // The harness's own files have room in their last pages.
    let driver = "sleep 0.3; cat /dev/zero > ballast; sleep 0.3; echo row > notes; code=$?; rm ballast; exit $code";
    let suite = Suite::new("", &[("singleton_driver_a", driver)]);
    let script = format!(
        "mkdir results && mount -t tmpfs -o size=40m none results && echo mounted && $0 --system db.toml {CALM} 2>&1"
    );
    let output = Command::new("unshare")
        .args(["-Urm", "sh", "-c", &script, HARNESS])
        .current_dir(&suite.0)
        .output()
        .unwrap();

    let said = String::from_utf8_lossy(&output.stdout);
    if !said.starts_with("mounted") {
        return left_out("unshare cannot mount a small disk");
    }
    match output.status.code() {
        Some(2) => assert!(said.contains("the results disk was full"), "{said}"),
        code => assert_eq!(code, Some(73), "{said}"),
    }
}
