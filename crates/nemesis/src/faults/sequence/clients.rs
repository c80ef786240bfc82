//! The reads and writes of a sequence.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::time::Instant;

use cluster::health::orders::{Answer, OrderedWrite, Orders};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::timeout_at;

use crate::faults::prelude::*;

/// Most reads that wait at one node. Each keeps a client busy, and a node that is cut off answers none.
const MOST_OPEN_READS: usize = 2;
/// The error of an operation that has not ended in time.
const NO_ANSWER: &str = "no answer";

/// The operations that a sequence has ordered. An operation that has not begun when this is dropped never begins.
pub(super) struct Clients<'a> {
    orders: &'a Orders,
    /// Number of the last write before the sequence, or 0.
    earlier: u32,
    /// Number of the newest write that is known to be acknowledged.
    acknowledged: u32,
    open_writes: Vec<OrderedWrite>,
    open_reads: BTreeMap<NodeId, Vec<oneshot::Receiver<Answer>>>,
}

impl<'a> Clients<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Clients<'a> {
        let orders = &cluster.serving().orders;

        Clients {
            orders,
            earlier: orders.writes(),
            // The sequence before has ended with an acknowledged write.
            acknowledged: orders.writes(),
            open_writes: Vec::new(),
            open_reads: BTreeMap::new(),
        }
    }

    /// Sends writes to a node, and waits for them until the deadline. Later they stay open. Returns the last answer.
    pub(super) async fn write(&mut self, node: NodeId, count: u32, deadline: Instant) -> Answer {
        let writes = Vec::from_iter((0..count).filter_map(|_| self.orders.write(node)));

        let mut last = Err(NO_ANSWER.into());
        for mut write in writes {
            match timeout_at(deadline.into(), &mut write.answer).await {
                Ok(answer) => last = answer.unwrap_or_else(|_| Err(NO_ANSWER.into())),
                Err(_) => {
                    last = Err(NO_ANSWER.into());
                    self.open_writes.push(write);
                    continue;
                }
            }
            if last.is_ok() {
                self.acknowledged = self.acknowledged.max(write.number);
            }
        }
        last
    }

    /// Reads the newest acknowledged write at these nodes, because a stale node lacks that write first. Waits for the answers
    /// until the deadline.
    pub(super) async fn read_newest(&mut self, nodes: &[NodeId], deadline: Instant) {
        self.open_writes
            .retain_mut(|write| match write.answer.try_recv() {
                Ok(Ok(())) => {
                    self.acknowledged = self.acknowledged.max(write.number);
                    false
                }
                ended => ended == Err(TryRecvError::Empty),
            });

        let mut reads = Vec::new();
        for &node in nodes {
            let open = self.open_reads.entry(node).or_default();
            open.retain_mut(|read| read.try_recv() == Err(TryRecvError::Empty));
            if open.len() < MOST_OPEN_READS {
                reads.extend(
                    self.orders
                        .read(self.acknowledged, node)
                        .map(|read| (node, read)),
                );
            }
        }

        for (node, mut read) in reads {
            if timeout_at(deadline.into(), &mut read).await.is_err() {
                self.open_reads.entry(node).or_default().push(read);
            }
        }
    }

    /// Reads the newest acknowledged write at a node. `None` if writes cannot be read.
    pub(super) async fn probe(&self, node: NodeId) -> Option<Answer> {
        let read = self.orders.read(self.acknowledged, node)?;
        Some(read.await.unwrap_or_else(|_| Err(NO_ANSWER.into())))
    }

    /// Reads every write of the sequence at one node after another. A write with an unknown outcome must be at all nodes or
    /// at none, so the first node is asked again at the end: otherwise the write could have happened in between.
    pub(super) async fn read_all(&self, nodes: &[NodeId]) {
        for &node in nodes.iter().chain(nodes.first()) {
            let reads = self
                .own_writes()
                .filter_map(|number| self.orders.read(number, node));
            for read in Vec::from_iter(reads) {
                // The history has the answer, and the checks judge it.
                let _ = read.await;
            }
        }
    }

    fn own_writes(&self) -> RangeInclusive<u32> {
        self.earlier + 1..=self.orders.writes()
    }
}
