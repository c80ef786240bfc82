//! The legal outputs of `--dump`, and the difference between two outputs.

use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};

use recording::{Acknowledgements, Timeline};

use console::counts::counted;
use console::excerpt::excerpt;
use stdx::sync::lock;

/// Most missing lines that a difference shows, and most surplus lines.
const MOST_LINES: usize = 8;

/// Most characters of such a line.
const LONGEST_LINE: usize = 200;

/// The dumps at the acknowledgements. Each is learned when the first state needs it, because a program may print a million lines.
pub(super) struct Dumps {
    pub(super) acknowledgements: Acknowledgements,
    /// The digest at each acknowledgement. `None` if the dump has failed there.
    learned: Mutex<HashMap<usize, Option<u64>>>,
    /// The digest of the dump at the start, if that dump fails because the data does not exist yet.
    pub(super) failure_at_start: OnceLock<u64>,
    /// Before this acknowledgement, any dump that succeeds is legal, because the program may have made commits without a line.
    exact_from: AtomicUsize,
}

impl Dumps {
    pub(super) fn new(timeline: &Timeline) -> Dumps {
        Dumps {
            acknowledgements: timeline.acknowledgements(),
            learned: Mutex::default(),
            failure_at_start: OnceLock::new(),
            exact_from: AtomicUsize::new(0),
        }
    }

    pub(super) fn learned(&self, number: usize) -> Option<Option<u64>> {
        lock(&self.learned).get(&number).copied()
    }

    pub(super) fn learn(&self, number: usize, digest: Option<u64>) {
        lock(&self.learned).insert(number, digest);
    }

    /// Lets the next state learn all dumps again, in case the command has once given a wrong answer.
    pub(super) fn forget(&self) {
        lock(&self.learned).clear();
    }

    pub(super) fn accept_any_before(&self, number: usize) {
        self.exact_from.store(number, Relaxed);
    }

    pub(super) fn accepts_any_after(&self, number: usize) -> bool {
        number < self.exact_from.load(Relaxed)
    }

    /// Returns the numbers of the legal dumps after an acknowledgement. Nothing follows the end.
    pub(super) fn legal_after(&self, number: usize) -> [usize; 2] {
        [number, (number + 1).min(self.acknowledgements.end())]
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
        // A secret that is cut in two would not be masked.
        let text = String::from_utf8_lossy(line);
        let text = console::secrets::current().masked(&text).to_string();
        shown.push(format!("{sign} {}", excerpt(&text, LONGEST_LINE)));
    }
    if surplus.len() > MOST_LINES {
        let more = counted(surplus.len() - MOST_LINES, "more line");
        shown.push(format!("{sign} … {more}"));
    }
    shown
}

fn lines_of(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    let lines = text.split_inclusive(|byte| *byte == b'\n');
    lines.map(|line| line.strip_suffix(b"\n").unwrap_or(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_difference_counts_equal_lines_and_cuts_a_long_list() {
        assert_eq!(difference(b"a\nb\nb\n", b"b\na\nc"), ["- b", "+ c"]);
        assert!(difference(b"a\nb\n", b"b\na\n")[0].contains("another order"));

        let long = difference("x\n".repeat(11).as_bytes(), b"");
        assert_eq!(long.len(), MOST_LINES + 1);
        assert_eq!(long[MOST_LINES], "- … 3 more lines");
    }
}
