//! Old data in a run: loads it, changes some of it beside the workload, and reads a sample at the end.

mod copy;
mod sample;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use checker::Kind;
use rand::rngs::StdRng;
use rand::seq::{SliceRandom as _, index};
use rand::{RngExt as _, SeedableRng as _};
use workloads::allowances::When;
use workloads::final_reads::Unreadable;
use workloads::{Op, Reply};

use crate::run::outcome;
use crate::run::progress::Progress;
use cluster::deployment::{self, Client};
use cluster::{Cluster, recovery};
use copy::SharedCopy;
use records::node::NodeId;
use records::old_data::{Change, DataSet, Effort, OldData, OldKey};
use records::plan::Plan;
use util::counts::counted;
use util::exit::{Error, RunVerdict};
use util::sync::lock;

/// Number of keys that are read at the end: of all keys, and again of the changed ones.
const SAMPLE: usize = 250;
/// Number of keys that show whether a command or a copy has brought the data.
const SPOT_CHECK: usize = 30;

/// Most keys that a run changes.
const MOST_CHANGES: u32 = 100_000;
/// Shortest time between two changes, and fewest operations of the workload in that time.
const PAUSE: Duration = Duration::from_millis(40);
const GAP: f64 = 5.0;
/// Share of the changes that delete.
const DELETES: f64 = 1.0 / 3.0;

/// Time of a loading from which a copy is worth a restart of the cluster.
const SLOW: Duration = Duration::from_secs(2);

/// The old keys of one run.
pub(super) struct OldKeys<'a> {
    plan: &'a Plan,
    cluster: &'a Cluster,
    data: DataSet,
    copy: Option<SharedCopy<'a>>,
    pub(super) loads_within: Option<Duration>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    record: Option<OldData>,
    write_time: Duration,
    /// Keys with a first write that may still arrive, and undo a change.
    in_doubt: BTreeSet<u32>,
    changes: BTreeMap<u32, Change>,
}

impl<'a> OldKeys<'a> {
    /// Returns `None` if the plan has no old data.
    pub(super) fn of(plan: &'a Plan, cluster: &'a Cluster) -> Option<OldKeys<'a>> {
        let data = DataSet::new(plan.stimulus.load.preload?, &plan.stimulus.workload);

        Some(OldKeys {
            plan,
            cluster,
            data,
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
    /// The cluster does not start.
    pub(super) async fn start_with(
        &self,
        start: impl Future<Output = Result<(), Error>>,
        progress: &Progress,
    ) -> Result<(), Error> {
        let began = Instant::now();
        let restored = self.copy.as_ref().map_or(Ok(false), SharedCopy::restore);
        let is_from_copy = restored.map_err(|error| self.give_up_copies(error))?;
        self.note(|effort| effort.total_s += began.elapsed().as_secs_f64());

        match start.await {
            Err(error) if is_from_copy => return Err(self.give_up_copies(error)),
            started => started?,
        }

        let began = Instant::now();
        let keys = counted(self.data.preload.keys, "old key");
        let loaded = if is_from_copy {
            progress.say(&format!("the nodes have a copy of {keys}"));
            self.check_copy().await?;
            Ok(())
        } else {
            progress.say(&format!("loading {keys}"));
            self.load(progress).await
        };

        let record = match loaded {
            Ok(()) => {
                let at_ns = self.cluster.now_ns();
                let start_took = began - self.cluster.began();
                if !is_from_copy && began.elapsed() > start_took.max(SLOW) {
                    self.keep_copy().await?;
                }
                self.let_age().await;

                OldData::Loaded {
                    at_ns,
                    sample: Vec::new(),
                }
            }
            Err(why) => {
                progress.line(&format!("the old data was not loaded: {why}"));
                self.note(|effort| effort.has_failed = true);
                OldData::NotLoaded(why)
            }
        };

        lock(&self.state).record = Some(record);
        self.note(|effort| effort.total_s += began.elapsed().as_secs_f64());
        Ok(())
    }

    fn note(&self, change: impl FnOnce(&mut Effort)) {
        self.cluster
            .behaviour()
            .note(|seen| change(seen.old_data.get_or_insert_default()));
    }

    async fn load(&self, progress: &Progress) -> Result<(), String> {
        let began = Instant::now();
        let node = self.first_node();
        let bulk_load = self.cluster.protocols().bulk_load;
        let command = bulk_load.map(|bulk_load| bulk_load.load(node, self.data));
        let has_command = command.is_some();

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
        caught_up.map_err(|problem| problem.words)?;

        // An acknowledged write needs no proof: if it is missing, it is lost.
        if has_command {
            let wait_s = self.cluster.profile().recovers_within.as_secs();
            progress.say(&format!(
                "preload.command has ended; its keys get {wait_s} s to show up"
            ));
            self.spot_check().await.map_err(|why| {
                format!("preload.command succeeded, but {why}: store each line as a write would")
            })?;
        } else if self.may_lose_writes() {
            self.spot_check().await?;
        }
        Ok(())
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

    async fn spot_check(&self) -> Result<(), String> {
        let numbers = self.draw(SPOT_CHECK).into_iter();
        let mut keys: Vec<OldKey> = numbers.map(|number| self.data.untouched(number)).collect();
        let wait = self.cluster.profile().recovers_within;
        sample::read(self, &mut keys, wait).await;

        match keys.iter().find(|key| !key.is_right()) {
            Some(key) => Err(format!(
                "a read of {} does not return {}",
                key.key, key.loaded
            )),
            None => Ok(()),
        }
    }

    /// Returns the first key, the last one, and up to `count` others.
    fn draw(&self, count: usize) -> BTreeSet<u32> {
        let keys = self.data.preload.keys;
        let rng = &mut StdRng::seed_from_u64(!self.plan.stimulus.seed);
        let drawn = index::sample(rng, keys as usize, count.min(keys as usize));

        let numbers = drawn.into_iter().map(|number| number as u32);
        numbers.chain([0, keys.saturating_sub(1)]).collect()
    }

    async fn keep_copy(&self) -> Result<(), Error> {
        let Some(copy) = &self.copy else {
            return Ok(());
        };

        let kept = copy.keep(self.plan.limits().start()).await;
        kept.map_err(|why| self.give_up_copies(why))?;
        self.check_copy().await
    }

    async fn check_copy(&self) -> Result<(), Error> {
        let checked = self.spot_check().await;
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
        matches!(lock(&self.state).record, Some(OldData::Loaded { .. }))
    }

    async fn writer(&self, timeout: Duration) -> Box<dyn Client> {
        let deployment = self.cluster.deployment();
        let mut client =
            deployment.loader(self.first_node(), timeout, self.data.preload.value_size);
        client.prepare().await;
        client
    }

    /// Overwrites and deletes up to half of the keys, each once. The caller may drop this at any moment.
    pub(super) async fn change_some(&self) {
        if !self.is_loaded() {
            return;
        }
        let stimulus = &self.plan.stimulus;
        let rng = &mut StdRng::seed_from_u64(stimulus.seed);
        let deletes = self.plan.for_workload().speaks("delete");

        let count = (self.data.preload.keys / 2).min(MOST_CHANGES);
        let by_rate = Duration::try_from_secs_f64(GAP / stimulus.rate).unwrap_or_default();
        let pause = (stimulus.time / count.max(1)).max(by_rate).max(PAUSE);

        let timeout = self.plan.limits().operation();
        let mut client = self.writer(timeout).await;
        for number in index::sample(rng, self.data.preload.keys as usize, count as usize) {
            let number = number as u32;
            let is_delete = rng.random_bool(DELETES) && deletes;

            tokio::time::sleep(pause).await;
            if self.cluster.serving().is_quiet() || lock(&self.state).in_doubt.contains(&number) {
                continue;
            }

            let mut change = Change {
                value: (!is_delete).then(|| self.data.new_value(number)),
                began_ns: self.cluster.now_ns(),
                acknowledged_ns: None,
                has_failed: false,
            };
            lock(&self.state).changes.insert(number, change);

            let key = self.data.key(number);
            let op = match change.value {
                Some(value) => Op::Write { key, value },
                None => Op::Delete { key },
            };
            let end = outcome::ending(&op, invoke(&mut *client, &op, timeout).await);

            change.acknowledged_ns = (end.kind == Kind::Ok).then(|| self.cluster.now_ns());
            change.has_failed = end.kind == Kind::Fail;
            lock(&self.state).changes.insert(number, change);
        }
    }

    /// Reads the sample at every node. A missing write gets `wait` to turn up. Returns the keys that no node could read.
    pub(super) async fn read_sample(&self, wait: Duration) -> Option<Unreadable> {
        if !self.is_loaded() {
            return None;
        }
        let began = Instant::now();
        let changes = std::mem::take(&mut lock(&self.state).changes);

        let mut changed: Vec<u32> = changes.keys().copied().collect();
        changed.shuffle(&mut StdRng::seed_from_u64(self.plan.stimulus.seed));
        let mut numbers = self.draw(SAMPLE);
        numbers.extend(changed.into_iter().take(SAMPLE));

        let describe = |number| OldKey {
            change: changes.get(&number).copied(),
            ..self.data.untouched(number)
        };
        let mut keys: Vec<OldKey> = numbers.into_iter().map(describe).collect();
        let unreadable = sample::read(self, &mut keys, wait).await;

        if let Some(OldData::Loaded { sample, .. }) = &mut lock(&self.state).record {
            *sample = keys;
        }
        self.note(|effort| effort.total_s += began.elapsed().as_secs_f64());
        unreadable
    }

    /// Returns what the check needs.
    pub(super) fn record(&self) -> Option<OldData> {
        lock(&self.state).record.take()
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
