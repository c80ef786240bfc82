//! Makes chosen changes durable although no program has synced them, so that the next power loss spares them.

use std::collections::{HashMap, HashSet};
use std::path::{Path, PathBuf};

use recording::DiskEvent;

use super::lost::Change;
use super::names::{Entry, Names, Step};
use super::tree::{Id, Name};

impl Names {
    /// Makes all names durable, and the content of the author's files.
    pub(super) fn settle(&mut self) {
        self.recorded.push(DiskEvent::Settled(Vec::new()));
        let now = self.next_moment();
        let committed = self.volatile.sync_names(now);
        self.release(&committed);

        for file in self.unsynced_files() {
            self.volatile.forget_file(file);
        }
        for file in self.tree.written_by(self.author) {
            if let Ok(authors) = self.tree.authors_mut(file) {
                authors.concurrent.clear();
            }
        }
    }

    /// Makes the author's changes at the chosen paths durable. Returns the files that had unsynced content.
    pub(super) fn settle_where(&mut self, is_chosen: &dyn Fn(&Path) -> bool) -> Vec<PathBuf> {
        let mut settled = Vec::new();
        for file in self.unsynced_files() {
            let mut paths = self.tree.shown_paths(file).into_iter();
            if let Some(path) = paths.find(|path| is_chosen(path)) {
                self.volatile.forget_file(file);
                settled.push(path);
            }
        }

        let spared = self.volatile.spare(|entry| {
            let paths = match &entry.step {
                Step::Resized(file) | Step::Attributes(file) | Step::Flushed(file) => {
                    self.tree.shown_paths(*file)
                }
                step => Vec::from_iter(step.names().filter_map(|name| self.tree.shown(name))),
            };
            entry.undo.author == self.author && paths.iter().any(|path| is_chosen(path))
        });
        self.release_spared(&spared);
        settled
    }

    /// Makes the author's chosen files durable: their data, all their names, and the directories above them.
    pub(super) fn spare(&mut self, is_chosen: &dyn Fn(&Path) -> bool) {
        let files = self.chosen_files(is_chosen);
        for file in &files {
            if self.tree.belongs_to(*file, self.author) {
                self.volatile.forget_file(*file);
            }
        }
        self.spare_steps(&files, |_| true);
    }

    /// Makes the names of the author's chosen files durable, and the directories above them.
    pub(super) fn spare_names(&mut self, is_chosen: &dyn Fn(&Path) -> bool) {
        let files = self.chosen_files(is_chosen);
        self.spare_steps(&files, |step| step.names().next().is_some());
    }

    fn chosen_files(&mut self, is_chosen: &dyn Fn(&Path) -> bool) -> HashSet<Id> {
        let mut files = self.last_names();
        files.retain(|_, path| is_chosen(path));
        files.into_keys().collect()
    }

    /// Makes the wanted steps of these files durable, and the names of the directories above the files.
    fn spare_steps(&mut self, files: &HashSet<Id>, is_wanted: impl Fn(&Step) -> bool) {
        let above: HashSet<&Name> = files
            .iter()
            .flat_map(|file| self.tree.names_above(*file).skip(1))
            .collect();

        let spared = self.volatile.spare(|Entry { step, undo, .. }| {
            let is_own = files.contains(&step.subject()) && is_wanted(step);
            undo.author == self.author && (is_own || step.names().any(|name| above.contains(name)))
        });
        self.release_spared(&spared);
    }

    /// Returns the name of each file with unsynced changes. A file that was removed or replaced has the last name that it had.
    pub(super) fn last_names(&mut self) -> HashMap<Id, PathBuf> {
        let mut files = self.unsynced_files();

        let mut names = HashMap::new();
        for Entry { step, undo, .. } in self.volatile.journal().entries() {
            if let Some((path, change)) = &undo.description {
                let last = match change {
                    Change::Rename { to } => to,
                    _ => path,
                };
                names.extend(step.files().map(|file| (file, PathBuf::from(last))));
            }
        }

        files.extend(
            names
                .keys()
                .filter(|file| self.tree.belongs_to(**file, self.author)),
        );
        for file in files {
            if let Some(path) = self.tree.shown_paths(file).into_iter().min() {
                names.insert(file, path);
            }
        }
        names
    }
}
