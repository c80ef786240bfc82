//! Checks each key that has a compare-and-set as a register. A mismatch reads "any value but the expected one".

use std::collections::HashMap;

use checker::limits::NO_END;
use checker::linearizable::register::portfolio::answer_all;
use checker::linearizable::{Limits, Linearizable, Meter};
use checker::models::register::{Action, INITIAL, Interned, NEVER, Part, Step};
use checker::{
    AnomalyKind, Checker, History, Involved, Operation, Outcome, Undecided, Valid, Verdict,
    Violation,
};
use serde_json::json;
use smol_str::SmolStr;

use super::is_mismatch;
use crate::translate::{only, undecided};
use crate::violation::violation;

/// The checker. It explains one key.
pub(super) struct Registers;

impl Checker for Registers {
    fn name(&self) -> &'static str {
        Linearizable::default().name()
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        let parts = parts(history);

        match answer(&parts, factor) {
            Valid::Yes => self.verdict(Valid::Yes, "Valid: each mismatch met another value.", None),
            Valid::Unknown => self.gave_up(),
            Valid::No => {
                let wrong = parts
                    .chunks(1)
                    .find(|part| answer(part, factor) == Valid::No);
                wrong
                    .and_then(|part| self.explain(history, &part[0], factor))
                    .unwrap_or_else(|| self.gave_up())
            }
        }
    }
}

impl Registers {
    fn verdict(&self, valid: Valid, summary: &str, violation: Option<Violation>) -> Verdict {
        Verdict {
            checker: self.name().into(),
            valid,
            summary: summary.into(),
            violations: violation.into_iter().collect(),
            details: json!({}),
        }
    }

    fn gave_up(&self) -> Verdict {
        let reason = "the search for an order that explains all mismatches reached its limit";
        undecided(self.name(), reason).because_of(Some(Undecided::Search))
    }

    fn explain(&self, history: &History, part: &Part, factor: u32) -> Option<Verdict> {
        // A counter or a lock may be right although its register is wrong even without the mismatches.
        let is_own =
            |number: usize| history.key(&history.operations()[number]) == part.key.as_ref();
        let plain = Linearizable::default().check_with_budget(&only(history, is_own).ok()?, factor);
        if plain.valid == Valid::No {
            return Some(plain);
        }

        let summary = format!(
            "Invalid: a compare-and-set on key {} was refused although its condition was true.",
            part.key.as_ref()?
        );
        let violation = refusal(history, part, first_without_place(part, factor)?);
        Some(self.verdict(Valid::No, &summary, Some(violation)))
    }
}

fn answer(parts: &[Part], factor: u32) -> Valid {
    let usual = Linearizable::default().limits;
    let limits = Limits {
        steps: usual.steps.saturating_mul(factor.into()),
        configurations: usual.configurations.saturating_mul(factor as usize),
        ..usual
    };

    answer_all(parts, limits, &Meter::new(NO_END))
}

/// Returns the first mismatch that no order explains together with those that ended before it.
fn first_without_place(part: &Part, factor: u32) -> Option<Step> {
    let is_mismatch = |step: &Step| matches!(step.action, Action::Differs(_));
    let mut mismatches: Vec<Step> = part.steps.iter().copied().filter(is_mismatch).collect();
    mismatches.sort_by_key(|step| step.end);

    let placed = mismatches.partition_point(|last| {
        let mut fewer = part.clone();
        fewer
            .steps
            .retain(|step| !is_mismatch(step) || step.end <= last.end);
        answer(&[fewer], factor) != Valid::No
    });
    mismatches.get(placed).copied()
}

/// Shows a wrong refusal after the last operation that left or found the expected value.
fn refusal(history: &History, part: &Part, refused: Step) -> Violation {
    let is_expected = |value: Option<Interned>| value.map(Action::Differs) == Some(refused.action);
    let mut certain = part.steps.iter().filter(|step| step.must);

    let before = certain.rfind(|step| {
        step.end < refused.start && is_expected(step.action.installs().or(step.action.needs()))
    });
    let proof = before.into_iter().chain([&refused]);

    let argument = history.argument(&history.operations()[refused.operation as usize]);
    let expected = argument.to_value()[0].as_i64();
    let expected = expected.map_or("no value".into(), |value| value.to_string());
    let explanation = format!(
        "a compare-and-set expected {expected} and got a mismatch, but no order of the operations gives the key another value during that call.\n\
         If the database documents such refusals, set promises.spurious_mismatches in its system file. After a mere conflict, a client must answer fail."
    );

    violation(
        part.key.clone(),
        AnomalyKind::CasShouldHaveSucceeded,
        explanation,
        proof
            .map(|step| Involved::new(history, step.operation as usize, true))
            .collect(),
    )
}

/// Returns the steps of each key that has a compare-and-set. O(operations).
///
/// The checker's own conversion takes a whole history of registers, and leaves out the mismatches without a value.
fn parts(history: &History) -> Vec<Part> {
    let mut registers: HashMap<&SmolStr, Register> = HashMap::new();
    for operation in history.operations() {
        if let Some(key) = history
            .key(operation)
            .filter(|_| history.verb(operation) == "cas")
        {
            registers.entry(key).or_default();
        }
    }

    for (number, operation) in (0..).zip(history.operations()) {
        if let Some(register) = history
            .key(operation)
            .and_then(|key| registers.get_mut(key))
        {
            register.add(history, number, operation);
        }
    }

    let parts = registers.into_iter().map(|(key, register)| Part {
        key: Some(key.clone()),
        values: register.values.len() + 1,
        steps: register.steps,
        ..Part::default()
    });
    let mut parts: Vec<Part> = parts.collect();
    parts.sort_by_key(|part| part.steps.first().map(|step| step.start));
    parts
}

#[derive(Default)]
struct Register {
    steps: Vec<Step>,
    values: HashMap<i64, Interned>,
}

impl Register {
    fn add(&mut self, history: &History, number: u32, operation: &Operation) {
        let Some(action) = self.action(history, operation) else {
            return;
        };

        let must = operation.outcome != Outcome::Info;
        let end = operation.complete().filter(|_| must);
        self.steps.push(Step {
            operation: number,
            start: operation.invoke() as u32 + 1,
            end: end.map_or(NEVER, |event| event as u32 + 1),
            must,
            action,
        });
    }

    fn action(&mut self, history: &History, operation: &Operation) -> Option<Action> {
        let argument = history.argument(operation);

        if is_mismatch(history, operation) {
            let expected = self.intern(argument.pair()?[0].as_i64());
            let current = history.columns().current(operation.complete()?);

            return Some(match current.map(|found| self.intern(found.as_i64())) {
                None => Action::Differs(expected),
                Some(found) if found == expected => Action::Impossible,
                Some(found) => Action::Read(found),
            });
        }

        match history.verb(operation).as_str() {
            _ if operation.outcome == Outcome::Fail => None,
            "read" => Some(Action::Read(
                self.intern(history.answer(operation)?.as_i64()),
            )),
            "write" | "delete" => Some(Action::Write(self.intern(argument.as_i64()))),
            "cas" => {
                let [old, new] = argument.pair()?.map(|value| self.intern(value.as_i64()));
                Some(Action::Cas(old, new))
            }
            _ => None,
        }
    }

    fn intern(&mut self, value: Option<i64>) -> Interned {
        let next = self.values.len() as Interned + 1;
        value.map_or(INITIAL, |value| *self.values.entry(value).or_insert(next))
    }
}
