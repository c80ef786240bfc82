//! The episodes that the swarm draws for the built-in store.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use cluster::deployment::recipe::{Load, Recipe, Theme, one};
use records::plan::fault_spec::{Chosen, FaultSpec};

/// Workloads that are drawn more often than others. Registers are checked while the run goes on, and their clients
/// also use sessions. A list shows for ever that a write was lost, twice there or in the wrong order.
const WORKLOADS: [(&str, u32); 6] = [
    ("register", 12),
    ("append", 7),
    ("mix", 40),
    ("set", 2),
    ("lock", 2),
    ("lease", 3),
];

/// Episodes in which one scenario follows the other.
const FRAMES: Recipe = Recipe {
    theme: Theme::Frames,
    // Their writes need no read first, so they also reach a leader that is cut off.
    workloads: &[("register", 90), ("transactions", 25), ("lease", 12)],
    alone: 0.0,
    scheduled: 0.0,
    load: |_, workload, rng| Load {
        // Most wait for nodes that are cut off, and some must be free in the few milliseconds in which a step can go wrong.
        clients: 160,
        rate: 400.0,
        // A damaged value must wait for its reader, so it needs a cold key. But on cold keys, too few reads show
        // which transactions without a reply happened, and no check can decide.
        keys: one([1, 2, if workload == "register" { 30 } else { 3 }], rng),
        value_size: one([0, 0, 60], rng),
        ..Load::default()
    },
};

/// Returns the recipes with their shares of the time. Scenarios get almost half, because clients see most bugs only there.
pub(super) fn all() -> Vec<(Recipe, u32)> {
    let of = |(theme, alone)| Recipe {
        theme,
        workloads: &WORKLOADS,
        alone,
        scheduled: if theme == Theme::Cores { 0.0 } else { 0.35 },
        // Its clients cost little.
        load: |nodes, _, rng| Load {
            clients: (nodes * one([4, 8, 12, 20], rng)).max(6),
            rate: one([200.0, 400.0, 800.0, 1600.0], rng),
            keys: one([1, 2, 5], rng),
            ..Load::varied(rng)
        },
    };
    let themes = [
        (Theme::All, 0.1),
        (Theme::Members, 0.0),
        (Theme::Messages, 0.0),
        (Theme::Disks, 0.46),
        (Theme::Clocks, 0.1),
        (Theme::Cores, 0.0),
    ];
    let others = themes.into_iter().map(|row| (of(row), 1));
    others.chain([(FRAMES, 5)]).collect()
}

const LEASES: &str = "--lease-reads=true";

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
        LEASES,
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

/// Returns the shortest election timeout that these flags set.
pub(super) fn election_timeout(flags: &[String]) -> Option<Duration> {
    let range = (flags.iter()).find_map(|flag| flag.strip_prefix("--election-timeout="))?;
    let (shortest_ms, _) = range.strip_suffix("ms")?.split_once('-')?;

    shortest_ms.parse().ok().map(Duration::from_millis)
}

/// Fits the scenarios of an episode to the flags of its nodes.
pub(super) fn fit(mut spec: FaultSpec, flags: &[String], rng: &mut StdRng) -> FaultSpec {
    if let Some(timeout) = election_timeout(flags) {
        spec = spec.with("timeout", Chosen::time(timeout));
    }
    // A lease changes only what a replaced leader does.
    match flags.iter().any(|flag| flag == LEASES) && rng.random_bool(0.3) {
        true => spec.with("name", Chosen::word("stale-leader")),
        false => spec,
    }
}
