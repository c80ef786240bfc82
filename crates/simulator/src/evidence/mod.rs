//! Passes the nodes' evidence to the checker's white-box judge at every step. A real node writes
//! the same events with `--events`.

mod typed;

use std::sync::{Arc, Mutex, PoisonError};

use checker::whitebox::{Coverage, Judge, Node, Place};
use node::events::{Boot, Event, Events, Members, Sink};
use node::raft::NodeId;
use node::storage::{self, Recovered};

use crate::network::MAX_NODES;
use crate::swarm::Swarm;
use crate::world::World;

type Reported = Arc<Mutex<Vec<(NodeId, Event)>>>;

/// Evidence of all nodes, and the judge that checks it.
pub struct Evidence {
    reported: Reported,
    /// Events taken from `reported`. Empty between two steps.
    taken: Vec<(NodeId, Event)>,
    judge: Judge,
    lines: [u64; MAX_NODES],
}

/// Sink for the events of one node.
struct Notes(NodeId, Reported);

impl Sink for Notes {
    fn record(&self, event: Event) {
        let mut reported = self.1.lock().unwrap_or_else(PoisonError::into_inner);
        reported.push((self.0, event));
    }
}

impl Evidence {
    /// Creates the evidence of a run that has not begun.
    pub fn new() -> Evidence {
        Evidence {
            reported: Reported::default(),
            taken: Vec::new(),
            judge: Judge::new(),
            lines: [0; MAX_NODES],
        }
    }

    /// Returns the sink to which a node writes its events.
    pub fn of(&self, id: NodeId) -> Events {
        Events::to(Arc::new(Notes(id, self.reported.clone())))
    }

    /// Ends the judge's work and returns how often it saw each rare situation.
    pub fn finish(&mut self) -> Coverage {
        std::mem::take(&mut self.judge).finish().coverage
    }
}

impl Default for Evidence {
    fn default() -> Evidence {
        Evidence::new()
    }
}

impl World {
    /// Passes all events since the last call to the judge, and records its first violation.
    pub fn weigh(&mut self) {
        let now = self.now;
        let evidence = &mut self.evidence;
        {
            let mut reported = evidence
                .reported
                .lock()
                .unwrap_or_else(PoisonError::into_inner);
            std::mem::swap(&mut *reported, &mut evidence.taken);
        }
        for (id, event) in evidence.taken.drain(..) {
            let line = &mut evidence.lines[usize::from(id.0)];
            *line += 1;
            let place = Place {
                node: Node(id.0),
                line: *line,
                at_ns: now,
            };
            evidence.judge.observe(place, &typed::event(&event));
            self.coverage.evidence += 1;
        }
        let found = evidence.judge.violations().first();
        if let Some(violation) = found {
            let what = format!(
                "{} at {}: {}",
                violation.invariant, violation.place, violation.what
            );
            self.object("white-box", what);
        }
    }

    /// Records an event on behalf of a node.
    pub fn tell(&mut self, id: NodeId, event: impl FnOnce() -> Event) {
        let reported = &self.evidence.reported;
        let mut reported = reported.lock().unwrap_or_else(PoisonError::into_inner);
        reported.push((id, event()));
    }
}

/// Returns the event with which a node records what it recovered from its disk.
pub fn boot(id: NodeId, swarm: &Swarm, recovered: &Recovered, boot: storage::Boot) -> Event {
    let mut log: Vec<(u64, u64, u64)> = Vec::new();
    for entry in &recovered.entries {
        let (index, term) = (entry.id.index.0, entry.id.term.0);
        match log.last_mut() {
            Some((_, last, of)) if *of == term => *last = index,
            _ => log.push((index, index, term)),
        }
    }
    let config = swarm.config_of(id, 0);
    Event::Boot(Box::new(Boot {
        incarnation: boot.incarnation,
        term: recovered.hard_state.term,
        vote: recovered.hard_state.vote,
        snapshot: boot.snapshot.into(),
        log,
        torn: boot.torn_bytes,
        members: Members {
            voters: config.voters,
            ..Members::default()
        },
        replication: config.replication,
        lease_reads: config.lease_drift_percent.is_some(),
    }))
}
