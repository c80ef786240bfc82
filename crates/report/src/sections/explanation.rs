//! Short answers to the first questions of a reader: when it went wrong, during which fault, what still
//! held, and how long clients had no service.

use std::collections::BTreeSet;

use checker::Valid;
use maud::{Html, ToHtml};

use crate::account::{html, words};
use crate::data::Data;
use crate::units;
use records::result::failure::Detection;
use verdict::checks::catalogue;
use verdict::metrics::outages::Outage;

/// Maximum number of keys that are named.
const NAMED: usize = 10;

/// Returns the questions with their answers.
pub fn answers(data: &Data<'_>) -> Html {
    let mut answers = data.account.as_ref().map(html::answers).unwrap_or_default();

    let moment_ns = data
        .first()
        .and_then(|first| first.proof.as_ref().and(first.at_ns));
    let without_service = without_service(data, moment_ns).to_html();
    if data.run.plan.has_clients() {
        answers.push(("Clients without service", without_service));
    }
    answers.push(("Also wrong", html::list(others(data))));
    html::questions(&answers)
}

/// Returns what else went wrong, apart from the detection of the headline.
fn others(data: &Data<'_>) -> Vec<String> {
    let first = data.first();
    let broken = data.run.verdicts.iter().filter(|v| v.valid == Valid::No);
    let mut others = Vec::new();
    for verdict in broken {
        let is_own = |detection: &&Detection| detection.is_of(verdict);
        let is_first = first.filter(is_own).is_some();
        let own = data.detections.iter().filter(is_own);
        let rest: Vec<&Detection> = own.skip(is_first.into()).collect();
        let violations = data.run.proven().filter(is_own).count();
        if violations == 0 && (is_first || !rest.is_empty()) {
            others.extend(rest.iter().map(|down| words::headline(down)));
        } else if is_first && !rest.is_empty() {
            let keys = rest.iter().filter_map(|detection| detection.key.as_deref());
            let keys = Vec::from_iter(BTreeSet::from_iter(keys).into_iter().take(NAMED));
            let on = match keys.as_slice() {
                [] => String::new(),
                keys => format!(" (keys {})", keys.join(", ")),
            };
            let more = units::counted(violations - 1, "more violation");
            others.push(format!("{more} of checker {}{on}", verdict.checker));
        } else if verdict.checker == catalogue::WHITE_BOX.name && !rest.is_empty() {
            let judgement = data.run.judgement.as_ref();
            let broken = judgement.map_or(0, |judgement| judgement.violated.values().sum());
            let first = words::name(rest[0]);
            others.push(format!(
                "inside the nodes an invariant was broken {}, first {first}",
                units::counted(broken, "time"),
            ));
        } else if !is_first {
            let summary = verdict::checks::plain(&verdict.summary);
            others.push(format!("{summary} (check {})", verdict.checker));
        }
    }
    others
}

/// Returns how long clients had no service, in the whole run and during the faults at `moment_ns`.
fn without_service(data: &Data<'_>, moment_ns: Option<u64>) -> String {
    if data.counts.total() == 0 {
        return "no operation was ever invoked".into();
    }
    if data.counts.served() == 0 {
        return "all the time: no operation was served".into();
    }
    let shortest = units::round(data.outages.shortest_ns);
    match data.outages.longest() {
        None => format!("never for {shortest} or more"),
        Some(longest) => format!(
            "{}{} in all, in {} of at least {shortest}; the longest took {} from {} on ({})",
            moment_ns.map_or_default(|ns| under_that_fault(data, ns)),
            units::duration(data.outages.inside_ns(0, data.end_ns)),
            units::counted(data.outages.all.len() as u64, "outage"),
            units::duration(longest.length_ns()),
            units::moment(longest.from_ns),
            blamed(data, longest),
        ),
    }
}

/// Returns how long clients had no service during the faults that were active at `moment_ns`. Empty
/// if no fault was active.
fn under_that_fault(data: &Data<'_>, moment_ns: u64) -> String {
    let active = data.active(moment_ns, moment_ns);
    let began = active.map(|window| window.from_ns).min();
    let ended = data.active(moment_ns, moment_ns).map(|window| window.to_ns);
    let (Some(from_ns), Some(to_ns)) = (began, ended.max()) else {
        return String::new();
    };
    // Outages count with their full length, because an outage can last longer than the fault.
    match data.outages.overlapping(from_ns, to_ns) {
        [] => format!(
            "never for {} or more under the fault above; ",
            units::round(data.outages.shortest_ns)
        ),
        outages => format!(
            "{} under the fault above ({}); ",
            units::duration(outages.iter().map(|outage| outage.length_ns()).sum()),
            units::counted(outages.len() as u64, "outage")
        ),
    }
}

/// Returns the fault during which an outage began.
fn blamed(data: &Data<'_>, outage: Outage) -> String {
    let reported_ns = outage.from_ns + data.outages.shortest_ns / 2;
    match data.active(reported_ns, reported_ns).next() {
        Some(window) => format!("as {}", window.injection.words()),
        None => "with no fault acting".into(),
    }
}
