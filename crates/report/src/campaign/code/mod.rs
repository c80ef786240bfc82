//! The code that a night has never reached: on the page, on the terminal, and in `coverage.json`.

mod curve;
mod json;
mod page;
mod terminal;
#[cfg(test)]
mod tests;

use sandbox_types::coverage::Rule;

use crate::counted;
use verdict::findings::Night;

pub use json::coverage_json;
pub(super) use page::section;
pub use terminal::coverage_lines;

/// Names what has run without being measured, each with its reason.
fn gaps(night: &Night) -> Vec<String> {
    let programs = night.coverage.not_measured.iter();
    let mut gaps: Vec<String> = programs
        .map(|gap| format!("{}, because {}", gap.name, gap.reason))
        .collect();

    let has_functions = night
        .coverage
        .tonight()
        .any(|build| !build.program.functions.is_empty());
    let has_tried = night
        .records
        .iter()
        .any(|run| run.coverage.is_some() && run.has_worked());
    if has_tried && !has_functions && gaps.is_empty() {
        gaps.push(
            "no function counts as the database's own; name them in [coverage] of the system file"
                .into(),
        );
    }

    for rule in night.coverage.unmatched() {
        if let Rule::Own(pattern) = rule {
            gaps.push(format!(
                "'{pattern}' of coverage.own, because it matches nothing"
            ));
        }
    }
    for build in night.coverage.tonight().filter(|build| build.had_gap) {
        let name = &build.program.name;
        gaps.push(format!(
            "a part of {name} in an earlier night, which may have reached more"
        ));
    }
    if let runs @ 1.. = night.unmeasured_runs() {
        gaps.insert(
            0,
            format!("{}, which may have reached more", counted(runs, "run")),
        );
    }
    gaps
}
