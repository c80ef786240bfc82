//! Finds the crash points of a timeline, and sorts them into kinds without any knowledge of the program.
//!
//! The kind of a point is its step, such as `fsync log`, together with an earlier step on the same disk. That is the last
//! change of a name if no such step has come since, and otherwise the step right before it. Within a kind, the last few
//! steps and the sizes of their writes are the point's context, so that a rare sequence of common steps stands out too.

use std::collections::{HashMap, HashSet, VecDeque};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::Arc;

use super::labels::Labels;
use super::survivors::{self, Survivors};
use crate::event::{
    Answer, Body, Change, DiskEvent, Event, FileId, Mark, Position, Reply, SyncOutcome,
};
use crate::model::Model;
use crate::timeline::Timeline;

/// Number of steps in the context of a point.
const CONTEXT_STEPS: usize = 5;

/// Most kinds of one timeline. A program may make up ever new names that no rule recognizes.
const MOST_KINDS: usize = 2000;

/// Beginning of the kinds of the points during the first start.
pub(super) const FIRST_START: &str = "first start: ";

/// Beginning of the kinds of a copy's points.
const OF_COPY: &str = "after a crash: ";

/// Beginning of a step that removes a file.
const DELETE: &str = "delete ";

/// Part of the name of a reply that comes while pages of a failed sync are only in the cache.
pub(super) const AFTER_FAILED_SYNC: &str = "with pages of a failed sync";

/// The sort of event that makes a position a crash point.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Occasion {
    BeforeSync,
    /// A change of a name or of attributes.
    AfterName,
    /// A change of data that no sync follows at once.
    AfterData,
    AfterReply,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Point {
    pub(super) position: Position,
    pub(super) event: Position,
    pub(super) occasion: Occasion,
    /// The disk of the step. For a reply, the disk that has changed last.
    pub(super) disk: usize,
    /// The file that was changed last on that disk, or the file of a sync.
    pub(super) file: Option<FileId>,
    /// Number of the replies before it that have promised anything.
    pub(super) promises: u32,
    /// Number of the states that one list of survivors gives here.
    pub(super) variants: u8,
}

/// The crash points of one kind.
pub(super) struct Kind {
    pub(super) name: Arc<str>,
    pub(super) occasion: Occasion,
    /// Label of the file that its first point would tear.
    pub(super) file: Option<Arc<str>>,
    pub(super) points: usize,
    /// True for replies that seem to come before their write is durable.
    pub(super) is_suspicious: bool,
    /// For each list of survivors, the points at which it gives a state of its own, by their contexts.
    pub(super) by_survivors: HashMap<Survivors, HashMap<u64, Vec<Point>>>,
}

/// The recent steps of one disk.
#[derive(Default)]
struct Steps {
    /// Hashes of the last steps and their sizes. A repeated step counts once.
    context: VecDeque<u64>,
    last: Option<Arc<str>>,
    before_last: Option<Arc<str>>,
    last_name_change: Option<Arc<str>>,
    since_name_change: HashSet<Arc<str>>,
    last_file: Option<FileId>,
    last_change: Option<Position>,
    last_sync: Option<Position>,
    /// A point after a change of data, which is dropped if a sync of that file comes next.
    held: Option<Found>,
}

/// A point on its way into its kind.
struct Found {
    point: Point,
    kind: String,
    context: u64,
    is_suspicious: bool,
    /// Each list of survivors with its number of states.
    survivors: Vec<(Survivors, u8)>,
}

struct Search<'a> {
    timeline: &'a Timeline,
    model: Model,
    labels: Labels,
    steps: Vec<Steps>,
    last_disk: usize,
    requests: HashMap<u64, Position>,
    promises: u32,
    damages: usize,
    kinds: Vec<Kind>,
    numbers: HashMap<Arc<str>, usize>,
}

/// Returns the step that the name of a kind begins with, and the earlier step if the name has one.
pub(super) fn steps_of(kind: &str) -> impl Iterator<Item = &str> {
    kind.trim_start_matches(FIRST_START).splitn(2, " after ")
}

/// Returns true if the points of a kind follow the removal of a file after the first start.
pub(super) fn is_removal(kind: &str) -> bool {
    kind.trim_start_matches(OF_COPY).starts_with(DELETE)
}

/// Returns the kinds in the order in which they first occur.
pub(super) fn kinds(timeline: &Timeline) -> Vec<Kind> {
    let model = timeline.first_model();
    let mut search = Search {
        timeline,
        labels: Labels::of(timeline),
        steps: model.disks.iter().map(|_| Steps::default()).collect(),
        model,
        last_disk: 0,
        requests: HashMap::new(),
        promises: 0,
        damages: 0,
        kinds: Vec::new(),
        numbers: HashMap::new(),
    };

    for (position, event) in timeline.events() {
        if matches!(event.body, Body::Mark(Mark::LastCrashPoint)) {
            break;
        }
        search.take(position, event);
    }
    for disk in 0..search.steps.len() {
        search.release(disk);
    }
    search.kinds
}

impl Search<'_> {
    /// Applies an event to the model, and adds its crash point if it has one.
    fn take(&mut self, position: Position, event: &Event) {
        match &event.body {
            _ if self.timeline.is_output(event) => {
                self.model.apply(event);
                self.reply(position, "output of the test", None);
            }
            Body::Disk {
                disk,
                event: DiskEvent::Change(change),
            } if *disk < self.steps.len() => self.change(position, *disk, change, event),
            Body::Disk {
                disk,
                event: DiskEvent::Sync { file, outcome, .. },
            } if *disk < self.steps.len() => {
                self.sync(position, *disk, *file, *outcome);
                self.model.apply(event);
            }
            Body::Disk { .. } => self.model.apply(event),
            Body::Mark(mark) => {
                self.model.apply(event);
                self.mark(position, mark);
            }
        }
    }

    fn mark(&mut self, position: Position, mark: &Mark) {
        match mark {
            Mark::Request(invocation) => drop(self.requests.insert(*invocation, position)),
            Mark::Reply(reply) => {
                let request = self.requests.remove(&reply.invocation).unwrap_or(position);
                let step = match reply.answer {
                    Answer::Write => "reply to a write",
                    Answer::Delete => "reply to a delete",
                    // Most reads of a copy promise nothing new, so the caller chooses the few that do.
                    Answer::Read if !self.timeline.is_of_copy() => "reply to a read",
                    Answer::ContendedRead if !self.timeline.is_of_copy() => {
                        "reply to a read during a write of its key"
                    }
                    Answer::Read | Answer::ContendedRead | Answer::Error => return,
                };
                self.reply(position, step, Some((request, reply)));
            }
            Mark::DamageBegins => self.damages += 1,
            Mark::DamageEnds => self.damages = self.damages.saturating_sub(1),
            Mark::SetupStep => {
                self.kinds.clear();
                self.numbers.clear();
                self.steps.fill_with(Steps::default);
            }
            Mark::Ready
            | Mark::CommandBegins
            | Mark::CommandEnds
            | Mark::LastCrashPoint
            | Mark::MapsClean
            | Mark::MapsDirty
            | Mark::UnfinishedLine => {}
        }
    }

    fn reply(&mut self, position: Position, step: &str, request: Option<(Position, &Reply)>) {
        self.promises += 1;
        let mut step = step.to_owned();
        let mut is_suspicious = false;
        if let Some((request, reply)) =
            request.filter(|(_, reply)| matches!(reply.answer, Answer::Write | Answer::Delete))
        {
            let signs = self.signs(request, reply);
            is_suspicious = !signs.is_empty();
            step.extend(signs.iter().map(|sign| format!(", {sign}")));
        }

        // A reply is no step of a disk, but the first one after a change of a name needs that name to be durable.
        let disk = self.last_disk;
        let steps = &mut self.steps[disk];
        let is_first = steps.since_name_change.insert(step.as_str().into());
        let kind = match steps.last_name_change.as_ref().filter(|_| is_first) {
            Some(change) => format!("{step} after {change}"),
            None => step,
        };

        let point = self.point(position + 1, position, Occasion::AfterReply, disk);
        let mut found = self.found(point, kind);
        found.is_suspicious = is_suspicious;
        self.add(found);
    }

    /// Returns the signs that a reply has come before its write was durable. None of them proves that.
    fn signs(&self, request: Position, reply: &Reply) -> Vec<&'static str> {
        let mut signs = Vec::new();
        if let Some(watched) = reply.watched.as_ref().filter(|watched| watched.is_early) {
            signs.push(if watched.durable_on.is_empty() {
                "its value on no disk"
            } else {
                "its value on too few disks"
            });
        }

        let synced = self
            .steps
            .iter()
            .filter(|steps| steps.last_sync > Some(request));
        if 2 * synced.count() <= self.steps.len() {
            signs.push("without a sync");
        }

        let is_unsynced = self
            .model
            .disks
            .iter()
            .zip(&self.steps)
            .any(|(disk, steps)| {
                let mut files = disk.files().values();
                steps.last_change > Some(request)
                    && (disk.journal().last_position() > Some(request)
                        || files.any(|file| file.last_position() > Some(request)))
            });
        signs.extend(is_unsynced.then_some("with unsynced changes"));

        let disks = self.model.disks.iter();
        let mut files = disks.flat_map(|disk| disk.files().values());
        let has_failed_writes = files.any(|file| file.has_failed_writes());
        signs.extend(has_failed_writes.then_some(AFTER_FAILED_SYNC));
        signs
    }

    fn sync(
        &mut self,
        position: Position,
        disk: usize,
        file: Option<FileId>,
        outcome: SyncOutcome,
    ) {
        if file.is_some_and(|file| self.timeline.is_scratch_file(file, &self.model.image)) {
            return;
        }

        let steps = &mut self.steps[disk];
        steps.held.take_if(|held| held.point.file == file);
        self.release(disk);

        let label = match file {
            Some(file) => self.labels.of_file(file, &self.model),
            None => "all files".into(),
        };
        let verb = match outcome {
            SyncOutcome::Done | SyncOutcome::Faked => "sync",
            SyncOutcome::Failed => "failed sync",
        };
        let kind = self.steps[disk].take(format!("{verb} {label}").into(), 0, false);

        let mut point = self.point(position, position, Occasion::BeforeSync, disk);
        let unsynced = self.model.disks[disk].files();
        point.file = file
            .filter(|file| unsynced.contains_key(file))
            .or(point.file);
        let found = self.found(point, kind);
        self.add(found);

        if outcome == SyncOutcome::Done {
            self.steps[disk].last_sync = Some(position);
        }
    }

    fn change(&mut self, position: Position, disk: usize, change: &Change, event: &Event) {
        let step = self.step_of(change, event);
        let Some((step, occasion)) = step else {
            return;
        };
        if self.timeline.is_scratch(change, &self.model.image) {
            return;
        }

        // The disk has asked for these pages because of the next step, which is a crash point.
        if matches!(change, Change::Written { file, is_mapped: true, .. } if self.timeline.maps.is_watched(*file))
        {
            self.last_disk = disk;
            self.steps[disk].last_change = Some(position);
            return;
        }
        self.release(disk);

        let size = match change {
            Change::Written { bytes, .. } => (bytes.end - bytes.start).max(1).ilog(8),
            _ => 0,
        };
        self.last_disk = disk;
        let steps = &mut self.steps[disk];
        steps.last_change = Some(position);
        if occasion == Occasion::AfterData {
            steps.last_file = change.file();
        }
        let kind = steps.take(step.into(), size, occasion == Occasion::AfterName);

        let found = self.found(self.point(position + 1, position, occasion, disk), kind);
        if occasion == Occasion::AfterData {
            self.steps[disk].held = (self.damages == 0).then_some(found);
        } else {
            self.add(found);
        }
    }

    /// Applies a change to the model, and names it. `None` if no program can see the change after a crash.
    fn step_of(&mut self, change: &Change, event: &Event) -> Option<(String, Occasion)> {
        let first = &self.timeline.store().first;
        let before = change.file().map(|file| self.model.image.file(file, first));
        let (old_length, links) = before.map_or((0, 0), |file| (file.content.length(), file.links));
        let old_label = match change {
            Change::Renamed { file, .. } | Change::Removed { file, .. } => {
                self.labels.of_file(*file, &self.model)
            }
            _ => "".into(),
        };
        self.model.apply(event);

        let (verb, file, occasion) = match change {
            Change::Attributes {
                can_be_lost: false, ..
            }
            | Change::Created { name: None, .. } => return None,
            Change::Written { .. } | Change::Resized { .. } | Change::Attributes { .. }
                if links == 0 =>
            {
                return None;
            }
            Change::Attributes { file, .. } => {
                let label = self.labels.of_file(*file, &self.model);
                return Some((format!("set attributes of {label}"), Occasion::AfterName));
            }
            Change::Exchanged { .. } => return Some(("exchange".into(), Occasion::AfterName)),
            Change::Removed { .. } => {
                return Some((format!("{DELETE}{old_label}"), Occasion::AfterName));
            }
            Change::Created { file, .. } => ("create".into(), file, Occasion::AfterName),
            Change::Linked { file, .. } => {
                self.labels.renamed(*file);
                ("link".into(), file, Occasion::AfterName)
            }
            Change::Renamed { file, .. } => {
                self.labels.renamed(*file);
                (format!("rename {old_label} to"), file, Occasion::AfterName)
            }
            Change::Written { file, bytes, .. } if bytes.end > old_length => {
                ("append to".into(), file, Occasion::AfterData)
            }
            Change::Written { file, .. } => ("overwrite".into(), file, Occasion::AfterData),
            Change::Resized { file, length } if *length < old_length => {
                ("truncate".into(), file, Occasion::AfterData)
            }
            Change::Resized { file, .. } => ("extend".into(), file, Occasion::AfterData),
        };

        let mut step = format!("{verb} {}", self.labels.of_file(*file, &self.model));
        if occasion == Occasion::AfterName
            && self
                .labels
                .has_gained_digit(&self.model.image.path(*file, first))
        {
            step += " with a longer number";
        }
        Some((step, occasion))
    }

    fn point(&self, position: Position, event: Position, occasion: Occasion, disk: usize) -> Point {
        Point {
            position,
            event,
            occasion,
            disk,
            file: self.steps[disk].last_file,
            promises: self.promises,
            variants: 1,
        }
    }

    /// The model must be at the point's position.
    fn found(&self, point: Point, kind: String) -> Found {
        let kind = if self.timeline.is_of_copy() {
            format!("{OF_COPY}{kind}")
        } else if self.model.ready.is_none() {
            format!("{FIRST_START}{kind}")
        } else {
            kind
        };
        Found {
            kind,
            context: hash_of(&self.steps[point.disk].context),
            is_suspicious: false,
            survivors: survivors::possible(&self.model, &point),
            point,
        }
    }

    fn release(&mut self, disk: usize) {
        if let Some(found) = self.steps[disk].held.take() {
            self.add(found);
        }
    }

    fn add(&mut self, mut found: Found) {
        if self.damages > 0 {
            return;
        }
        if self.kinds.len() >= MOST_KINDS && !self.numbers.contains_key(found.kind.as_str()) {
            found.kind = "further steps".into();
        }

        let number = match self.numbers.get(found.kind.as_str()) {
            Some(number) => *number,
            None => {
                let name: Arc<str> = found.kind.into();
                self.numbers.insert(name.clone(), self.kinds.len());
                self.kinds.push(Kind {
                    name,
                    occasion: found.point.occasion,
                    file: (found.point.file).map(|file| self.labels.of_file(file, &self.model)),
                    points: 0,
                    is_suspicious: found.is_suspicious,
                    by_survivors: HashMap::new(),
                });
                self.kinds.len() - 1
            }
        };

        let kind = &mut self.kinds[number];
        kind.points += 1;
        for (survivors, variants) in found.survivors {
            let contexts = kind.by_survivors.entry(survivors).or_default();
            let point = Point {
                variants,
                ..found.point
            };
            contexts.entry(found.context).or_default().push(point);
        }
    }
}

impl Steps {
    /// Notes the next step, and returns the kind of its crash point.
    fn take(&mut self, step: Arc<str>, size: u32, changes_name: bool) -> String {
        let sized = hash_of(&(&step, size));
        if self.context.back() != Some(&sized) {
            self.context.push_back(sized);
        }
        if self.context.len() > CONTEXT_STEPS {
            self.context.pop_front();
        }

        if self.last.as_ref() != Some(&step) {
            self.before_last = self.last.replace(step.clone());
        }
        let is_first = self.since_name_change.insert(step.clone());
        let earlier = self.last_name_change.as_ref().filter(|_| is_first);
        let kind = match earlier.or(self.before_last.as_ref()) {
            Some(earlier) => format!("{step} after {earlier}"),
            None => step.to_string(),
        };

        if changes_name {
            self.last_name_change = Some(step);
            self.since_name_change.clear();
        }
        kind
    }
}

fn hash_of(value: &impl std::hash::Hash) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
