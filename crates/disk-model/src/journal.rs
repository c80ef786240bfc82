//! The unsynced changes of names, lengths and attributes on one disk, and which of them depend on each other.

use std::collections::{BTreeSet, HashSet, VecDeque};
use std::ffi::OsStr;
use std::hash::Hash;
use std::sync::Arc;

use crate::Position;

/// Entry of a directory. `F` identifies a file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name<F> {
    /// The directory.
    pub directory: F,
    /// The name within the directory.
    pub name: Arc<OsStr>,
}

/// Change of the file system's metadata.
#[derive(Clone, Debug)]
pub enum Step<F> {
    /// A new file, directory or symbolic link.
    Created(F, Name<F>),
    /// A further name of a file.
    Linked(F, Name<F>),
    /// A file or an empty directory has lost a name.
    Removed(F, Name<F>),
    /// A file or directory has got another name.
    Renamed {
        /// That file or directory.
        file: F,
        /// A directory can never have two names.
        is_directory: bool,
        /// Its old name.
        from: Name<F>,
        /// Its new name.
        to: Name<F>,
        /// The file that had the new name before.
        replaced: Option<F>,
    },
    /// Two files or directories have swapped their names. Each is given with its new name.
    Exchanged([(F, Name<F>); 2]),
    /// A file has got a hole, or another length by another call than a write.
    Resized(F),
    /// A file has got another mode, owner, time or extended attribute.
    Attributes(F),
    /// ext4 has begun to write a file at its close. This step changes nothing, but later steps wait for that data.
    Flushed(F),
}

impl<F: Copy + Eq> Step<F> {
    /// Returns the file whose name or metadata the step changes. A replaced file does not count.
    pub fn subject(&self) -> F {
        match self {
            Step::Created(file, _)
            | Step::Linked(file, _)
            | Step::Removed(file, _)
            | Step::Renamed { file, .. }
            | Step::Exchanged([(file, _), _])
            | Step::Resized(file)
            | Step::Attributes(file)
            | Step::Flushed(file) => *file,
        }
    }

    /// Returns all files that the step refers to.
    pub fn files(&self) -> impl Iterator<Item = F> + use<F> {
        let second = match self {
            Step::Renamed { replaced, .. } => *replaced,
            Step::Exchanged([_, (other, _)]) => Some(*other),
            _ => None,
        };
        std::iter::once(self.subject()).chain(second)
    }

    /// Returns each name that the step changes, with the file to which that name led before.
    pub fn earlier_names(&self) -> impl DoubleEndedIterator<Item = (&Name<F>, Option<F>)> {
        let names = match self {
            Step::Created(_, name) | Step::Linked(_, name) => [Some((name, None)), None],
            Step::Removed(file, name) => [Some((name, Some(*file))), None],
            Step::Renamed {
                file,
                from,
                to,
                replaced,
                ..
            } => [Some((from, Some(*file))), Some((to, *replaced))],
            Step::Exchanged([one, other]) => {
                [Some((&one.1, Some(other.0))), Some((&other.1, Some(one.0)))]
            }
            Step::Resized(_) | Step::Attributes(_) | Step::Flushed(_) => [None, None],
        };
        names.into_iter().flatten()
    }

    /// Returns the names that the step changes.
    pub fn names(&self) -> impl DoubleEndedIterator<Item = &Name<F>> {
        self.earlier_names().map(|(name, _)| name)
    }

    /// Returns true if the step changes a name or the attributes of a file.
    pub fn changes_name_or_attributes(&self) -> bool {
        !matches!(self, Step::Resized(_) | Step::Flushed(_))
    }

    /// Returns true if the step changes names in two directories.
    pub fn is_move(&self) -> bool {
        let mut directories = self.names().map(|name| name.directory);
        let first = directories.next();
        directories.any(|second| Some(second) != first)
    }

    /// Returns the file that loses a name without getting another.
    pub fn removed(&self) -> Option<F> {
        match self {
            Step::Removed(file, _) => Some(*file),
            Step::Renamed { replaced, .. } => *replaced,
            _ => None,
        }
    }

    /// Returns the files that get or lose a name by the program's request. A replaced file does not count.
    pub(crate) fn named_files(&self) -> impl Iterator<Item = F> + use<F> {
        let count = match self {
            Step::Exchanged(_) => 2,
            Step::Resized(_) | Step::Attributes(_) | Step::Flushed(_) => 0,
            _ => 1,
        };
        self.files().take(count)
    }
}

/// Something that one step needs and an earlier step provides, if the file system keeps no order by itself.
#[derive(PartialEq, Eq, Hash)]
enum Dependency<F> {
    /// Changes of one name reach the disk in order.
    Name(Name<F>),
    /// A directory is removed only after the changes that emptied it.
    ContentOf(F),
    /// A file must not move into a directory that has no durable name, or the file would be in neither place.
    NameOf(F),
    /// Changes of one file's attributes reach the disk in order.
    AttributesOf(F),
}

/// One unsynced step. `U` is whatever the model's user needs to undo the step.
#[derive(Clone, Debug)]
pub struct Entry<F, U> {
    /// Position of its call.
    pub position: Position,
    /// The step. After a sync has made only the new name of a move durable, this is the removal of the old name.
    pub step: Step<F>,
    /// The value that came with the step.
    pub undo: U,
    pub(crate) at_ns: u64,
    /// Time of the last sync before it. Any sync may have ended a transaction.
    pub(crate) last_sync_ns: u64,
    /// For a move: its two directories, and all directories above them.
    pub(crate) directories: Vec<F>,
    /// ext4 writes the new blocks that the step's file had before this position, and only then commits the entry.
    pub(crate) flushes_before: Option<Position>,
    /// True for a rename whose file was synced afterwards. On Btrfs even `fdatasync` makes that rename durable.
    pub(crate) is_logged: bool,
}

impl<F: Copy + Eq + Hash, U> Entry<F, U> {
    fn needs(&self) -> Vec<Dependency<F>> {
        let mut needs = Vec::from_iter(self.step.names().cloned().map(Dependency::Name));
        needs.extend(self.step.removed().map(Dependency::ContentOf));
        needs.extend(self.directories.iter().copied().map(Dependency::NameOf));
        if let Step::Attributes(file) = self.step {
            needs.push(Dependency::AttributesOf(file));
        }
        needs
    }

    fn provides(&self) -> Vec<Dependency<F>> {
        let mut provided = Vec::from_iter(self.step.names().flat_map(provided_by_name));
        match self.step {
            Step::Attributes(file) => provided.push(Dependency::AttributesOf(file)),
            Step::Removed(..) => {}
            _ => provided.extend(self.step.named_files().map(Dependency::NameOf)),
        }
        provided
    }
}

fn provided_by_name<F: Copy>(name: &Name<F>) -> [Dependency<F>; 2] {
    [
        Dependency::Name(name.clone()),
        Dependency::ContentOf(name.directory),
    ]
}

/// The part of an entry that a sync asks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Claim {
    Nothing,
    /// The new name of a move. For any other step, all of the step.
    NewName,
    Whole,
}

impl Claim {
    pub(crate) fn whole_if(is_chosen: bool) -> Claim {
        if is_chosen {
            Claim::Whole
        } else {
            Claim::Nothing
        }
    }
}

/// Unsynced entries, the oldest first.
#[derive(Clone, Debug)]
pub struct Journal<F, U>(pub(crate) VecDeque<Arc<Entry<F, U>>>);

impl<F: Copy + Eq + Hash, U: Clone> Journal<F, U> {
    /// Returns the entries, the oldest first.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry<F, U>> + ExactSizeIterator {
        self.0.iter().map(Arc::as_ref)
    }

    /// Returns the position of the newest entry.
    pub fn last_position(&self) -> Option<Position> {
        self.0.back().map(|entry| entry.position)
    }

    /// Returns the entry of the call at a position.
    pub fn at(&self, position: Position) -> Option<&Entry<F, U>> {
        let found = self
            .0
            .binary_search_by_key(&position, |entry| entry.position);
        found.ok().map(|index| &*self.0[index])
    }

    /// Returns the time until which the transaction of a change has certainly lasted. `None` if no entry came after its end.
    pub(crate) fn end_of_transaction(&self, change_ns: u64) -> Option<u64> {
        let within = self
            .0
            .partition_point(|entry| entry.last_sync_ns <= change_ns);
        self.0.get(within).map(|next| next.last_sync_ns)
    }

    /// Removes and returns the chosen entries, and all earlier ones.
    pub(crate) fn take_in_order(
        &mut self,
        is_chosen: impl Fn(&Entry<F, U>) -> bool,
    ) -> Vec<Arc<Entry<F, U>>> {
        let last = self.0.iter().rposition(|entry| is_chosen(entry));
        self.0.drain(..last.map_or(0, |last| last + 1)).collect()
    }

    /// Removes and returns the claimed entries, and the earlier ones without which they make no sense. With `splits_moves`, a
    /// claim of a new name leaves the removal of the old name in the journal, unless a later entry needs that removal.
    pub(crate) fn take_with_dependencies(
        &mut self,
        claim: impl Fn(&Entry<F, U>) -> Claim,
        splits_moves: bool,
    ) -> Vec<Arc<Entry<F, U>>> {
        let mut needed = HashSet::new();
        let mut taken = Vec::new();

        let candidates = self.take_in_order(|entry| claim(entry) != Claim::Nothing);
        for mut entry in candidates.into_iter().rev() {
            let claim = claim(&entry);
            if claim == Claim::Nothing && !entry.provides().iter().any(|it| needed.contains(it)) {
                self.0.push_front(entry);
                continue;
            }

            let may_split = splits_moves && claim == Claim::NewName;
            let removal = removal_of_old_name(&entry.step, &needed).filter(|_| may_split);

            // A file system that writes a file's name also writes its inode.
            needed.insert(Dependency::AttributesOf(entry.step.subject()));
            needed.extend(entry.needs());

            if let Some(removal) = removal {
                let rest = Arc::make_mut(&mut entry);
                rest.step = removal;
                rest.directories.clear();
                self.0.push_front(entry);
            } else {
                taken.push(entry);
            }
        }
        taken.reverse();
        taken
    }

    /// Returns the positions of the chosen entries, and of the later ones that make no sense without them.
    pub(crate) fn with_dependents(&self, chosen: &BTreeSet<Position>) -> BTreeSet<Position> {
        let mut missing = HashSet::new();
        let mut lost = BTreeSet::new();
        for entry in &self.0 {
            let is_dependent = entry.needs().iter().any(|it| missing.contains(it));
            if is_dependent || chosen.contains(&entry.position) {
                missing.extend(entry.provides());
                lost.insert(entry.position);
            }
        }
        lost
    }
}

/// Returns the second half of a move, if the file can keep its old name beside the new one.
fn removal_of_old_name<F: Copy + Eq + Hash>(
    step: &Step<F>,
    needed: &HashSet<Dependency<F>>,
) -> Option<Step<F>> {
    let Step::Renamed {
        file,
        is_directory: false,
        from,
        ..
    } = step
    else {
        return None;
    };
    let is_needed = provided_by_name(from).iter().any(|it| needed.contains(it));
    (step.is_move() && !is_needed).then(|| Step::Removed(*file, from.clone()))
}
