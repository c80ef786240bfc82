//! The content of `coverage.json`.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use verdict::findings::Night;
use verdict::findings::coverage::{Listing, Status};

/// Returns the content of the file. `None` if the night did not try to measure.
pub fn coverage_json(night: &Night) -> Option<Value> {
    night.measures_coverage().then(|| {
        let mut file = json!({
            "format": records::Format::OF_LISTS,
            "not_measured": night.coverage.not_measured,
            "unmeasured_runs": night.unmeasured_runs(),
        });
        file["programs"] = night.coverage.listings().iter().map(program).collect();
        file
    })
}

fn program(listing: &Listing<'_>) -> Value {
    let build = listing.build;
    let names = |status| -> Vec<&String> {
        listing
            .with_status(status)
            .map(|function| &function.name)
            .collect()
    };

    let mut by_part: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut hints = BTreeMap::new();
    let mut new = Vec::new();
    let mut first_tonight = Vec::new();
    for function in &build.program.functions {
        by_part
            .entry(&function.part)
            .or_default()
            .push(&function.name);
        if !function.hint.is_empty() {
            hints.insert(&function.name, &function.hint);
        }
        if build.first_ran_tonight(function) {
            first_tonight.push(&function.name);
        }
        if build.is_new(function) {
            new.push(&function.name);
        }
    }

    let parts: Vec<Value> = listing
        .parts
        .iter()
        .map(|part| json!({"name": part.name, "counts": part.tally, "functions": by_part[part.name]}))
        .collect();
    let new_unreached: Vec<&String> = listing
        .new_unreached()
        .into_iter()
        .map(|function| &function.name)
        .collect();

    json!({
        "name": build.program.name,
        "build": build.program.build,
        "reached": names(Status::Reached),
        "unreached": names(Status::Unreached),
        "unknown": names(Status::Unknown),
        "first_tonight": first_tonight,
        "new": listing.new.map(|_| &new),
        "new_unreached": listing.new.map(|_| &new_unreached),
        "parts": parts,
        "hints": hints,
        "folded": build.program.folded,
        "stripped": build.program.is_stripped,
        "seconds": build.measured_s(),
        "earlier_seconds": build.earlier_s,
        "earlier_gap": build.had_gap,
        "curve": listing.curve,
    })
}
