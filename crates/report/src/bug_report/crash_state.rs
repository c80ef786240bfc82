//! Tells the maintainers of a database about a failed crash state, and how to see the failure on its files.

use crate::bug_report::paragraphs;
use crate::crash_state::{crashes, has_cause};
use crate::document;
use crate::story::capitalized;
use console::markdown::{block, cell, code};
use records::run::crash_states::{self, CrashState};

/// Returns the cause of a state's failure, or says that it is unknown.
pub(super) fn cause(state: &CrashState) -> String {
    cell(&capitalized(&crate::crash_state::cause(state))) + "\n"
}

/// Returns the table of the last calls. Empty for a state without calls.
pub(super) fn calls(state: &CrashState) -> String {
    document::markdown(&[crate::crash_state::calls(state)])
}

/// Says how to use the files of the `kept` state. `told` is the state that the report has described already.
pub(super) fn files(kept: &CrashState, told: Option<&CrashState>) -> String {
    let files = kept.files();
    let script = crash_states::script(kept.node().unwrap_or("n1"));

    let mut parts = Vec::new();
    if told.is_some_and(|told| told.number == kept.number && told.at_ns == kept.at_ns) {
        parts.push(format!(
            "The directory {} has the files that this crash would have left.\n",
            code(&files)
        ));
    } else {
        parts.push(format!(
            "A copy has also shown this failure, after a simulated crash: {}. The directory {} has the files that this crash would have left.\n",
            cell(&crashes(kept)),
            code(&files)
        ));
        if has_cause(kept) && !told.is_some_and(has_cause) {
            parts.push(format!("**Its cause:** {}", cause(kept)));
            parts.push(calls(kept));
        }
    }

    let (with_ordeal, without_ordeal) = if kept.is_of_program() {
        (
            "In the directory of this report, Ordeal runs the check on these files again:\n",
            "Without Ordeal, this script runs the check on a copy of these files.\n",
        )
    } else {
        (
            "In the directory of this report, Ordeal starts a copy on these files and checks it again:\n",
            "Without Ordeal, this script starts the store on a copy of its files, and repeats the read or the check that failed. Set `BINARY` \
             to your own build. A cluster has such a script for each node, and `start-all.sh` runs them together.\n",
        )
    };
    parts.extend([
        with_ordeal.into(),
        block("sh", &format!("ordeal --replay {files} --out ../replays")),
        without_ordeal.into(),
        block("sh", &format!("sh {files}/{script}")),
    ]);
    if !kept.late_nodes.is_empty() {
        parts.push(format!(
            "Start {} only after the others serve, as the copy did.\n",
            cell(&kept.late_nodes.join(" and "))
        ));
    }
    paragraphs(parts)
}
