//! Tests of healthy cores on the built-in store. Without its check of the quorum, a leader that cannot receive stays.

use crate::runner::{directory_with, run, stored};

/// With the usual election timeout, one late heartbeat on a busy machine would depose the leader.
const DEAF_LEADER: &str = "--nodes 3 --rate 100 --time 4 --serves-within 8s --seed 1 --quiet --no-events \
    --node-flag=--election-timeout=1500-2000ms \
    --nemesis healthy-core:one-way-cut:outside=leader:direction=in:handover=no:moves=no:latency=0ms:failover=300ms";

#[test]
fn stored_a_core_replaces_a_leader_that_cannot_receive() {
    stored(
        directory_with(&[]).path(),
        "deaf-leader-replaced",
        DEAF_LEADER,
    )
    .expect(0, &["a healthy quorum was never unavailable for too long"]);
}

#[test]
fn stored_a_deaf_leader_that_stays_is_an_outage_with_an_account() {
    let flags = format!("{DEAF_LEADER} --node-flag=--check-quorum=false");

    stored(directory_with(&[]).path(), "deaf-leader-stays", &flags)
        .expect(3, &[])
        .expect_failures(&["outage: the leader stays under one-way-cut"]);
}

#[test]
fn a_misspelled_kind_is_refused() {
    let system = "format = 1\nnode.command = ['true']\npromises.serves_through = ['one-way-cuts']";
    let directory = directory_with(&[("db.toml", system)]);

    run(directory.path(), "--system db.toml").expect(65, &["db.toml:3", "half-working fault"]);
}
