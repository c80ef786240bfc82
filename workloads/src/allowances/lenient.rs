//! Judges a history without what the allowances excuse.

use std::collections::HashSet;

use checker::enough::Minimum;
use checker::linearizable::Linearizable;
use checker::{
    AnomalyKind, Checker, Event, History, Involved, Kind, Process, Valid, Verdict, Violation,
};
use serde_json::json;

use super::excuses::{Excuse, Excuses};
use super::regular::value_found;
use super::{Allowances, When};
use crate::translate::{note_at, undecided};
use crate::{Terms, Workload};

/// An excused operation gets a client of its own, because its own client goes on meanwhile. The numbers of these
/// clients begin here, far above all other numbers in an explanation.
const OWN_CLIENTS: u64 = 7_000_000_000_000_000;

/// Returns the checkers of a workload on keys, for a database with these allowances.
pub(crate) fn checkers(
    workload: &(impl Workload + ?Sized),
    terms: &Terms,
    allowances: &Allowances,
) -> Vec<Box<dyn Checker>> {
    let strict = workload.checkers_under(terms);

    // The user has asked for exactly this model.
    if terms.is_model_named && matches!(workload.verbs(), ["txn"] | ["txn", "scan"]) {
        return strict;
    }
    lenient(strict, workload, allowances)
}

/// Lets the checkers of a workload overlook what these allowances excuse.
pub(crate) fn lenient(
    strict: Vec<Box<dyn Checker>>,
    workload: &(impl Workload + ?Sized),
    allowances: &Allowances,
) -> Vec<Box<dyn Checker>> {
    if allowances.are_strict() {
        return strict;
    }
    // Clients that build a queue from registers go on behind a lost slot. That is no queue any more, but the database
    // owes them only correct registers.
    let is_of_registers = workload.invalid_is_right().is_none()
        && (workload.verbs().iter()).all(|verb| ["read", "cas"].contains(verb));
    let lenient = |strict| -> Box<dyn Checker> {
        Box::new(Lenient {
            strict,
            is_of_registers,
            summary_if_valid: workload.summary_allowing(allowances),
            allowances: allowances.clone(),
        })
    };
    strict.into_iter().map(lenient).collect()
}

/// Checker that judges an invalid history again, without what the allowances excuse.
struct Lenient {
    strict: Box<dyn Checker>,
    is_of_registers: bool,
    /// See [`Workload::summary_allowing`].
    summary_if_valid: Option<&'static str>,
    allowances: Allowances,
}

impl Lenient {
    /// Words the verdict on the changed history so that it is true of the original history.
    fn summary(&self, of_rest: &Verdict) -> String {
        let is_valid = of_rest.valid == Valid::Yes;
        if let Some(summary) = self.summary_if_valid.filter(|_| is_valid) {
            return format!("Valid: {summary}");
        }

        let found = of_rest.summary.split_once(": ");
        let (word, found) = found.unwrap_or(("Unknown", &of_rest.summary));
        let mut summary = format!("{word}: apart from what the promises allow, {found}");
        if is_valid && self.allowances.stale_reads == When::Always {
            summary += " Reads may be stale, so their age was not checked.";
        }
        summary
    }
}

impl Checker for Lenient {
    fn name(&self) -> &'static str {
        self.strict.name()
    }

    fn check(&self, history: &History) -> Verdict {
        self.check_with_budget(history, 1)
    }

    fn check_with_budget(&self, history: &History, factor: u32) -> Verdict {
        let strict = self.strict.check_with_budget(history, factor);
        if strict.valid != Valid::No {
            return strict;
        }
        let excuses = Excuses::new(history, &self.allowances);
        if excuses.each.iter().all(|excuse| *excuse == Excuse::None) {
            return strict;
        }
        let Some((rest, origins)) = rest(&excuses) else {
            return strict;
        };
        let mut verdict = match self.is_of_registers {
            true => Linearizable::default().check_with_budget(&rest, factor),
            false => self.strict.check_with_budget(&rest, factor),
        };
        restore(&mut verdict, history, &origins);
        correct_lost_writes(&mut verdict, history);

        // The rest has no regular reads, so only the whole history shows whether reads have checked the writes.
        if verdict.valid == Valid::Yes
            && excuses.each.contains(&Excuse::Regular)
            && let Some(reason) = Minimum::default().lacking_in(history)
        {
            verdict = undecided(self.name(), &reason);
        }

        verdict.summary = self.summary(&verdict);
        verdict.checker.clone_from(&strict.checker);
        if verdict.details.is_object() || verdict.details.is_null() {
            verdict.details["strict"] = json!(strict);
        }
        verdict
    }
}

/// Returns the history that is left to judge, and the original position of each of its events.
fn rest(excuses: &Excuses<'_>) -> Option<(History, Vec<usize>)> {
    let history = excuses.history;
    let mut events: Vec<Event> = history.events().collect();
    // Each event comes just before the original one at this position.
    let mut places: Vec<usize> = (0..events.len()).collect();
    for (operation, excuse) in history.operations().iter().zip(&excuses.each) {
        if *excuse == Excuse::Regular {
            for event in operation.complete().into_iter().chain([operation.invoke()]) {
                events[event] = note_at(history, event);
            }
            continue;
        }

        let Some(end) = operation.complete().filter(|_| *excuse != Excuse::None) else {
            continue;
        };
        let invoke = operation.invoke();
        let without_reply = |kind| Event {
            kind,
            time: events[end].time,
            ..events[invoke].clone()
        };
        match *excuse {
            Excuse::MayBeLost => events[end] = without_reply(Kind::Info),
            Excuse::Void | Excuse::None | Excuse::Regular => {
                events[end] = without_reply(Kind::Fail)
            }
            Excuse::StaleSince(since_ns) => {
                let is_earlier = |event: &Event| event.time.as_nanos() < since_ns.into();
                places[invoke] = events[..invoke].partition_point(is_earlier);
            }
        }
        let process = Process::Client(OWN_CLIENTS + invoke as u64);
        (events[invoke].process, events[end].process) = (process, process);
    }
    let mut origins: Vec<usize> = (0..events.len()).collect();
    origins.sort_by_key(|at| (places[*at], places[*at] == *at));
    let moved = origins.iter().zip(0..).map(|(at, index)| Event {
        index,
        time: events[places[*at]].time,
        ..events[*at].clone()
    });
    Some((History::new(moved).ok()?, origins))
}

/// Lets the violations of a verdict on the rest name the operations as the original history has them.
fn restore(verdict: &mut Verdict, history: &History, origins: &[usize]) {
    let origin = |event: u64| Some(*origins.get(usize::try_from(event).ok()?)?);
    for violation in &mut verdict.violations {
        violation.prefix_end =
            origin(violation.prefix_end).map_or(violation.prefix_end, |at| at as u64);
        let mut was_moved = false;
        for involved in &mut violation.operations {
            let invoke = origin(involved.invoke);
            let number = (history.operations()).partition_point(|one| Some(one.invoke()) < invoke);
            let original = Involved::new(history, number, involved.essential);
            if involved.process != original.process {
                let [own, real] = [involved.process, original.process].map(|one| one.to_string());
                violation.explanation = violation.explanation.replace(&own, &real);
                verdict.summary = verdict.summary.replace(&own, &real);
            }
            was_moved |= involved.essential && involved.start_ns != original.start_ns;
            *involved = Involved {
                words: involved.words.take(),
                ..original
            };
        }
        violation.operations.sort_by_key(|involved| involved.invoke);
        if was_moved {
            violation.explanation += "\nA read that may be stale counts here as if it had begun as early as the promises allow.";
        }
    }
}

/// Renames a lost write to a stale read if a client has read that write.
///
/// The checker calls a missed write lost if nobody read it. But it saw only the rest, which lacks the correct reads.
fn correct_lost_writes(verdict: &mut Verdict, history: &History) {
    let is_lost = |violation: &Violation| violation.kind() == Some(AnomalyKind::LostWrite);
    if !verdict.violations.iter().any(is_lost) {
        return;
    }

    let sightings: HashSet<_> = history
        .operations()
        .iter()
        .filter_map(|read| history.key(read).zip(value_found(history, read)?))
        .collect();

    for violation in &mut verdict.violations {
        let Some((key, value)) = violation.key.as_ref().zip(missed_value(violation)) else {
            continue;
        };
        if is_lost(violation) && sightings.contains(&(key, value)) {
            let named = |kind: AnomalyKind| format!(" {key}: {}.", kind.name());
            verdict.summary = verdict.summary.replace(
                &named(AnomalyKind::LostWrite),
                &named(AnomalyKind::StaleRead),
            );
            violation.anomaly = AnomalyKind::StaleRead.into();
        }
    }
}

/// Returns the value of the last acknowledged write in a violation that its wrong read has missed.
fn missed_value(violation: &Violation) -> Option<i64> {
    let operations = violation.operations.iter();
    let wrong = operations.clone().find(|read| violation.is_last(read))?;
    let found = wrong.current.as_ref().unwrap_or(&wrong.value);

    let (_, value) = operations
        .filter(|write| write.essential && write.outcome == "ok" && write.f != "read")
        .map(|write| (write.complete, write.value.get(1).unwrap_or(&write.value)))
        .filter(|(_, value)| *value != found)
        .max_by_key(|(end, _)| *end)?;
    value.as_i64()
}
