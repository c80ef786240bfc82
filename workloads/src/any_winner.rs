//! Checks the registers of a database in which any write of a key may win a conflict.
//!
//! Such a database promises no order of writes, and so no order of reads. A history alone can then show only a value that
//! no write explains. The [ledger](crate::ledger) demands the rest of the promise from the final reads: that each key
//! keeps one of its writes, and that all nodes keep the same one.

use std::collections::HashMap;

use checker::{
    AnomalyKind, Checker, History, Involved, Operation, Outcome, Valid, Verdict, Violation,
};
use serde_json::{Value, json};
use smol_str::SmolStr;

use crate::allowances::Allowances;
use crate::translate::undecided;
use crate::violation::violation;
use crate::{Terms, Workload, ledger, mix};

/// Maximum number of violations that the verdict explains.
const EXPLAINED: usize = 10;

/// Returns the checkers of a workload for a database with the promise `conflicts = "any-winner"`.
///
/// The promise covers keys that hold one value. Sets, lists and transactions keep their usual checks.
pub fn checkers(
    workload: &dyn Workload,
    terms: &Terms,
    allowances: &Allowances,
) -> Vec<Box<dyn Checker>> {
    if workload.name() == mix::NAME {
        return vec![mix::checker(terms, allowances, checkers)];
    }

    let usual = workload.checkers_allowing(terms, allowances);
    if !crate::uses_only_registers(workload) {
        return usual;
    }

    // Scripts and known failures refer to a check by its name, so the promise does not change the name.
    let mut replaced: Vec<Box<dyn Checker>> = Vec::new();
    for checker in usual {
        replaced.push(Box::new(WrittenValues {
            name: checker.name(),
        }));
    }
    replaced
}

/// Demands that each value which a client finds in a key was written to that key before.
struct WrittenValues {
    name: &'static str,
}

/// The number of the operation that best explains each value of each key.
type Writes = HashMap<(SmolStr, i64), usize>;

impl Checker for WrittenValues {
    fn name(&self) -> &'static str {
        self.name
    }

    /// O(size of the history).
    fn check(&self, history: &History) -> Verdict {
        let writes = first_writes(history);

        let mut observations = 0;
        let mut wrong = 0;
        let mut violations = Vec::new();
        for (number, operation) in history.operations().iter().enumerate() {
            let Some((key, found)) = history.key(operation).zip(observed(history, operation))
            else {
                continue;
            };
            observations += 1;

            if let Some(violation) = unexplained(history, &writes, number, key, &found) {
                wrong += 1;
                if violations.len() < EXPLAINED {
                    violations.push(violation);
                }
            }
        }

        if observations == 0 {
            return undecided(self.name, "no key was read");
        }
        let (valid, summary) = match violations.first() {
            Some(first) => (
                Valid::No,
                format!(
                    "Invalid: {wrong} of {observations} reads found a value that no write explains ({}).",
                    first.anomaly
                ),
            ),
            None => (
                Valid::Yes,
                format!(
                    "Valid: any write may win, so no order was checked; none of {observations} reads found a value that no client had written."
                ),
            ),
        };
        Verdict {
            checker: self.name.into(),
            valid,
            summary,
            violations,
            details: json!({ "reads": observations }),
        }
    }
}

/// Finds the first write of each value. A write that has failed counts only if no other write has that value.
fn first_writes(history: &History) -> Writes {
    let operations = history.operations();
    let mut writes = Writes::new();

    for (number, operation) in operations.iter().enumerate() {
        let invocation = history.invocation(operation);
        for (key, effect) in ledger::writes(&invocation, &invocation) {
            let Some(value) = effect.value() else {
                continue;
            };
            let first = writes.entry((key.into(), value)).or_insert(number);
            if operations[*first].outcome == Outcome::Fail {
                *first = number;
            }
        }
    }
    writes
}

/// Returns the value that an operation found in its key. A compare-and-set that succeeds has found the value that it expected.
fn observed(history: &History, operation: &Operation) -> Option<Value> {
    let completion = history.completion(operation)?;

    match (completion.f.as_str(), operation.outcome) {
        ("read", Outcome::Ok) => Some(completion.value),
        ("cas", Outcome::Ok) => Some(history.argument(operation).to_value()[0].take()),
        ("cas", Outcome::Fail) => completion.current,
        _ => None,
    }
}

/// Returns a violation unless a write explains the value that the operation with this number has found.
fn unexplained(
    history: &History,
    writes: &Writes,
    reader: usize,
    key: &SmolStr,
    found: &Value,
) -> Option<Violation> {
    // Each key is absent at first, and a replica may be that far behind.
    if found.is_null() {
        return None;
    }

    let operations = history.operations();
    let writer = found
        .as_i64()
        .and_then(|value| writes.get(&(key.clone(), value)).copied());
    let (anomaly, reason) = match writer.map(|writer| &operations[writer]) {
        None => (
            AnomalyKind::UnwrittenValue,
            "no client wrote that value to that key",
        ),
        Some(write) if write.outcome == Outcome::Fail => (
            AnomalyKind::ReadOfFailedWrite,
            "the write of that value failed",
        ),
        Some(write) if Some(write.invoke()) > operations[reader].complete() => (
            AnomalyKind::FutureValue,
            "the write of that value began only later",
        ),
        Some(_) => return None,
    };

    let read = Involved::new(history, reader, true);
    let explanation = format!(
        "client {} found {found} in {key}, but {reason}.",
        read.process
    );
    let write = writer.map(|writer| Involved::new(history, writer, true));
    let proof = write.into_iter().chain([read]).collect();
    Some(violation(Some(key.clone()), anomaly, explanation, proof))
}
