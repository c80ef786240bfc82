//! Watches for the failures at which `--stop-on-violation` ends the main phase.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use crate::checks::catalogue;
use crate::cluster::{Cluster, Crash};
use crate::run::online_check::OnlineFindings;
use crate::run::progress::Progress;
use crate::run::stop::Stop;
use crate::store::plan::Plan;

/// Time between two looks for a failure.
const LOOK_EVERY: Duration = Duration::from_millis(20);

/// Waits for a failure that must end the run, and stops faults and clients. Never returns if there is none.
pub(super) async fn at_new_failure(
    plan: &Plan,
    cluster: &Cluster,
    online: Option<Arc<OnlineFindings>>,
    (progress, stop): (&Progress, &Stop),
) {
    if !plan.stimulus.stop_on_violation {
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
            progress.line(&format!("{failure}; the run ends here"));
            stop.sender.send_replace(true);
            return;
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}

fn crash(plan: &Plan, cluster: &Cluster, stop: &Stop) -> Option<String> {
    // The user who lets crashed nodes start again wants to see what they have lost.
    if plan.stimulus.restart_crashed || stop.known.may_cover(catalogue::NODES.name, None) {
        return None;
    }

    let Crash { node, how, .. } = cluster.diagnosis().first_crash()?;
    Some(format!("{} {how}", plan.layout().label(node)))
}

fn assertion(cluster: &Cluster, stop: &Stop) -> Option<String> {
    let new = cluster.sdk()?.broken().into_iter().find(|assertion| {
        !stop
            .known
            .may_cover(catalogue::ASSERTIONS.name, Some(&assertion.anomaly()))
    })?;
    Some(format!("the assertion {new} failed"))
}
