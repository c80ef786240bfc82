//! The end of the recovery: watches catch up, abandoned leases and locks expire, and kept sessions work again.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use workloads::eventually::{Duty, Owed, Wait};
use workloads::{Load, Op, Workload};

use super::clients::Clients;
use super::recovery::{Outcome, Recovery};
use super::{AFTER_INTERRUPT, Testbed};
use crate::run::pacing::Shared;
use cluster::deployment::Pinning;
use cluster::health::recovery::{FailedRecovery, Problem};
use console::counts::counted;
use nemesis::Note;
use records::node::NodeId;
use records::result::not_tested::NotTested;
use records::run::cause::{Obstacle, Unrecovered};
use records::run::history::END_OF_LOAD;
use stdx::sync::lock;

/// Length of the wait from which the user is told about it. Leases take a few seconds in every run.
const NOTICEABLE: Duration = Duration::from_secs(5);

/// Waits for all that the load has left, if the cluster has recovered, and fails the recovery if the wait is in vain.
/// `healed` is the time from which a reply shows a recovery. Returns what no reply has decided.
pub(super) async fn run(
    testbed: Testbed<'_>,
    clients: &Clients,
    healed: Duration,
    recovery: &mut Recovery,
) -> Vec<NotTested> {
    let cluster = testbed.cluster;
    let (Outcome::Recovered { .. }, Some(workload)) = (&recovery.outcome, testbed.workload())
    else {
        return Vec::new();
    };

    let load = testbed.plan.for_workload();
    let probe = probe(workload, &load);
    let began = Instant::now();
    let left = clients.take_outstanding();
    let wait = Wait::new(
        left,
        &load,
        probe.as_ref(),
        healed,
        cluster.began().elapsed(),
    );
    if wait.is_over() {
        return Vec::new();
    }

    let _ = clients.notes().send(Note {
        f: END_OF_LOAD.into(),
        value: serde_json::Value::Null,
    });
    let wait = Arc::new(Mutex::new(wait));

    let mut is_announced = false;
    let mut interrupted = None;
    loop {
        let limit = cluster
            .cores()
            .extended(began, cluster.profile().recovers_within);
        let Some(pause) = lock(&wait).next_round(cluster.began().elapsed(), limit) else {
            break;
        };

        if testbed.stop.by_user()
            && interrupted.get_or_insert_with(Instant::now).elapsed() > AFTER_INTERRUPT
        {
            recovery.outcome = Outcome::CutShort;
            break;
        }
        if began.elapsed() > NOTICEABLE && !std::mem::replace(&mut is_announced, true) {
            testbed.progress.say("waiting for watches to catch up, leases and locks to expire, and sessions to work again");
        }

        tokio::time::sleep(pause).await;
        clients.run_all(Box::new(Shared(wait.clone()))).await;
        if let Some(probe) = &probe {
            compare_with_new_clients(testbed, &wait, probe).await;
        }
    }

    let problem = problem(lock(&wait).missed(), began.elapsed());
    if let Some(problem) = problem {
        recovery.outcome = Outcome::Failed(FailedRecovery::of(problem, cluster, began).await);
    }

    let wait = lock(&wait);
    let names = wait.undecided().iter().map(|duty| {
        if *duty == Duty::Lock {
            "locks"
        } else {
            "leases"
        }
    });
    names
        .map(|name| NotTested::Expiry { name: name.into() })
        .collect()
}

/// Returns a read that any client of the workload can send. `None` for a database's own queue or lock.
fn probe(workload: &dyn Workload, load: &Load) -> Option<Op> {
    let first = workload.final_reads(load).into_iter().next()?;
    Some(first.op).filter(|op| !op.may_change())
}

/// A session is to blame for its errors only if its node serves a new client.
async fn compare_with_new_clients(testbed: Testbed<'_>, wait: &Mutex<Wait>, probe: &Op) {
    let timeout = testbed.plan.limits().operation();
    let names = lock(wait).nodes_of_failed_sessions();

    for (name, node) in names
        .iter()
        .filter_map(|name| Some((name, NodeId::parse(name)?)))
    {
        let mut client = testbed
            .cluster
            .deployment()
            .client(Pinning::Pinned(node), timeout);
        client.prepare().await;

        let answer = tokio::time::timeout(timeout, client.invoke(probe)).await;
        if !matches!(answer, Ok(Ok(_))) {
            lock(wait).excuse_sessions_at(name);
        }
    }
}

/// Describes the first miss of each kind. `None` if there is none.
fn problem(missed: &[Owed], waited: Duration) -> Option<Problem> {
    let mut missed = Vec::from_iter(missed);
    missed.sort_by_key(|owed| owed.duty);

    let mut obstacles = Vec::new();
    let mut clauses = Vec::new();
    for same in missed.chunk_by(|one, other| one.duty == other.duty) {
        let (obstacle, mut clause) = describe(same[0]);
        if same.len() > 1 {
            clause += &format!(" (likewise {})", counted(same.len() - 1, "other request"));
        }
        obstacles.push(obstacle);
        clauses.push(clause);
    }

    let words = format!(
        "after a wait of {:.0} s, {}",
        waited.as_secs_f64(),
        clauses.join("; ")
    );
    (!obstacles.is_empty()).then_some(Problem { obstacles, words })
}

fn describe(owed: &Owed) -> (Obstacle, String) {
    let node = owed.last_node().map_or("a node", |node| node.as_str());
    let key = owed.op.key().map_or("", |key| key.as_str());
    let error = owed.last.as_ref().and_then(|reply| reply.error.as_deref());
    let last_error = error.unwrap_or_default();

    let (state, clause) = match owed.duty {
        Duty::Watch => (
            Unrecovered::SilentWatch,
            format!(
                "a watch at {node} had reported neither an error nor a change from revision {} on, although revision {} was acknowledged",
                owed.op.value(),
                owed.goal
            ),
        ),
        Duty::Expiry => (
            Unrecovered::EndlessLease,
            format!("{node} still had the key {key}, although nobody renewed its lease"),
        ),
        Duty::Lock => (
            Unrecovered::EndlessLock,
            format!("{node} still refused the lock {key}, although nobody renewed it"),
        ),
        Duty::Session => (
            Unrecovered::StuckSession,
            format!(
                "a client that had run through the faults still failed at {node}, which served a new client; its last error: {last_error}"
            ),
        ),
    };

    let obstacle = Obstacle {
        state,
        node: owed.last_node().map(ToString::to_string),
        error: error
            .filter(|_| state == Unrecovered::StuckSession)
            .map(String::from),
    };
    (obstacle, clause)
}
