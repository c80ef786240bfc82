//! Old data in a run: loads and verifies it, changes and reads it beside the workload, and reads it again at the end.
//!
//! Clients write the keys in transactions if they can, and their names sort among those of the workload. The values
//! follow from `--preload-seed`, so a replay has the same data. The history has none of these operations: `ending.json`
//! has the counts, a sample and the wrong answers, as `old_data`. The workload `transactions` accounts for every
//! revision, which rules old data out.
//!
//! The verification and the final reading take the keys in the same order, in which each prefix is spread over all
//! keys. Both use transactions if they can, and read a key again by itself unless it is right. They end early at 500
//! wrong keys. The first 250 keys, 250 changed ones, and all doubtful ones are read until their answers are final,
//! whatever time that takes.
//!
//! During the workload, one client overwrites and deletes up to 25 old keys a second. The final reading gets as much time as the
//! loading took, but at least 10 s, or 2 s in a swarm.

mod ask;
mod batch;
mod copy;
mod during;
mod end;
mod order;
mod reader;
mod settle;
mod suspects;
mod sweep;
mod verify;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use smol_str::SmolStr;
use workloads::allowances::When;
use workloads::{Op, Reply};

use crate::run::progress::Progress;
use cluster::Cluster;
use cluster::deployment::{self, Client};
use cluster::health::recovery;
use console::counts::counted;
use console::exit::{Error, RunVerdict};
use copy::SharedCopy;
pub(super) use copy::replace_in_texts;
use order::Order;
use records::node::NodeId;
use records::plan::Plan;
use records::run::old_data::{
    Change, DataSet, Effort, LEAST_READING_IN_SWARM, OldData, OldKey, Reads, SuspectRead,
};
use records::run::seen;
use stdx::sync::lock;
use suspects::{Suspect, Suspects};

/// Time that a reading of all keys gets outside a swarm, however quick their loading was.
const LEAST_READING: Duration = Duration::from_secs(10);

/// Time of a loading from which a copy is worth a restart of the cluster.
const SLOW: Duration = Duration::from_secs(2);

/// The old keys of one run.
pub(super) struct OldKeys<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    data: DataSet,
    order: Order,
    copy: Option<SharedCopy<'a>>,
    pub(super) loads_within: Option<Duration>,
    state: Mutex<State>,
}

/// Keys are named by their positions in the [`Order`], unless a comment says otherwise.
#[derive(Default)]
struct State {
    /// End of the loading, or the reason why it failed.
    loaded_ns: Option<Result<u64, String>>,
    write_time: Duration,
    /// Numbers of the keys with a first write that may still arrive, and undo a change.
    in_doubt: BTreeSet<u32>,
    /// Keys that were wrong before the first fault, although their writes were acknowledged.
    wrong_at_first: BTreeSet<u32>,
    /// True if each node served each key before the first fault.
    is_served_everywhere: bool,
    changes: BTreeMap<u32, Change>,
    suspects: Suspects,
    reads: Reads,
    sample: Vec<OldKey>,
}

/// Keys beyond the old data, and beyond those of the first transaction.
#[derive(Clone, Copy)]
enum Spare {
    /// Its write shows that the database has room left.
    Room,
    NeverWritten,
}

/// Why the nodes do not have the old data.
enum LoadError {
    /// The database takes no more keys, with this error.
    Full(String),
    Other(String),
}

impl<'a> OldKeys<'a> {
    /// Returns `None` if the plan has no old data.
    pub(super) fn of(plan: &'a Plan, cluster: &'a Cluster) -> Option<OldKeys<'a>> {
        let data = DataSet::new(plan.stimulus.load.preload?, &plan.stimulus.workload);

        Some(OldKeys {
            plan,
            cluster,
            data,
            order: Order::new(data.preload.keys, plan.stimulus.seed),
            copy: SharedCopy::find(plan, cluster, data),
            loads_within: None,
            state: Mutex::default(),
        })
    }

    /// Awaits `start`, which starts the nodes, and sees to it that they have the old data.
    ///
    /// If the keys cannot be loaded, the run goes on: a crash may be the reason, and the checks must see that.
    ///
    /// # Errors
    /// The cluster does not start, or is full.
    pub(super) async fn start_with(
        &self,
        start: impl Future<Output = Result<(), Error>>,
        progress: &Progress,
    ) -> Result<(), Error> {
        let restored = self.copy.as_ref().map_or(Ok(false), SharedCopy::restore);
        let is_from_copy = restored.map_err(|error| self.give_up_copies(error))?;
        // The swarm takes an episode without an `Effort` for one that did not come to its end.
        self.note(|_| {});

        match start.await {
            Err(error) if is_from_copy => return Err(self.give_up_copies(error)),
            started => started?,
        }

        let began = Instant::now();
        let keys = counted(self.data.preload.keys, "old key");
        let loaded = if is_from_copy {
            progress.say(&format!("the nodes have a copy of {keys}"));
            self.check_copy(self.reading_time()).await?;
            Ok(false)
        } else {
            progress.say(&format!("loading {keys}"));
            self.load(progress).await
        };

        let loaded_ns = match loaded {
            Ok(is_fit_to_copy) => {
                let at_ns = self.cluster.now_ns();
                let start_took = began - self.cluster.began();
                let write_time = lock(&self.state).write_time;
                if is_fit_to_copy && write_time > start_took.max(SLOW) {
                    self.keep_copy().await?;
                }
                self.let_age().await;
                Ok(at_ns)
            }
            Err(LoadError::Full(why)) => return Err(self.give_up_run(&why)),
            Err(LoadError::Other(why)) => {
                progress.line(&format!("the old data was not loaded: {why}"));
                self.note(|effort| effort.has_failed = true);
                Err(why)
            }
        };

        lock(&self.state).loaded_ns = Some(loaded_ns);
        Ok(())
    }

    /// Ends the run, because a full database would be blamed for each write and each restart that fails.
    fn give_up_run(&self, why: &str) -> Error {
        self.note(|effort| effort.has_failed = true);

        // Ignore an error: a swarm then only draws as many keys again.
        let path = self.cluster.addresses().folder().join(seen::FILE);
        let _ = records::write_json(&path, &self.cluster.seen());

        let text = format!(
            "the old data does not fit: after the loading, the database answers reads but takes no new key ({why}). \
             That says nothing against it: load fewer keys with --preload"
        );
        Error::new(RunVerdict::Unknown, text)
    }

    fn note(&self, change: impl FnOnce(&mut Effort)) {
        self.cluster
            .behaviour()
            .note(|seen| change(seen.old_data.get_or_insert_default()));
    }

    /// Loads and verifies the keys. Returns true if all that were read are right.
    async fn load(&self, progress: &Progress) -> Result<bool, LoadError> {
        let node = self.first_node();
        let bulk_load = self.cluster.protocols().bulk_load;
        let command = bulk_load.map(|bulk_load| bulk_load.load(node, self.data));
        let has_command = command.is_some();
        let written = self.write(command).await;

        // Only the checks can say whether a crash was the reason.
        let has_crashed = || self.cluster.diagnosis().first_crash().is_some();
        if !has_crashed()
            && let Some(why) = write::why_full(self).await
            && !has_crashed()
        {
            return Err(LoadError::Full(written.err().unwrap_or(why)));
        }
        written.map_err(LoadError::Other)?;

        progress.say("verifying the old keys");
        if !has_command && !self.may_lose_writes() {
            return self.verify_acknowledged().await.map_err(LoadError::Other);
        }

        match self.verify_unpromised(self.reading_time()).await {
            Ok(()) => Ok(true),
            Err(why) if has_command => Err(LoadError::Other(format!(
                "preload.command succeeded, but {why}: store each line as a write would"
            ))),
            Err(why) => Err(LoadError::Other(why)),
        }
    }

    /// Writes the keys with the command, or else with clients, and waits for the replicas.
    async fn write(
        &self,
        command: Option<impl Future<Output = Result<(), String>>>,
    ) -> Result<(), String> {
        let began = Instant::now();
        if let Some(command) = command {
            command.await?;
        } else {
            let in_doubt = self.write_in_time().await?;
            lock(&self.state).in_doubt = in_doubt;
        }

        let took = began.elapsed();
        lock(&self.state).write_time = took;
        self.note(|effort| effort.write_s = Some(took.as_secs_f64()));

        // Replicas may apply writes more slowly than their leader.
        let limit = self.cluster.profile().recovers_within + 2 * took;
        let caught_up = recovery::wait(self.cluster, limit).await;
        caught_up.map(drop).map_err(|problem| problem.words)
    }

    async fn write_in_time(&self) -> Result<BTreeSet<u32>, String> {
        let limit = self.loads_within.unwrap_or(Duration::MAX);
        let written = tokio::time::timeout(limit, write::all(self)).await;

        written.map_err(|_| {
            let limit_s = limit.as_secs();
            format!("the writes took more than {limit_s} s, so later episodes get fewer keys")
        })?
    }

    /// Returns the leader, if clients talk to it.
    fn first_node(&self) -> NodeId {
        let leader = self.cluster.members().leader();
        let serves = |node: &NodeId| node.0 <= self.plan.layout().serving();
        leader.filter(serves).unwrap_or(NodeId(1))
    }

    fn may_lose_writes(&self) -> bool {
        !self.plan.promise().keeps() || self.plan.promised().lost_writes != When::Never
    }

    /// Waits until no failover may take the data any more.
    async fn let_age(&self) {
        if self.may_lose_writes() && self.plan.stimulus.nodes > 1 {
            tokio::time::sleep(self.plan.promised().margin()).await;
        }
    }

    fn serving_nodes(&self) -> Vec<NodeId> {
        (1..=self.plan.layout().serving()).map(NodeId).collect()
    }

    /// Returns the time for one reading of all keys.
    fn reading_time(&self) -> Duration {
        let least = if self.plan.is_aimed() {
            LEAST_READING_IN_SWARM
        } else {
            LEAST_READING
        };
        lock(&self.state).write_time.max(least)
    }

    /// Describes the key at a position, with its change so far.
    fn key_at(&self, position: u32) -> OldKey {
        let change = lock(&self.state).changes.get(&position).copied();
        OldKey {
            change,
            ..self.data.untouched(self.order.number(position))
        }
    }

    fn spare_number(&self, spare: Spare) -> u32 {
        self.data.preload.keys + batch::MOST_KEYS + spare as u32
    }

    fn spare_key(&self, spare: Spare) -> SmolStr {
        self.data.key(self.spare_number(spare))
    }

    /// Spares the run the restart that a copy of its files needs.
    pub(super) fn keep_no_copy(&mut self) {
        self.copy = None;
    }

    async fn keep_copy(&self) -> Result<(), Error> {
        let Some(copy) = &self.copy else {
            return Ok(());
        };

        let kept = copy.keep(self.plan.limits().start()).await;
        kept.map_err(|why| self.give_up_copies(why))?;
        self.check_copy(Duration::ZERO).await
    }

    async fn check_copy(&self, within: Duration) -> Result<(), Error> {
        let checked = self.verify_unpromised(within).await;
        checked.map_err(|why| self.give_up_copies(why))?;

        self.note(|effort| effort.has_copy = self.copy.as_ref().is_some_and(SharedCopy::exists));
        Ok(())
    }

    /// No database promises that its files can be copied, so this is no failure of its own.
    fn give_up_copies(&self, why: impl std::fmt::Display) -> Error {
        self.copy.iter().for_each(SharedCopy::forbid);

        let text = format!("the old data cannot be copied, so later episodes load it anew: {why}");
        Error::new(RunVerdict::Unknown, text)
    }

    /// Returns the time that the keys add to a recovery. A node may replay all of them, or get them from a peer.
    pub(super) fn recovery_time(&self) -> Duration {
        lock(&self.state).write_time + self.data.preload.transfer_time()
    }

    fn is_loaded(&self) -> bool {
        matches!(lock(&self.state).loaded_ns, Some(Ok(_)))
    }

    async fn writer(&self, timeout: Duration) -> Box<dyn Client> {
        let deployment = self.cluster.deployment();
        let mut client =
            deployment.loader(self.first_node(), timeout, self.data.preload.value_size);
        client.prepare().await;
        client
    }

    /// Returns what the check needs.
    pub(super) fn record(&self) -> Option<OldData> {
        let suspects: Vec<Suspect> = lock(&self.state).suspects.iter().copied().collect();
        let describe = |suspect: Suspect| {
            let key = self.key_at(suspect.position);
            SuspectRead {
                key: key.key,
                loaded: key.loaded,
                change: key.change,
                node: suspect.node.to_string(),
                value: suspect.value,
                began_ns: suspect.began_ns,
                ended_ns: suspect.ended_ns,
            }
        };
        let suspects = suspects.into_iter().map(describe).collect();

        let state = std::mem::take(&mut *lock(&self.state));
        Some(match state.loaded_ns? {
            Err(why) => OldData::NotLoaded(why),
            Ok(at_ns) => OldData::Loaded {
                at_ns,
                sample: state.sample,
                reads: Box::new(Reads {
                    suspects,
                    ..state.reads
                }),
            },
        })
    }
}

/// Executes an operation. Not every client keeps its time limit by itself.
async fn invoke(
    client: &mut dyn Client,
    op: &Op,
    timeout: Duration,
) -> Result<Reply, deployment::Error> {
    let reply = tokio::time::timeout(3 * timeout, client.invoke(op)).await;
    reply.unwrap_or_else(|_| Err(deployment::Error::Indefinite("timed out".into())))
}
