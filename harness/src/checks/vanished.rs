//! Points out an overwrite that broke off just before its key vanished.
//!
//! A store that cleans up after such a write may drop the old value with the new one. The contradiction itself needs
//! only the first write of the key and a read, and so hides this.

use std::time::Duration;

use checker::{History, Involved, Operation, Outcome, Verdict, Violation};

use crate::checks::Input;
use crate::util::clock::nanos;

/// Longest time for which clients may still find a value after the overwrite has broken off.
const SOON: Duration = Duration::from_secs(1);
/// The same for a database whose replicas go on with a write that has failed. One may be paused or cut off meanwhile.
const SOON_WITH_PARTIAL_WRITES: Duration = Duration::from_secs(60);

/// Error of a client that has stopped waiting, and closed its connection.
const TIMED_OUT: &str = "timed out";

/// Adds a line to each violation that shows such a key.
pub(super) fn point_out(verdict: &mut Verdict, input: &Input<'_>) {
    let soon = if input.allowances.partial_writes {
        SOON_WITH_PARTIAL_WRITES
    } else {
        SOON
    };

    for violation in &mut verdict.violations {
        if let Some(remark) = remark(&input.run.history, violation, soon) {
            violation.explanation += &format!("\n{remark}");
        }
    }
}

fn remark(history: &History, violation: &Violation, soon: Duration) -> Option<String> {
    let key = violation.key.as_ref()?;
    let is_absent = |read: &&Involved| read.f == "read" && read.essential && read.value.is_null();
    let absent = violation.operations.iter().rfind(is_absent)?.complete? as usize;

    let before = history.operations().iter();
    let before = before.take_while(|operation| operation.invoke() < absent);
    let on_key = Vec::from_iter(before.filter(|operation| history.key(operation) == Some(key)));
    let is_plain = |operation: &&Operation| {
        ["read", "write", "cas"].contains(&history.verb(operation).as_str())
    };
    if !on_key.iter().all(is_plain) {
        return None;
    }

    // The key vanished between the last operation that shows a value, and the first read after it that finds none.
    let answered = || {
        on_key.iter().filter(|operation| {
            operation.outcome == Outcome::Ok && operation.complete() <= Some(absent)
        })
    };
    let present = answered().rfind(|operation| !history.value(operation).is_null())?;
    let gone = answered()
        .filter(|operation| history.value(operation).is_null())
        .filter_map(|operation| operation.complete())
        .filter(|end| *end > present.invoke())
        .min()?;

    let time_ns = |event| history.columns().time_ns(event);
    let (overwrite, ended) = on_key
        .iter()
        .filter(|operation| operation.outcome == Outcome::Info && operation.invoke() < gone)
        .filter(|operation| history.verb(operation) != "read")
        .filter_map(|operation| Some((operation, operation.complete()?)))
        .filter(|(_, ended)| time_ns(*ended) + nanos(soon) >= time_ns(present.invoke()))
        .max_by_key(|(_, ended)| (*ended < gone, *ended))?;

    let what = match history.columns().error(ended).map(|error| error.as_str()) {
        Some(TIMED_OUT) | None => "a client hung up without a reply".into(),
        Some(error) => format!("a client got the error \"{error}\""),
    };
    let value = history.argument(overwrite).to_value();
    let moment = |event| format!("{:.3} s", time_ns(event) as f64 / 1e9);
    Some(format!(
        "Nobody deleted {key}, but it had vanished by {}, with an overwrite that broke off: at {}, {what} while it overwrote {key} with {}.",
        moment(gone),
        moment(ended),
        value.get(1).unwrap_or(&value),
    ))
}

#[cfg(test)]
mod tests {
    use checker::linearizable::Linearizable;
    use checker::{Checker as _, Event, Kind, Process};
    use serde_json::{Value, json};

    use super::*;

    /// Returns the remark on a write of 1, these operations, and a read that finds nothing. Each takes 0.4 s.
    fn remark_on(between: &[(&str, Value, Kind)]) -> Option<String> {
        let first = [("write", json!(1), Kind::Ok)];
        let last = [("read", Value::Null, Kind::Ok)];

        let mut events = Vec::new();
        for (process, (f, value, outcome)) in (0..).zip([&first, between, &last].concat()) {
            for kind in [Kind::Invoke, outcome] {
                let index = events.len() as u64;
                events.push(Event {
                    key: Some("k".into()),
                    time: Duration::from_millis(200 * index),
                    error: (kind == Kind::Info).then(|| TIMED_OUT.into()),
                    ..Event::new(index, Process::Client(process), kind, f, value.clone())
                });
            }
        }

        let history = History::new(events).unwrap();
        let verdict = Linearizable::default().check(&history);
        remark(&history, &verdict.violations[0], SOON)
    }

    #[test]
    fn only_an_overwrite_that_broke_off_just_before_is_named() {
        let broken = ("write", json!(2), Kind::Info);
        let seen = ("read", json!(2), Kind::Ok);

        assert_eq!(
            remark_on(&[broken.clone(), seen.clone()]).unwrap(),
            "Nobody deleted k, but it had vanished by 1.400 s, with an overwrite that broke off: at 0.600 s, a client hung up without a reply while it overwrote k with 2."
        );
        assert_eq!(remark_on(&[("write", json!(2), Kind::Ok)]), None);
        assert_eq!(remark_on(&[vec![broken], vec![seen; 5]].concat()), None);
    }
}
