//! Describes a crash state for people: its calls, each kept or lost, and its damage to each disk.
//!
//! A description has the last twelve calls before the crash, after up to four earlier calls that the crash has lost. In a cluster,
//! those are the calls of the node with the crash point or the loss. Each further node adds its last three calls, and its last
//! creation, rename or removal before those. If nodes of the copy have crashed, only those nodes add calls.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::path::PathBuf;

use disk_model::{PAGE, Step, common, pages_of};
use sandbox_types::disk::crash::{CallKind, CrashCall, Fate};
use sandbox_types::disk::lost::text;
use sandbox_types::disk::{Change as LostKind, Lost, LostChange, pattern};

use crate::event::{
    Answer, Body, Change, DiskEvent, FileId, Mark, Position, SyncCall, SyncOutcome,
};
use crate::model::{Damage, Model, Volatile};
use crate::state::{Crashed, Loss};
use crate::timeline::Timeline;

/// Number of the last calls that a list has.
const LAST_CALLS: usize = 12;

/// Number of the last calls that it has of each further disk.
const LAST_CALLS_OF_OTHERS: usize = 3;

/// Most earlier lines that the list has because the crash has lost their calls.
const EARLIER_LOSSES: usize = 4;

/// Most calls that the list looks at. Long runs of writes become one line.
const MOST_LOOKED_AT: usize = 300;

/// Most bytes of a command's output that a call quotes. Only whole lines are quoted, because a part of a secret is not masked.
const LONGEST_QUOTED_LINE: u64 = 80;

/// Names the operation that the history invokes at an index, such as `the write of 1 to k1`.
pub type Operations<'a> = &'a (dyn Fn(u64) -> String + Sync);

/// A crash state with all that its description needs.
#[derive(Clone, Copy)]
pub struct Description<'a> {
    /// The timeline of the state.
    pub timeline: &'a Timeline,
    /// The state.
    pub crashed: &'a Crashed,
    /// The operations of that timeline's history.
    pub operations: Operations<'a>,
}

impl Description<'_> {
    /// Returns the call that makes the state's position a crash point.
    pub fn crash_point(&self) -> Option<CrashCall> {
        self.call_at(self.crashed.state.event)
    }

    /// Returns the index of the invocation whose reply is the crash point.
    pub fn answered_invocation(&self) -> Option<u64> {
        match &self.timeline.event(self.crashed.state.event).body {
            Body::Mark(Mark::Reply(reply)) => Some(reply.invocation),
            Body::Mark(_) | Body::Disk { .. } => None,
        }
    }

    /// Returns the disk that explains the state best: the first with a chosen loss, or else the one that changed last.
    pub fn disk(&self) -> usize {
        let state = &self.crashed.state;
        let lost = state
            .chosen_losses()
            .iter()
            .map(|loss| loss.position())
            .max();
        let latest = match (&self.timeline.event(state.event).body, lost) {
            (Body::Mark(_), Some(lost)) => lost,
            _ => state.event,
        };
        let mut disks = (0..=latest)
            .rev()
            .filter_map(|position| self.disk_at(position));
        disks.next().unwrap_or(0)
    }

    fn disk_at(&self, position: Position) -> Option<usize> {
        match self.timeline.event(position).body {
            Body::Disk { disk, .. } => Some(disk).filter(|disk| *disk < self.crashed.damage.len()),
            Body::Mark(_) => None,
        }
    }

    /// Returns the disks on which the value of the acknowledged write was durable. `None` unless they were too few.
    pub fn minority_with_write(&self) -> Option<&[usize]> {
        let Body::Mark(Mark::Reply(reply)) = &self.timeline.event(self.crashed.state.event).body
        else {
            return None;
        };
        let watched = reply.watched.as_ref().filter(|watched| watched.is_early)?;
        Some(&watched.durable_on)
    }

    /// Returns the last calls on that disk, merged with a few of each further disk that has a part in the failure.
    pub fn last_calls(&self, is_involved: impl Fn(usize) -> bool) -> Vec<CrashCall> {
        let mut all = self.last_calls_on_first_disk();
        let first = self.disk();

        for disk in
            (0..self.crashed.damage.len()).filter(|disk| *disk != first && is_involved(*disk))
        {
            for call in self.last_calls_on_other(disk) {
                let is_listed =
                    |line: &CrashCall| line.node == call.node && line.before_us == call.before_us;
                if !all.iter().any(is_listed) {
                    let earlier = all.iter().rposition(|line| line.before_us > call.before_us);
                    all.insert(earlier.map_or(0, |position| position + 1), call);
                }
            }
        }
        all
    }

    /// Returns a disk's last calls, after its newest change of a name. That change shows how far a compaction had come.
    fn last_calls_on_other(&self, disk: usize) -> Vec<CrashCall> {
        let positions = (self.timeline.positions().start..self.crashed.state.event).rev();
        let own = positions.filter(|position| self.disk_at(*position) == Some(disk));

        let mut earlier = self.calls_at(&own.take(MOST_LOOKED_AT).collect());
        let last = earlier.split_off(earlier.len().saturating_sub(LAST_CALLS_OF_OTHERS));
        let name = earlier.into_iter().rfind(|call| call.call.changes_name());
        name.into_iter().chain(last).collect()
    }

    /// Returns the last calls on [`Self::disk`] and the replies between them, after some earlier calls that the crash has lost.
    fn last_calls_on_first_disk(&self) -> Vec<CrashCall> {
        let state = &self.crashed.state;
        let disk = self.disk();
        let mut lines: Vec<CrashCall> = Vec::new();
        let mut oldest = state.event;

        // The replies of the first run would be a riddle among the calls of a copy.
        let own = self.timeline.positions().start;
        let shown =
            (0..=state.event)
                .rev()
                .filter(|position| match &self.timeline.event(*position).body {
                    _ if *position == state.event => true,
                    Body::Mark(Mark::Reply(reply)) => {
                        *position >= own && matches!(reply.answer, Answer::Write | Answer::Delete)
                    }
                    Body::Mark(_) => false,
                    Body::Disk { .. } => self.disk_at(*position).is_none_or(|other| other == disk),
                });
        let chosen = state.chosen_losses().iter().map(|loss| loss.position());
        let chosen: BTreeSet<Position> = chosen.collect();
        // A cause may name these calls, so a reader must find them in the list.
        let named = [Some(state.event), self.last_kept_write(&chosen)];

        for position in shown.take(MOST_LOOKED_AT) {
            let Some(call) = self
                .call_at(position)
                .filter(|call| !call.is_empty_output())
            else {
                continue;
            };
            let may_join = !named.contains(&Some(position))
                && !named.contains(&Some(oldest))
                && chosen.contains(&position) == chosen.contains(&oldest);
            if !(may_join && lines.last_mut().is_some_and(|later| join(later, &call))) {
                if lines.len() == LAST_CALLS {
                    break;
                }
                lines.push(call);
            }
            oldest = position;
        }

        let earlier: BTreeSet<Position> = chosen.range(..oldest).copied().collect();
        let earlier = self.calls_at(&earlier);
        let mut all = earlier[earlier.len().saturating_sub(EARLIER_LOSSES)..].to_vec();
        all.extend(lines.into_iter().rev());
        all
    }

    /// Returns the newest unsynced write to the files of the lost changes that has survived. The kernel writes the pages of one
    /// sync in any order, so that write may have come before the lost ones.
    pub(crate) fn last_kept_write(&self, lost: &BTreeSet<Position>) -> Option<Position> {
        let Crashed { before, damage, .. } = self.crashed;
        let files: BTreeSet<FileId> = lost
            .iter()
            .filter_map(|position| self.timeline.change_at(*position)?.file())
            .collect();

        let mut newest = None;
        for (disk, damage) in before.disks.iter().zip(damage) {
            for (file, unsynced) in disk.files().iter().filter(|(file, _)| files.contains(file)) {
                let lost_writes = damage.files.get(file).map(|damage| &damage.writes);
                let mut kept = unsynced.changes().iter().rev().filter(|change| {
                    change.written().is_some()
                        && lost_writes.is_none_or(|lost| !lost.contains_key(&change.position))
                });
                newest = newest.max(kept.next().map(|change| change.position));
            }
        }
        newest
    }

    /// Returns the calls at some positions, with writes in a row as one.
    pub(crate) fn calls_at(&self, positions: &BTreeSet<Position>) -> Vec<CrashCall> {
        let mut lines: Vec<CrashCall> = Vec::new();
        for position in positions.iter().rev().take(MOST_LOOKED_AT) {
            if let Some(call) = self.call_at(*position)
                && !lines.last_mut().is_some_and(|later| join(later, &call))
            {
                lines.push(call);
            }
        }
        lines.reverse();
        lines
    }

    /// Returns `None` for an event that is no call of a program and no reply.
    pub(crate) fn call_at(&self, position: Position) -> Option<CrashCall> {
        let event = self.timeline.event(position);
        let crash_ns = self.timeline.event(self.crashed.state.event).at_ns;
        let mut call = CrashCall {
            call: CallKind::Reply,
            node: self.disk_at(position).map(|disk| format!("n{}", disk + 1)),
            subject: String::new(),
            to: None,
            bytes: None,
            printed: None,
            times: 1,
            before_us: crash_ns.saturating_sub(event.at_ns) / 1000,
            fate: Fate::Kept,
        };

        if let Body::Mark(Mark::Reply(reply)) = &event.body {
            call.subject = (self.operations)(reply.invocation);
            return Some(call);
        }

        match event.on_disk()? {
            DiskEvent::Change(change) => {
                self.describe_change(&mut call, position, change)?;
                if self.timeline.is_output(event) {
                    call.call = CallKind::Output;
                    call.printed = self.last_line(position, change);
                }
            }
            DiskEvent::Sync {
                call: sync,
                file,
                outcome,
                ..
            } if call.node.is_some() => {
                call.call = match sync {
                    SyncCall::Fsync => CallKind::Fsync,
                    SyncCall::Fdatasync => CallKind::Fdatasync,
                    SyncCall::Syncfs => CallKind::Syncfs,
                };
                call.subject = file.map_or(String::new(), |file| self.path_at(position, file));
                call.fate = match outcome {
                    _ if position >= self.crashed.state.position => Fate::Unfinished,
                    SyncOutcome::Done => Fate::Kept,
                    SyncOutcome::Failed => Fate::Failed,
                    SyncOutcome::Faked => Fate::Faked,
                };
            }
            DiskEvent::RangeSynced(file) if call.node.is_some() => {
                call.call = CallKind::SyncFileRange;
                call.subject = self.path_at(position, *file);
                call.fate = Fate::NotDurable;
            }
            _ => return None,
        }
        Some(call)
    }

    /// Returns the line that a write has completed, if that line is short text.
    fn last_line(&self, position: Position, change: &Change) -> Option<String> {
        let Change::Written { file, bytes, .. } = change else {
            return None;
        };
        let model = self.timeline.model_at(position + 1);
        let content = &model.image.file(*file, &model.store.first).content;
        let start = bytes.end.saturating_sub(LONGEST_QUOTED_LINE);
        let end = model
            .store
            .bytes_of(*file, content, &(start..bytes.end))
            .ok()?;

        let lines = end.strip_suffix(b"\n")?;
        let line = match lines.iter().rposition(|byte| *byte == b'\n') {
            Some(previous_end) => &lines[previous_end + 1..],
            None if start == 0 => lines,
            None => return None,
        };
        let line = str::from_utf8(line).ok()?.trim_end();
        (!line.is_empty()).then(|| line.into())
    }

    pub(crate) fn path_at(&self, position: Position, file: FileId) -> String {
        text(&self.path_in(&self.timeline.model_at(position), file))
    }

    /// A file from `O_TMPFILE` goes by the name that it gets later.
    fn path_in(&self, model: &Model, file: FileId) -> PathBuf {
        let first = &model.store.first;
        let images = [
            &model.image,
            &self.crashed.before.image,
            self.timeline.last_image(),
        ];
        let named = images
            .into_iter()
            .find(|image| image.last_name(file, first).is_some());
        named.unwrap_or(&model.image).path(file, first)
    }

    fn describe_change(
        &self,
        call: &mut CrashCall,
        position: Position,
        change: &Change,
    ) -> Option<()> {
        let model = self.timeline.model_at(position);
        let first = &model.store.first;
        let (kind, path, to) = match change {
            Change::Attributes {
                can_be_lost: false, ..
            } => return None,
            Change::Attributes { file, .. } => {
                (CallKind::SetAttributes, self.path_in(&model, *file), None)
            }
            Change::Created { name, .. } => (
                CallKind::Create,
                model.image.path_of(name.as_ref()?, first),
                None,
            ),
            Change::Linked { name, .. } => (CallKind::Link, model.image.path_of(name, first), None),
            Change::Removed { name, .. } => {
                (CallKind::Delete, model.image.path_of(name, first), None)
            }
            Change::Renamed { from, to, .. } => {
                (CallKind::Rename, model.image.path_of(from, first), Some(to))
            }
            Change::Exchanged { one, other } => (
                CallKind::Exchange,
                model.image.path_of(one, first),
                Some(other),
            ),
            Change::Resized { file, length } => {
                call.bytes = Some(*length..*length);
                (CallKind::Truncate, self.path_in(&model, *file), None)
            }
            Change::Written {
                file,
                bytes,
                source,
                is_mapped,
                ..
            } => {
                call.bytes = Some(bytes.clone());
                let kind = if source.is_none() {
                    CallKind::PunchHole
                } else if *is_mapped {
                    CallKind::MappedWrite
                } else {
                    CallKind::Write
                };
                (kind, self.path_in(&model, *file), None)
            }
        };

        call.call = kind;
        call.subject = text(&path);
        call.to = to.map(|name| text(&model.image.path_of(name, first)));
        if let Some(disk) = self.disk_at(position) {
            call.fate = fate_of(&self.crashed.damage[disk], position, change);

            // A sync has made the new name of this move durable, and the crash has only brought the old name back.
            let entry = self.crashed.before.disks[disk].journal().at(position);
            let is_half = entry.is_some_and(|entry| matches!(entry.step, Step::Removed(..)));
            if kind == CallKind::Rename && is_half && call.fate == Fate::Lost {
                call.fate = Fate::PartlyLost;
            }
        }
        Some(())
    }

    /// Returns what each node's disk has lost, in the form that a real power loss has.
    pub fn lost(&self) -> Vec<Lost> {
        let disks = self.crashed.damage.iter().zip(&self.crashed.before.disks);
        disks
            .map(|(damage, disk)| self.lost_on(damage, disk))
            .collect()
    }

    fn lost_on(&self, damage: &Damage, disk: &Volatile) -> Lost {
        let Crashed { before, after, .. } = self.crashed;
        let first = &before.store.first;
        let own = disk.model();
        let mut changes = Vec::new();

        for (file, lost) in &damage.files {
            let image = after.image.file(*file, first);
            if image.links == 0 {
                continue;
            }
            let ranges = lost.writes.values().flatten();
            let pages: BTreeSet<u64> = ranges.flat_map(pages_of).collect();

            let data = LostKind::Data {
                pages: pages.len() as u64,
                length_before: lost.length_before,
                length_after: lost.length_after,
                after_failed_sync: lost.has_failed_sync,
            };
            let path = text(&after.image.path(*file, first));
            let change = LostChange::new(path, data, lost.facts, own);
            changes.push((change, text(&before.image.path(*file, first))));
        }

        for (position, facts) in damage.entries.iter().take(MOST_LOOKED_AT) {
            let Some(call) = self
                .call_at(*position)
                .filter(|call| call.call.changes_name() || call.call == CallKind::SetAttributes)
            else {
                continue;
            };
            let last_name = call.to.clone().unwrap_or_else(|| call.subject.clone());
            let lost = match call.call {
                CallKind::Create | CallKind::Link => LostKind::Creation,
                CallKind::Delete => LostKind::Removal,
                CallKind::Rename if call.fate == Fate::PartlyLost => LostKind::Removal,
                CallKind::SetAttributes => LostKind::Attributes,
                CallKind::Exchange => LostKind::Exchange {
                    with: last_name.clone(),
                },
                _ => LostKind::Rename {
                    to: last_name.clone(),
                },
            };
            let change = LostChange::new(call.subject, lost, *facts, own);
            changes.push((change, last_name));
        }
        Lost::new(changes)
    }
}

/// Returns true if a loss tears its write between two sectors of one 4 KiB block.
pub(crate) fn is_torn_within_block(timeline: &Timeline, loss: &Loss) -> bool {
    match (loss, timeline.change_at(loss.position())) {
        (Loss::Bytes { bytes: lost, .. }, Some(Change::Written { bytes, .. })) => {
            lost.start > bytes.start && !lost.start.is_multiple_of(PAGE)
        }
        _ => false,
    }
}

pub(crate) fn fate_of(damage: &Damage, position: Position, change: &Change) -> Fate {
    let Change::Written { file, bytes, .. } = change else {
        return if damage.entries.contains_key(&position) {
            Fate::Lost
        } else {
            Fate::Kept
        };
    };
    let Some(of_file) = damage.files.get(file) else {
        return Fate::Kept;
    };

    // Bytes beyond a lost length are lost too. Bytes beyond a later, durable cut are no loss of the crash.
    let is_cut = of_file.lengths.range(..=position).next().is_some();
    let end = if is_cut {
        of_file.length_after
    } else {
        u64::MAX
    };
    let within = bytes.start..bytes.end.min(end).max(bytes.start);
    let ranges = of_file.writes.get(&position).into_iter().flatten();
    let lost: u64 = ranges
        .map(|range| common(range, &within))
        .map(|range| range.end - range.start)
        .sum();

    let kept = within.end - within.start - lost;
    let has_only_length = kept == 0 && !is_cut && of_file.grown.contains(&position);
    if kept == bytes.end - bytes.start {
        Fate::Kept
    } else if kept == 0 && !has_only_length {
        Fate::Lost
    } else {
        Fate::PartlyLost
    }
}

/// Adds an earlier write to a line of writes. Returns false if the two are too different.
fn join(later: &mut CrashCall, earlier: &CrashCall) -> bool {
    let is_write = matches!(later.call, CallKind::Write | CallKind::MappedWrite);
    let is_alike = later.call == earlier.call
        && later.subject == earlier.subject
        && later.node == earlier.node
        && later.fate == earlier.fate;
    let (Some(bytes), Some(more), true) = (&mut later.bytes, &earlier.bytes, is_write && is_alike)
    else {
        return false;
    };
    *bytes = bytes.start.min(more.start)..bytes.end.max(more.end);
    later.times += 1;
    true
}

impl Crashed {
    /// Returns a hash of the kinds of files that exist. States with leftovers of different steps have different hashes.
    pub fn kinds_of_files(&self) -> u64 {
        let image = &self.after.image;
        let first = &self.after.store.first;
        let mut patterns = BTreeSet::new();
        for (name, file) in image.names.iter().take(MOST_LOOKED_AT) {
            let is_empty = file.map(|file| image.file(file, first).content.length() == 0);
            patterns.insert((pattern(&image.path_of(name, first)), is_empty));
        }

        let mut hasher = DefaultHasher::new();
        patterns.hash(&mut hasher);
        hasher.finish()
    }

    /// Returns the names of the files that have lost data, without the numbers in those names.
    pub fn kinds_of_damaged_files(&self) -> BTreeSet<String> {
        let Model { image, store, .. } = &self.before;
        let files = self.damage.iter().flat_map(|disk| disk.files.keys());
        files
            .map(|file| pattern(&image.path(*file, &store.first)))
            .collect()
    }
}
