//! Unique ids: no two requests get the same one.

use crate::anomaly::AnomalyKind;
use crate::invariants::part::{Finding, Outcome, Part, Tally};
use crate::models::container::Items;
use crate::words::count;

/// O(size of the ids).
pub(super) fn judge(part: &Part<'_>) -> Result<Outcome, String> {
    if !part.history.initial().is_null() {
        return Err("a source of ids holds nothing at first".into());
    }
    // The first operation that got each id. Ids are numbered in that order.
    let (mut ids, mut firsts) = (Items::default(), Vec::new());
    let (mut all, mut duplicates) = (0, Tally::default());
    for (number, call) in part.all() {
        if call.verb() != "generate" {
            return call.unknown_verb("a source of ids knows generate");
        }
        let Some(id) = call.answer() else { continue };
        all += 1;
        match firsts.get(ids.number(id) as usize) {
            None => firsts.push(number),
            Some(first) => duplicates.add(|| Finding {
                anomaly: AnomalyKind::DuplicateId,
                operations: vec![*first, number],
                reason: "Both got the same id.".into(),
            }),
        }
    }
    let ids = count(all, "id");
    Ok(
        Outcome::invalid(duplicates.of(&ids)).unwrap_or_else(|| match all {
            0 => Outcome::unknown("no request got an id".into()),
            _ => Outcome::valid(format!("no duplicate among {ids}")),
        }),
    )
}
