//! The table `[coverage]` of a system file, which says what counts as the database's own code.

use std::sync::Arc;

use sandbox::coverage::Rule;
use sandbox::failpoint::{ByName, OwnCode};
use serde::Deserialize;

use console::pattern::{self, Pattern};

/// Most patterns in a list, and most bytes of each. Each is tried on every function.
const MOST_PATTERNS: usize = 64;
const LONGEST_PATTERN: usize = 1000;

/// The table `[coverage]` of a system file. Each pattern is for the name of a function, of its part, or of its file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CodePatterns {
    /// Up to 64 regular expressions for functions, packages, source files, programs or libraries. Only matching code
    /// counts as the database's own code.
    own: NamePatterns,
    /// Regular expressions like those in `own`. Matching code never counts as the database's own code.
    ignore: NamePatterns,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(try_from = "Vec<String>")]
struct NamePatterns(Vec<Pattern>);

impl TryFrom<Vec<String>> for NamePatterns {
    type Error = String;

    fn try_from(texts: Vec<String>) -> Result<NamePatterns, String> {
        if texts.len() > MOST_PATTERNS || texts.iter().any(|text| text.len() > LONGEST_PATTERN) {
            return Err(format!(
                "a list has at most {MOST_PATTERNS} patterns of {LONGEST_PATTERN} bytes each; name whole packages or directories"
            ));
        }

        let mut patterns = Vec::new();
        for text in texts {
            if pattern::compile(&text).is_ok_and(|regex| regex.is_match(b"")) {
                return Err(format!(
                    "'{text}' matches an empty name; give a part of the name of a function, package or file"
                ));
            }
            patterns.push(Pattern::try_from(text)?);
        }
        Ok(NamePatterns(patterns))
    }
}

impl NamePatterns {
    fn rules(&self, kind: fn(String) -> Rule) -> Vec<(Rule, ByName)> {
        let rule = |pattern: &Pattern| {
            Some((
                kind(pattern.as_str().into()),
                any_of(vec![pattern.clone()])?,
            ))
        };
        self.0.iter().filter_map(rule).collect()
    }
}

impl CodePatterns {
    pub(crate) fn into_own_code(self) -> OwnCode {
        let texts = [&self.own.0, &self.ignore.0]
            .map(|patterns| patterns.iter().map(Pattern::as_str).collect::<Vec<_>>());
        let identity = format!("{texts:?}");

        OwnCode {
            rules: [self.own.rules(Rule::Own), self.ignore.rules(Rule::Ignore)].concat(),
            own: any_of(self.own.0),
            ignore: any_of(self.ignore.0),
            identity,
        }
    }
}

fn any_of(patterns: Vec<Pattern>) -> Option<ByName> {
    if patterns.is_empty() {
        return None;
    }
    Some(Arc::new(move |name: &str| {
        (patterns.iter()).any(|pattern| pattern.is_match(name.as_bytes()))
    }))
}

#[test]
fn patterns_have_limits() {
    let list = |count: usize, bytes: usize| NamePatterns::try_from(vec!["a".repeat(bytes); count]);

    assert!(list(MOST_PATTERNS, 1).is_ok() && list(1, LONGEST_PATTERN).is_ok());
    assert!(list(MOST_PATTERNS + 1, 1).is_err() && list(1, LONGEST_PATTERN + 1).is_err());
    assert!(list(1, 0).is_err());
}
