//! What a run with commands must show before it is valid.

use records::result::obligations::Unmet;
use records::result::verdict::VerdictFile;

use super::{CALM, Suite};
use crate::runner::NODE;

const ONE_KILL: &str = "--schedule kill.toml --crash-model process --time 3";

/// Returns a suite whose server notes in `~/restarted` that it has started twice.
fn with_kill(more: &str, scripts: &[(&str, &str)]) -> Suite {
    let suite = Suite::new(more, scripts);
    suite.script(
        "server",
        "mkdir ~/started || touch ~/restarted; exec sleep 600",
    );
    suite.write(
        "kill.toml",
        "[[fault]]\nfault = 'kill'\nat = '2s'\nfor = '200ms'\nloop = false",
        0o644,
    );
    suite
}

fn add_health_check(suite: &Suite, script: &str) {
    let file = std::fs::read_to_string(suite.path("db.toml")).expect("the system file");
    let fields = "node.ready = ['./healthy']\ncluster.recovers_within = 4\n[commands]";
    suite.write("db.toml", &file.replace("[commands]", fields), 0o644);
    suite.script("healthy", script);
}

fn is_forgivable(suite: &Suite) -> bool {
    let verdict: VerdictFile =
        serde_json::from_str(&suite.read("verdict.json")).expect("a verdict");
    verdict.unmet().iter().all(Unmet::is_forgivable)
}

#[test]
fn stored_a_load_that_ends_before_the_first_fault_proves_too_little() {
    let suite = with_kill("", &[("singleton_driver_a", ""), ("eventually_a", "")]);
    let checked = suite.stored(
        "load-before-fault",
        ONE_KILL,
        2,
        &[
            "no driver finished after the first fault",
            "not tested: the recovery of node",
        ],
    );
    assert!(!checked.said.contains("answered"), "{}", checked.said);
    assert!(is_forgivable(&suite));
}

#[test]
fn stored_an_open_port_alone_leaves_the_recovery_untested() {
    let suite = with_kill("", &[("parallel_driver_a", "")]);
    let file = std::fs::read_to_string(suite.path("db.toml")).expect("the system file");
    let server = format!(
        "[{NODE:?}, '--id=1', '--cluster=c', '--data-dir={{data}}', '--listen-client={{client}}', '--listen-peer={{peer}}']"
    );
    suite.write("db.toml", &file.replace("['./server']", &server), 0o644);

    let checked = suite.stored(
        "open-port-only",
        ONE_KILL,
        0,
        &["not tested: the recovery of node (only an open port"],
    );
    assert!(!checked.said.contains("answered"), "{}", checked.said);
}

#[test]
fn stored_an_eventually_command_does_not_hide_a_deadlock() {
    let driver = "if [ -e ~/restarted ]; then echo waiting for the lock; sleep 600; fi";
    let suite = with_kill("", &[("parallel_driver_a", driver), ("eventually_a", "")]);
    suite.stored(
        "hung-driver",
        &format!("{ONE_KILL} --command-timeout 1"),
        2,
        &[
            "parallel_driver_a did not end within 1s",
            "waiting for the lock",
        ],
    );
    assert!(!is_forgivable(&suite));
}

#[test]
fn stored_a_skipped_finally_command_is_not_forgiven_and_keeps_checks_from_running() {
    let suite = with_kill(
        "service = 'node'\n[checks.dump]\ncommand = ['false']",
        &[
            (
                "parallel_driver_a",
                "until [ -e ~/restarted ]; do sleep 0.1; done",
            ),
            ("eventually_a", ""),
            ("finally_dump", ""),
        ],
    );
    suite.stored(
        "skipped-finally",
        ONE_KILL,
        2,
        &["finally_dump did not run", "?? dump: the check did not run"],
    );
    assert!(!is_forgivable(&suite));
}

#[test]
fn stored_after_a_killed_driver_only_the_success_of_a_finally_command_counts() {
    let driver = "until [ -e ~/restarted ]; do sleep 0.1; done";
    let suite = with_kill(
        "service = 'node'",
        &[("parallel_driver_a", driver), ("finally_a", "")],
    );
    suite.stored("killed-driver", ONE_KILL, 0, &[]);

    let assertion = format!(
        "echo '{}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl",
        super::assertions::FALSE
    );
    for (name, failure) in [
        ("killed-driver-exit", "exit 1"),
        ("killed-driver-assertion", &assertion),
    ] {
        suite.script("tests/finally_a", failure);
        suite.stored(
            name,
            ONE_KILL,
            2,
            &["proves nothing, because parallel_driver_a was killed"],
        );
        assert!(!is_forgivable(&suite));
    }
}

#[test]
#[ignore = "needs the test images"]
fn a_container_must_open_an_exposed_port_again_if_it_ever_did() {
    let suite = with_kill("", &[("serial_driver_a", "")]);
    let file = "format = 1\ncompose = 'compose.yaml'\ncluster.recovers_within = 4\ncommands.directory = 'tests'";
    suite.write("db.toml", file, 0o644);

    for (command, code, said) in [
        ("httpd -f -p 8080", 0, "all nodes answered"),
        ("true", 0, "not tested: the recovery of db"),
        ("mkdir /lock && httpd -f -p 8080", 3, "port 8080"),
    ] {
        let service = format!(
            "image: 'localhost/ordeal-client:1', expose: [8080, 9090], entrypoint: [sh, -c, '{command}; sleep 600']"
        );
        suite.write(
            "compose.yaml",
            &format!("services:\n  db: {{{service}}}"),
            0o644,
        );
        suite.run(ONE_KILL, code, &[said]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_kills_wait_for_a_slow_restart_now_and_then() {
    let suite = Suite::new("", &[("serial_driver_a", "")]);
    suite.script(
        "server",
        "sleep 0.8; echo serves; echo $$ > ~/pid; exec sleep 600",
    );
    add_health_check(&suite, "kill -0 $(cat ~/pid)");
    suite.run(
        "--nemesis kill --crash-model process --interval 0.1 --time 5",
        0,
        &["all nodes answered"],
    );

    // Two of the starts come before and after the faults.
    let starts = suite.read("nodes/n1.log").matches("serves").count();
    let kills = suite.read("history.jsonl").matches("heal-kill").count();
    assert!(
        2 < starts && starts <= kills,
        "{starts} starts, {kills} kills"
    );
}

#[test]
fn stored_a_health_check_must_pass_again_without_a_restart() {
    let suite = Suite::new(
        "",
        &[("serial_driver_a", "touch ~/full"), ("finally_a", "")],
    );
    add_health_check(&suite, "! [ -e ~/full ]");
    suite
        .stored("failed-health-check", CALM, 3, &[])
        .expect_failures(&["no-recovery: a node does not answer"]);
    assert!(is_forgivable(&suite), "the failure explains the rest");
}

#[test]
fn each_command_gets_its_turn_or_is_named() {
    let suite = Suite::new(
        "",
        &[
            ("parallel_driver_slow", "sleep 1.5"),
            ("serial_driver_late", ""),
            ("anytime_watch", "sleep 600"),
            ("eventually_a", ""),
            ("finally_a", ""),
        ],
    );
    let named = [
        "anytime_watch (no call had a result)",
        "finally_a (not chosen)",
    ];
    suite.run(&format!("{CALM} --skip-command finally_a"), 0, &named);

    assert!(suite.events().contains(&"ok serial_driver_late".into()));
    assert!(
        named
            .iter()
            .all(|line| suite.read("report.html").contains(line))
    );
    suite.harness("check results/latest", 0, &named);
}

#[test]
#[ignore = "a live run"]
fn live_a_run_stops_only_at_a_failure_that_is_not_known() {
    let driver = format!(
        "echo '{}' >> $ANTITHESIS_OUTPUT_DIR/sdk.jsonl; ! mkdir once",
        super::assertions::FALSE
    );
    let suite = Suite::new("", &[("serial_driver_a", &driver), ("finally_a", "exit 7")]);
    let known = "known = [
        { check = 'commands', what = 'serial_driver_a exited with 1', reason = 'reported' },
        { check = 'assertions', line = 'was false', reason = 'reported' },
    ]";
    suite.write("known.toml", known, 0o644);
    let flags = "--nemesis none --stop-on-violation --known known.toml";

    let said = suite.run(&format!("{flags} --time 2"), 1, &[]);
    assert!(!said.contains("ends here"), "{said}");
    assert!(suite.events().contains(&"fail finally_a".into()));

    suite.script("tests/serial_driver_a", "exit 2");
    suite.run(
        &format!("{flags} --time 60"),
        1,
        &["exited with 2; the run ends here"],
    );
}
