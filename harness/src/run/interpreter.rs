//! Gives the generator's operations to workers and records what happens. Only this
//! module writes the history.

use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use checker::history::MISMATCH;
use checker::{Event, Kind, Process};
use recording::{Answer, Mark, Reply};
use serde_json::json;
use smol_str::{SmolStr, ToSmolStr};
use tokio::sync::{mpsc, oneshot, watch};
use workloads::{Context, Generator, Next, Op, ReadWriteTxn, Request};

use crate::run::histogram::Histogram;
use crate::run::worker::{Done, Job};
use cluster::Cluster;
use cluster::deployment::Pinning;
use cluster::health::orders::{self, Order};
use nemesis::Note;
use records::node::NodeId;
use records::plan::Plan;
use records::run::calls::{self, CallValue, CommandLoad};
use records::run::history::{OPEN_LOOP, Recorder};
use stdx::clock::nanos;

/// Backlog that the interpreter still catches up on when it falls behind the rate. It skips
/// operations that were due even earlier.
const MOST_DEBT: Duration = Duration::from_millis(20);

/// Times for which due operations wait for each other, in turn. Evenly spaced operations of a light load never overlap,
/// and so meet no race and fill no batch. Bursts also cost less CPU time.
const BURSTS_MS: [u64; 5] = [0, 45, 10, 0, 30];

/// Longest sleep of the interpreter. Even if no operation is due, it must flush the history and notice the end of a phase.
const LONGEST_SLEEP: Duration = Duration::from_millis(20);

/// Phase of a run: one source of operations for all workers.
pub struct Phase {
    /// Source of the operations.
    pub generator: Box<dyn Generator>,
    /// Time after which no operation begins; `None` to continue until the generator is done.
    pub until: Option<Instant>,
    /// No operation begins once any of these signals is true.
    pub stops: Vec<watch::Receiver<bool>>,
    /// Highest number of operations that begin per second; 0 for no limit.
    pub rate: f64,
    /// True if operations begin at the times that the rate sets, as soon as a client is free. False if
    /// operations that are too late are skipped.
    pub is_open: bool,
    /// Whether all events of the phase are marked as final reads.
    pub is_final: bool,
    /// Signals that the phase is over and no operation is open.
    pub finished: oneshot::Sender<()>,
}

/// Running totals, which the progress display reads.
#[derive(Default)]
pub struct Totals {
    /// Successful operations without final reads.
    pub ok: AtomicU64,
    /// Compare-and-sets that found another value.
    pub mismatches: AtomicU64,
    /// Other operations that failed.
    pub fail: AtomicU64,
    /// Operations of unknown outcome.
    pub info: AtomicU64,
    /// Latencies of the successful operations without final reads.
    pub latencies: Histogram,
    /// Set when the history cannot be written.
    pub write_failed: std::sync::atomic::AtomicBool,
}

/// Beginning or end of a call of the user's commands.
pub struct CallEvent {
    /// Number that no other open call has.
    pub slot: usize,
    /// Invocation or outcome.
    pub kind: Kind,
    /// Name of the command.
    pub name: SmolStr,
    /// Node on which it runs.
    pub node: Option<NodeId>,
    /// Number and output of the call.
    pub value: CallValue,
    /// Its end as a clause, unless it succeeded.
    pub error: Option<SmolStr>,
}

struct Worker {
    jobs: mpsc::UnboundedSender<Job>,
    process: u64,
    /// The highest process number that it has used.
    last_process: u64,
    node: NodeId,
    /// Node that gets transactions which only read.
    reader: NodeId,
    /// `None` if its client chooses among the nodes.
    pinned: Option<NodeId>,
    open: Option<Open>,
}

impl Worker {
    /// Returns a process number that no client has had. `count` is the number of processes at any one time.
    fn new_process(&mut self, count: u64) -> u64 {
        self.last_process += count;
        self.last_process
    }
}

/// One slot for the calls of the user's commands.
struct Caller {
    process: u64,
    /// The time at which its last call began, and the index of that invocation.
    since: Duration,
    invocation: u64,
}

struct Open {
    op: Op,
    process: u64,
    since: Duration,
    node: NodeId,
    is_final: bool,
    /// `None` unless a fault has ordered the operation.
    answer: Option<oneshot::Sender<orders::Answer>>,
}

/// Interpreter of a run. It owns the history until the run ends.
pub struct Interpreter {
    began: Instant,
    recorder: Recorder,
    workers: Vec<Worker>,

    callers: Vec<Caller>,
    free: VecDeque<usize>,
    /// The workers from this number on run no load. The first of them are observers, and the rest do only what a fault
    /// orders. Those of one node only read, so open writes never keep them busy. The others only write.
    first_reserve: usize,
    /// Number of observers.
    observers: usize,
    /// Ordered operations that wait for a free worker.
    ordered: VecDeque<Order>,
    totals: Arc<Totals>,
    phase: Option<Phase>,
    slot: Instant,
    pending: bool,
    /// Number of bursts so far. `None` if operations are evenly spaced.
    bursts: Option<usize>,
    /// True if each process must be one session of the database. An operation then gets a new process number unless it
    /// certainly continues the session of its worker.
    has_sessions: bool,
    /// The recording in which each invocation is marked. `None` unless the disks are recorded.
    disks: Option<Arc<recording::Recorder>>,
}

impl Interpreter {
    /// Creates an interpreter. `workers` has the job channel of each worker, and the way in which it chooses nodes.
    ///
    /// Only the first workers run the load. The cluster's observers follow, whose pace the generator sets, whatever the
    /// rate is. The others stay in reserve for ordered operations.
    pub fn new(
        plan: &Plan,
        cluster: &Cluster,
        recorder: Recorder,
        workers: Vec<(mpsc::UnboundedSender<Job>, Pinning)>,
        totals: Arc<Totals>,
    ) -> Interpreter {
        let worker = |(number, (jobs, pinning)): (usize, (_, Pinning))| Worker {
            jobs,
            process: number as u64,
            last_process: number as u64,
            node: pinning.first(),
            reader: pinning.first(),
            pinned: matches!(pinning, Pinning::Pinned(_)).then(|| pinning.first()),
            open: None,
        };
        let workers: Vec<Worker> = workers.into_iter().enumerate().map(worker).collect();

        let first_reserve = workers.len().min(plan.stimulus.concurrency);
        let observers = cluster.serving().observers().count();
        let commands = plan.stimulus.commands.as_ref();
        // A closed loop then sends its operations in bursts, at the same mean rate.
        let has_bursts = plan.is_aimed() && cluster.protocols().white_box.is_none();

        Interpreter {
            began: cluster.began(),
            recorder,
            first_reserve,
            observers,
            callers: (workers.len() as u64..)
                .take(commands.map_or(0, CommandLoad::slots))
                .map(|process| Caller {
                    process,
                    since: Duration::ZERO,
                    invocation: 0,
                })
                .collect(),
            workers,
            free: (0..first_reserve).collect(),
            ordered: VecDeque::new(),
            totals,
            phase: None,
            slot: cluster.began(),
            pending: false,
            bursts: has_bursts.then_some(0),
            has_sessions: plan.checks_sessions(),
            disks: cluster
                .recording()
                .map(|recording| recording.recorder().clone()),
        }
    }

    /// Records events until the channel `phases` closes. Returns the recorder.
    pub async fn run(
        mut self,
        mut done: mpsc::UnboundedReceiver<Done>,
        mut notes: mpsc::UnboundedReceiver<Note>,
        mut calls: mpsc::UnboundedReceiver<CallEvent>,
        mut orders: mpsc::UnboundedReceiver<Order>,
        mut phases: mpsc::UnboundedReceiver<Phase>,
    ) -> Recorder {
        loop {
            // Record completions before new invocations. Otherwise the history would show
            // operations as concurrent that were not.
            while let Ok(done) = done.try_recv() {
                self.complete(done);
            }
            while let Ok(call) = calls.try_recv() {
                self.call(call);
            }
            while let Ok(note) = notes.try_recv() {
                self.note(note);
            }
            let slot = self.dispatch();
            self.recorder.idle();
            if self.recorder.has_failed() {
                self.totals.write_failed.store(true, Relaxed);
            }

            let latest = Instant::now() + LONGEST_SLEEP;
            let wake = slot.map_or(latest, |slot| slot.min(latest));
            tokio::select! {
                biased;
                Some(done) = done.recv() => self.complete(done),
                Some(call) = calls.recv() => self.call(call),
                Some(note) = notes.recv() => self.note(note),
                Some(order) = orders.recv() => self.ordered.push_back(order),
                phase = phases.recv() => match phase {
                    Some(phase) => {
                        self.slot = Instant::now();
                        self.pending = false;
                        if phase.is_open {
                            self.note(Note {
                                f: OPEN_LOOP.into(),
                                value: json!({ "rate": phase.rate }),
                            });
                        }
                        self.phase = Some(phase);
                    }
                    None => return self.recorder,
                },
                () = tokio::time::sleep_until(wake.into()) => {
                    // No completion will end this wait of the generator.
                    if self.pending && self.free.len() == self.first_reserve {
                        self.pending = false;
                    }
                }
            }
        }
    }

    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    /// Begins all operations that are due. Returns when the next one is due;
    /// `None` if that is unknown.
    fn dispatch(&mut self) -> Option<Instant> {
        let mut phase = self.phase.take()?;
        if !phase.is_final {
            self.dispatch_orders(&mut phase);
        }

        let mut over = phase.until.is_some_and(|until| Instant::now() >= until)
            || phase.stops.iter().any(|stop| *stop.borrow());
        if !over && !phase.is_final {
            self.dispatch_observers(&mut phase);
        }

        let bursts = self.bursts.filter(|_| phase.rate > 0.0 && !phase.is_open);
        let gathering =
            Duration::from_millis(bursts.map_or(0, |count| BURSTS_MS[count % BURSTS_MS.len()]));

        if !over && bursts.is_some() {
            if Instant::now() < self.slot + gathering {
                let due = phase
                    .until
                    .into_iter()
                    .fold(self.slot + gathering, Instant::min);
                self.phase = Some(phase);
                return Some(due);
            }
            self.bursts = bursts.map(|count| count + 1);
        }

        // If all free workers are skipped, the generator waits for a busy worker.
        let mut skipped = 0;
        while !over && !self.pending && skipped < self.free.len() {
            let (now, due) = (Instant::now(), self.slot);
            if phase.rate > 0.0 {
                if self.slot > now {
                    let due = phase.until.map_or(self.slot, |until| until.min(self.slot));
                    self.phase = Some(phase);
                    return Some(due);
                }
                let next = self.slot + Duration::from_secs_f64(1.0 / phase.rate);
                self.slot = match phase.is_open {
                    true => next,
                    false => next.max(now.checked_sub(MOST_DEBT + gathering).unwrap_or(now)),
                };
            }
            let worker = self.free[0];
            match phase.generator.next(&Context {
                time: self.now(),
                worker,
            }) {
                Next::Invoke(request) => {
                    skipped = 0;
                    self.free.pop_front();
                    let due = phase.is_open.then_some(due);
                    self.invoke(&mut phase, worker, request, due);
                }
                Next::Pending => (self.pending, self.slot) = (true, due),
                Next::Skip => {
                    skipped += 1;
                    self.free.rotate_left(1);
                }
                Next::Done => over = true,
            }
        }
        if over {
            phase.until = Some(self.began);
            if self.workers.iter().all(|worker| worker.open.is_none()) {
                let _ = phase.finished.send(());
                return None;
            }
        }
        self.phase = Some(phase);
        None
    }

    fn dispatch_observers(&mut self, phase: &mut Phase) {
        let time = self.now();

        for worker in self.first_reserve..self.first_reserve + self.observers {
            if self.workers[worker].open.is_none()
                && let Next::Invoke(request) = phase.generator.next(&Context { time, worker })
            {
                self.invoke(phase, worker, request, None);
            }
        }
    }

    /// Begins the operations that a fault has ordered, whatever the rate is.
    fn dispatch_orders(&mut self, phase: &mut Phase) {
        self.ordered.retain(|order| !order.answer.is_closed());
        if self.ordered.is_empty() {
            return;
        }

        self.dispatch_to_reserve(phase, |request, pinned| {
            !request.op.may_change() && request.node.map(NodeId) == pinned
        });

        while let Some(order) = self.next_order() {
            // Any other worker needs a second client for that node, which may be a new process.
            let node = order.request.node.map(NodeId);
            let has_client = |worker: &usize| self.workers[*worker].pinned == node;
            let position = self.free.iter().position(has_client);
            let position =
                position.or_else(|| (0..self.free.len()).min_by_key(|at| self.free[*at]));
            let Some(worker) = position.and_then(|position| self.free.remove(position)) else {
                return;
            };
            self.invoke_order(phase, worker, order);
        }

        self.dispatch_to_reserve(phase, |request, pinned| {
            request.op.may_change() && pinned.is_none()
        });
    }

    /// Gives each idle worker of the reserve the oldest order that fits the node to which that worker is pinned.
    fn dispatch_to_reserve(
        &mut self,
        phase: &mut Phase,
        fits: fn(&Request, Option<NodeId>) -> bool,
    ) {
        for number in self.first_reserve + self.observers..self.workers.len() {
            let worker = &self.workers[number];
            let mut orders = self.ordered.iter();
            let position = orders.position(|order| fits(&order.request, worker.pinned));
            let position = position.filter(|_| worker.open.is_none());
            if let Some(order) = position.and_then(|position| self.ordered.remove(position)) {
                self.invoke_order(phase, number, order);
            }
        }
    }

    fn invoke_order(&mut self, phase: &mut Phase, worker: usize, order: Order) {
        self.invoke(phase, worker, order.request, None);
        if let Some(open) = &mut self.workers[worker].open {
            open.answer = Some(order.answer);
        }
    }

    /// Takes the oldest order that may begin now.
    ///
    /// A node that is cut off keeps its workers waiting. If it got all workers, no request would reach the other nodes, and
    /// they would seem to be down. So the last third of the workers goes only to nodes without an open operation.
    fn next_order(&mut self) -> Option<Order> {
        if self.free.is_empty() {
            return None;
        }
        if 3 * self.free.len() > self.first_reserve {
            return self.ordered.pop_front();
        }

        let open = self
            .workers
            .iter()
            .filter_map(|worker| worker.open.as_ref());
        let busy = Vec::from_iter(open.map(|open| Some(open.node.0)));
        let mut orders = self.ordered.iter();
        let position = orders.position(|order| !busy.contains(&order.request.node))?;
        self.ordered.remove(position)
    }

    /// Begins an operation. `due` is the time at which it should have begun, in an open loop.
    fn invoke(&mut self, phase: &mut Phase, number: usize, asked: Request, due: Option<Instant>) {
        let (op, node) = (asked.op, asked.node.map(NodeId));
        let time = self.now();
        let count = self.processes();
        let worker = &mut self.workers[number];
        let only_reads = matches!(op, ReadWriteTxn(_)) && !op.may_change();
        let own = if only_reads {
            worker.reader
        } else {
            worker.node
        };
        let asked = node.unwrap_or(own);
        let borrows_client = node.is_some() && (phase.is_final || node != worker.pinned);
        let process = if self.has_sessions && borrows_client {
            worker.new_process(count)
        } else {
            worker.process
        };
        let client = Process::Client(process);
        let event = Event {
            time,
            key: op.key().cloned(),
            node: Some(asked.to_smolstr()),
            is_final: phase.is_final,
            ..Event::new(0, client, Kind::Invoke, op.f(), op.value())
        };
        let event = self.recorder.append(event, None);
        phase.generator.update(&event);
        if let Some(disks) = &self.disks {
            disks.mark(Mark::Request(event.index));
        }
        // The send fails only if the worker has ended. Workers end with the run, and then this
        // operation no longer matters.
        let _ = worker.jobs.send(Job {
            op: op.clone(),
            node,
            is_final: phase.is_final,
            invocation: event.index,
        });
        worker.open = Some(Open {
            op,
            process,
            since: due.map_or(time, |due| due.saturating_duration_since(self.began)),
            node: asked,
            is_final: phase.is_final,
            answer: None,
        });
    }

    fn complete(&mut self, done: Done) {
        let time = self.now();
        let count = self.processes();
        let worker = &mut self.workers[done.worker];
        (worker.node, worker.reader) = (done.next_node, done.next_reader);
        let Some(open) = worker.open.take() else {
            return;
        };
        let kind = done.ending.kind;
        let is_mismatch = done.ending.error.as_deref() == Some(MISMATCH);
        let event = Event {
            index: 0,
            time,
            process: Process::Client(open.process),
            kind,
            f: open.op.f().into(),
            key: open.op.key().cloned(),
            value: done.ending.value,
            error: done.ending.error,
            node: Some(done.answered_by.unwrap_or(open.node).to_smolstr()),
            current: done.ending.current,
            entry: done.ending.entry,
            is_final: open.is_final,
        };
        let ends_process = kind == Kind::Info || self.has_sessions && done.ends_session;
        if ends_process && open.process == worker.process {
            // Continue under a new client number. The old client's operation may still
            // take effect at any time.
            worker.process = worker.new_process(count);
        }
        let total = match kind {
            Kind::Ok if open.is_final => None,
            Kind::Ok => {
                let took = time.saturating_sub(open.since);
                self.totals.latencies.add(nanos(took));
                Some(&self.totals.ok)
            }
            Kind::Fail if is_mismatch => Some(&self.totals.mismatches),
            Kind::Fail => Some(&self.totals.fail),
            _ => Some(&self.totals.info),
        };
        if let Some(total) = total {
            total.fetch_add(1, Relaxed);
        }
        if done.worker < self.first_reserve {
            self.free.push_back(done.worker);
        }
        self.pending = false;
        let event = self.recorder.append(event, done.ending.revision);
        if let Some(phase) = &mut self.phase {
            phase.generator.update(&event);
        }

        // The fault may have gone on without the answer.
        if let Some(answer) = open.answer {
            let error = event.error.as_deref().unwrap_or_default();
            let _ = answer.send((kind == Kind::Ok).then_some(()).ok_or_else(|| error.into()));
        }
    }

    /// Returns the number of processes at any one time.
    fn processes(&self) -> u64 {
        (self.workers.len() + self.callers.len()) as u64
    }

    fn call(&mut self, call: CallEvent) {
        let (time, count) = (self.now(), self.processes());
        let Caller {
            process,
            since,
            invocation,
        } = &mut self.callers[call.slot];
        let event = Event {
            time,
            error: call.error,
            node: Some(
                call.node
                    .map_or(calls::HOST.into(), |node| node.to_smolstr()),
            ),
            ..Event::new(
                0,
                Process::Client(*process),
                call.kind,
                &call.name,
                json!(call.value),
            )
        };
        let index = self.recorder.append(event, None).index;
        if call.kind == Kind::Invoke {
            *invocation = index;
        }
        if let Some(disks) = &self.disks {
            disks.mark(mark_of_call(call.kind, *invocation));
        }

        let total = match call.kind {
            Kind::Invoke => {
                *since = time;
                return;
            }
            Kind::Ok => {
                self.totals.latencies.add(nanos(time - *since));
                &self.totals.ok
            }
            Kind::Fail => &self.totals.fail,
            Kind::Info => {
                *process += count;
                &self.totals.info
            }
        };
        total.fetch_add(1, Relaxed);
    }

    fn note(&mut self, note: Note) {
        let event = Event {
            time: self.now(),
            ..Event::new(0, Process::Nemesis, Kind::Info, &note.f, note.value)
        };
        self.recorder.append(event, None);
    }
}

/// A call that succeeds has acknowledged all its work.
fn mark_of_call(kind: Kind, invocation: u64) -> Mark {
    let answer = match kind {
        Kind::Invoke => return Mark::Request(invocation),
        Kind::Ok => Answer::Write,
        Kind::Fail | Kind::Info => Answer::Error,
    };
    Mark::Reply(Reply {
        invocation,
        answer,
        watched: None,
    })
}
