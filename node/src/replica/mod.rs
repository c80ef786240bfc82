//! One replica without I/O: Raft core, state machine and waiting requests. The inputs contain the
//! time, and the outputs are plain values.
//!
//! The driver runs the replica with sockets, a disk and a clock. A simulator runs the same code
//! without them. Both pass any number of inputs to the replica and then call
//! [`Replica::finish_turn`].
//!
//! After that, they carry out the work that [`Replica::take_work`] returns, and start with the disk
//! writes. Some messages must not leave before their write is on disk. The replica keeps these back
//! until [`Replica::on_persisted`].

mod admin;
mod clock;
mod early_ack;
mod evidence;
mod failure;
mod job;
mod membership;
mod perform;
mod status;
mod waiters;

use std::collections::{BTreeMap, VecDeque};
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub use failure::{Failure, ReadMode};
pub use job::{Finished, Job};
pub use membership::Members;
pub use status::{Follower, Status};

use self::waiters::{ReplyTo, Stage, Waiter, Waiters};
use crate::events::{Event, Events};
use crate::kv::{Answer, Command, Machine, Query, Token, Written};
use crate::raft::{
    Configured, Core, Index, Input, LogId, Message, NodeId, Outdated, Promise, RequestId, Role,
    Time, Write,
};
use crate::storage::Durable;
use crate::transport::{self, ForwardReply, Outgoing, Payload};

/// Time after which a request that found no leader is tried again. A new leader triggers this
/// earlier.
const PARKED: Duration = Duration::from_millis(50);

/// Callback for a reply. If the node stops, it drops the callback without calling it.
pub type Reply<T> = Box<dyn FnOnce(T) + Send>;

/// The parts of a new replica.
pub struct Parts {
    /// The Raft core.
    pub core: Core,
    /// The state machine, restored from the snapshot with which the core was created.
    pub machine: Machine,
    /// Maximum number of entries between two snapshots. The node takes a snapshot earlier if the
    /// log has outgrown the last one. 0 disables snapshots.
    pub snapshot_every: u64,
    /// Number of times that this node has started.
    pub incarnation: u64,
    /// Maximum time that a request waits for its reply.
    pub request_timeout: Duration,
    /// Handle with which the replica records its events.
    pub events: Events,
}

/// Work for the driver, which carries it out in the order of the fields.
#[derive(Debug, Default)]
pub struct Work {
    /// Disk writes, in the order of their tickets.
    pub writes: Vec<Write>,
    /// Messages to peers, in order.
    pub messages: Vec<(NodeId, Outgoing)>,
    /// Jobs for another thread. The driver passes their results to [`Replica::on_finished`], at any
    /// time.
    pub jobs: Vec<Job>,
    /// Memory to free on another thread, because that takes long.
    pub outdated: Vec<Outdated>,
    /// Lines for the log output of the node.
    pub lines: Vec<String>,
    /// The new configuration, if it changed. The driver then connects to its members and accepts
    /// their connections.
    pub configured: Option<Configured>,
}

/// A replica, with its state and its waiting requests.
pub struct Replica {
    id: NodeId,
    core: Core,
    machine: Machine,
    /// The last entry that the state machine applied.
    applied: LogId,
    snapshot_every: u64,
    /// Requests for a snapshot. Each waits for a snapshot that covers its index.
    snapshots_asked: Vec<(Index, Reply<Index>)>,
    /// Size of the entries that were applied since the last snapshot was started, in bytes.
    applied_bytes: usize,
    /// True while a job encodes a snapshot of an earlier state.
    freezing: bool,
    restoring: Option<job::Restoring>,
    waiters: Waiters,
    /// Messages that wait until their write is on disk, in the order of tickets.
    promises: VecDeque<Promise>,
    incarnation: u64,
    disk_full: bool,
    role: Role,
    leader: Option<NodeId>,
    /// Requests that found no leader. They are tried again when there is a new leader, or at
    /// `parked_until`.
    parked: Vec<RequestId>,
    parked_until: Option<Time>,
    /// Id of the last request that each peer forwarded. These ids increase, so the replica can
    /// detect repeated frames.
    last_forwarded: BTreeMap<NodeId, RequestId>,
    clock: clock::Clock,
    ahead: early_ack::Ahead,
    evidence: evidence::Evidence,
    changing: Vec<membership::Changing>,
    work: Work,
}

impl Replica {
    /// Creates a replica for a node that has just started.
    pub fn new(parts: Parts) -> Replica {
        let status = parts.core.status();
        let ahead = early_ack::Ahead::new(parts.core.replication());
        Replica {
            ahead,
            evidence: evidence::Evidence::new(parts.events, parts.core.position()),
            id: status.id,
            role: status.role,
            leader: status.leader,
            core: parts.core,
            machine: parts.machine,
            applied: status.snapshot,
            snapshot_every: parts.snapshot_every,
            snapshots_asked: Vec::new(),
            applied_bytes: 0,
            freezing: false,
            restoring: None,
            waiters: Waiters::new(parts.request_timeout, parts.incarnation),
            promises: VecDeque::new(),
            incarnation: parts.incarnation,
            disk_full: false,
            parked: Vec::new(),
            parked_until: None,
            last_forwarded: BTreeMap::new(),
            clock: clock::Clock::default(),
            changing: Vec::new(),
            work: Work::default(),
        }
    }

    /// Returns the Raft core.
    pub fn core(&self) -> &Core {
        &self.core
    }

    /// Returns the state machine with the committed state.
    pub fn machine(&self) -> &Machine {
        &self.machine
    }

    /// Returns the state for reads. On a leader that replies before the commit, it is ahead of
    /// [`Replica::machine`].
    pub fn answering(&self) -> &Machine {
        self.ahead.state().unwrap_or(&self.machine)
    }

    /// Returns the role, as of the last [`Replica::finish_turn`].
    pub fn role(&self) -> Role {
        self.role
    }

    /// Returns the number of requests that wait for a reply.
    pub fn waiting(&self) -> usize {
        self.waiters.len()
    }

    /// Returns the status of the node. `clock_ms` is the wall clock in milliseconds since 1970.
    pub fn status(&self, clock_ms: f64) -> Status {
        Status::new(
            self.core.status(),
            &self.machine,
            self.incarnation,
            self.waiters.len(),
            self.disk_full,
            clock_ms,
            self.ahead.state().map(Machine::applied),
        )
    }

    /// Returns when to call [`Replica::finish_turn`] if no input comes first.
    pub fn wake(&mut self, now: Time) -> Time {
        let clock_due = self.clock_due(now);
        [
            self.waiters.next_deadline(),
            self.parked_until,
            clock_due,
            self.changes_due(),
        ]
        .into_iter()
        .flatten()
        .fold(self.core.deadline(), Time::min)
    }

    /// Processes the results of the inputs so far. Call it once after any number of inputs, and at
    /// the time that [`Replica::wake`] returns.
    pub fn finish_turn(&mut self, now: Time) {
        let mut has_ticked = now >= self.core.deadline();
        if has_ticked {
            self.step(now, Input::Tick);
        }
        if self.parked_until.is_some_and(|until| now >= until) {
            self.unpark(now);
        }
        if self.clock_due(now).is_some_and(|due| now >= due) {
            self.write_clock(now);
        }
        loop {
            let ready = self.core.take_ready();
            self.tell_position();
            let leader_changed = self.perform(now, ready);
            self.take_snapshot();
            if leader_changed && !self.parked.is_empty() {
                self.unpark(now);
            } else if !has_ticked && now >= self.core.deadline() {
                // The core knows only the time of its last input. It has postponed entries that are due by now.
                self.step(now, Input::Tick);
                has_ticked = true;
            } else {
                break;
            }
        }
        self.give_up_changes(now);
        // Timeouts come last. By now, a write from this turn is in the log, and its waiter is
        // marked accordingly. Earlier, the client would get the false report that the write was
        // certainly not applied.
        for waiter in self.waiters.expired(now) {
            let failure = waiter.timeout();
            self.fail(waiter, failure);
        }
    }

    /// Returns the number of reads and writes that wait for their reply.
    pub fn open_requests(&self) -> usize {
        self.waiters.len()
    }

    /// Returns the work for the driver and removes it from the replica.
    pub fn take_work(&mut self) -> Work {
        std::mem::take(&mut self.work)
    }

    /// Handles the report that writes are on disk, and sends the messages that waited for them.
    /// Messages of an earlier term are dropped. Another leader may have replaced their entries in
    /// memory, and then these entries never were on disk.
    pub fn on_persisted(&mut self, now: Time, proof: Durable) {
        while let Some(promise) = self.promises.pop_front() {
            match promise.release(&proof) {
                Ok(message) if message.term < self.core.term() => {}
                Ok(message) => self.say(message),
                Err(promise) => {
                    self.promises.push_front(promise);
                    break;
                }
            }
        }
        self.step(now, Input::Persisted(proof));
    }

    /// Handles a change of the disk. `full` is true if the disk has no space, and false if it has
    /// space again.
    pub fn on_disk_full(&mut self, now: Time, full: bool) {
        self.disk_full = full;
        self.step(now, Input::DiskFull(full));
    }

    /// Handles a message from a peer, or the report that a message could not be sent.
    pub fn on_peer(&mut self, now: Time, event: transport::Event) {
        match event {
            transport::Event::Received {
                from,
                term,
                payload,
            } => match payload {
                Payload::Raft(body) => {
                    let to = self.id;
                    let message = Message {
                        from,
                        to,
                        term,
                        body,
                    };
                    self.step(now, Input::Message(message));
                }
                Payload::Forward(forward) => {
                    let last = self.last_forwarded.entry(from).or_insert(RequestId(0));
                    if forward.id <= *last {
                        return;
                    }
                    *last = forward.id;
                    let node = from;
                    let id = forward.id;
                    self.propose(now, forward.command, false, ReplyTo::Peer { node, id });
                }
                Payload::ForwardReply(reply) => self.on_forward_reply(now, reply),
                // The transport handles greetings.
                Payload::Hello(_) => {}
            },
            transport::Event::NotSent(name) => {
                if let Some(id) = self.waiters.forwarded(name) {
                    self.park(now, id);
                }
            }
        }
    }

    fn on_forward_reply(&mut self, now: Time, reply: ForwardReply) {
        // `None` if the request has timed out, or if an earlier process of this node sent it.
        let Some(id) = self.waiters.forwarded(reply.id) else {
            return;
        };
        match reply.result {
            // The peer was no longer the leader when the request arrived, and did nothing.
            Err(Failure::NotLeader { .. }) => self.park(now, id),
            result => {
                if let Some(Waiter::Write { reply, .. }) = self.waiters.remove(id) {
                    self.answer(reply, result);
                }
            }
        }
    }

    /// Proposes a client's command. `token` identifies repetitions of the command. A follower
    /// passes the command to the leader only if `forward` is true.
    pub fn write(
        &mut self,
        now: Time,
        command: &Command,
        token: Option<Token>,
        forward: bool,
        reply: Reply<Result<Written, Failure>>,
    ) {
        let command = command.encode_in(token).into();
        self.propose(now, command, forward, ReplyTo::Client(reply));
    }

    /// Answers a client's read.
    pub fn read(
        &mut self,
        now: Time,
        query: Query,
        mode: ReadMode,
        reply: Reply<Result<Answer, Failure>>,
    ) {
        match mode {
            ReadMode::Stale => reply(Ok(self.machine.answer(&query))),
            ReadMode::LeaderOnly if self.role != Role::Leader => {
                let leader = self.leader;
                reply(Err(Failure::NotLeader { leader }));
            }
            ReadMode::Linearizable | ReadMode::LeaderOnly => {
                let forward = mode == ReadMode::Linearizable;
                let waiter = Waiter::Read {
                    query,
                    forward,
                    reply,
                };
                let id = self.waiters.insert(now, waiter);
                self.record(|| Event::ReadBegin { id: id.0 });
                self.step(now, Input::Read { id });
            }
        }
    }

    fn propose(&mut self, now: Time, command: Arc<[u8]>, forward: bool, reply: ReplyTo) {
        let waiter = Waiter::Write {
            command,
            forward,
            stage: Stage::Here,
            reply,
        };
        let id = self.waiters.insert(now, waiter);
        self.submit(now, id);
    }

    /// Passes a request to the core, for the first time or again.
    fn submit(&mut self, now: Time, id: RequestId) {
        match self.waiters.get(id) {
            Some(Waiter::Write { command, .. }) => {
                let command = command.clone();
                if let Some(command) = self.decide(id, command) {
                    self.step(now, Input::Propose { id, command });
                }
            }
            Some(Waiter::Read { .. }) => self.step(now, Input::Read { id }),
            None => {}
        }
    }

    /// Keeps a request for another attempt, because there is no leader now.
    fn park(&mut self, now: Time, id: RequestId) {
        self.parked.push(id);
        if self.parked_until.is_none() {
            self.parked_until = Some(now + PARKED);
        }
    }

    fn unpark(&mut self, now: Time) {
        self.parked_until = None;
        for id in std::mem::take(&mut self.parked) {
            self.submit(now, id);
        }
    }
}

impl fmt::Debug for Replica {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Replica")
            .field("id", &self.id)
            .field("role", &self.role)
            .field("applied", &self.applied)
            .finish_non_exhaustive()
    }
}
