//! Marks each reply in the recording, with the disks on which its write is durable by then.
//!
//! That count only says which replies to test first. A database may compress or encode its values, so only the reads of a copy
//! give a verdict.

use std::sync::Mutex;

use recording::{Answer, Mark, Reply, Watched};
use sandbox::disk::{DiskHandle, Durability, Values, WatchedValue};
use workloads::{Op, Step};

use super::DiskRecording;
use crate::Cluster;
use records::node::NodeId;
use records::plan::Plan;
use records::plan::layout::Layout;
use records::run::crash_states::Replies;
use stdx::sync::lock;

/// An operation that a client has sent.
pub struct OpenOperation {
    invocation: u64,
    answer: Answer,
    keys: Vec<String>,
    /// `None` unless it writes a value that is long enough to be recognized.
    value: Option<WatchedValue>,
}

/// Looks for the values of writes on all disks.
pub(super) struct Census {
    values: Values,
    value_size: usize,
    layout: Layout,
    disks: Vec<(NodeId, DiskHandle)>,
    /// Without power losses, a write to a file is enough.
    has_power_losses: bool,
    replies: Mutex<Replies>,
}

impl DiskRecording {
    /// Lets the disks look for the value of the operation that the history invokes at an index. Call it before the request
    /// leaves.
    pub fn watch(&self, invocation: u64, op: &Op) -> OpenOperation {
        let keys = keys_of(op);
        if op.may_change() {
            lock(&self.open_writes).insert(invocation, keys.clone());
        }

        OpenOperation {
            invocation,
            keys,
            answer: match op {
                Op::Delete { .. } => Answer::Delete,
                _ if op.may_change() => Answer::Write,
                _ => Answer::Read,
            },
            value: self.census.as_ref().and_then(|census| census.watch(op)),
        }
    }

    /// Marks the end of that operation. Call it as soon as the reply has arrived.
    pub fn replied(&self, operation: &OpenOperation, is_ok: bool) {
        let census = self.census.as_ref().filter(|_| is_ok);
        let watched = census.zip(operation.value.as_ref());
        self.mark(Mark::Reply(Reply {
            invocation: operation.invocation,
            answer: self.answer_to(operation, is_ok),
            watched: watched.and_then(|(census, value)| census.count(value)),
        }));
    }

    /// A read can show a value before that value is durable only while the write is in progress, so such reads are a kind of
    /// their own. They are too rare to be found among all reads.
    fn answer_to(&self, operation: &OpenOperation, is_ok: bool) -> Answer {
        let mut open_writes = lock(&self.open_writes);
        open_writes.remove(&operation.invocation);

        let mut written = open_writes.values().flatten();
        match operation.answer {
            _ if !is_ok => Answer::Error,
            Answer::Read if written.any(|key| operation.keys.contains(key)) => {
                Answer::ContendedRead
            }
            answer => answer,
        }
    }
}

fn keys_of(op: &Op) -> Vec<String> {
    let Op::ReadWriteTxn(steps) = op else {
        return Vec::from_iter(op.key().map(ToString::to_string));
    };
    let keys = steps.iter().filter_map(|step| match step {
        Step::Read(key) | Step::Write(key, _) | Step::Append(key, _) => Some(key.to_string()),
        Step::Scan(_) => None,
    });
    keys.collect()
}

impl Census {
    pub(super) fn new(cluster: &Cluster, plan: &Plan) -> Census {
        let values = Values::default();
        let watch = |node| {
            let disk = cluster.disks().of(node);
            disk.watch_values(&values);
            (node, disk.handle())
        };
        Census {
            disks: cluster.nodes().into_iter().map(watch).collect(),
            values,
            value_size: plan.stimulus.load.value_size,
            layout: plan.layout(),
            has_power_losses: super::rules(plan).has_power_losses,
            replies: Mutex::default(),
        }
    }

    pub(super) fn replies(&self) -> Replies {
        *lock(&self.replies)
    }

    fn watch(&self, op: &Op) -> Option<WatchedValue> {
        let (key, value) = match op {
            Op::Write { key, value } => (key, *value),
            Op::Cas { key, new, .. } => (key, *new),
            Op::ReadWriteTxn(steps) => steps.iter().rev().find_map(|step| match step {
                Step::Write(key, value) | Step::Append(key, value) => Some((key, *value)),
                Step::Read(_) | Step::Scan(_) => None,
            })?,
            _ => return None,
        };

        // The first bytes of a value name its size, and only the client knows whether this value is a large one.
        if protocol::padding::large_size(key).is_some() {
            return None;
        }
        let stored = protocol::padding::pad(key, value, self.value_size);
        self.values.register(stored.as_bytes())
    }

    /// Returns `None` if no disk has seen any value so far, as when the database compresses them.
    fn count(&self, value: &WatchedValue) -> Option<Watched> {
        let mut holder = None;
        let mut durable_on = Vec::new();
        for (number, (node, disk)) in self.disks.iter().enumerate() {
            match disk.durability(value) {
                Durability::Absent => continue,
                Durability::Unsynced(_) if self.has_power_losses => {}
                Durability::Unsynced(_) | Durability::Durable(_) => durable_on.push(number),
            }
            holder.get_or_insert(*node);
        }

        let mut replies = lock(&self.replies);
        let is_early = match holder {
            Some(holder) => 2 * durable_on.len() <= self.layout.peers_of(holder).len(),
            None if replies.measured == 0 => return None,
            None => true,
        };
        if holder.is_some() {
            replies.measured += 1;
            replies.early += u64::from(is_early);
        }
        Some(Watched {
            durable_on,
            is_early,
        })
    }
}
