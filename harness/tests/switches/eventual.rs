//! Tests of the promises of eventually consistent stores, on the store with the switch `leaderless`.

use std::fs;

use tempfile::TempDir;

use super::{CLIENT, directory_with, system_file};
use crate::runner::{LATEST, read, run, stored};

const ANY_WINNER: &str = "promises.conflicts = 'any-winner'";
const STALE_READS: &str = "promises.stale_reads = 'always'";

/// Lets both nodes lose all unsynced writes in the middle of the run.
const POWER_LOSS: &str = "[[fault]]\nat = '1s'\nfor = '100ms'\nfault = 'power-loss'\ntargets = 'all'\nloss = 'all'\nloop = 'no'";
const WITH_POWER_LOSS: &str = "--system db.toml --nodes 2 --schedule loss.toml --concurrency 1 --keys 3 --rate 100 --time 3 --seed 1";
const WITHOUT_FAULTS: &str = "--system db.toml --nodes 2 --nemesis none --concurrency 1 --keys 3 --rate 100 --time 2 --seed 1";

fn store(switches: &str, more: &str) -> TempDir {
    let node = system_file(&format!("leaderless,{switches}"));
    let system = format!("{node}\nnode.environment.STORES = '{{clients}}'\n{CLIENT}\n{more}");
    directory_with(&[("db.toml", &system), ("loss.toml", POWER_LOSS)])
}

#[test]
fn stored_an_earlier_write_may_win_under_any_winner() {
    let store = store("oldest-wins", ANY_WINNER);

    let outcome = stored(store.path(), "any-winner", WITH_POWER_LOSS)
        .expect(0, &["conflicts = \"any-winner\" allowed", "2 nodes agreed"]);
    assert!(!outcome.said.contains("failover"), "{}", outcome.said);
}

#[test]
fn stored_any_winner_excuses_no_loss_of_a_write_without_a_rival() {
    let store = store(
        "no-sync",
        &format!("{ANY_WINNER}\ncluster.recovers_within = 2"),
    );

    stored(store.path(), "any-winner-without-sync", WITH_POWER_LOSS)
        .expect(1, &["cluster.recovers_within"])
        .expect_failure("lost-write: acknowledged write lost");
}

#[test]
fn stored_a_missing_write_is_unknown_if_an_interrupt_ended_the_wait() {
    let store = store(
        "no-sync",
        &format!("{ANY_WINNER}\ncluster.recovers_within = 2"),
    );
    stored(store.path(), "any-winner-without-sync", WITH_POWER_LOSS);

    let mut ending: serde_json::Value =
        serde_json::from_str(&read(store.path(), records::ENDING)).unwrap();
    for field in ["interrupted", "main_phase_completed", "reads_cut_short"] {
        ending[field] = true.into();
    }
    let latest = store.path().join(LATEST);
    fs::write(latest.join(records::ENDING), ending.to_string()).unwrap();
    fs::remove_file(latest.join(records::VERDICT)).unwrap();

    run(store.path(), &format!("check {LATEST}")).expect(
        2,
        &["interrupted after its load had ended", "?? durability"],
    );
}

#[test]
fn stored_a_write_may_be_late_for_as_long_as_the_recovery_may_take() {
    let store = store(
        "lags-long",
        &format!("{STALE_READS}\ncluster.recovers_within = 30"),
    );

    stored(store.path(), "lagging-reads", WITHOUT_FAULTS).expect(0, &["ok durability"]);
}

#[test]
#[ignore = "a live run"]
fn live_check_system_stops_at_stale_reads_without_a_fault() {
    let store = store("lags", "cluster.max_nodes = 1");

    let outcome = run(store.path(), "check-system db.toml")
        .expect(1, &["add stale_reads = \"always\" to [promises]"]);
    assert_eq!(outcome.said.matches("XX  ").count(), 1, "{}", outcome.said);
}

#[test]
fn the_refusal_of_a_workload_names_all_verbs_that_would_do() {
    let store = store("", "");

    run(store.path(), "--system db.toml --workload set")
        .expect(64, &["needs the verb txn, or the verbs add and list"]);
}
