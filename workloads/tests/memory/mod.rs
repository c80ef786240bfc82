//! A database in memory with simulated time, and its faulty doubles. A run of thousands of operations
//! takes milliseconds and starts no process.

#![allow(dead_code)]

pub mod database;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use checker::{Event, History, Kind, Process, Valid, Verdict};
use database::{Database, Mistake, Refused};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};
use workloads::final_reads::FinalReads;
use workloads::ledger::Ledger;
use workloads::{
    Change, ConditionalReply, ConditionalTxn, Context, Generator, Load, NO_LEASE, Next, Op,
    ReadWriteReply, ReadWriteTxn, Reply, Request, Step, VERBS, Workload,
};

/// Time after which a client gives up, in microseconds.
const TIMEOUT: u64 = 1_000_000;

/// A run in memory.
#[derive(Clone, Debug)]
pub struct World {
    pub settings: Load,
    pub mistake: Mistake,
    pub clients: usize,
    /// Number of operations before the final reads.
    pub operations: usize,
    /// Share of the operations that reach the database only after the client has given up, as if a
    /// node had been paused.
    pub late: f64,
    /// Share of the operations that take effect, and whose reply is lost.
    pub lost: f64,
    /// How each node answers final reads. Nodes beyond the list answer at once.
    pub nodes: Vec<Node>,
    /// True if the final reads compare all nodes.
    pub compares: bool,
    pub has_lasting_writes: bool,
    /// Periods in microseconds in which a third of the clients use a copy of the database, which is then dropped.
    pub splits: Vec<Range<u64>>,
}

/// Behaviour of a node during the final reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Node {
    Answers,
    Refuses,
    Hangs,
    /// Answers only for a third of the keys, which no other node has.
    HasShard,
    /// Takes so many microseconds for each read, and does one after the other, even if its client has given up.
    Slow(u64),
    /// Shows the state of 100 revisions ago, until so many microseconds of final reads have passed.
    Lags(u64),
    /// Shows that old state only after so many microseconds, as a deposed leader that drops its last writes.
    RollsBack(u64),
}

/// Time that a missing write gets to turn up.
const WAIT: Duration = Duration::from_secs(15);

impl World {
    pub fn new(mistake: Mistake, seed: u64) -> World {
        World {
            settings: Load {
                nodes: 3,
                seed,
                verbs: VERBS.map(String::from).to_vec(),
                ..Load::USUAL
            },
            mistake,
            clients: 10,
            operations: 5000,
            late: 0.0,
            lost: 0.0,
            nodes: Vec::new(),
            compares: false,
            has_lasting_writes: false,
            splits: Vec::new(),
        }
    }

    /// Runs a workload and returns its history.
    pub fn run(&self, workload: &dyn Workload) -> History {
        self.run_with_database(workload).0
    }

    /// Runs a workload. Returns its history, and the database as it is at the end.
    pub fn run_with_database(&self, workload: &dyn Workload) -> (History, Database) {
        let mut run = Run {
            world: self,
            rng: StdRng::seed_from_u64(self.settings.seed ^ 0xda7a),
            database: Database::new(self.mistake),
            deposed: None,
            events: Vec::new(),
            queue: BinaryHeap::new(),
            jobs: BTreeMap::new(),
            processes: (0..self.clients as u64).collect(),
            now: 0,
            is_final: false,
            healed: 0,
            busy_until: 0,
        };
        let mut generator = workload.generator(&self.settings);
        if self.has_lasting_writes {
            generator = workloads::lasting::beside(generator, &self.settings);
        }
        run.phase(&mut *generator, self.operations);
        (run.is_final, run.healed) = (true, run.now);
        let mut ledger = Ledger::default();
        run.events.iter().for_each(|event| ledger.record(event));
        let named = workload.final_reads(&self.settings);
        let mut reads = FinalReads::new(ledger, named, self.settings.nodes, WAIT);
        if self.compares {
            reads = reads.until_nodes_agree(WAIT).at_every_node();
        }
        let mut pause = Some(Duration::ZERO);
        while let Some(length) = pause {
            run.now += length.as_micros() as u64;
            run.phase(&mut reads, usize::MAX);
            pause = reads.next_round(Duration::from_micros(run.now));
        }
        let history = History::new(run.events).expect("the events fit together");
        (history, run.database)
    }

    /// Runs a workload and returns its worst verdict.
    pub fn judge(&self, workload: &dyn Workload) -> Verdict {
        let history = self.run(workload);
        let verdicts = workload
            .checkers()
            .into_iter()
            .map(|one| one.check(&history));
        let worst = verdicts.max_by_key(|verdict| verdict.valid);
        worst.expect("each workload has a checker")
    }

    pub fn is(&self, workload: &dyn Workload, wanted: Valid) {
        let verdict = self.judge(workload);
        assert_eq!(
            verdict.valid,
            wanted,
            "{} on {:?}, seed {}: {}\n{:?}",
            workload.name(),
            self.mistake,
            self.settings.seed,
            verdict.summary,
            verdict.violations.first().map(|one| &one.explanation)
        );
    }
}

/// Returns a number that depends only on the keys of a read.
fn shard(read: &Op) -> usize {
    format!("{read:?}").bytes().map(usize::from).sum()
}

/// What happens to an operation next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum What {
    /// The worker is free.
    Free(usize),
    /// The transaction begins, and sees what is committed.
    Begin(u64),
    /// The operation takes effect.
    Apply(u64),
    /// The client gets the reply, or gives up.
    End(u64),
}

struct Job {
    worker: usize,
    op: Op,
    node: Option<u16>,
    behaviour: Node,
    snapshot: u64,
    result: Option<Result<Reply, Refused>>,
}

struct Run<'a> {
    world: &'a World,
    rng: StdRng,
    database: Database,
    /// The copy of the present split.
    deposed: Option<Database>,
    events: Vec<Event>,
    queue: BinaryHeap<Reverse<(u64, What)>>,
    jobs: BTreeMap<u64, Job>,
    processes: Vec<u64>,
    now: u64,
    is_final: bool,
    /// Time at which the final reads began.
    healed: u64,
    /// Time at which the slow nodes have done their reads.
    busy_until: u64,
}

impl Run<'_> {
    fn phase(&mut self, generator: &mut dyn Generator, operations: usize) {
        let (mut left, mut number) = (operations, self.events.len() as u64);
        for worker in 0..self.world.clients {
            self.queue.push(Reverse((self.now, What::Free(worker))));
        }
        let mut waiting = Vec::new();
        while let Some(Reverse((now, what))) = self.queue.pop() {
            self.now = now.max(self.now);
            match self.world.splits.iter().any(|one| one.contains(&self.now)) && !self.is_final {
                true => _ = self.deposed.get_or_insert_with(|| self.database.clone()),
                false => self.deposed = None,
            }
            match what {
                What::Free(_) if left == 0 => {}
                What::Free(worker) => {
                    let time = Duration::from_micros(self.now);
                    match generator.next(&Context { time, worker }) {
                        Next::Invoke(request) => {
                            left -= 1;
                            number += 1;
                            self.invoke(generator, number, worker, request);
                        }
                        Next::Pending | Next::Skip => waiting.push(worker),
                        Next::Done => left = 0,
                    }
                }
                What::Begin(job) => {
                    let snapshot = self.database.revision();
                    if let Some(job) = self.jobs.get_mut(&job) {
                        job.snapshot = snapshot;
                    }
                }
                What::Apply(number) => {
                    if let Some(job) = self.jobs.get_mut(&number) {
                        let is_own = |node| shard(&job.op) % 3 == usize::from(node) % 3;
                        self.database.behind = match job.behaviour {
                            Node::Lags(time) if self.now - self.healed < time => 100,
                            Node::RollsBack(time) if self.now - self.healed > time => 100,
                            _ => 0,
                        };
                        job.result = match job.behaviour {
                            Node::Hangs => None,
                            Node::Refuses => Some(Err(Refused)),
                            Node::HasShard if !job.node.is_some_and(is_own) => Some(Err(Refused)),
                            _ => {
                                let deposed = self.deposed.as_mut().filter(|_| job.worker % 3 == 1);
                                let database = deposed.unwrap_or(&mut self.database);
                                Some(database.apply(&job.op, job.snapshot, self.now))
                            }
                        };
                        // The client has given up already.
                        if job.worker == usize::MAX {
                            self.jobs.remove(&number);
                        }
                    }
                }
                What::End(number) => {
                    let worker = self.end(generator, number);
                    for worker in waiting.drain(..).chain([worker]) {
                        self.queue.push(Reverse((self.now, What::Free(worker))));
                    }
                }
            }
        }
    }

    fn event(&mut self, worker: usize, kind: Kind, op: &Op, value: Value) -> Event {
        let process = Process::Client(self.processes[worker]);
        Event {
            time: Duration::from_micros(self.now),
            key: op.key().cloned(),
            is_final: self.is_final,
            ..Event::new(self.events.len() as u64, process, kind, op.f(), value)
        }
    }

    fn invoke(
        &mut self,
        generator: &mut dyn Generator,
        number: u64,
        worker: usize,
        asked: Request,
    ) {
        let Request { op, node } = asked;
        let event = Event {
            node: node.map(|node| format!("n{node}").into()),
            ..self.event(worker, Kind::Invoke, &op, op.value())
        };
        generator.update(&event);
        self.events.push(event);
        let mut delay = || self.rng.random_range(200..4000);
        let begin = self.now + delay();
        let (mut apply, mut end) = (begin + delay(), 0);
        end += apply + delay();
        if self.rng.random_bool(self.world.late) && !self.is_final {
            end = self.now + TIMEOUT;
            apply = end + self.rng.random_range(0..TIMEOUT);
        }
        let at = node
            .filter(|_| self.is_final)
            .map(|node| usize::from(node) - 1);
        let behaviour = at.and_then(|at| self.world.nodes.get(at));
        let behaviour = behaviour.copied().unwrap_or(Node::Answers);
        match behaviour {
            Node::Hangs => end = self.now + TIMEOUT,
            Node::Slow(time) => {
                self.busy_until = self.busy_until.max(begin) + time;
                (apply, end) = (self.busy_until, self.busy_until.min(self.now + TIMEOUT));
            }
            _ => {}
        }
        for (at, what) in [
            (begin, What::Begin(number)),
            (apply, What::Apply(number)),
            (end, What::End(number)),
        ] {
            self.queue.push(Reverse((at, what)));
        }
        let job = Job {
            worker,
            op,
            node,
            behaviour,
            snapshot: 0,
            result: None,
        };
        self.jobs.insert(number, job);
    }

    /// Records the end of an operation as the harness does. Returns its worker.
    fn end(&mut self, generator: &mut dyn Generator, number: u64) -> usize {
        let Some(mut job) = self.jobs.remove(&number) else {
            unreachable!("each operation ends once")
        };
        let (worker, op) = (job.worker, job.op.clone());
        let bare = |kind| (kind, op.value(), None, None);
        let has_happened = job.result.is_some();
        let lost = self.world.lost;
        // Other tests draw no number here, so that their seeds stay what they are.
        if lost > 0.0 && !self.is_final && self.rng.random_bool(lost) {
            job.result = None;
        }
        let (kind, value, error, current) = match job.result.take() {
            Some(Ok(Reply::Value(value))) => (Kind::Ok, json!(value), None, None),
            Some(Ok(Reply::Mismatch { current })) => {
                let current = current.map(|current| json!(current));
                (Kind::Fail, op.value(), Some("mismatch"), current)
            }
            Some(Ok(ReadWriteReply(found))) => match &op {
                ReadWriteTxn(steps) => (Kind::Ok, Step::record(steps, &found), None, None),
                _ => unreachable!("only steps are answered so"),
            },
            Some(Ok(ConditionalReply {
                succeeded,
                revision,
                got,
                ..
            })) => match &op {
                ConditionalTxn(asked) => (
                    Kind::Ok,
                    asked.answer(succeeded, revision, &got),
                    None,
                    None,
                ),
                _ => unreachable!("only transactions are answered so"),
            },
            Some(Ok(Reply::Rows(rows))) => match &op {
                Op::Scan(range) => (Kind::Ok, json!([range.start, range.end, rows]), None, None),
                _ => unreachable!("only scans are answered so"),
            },
            Some(Ok(Reply::Changes(changes))) => (Kind::Ok, Change::record(&changes), None, None),
            Some(Ok(Reply::Leased { lease, ttl_ms, .. })) => {
                (Kind::Ok, json!([lease, ttl_ms]), None, None)
            }
            Some(Ok(Reply::NoLease)) => (Kind::Fail, op.value(), Some(NO_LEASE), None),
            Some(Ok(Reply::Done { .. })) => bare(Kind::Ok),
            Some(Err(Refused)) => (Kind::Fail, op.value(), Some("conflict"), None),
            None if op.may_change() => bare(Kind::Info),
            None => bare(Kind::Fail),
        };
        let event = Event {
            error: error.map(Into::into),
            current,
            ..self.event(worker, kind, &op, value)
        };
        generator.update(&event);
        self.events.push(event);
        if kind == Kind::Info {
            self.processes[worker] += self.world.clients as u64;
        }
        if !has_happened && matches!(kind, Kind::Info) {
            // It still takes effect later.
            job.worker = usize::MAX;
            self.jobs.insert(number, job);
        }
        worker
    }
}

/// Returns the workloads that the database in memory can run.
pub fn workloads() -> Vec<&'static dyn Workload> {
    let all = workloads::WORKLOADS.iter().copied();
    all.filter(|one| workloads::uses_keys(*one)).collect()
}
