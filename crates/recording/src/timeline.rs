//! A finished recording, with quick access to the disks at each of its positions.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use disk_model::Severity;
use rand::rngs::StdRng;

use crate::event::{Answer, Body, Change, DiskEvent, Event, FileId, Mark, Position};
use crate::maps::Maps;
use crate::model::Model;
use crate::model::image::Image;
use crate::recorder::{End, Recording};
use crate::state::{Crashed, State};
use crate::store::Store;

/// Fewest events between two checkpoints. A state replays only the events since the last checkpoint before it.
const LEAST_DISTANCE: usize = 64;

/// Parts of checkpoints for each event. Large checkpoints are further apart, so all of them grow no faster than the recording.
const PARTS_PER_EVENT: usize = 2;

/// Number of checkpoints that a recording gets however many files it has.
const CHECKPOINTS_OF_MANY_FILES: usize = 64;

/// The disks of one cluster through time.
#[derive(Debug)]
pub struct Timeline {
    recording: Recording,
    /// For a copy: the timeline that has the events before its crash.
    parent: Option<Arc<Timeline>>,
    checkpoints: Vec<Model>,
    last: Model,
    pub(crate) maps: Maps,
    /// The positions at which a command ran.
    commands: Vec<Range<Position>>,
    /// Directories in which a program keeps no data. A second crash leaves nothing there that a copy has written.
    pub(crate) scratch: Vec<FileId>,
}

/// The part of a cluster's history that comes before a crash.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Cut {
    /// The operations that the history invokes before this index had begun.
    pub invoked_before: u64,
    /// Indices of the invocations among them that had no reply yet.
    pub open: Vec<u64>,
    /// True if a write had been acknowledged.
    pub has_acknowledged_write: bool,
}

impl Timeline {
    /// Takes the recording of a run's own cluster.
    pub fn new(recording: Recording) -> Timeline {
        let start = Model::new(recording.store.clone());
        Timeline::replay(recording, None, start)
    }

    /// Applies the events to the model at their start. For a copy, that is the model after the crash of its `parent`.
    pub(crate) fn replay(
        recording: Recording,
        parent: Option<Arc<Timeline>>,
        mut model: Model,
    ) -> Timeline {
        let mut checkpoints = vec![model.clone()];
        let mut due = model.position + LEAST_DISTANCE;
        for event in &recording.events {
            model.apply(event);
            if model.position == due {
                let for_files = (model.shared_parts() / PARTS_PER_EVENT)
                    .min(recording.events.len() / CHECKPOINTS_OF_MANY_FILES);
                let for_data = model.own_parts() / PARTS_PER_EVENT;
                due += LEAST_DISTANCE.max(for_files).max(for_data);
                checkpoints.push(model.clone());
            }
        }

        Timeline {
            maps: Maps::of(&recording),
            commands: command_times(&recording),
            scratch: parent.as_ref().map_or(Vec::new(), |it| it.scratch.clone()),
            recording,
            parent,
            checkpoints,
            last: model,
        }
    }

    pub(crate) fn store(&self) -> &Arc<Store> {
        &self.recording.store
    }

    pub(crate) fn is_of_copy(&self) -> bool {
        self.parent.is_some()
    }

    /// Returns the reason why the recording lacks the end of its run. `None` if it is complete.
    pub fn early_end(&self) -> Option<End> {
        self.recording.end
    }

    /// Returns the time of the last event, in nanoseconds since the run began.
    pub fn end_ns(&self) -> u64 {
        self.last.now_ns + self.recording.pause_ns
    }

    pub(crate) fn first_model(&self) -> Model {
        self.checkpoints[0].clone()
    }

    pub(crate) fn first_image(&self) -> &Image {
        &self.checkpoints[0].image
    }

    /// Returns the bytes of the first files and of all recorded writes. No state needs more space.
    pub fn bytes(&self) -> u64 {
        self.store().first.bytes() + self.recording.data.bytes
    }

    pub(crate) fn last_image(&self) -> &Image {
        &self.last.image
    }

    /// Returns its own events, without those of its parent.
    pub(crate) fn events(&self) -> impl DoubleEndedIterator<Item = (Position, &Event)> {
        let first = self.recording.first;
        let events = self.recording.events.iter().enumerate();
        events.map(move |(offset, event)| (first + offset, event))
    }

    pub(crate) fn positions(&self) -> Range<Position> {
        self.recording.first..self.last.position
    }

    pub(crate) fn event(&self, position: Position) -> &Event {
        match &self.parent {
            Some(parent) if position < self.recording.first => parent.event(position),
            _ => &self.recording.events[position - self.recording.first],
        }
    }

    pub(crate) fn model_at(&self, position: Position) -> Model {
        if let Some(parent) = self
            .parent
            .as_ref()
            .filter(|_| position < self.recording.first)
        {
            return parent.model_at(position);
        }
        let later = self
            .checkpoints
            .partition_point(|checkpoint| checkpoint.position <= position);
        let mut model = self.checkpoints[later - 1].clone();
        while model.position < position {
            model.apply(self.event(model.position));
        }
        model
    }

    /// Returns the files that its own events have created or changed.
    pub(crate) fn changed_files(&self) -> BTreeSet<FileId> {
        let mut files = BTreeSet::new();
        for (_, event) in self.events() {
            match event.on_disk() {
                Some(DiskEvent::Change(change)) => {
                    files.extend(change.directories().chain(change.file()))
                }
                Some(DiskEvent::Settled(changes)) => {
                    files.extend(changes.iter().filter_map(Change::file))
                }
                _ => {}
            }
        }
        files
    }

    /// Returns the disks right after a crash.
    pub fn crash(&self, state: State) -> Crashed {
        self.crash_model(self.model_at(state.position), state)
    }

    /// Returns a power loss after all its events, whose losses are chosen as those of a live power loss are.
    pub fn random_power_loss(&self, severity: Severity, rng: &mut StdRng) -> Crashed {
        let disks = self.last.disks.iter();
        let losses = disks.flat_map(|disk| disk.random_losses(severity, |_| false, rng));
        let state = State {
            position: self.last.position,
            event: self.last.position.saturating_sub(1),
            losses: Some(losses.collect()),
        };
        self.crash_model(self.last.clone(), state)
    }

    /// Returns the disks right after a crash, from the model at the state's position.
    pub(crate) fn crash_model(&self, model: Model, state: State) -> Crashed {
        let mut crashed = Crashed::new(model, state);
        if self.is_of_copy() && !self.scratch.is_empty() {
            self.discard_scratch(&mut crashed.after.image);
        }
        crashed
    }

    /// Returns the time of a crash, in nanoseconds since the run began.
    pub fn time_ns(&self, state: &State) -> u64 {
        self.event(state.event).at_ns + self.recording.pause_ns
    }

    /// Returns the part of this cluster's own history that comes before a crash.
    pub fn cut(&self, state: &State) -> Cut {
        let mut cut = Cut::default();
        let mut open = BTreeSet::new();
        for (_, event) in self.events().take_while(|(at, _)| *at < state.position) {
            match &event.body {
                Body::Mark(Mark::Request(invocation)) => {
                    open.insert(*invocation);
                    cut.invoked_before = cut.invoked_before.max(invocation + 1);
                }
                Body::Mark(Mark::Reply(reply)) => {
                    open.remove(&reply.invocation);
                    cut.has_acknowledged_write |=
                        matches!(reply.answer, Answer::Write | Answer::Delete);
                }
                _ => cut.has_acknowledged_write |= self.is_output(event),
            }
        }
        cut.open = open.into_iter().collect();
        cut
    }

    pub(crate) fn change_at(&self, position: Position) -> Option<&Change> {
        self.event(position).change()
    }

    /// Returns the kill at the position of a power loss. `None` for a kill, and where no kill can be simulated.
    pub fn kill_instead_of(&self, state: &State) -> Option<Crashed> {
        let is_possible = state.is_power_loss() && self.can_kill_at(state.position);
        is_possible.then(|| {
            self.crash(State {
                losses: None,
                ..*state
            })
        })
    }

    /// Returns true if any program has changed a file on the disk of a node, apart from the scratch files of a copy.
    pub fn has_changes(&self) -> bool {
        self.events().any(|(_, event)| match &event.body {
            Body::Disk {
                disk,
                event: DiskEvent::Change(change),
            } => *disk < self.store().nodes && !self.is_scratch(change, self.last_image()),
            Body::Disk { .. } | Body::Mark(_) => false,
        })
    }

    /// Returns true if a command of the test has written to its own disk, which is how a command acknowledges its work.
    pub(crate) fn is_output(&self, event: &Event) -> bool {
        matches!(
            &event.body,
            Body::Disk { disk, event: DiskEvent::Change(change) }
                if *disk >= self.store().nodes && !matches!(change, Change::Attributes { .. })
        )
    }

    /// Returns true if a command ran at a position. It would have finished its work after a kill of the nodes.
    pub(crate) fn has_command_at(&self, position: Position) -> bool {
        let later = self.commands.partition_point(|time| time.end <= position);
        self.commands
            .get(later)
            .is_some_and(|time| time.contains(&position))
    }

    /// Returns true if the recording has all that a kill at this position would leave.
    pub(crate) fn can_kill_at(&self, position: Position) -> bool {
        self.maps.dirty_at(position).next().is_none() && !self.has_command_at(position)
    }
}

fn command_times(recording: &Recording) -> Vec<Range<Position>> {
    let mut times: Vec<Range<Position>> = Vec::new();
    let mut running = 0_usize;
    for (position, event) in (recording.first..).zip(&recording.events) {
        match event.body {
            Body::Mark(Mark::CommandBegins) => {
                if running == 0 {
                    times.push(position + 1..Position::MAX);
                }
                running += 1;
            }
            Body::Mark(Mark::CommandEnds) if running > 0 => {
                running -= 1;
                if let Some(time) = times.last_mut().filter(|_| running == 0) {
                    time.end = position + 1;
                }
            }
            _ => {}
        }
    }
    times
}
