//! Says which nodes and links worked while a healthy core broke a promise.

use crate::report::Run;
use crate::report::account::incidents::Found;
use crate::store::account::Account;
use crate::store::cores::Period;
use crate::store::half_working;
use crate::store::liveness::Liveness;
use crate::store::observation::Observation;

/// Most links that a clause names.
const MOST_LINKS: usize = 12;

/// Returns the worst period of a breach, with the names that readers know. `None` for other incidents.
pub(super) fn during(run: &Run, found: &Found<'_>) -> Option<Period> {
    if Liveness::of([found.verdict]).breaches.is_empty() {
        return None;
    }
    let from_ns = found.incident.at_ns?;
    let to_ns = found.incident.certain_ns?;

    let all = Vec::from_iter(
        run.observations
            .iter()
            .filter_map(|observation| match observation {
                Observation::Majority(period) => Some(period),
                _ => None,
            }),
    );
    let first = all
        .partition_point(|period| period.time_ns <= from_ns)
        .saturating_sub(1);
    let periods = all[first..]
        .iter()
        .take_while(|period| period.time_ns < to_ns);

    // A node that comes and goes is outside in only some of them.
    let with_core = periods.filter(|period| !period.connected.is_empty());
    let mut period = (*with_core.min_by_key(|period| period.connected.len())?).clone();

    let names = run.names();
    let lists = [
        &mut period.connected,
        &mut period.down,
        &mut period.starting,
        &mut period.paused,
    ];
    let nodes = lists.into_iter().flatten();
    let ends = period
        .cut_links
        .iter_mut()
        .chain(&mut period.bad_links)
        .flatten();
    for node in nodes.chain(ends) {
        *node = names.of(node).into();
    }
    period.half_working = (period.half_working.into_iter())
        .map(|(node, kinds)| (names.of(&node).into(), kinds))
        .collect();
    period.voters = None;
    Some(period)
}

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
