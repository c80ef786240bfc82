//! Sorts the functions of a build into reached, unreached and unknown, and counts them by part and over time.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use sandbox_types::coverage::Function;
use serde::Serialize;

use crate::findings::coverage::BuildCoverage;

/// Coverage of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    Reached,
    /// It has not run.
    Unreached,
    /// It may have run unseen: inlined into another function, or in a process that was not measured.
    Unknown,
}

/// Numbers of functions.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Tally {
    pub reached: u64,
    pub unreached: u64,
    pub unknown: u64,
}

impl Tally {
    pub fn total(self) -> u64 {
        self.reached + self.unreached + self.unknown
    }

    fn count(&mut self, status: Status) {
        match status {
            Status::Reached => self.reached += 1,
            Status::Unreached => self.unreached += 1,
            Status::Unknown => self.unknown += 1,
        }
    }
}

impl std::iter::Sum for Tally {
    fn sum<I: Iterator<Item = Tally>>(tallies: I) -> Tally {
        tallies.fold(Tally::default(), |sum, tally| Tally {
            reached: sum.reached + tally.reached,
            unreached: sum.unreached + tally.unreached,
            unknown: sum.unknown + tally.unknown,
        })
    }
}

/// A package, module or source file.
#[derive(Clone, Copy)]
pub struct Part<'a> {
    pub name: &'a str,
    pub tally: Tally,
}

/// All that the page, the terminal and `coverage.json` say about a build.
pub struct Listing<'a> {
    pub build: &'a BuildCoverage,
    /// In the order of the program's own list.
    pub functions: Vec<(&'a Function, Status)>,
    pub all: Tally,
    /// The functions that the build before it did not have. `None` if there is none to compare with.
    pub new: Option<Tally>,
    /// Those with the most unreached functions come first.
    pub parts: Vec<Part<'a>>,
    /// Each second in which a function first ran, with the number reached by then.
    pub curve: Vec<(u32, u64)>,
}

impl<'a> Listing<'a> {
    /// `has_gap` is true if a process of the program was not measured. That one may have run anything.
    pub(super) fn of(build: &'a BuildCoverage, has_gap: bool) -> Listing<'a> {
        let mut functions = Vec::new();
        let mut new = Tally::default();
        let mut by_part: BTreeMap<&str, Tally> = BTreeMap::new();
        let mut by_second: BTreeMap<u32, u64> = BTreeMap::new();

        for function in &build.program.functions {
            let status = if let Some(second) = build.reached.get(&function.name) {
                *by_second.entry(*second).or_default() += 1;
                Status::Reached
            } else if function.is_certain && !has_gap {
                Status::Unreached
            } else {
                Status::Unknown
            };

            functions.push((function, status));
            by_part.entry(&function.part).or_default().count(status);
            if build.is_new(function) {
                new.count(status);
            }
        }

        let mut parts: Vec<Part<'a>> = by_part
            .into_iter()
            .map(|(name, tally)| Part { name, tally })
            .collect();
        parts.sort_by_key(|part| Reverse((part.tally.unreached, part.tally.unknown)));

        let curve = by_second
            .into_iter()
            .scan(0, |sum: &mut u64, (second, more)| {
                *sum += more;
                Some((second, *sum))
            });
        Listing {
            build,
            functions,
            all: parts.iter().map(|part| part.tally).sum(),
            new: build.new.is_some().then_some(new),
            parts,
            curve: curve.collect(),
        }
    }

    pub fn with_status(&self, wanted: Status) -> impl Iterator<Item = &'a Function> {
        let functions = self.functions.iter();
        functions
            .filter(move |(_, status)| *status == wanted)
            .map(|(function, _)| *function)
    }

    /// Returns the new functions that have not run, the largest first.
    pub fn new_unreached(&self) -> Vec<&'a Function> {
        let unreached = self.with_status(Status::Unreached);
        let mut new: Vec<&Function> = unreached
            .filter(|function| self.build.is_new(function))
            .collect();
        new.sort_by_key(|function| Reverse(function.bytes));
        new
    }

    /// Returns the number of functions that first ran after this second.
    pub fn gained_after(&self, second: u32) -> u64 {
        let before = self.curve.iter().rfind(|(at, _)| *at <= second);
        self.all.reached - before.map_or(0, |(_, reached)| *reached)
    }
}
