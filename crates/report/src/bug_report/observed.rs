//! The parts of a bug report that say what one failed run showed.

use crate::account::core;
use crate::account::request_words;
use crate::account::words;
use crate::bug_report::{paragraphs, quotation};
use crate::units::{counted, moment};
use crate::{document, stacks, story};
use console::markdown::{cell, code};
use records::result::account::{Account, Kind, Operation, Outcome, Role};

/// Returns what the run showed, beyond the first screen and the steps.
pub(super) fn evidence(account: &Account) -> String {
    let losses = account.losses.iter().filter(|loss| loss.is_suspect);
    let losses = Vec::from_iter(losses.map(words::lost_changes));
    let held = words::held(account).map(|held| format!("This still held in that run: {held}"));
    let clauses = words::leaders(account)
        .into_iter()
        .chain(core::clauses(account))
        .chain(held);

    paragraphs([
        explanation(account),
        document::markdown(&losses),
        String::from_iter(clauses.map(|clause| format!("- {}.\n", cell(&clause)))),
        stacks::markdown(&account.stacks),
        document::markdown(&request_words::tables(account)),
    ])
}

/// Returns the words of the check or the command, unless the first screen has them all.
fn explanation(account: &Account) -> String {
    let detection = &account.detection;
    if detection.crash_state.is_some() {
        return String::new();
    }
    if let Some(output) = detection.output() {
        if story::quotation(detection).as_deref() == Some(output.trim()) {
            return String::new();
        }
        return format!(
            "The output of the call ends with:\n\n{}",
            quotation(&output)
        );
    }

    let sentence = story::sentence(account).to_lowercase();
    let whole = words::explanation(detection)
        .or_else(|| detection.explanation.clone())
        .unwrap_or_default();
    let untold = whole
        .lines()
        .filter(|line| !sentence.contains(line.to_lowercase().trim_end_matches('.')));
    let explanation = untold.collect::<Vec<_>>().join("\n");
    if explanation.is_empty() {
        return explanation;
    }
    if matches!(detection.kind, Kind::OwnTest(_) | Kind::Invariant(_)) {
        return quotation(&explanation);
    }

    let lines = explanation.lines().map(cell);
    format!("The check says: {}\n", Vec::from_iter(lines).join(" "))
}

/// Returns what has a link to the failure, and so may be its cause.
pub(super) fn suspects(account: &Account) -> String {
    let mut items: Vec<String> = story::suspect(account)
        .iter()
        .map(|fault| cell(fault))
        .collect();
    items.extend(words::other_suspects(account).map(|other| format!("Also, {}.", cell(&other))));
    if let Some(loss) = account.suspect_losses().next() {
        items.push(format!(
            "The power loss of {} discarded {}.",
            cell(&loss.node),
            cell(&story::taken(&account.detection, loss))
        ));
    }

    let is_unanswered = |operation: &&Operation| {
        operation.outcome == Outcome::Unknown && operation.role == Role::Involved
    };
    let unanswered = Vec::from_iter(account.operations.iter().filter(is_unanswered));
    if let Some(last) = unanswered.last() {
        items.push(format!(
            "The contradiction rests on {} with an unknown outcome. The last was {} at {}.",
            counted(unanswered.len(), "operation"),
            code(&last.words),
            moment(last.start_ns)
        ));
    }

    items.iter().map(|item| format!("- {item}\n")).collect()
}

/// Returns the decisive lines of the logs. Empty if there are none.
pub(super) fn log(account: &Account) -> String {
    if account.lines.is_empty() {
        return String::new();
    }

    format!(
        "The nodes logged these lines around the failure.\n\n{}",
        quotation(&words::log(account))
    )
}
