//! Checks the revisions that a database reports to its clients. They number the changes of the whole store.
//!
//! Wrong revisions prove what values rarely show: that a write was lost before anybody read it, or that the copies of two
//! nodes differ in any other key.

mod order;
mod values;

use checker::{AnomalyKind, History, Involved};

use crate::checks::Output;
use crate::checks::losses::Losses;
use crate::failures::{CheckFailure, Proof};
use console::counts::counted;
use records::plan::Plan;

/// Most violations of each kind that the verdict describes. After a loss, many later writes contradict earlier ones.
const DESCRIBED: usize = 10;

/// Revision of the value that a successful operation wrote or read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Seen {
    revision: u64,
    /// Event that ended the operation.
    event: u32,
}

impl Seen {
    /// Returns what the end of an operation shows. `None` if the database reported no revision.
    fn at(history: &History, event: usize) -> Option<Seen> {
        Some(Seen {
            revision: history.columns().revision(event)?,
            event: event as u32,
        })
    }
}

/// Checks that later writes have higher revisions, and that each value keeps the revision of its write. `None` if the
/// database names no revisions, or if it may lose acknowledged writes in this mode. O(n log n).
pub fn check(plan: &Plan, history: &History) -> Option<Output> {
    check_allowing(Losses::of(plan.promise(), &[]), history)
}

/// Does what [`check`] does, but ignores the writes that a failover may have lost.
pub(super) fn check_allowing(losses: Losses<'_>, history: &History) -> Option<Output> {
    let events = 0..history.columns().len();
    let count = events.filter(|event| Seen::at(history, *event).is_some());
    let count = count.count();
    if count == 0 || !losses.guarantee.keeps() {
        return None;
    }
    let lost = order::lost(history, |event| {
        !losses
            .at_failover
            .is_some_and(|excuses| excuses.may_lose(event))
    });
    let moved = values::moved(history);
    let mut wrong = Vec::new();
    if !lost.is_empty() {
        wrong.push(format!(
            "writes were lost, because the revision did not rise with {}",
            counted(lost.len(), "later write")
        ));
    }
    if !moved.is_empty() {
        wrong.push(format!(
            "nodes have different data, because {} saw a value with another revision than others did",
            counted(moved.len(), "operation")
        ));
    }

    let of_lost = lost.iter().take(DESCRIBED).map(|(first, second, is_over)| {
        let which = if *is_over {
            "the first one"
        } else {
            "one of them"
        };
        let why = format!("Every write raises the revision, so the database has lost {which}.");
        failure(history, (first, second), AnomalyKind::LostWrite, &why)
    });
    let of_moved = moved.iter().take(DESCRIBED).map(|(first, second)| {
        let why = "A value keeps the revision of its write. So the nodes that replied have different data, or the write happened twice.";
        failure(history, (first, second), AnomalyKind::DifferentCopies, why)
    });

    let output = if wrong.is_empty() {
        Output::passed(format!(
            "the revisions of {count} operations are consistent with each other and with real-time order"
        ))
    } else {
        Output::failed(
            wrong.join("; "),
            of_lost.chain(of_moved).flatten().collect(),
        )
    };
    Some(output)
}

/// Describes two operations that contradict each other.
fn failure(
    history: &History,
    (first, second): (&Seen, &Seen),
    anomaly: AnomalyKind,
    why: &str,
) -> Option<CheckFailure> {
    let involved = |seen: &Seen| {
        let ended =
            |operation: &checker::Operation| operation.complete() == Some(seen.event as usize);
        let number = history.operations().iter().position(ended)?;
        Some(Involved::new(history, number, true))
    };
    let key = |seen: &Seen| history.columns().key(seen.event as usize).cloned();
    let words = |seen: &Seen, operation: &Involved| {
        let on = key(seen).map_or_default(|key| format!(" on {key}"));
        let plain = || format!("{} of {}", operation.f, operation.value);
        let what = operation.words.clone().unwrap_or_else(plain);
        format!("the {what}{on} got revision {}", seen.revision)
    };
    let (one, other) = (involved(first)?, involved(second)?);
    let explanation = format!(
        "First {}. Then {}. {why}",
        words(first, &one),
        words(second, &other)
    );

    let proof = Proof::new(key(first), second.event.into(), vec![one, other]);
    Some(CheckFailure::anomaly(anomaly, proof, &explanation))
}

#[cfg(test)]
mod tests;
