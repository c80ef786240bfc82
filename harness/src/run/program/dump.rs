//! The legal outputs of `--dump`, and the difference between two outputs.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};

use super::answer::EMPTY;
use console::counts::counted;
use console::excerpt::excerpt;
use stdx::sync::lock;

/// Most missing lines that a difference shows, and most surplus lines.
const MOST_LINES: usize = 8;

/// Most characters of such a line.
const LONGEST_LINE: usize = 200;

/// The dumps at the acknowledgements. Each is learned when the first state needs it, because a program may print a million lines.
#[derive(Default)]
pub(super) struct Dumps {
    /// The digest at each acknowledgement. `None` if the dump has failed there.
    learned: Mutex<HashMap<usize, Option<u64>>>,
    /// The digest of the dump at the start, if that dump fails because the data does not exist yet.
    pub(super) failure_at_start: OnceLock<u64>,
    /// Before this acknowledgement, any dump that succeeds is legal, because the program may have made commits without a line.
    exact_from: AtomicUsize,
}

impl Dumps {
    pub(super) fn learned(&self, number: usize) -> Option<Option<u64>> {
        lock(&self.learned).get(&number).copied()
    }

    pub(super) fn learn(&self, number: usize, digest: Option<u64>) {
        lock(&self.learned).insert(number, digest);
    }

    /// Lets the next state learn the dumps around an acknowledgement again, in case the command has once given a wrong answer.
    pub(super) fn forget(&self, number: usize) {
        lock(&self.learned).retain(|learned, _| ![0, number, number + 1].contains(learned));
    }

    /// Returns `None` unless the dump is learned and legal. A new file without data says the same as a missing file.
    pub(super) fn data_at(&self, number: usize) -> Option<u64> {
        let digest = self.learned(number)??;
        let is_missing = self.failure_at_start.get() == Some(&digest);
        Some(if is_missing { EMPTY } else { digest })
    }

    /// Returns true if a line is known to have left the dump as it was.
    pub(super) fn is_idle(&self, line: usize) -> bool {
        let data = self.data_at(line);
        data.is_some() && data == self.data_at(line - 1)
    }

    /// Returns the number of the first acknowledgement from which all learned dumps equal the dump at the program's `end`.
    /// `None` if no dump differs.
    pub(super) fn last_change(&self, end: usize) -> Option<usize> {
        let last = self.data_at(end)?;
        let before = (0..end).rfind(|line| self.data_at(*line).is_some_and(|it| it != last))?;
        Some(before + 1)
    }

    pub(super) fn accept_any_before(&self, number: usize) {
        self.exact_from.store(number, Relaxed);
    }

    pub(super) fn accepts_any_after(&self, number: usize) -> bool {
        number < self.exact_from.load(Relaxed)
    }
}

/// Returns the lines that `found` lacks, each after `-`, and then those that only `found` has, each after `+`.
pub(super) fn difference(expected: &[u8], found: &[u8]) -> Vec<String> {
    let mut lines = only_in(expected, found, '-');
    lines.extend(only_in(found, expected, '+'));
    if lines.is_empty() {
        lines.push("the same lines, in another order or without the last line break".into());
    }
    lines
}

fn only_in(own: &[u8], other: &[u8], sign: char) -> Vec<String> {
    let mut unmatched: HashMap<&[u8], usize> = HashMap::new();
    for line in lines_of(other) {
        *unmatched.entry(line).or_default() += 1;
    }

    let mut surplus = Vec::new();
    for line in lines_of(own) {
        match unmatched.get_mut(line) {
            Some(count) if *count > 0 => *count -= 1,
            _ => surplus.push(line),
        }
    }

    let mut shown = Vec::new();
    for line in surplus.iter().take(MOST_LINES) {
        shown.push(format!("{sign} {}", quotation(line, LONGEST_LINE)));
    }
    if surplus.len() > MOST_LINES {
        let more = counted(surplus.len() - MOST_LINES, "more line");
        shown.push(format!("{sign} … {more}"));
    }
    shown
}

/// Returns at most so many characters of the user's text. The mask comes first, because it would miss a secret that is cut in two.
pub(super) fn quotation(text: &[u8], length: usize) -> String {
    let text = String::from_utf8_lossy(text);
    let text = console::secrets::current().masked(&text).to_string();
    excerpt(&text, length).to_string()
}

fn lines_of(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.map(|line| line.strip_suffix(b"\n").unwrap_or(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_change_may_come_at_the_first_line_or_at_the_end() {
        for (digests, change) in [
            ([1, 2, 2, 2], Some(1)),
            ([1, 2, 1, 1], Some(2)),
            ([1, 2, 3, 4], Some(3)),
            ([1, 1, 1, 1], None),
        ] {
            let dumps = Dumps::default();
            for (number, digest) in digests.into_iter().enumerate() {
                dumps.learn(number, Some(digest));
            }
            assert_eq!(dumps.last_change(3), change, "{digests:?}");
        }
    }

    #[test]
    fn the_creation_of_an_empty_file_acknowledges_nothing() {
        let dumps = Dumps::default();
        dumps.failure_at_start.set(7).unwrap();
        for (number, digest) in [7, EMPTY, 8].into_iter().enumerate() {
            dumps.learn(number, Some(digest));
        }
        assert!(dumps.is_idle(1));
    }

    #[test]
    fn a_difference_counts_equal_lines_and_cuts_a_long_list() {
        assert_eq!(difference(b"a\nb\nb\n", b"b\na\nc"), ["- b", "+ c"]);
        assert!(difference(b"a\nb\n", b"b\na\n")[0].contains("another order"));

        let long = difference("x\n".repeat(11).as_bytes(), b"");
        assert_eq!(long.len(), MOST_LINES + 1);
        assert_eq!(long[MOST_LINES], "- … 3 more lines");
    }
}
