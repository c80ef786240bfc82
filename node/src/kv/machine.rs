//! The state machine, which applies log entries. It uses no clock, no randomness and no unordered
//! map. So equal logs produce equal states.

use serde::{Deserialize, Serialize};

use super::command::{Command, Logged, Operation};
use super::execute;
use super::hash::Digest;
use super::history::History;
use super::lease::Leases;
use super::outcome::{Done, Outcome, Written};
use super::session::Sessions;
use super::store::Store;
use super::terms::Terms;
use super::value::{Value, holds};
use crate::bugs::{self, Bug};
use crate::raft::{Entry, Index, LogId, Payload, Term};

/// The state after a prefix of the log. Its serialized form is the snapshot, without the fields
/// that can be computed from the others.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Machine {
    applied: LogId,
    chain: Digest,
    store: Store,
    sessions: Sessions,
    leases: Leases,
    terms: Terms,
}

impl Machine {
    /// Creates the state before the first entry.
    pub fn new() -> Machine {
        Machine::default()
    }

    /// Applies the next entry. O(log keys + bytes).
    ///
    /// # Panics
    /// If `entry` is not the next one. A state that skipped an entry or applied one twice must not
    /// serve clients.
    pub fn apply(&mut self, entry: &Entry) -> Written {
        let id = entry.id;
        assert!(
            id.index == self.applied.index.next() && id.term >= self.applied.term,
            "entry {id} cannot be applied after {}",
            self.applied
        );
        self.applied = id;
        self.terms.note(id);
        self.sessions.expire(id.index);
        let chain = self.chain.number(id.index.0).number(id.term.0);
        match &entry.payload {
            Payload::Noop => {
                self.chain = chain.number(0);
                first_time(id, Outcome::Nothing)
            }
            Payload::Configuration(configuration) => {
                let bytes = postcard::to_vec(configuration).unwrap_or_default();
                self.chain = chain.number(2).field(&bytes);
                first_time(id, Outcome::Nothing)
            }
            Payload::Command(bytes) => {
                let chain = chain.number(1);
                match Logged::decode(bytes) {
                    Ok(Logged {
                        token: None,
                        command: Command::Put { key, value },
                    }) => {
                        // Most commands are such puts. Their hashes take long, so compute both together.
                        let text = Digest::default().field(key.as_bytes());
                        let fields = [bytes, value.as_bytes()];
                        let [chain, text] = Digest::two_fields([chain, text], fields);
                        self.chain = chain;
                        let mut batch = self.store.batch();
                        batch.put_hashed(key, &value, text);
                        let revision = batch.commit();
                        first_time(id, Outcome::Written { revision })
                    }
                    logged => {
                        self.chain = chain.field(bytes);
                        match logged {
                            Ok(logged) => self.execute_once(id, logged),
                            Err(_) => first_time(id, Outcome::Undecodable),
                        }
                    }
                }
            }
        }
    }

    fn execute_once(&mut self, entry: LogId, logged: Logged) -> Written {
        let Logged { token, command } = logged;
        let Some(token) = token else {
            return first_time(entry, self.execute(entry, command));
        };
        if let Some(known) = self.sessions.known(token, entry) {
            let of_earlier_leader = known.entry.term < entry.term;
            let forgotten = known.repeated
                && (bugs::on(Bug::NoSessionDedup)
                    || of_earlier_leader && bugs::on(Bug::DedupLeaderMemoryOnly));
            if !forgotten {
                return known;
            }
        }
        let written = first_time(entry, self.execute(entry, command));
        self.sessions.remember(token, &written);
        written
    }

    fn execute(&mut self, entry: LogId, command: Command) -> Outcome {
        match command {
            Command::Put { key, value } => self.put(key, value),
            Command::Delete { key } => self.one(Operation::Delete { key }),
            Command::Do(operation) => self.one(operation),
            Command::Cas { key, expected, new } => {
                let matches = holds(self.get(&key), expected.as_deref());
                self.swap(matches, key, new)
            }
            Command::CasRevision { key, revision, new } => {
                let matches = self.get(&key).map_or(0, |value| value.revision) == revision;
                self.swap(matches, key, new)
            }
            Command::Transaction {
                compares,
                success,
                failure,
            } => {
                let succeeded = execute::hold(&self.store, &compares);
                let operations = if succeeded { success } else { failure };
                match execute::all(&mut self.store, &self.leases, operations) {
                    Ok((results, revision)) => Outcome::Transaction {
                        succeeded,
                        results,
                        revision,
                    },
                    Err(refused) => refused,
                }
            }
            Command::OpenSession { lifetime } => self.sessions.open(entry, lifetime),
            Command::CloseSession { session } => self.sessions.close(session),
            Command::GrantLease { ttl_ms } => {
                let revision = self.revision();
                self.leases.grant(entry, ttl_ms, revision)
            }
            Command::KeepAlive { lease } => self.leases.keep_alive(lease),
            Command::RevokeLease { lease } => {
                let existed = self.leases.revoke(lease);
                let (keys, revision) = self.delete_leased(&[lease]);
                Outcome::Revoked {
                    existed,
                    keys,
                    revision,
                }
            }
            Command::Clock { now_ms } => {
                let ended = self.leases.tick(entry.term, now_ms);
                self.delete_leased(&ended);
                Outcome::Nothing
            }
        }
    }

    fn one(&mut self, operation: Operation) -> Outcome {
        match execute::all(&mut self.store, &self.leases, vec![operation]) {
            Ok((results, revision)) => match results.into_iter().next() {
                Some(Done::Deleted(existed)) => Outcome::Deleted { existed, revision },
                Some(Done::Put) | None => Outcome::Written { revision },
                Some(result) => Outcome::Done { result, revision },
            },
            Err(refused) => refused,
        }
    }

    fn put(&mut self, key: String, value: String) -> Outcome {
        let lease = None;
        self.one(Operation::Put { key, value, lease })
    }

    /// Deletes the keys that are attached to `leases`. Returns their number and the new revision.
    fn delete_leased(&mut self, leases: &[u64]) -> (u64, u64) {
        let of = |&lease: &u64| self.store.leased(lease);
        let keys: Vec<String> = leases.iter().flat_map(of).collect();
        let count = keys.len() as u64;
        let mut batch = self.store.batch();
        for key in keys {
            batch.delete(key);
        }
        (count, batch.commit())
    }

    fn swap(&mut self, matches: bool, key: String, new: Option<String>) -> Outcome {
        match (matches, new) {
            (true, Some(value)) => self.put(key, value),
            (true, None) => self.one(Operation::Delete { key }),
            (false, _) => Outcome::Mismatch {
                current: self.get(&key).cloned(),
                revision: self.revision(),
            },
        }
    }

    /// Copies the state for [`Speculative`](super::Speculative). The copy applies entries like the
    /// original, but has no earlier changes for watchers. O(bytes).
    pub(super) fn fork(&self) -> Machine {
        Machine {
            applied: self.applied,
            chain: self.chain,
            store: self.store.fork(),
            sessions: self.sessions.clone(),
            leases: self.leases.clone(),
            terms: self.terms.clone(),
        }
    }

    /// Computes the fields that a snapshot does not contain.
    pub(super) fn reindexed(mut self) -> Machine {
        self.store = self.store.reindexed();
        self.sessions = self.sessions.reindexed();
        self.leases = self.leases.reindexed();
        self
    }

    /// Copies the part of the state that a snapshot contains. The original can change while the
    /// copy is encoded. O(keys / 128 + sessions + leases).
    pub(super) fn frozen(&self) -> Machine {
        Machine {
            applied: self.applied,
            chain: self.chain,
            store: self.store.frozen(),
            sessions: self.sessions.frozen(),
            leases: self.leases.clone(),
            terms: self.terms.clone(),
        }
    }

    /// Planted bug `snapshot-index-mislabelled`: a snapshot has the number of the entry before its
    /// last one, which is then applied again.
    pub(super) fn mislabelled_by_mistake(mut self) -> Machine {
        let before = self.applied.index.previous();
        if bugs::on(Bug::SnapshotIndexMislabelled)
            && let Some(term) = self.terms.at(before)
        {
            self.applied = LogId {
                index: before,
                term,
            };
        }
        self
    }

    /// Planted bug `corrupt-snapshot-starts-empty`: the empty state that a node takes for the one
    /// after `applied`.
    pub(super) fn empty_by_mistake(applied: LogId) -> Machine {
        Machine {
            applied,
            ..Machine::default()
        }
    }

    /// Returns the value of `key`. O(log keys).
    pub fn get(&self, key: &str) -> Option<&Value> {
        self.store.get(key)
    }

    /// Returns all keys with their values, in the order of keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.store.iter()
    }

    /// Returns the keys from `start` on with their values, in order.
    pub(super) fn from(&self, start: &str) -> impl Iterator<Item = (&str, &Value)> {
        self.store.from(start)
    }

    /// Returns the latest changes, for clients that watch keys.
    pub(super) fn history(&self) -> &History {
        self.store.history()
    }

    /// Returns the id of the last applied entry.
    pub fn last_applied(&self) -> LogId {
        self.applied
    }

    /// Returns the index of the last applied entry.
    pub fn applied(&self) -> Index {
        self.applied.index
    }

    /// Returns the id of the last applied entry, like [`Machine::last_applied`].
    pub(super) fn applied_entry(&self) -> LogId {
        self.applied
    }

    /// Returns whether `entry` was applied. `None` if the entry is not decided yet, or too old to
    /// know.
    pub fn has_applied(&self, entry: LogId) -> Option<bool> {
        match entry.index > self.applied.index {
            // Terms never decrease along a log. So an entry of an earlier term cannot follow any
            // more.
            true => (entry.term < self.applied.term).then_some(false),
            false => Some(self.terms.at(entry.index)? == entry.term),
        }
    }

    /// Returns the first applied entry of each term, in order. The oldest terms can be missing.
    pub fn terms(&self) -> impl Iterator<Item = LogId> {
        self.terms.iter()
    }

    /// Returns the revision: the number of commands that changed a key.
    pub fn revision(&self) -> u64 {
        self.store.revision()
    }

    /// Returns the number of open sessions.
    pub fn sessions(&self) -> usize {
        self.sessions.len()
    }

    /// Returns log time in milliseconds, as the last clock entry set it.
    pub fn clock_ms(&self) -> u64 {
        self.leases.now_ms()
    }

    /// Returns the number of leases that have not ended.
    pub fn leases(&self) -> usize {
        self.leases.len()
    }

    /// Returns the log time in milliseconds at which a leader of `term` should write a clock entry.
    /// `None` if there is no lease. Also `None` until an entry of `term` is applied, because log
    /// time can still advance before that.
    pub fn clock_due_ms(&self, term: Term) -> Option<u64> {
        let settled = self.applied.term == term && self.leases.len() > 0;
        settled.then(|| self.leases.clock_due_ms(term)).flatten()
    }

    /// Returns the time to live of a lease in milliseconds, and the keys attached to it. `None` if
    /// the lease does not exist or has ended.
    pub fn lease(&self, id: u64) -> Option<(u64, Vec<String>)> {
        let ttl_ms = self.leases.ttl_ms(id)?;
        Some((ttl_ms, self.store.leased(id)))
    }

    /// Returns a hash of the index, term and payload of all applied entries, in order. If two
    /// replicas differ in it at the same applied index, they have diverged. O(1).
    pub fn chain(&self) -> Digest {
        self.chain
    }

    /// Returns a hash of the content: revision, keys with their values and revisions, sessions,
    /// leases and log time. O(1).
    pub fn content(&self) -> Digest {
        self.store
            .content()
            .number(self.sessions.len() as u64)
            .field(&self.sessions.content().to_le_bytes())
            .field(&self.leases.content().value().to_le_bytes())
    }
}

fn first_time(entry: LogId, outcome: Outcome) -> Written {
    Written {
        entry,
        repeated: false,
        outcome,
    }
}

#[cfg(test)]
mod tests;
