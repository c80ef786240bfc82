//! Short answers to the first questions of a reader: which operation was wrong, when, during which
//! fault, and how long clients had no service.

use checker::{Involved, Valid};

use crate::checks::catalogue;
use crate::metrics::fault_windows::Window;
use crate::metrics::leaders::{Reign, Role};
use crate::metrics::outages::Outage;
use crate::report::data::Data;
use crate::report::focus::wrong;
use crate::report::html::{Html, text};
use crate::report::incident::{Incident, during};
use crate::report::{operation, units};
use crate::store::verdict::LOST_WRITE;

/// Maximum number of keys that are named.
const NAMED: usize = 10;

/// Returns the questions with their answers.
pub fn answers(data: &Data<'_>) -> Html {
    let mut answers: Vec<(&str, Html)> = Vec::new();
    let reported = data.violation();
    let moment_ns = reported.and_then(|(_, violation)| data.run.moment_ns(violation));
    if let Some((_, violation)) = reported {
        let [which, when, who] = match violation.anomaly == LOST_WRITE {
            true => ["Lost write", "Acknowledged", "Who acknowledged"],
            false => ["Wrong operation", "Became certain", "Who answered"],
        };
        if let Some(wrong) = wrong(violation) {
            // Revisions count across keys, so the write that shows a loss may be on another key than the lost one.
            let is_of_revisions =
                |first: &Incident<'_>| first.verdict.checker == catalogue::REVISIONS.name;
            let key =
                (violation.key.as_ref()).filter(|_| !data.first().is_some_and(is_of_revisions));
            answers.push((
                which,
                text(format!(
                    "{}{}, by {} ({}), {}",
                    operation::words(wrong),
                    key.map_or(String::new(), |key| format!(" (key {key})")),
                    operation::actor(wrong, &data.names),
                    wrong.outcome,
                    operation::span(wrong)
                )),
            ));
        } else if let Some(breach) = data.run.breach(violation) {
            answers.push((
                "What went wrong",
                text(format!("{}; no client's operation shows it", breach.what)),
            ));
        }
        if let Some(moment_ns) = moment_ns {
            answers.push((
                when,
                text(format!("{} into the run", units::moment(moment_ns))),
            ));
            let answered = wrong(violation).and_then(|wrong| answered(data, wrong));
            answers.extend(answered.map(|node| (who, text(node))));
            let from_ns = wrong(violation).map_or(moment_ns, |wrong| wrong.start_ns);
            answers.push(("Which fault acted", text(under(data, from_ns, moment_ns))));
            answers.extend(leaders(data, from_ns, moment_ns).map(|who| ("Who led then", who)));
        }
    }
    let without_service = text(without_service(data, moment_ns));
    if data.run.plan.has_clients() {
        answers.push(("Clients without service", without_service));
    }
    let others = others(data);
    if !others.is_empty() {
        answers.push(("Also wrong", text(others.join("; "))));
    }
    let mut out = String::from("<dl class=\"answers\">\n");
    for (question, answer) in answers {
        out.push_str(&format!(
            "<div><dt>{}</dt><dd>{answer}</dd></div>\n",
            text(question)
        ));
    }
    out.push_str("</dl>\n");
    Html::raw(out)
}

/// Returns the node that answered the wrong operation, with its role at that time. If another node
/// already led a later term, the text names that node too.
fn answered(data: &Data<'_>, wrong: &Involved) -> Option<String> {
    let (node, at_ns) = (wrong.node.as_deref()?, wrong.end_ns?);
    let standing = data.leaders.standing(node, at_ns)?;
    // Without any known leader, nobody knows the roles of the others.
    let knows_roles = data
        .leaders
        .reigns
        .iter()
        .any(|reign| reign.role == Role::Leader && data.are_peers(node, &reign.node));
    let label = data.label(node);
    let mut said = match knows_roles {
        true => format!("{label}, {} at {}", standing.words(), units::moment(at_ns)),
        false => format!("{label} at {}", units::moment(at_ns)),
    };
    let newer = data.leaders.in_terms().into_iter().filter(|reign| {
        reign.node != node
            && data.are_peers(node, &reign.node)
            && reign.term > standing.term
            && reign.from_ns <= at_ns
    });
    if let Some(newer) = newer.max_by_key(|reign| reign.term) {
        said.push_str(&format!(
            "; {} had led term {} since {}",
            data.names.of(&newer.node),
            newer.term,
            units::moment(newer.from_ns)
        ));
    }
    Some(said)
}

/// Returns the faults that were active at `moment_ns`, and those that ended earlier during the
/// wrong operation. That operation began at `from_ns`.
fn under(data: &Data<'_>, from_ns: u64, moment_ns: u64) -> String {
    let earlier: Vec<String> = (data.active(from_ns, moment_ns))
        .filter(|window| window.to_ns < moment_ns)
        .map(|window| {
            format!(
                "{} ({} – {})",
                during(window),
                units::moment(window.from_ns),
                units::moment(window.to_ns)
            )
        })
        .collect();
    let earlier = match earlier.is_empty() {
        true => String::new(),
        false => format!(
            "; and, earlier while the operation was under way, {}",
            earlier.join(", ")
        ),
    };
    format!("{}{earlier}", at_the_moment(data, moment_ns))
}

fn at_the_moment(data: &Data<'_>, moment_ns: u64) -> String {
    let words = |window: &Window<'_>| {
        format!(
            "{}: {}, from {} to {} (measured: {})",
            window.injection.fault,
            during(window),
            units::moment(window.from_ns),
            units::moment(window.to_ns),
            window.injection.effect.as_deref().unwrap_or("no effect")
        )
    };
    let mut active: Vec<String> = data.active(moment_ns, moment_ns).map(words).collect();
    // A write is lost after its acknowledgement, and the loss may show only much later.
    let lost = data.first().filter(|first| first.acknowledged.is_some());
    let blamed = lost.and_then(|lost| lost.fault(&data.windows));
    active.splice(
        ..0,
        blamed
            .filter(|one| !one.meets(moment_ns, moment_ns))
            .map(words),
    );
    if !active.is_empty() {
        return active.join("; ");
    }
    let before = data.windows.iter().filter(|w| w.to_ns <= moment_ns);
    match before.max_by_key(|window| window.to_ns) {
        Some(last) => format!(
            "none at that moment; {} ({}) was healed {} before",
            last.injection.fault,
            during(last),
            units::duration(moment_ns - last.to_ns)
        ),
        None => "none".into(),
    }
}

/// Returns the leaders in a period. `None` if no leader is known for the whole run.
fn leaders(data: &Data<'_>, from_ns: u64, to_ns: u64) -> Option<Html> {
    if data.leaders.by_term.is_empty() {
        return None;
    }
    let lines = Vec::from_iter(data.run.plan.layout().groups().iter().flat_map(|group| {
        let mut reigns = data.leaders.in_terms();
        reigns.retain(|reign| data.are_peers(&group.nodes[0].to_string(), &reign.node));
        reigns
            .iter_mut()
            .for_each(|reign| reign.node = data.label(&reign.node));
        led(&reigns, from_ns, to_ns)
    }));
    Some(match lines.as_slice() {
        [] => text(format!(
            "no leader was known from {} to {}",
            units::moment(from_ns),
            units::moment(to_ns)
        )),
        lines => {
            let items = lines.iter().map(|line| format!("<li>{}</li>", text(line)));
            Html::raw(format!("<ul>{}</ul>", items.collect::<String>()))
        }
    })
}

/// Returns a line for each leader in a period, with its term and times. If another node already led
/// a later term, the line names that node too.
fn led(all: &[Reign], from_ns: u64, to_ns: u64) -> Vec<String> {
    (all.iter())
        .filter(|reign| reign.from_ns <= to_ns && from_ns <= reign.to_ns)
        .map(|reign| {
            // A new leader is not mentioned if it took over less than 1 ms before the old one
            // stepped down, or after the period.
            let before_ns = reign.to_ns.saturating_sub(1_000_000).min(to_ns);
            let deposed = |other: &&Reign| other.term > reign.term && other.from_ns < before_ns;
            let by = all.iter().filter(deposed).min_by_key(|other| other.from_ns);
            let span = format!(
                "{} in term {}, by its own events {} – {}",
                reign.node,
                reign.term,
                units::moment(reign.from_ns),
                units::moment(reign.to_ns)
            );
            by.map_or(span.clone(), |by| {
                format!(
                    "{span}; deposed by {} in term {} since {}",
                    by.node,
                    by.term,
                    units::moment(by.from_ns)
                )
            })
        })
        .collect()
}

/// Returns what else went wrong, apart from the incident of the headline.
fn others(data: &Data<'_>) -> Vec<String> {
    let first = data.first();
    let broken = data.run.verdicts.iter().filter(|v| v.valid == Valid::No);
    let mut others = Vec::new();
    for verdict in broken {
        let is_own = |incident: &&Incident<'_>| std::ptr::eq(incident.verdict, verdict);
        let is_first = first.filter(is_own).is_some();
        let own = data.incidents.iter().filter(is_own);
        let rest: Vec<&Incident<'_>> = own.skip(is_first.into()).collect();
        if verdict.violations.is_empty() && (is_first || !rest.is_empty()) {
            others.extend(rest.iter().map(|down| down.sentence(&data.windows)));
        } else if is_first && !rest.is_empty() {
            let keys: Vec<&str> = (rest.iter())
                .filter_map(|incident| incident.violation()?.key.as_deref())
                .take(NAMED)
                .collect();
            let on = match keys.as_slice() {
                [] => String::new(),
                keys => format!(" (keys {})", keys.join(", ")),
            };
            let more = units::counted(rest.len() as u64, "more violation");
            others.push(format!("{more} of checker {}{on}", verdict.checker));
        } else if verdict.checker == catalogue::WHITE_BOX.name && !rest.is_empty() {
            let judgement = data.run.judgement.as_ref();
            let broken = judgement.map_or(0, |judgement| judgement.violated.values().sum());
            let first = rest[0].name();
            let (name, demand) = first.split_once(": ").unwrap_or((&first, "?"));
            others.push(format!(
                "inside the nodes an invariant was broken {}, first {name}, which demands that {demand}",
                units::counted(broken, "time"),
            ));
        } else if !is_first {
            let summary = crate::checks::plain(&verdict.summary);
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
            moment_ns.map_or(String::new(), |ns| under_that_fault(data, ns)),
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
        Some(window) => format!("as {}", during(window)),
        None => "with no fault acting".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::leaders::Role;

    #[test]
    fn a_leader_that_was_deposed_without_knowing_is_told_as_such() {
        let reign = |node: &str, term, from_ms: u64, to_ms: u64| Reign {
            node: node.into(),
            role: Role::Leader,
            term,
            from_ns: from_ms * 1_000_000,
            to_ns: to_ms * 1_000_000,
        };
        let all = [
            reign("n4", 3, 3_000, 4_000),
            reign("n2", 4, 4_000, 5_051),
            reign("n4", 5, 4_905, 6_000),
        ];
        assert_eq!(
            led(&all, 4_500_000_000, 5_500_000_000),
            [
                "n2 in term 4, by its own events 4.000 s – 5.051 s; deposed by n4 in term 5 since 4.905 s",
                "n4 in term 5, by its own events 4.905 s – 6.000 s",
            ]
        );
    }
}
