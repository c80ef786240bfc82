//! Sections based on the nodes' evidence: the invariants that were checked, and rare situations
//! that did or did not occur.

use checker::whitebox::Sometimes;
use maud::{Html, ToHtml, html};

use crate::data::Data;
use crate::html::Table;
use crate::{sections, units};

/// Returns the section about invariants. `None` if the nodes left no evidence.
pub fn whitebox(data: &Data<'_>, left_out: &mut Vec<String>) -> Option<Html> {
    let Some(judgement) = data.run.judgement.as_ref() else {
        left_out.push("The nodes left no evidence, so their invariants were not checked.".into());
        return None;
    };
    let mut invariants = Table::new(
        format!(
            "Invariants checked against {} of the nodes",
            units::counted(judgement.events, "event")
        ),
        &["Invariant", "What must hold", "#Tests", "#Violations"],
    );
    for (invariant, tests) in &judgement.checks {
        let violated = judgement.violated.get(invariant).copied().unwrap_or(0);
        let class = if violated > 0 { "invalid" } else { "" };
        invariants.push_with_class(
            class,
            &[
                &invariant.to_string(),
                &invariant.statement(),
                &sections::count(*tests),
                &sections::count(violated),
            ],
        );
    }
    Some(invariants.to_html())
}

/// Returns the section about rare situations: how often each occurred, and which never occurred.
pub fn sometimes(data: &Data<'_>) -> Option<Html> {
    let situations = situations(data);
    let mut seen: Vec<_> = situations.iter().filter(|(_, count)| *count > 0).collect();
    seen.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let never: Vec<_> = situations.iter().filter(|(_, count)| *count == 0).collect();

    let mut table = Table::new("Seen, the most frequent first", &["Situation", "#Times"]);
    for (what, count) in &seen {
        table.push(&[what, &sections::count(*count)]);
    }

    Some(html! {
        p {
            "Mistakes hide in situations that come up only sometimes. This run saw " (seen.len()) " of " (situations.len())
            "; one that it never saw could not have shown its mistakes."
        }
        @if !never.is_empty() {
            h3 { "Never seen" }
            ul.never { @for (what, _) in never { li { (what) } } }
        }
        @if !table.is_empty() { (table) }
    })
}

/// Returns rare situations, and how often each occurred. The first ones are visible to clients and
/// the harness with any database. The others need evidence from the nodes.
fn situations(data: &Data<'_>) -> Vec<(&'static str, u64)> {
    let number = |count: usize| count as u64;
    let together = data.windows.iter().enumerate().filter(|(at, window)| {
        let mut others = data.windows[at + 1..].iter();
        others.any(|other| other.meets(window.from_ns, window.to_ns))
    });
    let messages = &data.run.messages;
    let mut all = vec![
        ("an operation's outcome stayed unknown", data.counts.info),
        (
            "nobody in the cluster was served for a while",
            number(data.outages.all.len()),
        ),
        ("faults acted at the same time", number(together.count())),
    ];
    if data.run.plan.has_clients() {
        all.push((
            "a compare-and-set found another value",
            data.counts.mismatches,
        ));
    }
    if data.has_leaders() {
        all.push(("another node became leader", data.leaders_in_time.changes()));
    }
    if data.rollbacks.are_logged {
        all.push((
            "log entries were rolled back",
            number(data.rollbacks.all.len()),
        ));
    }
    if messages.count > 0 {
        all.push(("a message between nodes was dropped", messages.dropped));
        all.push(("a message between nodes came late", messages.late));
    }
    if let Some(judgement) = &data.run.judgement {
        let inside = Sometimes::ALL.into_iter();
        all.extend(inside.map(|what| (what.description(), judgement.coverage.count(what))));
    }
    all
}
