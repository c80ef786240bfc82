//! Points out an overwrite that broke off just before its key vanished.
//!
//! A store that cleans up after such a write may drop the old value with the new one. The contradiction itself needs
//! only the first write of the key and a read, and so hides this.

use std::collections::HashSet;
use std::time::Duration;

use checker::{AnomalyKind, History, Involved, Operation, Outcome, Verdict};
use smol_str::SmolStr;

use crate::checks::Input;
use crate::failures::CheckFailure;
use stdx::clock::nanos;

/// Longest time for which clients may still find a value after the overwrite has broken off. A replica may be paused or
/// cut off meanwhile.
const SOON: Duration = Duration::from_secs(60);

/// Error of a client that has stopped waiting, and closed its connection.
const TIMED_OUT: &str = "timed out";

/// Adds a line to each violation that shows such a key, and calls it a lost write if no earlier value comes back.
///
/// Writes time out around most failures. So they are suspects only where the database says that they leave traces.
pub(super) fn point_out(verdict: &mut Verdict, input: &Input<'_>) {
    if !leaves_traces(input) {
        return;
    }

    for (position, violation) in verdict.violations.iter_mut().enumerate() {
        let Some(vanished) = Vanished::find(
            &input.run.history,
            violation.key.as_ref(),
            &violation.operations,
        ) else {
            continue;
        };
        violation.explanation += &format!("\n{}", vanished.remark);

        if vanished.is_for_good
            && input.allowances.partial_writes
            && violation.kind() == Some(AnomalyKind::StaleRead)
        {
            violation.anomaly = AnomalyKind::LostWrite.into();
            if position == 0 {
                verdict.summary += " Its value never comes back, so that is a lost write.";
            }
        }
    }
}

/// Adds the same line to failures that are lost writes already.
pub(super) fn explain_losses(failures: &mut [CheckFailure], input: &Input<'_>) {
    if !leaves_traces(input) {
        return;
    }

    for failure in failures {
        let vanished = failure.proof().and_then(|proof| {
            Vanished::find(
                &input.run.history,
                proof.key.as_ref(),
                &proof.facts.operations,
            )
        });
        if let Some(vanished) = vanished {
            failure.explanation += &format!("\n{}", vanished.remark);
        }
    }
}

fn leaves_traces(input: &Input<'_>) -> bool {
    input.allowances.partial_writes || !input.allowances.reads.is_linearizable()
}

/// A key that vanished after an overwrite had broken off.
struct Vanished {
    remark: String,
    /// True if no later read finds a value whose write had ended before.
    is_for_good: bool,
}

impl Vanished {
    fn find(history: &History, key: Option<&SmolStr>, proof: &[Involved]) -> Option<Vanished> {
        let key = key?;
        let is_absent =
            |read: &&Involved| read.f == "read" && read.essential && read.value.is_null();
        let absent = proof.iter().rfind(is_absent)?.complete? as usize;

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
        let created = answered()
            .filter(|operation| !history.value(operation).is_null())
            .filter_map(|operation| operation.complete())
            .min()?;
        let gone = answered()
            .filter(|operation| operation.invoke() > created)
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
            .filter(|(_, ended)| time_ns(*ended) + nanos(SOON) >= time_ns(present.invoke()))
            .max_by_key(|(_, ended)| (*ended < gone, *ended))?;

        let what = match history.columns().error(ended).map(|error| error.as_str()) {
            Some(TIMED_OUT) | None => "a client hung up without a reply".into(),
            Some(error) => format!("a client got the error \"{error}\""),
        };
        let value = history.argument(overwrite).to_value();
        let moment = |event| format!("{:.3} s", time_ns(event) as f64 / 1e9);
        let remark = format!(
            "Nobody deleted {key}, but it had vanished by {}, with an overwrite that broke off: at {}, {what} while it overwrote {key} with {}.",
            moment(gone),
            moment(ended),
            value.get(1).unwrap_or(&value),
        );

        Some(Vanished {
            remark,
            is_for_good: !comes_back(history, key, gone),
        })
    }
}

/// Returns true if a read that begins after an event finds a value that was acknowledged before it.
fn comes_back(history: &History, key: &SmolStr, event: usize) -> bool {
    let mut earlier = HashSet::new();

    history.operations().iter().any(|operation| {
        if operation.outcome != Outcome::Ok || history.key(operation) != Some(key) {
            return false;
        }
        let value = history.value(operation);
        let value = value.get(1).unwrap_or(&value).as_i64();

        let is_read = history.verb(operation) == "read";
        if !is_read && operation.complete() < Some(event) {
            earlier.extend(value);
        }
        is_read && operation.invoke() > event && value.is_some_and(|value| earlier.contains(&value))
    })
}

#[cfg(test)]
mod tests {
    use checker::linearizable::Linearizable;
    use checker::{Checker as _, Event, Kind, Process};
    use serde_json::{Value, json};

    use super::*;

    type Step = (&'static str, Value, Kind);

    /// Examines a write of 1, the steps `between`, a read that finds nothing, and the steps `after`. Each takes 20 s.
    fn examine(between: &[Step], after: &[Step]) -> Option<Vanished> {
        let first = [("write", json!(1), Kind::Ok)];
        let absent = [("read", Value::Null, Kind::Ok)];

        let mut events = Vec::new();
        for (process, (f, value, outcome)) in (0..).zip([&first, between, &absent, after].concat())
        {
            for kind in [Kind::Invoke, outcome] {
                let index = events.len() as u64;
                events.push(Event {
                    key: Some("k".into()),
                    time: Duration::from_secs(10 * index),
                    error: (kind == Kind::Info).then(|| TIMED_OUT.into()),
                    ..Event::new(index, Process::Client(process), kind, f, value.clone())
                });
            }
        }

        let history = History::new(events).unwrap();
        let verdict = Linearizable::default().check(&history);
        let violation = &verdict.violations[0];
        Vanished::find(&history, violation.key.as_ref(), &violation.operations)
    }

    #[test]
    fn only_an_overwrite_that_broke_off_just_before_is_named() {
        let broken = [("write", json!(2), Kind::Info)];
        let seen = [("read", json!(1), Kind::Ok)];

        let vanished = examine(&broken, &[]).unwrap();
        assert_eq!(
            vanished.remark,
            "Nobody deleted k, but it had vanished by 50.000 s, with an overwrite that broke off: at 30.000 s, a client hung up without a reply while it overwrote k with 2."
        );
        assert!(vanished.is_for_good && !examine(&broken, &seen).unwrap().is_for_good);

        let long_ago = Vec::from_iter(broken.iter().chain(seen.iter().cycle().take(5)).cloned());
        assert!(examine(&long_ago, &[]).is_none());
        assert!(examine(&[("write", json!(2), Kind::Ok)], &[]).is_none());
    }
}
