//! Decides whether acknowledged writes were lost. The final reads, a log and a journal each say which writes they lack.
//!
//! For the built-in store, the database's records are the applied log entries, identified by index and term. For
//! `postgres`, they are the table `journal`, into which each write's transaction also inserts the value.
//!
//! | finding | result |
//! |---|---|
//! | lost writes, in a mode that promises to keep writes | invalid |
//! | lost writes, in a mode that may lose writes | valid, and the writes are listed |
//! | the built-in store lost a write without a leader change, or two nodes applied different entries at one index | invalid in every mode |
//! | the records cannot be read, or do not reach back far enough | unknown |

mod journal;
mod log;
mod old_values;
mod reads;

use checker::{AnomalyKind, History, Valid, Verdict, Violation};
use serde_json::json;

use crate::checks::losses::Losses;
use crate::checks::{Input, Output, vanished, verdict};
use crate::failures::{Class, Detection};
pub(super) use log::Log;
pub(super) use old_values::name_old_values;
use records::result::details::Kept;
use records::result::verdict::LostWrite;

pub(super) fn check(input: &Input<'_>) -> Option<Output> {
    let (run, ending, losses) = (input.run, input.run.ending.as_ref()?, input.losses);
    let recovered = ending.recovered_after_ns.is_some();
    let by_log = match (&ending.journal, &ending.journal_unread) {
        (Some(journal), _) => Some(journal::check(&run.history, journal, losses)),
        (None, Some(why)) => {
            let summary = format!("could not read which writes were kept: {why}");
            Some(verdict(Valid::Unknown, summary))
        }
        _ if ending.applied_logs.is_none() => None,
        _ => log::check(&run.history, &run.observations, losses, recovered),
    };
    // The missing end of a history may have the read that found a late write.
    let by_reads = (input.gap.is_none() && ending.reads_every_key)
        .then(|| reads::check(&run.history, input.audit().clone(), ending, losses));
    let mut verdict = join(by_reads.flatten(), by_log)?;
    vanished::point_out(&mut verdict, input);

    // Only logs that differ make it invalid without a lost write.
    let detections = if verdict.violations.is_empty() {
        vec![Detection::summarized(
            Class::Anomaly,
            "diverged logs",
            &verdict.summary,
        )]
    } else {
        Detection::lost_writes(&verdict.violations, &Kept::of(&verdict))
    };
    Some(Output::of(verdict, detections))
}

/// Joins the verdict by the final reads with that by the database's own log or journal. The worse one stands. Of two
/// equal ones that is the second, because it also covers writes that were overwritten.
fn join(by_reads: Option<Verdict>, by_log: Option<Verdict>) -> Option<Verdict> {
    match (by_reads, by_log) {
        (Some(by_reads), Some(mut by_log)) if by_log.valid >= by_reads.valid => {
            by_log.details["final_reads"] = by_reads.details["final_reads"].clone();
            Some(by_log)
        }
        (by_reads, by_log) => by_reads.or(by_log),
    }
}

/// Result of looking for all acknowledged writes in one source.
#[derive(Default)]
struct Search {
    acknowledged: usize,
    /// Number of writes about which the source says nothing, and how many of those a valid run may have.
    undecided: usize,
    tolerated: usize,
    missing: Vec<LostWrite>,
}

impl Search {
    /// Marks each missing write whose loss is forbidden, and returns the verdict. `what` names the writes in its summary.
    fn decide(&mut self, losses: Losses<'_>, what: &str) -> Verdict {
        let longest = Log::longest(losses.logs);
        for lost in &mut self.missing {
            // No replication mode may lose a write while its leader stays.
            let stayed = match (&longest, &lost.entry) {
                (Some(log), Some(entry)) => !log.has_later_term(entry),
                _ => losses.had_one_leader(),
            };
            let stayed = stayed.then(|| "no leader of a later term has come since".into());
            lost.beyond = losses.forbids(lost.event as usize).or(stayed);
        }
        let violations: Vec<Violation> = self.missing.iter().filter_map(violation).collect();
        let (count, open) = (self.acknowledged, self.undecided);
        let valid = match violations.is_empty() {
            false => Valid::No,
            true if open > self.tolerated => Valid::Unknown,
            true => Valid::Yes,
        };
        let all = format!("{count} acknowledged {what}");
        let summary = match (valid, self.missing.len()) {
            (Valid::Unknown, _) => format!("could not determine whether {open} of {all} survived"),
            (Valid::Yes, 0) => format!("all {all} were kept"),
            (Valid::Yes, lost) => format!(
                "{lost} of {all} were lost when a leader was deposed, which {} allows",
                losses.allowed_by()
            ),
            (Valid::No, lost) => format!(
                "{lost} of {all} were lost, {} of them against {}",
                violations.len(),
                losses.forbidden_by()
            ),
        };
        Verdict {
            violations,
            details: json!(Kept {
                acknowledged: count as u64,
                undecided: Some(open as u64),
                lost: self.missing.clone()
            }),
            ..verdict(valid, summary)
        }
    }
}

/// Describes the write that the event `at` acknowledged.
fn missing(history: &History, at: usize) -> LostWrite {
    let (columns, event) = (history.columns(), history.columns().event(at));
    LostWrite {
        key: event.key.unwrap_or_default().into(),
        f: event.f.into(),
        value: event.value,
        entry: event.entry.map(String::from),
        index: columns.entry_id(at).map(|(index, _)| index),
        asked: event.node.unwrap_or_default().into(),
        time_ns: columns.time_ns(at),
        event: event.index,
        led_by: None,
        dropped_by: Vec::new(),
        beyond: None,
    }
}

fn violation(lost: &LostWrite) -> Option<Violation> {
    let why = lost.beyond.as_ref()?;
    Some(Violation {
        key: Some(lost.key.as_str().into()),
        anomaly: AnomalyKind::AcknowledgedWriteLost.into(),
        explanation: format!("{lost}; {why}."),
        prefix_end: lost.event,
        operations: Vec::new(),
    })
}
