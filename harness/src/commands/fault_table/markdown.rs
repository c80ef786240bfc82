//! The table as Markdown: a line for each run, or a column for each database.

use std::fmt::Write as _;

use crate::commands::fault_table::trial::Trial;
use console::markdown::cell;

/// Head of the table with a line for each run.
pub const HEAD: &str =
    "| system | fault | verdict | injected | with effect, such as | healed | recovered after |
|---|---|---|---|---|---|---|";

/// Returns the line of a run.
pub fn line(trial: &Trial) -> String {
    let (system, fault, verdict) = (&trial.system, &trial.fault, cell(trial.verdict()));
    match &trial.measured {
        Err(_) => format!("| {system} | {fault} | {verdict} | | | | |"),
        Ok(measured) => {
            let (all, effective) = (measured.injected, measured.effective);
            let example = cell(measured.example.as_deref().unwrap_or("nothing"));
            let healed = match measured.healed {
                healed if healed == all => "all".into(),
                healed => format!("{healed} of {all}"),
            };
            let recovery = measured.recovery();
            format!(
                "| {system} | {fault} | {verdict} | {all} | {effective}: {example} | {healed} | {recovery} |"
            )
        }
    }
}

/// Returns the whole file: the table with a column for each database, and then a line for each run.
pub fn page(about: &str, systems: &[&str], rows: &[(&str, Vec<&Trial>)]) -> String {
    let mut out = format!("# Every fault alone\n\n{about}\n\n");
    let _ = writeln!(out, "| fault | {} |", systems.join(" | "));
    let _ = writeln!(out, "|---|{}", "---|".repeat(systems.len()));
    for (fault, trials) in rows {
        let cells: Vec<String> = trials.iter().map(|trial| short(trial)).collect();
        let _ = writeln!(out, "| {fault} | {} |", cells.join(" | "));
    }
    let _ = write!(out, "\n## Each run\n\n{HEAD}\n");
    for column in 0..systems.len() {
        for (_, trials) in rows {
            let _ = writeln!(out, "{}", line(trials[column]));
        }
    }
    out
}

/// Returns the verdict with a link to the report, and the effects.
fn short(trial: &Trial) -> String {
    let verdict = cell(trial.verdict());
    let linked = match &trial.run {
        Some(run) => format!("[{verdict}]({}/report.html)", run.display()),
        None => verdict,
    };
    match &trial.measured {
        Ok(measured) => format!("{linked}, {}", cell(&measured.effects())),
        Err(_) => linked,
    }
}
