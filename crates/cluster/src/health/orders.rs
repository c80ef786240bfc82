//! Operations that a fault orders from the clients. They enter the history like those of the workload.

use std::sync::{Mutex, MutexGuard, OnceLock};

use tokio::sync::{mpsc, oneshot};
use workloads::ordered::{Ordered, Purpose, Writes};
use workloads::{Op, Request};

use records::node::NodeId;
use stdx::sync::lock;

/// Most reads that a fault leaves open at one node. Each node has so many clients that do only ordered reads.
pub const READERS_PER_NODE: usize = 3;
/// Number of workers that do only those ordered writes for which no other worker is free.
pub const SPARE_WRITERS: u32 = 12;

/// Result of an ordered operation. The error is the one in the history.
pub type Answer = Result<(), String>;

/// An operation for the next free client.
pub struct Order {
    pub request: Request,
    /// If its receiver is gone before the operation begins, the order is void.
    pub answer: oneshot::Sender<Answer>,
    /// Is dropped when a client takes the operation.
    pub is_waiting: oneshot::Receiver<()>,
}

/// A write that was ordered.
pub struct OrderedWrite {
    /// Number by which [`Orders::read`] finds the write.
    pub number: u32,
    pub answer: oneshot::Receiver<Answer>,
    waiting: oneshot::Sender<()>,
}

impl OrderedWrite {
    /// Returns true if a client has taken the write.
    pub fn has_begun(&self) -> bool {
        self.waiting.is_closed()
    }
}

/// The way from faults to the clients.
#[derive(Default)]
pub struct Orders {
    /// `None` unless clients take orders.
    clients: OnceLock<(Ordered, mpsc::UnboundedSender<Order>)>,
    writes: Mutex<Writes>,
}

impl Orders {
    /// Returns the channel on which all orders arrive. Only the first caller gets any.
    pub fn subscribe(&self, kind: Ordered) -> mpsc::UnboundedReceiver<Order> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.clients.get_or_init(|| (kind, sender));
        receiver
    }

    /// Returns the writes so far.
    pub fn writes(&self) -> MutexGuard<'_, Writes> {
        lock(&self.writes)
    }

    /// Orders a new write at a node. `None` if no client takes orders.
    pub fn write(&self, node: NodeId, purpose: Purpose) -> Option<OrderedWrite> {
        let (kind, _) = self.clients.get()?;
        let mut writes = self.writes();
        let (answer, waiting) = self.place(writes.add(*kind, purpose), node)?;
        let number = writes.count();
        Some(OrderedWrite {
            number,
            answer,
            waiting,
        })
    }

    /// Orders a read of the write with this number. `None` if no client takes orders, or if writes are messages, which a consume would change.
    pub fn read(&self, number: u32, node: NodeId) -> Option<oneshot::Receiver<Answer>> {
        self.clients
            .get()
            .filter(|(kind, _)| *kind != Ordered::Messages)?;
        let key = self.writes().key(number);
        Some(self.place(Op::Read { key }, node)?.0)
    }

    fn place(
        &self,
        op: Op,
        node: NodeId,
    ) -> Option<(oneshot::Receiver<Answer>, oneshot::Sender<()>)> {
        let (_, clients) = self.clients.get()?;
        let (answer, answered) = oneshot::channel();
        let (waiting, is_waiting) = oneshot::channel();
        let request = Request {
            op,
            node: Some(node.0),
        };

        clients
            .send(Order {
                request,
                answer,
                is_waiting,
            })
            .ok()?;
        Some((answered, waiting))
    }
}
