//! Counts the fatal and critical lines of the nodes' logs. Only the user can tell whether such a line shows a bug, so this
//! check never fails a run.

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
