//! Undoes the damage that the model gives a power loss in the files below the mount, and describes that damage.

use std::collections::{BTreeMap, HashSet};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use disk_model::{FileDamage, PAGE, common, pages_of};
use rand::rngs::StdRng;
use recording::DiskEvent;
use sandbox_types::disk::pattern;

use super::Loss;
use super::lost::{Change, Lost, LostChange, text};
use super::names::{Entry, Names, Step};
use super::old_bytes::{OldBytes, read};
use super::tree::Id;

impl Names {
    /// Discards changes that are not durable, and forgets all files.
    pub(super) fn lose_power(&mut self, loss: Loss, rng: &mut StdRng) -> io::Result<Lost> {
        let lost = self.lose_own_changes(loss, rng)?;
        self.clear();
        Ok(lost)
    }

    /// Discards changes of the author that are not durable. Those of other containers stay unsynced.
    pub(super) fn lose_own_changes(&mut self, loss: Loss, rng: &mut StdRng) -> io::Result<Lost> {
        let now = self.next_moment();
        let last_names = self.last_names();
        let intact_files = self.intact_files.take();

        self.spare_entangled();
        let mut own = self.volatile.split_off(
            |entry| entry.undo.author == self.author,
            |file| self.tree.belongs_to(file, self.author),
        );

        // Only one power loss can hit a file of the first start, so chance must not spare that file.
        let first_start = Some(self.first_start_ended);
        let losses = own.random_losses(loss, |file| file.last_position() < first_start, rng);
        let damage = own.damage(&losses, now.at_ns);

        // An undone overwrite can destroy older data if a later change survives, such as the removal of a log after a checkpoint.
        let mut intact_until_ns = BTreeMap::new();
        for (id, of_file) in &damage.files {
            let is_appended = of_file.restored.iter().all(|(_, before)| before.is_blank());
            let since_ns = of_file
                .continued_since_ns
                .filter(|since_ns| is_appended || own.is_rewound_to(*since_ns, &damage, now.at_ns));
            intact_until_ns.extend(since_ns.map(|since_ns| (*id, since_ns)));
        }

        let mut undone = Vec::new();
        let mut lost = Vec::new();
        for (position, facts) in damage.entries.iter().rev() {
            if let Some(entry) = own.journal().at(*position) {
                self.take_back(entry)?;
                undone.extend(self.recorded.undone(&self.tree, &entry.step));
                lost.extend(describe(entry).map(|it| (entry.step.subject(), it, *facts)));
            }
        }
        lost.reverse();

        for (id, of_file) in &damage.files {
            let Some(path) = self.tree.shown_paths(*id).into_iter().min() else {
                continue;
            };
            let below = self.tree.path(*id)?;
            if let Some(directory) = &intact_files
                && own.can_stay_intact(*id, &damage)
            {
                // Without the copy, this file's damage stays as it is.
                let _ = copy_to(&below, &directory.join(&path));
            }

            let file = OpenOptions::new().read(true).write(true).open(below)?;
            let pages = restore(&file, of_file)?;
            let inode = self.tree.inode_below(*id).unwrap_or_default();
            undone.extend(self.recorded.restored(inode, &file, &pages));
            if let Some(change) = describe_data(of_file, &pages) {
                lost.push((*id, (text(&path), change), of_file.facts));
            }
        }

        self.recorded.push(DiskEvent::Settled(undone));
        self.release(&own.commit(|_| true));

        let mut changes = Vec::new();
        let mut written_ns = BTreeMap::new();
        for (file, (path, change), facts) in lost {
            let last = last_names
                .get(&file)
                .map_or(path.clone(), |last| text(last));

            // `None` is the minimum, so any other damage to such a file counts.
            let is_data = matches!(change, Change::Data { .. });
            let since_ns = intact_until_ns.get(&file).copied().filter(|_| is_data);
            let oldest_ns = written_ns.entry(pattern(last.as_ref())).or_insert(since_ns);
            *oldest_ns = since_ns.min(*oldest_ns);

            changes.push((LostChange::new(path, change, facts, own.model()), last));
        }

        let mut lost = Lost::new(changes);
        let now_ns = self.mounted.elapsed().as_nanos() as u64;
        for (files, since_ns) in written_ns {
            lost.written_within_ns
                .extend(since_ns.map(|since_ns| (files, now_ns.saturating_sub(since_ns))));
        }
        Ok(lost)
    }

    /// Commits the journal up to the author's last step that cannot be undone alone, because it concerns a name, file or
    /// directory that another container has changed too.
    fn spare_entangled(&mut self) {
        let mut files = self.foreign_files();
        let mut names = HashSet::new();
        let mut removed = HashSet::new();
        let journal = self.volatile.journal();
        for Entry { step, .. } in journal.entries().filter(|it| it.undo.author != self.author) {
            files.extend(step.files().chain(step.names().map(|name| name.directory)));
            names.extend(step.names());
            removed.extend(step.removed());
        }

        let last = journal.entries().rfind(|Entry { step, undo, .. }| {
            let mut own_names = step.names();
            undo.author == self.author
                && (step.files().any(|file| files.contains(&file))
                    || own_names.any(|it| names.contains(it) || removed.contains(&it.directory)))
        });
        let last = last.map(|entry| entry.position);

        let spared = self.volatile.commit(|entry| Some(entry.position) <= last);
        self.release_spared(&spared);
    }

    /// Returns the files that other containers have written last, and the directories above them.
    fn foreign_files(&self) -> HashSet<Id> {
        let mut foreign = HashSet::new();
        for (file, authors) in self.tree.all_authors() {
            if authors.last.is_some() && authors.last != self.author {
                foreign.insert(file);
                foreign.extend(self.tree.directories_above(file));
            }
        }
        foreign
    }

    fn take_back(&mut self, entry: &Entry) -> io::Result<()> {
        match &entry.step {
            Step::Created(file, name) | Step::Linked(file, name) => self.tree.detach(*file, name),
            Step::Removed(file, name) => self.tree.attach(*file, name),
            Step::Renamed {
                file,
                from,
                to,
                replaced,
                ..
            } => {
                self.tree.rename(*file, to, from)?;
                replaced.map_or(Ok(()), |replaced| self.tree.attach(replaced, to))
            }
            Step::Exchanged([one, other]) => {
                self.tree.exchange((one.0, &one.1), (other.0, &other.1))
            }
            Step::Attributes(file) => match entry.undo.attributes.as_deref() {
                Some([before, after]) => before.restore(&self.tree.path(*file)?, after),
                None => Ok(()),
            },
            Step::Resized(_) | Step::Flushed(_) => Ok(()),
        }
    }
}

fn describe(entry: &Entry) -> Option<(String, Change)> {
    let (path, change) = entry.undo.description.clone()?;

    // The entry may be the rest of a move whose new name is durable.
    let is_removal = matches!(entry.step, Step::Removed(..));
    Some((path, if is_removal { Change::Removal } else { change }))
}

/// Gives a file its earlier bytes and its length. Returns the numbers of the pages that this has changed.
fn restore(file: &File, damage: &FileDamage<OldBytes>) -> io::Result<Vec<u64>> {
    let length = damage.length_after;
    file.set_len(length)?;

    let mut by_page: BTreeMap<u64, Vec<_>> = BTreeMap::new();
    for part in &damage.restored {
        for page in pages_of(&common(&part.0, &(0..length))) {
            by_page.entry(page).or_default().push(part);
        }
    }

    let mut changed = Vec::new();
    for (page, parts) in by_page {
        let present = read(file, page * PAGE, PAGE as usize)?;
        let mut restored = present.clone();
        for (bytes, before) in parts {
            before.restore(bytes, &mut restored, page * PAGE);
        }

        if restored != present {
            file.write_all_at(&restored, page * PAGE)?;
            changed.push(page);
        }
    }
    Ok(changed)
}

/// Returns `None` if the lost writes had not changed any byte.
fn describe_data(damage: &FileDamage<OldBytes>, changed_pages: &[u64]) -> Option<Change> {
    let mut pages = HashSet::<u64>::from_iter(changed_pages.iter().copied());
    let cut_off = damage.length_after..damage.length_before;
    for bytes in damage.writes.values().flatten() {
        pages.extend(pages_of(&common(bytes, &cut_off)));
    }

    let has_effect = !pages.is_empty() || damage.length_after != damage.length_before;
    has_effect.then_some(Change::Data {
        pages: pages.len() as u64,
        length_before: damage.length_before,
        length_after: damage.length_after,
        after_failed_sync: damage.has_failed_sync,
    })
}

fn copy_to(file: &Path, copy: &Path) -> io::Result<()> {
    fs::create_dir_all(copy.parent().unwrap_or(copy))?;
    fs::copy(file, copy).map(drop).inspect_err(|_| {
        let _ = fs::remove_file(copy);
    })
}
