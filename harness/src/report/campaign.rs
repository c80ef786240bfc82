//! The page of a campaign: verdicts of all runs, failures, the worst outages, and trends.

use std::collections::BTreeMap;
use std::path::Path;

use crate::findings::Summary;
use crate::metrics::proportion;
use crate::report::html::{Html, Table, code, text};
use crate::report::small_page::{small_page, verdict};
use crate::report::units;
use crate::store::assertions::Reach;
use crate::store::campaign::Shard;
use crate::store::record::Record;
use crate::store::verdict::Figures;
use crate::util::exit;
use crate::util::median::median;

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
    /// Its directory.
    pub out: &'a Path,
    /// Faults that its runs could have had. `merge` does not know them.
    pub faults: &'a [String],
    /// The same for workloads.
    pub workloads: &'a [String],
    /// Runs of earlier campaigns, the oldest campaign first.
    pub earlier: &'a [Vec<Record>],
    /// Combinations that cannot run, each with the reason.
    pub left_out: &'a [(String, String)],
}

/// Returns the whole page. It loads nothing. Links lead to the reports of the runs.
pub fn campaign(page: &CampaignPage<'_>) -> String {
    let mut body = kinds(page);
    for part in [
        grid(&page.summary.runs),
        failures(&page.summary.runs),
        unreached(&page.summary.runs).unwrap_or_default(),
        outages(&page.summary.runs),
        trends(page),
        left_out(page.left_out),
    ] {
        body.push_str(&part);
    }
    let part = page
        .shard
        .map_or(String::new(), |shard| format!(", part {shard}"));
    let title = format!("Campaign {}{part}", page.name);
    let heading = format!("{title}: {}", tally(&page.summary.runs));
    small_page(&title, &heading, &text(page.state).to_string(), &body)
}

/// Lists the assertions that no run has reached.
fn unreached(records: &[&Record]) -> Option<String> {
    let found =
        Reach::of(records.iter().flat_map(|run| &run.assertions)).unreached(records.len())?;
    let items = String::from_iter(
        found
            .all
            .iter()
            .map(|one| format!("<li>{}</li>\n", text(one))),
    );
    Some(format!(
        "<h2>{}</h2>\n<ul>\n{items}</ul>\n",
        text(found.heading)
    ))
}

fn kinds(page: &CampaignPage<'_>) -> String {
    let summary = page.summary;
    let mut out = String::new();
    for finding in &summary.findings {
        out += &format!(
            "<h2>{}</h2><p>{}</p>",
            text(summary.heading(finding)),
            text(summary.details(finding).join(" "))
        );
    }
    for entry in summary.unused_entries() {
        out += &format!(
            "<p>Did not occur: {} ({})</p>",
            text(entry.name()),
            text(&entry.reason)
        );
    }
    out
}

/// Counts the results of runs: `12 valid, 1 invalid`.
pub fn tally(records: &[&Record]) -> String {
    let mut counts: BTreeMap<(usize, &str), usize> = BTreeMap::new();
    for record in records {
        let code = record.exit_code;
        *counts
            .entry((exit::rank(code), exit::word(code)))
            .or_default() += 1;
    }
    // The worst result comes last, as the valid runs are usually the most.
    let words = counts.iter().rev();
    let words: Vec<String> = words
        .map(|((_, word), count)| format!("{count} {word}"))
        .collect();
    match words.is_empty() {
        true => "no run has ended".into(),
        false => words.join(", "),
    }
}

/// Returns the share of runs in which the database failed, with its 95 % interval: `8 % (1–33 %)`.
/// Runs without a result do not count. `None` if there are no others.
pub fn failure_rate(records: &[&Record]) -> Option<String> {
    let failed = records.iter().filter(|record| record.has_failed()).count();
    let valid = records
        .iter()
        .filter(|record| record.exit_code == exit::VALID);
    let all = failed + valid.count();
    let percent = |share: f64| format!("{:.0}", 100.0 * share);
    (all > 0).then(|| {
        let [low, high] = proportion::interval(failed, all).map(percent);
        let share = percent(failed as f64 / all as f64);
        format!("{share} % ({low}–{high} %)")
    })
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

/// Returns the table of verdicts: a row for each fault, a column for each database and workload.
fn grid(records: &[&Record]) -> String {
    let columns = grouped(records, |record| (&record.system, &record.workload));
    let names: Vec<String> = columns
        .keys()
        .map(|(system, workload)| format!("{system}, {workload}"))
        .collect();
    let caption = "Results of all runs. Below them, the share of runs in which the database failed, with its 95 % interval.";
    let mut heads = vec!["Faults"];
    heads.extend(names.iter().map(String::as_str));
    let mut table = Table::new(caption, &heads);
    let faults = grouped(records, |record| &record.faults);
    for (name, runs) in &faults {
        let cells = columns.keys().map(|column| {
            let runs = runs.iter().copied();
            let runs: Vec<&Record> = runs
                .filter(|run| (&run.system, &run.workload) == *column)
                .collect();
            cell(&runs)
        });
        table.row(std::iter::once(name.as_str().into()).chain(cells).collect());
    }
    table.to_string()
}

fn cell(runs: &[&Record]) -> Html {
    let Some(worst) = runs.iter().min_by_key(|run| exit::rank(run.exit_code)) else {
        return "–".into();
    };
    let tone = match worst.exit_code {
        exit::VALID => " valid",
        exit::UNKNOWN => "",
        _ => " invalid",
    };
    let tally = format!("<span class=\"badge{tone}\">{}</span>", text(tally(runs)));
    let rate = failure_rate(runs).filter(|_| runs.iter().any(|run| run.has_failed()));
    let rate = rate.map(|rate| format!("<br><small>{}</small>", text(rate)));
    Html::raw(tally + &rate.unwrap_or_default())
}

/// Returns the table of all runs that were not valid.
fn failures(records: &[&Record]) -> String {
    let mut wrong: Vec<&&Record> = records
        .iter()
        .filter(|run| run.exit_code != exit::VALID)
        .collect();
    wrong.sort_by_key(|run| exit::rank(run.exit_code));
    if wrong.is_empty() {
        return String::new();
    }
    let heads = ["Run", "Result", "What happened", "Repeat it"];
    let mut table = Table::new("The result leads to the report of the run.", &heads);
    for run in wrong {
        table.row(vec![
            format!("{}, seed {}", run.combination(), run.seed).into(),
            verdict(run.exit_code, run.run.as_deref().map(Path::new)),
            run.sentence.as_str().into(),
            code(&run.command),
        ]);
    }
    format!("<h2>Runs that were not valid</h2>\n{table}")
}

/// Returns the table of the worst outages, by fault and database.
fn outages(records: &[&Record]) -> String {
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
        return String::new();
    }
    let names: Vec<String> = systems.keys().map(|name| format!("#{name}")).collect();
    let mut heads = vec!["Fault"];
    heads.extend(names.iter().map(String::as_str));
    let caption = "Longest time in which clients waited and none was served, by the fault that was active when it began.";
    let mut table = Table::new(caption, &heads);
    for (fault, row) in worst {
        let times = systems.keys().map(|system| {
            let longest = row.get(system.as_str()).copied();
            Html::from(longest.map_or("–".into(), ms))
        });
        table.row(std::iter::once(fault.into()).chain(times).collect());
    }
    format!("<h2>Worst outages</h2>\n{table}")
}

/// Returns the table of trends. It compares only runs with the same settings on machines of the same
/// size, so a row can have gaps.
fn trends(page: &CampaignPage<'_>) -> String {
    let earlier = Vec::from_iter(page.earlier.iter().map(Vec::from_iter));
    let campaigns = earlier.iter().chain([&page.summary.runs]);
    let campaigns: Vec<_> = campaigns
        .map(|runs| grouped(runs, |run| run.setting))
        .collect();
    let mut table = Table::new(
        "Medians of this campaign and of earlier ones, the oldest first. Only runs with the same settings on a machine of the same size are compared.",
        &["Runs", "Latency, p99", "Longest outage", "Served a second"],
    );
    let now = grouped(&page.summary.runs, |run| (run.combination(), run.setting));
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
            Html::from(values.collect::<Vec<String>>().join(" → "))
        };
        table.row(vec![
            combination.as_str().into(),
            row(&|figures| figures.p99_ms, &ms),
            row(&|figures| Some(figures.longest_outage_ms), &ms),
            row(&|figures| Some(figures.served_per_second), &|rate| {
                format!("{rate:.0}")
            }),
        ]);
    }
    match table.is_empty() {
        true => String::new(),
        false => format!("<h2>Trends</h2>\n{table}"),
    }
}

fn ms(value: f64) -> String {
    units::duration((value * 1e6) as u64)
}

fn left_out(left_out: &[(String, String)]) -> String {
    if left_out.is_empty() {
        return String::new();
    }
    let mut table = Table::new("These combinations cannot run here.", &["Runs", "Reason"]);
    for (combination, reason) in left_out {
        table.row(vec![combination.as_str().into(), reason.as_str().into()]);
    }
    format!("<h2>Left out</h2>\n{table}")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(faults: &str, exit_code: u8, p99_ms: f64, setting: u32) -> Record {
        Record {
            system: "node".into(),
            workload: "register".into(),
            faults: faults.into(),
            seed: 7,
            exit_code,
            sentence: "k3 is <wrong>".into(),
            run: Some("a-run".into()),
            command: "harness --seed 7".into(),
            setting,
            took_s: 1.0,
            worked_s: 1.0,
            figures: Some(Figures {
                p99_ms: Some(p99_ms),
                ..Figures::default()
            }),
            ..Record::default()
        }
    }

    #[test]
    fn the_page_has_the_grid_the_failures_and_comparable_trends_only() {
        let now = [
            record("kill", exit::VALID, 5.0, 1),
            record("kill", exit::INVALID, 5.0, 1),
            record("pause", exit::VALID, 9.0, 2),
        ];
        let before = [
            record("kill", exit::VALID, 2.0, 1),
            record("pause", exit::VALID, 3.0, 3),
        ];
        let page = campaign(&CampaignPage {
            name: "nightly",
            shard: None,
            state: "3 runs",
            summary: &Summary::of(
                &crate::findings::Night::default().with(now),
                &Default::default(),
            ),
            out: Path::new("out"),
            faults: &[],
            workloads: &[],
            earlier: &[before.into()],
            left_out: &[("etcd transactions kill".into(), "no such operation".into())],
        });
        for words in [
            "Campaign nightly: 2 valid, 1 invalid",
            "50 % (9–91 %)",
            "<a href=\"a-run/report.html\">",
            "k3 is &lt;wrong&gt;",
            "harness --seed 7",
            "2.00 ms → 5.00 ms",
            "no such operation",
        ] {
            assert!(page.contains(words), "{words} is missing in {page}");
        }
        assert!(!page.contains("3.00 ms"), "that run had other settings");
    }
}
