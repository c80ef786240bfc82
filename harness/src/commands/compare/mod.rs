//! `ordeal compare A B …`: shows the figures of several runs next to each other. It marks
//! differences that are unlikely to be chance.

mod slower;

use std::fmt::Write;
use std::path::{Path, PathBuf};

use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;
use records::result::summary::{self, Summary};
use records::result::verdict::Figures;
use records::result::verdict::judged_and_deleted;
use records::run::load;
use stdx::median::median;
use verdict::metrics::mann_whitney::mann_whitney;
use verdict::metrics::summary::{EachInjection, PerSecond};

/// Probability of a chance result below which a difference is marked.
const RARE: f64 = 0.01;

struct Compared {
    label: String,
    summary: Summary,
    figures: Figures,
    seconds: PerSecond,
    has_history: bool,
}

/// Row of the table: its name, the value of each run, and the samples for the statistical test.
struct Row {
    name: String,
    values: Vec<String>,
    samples: Option<Vec<Vec<f64>>>,
}

/// Prints the table. If `fail_if_slower` is true, it also judges the outages, and returns that verdict.
///
/// # Errors
/// A run is missing or damaged.
pub fn compare(folders: &[PathBuf], fail_if_slower: bool) -> Result<RunVerdict, Error> {
    let runs: Result<Vec<Compared>, Error> = folders.iter().map(|folder| read(folder)).collect();
    let runs = runs?;
    for line in table(&runs).lines() {
        print_line!("{line}");
    }
    if !fail_if_slower {
        return Ok(RunVerdict::Valid);
    }
    let (verdict, sentences) = slower::judge(&runs);
    print_line!("");
    sentences
        .iter()
        .for_each(|sentence| print_line!("{sentence}"));
    Ok(verdict)
}

fn read(folder: &Path) -> Result<Compared, Error> {
    let summary = summary::of(folder).ok_or_else(|| {
        let text = format!(
            "{} is not a run directory: it has no plan.json",
            folder.display()
        );
        Error::new(exit::MISSING, text)
    })?;
    if let Some(verdict) = judged_and_deleted(folder) {
        return Ok(Compared {
            label: summary.name.clone(),
            summary,
            figures: verdict.figures.unwrap_or_default(),
            // Without a history there are no samples, so the table shows no
            // statistical test for this run.
            seconds: PerSecond::default(),
            has_history: false,
        });
    }
    let (history, _) = load::read_history(&folder.join(records::HISTORY))?;
    let injections = load::injections(folder)?;
    let observations = load::observations(folder)?;
    let (figures, seconds) = verdict::metrics::summary::measured(
        &history,
        &injections,
        &observations,
        &load::plan(folder)?.layout().led(),
    );
    Ok(Compared {
        label: summary.name.clone(),
        summary,
        figures,
        seconds,
        has_history: true,
    })
}

fn table(runs: &[Compared]) -> String {
    let mut out = String::new();
    for (at, run) in runs.iter().enumerate() {
        let _ = writeln!(out, "{} {}", letter(at), run.label);
    }
    let rows = rows(runs);
    let wide = |texts: &mut dyn Iterator<Item = usize>| texts.max().unwrap_or(0);
    let first = wide(&mut rows.iter().map(|row| row.name.chars().count()));
    let widths: Vec<usize> = (0..runs.len())
        .map(|at| wide(&mut rows.iter().map(|row| row.values[at].chars().count())).max(9))
        .collect();
    let _ = write!(out, "\n{:first$}", "");
    for (at, width) in widths.iter().enumerate() {
        let _ = write!(out, "  {:>width$}", letter(at));
    }
    out.push_str("  differs from A\n");
    for row in &rows {
        let _ = write!(out, "{:first$}", row.name);
        for (value, width) in row.values.iter().zip(&widths) {
            let _ = write!(out, "  {value:>width$}");
        }
        let _ = writeln!(out, "  {}", differs(row).trim_end());
    }
    let _ = writeln!(
        out,
        "\nDiffers: Mann and Whitney's test over seconds of the run (rates, latencies) or over faults (outages, recovery);\nmarked with * where chance alone would do that less than once in {:.0}. Seconds of one run hang together: take a mark\nas a reason to run again with other seeds, not as a proof. – too few to compare.",
        1.0 / RARE
    );
    out
}

fn letter(at: usize) -> char {
    char::from(b'A' + at as u8)
}

/// Returns the test results of all runs except the first, each like `B p=0.0004 *`.
fn differs(row: &Row) -> String {
    let Some(samples) = &row.samples else {
        return String::new();
    };
    let words = samples.iter().enumerate().skip(1).map(|(at, sample)| {
        match mann_whitney(&samples[0], sample) {
            None => format!("{} –", letter(at)),
            Some(p) if p < 0.0001 => format!("{} p<0.0001 *", letter(at)),
            Some(p) => format!(
                "{} p={p:.4}{}",
                letter(at),
                if p < RARE { " *" } else { "" }
            ),
        }
    });
    words.collect::<Vec<_>>().join("  ")
}

fn rows(runs: &[Compared]) -> Vec<Row> {
    let text = |name: &str, of: &dyn Fn(&Compared) -> String| Row {
        name: name.into(),
        values: runs.iter().map(of).collect(),
        samples: None,
    };
    let measured = |name: String,
                    of: &dyn Fn(&Compared) -> Option<f64>,
                    samples: &dyn Fn(&Compared) -> Vec<f64>| Row {
        name,
        values: runs.iter().map(|run| figure(of(run))).collect(),
        samples: Some(runs.iter().map(samples).collect()),
    };
    let mut rows = vec![
        text("verdict", &|run| match run.summary.valid.as_str() {
            "yes" => "valid".into(),
            "no" => "invalid".into(),
            "none" => "not checked".into(),
            other => other.into(),
        }),
        text("system", &|run| run.summary.system.clone()),
        text("workload", &|run| run.summary.workload.clone()),
    ];
    if runs.iter().any(|run| !run.summary.replication.is_empty()) {
        rows.push(text("replication", &|run| run.summary.replication.clone()));
    }
    rows.extend([
        text("ok", &|run| run.figures.ok.to_string()),
        text("fail", &|run| run.figures.fail.to_string()),
        text("info", &|run| run.figures.info.to_string()),
        measured(
            "served a second".into(),
            &|run| Some(run.figures.served_per_second),
            &|run| run.seconds.served.clone(),
        ),
        measured("p50, ms".into(), &|run| run.figures.p50_ms, &|run| {
            run.seconds.p50_ms.clone()
        }),
        measured("p99, ms".into(), &|run| run.figures.p99_ms, &|run| {
            run.seconds.p99_ms.clone()
        }),
        measured(
            "median outage, ms".into(),
            &|run| median(run.seconds.outages_ms.iter().copied()),
            &|run| run.seconds.outages_ms.clone(),
        ),
        text("longest outage, ms", &|run| {
            figure(Some(run.figures.longest_outage_ms))
        }),
        text("outages in all, ms", &|run| {
            figure(Some(run.figures.outage_ms))
        }),
        text("leader changes", &|run| {
            run.figures.leader_changes.to_string()
        }),
    ]);
    let mut kinds: Vec<&str> = Vec::new();
    for fault in runs.iter().flat_map(|run| &run.figures.faults) {
        if !kinds.contains(&fault.fault.as_str()) {
            kinds.push(&fault.fault);
        }
    }
    for kind in kinds {
        let of = |run: &Compared| {
            run.figures
                .faults
                .iter()
                .find(|fault| fault.fault == kind)
                .cloned()
        };
        let each = |run: &Compared, which: fn(&EachInjection) -> Option<f64>| -> Vec<f64> {
            let injections = run
                .seconds
                .injections
                .iter()
                .filter(|injection| injection.fault == kind);
            injections.filter_map(which).collect()
        };
        rows.push(measured(
            format!("{kind}: longest outage, ms"),
            &|run| of(run).map(|fault| fault.longest_outage_ms),
            &|run| each(run, |injection| Some(injection.longest_outage_ms)),
        ));
        rows.push(measured(
            format!("{kind}: worst heal to ok, ms"),
            &|run| of(run)?.worst_recovery_ms,
            &|run| each(run, |injection| injection.recovery_ms),
        ));
    }
    rows
}

fn figure(value: Option<f64>) -> String {
    match value {
        None => "–".into(),
        Some(value) if value >= 100.0 => format!("{value:.0}"),
        Some(value) if value >= 10.0 => format!("{value:.1}"),
        Some(value) => format!("{value:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::fixture::{self, Wanted};

    pub(super) fn run(latency_us: u64) -> Compared {
        let run = fixture::made(&Wanted {
            seconds: 30,
            latency_us,
            faults: &["kill"],
        });
        let (figures, seconds) = verdict::metrics::summary::measured(
            &run.history,
            &run.injections,
            &run.observations,
            &run.plan.layout().led(),
        );
        Compared {
            label: format!("run-{latency_us}"),
            summary: Summary {
                name: String::new(),
                utc: String::new(),
                system: "node".into(),
                workload: "register".into(),
                nemesis: "kill".into(),
                nodes: 5,
                seed: 1,
                bugs: String::new(),
                replication: String::new(),
                valid: "yes".into(),
                verdict: Some(RunVerdict::Valid),
                sentence: String::new(),
                figures: None,
                report: false,
            },
            figures,
            seconds,
            has_history: true,
        }
    }

    #[test]
    fn what_is_slower_is_marked_and_what_is_equal_is_not() {
        let runs = [run(20_000), run(20_000), run(40_000)];
        let table = table(&runs);
        let line = |name: &str| {
            let line = table.lines().find(|line| line.starts_with(name));
            line.unwrap_or_else(|| panic!("{name} in\n{table}"))
                .to_string()
        };
        assert!(
            line("p50, ms").ends_with("B p=1.0000  C p<0.0001 *"),
            "{table}"
        );
        assert!(line("served a second").contains("C p<0.0001 *"), "{table}");
        assert!(line("verdict").contains("valid"), "{table}");
        assert!(line("kill: longest outage").contains('B'), "{table}");
    }
}
