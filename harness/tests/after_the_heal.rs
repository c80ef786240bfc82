//! Tests of what a cluster owes after the last heal. The nodes are a small store whose replicas share a directory.

use crate::runner::{Outcome, stored};
use crate::switches::{CLIENT, directory_with, run, system_file};

/// Checks the run `name`, which restarts n1 of a store with this flaw, and expects an exit code.
#[track_caller]
fn check(name: &str, flaw: &str, nodes: u16, promise: &str, code: i32) -> Outcome {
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

    let directory = directory_with(&[("db.toml", &system), ("kill.toml", schedule)]);
    stored(directory.path(), name, &flags).expect(code, &[])
}

#[test]
fn stored_a_leader_that_only_reads_has_not_recovered() {
    check("read-only-leader", "read-only", 1, "", 3)
        .expect_failures(&["no-recovery: writes fail: status 500"]);
}

#[test]
fn stored_every_node_must_write_again_if_every_node_did() {
    check("read-only-node", "read-only", 2, "", 3)
        .expect_failures(&["no-recovery: writes fail: status 500"]);
}

#[test]
fn stored_writes_may_come_back_late_and_replicas_that_agree_are_valid() {
    check("late-writes", "slow", 2, "stale_reads = 'always'", 0).expect(0, &["2 nodes agreed"]);
}

#[test]
fn stored_a_cluster_without_one_shard_has_not_recovered() {
    check("lost-shard", "lost-shard", 1, "", 3)
        .expect_failures(&["no-recovery: some keys cannot be read"]);
}

#[test]
fn stored_a_shard_may_come_back_late() {
    check("late-shard", "late-shard", 1, "", 0).expect(0, &["ok durability"]);
}

#[test]
fn stored_reads_may_not_be_stale_for_ever() {
    check("diverged-replicas", "apart", 2, "stale_reads = 'always'", 1)
        .expect_failure("anomaly: diverged replicas");
}

#[test]
fn stored_one_node_cannot_fail_over() {
    check(
        "loss-without-failover",
        "forgets",
        1,
        "lost_writes = 'at-failover'",
        1,
    )
    .expect_failure("lost-write: acknowledged write lost");
}

/// Lets a swarm restart a store that then logs a torn header and hangs. A known entry has this line.
fn swarm_on_stuck_store(known_line: &str, recovers_within_s: u32) -> (i32, String) {
    let script = "mkdir {data}/started 2>/dev/null && exec $0; echo FATAL: the header is torn; exec sleep 999";
    let store = system_file("").replace(
        "['built/root/bin/store']",
        &format!("['sh', '-c', '{script}', '{{binary}}']"),
    );
    let system = format!(
        "{store}\nnode.binary = 'built/root/bin/store'\ncluster.recovers_within = {recovers_within_s}\n{CLIENT}"
    );
    let known = format!("[[known]]\ncheck = 'recovery'\nline = '{known_line}'\nreason = 'a test'");

    run(
        &[("db.toml", &system), ("known.toml", &known)],
        "--system db.toml --known known.toml --nemesis swarm --nodes 1 --crash-model process --time 2 --seed 13 --stop-on-violation --json-lines",
    )
}

#[test]
#[ignore = "a live run"]
fn live_an_episode_does_not_wait_out_a_known_failure() {
    let (_, said) = swarm_on_stuck_store("header is torn", 60);
    assert!(
        said.contains("the wait ended early") && said.contains("1 known"),
        "{said}"
    );
}

#[test]
#[ignore = "a live run"]
fn live_an_episode_waits_out_any_other_failure() {
    let (code, said) = swarm_on_stuck_store("index is torn", 12);
    assert!(code == 3 && !said.contains("ended early"), "{said}");
}
