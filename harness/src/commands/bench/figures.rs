//! The figures of a benchmark, as `bench.json` has them.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::commands::args::Load;
use crate::commands::bench::generator::Seen;
use verdict::metrics::operations::quantile;

/// The whole benchmark.
#[derive(Debug, Serialize, Deserialize)]
pub struct Figures {
    /// Version of this format.
    pub format: u32,
    /// When it ended, and on which machine.
    pub machine: Vec<(String, String)>,
    /// The names of the two clusters.
    pub names: [String; 2],
    /// Median time of three concurrent syncs in milliseconds: before the measurements, and after them.
    pub syncs_ms: [f64; 2],
    /// One row for each load and number of clients.
    pub rows: Vec<Row>,
    /// Stalls of the first cluster. `None` if they were not measured.
    pub snapshot: Option<Snapshot>,
}

/// A load with a number of clients.
#[derive(Debug, Serialize, Deserialize)]
pub struct Row {
    /// Operations of the clients.
    pub load: Load,
    /// Number of clients.
    pub clients: usize,
    /// The measurements of both clusters, one after the other in each round.
    pub rounds: Vec<[Measured; 2]>,
}

/// One measurement.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Measured {
    /// Operations that ended.
    pub operations: usize,
    /// Operations a second.
    pub rate: f64,
    /// Median latency in milliseconds.
    pub p50_ms: f64,
    /// 99th percentile of the latency.
    pub p99_ms: f64,
    /// Longest latency.
    pub longest_ms: f64,
    /// Longest time in which no operation ended.
    pub gap_ms: f64,
    /// CPU time of the three nodes for each operation, in microseconds.
    pub cpu_us: f64,
    /// Processors that the load generator used.
    pub generator_cpus: f64,
    /// Processors that all other programs used, with the idle cluster among them.
    pub other_cpus: f64,
}

/// Puts while all nodes take a snapshot, beside puts without one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Snapshot {
    /// Bytes of values in the state.
    pub bytes: u64,
    /// Number of clients.
    pub clients: usize,
    /// Puts without a snapshot.
    pub without: Vec<Measured>,
    /// Puts with a snapshot.
    pub with: Vec<Measured>,
    /// Peak memory of the largest node after each round, in bytes.
    pub peak_bytes: Vec<u64>,
}

/// CPU time of the nodes, the harness, and everything on the machine.
#[derive(Clone, Copy, Debug)]
pub struct Cpu {
    /// The measured cluster.
    pub nodes: Duration,
    /// The harness with its load generator.
    pub harness: Duration,
    /// Everything, also these two.
    pub all: Duration,
}

impl Measured {
    /// Summarizes what clients saw in `time`. `cpu` has the CPU times at its begin and at its end.
    pub fn of(seen: &Seen, time: Duration, cpu: [Cpu; 2]) -> Measured {
        let quantile = |q| quantile(&seen.latencies_ns, q).map_or(0.0, |ns| ns as f64 / 1e6);
        let [begin, end] = cpu;
        let used = |of: fn(&Cpu) -> Duration| of(&end).saturating_sub(of(&begin)).as_secs_f64();
        let (nodes, harness) = (used(|cpu| cpu.nodes), used(|cpu| cpu.harness));
        let operations = seen.latencies_ns.len();
        let seconds = time.as_secs_f64();
        Measured {
            operations,
            rate: operations as f64 / seconds,
            p50_ms: quantile(0.5),
            p99_ms: quantile(0.99),
            longest_ms: quantile(1.0),
            gap_ms: seen.longest_gap.as_secs_f64() * 1e3,
            cpu_us: nodes * 1e6 / operations.max(1) as f64,
            generator_cpus: harness / seconds,
            other_cpus: (used(|cpu| cpu.all) - nodes - harness).max(0.0) / seconds,
        }
    }
}

impl Row {
    /// Returns the ratio of the rates in each round, sorted.
    pub fn ratios(&self) -> Vec<f64> {
        let ratio = |[a, b]: &[Measured; 2]| a.rate / b.rate.max(1.0);
        let mut ratios: Vec<f64> = self.rounds.iter().map(ratio).collect();
        ratios.sort_by(f64::total_cmp);
        ratios
    }

    /// Returns the median of a figure for both clusters.
    pub fn medians(&self, figure: fn(&Measured) -> f64) -> [f64; 2] {
        [0, 1].map(|which| median(self.rounds.iter().map(|round| figure(&round[which]))))
    }
}

/// Returns the median, and 0 without values.
pub fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    stdx::median::median(values).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_measurement_divides_cpu_time_by_operations() {
        let seen = Seen {
            latencies_ns: (1..=101).map(|ms| ms * 1_000_000).collect(),
            longest_gap: Duration::from_millis(7),
        };
        let cpu = |nodes, harness, all| Cpu {
            nodes: Duration::from_millis(nodes),
            harness: Duration::from_millis(harness),
            all: Duration::from_millis(all),
        };
        let time = Duration::from_secs(2);
        let measured = Measured::of(&seen, time, [cpu(10, 0, 100), cpu(1020, 500, 2110)]);
        assert_eq!((measured.rate, measured.p50_ms), (50.5, 51.0));
        assert_eq!((measured.p99_ms, measured.longest_ms), (100.0, 101.0));
        assert_eq!((measured.cpu_us, measured.gap_ms), (10_000.0, 7.0));
        assert_eq!(measured.generator_cpus, 0.25);
        assert!((measured.other_cpus - 0.25).abs() < 1e-9);
        assert_eq!(
            Measured::of(&Seen::default(), time, [cpu(0, 0, 0); 2]).rate,
            0.0
        );
    }
}
