//! The recovery: a cluster without faults must catch up without help, and take writes.

use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use sandbox::process::own_cpu_time;
use workloads::Workload as _;
use workloads::register::Register;

use super::clients::{Clients, Pace};
use super::{TAIL, Testbed};
use crate::run::calls::Calls;
use crate::run::known_deadline::{self, KnownDeadline};
use cluster::Cluster;
use cluster::deployment::Reports;
use cluster::health::recovery::writes::{self, Writes};
use cluster::health::recovery::{self, FailedRecovery, Problem};
use cluster::members::membership;

/// Pause without faults and new operations, in which open operations can end.
const QUIET: Duration = Duration::from_millis(300);

/// Time for which `--measure-peak` lifts the rate limit.
const PEAK: Duration = Duration::from_secs(1);

/// Most further rounds of the workload in a run whose sequences have left too few operations.
const MOST_EXTRA_ROUNDS: u32 = 5;

/// The allowances of a recovery.
pub(in crate::run) struct Options<'a> {
    /// Time that the cluster gets beyond its usual limit.
    pub(in crate::run) extra_time: Duration,
    /// Only a write that began at this time or later shows a recovery.
    pub(in crate::run) writes_since: Duration,
    /// The user's commands, which get a last round.
    pub(in crate::run) calls: &'a Calls,
    pub(in crate::run) known_deadline: Option<&'a KnownDeadline<'a>>,
}

/// Record of a recovery.
#[derive(Clone)]
pub(in crate::run) struct Recovery {
    pub(in crate::run) outcome: Outcome,
    /// Whether a write succeeded. `None` if clients did not try.
    pub(in crate::run) wrote_again: Option<bool>,
    pub(in crate::run) demands: Demands,
}

/// How the wait for a recovery has ended.
#[derive(Clone)]
pub(in crate::run) enum Outcome {
    Recovered {
        after: Duration,
    },
    Failed(FailedRecovery),
    /// The user interrupted the run before the cluster had its time.
    CutShort,
}

/// The demands that the harness could make on the nodes.
#[derive(Clone, Default)]
pub(in crate::run) struct Demands {
    /// Nodes whose recovery a client, a health check or a port could show. `None` stands for all.
    pub(in crate::run) asked: Option<Vec<String>>,
    pub(in crate::run) compares_positions: bool,
    pub(in crate::run) reads_everywhere: bool,
}

impl Recovery {
    pub(in crate::run) fn failure(&self) -> Option<&FailedRecovery> {
        match &self.outcome {
            Outcome::Failed(failed) => Some(failed),
            Outcome::Recovered { .. } | Outcome::CutShort => None,
        }
    }

    pub(in crate::run) fn is_cut_short(&self) -> bool {
        matches!(self.outcome, Outcome::CutShort)
    }
}

impl Demands {
    fn of(cluster: &Cluster) -> Demands {
        let probes = cluster.protocols().probes;

        Demands {
            asked: recovery::asked(cluster),
            compares_positions: cluster.reports() >= Reports::Position,
            reads_everywhere: probes.is_none_or(|probes| probes.reads_everywhere()),
        }
    }
}

/// Waits until the nodes have caught up. If the clients have a load, that then goes on until writes work.
pub(in crate::run) async fn run(
    testbed: Testbed<'_>,
    clients: &Clients,
    options: Options<'_>,
) -> Recovery {
    let cluster = testbed.cluster;
    ask_afresh(cluster).await;
    let text = "faults and clients have stopped; waiting for the cluster to recover";
    testbed.progress.say_for_now(text);

    let began = Instant::now();
    let mut wrote_again = None;
    let wait = async {
        // A sequence has given the cluster its whole time already.
        if let Some((problem, since)) = cluster.serving().unrecovered() {
            return Outcome::Failed(FailedRecovery::of(problem.clone(), cluster, *since).await);
        }

        match wait(testbed, clients, &options, &mut wrote_again).await {
            Ok(after) => Outcome::Recovered { after },
            Err(problem) => Outcome::Failed(FailedRecovery::of(problem, cluster, began).await),
        }
    };
    let mut outcome = tokio::select! {
        outcome = wait => outcome,
        known = known_deadline::failed_recovery(options.known_deadline, cluster) => Outcome::Failed(known),
        () = testbed.long_after_interrupt() => Outcome::CutShort,
        never = keep_restoring_members(testbed) => never,
    };

    // An interrupt during the faults also ends the operator's actions, which the cluster may need.
    let lacks_operator = testbed.stop.by_user()
        && cluster.serving().is_stopped()
        && cluster.protocols().operator.is_some();
    if lacks_operator && matches!(outcome, Outcome::Failed(_)) {
        outcome = Outcome::CutShort;
    }

    let demands = match outcome {
        Outcome::CutShort => Demands::default(),
        Outcome::Recovered { .. } | Outcome::Failed(_) => Demands::of(cluster),
    };
    Recovery {
        outcome,
        wrote_again,
        demands,
    }
}

/// Returns the time that the nodes took to catch up. It sets `wrote_again` at once, because the caller may cancel the rest.
async fn wait(
    testbed: Testbed<'_>,
    clients: &Clients,
    options: &Options<'_>,
    wrote_again: &mut Option<bool>,
) -> Result<Duration, Problem> {
    let Testbed { plan, cluster, .. } = testbed;
    let limit = cluster.profile().recovers_within + options.extra_time;
    let since = Instant::now();
    let until = || since - cluster.began() + cluster.cores().extended(since, limit);
    let after = recovery::wait(cluster, limit).await?;

    // A scenario may have stopped the clients, so that the nodes had to catch up without new writes.
    cluster.set_quiet(false);
    let mut has_worked = false;
    let work = async || {
        if !clients.has_load() {
            return None;
        }
        if !has_worked {
            has_worked = true;
            let text = "clients keep running until a write succeeds again";
            testbed.progress.say(text);
        }

        let began = cluster.began().elapsed();
        clients.run_tail().await;
        Some(began)
    };
    let nodes = plan.for_workload().nodes;
    *wrote_again =
        match writes::wait(clients.ledger(), nodes, options.writes_since, until, work).await {
            Writes::Work => Some(true),
            Writes::Undecided => Some(false),
            Writes::Untried => None,
            Writes::Fail(problem) => return Err(problem),
        };

    if plan.stimulus.plays_sequences() && clients.has_load() {
        has_worked |= complete_operations(testbed, clients).await;
    }
    if plan.stimulus.load.measures_peak && clients.has_load() {
        measure_peak(testbed, clients).await;
        has_worked = true;
    }
    has_worked |= options.calls.last_round().await;

    // The final reads and the last commands count on nodes that have caught up.
    if has_worked {
        ask_afresh(cluster).await;
        recovery::wait(cluster, limit).await?;
    }
    Ok(after)
}

/// Lets the clients work until the verdict has enough operations, because a short sequence orders only a few. Returns
/// true if they have worked.
async fn complete_operations(testbed: Testbed<'_>, clients: &Clients) -> bool {
    let stimulus = &testbed.plan.stimulus;

    // Only for registers and queues do the operations of sequences prove anything about the workload.
    let mut least = testbed.workload().map_or(0, |workload| workload.least());
    if stimulus.load.lasting_writes && stimulus.workload != Register.name() {
        least += clients.totals().ok.load(Relaxed);
    }

    let mut rounds = 0;
    while rounds < MOST_EXTRA_ROUNDS && clients.totals().ok.load(Relaxed) < least {
        clients.run_tail().await;
        rounds += 1;
    }
    rounds > 0
}

/// Never returns. A removal with an unknown outcome may be committed only during the recovery.
async fn keep_restoring_members(testbed: Testbed<'_>) -> Outcome {
    loop {
        tokio::time::sleep(TAIL).await;
        if testbed.may_lack_voters() {
            let _ = membership::restore(testbed.cluster, cluster::deployment::RECOVERY_BOUND).await;
        }
    }
}

/// Makes each node pass its health check again, and lets the probes and operations end that are under way.
async fn ask_afresh(cluster: &Cluster) {
    cluster.forget_readiness();
    tokio::time::sleep(QUIET).await;
}

/// Lets the clients work as fast as they can, and notes their rate.
async fn measure_peak(testbed: Testbed<'_>, clients: &Clients) {
    let totals = clients.totals();
    let served = || totals.ok.load(Relaxed) + totals.mismatches.load(Relaxed);

    // Operations that are still open at the end must not count towards the rate, nor stretch its time.
    let served_before = served();
    let cpu_before = own_cpu_time();
    let end = Instant::now() + PEAK;
    let count = async {
        tokio::time::sleep_until(end.into()).await;
        served() - served_before
    };
    let (count, ()) = tokio::join!(count, clients.run_load(end, Pace::Unlimited));

    let cpu_time = own_cpu_time().saturating_sub(cpu_before);
    let rate = count as f64 / PEAK.as_secs_f64();
    testbed.progress.say(&format!(
        "without a rate limit, the database served {rate:.0} operations a second"
    ));
    testbed.cluster.behaviour().note(|seen| {
        seen.peak_rate = Some(rate);
        seen.peak_cpu_s = Some(cpu_time.as_secs_f64());
    });
}
