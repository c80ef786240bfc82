//! Operations that clients send to a database, and the replies of the database.

use serde_json::{Value, json};
use smol_str::{SmolStr, format_smolstr};

use crate::native_lock::LockAct;
use crate::native_queue::QueueAct;

pub use Op::{ConditionalTxn, ReadWriteTxn};
pub use Reply::{Conditional as ConditionalReply, ReadWrite as ReadWriteReply};

/// Operation of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Reads a key.
    Read {
        /// Key to read.
        key: SmolStr,
    },
    /// Sets a key.
    Write {
        /// Key to set.
        key: SmolStr,
        /// New value.
        value: i64,
    },
    /// Sets a key to `new` if it holds `old` (compare-and-set).
    Cas {
        /// Key to set.
        key: SmolStr,
        /// Expected value. `None` if the key must be absent.
        old: Option<i64>,
        /// New value.
        new: i64,
    },
    /// Deletes a key. It succeeds also if the key is absent.
    Delete {
        /// Key to delete.
        key: SmolStr,
    },
    /// Reads all keys of a range.
    Scan(KeyRange),
    /// Runs a conditional transaction, which can use several keys.
    ConditionalTxn(Transaction),
    /// Runs all steps in order, as one transaction.
    ReadWriteTxn(Vec<Step>),
    /// Reads two keys and writes both, as one transaction. An absent key holds 0.
    Transfer {
        /// Key whose value falls.
        from: SmolStr,
        /// Key whose value rises.
        to: SmolStr,
        /// Difference in each of them.
        amount: i64,
    },
    /// Waits for changes of keys, and returns them. If there are none for a moment, it returns nothing.
    Watch {
        /// The changes are those of all keys that begin with this text.
        prefix: SmolStr,
        /// First revision whose changes are returned. An empty store has revision 1.
        from: u64,
    },
    /// Uses the lease of a key. The key is deleted when the lease ends.
    Lease {
        /// The key. It has this lease only, and no other key has it.
        key: SmolStr,
        /// Operation on the lease.
        act: LeaseAct,
    },
    /// Uses a queue of the database. The reply to a consume is [`Reply::Value`].
    Queue {
        /// Name of the queue.
        key: SmolStr,
        /// Operation on the queue.
        act: QueueAct,
    },
    /// Uses a lock of the database. The reply to an acquire is [`Reply::Value`] with the fencing token, if there is
    /// one. [`Reply::Mismatch`] says that the holder does not have the lock.
    Lock {
        /// Name of the lock.
        key: SmolStr,
        /// Number of the holder. Each attempt to get a lock has a new one.
        holder: i64,
        /// Operation on the lock.
        act: LockAct,
    },
}

/// The keys from one key up to, but without, another key, in the order of their bytes.
pub type KeyRange = std::ops::Range<SmolStr>;

/// Key that a scan found, and its value. The value is `None` if the database lists only names.
pub type Row = (SmolStr, Option<i64>);

/// Operation of a client on a lease. The database chooses the name of the lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LeaseAct {
    /// Creates the lease.
    Grant {
        /// Time to live in milliseconds. The database may grant more.
        ttl_ms: u64,
    },
    /// Sets the key until the lease ends.
    Put {
        /// Name of the lease.
        lease: SmolStr,
        /// Value of the key.
        value: i64,
    },
    /// Renews the lease: its time to live begins again.
    KeepAlive {
        /// Name of the lease.
        lease: SmolStr,
    },
    /// Ends the lease.
    Revoke {
        /// Name of the lease.
        lease: SmolStr,
    },
}

/// Change of a key, as a watch reports it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Revision that changed the key.
    pub revision: u64,
    /// The key.
    pub key: SmolStr,
    /// New value. `None` if the key was deleted.
    pub value: Option<i64>,
}

/// Step of a transaction on registers and lists.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Reads a register or a list.
    Read(SmolStr),
    /// Sets a register.
    Write(SmolStr, i64),
    /// Appends to a list.
    Append(SmolStr, i64),
    /// Reads all registers of a range.
    Scan(KeyRange),
}

/// What a step of a transaction read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Found {
    /// The key is absent.
    Nothing,
    /// The value of a register.
    Value(i64),
    /// The elements of a list, oldest first.
    List(Vec<i64>),
    /// The rows of a scan, in the order in which the database sent them.
    Rows(Vec<Row>),
}

/// Transaction that runs one of two lists of operations.
///
/// If every compare holds, the database runs all of `then`, otherwise all of `otherwise`. The
/// operations run in order and take effect atomically.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Transaction {
    /// Conditions that decide which list runs.
    pub compares: Vec<Compare>,
    /// Operations to run if all conditions hold.
    pub then: Vec<Act>,
    /// Operations to run if a condition does not hold.
    pub otherwise: Vec<Act>,
}

/// Condition of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Compare {
    /// The key must hold this value. `None` if the key must be absent.
    Value(SmolStr, Option<i64>),
    /// This revision must be the last one that wrote the key. 0 if the key must be absent.
    Revision(SmolStr, u64),
}

/// Single operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Act {
    /// Reads the value of a key, and the revision that wrote it.
    Get(SmolStr),
    /// Sets the key.
    Put(SmolStr, i64),
    /// Deletes the key.
    Delete(SmolStr),
}

/// Result of a get: the value, and the revision that wrote it. `None` if the key is absent.
pub type Got = Option<(i64, u64)>;

/// Reply of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
    /// Value that a read returned. `None` if the key is absent.
    Value(Option<i64>),
    /// The write, compare-and-set or delete happened.
    Done {
        /// Log entry of the operation, such as `5@3` (index 5, term 3). `None` if the database does
        /// not report it.
        entry: Option<SmolStr>,
    },
    /// The compare-and-set did not happen, because the key held another value.
    Mismatch {
        /// Value that the key held, or `Some(None)` if the key was absent. `None` if the database
        /// does not report it.
        current: Option<Option<i64>>,
    },
    /// The database ran the transaction.
    Conditional {
        /// True if all compares held.
        succeeded: bool,
        /// Revision of the store after the transaction. An empty store has revision 1. Each
        /// transaction that changes something raises the revision by one.
        revision: u64,
        /// Results of the gets, in order.
        got: Vec<Got>,
        /// Log entry of the transaction. `None` if the database does not report it.
        entry: Option<SmolStr>,
    },
    /// The database ran all steps of a transaction. These are the results of its reads, in order.
    ReadWrite(Vec<Found>),
    /// The rows of a scan, in the order in which the database sent them.
    Rows(Vec<Row>),
    /// The changes that a watch saw, in the order in which the database sent them.
    Changes(Vec<Change>),
    /// The database granted or renewed a lease.
    Leased {
        /// Name of the lease.
        lease: SmolStr,
        /// Time to live in milliseconds.
        ttl_ms: u64,
        /// Log entry of the operation. `None` if the database does not report it.
        entry: Option<SmolStr>,
    },
    /// The operation did not happen, because the lease does not exist or has ended.
    NoLease,
}

/// Error of an operation that did not happen because there was no such lease, as histories record it.
pub const NO_LEASE: &str = "no such lease";

impl Op {
    /// Returns the verb that a client needs for this operation, one of [`VERBS`](crate::VERBS).
    pub fn verb(&self) -> &'static str {
        match self {
            ConditionalTxn(_) => "conditional-txn",
            Op::Lease { .. } => "lease",
            other => other.f(),
        }
    }

    /// Returns the verb, as histories record it.
    pub fn f(&self) -> &'static str {
        match self {
            Op::Read { .. } => "read",
            Op::Write { .. } => "write",
            Op::Cas { .. } => "cas",
            Op::Delete { .. } => "delete",
            Op::Scan(_) => "scan",
            ConditionalTxn(_) | ReadWriteTxn(_) => "txn",
            Op::Watch { .. } => "watch",
            Op::Transfer { .. } => "transfer",
            Op::Queue { act, .. } => act.verb(),
            Op::Lock { act, .. } => act.verb(),
            Op::Lease { act, .. } => match act {
                LeaseAct::Grant { .. } => "grant",
                LeaseAct::Put { .. } => "put",
                LeaseAct::KeepAlive { .. } => "keep-alive",
                LeaseAct::Revoke { .. } => "revoke",
            },
        }
    }

    /// Returns the key, or the prefix of a watch. `None` for a transaction or a scan, because those can use
    /// several keys.
    pub fn key(&self) -> Option<&SmolStr> {
        match self {
            Op::Watch { prefix, .. } => Some(prefix),
            Op::Read { key }
            | Op::Write { key, .. }
            | Op::Cas { key, .. }
            | Op::Delete { key }
            | Op::Queue { key, .. }
            | Op::Lock { key, .. }
            | Op::Lease { key, .. } => Some(key),
            ConditionalTxn(_) | ReadWriteTxn(_) | Op::Transfer { .. } | Op::Scan(_) => None,
        }
    }

    /// Returns the argument, as histories record it.
    pub fn value(&self) -> Value {
        match self {
            Op::Read { .. } | Op::Delete { .. } => Value::Null,
            Op::Write { value, .. } => json!(value),
            Op::Cas { old, new, .. } => json!([old, new]),
            Op::Scan(range) => json!([range.start, range.end]),
            ConditionalTxn(Transaction {
                compares,
                then,
                otherwise,
            }) => json!([
                compares.iter().map(Compare::value).collect::<Vec<_>>(),
                then.iter().map(Act::value).collect::<Vec<_>>(),
                otherwise.iter().map(Act::value).collect::<Vec<_>>(),
            ]),
            ReadWriteTxn(steps) => Step::record(steps, &[]),
            Op::Watch { from, .. } => json!(from),
            Op::Transfer { from, to, amount } => json!({"from": from, "to": to, "amount": amount}),
            Op::Queue { act, .. } => act.value(),
            Op::Lock { holder, act, .. } => act.value(*holder),
            Op::Lease { act, .. } => match act {
                LeaseAct::Grant { ttl_ms } => json!(ttl_ms),
                LeaseAct::Put { lease, value } => json!([value, lease]),
                LeaseAct::KeepAlive { lease } | LeaseAct::Revoke { lease } => json!(lease),
            },
        }
    }

    /// Returns the same operation on keys whose names begin with `prefix`.
    pub(crate) fn below(mut self, prefix: &str) -> Op {
        let rename = |key: &mut SmolStr| *key = format_smolstr!("{prefix}{key}");

        match &mut self {
            Op::Read { key }
            | Op::Write { key, .. }
            | Op::Cas { key, .. }
            | Op::Delete { key }
            | Op::Lease { key, .. }
            | Op::Watch { prefix: key, .. } => rename(key),
            Op::Scan(KeyRange { start, end }) => [start, end].into_iter().for_each(rename),
            ConditionalTxn(asked) => {
                for Compare::Value(key, _) | Compare::Revision(key, _) in &mut asked.compares {
                    rename(key);
                }
                let acts = asked.then.iter_mut().chain(&mut asked.otherwise);
                for Act::Get(key) | Act::Put(key, _) | Act::Delete(key) in acts {
                    rename(key);
                }
            }
            ReadWriteTxn(steps) => {
                for step in steps {
                    match step {
                        Step::Read(key) | Step::Write(key, _) | Step::Append(key, _) => rename(key),
                        Step::Scan(KeyRange { start, end }) => {
                            [start, end].into_iter().for_each(rename)
                        }
                    }
                }
            }
            // They are no part of a mix.
            Op::Queue { .. } | Op::Lock { .. } | Op::Transfer { .. } => {}
        }
        self
    }

    /// Returns true if the operation can change data. If the reply to such an operation is lost,
    /// its outcome is unknown.
    pub fn may_change(&self) -> bool {
        match self {
            Op::Read { .. } | Op::Scan(_) | Op::Watch { .. } => false,
            Op::Write { .. } | Op::Cas { .. } | Op::Delete { .. } | Op::Lease { .. } => true,
            Op::Queue { .. } | Op::Lock { .. } | Op::Transfer { .. } => true,
            ConditionalTxn(asked) => asked.acts().any(|act| !matches!(act, Act::Get(_))),
            ReadWriteTxn(steps) => !steps.iter().all(Step::only_reads),
        }
    }
}

impl Step {
    /// Returns true if the step changes nothing. Each such step has a [`Found`] in the reply.
    pub fn only_reads(&self) -> bool {
        matches!(self, Step::Read(_) | Step::Scan(_))
    }

    /// Returns a transaction as histories record it: `["r", key, found]`, `["w", key, value]`,
    /// `["append", key, value]` and `["scan", from, to, rows]`. `found` has the results of the reads and scans, in order.
    /// A read without a result has `null`, and such a scan has no rows.
    pub fn record(steps: &[Step], found: &[Found]) -> Value {
        let mut found = found.iter();
        let step = |step: &Step| match step {
            Step::Read(key) => json!(["r", key, found.next().map(Found::value)]),
            Step::Write(key, value) => json!(["w", key, value]),
            Step::Append(key, value) => json!(["append", key, value]),
            Step::Scan(KeyRange { start, end }) => match found.next() {
                Some(rows) => json!(["scan", start, end, rows.value()]),
                None => json!(["scan", start, end]),
            },
        };
        steps.iter().map(step).collect()
    }
}

impl Change {
    /// Returns changes as histories record them: a list of `[revision, key, value]`.
    pub fn record(changes: &[Change]) -> Value {
        let change = |change: &Change| json!([change.revision, change.key, change.value]);
        changes.iter().map(change).collect()
    }
}

impl Found {
    fn value(&self) -> Value {
        match self {
            Found::Nothing => Value::Null,
            Found::Value(value) => json!(value),
            Found::List(values) => json!(values),
            Found::Rows(rows) => json!(rows),
        }
    }
}

impl Transaction {
    /// Returns a transaction that compares nothing, and so always does these acts.
    pub(crate) fn unconditional(then: Vec<Act>) -> Transaction {
        Transaction {
            then,
            ..Transaction::default()
        }
    }

    /// Returns the operations of both lists.
    pub fn acts(&self) -> impl Iterator<Item = &Act> {
        self.then.iter().chain(&self.otherwise)
    }

    /// Returns the operations of the list that the database ran.
    pub fn carried_out(&self, succeeded: bool) -> &[Act] {
        match succeeded {
            true => &self.then,
            false => &self.otherwise,
        }
    }

    /// Returns the reply as histories record it: `[succeeded, revision, answers]`.
    ///
    /// `answers` has one item for each operation that the database ran. The item is
    /// `[value, revision]` for a get of an existing key, and `null` for everything else.
    pub fn answer(&self, succeeded: bool, revision: u64, got: &[Got]) -> Value {
        let mut got = got.iter();
        let answers: Vec<Value> = self
            .carried_out(succeeded)
            .iter()
            .map(|act| match act {
                Act::Get(_) => json!(got.next()),
                Act::Put(..) | Act::Delete(_) => Value::Null,
            })
            .collect();
        json!([succeeded, revision, answers])
    }
}

impl Compare {
    fn value(&self) -> Value {
        match self {
            Compare::Value(key, value) => json!(["value", key, value]),
            Compare::Revision(key, revision) => json!(["mod", key, revision]),
        }
    }
}

impl Act {
    fn value(&self) -> Value {
        match self {
            Act::Get(key) => json!(["get", key]),
            Act::Put(key, value) => json!(["put", key, value]),
            Act::Delete(key) => json!(["delete", key]),
        }
    }
}
