//! Tests of the failures that `verdict.json` lists.

use serde_json::Value;

use super::{CALM, Suite};

fn failures(suite: &Suite) -> Vec<Value> {
    let verdict: Value = serde_json::from_str(&suite.read("verdict.json")).expect("JSON");
    verdict["failures"].as_array().expect("a list").clone()
}

fn keys(suite: &Suite) -> Vec<Value> {
    failures(suite)
        .iter()
        .map(|failure| failure["symptom"]["key"].clone())
        .collect()
}

#[test]
fn a_known_cause_of_an_assertion_does_not_hide_another() {
    let driver = r#"for error in 'reset by peer 1' 'reset by peer 2' 'wrong checksum'; do
        assert always false 'reads work' "{\"error\": \"$error\"}"
    done"#;
    let suite = Suite::new("", &[("singleton_driver_a", driver)]);
    suite.write(
        "known.toml",
        "[[known]]\ncheck = 'assertions'\nline = 'reset by peer'\nreason = 'reported'",
        0o644,
    );

    suite.run(
        &format!("{CALM} --known known.toml"),
        1,
        &["reported", "what = \"reads work: wrong checksum\""],
    );
    assert_eq!(
        keys(&suite),
        ["reads work: reset by peer N", "reads work: wrong checksum"]
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_screen_gets_the_path_of_the_offered_entries_and_a_reason_protects_the_file() {
    let suite = Suite::new("", &[("singleton_driver_a", "echo 'error: gone'; exit 1")]);
    let on_screen = |more: &str| {
        let flags = format!("--system db.toml {CALM} --repeat 2 {more}");
        let mut command = crate::runner::command(suite.0.path(), &flags);
        crate::runner::finish(command.env("COLUMNS", "100"))
    };

    let name = "results/offered-entries.toml";
    let said = on_screen("").expect(1, &[name]).said;
    assert!(!said.contains("[[known]]"), "{said}");

    let offered = std::fs::read_to_string(suite.path(name)).expect("the entries");
    let accepted = offered.replace("reason = \"\"", "reason = \"reported\"");
    suite.write(name, &accepted, 0o644);
    let outcome = on_screen(&format!("--known {name}"));
    assert!(outcome.code != 1, "{}", outcome.said);

    on_screen("").expect(1, &["[[known]]"]);
    assert_eq!(std::fs::read_to_string(suite.path(name)).unwrap(), accepted);
}

#[test]
fn stored_each_cause_is_one_failure_whichever_driver_meets_it() {
    let driver =
        "mkdir once 2>/dev/null && echo 'error: busy' || echo \"error: row $$ is gone\"; exit 1";
    let suite = Suite::new(
        "",
        &[
            ("parallel_driver_a", driver),
            ("parallel_driver_b", "echo 'error: row 7 is gone'; exit 1"),
        ],
    );

    suite
        .stored("two-causes", "--nemesis none --time 3", 1, &[])
        .expect_failures(&[
            "command: error: row N is gone",
            "command: parallel_driver_a exited with 1: error: busy",
        ]);
}

#[test]
fn stored_circumstances_say_what_a_fault_did() {
    // Only the faults before a failure count.
    let suite = Suite::new(
        "",
        &[("parallel_driver_a", "true"), ("finally_b", "exit 1")],
    );
    suite
        .stored(
            "failure-after-restarts",
            "--nemesis rolling-restart:how=term --interval 0.3 --time 3",
            1,
            &[],
        )
        .expect_failures(&["command: finally_b exited with 1"]);

    assert_eq!(
        failures(&suite)[0]["circumstances"]["faults"],
        serde_json::json!(["rolling-restart", "term"])
    );
}
