//! The insides of the built-in store, as the rest of the harness may ask for them.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use rand::rngs::StdRng;

use super::{corruptible, planted_bugs, scenario_flags, varied};
use cluster::deployment::white_box::{PlantedBugs, WhiteBox};
use records::built_in;
use records::faults::{Capability, Facts};

/// Shortest election timeout of a node without that flag.
const USUAL_ELECTION_TIMEOUT: Duration = Duration::from_millis(150);

/// Flags with which the store commits fewer writes than a heavy load sends, or than a light load sends over links with
/// latency. Its backlog then grows until every write times out.
const THROTTLES: [&str; 4] = [
    "--max-batch-entries=1",
    "--max-batch-bytes=64",
    "--max-inflight=1",
    "--snapshot-every=1",
];
/// With this flag, a snapshot takes so many messages that a node may not catch up in time. Only the simulator has that time.
const TINY_CHUNKS: &str = "--snapshot-chunk-bytes=64";

/// Returns the shortest election timeout that these flags set.
fn election_timeout(flags: &[String]) -> Option<Duration> {
    let range = (flags.iter()).find_map(|flag| flag.strip_prefix("--election-timeout="))?;
    let (shortest_ms, _) = range.strip_suffix("ms")?.split_once('-')?;

    shortest_ms.parse().ok().map(Duration::from_millis)
}

/// Insides of `node`.
#[derive(Debug)]
pub struct Insides;

impl WhiteBox for Insides {
    fn package(&self) -> &'static str {
        "node"
    }

    fn planted_bugs(&self) -> PlantedBugs {
        PlantedBugs {
            all: &planted_bugs::BUGS,
            demonstrations: planted_bugs::DEMONSTRATIONS,
            prove_a_fault: planted_bugs::PROVE_A_FAULT,
        }
    }

    fn verify(&self, program: &mut Command, data: &Path) {
        program.args(["verify", "--data-dir"]).arg(data);
    }

    fn corruptible_byte(&self, data: &Path, draw: u64) -> Option<(PathBuf, u64)> {
        corruptible::byte(data, draw)
    }

    fn sizes(&self) -> Vec<u16> {
        let sizes = varied::values("nodes").iter();
        sizes.filter_map(|size| u16::try_from(*size).ok()).collect()
    }

    fn draw_flags(&self, faults: &[&Facts], given: &[String], rng: &mut StdRng) -> Vec<String> {
        if faults
            .iter()
            .any(|fault| fault.is_scenario && fault.needs == Capability::Frames)
        {
            return varied::flags(&varied::of_groups(scenario_flags::FLAGS, given, rng), rng);
        }

        let tests_service = faults.iter().any(|fault| fault.tests_service);
        let needs_throughput = tests_service || faults.is_empty();

        let mut flags = varied::flags(given, rng);
        flags.retain(|flag| {
            // The store is known to stand still without its protections.
            let stands_still = tests_service && built_in::voids_liveness(flag);
            let falls_behind = needs_throughput && THROTTLES.contains(&flag.as_str());
            given.contains(flag) || !(stands_still || falls_behind || flag == TINY_CHUNKS)
        });
        flags
    }

    fn failover(&self, flags: &[String]) -> Duration {
        // The longest election timeout is usually twice the shortest.
        2 * election_timeout(flags).unwrap_or(USUAL_ELECTION_TIMEOUT)
    }
}
