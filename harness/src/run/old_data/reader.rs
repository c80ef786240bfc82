//! A client that asks one node for old keys.

use std::time::Duration;

use cluster::Cluster;
use cluster::deployment::{Client, Error, Pinning};
use records::node::NodeId;
use records::plan::Plan;
use records::run::old_data::OldKey;
use workloads::{Op, Reply};

use super::batch::{self, Batch};
use super::invoke;
use crate::run::worker::FINAL_PATIENCE;

/// Number of clients at all nodes together, as many as load the keys.
const READERS: usize = 12;
/// Fewest clients at one node.
const FEWEST_READERS: usize = 2;
/// Number of keys that justify a further client, which may be a process.
const KEYS_PER_READER: usize = 1000;

/// Useless transactions after which a client sends no more, unless one has worked.
const BATCH_TRIES: u32 = 3;

pub(super) struct Reader {
    /// The node that it asks. Another one may answer.
    pub(super) node: NodeId,
    client: Box<dyn Client>,
    timeout: Duration,
    batch: Option<Batch>,
    batch_size: u32,
    /// `None` once a transaction has worked.
    batch_tries_left: Option<u32>,
}

impl Reader {
    pub(super) fn new(node: NodeId, client: Box<dyn Client>, timeout: Duration) -> Reader {
        Reader {
            node,
            client,
            timeout,
            batch: None,
            batch_size: 1,
            batch_tries_left: Some(BATCH_TRIES),
        }
    }

    /// Lets it read many values of this size in one transaction.
    pub(super) fn in_batches(self, batch: Option<Batch>, value_size: usize) -> Reader {
        Reader {
            batch,
            batch_size: Batch::size(value_size),
            ..self
        }
    }

    /// Returns the clients that read much data at these nodes while no fault acts.
    pub(super) async fn at(cluster: &Cluster, plan: &Plan, nodes: &[NodeId]) -> Vec<Reader> {
        let Some(preload) = plan.stimulus.load.preload else {
            return Vec::new();
        };
        let timeout = plan.limits().operation() * FINAL_PATIENCE;
        let useful = READERS.min(preload.keys as usize / KEYS_PER_READER);
        let per_node = (useful / nodes.len().max(1)).max(FEWEST_READERS);

        let mut readers = Vec::new();
        for &node in nodes {
            let new = |_| {
                let client = cluster.deployment().client(Pinning::Pinned(node), timeout);
                Reader::new(node, client, timeout)
                    .in_batches(Batch::spoken(plan), preload.value_size)
            };
            readers.extend((0..per_node).map(new));
        }

        for reader in &mut readers {
            reader.prepare().await;
        }
        readers
    }

    pub(super) async fn prepare(&mut self) {
        self.client.prepare().await;
    }

    /// Returns the node that gave the last answer.
    pub(super) fn answered_by(&self) -> NodeId {
        self.client.answered_by().unwrap_or(self.client.node())
    }

    /// Returns the number of keys that one request can read.
    pub(super) fn batch_size(&self) -> u32 {
        self.batch.map_or(1, |_| self.batch_size)
    }

    pub(super) async fn read(&mut self, key: &str) -> Result<Option<i64>, String> {
        let op = Op::Read { key: key.into() };

        match invoke(&mut *self.client, &op, self.timeout).await {
            Ok(Reply::Value(value)) => Ok(value),
            Ok(_) => Err("the reply has no value".into()),
            Err(Error::Definite(why) | Error::Indefinite(why)) => Err(why),
        }
    }

    /// Reads keys in one transaction. Takes out those that are right, and returns their positions.
    ///
    /// A wrong value here is no evidence, because a client may keep the keys of transactions apart from those of `read`.
    pub(super) async fn take_right(&mut self, keys: &mut Vec<(u32, OldKey)>) -> Vec<u32> {
        let Some(batch) = self.batch else {
            return Vec::new();
        };

        let reply = invoke(&mut *self.client, &batch.read(keys), self.timeout).await;
        let values = reply.ok().and_then(batch::values);
        let values = values.filter(|values| values.len() == keys.len());

        let mut values = values.into_iter().flatten();
        let mut right = Vec::new();
        let mut has_worked = false;
        keys.retain(|(position, key)| match values.next() {
            Some(value) if key.may_hold(value) && (value.is_some() || has_worked) => {
                has_worked = true;
                right.push(*position);
                false
            }
            _ => true,
        });

        let tries_left = self.batch_tries_left.map(|left| left.saturating_sub(1));
        self.batch_tries_left = if has_worked { None } else { tries_left };
        if self.batch_tries_left == Some(0) {
            self.batch = None;
        }
        right
    }
}
