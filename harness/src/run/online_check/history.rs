//! Checks the history of the clients while it grows.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use checker::enough::Minimum;
use checker::linearizable::objects::Objects;
use checker::linearizable::{Limits, Linearizable};
use checker::models::ModelKind;
use checker::online::Online;
use checker::{AnomalyKind, Checker, Valid, Verdict};
use workloads::delete::WithDeletes;
use workloads::native_queue;

use super::Violations;
use records::plan::Plan;
use stdx::whole_lines::WholeLines;
use verdict::checks::{self, catalogue, revisions};
use verdict::failures::Known;

/// Limits of one check for each key. The checks after the run judge the whole history again.
const LIMITS: Limits = Limits {
    configurations: 4096,
    steps: 1_000_000,
    bytes: 1 << 26,
};

/// A check that takes longer than this and decides nothing is not repeated, because a longer history is no easier.
const GIVE_UP: Duration = Duration::from_secs(1);

/// The checks of the workload and of the revisions, on the history so far. Open operations have an unknown outcome
/// there, so no later event can undo a violation.
pub(super) struct HistoryCheck<'a> {
    plan: &'a Plan,
    lines: WholeLines,
    online: Online,
    checkers: Vec<Box<dyn Checker>>,
    /// Whether a violation was found already.
    is_wrong: bool,
    known: Arc<Known>,
}

impl<'a> HistoryCheck<'a> {
    pub(super) fn new(folder: &Path, plan: &'a Plan) -> HistoryCheck<'a> {
        HistoryCheck {
            plan,
            lines: WholeLines::of(folder.join(records::HISTORY)),
            online: Online::default(),
            checkers: checkers(plan),
            is_wrong: false,
            known: Arc::default(),
        }
    }

    /// Leaves out the violations that may be known.
    pub(super) fn skipping(self, known: Arc<Known>) -> Self {
        HistoryCheck { known, ..self }
    }

    /// Reads the new events. Returns the violations if there are new events and the history is invalid. A line that
    /// cannot be read is left to the checks after the run.
    pub(super) fn check(&mut self) -> Option<Violations> {
        record(&mut self.online, self.plan, self.lines.line()?)?;
        while let Some(line) = self.lines.line() {
            record(&mut self.online, self.plan, line)?;
        }
        let output = match self.of_workload().filter(is_invalid) {
            Some(result) => checks::of_library(result),
            None => {
                revisions::check(self.plan, self.online.history())?.by(catalogue::REVISIONS.name)
            }
        };
        let violations = output.failures();
        let first = violations
            .first()
            .filter(|_| !self.known.may_cover(&output.verdict().checker))?;
        self.is_wrong = true;

        let place = first
            .data_keys()
            .first()
            .map(|key| format!(" on key {key}"));
        // Only a later read tells these two apart.
        let is_stale = first.name() == AnomalyKind::StaleRead.name();
        let doubt = if is_stale { ", or a lost write" } else { "" };

        Some(Violations {
            violations: violations.len() as u64,
            first: format!("{}{}{doubt}", first.name(), place.unwrap_or_default()),
        })
    }

    fn of_workload(&mut self) -> Option<Verdict> {
        match self.plan.stimulus.workload.as_str() {
            // This looks only at the keys with new events.
            "register" if !self.is_wrong && !self.plan.stimulus.plays_sequences() => {
                self.online.verdict()
            }
            _ => {
                let (began, history) = (Instant::now(), self.online.history());
                let verdicts = self.checkers.iter().map(|one| one.check(history));
                let worst = verdicts.max_by_key(|verdict| verdict.valid)?;
                // Beside sequences, the workload is undecided until it has run, but their writes are checked.
                let is_hopeless =
                    worst.valid == Valid::Unknown && !self.plan.stimulus.plays_sequences();
                if is_hopeless && began.elapsed() > GIVE_UP {
                    self.checkers.clear();
                }
                Some(worst)
            }
        }
    }
}

/// Records a line of the history. The checks of the workload must not see the calls of commands.
fn record(online: &mut Online, plan: &Plan, line: &[u8]) -> Option<()> {
    let event = (plan.stimulus.commands.as_ref())
        .and_then(|_| serde_json::from_slice::<checker::Event>(line).ok());
    match event.filter(|event| records::run::calls::is_call(&event.f)) {
        Some(call) => online.record(&call.into_note()).ok(),
        None => online.record_line(line).ok(),
    }
}

/// Returns the checks of the workload, with lower limits where it can have any.
fn checkers(plan: &Plan) -> Vec<Box<dyn Checker>> {
    let (limits, minimum) = (LIMITS, Minimum::default());
    match plan.stimulus.workload.as_str() {
        "register" => {
            let registers = Linearizable { limits, minimum };
            vec![Box::new(WithDeletes(registers.name(), registers))]
        }
        "transactions" => vec![Box::new(Objects {
            kind: ModelKind::Txn,
            limits,
            minimum,
        })],
        // Only the end of the drain shows whether a missing message is lost or late.
        native_queue::NAME => vec![native_queue::checker(&Default::default(), Duration::MAX)],
        _ if plan.stimulus.load.lasting_writes => plan.checkers(&Default::default()),
        name => {
            workloads::find(name).map_or_else(Vec::new, |one| one.checkers_under(&plan.terms()))
        }
    }
}

fn is_invalid(verdict: &Verdict) -> bool {
    verdict.valid == Valid::No
}
