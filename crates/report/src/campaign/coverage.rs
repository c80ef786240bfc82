//! What the runs have tested and what not: a grid of faults and workloads, and the gaps that the runs reported.

use std::collections::{BTreeMap, BTreeSet};

use maud::{Markup, html};

use crate::campaign::{CampaignPage, grouped, list};
use crate::html::Table;
use records::run::assertions::Reach;
use records::series::record::Record;
use verdict::failures::{Known, Standing};

/// Row of the runs that had no fault.
const NO_FAULT: &str = "none";

const LEGEND: &str = "A cell counts the runs with a verdict in which that fault had an effect. \
    1/4 means that one of four failed, perhaps through another of its faults. ? means tried without an effect or a verdict, \
    and – not tried.";

/// Faults and scenarios of a swarm that never had an effect, for one reason.
pub struct IdleFaults {
    /// The reason, such as `because never injected`.
    pub why: &'static str,
    /// Their names.
    pub names: Vec<String>,
}

impl IdleFaults {
    /// Says which of the basic faults have had no effect, as a clause. `None` if each that can act has had one.
    pub fn missing_basics(all: &[IdleFaults]) -> Option<String> {
        let is_idle = |name: &&str| {
            all.iter()
                .flat_map(|idle| &idle.names)
                .any(|idle| idle == name)
        };
        let names: Vec<&str> = records::faults::BASIC.into_iter().filter(is_idle).collect();

        (!names.is_empty()).then(|| format!("no effect yet of {}", names.join(", ")))
    }
}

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

pub(super) fn section(page: &CampaignPage<'_>) -> Markup {
    let summary = page.summary;

    // Repeats of one small plan would make its cell look well tested.
    let mut searches = summary.runs.clone();
    searches.retain(|run| !run.purpose.is_about_finding());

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

    html! {
        @for (system, runs) in grouped(&searches, |run| &run.system) {
            (grid(page, summary.name_of(system), &count(&runs, summary.known)))
        }
        @for idle in page.idle {
            p { span.badge { "Never had an effect, " (idle.why) ":" } " " (idle.names.join(", ")) "." }
        }
        @for (heading, items) in gaps.iter().filter(|(_, items)| !items.0.is_empty()) {
            h3 { (heading) }
            (items)
        }
    }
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

fn grid(page: &CampaignPage<'_>, system: &str, cells: &Cells<'_>) -> Markup {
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

    let headings: Vec<&str> = ["Fault"]
        .into_iter()
        .chain(workloads.iter().copied())
        .collect();
    let mut table = Table::new(LEGEND, &headings);
    for fault in tried_faults {
        let row = workloads
            .iter()
            .map(|workload| draw(cells.get(&(fault, *workload)).copied()));
        table.push_series(fault, row);
    }

    // Empty rows would take most of the grid in a short campaign. The idle faults have a list of their own.
    let is_idle = |fault: &str| {
        page.idle
            .iter()
            .flat_map(|idle| &idle.names)
            .any(|name| name == fault)
    };
    let untried: Vec<&str> = untried_faults
        .into_iter()
        .filter(|fault| !is_idle(fault))
        .collect();

    html! {
        p { "Pairs of a fault and a workload that were tested on " (system) ": " b { (tested) " of " (pairs) } "." }
        @if !table.is_empty() { div.coverage { (table) } }
        @if !untried.is_empty() {
            p { span.badge { "Not tried as a fault of its own:" } " " (untried.join(", ")) "." }
        }
    }
}

fn draw(cell: Option<Cell>) -> Markup {
    let (class, content) = match cell {
        None => ("idle", "–".into()),
        Some(Cell { tested: 0, .. }) => ("unsure", "?".into()),
        Some(Cell { tested, failed: 0 }) => ("clear", tested.to_string()),
        Some(Cell { tested, failed }) => ("seen", format!("{failed}/{tested}")),
    };
    html! { i class=(class) { (content) } }
}
