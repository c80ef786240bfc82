//! Work of the operator that no schedule orders: repairs, and the steps of an upgrade. It is recorded as faults are.

mod repairs;
mod upgrade;

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde_json::Value;
use tokio::sync::{RwLockReadGuard, watch};
use tokio::task::JoinHandle;

use crate::{Nemesis, sleep};
use cluster::Cluster;
use cluster::sdk::Permission;
use records::node::NodeId;
use records::run::injection::{BY_OPERATOR, Injection};
use stdx::sync::lock;

pub use crate::operator::upgrade::Upgrade;

/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(50);
/// Time that work gets to see its effect after the cluster has recovered.
const GRACE: Duration = Duration::from_millis(500);

/// Operator at work. Dropping it ends the work at once.
pub struct AtWork {
    over: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl AtWork {
    /// Starts the work. An upgrade should be over by `until`, and ends when `stop` has become true.
    pub fn start(
        nemesis: Arc<Nemesis>,
        upgrade: Option<Upgrade>,
        until: Instant,
        stop: watch::Receiver<bool>,
    ) -> AtWork {
        nemesis.is_upgrading.store(upgrade.is_some(), Relaxed);
        let (over, is_over) = watch::channel(false);
        let task = tokio::spawn(async move {
            let work = Work { nemesis, is_over };
            tokio::join!(work.repair(), work.upgrade(upgrade, until, stop));
        });
        AtWork { over, task }
    }

    /// Ends the work, and waits until it is on record.
    pub async fn finish(mut self) {
        self.over.send_replace(true);
        // Only a panic makes the task fail, and that ends the run.
        let _ = (&mut self.task).await;
    }
}

impl Drop for AtWork {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Nemesis {
    /// Returns true while an upgrade has steps left. Clients must go on until then, because each step needs their service.
    pub fn is_upgrading(&self) -> bool {
        self.is_upgrading.load(Relaxed)
    }

    /// Waits until the fault with this name may begin. No repair or calm begins while the result lives. `None` if the time of
    /// faults is over first.
    pub(super) async fn turn(
        &self,
        name: &str,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> Option<(RwLockReadGuard<'_, ()>, Permission)> {
        let (cluster, asked) = (&self.cluster, Instant::now());
        // A repair that is provoked again and again would never get its time.
        let provokes = cluster
            .actions()
            .find(name)
            .is_ok_and(|(_, action)| action.when.is_some());
        loop {
            let is_ready = !provokes
                || (cluster.groups().iter().flat_map(|group| &group.nodes))
                    .all(|node| has_answered(cluster, *node, asked));
            if is_ready
                && let Ok(turn) = self.gate.try_read()
                && let Some(permission) = cluster.calm().permit()
            {
                return Some((turn, permission));
            }
            sleep(LOOK, until, stop).await.then_some(())?;
        }
    }
}

struct Work {
    nemesis: Arc<Nemesis>,
    is_over: watch::Receiver<bool>,
}

/// One piece of work, as its record names it.
struct Step<'a> {
    id: u64,
    name: &'a str,
    nodes: &'a [NodeId],
    description: String,
    parameters: Value,
}

impl Work {
    /// Waits a moment. Returns false if the work is over.
    async fn goes_on(&self) -> bool {
        let mut is_over = self.is_over.clone();
        let over = is_over.wait_for(|is_over| *is_over);
        tokio::time::timeout(LOOK, over).await.is_err()
    }

    /// Does a step and records it. `work` returns the effect, or why there was none.
    async fn record(
        &self,
        step: Step<'_>,
        work: impl Future<Output = Result<String, StepError>>,
    ) -> bool {
        let nemesis = &self.nemesis;
        let begin = nemesis.cluster.now_ns();
        let mut record = Injection {
            id: step.id,
            fault: step.name.into(),
            shape: BY_OPERATOR.into(),
            targets: step.nodes.iter().map(ToString::to_string).collect(),
            description: step.description,
            parameters: step.parameters,
            at_ns: begin.saturating_sub(nemesis.began_ns),
            planned_ns: [begin; 2],
            ..Injection::default()
        };
        nemesis.write("inject", &record);
        lock(&nemesis.active).push(record.clone());
        let over = async {
            while self.goes_on().await {}
            tokio::time::sleep(GRACE).await;
        };
        let done = tokio::select! {
            done = work => done,
            () = over => Err(StepError::Other("the run ended first".into())),
        };
        let end = nemesis.cluster.now_ns();
        (record.planned_ns, record.injected_ns) = ([begin, end], Some([begin; 2]));
        record.healed_ns = Some([end; 2]);

        if step.name == records::run::upgrade::NAME {
            record.runs_old_program = Some(matches!(done, Err(StepError::OldProgram(_))));
        }
        match done {
            Ok(effect) => record.effect = Some(effect),
            Err(StepError::OldProgram(words) | StepError::Other(words)) => {
                record.failure = Some(words)
            }
        }
        nemesis.close(record)
    }
}

/// Why a step has failed, in words for the user.
enum StepError {
    /// The node answers after its restart, but still with the other program.
    OldProgram(String),
    Other(String),
}

impl From<String> for StepError {
    fn from(words: String) -> StepError {
        StepError::Other(words)
    }
}

/// Returns true if the node has given its status since that time.
fn has_answered(cluster: &Cluster, node: NodeId, since: Instant) -> bool {
    let answers = cluster.members().statuses_since(since);
    answers.iter().any(|(one, _)| *one == node)
}
