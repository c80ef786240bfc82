//! What the runs have tested and what not: a grid of faults and workloads, and the gaps that the runs reported.

use std::collections::{BTreeMap, BTreeSet};

use crate::failures::{Known, Standing};
use crate::report::campaign::{CampaignPage, grouped, list};
use crate::report::html::{Html, Table, text};
use crate::store::assertions::Reach;
use crate::store::record::Record;

/// Row of the runs that had no fault.
const NO_FAULT: &str = "none";

const LEGEND: &str = "A cell counts the runs with a verdict in which that fault had an effect. \
    1/4 means that one of four failed, perhaps through another of its faults. ? means tried without an effect or a verdict, \
    and – not tried.";

/// Runs of one fault under one workload.
#[derive(Clone, Copy, Default)]
struct Cell {
    /// Runs with a verdict in which the fault had an effect.
    tested: usize,
    /// Those of them with a failure that is not known.
    failed: usize,
}

/// Cells by fault and workload. A pair that no run has tried has none.
type Cells<'a> = BTreeMap<(&'a str, &'a str), Cell>;

pub(super) fn section(page: &CampaignPage<'_>) -> String {
    let summary = page.summary;

    // Repeats of one small plan would make its cell look well tested.
    let mut searches = summary.runs.clone();
    searches.retain(|run| !run.purpose.is_about_finding());

    let mut out = String::new();
    for (system, runs) in grouped(&searches, |run| &run.system) {
        out += &grid(page, summary.name_of(system), &count(&runs, summary.known));
    }

    let left_out = page
        .left_out
        .iter()
        .map(|(combination, reason)| format!("{combination}: {reason}"));
    let mut gaps = vec![
        ("Not tested".to_owned(), list(summary.not_tested())),
        ("Left out".to_owned(), list(left_out)),
    ];

    let reach = Reach::of(summary.night.records.iter().flat_map(|run| &run.assertions));
    gaps.extend(
        reach
            .unreached(summary.runs.len())
            .map(|unreached| (unreached.heading, list(unreached.all))),
    );

    for (heading, items) in gaps.iter().filter(|(_, items)| !items.is_empty()) {
        out += &format!("<h3>{}</h3>\n{items}", text(heading));
    }
    out
}

fn count<'a>(runs: &[&'a Record], known: &Known) -> Cells<'a> {
    let mut cells = Cells::new();
    for run in runs {
        let Some(figures) = &run.figures else {
            continue;
        };

        let workload = if run.drawn_workload.is_empty() {
            &run.workload
        } else {
            &run.drawn_workload
        };
        let mut faults: Vec<(&str, bool)> = figures
            .faults
            .iter()
            .map(|kind| (kind.fault.as_str(), kind.with_effect > 0))
            .collect();
        if faults.is_empty() {
            faults.push((NO_FAULT, true));
        }

        let is_valid = run.standing(known) == Standing::Valid;
        let has_failed = run.has_failed() && !known.excuses(&run.failures);
        for (fault, had_effect) in faults {
            let cell = cells.entry((fault, workload)).or_default();
            cell.tested += usize::from(had_effect && (is_valid || has_failed));
            cell.failed += usize::from(had_effect && has_failed);
        }
    }
    cells
}

fn grid(page: &CampaignPage<'_>, system: &str, cells: &Cells<'_>) -> String {
    let (tried_faults, mut workloads): (BTreeSet<&str>, BTreeSet<&str>) =
        cells.keys().copied().unzip();
    workloads.extend(page.workloads.iter().map(String::as_str));
    let untried_faults: BTreeSet<&str> = page
        .faults
        .iter()
        .map(String::as_str)
        .filter(|fault| !tried_faults.contains(fault))
        .collect();

    let tested = cells.values().filter(|cell| cell.tested > 0).count();
    let pairs = (tried_faults.len() + untried_faults.len()) * workloads.len();
    let mut out = format!(
        "<p>Pairs of a fault and a workload that were tested on {}: <b>{tested} of {pairs}</b>.</p>\n",
        text(system)
    );

    let headings: Vec<&str> = ["Fault"]
        .into_iter()
        .chain(workloads.iter().copied())
        .collect();
    let mut table = Table::new(LEGEND, &headings);
    for fault in tried_faults {
        let row = workloads
            .iter()
            .map(|workload| draw(cells.get(&(fault, *workload)).copied()));
        table.row([text(fault)].into_iter().chain(row).collect());
    }
    if !table.is_empty() {
        out += &format!("<div class=\"coverage\">{table}</div>\n");
    }

    // Empty rows would take most of the grid in a short campaign.
    if !untried_faults.is_empty() {
        out += &format!(
            "<p><span class=\"badge\">Not tried as a fault of its own:</span> {}.</p>\n",
            text(Vec::from_iter(untried_faults).join(", "))
        );
    }
    out
}

fn draw(cell: Option<Cell>) -> Html {
    let (class, content) = match cell {
        None => ("idle", "–".into()),
        Some(Cell { tested: 0, .. }) => ("unsure", "?".into()),
        Some(Cell { tested, failed: 0 }) => ("clear", tested.to_string()),
        Some(Cell { tested, failed }) => ("seen", format!("{failed}/{tested}")),
    };
    Html::raw(format!("<i class=\"{class}\">{content}</i>"))
}
