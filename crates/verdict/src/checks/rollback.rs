//! Checks the log entries that nodes rolled back when a new leader replaced them. Those that were acknowledged to a
//! client must have come back.
//!
//! That is possible: a leader replaces an entry on some nodes, and another node that still has it leads next. It can
//! then commit the entry.

use checker::{AnomalyKind, Event, History};

use crate::checks::kept::Log;
use crate::checks::losses::Losses;
use crate::checks::{Input, Output};
use crate::failures::{CheckFailure, Proof};
use crate::metrics::rollbacks::{Betrayed, Rollbacks};
use records::run::observation::Observation;

pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let run = input.run;
    let gap = input.gaps.among(&[records::OBSERVATIONS]);
    rolled_back(input.losses, &run.history, (&run.observations, gap))
}

/// Checks the entries that nodes rolled back. A new leader may replace the last entries of a
/// deposed one, but no entry that was acknowledged to a client may stay away. Replication modes that acknowledge
/// writes early may also lose those.
///
/// Returns `None` if the database does not name log entries, because there is nothing to compare.
/// `gap` describes what is missing in the observations.
fn rolled_back(
    losses: Losses<'_>,
    history: &History,
    (observations, gap): (&[Observation], Option<String>),
) -> Option<Output> {
    let columns = history.columns();
    if !(0..columns.len()).any(|event| columns.to_entry(event).is_some()) {
        return None;
    }
    let rollbacks = Rollbacks::new(history, observations);
    let longest = Log::longest(losses.logs);
    let mut failures = Vec::new();
    let mut allowed = 0;
    let mut open = 0;
    for Betrayed {
        entry, node, event, ..
    } in &rollbacks.betrayed
    {
        let event = *event as usize;
        let must_stay = losses.forbids(event).is_some();

        match longest.as_ref().and_then(|log| log.has(entry)) {
            Some(false) if must_stay => {
                failures.push(acknowledged_and_dropped(node, entry, &columns.event(event)));
            }
            Some(false) => allowed += 1,
            None if must_stay => open += 1,
            Some(true) | None => {}
        }
    }

    let dropped = rollbacks.entries();
    if !failures.is_empty() {
        let summary = format!(
            "{} of {dropped} rolled back entries had been acknowledged to clients",
            failures.len() + allowed
        );
        return Some(Output::failed(summary, failures));
    }

    let unknown = format!("{open} acknowledged entries were rolled back, and may have come back");
    if let Some(gap) = gap.or((open > 0).then_some(unknown)) {
        return Some(Output::undecided(format!(
            "not all rolled back entries are known: {gap}"
        )));
    }

    let summary = match dropped {
        0 if !rollbacks.are_logged => return None,
        0 => "no entry was rolled back".into(),
        _ if allowed > 0 => format!(
            "{dropped} entries were rolled back, {allowed} of them acknowledged, which {} allows",
            losses.allowed_by()
        ),
        1 => "1 entry was rolled back, and no acknowledged entry was lost".into(),
        _ => format!("{dropped} entries were rolled back, and no acknowledged entry was lost"),
    };
    Some(Output::passed(summary))
}

fn acknowledged_and_dropped(node: &str, entry: &str, event: &Event) -> CheckFailure {
    let key = event.key.clone();
    let name = key.clone().unwrap_or_default();
    let explanation = format!(
        "The {} of {} on {name} was acknowledged at {:.3} s as log entry {entry}, but {node} dropped that entry.",
        event.f,
        event.value,
        event.time.as_secs_f64()
    );

    let proof = Proof::new(key, event.index, Vec::new());
    CheckFailure::anomaly(AnomalyKind::RolledBackEntry, proof, &explanation)
}

#[cfg(test)]
mod tests {
    use checker::{Kind, Process, Valid};
    use serde_json::json;

    use super::*;
    use crate::fixture;
    use records::run::run_end::AppliedLog;

    /// Judges a run in which n3 dropped entry 5@3, which a client had written. At the end, `terms` are the first
    /// entries of each term.
    fn judged(terms: &[&str]) -> Valid {
        let event = |index, kind, entry: Option<&str>| Event {
            key: Some("k1".into()),
            node: Some("n3".into()),
            entry: entry.map(Into::into),
            ..Event::new(index, Process::Client(1), kind, "write", json!(866))
        };
        let events = [
            event(0, Kind::Invoke, None),
            event(1, Kind::Ok, Some("5@3")),
        ];
        let history = History::new(events).unwrap();
        let dropped = [Observation::RolledBack {
            time_ns: 3,
            node: "n3".into(),
            entries: vec!["5@3".into()],
        }];
        let log = (!terms.is_empty()).then(|| AppliedLog {
            node: "n1".into(),
            applied: "9@5".into(),
            terms: terms.iter().map(ToString::to_string).collect(),
        });
        let logs: Vec<AppliedLog> = log.into_iter().collect();
        let plan = fixture::valid().plan;
        let verdict = rolled_back(
            Losses::of(plan.promise(), &logs),
            &history,
            (&dropped, None),
        );
        verdict.unwrap().valid()
    }

    #[test]
    fn a_dropped_entry_may_come_back_with_the_next_leader() {
        assert_eq!(judged(&["1@3", "6@5"]), Valid::Yes);
        assert_eq!(judged(&["1@3", "5@5"]), Valid::No);
        assert_eq!(judged(&[]), Valid::Unknown);
    }
}
