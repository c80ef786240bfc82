//! Prepares the directory of a failed crash state for other people, and for a replay on their machine.

use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use console::exit::{self, Error};
use console::secrets;
use records::run::crash_states::RECORDS;
use records::run::logs;
use stdx::files;
use walkdir::WalkDir;

/// The record that lists the empty directories and the hidden files of a state. Uploads to a CI system drop these.
const DROPPABLE: &str = "droppable.json";

/// Masks the secrets in the logs and the record of a state, and lists the files that an upload may drop.
pub(super) fn finish(state: &Path) -> io::Result<()> {
    let mut texts = vec![state.join(RECORDS).join(records::CRASH_STATES)];
    for entry in fs::read_dir(state)? {
        let path = entry?.path();
        if path.is_file() && logs::belongs_to_log(&path.to_string_lossy()) {
            texts.push(path);
        }
    }
    if secrets::current().is_used() {
        texts
            .iter()
            .try_for_each(|path| records::copy_masked(path, path))?;
    }

    let droppable = find_droppable(state)?;
    records::write_json(&state.join(RECORDS).join(DROPPABLE), &droppable)
}

fn find_droppable(state: &Path) -> io::Result<Vec<String>> {
    let mut found = Vec::new();
    let mut entries = WalkDir::new(state).min_depth(1).into_iter();

    while let Some(entry) = entries.next().transpose()? {
        let is_directory = entry.file_type().is_dir();
        if entry.file_name().as_encoded_bytes().starts_with(b".")
            || is_directory && fs::read_dir(entry.path())?.next().is_none()
        {
            found.extend(
                entry
                    .path()
                    .strip_prefix(state)
                    .ok()
                    .and_then(Path::to_str)
                    .map(String::from),
            );
            if is_directory {
                entries.skip_current_dir();
            }
        }
    }
    Ok(found)
}

/// Checks that a state still has its empty directories and hidden files. Without them a replay may pass, and so hide the bug.
///
/// # Errors
/// Exit code 65 if one is missing.
pub(crate) fn check(state: &Path) -> Result<(), Error> {
    let listed: Vec<PathBuf> =
        records::read_json(&state.join(RECORDS).join(DROPPABLE)).unwrap_or_default();
    let Some(lost) = listed
        .iter()
        .find(|path| state.join(path).symlink_metadata().is_err())
    else {
        return Ok(());
    };

    let text = format!(
        "the crash state {} has lost {}, as an upload drops empty directories and hidden files: replay the archive that --artifacts writes",
        state.display(),
        lost.display()
    );
    Err(Error::new(exit::DAMAGED, text))
}

/// Gives the saved files of a node to the owner of the directory `own`, which that node has in this run. The state may be from
/// a machine on which the node ran as another user.
pub(super) fn adopt(saved: &Path, own: &Path) -> io::Result<()> {
    let earlier = saved.metadata()?;
    let Some(owner) = own.metadata().ok().filter(|own| own.uid() != earlier.uid()) else {
        return Ok(());
    };

    for entry in WalkDir::new(saved) {
        let entry = entry?;
        if entry.path().symlink_metadata()?.uid() == earlier.uid() {
            files::give(entry.path(), owner.uid(), owner.gid())?;
        }
    }
    Ok(())
}
