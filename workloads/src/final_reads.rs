//! Chooses the final reads of a run, in the same way for all workloads.
//!
//! Each node gets the reads that the workload names and those of the lasting writes, because its copy may differ. Then every
//! other key that was written is read once, at a node that answers.
//!
//! A read without an answer is repeated in the next round. If a key lacks an
//! acknowledged write, all nodes are asked again for a while: the write may only be late, or the node that has it
//! may be about to drop it.
//!
//! A database's own queue cannot be read, so it is drained instead.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use checker::{Event, Kind};

use crate::generator::{Context, Generator, Next, Open, Request};
use crate::ledger::{Ledger, bit};
use crate::native_queue::Drain;

/// Time without a new answer after which reads are no longer repeated.
const PATIENCE: Duration = Duration::from_secs(10);
/// A read that fails after this time has timed out. A quicker failure is a refusal, which costs little.
const TIMED_OUT: Duration = Duration::from_millis(500);
/// Most reads at a time at first. Each may need a new client process, which costs more than many reads.
const FIRST_WINDOW: f64 = 10.0;
/// Shortest and longest pause between two rounds.
const PAUSES: [Duration; 2] = [Duration::from_millis(100), Duration::from_secs(2)];

/// Generator of the final reads. It is done at the end of each round; [`FinalReads::next_round`] begins another one.
pub struct FinalReads {
    ledger: Ledger,
    /// Reads of the workload that the first round has not reached yet.
    named: VecDeque<Request>,
    round: VecDeque<Task>,
    /// Reads for the next round.
    later: Vec<Task>,
    open: Open<Asked>,
    nodes: Vec<Node>,
    /// Most reads at a time. It halves at each timeout and grows slowly, so that a slow database is not swamped.
    window: f64,
    /// Times of the last answer, and of the last answer that was no repetition. `None` before the first read.
    answered: Option<Duration>,
    progressed: Option<Duration>,
    pause: Duration,
    begun: u64,
    late: Late,
    /// `None` unless the nodes must come to agree.
    agreement: Option<Agreement>,
    /// `None` unless clients have used a queue.
    drain: Option<Drain>,
    /// Keys with an acknowledged write whose first read has failed, each with its last error.
    errors: BTreeMap<usize, String>,
    /// Replaces [`PATIENCE`] while some keys answer and others do not.
    wait_for_keys: Duration,
    /// The key and the error of the last read that has failed.
    last_failure: Option<(String, String)>,
}

/// Keys with acknowledged writes that no node has read, although other keys answered.
#[derive(Debug, PartialEq, Eq)]
pub struct Unreadable {
    /// Their number.
    pub keys: usize,
    /// The last error of one of them.
    pub error: String,
}

enum Task {
    /// A read that a certain node must answer once.
    Named(Box<Request>),
    /// The first read of a key, with a bit for each node that has failed to answer it.
    First { key: usize, tried: u32 },
    /// A read of a key that lacks a write.
    Again { key: usize, node: usize },
    /// A read of a key on which the nodes disagree.
    Compare(Box<Request>),
}

struct Asked {
    task: Task,
    node: Option<usize>,
    since: Duration,
}

#[derive(Clone, Copy, Default)]
struct Node {
    health: Health,
    open: usize,
    asked: u64,
    /// Time of its last answer.
    answered: Option<Duration>,
}

/// Result of the last read at a node, the best first.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Health {
    #[default]
    Answers,
    Refuses,
    /// It timed out in an earlier round, and gets one read at a time.
    WasSilent,
    /// It timed out in this round, and gets only reads that no other node can take.
    Silent,
}

impl Node {
    fn is_spared(&self) -> bool {
        self.health == Health::Silent || self.health == Health::WasSilent && self.open > 0
    }
}

/// The wait for writes that may only be late.
#[derive(Default)]
struct Late {
    /// Length of the wait. It begins again whenever a write goes missing or turns up.
    wait: Duration,
    /// [`Ledger::changes`] when the wait began.
    changes: u64,
    /// End of the wait. `None` if a round has begun since.
    until: Option<Duration>,
}

/// The wait for nodes whose copies differ.
struct Agreement {
    wait: Duration,
    /// End of the wait. `None` before the first difference.
    until: Option<Duration>,
    /// Rounds after the wait. A difference is certain only once each node has repeated its answer.
    last_rounds: u8,
    /// Reads of the workload. Only they can ask for accounts, which must be read together.
    named: Vec<Request>,
}

impl FinalReads {
    /// Plans the final reads of a cluster with `nodes` nodes. `ledger` has the writes of the run, and `named` are the
    /// [reads of the workload](crate::Workload::final_reads). A missing write gets the time `wait` to turn up.
    pub fn new(ledger: Ledger, named: Vec<Request>, nodes: u16, wait: Duration) -> FinalReads {
        let first = |key| Task::First { key, tried: 0 };
        let lasting = (0..ledger.keys()).filter(|key| ledger.is_lasting(*key));
        let lasting = lasting.flat_map(|key| everywhere(&ledger, key, nodes.into()));

        FinalReads {
            round: lasting
                .map(Task::Named)
                .chain((0..ledger.keys()).map(first))
                .collect(),
            drain: ledger.queue.is_used().then(|| Drain::new(nodes)),
            ledger,
            named: named.into(),
            later: Vec::new(),
            open: Open::default(),
            nodes: vec![Node::default(); nodes.max(1).into()],
            window: FIRST_WINDOW,
            answered: None,
            progressed: None,
            pause: PAUSES[0],
            begun: 0,
            agreement: None,
            errors: BTreeMap::new(),
            wait_for_keys: PATIENCE,
            last_failure: None,
            late: Late {
                wait,
                ..Late::default()
            },
        }
    }

    /// Repeats the reads on which nodes disagree, until they agree or `wait` is over.
    #[must_use]
    pub fn until_nodes_agree(mut self, wait: Duration) -> FinalReads {
        self.agreement = Some(Agreement {
            wait,
            until: None,
            last_rounds: 2,
            named: Vec::new(),
        });
        self
    }

    /// Repeats the reads of [unreadable](FinalReads::unreadable) keys until none has answered for `wait`.
    #[must_use]
    pub fn until_keys_answer(mut self, wait: Duration) -> FinalReads {
        self.wait_for_keys = wait.max(PATIENCE);
        self
    }

    /// Returns the keys that are unreadable so far. `None` also if no read works at all, for which the client may be to blame.
    pub fn unreadable(&self) -> Option<Unreadable> {
        Some(Unreadable {
            error: self.errors_of_unreadable().next()?.clone(),
            keys: self.errors_of_unreadable().count(),
        })
    }

    /// Returns a key that no node has read so far, and its last error. Unlike [`FinalReads::unreadable`], it also does so if
    /// no read works at all.
    pub fn unanswered(&self) -> Option<(String, String)> {
        let mut errors = self.errors.iter();
        let unread = errors.find(|(key, _)| !self.ledger.is_read(**key));
        let of_key = unread.map(|(key, error)| (self.ledger.name_of(*key).into(), error.clone()));
        of_key.or_else(|| {
            self.last_failure
                .clone()
                .filter(|_| self.nodes.iter().all(|node| node.answered.is_none()))
        })
    }

    fn errors_of_unreadable(&self) -> impl Iterator<Item = &String> {
        let reads_work = self.nodes.iter().any(|node| node.answered.is_some());

        self.errors
            .iter()
            .filter(move |(key, _)| reads_work && !self.ledger.is_read(**key))
            .map(|(_, error)| error)
    }

    fn has_run_out(&self, since: Option<Duration>, now: Duration) -> bool {
        let waited = now.saturating_sub(since.unwrap_or(now));

        waited > self.wait_for_keys
            || waited > PATIENCE && self.errors_of_unreadable().next().is_none()
    }

    /// Reads every key at every node, and not only at one.
    #[must_use]
    pub fn at_every_node(mut self) -> FinalReads {
        let others = (0..self.ledger.keys()).filter(|key| !self.ledger.is_lasting(*key));
        let all = others.flat_map(|key| everywhere(&self.ledger, key, self.nodes.len()));
        self.round = all.map(Task::Named).chain(self.round).collect();
        self
    }

    fn compare_again(&mut self, now: Duration) {
        let Some(agreement) = self.agreement.as_mut().filter(|it| it.last_rounds > 0) else {
            return;
        };
        let keys: Vec<Option<usize>> = self.ledger.differing().collect();
        if !keys.is_empty() && now > *agreement.until.get_or_insert(now + agreement.wait) {
            agreement.last_rounds -= 1;
        }
        let named = if keys.contains(&None) {
            &agreement.named[..]
        } else {
            &[]
        };
        let own = keys
            .iter()
            .flatten()
            .flat_map(|key| everywhere(&self.ledger, *key, self.nodes.len()));
        let all = own.chain(named.iter().cloned().map(Box::new));
        self.round.extend(all.map(Task::Compare));
    }

    /// Prepares the next round, after all reads of the last one have ended. Returns the pause before it, or `None` if
    /// the final reads are over. `now` is the time since the run began.
    pub fn next_round(&mut self, now: Duration) -> Option<Duration> {
        if let Some(drain) = &mut self.drain {
            return drain.next_round(&self.ledger.queue, now);
        }
        if self.has_run_out(self.answered, now) {
            return None;
        }
        let mut later = std::mem::take(&mut self.later);
        let has_run_out = self.has_run_out(self.progressed, now);
        later.retain(|task| self.is_needed(task) && !has_run_out);
        self.round = later.into();
        let pause = self.pause;
        self.pause = (pause * 2).min(PAUSES[1]);
        if self.late.changes != self.ledger.changes() {
            self.late.changes = self.ledger.changes();
            self.late.until = Some(now + self.late.wait);
        }
        if let Some(until) = self.late.until {
            self.late.until = (now + pause < until).then_some(until);
            let nodes = 0..self.nodes.len();
            let keys = (0..self.ledger.keys()).filter(|key| self.ledger.lacks_a_write(*key));
            let again = |key| nodes.clone().map(move |node| Task::Again { key, node });
            self.round.extend(keys.flat_map(again));
        }
        self.compare_again(now);
        for node in &mut self.nodes {
            node.health = node.health.min(Health::WasSilent);
        }
        (!self.round.is_empty()).then_some(pause)
    }

    /// Returns true if some node has answered for each key, and no answer lacks an acknowledged write.
    pub fn has_found_all(&self) -> bool {
        let mut keys = 0..self.ledger.keys();
        keys.all(|key| self.ledger.is_read(key) && !self.ledger.lacks_a_write(key))
    }

    /// Returns true while missing writes get time to turn up.
    pub fn waits(&self) -> bool {
        self.late.until.is_some() || self.ledger.queue.waits()
    }

    /// Returns how much longer missing writes and nodes that disagree get. `now` is the time since the run began.
    pub fn wait_left(&self, now: Duration) -> Duration {
        let mut keys = 0..self.ledger.keys();
        let lacks_writes = keys.any(|key| self.ledger.lacks_a_write(key));
        let for_writes = self.late.until.filter(|_| lacks_writes);

        let differ = self.ledger.differing().next().is_some();
        let for_nodes = self.agreement.as_ref().filter(|_| differ);

        let until = for_writes.max(for_nodes.and_then(|agreement| agreement.until));
        until.unwrap_or(now).saturating_sub(now)
    }

    /// Lets the drain of a queue wait for missing messages until the queue has been empty for this time.
    pub fn wait_for_messages(&mut self, wait: Duration) {
        self.ledger.queue.longer_wait = wait;
    }

    /// Returns true during that wait.
    pub fn waits_for_messages(&self) -> bool {
        self.ledger.queue.waits()
    }

    /// Returns the number of confirmed messages that have not come within that wait. 0 until it is over.
    pub fn missing_messages(&self) -> usize {
        let queue = &self.ledger.queue;
        if queue.is_drained() {
            queue.owed().count()
        } else {
            0
        }
    }

    /// Returns the number of reads that have begun.
    pub fn begun(&self) -> u64 {
        self.begun
    }

    fn is_needed(&self, task: &Task) -> bool {
        match task {
            Task::Named(_) | Task::Compare(_) => true,
            Task::First { key, .. } => !self.ledger.is_read(*key),
            Task::Again { key, .. } => self.ledger.lacks_a_write(*key),
        }
    }

    fn task(&mut self) -> Option<Task> {
        let Some(request) = self.named.pop_front() else {
            return self.round.pop_front();
        };
        if let Some(agreement) = &mut self.agreement {
            agreement.named.push(request.clone());
        }
        Some(Task::Named(Box::new(request)))
    }

    /// Returns the position of the node that must answer. `None` if any node may.
    fn node_of(&self, task: &Task) -> Option<usize> {
        let node = match task {
            Task::Named(request) | Task::Compare(request) => {
                usize::from(request.node?).checked_sub(1)?
            }
            Task::Again { node, .. } => *node,
            Task::First { .. } => return None,
        };
        (node < self.nodes.len()).then_some(node)
    }

    /// Chooses the node for the first read of a key. Some databases answer only at the leader, and some only at the
    /// node that has the key.
    fn best_node(&self, tried: u32, now: Duration) -> Option<usize> {
        (0..self.nodes.len()).min_by_key(|at| {
            let (node, was_tried) = (self.nodes[*at], tried & bit(*at) != 0);
            // A node that is only slow has answered lately.
            let hangs = node.is_spared() && node.answered.is_none_or(|at| now > at + PATIENCE);
            (hangs, was_tried, node.health, node.open, node.asked)
        })
    }

    fn open_reads(&self) -> usize {
        self.nodes.iter().map(|node| node.open).sum()
    }

    fn failed(&mut self, asked: Asked, now: Duration) -> Health {
        match asked.task {
            Task::First { key, tried } => {
                // A second try at a node means that no other one was left. So all get another turn.
                let node = asked.node.map_or(0, bit);
                let tried = if tried & node == 0 {
                    tried | node
                } else {
                    node
                };
                self.later.push(Task::First { key, tried });
            }
            task => self.put_off(task),
        }
        if now.saturating_sub(asked.since) < TIMED_OUT {
            return Health::Refuses;
        }
        self.window = (self.window.min(self.open_reads() as f64) / 2.0).max(1.0);
        Health::Silent
    }

    fn put_off(&mut self, task: Task) {
        // Each round asks anew for the keys that lack a write.
        if !matches!(task, Task::Again { .. } | Task::Compare(_)) {
            self.later.push(task);
        }
    }
}

fn everywhere(ledger: &Ledger, key: usize, nodes: usize) -> impl Iterator<Item = Box<Request>> {
    (1..=nodes as u16).map(move |node| {
        Box::new(Request {
            op: ledger.read_of(key),
            node: Some(node),
        })
    })
}

impl Generator for FinalReads {
    fn next(&mut self, context: &Context) -> Next {
        if let Some(drain) = &mut self.drain {
            let next = drain.next(context);
            self.begun += u64::from(matches!(next, Next::Invoke(_)));
            return next;
        }
        let now = context.time;
        self.answered.get_or_insert(now);
        self.progressed.get_or_insert(now);
        if self.open_reads() as f64 >= self.window {
            return Next::Pending;
        }
        if self.has_run_out(self.answered, now) {
            return Next::Done;
        }
        while let Some(task) = self.task() {
            let own = self.node_of(&task);
            if !self.is_needed(&task) {
                continue;
            }
            if own.is_some_and(|node| self.nodes[node].is_spared()) {
                self.put_off(task);
                continue;
            }
            let (op, node) = match &task {
                Task::Named(request) | Task::Compare(request) => (request.op.clone(), own),
                Task::First { key, tried } => {
                    (self.ledger.read_of(*key), self.best_node(*tried, now))
                }
                Task::Again { key, .. } => (self.ledger.read_of(*key), own),
            };
            if let Some(node) = node {
                self.nodes[node].open += 1;
                self.nodes[node].asked += 1;
            }
            self.begun += 1;
            let since = now;
            self.open.ask(Asked { task, node, since });
            let node = node.map(|at| at as u16 + 1);
            return Next::Invoke(Request { op, node });
        }
        Next::Done
    }

    fn update(&mut self, event: &Event) {
        self.ledger.record(event);
        if let Some(drain) = &mut self.drain {
            return drain.update(event);
        }
        let Some(asked) = self.open.end(event) else {
            return;
        };

        if let Task::First { key, .. } = asked.task {
            if event.kind == Kind::Ok {
                self.errors.remove(&key);
            } else if self.ledger.is_acknowledged(key) {
                let error = event.error.as_deref().unwrap_or("no answer");
                self.errors.insert(key, error.to_owned());
            }
        }

        if event.kind != Kind::Ok && asked.node.is_some() {
            let key = event.key.as_deref().unwrap_or("the keys of the workload");
            let error = event.error.as_deref().unwrap_or("no answer");
            self.last_failure = Some((key.into(), error.into()));
        }

        let node = asked.node;
        let health = match event.kind {
            Kind::Ok => {
                self.window += 1.0 / self.window;
                self.answered = Some(event.time);
                if !matches!(asked.task, Task::Again { .. } | Task::Compare(_)) {
                    (self.progressed, self.pause) = (Some(event.time), PAUSES[0]);
                }
                Health::Answers
            }
            _ => self.failed(asked, event.time),
        };
        if let Some(node) = node.map(|at| &mut self.nodes[at]) {
            node.open -= 1;
            node.health = health;
            if health == Health::Answers {
                node.answered = Some(event.time);
            }
        }
    }
}
