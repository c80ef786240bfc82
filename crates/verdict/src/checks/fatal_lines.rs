//! Counts the fatal and critical lines of the nodes' logs. Only the user can tell whether they show a bug, so they fail no run.

use crate::checks::Output;
use console::counts::counted;
use records::run::run_end::FatalLine;

/// Returns no result if the logs have no such line.
pub(super) fn count(lines: &[FatalLine]) -> Option<Output> {
    let FatalLine { log, text, .. } = lines.first()?;
    let at_least = if lines.len() < FatalLine::MOST {
        ""
    } else {
        "at least "
    };

    let summary = format!(
        "the nodes logged {at_least}{}; the first is in {log}: {text}",
        counted(lines.len(), "distinct fatal or critical line")
    );
    Some(Output::passed(summary).quoting(vec![log.clone(), text.clone()]))
}
