//! Keeps secrets out of all that leaves Ordeal: the values of the user's variables, and the credentials on the command line.
//!
//! ```text
//! a run's logs and records ─► terminal, verdict.json, pages, journal, copies    asterisks of the same length
//!                          └► the key of a symptom                              data, like any number
//! ```
//!
//! Names stay as they are, because commands, paths and known entries need them.

mod credentials;
mod formats;
pub mod placeholders;
mod spellings;
#[cfg(test)]
mod tests;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::{Arc, LazyLock, Mutex};

use regex::bytes::Regex;

use crate::pattern;
use stdx::sync::lock;

pub use credentials::{credentials_in, credentials_of, is_credential, without_credentials};

/// Shorter values, such as `1` or `debug`, are ordinary words of any log. They are masked only in the place of a credential,
/// unless they are known to be credentials.
pub const SHORTEST: usize = 6;
/// Shortest credential that is masked wherever it is a whole word.
const SHORTEST_WORD: usize = 3;
/// Shortest part of a secret that is masked beside the cut in a quote.
const SHORTEST_PART: usize = 4;

/// The secrets of this process. All output depends on them, so they are not passed around.
static CURRENT: LazyLock<Mutex<Arc<Secrets>>> = LazyLock::new(Mutex::default);

/// Returns the secrets of this process.
pub fn current() -> Arc<Secrets> {
    lock(&CURRENT).clone()
}

/// Adds secrets and names to those of this process.
pub fn add(values: impl IntoIterator<Item = String>, names: impl IntoIterator<Item = String>) {
    Arc::make_mut(&mut lock(&CURRENT)).add(values, names);
}

/// Adds secrets whose name or place says that they are credentials. Even the short ones are masked, as whole words.
pub fn add_credentials(values: impl IntoIterator<Item = String>) {
    Arc::make_mut(&mut lock(&CURRENT)).add_credentials(values);
}

/// Values that may be secrets, and the names that must stay although they contain one.
#[derive(Clone, Default)]
pub struct Secrets {
    /// Each with the expression that finds it in any spelling.
    values: BTreeMap<String, Regex>,
    /// The values below [`SHORTEST`], each with the expression that finds it in the place of a credential.
    short_values: BTreeMap<String, Regex>,
    names: BTreeSet<String>,
    /// True if any value was added, even one that is too short for a mask.
    is_used: bool,
}

impl Secrets {
    fn add(
        &mut self,
        values: impl IntoIterator<Item = String>,
        names: impl IntoIterator<Item = String>,
    ) {
        for piece in values
            .into_iter()
            .inspect(|_| self.is_used = true)
            .flat_map(spellings::pieces)
        {
            if piece.len() >= SHORTEST {
                self.values
                    .entry(piece)
                    .or_insert_with_key(|piece| spellings::any_of(piece));
            } else if is_credential("password", &piece) {
                self.short_values
                    .entry(piece)
                    .or_insert_with_key(|piece| credentials::places_of(piece));
            }
        }

        self.names
            .extend(names.into_iter().filter(|name| name.len() >= SHORTEST_WORD));
    }

    fn add_credentials(&mut self, values: impl IntoIterator<Item = String>) {
        for value in values {
            if (SHORTEST_WORD..SHORTEST).contains(&value.len()) && is_credential("password", &value)
            {
                self.values
                    .entry(value.clone())
                    .or_insert_with_key(|value| spellings::any_of(value));
            }
            self.add([value], []);
        }
    }

    /// Returns true if the user has given a value that may be a secret.
    pub fn is_used(&self) -> bool {
        self.is_used
    }

    /// Returns true if no text needs a mask.
    pub fn is_empty(&self) -> bool {
        self.values.is_empty() && self.short_values.is_empty()
    }

    /// Returns the values that are masked wherever they stand, the short ones as whole words.
    pub fn values(&self) -> impl Iterator<Item = &str> {
        self.values.keys().map(String::as_str)
    }

    /// Returns the text with asterisks in place of each secret.
    pub fn masked<'a>(&self, text: &'a str) -> Cow<'a, str> {
        as_text(text, self.find(text.as_bytes()))
    }

    /// Returns the text with `filler` in place of each secret, and of each mask of one.
    pub fn replaced<'a>(&self, text: &'a str, filler: &str) -> Cow<'a, str> {
        static MASK: LazyLock<Regex> = LazyLock::new(|| expression(r"\*{6,}"));
        if self.is_empty() {
            return text.into();
        }

        let masks = MASK.find_iter(text.as_bytes()).map(|mask| mask.range());
        let mut found = self.find(text.as_bytes());
        found.extend(masks.filter(|mask| self.values().any(|value| value.len() == mask.len())));
        if found.is_empty() {
            return text.into();
        }

        found.sort_by_key(|range| range.start);
        let mut replaced = String::new();
        let mut done = 0;
        for range in found {
            if range.start > done || replaced.is_empty() {
                replaced.extend([&text[done..range.start], filler]);
            }
            done = done.max(range.end);
        }
        (replaced + &text[done..]).into()
    }

    /// Returns the places of all secrets that are no part of a name. They may overlap.
    pub fn find(&self, text: &[u8]) -> Vec<Range<usize>> {
        let mut found = Vec::new();
        for (value, spellings) in &self.values {
            let mut start = 0;
            while let Some(secret) = spellings.find_at(text, start) {
                if value.len() >= SHORTEST || is_whole_word(text, &secret.range()) {
                    found.push(secret.range());
                }
                start = secret.start() + 1;
            }
        }
        if !self.values.is_empty() {
            found.extend(self.find_cut(text));
        }
        for places in self.short_values.values() {
            let secrets = places.captures_iter(text).filter_map(|place| place.get(1));
            found.extend(secrets.map(|secret| secret.range()));
        }

        found.retain(|range| !self.is_in_name(text, range) && !is_in_own_name(text, range));
        found
    }

    /// Returns the places of what a shortened quote has left of a secret.
    fn find_cut(&self, text: &[u8]) -> Vec<Range<usize>> {
        static CUT: LazyLock<Regex> = LazyLock::new(|| expression(r"\xE2\x80\xA6"));

        let mut found = Vec::new();
        for cut in CUT.find_iter(text) {
            for value in self.values() {
                let parts = value.char_indices().map(|(at, _)| value.split_at(at));

                for (head, tail) in parts {
                    if head.len() >= SHORTEST_PART && text[..cut.start()].ends_with(head.as_bytes())
                    {
                        found.push(cut.start() - head.len()..cut.start());
                    }
                    if tail.len() >= SHORTEST_PART && text[cut.end()..].starts_with(tail.as_bytes())
                    {
                        found.push(cut.end()..cut.end() + tail.len());
                    }
                }
            }
        }
        found
    }

    fn is_in_name(&self, text: &[u8], secret: &Range<usize>) -> bool {
        let Ok(spelling) = std::str::from_utf8(&text[secret.clone()]) else {
            return false;
        };

        self.names.iter().any(|name| {
            name.match_indices(spelling).any(|(offset, _)| {
                let start = secret.start.checked_sub(offset);
                start.is_some_and(|start| text[start..].starts_with(name.as_bytes()))
            })
        })
    }
}

/// Returns true if no letter or digit adjoins these bytes. That of an escape, such as `\n` or `%20`, does not count.
fn is_whole_word(text: &[u8], word: &Range<usize>) -> bool {
    let begins_word = match text[..word.start] {
        [] | [.., b'\\', _] | [.., b'%', _, _] => true,
        [.., last] => !last.is_ascii_alphanumeric(),
    };
    begins_word && !text.get(word.end).is_some_and(u8::is_ascii_alphanumeric)
}

/// Returns true if a secret is a part of the name of a command, a flag, a finding or a report, or of a name in a known entry.
fn is_in_own_name(text: &[u8], secret: &Range<usize>) -> bool {
    const LONGEST: usize = 80;
    static BEGINNING: LazyLock<Regex> = LazyLock::new(|| {
        expression(
            r"(?:\b(?:first|parallel|serial|singleton|anytime|eventually|finally)_\w*|(?:^|\s)--(?:[a-z]+-)*|\bfindings/[a-z-]*|\b(?:system|variant|class|service) = (?:\x22|&quot;)[\w-]*)$",
        )
    });

    static END: LazyLock<Regex> = LazyLock::new(|| expression(r"^(?:-[0-9a-f]{4}|\.html|\.md)\b"));

    let is_word = text[secret.clone()].iter().all(u8::is_ascii_lowercase);
    let before = &text[secret.start.saturating_sub(LONGEST)..secret.start];
    let after = &text[secret.end..text.len().min(secret.end + LONGEST)];
    is_word && (BEGINNING.is_match(before) || END.is_match(after))
}

/// The length stays, because verdicts have offsets in logs.
fn with_asterisks(text: &[u8], secrets: Vec<Range<usize>>) -> Cow<'_, [u8]> {
    let mut masked = Cow::Borrowed(text);
    for secret in secrets {
        masked.to_mut()[secret].fill(b'*');
    }
    masked
}

fn as_text(text: &str, secrets: Vec<Range<usize>>) -> Cow<'_, str> {
    match with_asterisks(text.as_bytes(), secrets) {
        Cow::Borrowed(_) => text.into(),
        Cow::Owned(masked) => String::from_utf8_lossy(&masked).into_owned().into(),
    }
}

fn expression(text: &str) -> Regex {
    pattern::compile(text).expect("the tests use each expression")
}
