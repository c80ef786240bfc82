//! Deletion of files from a run's folder after the checks (`--keep`).

use std::path::Path;
use std::{fs, io};

use console::exit::{self, Error, RunVerdict};
use records::result::verdict::VerdictFile;
use records::run::{logs, seen};
use stdx::files;
use stdx::sparse_files::disk_use_of_all;

/// Files that `--keep figures` keeps.
const FIGURES: [&str; 5] = [
    records::run::build::FILE,
    records::PLAN,
    records::VERDICT,
    records::REPORT,
    seen::FILE,
];

/// Value of `--keep`: the files that stay in a run's folder after the checks.
#[derive(
    Clone,
    Copy,
    Debug,
    Default,
    PartialEq,
    Eq,
    clap::ValueEnum,
    serde::Serialize,
    serde::Deserialize,
)]
pub enum Keep {
    /// All files.
    #[default]
    All,
    /// All files if the run was not valid. A valid run loses the evidence and data of its nodes,
    /// and its programs.
    Failed,
    /// All files if the run was not valid. A valid run keeps only its plan, verdict and report.
    Figures,
}

impl Keep {
    /// Returns the name of the value on the command line.
    pub fn name(self) -> &'static str {
        match self {
            Keep::All => "all",
            Keep::Failed => "failed",
            Keep::Figures => "figures",
        }
    }
}

/// Deletes the files of the run in `folder` that `keep` does not keep. `code` is the run's exit
/// code.
///
/// `verdict.json` lists the deleted files, so that a later check knows what was checked before.
///
/// # Errors
/// - Exit code 65 or 66 if the verdict cannot be read.
/// - Exit code 73 if the verdict cannot be written, or a file cannot be deleted.
pub fn apply(folder: &Path, keep: Keep, verdict: RunVerdict) -> Result<(), Error> {
    if keep == Keep::All || verdict != RunVerdict::Valid {
        return Ok(());
    }
    trim(folder, keep)
}

/// Does the same as [`apply`] for a run with any exit code.
///
/// # Errors
/// As for [`apply`].
pub fn trim(folder: &Path, keep: Keep) -> Result<(), Error> {
    let going = going(folder, keep).map_err(|error| cannot_delete(folder, &error))?;
    delete(folder, going)
}

/// Returns the bytes that `--keep failed` frees in the folder of a valid run.
pub fn spare_bytes(folder: &Path) -> u64 {
    let going = going(folder, Keep::Failed).unwrap_or_default();
    disk_use_of_all(going.iter().map(|name| folder.join(name)))
}

/// Deletes all files of a run but these.
///
/// # Errors
/// As for [`apply`].
pub fn only(folder: &Path, kept: &[&str]) -> Result<(), Error> {
    let mut going = names(folder, "").map_err(|error| cannot_delete(folder, &error))?;
    going.retain(|name| !kept.contains(&name.as_str()));
    delete(folder, going)
}

fn delete(folder: &Path, going: Vec<String>) -> Result<(), Error> {
    // Write the verdict before deleting anything. If the harness is stopped in between, some
    // evidence is left over, but every verdict can still be explained.
    let path = folder.join(records::VERDICT);
    if path.exists() {
        let mut verdict: VerdictFile = records::read_json(&path)?;
        let deleted = &mut verdict.evidence.deleted;
        deleted.extend(going.iter().cloned());
        deleted.sort();
        deleted.dedup();
        records::write_json(&path, &verdict)
            .map_err(|error| records::cannot_write(&path, &error))?;
    }

    for path in going.iter().map(|name| folder.join(name)) {
        files::remove(&path).map_err(|error| cannot_delete(&path, &error))?;
    }
    Ok(())
}

fn names(folder: &Path, below: &str) -> io::Result<Vec<String>> {
    fs::read_dir(folder.join(below))?
        .map(|entry| Ok(format!("{below}{}", entry?.file_name().to_string_lossy())))
        .collect()
}

/// Returns the names of the files and folders to delete from the folder of a valid run.
fn going(folder: &Path, keep: Keep) -> io::Result<Vec<String>> {
    let mut all = names(folder, "")?;
    if keep == Keep::Figures {
        let foreign = records::own_files::foreign_in_run(folder);
        all.retain(|name| !FIGURES.contains(&name.as_str()) && !foreign.contains(name));
        return Ok(all);
    }
    all.retain(|name| name == "bin" || name == records::SDK);
    // The logs stay with their stamps, because people and the report read them.
    all.extend((names(folder, "nodes/")?.into_iter()).filter(|name| !logs::belongs_to_log(name)));
    Ok(all)
}

fn cannot_delete(path: &Path, error: &io::Error) -> Error {
    let text = format!(
        "cannot delete {}, which --keep asks for: {error}",
        path.display()
    );
    Error::new(exit::CANNOT_WRITE, text)
}
