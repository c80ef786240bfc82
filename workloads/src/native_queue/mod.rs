//! Workload `native-queue`: clients publish, consume and acknowledge messages of the database's own queue.
//!
//! There is one queue, so that a fault on "the leader" hits the node that leads it.

mod check;
mod drain;
mod tally;

use std::collections::BTreeMap;
use std::time::Duration;

use checker::{Checker, Event, Kind};
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::allowances::Allowances;
use crate::generator::{Context, Generator, Next, Open, Request};
use crate::op::Op;
use crate::{Load, Terms, Workload};
pub use check::{DUPLICATE, LOST, REORDERED, UNEXPECTED};
pub(crate) use drain::Drain;
pub use tally::REDELIVERED_WITHIN;
pub(crate) use tally::Tally;

/// Name of the workload.
pub const NAME: &str = "native-queue";

/// Name of the queue.
const QUEUE: &str = "ordeal";

/// Number of messages that should wait in the queue. A fault can lose only those, and the drain must take them all.
const BACKLOG: i64 = 300;

/// Operation of a client on a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueueAct {
    /// Adds this message, and waits until the database confirms it.
    Publish(i64),
    /// Takes at most one message. The database delivers it again unless the client acknowledges it.
    Consume,
    /// Acknowledges this message, which the same client has consumed.
    Ack(i64),
}

impl QueueAct {
    pub(crate) fn verb(self) -> &'static str {
        match self {
            QueueAct::Publish(_) => "publish",
            QueueAct::Consume => "consume",
            QueueAct::Ack(_) => "ack",
        }
    }

    pub(crate) fn value(self) -> Value {
        match self {
            QueueAct::Publish(message) | QueueAct::Ack(message) => json!(message),
            QueueAct::Consume => Value::Null,
        }
    }

    pub(crate) fn op(self) -> Op {
        Op::Queue {
            key: QUEUE.into(),
            act: self,
        }
    }

    fn at(self, node: Option<u16>) -> Next {
        Next::Invoke(Request {
            op: self.op(),
            node,
        })
    }
}

/// Workload in which each confirmed message must be delivered.
pub struct NativeQueue;

impl Workload for NativeQueue {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "clients publish to the database's own queue, consume and acknowledge; no confirmed message may be lost"
    }

    fn verbs(&self) -> &'static [&'static str] {
        &["publish", "consume", "ack"]
    }

    fn generator(&self, load: &Load) -> Box<dyn Generator> {
        Box::new(Clients {
            rng: StdRng::seed_from_u64(load.seed),
            fresh: load.values_above,
            backlog: 0,
            held: BTreeMap::new(),
            open: Open::default(),
        })
    }

    /// Names no reads: [`crate::final_reads::FinalReads`] drains the queue.
    fn final_reads(&self, _load: &Load) -> Vec<Request> {
        Vec::new()
    }

    fn checkers_under(&self, _terms: &Terms) -> Vec<Box<dyn Checker>> {
        self.checkers_allowing(&Terms::default(), &Allowances::default())
    }

    fn checkers_allowing(&self, _: &Terms, allowances: &Allowances) -> Vec<Box<dyn Checker>> {
        vec![checker(allowances, REDELIVERED_WITHIN)]
    }
}

/// Returns a checker that calls a missing message lost only once the queue has been empty for `lost_after`.
pub fn checker(allowances: &Allowances, lost_after: Duration) -> Box<dyn Checker> {
    Box::new(check::Deliveries {
        allowances: allowances.clone(),
        lost_after,
    })
}

struct Clients {
    rng: StdRng,
    fresh: i64,
    /// Estimate of the number of messages in the queue.
    backlog: i64,
    /// Message that each worker has yet to acknowledge.
    held: BTreeMap<usize, i64>,
    open: Open<usize>,
}

impl Generator for Clients {
    fn next(&mut self, context: &Context) -> Next {
        self.open.ask(context.worker);
        let publishes = if self.backlog < BACKLOG { 0.6 } else { 0.4 };
        let act = match self.held.remove(&context.worker) {
            Some(message) => QueueAct::Ack(message),
            None if self.rng.random_bool(publishes) => {
                self.fresh += 1;
                QueueAct::Publish(self.fresh)
            }
            None => QueueAct::Consume,
        };
        act.at(None)
    }

    fn update(&mut self, event: &Event) {
        let Some(worker) = self.open.end(event).filter(|_| event.kind == Kind::Ok) else {
            return;
        };
        match (event.f.as_str(), event.value.as_i64()) {
            ("publish", _) => self.backlog += 1,
            ("consume", Some(message)) => {
                self.backlog -= 1;
                self.held.insert(worker, message);
            }
            ("consume", None) => self.backlog = 0,
            _ => {}
        }
    }
}
