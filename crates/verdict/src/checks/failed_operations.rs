//! Points out violations that rest on operations which a client called failed.
//!
//! `fail` claims that an operation never takes effect. A client that says so after a timeout, or after a
//! repeated request, makes a correct database look broken. So the user must look at the client first.
//!
//! A failed delete never gets this hint, because every lost write could be explained by a delete that took effect after all. A key
//! with more than 500,000 events may not get the hint either.

use std::collections::{BTreeMap, BTreeSet};

use checker::history::{MISMATCH, Operation, Outcome};
use checker::{AnomalyKind, History, Involved, Kind, Process, Valid, Verdict, Violation};
use serde_json::Value;

use records::result::verdict::DOUBT;

/// Largest number of events that are checked again for one violation.
const MOST_EVENTS: usize = 500_000;
/// Number of errors whose operations get a check of their own.
const MOST_ERRORS: usize = 3;
/// Number of mismatches that one check doubts. They are frequent, and each doubt slows the search.
const MOST_MISMATCHES: usize = 12;

/// Adds a sentence to each violation of a verdict that rests on failed operations. `check` is the check
/// that gave the verdict.
///
/// A violation names the operations that prove it, but a counter that is too high, for example, names
/// no failed addition. So the first violation is also checked again as if failures were unknown outcomes.
pub(super) fn point_out(
    mut verdict: Verdict,
    history: &History,
    check: impl Fn(&History) -> Verdict,
) -> Verdict {
    for (place, violation) in verdict.violations.iter_mut().enumerate() {
        let mut doubted = named(history, violation, true);
        // A mismatch can prove something by the value that it found.
        doubted.retain(|number| error(history, *number) != MISMATCH);
        if doubted.is_empty() && place == 0 {
            doubted = by_trial(history, violation, &check).unwrap_or_default();
        }
        // Any refusal goes away if its outcome is unknown, so that says nothing about the client.
        if violation.kind() == Some(AnomalyKind::CasShouldHaveSucceeded) {
            doubted.retain(|number| error(history, *number) != MISMATCH);
        }
        if !doubted.is_empty() {
            violation.explanation += &format!("\n{}", sentence(history, &doubted));
        }
    }
    verdict
}

fn is_failed_change(history: &History, operation: &Operation) -> bool {
    let only_reads = || match history.verb(operation).as_str() {
        "read" | "scan" | "watch" => true,
        // A delete has no value of its own. Any lost write looks as if one had taken effect.
        "delete" => true,
        // No violation of a lock rests on one of these having failed.
        "acquire" | "renew" | "release" => true,
        _ => (history.argument(operation).to_value().as_array())
            .is_some_and(|steps| steps.iter().all(|step| step[0] == "r" || step[0] == "scan")),
    };
    operation.outcome == Outcome::Fail && !only_reads()
}

fn error(history: &History, number: usize) -> &str {
    let end = history.operations()[number].complete();
    let error = end.and_then(|end| history.columns().error(end));
    error.map_or("", |error| error.as_str())
}

/// Returns the numbers of the failed changes among the operations of a violation.
fn named(history: &History, violation: &Violation, only_essential: bool) -> Vec<usize> {
    let all = history.operations();
    (violation.operations.iter())
        .filter(|one| one.essential || !only_essential)
        .filter_map(|one| {
            all.binary_search_by_key(&one.invoke, |known| known.invoke() as u64)
                .ok()
        })
        .filter(|number| is_failed_change(history, &all[*number]))
        .collect()
}

/// Finds failed changes without whose failure the violation is gone, the fewest first.
fn by_trial(
    history: &History,
    violation: &Violation,
    check: impl Fn(&History) -> Verdict,
) -> Option<Vec<usize>> {
    let (all, columns) = (history.operations(), history.columns());
    let is_near = |event: usize| match (&violation.key, columns.key(event)) {
        (Some(wrong), Some(key)) => wrong == key,
        _ => columns.process(event) != Process::Nemesis,
    };
    let end = violation.last_event().unwrap_or(u64::MAX);
    let mut by_error: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    for (number, one) in all.iter().enumerate() {
        if one.invoke() as u64 <= end && is_near(one.invoke()) && is_failed_change(history, one) {
            by_error
                .entry(error(history, number))
                .or_default()
                .push(number);
        }
    }
    if by_error.is_empty() {
        return None;
    }
    let near = (0..columns.len()).filter(|event| is_near(*event));
    let events: Vec<usize> = near.take(MOST_EVENTS + 1).collect();
    let stands = |doubted: &[usize]| {
        let again = check(&with_unknown_outcomes(history, &events, doubted)?);
        let is_same = |other: &Violation| moment(other) == moment(violation);
        (again.valid != Valid::Unknown).then(|| again.violations.iter().any(is_same))
    };
    // The check may need more than the events of one key.
    if events.len() > MOST_EVENTS || stands(&[]) != Some(true) {
        return None;
    }

    // An unknown outcome also erases what a mismatch has found. That ends a violation although the client was right.
    let seen = seen_values(history, &events);
    let mut of_violation = named(history, violation, false);
    let mut mismatches = by_error.remove(MISMATCH).unwrap_or_default();
    for doubted in [&mut of_violation, &mut mismatches] {
        doubted.retain(|number| !has_only_observed(history, *number, &seen));
    }

    mismatches.drain(..mismatches.len().saturating_sub(MOST_MISMATCHES));
    let mut groups: Vec<Vec<usize>> = by_error.into_values().collect();
    groups.sort_by_key(Vec::len);
    let mut every = if groups.len() > 1 {
        groups.concat()
    } else {
        Vec::new()
    };
    every.sort_unstable();
    groups.truncate(MOST_ERRORS);
    let trials = [of_violation].into_iter().chain(groups);
    (trials.chain([every, mismatches]))
        .find(|doubted| !doubted.is_empty() && stands(doubted) == Some(false))
}

/// Returns all numbers in the successful answers among these events, and those that mismatches have found.
fn seen_values(history: &History, events: &[usize]) -> BTreeSet<i64> {
    let mut seen = BTreeSet::new();
    for at in events {
        let event = history.columns().event(*at);
        if event.kind == Kind::Ok {
            add_numbers(&event.value, &mut seen);
        }
        if let Some(current) = &event.current {
            add_numbers(current, &mut seen);
        }
    }
    seen
}

fn add_numbers(value: &Value, numbers: &mut BTreeSet<i64>) {
    match value {
        Value::Array(all) => all.iter().for_each(|one| add_numbers(one, numbers)),
        Value::Object(all) => all.values().for_each(|one| add_numbers(one, numbers)),
        other => numbers.extend(other.as_i64()),
    }
}

/// Returns true for a compare-and-set with a mismatch whose new value nobody has seen.
fn has_only_observed(history: &History, number: usize, seen: &BTreeSet<i64>) -> bool {
    let argument = history.argument(&history.operations()[number]).to_value();
    error(history, number) == MISMATCH
        && argument[1].as_i64().is_some_and(|new| !seen.contains(&new))
}

/// Returns when the contradiction was complete. That identifies a violation in a part of the history too.
fn moment(violation: &Violation) -> Option<u64> {
    let last = violation
        .operations
        .iter()
        .find(|one| violation.is_last(one));
    last?.end_ns
}

/// Copies some events of a history. The doubted operations end with an unknown outcome.
fn with_unknown_outcomes(
    history: &History,
    events: &[usize],
    doubted: &[usize],
) -> Option<History> {
    let doubted = doubted.iter().map(|number| &history.operations()[*number]);
    let mut invocation_of = BTreeMap::new();
    for one in doubted {
        invocation_of.extend([
            (one.invoke(), one.invoke()),
            (one.complete()?, one.invoke()),
        ]);
    }
    let copies = events.iter().enumerate().map(|(index, at)| {
        let mut event = history.columns().event(*at);
        event.index = index as u64;
        if let Some(invocation) = invocation_of.get(at) {
            // A process must not act after an unknown outcome, so each of these gets one of its own.
            event.process = Process::Client(u64::from(u32::MAX) + *invocation as u64);
            if event.kind == Kind::Fail {
                (event.kind, event.current) = (Kind::Info, None);
            }
        }
        event
    });
    History::new(copies).ok()
}

fn sentence(history: &History, doubted: &[usize]) -> String {
    let errors: BTreeSet<&str> = doubted
        .iter()
        .map(|number| error(history, *number))
        .collect();
    let errors: Vec<String> = (errors
        .iter()
        .filter(|error| !error.is_empty())
        .take(MOST_ERRORS))
    .map(|error| format!(" \"{}\"", error.chars().take(200).collect::<String>()))
    .collect();
    let errors = match errors.is_empty() {
        true => String::new(),
        false => format!(" with{}", errors.join(",")),
    };
    let last = Involved::new(history, doubted[doubted.len() - 1], true);
    let (verb, process, begun) = (last.f, last.process, last.start_ns as f64 / 1e9);
    let which = match doubted.len() {
        1 => format!("an operation that the client called failed{errors}:"),
        many => format!(
            "one or more of {many} operations that the client called failed{errors}. The last is"
        ),
    };
    format!(
        "{DOUBT}This rests on {which} the {verb} of process {process}, begun at {begun:.3} s. \
         If an operation can take effect after that answer, the client is wrong and must answer info. \
         If not, the database is."
    )
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use checker::Event;
    use serde_json::json;

    use super::*;

    /// Checks operations that follow each other, each of a process of its own. One with an error has failed.
    /// The third element of a compare-and-set is the value that it has found.
    /// Returns the explanation of the first violation.
    fn explanation(workload: &str, operations: &[(&str, Value, Option<&str>)]) -> String {
        let mut events = Vec::new();
        for (process, (verb, value, error)) in operations.iter().enumerate() {
            let end = if error.is_some() {
                Kind::Fail
            } else {
                Kind::Ok
            };
            let found = value.get(2).filter(|_| *verb == "cas");
            for kind in [Kind::Invoke, end] {
                let index = events.len() as u64;
                let value = match (*verb, kind) {
                    ("read", Kind::Invoke) => Value::Null,
                    ("txn", Kind::Invoke) if value[0][0] == "r" => {
                        json!([["r", value[0][1], null]])
                    }
                    ("cas", _) => json!([value[0], value[1]]),
                    _ => value.clone(),
                };
                events.push(Event {
                    time: Duration::from_millis(index + 1),
                    key: (*verb != "txn").then(|| "k0".into()),
                    current: found.filter(|_| kind == Kind::Fail).cloned(),
                    error: error.filter(|_| kind == Kind::Fail).map(Into::into),
                    ..Event::new(index, Process::Client(process as u64), kind, verb, value)
                });
            }
        }
        let history = History::new(events).unwrap();
        let checkers = workloads::find(workload).unwrap().checkers();
        let verdicts = checkers
            .iter()
            .map(|one| point_out(one.check(&history), &history, |again| one.check(again)));
        let mut violations = verdicts.flat_map(|verdict| verdict.violations);
        violations.next().expect(workload).explanation
    }

    #[test]
    fn a_violation_that_rests_on_a_failed_operation_says_so() {
        let late = Some("too late");
        let list = vec![
            ("txn", json!([["append", "k0", 1]]), late),
            ("txn", json!([["r", "k0", [1]]]), None),
        ];
        let cas = |error| {
            vec![
                ("write", json!(1), None),
                ("cas", json!([1, 2]), error),
                ("read", json!(2), None),
            ]
        };
        for (workload, operations) in [
            (
                "register",
                vec![("write", json!(1), late), ("read", json!(1), None)],
            ),
            ("register", cas(late)),
            ("register", cas(Some(MISMATCH))),
            (
                "counter",
                vec![
                    ("cas", json!([null, 1_000_000_001]), late),
                    ("read", json!(1_000_000_001), None),
                ],
            ),
            ("append", list.clone()),
            ("set", list),
            (
                "wr",
                vec![
                    ("txn", json!([["w", "k0", 1]]), late),
                    ("txn", json!([["r", "k0", 1]]), None),
                ],
            ),
        ] {
            let text = explanation(workload, &operations);
            let error = operations.iter().find_map(|(.., error)| *error).unwrap();
            let sentence = format!("an operation that the client called failed with \"{error}\"");
            assert!(text.contains(&sentence), "{workload}: {text}");
        }
    }

    #[test]
    fn a_refused_delete_is_not_suspected_of_a_lost_write() {
        let lost = [
            ("write", json!(1), None),
            ("delete", json!(null), Some("refused")),
            ("read", json!(null), None),
        ];
        let text = explanation("delete", &lost);
        assert!(!text.contains("called failed"), "{text}");
    }

    #[test]
    fn a_failure_that_explains_nothing_is_not_blamed() {
        let stale = [
            ("write", json!(1), None),
            ("write", json!(2), None),
            ("write", json!(3), Some("refused")),
            ("cas", json!([7, 8]), Some(MISMATCH)),
            ("read", json!(null), Some("timed out")),
            ("read", json!(1), None),
        ];
        let text = explanation("register", &stale);
        assert!(!text.contains("called failed"), "{text}");
    }

    #[test]
    fn a_mismatch_is_doubted_only_if_its_new_value_was_seen() {
        let [first, second] = [1, 2].map(|value| ("write", json!(value), None));

        for (found, is_doubted) in [(99, false), (1, false), (3, true)] {
            let mismatch = ("cas", json!([2, 3, found]), Some(MISMATCH));
            let text = explanation("register", &[first.clone(), second.clone(), mismatch]);
            assert_eq!(text.contains("called failed"), is_doubted, "{text}");
        }
    }
}
