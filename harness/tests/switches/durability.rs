//! A store that never syncs must not pass because no power loss could reach its data, or because an entry is too broad.

use std::fs;

use tempfile::TempDir;

use super::{CLIENT, directory_with, system_file};
use crate::runner::run;

const POWER_LOSSES: &str =
    "--system db.toml --schedule faults.toml --time 4 --rate 100 --keys 20 --seed 1";
const SCHEDULE: &str = "fault = [
  { at = '1500ms', for = '200ms', fault = 'power-loss', targets = 'n1', loss = 'all', restart = 'at-once', hang = '20ms', loop = false },
]";

/// Returns a directory with a store of one node, which has its keys in the directory `keys`.
pub(super) fn store(switches: &str, keys: &str) -> TempDir {
    let system = format!(
        "{}\nnode.environment.KEYS = '{keys}'\ncluster.max_nodes = 1\ncluster.recovers_within = 3\n{CLIENT}",
        system_file(switches)
    );
    let directory = directory_with(&[("db.toml", &system), ("faults.toml", SCHEDULE)]);
    fs::create_dir(directory.path().join("elsewhere")).unwrap();
    directory
}

#[test]
#[ignore = "a live run"]
fn live_a_log_outside_the_disk_makes_the_run_unknown() {
    let absolute = tempfile::tempdir().unwrap();

    for keys in ["elsewhere", "{data}/..", absolute.path().to_str().unwrap()] {
        let store = store("one-log", keys);
        run(store.path(), POWER_LOSSES).expect(2, &["n1 keeps data in /", "/writes, which no"]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_files_outside_the_disk_are_found_although_none_stays_open() {
    let store = store("in-place", "elsewhere");
    run(store.path(), POWER_LOSSES).expect(2, &["/elsewhere/key-0-"]);
}

#[test]
#[ignore = "a live run"]
fn live_crash_states_without_the_data_make_the_run_unknown() {
    let store = store("one-log", "elsewhere");
    let flags = "--system db.toml --nemesis none --crash-states --time 2 --rate 100 --seed 1";

    let outcome = run(store.path(), flags);
    assert_ne!(outcome.code, 0, "{}", outcome.said);
    assert!(
        outcome.said.contains("/elsewhere/writes"),
        "{}",
        outcome.said
    );
}

#[test]
#[ignore = "a live run"]
fn live_a_log_of_messages_outside_the_disk_is_no_data() {
    run(store("chatty", "{data}").path(), POWER_LOSSES).expect(0, &[]);
}

#[test]
#[ignore = "a live run"]
fn live_check_system_names_the_file_outside_the_disk() {
    let store = store("one-log", "{data}/..");
    run(store.path(), "check-system db.toml --no-liveness")
        .expect(2, &["XX  a killed node comes back", "/nodes/writes"]);
}

#[test]
fn faults_that_ordeal_chooses_are_refused_without_power_losses() {
    let store = store("no-sync", "{data}");
    let campaign =
        "format = 1\nsystems = ['db.toml']\nfaults = ['pause', 'swarm']\nrun.sandbox = 'off'";
    fs::write(store.path().join("night.toml"), campaign).unwrap();

    for flags in [
        "--system db.toml --sandbox off",
        "--system db.toml --sandbox off --nemesis swarm",
        "campaign night.toml",
    ] {
        run(store.path(), flags).expect(69, &["FUSE", "--crash-model process"]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_kills_work_without_power_losses_and_say_so() {
    let store = store("no-sync", "{data}");

    for choice in ["--nemesis kill", "--crash-model process"] {
        let flags = "--system db.toml --sandbox off --time 3 --interval 0.5 --rate 100 --seed 1";
        run(store.path(), &format!("{flags} {choice}")).expect(0, &["power losses (they need"]);
    }
}

#[test]
#[ignore = "a live run"]
fn live_the_entry_for_a_missing_sync_excuses_no_loss_at_a_kill() {
    let unsynced = store("one-log", "{data}");
    let flags = format!("{POWER_LOSSES} --lasting-writes --repeat 2");
    let said = run(unsynced.path(), &flags).expect(1, &[]).said;

    let start = said.find("[[known]]").expect(&said);
    let (entry, _) = said[start..].split_once("reason = ").expect(&said);
    assert!(entry.contains(r#"needs = ["power-loss"]"#), "{entry}");
    assert!(entry.contains(r#""writes""#), "{entry}");

    let forgetful = store("forgets", "{data}");
    for (store, code) in [(unsynced, 0), (forgetful, 1)] {
        fs::write(
            store.path().join("known.toml"),
            format!("{entry}reason = 'x'"),
        )
        .unwrap();
        run(store.path(), &format!("{flags} --known known.toml")).expect(code, &[]);
    }
}
