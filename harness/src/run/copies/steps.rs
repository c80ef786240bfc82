//! The steps of one copy. The first one that goes wrong gives the result.

use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;
use workloads::Op;

use super::client::PatientClient;
use super::{Extent, Order, no_start};
use crate::run::calls::checks::Checks;
use crate::run::phases::Testbed;
use crate::run::{final_reads, start};
use cluster::copies::Origin;
use cluster::deployment::backups::BACKUP;
use cluster::deployment::{Pinning, Reports};
use cluster::health::recovery;
use records::node::NodeId;
use records::run::copies::{CopyResult, Outcome, Reading};
use records::run::observation::Harm;
use verdict::checks::copies::NewWrite;

/// Holds nodes of the copy down. It has no faults that could use the same number.
const OWNER: u64 = 0;
/// Number of the newest keys that are read again after the restart.
const SAMPLE_AFTER_RESTART: usize = 30;
/// Time that a missing write gets to turn up if reads are never stale.
const SHORT_WAIT: Duration = Duration::from_millis(500);
/// Time for which a node is asked that need not answer reads, such as a standby.
const SHORT_PATIENCE: Duration = Duration::from_millis(150);
/// Time beside two failovers for a majority to elect a leader before the other nodes start.
const HEAD_START: Duration = Duration::from_secs(3);
/// Time between two looks.
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub(super) struct Steps<'a> {
    pub(super) testbed: Testbed<'a>,
    pub(super) order: &'a Order<'a>,
}

/// A step has gone wrong, with this result.
type Step<T> = Result<T, CopyResult>;

impl Steps<'_> {
    pub(super) async fn run(&self, supervisor: &mut JoinSet<()>) -> Step<CopyResult> {
        let Order {
            debts,
            demands,
            sample,
            ..
        } = self.order;
        let reads = debts.reads(*demands, *sample);

        self.start(supervisor, &reads).await?;
        let mut result = self.read_everywhere(&reads, false).await?;
        if self.order.extent == Extent::Reads {
            return Ok(result);
        }

        // The user's checks compare the nodes or their files, and know nothing of the new writes.
        let Testbed {
            plan,
            cluster,
            progress,
            ..
        } = self.testbed;
        if let Some((checks, ending)) = Checks::of(cluster, plan, progress).zip(debts.ending()) {
            result.checks = tokio::task::block_in_place(|| checks.run_on_restored(ending));
        }

        let writes = debts.new_writes(&reads);
        self.write(&writes).await?;

        if self.may_restart() {
            self.restart().await?;
            if debts.keeps_writes() {
                result.is_volatile = !self.read_after_restart(&writes).await?;
            }
        }
        Ok(result)
    }

    async fn start(&self, supervisor: &mut JoinSet<()>, reads: &[(String, Op)]) -> Step<()> {
        let Testbed {
            plan,
            cluster,
            progress,
            ..
        } = self.testbed;
        let restores = matches!(self.order.origin, Origin::Backup(_));
        let backups = cluster.protocols().backups.filter(|_| restores);

        let mut limit = plan.limits().start() + cluster.profile().recovers_within;
        if let (Some(_), Ok((_, action))) = (backups, cluster.actions().find(BACKUP)) {
            limit += action.timeout;
        }

        // The caller handles interrupts.
        let (_sender, never) = watch::channel(false);
        for node in self.order.late_nodes {
            let _ = cluster.processes().kill(OWNER, *node);
        }
        let start = start::start(
            cluster,
            supervisor,
            never,
            progress,
            limit + self.head_start(),
        );
        let (started, ()) = tokio::try_join!(start.map(Ok), self.start_late_nodes(reads))?;

        if let Err(error) = started {
            if let Some(outcome) = backups.and_then(|backups| backups.failed_restore()) {
                return Err(outcome.into());
            }

            // A setup command, the client or an empty cluster has failed. None of them has seen the saved files.
            let supervision = cluster.protocols().supervision;
            let has_obstacle = supervision.is_some_and(|task| task.obstacle().is_some());
            if has_obstacle || backups.is_some_and(|backups| !backups.is_in_files()) {
                return Err(Outcome::Undecided(error.message).into());
            }
            return Err(no_start(cluster, error.message).await);
        }

        if let Some(backups) = backups {
            backups.finish_restore().await?;
        }
        self.recover(limit).await
    }

    fn head_start(&self) -> Duration {
        if self.order.late_nodes.is_empty() {
            return Duration::ZERO;
        }
        HEAD_START + 2 * self.testbed.plan.limits().failover()
    }

    /// Starts the late nodes as soon as the others serve. Any order of starts is one that a crash allows.
    async fn start_late_nodes(&self, reads: &[(String, Op)]) -> Step<()> {
        let cluster = self.testbed.cluster;
        if self.order.late_nodes.is_empty() {
            return Ok(());
        }

        // A majority that never serves without them has broken no promise.
        let head_start =
            tokio::time::timeout(self.head_start(), self.serve_without_late_nodes(reads));
        head_start.await.unwrap_or(Ok(()))?;

        for node in self.order.late_nodes {
            // The new leader needs a moment to commit in its own term. The wait for the start reports an error.
            tokio::time::sleep(LOOK_EVERY).await;
            let _ = cluster.processes().revive(OWNER, *node);
        }
        Ok(())
    }

    /// Waits for a leader, whose log then wins. Without leaders, a late node would bring its write back, so this reads at once.
    async fn serve_without_late_nodes(&self, reads: &[(String, Op)]) -> Step<()> {
        let Testbed { plan, cluster, .. } = self.testbed;
        let mut early_nodes = self.serving();
        early_nodes.retain(|node| !self.order.late_nodes.contains(node));

        loop {
            tokio::time::sleep(LOOK_EVERY).await;
            if cluster.members().leader().is_some() {
                return Ok(());
            }

            let is_ready = early_nodes
                .iter()
                .all(|node| cluster.processes().is_up(*node));
            let owes_answers =
                cluster.reports() == Reports::Nothing && !final_reads::may_be_stale(plan);
            let Some(node) = early_nodes.first().filter(|_| is_ready && owes_answers) else {
                continue;
            };

            let client = PatientClient::new(self.testbed, Pinning::Pinned(*node)).await;
            let reading = Reading {
                node: Some(node.to_string()),
                is_after_restart: false,
            };
            match self.read(client, reads, reading).await {
                Err(wrong) if matches!(wrong.outcome, Outcome::Read(_)) => return Err(wrong),
                _ => return Ok(()),
            }
        }
    }

    async fn recover(&self, limit: Duration) -> Step<()> {
        let cluster = self.testbed.cluster;
        match recovery::wait(cluster, limit).await {
            Ok(_) => Ok(()),
            Err(problem) => Err(no_start(cluster, problem.words).await),
        }
    }

    /// Returns the nodes that clients talk to.
    fn serving(&self) -> Vec<NodeId> {
        let layout = self.testbed.cluster.addresses().layout();
        layout.nodes_where(|service| service.has_clients)
    }

    async fn leader_client(&self) -> PatientClient<'_> {
        let leader = self.testbed.cluster.members().leader();
        let first = leader.filter(|leader| self.serving().contains(leader));
        PatientClient::new(
            self.testbed,
            Pinning::FollowsLeader(first.unwrap_or(NodeId(1))),
        )
        .await
    }

    /// Reads at the leader, and then at each other node. Returns the leader's answers if all are right.
    async fn read_everywhere(
        &self,
        reads: &[(String, Op)],
        is_after_restart: bool,
    ) -> Step<CopyResult> {
        let cluster = self.testbed.cluster;
        let reading = |node: Option<NodeId>| Reading {
            node: node.map(|node| node.to_string()),
            is_after_restart,
        };
        if reads.is_empty() {
            return Ok(Outcome::Read(Default::default()).into());
        }
        let at_leader = self
            .read(self.leader_client().await, reads, reading(None))
            .await?;

        let must_answer = cluster
            .protocols()
            .probes
            .is_none_or(|probes| probes.reads_everywhere());
        let at_node = async |node: NodeId| {
            let mut client = PatientClient::new(self.testbed, Pinning::Pinned(node)).await;
            if !must_answer {
                client.patience = SHORT_PATIENCE;
            }

            match self.read(client, reads, reading(Some(node))).await {
                Err(CopyResult {
                    outcome: Outcome::Unreadable { .. },
                    ..
                }) if !must_answer => Ok(()),
                result => result.map(drop),
            }
        };

        let mut others = self.serving();
        let leader = cluster.members().leader();
        others.retain(|node| Some(*node) != leader && cluster.size() > 1);
        for result in join_all(others.into_iter().map(at_node)).await {
            result?;
        }
        Ok(at_leader)
    }

    /// Reads until the answers are right, or until no write can be late any more.
    async fn read(
        &self,
        mut client: PatientClient<'_>,
        reads: &[(String, Op)],
        reading: Reading,
    ) -> Step<CopyResult> {
        let deadline = Instant::now() + self.wait_for_late_writes();

        loop {
            let is_last_round = Instant::now() >= deadline;
            let outcome = match client.read_all(reads).await {
                Ok(contents) => Outcome::Read(contents),
                Err(unreadable) => unreadable,
            };
            let result = CopyResult {
                reading: Some(reading.clone()),
                ..outcome.into()
            };

            match &result.outcome {
                Outcome::Read(contents)
                    if self.order.debts.are_paid(contents, self.order.demands) =>
                {
                    return Ok(result);
                }
                Outcome::Read(_) if !is_last_round => tokio::time::sleep(LOOK_EVERY).await,
                _ => return Err(result),
            }
        }
    }

    fn wait_for_late_writes(&self) -> Duration {
        if final_reads::may_be_stale(self.testbed.plan) {
            self.testbed.cluster.profile().recovers_within
        } else {
            SHORT_WAIT
        }
    }

    async fn write(&self, writes: &[NewWrite]) -> Step<()> {
        if writes.is_empty() {
            return Ok(());
        }

        let mut client = self.leader_client().await;
        for write in writes {
            if let Err(error) = client.invoke(&write.op).await {
                let key = write.key.clone();
                return Err(Outcome::Unwritable { key, error }.into());
            }
        }
        Ok(())
    }

    /// Returns false if the cluster needs an operator after a stop of all nodes, or promises nothing then.
    fn may_restart(&self) -> bool {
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

    async fn restart(&self) -> Step<()> {
        let Testbed { plan, cluster, .. } = self.testbed;
        let processes = cluster.processes();
        let layout = cluster.addresses().layout();
        let nodes =
            layout.nodes_where(|service| service.faults && !service.spared && !service.once);

        processes.freeze(&nodes);
        for node in &nodes {
            processes.kill(OWNER, *node).map_err(Outcome::Undecided)?;
        }
        cluster.forget_readiness();
        for node in &nodes {
            processes.revive(OWNER, *node).map_err(Outcome::Undecided)?;
        }
        self.recover(plan.limits().start() + cluster.profile().recovers_within)
            .await
    }

    /// Returns false if the store keeps nothing, so that the reads prove nothing.
    async fn read_after_restart(&self, writes: &[NewWrite]) -> Step<bool> {
        let Order {
            debts,
            demands,
            origin,
            ..
        } = self.order;
        let mut reads = debts.reads(*demands, SAMPLE_AFTER_RESTART);
        reads.retain(|(key, _)| writes.iter().all(|write| write.key != *key));

        let of_new = self.read_new_writes(writes).await;
        let of_old = self.read_everywhere(&reads, true).await;

        // A store that keeps nothing through a restart does not owe that to its backup. Only kills can test it.
        let is_empty = |result: &CopyResult| matches!(&result.outcome, Outcome::Read(contents) if contents.values().all(Value::is_null));
        if matches!(origin, Origin::Backup(_))
            && of_new.is_err()
            && of_old.as_ref().is_err_and(is_empty)
        {
            return Ok(false);
        }
        of_new.and(of_old).map(|_| true)
    }

    async fn read_new_writes(&self, writes: &[NewWrite]) -> Step<()> {
        if writes.is_empty() {
            return Ok(());
        }
        let reads: Vec<(String, Op)> = writes
            .iter()
            .map(|write| (write.key.clone(), write.read.clone()))
            .collect();
        let mut client = self.leader_client().await;
        let deadline = Instant::now() + self.wait_for_late_writes();

        loop {
            let is_last_round = Instant::now() >= deadline;
            let contents = client.read_all(&reads).await?;
            let is_lost = |write: &&NewWrite| match &contents[&write.key] {
                Value::Array(elements) => !elements.contains(&write.value.into()),
                found => *found != write.value,
            };

            match writes.iter().find(is_lost) {
                None => return Ok(()),
                Some(_) if !is_last_round => tokio::time::sleep(LOOK_EVERY).await,
                Some(NewWrite { key, value, .. }) => {
                    let key = key.clone();
                    return Err(Outcome::LostNewWrite { key, value: *value }.into());
                }
            }
        }
    }
}
