//! Lets a checker judge a history in which each operation is replaced by any number of others.

use checker::history::Scan;
use checker::{Checker, Event, History, Involved, Process, Verdict};
use serde_json::Value;
use smol_str::SmolStr;

use crate::translate::undecided;

/// The parts of one operation are open at the same time, so each needs a client of its own. The numbers of these clients
/// begin here, far above all other numbers in an explanation.
const OWN_CLIENTS: u64 = 6_000_000_000_000_000;

/// An operation that begins and ends with an operation of the original history.
pub(super) struct Part<'a> {
    /// Number of the original operation.
    pub(super) number: usize,
    pub(super) f: &'static str,
    pub(super) key: Option<&'a SmolStr>,
    /// Its value in both events. The checks ignore what the invocation of a read says.
    pub(super) value: Value,
}

/// Judges the history of these parts. The violations name the events and the clients of the original history.
pub(super) fn judge(
    checker: &dyn Checker,
    history: &History,
    parts: &[Part<'_>],
    factor: u32,
) -> Verdict {
    // The original position of each event, with the number of its part.
    let mut origins = Vec::with_capacity(2 * parts.len());
    for (index, part) in parts.iter().enumerate() {
        let operation = &history.operations()[part.number];
        origins.push((operation.invoke(), index));
        origins.extend(operation.complete().map(|end| (end, index)));
    }
    origins.sort_unstable();

    let columns = history.columns();
    let events = (0..).zip(&origins).map(|(index, &(origin, client))| {
        let Part { f, key, value, .. } = &parts[client];
        let process = Process::Client(OWN_CLIENTS + client as u64);
        Event {
            time: columns.time(origin),
            key: key.cloned(),
            error: columns.error(origin).cloned(),
            node: columns.node(origin).cloned(),
            is_final: columns.is_final(origin),
            ..Event::new(index, process, columns.kind(origin), f, value.clone())
        }
    });
    let mut verdict = match History::new(events) {
        Ok(of_parts) => checker.check_with_budget(&of_parts, factor),
        Err(error) => undecided(checker.name(), &error.to_string()),
    };

    for violation in &mut verdict.violations {
        if let Some(end) = violation.exact_end() {
            violation.prefix_end = origins[end as usize].0 as u64;
        }
        for involved in &mut violation.operations {
            let own_client = involved.process.to_string();
            let (_, part) = origins[involved.invoke as usize];
            restore(involved, history, &parts[part]);

            let client = involved.process.to_string();
            violation.explanation = violation.explanation.replace(&own_client, &client);
            verdict.summary = verdict.summary.replace(&own_client, &client);
        }
    }
    // They would name events and clients that the history does not have.
    let limit = verdict.undecided_by();
    verdict.details = Value::Null;
    verdict.because_of(limit)
}

fn restore(involved: &mut Involved, history: &History, part: &Part<'_>) {
    let original = Involved::new(history, part.number, involved.essential);
    involved.invoke = original.invoke;
    involved.complete = original.complete;
    involved.process = original.process;

    let operation = &history.operations()[part.number];
    if let Some(Scan { from, to, .. }) = Scan::alone(history.argument(operation)) {
        let found = match (part.key, &part.value) {
            (Some(key), Value::Null) => format!("no {key}"),
            (Some(key), value) => format!("{value} in {key}"),
            (None, _) => original.value[2].to_string(),
        };
        involved.words = Some(format!("scan from {from} to {to} → {found}"));
    }
}
