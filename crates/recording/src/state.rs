//! A crash state, which is a position and the unsynced changes that the crash loses, and the files that it leaves.

pub(crate) use disk_model::Loss;

use crate::content::Source;
use crate::event::Position;
use crate::model::{Damage, Model, Volatile};

/// A crash of all nodes at one position. It is a small value; a [`Workspace`](crate::Workspace) builds its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct State {
    pub(crate) position: Position,
    /// Position of the event that makes this position a crash point.
    pub(crate) event: Position,
    /// The chosen losses of a power loss. The disk model may add others. `None` for a kill.
    pub(crate) losses: Option<Vec<Loss>>,
}

impl State {
    /// Returns false for a kill.
    pub fn is_power_loss(&self) -> bool {
        self.losses.is_some()
    }

    pub(crate) fn chosen_losses(&self) -> &[Loss] {
        self.losses.as_deref().unwrap_or_default()
    }
}

/// All disks right after a crash.
#[derive(Clone, Debug)]
pub struct Crashed {
    pub(crate) state: State,
    /// The disks right before the crash.
    pub(crate) before: Model,
    /// After a kill, its changes are still unsynced.
    pub(crate) after: Model,
    /// The damage to each node's disk.
    pub(crate) damage: Vec<Damage>,
}

impl Crashed {
    /// Crashes the disks, which must be at the state's position.
    pub(crate) fn new(before: Model, state: State) -> Crashed {
        let mut after = before.clone();
        let mut damage = vec![Damage::default(); before.disks.len()];

        if let Some(losses) = &state.losses {
            for (disk, volatile) in before.disks.iter().enumerate() {
                damage[disk] = volatile.damage(losses, before.now_ns);
                undo_entries(&mut after, volatile, &damage[disk]);
                undo_data(&mut after, volatile, &damage[disk]);
                after.disks[disk] = Volatile::new(volatile.model());
            }
        }

        // A copy has no first start.
        after.ready.get_or_insert(after.position);
        Crashed {
            state,
            before,
            after,
            damage,
        }
    }

    /// Returns the state.
    pub fn state(&self) -> &State {
        &self.state
    }

    /// Returns true if the crash comes during the first start, or loses a change that the first start has made.
    pub fn concerns_first_start(&self) -> bool {
        let Some(ready) = self.before.ready else {
            return true;
        };
        let mut losses = self.state.chosen_losses().iter();
        losses.any(|loss| loss.position() < ready)
    }

    /// Returns false if the files are the same as after a kill.
    pub fn loses_anything(&self) -> bool {
        self.damage
            .iter()
            .any(|disk| !disk.entries.is_empty() || !disk.files.is_empty())
    }

    /// Returns true if this is a kill that leaves unsynced changes, which a later power loss could discard.
    pub fn leaves_unsynced_changes(&self) -> bool {
        let ready = self.after.ready;
        self.after.disks.iter().any(|disk| {
            let mut files = disk.files().values();
            let mut entries = disk.journal().entries();
            files.any(|unsynced| unsynced.last_position() >= ready)
                || entries.any(|entry| Some(entry.position) >= ready)
        })
    }
}

fn undo_entries(model: &mut Model, volatile: &Volatile, damage: &Damage) {
    let first = &model.store.first;
    let mut lost = Vec::from_iter(volatile.journal().entries());
    lost.retain(|entry| damage.entries.contains_key(&entry.position));

    for entry in lost.into_iter().rev() {
        for (name, before) in entry.step.earlier_names().rev() {
            model.image.assign(name, before, first);
        }
        for (directory, modified) in entry.undo.directory_times.iter().rev() {
            model.image.file_mut(*directory, first).modified = *modified;
        }
        if let Some(replaced) = &entry.undo.replaced {
            let image = model.image.file_mut(entry.step.subject(), first);
            image.attributes.clone_from(&replaced.attributes);
            if image.modified == Some(replaced.modified_after) {
                image.modified = replaced.modified;
            }
        }
    }
}

fn undo_data(model: &mut Model, volatile: &Volatile, damage: &Damage) {
    for (file, lost) in &damage.files {
        let image = model.image.file_mut(*file, &model.store.first);
        for (bytes, before) in &lost.restored {
            image.content.restore(bytes, &before.extents);
        }
        for bytes in &lost.old_blocks {
            image.content.write(bytes.clone(), Some(Source::OldBlock));
        }
        image.content.resize(lost.length_after);

        // A file must not have the time of a change that it has lost.
        let newest_first = volatile.files()[file].changes().iter().rev();
        let newest_lost = newest_first.take_while(|change| {
            lost.writes.contains_key(&change.position) || lost.lengths.contains(&change.position)
        });
        if let Some(change) = newest_lost.last() {
            image.modified = change.before.modified;
        }
    }
}
