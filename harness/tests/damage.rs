//! Tests that damage reaches a small file beside a log that has checksums.

use std::fs;

use crate::left_out::left_out;
use crate::runner::{NODE, run};

/// Starts the store, but refuses a short file. Once that is whole again, a crash ends the run.
const START: &str = r#""sh", "-c", '''
[ -e {data}/../vote-{id} ] || echo whole | tee {data}/../vote-{id} >{data}/vote
cmp -s {data}/../vote-{id} {data}/vote || { touch {data}/refused; exit 1; }
[ ! -e {data}/refused ] || { echo "fatal: the vote is whole again"; exit 1; }
exec "$@"''', "sh", "{binary}""#;

const PROMISES: &str = "
[promises]
detects_damage_in = { flip = ['wal-*'], cut = ['vote'] }
";

#[test]
#[ignore = "a live run"]
fn live_a_small_file_is_cut_off_and_restored() {
    if fs::File::options().write(true).open("/dev/fuse").is_err() {
        return left_out("bit-rot needs /dev/fuse");
    }

    let folder = tempfile::tempdir().expect("a folder");
    let node = format!("[node]\nbinary = '{NODE}'");
    let file = include_str!("../../examples/node-http.toml")
        .replace("[node]", &node)
        .replace(r#""../target/debug/node""#, START);
    fs::write(folder.path().join("db.toml"), file + PROMISES).expect("a file");

    let flags = "--system db.toml --nodes 3 --rate 100 --nemesis bit-rot --interval 0.2 --time 2m --stop-on-violation";
    run(folder.path(), flags).expect(4, &["the vote is whole again"]);
}
