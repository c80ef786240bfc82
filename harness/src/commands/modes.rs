//! `ordeal modes`: runs one plan in every replication mode. Compares the latency,
//! outages and lost writes.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use checker::History;
use serde_json::json;

use crate::commands::ci::Ci;
use crate::commands::repeat::in_turn;
use crate::run::options::RunOptions;
use crate::run::progress::Style;
use crate::scheduler::Outcome;
use cluster::os::host_info;
use console::exit::{Error, RunVerdict};
use console::stdout::{self, print_line};
use records::plan::replication::Replication;
use records::result::checks::CheckVerdict;
use records::run::load;
use records::series::modes::{Comparison, Row, lost_in_words, word};
use verdict::checks::catalogue;
use verdict::keep::{self, Keep};
use verdict::metrics::by_kind;

/// File name of the table as JSON.
pub const TABLE: &str = "modes.json";
/// File name of the table as a web page.
pub const PAGE: &str = "modes.html";

/// Runs the plan once in each mode. Prints the table and also writes it to a folder next to the
/// runs. Returns the worst exit code.
///
/// # Errors
/// A run could not begin, or the results cannot be written.
pub fn compare(options: &RunOptions, ci: &Ci<'_>) -> Result<RunVerdict, Error> {
    let system = databases::named(&options.plan.target.system)?;
    let all = &system.capabilities().replications;
    let next = |rows: &[Row]| {
        let mode = all[rows.len()];
        let text = format!("--replication {mode}");
        match options.shown.style {
            Style::Quiet => {}
            Style::JsonLines => stdout::json(&json!({"type": "said", "text": text})),
            Style::People => print_line!("{text}"),
        }
        // Keep all files for now, because the row of the table needs the history.
        RunOptions {
            keep: Keep::All,
            ..options.in_mode(mode)
        }
    };
    let row = |at: usize,
               Outcome {
                   folder, verdict, ..
               }| {
        let history = load::read_history(&folder.join(records::HISTORY))?.0;
        let file = load::verdict(&folder)?;
        keep::apply(&folder, options.keep, verdict)?;
        Ok(summarize(
            all[at],
            verdict,
            folder,
            &history,
            &file.verdicts,
        ))
    };
    let names = all.iter().map(|mode| mode.name().into()).collect();
    let modes = in_turn(options, "modes", names, &next, &row)?;
    if let Some(run) = modes.failed {
        return ci.publish_records(options, vec![run], false);
    }
    let (rows, interrupted) = (modes.ended, modes.interrupted);
    let verdict = RunVerdict::worst(rows.iter().map(|row| row.verdict));
    let majority = options.in_mode(Replication::Majority).plan;
    let comparison = Comparison {
        format: 1,
        command: options.command.of_all_modes(&options.plan),
        plan: *majority,
        rows,
        verdict,
    };
    let runs = comparison.rows.iter().map(|row| (&*row.run, row.verdict));
    let name = format!(
        "{}-modes-{}",
        host_info::utc_compact(),
        options.plan.stimulus.seed
    );
    let folder = options.out.join(name);
    write(&comparison, &folder)?;
    let (table, page) = (folder.join(TABLE), folder.join(PAGE));
    if options.shown.style == Style::JsonLines {
        let summary = json!({
            "type": "modes",
            "exit_code": verdict,
            "interrupted": interrupted,
            "table": table.to_string_lossy(),
            "page": page.to_string_lossy(),
        });
        stdout::json(&summary);
        return ci.publish_stored(options, runs, interrupted);
    }
    print_line!("");
    print_line!("table: {} and {}", table.display(), page.display());
    print_line!("repeat: {}", comparison.command);
    format_table(&comparison)
        .lines()
        .for_each(|line| print_line!("{line}"));
    ci.publish_stored(options, runs, interrupted)
}

fn write(comparison: &Comparison, folder: &Path) -> Result<(), Error> {
    let cannot = |path: &Path, error| records::cannot_write(path, &error);
    std::fs::create_dir_all(folder).map_err(|error| cannot(folder, error))?;
    let table = folder.join(TABLE);
    records::write_json(&table, comparison).map_err(|error| cannot(&table, error))?;
    let page = folder.join(PAGE);
    let html = report::modes(comparison);
    records::write_whole(&page, html.as_bytes()).map_err(|error| cannot(&page, error))
}

fn summarize(
    replication: Replication,
    verdict: RunVerdict,
    run: PathBuf,
    history: &History,
    verdicts: &[CheckVerdict],
) -> Row {
    let kept = verdicts
        .iter()
        .find(|verdict| verdict.checker == catalogue::KEPT.name);
    let kept = kept
        .and_then(|kept| kept.facts.writes.clone())
        .unwrap_or_default();
    let strict = verdicts.iter().filter(|verdict| verdict.facts.is_lenient);
    let (reads, writes) = by_kind::figures(history);
    Row {
        replication,
        run,
        verdict,
        reads,
        writes,
        acknowledged: kept.acknowledged,
        // Show the losses only if every write was looked up.
        lost: (kept.undecided == Some(0)).then_some(kept.lost),
        strict: strict.map(|verdict| verdict.summary.clone()).collect(),
    }
}

fn format_table(comparison: &Comparison) -> String {
    let heads = [
        "mode",
        "writes p50",
        "p99",
        "none for",
        "longest",
        "reads p50",
        "p99",
        "none for",
        "acknowledged",
        "lost",
        "verdict",
    ];
    let mut lines: Vec<Vec<String>> = vec![heads.map(String::from).to_vec()];
    for row in &comparison.rows {
        let time = |ns: Option<u64>| ns.map_or("-".into(), report::duration);
        let (writes, reads) = (&row.writes, &row.reads);
        lines.push(vec![
            row.replication.to_string(),
            time(writes.p50_ns),
            time(writes.p99_ns),
            time(Some(writes.unavailable_ns)),
            time(Some(writes.longest_outage_ns)),
            time(reads.p50_ns),
            time(reads.p99_ns),
            time(Some(reads.unavailable_ns)),
            row.acknowledged.to_string(),
            lost_in_words(row),
            word(row.verdict),
        ]);
    }
    let width = |at: usize| lines.iter().map(|line| line[at].chars().count()).max();
    let mut out = String::from("\n");
    for line in &lines {
        let cell = |at: usize| match (at, width(at).unwrap_or(0)) {
            (0, width) => format!("{:width$}", line[at]),
            (_, width) => format!("  {:>width$}", line[at]),
        };
        let _ = writeln!(out, "{}", String::from_iter((0..line.len()).map(cell)));
    }
    for row in &comparison.rows {
        let lost = row.lost.iter().flatten();
        for (at, lost) in lost.enumerate() {
            if at == 0 {
                let _ = writeln!(out, "\nlost in {}, by key and index:", row.replication);
            }
            let _ = writeln!(out, "  {lost}");
        }
    }
    for row in &comparison.rows {
        for strict in &row.strict {
            let _ = writeln!(out, "\n{}: {strict}", row.replication);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use checker::Valid;

    use super::*;
    use records::result::verdict::LostWrite;
    use verdict::fixture;

    fn row(replication: Replication, writes: serde_json::Value, verdict: RunVerdict) -> Row {
        let run = fixture::valid();
        let mut kept = CheckVerdict::new(catalogue::KEPT.name, Valid::Yes, "");
        kept.facts.writes = serde_json::from_value(writes).unwrap();
        summarize(
            replication,
            verdict,
            "somewhere".into(),
            &run.history,
            &[kept],
        )
    }

    fn comparison() -> Comparison {
        let lost = |key: &str, index: u64| LostWrite {
            key: key.into(),
            f: "write".into(),
            value: json!(7),
            entry: Some(format!("{index}@2")),
            index: Some(index),
            asked: "n2".into(),
            time_ns: 1_500_000_000,
            event: 3,
            led_by: Some("n1".into()),
            dropped_by: vec![("n1".into(), 2_500_000_000)],
            beyond: None,
        };
        let lost = [lost("k1", 5), lost("k2", 4)];
        let none: [LostWrite; 0] = [];
        let kept = json!({ "acknowledged": 120, "undecided": 0, "lost": none });
        let some = json!({ "acknowledged": 130, "undecided": 0, "lost": lost });
        Comparison {
            format: 1,
            command: "cargo run -p harness -- modes --seed 1".into(),
            plan: fixture::valid().plan,
            rows: vec![
                row(Replication::Majority, kept, RunVerdict::Valid),
                row(
                    Replication::SemiSync,
                    json!({ "acknowledged": 9, "lost": none }),
                    RunVerdict::Unknown,
                ),
                row(Replication::Async, some, RunVerdict::Valid),
            ],
            verdict: RunVerdict::Unknown,
        }
    }

    #[test]
    fn the_table_has_a_line_for_each_mode_and_then_every_lost_write() {
        let words = format_table(&comparison());
        let line = |begin: &str| {
            let line = words
                .lines()
                .find(|line| line.trim_start().starts_with(begin));
            line.unwrap_or_else(|| panic!("no line for {begin} in {words}"))
        };
        let ends = |mode: &str, last: [&str; 3]| {
            let cells: Vec<&str> = line(mode).split_whitespace().collect();
            assert_eq!(cells[cells.len() - 3..], last, "{words}");
        };
        ends("majority", ["120", "0", "valid"]);
        ends("semi-sync", ["9", "unknown", "unknown"]);
        ends("async", ["130", "2", "valid"]);
        assert!(
            line("k1 at index 5 (entry 5@2)")
                .contains("acknowledged by n2 at 1.500 s while n1 led")
        );
        assert!(line("k2 at index 4 (entry 4@2)").ends_with("dropped by n1 at 2.500 s"));
        let heads = line("mode");
        assert!(
            ["p50", "p99", "none for", "lost"]
                .iter()
                .all(|head| heads.contains(head))
        );
    }

    #[test]
    fn the_page_says_the_same_and_the_file_is_read_back() {
        let comparison = comparison();
        let page = report::modes(&comparison);
        for words in [
            "majority",
            "semi-sync",
            "async",
            "5@2",
            "4@2",
            "modes --seed 1",
        ] {
            assert!(page.contains(words), "{words} is missing");
        }
        assert!(!page.contains("http"), "it loads something");
        let text = serde_json::to_string(&comparison).expect("JSON");
        let again: Comparison = serde_json::from_str(&text).expect("the same");
        assert_eq!(again.rows[2].lost, comparison.rows[2].lost);
    }
}
