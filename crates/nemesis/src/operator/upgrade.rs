//! `--upgrade-to`: replaces the program of one node after the other, while clients and faults go on.

use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde_json::json;
use tokio::sync::watch;

use crate::operator::{LOOK, Step, StepError, Work, has_answered};
use crate::sleep;
use records::node::NodeId;
use records::run::upgrade::{NAME, Versions};

/// Time that a node gets to end. Then it is killed, as a service manager does.
const ENDS_WITHIN: Duration = Duration::from_secs(10);

/// Upgrade that a run shall do.
#[derive(Clone, Debug)]
pub struct Upgrade {
    /// The new program.
    pub binary: PathBuf,
    /// The old one. `None` for an image, which leaves no old program that a script could start.
    pub old: Option<PathBuf>,
    /// Names of the old and the new one.
    pub versions: Versions,
}

impl Work {
    /// Upgrades the nodes at even intervals, so that clients meet each mix of versions. The last interval is twice as
    /// long, because faults delay the steps.
    pub(super) async fn upgrade(
        &self,
        upgrade: Option<Upgrade>,
        until: Instant,
        mut stop: watch::Receiver<bool>,
    ) {
        let (Some(upgrade), nemesis) = (upgrade, &self.nemesis) else {
            return;
        };
        let (cluster, mut due) = (&nemesis.cluster, Instant::now());
        let mut left = cluster
            .addresses()
            .layout()
            .nodes_where(|service| service.is_tested);
        let interval = until.saturating_duration_since(due) / (left.len() as u32 + 2);
        while !left.is_empty() {
            due += interval;
            let mut wait = due.saturating_duration_since(Instant::now());
            let id = nemesis.next_id.fetch_add(1, Relaxed);
            // A step takes a node down, so it keeps out of calms as a fault does.
            let (node, _permission) = loop {
                if !sleep(wait, until, &mut stop).await {
                    return;
                }
                // The leader comes last: an old follower may not understand a new leader.
                left.sort_by_key(|node| {
                    (cluster.members().leader_among(&[*node]).is_some(), *node)
                });
                if let Some(permission) = cluster.calm().permit()
                    && !nemesis.budget.take(id, &left[..1], 1).is_empty()
                {
                    break (left.remove(0), permission);
                }
                wait = LOOK;
            };
            let step = Step {
                id,
                name: NAME,
                nodes: &[node],
                description: format!("{node} was upgraded to {}", upgrade.versions.to),
                parameters: json!(upgrade.versions),
            };
            if !self.record(step, self.replace(id, node, &upgrade)).await {
                return;
            }
        }
    }

    /// Restarts a node with the new program, and waits until it answers.
    async fn replace(&self, id: u64, node: NodeId, upgrade: &Upgrade) -> Result<String, StepError> {
        let (cluster, began) = (&self.nemesis.cluster, Instant::now());

        let killed = match cluster.processes().term(id, node, ENDS_WITHIN).await {
            Ok(_) => String::new(),
            Err(problem) => format!("; {problem}"),
        };
        // The last heal of the run starts all nodes, also this one.
        cluster.processes().kill(id, node)?;
        let replace = |data: &Path| match cluster.protocols().reconfiguration {
            Some(reconfiguration) => reconfiguration.use_binary(node, &upgrade.binary, data),
            None => Err(std::io::ErrorKind::Unsupported.into()),
        };
        let replaced = tokio::task::block_in_place(|| cluster.disks().edit_files(node, replace));
        let (ended, processes) = (Instant::now(), cluster.processes());
        if let Some(old) = &upgrade.old {
            processes.expect(node, &upgrade.binary, Some(old));
        }
        cluster.processes().revive(id, node)?;
        replaced.map_err(|error| format!("cannot write the files of {node}: {error}"))?;
        while !has_answered(cluster, node, ended) {
            if cluster.diagnosis().is_crashed(node) {
                return Err(format!("{node} ended by itself").into());
            }
            if !self.goes_on().await && !has_answered(cluster, node, ended) {
                return Err(format!("{node} never answered with the new program").into());
            }
        }
        let is_over = || *self.is_over.borrow();
        processes
            .runs_expected(node, "--upgrade-to", is_over)
            .await
            .map_err(StepError::OldProgram)?;
        let seconds = began.elapsed().as_secs_f64();
        Ok(format!(
            "{node} answered again after {seconds:.1} s{killed}"
        ))
    }
}
