//! `ordeal check RUN`: judges a stored run again and writes its report again.

use std::path::Path;

use crate::commands::stored_secrets;
use crate::run::conclude;
use crate::run::progress::{Progress, Style};
use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;
use records::result::verdict::{NO_HISTORY, VerdictFile, judged_and_deleted};

/// Judges the run in `folder` and returns its verdict. If `--keep figures` deleted the history,
/// the stored verdict still holds. `budget` multiplies the limits of searches.
///
/// # Errors
/// The folder is not a run folder, or one of its files is damaged.
pub fn check(folder: &Path, budget: u32) -> Result<RunVerdict, Error> {
    records::Format::check_directory(folder)?;
    if let Some(file) = judged_and_deleted(folder) {
        print_line!(
            "{}: the verdict is unchanged. {}, so it cannot be checked again",
            file.verdict.word(),
            NO_HISTORY
        );
        return Ok(file.verdict);
    }
    check_history(folder)?;

    if let Err(advice) = stored_secrets::restore(folder) {
        let stored = records::read_json::<VerdictFile>(&folder.join(records::VERDICT));
        let verdict = stored
            .map_err(|_| Error::new(exit::USAGE, &advice))?
            .verdict;
        print_line!("{}: the verdict is unchanged. {advice}", verdict.word());
        return Ok(verdict);
    }
    conclude::conclude(folder, &Progress::new(Style::People), budget)
}

/// Checks that a folder has a history, because there is nothing to judge without one.
///
/// # Errors
/// The history is missing: exit code 66.
pub fn check_history(folder: &Path) -> Result<(), Error> {
    if folder.join(records::HISTORY).is_file() {
        return Ok(());
    }
    let verdict = folder.join(records::VERDICT);
    let message = if verdict.is_file() {
        let (folder, verdict) = (folder.display(), verdict.display());
        let history = records::HISTORY;
        format!("{folder} has no {history} to check: {verdict} says how the run ended")
    } else {
        format!(
            "{} is not a run directory: it has no {}; name one such as results/latest",
            folder.display(),
            records::HISTORY
        )
    };
    Err(Error::new(exit::MISSING, message))
}
