//! Facts that the evidence has shown so far, about each node and about the cluster. Rules read the
//! facts, and only events change them.

use std::collections::{BTreeMap, VecDeque};

use crate::whitebox::event::DiskOperation;
use crate::whitebox::names::Names;
use crate::whitebox::table::Table;
use crate::whitebox::{Event, File, Id, Members, Message, Node, Place, Record, Replication, Role};

/// Term and vote of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Hard {
    pub(super) term: u64,
    pub(super) vote: Option<Node>,
}

/// A change to the log that may not be on disk yet. It counts as on disk once it is synced and all
/// changes before it are, too.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    write: u64,
    file: File,
    pub(super) what: Written,
    synced: bool,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Written {
    Record(Record),
    Anew { first: u64 },
}

/// Facts about one node.
#[derive(Clone, Debug, Default)]
pub(super) struct NodeFacts {
    /// True from a boot until the node stops or a new process starts.
    pub(super) booted: bool,
    /// Term and vote. `hard_written` has the last ones that the node wrote, `hard` those on disk.
    pub(super) hard_written: Hard,
    pub(super) hard: Hard,
    unsynced_hard: Vec<(u64, Hard)>,
    /// All votes that were ever on disk, by term. Each has its place in the evidence.
    pub(super) votes: BTreeMap<u64, (Node, Place)>,
    /// The log. `written` is the log as the node wrote it, `durable` the log on disk.
    pub(super) written: Names,
    pub(super) durable: Names,
    pub(super) pending: VecDeque<Pending>,
    /// Changes to the log that earlier processes wrote but did not sync, since the last boot. A
    /// later process may have found any first part of them. It may even have synced that part
    /// before it was killed itself.
    pub(super) lost: Vec<Pending>,
    /// First and last index that is on disk in each segment of the log.
    pub(super) segments: BTreeMap<u64, (u64, u64)>,
    /// Last entry that the snapshot on disk covers.
    pub(super) snapshot: Id,
    pub(super) commit: Id,
    pub(super) applied: u64,
    pub(super) role: Role,
    pub(super) term: u64,
    pub(super) members: Members,
    pub(super) config: Id,
    /// The configuration before the current one. It has no voters if it is unknown.
    pub(super) former: Members,
    pub(super) replication: Replication,
    pub(super) lease_reads: bool,
    /// Place of the last failed sync of the current process. Only the log and the file with term
    /// and vote count.
    pub(super) sync_failed: Option<Place>,
    /// Segment that the node is writing, and the index of its first record.
    pub(super) segment_first: Option<(File, u64)>,
}

/// Log of the leader of a term, as far as messages show it.
#[derive(Clone, Debug, Default)]
struct LeaderLog {
    /// Index from which on all entries are of the leader's own term.
    own_from: Option<u64>,
    /// Terms of earlier entries, by index.
    older: BTreeMap<u64, u64>,
}

/// Facts about all nodes.
#[derive(Debug, Default)]
pub(super) struct Facts {
    nodes: Vec<(Node, NodeFacts)>,
    /// Term of the committed entry at each index, and the place that first shows the commit.
    pub(super) committed: Table<1>,
    /// Last committed entry of the cluster, and the place that first shows the commit.
    pub(super) highest: Option<(Id, Place)>,
    /// Leader of each term, and the place that first shows it.
    pub(super) leaders: BTreeMap<u64, (Node, Place)>,
    logs: BTreeMap<u64, LeaderLog>,
    /// Number of events so far.
    pub(super) steps: u64,
}

impl NodeFacts {
    /// Returns true if entry `id` is or was on disk, as a record or in a snapshot.
    pub(super) fn had(&self, id: Id) -> bool {
        self.snapshot.index >= id.index || self.durable.ever_had(id)
    }

    /// Returns true if entry `id` is on disk now, as a record or in a snapshot.
    pub(super) fn holds(&self, id: Id) -> bool {
        self.snapshot.index >= id.index || self.durable.has(id)
    }

    fn settle(&mut self) {
        while self.pending.front().is_some_and(|pending| pending.synced) {
            let Some(pending) = self.pending.pop_front() else {
                break;
            };
            pending.what.onto(&mut self.durable);
            match (pending.what, pending.file) {
                (Written::Record(record), File::Wal(number)) => {
                    let index = record.id.index;
                    let (first, last) = self.segments.entry(number).or_insert((index, index));
                    (*first, *last) = (index.min(*first), index.max(*last));
                }
                (Written::Anew { .. }, _) => self.segments.clear(),
                _ => {}
            }
        }
    }

    fn rewrite(&mut self) {
        self.written = self.durable.clone();
        for pending in &self.pending {
            pending.what.onto(&mut self.written);
        }
    }
}

impl Written {
    fn onto(self, names: &mut Names) {
        match self {
            Written::Record(record) => {
                names.put(record.id);
            }
            Written::Anew { first } => names.begin(first),
        }
    }
}

impl LeaderLog {
    fn learn(&mut self, term: u64, id: Id) {
        if id.term == term {
            self.own_from = Some(self.own_from.map_or(id.index, |from| from.min(id.index)));
        } else if id.index > 0 {
            self.older.insert(id.index, id.term);
        }
    }
}

impl Facts {
    /// Returns the facts about `node`, or `None` if there is no evidence of it.
    pub(super) fn node(&self, node: Node) -> Option<&NodeFacts> {
        let found = self.nodes.iter().find(|(id, _)| *id == node);
        found.map(|(_, facts)| facts)
    }

    /// Returns the facts about all nodes.
    pub(super) fn nodes(&self) -> impl Iterator<Item = (Node, &NodeFacts)> {
        self.nodes.iter().map(|(id, facts)| (*id, facts))
    }

    /// Adds a node when its first event arrives.
    pub(super) fn introduce(&mut self, node: Node) {
        if self.node(node).is_none() {
            self.nodes.push((node, NodeFacts::default()));
            self.nodes.sort_by_key(|(id, _)| *id);
        }
    }

    /// Returns the term of the entry at `index` in the log of the leader of `term`. Returns `None`
    /// if no message has shown it.
    pub(super) fn term_in_leaders_log(&self, term: u64, index: u64) -> Option<u64> {
        let log = self.logs.get(&term)?;
        match log.own_from {
            Some(from) if index >= from => Some(term),
            _ => log.older.get(&index).copied(),
        }
    }

    /// Returns whether entry `id` is committed. `None` means unknown: later entries are committed,
    /// but there is no evidence for this index.
    pub(super) fn is_committed(&self, id: Id) -> Option<bool> {
        match self.committed.get(id.index) {
            Some([term]) => Some(term == id.term),
            None if self.highest.is_some_and(|(last, _)| last.index >= id.index) => None,
            None => Some(false),
        }
    }

    /// Updates the facts with an event. The rules must see the event before this.
    pub(super) fn take(&mut self, node: Node, place: Place, event: &Event) {
        self.steps += 1;
        match event {
            Event::Commit { last } => self.take_commit(node, place, *last),
            Event::Apply { entries } => {
                for entry in entries {
                    self.note_committed(entry.id, place);
                }
            }
            Event::Role {
                role: Role::Leader,
                term,
                ..
            } => {
                self.leaders.entry(*term).or_insert((node, place));
            }
            Event::Send {
                to: _,
                term,
                message,
            }
            | Event::Recv {
                from: _,
                term,
                message,
            } => {
                if let Message::Append { prev, last, .. } = message {
                    let log = self.logs.entry(*term).or_default();
                    log.learn(*term, *prev);
                    log.learn(*term, *last);
                }
            }
            _ => {}
        }
        if let Some((_, me)) = self.nodes.iter_mut().find(|(id, _)| *id == node) {
            me.take(place, event);
        }
    }

    fn take_commit(&mut self, node: Node, place: Place, last: Id) {
        let from = self.highest.map_or(1, |(highest, _)| highest.index + 1);
        let Some(me) = self.node(node) else {
            return;
        };
        let known: Vec<Id> = (from.max(me.written.first())..last.index)
            .filter_map(|index| me.written.term(index).map(|term| Id { index, term }))
            .collect();
        for id in known {
            self.note_committed(id, place);
        }
        self.note_committed(last, place);
        if self
            .highest
            .is_none_or(|(highest, _)| last.index > highest.index)
        {
            self.highest = Some((last, place));
        }
    }

    fn note_committed(&mut self, id: Id, place: Place) {
        self.committed.get_or_insert(id.index, [id.term], place);
    }
}

impl NodeFacts {
    fn take(&mut self, place: Place, event: &Event) {
        match event {
            Event::Start { .. } => self.start(),
            Event::Boot(boot) => {
                self.booted = true;
                self.hard = Hard {
                    term: boot.term,
                    vote: boot.vote,
                };
                self.hard_written = self.hard;
                self.unsynced_hard.clear();
                self.note_vote(place);
                self.snapshot = boot.snapshot;
                self.pending.clear();
                let mut end = boot.snapshot.index + 1;
                for run in &boot.log {
                    for index in run.first..=run.last {
                        let term = run.term;
                        let id = Id { index, term };
                        if !self.durable.has(id) {
                            self.durable.put(id);
                        }
                    }
                    end = run.last + 1;
                }
                self.durable.cut(end);
                self.rewrite();
                self.lost.clear();
                self.commit = boot.snapshot;
                self.applied = boot.snapshot.index;
                self.term = boot.term;
                self.role = Role::Follower;
                self.members = boot.members.clone();
                self.replication = boot.replication;
                self.lease_reads = boot.lease_reads;
            }
            Event::Refused | Event::Stop => self.booted = false,
            Event::HardState { write, term, vote } => {
                self.hard_written = Hard {
                    term: *term,
                    vote: *vote,
                };
                self.unsynced_hard.push((*write, self.hard_written));
            }
            Event::Append {
                write,
                file,
                entries,
            } => {
                for record in entries {
                    if self
                        .segment_first
                        .is_none_or(|(current, _)| current != *file)
                    {
                        self.segment_first = Some((*file, record.id.index));
                    }
                    self.written.put(record.id);
                    self.pending.push_back(Pending {
                        write: *write,
                        file: *file,
                        what: Written::Record(*record),
                        synced: false,
                    });
                }
            }
            Event::Anew { write, file, first } => {
                self.written.begin(*first);
                self.pending.push_back(Pending {
                    write: *write,
                    file: *file,
                    what: Written::Anew { first: *first },
                    synced: false,
                });
            }
            Event::Synced { file, write } => self.synced(*file, *write, place),
            Event::Erased { file, write } => {
                self.pending
                    .retain(|p| p.synced || p.file != *file || p.write < *write);
                self.rewrite();
            }
            Event::Removed { file } => {
                if let File::Wal(number) = file {
                    self.segments.remove(number);
                }
                let before = self.pending.len();
                self.pending.retain(|p| p.file != *file);
                if self.pending.len() < before {
                    self.settle();
                    self.rewrite();
                }
            }
            Event::Snapshot { last, .. } => self.snapshot = *last,
            Event::DiskError {
                file: File::HardState | File::Wal(_),
                operation: DiskOperation::Sync,
                full: false,
            } => self.sync_failed = Some(place),
            Event::Role { role, term, .. } => {
                self.role = *role;
                self.term = *term;
            }
            Event::Commit { last } => self.commit = *last,
            Event::Apply { entries } => {
                if let Some(last) = entries.last() {
                    self.applied = last.id.index;
                }
            }
            Event::Restore { last, .. } => self.applied = last.index,
            Event::Config { entry, members } => {
                self.config = *entry;
                self.former = std::mem::replace(&mut self.members, members.clone());
            }
            _ => {}
        }
    }

    fn start(&mut self) {
        self.booted = false;
        self.lost.extend(std::mem::take(&mut self.pending));
        self.written = self.durable.clone();
        self.hard_written = self.hard;
        self.unsynced_hard.clear();
        self.sync_failed = None;
        self.segment_first = None;
        self.role = Role::Follower;
    }

    fn synced(&mut self, file: File, write: u64, place: Place) {
        if file == File::HardState {
            let done = self.unsynced_hard.iter().rposition(|(w, _)| *w <= write);
            if let Some(at) = done {
                self.hard = self.unsynced_hard[at].1;
                self.unsynced_hard.drain(..=at);
                self.note_vote(place);
            }
            return;
        }
        for pending in &mut self.pending {
            pending.synced |= pending.file == file && pending.write <= write;
        }
        self.settle();
    }

    fn note_vote(&mut self, place: Place) {
        if let Some(vote) = self.hard.vote {
            self.votes.entry(self.hard.term).or_insert((vote, place));
        }
    }
}
