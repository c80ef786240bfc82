//! Tests of the optional verbs of the client protocol, with the built-in store behind `examples/node.toml`.

use crate::runner::{self, NODE, Outcome, directory_with};

const EXAMPLE: &str = include_str!("../../examples/node.toml");
const DRIVER: &str = "driver = \"node\"";

/// Runs the example with other fields of `[client]`.
fn run(client: &str, flags: &str) -> Outcome {
    assert!(EXAMPLE.contains(DRIVER));
    let file = EXAMPLE.replace("../target/debug/node", NODE);
    let directory = directory_with(&[("db.toml", &file.replace(DRIVER, client))]);

    let flags = format!("--system db.toml --nodes 3 --rate 300 --seed 1 --quiet {flags}");
    runner::run(directory.path(), &flags)
}

#[test]
#[ignore = "a live run"]
fn live_a_deleted_key_that_comes_back_at_one_node_is_found() {
    let flags = "--workload delete --nemesis partition --interval 0.5 --time 5 --value-size 64";
    run(DRIVER, flags).expect(0, &[]);
    run(&format!("{DRIVER}\nsettings.reads = 'stale'"), flags).expect(1, &[]);
}

#[test]
#[ignore = "a live run"]
fn live_a_client_of_a_user_has_all_workloads_of_revisions_and_leases() {
    let client = format!(
        "program = ['{}', 'node']",
        env!("CARGO_BIN_EXE_ordeal-client")
    );
    let parts = ["transactions", "watch", "lease", "append"];
    run(&client, "--workload mix --nemesis none --time 4").expect(0, &parts);
}

#[test]
fn a_lacking_verb_is_named_and_a_missing_client_is_no_lacking_verb() {
    let few = r#"program = ['sh', '-c', '''read _; echo '{"protocol":1,"verbs":["read","write","txn"]}' ''']"#;
    for (client, flags, expected, words) in [
        (
            few,
            "--workload watch",
            64,
            "the verbs conditional-txn and watch",
        ),
        (few, "--value-size 9", 64, "--value-size"),
        ("program = ['./none']", "--workload watch", 66, "'./none'"),
        ("program = ['./none']", "--value-size 9", 66, "'./none'"),
    ] {
        run(client, flags).expect(expected, &[words]);
    }
}
