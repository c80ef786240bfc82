//! Sections about the user's own test: its assertions and its commands, with their counts.

use std::collections::BTreeMap;

use checker::Outcome;
use maud::{Html, ToHtml, html};

use crate::data::Data;
use crate::html::Table;
use crate::{sections, units};
use records::run::assertions::Assertions;
use records::run::calls;

/// Most rows of the table of assertions.
const ROWS: usize = 1000;

/// Returns the section about assertions. `None` if no program wrote a record.
pub fn assertions(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    let Assertions {
        mut assertions,
        malformed,
        ..
    } = data
        .run
        .verdicts
        .iter()
        .find_map(|check| check.facts.assertions.clone())?;
    assertions.sort_by_key(|assertion| (assertion.failure.is_none(), !assertion.is_unreached()));
    let mut table = Table::new(
        "Records of each assertion. An SDK reports only the first true and the first false result of each process.",
        &[
            "Message",
            "Result",
            "Kind",
            "#Held",
            "#Did not hold",
            "Place",
        ],
    );
    for assertion in assertions.iter().take(ROWS) {
        let (class, word) = match (&assertion.failure, assertion.is_unreached()) {
            (Some(_), _) => ("invalid", "Failed"),
            (None, true) => ("unknown", "Never held"),
            (None, false) => ("valid", "Passed"),
        };
        table.push(&[
            &assertion.message,
            &html! { span class={ "badge " (class) } { (word) } },
            &assertion.claim.to_string(),
            &sections::count(assertion.held),
            &sections::count(assertion.missed),
            &assertion.location,
        ]);
    }
    if assertions.len() > ROWS {
        left_out.push(format!(
            "Assertions beyond the first {}: verdict.json has them all.",
            units::count(ROWS as u64)
        ));
    }

    Some(html! {
        @if !table.is_empty() { (table) }
        @if malformed.count > 0 {
            h3 { (units::counted(malformed.count, "malformed record")) }
            pre tabindex="0" { (malformed.quoted.join("\n")) }
        }
    })
}

/// Returns the section about commands. `None` if the run has none.
pub fn commands(data: &Data<'_>) -> Option<Html> {
    data.run.plan.stimulus.commands.as_ref()?;
    let (history, mut counts) = (&data.run.history, BTreeMap::<_, [u64; 3]>::new());
    for operation in history.operations() {
        let name = history.columns().verb(operation.invoke());
        if let Some(prefix) = calls::Prefix::of(name) {
            let column = match operation.outcome {
                Outcome::Ok => 0,
                Outcome::Fail => 1,
                Outcome::Info => 2,
            };
            counts.entry((prefix as u8, name)).or_default()[column] += 1;
        }
    }
    let caption = format!(
        "Calls of each command. Their output is in {}, and in the timeline.",
        calls::LOG
    );
    let mut table = Table::new(
        caption,
        &["Command", "#Exited with 0", "#Failed", "#Killed"],
    );
    for ((_, name), counts) in counts {
        table.push_series(html! { code { (name) } }, counts.map(sections::count));
    }
    Some(table.to_html())
}
