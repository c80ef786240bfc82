//! The directory of a finding: its plan, a bug report, and a copy of its smallest run. It is made to be passed on.

use std::path::{Path, PathBuf};
use std::{fs, io};

use serde::{Deserialize, Serialize};

use crate::commands::args::schedule_file;
use crate::commands::morning::write;
use crate::run::FailedState;
use console::exit::{self, Error};
use nemesis::portable;
use records::Format;
use records::cannot_write;
use records::own_files::{self, FindingFiles, Kind};
use records::plan::Plan;
use records::run::calls::SCRIPTS;
use records::run::crash_states::{self, CrashState};
use records::run::inspection::{DATA, PROOF, SCRIPT};
use records::run::{logs, masks};
pub use records::series::campaign::SCHEDULE;
use records::series::campaign::{BUG_REPORT, FINDING, PICTURE};
use stdx::files;
use verdict::findings::{Finding, is_by_roles};

/// Files without which a finding is of no use elsewhere.
pub const ESSENTIAL: [&str; 4] = [FINDING, BUG_REPORT, PICTURE, records::SLO];
/// Larger files of a run are not copied, and no larger finding is read.
const LARGEST_FILE_BYTES: u64 = 32 << 20;

#[derive(Serialize, Deserialize)]
struct Stored<T> {
    format: Format,
    finding: T,
}

/// Reads the finding in a directory. `None` if it is the directory of something else, such as a run.
///
/// # Errors
/// Exit code 65 if the file is damaged or of another format.
pub fn read(directory: &Path) -> Result<Option<Finding>, Error> {
    let path = directory.join(FINDING);
    if !path.exists() {
        return Ok(None);
    }

    let damaged = |problem: &dyn std::fmt::Display| {
        let text = format!(
            "{}: {problem}; copy the finding from its campaign again",
            path.display()
        );
        Error::new(exit::DAMAGED, text)
    };
    let text = text_file::read_at_most(&path, LARGEST_FILE_BYTES >> 20);
    let text = text.map_err(|error| damaged(&error))?;
    let text = records::migrate::file(&path, text).map_err(|error| damaged(&error))?;
    let stored: Stored<Finding> = serde_json::from_str(&text).map_err(|error| damaged(&error))?;
    Ok(Some(stored.finding))
}

/// Writes the files that follow from the journal alone.
///
/// # Errors
/// Exit code 73 if a file cannot be written.
pub fn describe(finding: &Finding, directory: &Path) -> Result<(), Error> {
    let unwritable = |error: io::Error| cannot_write(directory, &error);
    fs::create_dir_all(directory).map_err(unwritable)?;
    records::write_json(
        &directory.join(FINDING),
        &Stored {
            format: Format,
            finding,
        },
    )
    .map_err(unwritable)?;
    let state = FailedState::find(directory, &Default::default())
        .ok()
        .flatten();
    write(
        &directory.join(BUG_REPORT),
        &report::bug_report(finding, state.as_ref().map(FailedState::state)),
    )?;
    match &finding.example().account {
        Some(account) => write(&directory.join(PICTURE), &report::picture(account))?,
        None => files::remove(&directory.join(PICTURE)).map_err(unwritable)?,
    }

    if !Kind::Schedule.may_replace(&directory.join(SCHEDULE)) {
        return Ok(());
    }
    let plan = finding.examination.smallest().map(|case| &case.plan);
    match plan.filter(|plan| !plan.stimulus.schedule.is_empty() && is_by_roles(&plan.stimulus)) {
        Some(plan) => {
            let text = format!(
                "# The faults of {}, which fails in {}.\n\n{}{}",
                finding.id,
                finding.examination.reproduced(),
                schedule_file::table_of(plan),
                portable::file(&plan.stimulus.schedule)
            );
            write(&directory.join(SCHEDULE), &text)
        }
        None => files::remove(&directory.join(SCHEDULE)).map_err(unwritable),
    }
}

/// Copies the finding's proof from the run in `out` that has made it, unless the directory has it already.
///
/// # Errors
/// Exit code 73 if a file cannot be written.
pub fn attach_proof(finding: &Finding, out: &Path, directory: &Path) -> Result<(), Error> {
    let run = finding
        .examination
        .inquiry()
        .and_then(|inquiry| inquiry.run());
    let copy = directory.join(PROOF);

    // The script is written last, so a proof that has it is complete.
    let is_attached = copy.join(SCRIPT).exists();
    let attach = || -> io::Result<()> {
        let Some(run) = run else {
            // An examination that has begun again has no proof yet.
            return if is_attached {
                let own = FindingFiles::of(directory);
                own.remove(&own.proof)
            } else {
                Ok(())
            };
        };

        let proof = out
            .join(Path::new(run).file_name().unwrap_or_default())
            .join(PROOF);
        let modified = |proof: &Path| {
            proof
                .join(SCRIPT)
                .metadata()
                .and_then(|script| script.modified())
                .ok()
        };
        if modified(&proof) <= modified(&copy) {
            return Ok(());
        }

        files::remove(&copy.join(DATA))?;
        files::copy_all(&proof.join(DATA), &copy.join(DATA))?;
        fs::copy(proof.join(SCRIPT), copy.join(SCRIPT)).map(drop)
    };
    attach().map_err(|error| cannot_write(&copy, &error))
}

/// Copies the failed state in the directory `original` in place of any earlier one. One whose files have a secret got no script, and stays out.
///
/// # Errors
/// Exit code 73 if a file cannot be written.
pub fn attach_state(original: &Path, state: &CrashState, directory: &Path) -> Result<(), Error> {
    let copy = directory.join(state.files());
    let is_attached = has_copy(
        &copy.join(crash_states::RECORDS),
        &original.join(crash_states::RECORDS),
    );
    if is_attached || !original.join(crash_states::script("n1")).exists() {
        return Ok(());
    }

    let own = FindingFiles::of(directory);
    own.remove(&own.states)
        .and_then(|()| files::copy_all(original, &copy))
        .map_err(|error| cannot_write(&copy, &error))
}

/// Returns true if the directory has a copy of this run. The run itself may have been thinned out since.
pub(super) fn has_copy(directory: &Path, run: &Path) -> bool {
    let plan = |directory: &Path| records::read_json::<Plan>(&directory.join(records::PLAN)).ok();
    plan(directory).is_some_and(|copied| Some(copied) == plan(run))
}

/// Replaces the copy of a run in the directory by this run's own files, scripts and logs. The nodes' data may hold anything, and stays out.
///
/// `twin` is the directory of another finding of this run. They share its files, so that a large log takes its space once.
pub(super) fn copy_run(run: &Path, directory: &Path, twin: Option<&Path>) -> Result<(), Error> {
    // Another process may have done the run.
    masks::restore(run);

    let copy = || -> io::Result<()> {
        let own = FindingFiles::of(directory);
        own.remove(&own.run)?;
        fs::create_dir_all(directory.join("nodes"))?;

        for below in ["", "nodes/"] {
            for entry in fs::read_dir(run.join(below))
                .into_iter()
                .flatten()
                .flatten()
            {
                let name = format!("{below}{}", entry.file_name().to_string_lossy());
                let metadata = entry.metadata()?;
                let is_wanted = if below.is_empty() {
                    is_shareable(&name)
                } else {
                    logs::belongs_to_log(&name)
                };

                if !is_wanted || !metadata.is_file() || metadata.len() > LARGEST_FILE_BYTES {
                    continue;
                }

                let copy = directory.join(&name);
                if twin.is_none_or(|twin| fs::hard_link(twin.join(&name), &copy).is_err()) {
                    records::copy_masked(&entry.path(), &copy)?;
                }
            }
        }
        copy_scripts(&run.join(SCRIPTS), &directory.join(SCRIPTS))
    };
    copy().map_err(|error| cannot_write(directory, &error))
}

/// Replaces runs that lie within a finding by their masked copies, if the test has secrets.
///
/// # Errors
/// Exit code 73 if a file cannot be written or deleted.
pub fn mask_runs(runs: &[PathBuf]) -> Result<(), Error> {
    let has_secrets = console::secrets::current().is_used();
    for run in runs.iter().filter(|run| has_secrets && run.is_dir()) {
        let masked = run.with_added_extension("masked");
        copy_run(run, &masked, None)?;

        let replaced = files::remove(run).and_then(|()| fs::rename(masked, run));
        replaced.map_err(|error| cannot_write(run, &error))?;
    }
    Ok(())
}

fn copy_scripts(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from).into_iter().flatten().flatten() {
        let copy = to.join(entry.file_name());

        fs::create_dir_all(to)?;
        records::copy_masked(&entry.path(), &copy)?;
        fs::set_permissions(copy, entry.metadata()?.permissions())?;
    }
    Ok(())
}

/// The debug log has whole environments and requests.
fn is_shareable(name: &str) -> bool {
    own_files::is_file_of_run(name) && !name.starts_with('.') && name != records::DEBUG_LOG
}
