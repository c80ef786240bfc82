//! Operations that a fault orders from the clients. They enter the history like those of the workload.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use tokio::sync::{mpsc, oneshot};
use workloads::ordered::Ordered;
use workloads::{Op, Request};

use records::node::NodeId;

/// Result of an ordered operation. The error is the one in the history.
pub type Answer = Result<(), String>;

/// An operation for the next free client.
pub struct Order {
    pub request: Request,
    /// If its receiver is gone before the operation begins, the order is void.
    pub answer: oneshot::Sender<Answer>,
}

/// A write that was ordered.
pub struct OrderedWrite {
    /// Number by which [`Orders::read`] finds the write.
    pub number: u32,
    pub answer: oneshot::Receiver<Answer>,
}

/// The way from faults to the clients.
#[derive(Default)]
pub struct Orders {
    /// `None` unless clients take orders.
    clients: OnceLock<(Ordered, mpsc::UnboundedSender<Order>)>,
    writes: AtomicU32,
}

impl Orders {
    /// Returns the channel on which all orders arrive. Only the first caller gets any.
    pub fn subscribe(&self, kind: Ordered) -> mpsc::UnboundedReceiver<Order> {
        let (sender, receiver) = mpsc::unbounded_channel();
        self.clients.get_or_init(|| (kind, sender));
        receiver
    }

    /// Returns the number of the latest write, or 0.
    pub fn writes(&self) -> u32 {
        self.writes.load(Relaxed)
    }

    /// Orders a new write at a node. `None` if no client takes orders.
    pub fn write(&self, node: NodeId) -> Option<OrderedWrite> {
        let (kind, _) = self.clients.get()?;
        let number = self.writes.fetch_add(1, Relaxed) + 1;
        let answer = self.place(kind.write(number), node)?;
        Some(OrderedWrite { number, answer })
    }

    /// Orders a read of the write with this number. `None` if no client takes orders, or writes cannot be read.
    pub fn read(&self, number: u32, node: NodeId) -> Option<oneshot::Receiver<Answer>> {
        let (kind, _) = self.clients.get()?;
        self.place(kind.read(number)?, node)
    }

    fn place(&self, op: Op, node: NodeId) -> Option<oneshot::Receiver<Answer>> {
        let (_, clients) = self.clients.get()?;
        let (answer, answered) = oneshot::channel();
        let request = Request {
            op,
            node: Some(node.0),
        };

        clients.send(Order { request, answer }).ok()?;
        Some(answered)
    }
}
