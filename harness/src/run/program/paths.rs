//! Watches the paths that the check uses on the program's final files.
//!
//! The time of a file's last change shows whether the program has written it, however the program did that. So the program itself
//! needs no watch.

use std::collections::BTreeSet;
use std::fs::{self, Metadata};
use std::ops::Range;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use sandbox::seccomp::{Access, PathWatch};

use stdx::sync::lock;

/// Longest step of the clock that the kernel uses for the times of files.
pub(super) const TICK: Duration = Duration::from_millis(11);

/// What one call of the check has done outside the recorded disk.
#[derive(Clone, Debug, Default)]
pub(super) struct Used {
    pub(super) reads_output: bool,
    /// A file that the program has written there, and that the check reads.
    pub(super) foreign_file: Option<PathBuf>,
    /// The files that the check writes there. A log to which it only appends is not among them.
    pub(super) overwritten: BTreeSet<PathBuf>,
}

pub(super) struct Watch {
    /// The run's directory, which has the recorded disk.
    run: PathBuf,
    output: PathBuf,
    /// The time in which the program has run.
    program: Range<SystemTime>,
    seen: Mutex<Seen>,
}

#[derive(Default)]
struct Seen {
    used: Used,
    /// Files of the program whose existence or attributes the check has asked for.
    examined: BTreeSet<PathBuf>,
    written: BTreeSet<PathBuf>,
}

impl Watch {
    pub(super) fn new(run: &Path, output: &Path, program: Range<SystemTime>) -> Arc<Watch> {
        Arc::new(Watch {
            run: resolved(run),
            output: resolved(output),
            program,
            seen: Mutex::default(),
        })
    }

    pub(super) fn hook(self: &Arc<Watch>) -> PathWatch {
        let watch = self.clone();
        PathWatch(Arc::new(move |path, access| watch.note(path, access)))
    }

    /// Returns what the check has used since the last call.
    pub(super) fn take(&self) -> Used {
        let Seen {
            mut used,
            examined,
            written,
        } = std::mem::take(&mut *lock(&self.seen));

        // A library often examines a log before it opens that log to write.
        let only_examined = examined.difference(&written).next().cloned();
        used.foreign_file = used.foreign_file.or(only_examined);
        used
    }

    fn note(&self, path: &Path, access: Access) {
        // Here, a path such as /dev/stdout would lead to the files of the harness.
        if holds_no_data(path) {
            return;
        }
        let path = resolved(path);
        let mut seen = lock(&self.seen);
        seen.used.reads_output |= path == self.output;
        if path.starts_with(&self.run) || holds_no_data(&path) {
            return;
        }

        let of_program = fs::metadata(&path)
            .ok()
            .filter(|file| self.is_of_program(file));
        let is_read = match (access, &of_program) {
            (Access::Read, Some(_)) => true,
            // An empty file that both open for writing is a lock.
            (Access::Update, Some(file)) => file.len() > 0,
            _ => false,
        };
        if is_read {
            seen.used.foreign_file.get_or_insert(path.clone());
        }

        match access {
            Access::Read => {}
            Access::Examine => seen.examined.extend(of_program.map(|_| path)),
            Access::Append => drop(seen.written.insert(path)),
            Access::Update | Access::Overwrite => {
                seen.written.insert(path.clone());
                seen.used.overwritten.insert(path);
            }
        }
    }

    /// A directory such as /tmp changes all the time, so a directory counts only if it is new.
    fn is_of_program(&self, file: &Metadata) -> bool {
        let time = if file.is_dir() {
            file.created().ok()
        } else {
            let since_epoch = Duration::new(file.ctime().max(0) as u64, file.ctime_nsec() as u32);
            file.is_file().then(|| SystemTime::UNIX_EPOCH + since_epoch)
        };

        // A recovery that renames the file has changed its ctime already.
        let modified = file.modified().ok().filter(|_| file.is_file());
        let mut times = time.into_iter().chain(modified);
        times.any(|time| self.program.contains(&time))
    }
}

/// Returns true for the files of the kernel, and for those that Python and Java write by themselves.
fn holds_no_data(path: &Path) -> bool {
    let is_of_kernel = ["/proc", "/sys", "/dev"]
        .iter()
        .any(|top| path.starts_with(top));
    let is_of_runtime = path
        .iter()
        .any(|part| part == "__pycache__" || part.as_encoded_bytes().starts_with(b"hsperfdata_"));
    is_of_kernel && !path.starts_with("/dev/shm") || is_of_runtime
}

/// Follows the symbolic links in the path of a file, which need not exist.
fn resolved(path: &Path) -> PathBuf {
    let mut ancestors = path.ancestors();
    let found = ancestors.find_map(|above| {
        let rest = path.strip_prefix(above).ok()?;
        Some(above.canonicalize().ok()?.iter().chain(rest).collect())
    });
    found.unwrap_or_else(|| path.into())
}
