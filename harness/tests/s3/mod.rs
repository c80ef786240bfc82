//! Runs of the driver `s3` against a small server with one flaw at a time.

use crate::switches::run;

const SYSTEM: &str = r#"
format = 1
settings.flaw = "none"
node.command = ["python3", "server.py", "{address}", "{client_port}", "{setting.flaw}"]
cluster = { nodes = 1, max_nodes = 1 }
client = { driver = "s3", timeout = "5s" }
"#;

/// Expects an exit code and a part of the verdict.
fn expect(flaw: &str, workload: &str, (code, words): (i32, &str)) {
    let files = [
        ("s3.toml", SYSTEM),
        ("server.py", include_str!("server.py")),
    ];
    let flags = format!(
        "--system s3.toml --setting flaw={flaw} --workload {workload} --nemesis none --keys 1 --concurrency 6 --rate 150 --time 4 --seed 1"
    );

    let (found, said) = run(&files, &flags);
    assert!(found == code && said.contains(words), "{said}");
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn a_correct_server_is_valid() {
    for workload in ["register", "delete", "set", "counter"] {
        expect("none", workload, (0, "VALID"));
    }
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn a_conditional_write_that_races_is_invalid() {
    expect("races", "counter", (1, "INVALID"));
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn a_server_that_ignores_conditions_is_not_accused_of_a_race() {
    expect(
        "ignores-conditions",
        "register",
        (2, "ignores the conditions"),
    );
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn an_object_with_a_piece_of_another_is_invalid() {
    expect("mixes", "register", (1, "torn or mixed object"));
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn a_listing_that_skips_a_name_between_its_pages_is_invalid() {
    expect("skips-between-pages", "set", (1, "INVALID"));
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn a_server_that_refuses_every_if_match_is_invalid() {
    expect(
        "refuses-if-match",
        "register",
        (1, "its condition was true"),
    );
}

#[test]
#[ignore = "needs python3, and builds the driver"]
fn uploads_that_always_fail_are_named() {
    expect(
        "fails-uploads",
        "register",
        (0, "not tested: the operation multipart upload"),
    );
}
