//! Starts the nodes of a copy, and starts them again after a kill.

use std::time::{Duration, Instant};

use tokio::sync::watch;

use super::{End, LOOK_EVERY, Progress, Step, Steps};
use crate::run::copies::Patience;
use crate::run::phases::Testbed;
use crate::run::{final_reads, start};
use cluster::copies::Origin;
use cluster::deployment::Reports;
use cluster::deployment::backups::BACKUP;
use cluster::health::recovery;
use records::run::copies::Outcome;
use records::run::observation::Harm;

/// Holds nodes of the copy down. It has no faults that could use the same number.
const OWNER: u64 = 0;

/// Time beside two failovers for a majority to elect a leader before the other nodes start.
const HEAD_START: Duration = Duration::from_secs(3);

impl Steps<'_> {
    pub(super) async fn start(&self, so_far: &mut Progress<'_>) -> Step {
        let Testbed {
            plan,
            cluster,
            progress,
            ..
        } = self.testbed;
        let restores = matches!(cluster.addresses().origin(), Some(Origin::Backup(_)));
        let backups = cluster.protocols().backups.filter(|_| restores);
        let mut limit = self.limit() + self.head_start();
        if let (Some(_), Ok((_, action))) = (backups, cluster.actions().find(BACKUP)) {
            limit += plan.limits().start() + action.timeout;
        }

        // The caller handles interrupts.
        let (_sender, never) = watch::channel(false);
        for node in self.order.late_nodes {
            let _ = cluster.processes().kill(OWNER, *node);
        }
        let mut supervisor = std::mem::take(&mut so_far.supervisor);
        let speaks = (self.order.patience == Patience::Full).then_some(&**progress);
        let start =
            async { Ok(start::start(cluster, &mut supervisor, never, speaks, limit).await) };
        let started = tokio::try_join!(start, self.start_late_nodes(so_far));
        so_far.supervisor = supervisor;

        if let (Err(error), ()) = started? {
            if let Some(outcome) = backups.and_then(|backups| backups.failed_restore()) {
                return Err(End::Unstarted(outcome));
            }
            // A setup command, the client or an empty cluster has failed. None of them has seen the saved files.
            if start::obstacle(cluster).is_some()
                || backups.is_some_and(|backups| !backups.is_in_files())
            {
                return Err(End::Unstarted(Outcome::Undecided(error.message)));
            }
            // The wait for a recovery names the obstacles as it does after a real crash.
            self.recover(3 * LOOK_EVERY).await?;
        }

        if let Some(backups) = backups {
            backups.finish_restore().await.map_err(End::Unstarted)?;
        }
        if cluster.size() > 1 || restores {
            self.recover(self.limit()).await?;
        }
        Ok(())
    }

    fn head_start(&self) -> Duration {
        if self.order.late_nodes.is_empty() {
            return Duration::ZERO;
        }
        HEAD_START + 2 * self.testbed.plan.limits().failover()
    }

    /// Starts the late nodes as soon as the others serve. Any order of starts is one that a crash allows.
    async fn start_late_nodes(&self, so_far: &mut Progress<'_>) -> Step {
        let Testbed { plan, cluster, .. } = self.testbed;
        if self.order.late_nodes.is_empty() {
            return Ok(());
        }
        let layout = cluster.addresses().layout();
        let mut early_nodes = layout.nodes_where(|service| service.has_clients);
        early_nodes.retain(|node| !self.order.late_nodes.contains(node));
        let owes_answers =
            cluster.reports() == Reports::Nothing && !final_reads::may_be_stale(plan);

        // A majority that never serves without them has broken no promise.
        let deadline = Instant::now() + self.head_start();
        while Instant::now() < deadline && cluster.members().leader().is_none() {
            tokio::time::sleep(LOOK_EVERY).await;
            // The log of a leader wins. Without leaders, a late node would bring its write back, so this reads at once.
            if owes_answers
                && early_nodes
                    .iter()
                    .all(|node| cluster.processes().is_up(*node))
            {
                if let Some(reads) = self.final_reads(so_far, Duration::ZERO).await? {
                    let clients = so_far.clients.as_ref().ok_or(End::Decided)?;
                    clients.run_final_reads(Box::new(reads)).await;
                }
                break;
            }
        }

        for node in self.order.late_nodes {
            // The new leader needs a moment to commit in its own term. The wait for the start reports an error.
            tokio::time::sleep(LOOK_EVERY).await;
            let _ = cluster.processes().revive(OWNER, *node);
        }
        Ok(())
    }

    async fn recover(&self, limit: Duration) -> Step {
        let cluster = self.testbed.cluster;
        let has_crashed = async {
            while cluster.diagnosis().first_crash().is_none() {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = has_crashed => Err(End::Decided),
            recovered = recovery::wait(cluster, limit) => {
                recovered.map(drop).map_err(|problem| End::Unrecovered(problem, None))
            }
        }
    }

    /// Returns false if the cluster needs an operator after a stop of all nodes, or promises nothing then.
    pub(super) fn may_restart(&self) -> bool {
        let operator = self.testbed.cluster.protocols().operator;
        let mut actions = operator
            .iter()
            .flat_map(|operator| operator.actions().values());
        let promises = self.testbed.plan.promised();
        let kill = Harm::Kill.to_string();

        actions.all(|action| action.when.is_none())
            && !promises.are_void_under(&kill)
            && !promises.may_end_under.contains(&kill)
    }

    pub(super) async fn restart(&self) -> Step {
        let cluster = self.testbed.cluster;
        let processes = cluster.processes();
        let layout = cluster.addresses().layout();
        let nodes =
            layout.nodes_where(|service| service.faults && !service.spared && !service.once);
        let undecided = |why| End::Unstarted(Outcome::Undecided(why));

        // A crash from here on would be the third one.
        cluster.end_crash_points(None);
        processes.freeze(&nodes);
        for node in &nodes {
            processes.kill(OWNER, *node).map_err(undecided)?;
        }
        cluster.forget_readiness();
        for node in &nodes {
            processes.revive(OWNER, *node).map_err(undecided)?;
        }
        self.recover(self.limit()).await
    }
}
