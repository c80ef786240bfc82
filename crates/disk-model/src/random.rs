//! Chooses the losses of a live power loss at random.

use std::collections::BTreeMap;
use std::hash::Hash;
use std::ops::Range;

use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;

use crate::damage::Loss;
use crate::ranges::{common, pages_of};
use crate::unsynced::{Effect, Pending, Unsynced};
use crate::volatile::Volatile;
use crate::{PAGE, Position, SECTOR};

/// The part of the unsynced changes that a power loss discards.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Severity {
    /// All changes.
    All,
    /// In each file, the end of one write and all later writes.
    Torn,
    /// A random choice of pages.
    Some,
}

impl<F: Copy + Ord + Hash, B: Clone, U: Clone> Volatile<F, B, U> {
    /// Returns random losses. A file for which `loses_all` returns true loses all its unsynced data, whatever the severity.
    pub fn random_losses(
        &self,
        severity: Severity,
        loses_all: impl Fn(&Unsynced<B>) -> bool,
        rng: &mut StdRng,
    ) -> Vec<Loss> {
        let mut losses = self.random_entries(severity, rng);

        for unsynced in self.files.values() {
            match severity {
                Severity::Torn if !loses_all(unsynced) => losses.extend(tear(unsynced, rng)),
                Severity::Some if !loses_all(unsynced) => {
                    losses.extend(random_pages(unsynced, rng));
                    losses.extend(random_lengths(unsynced, rng));
                }
                _ => losses.extend(unsynced.changes.iter().filter_map(Pending::whole_loss)),
            }
        }
        losses
    }

    fn random_entries(&self, severity: Severity, rng: &mut StdRng) -> Vec<Loss> {
        let mut lost = Vec::from_iter(self.journal.entries().map(|entry| entry.position));
        match severity {
            Severity::All => {}
            // A lost entry discards all later appends as a whole, so a long journal would leave no append to tear.
            _ if rng.random_bool(1.0 / 3.0) => lost.clear(),
            Severity::Some if !self.model.keeps_order() => lost.retain(|_| rng.random()),
            Severity::Some | Severity::Torn => drop(lost.drain(..rng.random_range(0..=lost.len()))),
        }
        Vec::from_iter(lost.into_iter().map(|position| Loss::Entry { position }))
    }
}

impl<B: Clone> Pending<B> {
    /// Returns the loss of the whole change. `None` for a resize, which is lost with its entry of the journal.
    pub fn whole_loss(&self) -> Option<Loss> {
        match &self.effect {
            Effect::Write { bytes, .. } => Some(lost_bytes(self.position, bytes.clone())),
            Effect::Growth { from, .. } => Some(Loss::Growth {
                position: self.position,
                length: *from,
            }),
            Effect::Resize { .. } => None,
        }
    }
}

fn lost_bytes(position: Position, bytes: Range<u64>) -> Loss {
    Loss::Bytes {
        position,
        bytes,
        leaves_old_blocks: false,
    }
}

/// Loses one write from a random sector on, and all later writes. The file ends at the tear.
fn tear<B: Clone>(unsynced: &Unsynced<B>, rng: &mut StdRng) -> Vec<Loss> {
    let changes = unsynced.changes.iter();
    let writes = Vec::from_iter(changes.filter_map(|it| Some((it.position, it.written()?))));
    let Some(&(position, bytes)) = writes.get(rng.random_range(0..=writes.len())) else {
        return Vec::new();
    };
    let tear = (rng.random_range(bytes.clone()) / SECTOR * SECTOR).max(bytes.start);

    let later = unsynced.changes.iter().filter(|it| it.position > position);
    let mut losses = Vec::from_iter(later.filter_map(Pending::whole_loss));
    losses.push(lost_bytes(position, tear..bytes.end));

    // A write behind the end of the file leaves no hole if none of its bytes arrives.
    let length = if tear > bytes.start { tear } else { 0 };
    losses.push(Loss::Growth { position, length });
    losses
}

/// Gives half of the pages an earlier content, and half of those pages the content of their last sync.
fn random_pages<B: Clone>(unsynced: &Unsynced<B>, rng: &mut StdRng) -> Vec<Loss> {
    let mut writes_by_page: BTreeMap<u64, Vec<(Position, &Range<u64>)>> = BTreeMap::new();
    for change in &unsynced.changes {
        let Some(bytes) = change.written() else {
            continue;
        };
        for page in pages_of(bytes) {
            let writes = writes_by_page.entry(page).or_default();
            writes.push((change.position, bytes));
        }
    }

    let mut losses = Vec::new();
    for (page, writes) in writes_by_page {
        let first_lost = match rng.random_range(0..4) {
            0 => 0,
            1 => rng.random_range(0..writes.len()),
            _ => continue,
        };
        for (position, bytes) in &writes[first_lost..] {
            let in_page = common(bytes, &(page * PAGE..(page + 1) * PAGE));
            losses.push(lost_bytes(*position, in_page));
        }
    }
    losses
}

/// Lets the length reach the disk as it was at some earlier time, or at the end of an appended page.
fn random_lengths<B: Clone>(unsynced: &Unsynced<B>, rng: &mut StdRng) -> Vec<Loss> {
    let mut losses = Vec::new();
    let mut growths = Vec::new();
    for change in &unsynced.changes {
        let position = change.position;
        match change.effect {
            Effect::Growth { from, to } => growths.push((position, from..to)),
            Effect::Resize { .. } if rng.random() => losses.push(Loss::Tail { position }),
            Effect::Resize { .. } | Effect::Write { .. } => {}
        }
    }

    if let Some((position, lengths)) = growths.choose(rng).filter(|_| rng.random_bool(2.0 / 3.0)) {
        let end_of_page = rng.random_range(lengths.clone()) / PAGE * PAGE;
        losses.push(Loss::Growth {
            position: *position,
            length: if rng.random() { end_of_page } else { 0 },
        });
    }
    losses
}
