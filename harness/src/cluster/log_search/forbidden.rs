//! Finds the lines that fail a run although their node goes on: reports of sanitizers, and those of `[log] never`.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::cluster::log_search::{Lines, Log, Place, Reach, Span, quote_with_place, signs};
use crate::store::cause::{LogLine, Sign};

/// Most different lines of one log for each pattern, and for the sanitizers.
const MOST: usize = 100;

/// Returns the first of each kind in these parts of a log. O(bytes).
pub fn forbidden_lines(log: Log<'_>, parts: &[Range<u64>]) -> Vec<(LogLine, Place)> {
    let end = parts.last().map_or(0, |part| part.end);
    let Ok(mut lines) = Lines::open(log.path, end) else {
        return Vec::new();
    };

    let mut found = Vec::new();
    let mut shapes = BTreeSet::new();
    let mut kinds: BTreeMap<Option<usize>, BTreeSet<_>> = BTreeMap::new();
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
        let is_repeat = !shapes.insert(shape(
            key.as_deref().unwrap_or(&String::from_utf8_lossy(raw)),
        ));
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

        if kinds.insert((
            shape(&line.message),
            line.place.clone(),
            place.source.clone(),
        )) {
            found.push((line, place));
        }
    }
    found
}

/// Returns the words of a line that have no digits.
fn shape(line: &str) -> String {
    let words = line.split(|letter: char| !letter.is_alphanumeric());
    words
        .filter(|word| !word.contains(char::is_numeric))
        .collect()
}
