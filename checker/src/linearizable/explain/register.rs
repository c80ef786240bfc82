//! Explains why a register is not linearizable.

use std::collections::BTreeSet;

use serde_json::Value;

use crate::history::{History, Operation, Outcome};
use crate::limits::{Limits, Meter};
use crate::linearizable::explain::{anomaly, bounded, possible_states};
use crate::linearizable::minimize::register_search;
use crate::linearizable::minimize::register_zones::{self, Reduced};
use crate::linearizable::register::portfolio::{Judged, answer_all, judge_within};
use crate::linearizable::shortest::{Shortest, shortest};
use crate::linearizable::{NEIGHBOURS, TELLABLE, TELLABLE_STATES};
use crate::models::register::{
    Action, INITIAL, Interned, Key, Part, Step, ends, known_at, numbers_of, prefix,
};
use crate::verdict::{Involved, NO_EVENT, Valid, Violation};
use crate::words::{Words, show};

/// Explains why a part is not linearizable. Also returns the values that the register can have held
/// right before the violation. `judged` must have the time of a violation.
pub(crate) fn violation(
    history: &History,
    (part, judged, time): (&Part, &Judged, u32),
    limits: Limits,
    meter: &Meter<'_>,
) -> (Violation, Vec<Value>) {
    let few = limits.explaining();
    let key: Key = (part.key.clone(), numbers_of(history, &part.key));
    let guess = time as usize - 1;
    let judge = |event| {
        let known = known_at(history, &key, event).ok()?;
        match answer_all(std::slice::from_ref(&known), limits.for_prefix(), meter) {
            Valid::Yes => Some(false),
            Valid::No => Some(true),
            Valid::Unknown => None,
        }
    };
    // Without a failed write that was still open, the judge has proved that this prefix is wrong.
    let is_proved = !key.1.iter().any(|number| {
        let operation = &history.operations()[*number as usize];
        failed_while(history, operation, guess)
    });
    let shortest = shortest(&ends(history, &key), guess, |event| {
        if meter.is_over() {
            return None;
        }
        match is_proved && event == guess {
            true => Some(true),
            false => judge(event),
        }
    });
    let explainer = |part: &Part, judged: &Judged, time| {
        let explainer = Explainer {
            history,
            part,
            judged,
            time,
            shortest,
        };
        explainer.violation(limits, meter)
    };
    if shortest.event == guess && is_proved {
        return explainer(part, judged, time);
    }
    // Judges again what was known at that event.
    let known = known_at(history, &key, shortest.event).ok();
    let known = known.map(|known| (judge_within(&known, few, meter), known));
    match &known {
        Some((judged, known)) if judged.wrong_at.is_some() => {
            explainer(known, judged, judged.wrong_at.unwrap_or(time))
        }
        _ => explainer(part, judged, time),
    }
}

/// Returns true for an operation that was open after an event, failed later, and could have written.
fn failed_while(history: &History, operation: &Operation, event: usize) -> bool {
    operation.outcome == Outcome::Fail
        && operation.invoke() <= event
        && operation.complete().is_some_and(|end| end > event)
        && history.verb(operation) != "read"
}

struct Explainer<'a> {
    history: &'a History,
    part: &'a Part,
    judged: &'a Judged,
    time: u32,
    shortest: Shortest,
}

impl Explainer<'_> {
    fn violation(&self, limits: Limits, meter: &Meter<'_>) -> (Violation, Vec<Value>) {
        let (history, part, time) = (self.history, self.part, self.time);
        let few = limits.explaining();
        let steps = self.judged.stretch(part, time, few, meter);
        let states = possible_states::states(&steps, part.values, time, few, meter);
        let values: Vec<Value> = (states.values.iter())
            .map(|value| value_of(history, part, *value))
            .collect();
        let steps = prefix(&steps, time);
        let reduced = match &self.judged.contradiction {
            Some(contradiction) => {
                register_zones::from_zones(&steps, part.values, contradiction, meter)
            }
            None => register_search::from_search(&steps, few, meter),
        };
        let reduced = tellable(&steps, reduced, time);
        let numbers = |all: &[u32]| -> Vec<usize> {
            let numbers = all.iter().map(|at| steps[*at as usize].operation);
            numbers.map(|number| number as usize).collect()
        };
        let essential = numbers(&reduced.essential);
        let end = self.shortest.event;
        let words = Words::new(history, essential.iter().copied()).until(end);
        let explained = anomaly::explain_with(history, &words, &part.steps, &steps, &reduced);
        let mut explanation = explained.text;
        // The text names every operation that the contradiction needs, even if its sentence leaves some out.
        let named = words.named();
        let unreported = essential.iter().filter(|number| !named.contains(number));
        let unreported: Vec<String> = unreported.map(|number| words.sentence(*number)).collect();
        if !unreported.is_empty() {
            explanation += &format!(" The proof also needs: {}", unreported.join(" "));
        }
        if states.is_all && values.len() <= TELLABLE_STATES {
            explanation += &could_hold(&values);
        }
        let named: BTreeSet<usize> = words.named().into_iter().collect();
        let mut shown: Vec<(usize, bool)> = named.iter().map(|number| (*number, true)).collect();
        let around = neighbours(&steps, &reduced, &named).into_iter();
        shown.extend(around.map(|number| (number, false)));
        shown.sort_unstable();
        let violation = Violation {
            key: part.key.clone(),
            anomaly: explained.name.into(),
            explanation,
            prefix_end: if self.shortest.is_exact {
                end as u64
            } else {
                NO_EVENT
            },
            operations: shown
                .into_iter()
                .map(|(number, essential)| Involved::new(history, number, essential))
                .collect(),
        };
        (bounded(violation), values)
    }
}

/// Returns the original JSON value of an interned value, taken from the operation that wrote it.
fn value_of(history: &History, part: &Part, value: Interned) -> Value {
    let wrote = part
        .steps
        .iter()
        .find(|step| step.action.installs() == Some(value));
    let Some(step) = wrote.filter(|_| value != INITIAL) else {
        return history.initial().to_value();
    };
    let argument = history.argument(&history.operations()[step.operation as usize]);
    match (step.action, argument.pair()) {
        (Action::Cas(..), Some([_, new])) => new.to_value(),
        _ => argument.to_value(),
    }
}

/// Returns a sentence that lists the values possible just before the violation.
fn could_hold(values: &[Value]) -> String {
    let all: Vec<String> = values.iter().map(show).collect();
    match all.split_last() {
        None => String::new(),
        Some((only, [])) => format!(" Right before that answer the key can only have held {only}."),
        Some((last, others)) => format!(
            " Right before that answer the key can only have held {} or {last}.",
            others.join(", ")
        ),
    }
}

/// Reduces a list of operations to the one that completed at `time` if the list is too long to
/// read. Such a list remains if the budget ended before the reduction was complete.
fn tellable(steps: &[Step], mut reduced: Reduced, time: u32) -> Reduced {
    if reduced.essential.len() > TELLABLE && reduced.contradiction.is_none() {
        reduced
            .essential
            .retain(|at| steps[*at as usize].end == time);
    }
    reduced
}

/// Returns the operations closest in time to the last essential one, without those that the text names.
/// Operations overlapping it come first, then those that ended shortly before it.
fn neighbours(steps: &[Step], reduced: &Reduced, named: &BTreeSet<usize>) -> Vec<usize> {
    let last = reduced
        .essential
        .iter()
        .max_by_key(|at| steps[**at as usize].end);
    let Some(&last) = last else { return Vec::new() };
    let step = &steps[last as usize];
    // An operation that overlaps the last one has distance 0. Of two equal gaps, the later start is
    // closer.
    let distance = |other: &Step| (step.start.saturating_sub(other.end), u32::MAX - other.start);
    let mut others: Vec<&Step> = steps
        .iter()
        .filter(|other| other.must && !named.contains(&(other.operation as usize)))
        .collect();
    others.sort_by_key(|other| distance(other));
    others.truncate(NEIGHBOURS);
    others
        .into_iter()
        .map(|other| other.operation as usize)
        .collect()
}
