//! Tests of the promise `invariants`, with the built-in store behind a table `[leader]`.

use tempfile::TempDir;

use crate::runner::{NODE, directory_with, run, stored};

const FLAGS: &str = "--system db.toml --nodes 3 --rate 100 --seed 1 --nemesis none --time 2";

/// Returns a directory with `examples/node-http.toml`, which has more pointers there.
fn system(invariants: &str, pointers: &str) -> TempDir {
    let tables = format!(
        "[promises]\ninvariants = {invariants}\n[leader]\napplied = '/applied'\n{pointers}"
    );
    let file = include_str!("../../examples/node-http.toml")
        .replace("../target/debug/node", NODE)
        .replace("[leader]", &tables);
    directory_with(&[("db.toml", &file)])
}

#[test]
fn stored_equal_digests_pass_and_a_pointer_to_nothing_is_named() {
    let system = system("['V02', 'V12']", "digest = '/content'\nvote = '/none'");

    stored(system.path(), "equal-digests", FLAGS)
        .expect(0, &["the invariant V02, one vote per term (no node"]);
}

#[test]
fn stored_digests_that_differ_make_the_run_invalid() {
    let system = system("['V12']", "digest = '/clock_ms'");

    stored(system.path(), "different-digests", FLAGS)
        .expect(1, &[])
        .expect_failures(&["invariant: V12: different states at one applied index"]);
}

#[test]
fn a_promise_that_no_status_could_show_is_refused() {
    for (invariants, pointers, words) in [
        ("['V12']", "", "needs the field `digest`"),
        ("['V12']", "digest = 'content'", "begins with a slash"),
        ("['V05']", "", "V29"),
    ] {
        run(system(invariants, pointers).path(), FLAGS).expect(65, &[words]);
    }
}
