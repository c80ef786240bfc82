//! Tests that the harness has no favourite database, and takes no decision from the words of a message.

use regex::Regex;

use super::harness_code;

/// Returns the places in the harness that match a pattern. It leaves out each path that contains one of `allowed`.
fn matches(pattern: &str, allowed: &[&str]) -> Vec<String> {
    let pattern = Regex::new(pattern).unwrap();

    let mut found = Vec::new();
    for (path, code) in harness_code() {
        let name = path.to_string_lossy();
        if allowed.iter().any(|place| name.contains(place)) {
            continue;
        }
        if let Some(hit) = pattern.find(&code) {
            found.push(format!("{}: {}", path.display(), hit.as_str()));
        }
    }
    found
}

/// Asserts that a pattern occurs only in the allowed places. It must match `example`, or it would prove nothing.
#[track_caller]
fn only_in(allowed: &[&str], pattern: &str, example: &str) {
    assert!(Regex::new(pattern).unwrap().is_match(example), "{example}");
    assert_eq!(matches(pattern, allowed), [""; 0]);
}

#[test]
fn only_the_crate_databases_asks_for_the_name_of_a_database() {
    let compared = r#"(system|database)(\.name\(\)|\.as_str\(\))?[ \n]*((==|!=) *"|\.(starts_with|contains)\("|\{[ \n]*")"#;
    only_in(
        &["crates/databases/"],
        compared,
        r#"plan.target.system == "node""#,
    );
    let named = [
        "crates/databases/",
        // These find the programs of a database, or compare the store's speed with etcd's.
        "os/servers.rs",
        "commands/bench",
        "commands/args/bench.rs",
    ];
    only_in(
        &named,
        r#""(etcd|postgres|redis|mysql|mongodb)""#,
        r#"is("etcd")"#,
    );
}

#[test]
fn the_insides_of_the_store_stay_behind_their_trait() {
    let tables = r#"include_str!\("[./]*node/"#;
    only_in(
        &["databases/src/node", "records/src/built_in/mod.rs"],
        tables,
        r#"include_str!("../node/swarm.csv")"#,
    );
    only_in(
        &["databases/src/node"],
        r"(databases|crate)::node::(Insides|Node::|[a-z])",
        "use crate::node::insides::Insides",
    );
    // Proxies find the frames. Only faults that need a white box may select them.
    let frames = [
        "network/links",
        "databases/src/node",
        "records/src/built_in/frames.rs",
        "records/src/plan/fault_spec.rs",
        "nemesis/src/faults/scenario",
    ];
    only_in(
        &frames,
        r"kind_named\(|Kinds::of\(&\[",
        r#"kind_named("vote")"#,
    );
    // The white-box check reads the nodes' events, and the report shows them.
    let events = [
        "databases/src/node",
        "records/src/run/node_events.rs",
        "records/src/run/run_end.rs",
        "checks/whitebox.rs",
        "checks/earlier.rs",
        "run/online_check",
    ];
    only_in(
        &events,
        "(records|crate)::run::evidence",
        "use records::run::evidence",
    );
}

#[test]
fn no_code_searches_the_words_of_a_message() {
    let searched = r"\.(summary|message|explanation|description)[ \n]*\.(contains|starts_with|ends_with|find|split|strip_|trim_start_matches|replace)";
    // This check gives an anomaly a better name, also in the summary. No decision depends on that.
    only_in(
        &["checks/kept/old_values"],
        searched,
        r#"verdict.summary.contains("budget")"#,
    );
}
