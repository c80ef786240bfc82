//! Sections about the user's own test: its assertions and its commands, with their counts.

use std::collections::BTreeMap;

use checker::Outcome;

use crate::report::data::Data;
use crate::report::html::{Html, Table, code, text};
use crate::report::{sections, units};
use crate::store::assertions::Assertions;
use crate::store::calls;

/// Most rows of the table of assertions.
const ROWS: usize = 1000;

/// Returns the section about assertions. `None` if no program wrote a record.
pub fn assertions(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    let Assertions {
        mut assertions,
        malformed,
        ..
    } = data.run.verdicts.iter().find_map(Assertions::of)?;
    assertions.sort_by_key(|one| (one.failure.is_none(), !one.is_unreached()));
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
    for one in assertions.iter().take(ROWS) {
        let (class, word) = match (&one.failure, one.is_unreached()) {
            (Some(_), _) => ("invalid", "Failed"),
            (None, true) => ("unknown", "Never held"),
            (None, false) => ("valid", "Passed"),
        };
        let badge = Html::raw(format!("<span class=\"badge {class}\">{word}</span>"));
        let [held, missed] = [one.held, one.missed].map(sections::count);
        table.row(vec![
            text(&one.message),
            badge,
            text(one.claim),
            held,
            missed,
            text(&one.location),
        ]);
    }
    if assertions.len() > ROWS {
        left_out.push(format!(
            "Assertions beyond the first {ROWS}: verdict.json has them all."
        ));
    }
    let mut out = if table.is_empty() {
        String::new()
    } else {
        table.to_string()
    };
    if malformed.count > 0 {
        let (count, quoted) = (
            units::counted(malformed.count, "malformed record"),
            text(malformed.quoted.join("\n")),
        );
        out += &format!("<h3>{count}</h3>\n<pre tabindex=\"0\">{quoted}</pre>\n");
    }
    Some(Html::raw(out))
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
        table.row(
            [code(name)]
                .into_iter()
                .chain(counts.map(sections::count))
                .collect(),
        );
    }
    Some(Html::raw(table.to_string()))
}
