//! The events and their JSON format. Each event is an object with the name of the event as its only
//! key.
//!
//! - Names of events are in kebab case. An event without fields is a string: `"e":"stop"`.
//! - `file` is `"hard-state"`, `{"wal":1}` or `"other"`.
//! - The `members` of `boot` come from the node's flags.
//! - An `append-reply` appears as `matched` or `conflict`. A `hello` is not recorded.
//! - `clock-step` needs a step of more than 0.5 s. The node checks up to ten times a second.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::raft::{
    Appended, Body, Configuration, Entry, LogId, NodeId, Payload, Replication, Role, Term,
};
use crate::transport::{Outgoing, Payload as Frame};

/// Id of a log entry, stored as `[index, term]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Id(pub u64, pub u64);

/// A log entry as the node writes it: index, term, and hash of kind and payload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Record(pub u64, pub u64, pub u64);

/// A log entry as the node applies it: index, term, hash, and a hash of the whole state after it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Applied(pub u64, pub u64, pub u64, pub u64);

/// A file in the data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileName {
    /// The file with term and vote.
    HardState,
    /// The log segment with this number.
    Wal(u64),
    /// Any other file.
    Other,
}

/// An operation on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskOperation {
    /// Creating a file, or reserving space in it.
    Create,
    /// Writing to a file.
    Write,
    /// Syncing a file or the directory.
    Sync,
    /// Renaming or deleting a file.
    Rename,
}

/// Members of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Members {
    /// Nodes that vote.
    pub voters: BTreeSet<NodeId>,
    /// Previous voters. While the configuration is joint, they still vote, as a separate group.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub old: BTreeSet<NodeId>,
    /// Nodes that get the log but do not vote.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub learners: BTreeSet<NodeId>,
}

/// State and settings with which a node starts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Boot {
    /// Number of times that the node has started, including this start.
    pub incarnation: u64,
    /// Term that the node found on disk.
    pub term: Term,
    /// Vote that the node found on disk.
    pub vote: Option<NodeId>,
    /// Last entry that the snapshot on disk covers.
    pub snapshot: Id,
    /// Log that the node found on disk, as runs of entries with the same term: first index, last
    /// index, term.
    pub log: Vec<(u64, u64, u64)>,
    /// Number of bytes that the node cut from a torn tail of the log.
    pub torn: u64,
    /// Configuration of the cluster.
    pub members: Members,
    /// Replication mode, which determines when clients get replies to writes.
    pub replication: Replication,
    /// True if leaders serve reads on leases.
    pub lease_reads: bool,
}

/// A message between two nodes, as the evidence stores it. It contains ids of entries instead of
/// entries.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
#[allow(missing_docs, reason = "the fields are those of `raft::Body`")]
pub enum Said {
    PreVote {
        last: Id,
    },
    PreVoteReply {
        granted: bool,
    },
    Vote {
        last: Id,
        transfer: bool,
    },
    VoteReply {
        granted: bool,
    },
    Append {
        prev: Id,
        last: Id,
        commit: u64,
        round: u64,
    },
    Matched {
        index: u64,
        round: u64,
    },
    Conflict {
        prev: Id,
        hint: Id,
        round: u64,
    },
    Heartbeat {
        commit: u64,
        round: u64,
    },
    HeartbeatReply {
        round: u64,
    },
    ReadIndex {
        id: u64,
    },
    ReadIndexReply {
        id: u64,
        index: Option<u64>,
    },
    Snapshot {
        last: Id,
        offset: u64,
        round: u64,
    },
    SnapshotReply {
        last: Id,
        installed: bool,
        round: u64,
    },
    TimeoutNow,
    Forward {
        id: u64,
    },
    ForwardReply {
        id: u64,
        entry: Option<Id>,
    },
}

/// An action or observation of this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Event {
    /// The process started.
    Start {
        /// Id of this node.
        node: NodeId,
    },
    /// The node has read its disk and takes part in the protocol.
    Boot(Box<Boot>),
    /// The node refuses to start with the data on its disk.
    Refused,
    /// The node stopped on request.
    Stop,
    /// The node is about to write term and vote.
    HardState {
        /// Number of the write. A process numbers its writes in order.
        write: u64,
        /// The new term.
        term: Term,
        /// The vote in this term.
        vote: Option<NodeId>,
    },
    /// The node is about to write records to the log.
    Append {
        /// Number of the write.
        write: u64,
        /// Segment that gets the records.
        file: FileName,
        /// The records, in order.
        entries: Vec<Record>,
    },
    /// The node is about to start its log anew after a leader's snapshot.
    Anew {
        /// Number of the write.
        write: u64,
        /// Segment in which the node notes this.
        file: FileName,
        /// Index of the next entry.
        first: u64,
    },
    /// A sync of a file returned.
    Synced {
        /// The synced file.
        file: FileName,
        /// Number of the last write before the sync started.
        write: u64,
    },
    /// The node erased records that were never synced, and synced the file after that.
    Erased {
        /// Segment that contained the records.
        file: FileName,
        /// Number of the first erased write. All later writes to the file are erased, too.
        write: u64,
    },
    /// The node deleted a file and synced the directory.
    Removed {
        /// The deleted file.
        file: FileName,
    },
    /// A snapshot is on disk under its final name.
    Snapshot {
        /// Last entry that the snapshot covers.
        last: Id,
        /// Hash of the content.
        hash: u64,
        /// True if the snapshot came from a leader. It then replaces the whole log.
        installed: bool,
    },
    /// The operating system refused an operation on the disk.
    DiskError {
        /// File of the operation. [`FileName::Other`] stands for the directory, or for a file that
        /// did not exist.
        file: FileName,
        /// The refused operation.
        operation: DiskOperation,
        /// True if a full disk was the only reason.
        full: bool,
    },
    /// Role, term or leader changed.
    Role {
        /// The new role.
        role: Role,
        /// The current term.
        term: Term,
        /// The leader, or `None` if the node knows of none.
        leader: Option<NodeId>,
    },
    /// The commit index advanced.
    Commit {
        /// The last committed entry.
        last: Id,
    },
    /// The node applied entries to its state machine.
    Apply {
        /// The entries, in order.
        entries: Vec<Applied>,
    },
    /// The node applied an entry with a repeated command, which changed nothing.
    Repeated {
        /// Entry that repeats the command.
        entry: Id,
        /// Entry that first contained the command.
        first: Id,
    },
    /// A leader's snapshot replaced the state.
    Restore {
        /// Last entry that the snapshot covers.
        last: Id,
        /// Hash of the whole state.
        state: u64,
    },
    /// The node dropped entries of its log, because the leader has others.
    RolledBack {
        /// The dropped entries.
        entries: Vec<Id>,
    },
    /// Another configuration is in effect.
    Config {
        /// Entry that contains the configuration.
        entry: Id,
        /// The configuration.
        members: Members,
    },
    /// The node is about to send a frame.
    Send {
        /// Receiver of the frame.
        to: NodeId,
        /// Term of the frame.
        term: Term,
        /// The message in the frame.
        message: Said,
    },
    /// The node received a frame.
    Recv {
        /// Sender of the frame.
        from: NodeId,
        /// Term of the frame.
        term: Term,
        /// The message in the frame.
        message: Said,
    },
    /// The node received a linearizable read from a client.
    ReadBegin {
        /// Number that the node gave to the read.
        id: u64,
    },
    /// The node answers a read from its state.
    Read {
        /// Number of the read.
        id: u64,
        /// Index of the last entry in the state.
        applied: u64,
    },
    /// The node could not confirm a read and tries again.
    ReadRetried {
        /// Number of the read.
        id: u64,
    },
    /// The node reports to a client that its write is done.
    Reply {
        /// Log entry that contains the write.
        entry: Id,
    },
    /// A leader gave up a transfer of its leadership.
    TransferAborted,
    /// The node served a read on a lease of which less than a tenth was left.
    LateLeaseRead,
    /// The wall clock was set: it moved against the monotonic clock.
    ClockStep {
        /// Size of the step in milliseconds.
        by_ms: i64,
    },
}

impl From<&Configuration> for Members {
    fn from(configuration: &Configuration) -> Members {
        Members {
            voters: configuration.voters().clone(),
            old: configuration.outgoing().clone(),
            learners: configuration.learners().clone(),
        }
    }
}

impl From<LogId> for Id {
    fn from(id: LogId) -> Id {
        Id(id.index.0, id.term.0)
    }
}

/// Returns the hash of an entry with this kind and payload. The kind is 1 for a no-op, 2 for a
/// command and 3 for a configuration. The hash is the crc32c of the payload, continued with the
/// kind.
pub fn hash(kind: u8, payload: &[u8]) -> u64 {
    u64::from(crc32c::crc32c_append(crc32c::crc32c(payload), &[kind]))
}

/// Returns the hash of an entry.
pub fn hash_of(entry: &Entry) -> u64 {
    match &entry.payload {
        Payload::Noop => hash(1, &[]),
        Payload::Command(command) => hash(2, command),
        // Our own types can always be encoded into memory.
        Payload::Configuration(configuration) => {
            hash(3, &postcard::to_vec(configuration).unwrap_or_default())
        }
    }
}

/// Describes a Raft message for the evidence.
pub fn said(body: &Body) -> Said {
    match body {
        Body::PreVote { last } => Said::PreVote {
            last: (*last).into(),
        },
        Body::PreVoteReply { granted } => Said::PreVoteReply { granted: *granted },
        Body::Vote { last, transfer } => Said::Vote {
            last: (*last).into(),
            transfer: *transfer,
        },
        Body::VoteReply { granted } => Said::VoteReply { granted: *granted },
        Body::Append {
            prev,
            entries,
            commit,
            round,
        } => Said::Append {
            prev: (*prev).into(),
            last: entries.last().map_or(*prev, |entry| entry.id).into(),
            commit: commit.0,
            round: round.0,
        },
        Body::AppendReply { result, round } => match result {
            Appended::Match { index } => Said::Matched {
                index: index.0,
                round: round.0,
            },
            Appended::Conflict { prev, hint } => Said::Conflict {
                prev: (*prev).into(),
                hint: (*hint).into(),
                round: round.0,
            },
        },
        Body::Heartbeat { commit, round } => Said::Heartbeat {
            commit: commit.0,
            round: round.0,
        },
        Body::HeartbeatReply { round } => Said::HeartbeatReply { round: round.0 },
        Body::ReadIndex { id } => Said::ReadIndex { id: id.0 },
        Body::ReadIndexReply { id, index } => Said::ReadIndexReply {
            id: id.0,
            index: index.map(|index| index.0),
        },
        Body::Snapshot { chunk, round } => Said::Snapshot {
            last: chunk.last.into(),
            offset: chunk.offset,
            round: round.0,
        },
        Body::SnapshotReply {
            last,
            received: _,
            installed,
            round,
        } => Said::SnapshotReply {
            last: (*last).into(),
            installed: *installed,
            round: round.0,
        },
        Body::TimeoutNow => Said::TimeoutNow,
    }
}

impl Event {
    /// Creates the event for a frame that the node is about to send.
    pub fn sends(to: NodeId, outgoing: &Outgoing) -> Event {
        let (term, message) = match outgoing {
            Outgoing::Raft(message) => (message.term, said(&message.body)),
            Outgoing::Forward { term, forward } => (*term, Said::Forward { id: forward.id.0 }),
            Outgoing::ForwardReply { term, reply } => {
                let entry = reply
                    .result
                    .as_ref()
                    .ok()
                    .map(|written| written.entry.into());
                (
                    *term,
                    Said::ForwardReply {
                        id: reply.id.0,
                        entry,
                    },
                )
            }
        };
        Event::Send { to, term, message }
    }

    /// Creates the event for a received frame. `None` for a greeting.
    pub fn receives(from: NodeId, term: Term, frame: &Frame) -> Option<Event> {
        let message = match frame {
            Frame::Hello(_) => return None,
            Frame::Raft(body) => said(body),
            Frame::Forward(forward) => Said::Forward { id: forward.id.0 },
            Frame::ForwardReply(reply) => Said::ForwardReply {
                id: reply.id.0,
                entry: reply
                    .result
                    .as_ref()
                    .ok()
                    .map(|written| written.entry.into()),
            },
        };
        Some(Event::Recv {
            from,
            term,
            message,
        })
    }
}
