//! The page that compares replication modes: one table, then the lost writes of each mode.

use maud::{Html, html};

use crate::html::Table;
use crate::sections::lost_writes;
use crate::small_page::small_page;
use crate::units;
use records::series::modes::{Comparison, Row, lost_in_words, word};

/// Returns the whole page. It loads nothing.
pub fn modes(comparison: &Comparison) -> String {
    let plan = &comparison.plan;
    let faults = match plan.stimulus.nemesis.as_slice() {
        [] => "none".to_string(),
        faults => faults.join(", "),
    };
    let about = format!(
        "The same plan in every mode: {} of {}, {}, {} for {}, faults: {}, seed {}.",
        units::counted(plan.stimulus.nodes, "node"),
        plan.target.system,
        plan.stimulus.workload,
        units::counted(plan.stimulus.concurrency as u64, "client"),
        units::duration(u64::try_from(plan.stimulus.time.as_nanos()).unwrap_or(u64::MAX)),
        faults,
        plan.stimulus.seed,
    );
    let body = html! {
        (table(&comparison.rows))
        @for row in &comparison.rows {
            (lost(row))
            @for strict in &row.strict { p { (row.replication) ": " (strict) } }
        }
        h2 { "Repeat it" }
        pre tabindex="0" { code { (comparison.command) } }
    };

    let heading = "What each replication mode costs, and what it loses";
    small_page("Replication modes", heading, &about, body)
}

/// Returns the table. It has a column for each mode, so that it fits on a narrow screen.
fn table(rows: &[Row]) -> Table {
    let names: Vec<String> = (rows.iter())
        .map(|row| format!("#{}", row.replication.name()))
        .collect();
    let mut heads = vec!["Replication mode"];
    heads.extend(names.iter().map(String::as_str));
    let mut table = Table::new(
        "Times of served operations. An outage is a time of at least 100 ms in which clients waited and none was served.",
        &heads,
    );
    let time = |ns: Option<u64>| ns.map_or("–".into(), units::duration);
    let mut line = |name: &str, value: &dyn Fn(&Row) -> String| {
        table.push_series(name, rows.iter().map(value))
    };
    line("Verdict", &|row| word(row.verdict));
    line("Acknowledged writes", &|row| units::count(row.acknowledged));
    line("Of these lost", &lost_in_words);
    line("Writes, median", &|row| time(row.writes.p50_ns));
    line("Writes, p99", &|row| time(row.writes.p99_ns));
    line("Writes, all outages", &|row| {
        time(Some(row.writes.unavailable_ns))
    });
    line("Writes, longest outage", &|row| {
        time(Some(row.writes.longest_outage_ns))
    });
    line("Reads, median", &|row| time(row.reads.p50_ns));
    line("Reads, p99", &|row| time(row.reads.p99_ns));
    line("Reads, all outages", &|row| {
        time(Some(row.reads.unavailable_ns))
    });
    line("Reads, longest outage", &|row| {
        time(Some(row.reads.longest_outage_ns))
    });
    table
}

fn lost(row: &Row) -> Html {
    let lost = row.lost.as_deref().unwrap_or_default();
    if lost.is_empty() {
        return Html::default();
    }
    let caption = format!(
        "Acknowledged in {} and lost, by key and index",
        row.replication
    );
    html! {
        (lost_writes(&caption, lost))
        p { "modes.json has them all." }
    }
}
