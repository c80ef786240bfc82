//! A failed crash state in HTML. The report of a run and the card of a finding share these parts.

use maud::{Html, html};

use super::{Coverage, FailedCopy, cause, has_cause};
use crate::document::{self, Fact};
use crate::story::to_copy;

/// Returns the crash, the result and the cause. `proven` has a result of a finding's experiments, with its label.
pub(crate) fn opening(copy: FailedCopy<'_>, proven: Option<(&'static str, Html)>) -> Html {
    let is_proven = has_cause(copy.state);

    let mut facts = Vec::new();
    if is_proven || proven.is_none() {
        facts.push(Fact {
            is_proven,
            ..Fact::new("Cause", cause(copy.state))
        });
    }
    if let Some((label, answer)) = proven {
        facts.push(Fact::proven(
            if is_proven { "Experiments" } else { label },
            answer,
        ));
    }
    document::html(&copy.description(facts))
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
