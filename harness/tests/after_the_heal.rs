//! Tests of what a cluster owes after the last heal. The nodes are a small store whose replicas share a directory.

use crate::switches::{CLIENT, run, system_file};

/// Restarts n1 in a run on a store with this flaw, and expects an exit code and a part of the verdict.
fn expect(flaw: &str, nodes: u16, promise: &str, (code, words): (i32, &str)) {
    let store = system_file(&format!("{flaw},no-sync"));
    let keys = if flaw == "apart" {
        "{data}"
    } else {
        "{data}/.."
    };
    let within = if code == 0 { 30 } else { 3 };
    let system = format!(
        r#"{store}
        node.environment.KEYS = "{keys}"
        cluster.recovers_within = {within}
        {CLIENT}
        leader = {{ path = "/status", role = "/leads", is = true, term = "/term" }}
        promises = {{ {promise} }}"#
    );
    let schedule = "[[fault]]\nat = '1500ms'\nfor = '100ms'\nfault = 'kill'\ntargets = 'n1'\n";
    let flags = format!(
        "--system db.toml --schedule kill.toml --crash-model process --nodes {nodes} --concurrency 4 --keys 40 --rate 200 --time 2 --seed 1"
    );

    let (found, said) = run(&[("db.toml", &system), ("kill.toml", schedule)], &flags);
    assert!(found == code && said.contains(words), "{said}");
}

#[test]
fn a_leader_that_only_reads_has_not_recovered() {
    expect("read-only", 1, "", (3, "no write succeeded"));
}

#[test]
fn every_node_must_write_again_if_every_node_did() {
    expect("read-only", 2, "", (3, "n1 takes no writes"));
}

#[test]
fn writes_may_come_back_late_and_replicas_that_agree_are_valid() {
    expect("slow", 2, "stale_reads = 'always'", (0, "2 nodes agreed"));
}

#[test]
fn reads_may_not_be_stale_for_ever() {
    expect(
        "apart",
        2,
        "stale_reads = 'always'",
        (1, "did not converge"),
    );
}

#[test]
fn one_node_cannot_fail_over() {
    expect(
        "forgets",
        1,
        "lost_writes = 'at-failover'",
        (1, "there was no failover"),
    );
}
