//! Adds to a detection what the history shows about its wrong reply.

use checker::{Involved, Outcome};

use crate::accounts::{Run, operations};
use crate::failures::operations::{on_key, words};
use records::result::account::{self};
use records::result::failure::Detection;

/// Gives a detection the key of its wrong reply. A check that compares two keys may have named the other one.
/// A loss keeps the key of the lost write.
pub(super) fn take_key(run: &Run, detection: &mut Detection) {
    let history = &run.history;
    let number = detection
        .wrong
        .as_ref()
        .and_then(|wrong| operations::number(run, wrong.invoke));

    if let Some(key) = number.and_then(|number| history.key(&history.operations()[number]))
        && detection.key.is_some()
        && detection.lost_write().is_none()
    {
        detection.key = Some(key.to_string());
    }
}

/// Says that a register went back from a value which was never acknowledged. `None` for other detections.
pub(super) fn rollback_note(run: &Run, detection: &Detection) -> Option<String> {
    let missed = detection.missed.as_ref()?;
    if detection.explanation.is_some() || missed.outcome != account::Outcome::Answered {
        return None;
    }

    let history = &run.history;
    let shown = operations::invoked_by(run, missed.invoke)?.value;
    let (number, write) = on_key(history, detection.key.as_deref(), missed.complete?)
        .map(|number| (number, Involved::new(history, number, false)))
        .find(|(_, write)| match write.f.as_str() {
            "write" => write.value == shown,
            "cas" => write.value.get(1) == Some(&shown),
            _ => false,
        })?;
    if history.operations()[number].outcome != Outcome::Info {
        return None;
    }

    Some(format!(
        "The newer value came from \"{}\", which was never acknowledged: a client saw that write, and then it was rolled back or hidden.",
        words(&write)
    ))
}
