//! Finds lost writes: a later write has no higher revision.

use std::collections::HashMap;

use checker::{History, Kind};

use super::{Seen, values};

/// Returns each write that contradicts an earlier one, after that one, and whether that one had ended before it began.
/// Two writes contradict each other if both have the same revision, or if the later one has a lower one. O(n log n).
///
/// Only the writes count for whose acknowledgement `must_stay` returns true.
pub(super) fn lost(
    history: &History,
    must_stay: impl Fn(usize) -> bool,
) -> Vec<(Seen, Seen, bool)> {
    let columns = history.columns();
    // The write with the highest revision of all that have ended.
    let mut newest: Option<Seen> = None;
    // For each client the value of `newest` when it began its operation.
    let mut before = HashMap::new();
    let (mut writes, mut found) = (Vec::new(), Vec::new());
    for event in 0..columns.len() {
        if columns.kind(event) == Kind::Invoke {
            before.insert(columns.process(event), newest);
            continue;
        }
        let known = before.remove(&columns.process(event)).flatten();
        let write = Seen::at(history, event)
            .filter(|_| values::is_write(history, event) && must_stay(event));
        let Some(write) = write else {
            continue;
        };
        let earlier = known.filter(|earlier| earlier.revision >= write.revision);
        found.extend(earlier.map(|earlier| (earlier, write, true)));
        if earlier.is_none() {
            writes.push(write);
        }
        newest = newest.max(Some(write));
    }
    writes.sort_unstable();
    let same = writes.windows(2).filter_map(|pair| match pair {
        [a, b] if a.revision == b.revision => Some((*a, *b, false)),
        _ => None,
    });
    found.extend(same);
    found.sort_unstable_by_key(|(_, later, _)| later.event);
    found
}
