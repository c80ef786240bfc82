//! Keeps the findings' directories within their share of the disk limit. Each has a copy of a run, with its logs.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

use console::exit::Error;
use records::cannot_write;
use records::own_files::{self, FindingFiles};
use records::run::calls::SCRIPTS;
use records::series::campaign::{BUG_REPORT, FINDING, PICTURE, SCHEDULE};
use stdx::sparse_files::disk_use_of_all;
use verdict::findings::{Night, State, words};

/// Small files that a replay or a bug report needs.
const KEPT: [&str; 8] = [
    FINDING,
    BUG_REPORT,
    PICTURE,
    SCHEDULE,
    records::SLO,
    records::PLAN,
    records::INJECTIONS,
    records::VERDICT,
];

/// How much a file is needed, the least first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Worth {
    /// Its finding is gone, or the journal has forgotten it.
    #[default]
    Obsolete,
    Record,
    Report,
    Essential,
}

/// A file with all its names. The findings of one run share their files.
#[derive(Default)]
struct SharedFile {
    paths: Vec<PathBuf>,
    bytes: u64,
    worth: Worth,
}

/// Deletes the least needed files, the largest first, until the rest has at most `room` bytes. Returns the bytes of the rest.
///
/// # Errors
/// Exit code 73 if a file cannot be deleted.
pub(super) fn thin(out: &Path, night: &Night, room: u64) -> Result<u64, Error> {
    let mut files = all_files(out, night);
    files.sort_by_key(|file| (file.worth, Reverse(file.bytes)));

    let mut bytes: u64 = files.iter().map(|file| file.bytes).sum();
    for file in files {
        if bytes <= room || file.worth == Worth::Essential {
            break;
        }

        for path in &file.paths {
            own_files::remove_below(&out.join(words::DIRECTORY), path)
                .map_err(|error| cannot_write(path, &error))?;
        }
        bytes -= file.bytes;
    }
    Ok(bytes)
}

fn all_files(out: &Path, night: &Night) -> Vec<SharedFile> {
    let directories = fs::read_dir(out.join(words::DIRECTORY))
        .into_iter()
        .flatten();
    let mut by_inode = BTreeMap::<u64, SharedFile>::new();

    for directory in directories.flatten() {
        let own = FindingFiles::of(&directory.path());
        let finding = night.finding(&directory.file_name().to_string_lossy());
        let is_current = finding.is_some_and(|finding| finding.state() != State::Gone);

        // A part of a state is of no use.
        if let Some(Ok(metadata)) = own.states.first().map(|part| part.symlink_metadata()) {
            let whole = SharedFile {
                bytes: disk_use_of_all(&own.states),
                paths: own.states,
                worth: if is_current {
                    Worth::Report
                } else {
                    Worth::Obsolete
                },
            };
            by_inode.insert(metadata.ino(), whole);
        }

        for path in own.description.into_iter().chain(own.run) {
            let Some(metadata) = path.symlink_metadata().ok().filter(fs::Metadata::is_file) else {
                continue;
            };
            let worth = match path.file_name().unwrap_or_default() {
                // The script of a crash state needs these.
                _ if path.parent() == Some(&directory.path().join(SCRIPTS)) => Worth::Essential,
                name if KEPT.iter().any(|kept| name == *kept) => Worth::Essential,
                _ if !is_current => Worth::Obsolete,
                name if name == records::REPORT => Worth::Report,
                _ => Worth::Record,
            };

            let file = by_inode.entry(metadata.ino()).or_default();
            file.paths.push(path);
            file.bytes = metadata.blocks() * 512;
            file.worth = file.worth.max(worth);
        }
    }
    by_inode.into_values().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::failures::Class;
    use verdict::findings::scripted;

    #[test]
    fn obsolete_files_go_first_then_logs_then_reports() {
        let out = tempfile::tempdir().unwrap();
        let night = Night::default()
            .with(["torn", "lost"].map(|panic| scripted::failed(Class::Crash, panic)));
        let [first, second] = [0, 1].map(|at| out.path().join(night.findings[at].directory()));

        let paths = [
            out.path().join("findings/forgotten/report.html"),
            first.join("nodes/n1.log"),
            first.join(records::REPORT),
            first.join(BUG_REPORT),
        ];
        for path in &paths {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(
                path,
                Vec::from_iter((0..100_000).map(|_| rand::random::<u8>())),
            )
            .unwrap();
        }
        fs::create_dir_all(second.join("nodes")).unwrap();
        for directory in [&first, &second, &out.path().join("findings/forgotten")] {
            fs::write(directory.join(FINDING), r#"{"format": 1, "finding": {}}"#).unwrap();
        }
        fs::hard_link(&paths[1], second.join("nodes/n1.log")).unwrap();

        for (room, deleted) in [(450_000, 0), (350_000, 1), (250_000, 2), (0, 3)] {
            thin(out.path(), &night, room).unwrap();
            assert_eq!(paths.iter().position(|path| path.exists()), Some(deleted));
        }
        assert!(!second.join("nodes/n1.log").exists());
    }
}
