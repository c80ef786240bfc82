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
fn a_cluster_without_one_shard_has_not_recovered() {
    expect("lost-shard", 1, "", (3, "no node could read"));
}

#[test]
fn a_shard_may_come_back_late() {
    expect("late-shard", 1, "", (0, "ok kept"));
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
fn an_episode_does_not_wait_out_a_known_failure() {
    let (_, said) = swarm_on_stuck_store("header is torn", 60);
    assert!(
        said.contains("the wait ended early") && said.contains("1 known"),
        "{said}"
    );
}

#[test]
fn an_episode_waits_out_any_other_failure() {
    let (code, said) = swarm_on_stuck_store("index is torn", 12);
    assert!(code == 3 && !said.contains("ended early"), "{said}");
}
