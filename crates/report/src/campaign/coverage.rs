//! The section "What was tested": a grid of faults and workloads for each system.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Html, html};

use crate::campaign::{CampaignPage, grouped};
use crate::html::Table;
use records::series::record::Record;
use verdict::failures::{Known, Standing};

/// Row of the runs that had no fault.
const NO_FAULT: &str = "none";

const LEGEND: &str = "Each cell counts the runs in which the fault had an effect and that reached a verdict. \
    1/4: one of four runs failed, possibly because of another fault. ?: tried, but without an effect or a verdict. –: not tried.";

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

pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    html! { @for (system, cells) in by_system(page) { (grid(page, system, &cells)) } }
}

/// Returns items that name the empty rows and columns of each system's grid.
pub(super) fn untried(page: &CampaignPage<'_>) -> Vec<Html> {
    let mut items = Vec::new();
    for (system, cells) in by_system(page) {
        let (faults, workloads): (BTreeSet<&str>, BTreeSet<&str>) = cells.keys().copied().unzip();

        let label = format!("Faults that were not injected on their own into {system}");
        items.extend(item(&label, &missing_from(&faults, page.faults)));
        let label = format!("Workloads that did not run on their own against {system}");
        items.extend(item(&label, &missing_from(&workloads, page.workloads)));
    }
    items
}

/// Returns `None` without names.
fn item(label: &str, names: &[&str]) -> Option<Html> {
    (!names.is_empty()).then(|| {
        html! {
            b { (label) ":" }
            @for name in names { " " code { (name) } }
        }
    })
}

fn missing_from<'a>(tried: &BTreeSet<&str>, possible: &'a [String]) -> Vec<&'a str> {
    let possible = BTreeSet::from_iter(possible.iter().map(String::as_str));
    possible
        .into_iter()
        .filter(|name| !tried.contains(name))
        .collect()
}

/// Returns the name and the cells of each system.
fn by_system<'a>(page: &'a CampaignPage<'a>) -> Vec<(&'a str, Cells<'a>)> {
    let summary = page.summary;

    // Repeats of one small plan would make its cell look well tested.
    let mut searches = summary.runs.clone();
    searches.retain(|run| !run.purpose.is_about_finding());

    grouped(&searches, |run| &run.system)
        .into_iter()
        .map(|(system, runs)| (summary.name_of(system), count(&runs, summary.known)))
        .collect()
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

        let is_valid = known.standing(run) == Standing::Valid;
        let has_failed = run.has_failed() && !known.excuses(&run.failures);
        for (fault, had_effect) in faults {
            let cell = cells.entry((fault, workload)).or_default();
            cell.tested += usize::from(had_effect && (is_valid || has_failed));
            cell.failed += usize::from(had_effect && has_failed);
        }
    }
    cells
}

fn grid(page: &CampaignPage<'_>, system: &str, cells: &Cells<'_>) -> Html {
    let (tried_faults, mut workloads): (BTreeSet<&str>, BTreeSet<&str>) =
        cells.keys().copied().unzip();
    workloads.extend(page.workloads.iter().map(String::as_str));
    let untried_faults = missing_from(&tried_faults, page.faults);

    let tested = cells.values().filter(|cell| cell.tested > 0).count();
    let pairs = (tried_faults.len() + untried_faults.len()) * workloads.len();

    let headings: Vec<&str> = ["Fault"]
        .into_iter()
        .chain(workloads.iter().copied())
        .collect();

    // Faults that were not tried get no row, because empty rows would take most of the grid in a short campaign.
    let mut table = Table::new(LEGEND, &headings);
    for fault in tried_faults {
        let row = workloads
            .iter()
            .map(|workload| draw(cells.get(&(fault, *workload)).copied()));
        table.push_series(fault, row);
    }

    html! {
        p { "Pairs of a fault and a workload that were tested on " (system) ": " b { (tested) " of " (pairs) } "." }
        @if !table.is_empty() { div.coverage { (table) } }
    }
}

fn draw(cell: Option<Cell>) -> Html {
    let (class, content) = match cell {
        None => ("idle", "–".into()),
        Some(Cell { tested: 0, .. }) => ("unsure", "?".into()),
        Some(Cell { tested, failed: 0 }) => ("clear", tested.to_string()),
        Some(Cell { tested, failed }) => ("seen", format!("{failed}/{tested}")),
    };
    html! { i class=(class) { (content) } }
}
