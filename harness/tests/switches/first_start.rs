//! A store that never starts again has failed, also if the crash came in its first start.

use std::fs;

use serde_json::Value;

use super::durability::store;
use crate::runner::{read, run, stored};

const STATES: &str = "--system db.toml --nemesis none --crash-states --time 8 --rate 25 --seed 1";
const KEY: &str = "no restart after a crash in the first start: ";

#[test]
#[ignore = "a live run"]
fn live_a_crash_in_the_first_start_fails_unless_it_is_known() {
    let store = store("torn-identity", "{data}");
    run(store.path(), STATES).expect(4, &["the identity is empty"]);
    run(store.path(), "--replay results/latest").expect(4, &["starting on the files of"]);

    let entry = format!("[[known]]\nclass = 'crash'\nwhat_pattern = '^{KEY}'\nreason = 'x'");
    fs::write(store.path().join("known.toml"), entry).unwrap();
    run(store.path(), &format!("{STATES} --known known.toml"))
        .expect(0, &["the identity is empty"]);
}

#[test]
fn stored_a_failure_of_the_first_start_comes_last() {
    let store = store("torn-identity,moves-away", "{data}");
    let flags = "--system db.toml --nemesis none --crash-states --time 10 --rate 25 --seed 1";

    stored(store.path(), "states-first-start", flags).expect(1, &["the identity is empty"]);

    let verdict: Value = serde_json::from_str(&read(store.path(), records::VERDICT)).unwrap();
    let failures = verdict["failures"].as_array().unwrap().iter();
    let keys = Vec::from_iter(failures.filter_map(|failure| failure["symptom"]["key"].as_str()));
    assert!(!keys[0].starts_with(KEY), "{keys:?}");
    assert!(keys[keys.len() - 1].starts_with(KEY), "{keys:?}");
}

#[test]
#[ignore = "a live run"]
fn live_the_first_power_loss_discards_an_unsynced_file_of_the_first_start() {
    let store = store("unsynced-identity", "{data}");

    // A loss of only some pages must not spare the file by chance.
    for seed in 1..=3 {
        let flags = "--system db.toml --nemesis power-loss:loss=some --interval 0.5 --time 3";
        run(
            store.path(),
            &format!("{flags} --rate 50 --stop-on-violation --seed {seed}"),
        )
        .expect(4, &["the identity is empty", "all data of identity"]);
    }
}
