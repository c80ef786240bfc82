//! Coverage in a few lines.

use std::cmp::Reverse;

use crate::campaign::code::gaps;
use crate::units::{count, counted, shortened};
use verdict::findings::Night;
use verdict::findings::coverage::{Listing, Part, Tally};

const MOST_LINES: usize = 3;
/// Most names in a line, and the length of each.
const MOST_NAMED: usize = 3;
const LONGEST_NAME: usize = 100;

/// Returns at most three lines, however many programs ran.
pub fn coverage_lines(night: &Night) -> Vec<String> {
    let listings = night.coverage.listings();
    let gaps = some_of(gaps(night), "; ").map(|gaps| format!("coverage not measured: {gaps}"));

    let lines = [
        totals(&listings),
        new_functions(&listings),
        largest_parts(&listings),
    ];
    let room = MOST_LINES - usize::from(gaps.is_some());
    lines.into_iter().flatten().take(room).chain(gaps).collect()
}

fn totals(listings: &[Listing<'_>]) -> Option<String> {
    let names = listings
        .iter()
        .map(|listing| listing.build.program.name.clone());
    let all: Tally = listings.iter().map(|listing| listing.all).sum();

    let mut reached = format!("{} reached", counted(all.reached, "function"));
    if listings.iter().any(|listing| listing.build.earlier_s > 0) {
        let gains = listings
            .iter()
            .map(|listing| listing.gained_after(listing.build.earlier_s));
        reached += &format!(" ({} first tonight)", count(gains.sum()));
    }

    Some(format!(
        "coverage of {}: {reached}, {} never reached, {} unknown",
        some_of(names.collect(), ", ")?,
        count(all.unreached),
        count(all.unknown)
    ))
}

fn new_functions(listings: &[Listing<'_>]) -> Option<String> {
    let new: Tally = listings.iter().filter_map(|listing| listing.new).sum();
    let unreached = listings.iter().flat_map(|listing| listing.new_unreached());
    let names = unreached.map(|function| shortened(&function.name, LONGEST_NAME));

    let mut line = format!(
        "  new in this build: {} reached, {} unknown, {} never reached",
        count(new.reached),
        count(new.unknown),
        count(new.unreached)
    );
    line.extend(some_of(names.collect(), ", ").map(|names| format!(": {names}")));
    (new.total() > 0).then_some(line)
}

fn largest_parts(listings: &[Listing<'_>]) -> Option<String> {
    let mut parts: Vec<&Part<'_>> = listings.iter().flat_map(|listing| &listing.parts).collect();

    // A program without debug information has no unreached functions.
    let is_stripped = listings.first()?.build.program.is_stripped;
    let heading = if is_stripped {
        "unknown without debug information"
    } else {
        "never reached"
    };
    let size = |tally: Tally| {
        if is_stripped {
            tally.unknown
        } else {
            tally.unreached
        }
    };
    parts.retain(|part| size(part.tally) > 0);
    parts.sort_by_key(|part| Reverse(size(part.tally)));

    let largest = parts.iter().take(MOST_NAMED).map(|part| {
        let name = shortened(part.name, LONGEST_NAME);
        let preposition = if name.starts_with("near ") { "" } else { "in " };
        format!("{} {preposition}{name}", count(size(part.tally)))
    });
    Some(format!(
        "  {heading}: {}",
        some_of(largest.collect(), ", ")?
    ))
}

/// Returns the first names, and counts the others. `None` without names.
fn some_of(mut names: Vec<String>, separator: &str) -> Option<String> {
    if names.len() > MOST_NAMED {
        let others = names.split_off(MOST_NAMED);
        names.push(format!("and {} more", count(others.len() as u64)));
    }
    (!names.is_empty()).then(|| names.join(separator))
}
