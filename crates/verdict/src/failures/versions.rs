//! Ranges of versions. Databases do not follow semantic versioning: their versions have any number of parts.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use serde::Deserialize;

/// Signs of a bound, each with the versions that it allows. Without a sign, a bound means `=`.
const SIGNS: [(&str, &[Ordering]); 6] = [
    ("<=", &[Less, Equal]),
    (">=", &[Greater, Equal]),
    ("<", &[Less]),
    (">", &[Greater]),
    ("=", &[Equal]),
    ("", &[Equal]),
];

/// Bounds that must all hold: `>=2.10, <2.11`.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct Range(Vec<(&'static [Ordering], Vec<u64>)>);

impl TryFrom<String> for Range {
    type Error = String;

    fn try_from(text: String) -> Result<Range, String> {
        let bound = |bound: &str| {
            SIGNS.iter().find_map(|(sign, allowed)| {
                Some((*allowed, numbers(bound.trim().strip_prefix(sign)?.trim())?))
            })
        };
        let bounds: Option<_> = text.split(',').map(bound).collect();
        bounds.map(Range).ok_or_else(|| {
            format!("'{text}' is no range of versions: write one like \">=2.10, <2.11\"")
        })
    }
}

impl Range {
    /// Returns the range of one number.
    pub(super) fn only(number: u64) -> Range {
        Range(vec![(&[Equal], vec![number])])
    }

    /// Compares only as many parts as a bound has, so `<=2.10` contains 2.10.27.
    pub(super) fn contains(&self, version: &str) -> bool {
        numbers(version).is_some_and(|version| {
            self.0.iter().all(|(allowed, bound)| {
                let parts = version.iter().chain(std::iter::repeat(&0));
                allowed.contains(&parts.take(bound.len()).cmp(bound))
            })
        })
    }
}

fn numbers(version: &str) -> Option<Vec<u64>> {
    version.split('.').map(|part| part.parse().ok()).collect()
}

/// Finds the version in the line that a program prints about itself.
pub(super) fn find(line: &str) -> Option<String> {
    // MySQL begins with its path, which may have another number.
    let words = line
        .split_whitespace()
        .filter(|word| !word.starts_with(['/', '.']));
    let words = words.flat_map(|word| {
        word.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.')
    });
    let words = words.filter(|word| !is_commit(word));
    let runs = words.flat_map(|word| word.split(|letter| !matches!(letter, '0'..='9' | '.')));
    let runs = runs
        .map(|run| run.trim_matches('.'))
        .filter(|run| numbers(run).is_some());
    runs.min_by_key(|run| !run.contains('.')).map(String::from)
}

/// Returns true for the hash of a commit, whose first digits are no version. `git describe` puts a `g` before it.
fn is_commit(word: &str) -> bool {
    let hash = word.trim_matches('.');
    let hash = hash.strip_prefix('g').unwrap_or(hash);
    let is_date = hash.len() == 8 && hash.starts_with("20") && numbers(hash).is_some();

    hash.len() >= 7 && hash.bytes().all(|byte| byte.is_ascii_hexdigit()) && !is_date
}

#[test]
fn the_digits_of_a_commit_are_no_version() {
    for (line, version) in [
        ("db git:31415ad-modified", None),
        ("db (commit 3141592)", None),
        ("db g31415ad", None),
        ("db 31415ad v2.2.0", Some("2.2.0")),
        ("db v2-14-g31415ad", Some("2")),
        ("postgres (PostgreSQL) 18beta1", Some("18")),
        ("db 20260301", Some("20260301")),
    ] {
        assert_eq!(find(line).as_deref(), version, "{line}");
    }
}
