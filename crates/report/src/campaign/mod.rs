//! The page of a campaign or a swarm: its findings, what it has tested, and its runs.

mod cards;
mod code;
mod coverage;
mod figures;
mod gaps;
mod header;
mod liveness;
mod runs;
mod search;
#[cfg(test)]
mod tests;
mod work;

use std::collections::BTreeMap;
use std::path::Path;

use maud::{Html, ToHtml, html};

use crate::html::is_empty;
use crate::small_page::frame;
use records::series::campaign::Shard;
use records::series::record::Record;
use verdict::findings::Summary;

pub use code::{coverage_json, coverage_lines};
pub use header::{TOO_EARLY, why_too_early};
pub use liveness::unpromised;
pub use runs::tally;
pub use search::{Cards, Search};
pub use work::work;

const STYLE: &str = concat!(include_str!("style.css"), include_str!("code/style.css"));
const SCRIPT: &str = concat!(include_str!("script.js"), include_str!("code/script.js"));

/// Content of the page.
pub struct CampaignPage<'a> {
    /// Name of the campaign.
    pub name: &'a str,
    /// Part of the campaign that these runs are. `None` for all of it.
    pub shard: Option<Shard>,
    /// State of the campaign, in a sentence.
    pub state: &'a str,
    /// Its runs and findings.
    pub summary: &'a Summary<'a>,
    /// True if one run that proves nothing makes its job unknown.
    pub is_strict: bool,
    /// Its directory.
    pub out: &'a Path,
    /// Faults that its runs could have had. `merge` does not know them.
    pub faults: &'a [String],
    /// The same for workloads.
    pub workloads: &'a [String],
    /// The cards that its swarms could have played. `merge` does not know them.
    pub cards: &'a Cards,
    /// Runs of earlier campaigns, the oldest campaign first.
    pub earlier: &'a [Vec<Record>],
    /// Combinations that cannot run, each with the reason.
    pub left_out: &'a [(String, String)],
}

impl CampaignPage<'_> {
    /// Returns a link to a file in the campaign's directory. `None` if it is not there, as after a run was thinned out.
    fn link(&self, file: &Path, label: &str) -> Option<Html> {
        let link = || html! { a href=(file.display()) { (label) } };
        self.out.join(file).is_file().then(link)
    }
}

/// Returns the whole page. It loads nothing, and needs its script only to copy commands and to list functions.
pub fn campaign(page: &CampaignPage<'_>) -> String {
    let mut sections = vec![
        ("findings", "Findings", cards::section(page)),
        ("search", "The search", search::section(page)),
        ("cores", "Healthy cores", liveness::section(page)),
        ("tested", "What was tested", coverage::section(page)),
        ("untested", "What was not tested", gaps::section(page)),
        ("code", "Code coverage", code::section(page)),
        ("runs", "Runs", runs::section(page)),
        ("outages", "Worst outages", figures::outages(page.summary)),
        ("trends", "Trends", figures::trends(page)),
    ];
    sections.retain(|(_, _, content)| !is_empty(content));

    let header = header::Header::of(page);
    let body = html! {
        body class=(header.tone) {
            main {
                (header)
                nav aria-label="Sections" {
                    ul { @for (id, title, _) in &sections { li { a href={ "#" (id) } { (title) } } } }
                }
                @for (id, title, content) in &sections {
                    section id=(id) { h2 { (title) } (content) }
                }
            }
            script { (Html::from_already_escaped_const(SCRIPT)) }
        }
    };
    frame(&header.title(), STYLE, body)
}

/// Sorts runs into groups by a key.
fn grouped<'a, K: Ord>(
    records: &[&'a Record],
    key: impl Fn(&'a Record) -> K,
) -> BTreeMap<K, Vec<&'a Record>> {
    let mut groups: BTreeMap<K, Vec<&'a Record>> = BTreeMap::new();
    for record in records {
        groups.entry(key(record)).or_default().push(record);
    }
    groups
}

/// Returns a list. It is empty without items.
fn list(items: impl IntoIterator<Item: ToHtml>) -> Html {
    let mut items = items.into_iter().peekable();
    html! {
        @if items.peek().is_some() {
            ul { @for item in items { li { (item) } } }
        }
    }
}
