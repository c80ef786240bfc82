//! The symptom that a follow-up looks for. An experiment ends as soon as that is certain.
//!
//! | class | the experiment ends |
//! |---|---|
//! | `lost-write`, `anomaly` | once the history shows it, unless the promises allow some anomalies |
//! | `crash`, `assertion`, `command` | when it happens |
//! | `stuck`, `no-recovery` | after the whole wait for the recovery, but without final reads |
//! | others | as any run does |

use serde::{Deserialize, Serialize};

use crate::run::online_check::OnlineFindings;
use crate::run::phases::ending::PhaseRecords;
use cluster::Cluster;
use records::plan::Plan;
use verdict::checks;
use verdict::failures::{Class, Failure, Identity};

/// What a run that follows up on a finding looks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Sought {
    /// The failure of the finding.
    pub identity: Identity,
    /// True if nothing else matters once it is certain. Most repeats go on, because their job needs a whole verdict.
    pub ends_run: bool,
    /// True if the run leaves out the workload after its sequences, which only a verdict needs.
    pub ends_with_sequences: bool,
}

impl Sought {
    /// Returns true if only a check of the growing history can end the run early.
    pub(super) fn needs_online_check(&self) -> bool {
        self.ends_run
            && matches!(
                self.identity.symptom.class,
                Class::LostWrite | Class::Anomaly
            )
    }

    /// Returns true if something has happened that no later event can undo, and that may be the symptom. This is cheap.
    pub(super) fn may_have_come(&self, cluster: &Cluster, online: Option<&OnlineFindings>) -> bool {
        match self.identity.symptom.class {
            Class::LostWrite | Class::Anomaly => {
                online.is_some_and(|online| online.wrong().is_some())
            }
            Class::Crash => cluster.diagnosis().first_crash().is_some(),
            Class::Assertion => cluster.sdk().is_some_and(|sdk| !sdk.broken().is_empty()),
            Class::Command => true,
            // Only the end of the run, or the end of a deadline, shows the others.
            _ => false,
        }
    }

    /// Returns true if the run's verdict would have the symptom, if the run ended like this now. The checks themselves
    /// answer, because the symptom of a violation depends on all others.
    pub(super) async fn is_certain(
        &self,
        plan: &Plan,
        cluster: &Cluster,
        mut recorded: PhaseRecords,
    ) -> bool {
        recorded.main.is_decided = true;
        let failures = failures_so_far(plan, cluster, recorded).await;
        failures
            .iter()
            .any(|failure| self.identity.matches(failure))
    }
}

/// Returns the failures that the run's verdict would have, if the run ended like this now.
pub(super) async fn failures_so_far(
    plan: &Plan,
    cluster: &Cluster,
    mut recorded: PhaseRecords,
) -> Vec<Failure> {
    (recorded.logs.crashes, recorded.logs.crash_clauses) = cluster.diagnosis().causes_of_crashes();
    let ending = recorded.flatten();

    let directory = cluster.addresses().folder().to_owned();
    let plan = plan.clone();
    let judge = move || checks::failures_so_far(&directory, plan, ending).ok();

    // A file that ends in the middle of a line may be readable the next time.
    let failures = tokio::task::spawn_blocking(judge).await;
    failures.ok().flatten().unwrap_or_default()
}
