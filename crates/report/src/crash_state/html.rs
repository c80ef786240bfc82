//! A failed crash state in HTML. The report of a run and the card of a finding share these parts.

use maud::{Html, html};

use super::{Coverage, DIFFERENCE, FailedCopy, LAST_CALLS, call_rows, cause, crashes, has_cause};
use crate::html::Table;
use crate::story::{capitalized, to_copy};
use records::run::crash_states::CrashState;

/// Returns the crash, the result and the cause. `proven` has a result of a finding's experiments, with its label.
pub(crate) fn opening(copy: FailedCopy<'_>, proven: Option<(&str, Html)>) -> Html {
    let is_proven = has_cause(copy.state);

    html! {
        dl.why {
            dt { "Simulated crash" }
            dd { (capitalized(&crashes(copy.state))) "." }
            dt { "Result" }
            dd {
                (copy.result())
                @if !copy.state.difference().is_empty() {
                    " " (DIFFERENCE) ":"
                    blockquote { pre { (copy.state.difference().join("\n")) } }
                }
            }
            @if is_proven || proven.is_none() {
                dt.proven[is_proven] { "Cause" }
                dd { (capitalized(&cause(copy.state))) }
            }
            @if let Some((label, answer)) = proven {
                dt.proven { @if is_proven { "Experiments" } @else { (label) } }
                dd { (answer) }
            }
        }
        p.note { (copy.method()) }
    }
}

/// Returns the table of the last calls. Empty for a state without calls.
pub(crate) fn calls(state: &CrashState) -> Html {
    let columns: &[&str] = if state.is_of_program() {
        &["#Time", "In the files", "Call"]
    } else {
        &["#Time", "Node", "In the files", "Call"]
    };

    let mut table = Table::new(LAST_CALLS, columns);
    for row in call_rows(state) {
        let class = if row.is_harmed { "wrong" } else { "" };
        if state.is_of_program() {
            table.push_with_class(class, &[&row.time, &row.fate, &row.call]);
        } else {
            table.push_with_class(class, &[&row.time, &row.node, &row.fate, &row.call]);
        }
    }

    html! { @if !table.is_empty() { div.account.calls { (table) } } }
}

/// Offers the command that replays a state, if its files are kept.
pub(crate) fn replay(command: Option<&str>) -> Html {
    html! {
        @if let Some(command) = command {
            (to_copy(command))
            p.note { "This command repeats the failure on the saved files of this crash state." }
        }
    }
}

/// Says what the states of a run without a failure cover.
pub(crate) fn coverage(summary: &str) -> Html {
    let coverage = Coverage::of(summary);

    html! {
        ul { @for clause in coverage.clauses { li { (clause) } } }
        @if let Some(note) = coverage.first_start { p.warning { (note) } }
    }
}
