//! Settings that a core gets once, when its node starts: its id, the voters, timeouts and options.

use std::collections::BTreeSet;
use std::time::Duration;

use super::acknowledge::Replication;
use super::change::Membership;
use super::types::NodeId;

/// Settings of a [`Core`](super::Core). Safety does not depend on the timeouts, except for reads on
/// a lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// Id of this node.
    pub id: NodeId,
    /// Voters of a new cluster, until the log or a snapshot contains a configuration. Empty for a
    /// node that will join an existing cluster.
    pub voters: BTreeSet<NodeId>,
    /// How this node changes voters while it leads.
    pub membership: Membership,
    /// Range `[min, max)` of the election timeout. The node draws a new random timeout each time
    /// (Raft paper, 5.2).
    pub election_timeout: (Duration, Duration),
    /// Longest time between two heartbeat rounds of a leader.
    pub heartbeat: Duration,
    /// Whether a node first asks if it could win an election, before it raises its term (Raft
    /// dissertation, 9.6).
    pub pre_vote: bool,
    /// Whether a leader steps down if it hears from no quorum for an election timeout (Raft
    /// dissertation, 6.2).
    pub check_quorum: bool,
    /// Whether a node refuses to vote while it hears from a leader (Raft dissertation, 4.2.3). It
    /// still votes if that leader asked for the election.
    pub stickiness: bool,
    /// Largest difference in speed between the clocks of any two nodes, in percent. If set, the
    /// leader serves reads on a lease. This needs `check_quorum` and `stickiness`, and the same
    /// value on all nodes.
    ///
    /// `None` turns leases off: the leader confirms every batch of reads with a heartbeat round,
    /// and clocks do not matter.
    pub lease_drift_percent: Option<u32>,
    /// Whether the leader asks only a quorum to confirm reads, and not all followers. If one of these
    /// does not reply, the reads wait for the next regular heartbeat.
    pub thrifty_reads: bool,
    /// Whether a busy leader sends new entries at once only to a quorum. The other followers get them in batches,
    /// and need fewer syncs.
    pub thrifty_writes: bool,
    /// When the leader replies to a write.
    pub replication: Replication,
    /// Maximum number of entries in one append.
    pub max_batch_entries: usize,
    /// Maximum size of the entries in one append, in bytes. A single larger entry is still sent.
    pub max_batch_bytes: usize,
    /// Maximum number of appends to one follower that wait for a reply.
    pub max_inflight: usize,
    /// Number of entries that stay in the log although a snapshot covers them. A follower that is
    /// only a little behind then needs no snapshot.
    pub keep_entries: u64,
    /// Maximum size of the log entries after the last snapshot, in bytes. When the log reaches it,
    /// the next snapshot is due, however large the state is.
    ///
    /// At most half as many bytes stay in the log for entries that a snapshot covers. The log is
    /// kept in memory, and this setting limits its size.
    pub log_bytes: usize,
    /// Maximum number of snapshot bytes in one message.
    pub snapshot_chunk_bytes: usize,
    /// Maximum size of uncommitted commands on a leader, in bytes. The leader refuses proposals
    /// beyond it.
    pub max_uncommitted_bytes: usize,
    /// Maximum number of reads that wait for confirmation. The node refuses reads beyond it.
    pub max_pending_reads: usize,
    /// Seed for the random election timeouts and the ids of forwarded reads. It should differ
    /// between nodes and between restarts.
    pub seed: u64,
}

impl Config {
    /// Creates the default settings: election timeouts of 150 to 300 ms, heartbeats every 30 ms,
    /// and all protections on.
    pub fn new(id: NodeId, voters: BTreeSet<NodeId>) -> Config {
        Config {
            id,
            voters,
            membership: Membership::default(),
            election_timeout: (Duration::from_millis(150), Duration::from_millis(300)),
            heartbeat: Duration::from_millis(30),
            pre_vote: true,
            check_quorum: true,
            stickiness: true,
            lease_drift_percent: None,
            thrifty_reads: true,
            thrifty_writes: true,
            replication: Replication::Majority,
            max_batch_entries: 1024,
            max_batch_bytes: 1 << 20,
            max_inflight: 64,
            keep_entries: 1000,
            log_bytes: 256 << 20,
            snapshot_chunk_bytes: 256 << 10,
            max_uncommitted_bytes: 64 << 20,
            max_pending_reads: 65_536,
            seed: u64::from(id.0),
        }
    }
}
