//! The parts of a bug report that say what one failed run showed.

use crate::report::account::core;
use crate::report::account::request_words;
use crate::report::account::words::{self, Row};
use crate::report::bug_report::{OBSERVED, paragraphs, quotation};
use crate::report::stacks;
use crate::report::units::{counted, moment};
use crate::store::account::{Account, Incident, Kind, Operation, Outcome, PowerLoss, Role};
use crate::store::verdict::DOUBT;
use crate::util::markdown::{cell, code};

/// Returns the failure, the operations that show it, and what still held.
pub(super) fn what_happened(account: &Account) -> String {
    let incident = &account.incident;
    let observed = |clause: &str| format!("{OBSERVED} {}.\n", cell(clause));

    let rows = words::table(account);
    let caption = match &incident.key {
        _ if rows.is_empty() => String::new(),
        Some(key) => observed(&format!("these were the last operations on key {key}")),
        None if matches!(incident.kind, Kind::OwnTest(_)) => observed("this call failed"),
        None => observed("these operations contradict each other"),
    };
    let leaders = Some(words::leaders(account).join("; ")).filter(|leaders| !leaders.is_empty());
    let links = Some(core::clauses(account).join("; ")).filter(|links| !links.is_empty());
    let held = words::held(account).map(|held| format!("in that run, {held}"));

    paragraphs([
        observed(&words::headline(incident)),
        explanation(incident),
        (incident.line.as_ref()).map_or(String::new(), |line| quotation(&line.text)),
        stacks::markdown(&account.stacks, OBSERVED),
        caption,
        table(&rows),
        request_words::markdown(account, OBSERVED),
        leaders.as_deref().map(observed).unwrap_or_default(),
        links.as_deref().map(observed).unwrap_or_default(),
        held.as_deref().map(observed).unwrap_or_default(),
    ])
}

fn explanation(incident: &Incident) -> String {
    let Some(explanation) = words::explanation(incident) else {
        return String::new();
    };
    if matches!(incident.kind, Kind::OwnTest(_) | Kind::Invariant(_)) {
        return quotation(&explanation);
    }

    // That question is for the user of Ordeal. The database's makers need only the fact behind it.
    let for_makers = |line: &str| match line
        .strip_prefix(DOUBT)
        .and_then(|doubt| doubt.rsplit_once(" If an operation"))
    {
        Some((fact, _)) => {
            format!("{fact} The test assumes that such an operation never takes effect.")
        }
        None => line.into(),
    };
    let lines = explanation.lines().map(|line| cell(&for_makers(line)));
    format!("{OBSERVED} {}\n", Vec::from_iter(lines).join(" "))
}

/// Returns rows as a table. Empty if there are none.
pub(super) fn table(rows: &[Row]) -> String {
    if rows.is_empty() {
        return String::new();
    }

    let mut table = "| time | node | what happened |\n|--:|---|---|\n".to_owned();
    for row in rows {
        let words = match row.role {
            Some(Role::Wrong) => format!("**{}** ← the failure", cell(&row.words)),
            Some(Role::Involved) => format!("**{}**", cell(&row.words)),
            _ => cell(&row.words),
        };
        table += &format!("| {} | {} | {words} |\n", row.time, cell(&row.node));
    }
    table
}

/// Returns what came just before the failure, and so may be its cause.
pub(super) fn suspects(account: &Account) -> String {
    let mut items = Vec::from_iter(
        account
            .losses
            .iter()
            .filter(|loss| loss.is_suspect)
            .map(lost_files),
    );

    let faults = words::faults(account);
    if account.incident.fault().is_some() {
        items.push(format!(
            "the likeliest fault was {}.",
            cell(&faults.join("; beside it "))
        ));
    } else {
        items.extend(faults.iter().map(|none| format!("{}.", cell(none))));
    }

    let is_unanswered = |operation: &&Operation| {
        operation.outcome == Outcome::Unknown && operation.role != Role::Wrong
    };
    let unanswered = Vec::from_iter(account.operations.iter().filter(is_unanswered));
    if let Some(last) = unanswered.last() {
        items.push(format!(
            "before it, {} on this key had an unknown outcome. The last was {} at {}.",
            counted(unanswered.len(), "operation"),
            code(&last.words),
            moment(last.start_ns)
        ));
    }

    for leader in account.leaders.iter().flatten() {
        if let Some(rival) = &leader.rival {
            items.push(format!(
                "{} and {} claimed to lead at the same time.",
                cell(&leader.node),
                cell(rival)
            ));
        }
    }

    if items.is_empty() {
        return String::new();
    }
    let items: String = items
        .iter()
        .map(|item| format!("- {OBSERVED} {item}\n"))
        .collect();
    format!("These are suspects. One run cannot prove them.\n\n{items}")
}

fn lost_files(loss: &PowerLoss) -> String {
    let mut item = format!(
        "{} lost power at {}. It had not synced these changes in its data directory, so they were lost:",
        cell(&loss.node),
        moment(loss.at_ns)
    );

    for (position, change) in loss.changes.iter().enumerate() {
        item += &format!(
            "\n  - {} lost {}.",
            code(&change.path),
            cell(&words::lost(&change.lost))
        );
        if position < loss.named_in_log {
            item += " **The error names this file.**";
        }
    }
    if loss.unlisted > 0 {
        item += &format!("\n  - and {}", counted(loss.unlisted, "more change"));
    }
    item
}

/// Returns the decisive lines of the logs. Empty if there are none.
pub(super) fn log(account: &Account) -> String {
    if account.lines.is_empty() {
        return String::new();
    }

    format!(
        "{OBSERVED} the nodes logged these lines around the failure.\n\n{}",
        quotation(&words::log(account))
    )
}
