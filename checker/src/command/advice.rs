//! Names the flags that can give a better verdict: those of budgets, and of weaker promises.

use checker::invariants::{Invariant, Invariants};
use checker::linearizable::Meter;
use checker::models::ModelKind;
use checker::{History, Undecided, Valid, Verdict};

/// A budget that the command itself watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spent {
    Time,
    Memory,
    /// The system allows less than `--memory`.
    SystemMemory,
    ExplainTime,
}

/// Returns what the user can do for a better verdict, or `None` if no budget was in the way. `has_steps` is true if
/// `--steps` limits the search.
pub fn on_budgets(verdict: &Verdict, spent: Option<Spent>, has_steps: bool) -> Option<String> {
    let flags = match (verdict.valid, spent) {
        (Valid::Yes, _) => return None,
        (_, Some(Spent::Time)) => "--time",
        (_, Some(Spent::Memory)) => "--memory",
        (_, Some(Spent::SystemMemory)) => "the limit on memory (ulimit, or that of the container)",
        (_, Some(Spent::ExplainTime)) => "--explain-time",
        (_, None) => match verdict.undecided_by()? {
            Undecided::TooLarge => "--memory",
            Undecided::Edges => "--edges",
            // The engines take turns, and each can reach another of these limits.
            Undecided::Search if has_steps => "--steps, --configurations or --memory",
            Undecided::Search => "--configurations or --memory",
        },
    };
    Some(format!("a budget ended the check early; raise {flags}"))
}

/// Returns advice for a set or a counter that is not linearizable, but converges. A history does not say which of
/// the two its object promises.
pub fn on_convergence(history: &History, kind: ModelKind, meter: &Meter<'_>) -> Option<String> {
    let invariant = match kind {
        ModelKind::Set => Invariant::ConvergentSet,
        ModelKind::Counter => Invariant::ConvergentCounter,
        _ => return None,
    };
    let converges = Invariants::of(invariant)
        .answer_within(history, meter)
        .valid
        == Valid::Yes;
    converges.then(|| {
        format!(
            "the {kind} converges; if it promises no more, as in Maelstrom, add --model {invariant}"
        )
    })
}

/// Returns advice for a bank whose only anomaly is a negative balance.
pub fn on_debts(verdict: &Verdict) -> Option<String> {
    let mut anomalies = verdict.violations.iter().map(checker::Violation::kind);
    let has_only_debts = verdict.valid == Valid::No
        && anomalies.all(|kind| kind == Some(checker::AnomalyKind::NegativeBalance));
    has_only_debts.then(|| "if this bank allows debts, add --allow-negative-balances".into())
}
