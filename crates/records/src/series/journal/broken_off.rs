//! Deletion of runs that broke off, because they begin again.

use std::path::{Component, Path};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use super::log;
use crate::{cannot_write, own_files, remove_empty};
use console::exit::{self, Error};

/// Longest time that the processes of a killed run may need to end.
const GONE_WITHIN: Duration = Duration::from_secs(10);

/// Deletes the folder of a run that broke off, and its log. `folder` is relative to that of the journal.
///
/// # Errors
/// Exit code 65 if the folder is not below that of the journal, and 73 if it cannot be deleted.
pub fn delete(journal: &Path, folder: &str) -> Result<(), Error> {
    let relative = Path::new(folder);
    let is_inside = |part: Component<'_>| matches!(part, Component::Normal(_));
    if folder.is_empty() || !relative.components().all(is_inside) {
        let journal = journal.display();
        let text =
            format!("{journal} names {folder}, which is not the directory of a run beside it");
        return Err(Error::new(exit::DAMAGED, text));
    }
    remove(&journal.parent().unwrap_or(Path::new(".")).join(relative))
}

/// Deletes the folder of a killed run, and its log.
///
/// # Errors
/// Exit code 73 if the folder cannot be deleted.
pub fn remove(folder: &Path) -> Result<(), Error> {
    let _ = fs::remove_file(log(folder));
    let late = Instant::now() + GONE_WITHIN;
    loop {
        match own_files::remove_run(folder) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                // Processes of the killed run may still write into the folder.
                if Instant::now() > late {
                    return Err(cannot_write(folder, &error));
                }
                thread::sleep(Duration::from_millis(50));
            }
            _ => break,
        }
    }
    remove_empty(&[folder.parent().unwrap_or(folder).to_owned()]);
    Ok(())
}
