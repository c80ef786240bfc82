//! An account in HTML. The report of a run and the card of a finding share these parts.

use checker::explain::lanes_svg;
use checker::{Involved, NO_EVENT, Violation};

use crate::report::account::core;
use crate::report::account::{request_words, words};
use crate::report::html::{Html, Table, code, text};
use crate::report::units;
use crate::store::account::{Account, Incident, Kind, Operation, Outcome, PowerLoss, Role};

/// Most operations in a picture that are not part of the contradiction. The table has the others.
const DRAWN_CONTEXT: usize = 3;

/// Returns why an incident is a failure, with the line of the log that says more.
pub fn explanation(incident: &Incident) -> String {
    let mut out = match (words::explanation(incident), &incident.kind) {
        (Some(output), Kind::OwnTest(_)) => format!(
            "<blockquote><pre tabindex=\"0\">{}</pre></blockquote>\n",
            text(output)
        ),
        (Some(words), _) => format!("<p class=\"prose\">{}</p>\n", text(words)),
        (None, _) => String::new(),
    };

    if let Some(line) = &incident.line {
        out += &format!(
            "<blockquote><pre>{}</pre><small>{}, line {}</small></blockquote>\n",
            text(&line.text),
            code(&line.log),
            units::count(line.number)
        );
    }
    out
}

/// Returns the last operations on the key and the faults between them, and then the failed requests. Empty if there are none.
pub fn table(account: &Account) -> String {
    let caption = match &account.incident.key {
        Some(key) => format!("The last operations on key {key}"),
        None => "The operations involved".into(),
    };

    let mut table = Table::new(caption, &["Time", "Node", "What happened"]);
    for row in words::table(account) {
        let class = match row.role {
            Some(Role::Wrong) => "wrong",
            Some(Role::Involved) => "essential",
            Some(Role::Context) => "around",
            None => "fault",
        };
        table.classed(
            class,
            vec![row.time.into(), row.node.into(), row.words.into()],
        );
    }

    if table.is_empty() {
        return request_words::html(account);
    }
    format!("<div class=\"account\">{table}</div>\n") + &request_words::html(account)
}

/// Returns the short answers about an account, each with its question.
pub fn answers(account: &Account) -> Vec<(&'static str, Html)> {
    let certain =
        (account.incident.certain_ns).map(|at_ns| format!("{} into the run", units::moment(at_ns)));
    let answers = [
        ("Became certain", Vec::from_iter(certain)),
        ("Nearest faults", words::faults(account)),
        ("Who led then", words::leaders(account)),
        ("What worked then", core::clauses(account)),
        ("What still held", Vec::from_iter(words::held(account))),
    ];

    let markup = |clauses: Vec<String>| match &clauses[..] {
        [] => None,
        [only] => Some(text(only)),
        several => {
            let items: String = several
                .iter()
                .map(|clause| format!("<li>{}</li>", text(clause)))
                .collect();
            Some(Html::raw(format!("<ul>{items}</ul>")))
        }
    };
    (answers.into_iter())
        .filter_map(|(question, clauses)| Some((question, markup(clauses)?)))
        .collect()
}

/// Returns a picture of an incident's operations, with a lane for each client. Empty if there are none.
pub fn picture(incident: &Incident, operations: &[Operation]) -> String {
    let is_context = |operation: &&Operation| operation.role == Role::Context;
    let context = operations
        .iter()
        .filter(is_context)
        .rev()
        .take(DRAWN_CONTEXT);
    let mut drawn = Vec::from_iter(
        operations
            .iter()
            .filter(|operation| !is_context(operation))
            .chain(context),
    );
    drawn.sort_by_key(|operation| operation.invoke);
    if drawn.is_empty() {
        return String::new();
    }

    let svg = lanes_svg(&Violation {
        key: None,
        anomaly: words::name(incident),
        explanation: words::explanation(incident).unwrap_or_default(),
        prefix_end: (incident.wrong.as_ref())
            .and_then(|wrong| wrong.complete)
            .unwrap_or(NO_EVENT),
        operations: drawn.iter().copied().map(involved).collect(),
    });
    let legend = legend(&drawn, svg.contains(">//</text>"));

    // SVG inside HTML needs no namespace, which would look like an address that the page loads.
    let svg = svg.replacen(" xmlns=\"http://www.w3.org/2000/svg\"", "", 1);
    format!(
        "<figure class=\"lanes\"><div class=\"scroll\" tabindex=\"0\" role=\"group\" aria-label=\"drawing\">{svg}</div><figcaption>{}</figcaption></figure>\n",
        text(legend)
    )
}

/// Returns an operation as the checker draws it.
fn involved(operation: &Operation) -> Involved {
    let outcome = match operation.outcome {
        Outcome::Acknowledged | Outcome::Answered => "ok",
        Outcome::Failed => "fail",
        Outcome::Unknown => "info",
    };

    Involved {
        invoke: operation.invoke,
        complete: operation.complete,
        process: operation.process,
        node: operation.node.as_deref().map(Into::into),
        f: Default::default(),
        value: Default::default(),
        words: Some(operation.words.clone()),
        current: None,
        outcome: outcome.into(),
        start_ns: operation.start_ns,
        end_ns: operation.end_ns,
        essential: operation.role != Role::Context,
    }
}

/// Explains the colours and signs that a picture has. `is_cut` is true if it leaves out periods without events.
fn legend(drawn: &[&Operation], is_cut: bool) -> String {
    let has = |role: Role| drawn.iter().any(|operation| operation.role == role);
    let says = |sign: &str| drawn.iter().any(|operation| operation.words.contains(sign));
    let has_unknown = drawn
        .iter()
        .any(|operation| operation.outcome == Outcome::Unknown);

    let signs = [
        (true, "Each row is one client; time runs from left to right"),
        (is_cut, ", and // stands for time that is left out"),
        (true, "."),
        (has(Role::Wrong), " Red: the wrong operation."),
        (has(Role::Involved), " Orange: what it contradicts."),
        (has(Role::Context), " Outlined: what happened around them."),
        (has_unknown, " ?: the outcome is unknown."),
        (says(" → "), " → v: the reply was v."),
        (says(" := "), " k := v: k was set to v."),
        (
            says("[made revision") || says("[at revision"),
            " A revision counts the transactions that wrote: one that wrote made its own, one that only read tells at which it looked.",
        ),
    ];
    signs
        .iter()
        .filter(|(occurs, _)| *occurs)
        .map(|(_, words)| *words)
        .collect()
}

/// Returns a table of the changes that a power loss took.
pub fn changes(loss: &PowerLoss) -> Table {
    let more = match loss.unlisted {
        0 => String::new(),
        more => format!(" The list lacks {}.", units::counted(more, "more change")),
    };

    let caption = format!("Changes that the node had not synced.{more}");
    let mut table = Table::new(caption, &["File", "Lost", "Possible in the disk models"]);
    for (position, change) in loss.changes.iter().enumerate() {
        let class = if position < loss.named_in_log {
            "wrong"
        } else {
            ""
        };
        let cells = vec![
            code(&change.path),
            words::lost(&change.lost).into(),
            words::disk_models(change).into(),
        ];
        table.classed(class, cells);
    }
    table
}
