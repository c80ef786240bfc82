//! Draws the cluster of a seed: size, switches, thresholds and latencies. They vary because one
//! feature can hide the bugs of another. The values of the node's own settings are in
//! [`settings`](crate::settings).

use std::collections::BTreeSet;
use std::time::Duration;

use node::raft::{Config, Membership, NodeId, Replication};

use crate::rng::Rng;
use crate::settings::values;

/// Configuration of a cluster and its surroundings.
#[derive(Clone, Debug)]
pub struct Swarm {
    /// Configuration of the Raft core. Each node replaces the ID and the seed by its own.
    pub config: Config,
    /// Number of entries between two snapshots; 0 for no snapshots.
    pub snapshot_every: u64,
    /// Size of a log segment in bytes.
    pub segment_size: u64,
    /// Time after which a node gives up a client's request.
    pub request_timeout: Duration,
    /// Time after which a client gives up an attempt.
    pub client_timeout: Duration,
    /// Longest pause of a client between two operations.
    pub think: Duration,
    /// Operations that clients send.
    pub workload: Workload,
    /// Whether clients use sessions, in which they repeat writes without a reply.
    pub sessions: bool,
    /// Number of entries after which an unused session ends.
    pub session_lifetime: u64,
    /// Number of keys.
    pub keys: u64,
    /// Whether clients also delete registers.
    pub deletes: bool,
    /// Upper limit for the difference in length between two keys, in bytes. It makes commands
    /// differ in size.
    pub padding: u64,
    /// Minimum and maximum delay of a message without a fault, in microseconds.
    pub latency: (u64, u64),
    /// Minimum and maximum duration of a sync without a fault, in microseconds.
    pub sync: (u64, u64),
    /// A node whose disk is always slow, if there is one, with the minimum and maximum duration of a
    /// sync in microseconds.
    pub slow: Option<(NodeId, (u64, u64))>,
    /// Length of the times in which clients only read, and of those between them, in milliseconds; 0
    /// for none.
    pub lull: u64,
    /// Whether links deliver messages in order, as TCP does. Otherwise messages overtake each
    /// other, and some arrive twice.
    pub in_order: bool,
    /// Largest error of a clock's rate, in millionths.
    pub clock_drift_ppm: u64,
    /// Percentage of unsynced sectors that survive a power loss.
    pub survive_percent: u64,
    /// Usual pause between two faults, in milliseconds.
    pub cadence: u64,
    /// Nodes that are not in the first configuration and may join later.
    pub spares: Vec<NodeId>,
    /// Whether faults change the members of the cluster.
    pub changes: bool,
    /// Kinds of faults that this seed leaves out, as a bit set.
    pub spared: u64,
}

/// Draws the replication mode. Half of all seeds use the default, which replies after the commit.
/// The mode has its own random numbers, so the seed's other draws do not depend on it.
fn replication(seed: u64) -> Replication {
    let mut rng = Rng::new(seed, 5);
    match rng.chance(50) {
        true => Replication::Majority,
        false => rng.one_of(&[Replication::Sync, Replication::SemiSync, Replication::Async]),
    }
}

/// Operations that clients send. They also decide by which model the checker judges the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Workload {
    /// Read, write, and compare-and-set a few keys.
    Register,
    /// Append to lists and read them.
    Append,
    /// Add to counters and read them.
    Counter,
    /// Same as [`Workload::Register`], while other clients keep leases alive.
    Lease,
}

impl Swarm {
    /// Draws the cluster of a seed.
    pub fn draw(seed: u64) -> Swarm {
        Swarm::sized(seed, None)
    }

    /// Draws the cluster of a seed with this number of voters; `None` lets the seed draw it.
    pub fn sized(seed: u64, voters: Option<u16>) -> Swarm {
        let mut rng = Rng::new(seed, 1);
        let size = rng.one_of(values("nodes")) as u16;
        let size = voters.unwrap_or(size);
        let voters = (1..=size).map(NodeId).collect();
        let check_quorum = rng.chance(values("check-quorum")[0]);
        let stickiness = rng.chance(values("stickiness")[0]);
        let leases = check_quorum && stickiness && rng.chance(values("lease-reads")[0]);
        let timeout = rng.one_of(values("election-timeout"));
        let mut dice = Rng::new(seed, 6);
        let mut more = Rng::new(seed, 7);
        let slow = NodeId(more.between(1, u64::from(size) + 1) as u16);
        let slow = more
            .chance(25)
            .then_some((slow, (1_000, more.one_of(&[30_000, 100_000, 400_000]))));
        let (changes, by_joint) = (dice.chance(40), dice.chance(values("joint-membership")[0]));
        let spares = if changes { dice.below(3) as u16 } else { 0 };
        let config = Config {
            election_timeout: (
                Duration::from_millis(timeout),
                Duration::from_millis(2 * timeout),
            ),
            heartbeat: Duration::from_millis(timeout / rng.one_of(values("heartbeats"))),
            pre_vote: rng.chance(values("pre-vote")[0]),
            check_quorum,
            stickiness,
            lease_drift_percent: leases.then(|| rng.one_of(values("lease-drift")) as u32),
            max_batch_entries: rng.one_of(values("max-batch-entries")) as usize,
            max_batch_bytes: rng.one_of(values("max-batch-bytes")) as usize,
            max_inflight: rng.one_of(values("max-inflight")) as usize,
            keep_entries: rng.one_of(values("keep-entries")),
            snapshot_chunk_bytes: rng.one_of(values("snapshot-chunk-bytes")) as usize,
            max_uncommitted_bytes: rng.one_of(&[500, 1 << 20, 1 << 20]),
            thrifty_reads: Rng::new(seed, 21).chance(values("thrifty-reads")[0]),
            thrifty_writes: Rng::new(seed, 22).chance(values("thrifty-writes")[0]),
            replication: replication(seed),
            membership: match by_joint {
                true => Membership::Joint,
                false => Membership::Single,
            },
            seed: rng.next(),
            ..Config::new(NodeId(1), voters)
        };
        let fast = rng.one_of(&[200, 500, 1000]);
        Swarm {
            config,
            snapshot_every: rng.one_of(values("snapshot-every")),
            segment_size: rng.one_of(values("segment-size")),
            request_timeout: Duration::from_millis(rng.one_of(values("request-timeout"))),
            client_timeout: Duration::from_millis(rng.one_of(&[300, 1000, 2000])),
            think: Duration::from_millis(rng.one_of(&[5, 20, 50, 100])),
            workload: rng.one_of(&[
                Workload::Register,
                Workload::Register,
                Workload::Append,
                Workload::Counter,
                Workload::Lease,
            ]),
            spares: (size + 1..=size + spares).map(NodeId).collect(),
            changes,
            deletes: rng.chance(25),
            padding: rng.one_of(&[0, 0, 30, 300]),
            sessions: rng.chance(40),
            session_lifetime: rng.one_of(values("session-lifetime")),
            keys: rng.one_of(values("keys")),
            latency: (fast, fast * rng.one_of(&[2, 4, 10])),
            sync: (100, rng.one_of(&[500, 3_000, 10_000])),
            slow,
            lull: more.one_of(&[0, 0, 300, 1000]),
            in_order: rng.chance(50),
            clock_drift_ppm: match leases {
                // Leases allow for clocks that differ by this much: (1 + d) / (1 - d) < 1 / 0.9.
                true => rng.one_of(&[0, 10_000, 50_000]),
                false => rng.one_of(&[0, 50_000, 500_000]),
            },
            survive_percent: rng.one_of(&[0, 0, 30, 50, 90]),
            cadence: rng.one_of(&[100, 300, 300, 700, 2000]),
            // About a third of all kinds is left out.
            spared: rng.next() & rng.next() | rng.next() & rng.next() & rng.next(),
        }
    }

    /// Returns the usual duration of a sync on a node's disk, in microseconds; `None` for the common
    /// one.
    pub fn slow_disk(&self, id: NodeId) -> Option<(u64, u64)> {
        let slow = self.slow.filter(|(slow, _)| *slow == id);
        slow.map(|(_, sync)| sync)
    }

    /// Reports whether the cluster may lose acknowledged writes. It may if a write is acknowledged
    /// before a majority has it.
    pub fn may_lose(&self) -> bool {
        match self.config.replication {
            Replication::Majority | Replication::Sync => false,
            Replication::SemiSync => self.config.voters.len() > 3 || self.changes,
            Replication::Async => self.config.voters.len() > 1 || self.changes,
        }
    }

    /// Returns the configuration of the Raft core for one start of a node.
    pub fn config_of(&self, id: NodeId, boot: u64) -> Config {
        let joins = self.spares.contains(&id);
        Config {
            id,
            voters: match joins {
                true => BTreeSet::new(),
                false => self.config.voters.clone(),
            },
            seed: self.config.seed ^ u64::from(id.0) << 48 ^ boot << 32,
            ..self.config.clone()
        }
    }

    /// Reports whether clocks may jump. Leases tolerate clocks with a wrong rate, but not clocks
    /// that jump.
    pub fn clocks_may_jump(&self) -> bool {
        self.config.lease_drift_percent.is_none() && self.workload != Workload::Lease
    }

    /// Returns all nodes, including the spare ones.
    pub fn ids(&self) -> Vec<NodeId> {
        self.config
            .voters
            .iter()
            .chain(&self.spares)
            .copied()
            .collect()
    }

    /// Returns the voters of the first configuration. They are also the voters at the end of the
    /// run.
    pub fn voters(&self) -> Vec<NodeId> {
        self.config.voters.iter().copied().collect()
    }
}
