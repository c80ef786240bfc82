//! Says which nodes and links worked while a healthy core broke a promise.

use records::faults::half_working;
use records::result::account::Account;

/// Most links that a clause names.
const MOST_LINKS: usize = 12;

/// Describes the nodes and links. Each item is a clause.
pub fn clauses(account: &Account) -> Vec<String> {
    let Some(period) = &account.core else {
        return Vec::new();
    };

    let latency = if period.has_latency {
        ", with a few milliseconds of latency"
    } else {
        ""
    };
    let mut clauses = vec![match &period.connected[..] {
        [only] => format!("{only} was healthy"),
        core => format!(
            "{} were healthy, and all links between them worked{latency}",
            core.join(", ")
        ),
    }];

    for (node, kinds) in &period.half_working {
        clauses.push(format!(
            "{node} had the fault {}",
            half_working::list(kinds)
        ));
    }
    clauses.extend(
        period
            .down
            .iter()
            .map(|node| format!("{node} was down, or still starting")),
    );
    clauses.extend(
        period
            .paused
            .iter()
            .map(|node| format!("{node} was paused")),
    );

    let broken = [
        ("nothing passed", &period.cut_links),
        ("messages were late or lost", &period.bad_links),
    ];
    for (what, links) in broken.iter().filter(|(_, links)| !links.is_empty()) {
        let named = links
            .iter()
            .take(MOST_LINKS)
            .map(|[from, to]| format!("from {from} to {to}"));
        let more = if links.len() > MOST_LINKS {
            ", and on more links"
        } else {
            ""
        };
        clauses.push(format!(
            "{what} {}{more}",
            Vec::from_iter(named).join(" or ")
        ));
    }
    if broken.iter().any(|(_, links)| !links.is_empty()) {
        clauses.push("all other links worked".into());
    }
    clauses
}
