//! The end of a sequence: after the last heal, all nodes must agree and serve before any new write.
//!
//! A new write often frees a stuck node, and would hide the bug. A cluster that misses its time limit here has failed the
//! check `recovery`, and plays no further sequence.

use std::time::Instant;

use cluster::deployment::Reports;
use cluster::health::recovery::{self, Problem};
use cluster::members::membership;
use records::run::cores::LONGEST_BACKOFF;
use sandbox::links::LinkBackend;
use stdx::sync::lock;

use super::actions;
use super::player::Player;
use crate::faults::prelude::*;

/// Time for which a node may refuse reads if the node may no longer be a member, in failovers.
const FOR_OPTIONAL_READS: f64 = 2.0;
/// Most rounds in which the members are restored, and the nodes then agree.
const RESTORES: u32 = 4;
/// Time after which the members are restored again while the nodes do not agree, in failovers.
const BETWEEN_RESTORES: f64 = 3.0;
/// Time between two reads at a cluster that has no leader, in failovers.
const BETWEEN_PROBES: f64 = 2.0;

impl Player<'_> {
    /// Heals all faults of a sequence, and reads all its writes at every node.
    ///
    /// # Errors
    /// A node cannot be started.
    pub(super) async fn end(&mut self) -> Result<(), String> {
        let cluster = self.stage.cluster;
        let backoff = self.backoff();

        self.heal_links();
        let stopped = Vec::from_iter(std::mem::take(&mut self.cast.stopped));
        let (paused, down): (Vec<_>, Vec<_>) =
            stopped.iter().partition(|node| !self.cast.is_down(**node));
        self.stage.step_log().note_repair(&paused, "resumed");
        self.stage.resume(&stopped);
        self.start(&down)?;
        self.read_everywhere().await;
        if self.is_loaded() {
            self.set_load(false);
        }

        // Each action has a time limit of its own.
        for ending in std::mem::take(&mut self.open_actions) {
            let _ = ending.await;
        }
        actions::undo(cluster, self.played).await;

        let healed = Instant::now();
        let has_agreed = self.agrees(healed, backoff).await;
        self.stage.step_log().end_all();
        if !has_agreed {
            return Ok(());
        }

        let agreed = Instant::now();
        let served = match self.read_at_every_node(agreed, backoff).await {
            Ok(()) => self.write_once(agreed, backoff).await,
            failed => failed,
        };
        if let Err(problem) = served {
            self.give_up(problem, healed);
        }
        Ok(())
    }

    /// Returns the extra time that a recovery gets, because TCP may stay silent for as long as a link was cut.
    pub(super) fn backoff(&self) -> Duration {
        let has_packets = self.stage.cluster.addresses().way() == LinkBackend::Packets;
        self.began.elapsed().min(LONGEST_BACKOFF) * u32::from(has_packets)
    }

    /// Waits until all nodes vote, follow one leader and have caught up, as far as they report that. Returns false if
    /// they do not.
    pub(super) async fn agrees(&self, since: Instant, extra: Duration) -> bool {
        let cluster = self.stage.cluster;
        let limit = cluster.profile().recovers_within + extra;

        let agree = async {
            if self.changes_members || cluster.members().has_unconfirmed_change() {
                self.agree_with_removed_members(since, limit).await
            } else {
                recovery::wait(cluster, limit).await.map(drop)
            }
        };
        tokio::select! {
            agreed = agree => agreed.map_err(|problem| self.give_up(problem, since)).is_ok(),
            () = self.tend_until_repair() => false,
            never = self.probe_without_leader() => never,
        }
    }

    /// Restores the members. If that fails while removed members are down, it starts those and gives the cluster its whole
    /// time again. A cluster must not need a member whose removal it has acknowledged.
    async fn agree_with_removed_members(
        &self,
        since: Instant,
        limit: Duration,
    ) -> Result<(), Problem> {
        let cluster = self.stage.cluster;
        let Err(problem) = self.restore_members(limit).await else {
            return Ok(());
        };

        let waited = since.elapsed();
        let has_leader =
            cluster.reports() == Reports::Nothing || cluster.members().leader().is_some();
        let mut down = self.stage.nodes.clone();
        down.retain(|node| {
            !cluster.processes().is_running(*node) && !cluster.diagnosis().stays_down(*node)
        });
        if down.is_empty() || self.start(&down).is_err() {
            return Err(problem);
        }
        self.restore_members(limit).await?;

        let are_removed = down
            .iter()
            .all(|node| lock(self.played).removed.contains(node));
        if are_removed && !has_leader {
            return Err(Problem::needs_removed(&list(&down), waited));
        }
        Ok(())
    }

    async fn restore_members(&self, limit: Duration) -> Result<(), Problem> {
        let cluster = self.stage.cluster;

        // A deposed leader still lists the old members, so only a list after an agreement shows that all nodes vote.
        for round in 0..RESTORES {
            let changes = match membership::restore(cluster, limit).await {
                Ok(changes) => changes,
                Err(problem) => {
                    // The cluster has had its time. This wait only names what is missing.
                    recovery::wait(cluster, limit / 5).await?;

                    // Nodes without a vote may follow their leader, but then a sequence tests no quorum.
                    self.note_gap(format!("the members were not restored: {problem}"));
                    return Ok(());
                }
            };
            if round > 0 && changes == 0 {
                if cluster.reports() == Reports::Log {
                    cluster.members().confirm_all_vote();
                }
                break;
            }
            tokio::select! {
                agreed = recovery::wait(cluster, limit) => agreed?,
                never = self.keep_restoring(limit) => never,
            };
        }
        Ok(())
    }

    /// Lets a client ask a cluster that has no leader, so that the history shows how long the outage lasts. With a leader,
    /// a read could free a stuck node.
    async fn probe_without_leader(&self) -> ! {
        let cluster = self.stage.cluster;
        loop {
            tokio::time::sleep(self.stage.unit.mul_f64(BETWEEN_PROBES)).await;

            if cluster.reports() != Reports::Nothing && cluster.members().leader().is_none() {
                self.clients.probe(self.cast.leader()).await;
            }
        }
    }

    /// A node that only the old list has as a member cannot agree until it is added again.
    async fn keep_restoring(&self, limit: Duration) -> ! {
        loop {
            tokio::time::sleep(self.stage.unit.mul_f64(BETWEEN_RESTORES)).await;

            // The wait for the recovery names a node that stays out.
            let _ = membership::restore(self.stage.cluster, limit).await;
        }
    }

    /// Keeps the statuses fresh, and starts the nodes that end as the promises allow. Returns if the cluster needs a
    /// repair, which waits for the end of this fault.
    async fn tend_until_repair(&self) {
        let cluster = self.stage.cluster;
        let id = self.stage.fault.id;
        let began = Instant::now();

        while !cluster.serving().is_repair_due() {
            cluster.members().ask_now();
            for &node in &self.stage.nodes {
                if cluster.processes().may_end_by(id, node) {
                    // The wait for the recovery names a node that does not start.
                    let _ = cluster.processes().let_start(id, node);
                }
            }

            // Most clusters agree at once, and the others need no haste.
            let pause = began.elapsed().min(self.stage.unit);
            tokio::time::sleep(pause.max(3 * self.briefly())).await;
        }
    }

    async fn read_at_every_node(&self, since: Instant, extra: Duration) -> Result<(), Problem> {
        let cluster = self.stage.cluster;
        let probes = cluster.protocols().probes;

        // Every node has answered a read at the start. Only a change of members can excuse a node.
        let all_must_serve = probes.is_none_or(|probes| probes.reads_everywhere())
            || !cluster.members().has_unconfirmed_change();
        let optional_until = since + self.stage.unit.mul_f64(FOR_OPTIONAL_READS);

        let mut waiting = self.stage.nodes.clone();
        waiting.retain(|node| cluster.addresses().layout().service_of(*node).has_clients);
        let mut serving = Vec::new();

        while !waiting.is_empty() {
            let mut refusal = None;
            for node in std::mem::take(&mut waiting) {
                match self.clients.probe(node).await {
                    None => return Ok(()),
                    Some(Ok(())) => serving.push(node),
                    Some(Err(error)) => {
                        refusal = Some(Problem::no_reads(node, &error));
                        waiting.push(node);
                    }
                }
            }

            let is_enough =
                !all_must_serve && !serving.is_empty() && Instant::now() > optional_until;
            match refusal {
                None => break,
                Some(_) if is_enough => break,
                Some(problem) if self.is_overdue(since, extra) => return Err(problem),
                Some(_) => self.back_off(since).await,
            }
        }

        self.clients.read_all(&serving).await;
        Ok(())
    }

    async fn write_once(&mut self, since: Instant, extra: Duration) -> Result<(), Problem> {
        let limit = self.stage.cluster.profile().recovers_within;

        loop {
            let leader = self.cast.leader();
            match self.clients.try_write(leader, Instant::now() + limit).await {
                Ok(()) => return Ok(()),
                Err(error) if self.is_overdue(since, extra) => {
                    return Err(Problem::no_writes(leader, &error));
                }
                Err(_) => self.back_off(since).await,
            }
        }
    }

    async fn back_off(&self, since: Instant) {
        tokio::time::sleep(self.briefly().max(since.elapsed() / 8)).await;
    }

    /// Returns true once the cluster has had its time to recover.
    fn is_overdue(&self, since: Instant, extra: Duration) -> bool {
        let cluster = self.stage.cluster;
        let limit = cluster.profile().recovers_within + extra;
        cluster.cores().is_overdue(since, limit)
    }

    fn give_up(&self, problem: Problem, since: Instant) {
        self.stage.cluster.record_quiet_until(since);
        self.stage.cluster.serving().give_up(problem, since);
    }
}
