//! Log of a node as the oracle records it: term and hash of each entry, by index.

use std::sync::Arc;

use node::raft::{Configuration, Configured, Cut, Entry, LogId, Payload, Write};

use crate::rng::mix;

/// Log of one node, either as issued or as it is on disk. It keeps the entries that a snapshot
/// covers.
#[derive(Clone, Debug, Default)]
pub struct Log {
    entries: Vec<(u64, u64)>,
    /// Configurations in the log, each with its index.
    configurations: Vec<(u64, Arc<Configuration>)>,
    /// The last entry that a snapshot covers.
    pub covered: LogId,
}

impl Log {
    /// Returns the term and the hash of the entry at an index.
    pub fn get(&self, index: u64) -> Option<(u64, u64)> {
        let position = (index as usize).checked_sub(1)?;
        self.entries.get(position).copied()
    }

    /// Returns the index of the last entry, or 0 if the log is empty.
    pub fn last(&self) -> u64 {
        self.entries.len() as u64
    }

    /// Returns the index and the term of the last entry.
    pub fn last_id(&self) -> LogId {
        let term = self.entries.last().map_or(0, |(term, _)| *term);
        LogId::new(self.last(), term)
    }

    /// Returns the last configuration in the log and its index. It is the one in effect. `None`
    /// means that the cluster's first configuration still holds.
    pub fn configuration(&self) -> Option<&(u64, Arc<Configuration>)> {
        self.configurations.last()
    }

    /// Returns the configuration in effect at `index`, and the index of its own entry.
    pub fn configuration_at(&self, index: u64) -> Option<&(u64, Arc<Configuration>)> {
        let mut latest_first = self.configurations.iter().rev();
        latest_first.find(|(by, _)| *by <= index)
    }

    /// Returns the index of the last configuration but one; 0 stands for the cluster's first one.
    pub fn configuration_before(&self) -> u64 {
        let before = self.configurations.iter().rev().nth(1);
        before.map_or(0, |(index, _)| *index)
    }

    /// Replaces the log from `entry` on. Returns false if this would leave a gap.
    pub fn put(&mut self, entry: &Entry) -> bool {
        let position = entry.id.index.0 as usize - 1;
        if position > self.entries.len() {
            return false;
        }
        self.entries.truncate(position);
        self.configurations
            .retain(|(index, _)| *index < entry.id.index.0);
        if let Payload::Configuration(configuration) = &entry.payload {
            self.configurations
                .push((entry.id.index.0, configuration.clone()));
        }
        self.entries.push((entry.id.term.0, hash(entry)));
        true
    }

    /// Replaces the whole log by a leader's snapshot. The entries that the snapshot covers come
    /// from `committed`.
    pub fn restart(
        &mut self,
        last: LogId,
        configured: &Configured,
        committed: impl Iterator<Item = (u64, u64)>,
    ) {
        self.configurations.clear();
        if configured.by.index.0 > 0 {
            let configuration = configured.configuration.clone();
            self.configurations
                .push((configured.by.index.0, configuration));
        }
        self.entries.clear();
        self.entries.extend(committed.take(last.index.0 as usize));
        self.covered = last;
    }

    /// Applies a write to the log. Returns false if this would leave a gap.
    pub fn write(&mut self, write: &Write, committed: &[(u64, u64)]) -> bool {
        if let Some(save) = &write.snapshot {
            match save.cut {
                Cut::Prefix(_) => self.covered = save.snapshot.last,
                Cut::Everything => {
                    let snapshot = &save.snapshot;
                    self.restart(
                        snapshot.last,
                        &snapshot.configured,
                        committed.iter().copied(),
                    );
                }
            }
        }
        write.entries.iter().all(|entry| self.put(entry))
    }
}

/// Returns a hash of an entry's payload.
pub fn hash(entry: &Entry) -> u64 {
    match &entry.payload {
        Payload::Command(bytes) => hash_bytes(bytes),
        other => mix(hash_bytes(format!("{other:?}").as_bytes())),
    }
}

/// Returns a hash of some bytes.
pub fn hash_bytes(bytes: &[u8]) -> u64 {
    let (chunks, rest) = bytes.as_chunks();
    let mut hash = bytes.len() as u64;
    for chunk in chunks {
        hash = mix(hash ^ u64::from_le_bytes(*chunk));
    }
    rest.iter()
        .fold(hash, |hash, byte| mix(hash ^ u64::from(*byte)))
}
