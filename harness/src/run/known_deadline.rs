//! Ends an episode's faults and waits early if a known failure explains why its cluster is stuck.

use std::future::pending;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster::Cluster;
use cluster::health::recovery;
use cluster::health::recovery::FailedRecovery;
use records::plan::Plan;
use records::run::run_end::RunEnd;
use verdict::checks;
use verdict::checks::catalogue::{NODES, RECOVERY};
use verdict::failures::{Failure, Known, Records};

/// Time for which the nodes must be stuck. A log line alone does not show that they are.
const STUCK_FOR: Duration = Duration::from_secs(8);
/// Pause between two looks at the cluster.
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Compares a stuck cluster with the known failures.
pub struct KnownDeadline<'a> {
    /// The known failures.
    pub known: &'a Known,
    /// Plan of the run.
    pub plan: &'a Plan,
    /// Directory of the run.
    pub directory: &'a Path,
    /// Facts of the run's end, among them the version that entries may name.
    pub environment: Vec<(String, String)>,
}

impl KnownDeadline<'_> {
    /// Waits for a recovery for a while. If there is none, also returns the failures that the run has so far.
    async fn stuck(&self, cluster: &Cluster) -> Option<(FailedRecovery, Vec<Failure>)> {
        let began = Instant::now();
        let patience =
            STUCK_FOR + 2 * cluster.behaviour().restart_time() + self.plan.limits().failover();
        let problem = recovery::wait(cluster, patience).await.err()?;

        let failed = FailedRecovery::of(problem, cluster, began).await;
        let ending = RunEnd {
            not_recovered: Some(failed.problem.words.clone()),
            obstacles: failed.problem.obstacles.clone(),
            silent: failed.silent.clone(),
            causes: failed.causes.clone(),
            ..RunEnd::default()
        };
        Some((failed, self.failures(cluster, ending)?))
    }

    /// Returns the failures of a run with this end and with the crashes so far, which may have caused a failed recovery.
    fn failures(&self, cluster: &Cluster, mut ending: RunEnd) -> Option<Vec<Failure>> {
        let (crashes, clauses) = cluster.diagnosis().causes_of_crashes();
        ending.causes.extend(crashes);
        ending.node_failures = clauses;
        ending.environment.clone_from(&self.environment);
        ending.set_clues(cluster.diagnosis().clues());

        Some(checks::failures_of_nodes(Records {
            directory: self.directory,
            plan: self.plan,
            ending: Some(&ending),
            injections: &checks::injections(self.directory).ok()?,
            observations: &checks::observations(self.directory).ok()?,
        }))
    }

    /// Returns true if this check has found a known failure.
    fn has_known(&self, check: &str, failures: &[Failure]) -> bool {
        let mut known = failures
            .iter()
            .filter(|failure| self.known.entry(failure).is_some());
        known.any(|failure| failure.checks().contains(&check))
    }
}

/// Returns the failed recovery once known failures explain all of it by lines of the logs.
pub(super) async fn failed_recovery(
    deadline: Option<&KnownDeadline<'_>>,
    cluster: &Cluster,
) -> FailedRecovery {
    let Some(deadline) = deadline else {
        return pending().await;
    };

    loop {
        if let Some((mut failed, failures)) = deadline.stuck(cluster).await
            && failed.causes.iter().any(|cause| cause.line.is_some())
            && deadline.known.excuses(&failures)
        {
            failed.problem.words += " (the wait ended early, because the cause is a known failure)";
            return failed;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Releases each scenario that waits for the service of a cluster with a known failure. Never returns.
pub(super) async fn release_scenarios(deadline: Option<&KnownDeadline<'_>>, cluster: &Cluster) {
    let Some(deadline) = deadline else {
        return pending().await;
    };

    loop {
        if cluster.serving().is_awaited()
            && let Some((_, failures)) = deadline.stuck(cluster).await
            && deadline.has_known(RECOVERY.name, &failures)
        {
            cluster.serving().set_awaited(false);
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

/// Returns once a known failure has crashed a node under load, or keeps the cluster from serving. A fresh cluster then
/// tests more than the rest of this episode.
pub(super) async fn spoiled_cluster(deadline: Option<&KnownDeadline<'_>>, cluster: &Cluster) {
    // Sequences end by themselves if the cluster does not recover, and an upgrade must reach its end.
    let Some(deadline) = deadline.filter(|KnownDeadline { plan, .. }| {
        plan.has_clients() && !plan.stimulus.plays_sequences() && plan.target.upgrade_to.is_none()
    }) else {
        return pending().await;
    };

    loop {
        let looked = Instant::now();
        tokio::time::sleep(LOOK_EVERY).await;

        if cluster.diagnosis().first_crash().is_some()
            && let Some(failures) = deadline.failures(cluster, RunEnd::default())
            && deadline.has_known(NODES.name, &failures)
        {
            return;
        }

        // Faults keep the nodes apart all the time, so only a cluster that serves nobody counts as stuck.
        let stuck = tokio::select! {
            biased;
            () = service_since(cluster, looked) => None,
            stuck = deadline.stuck(cluster) => stuck,
        };
        if stuck.is_some_and(|(_, failures)| deadline.has_known(RECOVERY.name, &failures)) {
            return;
        }
    }
}

/// Waits until a client has been served since a moment, or a scenario stops the clients.
async fn service_since(cluster: &Cluster, since: Instant) {
    while !cluster.serving().has_served_since(since) && !cluster.serving().is_quiet() {
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
