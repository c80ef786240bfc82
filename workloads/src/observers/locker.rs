//! The observer that holds one of the database's own locks.
//!
//! Before each sequence, a new holder at the next node asks for the lock while the old holder still has it. The check of
//! `native-lock` then sees a lock that the last sequence has lost. Afterwards the lock goes to that node.

use std::time::Duration;

use checker::history::MISMATCH;
use checker::{Event, Kind};
use smol_str::{SmolStr, format_smolstr};

use super::{RENEWALS, VALUES_ABOVE};
use crate::generator::Request;
use crate::native_lock::{ACQUIRE, LockAct, TTL_MS};
use crate::op::Op;

/// A holder of the lock. Only the client at its node can renew or release the lock.
#[derive(Clone, Copy)]
struct Owner {
    number: i64,
    node: u16,
}

/// The next request of the locker.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Acquire,
    Release,
    Renew,
}

pub(super) struct Locker {
    key: SmolStr,
    nodes: u16,
    owner: Option<Owner>,
    /// The holder of the latest request for the lock.
    candidate: Owner,
    task: Task,
    wants_lock: bool,
    /// Time of the next renewal.
    due: Duration,
}

impl Locker {
    pub(super) fn new(prefix: &str, nodes: u16) -> Locker {
        Locker {
            key: format_smolstr!("{prefix}held"),
            nodes,
            owner: None,
            candidate: Owner {
                number: VALUES_ABOVE,
                node: 1,
            },
            task: Task::Renew,
            wants_lock: false,
            due: Duration::ZERO,
        }
    }

    /// Begins to pass the lock on, or to give it up.
    pub(super) fn prepare(&mut self, wants_lock: bool) {
        self.wants_lock = wants_lock;
        self.candidate.node = self.candidate.node % self.nodes + 1;

        // A client holds one lock at a time, so the rival needs another node than the owner.
        self.task = match self.owner {
            Some(owner) if !wants_lock || owner.node == self.candidate.node => Task::Release,
            _ if wants_lock => Task::Acquire,
            _ => Task::Renew,
        };
    }

    pub(super) fn is_ready(&self) -> bool {
        self.task == Task::Renew
    }

    /// Returns the request that is due.
    pub(super) fn next(&mut self, now: Duration, may_write: bool) -> Option<Request> {
        let (act, owner) = match self.task {
            Task::Acquire if may_write => {
                self.candidate.number += 1;
                (ACQUIRE, self.candidate)
            }
            Task::Release if may_write => (LockAct::Release, self.owner?),
            _ if now >= self.due => (LockAct::Renew, self.owner?),
            _ => return None,
        };

        let op = Op::Lock {
            key: self.key.clone(),
            holder: owner.number,
            act,
        };
        let node = Some(owner.node);
        Some(Request { op, node })
    }

    pub(super) fn record(&mut self, reply: &Event) {
        self.due = reply.time + Duration::from_millis(TTL_MS) / RENEWALS;

        match reply.f.as_str() {
            "acquire" if reply.kind == Kind::Ok => {
                self.owner = Some(self.candidate);
                self.task = Task::Renew;
            }
            "acquire" if self.owner.is_some() => self.task = Task::Release,
            "acquire" => self.task = Task::Renew,
            "release" => {
                self.owner = None;
                self.task = if self.wants_lock {
                    Task::Acquire
                } else {
                    Task::Renew
                };
            }
            _ if reply.error.as_deref() == Some(MISMATCH) => {
                self.owner = None;
                if self.task == Task::Release {
                    self.prepare(self.wants_lock);
                }
            }
            _ => {}
        }
    }
}
