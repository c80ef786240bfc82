//! Finds the cause of a failed crash state, by testing states that lose less, or that crash earlier.
//!
//! 1. If a kill at the same point fails too, no lost change matters.
//! 2. Otherwise lost changes are restored until a smallest set is left whose loss still fails.
//! 3. The crash then moves to the earliest position at which that loss fails. The event right before that position is the one
//!    that relied on the lost changes: a reply, a later change, or the rest of the same write.
//! 4. If one of the remaining losses fails by itself with another symptom, the cause names only that loss. The other losses
//!    only decide how the bug shows.
//!
//! Each of these states is one that the disk model allows, and the result is a state that has failed.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use sandbox_types::disk::crash::{CrashCause, Fate, Remains};

use crate::calls::{Description, Operations, fate_of, is_torn_within_block};
use crate::event::{Answer, Body, Change, DiskEvent, FileId, Mark, Position, SyncOutcome};
use crate::state::{Crashed, Loss, State};
use crate::timeline::Timeline;

/// Most events after a crash point in which the search looks for the sync that came too late.
const MOST_LOOKED_AHEAD: usize = 2000;

/// Most remaining losses that the search tries one by one.
const MOST_TRIED_ALONE: usize = 6;

/// Result of a copy on a state of the search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retest {
    /// It has the symptom whose cause is sought.
    SameFailure,
    /// It has only other symptoms.
    OtherFailure,
    /// It has not failed.
    Passed,
}

/// The search has no time for another copy.
struct OutOfTime;

struct Search<'a, F> {
    timeline: &'a Timeline,
    retest: F,
    /// The simplest state that has failed so far.
    failed: State,
}

/// Returns the simplest state that fails as `failed` does, and the cause. `retest` starts a copy on a state, and returns
/// `None` if no time is left. The resulting state is the last for which it has returned [`Retest::SameFailure`].
pub async fn find_cause(
    timeline: &Timeline,
    failed: &State,
    operations: Operations<'_>,
    retest: impl AsyncFnMut(&Crashed) -> Option<Retest>,
) -> (Crashed, CrashCause) {
    let mut search = Search {
        timeline,
        retest,
        failed: failed.clone(),
    };
    if search.simplify().await.is_err() {
        return (timeline.crash(search.failed), CrashCause::NotFound);
    }

    let simplest = search.single_loss_that_fails().await;
    let cause = classify(&Description {
        timeline,
        crashed: &timeline.crash(simplest.unwrap_or_else(|| search.failed.clone())),
        operations,
    });
    (
        timeline.crash(search.failed),
        cause.unwrap_or(CrashCause::NotFound),
    )
}

impl<F: AsyncFnMut(&Crashed) -> Option<Retest>> Search<'_, F> {
    /// Tests a state, which becomes the simplest one if it fails.
    async fn try_state(&mut self, state: State) -> Result<bool, OutOfTime> {
        if state == self.failed {
            return Ok(true);
        }
        let crashed = self.timeline.crash(state);
        let has_failed = (self.retest)(&crashed).await.ok_or(OutOfTime)? == Retest::SameFailure;
        if has_failed {
            self.failed = crashed.state;
        }
        Ok(has_failed)
    }

    async fn try_losses(&mut self, losses: Vec<Loss>) -> Result<bool, OutOfTime> {
        self.try_state(State {
            losses: Some(losses),
            ..self.failed
        })
        .await
    }

    async fn simplify(&mut self) -> Result<(), OutOfTime> {
        if !self.failed.is_power_loss() || self.fails_without_losses(self.failed.clone()).await? {
            return Ok(());
        }

        // Whole files first, because a file may have thousands of unsynced writes.
        self.restore(self.groups(true)).await?;
        self.restore(self.groups(false)).await?;
        let position = self.failed.position;
        self.crash_earlier().await?;
        // Some losses may only have mattered at the later position.
        if self.failed.position < position {
            self.restore(self.groups(false)).await?;
        }

        // If the last call is lost as a whole, the files are those of the position before it.
        let last = self.failed.position - 1;
        let losses = self.failed.chosen_losses();
        if last > self.timeline.positions().start && losses.iter().all(|it| it.position() == last) {
            let before = State {
                position: last,
                event: self.last_call_before(last).unwrap_or(last),
                losses: None,
            };
            let is_partial = remains(
                self.timeline,
                &self.timeline.crash(self.failed.clone()),
                last,
            );
            if is_partial.is_none() && self.timeline.can_kill_at(last) {
                self.try_state(before).await?;
            }
        }
        Ok(())
    }

    /// Returns a state that loses only one of several needed changes, and fails in any way. The oldest change comes first,
    /// because later changes tend to rely on it.
    async fn single_loss_that_fails(&mut self) -> Option<State> {
        let mut groups = self.groups(false);
        if !(2..=MOST_TRIED_ALONE).contains(&groups.len()) {
            return None;
        }

        groups.sort_by_key(|group| group[0].position());
        for losses in groups {
            let state = State {
                losses: Some(losses),
                ..self.failed
            };
            match (self.retest)(&self.timeline.crash(state.clone())).await? {
                Retest::Passed => {}
                Retest::OtherFailure => return Some(state),
                Retest::SameFailure => {
                    self.failed = state;
                    return None;
                }
            }
        }
        None
    }

    /// Tries a kill, and a power loss that discards only what no later sync could have saved.
    async fn fails_without_losses(&mut self, state: State) -> Result<bool, OutOfTime> {
        let can_kill = self.timeline.can_kill_at(state.position);
        let kill = State {
            losses: None,
            ..state
        };
        if can_kill && self.try_state(kill).await? {
            return Ok(true);
        }

        let model = self.timeline.model_at(state.position);
        let mut files = model.disks.iter().flat_map(|disk| disk.files().values());
        let has_failed_pages = files.any(|file| file.has_failed_writes());
        Ok((has_failed_pages || !can_kill) && self.try_losses(Vec::new()).await?)
    }

    /// Groups the losses by file or by call. The groups that the cause should rather name come first: data before names,
    /// because a sync of a file often saves its name too, and newer changes before older ones.
    fn groups(&self, by_file: bool) -> Vec<Vec<Loss>> {
        let mut of_data: BTreeMap<(Option<FileId>, Position), Vec<Loss>> = BTreeMap::new();
        let mut of_names = Vec::new();
        for loss in self.failed.chosen_losses() {
            if matches!(loss, Loss::Entry { .. }) {
                of_names.push(vec![loss.clone()]);
                continue;
            }
            let file = self
                .timeline
                .change_at(loss.position())
                .and_then(Change::file);
            let call = if by_file { 0 } else { loss.position() };
            of_data.entry((file, call)).or_default().push(loss.clone());
        }

        let mut of_data: Vec<Vec<Loss>> = of_data.into_values().collect();
        for groups in [&mut of_data, &mut of_names] {
            groups.sort_by_key(|group| Reverse(group.iter().map(Loss::position).max()));
        }
        of_data.extend(of_names);
        of_data
    }

    /// Restores groups until each remaining one is needed. Each needed group costs a binary search.
    async fn restore(&mut self, mut groups: Vec<Vec<Loss>>) -> Result<(), OutOfTime> {
        let mut needed: Vec<Loss> = Vec::new();
        while !groups.is_empty() {
            // The loss of `needed` and of the first `failing` groups is known to fail.
            let mut passing = 0;
            let mut failing = groups.len();
            while failing - passing > 1 {
                let middle = passing.midpoint(failing);
                let losses = [needed.clone(), groups[..middle].concat()].concat();
                if self.try_losses(losses).await? {
                    failing = middle;
                } else {
                    passing = middle;
                }
            }

            groups.truncate(failing);
            needed.extend(groups.pop().unwrap_or_default());
            if !groups.is_empty() && self.try_losses(needed.clone()).await? {
                break;
            }
        }
        Ok(())
    }

    /// Moves the crash to the earliest position at which its losses fail.
    async fn crash_earlier(&mut self) -> Result<(), OutOfTime> {
        let losses = self.failed.chosen_losses().to_vec();
        let first_loss = losses.iter().map(Loss::position).min().unwrap_or(0);
        let earliest = first_loss.max(self.timeline.positions().start);
        let mut events: Vec<Position> = (earliest..self.failed.position).collect();
        let loses_move = losses.iter().any(|loss| self.is_move(loss.position()));
        events.retain(|position| self.is_step(*position) || loses_move && self.is_sync(*position));

        // The state after the last event has the same files and promises as the failed one.
        let Some(last) = events.pop() else {
            return Ok(());
        };
        self.failed.event = last;
        self.failed.position = last + 1;

        let mut events = events.as_slice();
        while let Some(&event) = events.get(events.len() / 2) {
            let earlier = losses.iter().filter(|loss| loss.position() <= event);
            let state = State {
                position: event + 1,
                event,
                losses: Some(earlier.cloned().collect()),
            };
            events = if self.try_state(state).await? {
                &events[..events.len() / 2]
            } else {
                &events[events.len() / 2 + 1..]
            };
        }
        Ok(())
    }

    /// Returns true if the event at a position can turn a state that passes into one that fails.
    fn is_step(&self, position: Position) -> bool {
        match &self.timeline.event(position).body {
            Body::Mark(Mark::Reply(reply)) => reply.answer != Answer::Error,
            Body::Disk {
                event: DiskEvent::Change(change),
                ..
            } => !matches!(
                change,
                Change::Attributes {
                    can_be_lost: false,
                    ..
                } | Change::Created { name: None, .. }
            ),
            Body::Mark(_) | Body::Disk { .. } => false,
        }
    }

    /// A sync of the new directory changes what the loss of a move means: the file then has both names.
    fn is_move(&self, position: Position) -> bool {
        matches!(
            self.timeline.change_at(position),
            Some(Change::Renamed { from, to, .. }) if from.directory != to.directory
        )
    }

    fn is_sync(&self, position: Position) -> bool {
        let event = self.timeline.event(position);
        matches!(event.on_disk(), Some(DiskEvent::Sync { .. }))
    }

    fn last_call_before(&self, position: Position) -> Option<Position> {
        let mut earlier = (self.timeline.positions().start..position).rev();
        earlier.find(|position| self.is_step(*position))
    }
}

/// Names the cause that a state shows which cannot be made simpler.
fn classify(description: &Description<'_>) -> Option<CrashCause> {
    let Description {
        timeline, crashed, ..
    } = *description;
    let state = &crashed.state;
    let Some(losses) = &state.losses else {
        return Some(CrashCause::Kill);
    };
    if losses.is_empty() {
        return Some(without_chosen_losses(description));
    }

    let positions: BTreeSet<Position> = losses.iter().map(Loss::position).collect();
    let lost = description.calls_at(&positions);
    let last = description.call_at(state.event)?;

    let is_reply = timeline.change_at(state.event).is_none()
        || timeline.is_output(timeline.event(state.event));
    if let Some(remains) = remains(timeline, crashed, state.event) {
        return Some(CrashCause::NotAtomic {
            write: last,
            remains,
            is_within_block: losses
                .iter()
                .any(|loss| is_torn_within_block(timeline, loss)),
        });
    }

    let first = *positions.first()?;
    let failed_sync = covering_sync(timeline, first, first..state.position, SyncOutcome::Failed);
    if let Some(sync) = failed_sync.and_then(|position| description.call_at(position)) {
        return Some(CrashCause::FailedSync { sync });
    }

    let has_range_sync = relies_on_range_sync(timeline, state, first);
    if !is_reply {
        let kept = match last.fate {
            Fate::Kept => Some(last),
            _ => description
                .last_kept_write(&positions)
                .and_then(|at| description.call_at(at)),
        };
        if let Some(kept) = kept {
            return Some(CrashCause::Order {
                lost,
                kept,
                has_range_sync,
            });
        }
    }

    Some(CrashCause::MissingSync {
        lost,
        before: description.call_at(state.event).filter(|_| is_reply),
        next_sync_us: next_sync_us(timeline, state, first),
        is_of_first_start: crashed.concerns_first_start(),
        has_range_sync,
    })
}

fn without_chosen_losses(description: &Description<'_>) -> CrashCause {
    let Description {
        timeline, crashed, ..
    } = *description;
    let position = crashed.state.position;

    let damaged = crashed.damage.iter().flat_map(|damage| &damage.files);
    let with_failed_sync: Vec<FileId> = damaged.map(|(file, _)| *file).collect();
    let failed_sync = (0..position).rev().find(|position| {
        matches!(
            timeline.event(*position).on_disk(),
            Some(DiskEvent::Sync { file: Some(file), outcome: SyncOutcome::Failed, .. })
                if with_failed_sync.contains(file)
        )
    });
    if let Some(sync) = failed_sync.and_then(|position| description.call_at(position)) {
        return CrashCause::FailedSync { sync };
    }

    let mapped = timeline.maps.dirty_at(position);
    CrashCause::KillOrMap {
        mapped: mapped
            .map(|file| description.path_at(position, file))
            .collect(),
    }
}

/// Returns what is left of the write at a position. `None` unless a part of it is lost.
fn remains(timeline: &Timeline, crashed: &Crashed, position: Position) -> Option<Remains> {
    let Body::Disk {
        disk,
        event: DiskEvent::Change(change @ Change::Written { file, .. }),
    } = &timeline.event(position).body
    else {
        return None;
    };
    let damage = crashed.damage.get(*disk)?;
    if fate_of(damage, position, change) != Fate::PartlyLost {
        return None;
    }

    let of_file = damage.files.get(file)?;
    let mut losses = crashed.state.chosen_losses().iter();
    let has_old_blocks = losses.any(|loss| {
        matches!(
            loss,
            Loss::Bytes {
                leaves_old_blocks: true,
                ..
            }
        )
    });
    Some(if of_file.lengths.contains(&position) {
        Remains::ShortFile
    } else if !of_file.grown.contains(&position) {
        Remains::Mixture
    } else if has_old_blocks {
        Remains::OldBlocks
    } else {
        Remains::Zeros
    })
}

/// Returns true if the program has called `sync_file_range` on a file after a lost write to that file.
fn relies_on_range_sync(timeline: &Timeline, state: &State, lost: Position) -> bool {
    let file = timeline.change_at(lost).and_then(Change::file);
    (lost..state.position).any(|position| {
        matches!(
            timeline.event(position).on_disk(),
            Some(DiskEvent::RangeSynced(synced)) if Some(*synced) == file
        )
    })
}

/// Returns the first sync among some positions that covers the change at `lost`, and that has this outcome.
fn covering_sync(
    timeline: &Timeline,
    lost: Position,
    among: Range<Position>,
    wanted: SyncOutcome,
) -> Option<Position> {
    let needed = match timeline.change_at(lost)? {
        Change::Written { file, .. }
        | Change::Resized { file, .. }
        | Change::Attributes { file, .. } => *file,
        Change::Created { name, .. } => name.as_ref()?.directory,
        Change::Linked { name, .. }
        | Change::Removed { name, .. }
        | Change::Renamed { to: name, .. }
        | Change::Exchanged { other: name, .. } => name.directory,
    };

    for position in among {
        match &timeline.event(position).body {
            // Later calls may be those of the user's check, and not of the program.
            Body::Mark(Mark::LastCrashPoint) => return None,
            Body::Disk {
                event: DiskEvent::Sync { file, outcome, .. },
                ..
            } if *file == Some(needed) && *outcome == wanted => return Some(position),
            Body::Mark(_) | Body::Disk { .. } => {}
        }
    }
    None
}

/// Returns the time from a crash to the end of the next sync that covers the change at `lost`.
fn next_sync_us(timeline: &Timeline, state: &State, lost: Position) -> Option<u64> {
    let end = timeline
        .positions()
        .end
        .min(state.position + MOST_LOOKED_AHEAD);
    let sync = covering_sync(timeline, lost, state.position..end, SyncOutcome::Done)?;
    let crash_ns = timeline.event(state.event).at_ns;
    Some(timeline.event(sync).at_ns.saturating_sub(crash_ns) / 1000)
}
