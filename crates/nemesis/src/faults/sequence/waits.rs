//! The steps of a sequence that wait for an event.

use std::sync::OnceLock;
use std::time::Instant;

use cluster::deployment::Reports;
use records::faults::sequence::{Event, Role, Step};
use stdx::sync::lock;

use super::player::{Load, Player};
use crate::cores::note_failover;
use crate::faults::prelude::*;
use crate::faults::stage;

/// Time after which a step no longer waits for an event, in failovers.
const PATIENCE: f64 = 3.0;
/// Time between two requests for statuses during a wait, in failovers. Each request costs more than the wait.
const ASK_AFTER: f64 = 0.4;
/// Time that a node may need for its start, until the run has measured a restart.
const GUESSED_START: Duration = Duration::from_secs(2);
/// Time in which the watch for healthy cores notices that the workload has begun.
const CORE_SHOWS: Duration = Duration::from_millis(150);

impl Player<'_> {
    pub(super) async fn wait_for(&mut self, event: Event) {
        let steps = self.stage.step_log();
        let step = steps.begin(None, &[], format!("'{}' was pending", Step::Wait(event)));

        if self.has_come(event).await {
            steps.end(step);
        } else {
            steps.end_with(step, Err("the wait reached its time limit".into()));
        }
    }

    /// Waits for an event. Returns false if the event does not come.
    async fn has_come(&mut self, event: Event) -> bool {
        let deadline = Instant::now() + self.patience();

        // A failover that ends during another wait would seem as long as that wait.
        if !matches!(event, Event::Leader | Event::Service) {
            self.lost_leader = None;
        }

        let has_come = match event {
            Event::Leader => self.has_leader(deadline).await,
            Event::Service => self.has_leader(deadline).await && self.serves(deadline).await,
            Event::CatchUp => self.has_caught_up(deadline).await,
            Event::Time(time) => {
                tokio::time::sleep(time).await;
                true
            }
            Event::Message { number, from, to } => {
                return self.wait_for_message(number, [from, to], deadline).await;
            }
        };
        let has_come = has_come || self.comes_late(event).await;
        if !has_come && self.is_given {
            self.note_gap(format!("'{}' reached its time limit", Step::Wait(event)));
        }
        has_come
    }

    /// Goes on waiting for an event that the database must reach by itself, because the next step could hide that the
    /// cluster is stuck. Returns true if the event has come.
    async fn comes_late(&mut self, event: Event) -> bool {
        if event == Event::CatchUp {
            return self.must_recover() && self.agrees(Instant::now(), self.backoff()).await;
        }
        if !self.cast.has_clean_majority() {
            return false;
        }

        let has_served = self.demand_service().await;
        let has_leader = self.has_leader(Instant::now() + 3 * self.briefly()).await;

        // The reads after the step ask for the sequence's newest write, and the workload's writes do not count as such.
        if has_served && event == Event::Service {
            self.serves(Instant::now() + 3 * self.briefly()).await;
        }
        has_served || event == Event::Leader && has_leader
    }

    /// Returns true if no step so far has left anything that could keep a correct node behind.
    fn must_recover(&self) -> bool {
        let cluster = self.stage.cluster;
        let needs_undo = lock(self.played).undos.iter().any(|(name, ..)| {
            let found = cluster.actions().find(name);
            found.is_ok_and(|(_, action)| action.undo.is_some())
        });

        self.load == Load::Ordered
            && !self.is_loaded()
            && self.cast.is_whole()
            && !self.changes_members
            && !cluster.members().has_unconfirmed_change()
            && !needs_undo
            && self.open_actions.iter().all(|ending| !ending.is_empty())
    }

    fn patience(&self) -> Duration {
        let cluster = self.stage.cluster;
        let mut majority = self.cast.majority().into_iter();
        let is_starting = majority.any(|node| !cluster.processes().is_up(node));

        let start = match cluster.behaviour().restart_time() {
            Duration::ZERO => GUESSED_START,
            measured => 2 * measured,
        };
        self.stage.unit.mul_f64(PATIENCE) + start * u32::from(is_starting)
    }

    /// Asks for the nodes' statuses until `has_come` returns true. Returns false at the deadline.
    async fn poll(&self, deadline: Instant, has_come: impl Fn() -> bool) -> bool {
        let mut next_question = Instant::now();

        while !has_come() {
            if Instant::now() >= deadline {
                return false;
            }
            if Instant::now() >= next_question {
                self.stage.cluster.members().ask_now();
                next_question = Instant::now() + self.stage.unit.mul_f64(ASK_AFTER);
            }
            tokio::time::sleep(self.briefly()).await;
        }
        true
    }

    /// Waits until a node of the majority leads, in a term that no other node there has left behind.
    async fn has_leader(&mut self, deadline: Instant) -> bool {
        let cluster = self.stage.cluster;
        let majority = self.cast.majority();
        if cluster.reports_of(self.stage.nodes[0]) == Reports::Nothing {
            tokio::time::sleep(self.stage.unit).await;
            return true;
        }

        let began = Instant::now();
        let is_led = || {
            let known = cluster.members().statuses_among(&majority, cluster.began());
            let newest_term = known.iter().map(|(_, status)| status.term).max();
            let fresh = cluster.members().statuses_among(&majority, began);
            fresh
                .iter()
                .any(|(_, status)| status.role.leads() && Some(status.term) >= newest_term)
        };

        let has_leader = self.poll(deadline, is_led).await;
        if let Some(since) = self.lost_leader.take_if(|_| has_leader) {
            note_failover(cluster, since.elapsed());
        }
        has_leader
    }

    /// Writes at the leader until a write is acknowledged.
    async fn serves(&mut self, deadline: Instant) -> bool {
        loop {
            let leader = self.cast.leader();
            if self.clients.try_write(leader, deadline).await.is_ok() {
                return true;
            }
            if Instant::now() >= deadline {
                return false;
            }
            tokio::time::sleep(3 * self.briefly()).await;
        }
    }

    /// Lets the workload run until the majority serves, or until the check `outages` has its evidence. A heal would hide
    /// that the majority is stuck. Returns true if the majority has served.
    async fn demand_service(&self) -> bool {
        let cluster = self.stage.cluster;

        // With unknown voters, the majority of the nodes may be no quorum.
        if cluster.members().has_unconfirmed_change() {
            return false;
        }

        cluster.set_quiet(false);
        cluster.serving().set_awaited(true);
        let has_served = stage::wait_for_service(cluster, CORE_SHOWS).await;
        cluster.serving().set_awaited(false);
        cluster.set_quiet(!self.is_loaded());
        has_served
    }

    async fn has_caught_up(&self, deadline: Instant) -> bool {
        let cluster = self.stage.cluster;
        let majority = self.cast.majority();
        if cluster.reports_of(self.stage.nodes[0]) < Reports::Position {
            tokio::time::sleep(self.stage.unit).await;
            return true;
        }

        let began = Instant::now();
        let first_position = OnceLock::new();
        let are_level = || {
            let fresh = cluster.members().statuses_among(&majority, began);
            let leaders = fresh.iter().filter(|(_, status)| status.role.leads());
            let Some((_, leader)) = leaders.max_by_key(|(_, status)| status.term) else {
                return false;
            };

            // While the workload writes, a follower may never be level with the leader.
            let goal = if self.is_loaded() {
                *first_position.get_or_init(|| leader.progress())
            } else {
                leader.progress()
            };
            fresh.len() == majority.len()
                && fresh.iter().all(|(_, status)| status.progress() >= goal)
        };
        self.poll(deadline, are_level).await
    }

    async fn wait_for_message(&mut self, number: u32, ends: [Role; 2], deadline: Instant) -> bool {
        let Some(watch) = &self.watch else {
            return false;
        };
        let [from, to] = ends;

        let link = tokio::time::timeout_at(deadline.into(), watch.stopped()).await;
        let counted = watch.counted();
        self.suspend_renewals(false);
        lock(self.played).messages = Some(counted);

        if let Ok(link) = &link {
            self.cast.assign(from, NodeId(link.from));
            self.cast.assign(to, NodeId(link.to));
        } else {
            watch.release();
            lock(self.played).has_waited_in_vain = true;
            self.note_gap(format!(
                "message {number} from {from} to {to} never came, only {counted}"
            ));
        }
        link.is_ok()
    }
}
