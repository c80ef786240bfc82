//! The part of a log that the page holds: all of a short log, and of a long one the lines around
//! the moments that matter.

use std::fs::File;
use std::io::{self, BufRead as _, BufReader, Read as _, Seek as _, SeekFrom};
use std::iter::Peekable;
use std::ops::Range;

use crate::accounts::lines::line;
use records::run::logs::{Log, Stamp};

/// Longest line that is kept whole, in bytes.
pub const LONGEST: u64 = 2_000;
/// A log of up to this many bytes is read whole first, because it may fit once its long lines are cut.
const TRIED_WHOLE: u64 = 64 << 20;
/// Number of equal periods of the run. A long log keeps some lines of each.
const PERIODS: u64 = 200;
/// Most events whose lines are kept. If there are more, each would get too few.
const EVENTS: usize = 200;

/// Moments whose lines a long log keeps, in nanoseconds since the run began.
pub struct Wanted {
    /// Moments of violations and crashes, the most important first.
    pub failures: Vec<u64>,
    /// Moments of faults, and of starts and ends of processes, the most important first.
    pub events: Vec<u64>,
    /// Lines that explain crashes, each as the name of its log and its position in bytes.
    pub causes: Vec<(String, u64)>,
    /// End of the run.
    pub end_ns: u64,
}

/// Stretch of a log that was left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Gap {
    /// Number of kept lines before it.
    pub after: usize,
    /// Its length.
    pub bytes: u64,
    /// Time of its first line.
    pub from_ns: u64,
    /// Time of its last line.
    pub to_ns: u64,
}

/// Lines of a log with their times, without blank ones.
#[derive(Debug, Default)]
pub struct Excerpt {
    /// Time of each line. The times do not decrease.
    pub times_ns: Vec<u64>,
    /// Position of each line in the log, in bytes.
    offsets: Vec<u64>,
    /// The lines as plain text, each with a line feed.
    pub text: String,
    /// Stretches that were left out.
    pub gaps: Vec<Gap>,
    /// Number of lines that were longer than [`LONGEST`].
    pub cut: u64,
}

impl Excerpt {
    /// Reads about `budget` bytes of a log. Memory does not grow with the log. Of a long log it reads
    /// only the chosen lines, and the stamps.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn read(log: &Log, budget: u64, wanted: &Wanted) -> io::Result<Excerpt> {
        if log.bytes <= TRIED_WHOLE.max(budget) {
            let all = 0..log.bytes;
            let (whole, fits) = Excerpt::of(log, &[all], budget)?;
            if fits {
                return Ok(whole);
            }
        }
        // Each range can end with a line that reaches beyond it. That must not cost the last range.
        Ok(Excerpt::of(log, &ranges(log, budget, wanted), u64::MAX)?.0)
    }

    /// Reads the last `bytes` of a log.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn end(log: &Log, bytes: u64) -> io::Result<Excerpt> {
        let end = log.bytes.saturating_sub(bytes)..log.bytes;
        Ok(Excerpt::of(log, &[end], u64::MAX)?.0)
    }

    /// Reads `bytes` of a log on each side of `offset`.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn around(log: &Log, offset: u64, bytes: u64) -> io::Result<Excerpt> {
        let near = offset.saturating_sub(bytes)..offset.saturating_add(bytes).min(log.bytes);
        Ok(Excerpt::of(log, &[near], u64::MAX)?.0)
    }

    /// Returns each line with its time.
    pub fn lines(&self) -> impl Iterator<Item = (u64, &str)> {
        (self.times_ns.iter().copied()).zip(self.text.split('\n'))
    }

    /// Returns the position among the kept lines of the one that has the log's byte at `offset`.
    pub fn position(&self, offset: u64) -> Option<usize> {
        let after = self.offsets.partition_point(|begin| *begin <= offset);
        (after.checked_sub(1)).filter(|at| offset - self.offsets[*at] <= LONGEST)
    }

    /// Reads the lines that begin in `ranges`, which are in order. The flag is false if they had
    /// more than `budget` bytes.
    fn of(log: &Log, ranges: &[Range<u64>], budget: u64) -> io::Result<(Excerpt, bool)> {
        let mut file = BufReader::new(File::open(&log.path)?);
        let mut clock = Clock {
            stamps: log.stamps().peekable(),
            now_ns: 0,
        };
        let mut excerpt = Excerpt::default();
        let (mut at, mut kept, mut bytes) = (0, 0, Vec::new());
        for range in ranges.iter().filter(|range| !range.is_empty()) {
            if range.start > at {
                // Begin with a whole line. The byte before the range shows whether one begins there.
                file.seek(SeekFrom::Start(range.start - 1))?;
                let mut within = file.by_ref().take(range.end - range.start + 1);
                let begin = range.start - 1 + within.skip_until(b'\n')? as u64;
                if begin >= range.end {
                    continue;
                }
                excerpt.leave_out(at..begin, &mut clock);
                at = begin;
            } else {
                file.seek(SeekFrom::Start(at))?;
            }
            while at < range.end {
                if kept > budget {
                    excerpt.leave_out(at..log.bytes, &mut clock);
                    return Ok((excerpt, false));
                }
                bytes.clear();
                let mut begin = file.by_ref().take(LONGEST + 1);
                let read = begin.read_until(b'\n', &mut bytes)? as u64;
                if read == 0 {
                    break;
                }
                let is_cut = read > LONGEST && bytes.last() != Some(&b'\n');
                let rest = match is_cut {
                    true => file.skip_until(b'\n')? as u64,
                    false => 0,
                };
                excerpt.push(clock.at(at), at, &bytes, is_cut);
                at += read + rest;
                kept += read;
            }
        }
        excerpt.leave_out(at..log.bytes, &mut clock);
        Ok((excerpt, true))
    }

    fn push(&mut self, time_ns: u64, offset: u64, bytes: &[u8], is_cut: bool) {
        let text = line::plain(bytes);
        if text.is_empty() && !is_cut {
            return;
        }
        self.times_ns.push(time_ns);
        self.offsets.push(offset);
        self.text += &text;
        self.text += if is_cut { " […]\n" } else { "\n" };
        self.cut += u64::from(is_cut);
    }

    fn leave_out(&mut self, range: Range<u64>, clock: &mut Clock<impl Iterator<Item = Stamp>>) {
        if !range.is_empty() {
            self.gaps.push(Gap {
                after: self.times_ns.len(),
                bytes: range.end - range.start,
                from_ns: clock.at(range.start),
                to_ns: clock.at(range.end - 1),
            });
        }
    }
}

/// Finds the times of ascending positions in a log.
struct Clock<I: Iterator<Item = Stamp>> {
    stamps: Peekable<I>,
    now_ns: u64,
}

impl<I: Iterator<Item = Stamp>> Clock<I> {
    /// Bytes behind the last stamp get its time. They exist if the harness was killed.
    fn at(&mut self, position: u64) -> u64 {
        while let Some(stamp) = self.stamps.peek() {
            self.now_ns = self.now_ns.max(stamp.time_ns);
            if stamp.bytes > position {
                break;
            }
            self.stamps.next();
        }
        self.now_ns
    }
}

/// Chooses the stretches to read, in order. Half of the budget goes to the failures, a quarter to
/// the events, and the rest to the whole run, so that every moment has some lines near it.
fn ranges(log: &Log, budget: u64, wanted: &Wanted) -> Vec<Range<u64>> {
    // Each window is a time, and the bytes to keep before and after it.
    let mut windows: Vec<(u64, u64, u64)> = Vec::new();
    let mut share = budget / 4;
    for time_ns in &wanted.failures {
        windows.push((*time_ns, share * 3 / 4, share / 4));
        share /= 2;
    }
    let events = &wanted.events[..wanted.events.len().min(EVENTS)];
    let share = budget / 4 / events.len().max(1) as u64;
    windows.extend(events.iter().map(|at| (*at, share / 2, share / 2)));
    let share = budget / 8 / PERIODS;
    windows.extend((0..PERIODS).map(|period| (wanted.end_ns / PERIODS * period, 0, share)));
    windows.extend([(0, 0, budget / 32), (u64::MAX, budget / 32, 0)]);
    windows.sort_unstable();
    let (mut stamps, mut length) = (log.stamps().peekable(), 0);
    let mut ranges: Vec<Range<u64>> = Vec::new();
    for (time_ns, before, after) in windows {
        while let Some(stamp) = stamps.next_if(|stamp| stamp.time_ns <= time_ns) {
            length = stamp.bytes.min(log.bytes);
        }
        ranges.push(length.saturating_sub(before)..(length + after).min(log.bytes));
    }
    // A dump of all threads can put megabytes between the cause and the end of the process.
    let causes = wanted.causes.iter().filter(|(name, _)| *name == log.name());
    let share = budget / 32;
    ranges.extend(causes.map(|(_, at)| at.saturating_sub(share)..(at + share).min(log.bytes)));
    ranges.sort_by_key(|range| range.start);
    ranges
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use crate::fixture;

    #[test]
    fn every_line_is_kept_with_its_time_or_lies_in_a_gap() {
        for seed in 0..60 {
            let mut dice = StdRng::seed_from_u64(seed);
            let lines: Vec<(u64, String)> = (0..dice.random_range(1..2_000))
                .map(|at| {
                    (
                        at * 10,
                        format!("{at} {}.", "x".repeat(dice.random_range(0..60))),
                    )
                })
                .collect();
            let folder = tempfile::tempdir().unwrap();
            let log = fixture::log(folder.path(), "n1", lines.iter().cloned());
            let failure = &lines[dice.random_range(0..lines.len())];
            let wanted = Wanted {
                failures: vec![failure.0],
                events: (0..seed).map(|_| dice.random_range(0..20_000)).collect(),
                causes: Vec::new(),
                end_ns: 20_000,
            };
            let budget = dice.random_range(20_000..60_000);
            let excerpt = Excerpt::read(&log, budget, &wanted).unwrap();
            let kept: Vec<(u64, String)> = excerpt.lines().map(|(at, l)| (at, l.into())).collect();
            let is_in_gap =
                |at: u64| (excerpt.gaps.iter()).any(|gap| (gap.from_ns..=gap.to_ns).contains(&at));
            let expected = lines.iter().filter(|(at, _)| !is_in_gap(*at));
            assert!(kept.iter().eq(expected), "seed {seed}");
            let left_out: u64 = excerpt.gaps.iter().map(|gap| gap.bytes).sum();
            assert_eq!(excerpt.text.len() as u64 + left_out, log.bytes);
            assert!(kept.contains(failure), "seed {seed}");
            assert!(excerpt.text.len() as u64 <= 2 * budget, "seed {seed}");
            assert!(log.bytes > budget || left_out == 0, "seed {seed}");
        }
    }

    #[test]
    fn a_huge_line_is_cut_and_costs_its_neighbours_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let lines = ["before".into(), "x".repeat(3_000_000), "after".into()];
        let log = fixture::log(folder.path(), "n1", (1..).zip(lines));
        let wanted = Wanted {
            failures: Vec::new(),
            events: Vec::new(),
            causes: Vec::new(),
            end_ns: 3,
        };
        let excerpt = Excerpt::read(&log, 10_000, &wanted).unwrap();
        let lines: Vec<(u64, &str)> = excerpt.lines().collect();
        assert_eq!([lines[0], lines[2]], [(1, "before"), (3, "after")]);
        assert!(lines[1].1.ends_with("x […]") && excerpt.cut == 1);
    }
}
