//! Proves most valid histories in linear time, by finding one order of their operations.
//!
//! It guesses that the changes of each key took effect in the order of their invocations. A scan then lies between the change
//! that it saw and the next change of that key. A wrong guess proves nothing, and leaves the history to the general checks.

use std::collections::HashSet;

use checker::{History, Operation, Outcome};
use smol_str::SmolStr;

use super::sightings::{Key, NEVER, Sighting, deletes};

/// An operation, or one key of a scan that need not be a snapshot. The times are positions of events.
struct Point {
    earliest: usize,
    deadline: usize,
    /// Number of the points that must come before this point, and are not yet placed.
    awaited: usize,
    followers: Vec<usize>,
}

impl Point {
    fn of(operation: &Operation) -> Point {
        let is_ok = operation.outcome == Outcome::Ok;
        Point {
            earliest: operation.invoke(),
            deadline: operation.complete().filter(|_| is_ok).unwrap_or(NEVER),
            awaited: 0,
            followers: Vec::new(),
        }
    }
}

/// Looks for an order that respects real time and explains the sightings. `None` if the guess gives no such order.
///
/// The order leaves out each sighting that fits several states of its key. Returns those keys, which still need a check.
pub(super) fn unproved_keys<'a>(
    history: &History,
    keys: &[Key<'_>],
    sightings: &[Sighting<'a>],
    are_snapshots: bool,
) -> Option<HashSet<&'a SmolStr>> {
    let mut points = Vec::from_iter(history.operations().iter().map(Point::of));
    for [earlier, later] in keys.iter().flat_map(|key| key.changes.array_windows()) {
        connect(&mut points, earlier.number, later.number);
    }

    let mut unproved = HashSet::new();
    for sighting in sightings {
        let scan = &history.operations()[sighting.number];
        let begun = sighting.key.changes_until_end_of(scan);
        let seen = begun.iter().rposition(|it| it.value == sighting.value);

        match (sighting.value, seen) {
            (Some(_), None) => return None,
            // The key may be not yet inserted, or deleted by another operation.
            (None, Some(_)) if deletes(begun) > 1 || !sighting.key.has_changed_before(scan) => {
                unproved.insert(sighting.key.name);
                continue;
            }
            _ => {}
        }

        let mut reader = sighting.number;
        if !are_snapshots {
            reader = points.len();
            points.push(Point::of(scan));
        }
        let changes = &sighting.key.changes;
        if let Some(seen) = seen {
            connect(&mut points, changes[seen].number, reader);
        }
        if let Some(next) = changes.get(seen.map_or(0, |seen| seen + 1)) {
            connect(&mut points, reader, next.number);
        }
    }
    can_place_all(points).then_some(unproved)
}

fn connect(points: &mut [Point], earlier: usize, later: usize) {
    points[earlier].followers.push(later);
    points[later].awaited += 1;
}

/// Places each point as early as it can be. Returns false if a point then misses its deadline, or is part of a cycle.
fn can_place_all(mut points: Vec<Point>) -> bool {
    let mut ready = Vec::from_iter((0..points.len()).filter(|at| points[*at].awaited == 0));

    while let Some(placed) = ready.pop() {
        let time = points[placed].earliest;
        for follower in std::mem::take(&mut points[placed].followers) {
            let point = &mut points[follower];
            point.earliest = point.earliest.max(time);
            point.awaited -= 1;
            if point.awaited == 0 {
                ready.push(follower);
            }
        }
    }
    (points.iter()).all(|point| point.awaited == 0 && point.earliest < point.deadline)
}
