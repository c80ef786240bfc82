//! Tests that the harness has no favourite database, and takes no decision from the words of a message.

use regex::Regex;

use super::{code, sources, workspace};

/// Returns the places in the harness that match a pattern. Tests are left out, and so are the files and folders
/// in `allowed`.
fn matches(pattern: &str, allowed: &[&str]) -> Vec<String> {
    let (pattern, root) = (
        Regex::new(pattern).unwrap(),
        workspace().join("harness/src"),
    );
    let mut found = Vec::new();
    for (path, text) in sources("harness/src") {
        let path = path.strip_prefix(&root).unwrap();
        let is_test = |part| part == "tests" || part == "tests.rs" || part == "fixture";
        if path.iter().any(is_test) || allowed.iter().any(|place| path.starts_with(place)) {
            continue;
        }
        if let Some(hit) = pattern.find(&code(&text)) {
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
fn only_the_module_databases_asks_for_the_name_of_a_database() {
    let compared = r#"(system|database)(\.name\(\)|\.as_str\(\))?[ \n]*((==|!=) *"|\.(starts_with|contains)\("|\{[ \n]*")"#;
    only_in(&["databases"], compared, r#"plan.target.system == "node""#);
    let named = [
        "databases",
        // These find the programs of a database, or compare the store's speed with etcd's.
        "util/servers.rs",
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
        &["databases/node"],
        tables,
        r#"include_str!("../node/swarm.csv")"#,
    );
    only_in(
        &["databases/node"],
        "databases::node",
        "use crate::databases::node::X",
    );
    // Proxies find the frames. Only faults that need a white box may select them.
    let frames = [
        "network/links",
        "databases/node",
        "network/frames.rs",
        "store/fault_spec.rs",
        "nemesis/faults/scenario",
    ];
    only_in(
        &frames,
        r"kind_named\(|Kinds::of\(&\[",
        r#"kind_named("vote")"#,
    );
    // The white-box check reads the nodes' events, and the report shows them.
    let events = [
        "databases/node",
        "store/node_events.rs",
        "store/run_end.rs",
        "checks/whitebox.rs",
        "checks/earlier.rs",
        "run/online_check",
    ];
    only_in(&events, "store::evidence", "use crate::store::evidence");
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
