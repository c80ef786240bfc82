//! Tests of a store that must be unsealed after each start, and that wants a token with each request.

use crate::switches::{CLIENT, run, system_file};

/// The setup makes the key, and then needs a node that is unsealed.
const SEALED: &str = r#"
node.environment.KEYS = "{shared}"
node.after_start = ["sh", "-c", "cat {shared}/key && rm {data}/seal"]
cluster.starts_within = 8
cluster.recovers_within = 8
cluster.setup = [["touch", "{shared}/KEY_NAME"], ["test", "-e", "{data}/start-0", "-a", "!", "-e", "{data}/seal"]]
settings.token = "let-me-in"
leader = { path = "/status", role = "/leads", is = true, headers.X-Token = "{setting.token}" }
actions.look = { request = "GET /status", headers.X-Token = "{setting.token}" }
"#;

const SCHEDULE: &str = "fault = [
    { at = '500ms', for = '100ms', fault = 'kill', targets = 'n2' },
    { at = '2s', for = '100ms', fault = 'look' },
]";

fn run_sealed(key_name: &str, flags: &str) -> (i32, String) {
    let client = CLIENT.replace("path =", "headers.X-Token = '{setting.token}', path =");
    let sealed = SEALED.replace("KEY_NAME", key_name);
    let system = format!("{}\n{sealed}\n{client}", system_file("sealed,no-sync"));

    run(
        &[("db.toml", &system), ("faults.toml", SCHEDULE)],
        &format!(
            "--system db.toml --schedule faults.toml --crash-model process --nodes 2 --concurrency 1 --rate 200 --time 3 {flags}"
        ),
    )
}

#[test]
#[ignore = "a live run"]
fn live_a_node_is_unsealed_after_each_start_with_a_key_that_the_setup_has_shared() {
    let (code, said) = run_sealed("key", "");
    assert_eq!(code, 0, "{said}");
}

#[test]
#[ignore = "a live run"]
fn live_a_start_that_fails_names_the_command() {
    let (code, said) = run_sealed("other", "--starts-within 2");
    assert!(
        code == 69 && said.contains("`after_start`: 'sh -c cat {shared}/key"),
        "{said}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_the_store_refuses_another_token() {
    let (code, said) = run_sealed("key", "--starts-within 3 --setting token=wrong");
    assert!(code == 69 && said.contains("status 500"), "{said}");
}
