//! An operator's tasks: the actions that are no repairs. At the aimed cadence they take turns in a track of their own.
//!
//! Two tasks at a time would mostly wait for each other's locks, and a failure could not be traced to one of them.

use std::sync::Arc;
use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::sync::watch;

use super::faults::Settings;
use super::moments::Came;
use super::track::Rotation;
use super::{Nemesis, SPREAD, sleep};
use records::node::NodeId;
use records::plan::{FaultSpec, Plan};

/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(10);
/// Time after which a task gives up its turn. Its node may be down for good, or wait for a repair that the task holds up.
const SERVES_WITHIN: Duration = Duration::from_secs(3);
/// Pauses between tasks are this many times shorter than those between faults, so that a fault soon finds a task to hit.
const HASTE: u32 = 4;
/// Longest time for which a fault lets the operator work in peace.
const SUCCEEDS_WITHIN: Duration = Duration::from_secs(8);
/// With this interval, maintenance comes about once a second.
const LONGEST_MAINTENANCE_INTERVAL: Duration = Duration::from_secs(4);

/// Returns the time scale of a track that has only a library's maintenance. Even a short run then has about eight tasks.
pub(super) fn maintenance_interval(plan: &Plan) -> Duration {
    (plan.stimulus.time / 2).min(LONGEST_MAINTENANCE_INTERVAL)
}

impl Nemesis {
    /// Returns the maintenance tasks of a library that a run with crash states gets beside its faults. Many bugs need a
    /// crash during such a task. If the plan names a task, the plan decides when that task runs.
    pub(super) fn maintenance(&self, plan: &Plan) -> Vec<Settings> {
        let stimulus = &plan.stimulus;
        let operator = self.cluster.protocols().operator;
        let Some(operator) = operator.filter(|_| stimulus.crash_states) else {
            return Vec::new();
        };

        let mut tasks = Vec::new();
        for (name, action) in operator.actions() {
            let is_planned = stimulus.nemesis.contains(name)
                || stimulus
                    .schedule
                    .iter()
                    .any(|entry| entry.spec.fault == *name);
            if action.maintenance.is_some() && !is_planned {
                tasks.extend(self.settings(&FaultSpec::plain(name)));
            }
        }
        tasks
    }

    pub(super) fn is_task(&self, name: &str) -> bool {
        let action = self.cluster.actions().find(name);
        action.is_ok_and(|(_, action)| action.is_task())
    }

    /// Runs one task after the other.
    pub(super) async fn run_tasks(
        self: Arc<Self>,
        tasks: Vec<Settings>,
        interval: Duration,
        mut rng: StdRng,
        until: Instant,
        mut stop: watch::Receiver<bool>,
    ) {
        let mut rotation = Rotation::new(tasks);
        let mut took = Duration::ZERO;

        while let Some(task) = rotation.deal(&mut rng) {
            let turn = self.run_task(&task, interval, &mut took, &mut rng, until, &mut stop);
            let Some(had_effect) = turn.await else {
                return;
            };
            rotation.dealt(task, had_effect);
        }
    }

    /// Runs a task after a pause, which follows from the time that the last task `took`. Returns whether the task had an
    /// effect, or `None` if the time of the faults is over.
    pub(super) async fn run_task(
        &self,
        task: &Settings,
        interval: Duration,
        took: &mut Duration,
        rng: &mut StdRng,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> Option<bool> {
        // A task may stop the service, and the next one has work only after new writes.
        let ended = Instant::now();
        while self.has_clients && !self.cluster.serving().has_served_since(ended) {
            sleep(LOOK, until, stop).await.then_some(())?;
        }

        let pause = interval.max(*took).mul_f64(rng.random_range(SPREAD)) / HASTE;
        sleep(pause, until, stop).await.then_some(())?;

        let began = Instant::now();
        let lasts = interval.mul_f64(rng.random_range(SPREAD));
        let undrawn = (None, Came::default());
        let had_effect = self.inject(task, undrawn, lasts, rng, until, stop).await;
        *took = began.elapsed();
        Some(had_effect)
    }

    /// Waits until another task has had its effect, or for [`SUCCEEDS_WITHIN`].
    pub(super) async fn let_task_succeed(&self, until: Instant, stop: &mut watch::Receiver<bool>) {
        let effects = || self.cluster.behaviour().task_effects();
        let before = effects();
        let until = until.min(Instant::now() + SUCCEEDS_WITHIN);

        while effects() == before && sleep(LOOK, until, stop).await {}
    }

    /// Waits until one of the nodes of a task serves. Returns false if none does in time.
    pub(super) async fn wait_until_serving(
        &self,
        nodes: &[NodeId],
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> bool {
        let cluster = &self.cluster;
        let until = until.min(Instant::now() + SERVES_WITHIN);
        let is_up = || nodes.iter().any(|node| cluster.processes().is_up(*node));

        while !(is_up() && self.pacing.serves(cluster)) {
            if !sleep(LOOK, until, stop).await {
                return false;
            }
        }
        true
    }
}
