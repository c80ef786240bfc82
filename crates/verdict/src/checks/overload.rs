//! The one judge of what an overloaded machine excuses.
//!
//! The evidence is a measured delay of the harness or of a runnable node, during a missed deadline. The excuse is a doubt, so it
//! never makes a run valid. It never covers a wrong answer or a crash.
//!
//! A second counts as overloaded if the harness or a runnable node waited for a CPU for over 30 % of that second. Waits for the
//! machine's own disks count too. The load average and the database's own busy threads do not count.

use std::ops::Range;

use crate::metrics::pauses::Pauses;
use records::result::excuse::Excuse;
use records::run::observation::Observation;
use records::run::run_end::MachineTrouble;

/// The measured delays of a run.
pub(super) struct Overload {
    overloaded: Pauses,
    /// Periods with shorter delays.
    crowded: Pauses,
}

impl Overload {
    pub(super) fn of(observations: &[Observation]) -> Overload {
        let crowded = observations.iter().filter_map(|seen| match seen {
            Observation::Crowded { .. } => seen.period_ns(),
            _ => None,
        });

        Overload {
            overloaded: Pauses::overloads(observations),
            crowded: Pauses::new(crowded),
        }
    }

    /// Returns how much of a time does not count against a deadline.
    pub(super) fn within_ns(&self, time_ns: &Range<u64>) -> u64 {
        self.overloaded.within_ns(time_ns.start, time_ns.end)
    }

    /// Returns true if a single heartbeat may have been late in a time.
    pub(super) fn may_have_delayed(&self, time_ns: &Range<u64>) -> bool {
        self.within_ns(time_ns) + self.crowded.within_ns(time_ns.start, time_ns.end) > 0
    }

    /// Returns the excuse for a poor service throughout a time.
    pub(super) fn for_most_of(&self, time_ns: &Range<u64>) -> Option<Excuse> {
        excuse(self.within_ns(time_ns), time_ns.end - time_ns.start)
    }
}

/// Returns the excuse for the failed recovery of a run or of a copy. The harness has extended its wait by the overload, up
/// to twice the limit. So the cluster has had its whole time unless the overload took most of the wait.
pub(super) fn in_recovery(machine: &MachineTrouble) -> Option<Excuse> {
    let wait_ns = machine.recovery_wait_ns.unwrap_or(0);
    excuse(machine.starved_recovery_ns?, wait_ns)
}

fn excuse(duration_ns: u64, all_ns: u64) -> Option<Excuse> {
    (2 * duration_ns > all_ns).then_some(Excuse::Starved { duration_ns })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_overload_for_most_of_the_wait_excuses_a_recovery() {
        let after = |starved_ns, recovery_wait_ns| {
            in_recovery(&MachineTrouble {
                starved_recovery_ns: Some(starved_ns),
                recovery_wait_ns,
                ..MachineTrouble::default()
            })
        };
        let excuse = Some(Excuse::Starved { duration_ns: 6 });

        assert_eq!(after(0, Some(10)), None);
        assert_eq!(after(5, Some(10)), None);
        assert_eq!(after(6, Some(10)), excuse);
        // A record without the length of the wait has an overload only if that was most of the wait.
        assert_eq!(after(6, None), excuse);
    }

    #[test]
    fn overlapping_delays_count_once_and_short_ones_only_for_heartbeats() {
        let overload = Overload::of(&[
            Observation::Stall {
                time_ns: 4,
                duration_ns: 3,
            },
            Observation::Overload {
                time_ns: 4,
                duration_ns: 4,
            },
            Observation::Crowded {
                time_ns: 8,
                duration_ns: 4,
            },
        ]);

        assert_eq!(overload.for_most_of(&(0..10)), None);
        assert!(overload.for_most_of(&(0..7)).is_some());
        assert!(overload.may_have_delayed(&(5..6)));
        assert!(!overload.may_have_delayed(&(8..10)));
    }
}
