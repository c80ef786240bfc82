//! The database in memory. It keeps all versions of each key.

use std::collections::BTreeMap;

use smol_str::SmolStr;
use workloads::{
    Act, Change, Compare, ConditionalReply, ConditionalTxn, Found, Got, KeyRange, LeaseAct, Op,
    ReadWriteReply, ReadWriteTxn, Reply, Row, Step, Transaction,
};

/// Mistake of a database. `None` is a correct one, which does one operation after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mistake {
    None,
    /// Every so many reads return an old value.
    ReadsStale(u64),
    /// Every so many writes are acknowledged and lost.
    LosesWrites(u64),
    /// The write with this number, from 1, is acknowledged and lost.
    DropsWrite(u64),
    /// Every so many transactions do only the first of their writes.
    DoesHalf(u64),
    /// Every so many appends are done twice.
    AppendsTwice(u64),
    /// Forgets keys that nobody has used during so many changes.
    ForgetsIdle(u64),
    /// Stores compare-and-sets as a chain. When the chain has this length, it loses the last one.
    LosesEndOfChain(u64),
    /// Every so many watches miss a change.
    MissesChanges(u64),
    /// Every so many watches repeat a change.
    RepeatsChanges(u64),
    /// Watches leave out all deletes.
    HidesDeletes,
    /// An expiry deletes the key at once, and the lease only so many milliseconds later.
    ExpiresInTwoSteps(u64),
    /// Ends leases when this percentage of their time to live is over.
    EndsLeasesEarly(u64),
    /// Changes its leader once in so many milliseconds. The new one knows only when leases were granted, and does
    /// not give them more time.
    ForgetsRenewals(u64),
    /// Every so many reads of a deleted key still find it.
    ShowsDeleted(u64),
    /// Transactions read from a snapshot. Only two writes of the same key conflict.
    IsSnapshot,
    /// Transactions read what is committed when they begin, and write without looking for conflicts.
    IsReadCommitted,
    /// Every so many scans lack their last key.
    ScansMissLast(u64),
    /// Every so many scans have their last key twice.
    ScansRepeat(u64),
    /// A scan reads every second key when it begins, and the other keys later.
    TearsScans,
    /// Transactions read from a snapshot, and conflict with changes of all keys that they have written or found.
    AllowsPhantoms,
}

/// The database refused an operation, which then did not happen.
#[derive(Clone, Copy, Debug)]
pub struct Refused;

#[derive(Clone, Debug, PartialEq)]
enum Stored {
    Absent,
    Number(i64),
    List(Vec<i64>),
}

#[derive(Clone, Default)]
struct Key {
    /// All versions, each with the revision that wrote it.
    versions: Vec<(u64, Stored)>,
    used: u64,
    chain: u64,
}

#[derive(Clone)]
struct Lease {
    key: SmolStr,
    ttl_ms: u64,
    granted_us: u64,
    ends_us: u64,
}

/// The database.
#[derive(Clone)]
pub struct Database {
    mistake: Mistake,
    revision: u64,
    keys: BTreeMap<SmolStr, Key>,
    /// Counts what the mistake concerns.
    count: u64,
    leases: BTreeMap<u64, Lease>,
    /// Number of leases that were ever granted.
    granted: u64,
    /// Time of the last change of the leader.
    led_since_us: u64,
    /// Number of revisions by which reads lag.
    pub behind: u64,
    /// Number of writes so far.
    pub writes: u64,
    /// Key and value of the write that was dropped, and whether the key was written since.
    pub dropped: Option<(SmolStr, Option<i64>, bool)>,
}

impl Database {
    pub fn new(mistake: Mistake) -> Database {
        Database {
            mistake,
            revision: 1,
            keys: BTreeMap::new(),
            count: 0,
            leases: BTreeMap::new(),
            granted: 0,
            led_since_us: 0,
            behind: 0,
            writes: 0,
            dropped: None,
        }
    }

    pub fn revision(&self) -> u64 {
        self.revision
    }

    fn mistake(&self) -> Mistake {
        self.mistake
    }

    /// Returns true for every `every`-th call.
    fn errs(&mut self, every: u64) -> bool {
        self.count += 1;
        self.count.is_multiple_of(every)
    }

    fn at(&self, key: &SmolStr, revision: u64) -> (u64, Stored) {
        let versions = self.keys.get(key).map_or(&[][..], |key| &key.versions);
        let upto = versions.partition_point(|(written, _)| *written <= revision);
        match upto.checked_sub(1) {
            Some(last) => versions[last].clone(),
            None => (0, Stored::Absent),
        }
    }

    fn read(&mut self, key: &SmolStr) -> Stored {
        let revision = self.revision;
        let known = self.keys.entry(key.clone()).or_default();
        if let Mistake::ForgetsIdle(changes) = self.mistake
            && known.used + changes < revision
        {
            known.versions.clear();
        }
        known.used = revision;
        let stale = match self.mistake() {
            Mistake::ReadsStale(every) if self.errs(every) => 30,
            Mistake::ShowsDeleted(every) => match self.at(key, revision) {
                (deleted @ 1.., Stored::Absent) if self.errs(every) => revision - deleted + 1,
                _ => 0,
            },
            _ => self.behind,
        };
        self.at(key, revision - stale.min(revision)).1
    }

    fn number(&mut self, key: &SmolStr) -> Option<i64> {
        match self.read(key) {
            Stored::Number(value) => Some(value),
            _ => None,
        }
    }

    fn write(&mut self, key: &SmolStr, value: Stored) {
        if matches!(self.mistake(), Mistake::LosesWrites(every) if self.errs(every)) {
            return;
        }
        self.writes += 1;
        if self.mistake == Mistake::DropsWrite(self.writes) {
            let value = match value {
                Stored::Absent => None,
                Stored::Number(value) => Some(value),
                Stored::List(all) => all.last().copied(),
            };
            self.dropped = Some((key.clone(), value, false));
            return;
        }
        if let Some((dropped, _, is_written)) = &mut self.dropped {
            *is_written |= dropped == key;
        }
        let revision = self.revision;
        let known = self.keys.entry(key.clone()).or_default();
        known.used = revision;
        known.versions.push((revision, value));
    }

    /// Does an operation. `snapshot` is the revision at which its transaction began.
    pub fn apply(&mut self, op: &Op, snapshot: u64, now_us: u64) -> Result<Reply, Refused> {
        self.end_leases(now_us);
        let done = Ok(Reply::Done { entry: None });
        match op {
            Op::Read { key } => Ok(Reply::Value(self.number(key))),
            Op::Write { key, value } => {
                self.revision += 1;
                self.write(key, Stored::Number(*value));
                self.keys.entry(key.clone()).or_default().chain = 0;
                done
            }
            Op::Cas { key, old, new } => {
                let current = self.number(key);
                self.revision += 1;
                let known = self.keys.entry(key.clone()).or_default();
                if current != *old {
                    return Ok(Reply::Mismatch {
                        current: Some(current),
                    });
                }
                known.chain += 1;
                if matches!(self.mistake, Mistake::LosesEndOfChain(length) if known.chain >= length)
                {
                    known.chain = 0;
                    return done;
                }
                self.write(key, Stored::Number(*new));
                done
            }
            Op::Delete { key } => {
                self.revision += 1;
                self.write(key, Stored::Absent);
                done
            }
            Op::Scan(range) => {
                let mut rows = Vec::new();
                for (position, key) in self.keys_in(range).into_iter().enumerate() {
                    let stored = match self.mistake {
                        Mistake::TearsScans if position % 2 == 0 => self.at(&key, snapshot).1,
                        _ => self.read(&key),
                    };
                    rows.push((key, stored));
                }
                Ok(Reply::Rows(self.rows(rows)))
            }
            ConditionalTxn(asked) => Ok(self.transaction(asked)),
            ReadWriteTxn(steps) => self.steps(steps, snapshot),
            Op::Watch { prefix, from } => Ok(Reply::Changes(self.watch(prefix, *from))),
            Op::Lease { key, act } => Ok(self.lease(key, act, now_us)),
            Op::Transfer { from, to, amount } => {
                let is_weak =
                    matches!(self.mistake, Mistake::IsSnapshot | Mistake::IsReadCommitted);
                let seen = if is_weak { snapshot } else { self.revision };
                let write = |key: &SmolStr, change: i64| match self.at(key, seen).1 {
                    Stored::Number(balance) => Step::Write(key.clone(), balance + change),
                    _ => Step::Write(key.clone(), change),
                };
                let writes = [write(from, -amount), write(to, *amount)];
                self.steps(&writes, snapshot).and(done)
            }
            Op::Queue { .. } | Op::Lock { .. } => Err(Refused),
        }
    }

    fn keys_in(&self, range: &KeyRange) -> Vec<SmolStr> {
        let keys = self.keys.range(range.clone());
        keys.map(|(key, _)| key.clone()).collect()
    }

    /// Returns the reply to a scan that has found its keys in these states.
    fn rows(&mut self, found: Vec<(SmolStr, Stored)>) -> Vec<Row> {
        let present = found.into_iter().filter_map(|(key, stored)| match stored {
            Stored::Number(value) => Some((key, Some(value))),
            _ => None,
        });
        let mut rows = Vec::from_iter(present);

        match self.mistake() {
            Mistake::ScansMissLast(every) if self.errs(every) => _ = rows.pop(),
            Mistake::ScansRepeat(every) if self.errs(every) => rows.extend(rows.last().cloned()),
            _ => {}
        }
        rows
    }

    /// Ends the leases whose time is over.
    fn end_leases(&mut self, now_us: u64) {
        if let Mistake::ForgetsRenewals(every_ms) = self.mistake
            && now_us > self.led_since_us + every_ms * 1000
        {
            self.led_since_us = now_us;
            for lease in self.leases.values_mut() {
                lease.ends_us = lease.granted_us + lease.ttl_ms * 1000;
            }
        }
        let ended = self
            .leases
            .iter()
            .filter(|(_, lease)| lease.ends_us <= now_us);
        let ended: Vec<u64> = ended.map(|(id, _)| *id).collect();
        for id in ended {
            let lease = self.leases[&id].clone();
            self.end_lease(id);
            if matches!(self.mistake, Mistake::ExpiresInTwoSteps(ms) if now_us < lease.ends_us + ms * 1000)
            {
                self.leases.insert(id, lease);
            }
        }
    }

    /// Ends a lease and deletes its key. Returns false if there is none.
    fn end_lease(&mut self, id: u64) -> bool {
        let lease = self.leases.remove(&id);
        if let Some(lease) = &lease
            && self.at(&lease.key, self.revision).1 != Stored::Absent
        {
            self.revision += 1;
            self.write(&lease.key, Stored::Absent);
        }
        lease.is_some()
    }

    fn lease(&mut self, key: &SmolStr, act: &LeaseAct, now_us: u64) -> Reply {
        let percent = match self.mistake {
            Mistake::EndsLeasesEarly(percent) => percent,
            _ => 100,
        };
        let ends_us = |ttl_ms: u64| now_us + ttl_ms * 10 * percent;
        let leased = |id: u64, ttl_ms| Reply::Leased {
            lease: id.to_string().into(),
            ttl_ms,
            entry: None,
        };
        let id = |lease: &SmolStr| lease.parse().unwrap_or(0);
        match act {
            LeaseAct::Grant { ttl_ms } => {
                self.granted += 1;
                let lease = Lease {
                    key: key.clone(),
                    ttl_ms: *ttl_ms,
                    granted_us: now_us,
                    ends_us: ends_us(*ttl_ms),
                };
                self.leases.insert(self.granted, lease);
                leased(self.granted, *ttl_ms)
            }
            LeaseAct::KeepAlive { lease } => match self.leases.get_mut(&id(lease)) {
                Some(known) => {
                    known.ends_us = ends_us(known.ttl_ms);
                    leased(id(lease), known.ttl_ms)
                }
                None => Reply::NoLease,
            },
            LeaseAct::Put { lease, value } if self.leases.contains_key(&id(lease)) => {
                self.revision += 1;
                self.write(key, Stored::Number(*value));
                Reply::Done { entry: None }
            }
            LeaseAct::Revoke { lease } if self.end_lease(id(lease)) => Reply::Done { entry: None },
            LeaseAct::Put { .. } | LeaseAct::Revoke { .. } => Reply::NoLease,
        }
    }

    fn watch(&mut self, prefix: &SmolStr, from: u64) -> Vec<Change> {
        let mut changes = Vec::new();
        for (key, known) in &self.keys {
            let first = known.versions.partition_point(|(made, _)| *made < from);
            let later = known.versions[first..].iter();
            let later = later.filter(|_| key.starts_with(prefix.as_str()));
            changes.extend(later.map(|(revision, stored)| Change {
                revision: *revision,
                key: key.clone(),
                value: match stored {
                    Stored::Number(value) => Some(*value),
                    _ => None,
                },
            }));
        }
        changes.sort_by_key(|change| change.revision);
        match self.mistake() {
            Mistake::MissesChanges(every) if changes.len() > 2 && self.errs(every) => {
                changes.remove(1);
            }
            Mistake::HidesDeletes => changes.retain(|change| change.value.is_some()),
            Mistake::RepeatsChanges(every) if changes.len() > 2 && self.errs(every) => {
                changes.insert(1, changes[1].clone());
            }
            _ => {}
        }
        changes
    }

    fn transaction(&mut self, asked: &Transaction) -> Reply {
        let holds = |compare: &Compare| match compare {
            Compare::Value(key, value) => match self.at(key, self.revision).1 {
                Stored::Number(now) => *value == Some(now),
                _ => value.is_none(),
            },
            Compare::Revision(key, revision) => match self.at(key, self.revision) {
                (_, Stored::Absent) => *revision == 0,
                (written, _) => *revision == written,
            },
        };
        let succeeded = asked.compares.iter().all(holds);
        let acts = asked.carried_out(succeeded);
        let is_change = |act: &&Act| match act {
            Act::Get(_) => false,
            Act::Put(..) => true,
            // Only a key that exists can be deleted.
            Act::Delete(key) => self.at(key, self.revision).1 != Stored::Absent,
        };
        let changes = acts.iter().filter(is_change).count();
        self.revision += u64::from(changes > 0);
        let does_half =
            changes > 1 && matches!(self.mistake(), Mistake::DoesHalf(every) if self.errs(every));
        let (mut got, mut written): (Vec<Got>, u64) = (Vec::new(), 0);
        for act in acts {
            match act {
                Act::Get(key) => got.push(
                    match self.at(key, self.revision.saturating_sub(self.behind)) {
                        (revision, Stored::Number(value)) => Some((value, revision)),
                        _ => None,
                    },
                ),
                _ if does_half && written > 0 => {}
                Act::Put(key, value) => {
                    written += 1;
                    self.write(key, Stored::Number(*value));
                }
                Act::Delete(key) => {
                    written += 1;
                    self.write(key, Stored::Absent);
                }
            }
        }
        ConditionalReply {
            succeeded,
            revision: self.revision,
            got,
            entry: None,
        }
    }

    fn steps(&mut self, steps: &[Step], snapshot: u64) -> Result<Reply, Refused> {
        let is_weak = matches!(
            self.mistake(),
            Mistake::IsSnapshot | Mistake::IsReadCommitted | Mistake::AllowsPhantoms
        );
        let protects_reads = self.mistake == Mistake::AllowsPhantoms;
        let is_newer = |key: &SmolStr| self.at(key, self.revision).0 > snapshot;
        let changed = |step: &Step| match step {
            Step::Read(key) => protects_reads && is_newer(key),
            Step::Scan(range) => {
                let mut found = self.keys_in(range);
                found.retain(|key| self.at(key, snapshot).1 != Stored::Absent);
                protects_reads && found.iter().any(is_newer)
            }
            Step::Write(key, _) | Step::Append(key, _) => is_newer(key),
        };
        if (self.mistake == Mistake::IsSnapshot || protects_reads) && steps.iter().any(changed) {
            return Err(Refused);
        }
        let writes = !steps.iter().all(Step::only_reads);
        self.revision += u64::from(writes);
        let (mut found, mut own) = (Vec::new(), BTreeMap::new());
        for step in steps {
            match step {
                Step::Read(key) => {
                    let seen = match own.get(key) {
                        Some(seen) => Clone::clone(seen),
                        None if is_weak => self.at(key, snapshot).1,
                        None => self.read(key),
                    };
                    found.push(match seen {
                        Stored::Absent => Found::Nothing,
                        Stored::Number(value) => Found::Value(value),
                        Stored::List(all) => Found::List(all),
                    });
                }
                Step::Scan(range) => {
                    let mut rows = Vec::new();
                    for key in self.keys_in(range) {
                        let seen = match own.get(&key) {
                            Some(seen) => Clone::clone(seen),
                            None if is_weak => self.at(&key, snapshot).1,
                            None => self.read(&key),
                        };
                        rows.push((key, seen));
                    }
                    found.push(Found::Rows(self.rows(rows)));
                }
                Step::Write(key, value) => {
                    if !(matches!(self.mistake(), Mistake::DoesHalf(every) if !own.is_empty() && self.errs(every)))
                    {
                        self.write(key, Stored::Number(*value));
                    }
                    own.insert(key.clone(), Stored::Number(*value));
                }
                Step::Append(key, value) => {
                    let mut all = match self.read(key) {
                        Stored::List(all) => all,
                        _ => Vec::new(),
                    };
                    all.push(*value);
                    if matches!(self.mistake(), Mistake::AppendsTwice(every) if self.errs(every)) {
                        all.push(*value);
                    }
                    self.write(key, Stored::List(all.clone()));
                    own.insert(key.clone(), Stored::List(all));
                }
            }
        }
        Ok(ReadWriteReply(found))
    }
}
