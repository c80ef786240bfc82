//! The results of the runs: counts for each combination, and lists with their commands.

use std::path::Path;

use maud::{Html, html};

use crate::campaign::{CampaignPage, grouped};
use crate::html::Table;
use crate::small_page::verdict;
use crate::units::count;
use console::exit::RunVerdict;
use records::series::record::Record;
use verdict::metrics::proportion;

/// Most runs that the page lists.
const MOST_LISTED: usize = 200;

pub(super) fn section(page: &CampaignPage<'_>) -> Html {
    let mut table = Table::new(
        "The failure rate is the share of runs in which the database failed, with its 95\u{a0}% confidence interval.",
        &["System, workload and faults", "Results", "#Failure rate"],
    );
    for (combination, runs) in grouped(&page.summary.runs, |run| page.summary.combination(run)) {
        let rate = failure_rate(&runs).unwrap_or_else(|| "–".into());
        table.push(&[&combination, &tally(&runs), &rate]);
    }

    html! { @if !table.is_empty() { (table) (not_valid(page)) (valid(page)) } }
}

fn not_valid(page: &CampaignPage<'_>) -> Html {
    let mut runs = page.summary.runs.clone();
    runs.retain(|run| run.verdict() != RunVerdict::Valid);
    runs.sort_by_key(|run| run.verdict().rank());

    let mut caption = "A result leads to the report of its run, if that was kept.".to_owned();
    if runs.len() > MOST_LISTED {
        caption += &format!(" These are the worst {MOST_LISTED}.");
    }

    let mut table = Table::new(caption, &["Run", "Result", "What happened", "Repeat it"]);
    for run in runs.iter().take(MOST_LISTED) {
        let directory = run.run.as_deref().map(Path::new);
        let with_report =
            directory.filter(|directory| page.out.join(directory).join(records::REPORT).is_file());
        table.push(&[
            &name(page, run),
            &verdict(run.verdict(), with_report),
            &run.sentence,
            &html! { code { (run.command) } },
        ]);
    }
    folded("Runs that were not valid", runs.len(), &table)
}

fn valid(page: &CampaignPage<'_>) -> Html {
    let mut runs = page.summary.runs.clone();
    runs.retain(|run| run.verdict() == RunVerdict::Valid);

    let mut caption = "Each command includes all random choices of its run.".to_owned();
    if runs.len() > MOST_LISTED {
        caption += &format!(" These are the first {MOST_LISTED}.");
    }

    let mut table = Table::new(caption, &["Run", "Repeat it"]);
    for run in runs.iter().take(MOST_LISTED) {
        table.push(&[&name(page, run), &html! { code { (run.command) } }]);
    }
    folded("Valid runs", runs.len(), &table)
}

fn name(page: &CampaignPage<'_>, run: &Record) -> String {
    format!("{}, seed {}", page.summary.combination(run), run.seed)
}

fn folded(title: &str, runs: usize, table: &Table) -> Html {
    html! {
        @if runs > 0 {
            details { summary { (title) " (" (count(runs as u64)) ")" } (table) }
        }
    }
}

/// Counts the results of runs: `12 valid, 1 invalid`.
pub fn tally(records: &[&Record]) -> String {
    if records.is_empty() {
        return "no run has ended".into();
    }

    // The worst result comes last, as the valid runs are usually the most.
    let results = grouped(records, |run| (run.verdict().rank(), run.verdict().word()));
    let counts = results
        .iter()
        .rev()
        .map(|((_, word), runs)| format!("{} {word}", runs.len()));
    Vec::from_iter(counts).join(", ")
}

/// Returns the share of runs in which the database failed, with its 95 % interval: `8 % (1–33 %)`.
/// Runs without a result do not count. `None` if there are no others.
pub fn failure_rate(records: &[&Record]) -> Option<String> {
    let failed = records.iter().filter(|run| run.has_failed()).count();
    let decided = failed
        + records
            .iter()
            .filter(|run| run.verdict() == RunVerdict::Valid)
            .count();
    if decided == 0 {
        return None;
    }

    let percent = |share: f64| format!("{:.0}", 100.0 * share);
    let [low, high] = proportion::interval(failed, decided).map(percent);
    Some(format!(
        "{} % ({low}–{high} %)",
        percent(failed as f64 / decided as f64)
    ))
}
