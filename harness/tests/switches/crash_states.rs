//! Copies on crash states show flaws that need a crash, in runs without any fault.

use std::fs;

use tempfile::TempDir;

use super::{CLIENT, directory_with, system_file};
use crate::runner::{LATEST, run, stored};

const FLAGS: &str =
    "--system db.toml --nodes 1 --nemesis none --crash-states --time 1 --rate 50 --seed 1";

fn store(switch: &str, lines: &str) -> TempDir {
    let client = CLIENT.replace("{value}", "{value_text}");
    let file = format!(
        "{}\n{client}\nclient.max_value_size = 100\ncluster.recovers_within = 3\n{lines}",
        system_file(switch)
    );
    directory_with(&[("db.toml", &file)])
}

#[test]
fn stored_a_copy_must_have_each_acknowledged_write() {
    stored(store("healthy", "").path(), "states-healthy", FLAGS).expect(0, &["crash-states:"]);

    stored(store("no-sync", "").path(), "states-no-sync", FLAGS)
        .expect(1, &["n1 had written 1 to key-0-lasting-1, and no sync"])
        .expect_failures(&["lost-write: acknowledged write lost"]);
}

#[test]
fn stored_a_copy_must_take_new_writes() {
    stored(store("read-only", "").path(), "states-read-only", FLAGS).expect(3, &["each write to"]);
}

#[test]
fn stored_a_promise_about_failovers_excuses_no_loss_of_a_single_node() {
    let store = store("no-sync", "promises.lost_writes = 'at-failover'");
    stored(store.path(), "states-without-failover", FLAGS).expect(1, &["a copy lacks"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_replay_starts_on_the_failed_state_until_the_program_changes() {
    let store = store("no-sync", "");
    let directory = store.path();
    run(directory, &FLAGS.replace("--time 1", "--time 4")).expect(1, &[]);

    let states: Vec<_> = fs::read_dir(directory.join(LATEST).join("crash-states"))
        .unwrap()
        .flatten()
        .collect();
    assert_eq!(states.len(), 1);
    assert!(states[0].path().join("start-n1.sh").is_file());

    let replay = format!("--replay {LATEST}");
    for _ in 0..2 {
        run(directory, &replay).expect(
            1,
            &[
                "starting on the files of a power loss",
                "with --assume-changed",
                "STILL THERE",
            ],
        );
    }

    let file = directory.join("db.toml");
    fs::write(
        &file,
        fs::read_to_string(&file)
            .unwrap()
            .replace("no-sync", "healthy"),
    )
    .unwrap();
    run(directory, &replay).expect(0, &["the whole test runs again"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_replay_says_whether_the_recovery_from_its_state_is_fixed() {
    let store = store("read-only", "");
    let directory = store.path();
    // A replay is valid only if this run has had enough operations.
    run(directory, &FLAGS.replace("--rate 50", "--rate 300")).expect(3, &[]);
    let states = directory
        .join(LATEST)
        .canonicalize()
        .unwrap()
        .join("crash-states");
    let state = fs::read_dir(states).unwrap().flatten().next().unwrap();
    let replay = format!("--replay {}", state.path().display());

    run(directory, &replay).expect(3, &["STILL THERE"]);
    run(directory, &format!("{replay} --assume-changed")).expect(3, &["its recovery is not fixed"]);

    let file = directory.join("db.toml");
    let fixed = fs::read_to_string(&file)
        .unwrap()
        .replace("read-only", "healthy");
    fs::write(&file, fixed).unwrap();
    run(directory, &replay).expect(0, &["GONE"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_value_that_is_read_after_a_kill_must_survive_the_next_power_loss() {
    run(store("serves-unsynced", "").path(), FLAGS).expect(1, &["after two simulated crashes"]);
}

#[test]
fn the_flag_is_refused_where_no_copy_can_start() {
    let store = store("healthy", "");

    run(store.path(), "--crash-states").expect(69, &["they need a system file"]);
    run(store.path(), &format!("{FLAGS} --sandbox off")).expect(69, &["drop --sandbox off"]);
}

#[test]
#[ignore = "a live run"]
fn live_copies_go_on_after_a_known_power_loss_and_it_excuses_no_kill() {
    // A power loss after a kill can also take back a value that only a read has shown.
    let entries = [
        "class = 'lost-write'",
        "class = 'anomaly'\nwhat_pattern = '.'",
    ]
    .map(|symptom| format!("[[known]]\n{symptom}\nneeds = ['power-loss']\nreason = 'no sync'\n"));
    let flags = FLAGS.replace("--time 1", "--time 4") + " --known known.toml";

    for (switch, code) in [("no-sync", 0), ("forgets", 1)] {
        let store = store(switch, "");
        fs::write(store.path().join("known.toml"), entries.concat()).unwrap();
        run(store.path(), &flags).expect(code, &["XX crash-states"]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_shrink_tests_what_a_failed_state_needs_and_keeps_its_files() {
    let store = store("no-sync", "");
    let directory = store.path();
    run(directory, FLAGS).expect(1, &[]);

    let shrunk = run(
        directory,
        &format!("shrink {LATEST} --budget 60s --out small"),
    );
    let said = &shrunk.said;
    assert!(
        said.contains("with a killed process in place of a power loss: it did not fail"),
        "{said}"
    );
    assert!(
        !said.contains("Does not depend on the disk model"),
        "{said}"
    );
    assert!(!said.contains("crash-states did not decide"), "{said}");
    assert!(directory.join("small/crash-states").is_dir());
}

#[test]
#[ignore = "a live run"]
fn live_a_slow_check_leaves_time_for_the_other_states() {
    let store = store(
        "moves-away",
        "checks.slow = { on = 'any', command = ['sleep', '6'] }",
    );
    // If each state got the check, this time would be enough for only five states.
    let flags = FLAGS.replace("--time 1", "--time 7");

    run(store.path(), &flags).expect(1, &["a copy lacks", "to away on n1"]);
}

#[test]
#[ignore = "a live run"]
fn live_a_store_without_leaders_is_read_before_the_one_node_with_the_write_starts() {
    let flags = "--system db.toml --nodes 3 --nemesis none --crash-states --time 8 --rate 50 --concurrency 1";

    for (switches, code, text) in [
        ("leaderless", 0, "crash-states:"),
        ("leaderless,lazy-peers", 1, "a copy lacks"),
    ] {
        let store = store(switches, "node.environment.STORES = '{clients}'");
        run(store.path(), flags).expect(code, &[text]);
    }
}
