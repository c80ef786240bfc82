//! The phase after the recovery: reads what the cluster still has.

use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Instant;

use workloads::final_reads::FinalReads;
use workloads::ledger::Ledger;
use workloads::native_queue;

use super::Testbed;
use super::clients::Clients;
use super::recovery::Recovery;
use crate::run::after_heals::only_read;
use crate::run::final_reads;
use crate::run::old_data::OldKeys;
use cluster::Cluster;
use cluster::health::recovery::FailedRecovery;
use console::counts::counted;
use records::plan::Plan;
use records::run::cause::Unrecovered;
use records::run::run_end::{AppliedLog, Drain};
use stdx::sync::lock;

/// Most final reads that are repeated under each leader.
const MOST_TO_REPEAT: usize = 2000;

/// Record of the final reads.
#[derive(Clone, Default)]
pub(in crate::run) enum Reads {
    /// The verdict was decided before them.
    #[default]
    NotReached,
    /// They would have proved nothing.
    Skipped,
    /// The user's commands are the only load.
    NoWorkload,
    Done(Box<DoneReads>),
}

#[derive(Clone)]
pub(in crate::run) struct DoneReads {
    pub(in crate::run) count: u64,
    /// True if they waited for the nodes to agree.
    pub(in crate::run) compares_replicas: bool,
    /// True if an interrupt has ended their wait.
    pub(in crate::run) is_cut_short: bool,
    /// `None` unless they drained a queue.
    pub(in crate::run) drain: Option<Drain>,
    /// `None` unless they showed that the cluster had only seemed to recover.
    pub(in crate::run) failure: Option<FailedRecovery>,
}

/// Reads all keys in the clients' ledger, which is empty afterwards, and a sample of the old keys. Repeats the reads that
/// the workload names under each leader.
pub(in crate::run) async fn run(
    testbed: Testbed<'_>,
    clients: &Clients,
    recovery: &Recovery,
    old_keys: Option<&OldKeys<'_>>,
) -> Reads {
    let Testbed {
        plan,
        cluster,
        progress,
        stop,
        ..
    } = testbed;
    if recovery.is_cut_short() || drain_would_mislead(plan, recovery) {
        return Reads::Skipped;
    }
    let Some(workload) = testbed.workload() else {
        return Reads::NoWorkload;
    };

    let ledger = std::mem::take(&mut *lock(clients.ledger()));
    if ledger.keys() > MOST_TO_REPEAT {
        let keys = counted(ledger.keys(), "key");
        progress.say(&format!("reading the {keys} that clients wrote"));
    }

    let load = plan.for_workload();
    let has_recovered = recovery.failure().is_none();
    let wait = final_reads::wait_for_late_writes(cluster, plan, has_recovered, stop);
    let compares_replicas = has_recovered && final_reads::may_be_stale(plan);
    let read = async |ledger| {
        let mut reads = FinalReads::new(ledger, workload.final_reads(&load), load.nodes, wait);
        if has_recovered {
            reads = reads.until_keys_answer(cluster.profile().recovers_within);
        }
        if compares_replicas {
            reads = final_reads::comparing(reads, cluster, plan);
        }

        let work = async |reads| clients.run_final_reads(reads).await;
        final_reads::run(reads, (cluster, Some(progress), stop), work, |_| false).await
    };

    let began = Instant::now();
    let done = read(ledger).await;

    let mut problem = done.problem;
    if let Some(old_keys) = old_keys
        && has_recovered
        && problem.is_none()
        && !done.is_cut_short
    {
        tokio::select! {
            found = old_keys.read_at_end(wait) => problem = found,
            () = testbed.long_after_interrupt() => {}
        }
    }

    // A probe and one write do not reach every shard.
    let failure = match problem {
        Some(problem) if has_recovered => Some(FailedRecovery::of(problem, cluster, began).await),
        _ => None,
    };

    let mut count = done.reads;
    let is_cut_short = AtomicBool::new(done.is_cut_short);
    let are_few = workload.final_reads(&load).len() <= MOST_TO_REPEAT;
    if has_recovered && failure.is_none() && are_few && only_read(workload) && !done.is_cut_short {
        count += final_reads::under_each_leader(cluster, async || {
            let again = read(Ledger::default()).await;
            is_cut_short.fetch_or(again.is_cut_short, Relaxed);
            again.reads
        })
        .await;
    }

    Reads::Done(Box::new(DoneReads {
        count,
        compares_replicas,
        is_cut_short: is_cut_short.into_inner(),
        drain: (workload.name() == native_queue::NAME).then_some(done.drain),
        failure,
    }))
}

/// Returns true if a node that stays behind could call the queue empty. The messages of the others would then look lost.
fn drain_would_mislead(plan: &Plan, recovery: &Recovery) -> bool {
    let Some(failed) = recovery.failure() else {
        return false;
    };

    let mut obstacles = failed.problem.obstacles.iter();
    plan.stimulus.workload == native_queue::NAME
        && obstacles.any(|obstacle| obstacle.state == Unrecovered::Behind)
}

/// Tells the database that no more writes follow, and reads its journal of written values. `None` if it keeps none.
pub(in crate::run) async fn journal(cluster: &Cluster) -> Option<Result<Vec<i64>, String>> {
    let protocols = cluster.protocols();
    if let Some(supervision) = protocols.supervision {
        supervision.on_writes_finished();
    }

    Some(protocols.journal?.read().await)
}

/// Asks each node which log entries it has applied. Nodes that do not reply are left out.
pub(in crate::run) async fn applied_logs(cluster: &Cluster) -> Vec<AppliedLog> {
    let Some(applied_logs) = cluster.protocols().applied_logs else {
        return Vec::new();
    };

    let mut logs = Vec::new();
    for node in cluster.nodes() {
        logs.extend(applied_logs.applied_log(node).await);
    }
    logs
}
