//! A failed crash state as lines for the terminal.

use super::{FailedCopy, cause, crashes};

/// Returns the first line: what has failed, and why.
pub(crate) fn heading(copy: FailedCopy<'_>) -> String {
    format!("{}. The cause: {}", copy.clause(), cause(copy.state))
}

/// Returns the lines below the heading.
pub(crate) fn facts(copy: FailedCopy<'_>) -> [String; 2] {
    let label = if copy.state.is_of_program() {
        "result"
    } else {
        "copy"
    };
    let event = if copy.state.after_error().is_some() {
        "error"
    } else {
        "crash"
    };
    [
        format!("{event}: {}", crashes(copy.state)),
        format!("{label}: {}", copy.evidence()),
    ]
}
