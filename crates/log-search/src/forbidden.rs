//! Finds the lines that fail a run although their node goes on: reports of sanitizers, and those of `[log] never`.
//!
//! A sanitizer's report counts even if a fault has killed the node since. A lack of memory does not count. A report
//! that ends its node is a crash instead.
//!
//! A node may report a data race or undefined behaviour, and crash later. These are two failures if it logs a reason of
//! its own or three more lines in between, or if the stack of its abort shows that no sanitizer called it.
//!
//! - Lines that differ only in words with digits are one kind. A run keeps 100 kinds of each log for each pattern, and
//!   as many reports of sanitizers.
//! - A run keeps up to ten lines of one kind if they have different names, such as `tmp1` and `users2`. It keeps only
//!   the first if they differ in plain numbers, so a known entry for `page 7` also excuses a later `page 8`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::{Lines, Log, Patterns, Place, Reach, Span, fatal, quote_with_place, signs};
use console::pattern::Pattern;
use console::spelling::joins_digits;
use console::terminal::without_controls;
use records::run::cause::{LogLine, Sign};

/// Most kinds of lines of one log for each pattern, and for the sanitizers.
const MOST: usize = 100;
/// Most lines of one kind. An ID in each line must not use up the room of other kinds.
const MOST_OF_A_KIND: usize = 10;

/// Why a line or an end fails a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    Sanitizer,
    /// The pattern of `[log] never` with this index.
    Never(usize),
    /// A fatal signal has ended a command.
    Signal,
}

impl Rule {
    /// Judges a line of a node or of a command. It has no control sequences.
    pub(super) fn of(line: &[u8], patterns: &Patterns) -> Option<Rule> {
        if signs::is_sanitizers_report(line) && !patterns.is_harmless(line) {
            return Some(Rule::Sanitizer);
        }

        let matches = |pattern: &Pattern| shown(line).any(|part| pattern.is_match(part));
        patterns.never.iter().position(matches).map(Rule::Never)
    }

    /// Returns the part of a line that the user has marked as its key.
    pub(super) fn key(self, line: &[u8], patterns: &Patterns) -> Option<String> {
        let Rule::Never(index) = self else {
            return None;
        };
        shown(line).find_map(|part| patterns.never[index].group(part, "key"))
    }

    pub fn sign(self) -> Sign {
        match self {
            Rule::Sanitizer | Rule::Signal => Sign::Panic,
            Rule::Never(_) => Sign::Pattern,
        }
    }
}

/// Returns the texts that a terminal shows one after the other in the same line.
fn shown(line: &[u8]) -> impl Iterator<Item = &[u8]> {
    line.split(|byte| *byte == b'\r')
}

/// The letters of a message, its functions, and its line of source.
type Kind = (String, Vec<String>, Option<String>);

/// The kinds of forbidden lines that one log or one command has shown.
#[derive(Debug, Default)]
pub struct Kinds(BTreeMap<Rule, BTreeMap<Kind, Variants>>);

impl Kinds {
    fn is_full(&self, rule: Rule) -> bool {
        self.0.get(&rule).is_some_and(|kinds| kinds.len() >= MOST)
    }

    /// Returns true if a line is new, and there is room for it.
    pub fn add(&mut self, rule: Rule, message: &str, place: &Place) -> bool {
        if self.is_full(rule) {
            return false;
        }

        let kind = (
            shape(message),
            place.functions.clone(),
            place.source.clone(),
        );
        // The names in a sanitizer's report are those of threads.
        let named = if rule == Rule::Sanitizer { "" } else { message };
        let kinds = self.0.entry(rule).or_default();
        kinds.entry(kind).or_default().add(named)
    }
}

/// Chooses the lines that must stay in the middle of a long log, because a later search asks for them.
#[derive(Default)]
pub struct Notable {
    kinds: Kinds,
    reports: usize,
    clues: BTreeSet<String>,
    fatal: fatal::Distinct,
}

impl Notable {
    /// Returns true for the first forbidden or fatal line of each kind, and for the first line of each clue.
    pub fn is_new(&mut self, line: &[u8], patterns: &Patterns) -> bool {
        let mut is_new = false;
        for (name, pattern) in &patterns.clues {
            is_new |= pattern.is_match(line) && self.clues.insert(name.clone());
        }

        let line = &*without_controls(line);
        is_new |= self.fatal.add(line, patterns);
        match Rule::of(line, patterns) {
            None => is_new,
            // Reports differ only in their traces.
            Some(Rule::Sanitizer) => {
                self.reports += 1;
                is_new || self.reports <= MOST
            }
            Some(rule) => {
                let whole = || String::from_utf8_lossy(line).into();
                let message = rule.key(line, patterns).unwrap_or_else(whole);
                self.kinds.add(rule, &message, &Place::default()) || is_new
            }
        }
    }
}

/// Returns the first of each kind in these parts of a log. O(bytes).
///
/// Lines of a kind that have other names, such as `tmp1` and `users2`, count too. A known entry may excuse only one of them.
pub fn forbidden_lines(log: Log<'_>, parts: &[Range<u64>]) -> Vec<(LogLine, Place)> {
    let end = parts.last().map_or(0, |part| part.end);
    let Ok(mut lines) = Lines::open(log.path, end) else {
        return Vec::new();
    };

    let mut found = Vec::new();
    let mut shapes: BTreeMap<_, Variants> = BTreeMap::new();
    let mut kinds = Kinds::default();
    while let number = lines.passed + 1
        && let Some((offset, raw)) = lines.next()
    {
        let raw = &*without_controls(raw);
        let Some(rule) = Rule::of(raw, log.patterns) else {
            lines.skip_repeats(end);
            continue;
        };
        if kinds.is_full(rule) || !parts.iter().any(|part| part.contains(&offset)) {
            continue;
        }

        // A server may repeat its line for each request. Two such lines differ only in their traces.
        let key = rule.key(raw, log.patterns);
        let whole = String::from_utf8_lossy(raw);
        let text = key.as_deref().unwrap_or(&whole);
        let is_repeat = !shapes.entry((rule, shape(text))).or_default().add(text);
        if is_repeat
            && rule != Rule::Sanitizer
            && found
                .iter()
                .all(|(line, _): &(LogLine, _)| line.sign != Sign::Pattern || line.place.is_empty())
        {
            continue;
        }

        let span = Span {
            end,
            ..Span::default()
        };
        let Some((mut line, place)) =
            quote_with_place(log, span, Reach::Quick, offset, rule.sign())
        else {
            continue;
        };
        line.number = number;
        line.message = key.unwrap_or(line.message);

        if kinds.add(rule, &line.message, &place) {
            found.push((line, place));
        }
    }
    found
}

/// The names with digits that each line of one kind had.
#[derive(Debug, Default)]
struct Variants(BTreeSet<Vec<String>>);

impl Variants {
    /// Returns true if the line has new names, and there is room for it.
    fn add(&mut self, line: &str) -> bool {
        let words = line.split(|letter| !joins_digits(letter));
        let names = words.filter(|word| {
            word.starts_with(char::is_alphabetic) && word.contains(char::is_numeric)
        });

        self.0.len() < MOST_OF_A_KIND && self.0.insert(names.map(String::from).collect())
    }
}

/// Returns the letters of a line, without the words that have digits.
pub(super) fn shape(line: &str) -> String {
    let pieces = line.split_inclusive(|letter| !joins_digits(letter));
    let without_numbers = pieces.map(|piece| {
        if piece.contains(char::is_numeric) {
            piece.trim_start_matches(joins_digits)
        } else {
            piece
        }
    });

    without_numbers
        .flat_map(str::chars)
        .filter(|letter| letter.is_alphabetic())
        .collect()
}
