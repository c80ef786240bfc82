//! Periods in which Ordeal itself kept clients from working. They say nothing about the database's service.

use std::ops::Range;

use crate::metrics::fault_windows::joined;
use records::run::observation::Observation;

/// The periods in which the harness did not run, or a scenario had stopped the clients.
#[derive(Debug, Default)]
pub struct Pauses {
    /// Sorted, and without overlaps.
    periods_ns: Vec<Range<u64>>,
}

impl Pauses {
    /// Finds the pauses of a run.
    pub fn of(observations: &[Observation]) -> Pauses {
        let pauses = observations
            .iter()
            .filter(|seen| matches!(seen, Observation::Stall { .. } | Observation::Quiet { .. }));
        Pauses::new(pauses.filter_map(Observation::period_ns))
    }

    /// Finds the periods in which the machine kept the harness or a node from the CPUs or the disks.
    pub fn overloads(observations: &[Observation]) -> Pauses {
        Pauses::new(observations.iter().filter_map(|seen| match seen {
            Observation::Stall { .. }
            | Observation::Overload { .. }
            | Observation::BusyDisk { .. } => seen.period_ns(),
            _ => None,
        }))
    }

    /// Joins any periods.
    pub fn new(periods_ns: impl IntoIterator<Item = Range<u64>>) -> Pauses {
        Pauses {
            periods_ns: joined(periods_ns),
        }
    }

    /// Returns how much of `[from_ns, to_ns)` was paused.
    pub fn within_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        let first = self
            .periods_ns
            .partition_point(|period| period.end <= from_ns);

        self.periods_ns[first..]
            .iter()
            .take_while(|period| period.start < to_ns)
            .map(|period| {
                period
                    .end
                    .min(to_ns)
                    .saturating_sub(period.start.max(from_ns))
            })
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;

    #[test]
    fn each_paused_moment_counts_once() {
        for seed in 0..500 {
            let rng = &mut StdRng::seed_from_u64(seed);
            let periods = [(); 4].map(|()| (rng.random_range(15..60), rng.random_range(0..15)));
            let observations = periods.map(|(time_ns, duration_ns)| {
                if time_ns % 2 == 0 {
                    Observation::Stall {
                        time_ns,
                        duration_ns,
                    }
                } else {
                    Observation::Quiet {
                        time_ns,
                        duration_ns,
                    }
                }
            });
            let from_ns = rng.random_range(0..60);
            let to_ns = rng.random_range(0..60);

            let is_paused = |at: &u64| {
                periods
                    .iter()
                    .any(|(end, length)| (end - length..*end).contains(at))
            };
            assert_eq!(
                Pauses::of(&observations).within_ns(from_ns, to_ns),
                (from_ns..to_ns).filter(is_paused).count() as u64,
                "seed {seed}"
            );
        }
    }
}
