//! Sets up what the tracers of a run know of the programs under test, and where they note the functions that run.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use sandbox::coverage::{Reason, Rule};
use sandbox::failpoint::{ByName, Catalog, Failpoints, OwnCode};
use serde::Deserialize;

use crate::Cluster;
use util::pattern::{self, Pattern};

/// Most patterns in a list, and most bytes of each. Each is tried on every function.
const MOST_PATTERNS: usize = 64;
const LONGEST_PATTERN: usize = 1000;

/// The table `[coverage]` of a system file. Each pattern is for the name of a function, of its part, or of its file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct CodePatterns {
    /// Only this code counts: up to 64 regular expressions for functions, packages, source files, programs or libraries.
    own: NamePatterns,
    /// Code that never counts, in the same form.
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
    fn into_own_code(self) -> OwnCode {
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

impl Cluster {
    /// Returns the time that the run has spent on reading the functions of programs. It is not the database's.
    pub fn reading_time(&self) -> Duration {
        self.tracing.catalog.reading_time()
    }

    /// Measures coverage as another cluster of the run does.
    pub(super) fn with_coverage_of(mut self, other: &Cluster) -> Cluster {
        self.tracing.catalog = other.tracing.catalog.clone();
        self.tracing.measures = other.tracing.measures;
        self
    }

    /// Notes in `folder`, if there is one, which functions the nodes reach. `programs` are under test. They are read now, so
    /// that neither a start nor a failpoint waits for that.
    pub fn with_coverage<'a>(
        mut self,
        folder: Option<&Path>,
        programs: impl IntoIterator<Item = &'a Path>,
    ) -> Cluster {
        let own_code = self.profile().code_patterns.clone().into_own_code();
        let catalog = Arc::new(Catalog::new(own_code, folder.map(Path::to_path_buf)));
        self.tracing.catalog = catalog.clone();
        if folder.is_none() {
            programs.into_iter().for_each(|path| catalog.expect(path));
            return self;
        }

        let problem = if self.profile().declines_tracing {
            Some(Reason::Declined)
        } else {
            Failpoints::problem().map(|_| Reason::NoPtrace)
        };
        self.tracing.measures = problem.is_none();
        if self.tracing.measures
            && let Ok(watch) = Failpoints::new(None)
                .with_catalog(catalog.clone())
                .measure()
        {
            self.addresses.measure_tools(watch);
        }

        for program in programs {
            let name = program.file_name().unwrap_or_default().to_string_lossy();
            match problem {
                Some(reason) => catalog.add_gap(&name, reason),
                None => catalog.expect(program),
            }
        }
        self
    }
}

#[test]
fn patterns_have_limits() {
    let list = |count: usize, bytes: usize| NamePatterns::try_from(vec!["a".repeat(bytes); count]);

    assert!(list(MOST_PATTERNS, 1).is_ok() && list(1, LONGEST_PATTERN).is_ok());
    assert!(list(MOST_PATTERNS + 1, 1).is_err() && list(1, LONGEST_PATTERN + 1).is_err());
    assert!(list(1, 0).is_err());
}
