//! Finds the lines that fail a run although their node goes on: reports of sanitizers, and those of `[log] never`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::log_search::{Lines, Log, Place, Reach, Span, quote_with_place, signs};
use records::cause::{LogLine, Sign};
use util::spelling::joins_digits;

/// Most kinds of lines of one log for each pattern, and for the sanitizers.
const MOST: usize = 100;
/// Most lines of one kind. An ID in each line must not use up the room of other kinds.
const MOST_OF_A_KIND: usize = 10;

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
    let mut kinds: BTreeMap<Option<usize>, BTreeMap<_, Variants>> = BTreeMap::new();
    while let number = lines.passed + 1
        && let Some((offset, raw)) = lines.next()
    {
        let raw = &*signs::without_colours(raw);
        let is_report = signs::is_sanitizers_report(raw) && !log.patterns.is_harmless(raw);
        let rule = log
            .patterns
            .never
            .iter()
            .position(|pattern| !is_report && pattern.is_match(raw));
        if !is_report && rule.is_none() || !parts.iter().any(|part| part.contains(&offset)) {
            continue;
        }

        // A server may repeat its line for each request. Only a trace can tell two such lines apart.
        let key = rule.and_then(|rule| log.patterns.never[rule].group(raw, "key"));
        let kinds = kinds.entry(rule).or_default();
        if kinds.len() >= MOST {
            continue;
        }

        let whole = String::from_utf8_lossy(raw);
        let text = key.as_deref().unwrap_or(&whole);
        let is_repeat = !shapes.entry((rule, shape(text))).or_default().add(text);
        if is_repeat
            && !is_report
            && found
                .iter()
                .all(|(line, _): &(LogLine, _)| line.sign != Sign::Pattern || line.place.is_empty())
        {
            continue;
        }

        let sign = if is_report {
            Sign::Panic
        } else {
            Sign::Pattern
        };
        let span = Span {
            end,
            ..Span::default()
        };
        let Some((mut line, place)) = quote_with_place(log, span, Reach::Quick, offset, sign)
        else {
            continue;
        };
        line.number = number;
        line.message = key.unwrap_or(line.message);

        let kind = (
            shape(&line.message),
            line.place.clone(),
            place.source.clone(),
        );
        // The names in a sanitizer's report are those of threads.
        let named = if is_report { "" } else { &line.message };
        if kinds.entry(kind).or_default().add(named) {
            found.push((line, place));
        }
    }
    found
}

/// The names with digits that each line of one kind had.
#[derive(Default)]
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
fn shape(line: &str) -> String {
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
