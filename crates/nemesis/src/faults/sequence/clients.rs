//! The reads and writes of a sequence.

use std::collections::BTreeMap;
use std::time::Instant;

use cluster::health::orders::{Answer, OrderedWrite, Orders, READERS_PER_NODE};
use tokio::sync::oneshot::{self, error::TryRecvError};
use tokio::time::timeout_at;
use workloads::ordered::Purpose;

use crate::faults::prelude::*;

/// Most reads at a time at the end of a sequence. Each may need a client process of its own.
const READ_BACK_TOGETHER: usize = 24;
/// The error of an operation that has not ended in time.
const NO_ANSWER: &str = "no answer";

/// The operations that a sequence has ordered. An operation that has not begun when this is dropped never begins.
pub(super) struct Clients<'a> {
    orders: &'a Orders,
    /// Number of the last write before the sequence, or 0.
    earlier: u32,
    /// Number of the newest write that is known to be acknowledged.
    acknowledged: u32,
    /// Purpose of the writes that the next step asks for.
    purpose: Purpose,
    open_writes: Vec<OrderedWrite>,
    open_reads: BTreeMap<NodeId, Vec<OpenRead>>,
}

/// A read without an answer so far.
struct OpenRead {
    /// Number of the write that it asks for.
    number: u32,
    answer: oneshot::Receiver<Answer>,
}

impl<'a> Clients<'a> {
    pub(super) fn new(cluster: &'a Cluster) -> Clients<'a> {
        let orders = &cluster.serving().orders;
        orders.writes().age_keys();
        let earlier = orders.writes().count();

        Clients {
            orders,
            earlier,
            // The sequence before has ended with an acknowledged write.
            acknowledged: earlier,
            purpose: Purpose::BeforeFault,
            open_writes: Vec::new(),
            open_reads: BTreeMap::new(),
        }
    }

    /// Notes a step that is a fault or an action. Later steps may change the keys from before the first such step.
    pub(super) fn note_fault(&mut self) {
        if self.purpose == Purpose::BeforeFault {
            self.purpose = Purpose::AfterFault;
            self.orders.writes().age_keys();
        }
    }

    /// Sends the writes of a step to a node, and waits for them until the deadline. Later they stay open. Returns the last
    /// answer.
    pub(super) async fn write(&mut self, node: NodeId, count: u32, deadline: Instant) -> Answer {
        let writes = (0..count).filter_map(|_| self.orders.write(node, self.purpose));
        self.wait_for(writes.collect(), deadline).await
    }

    /// Does the same with one insert, to learn whether the node serves.
    pub(super) async fn try_write(&mut self, node: NodeId, deadline: Instant) -> Answer {
        let write = Vec::from_iter(self.orders.write(node, Purpose::Probe));
        self.wait_for(write, deadline).await
    }

    async fn wait_for(&mut self, writes: Vec<OrderedWrite>, deadline: Instant) -> Answer {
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
                self.orders.writes().acknowledge(write.number);
                self.acknowledged = self.acknowledged.max(write.number);
            }
        }
        last
    }

    /// Gives up those of the last `count` writes that no client has begun, because they would go out during later steps.
    /// Returns their number.
    pub(super) fn give_up_unsent(&mut self, count: u32) -> u32 {
        let earlier = self.orders.writes().count().saturating_sub(count);
        let is_unsent = |write: &mut OrderedWrite| write.number > earlier && !write.has_begun();
        self.open_writes.extract_if(.., is_unsent).count() as u32
    }

    /// Reads the newest acknowledged write at these nodes, because a stale node lacks that write first. Waits for the answers
    /// until the deadline.
    pub(super) async fn read_newest(&mut self, nodes: &[NodeId], deadline: Instant) {
        self.open_writes
            .retain_mut(|write| match write.answer.try_recv() {
                Ok(Ok(())) => {
                    self.orders.writes().acknowledge(write.number);
                    self.acknowledged = self.acknowledged.max(write.number);
                    false
                }
                ended => ended == Err(TryRecvError::Empty),
            });

        let number = self.acknowledged;
        let mut reads = Vec::new();
        for &node in nodes {
            let open = self.open_reads.entry(node).or_default();
            open.retain_mut(|read| read.answer.try_recv() == Err(TryRecvError::Empty));

            // A paused node answers when it resumes. Its reads of older writes must leave a client for the newest write.
            if open.len() < READERS_PER_NODE && open.iter().all(|read| read.number < number) {
                reads.extend(self.orders.read(number, node).map(|answer| (node, answer)));
            }
        }

        for (node, mut answer) in reads {
            if timeout_at(deadline.into(), &mut answer).await.is_err() {
                let open = self.open_reads.entry(node).or_default();
                open.push(OpenRead { number, answer });
            }
        }
    }

    /// Reads the newest acknowledged write at a node. `None` if writes cannot be read.
    pub(super) async fn probe(&self, node: NodeId) -> Option<Answer> {
        let read = self.orders.read(self.acknowledged, node)?;
        Some(read.await.unwrap_or_else(|_| Err(NO_ANSWER.into())))
    }

    /// Reads the writes of the sequence at one node after another. A write with an unknown outcome must be at all nodes or
    /// at none, so the first node is asked again at the end: otherwise the write could have happened in between.
    pub(super) async fn read_all(&self, nodes: &[NodeId]) {
        let numbers = Vec::from_iter((self.earlier + 1..=self.orders.writes().count()).rev());

        for &node in nodes.iter().chain(nodes.first()) {
            for batch in numbers.chunks(READ_BACK_TOGETHER) {
                let reads = batch
                    .iter()
                    .filter_map(|number| self.orders.read(*number, node));
                let mut has_answered = false;
                for read in Vec::from_iter(reads) {
                    // The history has the answer, and the checks judge it.
                    has_answered |= matches!(read.await, Ok(Ok(())));
                }

                // Each further batch could take a whole time limit. The final reads of the run ask for these keys again.
                if !has_answered {
                    break;
                }
            }
        }
    }
}
