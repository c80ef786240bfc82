//! Masks only the text in a format. Its field names, markup and scripts must work afterwards.

use std::borrow::Cow;
use std::ops::Range;
use std::path::Path;
use std::sync::LazyLock;

use regex::bytes::Regex;
use serde::Serialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::{Secrets, as_text, expression, with_asterisks};

/// Fields of JSON that identify something, or that a replay needs. All below them stays as it is.
const IDENTITIES: [&str; 9] = [
    "symptom",
    "circumstances",
    "plan",
    "parameters",
    "folder",
    "report",
    "log",
    "function",
    "key",
];

/// Fields of JSON that quote a program. In any other, a single lowercase word is one of Ordeal's own, such as `leader`.
const QUOTES: [&str; 19] = [
    "detail",
    "details",
    "error",
    "errors",
    "explanation",
    "file",
    "lines",
    "log_end",
    "message",
    "output",
    "path",
    "printed",
    "shown",
    "subject",
    "summary",
    "text",
    "value",
    "what",
    "words",
];

impl Secrets {
    /// Returns the content of a file with asterisks in place of each secret. Its name tells the format.
    pub fn masked_file<'a>(&self, name: &Path, content: &'a [u8]) -> Cow<'a, [u8]> {
        static TOML_NAMES: LazyLock<Regex> =
            LazyLock::new(|| expression(r"(?m)^\s*(?:\[[\w.-]+\]|[\w.-]+ *=)"));

        let secrets = match name.extension().and_then(|extension| extension.to_str()) {
            Some("json" | "jsonl") => self.find_in_json(content),
            Some("html" | "svg" | "xml") => self.find_in_markup(content),
            Some("toml") => self.find_outside(content, &TOML_NAMES),
            _ => self.find(content),
        };
        with_asterisks(content, secrets)
    }

    /// Masks lines for people. An entry for a file of known failures stays whole, because it has only names and a key.
    pub fn masked_output<'a>(&self, text: &'a str) -> Cow<'a, str> {
        static ENTRY: LazyLock<Regex> = LazyLock::new(|| {
            expression(
                r#"(?m)^(?:system|variant|class|service|what|exit|needs|faults|reason) = ["'\[].*"#,
            )
        });
        as_text(text, self.find_outside(text.as_bytes(), &ENTRY))
    }

    /// Masks the texts in JSON.
    pub fn masked_json<'a>(&self, json: &'a str) -> Cow<'a, str> {
        as_text(json, self.find_in_json(json.as_bytes()))
    }

    /// Masks the texts in a value.
    pub fn mask_in<T: Serialize + DeserializeOwned>(&self, value: &mut T) {
        if self.is_empty() {
            return;
        }

        let json = serde_json::to_string(value).unwrap_or_default();
        if let Cow::Owned(masked) = self.masked_json(&json)
            && let Ok(masked) = serde_json::from_str(&masked)
        {
            *value = masked;
        }
    }

    fn find_outside(&self, text: &[u8], kept: &Regex) -> Vec<Range<usize>> {
        let found = self.find(text);
        if found.is_empty() {
            return found;
        }

        let kept = Vec::from_iter(kept.find_iter(text).map(|kept| kept.range()));
        found
            .into_iter()
            .filter(|secret| !is_within(&kept, secret))
            .collect()
    }

    fn find_in_markup(&self, markup: &[u8]) -> Vec<Range<usize>> {
        static CODE: LazyLock<Regex> =
            LazyLock::new(|| expression(r"(?s)<script\b.*?</script>|<style\b.*?</style>|<[^<>]*>"));
        static LABEL: LazyLock<Regex> = LazyLock::new(|| {
            expression(
                r#"\s(?:title|aria-label|alt|value|data-[a-z-]+|message|name|classname)="([^"<>]*)""#,
            )
        });

        let mut found = self.find_outside(markup, &CODE);
        if !self.is_empty() {
            let labels = LABEL.captures_iter(markup).filter_map(|label| label.get(1));
            found.extend(labels.flat_map(|label| self.find_within(markup, label.range())));
        }
        found
    }

    fn find_in_json(&self, json: &[u8]) -> Vec<Range<usize>> {
        static TOKEN: LazyLock<Regex> =
            LazyLock::new(|| expression(r#""(?:[^"\\\n]|\\.)*"(?:\s*:)?|[{}]"#));
        if self.find(json).is_empty() {
            return Vec::new();
        }

        // The name of the current field in each open object.
        let mut fields: Vec<&[u8]> = Vec::new();
        let mut found = Vec::new();
        for token in TOKEN.find_iter(json) {
            match token.as_bytes() {
                b"{" => fields.push(b""),
                b"}" => drop(fields.pop()),
                [b'"', name @ .., b':'] => {
                    fields.pop();
                    fields.push(name.trim_ascii_end().strip_suffix(b"\"").unwrap_or(name));
                }
                string if is_text(&string[1..string.len() - 1], &fields) => {
                    found.extend(self.find_in_string(json, token.range()));
                }
                _ => {}
            }
        }
        found
    }

    /// `string` is the place of a string of JSON, with its quotes.
    fn find_in_string(&self, json: &[u8], string: Range<usize>) -> Vec<Range<usize>> {
        let inside = string.start + 1..string.end - 1;
        let quoted = &json[string];
        let found = self.find_within(quoted, 1..quoted.len() - 1);
        if found.is_empty() {
            return found;
        }

        // A mask may take half of an escape.
        if serde_json::from_slice::<IgnoredAny>(&with_asterisks(quoted, found)).is_err() {
            return vec![inside];
        }
        self.find_within(json, inside)
    }

    fn find_within(&self, text: &[u8], part: Range<usize>) -> Vec<Range<usize>> {
        let start = part.start;
        let found = self.find(&text[part]).into_iter();
        found
            .map(|secret| start + secret.start..start + secret.end)
            .collect()
    }
}

/// Returns true if a string below these fields may have come from a program.
fn is_text(string: &[u8], fields: &[&[u8]]) -> bool {
    let is_among = |names: &[&str], field: &[u8]| names.iter().any(|name| name.as_bytes() == field);

    // A crash state is among the circumstances of a failure, but only describes a program's calls.
    let mut own = fields
        .iter()
        .rev()
        .take_while(|field| **field != b"crash_state");
    if own.any(|field| is_among(&IDENTITIES, field)) {
        return false;
    }

    let is_word = string
        .iter()
        .all(|byte| byte.is_ascii_lowercase() || *byte == b'-');
    !is_word || fields.last().is_none_or(|field| is_among(&QUOTES, field))
}

/// `sorted` must not overlap.
fn is_within(sorted: &[Range<usize>], inner: &Range<usize>) -> bool {
    let next = sorted.partition_point(|outer| outer.end < inner.end);
    sorted
        .get(next)
        .is_some_and(|outer| outer.start <= inner.start)
}
