//! Observers are clients that keep using the database's promises while the workload is stopped.
//!
//! | for each node | what it does |
//! |---|---|
//! | a watcher | follows the keys of the workload `watch` |
//! | a holder | renews a lease |
//! | some readers | ask for the newest write of a sequence, while that node is paused or cut off |
//!
//! In a mix, one further observer renews a lock, if the database has locks of its own.
//!
//! A write often frees a stuck node. So on a quiet cluster, observers write only before the first step of a sequence.
//! Their keys belong to the workloads `watch`, `lease` and `native-lock` and to the lasting writes, whose checks judge the
//! answers.

mod holder;
mod locker;
#[cfg(test)]
mod tests;

use std::time::Duration;

use checker::{Event, Kind};
use smol_str::{SmolStr, format_smolstr};

use crate::generator::{Open, Request};
use crate::lease::Lease;
use crate::native_lock::NativeLock;
use crate::op::{Act, ConditionalTxn, Op, Transaction};
use crate::watch::{self, Watch};
use crate::{Load, Workload, lasting, mix};
use holder::Holder;
use locker::Locker;

/// Values are between those of lasting writes and those of ordered writes.
const VALUES_ABOVE: i64 = 1_800_000_000;

/// Time between two requests of a watcher, and between two reads at a silent node.
const PAUSE: Duration = Duration::from_millis(300);

/// Most reads that are open at a silent node. Together they cover the usual time limit of an operation.
const READERS: usize = 3;

/// Number of renewals within one time to live.
const RENEWALS: u32 = 3;

/// Whether observers hold leases and a lock during a sequence.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Leases {
    /// They do.
    #[default]
    Always,
    /// They do unless the database writes each renewal to its log. Otherwise they give up their leases and their lock
    /// before the first step, because an expiry would be a write.
    UnlessLogged,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Period {
    #[default]
    OutsideSequence,
    Preparation,
    Steps,
}

/// The job of one worker.
enum Observer {
    Watcher(Watcher),
    /// Changes a watched key before each sequence.
    Writer,
    Holder(Holder),
    Locker(Locker),
    Reader(u16),
}

struct Watcher {
    node: u16,
    /// Revision at which it resumes.
    from: u64,
    /// Number of failures in a row.
    failures: u32,
    /// Time of its next request. Zero until the first request has ended.
    due: Duration,
}

impl Watcher {
    fn record(&mut self, reply: &Event, newest: u64) {
        self.due = reply.time + PAUSE;

        if reply.kind == Kind::Ok {
            self.failures = 0;
            self.from = watch::last_revision(reply).map_or(self.from, |last| last + 1);
            return;
        }

        // The first failure may be a lost connection. After that, the revision may have been compacted.
        self.failures += 1;
        if self.failures > 1 {
            self.from = self.from.max(newest);
        }
    }
}

/// The observers of a run. Each needs a worker of its own, and all their requests name a node.
#[derive(Default)]
pub struct Observers {
    all: Vec<Observer>,
    /// The number of the observer of each open operation.
    open: Open<usize>,
    period: Period,
    leases: Leases,
    are_renewals_logged: bool,
    /// True while a step counts messages.
    are_renewals_suspended: bool,
    /// Beginning of the watched keys.
    watched: SmolStr,
    /// True until the writer's change for the present sequence has ended.
    is_change_due: bool,
    changes: i64,
    /// Revision of the newest acknowledged transaction.
    newest_revision: u64,
    newest_key: Option<SmolStr>,
    /// Each silent node, with the time of its next read.
    silent: Vec<(u16, Duration)>,
}

impl Observers {
    /// Returns the observers that the checks of a workload can judge.
    pub fn of(workload: &dyn Workload, load: &Load) -> Observers {
        let mut observers = Observers::default();

        if let Some(prefix) = mix::prefix_in(workload, &Watch, load) {
            observers.watched = format_smolstr!("{prefix}{}", watch::PREFIX);
            observers.all.push(Observer::Writer);
            observers.all.extend((1..=load.nodes).map(|node| {
                Observer::Watcher(Watcher {
                    node,
                    from: watch::FIRST,
                    failures: 0,
                    due: Duration::ZERO,
                })
            }));
        }
        if let Some(prefix) = mix::prefix_in(workload, &Lease, load) {
            let holders = (1..=load.nodes).map(|node| Holder::new(&prefix, node, load.nodes));
            observers.all.extend(holders.map(Observer::Holder));
        }
        if workload.name() == mix::NAME && NativeLock.verbs().iter().all(|verb| load.speaks(verb)) {
            let locker = Locker::new(&mix::prefix(&NativeLock), load.nodes);
            observers.all.push(Observer::Locker(locker));
        }
        observers
    }

    /// Adds readers for so many nodes.
    pub fn add_readers(&mut self, nodes: u16) {
        let readers = (1..=nodes).flat_map(|node| [node; READERS]);
        self.all.extend(readers.map(Observer::Reader));
    }

    /// Returns the number of workers that the observers need.
    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// Lets the observers write what the next sequence needs, until [`Observers::begin_steps`].
    pub fn prepare(&mut self, leases: Leases) {
        self.period = Period::Preparation;
        self.leases = leases;
        self.is_change_due = true;

        let wants_leases = self.wants_leases();
        for observer in &mut self.all {
            match observer {
                Observer::Holder(holder) => holder.prepare(),
                Observer::Locker(locker) => locker.prepare(wants_leases),
                Observer::Watcher(_) | Observer::Writer | Observer::Reader(_) => {}
            }
        }
    }

    /// Returns true if the preparation is complete.
    pub fn are_ready(&self) -> bool {
        self.all.iter().all(|observer| match observer {
            Observer::Writer => !self.is_change_due,
            Observer::Holder(holder) => holder.is_ready(self.wants_leases()),
            Observer::Locker(locker) => locker.is_ready(),
            Observer::Watcher(_) | Observer::Reader(_) => true,
        })
    }

    /// Ends the preparation.
    pub fn begin_steps(&mut self) {
        self.period = Period::Steps;
    }

    /// Suspends or resumes the renewals, which are messages too.
    pub fn suspend_renewals(&mut self, are_suspended: bool) {
        self.are_renewals_suspended = are_suspended;
    }

    /// Names the nodes that get reads from now on.
    pub fn set_silent(&mut self, nodes: impl Iterator<Item = u16>) {
        self.silent = nodes.map(|node| (node, Duration::ZERO)).collect();
    }

    /// Stops all requests that could free a stuck node. Call it before the last heal of a sequence.
    pub fn end_steps(&mut self) {
        self.period = Period::OutsideSequence;
        self.are_renewals_suspended = false;
        self.silent.clear();
    }

    fn wants_leases(&self) -> bool {
        self.leases == Leases::Always || !self.are_renewals_logged
    }

    /// Returns true once each watch has had the time to open, so that it gets a change as news and not as history.
    fn have_watches_begun(&self) -> bool {
        !self
            .all
            .iter()
            .any(|observer| matches!(observer, Observer::Watcher(watcher) if watcher.due.is_zero()))
    }

    /// Returns the next request of the idle observer with this number, if a request is due.
    pub fn next(&mut self, number: usize, now: Duration, is_quiet: bool) -> Option<Request> {
        let is_preparing = self.period == Period::Preparation;
        let may_write = is_preparing || !is_quiet;
        let may_renew = !self.are_renewals_suspended
            && (may_write || self.period == Period::Steps || !self.are_renewals_logged);

        if let Observer::Locker(locker) = self.all.get_mut(number)? {
            let request = may_renew.then(|| locker.next(now, may_write))??;
            self.open.ask(number);
            return Some(request);
        }

        let (op, node) = match self.all.get(number)? {
            Observer::Watcher(watcher) if now >= watcher.due => {
                let prefix = self.watched.clone();
                let from = watcher.from;
                (Op::Watch { prefix, from }, watcher.node)
            }
            Observer::Writer if is_preparing && self.is_change_due && self.have_watches_begun() => {
                (self.change(), 1)
            }
            Observer::Holder(holder) if self.wants_leases() => (
                holder.hold(now, may_write).filter(|_| may_renew)?,
                holder.node,
            ),
            Observer::Holder(holder) if may_write => (holder.revoke()?, holder.node),
            &Observer::Reader(node) => (self.read(node, now)?, node),
            _ => return None,
        };

        self.open.ask(number);
        let node = Some(node);
        Some(Request { op, node })
    }

    fn change(&mut self) -> Op {
        self.changes += 1;
        let key = format_smolstr!("{}-observed", self.watched);

        ConditionalTxn(Transaction {
            then: vec![Act::Put(key, VALUES_ABOVE + self.changes)],
            ..Transaction::default()
        })
    }

    fn read(&mut self, node: u16, now: Duration) -> Option<Op> {
        let key = self.newest_key.clone()?;
        let mut silent = self.silent.iter_mut();
        let (_, due) = silent.find(|(silent, due)| *silent == node && *due <= now)?;

        *due = now + PAUSE;
        Some(Op::Read { key })
    }

    /// Notes an event of any client.
    pub fn update(&mut self, event: &Event) {
        if event.kind == Kind::Ok {
            match event.f.as_str() {
                "txn" => {
                    let revision = event.value[1].as_u64().unwrap_or_default();
                    self.newest_revision = self.newest_revision.max(revision);
                }
                "write" | "delete" if event.key.as_deref().is_some_and(lasting::is_key) => {
                    self.newest_key.clone_from(&event.key);
                }
                "keep-alive" | "renew" => self.are_renewals_logged |= event.entry.is_some(),
                _ => {}
            }
        }

        match self.open.end(event).map(|number| &mut self.all[number]) {
            Some(Observer::Watcher(watcher)) => watcher.record(event, self.newest_revision),
            Some(Observer::Writer) => self.is_change_due = false,
            Some(Observer::Holder(holder)) => {
                let is_silent = |node| self.silent.iter().any(|(silent, _)| *silent == node);
                holder.record(event, is_silent);
            }
            Some(Observer::Locker(locker)) => locker.record(event),
            Some(Observer::Reader(_)) | None => {}
        }
    }
}
