//! Operations of the clients, and their translation for the node and for the checker.

use checker::models::ModelKind;
use node::kv::{Answer, Command, Data, Done, Operation, Outcome, Query};
use serde_json::{Value, json};

use crate::rng::Rng;
use crate::swarm::{Swarm, Workload};

/// Approximate number of items in a list before clients start a new one. Each read returns the
/// whole list, so the total cost grows with the square of its length.
const ITEMS: u64 = 60;

/// One operation of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Reads a key.
    Read(String),
    /// Sets a key.
    Write(String, i64),
    /// Sets a key to the last value if it holds the one before; `None` stands for a missing key.
    Cas(String, Option<i64>, i64),
    /// Appends an item to a list.
    Append(String, i64),
    /// Adds to a counter.
    Add(String, i64),
    /// Deletes a key. The history records this as a write of no value.
    Delete(String),
    /// Deletes a list that no client uses any more. Not part of the history.
    Forget(String),
    /// Opens a session that ends after this number of entries without use. Not part of the history.
    Open(u64),
    /// Asks for a lease with this time to live in milliseconds. Not part of the history.
    Grant(u64),
    /// Keeps the lease with this ID alive. Not part of the history.
    KeepAlive(u64),
}

/// Outcome of one attempt.
#[derive(Clone, Debug, PartialEq)]
pub enum Came {
    /// The operation took effect. The history records this value.
    Done(Value),
    /// The operation certainly had no effect. `Some` has the value that made a compare-and-set
    /// fail.
    Not(Option<Value>),
    /// The outcome is unknown.
    Unknown,
    /// The session has ended. The outcome of earlier attempts is unknown.
    NoSession,
    /// The node opened the session with this ID.
    Opened(u64),
    /// The node granted or renewed the lease with this ID.
    Leased(u64),
    /// The lease has ended.
    NoLease,
}

impl Op {
    /// Draws an operation. `last` is a value from a recent write or read. `next` is a new value.
    pub fn draw(rng: &mut Rng, swarm: &Swarm, last: Option<i64>, next: i64) -> Op {
        let keys = swarm.keys;
        let key = rng.below(keys);
        match swarm.workload {
            Workload::Register | Workload::Lease => {
                let padding = (swarm.padding * key / keys.max(2)) as usize;
                let key = format!("r{key}{:x<padding$}", "");
                match rng.below(10) {
                    0 if swarm.deletes => Op::Delete(key),
                    0..5 => Op::Read(key),
                    5..8 => Op::Write(key, next),
                    _ => Op::Cas(key, last, next),
                }
            }
            Workload::Append => {
                let key = list(key, generation(keys, next));
                match rng.chance(40) {
                    true => Op::Read(key),
                    false => Op::Append(key, next),
                }
            }
            Workload::Counter => {
                let key = format!("c{key}");
                match rng.chance(40) {
                    true => Op::Read(key),
                    false => Op::Add(key, rng.below(5) as i64 + 1),
                }
            }
        }
    }

    /// Reports whether the operation changes the state.
    pub fn writes(&self) -> bool {
        !matches!(self, Op::Read(_))
    }

    /// Reports whether the operation is part of the history.
    pub fn is_recorded(&self) -> bool {
        !matches!(
            self,
            Op::Open(_) | Op::Grant(_) | Op::KeepAlive(_) | Op::Forget(_)
        )
    }

    /// Returns the key, or an empty text for operations on sessions and leases.
    pub fn key(&self) -> &str {
        match self {
            Op::Read(key)
            | Op::Write(key, _)
            | Op::Cas(key, ..)
            | Op::Append(key, _)
            | Op::Add(key, _)
            | Op::Delete(key)
            | Op::Forget(key) => key,
            Op::Open(_) | Op::Grant(_) | Op::KeepAlive(_) => "",
        }
    }

    /// Returns the operation's name in the history.
    pub fn verb(&self) -> &'static str {
        match self {
            Op::Read(_) => "read",
            Op::Write(..) | Op::Delete(_) => "write",
            Op::Cas(..) => "cas",
            Op::Append(..) => "append",
            Op::Add(..) => "add",
            Op::Forget(_) => "forget",
            Op::Open(_) => "open",
            Op::Grant(_) => "grant",
            Op::KeepAlive(_) => "keep-alive",
        }
    }

    /// Returns the operation's argument in the history.
    pub fn argument(&self) -> Value {
        match self {
            Op::Read(_) | Op::Delete(_) | Op::Forget(_) => Value::Null,
            Op::Write(_, value) | Op::Append(_, value) | Op::Add(_, value) => json!(value),
            Op::Cas(_, old, new) => json!([old, new]),
            Op::Open(number) | Op::Grant(number) | Op::KeepAlive(number) => json!(number),
        }
    }

    /// Returns the command that a write sends to the node, or `None` for a read.
    pub fn command(&self) -> Option<Command> {
        Some(match self.clone() {
            Op::Read(_) => return None,
            Op::Write(key, value) => Command::Put {
                key,
                value: value.to_string(),
            },
            Op::Cas(key, old, new) => Command::Cas {
                key,
                expected: old.map(|old| old.to_string()),
                new: Some(new.to_string()),
            },
            Op::Append(key, value) => Command::Do(Operation::Append {
                key,
                value: value.to_string(),
            }),
            Op::Add(key, by) => Command::Do(Operation::Add { key, by }),
            Op::Delete(key) | Op::Forget(key) => Command::Delete { key },
            Op::Open(lifetime) => Command::OpenSession { lifetime },
            Op::Grant(ttl_ms) => Command::GrantLease { ttl_ms },
            Op::KeepAlive(lease) => Command::KeepAlive { lease },
        })
    }

    /// Returns the query that a read sends to the node.
    pub fn query(&self) -> Query {
        Query::Key(self.key().to_owned())
    }

    /// Interprets the node's reply to a command.
    pub fn wrote(&self, outcome: &Outcome) -> Came {
        match outcome {
            Outcome::Written { .. } | Outcome::Deleted { .. } => Came::Done(self.argument()),
            Outcome::Leased { lease, .. } => Came::Leased(*lease),
            Outcome::NoLease => Came::NoLease,
            Outcome::Mismatch { current, .. } => {
                let current = current.as_ref().map(|value| number(&value.data));
                Came::Not(Some(current.unwrap_or_default()))
            }
            Outcome::Done {
                result: Done::Appended(_) | Done::Counted(_),
                ..
            } => Came::Done(self.argument()),
            Outcome::SessionOpened { session, .. } => Came::Opened(*session),
            Outcome::NoSession | Outcome::OldSequence { .. } => Came::NoSession,
            Outcome::Refused { .. } => Came::Not(None),
            _ => Came::Unknown,
        }
    }

    /// Interprets the node's reply to a query.
    pub fn read(&self, workload: Workload, answer: &Answer) -> Came {
        let Answer::Key(value) = answer else {
            return Came::Unknown;
        };
        Came::Done(match (workload, value.as_ref().map(|value| &value.data)) {
            (Workload::Register | Workload::Lease, None) => Value::Null,
            (Workload::Append, None) => json!([]),
            (Workload::Counter, None) => json!(0),
            (_, Some(data)) => number(data),
        })
    }
}

/// Returns the generation of the lists that clients use when `next` is the next value.
pub fn generation(keys: u64, next: i64) -> u64 {
    next as u64 / (ITEMS * keys)
}

/// Returns the name of a list.
pub fn list(key: u64, generation: u64) -> String {
    format!("a{key}-{generation}")
}

/// Converts the stored texts to numbers. A text that is not a number stays a text.
fn number(data: &Data) -> Value {
    let number = |text: &str| text.parse::<i64>().map_or(json!(text), |n| json!(n));
    match data {
        Data::Text(text) => number(text),
        Data::List(items) => items.iter().map(|item| number(item)).collect(),
    }
}

/// Returns the model by which the checker judges a workload.
pub fn model(workload: Workload) -> ModelKind {
    match workload {
        Workload::Register | Workload::Lease => ModelKind::Register,
        Workload::Append => ModelKind::Log,
        Workload::Counter => ModelKind::Counter,
    }
}
