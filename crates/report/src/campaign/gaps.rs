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

    gaps.extend(coverage::untried(page));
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
