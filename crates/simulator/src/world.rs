//! The simulated world: a queue of events in the order of their time, and the state that they
//! change.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use node::raft::NodeId;
use node::transport;

use crate::client::Clients;
use crate::coverage::Coverage;
use crate::evidence::Evidence;
use crate::inflict::Handover;
use crate::injection::MILLISECOND;
use crate::introduction::Introductions;
use crate::network::{Link, Network};
use crate::oracle::Oracle;
use crate::process::Process;
use crate::rng::{Rng, mix};
use crate::scenario::Scenario;

/// Failure of a check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// Name of the check, such as `V01` or `linearizable`.
    pub check: &'static str,
    /// Description of the failure.
    pub what: String,
    /// Time of the failure, in nanoseconds of the run.
    pub at: u64,
}

/// Event in the queue. A number after a node is its start: the event is dropped if the node has
/// restarted since.
pub enum Event {
    /// A message arrives on a link. `Some` has the receiver's start to which the message is bound.
    Deliver(Link, Option<u64>, Box<transport::Event>),
    /// A sync of a node's disk ends.
    Synced(NodeId, u64),
    /// The storage of a node has time for deferred work.
    Idle(NodeId, u64),
    /// A node runs its next turn, for new input or because its alarm is due.
    Turn(NodeId, u64),
    /// A job on a whole state is done.
    Done(NodeId, u64),
    /// A client begins its next operation.
    Begin(usize),
    /// A client's request arrives at a node: client, attempt.
    Ask(usize, u64),
    /// A reply arrives at a client: client, attempt.
    Receive(usize, u64),
    /// An attempt of a client times out: client, attempt.
    GiveUp(usize, u64),
    /// A fault begins, by its position in the scenario's list.
    Inject(usize),
    /// The second half of a fault begins, by the fault's position in the list.
    Halfway(usize),
    /// A fault ends, by its position in the list.
    Heal(usize),
    /// A node starts if it is down.
    Restart(NodeId),
    /// A process is killed if it still runs.
    Kill(NodeId, u64),
}

struct Item {
    at: u64,
    sequence: u64,
    event: Event,
}

impl PartialEq for Item {
    fn eq(&self, other: &Item) -> bool {
        (self.at, self.sequence) == (other.at, other.sequence)
    }
}

impl Eq for Item {}

impl PartialOrd for Item {
    fn partial_cmp(&self, other: &Item) -> Option<std::cmp::Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Item {
    fn cmp(&self, other: &Item) -> std::cmp::Ordering {
        (self.at, self.sequence).cmp(&(other.at, other.sequence))
    }
}

/// State of a whole simulated run.
pub struct World {
    /// Simulated time in nanoseconds since the run began.
    pub now: u64,
    /// Description of the run.
    pub scenario: Scenario,
    /// Nodes, sorted by number; node 1 is at position 0.
    pub processes: Vec<Process>,
    /// Links between the nodes.
    pub network: Network,
    /// Which nodes have introduced themselves to which.
    pub introductions: Introductions,
    /// Clients and their history.
    pub clients: Clients,
    /// Oracle that checks the nodes' writes, messages, disks and states.
    pub oracle: Oracle,
    /// Events that nodes record about themselves, and their judge.
    pub evidence: Evidence,
    /// Counts of what happened in the run.
    pub coverage: Coverage,
    /// Random numbers for everything except faults and clients.
    pub rng: Rng,
    /// The first check that failed.
    pub violation: Option<Violation>,
    /// Whether faults are injected. False once the cluster has been healed.
    pub faults: bool,
    /// Faults that wait for a message and then cut its sender's power: number of the fault, message
    /// kinds as a bit set.
    pub armed: Vec<(usize, u32)>,
    /// Faults that wait for a new leader and then cut it off: number of the fault, duration in
    /// nanoseconds.
    pub armed_for_leader: Vec<(usize, u64)>,
    /// Faults that cut off the leader when a certain node asks for votes: number of the fault,
    /// node, and duration in nanoseconds once the node is back from its partition.
    pub armed_for_vote: Vec<(usize, NodeId, Option<u64>)>,
    /// Nodes whose disks are slow while a fault lasts, each with the number of the fault.
    pub slowed: Vec<(usize, NodeId)>,
    /// Handovers between two majorities whose second half has not begun.
    pub handovers: Vec<Handover>,
    /// Times at which a node became leader while no other node led, in nanoseconds.
    pub elections: Vec<u64>,
    /// Nodes that never start again.
    pub retired: Vec<NodeId>,
    /// Messages on held links: link, start of the receiver to which the message is bound, message.
    pub held: Vec<(Link, Option<u64>, Box<transport::Event>)>,
    queue: BinaryHeap<Reverse<Item>>,
    sequence: u64,
    /// Hash of all events so far, in order.
    hash: u64,
    /// Lines of the trace; `None` if the caller did not ask for it.
    trace: Option<Vec<String>>,
}

impl World {
    /// Creates the world of a scenario, before the first event.
    pub fn new(scenario: Scenario, trace: bool) -> World {
        let mut rng = Rng::new(scenario.seed, 4);
        let drift = scenario.swarm.clock_drift_ppm;
        let mut processes: Vec<Process> = scenario
            .swarm
            .ids()
            .into_iter()
            .map(|id| Process::new(id, 1_000_000 - drift + rng.below(2 * drift + 1)))
            .collect();
        for process in &mut processes {
            process.slow = scenario.swarm.slow_disk(process.id);
        }
        let mut world = World {
            now: 0,
            oracle: Oracle::new(processes.len(), &scenario.swarm),
            clients: Clients::new(&scenario),
            processes,
            network: Network::default(),
            introductions: Introductions::default(),
            evidence: Evidence::new(),
            coverage: Coverage::default(),
            rng,
            violation: None,
            faults: true,
            armed: Vec::new(),
            armed_for_leader: Vec::new(),
            armed_for_vote: Vec::new(),
            slowed: Vec::new(),
            handovers: Vec::new(),
            elections: Vec::new(),
            retired: Vec::new(),
            held: Vec::new(),
            queue: BinaryHeap::new(),
            sequence: 0,
            hash: 0,
            trace: trace.then(Vec::new),
            scenario,
        };
        for id in world.scenario.swarm.ids() {
            let at = world.rng.below(20 * MILLISECOND);
            world.at(at, Event::Restart(id));
        }
        for client in 0..world.scenario.clients {
            let at = world.rng.below(100 * MILLISECOND);
            world.at(at, Event::Begin(client));
        }
        for number in 0..world.scenario.injections.len() {
            world.at(world.scenario.injections[number].at, Event::Inject(number));
        }
        world
    }

    /// Schedules an event `delay` nanoseconds from now.
    pub fn after(&mut self, delay: u64, event: Event) {
        self.at(self.now + delay, event);
    }

    /// Schedules an event at a time in nanoseconds of the run.
    pub fn at(&mut self, at: u64, event: Event) {
        self.sequence += 1;
        let sequence = self.sequence;
        self.queue.push(Reverse(Item {
            at,
            sequence,
            event,
        }));
    }

    /// Handles events until the time `end`, in nanoseconds, or until a check fails.
    pub fn run_until(&mut self, end: u64) {
        while self.violation.is_none()
            && let Some(Reverse(item)) = self.queue.peek()
            && item.at <= end
        {
            let Some(Reverse(item)) = self.queue.pop() else {
                break;
            };
            self.now = self.now.max(item.at);
            self.coverage.events += 1;
            self.handle(item.event);
            self.weigh();
        }
        self.now = self.now.max(end);
    }

    fn handle(&mut self, event: Event) {
        match event {
            Event::Deliver(link, boot, message) => self.deliver(link, boot, message),
            Event::Synced(id, boot) => self.synced(id, boot),
            Event::Idle(id, boot) => self.idle(id, boot),
            Event::Turn(id, boot) => self.woken(id, boot),
            Event::Done(id, boot) => self.done(id, boot),
            Event::Begin(client) => self.begin(client),
            Event::Ask(client, attempt) => self.ask(client, attempt),
            Event::Receive(client, attempt) => self.receive(client, attempt),
            Event::GiveUp(client, attempt) => self.give_up(client, attempt),
            Event::Inject(number) => self.inject(number),
            Event::Halfway(number) => self.halfway(number),
            Event::Heal(number) => self.heal(number),
            Event::Restart(id) => self.restart(id),
            Event::Kill(id, boot) if self.faults && self.process(id).boot == boot => self.kill(id),
            Event::Kill(..) => {}
        }
    }

    /// Returns a node by its number.
    pub fn process(&self, id: NodeId) -> &Process {
        &self.processes[usize::from(id.0) - 1]
    }

    /// Returns a node by its number, for changes.
    pub fn process_mut(&mut self, id: NodeId) -> &mut Process {
        &mut self.processes[usize::from(id.0) - 1]
    }

    /// Returns the numbers of all nodes that meet a condition.
    pub fn ids(&self, is: impl Fn(&Process) -> bool) -> Vec<NodeId> {
        let some = self.processes.iter().filter(|process| is(process));
        some.map(|process| process.id).collect()
    }

    /// Returns the leader of the highest term, or `None` if no node leads.
    pub fn leader(&self) -> Option<NodeId> {
        let leaders = self.processes.iter().filter(|process| process.leads());
        leaders.max_by_key(|p| p.term()).map(|process| process.id)
    }

    /// Records the failure of a check. Only the first one counts.
    pub fn object(&mut self, check: &'static str, what: String) {
        if self.violation.is_none() {
            self.say(format_args!("{check}: {what}"));
            self.violation = Some(Violation {
                check,
                what,
                at: self.now,
            });
        }
    }

    /// Records the failure of a check, if there is one.
    pub fn judge(&mut self, result: Result<(), (&'static str, String)>) {
        if let Err((check, what)) = result {
            self.object(check, what);
        }
    }

    /// Adds an event to the hash that identifies the run.
    pub fn note(&mut self, what: u64, more: u64) {
        self.hash = mix(self.hash ^ mix(self.now ^ what.rotate_left(32)) ^ more);
    }

    /// Adds a line to the trace.
    pub fn say(&mut self, line: std::fmt::Arguments<'_>) {
        let now = self.now;
        if let Some(trace) = &mut self.trace {
            let (s, us) = (now / 1_000_000_000, now / 1000 % 1_000_000);
            trace.push(format!("{s:>3}.{us:06} {line}"));
        }
    }

    /// Reports whether the run records a trace.
    pub fn is_traced(&self) -> bool {
        self.trace.is_some()
    }

    /// Returns the lines of the trace and ends it.
    pub fn take_trace(&mut self) -> Vec<String> {
        self.trace.take().unwrap_or_default()
    }

    /// Returns the hash of all events so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }
}
