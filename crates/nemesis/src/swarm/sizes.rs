//! The size of an episode's values, and the rate that goes with it.
//!
//! Large values have sizes around the edges of pages, or up to 500,000 bytes. The swarm lowers the rate for large values, so
//! only long episodes get the largest. Values stay within 1,100 bytes if no limit is known, and if you give `--rate`.
//! `check-system` tries the largest size that the swarm picks.

use std::time::Duration;

use rand::RngExt as _;
use rand::rngs::StdRng;

use super::capacity::RATES;
use super::one;

/// Largest size that an episode's usual rate can carry. Every client that pads must take it.
pub const SMALL: usize = 1100;

/// A size at which a value has a whole page to itself, wherever the value begins.
pub(super) const BEYOND_PAGE: usize = 8200;

/// Sizes at which databases change their ways: a sector, a row that moves out of its page, pages, a length of 16 bits.
const EDGES: [usize; 9] = [512, 2048, 4096, 4096, 8192, 8192, 16_384, 32_768, 65_536];
/// Sizes of values that fill many pages.
const LARGE: [usize; 4] = [20_000, 100_000, 250_000, 500_000];

/// Limits for the size times the operations. Above them, an episode would test the machine's disk and memory.
const BYTES_A_SECOND: f64 = 1e6;
const BYTES_AN_EPISODE: f64 = 200e6;

/// Returns the rate below which too few operations succeed for a verdict, because faults fail many.
fn lowest_rate(time: Duration) -> f64 {
    (400.0 / time.as_secs_f64()).ceil().max(*RATES.start())
}

/// Returns the largest size for a workload, if the database takes values up to `limit`.
pub fn largest(workload: &str, limit: usize) -> usize {
    match workload {
        // Many parts share the rate, a late watch gets all that it missed at once, lists are not padded, and a scan returns many values.
        "mix" | "watch" | "lease" | "append" | "set" | "scan" | "phantom" => limit.min(BEYOND_PAGE),
        // One request has up to eight values.
        "wr" | "transactions" | "bank" => limit.div_ceil(4),
        _ => limit.min(LARGE[LARGE.len() - 1]),
    }
}

/// Picks a large size up to `limit`. `None` if the picked size does not fit.
pub(super) fn draw(
    workload: &str,
    time: Duration,
    limit: usize,
    rng: &mut StdRng,
) -> Option<usize> {
    // The rate cannot fall further for the largest values, so they may exceed the usual bytes a second.
    let bytes_a_second = (5.0 * BYTES_A_SECOND).min(BYTES_AN_EPISODE / time.as_secs_f64());
    let affordable = bytes_a_second / lowest_rate(time);
    let largest = largest(workload, limit).min(affordable as usize);
    if largest >= LARGE[0] && rng.random() {
        return Some(one(LARGE, rng).min(largest));
    }

    // A database adds a key and headers to the value, so the edge may be that much nearer.
    let headers = rng.random_range(0..160);
    let size = one(EDGES, rng) + 1 - one([0, 1, 2, headers, headers], rng);
    (size <= largest).then_some(size)
}

/// Lowers a rate to what values of this size allow.
pub(super) fn fit_rate(rate: f64, size: usize, time: Duration) -> f64 {
    if size <= SMALL {
        return rate;
    }
    let bytes_a_second = BYTES_A_SECOND.min(BYTES_AN_EPISODE / time.as_secs_f64());
    rate.min(
        (bytes_a_second / size as f64)
            .floor()
            .max(lowest_rate(time)),
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng as _;

    use super::*;

    fn sizes(workload: &str, time: Duration, limit: usize) -> BTreeSet<usize> {
        let mut rng = StdRng::seed_from_u64(1);
        (0..3000)
            .filter_map(|_| draw(workload, time, limit, &mut rng))
            .collect()
    }

    #[test]
    fn sizes_reach_both_sides_of_a_page_and_hundreds_of_kilobytes() {
        let drawn = sizes("register", Duration::from_secs(40), 1_000_000);
        assert!(drawn.is_superset(&[4095, 4096, 4097, 500_000].into()));
    }

    #[test]
    fn no_episode_exceeds_the_limit_or_its_bytes() {
        for time in [5, 40, 600].map(Duration::from_secs) {
            for limit in [600, 30_000, 1_000_000] {
                for size in ["register", "wr", "mix"]
                    .into_iter()
                    .flat_map(|name| sizes(name, time, limit))
                {
                    let bytes = fit_rate(300.0, size, time) * size as f64 * time.as_secs_f64();
                    assert!(
                        size <= limit && bytes <= BYTES_AN_EPISODE,
                        "{size} for {time:?}"
                    );
                }
            }
        }
    }
}
