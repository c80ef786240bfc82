//! When commands and checks run, and what their ends mean.

use std::fs;
use std::path::Path;

use super::{CALM, HARNESS, Suite};
use crate::left_out::left_out;

const KILLS: &str = "--nemesis kill --crash-model process --interval 0.2 --time 2 --seed 1";

#[test]
fn prefixes_say_when_commands_run() {
    let names = [
        "first_a",
        "first_b",
        "parallel_driver_a",
        "serial_driver_a",
        "anytime_a",
        "eventually_a",
        "finally_a",
    ];
    let suite = Suite::new("", &names.map(|name| (name, "sleep 0.2; echo in $PWD")));
    suite.script("tests/helper_tool", "exit 1");
    suite.script("tests/data/finally_deep", "exit 1");
    suite.write("tests/utils.py", "import os\n", 0o777);
    suite.run(
        &format!("{} --drivers 2", KILLS.replace("time 2", "time 4")),
        0,
        &[],
    );
    let events = suite.events();
    assert!(
        events[1].starts_with("ok first_") && !events[2..].concat().contains("first_"),
        "{events:?}"
    );
    assert_eq!(
        events[events.len() - 4..],
        [
            "invoke eventually_a",
            "ok eventually_a",
            "invoke finally_a",
            "ok finally_a"
        ]
    );
    assert!(
        names[2..]
            .iter()
            .all(|name| events.contains(&format!("ok {name}"))),
        "{events:?}"
    );
    // A serial driver takes both slots.
    let mut taken = 0;
    for event in events.iter().filter(|event| event.contains("driver")) {
        let slots = if event.contains("serial") { 2 } else { 1 };
        taken += if event.starts_with("invoke") {
            slots
        } else {
            -slots
        };
        assert!(taken <= 2, "{events:?}");
    }
    assert!(
        suite
            .read("nodes/commands.log")
            .ends_with("/nodes/commands\n")
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_failed_call_is_a_violation_that_can_be_replayed_and_known() {
    let scripts = [
        (
            "bad/singleton_driver_a",
            "printf '<b>\\033[1m\\377 gone' > /dev/stderr; exit 3",
        ),
        ("good/serial_driver_a", ""),
    ];
    let suite = Suite::new("", &scripts);
    suite.run(&format!("{CALM} --template good"), 0, &[]);
    suite.run(
        &format!("{KILLS} --template bad"),
        1,
        &[
            "1 of 1 call failed: singleton_driver_a exited with 3",
            "gone",
        ],
    );
    assert!(
        suite
            .read("report.html")
            .contains("&lt;b&gt; [1m\u{fffd} gone")
    );
    suite.harness("--replay results/latest --junit junit.xml", 1, &[]);
    assert!(
        fs::read_to_string(suite.path("junit.xml"))
            .unwrap()
            .contains("<failure message=\"1 of 1 call failed")
    );
    let entry = "system = 'db'\ncheck = 'commands'\nwhat_pattern = '^singleton_driver_a exited with 3'\nreason = 'reported'";
    suite.write(
        "known.toml",
        &format!("format = 1\n[[known]]\n{entry}"),
        0o644,
    );
    suite.run(
        &format!("{CALM} --template bad --known known.toml"),
        0,
        &["reported"],
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_call_that_never_ends_is_killed_with_its_children_and_its_output_is_limited() {
    let flood = "setsid sleep 600 & echo $! > child; yes $(seq 99) | head -c 3000000; echo last words; wait";
    let suite = Suite::new(
        "timeout = 8",
        &[("singleton_driver_a", flood), ("finally_a", "exit 1")],
    );
    suite.run(
        &format!("{CALM} --sandbox off"),
        2,
        &[
            "no driver finished",
            "finally_a did not run",
            "did not end within 8s",
        ],
    );
    assert!(
        !Path::new("/proc")
            .join(suite.read("nodes/commands/child").trim())
            .exists()
    );
    let log = suite.read("nodes/commands.log");
    assert!(
        log.len() < 1_200_000 && log.contains("last words"),
        "{}",
        log.len()
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_call_that_dies_with_its_node_is_no_violation_but_one_that_kills_itself_is() {
    let scripts = [
        ("parallel_driver_long", "sleep 600"),
        ("parallel_driver_short", "touch here"),
        ("eventually_a", ""),
    ];
    let suite = Suite::new("service = 'node'", &scripts);
    suite.run(&KILLS.replace("0.2 --time 2", "0.6 --time 4"), 0, &[]);
    assert!(suite.read("history.jsonl").contains("was killed with n1"));
    suite.read("nodes/n1/here");
    let suite = Suite::new("service = 'node'", &[("singleton_driver_a", "kill -9 $$")]);
    suite.run(CALM, 1, &["killed by signal 9"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_calm_heals_the_faults_and_holds_the_next_ones_back() {
    let driver = r#"is_paused() { grep -q '^State:.[Tt]' /proc/$(cat "$DATA/../pid")/status; }
        until is_paused; do sleep 0.05; done
        "$ANTITHESIS_STOP_FAULTS" 600
        for _ in {1..20}; do is_paused && exit 1; sleep 0.1; done"#;
    let suite = Suite::new(
        "environment.DATA = '{data}'",
        &[("singleton_driver_a", driver)],
    );
    suite.script("server", "echo $$ > ~/pid; exec sleep 600");
    let pause = |at| format!("[[fault]]\nfault = 'pause'\nat = '{at}s'\nfor = '3s'\n");
    suite.write("faults.toml", &(pause(0) + &pause(2)), 0o644);
    suite.run(
        "--schedule faults.toml --time 5",
        2,
        &["ok commands", "a calm until the run ended"],
    );
    let faults = suite.read("injuries.jsonl");
    let fault: serde_json::Value = serde_json::from_str(faults.lines().nth(1).unwrap()).unwrap();
    assert!(
        fault["healed_ns"][0].as_u64() < fault["planned_ns"][1].as_u64(),
        "{fault}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_commands_wait_for_the_setup_record_and_for_a_first_command_that_succeeds() {
    let suite = Suite::new(
        "wait_for_setup = true",
        &[("first_a", "cat ~/ready; exit 4"), ("serial_driver_a", "")],
    );
    suite.run(
        &format!("{CALM} --starts-within 1"),
        69,
        &["the setup record"],
    );
    let record =
        r#"echo '{"antithesis_setup": {"status": "complete"}}' > $ANTITHESIS_OUTPUT_DIR/sdk.jsonl"#;
    suite.script(
        "server",
        &format!("sleep 1; echo is set up > ~/ready; {record}; exec sleep 600"),
    );
    suite.run("--time 600", 1, &["first_a exited with 4", "is set up"]);
    assert_eq!(suite.events(), ["invoke first_a", "fail first_a"]);
}

#[test]
fn a_command_that_cannot_start_is_refused_before_the_run() {
    for (name, text, mode, code, why) in [
        ("finally_b", "#!/bin/sh\n", 0o644, 65, "chmod +x"),
        ("finally_b", "true\n", 0o755, 65, "names no interpreter"),
        ("finally_b", "#!/bin/sh\r\n", 0o755, 65, "CRLF"),
        (
            "finally_b",
            "\u{feff}#!/bin/sh\n",
            0o755,
            65,
            "byte order mark",
        ),
        ("finaly_b", "#!/bin/sh\n", 0o755, 65, "unknown prefix"),
        ("finally_b", "#!/no/shell\n", 0o755, 66, "'/no/shell'"),
        (
            "finally_b",
            "#!/usr/bin/env -S A=1 python0 -u\n",
            0o755,
            66,
            "'python0'",
        ),
    ] {
        let suite = Suite::new("", &[("serial_driver_a", "")]);
        suite.write(&format!("tests/{name}"), text, mode);
        suite.run(CALM, code, &[name, why]);
        assert!(!suite.path("results").exists());
    }
    for (more, code, why) in [
        ("service = 'db'", 65, "commands.service"),
        ("environment.A = '{cleint}'", 65, "{cleint}"),
        ("[checks.own]\ncommand = ['./gone']", 66, "./gone"),
    ] {
        Suite::new(more, &[("serial_driver_a", "")]).run(CALM, code, &[why]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_an_action_keeps_its_name_beside_a_newer_fault() {
    let action = "[actions.healthy-core]\ncommand = ['echo', 'mine ran']";
    let suite = Suite::new(action, &[("parallel_driver_a", "")]);

    suite.run("--nemesis healthy-core --interval 0.2 --time 2", 0, &[]);
    assert!(
        suite
            .read("injuries.jsonl")
            .contains("the operator ran healthy-core")
    );
    suite.harness("check results/latest", 0, &[]);
}

#[test]
fn stored_a_check_keeps_its_name_and_its_exit_code_beside_a_newer_one() {
    let check = "[checks.calm]\ncommand = ['sh', '-c', 'echo a storm; exit 1']";
    let suite = Suite::new(check, &[("singleton_driver_a", "")]);

    suite
        .stored("check-named-calm", CALM, 1, &[])
        .expect_failures(&["command: calm: a storm"]);
}

#[test]
fn stored_own_checks_decide_by_their_exit_codes() {
    let checks = "[checks]
        fine.command = ['grep', '-c', 'singleton_driver_a', '{history}']
        broken.command = ['sh', '-c', 'echo no model >&2; exit 2']
        slow = { command = ['sh', '-c', 'echo thinking; sleep 600'], timeout = 1 }";
    let driver = [("singleton_driver_a", "echo 7 coins are gone > notes")];
    let said = [
        "ok fine: 2",
        "?? broken: it exited with 2: no model",
        "was killed: thinking",
    ];
    Suite::new(checks, &driver).stored("checks-without-result", CALM, 2, &said);
    let suite = Suite::new(
        "[checks.ledger]\ncommand = ['sh', '-c', '! cat {work}/notes']",
        &driver,
    );
    suite
        .stored("failed-check", CALM, 1, &[])
        .expect_failures(&["command: ledger: N coins are gone"]);
}

#[test]
#[ignore = "a live run"]
fn live_commands_run_beside_a_client_whose_checks_do_not_see_them() {
    let node = Path::new(HARNESS).with_file_name("node");
    if !node.exists() {
        return left_out("the store is not built: use cargo test --workspace");
    }
    let suite = Suite::new(
        "",
        &[
            ("parallel_driver_a", "exec 3<> /dev/tcp/${DB/:/\\/}"),
            ("finally_a", ""),
        ],
    );
    let file = include_str!("../../../examples/node.toml")
        .replace("../target/debug/node", &node.to_string_lossy());
    suite.write(
        "db.toml",
        &format!("{file}\n[commands]\ndirectory = 'tests'\nenvironment.DB = '{{client}}'"),
        0o644,
    );
    for workload in ["register", "append"] {
        let flags = format!(
            "--system db.toml --nodes 1 --nemesis none --time 6 --rate 200 --stop-on-violation --workload {workload}"
        );
        suite.harness(&flags, 0, &["ok commands", "ok durability"]);
    }
}
