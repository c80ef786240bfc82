//! The times in which the machine was overloaded or held programs up. They do not count against a database's deadlines.
//!
//! They only make the harness wait longer. Whether they excuse a missed deadline is for the verdict to say.

use std::ops::Range;
use std::time::{Duration, Instant};

/// Periods in their order, without overlaps.
#[derive(Debug, Default)]
pub(super) struct Starvation(Vec<Range<Instant>>);

impl Starvation {
    /// Adds a period that ends no earlier than all others.
    pub(super) fn add(&mut self, end: Instant, duration: Duration) {
        let mut start = end.checked_sub(duration).unwrap_or(end);
        while let Some(overlapped) = self.0.pop_if(|last| last.end >= start) {
            start = start.min(overlapped.start);
        }
        self.0.push(start..end);
    }

    /// Returns the length of all periods after a moment.
    pub(super) fn since(&self, moment: Instant) -> Duration {
        let later = self.0.iter().rev().take_while(|period| period.end > moment);
        later
            .map(|period| period.end - period.start.max(moment))
            .sum()
    }

    pub(super) fn has_ended_within(&self, time: Duration) -> bool {
        self.0.last().is_some_and(|last| last.end.elapsed() < time)
    }
}

#[test]
fn overlapping_periods_count_once() {
    let began = Instant::now();
    let at = |seconds| began + Duration::from_secs(seconds);

    let mut starvation = Starvation::default();
    for (end, seconds) in [(2, 1), (5, 1), (6, 1), (7, 4), (10, 1)] {
        starvation.add(at(end), Duration::from_secs(seconds));
    }

    let lengths = [0, 4, 8, 10].map(|moment| starvation.since(at(moment)).as_secs());
    assert_eq!(lengths, [6, 4, 1, 0]);
}
