//! Tests that damage reaches a small file beside a log that has checksums.

use std::fs;

use tempfile::TempDir;

use crate::left_out::left_out;
use crate::runner::{LATEST, NODE, run};

/// Starts the store, but refuses a short file. Once that is whole again, a crash ends the run.
const START: &str = r#""sh", "-c", '''
[ -e {data}/../vote-{id} ] || echo whole | tee {data}/../vote-{id} >{data}/vote
cmp -s {data}/../vote-{id} {data}/vote || { touch {data}/refused; exit 1; }
[ ! -e {data}/refused ] || { echo "fatal: the vote is whole again"; exit 1; }
exec "$@"''', "sh", "{binary}""#;

/// Does the same, but goes on. It creates a file when it refuses, and another one when it starts after that.
const START_AGAIN: &str = r#""sh", "-c", '''
[ -e {data}/vote ] || { echo whole >{data}/new; sync {data}/new; mv {data}/new {data}/vote; sync {data}; }
[ "$(cat {data}/vote)" = whole ] || { touch {data}/refused; exit 1; }
[ ! -e {data}/refused ] || touch {data}/mended
exec "$@"''', "sh", "{binary}""#;

const PROMISES: &str = "
[promises]
detects_damage_in = { flip = ['wal-*'], cut = ['vote'] }
";

/// Returns `None` without FUSE.
fn store(start: &str, promises: &str) -> Option<TempDir> {
    if fs::File::options().write(true).open("/dev/fuse").is_err() {
        left_out("bit-rot needs /dev/fuse");
        return None;
    }

    let node = format!("[node]\nbinary = '{NODE}'");
    let file = include_str!("../../examples/node-http.toml")
        .replace("[node]", &node)
        .replace(r#""../target/debug/node""#, start);

    let folder = tempfile::tempdir().expect("a folder");
    fs::write(folder.path().join("db.toml"), file + promises).expect("a file");
    Some(folder)
}

#[test]
#[ignore = "a live run"]
fn live_a_small_file_is_cut_off_and_restored() {
    let Some(folder) = store(START, PROMISES) else {
        return;
    };

    let flags = "--system db.toml --nodes 3 --rate 100 --nemesis bit-rot --interval 0.2 --time 2m --stop-on-violation";
    run(folder.path(), flags).expect(4, &["the vote is whole again"]);
}

#[test]
#[ignore = "a live run"]
fn live_crash_points_come_after_damage_but_not_during_it() {
    let promises = "\n[promises]\ndetects_damage_in.cut = ['vote']";
    let Some(folder) = store(START_AGAIN, promises) else {
        return;
    };

    let flags = "--system db.toml --nodes 3 --rate 100 --nemesis bit-rot --interval 0.2 --time 15 --crash-states";
    run(folder.path(), flags).expect(0, &[]);

    let states = fs::read_to_string(folder.path().join(LATEST).join("crash-states.json")).unwrap();
    assert!(states.contains("create mended"), "{states}");
    assert!(!states.contains("\"create refused"), "{states}");
}
