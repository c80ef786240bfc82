//! Flags of the built-in store that the swarm draws. The simulator draws from the same table
//! (`node/swarm.csv`).

use std::collections::BTreeMap;
use std::sync::LazyLock;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use super::name_of;

static TABLE: LazyLock<BTreeMap<&'static str, Vec<u64>>> = LazyLock::new(|| {
    let rows = include_str!("../../../../node/swarm.csv").lines().skip(1);
    let rows = rows.filter_map(|row| row.split_once('|'));
    rows.map(|(name, values)| {
        let values = values.split(' ').map(|value| value.trim_end_matches('%'));
        (
            name,
            values.filter_map(|value| value.parse().ok()).collect(),
        )
    })
    .collect()
});

/// Settings that are drawn as plain numbers.
const NUMBERS: [&str; 7] = [
    "max-batch-entries",
    "max-batch-bytes",
    "max-inflight",
    "keep-entries",
    "snapshot-chunk-bytes",
    "segment-size",
    "session-lifetime",
];

/// Flags that the node accepts only in certain combinations. If the user sets one of them, none of its
/// group is drawn.
const GROUPS: [&[&str]; 2] = [
    &[
        "--check-quorum",
        "--stickiness",
        "--lease-reads",
        "--lease-drift",
    ],
    &["--election-timeout", "--heartbeat"],
];

/// Returns the values of a setting. One that is there twice is drawn twice as often. A chance is its
/// percentage.
pub(super) fn values(name: &str) -> &'static [u64] {
    TABLE.get(name).map_or(&[], Vec::as_slice)
}

fn draw(name: &str, rng: &mut StdRng) -> u64 {
    values(name).choose(rng).copied().unwrap_or_default()
}

fn chance(name: &str, rng: &mut StdRng) -> bool {
    u64::from(rng.random_range(0..100_u8)) < draw(name, rng)
}

/// Draws the flags of all nodes. `given` has the flags that the user set, which come last.
pub(super) fn flags(given: &[String], rng: &mut StdRng) -> Vec<String> {
    let timeout = draw("election-timeout", rng);
    let heartbeat = timeout / draw("heartbeats", rng).max(2);
    let (check_quorum, sticky) = (chance("check-quorum", rng), chance("stickiness", rng));
    // Without these two a lease protects nothing, and the node refuses it.
    let leases = chance("lease-reads", rng) && check_quorum && sticky;
    let drift = draw("lease-drift", rng);
    let pre_vote = chance("pre-vote", rng);
    let membership = ["single", "joint"][usize::from(chance("joint-membership", rng))];
    let mut flags = vec![
        format!("--election-timeout={timeout}-{}ms", 2 * timeout),
        format!("--heartbeat={heartbeat}ms"),
        format!("--request-timeout={}ms", draw("request-timeout", rng)),
        format!("--http-thread={}", chance("http-thread", rng)),
        format!("--snapshot-every={}", draw("snapshot-every", rng)),
    ];
    flags.extend(NUMBERS.map(|name| format!("--{name}={}", draw(name, rng))));
    // These are the node's defaults, so they need no flag.
    let other = [
        (!pre_vote, "--pre-vote=false".into()),
        (!check_quorum, "--check-quorum=false".into()),
        (!sticky, "--stickiness=false".into()),
        (
            !chance("thrifty-reads", rng),
            "--thrifty-reads=false".into(),
        ),
        (
            !chance("thrifty-writes", rng),
            "--thrifty-writes=false".into(),
        ),
        (!chance("unix-proxies", rng), "--unix-proxies=false".into()),
        (leases, "--lease-reads=true".into()),
        (leases, format!("--lease-drift={drift}")),
        (membership == "single", "--membership=single".into()),
    ];
    flags.extend(
        other
            .into_iter()
            .filter(|(is_set, _)| *is_set)
            .map(|(_, flag)| flag),
    );
    flags.retain(|flag| !is_given(name_of(flag), given));
    flags.extend_from_slice(given);
    flags
}

/// Draws one choice of each group: flags with spaces between them, or none.
/// `given` has the flags that the user set, which come last.
pub(super) fn of_groups(groups: &[&[&str]], given: &[String], rng: &mut StdRng) -> Vec<String> {
    let drawn = groups.iter().filter_map(|group| group.choose(rng));
    let drawn = drawn.flat_map(|flags| flags.split_whitespace());
    let mut flags: Vec<String> = drawn.map(ToString::to_string).collect();
    flags.retain(|flag| !is_given(name_of(flag), given));
    flags.extend_from_slice(given);
    flags
}

/// Returns true if the user set this flag, or one that belongs to it.
fn is_given(flag: &str, given: &[String]) -> bool {
    let group = GROUPS.iter().find(|group| group.contains(&flag));
    let own = [flag];
    let group = group.copied().unwrap_or(&own);
    given.iter().any(|given| group.contains(&name_of(given)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::SeedableRng as _;

    fn drawn(seed: u64, given: &[&str]) -> Vec<String> {
        let given: Vec<String> = given.iter().map(ToString::to_string).collect();
        flags(&given, &mut StdRng::seed_from_u64(seed))
    }

    #[test]
    fn every_setting_has_values() {
        let others = [
            "nodes",
            "election-timeout",
            "request-timeout",
            "snapshot-every",
        ];
        for name in NUMBERS.iter().chain(&others) {
            assert!(!values(name).is_empty(), "{name}");
        }
    }

    #[test]
    fn leases_come_only_with_what_protects_them() {
        let mut with_leases = 0;
        for seed in 0..300 {
            let flags = drawn(seed, &[]).join(" ");
            if flags.contains("--lease-reads=true") {
                with_leases += 1;
                let is_off = |name: &str| flags.contains(&format!("--{name}=false"));
                assert!(!is_off("stickiness") && !is_off("check-quorum"), "{flags}");
            }
        }
        assert!((30..200).contains(&with_leases), "{with_leases}");
    }

    #[test]
    fn flags_of_the_user_stay_and_rule_out_what_would_contradict_them() {
        for seed in 0..50 {
            let flags = drawn(seed, &["--snapshot-every=7", "--stickiness=false"]);
            let of = |name: &str| flags.iter().filter(|flag| flag.starts_with(name)).count();
            assert_eq!((of("--snapshot-every"), of("--stickiness")), (1, 1));
            assert_eq!((of("--lease-reads"), of("--check-quorum")), (0, 0));
        }
    }
}
