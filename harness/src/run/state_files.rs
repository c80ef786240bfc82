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

    let mut droppable = Vec::new();
    find_droppable(state, Path::new(""), &mut droppable)?;
    records::write_json(&state.join(RECORDS).join(DROPPABLE), &droppable)
}

fn find_droppable(state: &Path, directory: &Path, found: &mut Vec<String>) -> io::Result<()> {
    let entries = fs::read_dir(state.join(directory))?.collect::<io::Result<Vec<_>>>()?;
    if entries.is_empty() {
        found.extend(directory.to_str().map(String::from));
    }

    for entry in entries {
        let path = directory.join(entry.file_name());
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            found.extend(path.to_str().map(String::from));
        } else if entry.file_type()?.is_dir() {
            find_droppable(state, &path, found)?;
        }
    }
    Ok(())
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

    let mut paths = vec![saved.to_owned()];
    while let Some(path) = paths.pop() {
        let metadata = path.symlink_metadata()?;
        if metadata.uid() == earlier.uid() {
            files::give(&path, owner.uid(), owner.gid())?;
        }
        if metadata.is_dir() {
            for entry in fs::read_dir(path)? {
                paths.push(entry?.path());
            }
        }
    }
    Ok(())
}
