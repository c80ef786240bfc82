//! `ordeal prune`: deletes old runs. Without `--yes` it only lists them. It skips runs in
//! progress, and keeps runs that were not valid unless `--all` is given.

use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

use console::exit::{self, Error, RunVerdict};
use console::stdout::print_line;
use records::own_files;
use records::result::summary::{self, Summary};
use walkdir::WalkDir;

/// Time since the last change during which a run without a verdict may still be in progress.
const UNDER_WAY: Duration = Duration::from_secs(3600);

/// Deletes old runs, or only lists them if `really` is false.
///
/// # Errors
/// The folder cannot be read, or something in it cannot be deleted.
pub fn prune(folder: &Path, keep: usize, everything: bool, really: bool) -> Result<(), Error> {
    let runs = summary::all(folder)?;
    let going = chosen(&runs, keep, everything, |run| {
        lately(&folder.join(&run.name))
    });
    let mut bytes = 0;
    for run in &going {
        let path = folder.join(&run.name);
        bytes += size(&path);
        let what = if really { "deleted" } else { "would delete" };
        if really {
            own_files::remove_run(&path).map_err(|error| {
                let text = format!("cannot delete {}: {error}", path.display());
                Error::new(exit::CANNOT_WRITE, text)
            })?;
        }
        print_line!(
            "{what} {} ({})",
            run.name,
            run.verdict.map_or("not checked", RunVerdict::word)
        );
    }
    let rest = runs.len() - going.len();
    print_line!(
        "{} of {} runs, {:.1} MB{}; {rest} stay{}",
        going.len(),
        runs.len(),
        bytes as f64 / 1e6,
        if really { " freed" } else { " would be freed" },
        if really || going.is_empty() {
            ""
        } else {
            "; add --yes to delete"
        },
    );
    Ok(())
}

/// Returns the runs to delete. The newest `keep` runs always stay. Of the others, valid runs are
/// deleted. Runs that are not valid are deleted only if `everything` is true, and never while
/// they may be in progress.
fn chosen(
    runs: &[Summary],
    keep: usize,
    everything: bool,
    lately: impl Fn(&Summary) -> bool,
) -> Vec<&Summary> {
    let old = runs.iter().skip(keep);
    old.filter(|run| match run.valid.as_str() {
        "yes" => true,
        "none" => everything && !lately(run),
        _ => everything,
    })
    .collect()
}

/// Returns whether a run may still be in progress, because one of its files changed recently.
fn lately(path: &Path) -> bool {
    let files = fs::read_dir(path).into_iter().flatten().flatten();
    let newest = files
        .filter_map(|file| file.metadata().ok()?.modified().ok())
        .max();
    newest.is_none_or(|newest| {
        SystemTime::now()
            .duration_since(newest)
            .is_ok_and(|age| age < UNDER_WAY)
    })
}

/// Returns the total size in bytes of all files below a folder. It does not follow links.
fn size(path: &Path) -> u64 {
    let all = WalkDir::new(path)
        .into_iter()
        .filter_map(|entry| entry.ok()?.metadata().ok());
    all.filter(walkdir::Metadata::is_file)
        .map(|file| file.len())
        .sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::fixture::write_run as write;

    fn names(folder: &Path) -> Vec<String> {
        let runs = summary::all(folder).unwrap();
        runs.into_iter().map(|run| run.name).collect()
    }

    #[test]
    fn only_old_valid_runs_go_and_only_when_meant() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path();
        for (name, valid) in [
            ("1-a", "yes"),
            ("2-b", "no"),
            ("3-c", "none"),
            ("4-d", "yes"),
            ("5-e", "yes"),
        ] {
            write(path, name, valid);
        }
        prune(path, 1, false, false).unwrap();
        assert_eq!(names(path).len(), 5, "nothing goes without --yes");
        prune(path, 1, false, true).unwrap();
        assert_eq!(names(path), ["5-e", "3-c", "2-b"]);
        prune(path, 0, true, true).unwrap();
        assert_eq!(names(path), ["3-c"], "it may be under way");
    }

    #[test]
    fn a_run_that_broke_off_long_ago_may_go_with_all() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path(), "1-a", "none");
        let runs = summary::all(folder.path()).unwrap();
        assert!(chosen(&runs, 0, false, |_| false).is_empty());
        assert_eq!(chosen(&runs, 0, true, |_| false).len(), 1);
        assert!(chosen(&runs, 0, true, |_| true).is_empty());
    }
}
