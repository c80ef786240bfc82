//! The details of an account in HTML. The report of a run and the card of a finding share these parts.

use maud::{Html, ToHtml, html};

use crate::account::{core, request_words, words};
use crate::html::is_empty;
use crate::{document, units};
use records::result::account::Account;
use records::result::failure::Detection;
use records::run::calls;

/// Returns why a detection is a failure, with the output or the line of the log that says more.
pub fn explanation(detection: &Detection) -> Html {
    html! {
        @if let Some(output) = detection.output() {
            blockquote {
                pre tabindex="0" { (output) }
                small { "The end of the call's output, from " code { (calls::LOG) } }
            }
        } @else if let Some(words) = words::explanation(detection) {
            p.prose { (words) }
        }
        @if let Some(line) = &detection.line {
            blockquote {
                pre { (line.text) }
                small { code { (line.log) } ", line " (units::count(line.number)) }
            }
        }
    }
}

/// Returns the last operations on the key and the faults between them, and then the failed requests. Empty if there are none.
pub fn table(account: &Account) -> Html {
    let caption = match &account.detection.key {
        Some(key) => format!("The last operations on key {key}"),
        None => "The operations involved".into(),
    };

    let mut blocks = vec![words::in_columns(&caption, words::table(account))];
    blocks.extend(request_words::tables(account));
    document::html(&blocks)
}

/// Returns the short answers about an account, each with its question.
pub fn answers(account: &Account) -> Vec<(&'static str, Html)> {
    let certain =
        (account.detection.certain_ns).filter(|_| account.detection.crash_state.is_none());
    let certain = certain.map(|at_ns| format!("{} into the run", units::moment(at_ns)));
    let losses = account.losses.iter().filter(|loss| loss.is_suspect);
    let answers = [
        ("In full", vec![words::headline(&account.detection)]),
        ("Became certain", Vec::from_iter(certain)),
        ("Faults of that time", words::faults(account)),
        ("Power losses", losses.map(words::loss).collect()),
        ("Who led then", words::leaders(account)),
        ("What worked then", core::clauses(account)),
        ("What still held", Vec::from_iter(words::held(account))),
    ];

    answers
        .map(|(question, clauses)| (question, list(clauses)))
        .into()
}

/// Returns the items of an answer. It is empty without any.
pub fn list(items: impl IntoIterator<Item: ToHtml>) -> Html {
    let items: Vec<_> = items.into_iter().collect();

    match &items[..] {
        [] => html! {},
        [only] => only.to_html(),
        several => html! { ul { @for item in several { li { (item) } } } },
    }
}

/// Returns the questions that have an answer.
pub fn questions(answers: &[(&str, Html)]) -> Html {
    html! {
        dl.answers {
            @for (question, answer) in answers {
                @if !is_empty(answer) { div { dt { (question) } dd { (answer) } } }
            }
        }
    }
}
