//! The service that clients got: the worst outages, and trends over earlier campaigns.

use std::collections::BTreeMap;

use maud::{Html, ToHtml, html};

use crate::campaign::{CampaignPage, grouped};
use crate::html::Table;
use crate::units;
use records::result::verdict::Figures;
use stdx::median::median;
use verdict::findings::Summary;

/// Returns the table of the worst outages, by fault and database.
pub(super) fn outages(summary: &Summary<'_>) -> Html {
    let records = &summary.runs;
    let systems = grouped(records, |record| &record.system);
    let mut worst: BTreeMap<&str, BTreeMap<&str, f64>> = BTreeMap::new();
    for record in records {
        for fault in record.figures.iter().flat_map(|figures| &figures.faults) {
            let row = worst.entry(&fault.fault).or_default();
            let longest = row.entry(&record.system).or_default();
            *longest = longest.max(fault.longest_outage_ms);
        }
    }
    if worst.is_empty() {
        return Html::default();
    }

    let names: Vec<String> = systems
        .keys()
        .map(|system| format!("#{}", summary.name_of(system)))
        .collect();
    let mut heads = vec!["Fault"];
    heads.extend(names.iter().map(String::as_str));
    let caption = "Longest time in which clients waited and none was served, by the fault that was active when it began.";
    let mut table = Table::new(caption, &heads);

    for (fault, row) in worst {
        let times = systems.keys().map(|system| {
            let longest = row.get(system.as_str()).copied();
            longest.map_or("–".into(), ms)
        });
        table.push_series(fault, times);
    }
    table.to_html()
}

/// Returns the table of trends. It compares only runs with the same settings on machines of the same
/// size, so a row can have gaps.
pub(super) fn trends(page: &CampaignPage<'_>) -> Html {
    let earlier = Vec::from_iter(page.earlier.iter().map(Vec::from_iter));
    let campaigns = earlier.iter().chain([&page.summary.runs]);
    let campaigns: Vec<_> = campaigns
        .map(|runs| grouped(runs, |run| run.setting))
        .collect();

    let mut table = Table::new(
        "Medians of this campaign and of earlier ones, the oldest first. Only runs with the same settings on a machine of the same size are compared.",
        &["Runs", "Latency, p99", "Longest outage", "Served a second"],
    );

    let now = grouped(&page.summary.runs, |run| {
        (page.summary.combination(run), run.setting)
    });
    for (combination, setting) in now.keys() {
        let runs: Vec<_> = campaigns
            .iter()
            .filter_map(|runs| runs.get(setting))
            .collect();
        if runs.len() < 2 {
            continue;
        }

        let row = |figure: &dyn Fn(&Figures) -> Option<f64>, words: &dyn Fn(f64) -> String| {
            let values = runs.iter().map(|runs| {
                let figures = runs.iter().filter_map(|run| run.figures.as_ref());
                median(figures.filter_map(figure)).map_or("–".into(), words)
            });
            values.collect::<Vec<String>>().join(" → ")
        };
        table.push_series(
            combination,
            [
                row(&|figures| figures.p99_ms, &ms),
                row(&|figures| Some(figures.longest_outage_ms), &ms),
                row(&|figures| Some(figures.served_per_second), &|rate| {
                    units::count(rate.round() as u64)
                }),
            ],
        );
    }

    html! { @if !table.is_empty() { (table) } }
}

fn ms(value: f64) -> String {
    units::duration((value * 1e6) as u64)
}
