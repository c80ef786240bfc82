//! Tests of the promise `invariants`, with the built-in store behind a table `[leader]`.

use std::fs;
use std::process::Command;

/// Runs `examples/node-http.toml` with more pointers. Returns the exit code and the output, on one line.
fn run(invariants: &str, pointers: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let tables = format!(
        "[promises]\ninvariants = {invariants}\n[leader]\napplied = '/applied'\n{pointers}"
    );
    let file = include_str!("../../examples/node-http.toml")
        .replace("../target/debug/node", env!("CARGO_BIN_EXE_ordeal-node"))
        .replace("[leader]", &tables);
    fs::write(directory.path().join("db.toml"), file).expect("a file");

    let output = Command::new(env!("CARGO_BIN_EXE_harness"))
        .args("--system db.toml --nodes 3 --rate 100 --seed 1 --nemesis none --time 2".split(' '))
        .current_dir(&directory)
        .output()
        .expect("the harness starts");

    let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    let words: Vec<&str> = said.split_whitespace().collect();
    (output.status.code(), words.join(" "))
}

#[test]
fn equal_digests_pass_and_a_pointer_to_nothing_is_named() {
    let (code, said) = run("['V02', 'V12']", "digest = '/content'\nvote = '/none'");

    assert_eq!(code, Some(0), "{said}");
    assert!(said.contains("the invariant V02 (no node"), "{said}");
}

#[test]
fn digests_that_differ_make_the_run_invalid() {
    let (code, said) = run("['V12']", "digest = '/clock_ms'");

    assert_eq!(code, Some(1), "{said}");
    assert!(said.contains("V12"), "{said}");
}

#[test]
fn a_promise_that_no_status_could_show_is_refused() {
    for (invariants, pointers, words) in [
        ("['V12']", "", "needs the field `digest`"),
        ("['V12']", "digest = 'content'", "begins with a slash"),
        ("['V05']", "", "V29"),
    ] {
        let (code, said) = run(invariants, pointers);

        assert_eq!(code, Some(65), "{said}");
        assert!(said.contains(words), "{said}");
    }
}
