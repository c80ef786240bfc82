//! The failed requests of an account, for the terminal, the pages and `report.md`.

use maud::{Html, html};
use sandbox_types::http::Means;

use crate::html::Table;
use crate::units::moment;
use console::markdown::{cell, code};
use records::result::account::{Account, FailedRequest, Request};

/// Returns the lines of the likeliest suspect.
pub fn lines(account: &Account) -> Vec<String> {
    let Some(failed) = account.requests.first() else {
        return Vec::new();
    };

    let own_ends = ends(&failed.request, failed);
    let line = |(request, is_own): (&Request, bool)| {
        let mark = if is_own { '*' } else { ' ' };
        let time = moment(request.at_ns);
        let other = if ends(request, failed) == own_ends {
            String::new()
        } else {
            format!(" ({})", ends(request, failed))
        };
        format!(
            "{mark} {time:>9}  {}: {}{other}",
            request.words,
            outcome(request)
        )
    };
    let heading = format!("a fault hit this request of {own_ends}:");
    [heading]
        .into_iter()
        .chain(rows(failed).map(line))
        .collect()
}

/// Returns a table for each suspect.
pub fn html(account: &Account) -> Html {
    let table = |failed: &FailedRequest| {
        let caption = "A request that a fault hit, and the others on its path";
        let mut table = Table::new(caption, &["Time", "Between", "Request", "Outcome"]);

        for (request, is_own) in rows(failed) {
            let class = if is_own { "essential" } else { "around" };
            table.push_with_class(
                class,
                &[
                    &moment(request.at_ns),
                    &ends(request, failed),
                    &request.words,
                    &outcome(request),
                ],
            );
        }
        table
    };
    html! { @for failed in &account.requests { div.account { (table(failed)) } } }
}

/// Returns the same in Markdown.
pub fn markdown(account: &Account) -> String {
    let table = |failed: &FailedRequest| {
        let mut table = format!(
            "Before the failure, a fault hit the request {}. These were the nearest requests on its path, and any retry.\n\n\
             | time | between | request | outcome |\n|--:|---|---|---|\n",
            code(&failed.request.words)
        );

        for (request, is_own) in rows(failed) {
            let bold = if is_own { "**" } else { "" };
            table += &format!(
                "| {} | {} | {} | {bold}{}{bold} |\n",
                moment(request.at_ns),
                cell(&ends(request, failed)),
                cell(&request.words),
                outcome(request)
            );
        }
        table
    };
    Vec::from_iter(account.requests.iter().map(table)).join("\n")
}

/// Returns the requests on the path in their order, each with whether it is the suspect.
fn rows(failed: &FailedRequest) -> impl Iterator<Item = (&Request, bool)> {
    let other = |request| (request, false);
    (failed.earlier.iter().map(other))
        .chain([(&failed.request, true)])
        .chain(failed.later.iter().map(other))
}

fn ends(request: &Request, failed: &FailedRequest) -> String {
    let caller = match (&request.call, &request.caller) {
        (Some(call), Some(node)) => format!("{call} on {node}"),
        (Some(name), None) | (None, Some(name)) => name.clone(),
        // It may be the same call, on a connection that had ended before the fault.
        (None, None) if failed.request.call.is_some() => "an unknown caller".into(),
        (None, None) => "a client".into(),
    };
    format!("{caller} to {}", request.server)
}

/// Says how a request ended.
pub fn outcome(request: &Request) -> String {
    let answer = match request.status {
        Some(status) => format!("the server answered {status}"),
        None => "no answer".into(),
    };

    match request.means {
        None => request.status.map_or(answer, |status| status.to_string()),
        Some(Means::Refuse) => "the caller got a 503, and the server nothing".into(),
        Some(Means::ErrorAfter) => format!("{answer}, but the caller got a 500"),
        Some(Means::LoseReply) => format!("{answer}, but the reply was lost"),
        Some(Means::Late) => {
            format!("it arrived after the caller had lost its connection; {answer}")
        }
        Some(Means::HangUpBefore) => "the caller hung up before it had sent all".into(),
        Some(Means::HangUpAfter) if request.status.is_some() => {
            format!("{answer}, but the caller hung up without reading that")
        }
        Some(Means::HangUpAfter) => "the caller sent all, and hung up before the reply".into(),
        Some(Means::KillBefore) => "the caller was killed before the server got it".into(),
        Some(Means::KillAfter) => {
            format!("{answer}, but the caller was killed before it read that")
        }
    }
}
