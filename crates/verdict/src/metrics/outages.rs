//! Outages: periods in which clients waited and the whole cluster served none of them.
//!
//! An outage's length leaves out the time in which the harness did not run, or a scenario had stopped the clients; so
//! do all limits of `--slo`. It is attributed to the faults that are active at its start. Throughput, latency and
//! outages exclude the final reads.

use crate::metrics::operations::{Samples, quantile};
use crate::metrics::pauses::Pauses;
use records::run::observation::Observation;

/// Shortest outage in nanoseconds. For slow workloads the limit is higher (see [`Outages::new`]).
const SHORTEST_NS: u64 = 100_000_000;

/// Period in which the whole cluster served no operation although clients waited.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Outage {
    /// Start: the last served completion before the outage. If no client was waiting then, the
    /// first invocation after it.
    pub from_ns: u64,
    /// End: the first served completion after the outage, or the end of the last operation.
    pub to_ns: u64,
    /// Part of that time for which Ordeal itself is to blame.
    pub paused_ns: u64,
}

impl Outage {
    /// Returns the length in nanoseconds, without the pauses.
    pub fn length_ns(self) -> u64 {
        self.to_ns - self.from_ns - self.paused_ns
    }
}

/// All outages of a run.
#[derive(Debug, Default)]
pub struct Outages {
    /// Outages in the order of time.
    pub all: Vec<Outage>,
    /// Length in nanoseconds that a period needs to count as an outage.
    pub shortest_ns: u64,
}

impl Outages {
    /// Finds the outages of a run, without Ordeal's own pauses.
    pub fn of_run(samples: &Samples<'_>, observations: &[Observation]) -> Outages {
        Outages::new(samples).without(&Pauses::of(observations))
    }

    /// Finds the outages in a history. O(operations · log operations).
    ///
    /// Time without an open operation does not count. So an outage begins no earlier than the first
    /// invocation that had to wait.
    ///
    /// An outage lasts at least 100 ms or ten times the median time between two served completions,
    /// whichever is longer. So a slow workload does not count as an outage.
    pub fn new(samples: &Samples<'_>) -> Outages {
        let served = || samples.served_ns();
        let mut distances: Vec<u64> = (served().zip(served().skip(1)))
            .map(|(last_ns, next_ns)| next_ns - last_ns)
            .collect();
        distances.sort_unstable();
        let usual = quantile(&distances, 0.5).unwrap_or(0);
        drop(distances);
        let shortest_ns = SHORTEST_NS.max(usual.saturating_mul(10));

        // After the last operation, nobody has asked whether the cluster serves.
        let last_ns = samples.iter().map(|sample| sample.end_ns).max();
        let edges = std::iter::once(0)
            .chain(served())
            .zip(served().chain(last_ns));
        let mut all = Vec::new();
        // The operations are in the order of their invocations. `open_until` is the latest completion
        // among those invoked up to the last edge, so a client was waiting until then.
        let (mut coming, mut open_until) = (samples.iter().peekable(), 0);
        for (last_ns, next_ns) in edges {
            while let Some(sample) = coming.next_if(|sample| sample.start_ns <= last_ns) {
                open_until = open_until.max(sample.end_ns);
            }
            if next_ns - last_ns < shortest_ns {
                continue;
            }
            let first_asked = coming.peek().map(|sample| sample.start_ns);
            let from_ns = match first_asked {
                _ if open_until > last_ns => last_ns,
                Some(asked_ns) if asked_ns < next_ns => asked_ns,
                _ => continue,
            };
            if next_ns - from_ns >= shortest_ns {
                all.push(Outage {
                    from_ns,
                    to_ns: next_ns,
                    paused_ns: 0,
                });
            }
        }
        Outages { all, shortest_ns }
    }

    /// Takes Ordeal's own pauses out of the outages. One that a pause interrupts stays one outage.
    #[must_use]
    pub fn without(mut self, pauses: &Pauses) -> Outages {
        for outage in &mut self.all {
            outage.paused_ns = pauses.within_ns(outage.from_ns, outage.to_ns);
        }

        self.all
            .retain(|outage| outage.length_ns() >= self.shortest_ns);
        self
    }

    /// Returns the longest outage, or `None` if there is none.
    pub fn longest(&self) -> Option<Outage> {
        (self.all.iter().copied()).max_by_key(|outage| outage.length_ns())
    }

    /// Returns the outages that overlap `[from_ns, to_ns)`. O(log outages).
    pub fn overlapping(&self, from_ns: u64, to_ns: u64) -> &[Outage] {
        let from = (self.all).partition_point(|outage| outage.to_ns <= from_ns);
        let to = (self.all).partition_point(|outage| outage.from_ns < to_ns);
        &self.all[from..to.max(from)]
    }

    /// Returns the total time in `[from_ns, to_ns)` that was part of an outage, in nanoseconds.
    pub fn inside_ns(&self, from_ns: u64, to_ns: u64) -> u64 {
        (self.overlapping(from_ns, to_ns).iter())
            .map(|outage| {
                (outage.to_ns.min(to_ns) - outage.from_ns.max(from_ns)).min(outage.length_ns())
            })
            .sum()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checker::{Event, History, Kind, Process};
    use records::run::history::END_OF_LOAD;

    use super::super::operations::Answer;
    use super::*;

    const MS: u64 = 1_000_000;

    fn outages(operations: &[(u64, u64, Answer)], end_ms: u64) -> Vec<(u64, u64)> {
        let event = |process, kind, ms| Event {
            time: Duration::from_millis(ms),
            ..Event::new(0, process, kind, "read", ().into())
        };
        let mut events = vec![event(Process::Nemesis, Kind::Info, end_ms)];
        for (client, (start_ms, end_ms, answer)) in (0..).zip(operations) {
            let kind = match answer {
                Answer::Ok | Answer::Mismatch => Kind::Ok,
                Answer::Fail => Kind::Fail,
                Answer::Info => Kind::Info,
            };
            events.push(event(Process::Client(client), Kind::Invoke, *start_ms));
            events.push(event(Process::Client(client), kind, *end_ms));
        }
        events.sort_by_key(|event| event.time);
        let events = (0..)
            .zip(events)
            .map(|(index, event)| Event { index, ..event });
        let history = History::new(events).unwrap();
        (Outages::new(&Samples::new(&history)).all.iter())
            .map(|outage| (outage.from_ns / MS, outage.to_ns / MS))
            .collect()
    }

    #[test]
    fn waiting_without_an_answer_is_an_outage() {
        let ok = Answer::Ok;
        assert_eq!(
            outages(&[(0, 5, ok), (5, 900, ok), (900, 905, ok)], 905),
            [(5, 900)]
        );
    }

    #[test]
    fn a_slow_request_after_the_load_is_no_outage() {
        let client = Process::Client(0);
        let events = [
            (client, Kind::Invoke, "read", 0),
            (client, Kind::Ok, "read", 5),
            (Process::Nemesis, Kind::Info, END_OF_LOAD, 400),
            (client, Kind::Invoke, "read", 500),
            (client, Kind::Fail, "read", 900),
        ];
        let events = (0..)
            .zip(events)
            .map(|(index, (process, kind, f, ms))| Event {
                time: Duration::from_millis(ms),
                ..Event::new(index, process, kind, f, ().into())
            });

        let history = History::new(events).unwrap();
        let samples = Samples::new(&history);
        assert_eq!(samples.length_ns(), 5 * MS);
        assert_eq!(Outages::new(&samples).all, []);
    }

    #[test]
    fn time_in_which_nobody_asked_is_not() {
        let ok = Answer::Ok;
        let (first, second) = ((0, 5, ok), (5, 10, ok));
        let idle = [first, second, (800, 805, ok)];
        assert_eq!(outages(&idle, 805), []);
        let late = [first, second, (800, 1000, ok)];
        assert_eq!(outages(&late, 1000), [(800, 1000)]);
    }

    #[test]
    fn refusals_and_silence_to_the_end_are_outages() {
        let ok = Answer::Ok;
        assert_eq!(
            outages(
                &[(0, 5, ok), (5, 10, Answer::Fail), (10, 500, Answer::Info)],
                500
            ),
            [(5, 500)]
        );
        assert_eq!(outages(&[(0, 300, Answer::Info)], 300), [(0, 300)]);
        assert_eq!(outages(&[(0, 300, Answer::Info)], 900), [(0, 300)]);
        assert_eq!(outages(&[], 0), []);
    }
}
