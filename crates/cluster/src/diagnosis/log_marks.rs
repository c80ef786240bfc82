//! Lengths that the log of a node had at moments of its life. They show which lines the node survived.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use log_search::Span;

/// A program can answer for this long after it has printed why it fails.
const RECENT: Duration = Duration::from_secs(3);
/// A program that runs for this long after an error has probably not ended because of it.
const LATE: Duration = Duration::from_secs(1);

/// Marks in the output since the last start.
#[derive(Debug, Default)]
pub(crate) struct LogMarks {
    span: Span,
    /// Length after each of the last probes, the oldest first.
    lengths: VecDeque<(Instant, u64)>,
    /// Length at each start so far.
    pub(crate) starts: Vec<u64>,
}

impl LogMarks {
    /// Notes that the program starts when its log has this length.
    pub(crate) fn start_at(&mut self, begin: u64) {
        self.span = Span {
            begin,
            ..Span::default()
        };
        self.lengths.clear();

        // The log may have been emptied.
        self.starts.retain(|earlier| *earlier < begin);
        self.starts.push(begin);
    }

    /// Notes the length of the log after a probe.
    pub(crate) fn probed(&mut self, now: Instant, length: u64, has_answered: bool) {
        if has_answered {
            // Lines since the probe before may have come after the answer.
            self.span.answered = self.length_before(now, Duration::ZERO);
            self.span.recent = self.length_before(now, RECENT);
        }
        self.lengths.push_back((now, length));
        while (self.lengths.get(1)).is_some_and(|(at, _)| now - *at >= RECENT) {
            self.lengths.pop_front();
        }
    }

    /// Returns the span of the program up to the offset `end`.
    pub(crate) fn span(&self, now: Instant, end: u64) -> Span {
        Span {
            late: self.length_before(now, LATE),
            end,
            ..self.span
        }
    }

    fn length_before(&self, now: Instant, by: Duration) -> u64 {
        let mut lengths = self.lengths.iter().rev();
        let old_enough = lengths.find(|(at, _)| now - *at >= by);
        old_enough.map_or(self.span.begin, |(_, length)| *length)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_survived_only_if_a_probe_began_after_it_and_was_answered() {
        let began = Instant::now();
        let at = |second: u64| began + Duration::from_secs(second);
        let mut marks = LogMarks::default();
        marks.start_at(100);
        for second in 1..=20 {
            marks.probed(at(second), 100 + second, second <= 10);
        }
        let span = Span {
            begin: 100,
            recent: 107,
            answered: 109,
            late: 119,
            end: 500,
        };
        assert_eq!(marks.span(at(20), 500), span);
        assert!(marks.lengths.len() <= 4);
    }
}
