//! Which nodes have served clients, and what scenarios ask of the clients.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, MutexGuard, OnceLock};
use std::time::Instant;

use tokio::sync::watch;
use workloads::observers::Observers;

use crate::Cluster;
use crate::health::orders::Orders;
use crate::health::recovery::Problem;
use records::node::NodeId;
use records::run::observation::Observation;
use records::run::run_end::ClientErrors;
use stdx::sync::lock;

/// The service of a cluster, and what scenarios ask of its clients.
#[derive(Default)]
pub struct Serving {
    pub orders: Orders,
    observers: Mutex<Observers>,
    /// Why the cluster has not recovered from a fault that waited for that, and the beginning of the wait.
    unrecovered: OnceLock<(Problem, Instant)>,
    /// Beginning of the newest write that each node has acknowledged.
    writes: Mutex<BTreeMap<NodeId, Instant>>,
    /// The same for any operation that shows that the node serves.
    signs: Mutex<BTreeMap<NodeId, Instant>>,
    /// Number of writes that clients have asked for.
    writes_asked: AtomicU64,
    /// Time since which the workload must begin no operation.
    quiet_since_ns: watch::Sender<Option<u64>>,
    has_begun: AtomicBool,
    is_awaited: AtomicBool,
    is_stopped: AtomicBool,
    is_repair_due: AtomicBool,
    steps: AtomicU64,
    succeeded: AtomicU64,
    client_errors: Mutex<ClientErrors>,
    /// Time from which new operations meet no fault. `None` during a fault, and outside the main phase.
    undisturbed_from: Mutex<Option<Instant>>,
}

impl Serving {
    /// Notes the beginning of the main phase.
    pub fn begin(&self, now: Instant) {
        self.has_begun.store(true, Relaxed);
        self.set_undisturbed_from(Some(now));
    }

    /// Returns the clients that go on while the workload is stopped.
    pub fn observers(&self) -> MutexGuard<'_, Observers> {
        lock(&self.observers)
    }

    /// Returns false while the cluster is prepared.
    pub(crate) fn has_begun(&self) -> bool {
        self.has_begun.load(Relaxed)
    }

    /// Notes that an operation has succeeded.
    pub fn succeed(&self) {
        self.succeeded.fetch_add(1, Relaxed);
    }

    /// Returns the number of operations that have succeeded.
    pub fn succeeded(&self) -> u64 {
        self.succeeded.load(Relaxed)
    }

    /// Notes that an operation has failed in its client program, and not in the database.
    pub fn client_failed(&self, error: &str) {
        lock(&self.client_errors).add(error);
    }

    pub fn client_errors(&self) -> ClientErrors {
        lock(&self.client_errors).clone()
    }

    /// Sets the time from which new operations meet no fault. `None` if they do from now on.
    pub fn set_undisturbed_from(&self, time: Option<Instant>) {
        *lock(&self.undisturbed_from) = time;
    }

    /// Returns true if an operation that began at `asked` has met no fault so far.
    pub fn is_undisturbed(&self, asked: Instant) -> bool {
        lock(&self.undisturbed_from).is_some_and(|from| asked >= from)
    }

    /// Notes that a node has acknowledged a write that began at `asked`.
    pub fn wrote(&self, node: NodeId, asked: Instant) {
        let mut writes = lock(&self.writes);
        let newest = writes.entry(node).or_insert(asked);
        *newest = asked.max(*newest);
    }

    /// Returns true if one of these nodes has acknowledged a write that began after `since`.
    pub fn has_written(&self, nodes: &[NodeId], since: Instant) -> bool {
        let writes = lock(&self.writes);
        nodes
            .iter()
            .any(|node| writes.get(node).is_some_and(|asked| *asked > since))
    }

    /// Notes the end of an operation that began at `asked`. `served_by` is the node that has done its work.
    pub fn ended(&self, is_write: bool, served_by: Option<NodeId>, asked: Instant) {
        let earlier_writes = self.writes_asked.fetch_add(is_write.into(), Relaxed);

        // A node may answer reads without a quorum, so they count only in a load without writes.
        if let Some(node) = served_by.filter(|_| is_write || earlier_writes == 0) {
            let mut signs = lock(&self.signs);
            let newest = signs.entry(node).or_insert(asked);
            *newest = asked.max(*newest);
        }
    }

    /// Returns the number of writes that have ended in any way.
    pub fn writes_asked(&self) -> u64 {
        self.writes_asked.load(Relaxed)
    }

    /// Returns the beginning of the newest operation which shows that one of some nodes serves.
    pub(crate) fn last_served(&self, is_wanted: impl Fn(NodeId) -> bool) -> Option<Instant> {
        let signs = lock(&self.signs);
        let wanted = signs.iter().filter(|(node, _)| is_wanted(**node));
        wanted.map(|(_, asked)| *asked).max()
    }

    /// Returns true if any node has served an operation that began after `since`.
    pub fn has_served_since(&self, since: Instant) -> bool {
        self.last_served(|_| true)
            .is_some_and(|asked| asked > since)
    }

    /// Returns true while the workload must begin no operation.
    pub fn is_quiet(&self) -> bool {
        self.quiet_since_ns.borrow().is_some()
    }

    /// Waits for as long as the workload must begin no operation.
    pub async fn end_of_quiet(&self) {
        // The sender is a field, so the wait cannot fail.
        let _ = self
            .quiet_since_ns
            .subscribe()
            .wait_for(Option::is_none)
            .await;
    }

    /// Keeps the clients at work after the end of their time, or releases them and the fault that waits.
    pub fn set_awaited(&self, is_awaited: bool) {
        self.is_awaited.store(is_awaited, Relaxed);
    }

    /// Returns true while a fault waits for the cluster to serve again.
    pub fn is_awaited(&self) -> bool {
        self.is_awaited.load(Relaxed)
    }

    /// Notes whether the operator waits for the end of all faults, to repair the cluster.
    pub fn set_repair_due(&self, is_due: bool) {
        self.is_repair_due.store(is_due, Relaxed);
    }

    /// Returns true while the operator waits for that.
    pub fn is_repair_due(&self) -> bool {
        self.is_repair_due.load(Relaxed)
    }

    /// Notes that the cluster has had its whole time to recover `since` the last heal, and has not recovered.
    pub fn give_up(&self, problem: Problem, since: Instant) {
        self.unrecovered.get_or_init(|| (problem, since));
    }

    /// Returns the arguments of [`Serving::give_up`], if it was called.
    pub fn unrecovered(&self) -> Option<&(Problem, Instant)> {
        self.unrecovered.get()
    }

    /// Notes that the run was stopped, so that no client will write any more.
    pub fn stop(&self) {
        self.is_stopped.store(true, Relaxed);
    }

    /// Returns true after [`Serving::stop`].
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.load(Relaxed)
    }

    /// Notes a step of a scenario after which nodes may answer that could not do so before.
    pub fn stepped(&self) {
        self.steps.fetch_add(1, Relaxed);
    }

    /// Returns the number of such steps.
    pub fn steps(&self) -> u64 {
        self.steps.load(Relaxed)
    }
}

impl Cluster {
    /// Stops the workload, or lets it go on. The pause is recorded, because it is no outage.
    pub fn set_quiet(&self, is_quiet: bool) {
        let time_ns = self.now_ns();

        if is_quiet {
            self.serving.quiet_since_ns.send_modify(|since_ns| {
                since_ns.get_or_insert(time_ns);
            });
            return;
        }

        let since_ns = self.serving.quiet_since_ns.send_replace(None);
        self.record_quiet(since_ns, time_ns);
    }

    /// Records a pause of the workload that will never end, as far as it came before the wait for a recovery.
    pub fn record_quiet_until(&self, wait_began: Instant) {
        let since_ns = *self.serving.quiet_since_ns.borrow();
        self.record_quiet(since_ns, crate::nanos(wait_began - self.began()));
    }

    fn record_quiet(&self, since_ns: Option<u64>, time_ns: u64) {
        if let Some(since_ns) = since_ns {
            self.observe(&Observation::Quiet {
                time_ns,
                duration_ns: time_ns.saturating_sub(since_ns),
            });
        }
    }
}
