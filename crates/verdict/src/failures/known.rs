//! The file of known failures. They are shown and counted, but do not fail a job.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use toml::Spanned;

use crate::failures::{Entry, Failure};
use console::exit::{self, Error};

/// Version of the file's format.
const FORMAT: u32 = 1;
/// Largest file in bytes.
const MAX_BYTES: u64 = 1 << 20;

/// Known failures, or none.
#[derive(Clone, Debug, Default)]
pub struct Known {
    /// File that has them, or that would be read if it existed. `None` if only `--known` can name one.
    pub path: Option<PathBuf>,
    /// Content of that file.
    pub text: String,
    /// Its entries, in their order.
    pub entries: Vec<Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Content {
    format: Option<Spanned<u32>>,
    #[serde(default)]
    known: Vec<Spanned<Entry>>,
}

impl Known {
    /// Reads a file of known failures.
    ///
    /// # Errors
    /// Exit code 66 if the file cannot be read, and 65 if it is wrong. The text names file and line.
    pub fn read(path: &Path) -> Result<Known, Error> {
        let name = path.display();
        let wrong = |problem: &str| Error::new(exit::DAMAGED, format!("{name}{problem}"));
        if path.metadata().is_ok_and(|file| file.len() > MAX_BYTES) {
            return Err(wrong(" is too large: known failures have at most 1 MiB"));
        }

        let text = text_file::read(path).map_err(|error| {
            let text = format!("cannot read the known failures {name}: {error}");
            Error::new(exit::MISSING, text)
        })?;

        let entries = parse(&text);
        Ok(Known {
            entries: entries.map_err(|(line, problem)| wrong(&format!(":{line}: {problem}")))?,
            path: Some(path.into()),
            text,
        })
    }

    /// Does the same for a file that need not exist.
    ///
    /// # Errors
    /// As for [`Known::read`].
    pub fn read_if_there(path: &Path) -> Result<Known, Error> {
        if path.exists() {
            return Known::read(path);
        }

        Ok(Known {
            path: Some(path.into()),
            ..Known::default()
        })
    }

    /// Returns the entry that makes a failure known.
    ///
    /// Narrow entries may share a failure, as when two nodes crash over different pages. This is then the first of them.
    pub fn entry(&self, failure: &Failure) -> Option<&Entry> {
        let mut first = None;
        for detection in failure.direct_detections() {
            let entry = self
                .entries
                .iter()
                .find(|entry| entry.matches_detection(failure, detection))?;
            first.get_or_insert(entry);
        }
        first.filter(|_| self.explains_each_write(failure) && self.explains_each_occasion(failure))
    }

    /// Returns a sentence if entries describe a failure, but do not cover all of its occurrences.
    pub(crate) fn why_not_covered(&self, failure: &Failure) -> Option<&'static str> {
        if !self.entries.iter().any(|entry| entry.matches(failure)) {
            let mut timeless = failure.clone();
            timeless.circumstances.earlier_faults.clear();
            self.entries.iter().any(|entry| entry.matches(&timeless)).then_some(
                "An entry names this failure, but the faults of its `needs` were over before the write began. If they cause the failure all the same, add `delayed = true` to the entry.",
            )
        } else if !self.explains_each_write(failure) {
            Some(
                "An entry names this loss, but for one of the writes, no power loss discarded bytes of its files that could belong to that write.",
            )
        } else if !self.explains_each_occasion(failure) {
            Some(
                "An entry names this failure, but not for each kind of crash and each file with which it occurred. That may be a second bug.",
            )
        } else {
            None
        }
    }

    /// A power loss takes no write that comes after it. So a known loss must not excuse a later one of the same run.
    fn explains_each_write(&self, failure: &Failure) -> bool {
        let circumstances = &failure.circumstances;
        let mut since_writes = circumstances.damaged_since_writes.iter();
        since_writes.all(|damaged| {
            let mut entries = self.entries.iter();
            entries.any(|entry| explains(entry, failure, &circumstances.faults, damaged))
        })
    }

    /// The power loss of one crash state is no excuse for another state, nor for the run's own cluster.
    fn explains_each_occasion(&self, failure: &Failure) -> bool {
        let mut occasions = failure.circumstances.occasions.iter();
        occasions.all(|occasion| {
            self.entries.iter().any(|entry| {
                entry.matches_undone(occasion)
                    && explains(entry, failure, &occasion.faults, &occasion.damaged_files)
            })
        })
    }

    /// Returns true if an entry might match what a check has seen in a run that still goes on.
    pub fn may_cover(&self, check: &str) -> bool {
        self.entries.iter().any(|entry| entry.may_match(check))
    }

    /// Does the same for a call with this end, such as `serial_driver_a exited with 1`.
    pub fn may_cover_call(&self, ending: &str) -> bool {
        self.entries
            .iter()
            .any(|entry| entry.may_match_call(ending))
    }

    /// Returns the entries that describe no part of these failures.
    pub fn unused<'a>(&self, failures: impl Iterator<Item = &'a Failure> + Clone) -> Vec<&Entry> {
        let is_unused = |entry: &&Entry| {
            !failures
                .clone()
                .any(|failure| entry.matches_part_of(failure))
        };
        self.entries.iter().filter(is_unused).collect()
    }

    /// Returns true if a run has failures, and all of them are known.
    pub fn excuses(&self, failures: &[Failure]) -> bool {
        !failures.is_empty() && failures.iter().all(|failure| self.entry(failure).is_some())
    }

    /// Returns true if a run has new failures, and all of them follow a crash in the first start.
    pub fn leaves_only_first_start(&self, failures: &[Failure]) -> bool {
        let new = Vec::from_iter(failures.iter().filter(|it| self.entry(it).is_none()));
        !new.is_empty() && new.iter().all(|it| it.symptom.is_of_first_start())
    }

    /// Parses a text that another process has read already. A wrong one has no entries.
    pub fn from_text(text: String) -> Known {
        Known {
            path: None,
            entries: parse(&text).unwrap_or_default(),
            text,
        }
    }
}

fn explains(
    entry: &Entry,
    failure: &Failure,
    faults: &BTreeSet<String>,
    damaged: &[String],
) -> bool {
    let mut detections = failure.direct_detections();
    detections.any(|detection| entry.matches_after(failure, detection, faults, damaged))
}

/// Returns the entries, or the line of the first mistake and its description.
pub(super) fn parse(text: &str) -> Result<Vec<Entry>, (usize, String)> {
    let line_ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    let line_at = |offset: usize| 1 + line_ends.partition_point(|end| *end < offset);

    let content: Content = toml::from_str(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        (
            line_at(offset),
            console::closest::with_nearest_field(error.message()),
        )
    })?;
    if let Some(format) = content.format.filter(|format| *format.get_ref() != FORMAT) {
        let problem = format!(
            "this Ordeal reads known failures of format = {FORMAT}; for a newer format, upgrade Ordeal"
        );
        return Err((line_at(format.span().start), problem));
    }

    let mut entries = Vec::new();
    for spanned in content.known {
        let line = line_at(spanned.span().start);
        let mut entry = spanned.into_inner();
        if let Some(problem) = entry.why_no_excuse() {
            return Err((line, problem.into()));
        }

        entry.begins_at = line;
        entries.push(entry);
    }
    Ok(entries)
}
