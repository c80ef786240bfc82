//! The load that a database can serve, as the survey has measured it and later episodes have corrected it.
//!
//! An operation that times out proves little, because nobody knows whether it happened. So the survey ends with one second
//! without a rate limit (`--measure-peak`), and the episodes get their rates from the result and from its CPU time. The
//! operations of that second are checked and counted like all others.
//!
//! If most operations of an episode time out while no fault acts, the next episodes get at most half of its rate. That limit
//! rises again with each episode that has no such timeout. Timeouts do not count if other work overloaded the machine.

use std::ops::RangeInclusive;

use super::profile::cores;
use records::run::seen::{Seen, Undisturbed};

/// Cores that a light load may cost at the efficiency of the peak. Without full batches, it costs several times as much.
const LIGHT_CORES: f64 = 0.06;
/// Limits of a light load. Below them, a short episode does too little for a verdict.
const LIGHT: RangeInclusive<f64> = 50.0..=600.0;
/// Lowest rate at which a node that is absent for a moment misses many writes.
const BRISK: f64 = 100.0;
/// Limits of every rate. Above them, the check of the history would cost more than the database.
pub(super) const RATES: RangeInclusive<f64> = 10.0..=5000.0;
/// Share of an episode's time from which an overloaded machine explains its timeouts.
const OVERLOADED: f64 = 0.2;

/// Operations a second that a database serves.
#[derive(Clone, Copy, Debug, Default)]
pub struct Capacity {
    /// Rate of the survey's clients without a limit. `None` if they were not served.
    peak: Option<f64>,
    /// Cores that this rate took.
    peak_cores: Option<f64>,
    /// Highest rate of the next episodes. `None` unless an episode was too much for the database.
    limit: Option<f64>,
}

impl Capacity {
    /// Learns from an episode with this rate. For the share `overloaded` of its time, it had to compete for CPUs.
    pub(super) fn add(&mut self, rate: f64, seen: &Seen, overloaded: f64) {
        // The measurement lasts one second.
        let used = seen.peak_cpu_s.map(|used| used.min(cores() as f64));
        self.peak_cores = self.peak_cores.or(used);
        self.peak = self.peak.or(seen.peak_rate.filter(|peak| *peak > 0.0));

        // A cluster that serves nothing is stuck, and a lower rate would not help it.
        let Undisturbed { served, timed_out } = seen.undisturbed;
        if served == 0 || rate == 0.0 {
            return;
        }

        // A few timeouts may be chance.
        if timed_out > served.max(9) && overloaded < OVERLOADED {
            self.limit = Some(self.limited(rate / 2.0));
        } else if timed_out == 0 {
            self.limit = self.limit.map(|limit| limit * 1.1);
        }
    }

    /// Returns the rate of the survey's clients without a limit.
    pub(super) fn peak(&self) -> Option<f64> {
        self.peak
    }

    /// Returns the highest rate of the next episodes, if timeouts have lowered it.
    pub fn limit(&self) -> Option<f64> {
        self.limit
    }

    /// Returns a rate at which nearly all operations get a definite answer, although faults take nodes away.
    pub(super) fn light(&self) -> f64 {
        self.light_from(*LIGHT.start())
    }

    /// Returns such a rate that leaves an absent node far behind, even if each operation costs much CPU time.
    pub(super) fn brisk(&self) -> f64 {
        self.light_from(BRISK)
    }

    fn light_from(&self, lowest: f64) -> f64 {
        let affordable = self.served_by(LIGHT_CORES).unwrap_or(BRISK);
        let rate = affordable.clamp(lowest, *LIGHT.end());
        self.limited(self.peak.map_or(rate, |peak| rate.min(peak / 3.0)))
    }

    /// Returns a rate that fills the database's queues and batches, as far as these cores allow.
    pub(super) fn heavy(&self, cores: f64) -> f64 {
        let rate = self.served_by(cores).unwrap_or(*LIGHT.end());
        self.limited(rate).max(self.light())
    }

    /// Returns a rate that limits only the fastest databases. Each client still waits for its reply.
    pub(super) fn highest(&self) -> f64 {
        self.limited(*RATES.end())
    }

    /// Returns the rate that costs these cores. It stays below the peak, where operations would time out.
    fn served_by(&self, cores: f64) -> Option<f64> {
        Some(self.peak? * (cores / self.peak_cores?).min(0.8))
    }

    fn limited(&self, rate: f64) -> f64 {
        let rate = rate.min(self.limit.unwrap_or(rate));
        rate.clamp(*RATES.start(), *RATES.end()).round()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with_peak(peak: f64) -> Capacity {
        Capacity {
            peak: Some(peak),
            peak_cores: Some(1.5),
            limit: None,
        }
    }

    fn episode(served: u64, timed_out: u64) -> Seen {
        Seen {
            undisturbed: Undisturbed { served, timed_out },
            ..Seen::default()
        }
    }

    #[test]
    fn a_slow_database_gets_less_load_and_a_fast_database_more() {
        let rates = [20.0, 150.0, 500.0, 3000.0, 50_000.0].map(|peak| with_peak(peak).light());

        assert_eq!(rates, [10.0, 50.0, 50.0, 120.0, 600.0]);
        assert_eq!(with_peak(500.0).brisk(), 100.0);
        assert_eq!(with_peak(3000.0).heavy(0.5), 1000.0);
        assert_eq!(with_peak(200.0).heavy(2.0), 160.0);
        assert_eq!(Capacity::default().light(), 100.0);
    }

    #[test]
    fn timeouts_without_a_fault_halve_the_rate_until_episodes_are_served_again() {
        let mut capacity = with_peak(5000.0);

        capacity.add(200.0, &episode(30, 40), 0.0);
        assert_eq!((capacity.light(), capacity.heavy(1.0)), (100.0, 100.0));

        (0..8).for_each(|_| capacity.add(100.0, &episode(500, 0), 0.0));
        assert_eq!(capacity.light(), 200.0);
    }

    #[test]
    fn timeouts_on_an_overloaded_machine_leave_the_rate_alone() {
        let mut capacity = with_peak(2000.0);
        capacity.add(200.0, &episode(30, 40), 0.6);
        assert_eq!(capacity.limit(), None);
    }

    #[test]
    fn a_stuck_cluster_and_a_few_timeouts_leave_the_rate_alone() {
        for seen in [episode(0, 500), episode(2, 5), episode(500, 100)] {
            let mut capacity = with_peak(2000.0);
            capacity.add(200.0, &seen, 0.0);
            assert_eq!(capacity.limit(), None);
        }
    }
}
