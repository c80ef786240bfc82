//! Counts the disks on which a write is durable when its reply arrives, and saves that instant if they are too few.
//!
//! The count only picks the moment. A database may compress or encode its values, so only the reads of a copy give a verdict.

use sandbox::disk::{Durability, Loss, WatchedValue};
use workloads::{Op, Step, lasting};

use super::Saver;
use records::node::NodeId;
use records::run::crash_states::{Crash, Moment};
use stdx::sync::lock;

/// A write that a client has sent.
pub struct OpenWrite {
    key: String,
    /// `None` for a delete.
    value: Option<i64>,
    /// `None` if the value is too short to be recognized.
    watched: Option<WatchedValue>,
}

/// Where a value is.
#[derive(Default)]
struct Census {
    durable: Vec<NodeId>,
    unsynced: Vec<(NodeId, String)>,
}

impl Census {
    fn holder(&self) -> Option<NodeId> {
        let unsynced = self.unsynced.first().map(|(node, _)| node);
        self.durable.first().or(unsynced).copied()
    }
}

impl Saver {
    /// Lets the disks look for the value of an operation. Call it before the request leaves.
    pub fn watch(&self, op: &Op) -> Option<OpenWrite> {
        let values = self.values.as_ref()?;
        if !self.is_saving() {
            return None;
        }

        let (key, value) = match op {
            Op::Delete { key } => {
                return Some(OpenWrite {
                    key: key.to_string(),
                    value: None,
                    watched: None,
                });
            }
            Op::Write { key, value } => (key, *value),
            Op::Cas { key, new, .. } => (key, *new),
            Op::Steps(steps) => steps.iter().rev().find_map(|step| match step {
                Step::Write(key, value) | Step::Append(key, value) => Some((key, *value)),
                Step::Read(_) => None,
            })?,
            _ => return None,
        };

        // Where other values are padded, an empty one would look as if it came too early.
        let stored = protocol::padding::pad(key, value, self.value_size);
        if stored.is_empty() {
            return None;
        }
        Some(OpenWrite {
            key: key.to_string(),
            value: Some(value),
            watched: values.register(stored.as_bytes()),
        })
    }

    /// Takes the acknowledgement of such a write.
    pub fn acknowledged(&self, write: &OpenWrite) {
        let census = self.census(write);
        let is_early = self.is_early(&census);

        if census.holder().is_some() {
            let mut replies = lock(&self.replies);
            replies.measured += 1;
            replies.early += u64::from(is_early);
        }
        if is_early && self.is_saving() {
            self.save_reply(write, census);
        }
    }

    fn census(&self, write: &OpenWrite) -> Census {
        let mut census = Census::default();
        let Some(watched) = &write.watched else {
            return census;
        };

        // Without power losses, a write to a file is enough.
        let takes_power = self.crashes.contains(&Crash::PowerLoss);
        for (node, disk) in &self.disks {
            match disk.durability(watched) {
                Durability::Absent => {}
                Durability::Unsynced(file) if takes_power => {
                    census.unsynced.push((*node, file.to_string_lossy().into()));
                }
                Durability::Unsynced(_) | Durability::Durable(_) => census.durable.push(*node),
            }
        }
        census
    }

    /// Returns true unless a majority of the group that stores a value has it on disk.
    fn is_early(&self, census: &Census) -> bool {
        census
            .holder()
            .is_none_or(|holder| 2 * census.durable.len() <= self.layout.peers_of(holder).len())
    }

    fn save_reply(&self, write: &OpenWrite, census: Census) {
        // A log may have only the difference between two values of a key, so those must not use up the chances of new keys.
        let operation = match write.value {
            None => "a delete",
            Some(_) if lasting::is_key(&write.key) => "a write of a new key",
            Some(_) => "a write of any key",
        };
        let place = if census.holder().is_some() {
            "too few disks"
        } else {
            "no disk"
        };
        let kind =
            lock(&self.choice).qualified(&format!("reply to {operation} that is on {place}"));
        let Some(rank) = lock(&self.choice).reply(&kind) else {
            return;
        };

        let unsynced = census.unsynced.into_iter().next();
        let moment = Moment::Reply {
            key: write.key.clone(),
            value: write.value,
            durable_on: census.durable.len(),
            unsynced: unsynced.map(|(node, file)| (node.to_string(), file)),
        };
        let harshest = &self.crashes[self.crashes.len() - 1..];
        let mut pending = self.begin(harshest, Loss::All, moment, &kind, rank);

        // The sync may have come meanwhile. The next early reply then gets this chance, and that state comes first.
        let after = self.census(write);
        if !self.is_early(&after) {
            lock(&self.choice).missed(&kind);
            pending.is_missed = true;
        }

        // The others are a majority that lacks the value. They must be enough.
        let group = after
            .holder()
            .map_or(0, |holder| self.layout.peers_of(holder).len());
        if 2 * after.durable.len() < group {
            for candidate in &mut pending.candidates {
                candidate.state.late_nodes = after.durable.iter().map(NodeId::to_string).collect();
            }
        }
        self.keep(pending);
    }
}
