//! The steps of a fault: it is drawn, injected and healed.

use std::collections::BTreeSet;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, OnceLock};
use std::time::{Duration, Instant};

use rand::rngs::StdRng;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::faults::step_log::{OpenSteps, StepLog};
use crate::faults::{Settings, View};
use cluster::Cluster;
use cluster::deployment::BoxFuture;
use records::node::NodeId;
use records::plan::FaultPlan;
use records::run::injection::Injection;
use stdx::sync::lock;
use stdx::word::Word;

/// Result of a heal: the measured effect in words, or `None` if there was none that could be measured.
pub type Healed = Result<Option<String>, String>;

/// Parameters of a fault, or a part of them.
///
/// Their JSON is stored in `injuries.jsonl`, and stored runs must replay. So a new field needs a default.
pub trait Parameters: Serialize + DeserializeOwned + Send + Sync + 'static {}

impl<P: Serialize + DeserializeOwned + Send + Sync + 'static> Parameters for P {}

/// What a fault does with its parameters.
pub trait Injector: Parameters {
    /// What the heal needs to measure the effect. It gets the default if the injection has failed.
    type Before: Default + Send;

    /// Chooses the targets and parameters. Draws what the settings leave open.
    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self>;

    /// Returns how many of its targets the fault has down at the same time.
    ///
    /// A node counts if the fault kills it or stops it for long, or if it may end because of the fault.
    fn nodes_down(&self, _targets: usize) -> usize {
        0
    }

    /// Names the simpler faults of which it consists. What a system file or a known failure says of them holds for it too.
    fn acts_as(&self) -> Vec<&str> {
        Vec::new()
    }

    /// Begins the fault.
    fn inject(
        &self,
        cluster: &Cluster,
        fault: &Active,
    ) -> impl Future<Output = Result<Self::Before, String>> + Send;

    /// Does what must go on while the fault lasts.
    ///
    /// When the time is over, the nemesis drops this future at any `await`, and then calls [`Injector::heal`]. If the
    /// future completes without an error, the heal follows at once.
    fn act(&self, _: &Cluster, _: &Active) -> impl Future<Output = Result<(), String>> + Send {
        std::future::pending()
    }

    /// Returns the fault as it has acted, if it left a choice to the cluster. A replay then makes the same choice. The
    /// nemesis calls this right before the heal.
    fn as_acted(&self, _: &Cluster, _: &Active) -> Option<Planned<Self>> {
        None
    }

    /// Ends the fault, and measures its effect. Must also work after an incomplete `inject`.
    fn heal(
        &self,
        cluster: &Cluster,
        fault: &Active,
        before: Self::Before,
    ) -> impl Future<Output = Healed> + Send;
}

/// A [`FaultPlan`] with typed parameters.
pub struct Planned<P> {
    pub(super) shape: &'static str,
    pub(super) targets: Vec<NodeId>,
    pub(super) description: String,
    pub(super) parameters: P,
}

/// A fault from its injection to its heal.
#[derive(Default)]
pub struct Active {
    /// Number of the fault in this run. The cluster keeps what a fault has done under it.
    pub id: u64,
    /// Name of the fault.
    pub name: String,
    /// Variant of the fault, such as `isolate-leader`.
    pub shape: String,
    /// Nodes that the fault is aimed at.
    pub targets: Vec<NodeId>,
    /// Planned duration.
    pub lasts: Duration,
    /// Time of a slow failover, if the fault is aimed and planned to outlast one. Otherwise zero.
    pub outlasts: Duration,
    /// End of the run's time for faults.
    pub until: Option<Instant>,
    /// First failure of its operator actions. That is no error of the run, because other faults often are in the way.
    pub failure: OnceLock<String>,
    /// Number of times that it has acted.
    pub times: AtomicU64,
    /// True if it has hurt nodes to prepare its own effect.
    pub has_provoked: AtomicBool,
    /// Clauses that follow its effect.
    pub notes: Mutex<String>,
    /// Its steps that are in force, if it is a sequence or a scenario.
    pub steps: Mutex<OpenSteps>,
}

impl Active {
    /// Returns the recorder of its steps.
    pub(super) fn step_log<'a>(&'a self, cluster: &'a Cluster) -> StepLog<'a> {
        StepLog::new(cluster, self)
    }

    /// Returns true if a node is on this side of the targets. The nodes of other services stay with that side.
    pub(super) fn is_with(&self, side: &[NodeId], node: NodeId) -> bool {
        side.contains(&node) || !self.targets.contains(&node)
    }

    /// Returns the leader among the targets, and its term.
    pub(super) fn leader(&self, cluster: &Cluster) -> Option<(NodeId, u64)> {
        cluster.members().leader_and_term_among(&self.targets)
    }

    /// Returns true until the run's time for faults is over.
    pub(super) fn is_in_time(&self) -> bool {
        self.until.is_some_and(|until| Instant::now() < until)
    }

    pub(super) fn count(&self, more: u64) {
        self.times.fetch_add(more, Relaxed);
    }

    pub(super) fn provoked(&self) {
        self.has_provoked.store(true, Relaxed);
    }

    pub(super) fn counted(&self) -> u64 {
        self.times.load(Relaxed)
    }

    pub(super) fn note(&self, words: String) {
        *lock(&self.notes) += &format!("; {words}");
    }

    pub(super) fn failed(&self, problem: String) {
        self.failure.get_or_init(|| problem);
    }

    /// Returns the shape as one of those that the fault knows. A replay may name another one.
    pub(super) fn shape<W: Word>(&self) -> Result<W, String> {
        let Active { name, shape, .. } = self;
        W::named(shape).ok_or_else(|| format!("Ordeal has no {name} of the shape {shape}"))
    }
}

/// The [`Injector`] of any fault, with its parameters as JSON.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AnyInjector {
    /// Draws the fault. Also returns how many nodes it has down at the same time.
    pub plan: fn(&View, &Settings, &mut StdRng) -> (FaultPlan, usize),
    /// Checks stored parameters.
    pub check: fn(&Value) -> Result<(), String>,
    /// See [`Injector::acts_as`].
    pub acts_as: fn(&Value) -> BTreeSet<String>,
    /// Injects the fault, and heals it when the future is over. Writes times, effect and error into the record.
    pub play: for<'a> fn(&'a Cluster, &'a Active, &'a mut Injection, Wait<'a>) -> Wait<'a>,
}

type Wait<'a> = BoxFuture<'a, ()>;

impl AnyInjector {
    pub(super) const fn of<S: Injector>() -> AnyInjector {
        AnyInjector {
            plan: plan::<S>,
            check: |parameters| read::<S>(parameters).map(drop),
            acts_as: |parameters| {
                read::<S>(parameters)
                    .iter()
                    .flat_map(S::acts_as)
                    .map(String::from)
                    .collect()
            },
            play: |cluster, fault, record, over| Box::pin(play::<S>(cluster, fault, record, over)),
        }
    }
}

fn plan<S: Injector>(view: &View, settings: &Settings, rng: &mut StdRng) -> (FaultPlan, usize) {
    let planned = S::plan(view, settings, rng);
    let down = planned.parameters.nodes_down(planned.targets.len());
    let plan = FaultPlan {
        shape: planned.shape.into(),
        targets: planned.targets,
        description: planned.description,
        parameters: json!(planned.parameters),
    };
    (plan, down)
}

fn read<S: Injector>(stored: &Value) -> Result<S, String> {
    let wrong = |problem| format!("its parameters are wrong: {problem}");
    let injector = S::deserialize(stored).map_err(|error| wrong(error.to_string()))?;
    // `deny_unknown_fields` does not work for flattened structs.
    let known = json!(injector);
    let mut keys = stored.as_object().into_iter().flat_map(|all| all.keys());
    match keys.find(|key| known.get(key).is_none()) {
        Some(key) => Err(wrong(format!("unknown field `{key}`"))),
        None => Ok(injector),
    }
}

async fn play<S: Injector>(
    cluster: &Cluster,
    fault: &Active,
    record: &mut Injection,
    mut over: Wait<'_>,
) {
    let injector = match read::<S>(&record.parameters) {
        Ok(injector) => injector,
        Err(error) => return record.error = Some(error),
    };
    let hold = cluster.hold();
    let before = hold
        .suspends(injector.inject(cluster, fault))
        .await
        .unwrap_or_else(|error| {
            record.error = Some(error);
            S::Before::default()
        });
    record.injected_ns = Some([record.planned_ns[0], cluster.now_ns()]);
    let act = async {
        tokio::select! {
            // A fault without any time still takes its first step.
            biased;
            // The time limits of its next step have passed during the hold.
            () = hold.released() => None,
            acted = injector.act(cluster, fault) => acted.err(),
            () = &mut over => None,
        }
    };
    if let Some(error) = hold.suspends(act).await {
        record.error = Some(error);
        over.await;
    }
    if let Some(acted) = injector.as_acted(cluster, fault) {
        record.targets = acted.targets.iter().map(ToString::to_string).collect();
        (record.description, record.parameters) = (acted.description, json!(acted.parameters));
    }
    let heal = cluster.now_ns();
    let in_full = |effect: String| effect + &lock(&fault.notes) + &cluster.disks().losses(fault.id);
    match hold.suspends(injector.heal(cluster, fault, before)).await {
        Ok(effect) => match cluster.disks().was_in_vain(fault.id) {
            Some(reason) => {
                fault.provoked();
                fault.failed(reason);
            }
            None => record.effect = effect.map(in_full),
        },
        Err(error) => record.error = Some(error),
    }
    fault.step_log(cluster).end_all();
    record.has_provoked = fault.has_provoked.load(Relaxed);
    record.healed_ns = Some([heal, cluster.now_ns()]);
}
