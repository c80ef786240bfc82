//! Runs the final reads, which cover every key that was written, after all faults are healed.
//!
//! Clients see the data of most databases through the leader. So each node leads once, if the harness can choose the
//! leader. Otherwise a follower with wrong data would stay unnoticed.
//!
//! | keys | where they are read |
//! |---|---|
//! | the first `--keys` keys, and those of lasting writes | at every node, because replicas may differ |
//! | all other keys, such as full lists and queue slots | once, at any node that answers; at every node if `stale_reads` or `--read-from` allow old values |
//! | keys on which nodes disagree | repeatedly at every node, if the check `convergence` applies |
//! | keys in which a read missed an acknowledged write | repeatedly at every node, until all nodes have the write or the wait (below) ends |
//!
//! - A read times out after 5 s, and is then retried at other nodes. Clients give up after 10 s without a new answer.
//!   If only some keys fail, they get the time limit of the check `recovery`, which then fails.
//! - A missing write may only be late, so clients wait for it, up to the time limit of the check `recovery`. The wait
//!   restarts whenever a write appears or disappears. Unless reads may always be stale, the wait is at most 10 s if the
//!   database promises fresh reads, or if no replica can bring the write back. And if such nodes report applied indices,
//!   clients do not wait, because all nodes have already caught up.
//! - An interrupt ends a wait of which more than 10 s are left. The writes that are still missing are then unknown, not lost.
//! - Clients usually see only the leader's data. So each node then leads in turn, and clients read again. This needs
//!   the built-in store, or the action `transfer-leader` in the system file.
//! - The harness keeps about 40 bytes in memory for each write, and 350 for each key.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use checker::isolation::Model;
use workloads::Generator;
use workloads::allowances::When;
use workloads::final_reads::{FinalReads, Unreadable};
use workloads::native_queue::REDELIVERED_WITHIN;

use crate::run::pacing::Shared;
use crate::run::progress::Progress;
use crate::run::stop::Stop;
use cluster::Cluster;
use cluster::deployment::Reports;
use cluster::health::recovery::Problem;
use console::counts::counted;
use records::node::NodeId;
use records::plan::Plan;
use records::run::cause::{Obstacle, Unrecovered};
use records::run::run_end::Drain;
use stdx::clock::nanos;
use stdx::sync::lock;
use verdict::failures::Class;

/// Longest time until a node leads that was chosen.
const LEADS_WITHIN: Duration = Duration::from_secs(1);
/// Longest wait for a missing write, if the database promises that reads are never stale, or no replica can have it.
const SHORT_WAIT: Duration = Duration::from_secs(10);
/// The same in an experiment on a lost write, if the run is invalid either way.
const WAIT_IN_EXPERIMENT: Duration = Duration::from_secs(2);
/// Time for which even an interrupted run waits for replicas, because most catch up at once.
const LEAST_WAIT: Duration = Duration::from_secs(3);

/// Returns the time that a missing write gets to turn up.
pub(super) fn wait_for_late_writes(
    cluster: &Cluster,
    plan: &Plan,
    has_recovered: bool,
    stop: &Stop,
) -> Duration {
    // Such reads may lag behind the node's own log, as when an index is refreshed only now and then.
    if plan.promised().stale_reads == When::Always {
        return cluster.profile().recovers_within;
    }

    let reports = cluster.reports();
    // The wait for recovery has let all nodes catch up, so no write can be late.
    if reports == Reports::Log {
        return Duration::ZERO;
    }

    // With fresh reads the run is invalid either way. The wait only decides between "lost" and "stale".
    let reads_are_fresh =
        (plan.terms().promise).is_none_or(|model| model == Model::STRICT_SERIALIZABLE);
    let seeks_loss = (stop.sought.as_ref())
        .is_some_and(|sought| sought.identity.symptom.class == Class::LostWrite);

    // There is no other node, or all have reached the position of their only leader.
    let is_level = reports == Reports::Position && !plan.layout().has_several();
    let none_is_ahead = has_recovered && (plan.stimulus.nodes == 1 || is_level);

    let longest = if reads_are_fresh && seeks_loss && !reads_replicas(plan) {
        WAIT_IN_EXPERIMENT
    } else if plan.terms().may_be_old {
        Duration::MAX
    } else if reads_are_fresh || (none_is_ahead && !reads_replicas(plan)) {
        // Reads may be stale until the margin of the last failover has passed.
        SHORT_WAIT.max(plan.promised().margin())
    } else {
        Duration::MAX
    };
    cluster.profile().recovers_within.min(longest)
}

/// Returns true if a run allows stale reads, so that only a comparison of the nodes shows copies that stay apart.
pub(super) fn may_be_stale(plan: &Plan) -> bool {
    let is_weak = (plan.terms().promise).is_some_and(|model| model != Model::STRICT_SERIALIZABLE);
    is_weak
        || reads_replicas(plan)
        || !plan.promise().keeps()
        || plan.promised().lost_writes != When::Never
        || !plan.promised().reads.is_linearizable()
}

fn reads_replicas(plan: &Plan) -> bool {
    plan.terms().may_be_old || plan.promised().stale_reads != When::Never
}

/// Lets the final reads compare the nodes.
pub(super) fn comparing(reads: FinalReads, cluster: &Cluster, plan: &Plan) -> FinalReads {
    let reads = reads.until_nodes_agree(cluster.profile().recovers_within);
    match reads_replicas(plan) {
        true => reads.at_every_node(),
        false => reads,
    }
}

/// Result of all rounds.
pub(super) struct Done {
    pub(super) reads: u64,
    /// `None` unless keys stayed unreadable, or messages were held back, for their whole time.
    pub(super) problem: Option<Problem>,
    pub(super) drain: Drain,
    /// A key that no node has read, and its last error.
    pub(super) unanswered: Option<(String, String)>,
    /// True if each key was read, and no acknowledged write is missing.
    pub(super) has_found_all: bool,
    /// True if an interrupt has ended them before late writes had their time.
    pub(super) is_cut_short: bool,
}

pub(super) fn problem(Unreadable { keys, error }: Unreadable) -> Problem {
    let keys = counted(keys, "key");
    let obstacle = Obstacle {
        state: Unrecovered::Unreadable,
        node: None,
        error: Some(error.to_string()),
    };

    Problem {
        obstacles: vec![obstacle],
        words: format!("no node could read {keys} any more; the last error: {error}"),
    }
}

/// Returns how long an empty queue gets to deliver missing messages.
fn drain(cluster: &Cluster) -> Drain {
    let remarks = cluster.protocols().remarks;
    let held_messages = remarks.and_then(|remarks| remarks.held_messages());
    let wait = match held_messages {
        Some(0) => REDELIVERED_WITHIN,
        _ => REDELIVERED_WITHIN.max(cluster.profile().recovers_within),
    };

    Drain {
        wait_ns: nanos(wait),
        held_messages,
        missing_messages: None,
    }
}

fn held_back(drain: Drain) -> Option<Problem> {
    let held = drain.held_messages.filter(|_| drain.is_held_back())?;
    let obstacle = Obstacle {
        state: Unrecovered::HeldBack,
        node: None,
        error: None,
    };

    Some(Problem {
        obstacles: vec![obstacle],
        words: format!(
            "the queue says that it has {}, but delivers none",
            counted(held, "message")
        ),
    })
}

/// Lets `work` do all rounds of `reads`, or those until `is_enough`. `progress` learns of a wait for missing writes.
pub(super) async fn run(
    reads: FinalReads,
    (cluster, progress, stop): (&Cluster, Option<&Progress>, &Stop),
    work: impl AsyncFn(Box<dyn Generator>),
    is_enough: impl Fn(&FinalReads) -> bool,
) -> Done {
    let reads = Arc::new(Mutex::new(reads));
    let mut has_waited = false;
    let mut interrupted = None;
    let began = Instant::now();
    loop {
        work(Box::new(Shared(reads.clone()))).await;

        let mut drain = drain(cluster);
        lock(&reads).wait_for_messages(Duration::from_nanos(drain.wait_ns));

        let pause = lock(&reads).next_round(cluster.began().elapsed());
        drain.missing_messages = Some(lock(&reads).missing_messages() as u64);

        let unreadable = lock(&reads).unreadable();
        let done = |problem| {
            let reads = lock(&reads);
            Done {
                reads: reads.begun(),
                problem,
                drain,
                unanswered: reads.unanswered(),
                has_found_all: reads.has_found_all(),
                is_cut_short: false,
            }
        };
        let Some(pause) = pause.filter(|_| !is_enough(&lock(&reads))) else {
            return done(unreadable.map(problem).or_else(|| held_back(drain)));
        };

        if stop.by_user() {
            let since_interrupt = interrupted.get_or_insert_with(Instant::now).elapsed();
            let wait_left = lock(&reads).wait_left(cluster.began().elapsed());
            let lacks_answers = unreadable.is_some() || lock(&reads).waits_for_messages();

            // An interrupted run must end soon. But a key may only have been read at the wrong node so far, and a wait that
            // is nearly over still decides whether a write is lost.
            let must_end = if lacks_answers {
                since_interrupt > SHORT_WAIT
            } else if wait_left > SHORT_WAIT {
                began.elapsed() > LEAST_WAIT
            } else {
                since_interrupt > 2 * SHORT_WAIT
            };
            if must_end {
                return Done {
                    is_cut_short: true,
                    ..done(None)
                };
            }
        }

        if let Some(progress) = progress.filter(|_| !has_waited && lock(&reads).waits()) {
            has_waited = true;
            progress.say(
                "the final reads lack acknowledged writes; waiting to see if they are only late",
            );
        }
        tokio::time::sleep(pause).await;
    }
}

/// Lets each node but the present leader lead in turn. Calls `read` each time, and returns the sum of its results.
pub(super) async fn under_each_leader(cluster: &Cluster, read: impl AsyncFn() -> u64) -> u64 {
    let (first, mut reads) = (cluster.members().leader(), 0);
    for node in cluster.members().led() {
        if Some(node) != first && becomes_leader(cluster, node).await {
            reads += read().await;
        }
    }
    reads
}

async fn becomes_leader(cluster: &Cluster, node: NodeId) -> bool {
    let before = cluster.members().leader_and_term();
    let Some((leader, _)) = before else {
        return false;
    };
    cluster.actions().hand_over(leader, node).await.is_ok()
        && cluster
            .members()
            .elects(&[node], before, LEADS_WITHIN)
            .await
}
