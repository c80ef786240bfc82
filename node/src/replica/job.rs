//! Jobs that process a whole state. They take long and do not need the replica, so another thread
//! can run them.

use std::fmt;
use std::sync::Arc;

use super::Replica;
use crate::bugs::{self, Bug};
use crate::kv::{Frozen, Machine};
use crate::raft::{
    Configured, Entry, Index, Input, LogId, Ready, Refusal, RequestId, Snapshot, Time,
};

/// Work for another thread. Its result is a [`Finished`], which the replica gets as an input.
#[derive(Debug)]
pub enum Job {
    /// Encodes a copy of the state as a snapshot, together with the configuration at that time.
    Freeze(Box<Frozen>, Configured),
    /// Restores the state from a leader's snapshot.
    Restore(Arc<Snapshot>),
}

/// Result of a [`Job`].
pub enum Finished {
    /// Result of [`Job::Freeze`].
    Frozen(Snapshot),
    /// Result of [`Job::Restore`]: the last entry that the snapshot covers, and the restored state.
    Restored(LogId, Box<Machine>),
}

/// A running [`Job::Restore`]. Its result will replace the current state.
#[derive(Debug)]
pub(super) struct Restoring {
    last: LogId,
    /// Work that needs the restored state, in order.
    held: Vec<Held>,
}

/// The part of a [`Ready`] that needs the state machine.
#[derive(Debug)]
pub(super) struct Held {
    committed: Vec<Entry>,
    ahead: Vec<Entry>,
    on_all: Option<Index>,
    reads: Vec<(RequestId, Result<Index, Refusal>)>,
}

impl Job {
    /// Runs the job. O(bytes of the state).
    ///
    /// # Panics
    /// If a leader's snapshot is invalid. Its checksum was correct on arrival, so the leader has
    /// the same invalid data.
    pub fn run(self) -> Finished {
        match self {
            Job::Freeze(frozen, configured) => Finished::Frozen(Snapshot {
                last: frozen.last(),
                configured,
                data: frozen.bytes(),
            }),
            Job::Restore(snapshot) => {
                let last = snapshot.last;
                match Machine::restore(&snapshot.data) {
                    Ok(machine) if machine.applied() == last.index => {
                        Finished::Restored(last, Box::new(machine))
                    }
                    Ok(machine) => {
                        panic!("the leader's snapshot {last} is of {}", machine.applied())
                    }
                    Err(why) => panic!("the leader's snapshot {last} cannot be used: {why}"),
                }
            }
        }
    }
}

impl fmt::Debug for Finished {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Finished::Frozen(snapshot) => write!(f, "Frozen({})", snapshot.last),
            Finished::Restored(last, _) => write!(f, "Restored({last})"),
        }
    }
}

impl Held {
    /// Moves this part out of `ready`.
    pub(super) fn of(ready: &mut Ready) -> Held {
        Held {
            committed: std::mem::take(&mut ready.committed),
            ahead: std::mem::take(&mut ready.ahead),
            on_all: ready.on_all.take(),
            reads: std::mem::take(&mut ready.reads),
        }
    }
}

impl Replica {
    /// Returns true while the node restores its state from a leader's snapshot. The snapshot is
    /// already on disk.
    pub fn is_restoring(&self) -> bool {
        self.restoring.is_some()
    }

    /// Handles the result of a job.
    pub fn on_finished(&mut self, now: Time, finished: Finished) {
        match finished {
            Finished::Frozen(Snapshot { last, data, .. }) => {
                self.freezing = false;
                self.step(now, Input::Snapshot { last, data });
            }
            Finished::Restored(last, machine) => {
                // A later snapshot may have arrived since. Then this result is out of date.
                if let Some(restoring) = self.restoring.take_if(|r| r.last == last) {
                    self.machine = *machine;
                    self.applied = last;
                    self.applied_bytes = 0;
                    self.tell_restored();
                    self.note_restored();
                    let line = format!("{} installed snapshot {last}", self.id);
                    self.work.lines.push(line);
                    for held in restoring.held {
                        self.use_state(now, held);
                    }
                }
            }
        }
    }

    /// Starts to replace the state with a leader's snapshot. Requests whose entries the snapshot
    /// may cover time out, and their effect is unknown.
    pub(super) fn restore(&mut self, snapshot: Arc<Snapshot>) {
        self.restoring = Some(Restoring {
            last: snapshot.last,
            held: Vec::new(),
        });
        self.work.jobs.push(Job::Restore(snapshot));
    }

    /// Applies entries and replies to requests. While a state is being restored, this waits until
    /// the state is ready.
    pub(super) fn use_or_hold(&mut self, now: Time, held: Held) {
        match &mut self.restoring {
            Some(restoring) if !bugs::on(Bug::SnapshotInstallRacesApply) => {
                restoring.held.push(held);
            }
            _ => self.use_state(now, held),
        }
    }

    fn use_state(&mut self, now: Time, held: Held) {
        for entry in &held.committed {
            self.apply(entry);
        }
        self.tell_applied();
        self.apply_ahead(&held.ahead);
        if let Some(upto) = held.on_all {
            self.note_on_all(upto);
        }
        for (id, result) in held.reads {
            self.on_read(now, id, result);
        }
    }

    /// Drops the entries that wait for an early reply, because a leadership has begun or ended.
    /// Only the leadership that requested such replies may send them.
    pub(super) fn forget_held_ahead(&mut self) {
        for held in self.restoring.iter_mut().flat_map(|r| &mut r.held) {
            held.ahead.clear();
        }
    }
}
