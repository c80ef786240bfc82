//! `ordeal report RUN`: writes the report of a stored run again.

use std::path::Path;

use crate::commands::{check, stored_secrets};
use console::exit::{self, Error};
use console::stdout::print_line;
use records::result::verdict::VerdictFile;
use records::result::verdict::{NO_HISTORY, judged_and_deleted};
use report::Run;
use verdict::checks::{self, JudgedRun};

/// Writes the report again from the stored verdict, without judging the run again.
///
/// # Errors
/// A file is missing (exit code 66) or damaged (65), or the report cannot be written (73).
pub fn redraw(folder: &Path) -> Result<(), Error> {
    records::Format::check_directory(folder)?;
    let verdict_path = folder.join(records::VERDICT);
    if !verdict_path.is_file() {
        let text = format!(
            "{} has no {}: `ordeal check` checks the run and draws its report",
            folder.display(),
            records::VERDICT
        );
        return Err(Error::new(exit::MISSING, text));
    }
    if judged_and_deleted(folder).is_some() {
        let report = folder.join(records::REPORT);
        if !report.is_file() {
            let text = format!(
                "no report can be drawn, because {NO_HISTORY}: {} says how the run ended",
                verdict_path.display()
            );
            return Err(Error::new(exit::MISSING, text));
        }

        print_line!("{} is unchanged: {NO_HISTORY}", report.display());
        return Ok(());
    }
    check::check_history(folder)?;

    if let Err(advice) = stored_secrets::restore(folder) {
        let report = folder.join(records::REPORT);
        if !report.is_file() {
            return Err(Error::new(exit::USAGE, advice));
        }

        print_line!("{} is unchanged. {advice}", report.display());
        return Ok(());
    }
    report::draw(&checked_run(folder)?, folder)?;
    print_line!("{}", folder.join(records::REPORT).display());
    Ok(())
}

/// Reads a run with its stored verdict.
pub(super) fn checked_run(folder: &Path) -> Result<Run, Error> {
    let verdict: VerdictFile = records::read_json(&folder.join(records::VERDICT))?;
    // Judge the evidence of the nodes again, because the verdict does not contain
    // all that the report shows.
    let (recorded, (), inside) = checks::beside_evidence(folder, |_, _| Ok(()))?;
    let judged = JudgedRun {
        recorded,
        lost_writes: verdict
            .verdicts
            .iter()
            .flat_map(|check| check.facts.writes.clone().unwrap_or_default().lost)
            .collect(),
        file: verdict,
        inside,
    };
    Ok(Run::new(judged, folder))
}
