//! Record of a power loss: which files lost what.

use std::collections::{BTreeMap, HashSet};
use std::fmt;
use std::path::Path;

use serde::{Deserialize, Serialize};

use super::patterns::pattern;
use super::{DiskModel, FileSystem, LossFacts};

/// Changes that one record lists. It counts the others.
const MOST_LISTED: usize = 50;
/// Patterns of damaged files that one record has.
pub const MOST_DAMAGED: usize = 200;
/// Changes that a sentence names.
const MOST_NAMED: usize = 3;

/// Says what a program finds in a file that [is torn](Change::is_torn).
pub const LOST_PAGE: &str = "a lost page has its older bytes, or zeros where the file had grown";

/// Changes that a power loss took.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lost {
    /// Pages of 4 KiB that have their old content again, or none.
    pub pages: u64,
    /// Creations, removals, renames and changes of attributes that were taken back.
    pub names: u64,
    /// The lost changes: first pages whose sync had failed, then files that became empty, other data, and names.
    pub files: Vec<LostChange>,
    /// Number of further changes that `files` has no room for.
    pub unlisted: u64,
    /// One damaged file for each [`pattern`], the worst first. A file goes by the last name that it had before the loss.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub damaged: Vec<String>,
    /// The patterns of the damaged files whose older data is intact. Each has the longest time for which the lost bytes had been
    /// unsynced, in nanoseconds.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(alias = "appended_within_ns")]
    pub written_within_ns: BTreeMap<String, u64>,
}

/// Lost change of one file or folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostChange {
    /// Path in the node's data folder.
    pub path: String,
    /// Kind of the change.
    #[serde(flatten)]
    pub lost: Change,
    /// Models whose rules do not exclude the loss of this change. The model of the run is always among them.
    pub models: Vec<DiskModel>,
    /// File systems on which that loss can occur.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub file_systems: Vec<FileSystem>,
}

/// Kind of a lost change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "lost", rename_all = "kebab-case")]
pub enum Change {
    /// Writes, or changes of the length.
    Data {
        /// Pages of 4 KiB that have their old content again, or none.
        pages: u64,
        /// Length in bytes before the power loss.
        length_before: u64,
        /// Length in bytes after it.
        length_after: u64,
        /// True if one of the pages was lost because its sync had failed, perhaps long before.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        after_failed_sync: bool,
    },
    /// The file has its earlier mode, owner, time or extended attributes again.
    Attributes,
    /// The name is gone again.
    Creation,
    /// The name is back.
    Removal,
    /// The file has its old name again, and a file that it replaced is back.
    Rename {
        /// The new name, which it lost.
        to: String,
    },
    /// Two files that had swapped their names have their own again.
    Exchange {
        /// The other name.
        with: String,
    },
}

/// Returns a path as the record has it.
pub fn text(path: &Path) -> String {
    path.to_string_lossy().into()
}

impl Change {
    /// Returns true if a file has lost pages, and is not empty.
    pub fn is_torn(&self) -> bool {
        matches!(
            self,
            Change::Data {
                pages: 1..,
                length_after: 1..,
                ..
            }
        )
    }

    /// Returns true if a page was lost because its sync had failed.
    pub fn is_after_failed_sync(&self) -> bool {
        matches!(
            self,
            Change::Data {
                after_failed_sync: true,
                ..
            }
        )
    }
}

impl LostChange {
    /// Describes a change that a power loss has discarded under this model.
    pub fn new(path: String, lost: Change, facts: LossFacts, model: DiskModel) -> LostChange {
        LostChange {
            path,
            lost,
            models: facts.models(model),
            file_systems: facts.file_systems(model),
        }
    }

    /// Returns a lower number for a change that explains more failures.
    pub fn rank(&self) -> u8 {
        match self.lost {
            _ if self.lost.is_after_failed_sync() => 0,
            Change::Data {
                length_after: 0, ..
            } => 1,
            Change::Data { .. } => 2,
            _ => 3,
        }
    }
}

impl fmt::Display for LostChange {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A name may have line breaks or control characters.
        let path = self.path.escape_debug();
        match &self.lost {
            Change::Data {
                length_after: 0, ..
            } => write!(out, "all data of {path}"),
            Change::Data { pages: 0, .. } => write!(out, "the new length of {path}"),
            Change::Data { pages: 1, .. } => write!(out, "1 page of {path}"),
            Change::Data { pages, .. } => write!(out, "{pages} pages of {path}"),
            Change::Attributes => write!(out, "a change of the attributes of {path}"),
            Change::Creation => write!(out, "the creation of {path}"),
            Change::Removal => write!(out, "the removal of {path}"),
            Change::Rename { to } => write!(out, "the rename of {path} to {}", to.escape_debug()),
            Change::Exchange { with } => {
                write!(out, "the exchange of {path} and {}", with.escape_debug())
            }
        }?;

        if self.lost.is_after_failed_sync() {
            out.write_str(" after a failed sync")?;
        }
        Ok(())
    }
}

impl Lost {
    /// Takes the changes, each with the last name of its file.
    pub fn new(mut changes: Vec<(LostChange, String)>) -> Lost {
        changes.sort_by_key(|(change, _)| change.rank());
        let (changes, damaged): (Vec<LostChange>, Vec<String>) = changes.into_iter().unzip();

        let mut lost = Lost::default();
        for change in &changes {
            match change.lost {
                Change::Data { pages, .. } => lost.pages += pages,
                _ => lost.names += 1,
            }
        }
        lost.list(changes, damaged);
        lost
    }

    fn list(&mut self, changes: Vec<LostChange>, damaged: Vec<String>) {
        let mut patterns = HashSet::new();
        self.damaged.extend(damaged);
        self.damaged
            .retain(|path| patterns.insert(pattern(path.as_ref())));
        self.damaged.truncate(MOST_DAMAGED);

        self.files.extend(changes);
        self.files.sort_by_key(LostChange::rank);
        self.unlisted += self.files.len().saturating_sub(MOST_LISTED) as u64;
        self.files.truncate(MOST_LISTED);
    }

    /// Adds the changes that another power loss took.
    pub fn add(&mut self, other: Lost) {
        self.pages += other.pages;
        self.names += other.names;
        self.unlisted += other.unlisted;
        self.list(other.files, other.damaged);
    }

    /// Returns whether nothing was lost.
    pub fn is_empty(&self) -> bool {
        self.files.is_empty()
    }
}

/// Names the first changes, as the object of "lost": `2 pages of wal, the creation of tmp`.
impl fmt::Display for Lost {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let named: Vec<String> = (self.files.iter().take(MOST_NAMED))
            .map(ToString::to_string)
            .collect();
        let more = (self.files.len() - named.len()) as u64 + self.unlisted;
        let named = named.join(", ");
        match more {
            _ if self.is_empty() => out.write_str("nothing"),
            0 => out.write_str(&named),
            1 => write!(out, "{named} and 1 more change"),
            _ => write!(out, "{named} and {more} more changes"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_bounded_and_names_an_emptied_file_first() {
        let change = |path: String, lost| {
            let change = LostChange {
                path: path.clone(),
                lost,
                models: vec![DiskModel::Posix],
                file_systems: Vec::new(),
            };
            (change, path)
        };
        let created = (0..1000).map(|number| change(format!("f{number}"), Change::Creation));
        let mut lost = Lost::new(created.collect());
        let emptied = Change::Data {
            pages: 2,
            length_before: 5000,
            length_after: 0,
            after_failed_sync: false,
        };
        lost.add(Lost::new(vec![change("a\nb".into(), emptied)]));
        assert_eq!(
            (lost.pages, lost.names, lost.files.len()),
            (2, 1000, MOST_LISTED)
        );
        assert_eq!(
            lost.to_string(),
            "all data of a\\nb, the creation of f0, the creation of f1 and 998 more changes"
        );
        assert_eq!(lost.damaged, ["f0", "a\nb"]);
        let stored = serde_json::to_string(&lost).unwrap();
        assert!(stored.contains(r#"{"path":"f0","lost":"creation","models":["posix"]}"#));
        assert_eq!(serde_json::from_str::<Lost>(&stored).unwrap(), lost);
    }
}
