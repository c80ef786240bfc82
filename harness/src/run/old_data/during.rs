//! Changes and reads old keys beside the workload.
//!
//! Each node has one client that reads all the time. It hurries after a restart, a heal, a step of a scenario or the start
//! of a task, because a node may give wrong answers only for a moment.

use std::time::{Duration, Instant};

use checker::Kind;
use cluster::deployment::Pinning;
use cluster::health::behaviour::Cue;
use cluster::os::beat::tick;
use futures_util::future::join_all;
use nemesis::Nemesis;
use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use records::node::NodeId;
use records::run::old_data::{Change, OldKey};
use stdx::sync::lock;
use workloads::Op;

use super::batch::Batch;
use super::reader::Reader;
use super::suspects::Suspect;
use super::{OldKeys, invoke, order};
use crate::run::outcome;

/// Most keys that a run changes.
const MOST_CHANGES: u32 = 100_000;
/// Share of the changes that delete.
const DELETES: f64 = 1.0 / 3.0;

/// Shortest time between two changes or two usual reads, and fewest operations of the workload in that time.
const PAUSE: Duration = Duration::from_millis(40);
const GAP: f64 = 5.0;

/// Time between two looks for a reason to hurry. It is also the shortest time between two hurried reads.
const LOOK: Duration = Duration::from_millis(5);
/// Time for which a client hurries.
const HURRY: Duration = Duration::from_secs(1);
/// A hurried client reads a whole transaction of keys after so many single ones.
const READS_PER_BATCH: u64 = 10;
/// Share of the reads that ask for a changed key. A compaction may bring its old value back.
const OF_CHANGED_KEYS: f64 = 0.25;

impl OldKeys<'_> {
    /// Changes and reads keys until the caller drops this, which it may do at any moment.
    pub(in crate::run) async fn work(&self, nemesis: &Nemesis) {
        if !self.is_loaded() {
            return;
        }

        let nodes = self.serving_nodes().into_iter();
        let reads = join_all(nodes.map(|node| self.keep_reading(node, nemesis)));
        tokio::join!(self.change_some(), reads);
    }

    /// Returns the time in which the workload begins so many operations.
    fn time_of(&self, operations: f64) -> Duration {
        Duration::try_from_secs_f64(operations / self.plan.stimulus.rate).unwrap_or_default()
    }

    /// Overwrites and deletes up to half of the keys, each once.
    async fn change_some(&self) {
        let stimulus = &self.plan.stimulus;
        let mut rng = StdRng::seed_from_u64(stimulus.seed);
        let deletes = self.plan.for_workload().speaks("delete");

        let count = order::most_changes(lock(&self.state).reads.owed).min(MOST_CHANGES);
        let pause = (stimulus.time / count.max(1))
            .max(self.time_of(GAP))
            .max(PAUSE);

        let timeout = self.plan.limits().operation();
        let mut client = self.writer(timeout).await;
        for turn in 0..count {
            let position = order::changed(turn);
            let number = self.order.number(position);
            let is_delete = rng.random_bool(DELETES) && deletes;

            tokio::time::sleep(pause).await;
            lock(&self.state).reads.turns = turn + 1;
            if self.cluster.serving().is_quiet() || lock(&self.state).in_doubt.contains(&number) {
                continue;
            }

            let mut change = Change {
                value: (!is_delete).then(|| self.data.new_value(number)),
                began_ns: self.cluster.now_ns(),
                acknowledged_ns: None,
                has_failed: false,
            };
            lock(&self.state).changes.insert(position, change);

            let key = self.data.key(number);
            let op = match change.value {
                Some(value) => Op::Write { key, value },
                None => Op::Delete { key },
            };
            let end = outcome::ending(&op, invoke(&mut *client, &op, timeout).await);

            change.acknowledged_ns = (end.kind == Kind::Ok).then(|| self.cluster.now_ns());
            change.has_failed = end.kind == Kind::Fail;
            lock(&self.state).changes.insert(position, change);
        }
    }

    async fn keep_reading(&self, node: NodeId, nemesis: &Nemesis) {
        // A long transaction of steps may take locks, and so abort those of the workload.
        let batch = Batch::spoken(self.plan).filter(|batch| *batch == Batch::Conditional);
        let timeout = self.plan.limits().operation();
        let client = self
            .cluster
            .deployment()
            .client(Pinning::Pinned(node), timeout);
        let mut reader =
            Reader::new(node, client, timeout).in_batches(batch, self.data.preload.value_size);
        reader.prepare().await;

        let owed = lock(&self.state).reads.owed;
        let mut rng = StdRng::seed_from_u64(self.plan.stimulus.seed ^ u64::from(node.0));
        let mut positions = (rng.random_range(0..owed)..owed).chain((0..owed).cycle());
        let mut pace = Pace::new(self, node, nemesis);

        let mut count: u64 = 0;
        loop {
            count += 1;
            let is_hurried = pace.wait().await;

            let turns = lock(&self.state).reads.turns;
            let position = if turns > 0 && rng.random_bool(OF_CHANGED_KEYS) {
                order::changed(rng.random_range(0..turns))
            } else {
                positions.next().unwrap_or_default()
            };
            let has_answered = self.read_one(&mut reader, position).await;

            let size = reader.batch_size() as usize;
            if has_answered && is_hurried && size > 1 && count.is_multiple_of(READS_PER_BATCH) {
                let next: Vec<u32> = positions.by_ref().take(size).collect();
                self.read_many(&mut reader, next).await;
            }
        }
    }

    /// Returns true if a node has answered.
    async fn read_one(&self, reader: &mut Reader, position: u32) -> bool {
        let before = self.key_at(position);
        let began_ns = self.cluster.now_ns();
        let Ok(value) = reader.read(&before.key).await else {
            return false;
        };
        let suspect = Suspect {
            position,
            node: reader.answered_by(),
            value,
            began_ns,
            ended_ns: self.cluster.now_ns(),
        };

        let after = self.key_at(position);
        let mut state = lock(&self.state);
        state.reads.during_run += 1;
        if value != before.last_acknowledged() {
            state.suspects.add(suspect, &after);
        }
        true
    }

    async fn read_many(&self, reader: &mut Reader, positions: Vec<u32>) {
        let describe = |position| (position, self.key_at(position));
        let mut keys: Vec<(u32, OldKey)> = positions.into_iter().map(describe).collect();

        let right = reader.take_right(&mut keys).await;
        lock(&self.state).reads.during_run += right.len() as u64;

        for (position, _) in keys {
            if self.cluster.serving().is_quiet() || !self.read_one(reader, position).await {
                return;
            }
        }
    }
}

/// Decides when the client of a node reads next.
struct Pace<'a> {
    old: &'a OldKeys<'a>,
    node: NodeId,
    nemesis: &'a Nemesis,
    /// The result of [`Nemesis::changes`] at the last look.
    changes: (u64, Option<u64>),
    looked: Instant,
    hurries_until: Instant,
}

impl<'a> Pace<'a> {
    fn new(old: &'a OldKeys<'a>, node: NodeId, nemesis: &'a Nemesis) -> Pace<'a> {
        Pace {
            old,
            node,
            nemesis,
            changes: nemesis.changes(),
            looked: Instant::now(),
            hurries_until: Instant::now(),
        }
    }

    /// Waits for the time of the next read. Returns true if the client hurries.
    async fn wait(&mut self) -> bool {
        let cluster = self.old.cluster;
        let began = Instant::now();

        loop {
            let was_hurried = Instant::now() < self.hurries_until;
            tick(if was_hurried { LOOK } else { 2 * LOOK }).await;
            if self.has_reason_to_hurry() {
                self.hurries_until = Instant::now() + HURRY;
            }

            let is_hurried = Instant::now() < self.hurries_until;
            let pause = if is_hurried {
                self.old.time_of(1.0).saturating_sub(LOOK)
            } else {
                self.old.time_of(GAP).max(PAUSE)
            };

            // A request to a node that is away would keep the client waiting when it comes back.
            let processes = cluster.processes();
            if began.elapsed() >= pause
                && !cluster.serving().is_quiet()
                && processes.is_running(self.node)
                && !processes.is_paused(self.node)
            {
                return is_hurried;
            }
        }
    }

    fn has_reason_to_hurry(&mut self) -> bool {
        let cluster = self.old.cluster;
        let looked = std::mem::replace(&mut self.looked, Instant::now());
        let earlier = std::mem::replace(&mut self.changes, self.nemesis.changes());

        earlier != self.changes
            || cluster.behaviour().cued(Cue::Action, looked).is_some()
            || !cluster.processes().is_up(self.node)
    }
}
