//! Worker that executes one operation at a time for the interpreter, as one client of the database.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use checker::Kind;
use checker::history::MISMATCH;
use tokio::sync::mpsc;
use tracing::debug;
use workloads::{ConditionalTxn, Op, ReadWriteTxn};

use crate::run::outcome::{Completion, ending};
use crate::run::readers::{Purpose, Readers};
use cluster::Cluster;
use cluster::deployment::{Client, Error, Pinning};
use records::node::NodeId;
use verdict::metrics::operations::is_renewal;

/// Factor for the timeout of a final read. No fault needs a quick answer then, and a database may be busy catching up.
pub(super) const FINAL_PATIENCE: u32 = 5;

/// Share of its time limit after which a failed operation counts as timed out. Clients give up a little early.
const TIMED_OUT: f64 = 0.8;

/// Operation for a worker.
pub struct Job {
    /// The operation.
    pub op: Op,
    /// Node to ask; `None` for the worker's own choice.
    pub node: Option<NodeId>,
    /// True for a final read.
    pub is_final: bool,
    /// Index of its invocation in the history.
    pub invocation: u64,
}

/// Operation that has ended.
pub struct Done {
    /// Number of the worker, which is free again.
    pub worker: usize,
    /// Outcome of the operation.
    pub ending: Completion,
    /// Node that answered, if the client names it.
    pub answered_by: Option<NodeId>,
    /// True if the operation got no answer, and its client may go on in a new session of the database.
    pub ends_session: bool,
    /// Node that the worker will ask next.
    pub next_node: NodeId,
    /// Node that it will ask instead if the next operation is a transaction which only reads.
    pub next_reader: NodeId,
}

/// Returns how a worker chooses its node. Of every four workers, two always ask the same
/// node. One follows the leader, as a user's driver would, and one works in a session. Each
/// kind is spread over the nodes.
pub fn pinning(worker: usize, nodes: u16) -> Pinning {
    let node = |number: usize| NodeId((number % usize::from(nodes)) as u16 + 1);
    match worker % 4 {
        1 => Pinning::InSession(node(worker / 4)),
        3 => Pinning::FollowsLeader(node(worker / 4)),
        _ => Pinning::Pinned(node(worker / 2)),
    }
}

/// Executes operations until the channel `jobs` closes. `own` is the client of this worker. Without it, the worker starts
/// a client for its first job that names no node.
pub async fn run(
    worker: usize,
    pinning: Pinning,
    (mut own, readers): (Option<Box<dyn Client>>, Arc<Readers>),
    cluster: Arc<Cluster>,
    timeout: Duration,
    mut jobs: mpsc::UnboundedReceiver<Job>,
    done: mpsc::UnboundedSender<Done>,
) {
    let mut others: BTreeMap<Purpose, Box<dyn Client>> = BTreeMap::new();
    while let Some(job) = jobs.recv().await {
        let timeout = timeout * if job.is_final { FINAL_PATIENCE } else { 1 };
        let other = job
            .node
            .filter(|node| job.is_final || pinning != Pinning::Pinned(*node));
        let purpose = other.map(|node| (node, job.is_final));
        // Other operations may leave something in the client, such as a message to acknowledge.
        let is_shared = matches!(
            job.op,
            Op::Read { .. } | Op::Scan(_) | ReadWriteTxn(_) | ConditionalTxn(_)
        ) && !job.op.may_change();
        let mut borrowed = purpose.and_then(|purpose| match is_shared {
            true => readers.take(purpose),
            false => others.remove(&purpose),
        });
        if let (Some(node), None) = (other, &borrowed) {
            borrowed
                .insert(cluster.deployment().client(Pinning::Pinned(node), timeout))
                .prepare()
                .await;
        }
        if borrowed.is_none() && own.is_none() {
            let client = cluster.deployment().client(pinning, timeout);
            own.insert(client).prepare().await;
        }
        let client = borrowed.as_mut().or(own.as_mut());
        let client = client.expect("the worker has just started a client");
        debug!("worker {worker} request to {}: {:?}", client.node(), job.op);
        let recorded = cluster
            .recording()
            .map(|recording| (recording, recording.watch(job.invocation, &job.op)));
        let asked = Instant::now();
        // The client's own deadline may be longer than this one. Without a reply by
        // now, the outcome is unknown.
        let result = match tokio::time::timeout(timeout * 3, client.invoke(&job.op)).await {
            Ok(result) => result,
            Err(_) => Err(Error::Indefinite("timed out".into())),
        };
        debug!(
            "worker {worker} answer after {:.1?}: {result:?}",
            asked.elapsed()
        );
        let answered_by = client.answered_by();
        // A client that follows the leader may have moved on without naming the node.
        let is_pinned = job.node.is_some() || matches!(pinning, Pinning::Pinned(_));
        let node = answered_by.or(is_pinned.then(|| client.node()));
        // A watch that is open returns what has arrived, even if that is nothing.
        let is_watch = matches!(job.op, Op::Watch { .. });
        if let (Ok(_), Some(node), false) = (&result, node, is_watch) {
            cluster.processes().answered(node, asked);
        }
        let ends_session = result.is_err() && !client.keeps_session();
        let mut ending = ending(&job.op, result);
        if let Some((recording, operation)) = &recorded {
            recording.replied(operation, ending.kind == Kind::Ok);
        }
        let is_write = job.op.may_change() && !is_renewal(job.op.f());
        if ending.kind == Kind::Ok {
            cluster.serving().succeed();
            ending.revision = client.revision();
            if let Some(node) = node.filter(|_| is_write) {
                cluster.serving().wrote(node, asked);
            }
        }
        if let Some(error) = ending
            .error
            .as_deref()
            .filter(|_| client.has_failed_itself())
        {
            cluster.serving().client_failed(error);
        }
        let is_served = ending.kind == Kind::Ok || ending.error.as_deref() == Some(MISMATCH);
        (cluster.serving()).ended(is_write, node.filter(|_| is_served && !is_watch), asked);

        if !job.is_final && cluster.serving().is_undisturbed(asked) {
            let has_timed_out = !is_served && asked.elapsed() >= timeout.mul_f64(TIMED_OUT);
            cluster.behaviour().note(|seen| {
                seen.undisturbed.served += u64::from(is_served);
                seen.undisturbed.timed_out += u64::from(has_timed_out);
            });
        }

        match purpose.zip(borrowed) {
            Some((purpose, client)) if is_shared => readers.put_back(purpose, client),
            lent => others.extend(lent),
        }
        if done
            .send(Done {
                worker,
                ending,
                answered_by,
                ends_session,
                next_node: own.as_ref().map_or(pinning.first(), |own| own.node()),
                next_reader: own.as_ref().map_or(pinning.first(), |own| own.reader()),
            })
            .is_err()
        {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pinned_workers_are_spread_evenly_and_a_quarter_each_follows_the_leader_and_works_in_a_session()
     {
        let all: Vec<Pinning> = (0..20).map(|worker| pinning(worker, 5)).collect();
        for node in (1..=5).map(NodeId) {
            let count = |kind: Pinning| all.iter().filter(|p| **p == kind).count();
            assert_eq!(count(Pinning::Pinned(node)), 2, "{node}");
            assert_eq!(count(Pinning::FollowsLeader(node)), 1, "{node}");
            assert_eq!(count(Pinning::InSession(node)), 1, "{node}");
        }
    }
}
