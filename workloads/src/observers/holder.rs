//! The observer that holds a lease, and renews it for as long as the database lets it.

use std::time::Duration;

use checker::{Event, Kind};
use smol_str::{SmolStr, format_smolstr};

use super::{RENEWALS, VALUES_ABOVE};
use crate::lease;
use crate::op::{LeaseAct, NO_LEASE, Op};

/// Time to live that a holder asks for. It is short, so that many faults outlast it.
const TTL_MS: u64 = 1000;

/// Time after which a holder repeats a request that has failed.
const RETRY: Duration = Duration::from_millis(100);

pub(super) struct Holder {
    /// Node that gets its next request.
    pub(super) node: u16,
    /// Node at which it begins each sequence.
    home: u16,
    nodes: u16,
    prefix: SmolStr,
    /// Number of leases that it has given up. Each lease has a key of its own.
    generation: u32,
    lease: SmolStr,
    ttl: Duration,
    task: Task,
    due: Duration,
    /// True if it has found its key since the last preparation.
    has_read: bool,
}

/// What a holder does next.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Task {
    Grant,
    Put,
    Renew,
    Read,
}

impl Holder {
    pub(super) fn new(prefix: &str, home: u16, nodes: u16) -> Holder {
        Holder {
            node: home,
            home,
            nodes,
            prefix: prefix.into(),
            generation: 0,
            lease: SmolStr::default(),
            ttl: Duration::ZERO,
            task: Task::Grant,
            due: Duration::ZERO,
            has_read: false,
        }
    }

    /// Lets it find out at once whether its lease has survived the last sequence.
    pub(super) fn prepare(&mut self) {
        self.node = self.home;
        self.due = Duration::ZERO;
        self.has_read = false;
    }

    pub(super) fn is_ready(&self, wants_lease: bool) -> bool {
        if wants_lease {
            self.has_read
        } else {
            self.task == Task::Grant
        }
    }

    /// Returns the operation that is due to get or to keep a lease.
    pub(super) fn hold(&self, now: Duration, may_write: bool) -> Option<Op> {
        let lease = self.lease.clone();
        let act = match self.task {
            _ if now < self.due => return None,
            Task::Grant | Task::Put if !may_write => return None,
            Task::Read => return Some(Op::Read { key: self.key() }),
            Task::Grant => LeaseAct::Grant { ttl_ms: TTL_MS },
            Task::Put => {
                let value = VALUES_ABOVE - i64::from(self.home);
                LeaseAct::Put { lease, value }
            }
            Task::Renew => LeaseAct::KeepAlive { lease },
        };
        let key = self.key();
        Some(Op::Lease { key, act })
    }

    /// Returns the operation that ends its lease. `None` if it has no lease.
    pub(super) fn revoke(&self) -> Option<Op> {
        let lease = self.lease.clone();
        (self.task != Task::Grant).then(|| Op::Lease {
            key: self.key(),
            act: LeaseAct::Revoke { lease },
        })
    }

    fn key(&self) -> SmolStr {
        format_smolstr!("{}held{}-{}", self.prefix, self.home, self.generation)
    }

    pub(super) fn record(&mut self, reply: &Event, is_silent: impl Fn(u16) -> bool) {
        let is_ok = reply.kind == Kind::Ok;
        let is_gone = reply.error.as_deref() == Some(NO_LEASE);

        // It stays even with a silent node until a request fails, because a deposed leader may still renew leases.
        if !is_ok && !is_gone {
            let mut others = (0..self.nodes).map(|step| (self.node + step) % self.nodes + 1);
            self.node = others.find(|node| !is_silent(*node)).unwrap_or(self.node);
            self.due = reply.time + RETRY;
        }

        match (reply.f.as_str(), lease::granted(reply)) {
            ("grant", Some((lease, ttl))) => {
                self.lease = lease;
                self.ttl = ttl;
                self.task = Task::Put;
            }
            ("put", _) if is_ok => self.task = Task::Renew,
            ("keep-alive", _) if is_ok && !self.has_read => self.task = Task::Read,
            ("keep-alive", _) if is_ok => self.due = reply.time + self.ttl / RENEWALS,
            ("keep-alive", _) if !is_gone => {}
            ("read", _) if !is_ok || !reply.value.is_null() => {
                self.has_read = is_ok;
                self.task = Task::Renew;
            }
            _ => {
                self.generation += 1;
                self.task = Task::Grant;
                self.has_read = false;
            }
        }
    }
}
