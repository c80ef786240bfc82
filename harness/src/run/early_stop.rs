//! Watches for the failures at which `--stop-on-violation` or an experiment ends the main phase.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::run::online_check::OnlineFindings;
use crate::run::phases::ending::PhaseRecords;
use crate::run::progress::Progress;
use crate::run::stop::Stop;
use cluster::os::beat::tick;
use cluster::{Cluster, Crash};
use records::plan::Plan;
use verdict::checks::catalogue;

/// Time between two looks for a failure.
const LOOK_EVERY: Duration = Duration::from_millis(25);
/// Shortest pause between two checks of the whole run so far.
const JUDGE_EVERY: Duration = Duration::from_millis(250);
/// Pause after such a check, as a multiple of the time that it took.
const REST: u32 = 9;

/// Waits for a failure that must end the run, and stops faults and clients. Never returns if there is none.
pub(super) async fn at_new_failure(
    plan: &Plan,
    cluster: &Cluster,
    online: Option<Arc<OnlineFindings>>,
    (progress, stop): (&Progress, &Stop),
) {
    if !stop.at_any_failure(plan) {
        return pending().await;
    }

    loop {
        let violation = online.as_ref().and_then(|online| online.wrong());
        let violation = violation.map(|wrong| format!("a violation is certain: {}", wrong.first));
        let failure = violation
            .filter(|_| !stop.by_user())
            .or_else(|| crash(plan, cluster, stop))
            .or_else(|| assertion(cluster, stop));
        if let Some(failure) = failure {
            let text = format!("{failure}; the run ends here");
            if stop.shell.is_some() {
                // The signal to stop would heal the faults.
                cluster.begin_hold();
                progress.line(&text);
            } else {
                progress.line_for_now(&text);
            }
            stop.sender.send_replace(true);
            return;
        }
        tick(LOOK_EVERY).await;
    }
}

/// Does the same for the symptom that an experiment looks for. `so_far` describes an end at this moment.
pub(super) async fn at_sought_symptom(
    plan: &Plan,
    cluster: &Cluster,
    online: Option<Arc<OnlineFindings>>,
    (progress, stop): (&Progress, &Stop),
    so_far: impl Fn() -> PhaseRecords,
) {
    let Some(sought) = &stop.sought else {
        return pending().await;
    };

    loop {
        let began = Instant::now();
        if sought.may_have_come(cluster, online.as_deref())
            && sought.is_certain(plan, cluster, so_far()).await
            && !stop.by_user()
        {
            progress.line(&format!(
                "{}; the run ends here",
                sought.identity.symptom.title()
            ));
            stop.sender.send_replace(true);
            return;
        }
        tokio::time::sleep(JUDGE_EVERY.max(began.elapsed() * REST)).await;
    }
}

fn crash(plan: &Plan, cluster: &Cluster, stop: &Stop) -> Option<String> {
    // The user who lets crashed nodes start again wants to see what they have lost.
    if plan.stimulus.restart_crashed || stop.known.may_cover(catalogue::NODES.name) {
        return None;
    }

    let Crash { node, how, .. } = cluster.diagnosis().first_crash()?;
    Some(format!("{} {how}", plan.layout().label(node)))
}

fn assertion(cluster: &Cluster, stop: &Stop) -> Option<String> {
    if stop.known.may_cover(catalogue::ASSERTIONS.name) {
        return None;
    }

    let new = cluster.sdk()?.broken().into_iter().next()?;
    Some(format!("the assertion {new} failed"))
}
