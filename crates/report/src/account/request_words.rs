//! The failed requests of an account, for the terminal, the pages and `report.md`.

use sandbox_types::http::Means;

use crate::document::{Block, Mark, Style, Table};
use crate::units::moment;
use records::result::account::{Account, FailedRequest, Request};

/// Returns a table for each request that a fault hit, the likeliest suspect first. It has the nearest requests on that path too.
pub(crate) fn tables(account: &Account) -> Vec<Block> {
    let columns = [
        ("Time", Style::Number),
        ("Request and outcome", Style::Decisive),
        ("Other ends", Style::Text),
    ];

    let mut tables = Vec::new();
    for failed in &account.requests {
        let own_ends = ends(&failed.request, failed);
        let mut table = Table::new(&format!("A fault hit this request of {own_ends}"), &columns);

        for (request, is_own) in rows(failed) {
            let mark = if is_own {
                Mark::Involved
            } else {
                Mark::Context
            };
            let words = format!("{}: {}", request.words, outcome(request));
            let other_ends = Some(ends(request, failed)).filter(|ends| *ends != own_ends);
            let cells = vec![moment(request.at_ns), words, other_ends.unwrap_or_default()];
            table.rows.push((mark, cells));
        }
        tables.push(Block::Table(table));
    }
    tables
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
