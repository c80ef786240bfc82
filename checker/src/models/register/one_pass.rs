//! Converts all keys of a long history in one pass over its operations.
//!
//! To convert one key after the other is to cross the whole history once for each key. That is slow if the history does
//! not fit into the processor's cache, and very slow if it lies in a file.

use std::sync::{Mutex, PoisonError};

use super::{Action, INITIAL, Interned, Key, Part, Reducer};
use crate::hash::Map;
use crate::history::History;
use crate::limits::Meter;
use crate::parallel;

/// Least numbers of operations and of keys for which one pass is worth the memory for all steps.
const WORTH_IT: (usize, usize) = (1 << 19, 16);

/// Returns true if [`each_part`] should convert these keys.
pub(super) fn suits(history: &History, keys: &[Key]) -> bool {
    let operations: usize = keys.iter().map(|(_, numbers)| numbers.len()).sum();
    // The sum differs if some keys are not wanted, or if operations without a key belong to each.
    operations >= WORTH_IT.0
        && keys.len() >= WORTH_IT.1
        && operations == history.operations().len()
        && (history.operations().iter()).all(|operation| history.key(operation).is_some())
}

/// Does the same as [`super::each_part`]. Each operation must belong to exactly one of `keys`. O(operations).
pub(super) fn each_part<R: Send>(
    history: &History,
    keys: Vec<Key>,
    meter: &Meter<'_>,
    work: impl Fn(Part, usize, &Meter<'_>) -> R + Sync,
) -> Result<Vec<R>, String> {
    let parts = convert(history, keys)?.into_iter();
    let parts: Vec<_> = (parts.map(|part| (part.steps.len(), Mutex::new(part)))).collect();
    let size = |(size, _): &(usize, Mutex<Part>)| *size;
    let threads = parallel::worth(parts.iter().map(size), meter);
    let judge = |numbers: &mut _, (_, part): &(usize, Mutex<Part>), meter: &Meter<'_>| {
        let mut part = std::mem::take(&mut *part.lock().unwrap_or_else(PoisonError::into_inner));
        renumber(&mut part, numbers);
        work(part, threads, meter)
    };
    let results = parallel::each(&parts, size, meter, Map::default, judge, |_| false);
    Ok(results.into_iter().flatten().collect())
}

/// Returns the parts of the keys. Their values are numbered across all keys.
fn convert(history: &History, keys: Vec<Key>) -> Result<Vec<Part>, String> {
    let (columns, operations) = (history.columns(), history.operations());
    let key_number = |number: usize| columns.key_number(operations[number].invoke()) as usize;
    let mut places = vec![0; columns.key_numbers()];
    let mut parts = Vec::with_capacity(keys.len());
    for (key, numbers) in keys {
        places[key_number(numbers[0] as usize)] = parts.len();
        parts.push(Part::for_key(key, numbers.len()));
    }
    let mut reducer = Reducer::of(history);
    reducer.begin();
    for (number, operation) in operations.iter().enumerate() {
        let part = &mut parts[places[key_number(number)]];
        reducer.add(history, part, number as u32, operation)?;
    }
    Ok(parts)
}

/// Numbers the values of a part from 1, because the engines have tables with a row for each number.
fn renumber(part: &mut Part, numbers: &mut Map<Interned, Interned>) {
    numbers.clear();
    numbers.insert(INITIAL, INITIAL);
    let mut new = |value| {
        let next = numbers.len() as Interned;
        *numbers.entry(value).or_insert(next)
    };
    for step in &mut part.steps {
        step.action = match step.action {
            Action::Read(value) => Action::Read(new(value)),
            Action::Differs(value) => Action::Differs(new(value)),
            Action::Write(value) => Action::Write(new(value)),
            Action::Cas(old, value) => Action::Cas(new(old), new(value)),
            Action::Impossible => Action::Impossible,
        };
    }
    part.values = numbers.len();
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::{Value, json};

    use super::super::{by_key, parts};
    use super::*;
    use crate::history::{Event, Kind, Process};
    use crate::limits::NO_END;

    /// Returns a history of operations that are given as key, verb, outcome and two values.
    fn history(operations: &[(u8, usize, usize, usize, usize)]) -> History {
        let values = [
            Value::Null,
            json!(1),
            json!(2),
            json!(-3),
            json!("a"),
            json!([1, 2, 3]),
        ];
        let mut events = Vec::new();
        for (process, &(key, verb, outcome, first, second)) in (0..).zip(operations) {
            let (first, second) = (&values[first], &values[second]);
            let (f, value) = [
                ("read", first.clone()),
                ("write", first.clone()),
                ("cas", json!([first, second])),
            ][verb]
                .clone();
            for kind in [Kind::Invoke, [Kind::Ok, Kind::Fail, Kind::Info][outcome]] {
                let (index, process) = (events.len() as u64, Process::Client(process));
                events.push(Event {
                    key: Some(format!("k{key}").into()),
                    current: (kind == Kind::Fail && key > 1).then(|| second.clone()),
                    ..Event::new(index, process, kind, f, value.clone())
                });
            }
        }
        History::new(events).unwrap()
    }

    proptest! {
        #[test]
        fn one_pass_gives_the_parts_of_a_pass_for_each_key(
            operations in prop::collection::vec((0..4_u8, 0..3_usize, 0..3_usize, 0..6_usize, 0..6_usize), 0..60),
        ) {
            let history = history(&operations);
            let (keys, meter) = (by_key(&history).unwrap(), Meter::new(NO_END));
            let found = each_part(&history, keys, &meter, |part, _, _| part).unwrap();
            let expected = parts(&history).unwrap();
            prop_assert_eq!(found.len(), expected.len());
            for (found, expected) in found.iter().zip(&expected) {
                prop_assert_eq!(
                    (&found.key, found.operations, found.unknown, found.steps.len()),
                    (&expected.key, expected.operations, expected.unknown, expected.steps.len())
                );
                // The numbers may differ, but they must stand for the same values.
                let mut pairs = vec![(INITIAL, INITIAL)];
                for (one, other) in found.steps.iter().zip(&expected.steps) {
                    prop_assert_eq!(super::super::Step { action: other.action, ..*one }, *other);
                    prop_assert_eq!(std::mem::discriminant(&one.action), std::mem::discriminant(&other.action));
                    pairs.extend(one.action.needs().zip(other.action.needs()));
                    pairs.extend(one.action.installs().zip(other.action.installs()));
                }
                for (a, b) in &pairs {
                    prop_assert!((*a as usize) < found.values);
                    prop_assert!(pairs.iter().all(|(c, d)| (a == c) == (b == d)));
                }
            }
        }
    }
}
