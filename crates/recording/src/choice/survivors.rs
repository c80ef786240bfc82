//! The short, fixed list of the states that a crash point gets, and the changes that each of them loses.
//!
//! Some states come after an acknowledged write, and lose the files that the first start has left unsynced. Such a state fails like any
//! other. In all other states those files stay durable, so that one such bug does not hide the others.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::ops::Range;

use disk_model::{Effect, PAGE, SECTOR, Step, common, pages_of};
use sandbox_types::disk::DiskModel;

use super::Rules;
use super::points::{Occasion, Point};
use crate::content::Content;
use crate::event::{FileId, Position};
use crate::model::{Model, Pending};
use crate::state::Loss;

/// Most files, and most changes of names, that are lost alone at one point. The newest ones come first.
const MOST_ALONE: usize = 6;

/// Most writes, and most pages, that are lost alone at one point. Of more, a random sample is.
const MOST_PARTS: usize = 32;

/// Number of a file's last changes that decide cheaply which states its point gets.
const RECENT: usize = 8;

/// Most bytes of a write that are compared with the old ones, to tear the write where they differ.
const MOST_COMPARED: u64 = 1 << 20;

/// The first bytes of a write that count as a header. Length, checksum and type of a record rarely need more.
const HEADER: u64 = 16;

/// The place at which a write is torn.
#[derive(Clone, Copy)]
enum Tear {
    /// At the end of the sector that this random number chooses.
    Anywhere(u64),
    InHeader,
}

/// The unsynced changes that survive a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Survivors {
    /// None, on all disks.
    Nothing,
    /// All, as after a kill.
    Everything,
    /// All changes of names, and no data, on all disks.
    Names,
    /// All but the end of one write, and the file ends at the tear.
    TornShort,
    /// All but the end of one write, and the file has its new length.
    Torn,
    /// Like [`Survivors::TornShort`], for a write that is torn within its first bytes, where a record has its header.
    TornHeaderShort,
    /// Like [`Survivors::Torn`], for such a write.
    TornHeader,
    /// The new length of one file, with zeros in place of its new data.
    Zeros,
    /// The same with old bytes of the disk.
    OldBytes,
    /// Of one file, only the unsynced page with the lowest offset.
    FirstPage,
    /// Of one file, only the unsynced page with the highest offset.
    LastPage,
    /// All but one of the unsynced pages of one file.
    AllButPage,
    /// All but one of the unsynced writes to one file.
    AllButWrite,
    /// All but the new length of one file, whose writes inside the old length survive.
    AllButLength,
    /// All but the data of one file. 0 stands for the file that was written last.
    AllButFile(u8),
    /// All but one change of a name or of attributes. 0 stands for the last one.
    AllButName(u8),
    /// Nothing, not even what the first start has left unsynced.
    NothingOfFirstStart,
    /// All names, but no data, not even that of the first start.
    NamesOfFirstStart,
}

impl Survivors {
    /// Returns true if a file has only a part of a write.
    pub fn is_partial_write(self) -> bool {
        matches!(
            self,
            Survivors::TornShort
                | Survivors::Torn
                | Survivors::TornHeaderShort
                | Survivors::TornHeader
                | Survivors::Zeros
                | Survivors::OldBytes
                | Survivors::FirstPage
                | Survivors::LastPage
        )
    }
}

/// Returns the first position whose changes the ordinary states lose. A bug of the first start would otherwise fail them all.
fn floor(model: &Model) -> Position {
    model.ready.unwrap_or(0)
}

/// Returns the files of a disk that have a name, and unsynced changes from `floor` on.
fn unsynced_files(
    model: &Model,
    disk: usize,
    floor: Position,
) -> impl Iterator<Item = (FileId, Position)> {
    model.disks[disk]
        .files()
        .iter()
        .filter_map(move |(file, unsynced)| {
            let last = unsynced.last_position().filter(|last| *last >= floor)?;
            let has_name = model
                .image
                .files
                .get(file)
                .is_none_or(|image| image.links > 0);
            has_name.then_some((*file, last))
        })
}

/// Returns the positions of a disk's unsynced changes of names and attributes from `floor` on, the newest first.
fn unsynced_names(model: &Model, disk: usize, floor: Position) -> impl Iterator<Item = Position> {
    let entries = model.disks[disk].journal().entries().rev();
    entries
        .take_while(move |entry| entry.position >= floor)
        .filter(|entry| entry.step.changes_name_or_attributes())
        .map(|entry| entry.position)
}

/// Returns the unsynced changes of a file from `floor` on, the newest first.
fn changes_of(
    model: &Model,
    disk: usize,
    file: Option<FileId>,
    floor: Position,
) -> impl Iterator<Item = &Pending> + Clone {
    let unsynced = file.and_then(|file| model.disks[disk].files().get(&file));
    let changes = unsynced
        .into_iter()
        .flat_map(|file| file.changes().iter().rev());
    changes.take_while(move |change| change.position >= floor)
}

/// Returns true if a sector ends within the header of a write. Among the frequent writes to a log, only a few are like that.
fn has_tearable_header(bytes: &Range<u64>) -> bool {
    crosses(&(bytes.start..bytes.end.min(bytes.start + HEADER)), SECTOR)
}

fn crosses(bytes: &Range<u64>, block: u64) -> bool {
    bytes.start / block != (bytes.end - 1) / block
}

/// Returns the lists of survivors that may give a point different states, each with the number of its states. It is cheap, and
/// may name too many.
pub(super) fn possible(model: &Model, point: &Point) -> Vec<(Survivors, u8)> {
    let lists = with_one_state(model, point).into_iter();
    let mut possible = Vec::from_iter(lists.map(|survivors| (survivors, 1)));
    if !matches!(point.occasion, Occasion::BeforeSync | Occasion::AfterData) {
        return possible;
    }

    let changes = changes_of(model, point.disk, point.file, floor(model));
    let writes = changes.filter_map(Pending::written).take(MOST_PARTS);
    let mut pages = Vec::new();
    for page in writes.clone().flat_map(pages_of) {
        if pages.len() == MOST_PARTS {
            break;
        }
        if !pages.contains(&page) {
            pages.push(page);
        }
    }

    // With two pages, the loss of one page leaves only the first or the last. And a sector is lost as a whole.
    possible.extend((pages.len() > 2).then_some((Survivors::AllButPage, pages.len() as u8)));
    let sectors = writes.clone().map(|bytes| bytes.start / SECTOR);
    if sectors.clone().min() != sectors.max() {
        possible.push((Survivors::AllButWrite, writes.count() as u8));
    }
    possible
}

fn with_one_state(model: &Model, point: &Point) -> Vec<Survivors> {
    let floor = floor(model);
    let mut possible = vec![Survivors::Everything];

    if point.occasion != Occasion::AfterData {
        let has_unsynced = model.disks.iter().any(|disk| {
            let mut files = disk.files().values();
            disk.journal().last_position() >= Some(floor)
                || files.any(|file| file.has_failed_writes() || file.last_position() >= Some(floor))
        });
        possible.extend(has_unsynced.then_some(Survivors::Nothing));

        let files = unsynced_files(model, point.disk, floor)
            .take(MOST_ALONE)
            .count();
        let names = unsynced_names(model, point.disk, floor)
            .take(MOST_ALONE)
            .count();
        let has_entries = model.disks[point.disk].journal().last_position() >= Some(floor);
        possible.extend((files > 0 && has_entries).then_some(Survivors::Names));
        if files > 1 {
            possible.extend((0..files as u8).map(Survivors::AllButFile));
        }
        if names > 1 || (names == 1 && files > 0) {
            possible.extend((0..names as u8).map(Survivors::AllButName));
        }
    }

    match point.occasion {
        Occasion::BeforeSync | Occasion::AfterData => {
            possible.extend(partial_writes(model, point, floor));
            possible.extend(can_lose_length_alone(model, point).then_some(Survivors::AllButLength));
        }
        Occasion::AfterReply if has_unsynced_first_start(model) => {
            possible.extend([Survivors::NothingOfFirstStart, Survivors::NamesOfFirstStart]);
        }
        Occasion::AfterReply | Occasion::AfterName => {}
    }
    possible
}

fn partial_writes(model: &Model, point: &Point, floor: Position) -> Vec<Survivors> {
    let mut recent = changes_of(model, point.disk, point.file, floor).take(RECENT);
    let writes = recent.clone().filter_map(Pending::written);
    let mut possible = Vec::new();

    let pages = writes
        .clone()
        .flat_map(|bytes| [bytes.start / PAGE, (bytes.end - 1) / PAGE]);
    if pages.clone().min() != pages.max() {
        possible.extend([Survivors::FirstPage, Survivors::LastPage]);
    }
    let is_tearable = writes.clone().any(|bytes| crosses(bytes, SECTOR));
    possible.extend(is_tearable.then_some(Survivors::Torn));
    let has_header = writes.clone().any(has_tearable_header);
    possible.extend(has_header.then_some(Survivors::TornHeader));

    if recent.any(|change| matches!(change.effect, Effect::Growth { .. })) {
        possible.extend(is_tearable.then_some(Survivors::TornShort));
        possible.extend(has_header.then_some(Survivors::TornHeaderShort));
        possible.extend((model.store.model != DiskModel::Ext4).then_some(Survivors::Zeros));
        possible.extend((model.store.model == DiskModel::Posix).then_some(Survivors::OldBytes));
    }
    possible
}

/// Returns true if the point's file has an unsynced length, and an unsynced write inside both its old and its new length.
fn can_lose_length_alone(model: &Model, point: &Point) -> bool {
    // A sync ends the changes, so only there does a look at all of them stay cheap.
    let most = match point.occasion {
        Occasion::BeforeSync => usize::MAX,
        _ => RECENT,
    };
    let changes = changes_of(model, point.disk, point.file, floor(model)).take(most);

    let lengths = changes.clone().filter_map(|change| match change.effect {
        Effect::Growth { from, to } | Effect::Resize { from, to } => Some(from.min(to)),
        Effect::Write { .. } => None,
    });
    let shortest = lengths.min().unwrap_or(0);
    changes
        .filter_map(Pending::written)
        .any(|bytes| bytes.start < shortest)
}

fn has_unsynced_first_start(model: &Model) -> bool {
    let floor = floor(model);
    model.disks.iter().any(|disk| {
        let mut oldest = disk
            .files()
            .values()
            .filter_map(|file| file.changes().front());
        disk.journal()
            .entries()
            .next()
            .is_some_and(|entry| entry.position < floor)
            || oldest.any(|change| change.position < floor)
    })
}

/// Chooses the losses of one state. The model must be at the point's position.
pub(super) struct Chooser<'a> {
    pub(super) model: &'a Model,
    pub(super) point: &'a Point,
    pub(super) rules: &'a Rules,
}

impl Chooser<'_> {
    /// Returns the changes that are lost if these survive. `variant` counts the states of that list at this point, and
    /// `random` decides where a write is torn.
    pub(super) fn losses(&self, survivors: Survivors, variant: u8, random: u64) -> Vec<Loss> {
        let floor = floor(self.model);
        let disk = self.point.disk;
        match survivors {
            Survivors::Everything => Vec::new(),
            Survivors::Nothing => [self.all_data(floor), self.all_entries(floor)].concat(),
            Survivors::NothingOfFirstStart => [self.all_data(0), self.all_entries(0)].concat(),
            Survivors::Names => self.all_data(floor),
            Survivors::NamesOfFirstStart => self.all_data(0),
            Survivors::AllButFile(number) => {
                let mut files: Vec<_> = unsynced_files(self.model, disk, floor).collect();
                files.sort_by_key(|(_, last)| Reverse(*last));
                let file = files.get(usize::from(number)).map(|(file, _)| *file);
                self.data_of(disk, file, floor)
            }
            Survivors::AllButName(number) => {
                let chosen = unsynced_names(self.model, disk, floor).nth(number.into());
                let mut entries = self.all_entries(floor);
                entries.retain(|loss| Some(loss.position()) == chosen);
                entries
            }
            Survivors::Zeros => self.bytes_within(&(0..u64::MAX), false),
            Survivors::OldBytes => self.bytes_within(&(0..u64::MAX), true),
            Survivors::FirstPage => {
                let start = self.own_writes().map(|bytes| bytes.start).min();
                let end_of_page = (start.unwrap_or(0) / PAGE + 1) * PAGE;
                self.bytes_within(&(end_of_page..u64::MAX), false)
            }
            Survivors::LastPage => {
                let last = self.own_writes().map(|bytes| bytes.end - 1).max();
                self.bytes_within(&(0..last.unwrap_or(0) / PAGE * PAGE), false)
            }
            Survivors::AllButPage => {
                let pages = BTreeSet::from_iter(self.own_writes().flat_map(pages_of));
                let page = self.choose(Vec::from_iter(pages), variant, random);
                page.map_or(Vec::new(), |page| {
                    self.bytes_within(&(page * PAGE..(page + 1) * PAGE), false)
                })
            }
            Survivors::AllButWrite => {
                let writes = self.bytes_within(&(0..u64::MAX), false);
                Vec::from_iter(self.choose(writes, variant, random))
            }
            Survivors::AllButLength => self.lengths(),
            Survivors::Torn => self.tear(Tear::Anywhere(random), false),
            Survivors::TornShort => self.tear(Tear::Anywhere(random), true),
            Survivors::TornHeader => self.tear(Tear::InHeader, false),
            Survivors::TornHeaderShort => self.tear(Tear::InHeader, true),
        }
    }

    /// Returns the part that a variant loses. Each point begins with another part, because most points get only one state.
    fn choose<T>(&self, mut parts: Vec<T>, variant: u8, random: u64) -> Option<T> {
        let number = if parts.len() > MOST_PARTS {
            random as usize
        } else {
            self.point.position + usize::from(variant)
        };
        Some(parts.swap_remove(number.checked_rem(parts.len())?))
    }

    fn is_spared(&self, file: FileId) -> bool {
        let is_spared = self.rules.spares_data.as_ref();
        is_spared.is_some_and(|is_spared| {
            is_spared(&self.model.image.path(file, &self.model.store.first))
        })
    }

    fn all_data(&self, floor: Position) -> Vec<Loss> {
        let mut losses = Vec::new();
        for (number, disk) in self.model.disks.iter().enumerate() {
            for file in disk.files().keys() {
                losses.extend(self.data_of(number, Some(*file), floor));
            }
        }
        losses
    }

    fn data_of(&self, disk: usize, file: Option<FileId>, floor: Position) -> Vec<Loss> {
        if file.is_none_or(|file| self.is_spared(file)) {
            return Vec::new();
        }
        let changes = changes_of(self.model, disk, file, floor);
        changes.filter_map(Pending::whole_loss).collect()
    }

    fn all_entries(&self, floor: Position) -> Vec<Loss> {
        let Model { image, store, .. } = self.model;
        let mut losses = Vec::new();
        for entry in self
            .model
            .disks
            .iter()
            .flat_map(|disk| disk.journal().entries())
        {
            let mut names = entry.step.names();
            let has_spared_name = self.rules.spares_name.as_ref().is_some_and(|is_spared| {
                names.any(|name| is_spared(&image.path_of(name, &store.first)))
            });
            let has_spared_file = matches!(entry.step, Step::Resized(file) | Step::Attributes(file) if self.is_spared(file));
            let has_effect = !matches!(entry.step, Step::Flushed(_));
            if entry.position >= floor && has_effect && !has_spared_name && !has_spared_file {
                losses.push(Loss::Entry {
                    position: entry.position,
                });
            }
        }
        losses
    }

    /// Returns the unsynced changes of the point's file, the newest first.
    fn own_changes(&self) -> impl Iterator<Item = &Pending> {
        let file = self.point.file.filter(|file| !self.is_spared(*file));
        changes_of(self.model, self.point.disk, file, floor(self.model))
    }

    fn own_writes(&self) -> impl Iterator<Item = &Range<u64>> {
        self.own_changes().filter_map(Pending::written)
    }

    /// Loses all unsynced lengths of the point's file.
    fn lengths(&self) -> Vec<Loss> {
        let losses = self.own_changes().filter_map(|change| match change.effect {
            Effect::Write { .. } => None,
            Effect::Growth { .. } => change.whole_loss(),
            Effect::Resize { .. } => Some(Loss::Entry {
                position: change.position,
            }),
        });
        losses.collect()
    }

    /// Loses all unsynced writes to these bytes of the point's file. Its length survives.
    fn bytes_within(&self, range: &Range<u64>, leaves_old_blocks: bool) -> Vec<Loss> {
        let losses = self.own_changes().filter_map(|change| {
            let bytes = common(change.written()?, range);
            (!bytes.is_empty()).then_some(Loss::Bytes {
                position: change.position,
                bytes,
                leaves_old_blocks,
            })
        });
        losses.collect()
    }

    /// Tears the newest write that has changed bytes on both sides of the end of a sector.
    fn tear(&self, place: Tear, cuts_file: bool) -> Vec<Loss> {
        for change in self.own_changes().take(RECENT) {
            let Effect::Write {
                bytes, old_length, ..
            } = &change.effect
            else {
                continue;
            };
            let (changed, random) = match place {
                Tear::Anywhere(random) => (self.changed_bytes(change), random),
                Tear::InHeader => (has_tearable_header(bytes).then(|| bytes.clone()), 0),
            };
            let Some(changed) = changed else {
                continue;
            };

            // A cut can only come behind the old end of the file.
            let lowest = if cuts_file { *old_length } else { 0 };
            let first = changed.start.max(lowest) / SECTOR + 1;
            let ends_of_sectors = ((changed.end - 1) / SECTOR + 1).saturating_sub(first);
            if ends_of_sectors == 0 {
                continue;
            }

            let tear = (first + random % ends_of_sectors) * SECTOR;
            let position = change.position;
            let mut losses = vec![Loss::Bytes {
                position,
                bytes: tear..bytes.end,
                leaves_old_blocks: false,
            }];
            losses.extend(cuts_file.then_some(Loss::Growth {
                position,
                length: tear,
            }));
            return losses;
        }
        Vec::new()
    }

    /// Returns the range from the first to the last byte that a write has changed. A database often writes a whole page to
    /// change a few bytes of it, and a tear beside those bytes would test nothing.
    fn changed_bytes(&self, change: &Pending) -> Option<Range<u64>> {
        let bytes = change.written()?;
        if !crosses(bytes, SECTOR) {
            return None;
        }
        if bytes.end - bytes.start > MOST_COMPARED {
            return Some(bytes.clone());
        }

        let store = &self.model.store;
        let file = self.point.file?;
        let mut old = Content::default();
        old.restore(bytes, &change.before.extents);
        let old = store.bytes_of(file, &old, bytes).ok()?;
        let new = &self.model.image.file(file, &store.first).content;
        let new = store.bytes_of(file, new, bytes).ok()?;

        let first = old.iter().zip(&new).position(|(old, new)| old != new)?;
        let last = old.iter().zip(&new).rposition(|(old, new)| old != new)?;
        Some(bytes.start + first as u64..bytes.start + last as u64 + 1)
    }
}
