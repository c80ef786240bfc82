//! Last step of a run: checks it, writes the verdict and the report, and prints the result.

use std::path::Path;

use checker::Valid;
use serde_json::json;

use crate::run::progress::{Progress, Style};
use console::exit::{Error, RunVerdict};
use report::Run;
use verdict::checks;

/// Judges the run in `folder` and writes `verdict.json` and `report.html` there. Prints the verdict
/// in the style of `progress` and returns it. `budget` multiplies the limits of searches.
///
/// # Errors
/// The folder's files are missing or damaged, or it cannot be written to.
pub fn conclude(folder: &Path, progress: &Progress, budget: u32) -> Result<RunVerdict, Error> {
    announce(checks::judge_folder(folder, budget)?, folder, progress)
}

/// Does the same for a run that is judged already.
pub(super) fn announce(
    judged: checks::JudgedRun,
    folder: &Path,
    progress: &Progress,
) -> Result<RunVerdict, Error> {
    let interrupted = judged.file.interrupted;
    let run = Run::new(judged, folder);
    report::draw(&run, folder)?;
    let said: Vec<_> = (run.verdicts.iter())
        .map(|v| json!({"checker": v.checker, "valid": v.valid, "summary": checks::plain(&v.summary)}))
        .collect();
    progress.verdict(&json!({
        "valid": run.valid,
        "exit_code": run.verdict,
        "interrupted": interrupted,
        "verdicts": said,
        "not_tested": run.not_tested,
        "folder": folder.to_string_lossy(),
        "report": folder.join(records::REPORT).to_string_lossy(),
    }));
    if progress.style() != Style::JsonLines {
        report::terminal::print(&run, folder);
    }
    Ok(run.verdict)
}

/// Writes the report if the cluster of the run in `folder` did not start, so that users see the
/// logs of all nodes together. The failure itself matters more than any error of this.
pub fn report_failed_start(folder: &Path, progress: &Progress) {
    let run = Run::of_failed_start(folder).ok();
    let run = run.filter(|run| run.valid == Valid::No);
    let is_drawn = (run.as_ref()).is_some_and(|run| report::draw(run, folder).is_ok());
    // For programs the verdict is the last line.
    if is_drawn && progress.style() != Style::JsonLines {
        let dumps = run.as_ref().map(report::stacks::of_run).unwrap_or_default();
        for line in report::stacks::lines(&dumps) {
            progress.say(&line);
        }
        progress.say(&format!(
            "report: {}",
            folder.join(records::REPORT).display()
        ));
    }
}
