//! Finds the files that the descendants of this process run: programs, libraries, scripts and jars.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// Most processes that one search looks at.
const MOST_PROCESSES: usize = 1000;

/// Returns their paths. Some may be no files, because each argument of a process counts. It opens none of them.
///
/// Processes in containers are left out, because their paths belong to an image.
pub fn below_this_process() -> BTreeSet<PathBuf> {
    let own = Path::new("/proc/self");
    let root = |process: &Path| {
        fs::metadata(process.join("root"))
            .ok()
            .map(|root| (root.dev(), root.ino()))
    };

    let mut files = BTreeSet::new();
    let mut waiting = children(own);
    for _ in 0..MOST_PROCESSES {
        let Some(process) = waiting.pop() else {
            break;
        };
        waiting.extend(children(&process));

        if root(&process) == root(own) {
            files.extend(mapped_code(&process));
            files.extend(arguments(&process));
            files.extend(open_jars(&process));
        }
    }
    files
}

fn entries(directory: PathBuf) -> impl Iterator<Item = PathBuf> {
    let all = fs::read_dir(directory).into_iter().flatten().flatten();
    all.map(|entry| entry.path())
}

fn children(process: &Path) -> Vec<PathBuf> {
    let mut children = Vec::new();
    for thread in entries(process.join("task")) {
        let numbers = fs::read_to_string(thread.join("children")).unwrap_or_default();
        children.extend(
            numbers
                .split_whitespace()
                .map(|pid| Path::new("/proc").join(pid)),
        );
    }
    children
}

fn mapped_code(process: &Path) -> Vec<PathBuf> {
    let maps = fs::read_to_string(process.join("maps")).unwrap_or_default();
    let is_code = |line: &&str| {
        line.split(' ')
            .nth(1)
            .is_some_and(|rights| rights.contains('x'))
    };

    let code = maps.lines().filter(is_code);
    code.filter_map(|line| Some(line[line.find('/')?..].into()))
        .collect()
}

/// An interpreter has its script among its arguments.
fn arguments(process: &Path) -> Vec<PathBuf> {
    let line = fs::read(process.join("cmdline")).unwrap_or_default();
    let directory = fs::read_link(process.join("cwd")).unwrap_or_default();

    let words = line.split(|byte| *byte == 0).skip(1);
    words
        .map(|word| directory.join(OsStr::from_bytes(word)))
        .collect()
}

fn open_jars(process: &Path) -> impl Iterator<Item = PathBuf> {
    let open = entries(process.join("fd")).filter_map(|link| fs::read_link(link).ok());
    open.filter(|file| file.extension() == Some("jar".as_ref()))
}
