//! The steps by which a program changes its files, sorted into kinds without any knowledge of the program.

use std::collections::{BTreeMap, HashMap};
use std::ffi::OsString;
use std::fmt;
use std::path::{Path, PathBuf};

use super::patterns::pattern;

pub use sandbox_types::disk::DiskCall;

/// Most patterns of names that a disk tells apart. A program may make up ever new names without digits.
const MOST_PATTERNS: usize = 2000;

/// Kind of step, such as `rename snap/*.db after write`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StepKind {
    /// The call.
    pub call: DiskCall,
    /// Pattern of the file's path in the data directory. A rename has that of the new name.
    pub files: String,
    /// The call before it on files of that pattern, or of the old name's. `None` for the first one.
    pub after: Option<DiskCall>,
}

impl fmt::Display for StepKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.call, self.files)?;
        self.after
            .map_or(Ok(()), |after| write!(f, " after {after}"))
    }
}

/// One step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// Its kind.
    pub kind: StepKind,
    /// Path of the file in the data directory.
    pub path: PathBuf,
    /// Number of steps of this kind on its disk so far, with this one.
    pub times: u32,
}

/// What a disk has learned of its program's steps.
#[derive(Debug, Default)]
pub(super) struct Learned {
    /// Patterns of recent paths. Most calls go to a few files, and a pattern takes longer than a write.
    patterns: HashMap<OsString, String>,
    /// Last call on each pattern.
    last: BTreeMap<String, DiskCall>,
    /// Number of steps of each kind.
    pub(super) kinds: BTreeMap<StepKind, u32>,
}

impl Learned {
    /// Sorts a call into its kind. `from` is the old name of a renamed file.
    pub(super) fn step(&mut self, call: DiskCall, path: PathBuf, from: Option<&Path>) -> Step {
        let path = if path == Path::new("") {
            ".".into()
        } else {
            path
        };
        if self.patterns.len() >= MOST_PATTERNS {
            self.patterns.clear();
        }
        let known = self.patterns.entry(path.clone().into());
        let mut files = known.or_insert_with(|| pattern(&path)).clone();
        if self.last.len() >= MOST_PATTERNS && !self.last.contains_key(&files) {
            files = "*".into();
        }
        let of_old_name = from.map(|from| self.last.get(&pattern(from)).copied());
        let own = self.last.insert(files.clone(), call);
        let kind = StepKind {
            call,
            files,
            after: of_old_name.unwrap_or(own),
        };
        let times = self.kinds.entry(kind.clone()).or_default();
        *times = times.saturating_add(1);
        Step {
            kind,
            path,
            times: *times,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rename_shows_whether_its_file_was_synced() {
        let mut learned = Learned::default();
        let mut step = |call, path: &str, from: Option<&str>| {
            let step = learned.step(call, path.into(), from.map(Path::new));
            step.kind.to_string()
        };
        assert_eq!(step(DiskCall::Write, "tmp1", None), "write tmp*");
        assert_eq!(
            step(DiskCall::Rename, "meta", Some("tmp1")),
            "rename meta after write"
        );
        assert_eq!(step(DiskCall::Sync, "tmp2", None), "sync tmp* after write");
        assert_eq!(
            step(DiskCall::Rename, "meta", Some("tmp2")),
            "rename meta after sync"
        );
        assert_eq!(step(DiskCall::Sync, "", None), "sync .");
    }
}
