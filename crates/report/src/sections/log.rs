//! Section about leaders and logs: elections, rolled back entries, and acknowledged writes that
//! were lost.

use checker::Valid;
use maud::{Html, html};

use crate::data::Data;
use crate::html::Table;
use crate::units;
use verdict::checks::catalogue::ROLLBACK;
use verdict::metrics::rollbacks::ranges;

/// Maximum number of rollbacks in the table.
const ROWS: usize = 100;

/// Returns the section. `None` if the run shows neither leaders nor logs.
pub fn log(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    if !data.has_leaders() && data.rollbacks.all.is_empty() {
        return None;
    }
    let leaders = &data.leaders_in_time;
    if !data.has_terms() && data.rollbacks.all.is_empty() {
        let changes = units::counted(leaders.changes(), "time");
        return Some(
            html! { p { "The leader changed " (changes) " in " (units::duration(data.end_ns)) "." } },
        );
    }

    let split: Vec<String> = leaders
        .split_terms()
        .iter()
        .take(20)
        .map(u64::to_string)
        .collect();
    Some(html! {
        p {
            "Elections won: " (units::count(leaders.elections())) " in " (units::duration(data.end_ns)) ", "
            (units::count(leaders.changes())) " of them by another node than the one before; "
            "the highest term was " (units::count(leaders.highest_term)) "."
        }
        @if !split.is_empty() {
            p.alarm {
                strong { "Two leaders in one term:" }
                " term " (split.join(", ")) " had more than one. Raft promises that this never happens."
            }
        }
        (rollbacks(data, left_out))
    })
}

fn rollbacks(data: &Data<'_>, left_out: &mut Vec<String>) -> Html {
    let rollbacks = &data.rollbacks;
    if rollbacks.all.is_empty() {
        return html! { @if rollbacks.are_logged { p { "No log entry was rolled back on any node." } } };
    }

    let mut table = Table::new(
        "Rolled back: entries (index@term) that a node dropped for those of a newer leader",
        &["#Seen at", "Node", "#Entries", "Which"],
    );
    for rollback in rollbacks.all.iter().take(ROWS) {
        table.push(&[
            &units::moment(rollback.time_ns),
            &rollback.node.as_str(),
            &units::count(rollback.entries.len() as u64),
            &units::shortened(&ranges(&rollback.entries), 200),
        ]);
    }
    if rollbacks.all.len() > ROWS {
        left_out.push(format!(
            "{} beyond the first {ROWS}: observations.jsonl has them all.",
            units::counted((rollbacks.all.len() - ROWS) as u64, "rollback")
        ));
    }

    let sentence = rolled_back(rollbacks.entries(), "log entry");
    html! {
        @if !rollbacks.betrayed.is_empty() {
            p { (sentence) "." }
            (acknowledged(data))
        } @else if rollbacks.acknowledged == 0 {
            p { (sentence) ". Whether one of them had been acknowledged cannot be told: no acknowledgement named its entry." }
        } @else {
            p {
                (sentence) ". " strong.fine { "None of them had been acknowledged" }
                " (checked against " (units::counted(rollbacks.acknowledged, "acknowledged entry")) ")."
            }
        }
        details { summary { "Which entries, on which node" } (table) }
    }
}

/// Returns the entries that were acknowledged, and then rolled back.
fn acknowledged(data: &Data<'_>) -> Html {
    let entries = &data.rollbacks.betrayed;
    let mut table = Table::new(
        "Acknowledged, then rolled back",
        &[
            "Entry",
            "Rolled back on",
            "#Seen at",
            "#Acknowledged by event",
        ],
    );
    for lost in entries.iter().take(ROWS) {
        table.push_with_class(
            "wrong",
            &[
                &lost.entry.as_str(),
                &lost.node.as_str(),
                &units::moment(lost.time_ns),
                &lost.event,
            ],
        );
    }

    let mut verdicts = data.run.verdicts.iter();
    let has_failed =
        verdicts.any(|verdict| verdict.checker == ROLLBACK.name && verdict.valid == Valid::No);
    html! {
        p.alarm {
            strong { (rolled_back(entries.len() as u64, "entry")) " although a client had been told that it was done." }
            @if has_failed {
                " That is a lost write."
            } @else if !data.run.plan.promise().keeps() {
                " That is the price of this replication mode."
            } @else {
                " The check " (ROLLBACK.name) " says whether it came back."
            }
        }
        (table)
    }
}

fn rolled_back(count: u64, noun: &str) -> String {
    let verb = if count == 1 { "was" } else { "were" };
    format!("{} {verb} rolled back", units::counted(count, noun))
}
