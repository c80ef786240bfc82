//! Names the flags of the budgets that ended a check too early.

use checker::{Valid, Verdict};

/// A budget that the command itself watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Spent {
    Time,
    Memory,
    ExplainTime,
}

/// Summary of `--brief` for a history that a budget left undecided.
pub const UNDECIDED: &str = "Unknown: the history could not be decided within the budgets.";

/// Returns what the user can do for a better verdict, or `None` if no budget was in the way. `has_steps` is true if
/// `--steps` limits the search.
pub fn on_budgets(verdict: &Verdict, spent: Option<Spent>, has_steps: bool) -> Option<String> {
    let says = |words| verdict.summary.contains(words);
    let flags = match (verdict.valid, spent) {
        (Valid::Yes, _) => return None,
        (_, Some(Spent::Time)) => "--time",
        (_, Some(Spent::Memory)) => "--memory",
        (_, Some(Spent::ExplainTime)) => "--explain-time",
        _ if says("too large for the given memory") => "--memory",
        _ if !says("could not be decided within") => return None,
        _ if says("edges each") => "--edges",
        // The engines take turns, and each can reach another of these limits.
        _ if has_steps => "--steps, --configurations or --memory",
        _ => "--configurations or --memory",
    };
    Some(format!("a budget ended the check early; raise {flags}"))
}
