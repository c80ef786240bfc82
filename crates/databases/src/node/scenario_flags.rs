//! The flags that the swarm gives the built-in store for the fault `scenario`.

/// Flags in scenarios, of which one choice in each row is drawn. What they leave open is drawn as in other episodes.
pub(super) const FLAGS: &[&[&str]] = &[
    // Scenarios spend most of their time waiting for timeouts.
    &["--election-timeout=80-160ms --heartbeat=16ms"],
    // Without it, cut-off nodes raise their terms, and the links alone do not decide who wins.
    &["--pre-vote=true"],
    // A cut-off leader does harm only if it stays in office, or has a lease.
    &[
        "--check-quorum=false",
        "--check-quorum=false --stickiness=false",
        "--lease-reads=true",
    ],
    // A snapshot from the leader repairs a wrong log before a client sees it.
    &[
        "--snapshot-every=0",
        "--snapshot-every=50 --keep-entries=1000",
        "--snapshot-every=20",
    ],
    &["--max-inflight=64", "--max-inflight=4", ""],
    &["--segment-size=262144", ""],
    &["--membership=single", ""],
    &[
        "--request-timeout=200ms",
        "--request-timeout=400ms",
        "--request-timeout=800ms",
    ],
];
