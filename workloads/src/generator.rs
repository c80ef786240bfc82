//! Generators produce the operations that clients run. The harness asks a generator for each
//! operation, and passes every event of the run to it.

use std::collections::BTreeMap;
use std::time::Duration;

use checker::{Event, Kind, Process};
use smol_str::{SmolStr, format_smolstr};

use crate::Load;
use crate::op::Op;

/// State of the run when the harness asks for an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Context {
    /// Time since the run began.
    pub time: Duration,
    /// Number of the free worker, from 0.
    pub worker: usize,
}

/// Operation, and the node that should run it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Operation to run.
    pub op: Op,
    /// Node that receives the operation. `None` for the node that the worker already uses.
    pub node: Option<u16>,
}

/// Result of [`Generator::next`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Next {
    /// The worker runs this operation.
    Invoke(Request),
    /// There is no operation at the moment. The harness asks again after the next operation
    /// completes.
    Pending,
    /// The next operation is for another worker, which must be free.
    Skip,
    /// The generator has no more operations.
    Done,
}

impl Next {
    /// Lets the worker run an operation at the node that it already uses.
    pub fn invoke(op: Op) -> Next {
        Next::Invoke(Request { op, node: None })
    }
}

/// Source of operations.
pub trait Generator: Send {
    /// Returns the next operation for a free worker.
    fn next(&mut self, context: &Context) -> Next;
    /// Informs the generator about an event. Most generators ignore events.
    fn update(&mut self, _event: &Event) {}
}

/// Returns the name of the key with this number.
pub(crate) fn key(number: usize) -> SmolStr {
    format_smolstr!("k{number}")
}

/// Returns the requests that read each key once from each node.
pub(crate) fn read_everywhere(keys: impl Iterator<Item = SmolStr>, load: &Load) -> Vec<Request> {
    at_every_node(keys.map(|key| Op::Read { key }), load)
}

/// Returns the requests that send each operation once to each node.
pub(crate) fn at_every_node(ops: impl IntoIterator<Item = Op>, load: &Load) -> Vec<Request> {
    let mut requests = Vec::new();
    for op in ops {
        requests.extend((1..=load.nodes).map(|node| Request {
            op: op.clone(),
            node: Some(node),
        }));
    }
    requests
}

/// Remembers for each open operation why the generator asked for it.
pub(crate) struct Open<T> {
    asked: Option<T>,
    open: BTreeMap<Process, T>,
}

impl<T> Default for Open<T> {
    fn default() -> Open<T> {
        Open {
            asked: None,
            open: BTreeMap::new(),
        }
    }
}

impl<T> Open<T> {
    /// Stores the reason for the operation that `next` returns now.
    pub(crate) fn ask(&mut self, reason: T) {
        self.asked = Some(reason);
    }

    /// Returns the reason for an operation that this event ends. `None` for all other events.
    pub(crate) fn end(&mut self, event: &Event) -> Option<T> {
        if event.kind == Kind::Invoke {
            // The harness reports an invocation before it calls `next` again. So the invocation
            // belongs to the last reason.
            self.open
                .extend(self.asked.take().map(|asked| (event.process, asked)));
            return None;
        }
        self.open.remove(&event.process)
    }
}

impl<T: Copy> Open<T> {
    /// Does what [`Open::end`] does, but also returns the reason for an invocation.
    pub(crate) fn reason(&mut self, event: &Event) -> Option<T> {
        self.end(event)
            .or_else(|| self.open.get(&event.process).copied())
    }
}

#[cfg(test)]
impl Context {
    /// Context of the tests: the first worker, at the beginning.
    pub(crate) const SAMPLE: Context = Context {
        time: Duration::ZERO,
        worker: 0,
    };
}
