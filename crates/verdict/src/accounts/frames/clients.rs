//! Finds what clients read and wrote at each node during a frame.

use std::collections::BTreeMap;

use checker::Involved;

use crate::accounts::scene::position;
use crate::accounts::{Run, operations};
use crate::failures::operations::{value, words};
use crate::metrics::operations::only_reads;
use console::excerpt::shortened;
use records::result::account::{Frame, Part};
use records::result::failure::Detection;

/// Most operations at the end of a frame that the search reads.
const REACH: usize = 5_000;
/// Most characters of an operation.
const LONGEST: usize = 80;

/// Adds the last read and the last write at each node. An operation on the failure's key comes first, and then one that has ended.
pub(super) fn fill(run: &Run, detection: &Detection, frame: &mut Frame) {
    let history = &run.history;
    let all = history.operations();
    let columns = history.columns();
    let time_ns = frame.from_ns..=frame.to_ns;

    let begun = all.partition_point(|it| columns.time_ns(it.invoke()) <= frame.to_ns);
    let own = (begun.saturating_sub(REACH)..begun)
        .rev()
        .take_while(|number| time_ns.contains(&columns.time_ns(all[*number].invoke())));

    // The wrong reply may answer a request from an earlier frame.
    let wrong = detection.wrong.as_ref();
    let wrong = wrong.filter(|wrong| wrong.end_ns.is_some_and(|end| time_ns.contains(&end)));
    let wrong = wrong.and_then(|wrong| operations::number(run, wrong.invoke));

    let mut chosen = BTreeMap::new();
    for number in own.chain(wrong) {
        let operation = &all[number];
        let node = columns.node(columns.node_event(operation));
        let Some(node) = node.and_then(|node| position(node)) else {
            continue;
        };

        let is_read = only_reads(history.verb(operation), || {
            history.argument(operation).to_value()
        });
        let has_key = history.key(operation).map(|key| key.as_str()) == detection.key.as_deref();
        let end_ns = operation.complete().map(|event| columns.time_ns(event));
        let has_ended = end_ns.is_some_and(|end_ns| end_ns <= frame.to_ns);
        let rank = (Some(number) == wrong, has_key, has_ended, number);

        let best = chosen.entry((node, is_read)).or_insert(rank);
        *best = rank.max(*best);
    }

    for ((node, is_read), (_, _, has_ended, number)) in chosen {
        let Some(state) = frame.nodes.get_mut(node) else {
            continue;
        };
        let operation = Involved::new(history, number, false);
        let key = history.key(&all[number]);
        let outcome = match operation.outcome.as_str() {
            "ok" if has_ended => None,
            "fail" if has_ended => Some("failed"),
            _ => Some("no answer"),
        };

        if is_read {
            let result = match outcome {
                Some(outcome) => outcome.into(),
                None if operation.f == "read" => value(&operation.value),
                None => words(&operation),
            };
            state.parts.insert(Part::Read, shortened(&result, LONGEST));
            state
                .parts
                .extend(key.map(|key| (Part::Key, shortened(key, LONGEST))));
        } else {
            let key = key.map_or_default(|key| format!(" ({key})"));
            let write = shortened(&(words(&operation) + &key), LONGEST);
            let outcome = outcome.unwrap_or("acknowledged");
            state
                .parts
                .insert(Part::Write, format!("{write}: {outcome}"));
        }
    }
}
