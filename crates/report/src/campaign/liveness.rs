//! The section "Healthy cores": the faults that cores served through, and the breaches that are no failures.

use std::collections::BTreeMap;
use std::path::Path;

use maud::{Html, html};

use crate::campaign::{CampaignPage, grouped, list};
use crate::html::{Table, is_empty};
use crate::units;
use records::faults::half_working;
use records::result::liveness::{Breach, Rule};
use records::series::record::Record;
use verdict::findings::Summary;

/// Name of the row without a half-working fault.
const NONE: &str = "no half-working fault";

/// Results under one set of half-working faults.
#[derive(Default)]
struct Row<'a> {
    served: u32,
    breaches: Vec<(&'a Breach, &'a Record)>,
}

/// Returns a table for each database, and the worst breach of each kind that is no failure.
pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    let mut searches = page.summary.runs.clone();
    searches.retain(|run| !run.purpose.is_about_finding() && !run.liveness.is_empty());

    let linked = unpromised(page.summary, &searches)
        .into_iter()
        .map(|(words, run)| {
            let report = run
                .run
                .as_ref()
                .map(|name| Path::new(name).join(records::REPORT));
            let link = report.and_then(|report| page.link(&report, "report"));
            html! { (words) " " (link.unwrap_or_default()) }
        });
    let items = list(linked);

    html! {
        @for (system, runs) in grouped(&searches, |run| &run.system) {
            (table(page.summary.name_of(system), &rows(&runs)))
        }
        @if !is_empty(&items) {
            h3 { "Seen, but no failure" }
            p { "These are no failures, because " code { "serves_through" } " does not cover them, or for the reason that they give." }
            (items)
        }
    }
}

/// Describes the longest unpromised breach of each rule under each set of faults, and returns its run.
pub fn unpromised<'a>(summary: &Summary<'_>, runs: &[&'a Record]) -> Vec<(String, &'a Record)> {
    let mut groups: BTreeMap<_, Vec<(&Breach, &Record)>> = BTreeMap::new();
    for run in runs {
        for breach in run.liveness.unpromised() {
            let key = (&run.system, breach.rule, &breach.under);
            groups.entry(key).or_default().push((breach, run));
        }
    }

    let describe = |group: Vec<(&Breach, &'a Record)>| {
        let (worst, run) = group.iter().max_by_key(|(breach, _)| breach.length_ns())?;
        let more = match group.len() - 1 {
            0 => String::new(),
            count => format!(" (and in {})", units::counted(count, "other period")),
        };
        let system = summary.name_of(&run.system);
        Some((format!("{system}: {}{more}", worst.words), *run))
    };
    groups.into_values().filter_map(describe).collect()
}

fn rows<'a>(runs: &[&'a Record]) -> BTreeMap<String, Row<'a>> {
    let mut rows: BTreeMap<String, Row<'a>> = BTreeMap::new();
    for run in runs {
        for (kind, count) in &run.liveness.served_through {
            rows.entry(kind.to_string()).or_default().served += count;
        }

        for breach in &run.liveness.breaches {
            let name = if breach.under.is_empty() {
                NONE.into()
            } else {
                half_working::list(&breach.under)
            };
            rows.entry(name).or_default().breaches.push((breach, run));
        }
    }
    rows
}

fn table(system: &str, rows: &BTreeMap<String, Row<'_>>) -> Table {
    let caption = format!(
        "How often a healthy core of {system} served through a fault outside it, and how often it did not."
    );
    let headings = [
        "Outside the core",
        "#Served",
        "#Stood still",
        "#Longest",
        "#Not calm",
    ];
    let mut table = Table::new(caption.as_str(), &headings);

    for (name, row) in rows {
        let breaches = row.breaches.iter().map(|(breach, _)| breach);
        let (still, restless): (Vec<&&Breach>, Vec<_>) =
            breaches.partition(|breach| breach.rule == Rule::Serves);
        let longest_ns = still.iter().map(|breach| breach.length_ns()).max();

        let cells = [
            units::count(row.served.into()),
            still.len().to_string(),
            longest_ns.map_or("–".into(), units::duration),
            restless.len().to_string(),
        ];
        table.push_series(name, cells);
    }
    table
}
