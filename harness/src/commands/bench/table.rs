//! The figures as tables in Markdown, which people can also read in a terminal.

use std::fmt::Write as _;

use clap::ValueEnum as _;

use crate::commands::args::Load;
use crate::commands::bench::figures::{Figures, Measured, Row, Snapshot, median};

/// Returns the name of a load as on the command line.
pub fn name(load: Load) -> String {
    let name = load.to_possible_value();
    name.map_or_else(String::new, |value| value.get_name().into())
}

/// Returns the tables, and the sentences that belong to them.
pub fn markdown(figures: &Figures) -> String {
    let [a, b] = &figures.names;
    let mut out = String::new();
    // Writing to a string cannot fail.
    let mut line = |text: String| {
        let _ = writeln!(out, "{text}");
    };
    line(format!(
        "| load | clients | {a}, operations/s | {b} | ratio | CPU µs an operation, {a} | {b} | p50 ms, {a} | {b} | p99 ms, {a} | {b} |"
    ));
    line("|---|---|---|---|---|---|---|---|---|---|---|".into());
    for row in &figures.rows {
        line(row_of(row));
    }
    line(String::new());
    let all = || {
        figures
            .rows
            .iter()
            .flat_map(|row| row.rounds.iter().flatten())
    };
    line(format!(
        "Ratios are medians, with the lowest and the highest. Rounds: {}.",
        figures.rows.first().map_or(0, |row| row.rounds.len())
    ));
    line(format!(
        "The load generator used {}, and other programs {}.",
        processors(all().map(|measured| measured.generator_cpus)),
        processors(all().map(|measured| measured.other_cpus)),
    ));
    let [before, after] = figures.syncs_ms;
    line(format!(
        "Three concurrent syncs took {before:.2} ms before and {after:.2} ms after the measurements."
    ));
    if let Some(snapshot) = &figures.snapshot {
        line(String::new());
        stalls(a, snapshot).into_iter().for_each(line);
    }
    out
}

fn row_of(row: &Row) -> String {
    let ratios = row.ratios();
    let (low, high) = (ratios.first(), ratios.last());
    let pair = |figure: fn(&Measured) -> f64, digits: usize| {
        let [a, b] = row.medians(figure);
        format!("{a:.digits$} | {b:.digits$}")
    };
    format!(
        "| {} | {} | {} | {:.2} ({:.2} to {:.2}) | {} | {} | {} |",
        name(row.load),
        row.clients,
        pair(|measured| measured.rate, 0),
        median(ratios.iter().copied()),
        low.unwrap_or(&0.0),
        high.unwrap_or(&0.0),
        pair(|measured| measured.cpu_us, 0),
        pair(|measured| measured.p50_ms, 2),
        pair(|measured| measured.p99_ms, 2),
    )
}

fn processors(used: impl Iterator<Item = f64>) -> String {
    let used: Vec<f64> = used.collect();
    let most = used.iter().copied().fold(0.0, f64::max);
    format!("{:.2} processors (at most {most:.2})", median(used))
}

fn stalls(name: &str, snapshot: &Snapshot) -> Vec<String> {
    let mut lines = vec![
        format!(
            "| {} writers on {name}, state of {} MB | p99 ms | longest ms | longest time without a reply, ms |",
            snapshot.clients,
            snapshot.bytes / 1_000_000
        ),
        "|---|---|---|---|".into(),
    ];
    let sets = [
        ("without a snapshot", &snapshot.without),
        ("while all nodes take a snapshot", &snapshot.with),
    ];
    for (what, measured) in sets {
        let of = |figure: fn(&Measured) -> f64| {
            let values = || measured.iter().map(figure);
            let most = values().fold(0.0, f64::max);
            format!("{:.1} (at most {most:.1})", median(values()))
        };
        lines.push(format!(
            "| {what} | {} | {} | {} |",
            of(|measured| measured.p99_ms),
            of(|measured| measured.longest_ms),
            of(|measured| measured.gap_ms),
        ));
    }
    let peaks = snapshot.peak_bytes.iter();
    let peaks: Vec<String> = peaks.map(|bytes| (bytes / 1_000_000).to_string()).collect();
    lines.push(String::new());
    lines.push(format!(
        "These are medians, with the highest of all rounds. Peak resident memory of the largest of these nodes, from its start to the end of each round: {} MB.",
        peaks.join(", ")
    ));
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_row_has_the_median_ratio_and_its_spread() {
        let measured = |rate: f64| Measured {
            rate,
            ..Measured::default()
        };
        let round = |a, b| [measured(a), measured(b)];
        let row = Row {
            load: Load::Put,
            clients: 16,
            rounds: vec![round(30.0, 10.0), round(20.0, 10.0), round(80.0, 20.0)],
        };
        let words = row_of(&row);
        let begin = "| put | 16 | 30 | 10 | 3.00 (2.00 to 4.00) |";
        assert!(words.starts_with(begin), "{words}");
    }
}
