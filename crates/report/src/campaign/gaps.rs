//! The section "What was not tested": one list of all gaps of a campaign.

use maud::{Html, html};

use crate::campaign::{CampaignPage, Search, coverage, list};
use crate::units::counted;
use records::run::assertions::Reach;

/// Returns the list. It is empty if the campaign knows of no gap.
pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    let summary = page.summary;

    let mut gaps = Vec::new();
    let searches = Search::all(summary, page.cards);
    let open: usize = searches
        .iter()
        .map(|search| search.not_reached().len() + search.without_effect().len())
        .sum();
    if open > 0 {
        gaps.push(html! { a href="#search" { (counted(open, "situation")) } " that the swarm did not reach" });
    }

    gaps.extend(untried_items(page));
    gaps.extend(summary.not_tested().iter().map(|gap| html! { (gap) }));

    let reach = Reach::of(summary.night.records.iter().flat_map(|run| &run.assertions));
    if let Some(unreached) = reach.unreached(summary.runs.len()) {
        gaps.push(html! { b { (unreached.heading) ":" } (list(unreached.all)) });
    }

    if !page.left_out.is_empty() {
        let left_out = page.left_out.iter();
        let reasons = left_out.map(|(combination, reason)| format!("{combination}: {reason}"));
        gaps.push(html! { b { "Combinations that cannot run:" } (list(reasons)) });
    }

    list(gaps)
}

/// Returns the items for the empty rows and columns of the grids.
fn untried_items(page: &CampaignPage<'_>) -> Vec<Html> {
    let mut items = Vec::new();
    for untried in coverage::untried(page) {
        let system = untried.system;
        if !untried.faults.is_empty() {
            items.push(item(
                &format!("Faults that were not injected on their own into {system}"),
                &untried.faults,
            ));
        }
        if !untried.workloads.is_empty() {
            items.push(item(
                &format!("Workloads that did not run on their own against {system}"),
                &untried.workloads,
            ));
        }
    }
    items
}

fn item(label: &str, names: &[&str]) -> Html {
    html! {
        b { (label) ":" }
        @for name in names { " " code { (name) } }
    }
}
