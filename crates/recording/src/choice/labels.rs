//! Names the part that each file plays, so that files with other numbers or random letters count as one kind.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use sandbox_types::disk::pattern;

use crate::event::{Change, FileId};
use crate::model::Model;
use crate::timeline::Timeline;

/// A directory has random names if this many short-lived files in it have a pattern that hardly any other file shares.
const MANY_TEMPORARY: usize = 8;

/// The same for files that stay.
const MANY_LASTING: usize = 60;

/// Most files that share a random pattern by chance.
const SHARED_BY_CHANCE: usize = 2;

/// The life of a file that the recording has created.
struct Life {
    pattern: String,
    directory: String,
    /// Pattern of the name that its first rename gave it.
    renamed_to: Option<String>,
    is_short: bool,
}

/// The label of each file.
pub(super) struct Labels {
    labels: HashMap<FileId, Arc<str>>,
    /// The labels that files get at their creation, where their names alone would mislead.
    first_labels: HashMap<FileId, Arc<str>>,
    /// The number of names and the longest name so far, by pattern.
    lengths: HashMap<String, (usize, usize)>,
}

impl Labels {
    pub(super) fn of(timeline: &Timeline) -> Labels {
        let lives = lives(timeline);
        let mut files_by_pattern: HashMap<&str, usize> = HashMap::new();
        for life in lives.values() {
            *files_by_pattern.entry(&life.pattern).or_default() += 1;
        }

        let mut rare_patterns: HashMap<(&str, bool), HashSet<&str>> = HashMap::new();
        for life in lives.values() {
            if files_by_pattern[life.pattern.as_str()] <= SHARED_BY_CHANCE {
                let of_directory = rare_patterns.entry((&life.directory, life.is_short));
                of_directory.or_default().insert(&life.pattern);
            }
        }

        let mut first_labels = HashMap::new();
        for (file, life) in &lives {
            let many = if life.is_short {
                MANY_TEMPORARY
            } else {
                MANY_LASTING
            };
            let is_random = rare_patterns
                .get(&(life.directory.as_str(), life.is_short))
                .is_some_and(|rare| rare.len() >= many && rare.contains(life.pattern.as_str()));
            let label = match &life.renamed_to {
                Some(target) if is_random || life.pattern.contains("tmp") => {
                    format!("the next {target}")
                }
                _ if is_random => Path::new(&life.directory).join("*").display().to_string(),
                _ => continue,
            };
            first_labels.insert(*file, label.into());
        }

        Labels {
            labels: HashMap::new(),
            first_labels,
            lengths: HashMap::new(),
        }
    }

    /// Returns the label of a file that exists in the model.
    pub(super) fn of_file(&mut self, file: FileId, model: &Model) -> Arc<str> {
        let label = self.labels.entry(file).or_insert_with(|| {
            let first_label = self.first_labels.remove(&file);
            first_label.unwrap_or_else(|| label_of(&model.image.path(file, &model.store.first)))
        });
        label.clone()
    }

    /// Notes that a file has got another name.
    pub(super) fn renamed(&mut self, file: FileId) {
        self.labels.remove(&file);
    }

    /// Notes a new name. Returns true if its number has more digits than all earlier ones, which upsets a sort by name.
    pub(super) fn has_gained_digit(&mut self, path: &Path) -> bool {
        let length = path.as_os_str().len();
        let (names, longest) = self.lengths.entry(pattern(path)).or_default();
        let is_longer = *names > 2 && length > *longest;
        *names += 1;
        *longest = length.max(*longest);
        is_longer
    }
}

fn label_of(path: &Path) -> Arc<str> {
    if path == Path::new("") {
        return ".".into();
    }
    pattern(path).into()
}

fn lives(timeline: &Timeline) -> HashMap<FileId, Life> {
    let mut model = timeline.first_model();
    let mut lives: HashMap<FileId, Life> = HashMap::new();
    for (_, event) in timeline.events() {
        let Some(change) = event.change() else {
            continue;
        };
        // Only the names matter here, and writes are most of the events.
        if matches!(change, Change::Written { .. }) {
            continue;
        }
        model.apply(event);

        let path = |file: &FileId| model.image.path(*file, &model.store.first);
        match change {
            Change::Created { file, .. } => drop(lives.insert(*file, Life::new(path(file)))),
            Change::Renamed { file, .. } => {
                if let Some(life) = lives.get_mut(file) {
                    life.renamed_to.get_or_insert_with(|| pattern(&path(file)));
                    life.is_short = true;
                }
            }
            Change::Removed { file, .. } => {
                if let Some(life) = lives.get_mut(file) {
                    life.is_short = true;
                }
            }
            _ => {}
        }
    }
    lives
}

impl Life {
    fn new(path: PathBuf) -> Life {
        Life {
            pattern: pattern(&path),
            directory: pattern(path.parent().unwrap_or(&path)),
            renamed_to: None,
            is_short: false,
        }
    }
}
