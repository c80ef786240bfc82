//! Translates a history into operations of another object. A counter that clients build from
//! compare-and-sets is then judged as a counter.

use checker::linearizable::Linearizable;
use checker::linearizable::objects::Objects;
use checker::models::ModelKind;
use checker::{Checker, Event, History, Kind, Operation, Outcome, Process, Valid, Verdict};
use serde_json::Value;
use smol_str::SmolStr;

/// Operation of another object.
pub(crate) struct Translated {
    /// Verb.
    pub(crate) f: &'static str,
    /// Name of the object. `None` if there is only one.
    pub(crate) key: Option<SmolStr>,
    /// Argument.
    pub(crate) argument: Value,
    /// Reply, if the operation succeeded.
    pub(crate) answer: Value,
}

/// Returns the history of the operations that `translate_one` translates. The others become notes, so that
/// each event keeps its position. O(size of the history).
pub(crate) fn translate(
    history: &History,
    mut translate_one: impl FnMut(&Operation) -> Option<Translated>,
) -> Result<History, String> {
    let mut events = Vec::from_iter((0..history.columns().len()).map(|at| note_at(history, at)));
    for operation in history.operations() {
        let Some(translated) = translate_one(operation) else {
            continue;
        };
        let invoke = operation.invoke();
        events[invoke] = Event {
            value: translated.argument.clone(),
            f: translated.f.into(),
            key: translated.key.clone(),
            ..bare(history.invocation(operation))
        };
        let Some((complete, event)) = operation.complete().zip(history.completion(operation))
        else {
            continue;
        };
        events[complete] = Event {
            value: match operation.outcome {
                Outcome::Ok => translated.answer,
                _ => translated.argument,
            },
            f: translated.f.into(),
            key: translated.key,
            ..bare(event)
        };
    }
    History::new(events).map_err(|error| error.to_string())
}

/// Returns the history of the operations whose numbers `is_wanted` accepts. Each event keeps its position.
pub(crate) fn only(
    history: &History,
    is_wanted: impl Fn(usize) -> bool,
) -> Result<History, String> {
    let mut stays = vec![false; history.columns().len()];
    for (number, operation) in history.operations().iter().enumerate() {
        for event in operation.complete().into_iter().chain([operation.invoke()]) {
            stays[event] = is_wanted(number);
        }
    }

    let event = |(at, stays)| {
        if stays {
            history.columns().event(at)
        } else {
            note_at(history, at)
        }
    };
    let events = stays.into_iter().enumerate().map(event);
    History::new(events).map_err(|error| error.to_string())
}

/// Returns the verdict on a history that could not be translated.
pub(crate) fn undecided(checker: &str, reason: &str) -> Verdict {
    Verdict {
        checker: checker.into(),
        valid: Valid::Unknown,
        summary: format!("Unknown: {reason}."),
        violations: Vec::new(),
        details: Value::Null,
    }
}

/// Returns an event in the place of the one at a position, which does not concern the object. It copies no value, because
/// that may be a long list.
pub(crate) fn note_at(history: &History, at: usize) -> Event {
    let columns = history.columns();
    if columns.process(at) == Process::Nemesis {
        return columns.event(at);
    }

    Event {
        time: columns.time(at),
        error: columns.error(at).cloned(),
        node: columns.node(at).cloned(),
        is_final: columns.is_final(at),
        ..Event::new(
            at as u64,
            Process::Nemesis,
            Kind::Info,
            "other",
            Value::Null,
        )
    }
}

fn bare(event: Event) -> Event {
    Event {
        current: None,
        entry: None,
        ..event
    }
}

/// Judges a history as that of an object of this kind, after `as_object` has translated it.
pub(crate) struct AsObject {
    /// Name of the check in verdicts.
    pub(crate) name: &'static str,
    /// Kind of object.
    pub(crate) kind: ModelKind,
    /// Returns the history in the words of the object.
    pub(crate) as_object: fn(&History) -> Result<History, String>,
}

impl Checker for AsObject {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        let Linearizable { limits, minimum } = Linearizable::default();
        let judge = Objects {
            kind: self.kind,
            limits,
            minimum,
        };
        let verdict = match (self.as_object)(history) {
            Ok(history) => judge.check_with_budget(&history, factor),
            Err(reason) => undecided(self.name, &reason),
        };
        Verdict {
            checker: self.name.into(),
            ..verdict
        }
    }
}
