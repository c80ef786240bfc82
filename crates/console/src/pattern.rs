//! Regular expressions in the files of users.

use regex::bytes::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};

/// Regular expression that a part of a line must match.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Pattern(Regex);

impl TryFrom<String> for Pattern {
    type Error = String;

    fn try_from(text: String) -> Result<Pattern, String> {
        let regex = compile(&text).map_err(|error| {
            let error = error.to_string();
            let why = error.lines().last().unwrap_or_default();
            let why = why.trim_start_matches("error: ");
            let advice = if why.contains("Unicode") {
                "classes cover only ASCII, so write (ä|ö) for [äö]"
            } else {
                "escape special characters with \\"
            };
            format!("'{text}' is no regular expression: {why}; {advice}")
        })?;
        match regex.is_match(b"") {
            true => Err(format!(
                "'{text}' matches an empty line; name some words of the line"
            )),
            false => Ok(Pattern(regex)),
        }
    }
}

impl From<Pattern> for String {
    fn from(pattern: Pattern) -> String {
        pattern.as_str().into()
    }
}

impl Pattern {
    /// Returns true if a part of the line matches.
    pub fn is_match(&self, line: &[u8]) -> bool {
        self.0.is_match(line)
    }

    /// Returns the part of a line that the group with this name matches.
    pub fn group(&self, line: &[u8], name: &str) -> Option<String> {
        let part = self.0.captures(line)?.name(name)?;
        Some(String::from_utf8_lossy(part.as_bytes()).into())
    }

    /// Returns the expression as the user wrote it.
    pub fn as_str(&self) -> &str {
        self.0.as_str()
    }
}

/// Compiles an expression for bytes, which needs no Unicode tables.
///
/// # Errors
/// It is malformed or too large.
pub fn compile(pattern: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(pattern).unicode(false).build()
}
