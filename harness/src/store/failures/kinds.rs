//! Failures of many runs, grouped by their symptoms.

use std::collections::BTreeMap;

use crate::store::failures::{Entry, Known, RunFailure};

/// Failures that need the same entry.
pub struct Kind<'a> {
    /// The first one.
    pub signature: &'a RunFailure,
    /// Entry that makes it known. `None` if it is new.
    pub known: Option<&'a Entry>,
    /// Positions of the runs that have it. There is at least one.
    pub runs: Vec<usize>,
}

/// All kinds of failure in some runs.
pub struct Kinds<'a> {
    /// The kinds: first the new ones, and among them first the frequent ones.
    pub all: Vec<Kind<'a>>,
    /// Known failures that no run had.
    pub unused: Vec<&'a Entry>,
    runs: usize,
}

impl<'a> Kinds<'a> {
    /// Groups the failures. `runs` has those of each run.
    pub fn of(known: &'a Known, runs: impl Iterator<Item = &'a [RunFailure]>) -> Kinds<'a> {
        let runs: Vec<&[RunFailure]> = runs.collect();
        let mut groups = BTreeMap::new();
        for (position, failures) in runs.iter().enumerate() {
            for signature in *failures {
                // An entry with a pattern or versions may excuse only some failures of one name.
                let known = known.entry(signature);
                let key = (
                    signature.circumstances.full_system(),
                    &signature.symptom,
                    known.map(|entry| entry.begins_at),
                );
                let kind = groups.entry(key).or_insert(Kind {
                    signature,
                    known,
                    runs: Vec::new(),
                });
                if kind.runs.last() != Some(&position) {
                    kind.runs.push(position);
                }
            }
        }
        let unused = known.unused(runs.iter().copied().flatten());
        let mut all: Vec<Kind<'_>> = groups.into_values().collect();
        all.sort_by_key(|kind| (kind.known.is_some(), std::cmp::Reverse(kind.runs.len())));
        let runs = runs.len();
        Kinds { all, unused, runs }
    }

    /// Returns `3 kinds of failure in 40 runs, 1 of them new`. `None` without failures.
    pub fn sentence(&self) -> Option<String> {
        let new = self.all.iter().filter(|kind| kind.known.is_none()).count();
        let runs = match self.runs {
            1 => "1 run".into(),
            runs => format!("{runs} runs"),
        };
        Some(match (self.all.len(), new) {
            (0, _) => return None,
            (1, 0) => format!("1 kind of failure in {runs}, and it is known"),
            (1, _) => format!("1 kind of failure in {runs}, and it is new"),
            (all, 0) => format!("{all} kinds of failure in {runs}, none of them new"),
            (all, new) => format!("{all} kinds of failure in {runs}, {new} of them new"),
        })
    }
}

impl Kind<'_> {
    /// Returns `new` or `known`.
    pub fn word(&self) -> &'static str {
        self.known.map_or("new", |_| "known")
    }
}
