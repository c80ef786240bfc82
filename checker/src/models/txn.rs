//! A store of several keys with transactions like those of etcd. A transaction has compares and two
//! lists of operations, of which it carries out one. Each transaction that writes raises the
//! revision of the store by one.
//!
//! The verb `f` of a transaction is `txn`, and its argument has three lists, `[compares, then,
//! else]`:
//!
//! - compares: `["value", key, v]` is true if the key has this value, and `null` stands for a
//!   missing key. `["mod", key, r]` is true if revision `r` wrote the key last, and 0 stands for a
//!   missing key;
//! - operations: `["get", key]`, `["put", key, v]`, `["delete", key]`.
//!
//! The reply is `[succeeded, revision, answers]`. `succeeded` is true if all compares held, and
//! `revision` is that of the store after the transaction. `answers` has one entry for each
//! operation carried out: `[v, r]` for a get that found the key, otherwise `null`.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::history::Datum;
use crate::models::container::{Item, Items, SaidOf};
use crate::models::model::{Model, Spoken, Told};

/// Model of a store that is empty at first, at revision 1.
#[derive(Clone, Debug, Default)]
pub struct Txn {
    /// Numbers of all keys and values in the history.
    pub items: Items,
    /// Revisions that the replies mention, or `None` before the first transaction was parsed.
    told: Option<Revisions>,
}

/// Facts about revisions, collected from all replies. A transaction with unknown outcome can only
/// have created a revision that no other transaction created.
#[derive(Clone, Debug, Default)]
struct Revisions {
    /// Revisions created by transactions that got a reply.
    made: HashSet<u64>,
    /// Revisions that a get returned, each with the key and value written there.
    wrote: HashMap<u64, (Item, Item)>,
    /// For each key and value that a get returned: the revision that wrote it.
    written: HashMap<(Item, Item), u64>,
    /// For each key and value: the number of puts that write it, counted over all transactions.
    writers: HashMap<(Item, Item), u32>,
    /// Highest revision in any reply. Transactions without a reply need not have created later
    /// ones, because no reply would show them.
    latest: u64,
}

impl Revisions {
    fn ask(&mut self, op: &Op) {
        for act in op.then.iter().chain(&op.otherwise) {
            if let Act::Put(key, value) = act {
                *self.writers.entry((*key, *value)).or_default() += 1;
            }
        }
    }

    fn hear(&mut self, op: &Op, reply: &Reply) {
        self.latest = self.latest.max(reply.revision);
        let acts = op.acts(reply.succeeded);
        if acts.iter().any(|act| matches!(act, Act::Put(..))) {
            self.made.insert(reply.revision);
        }
        let keys = acts.iter().filter_map(|act| match act {
            Act::Get(key) => Some(*key),
            Act::Put(..) | Act::Delete(_) => None,
        });
        for (key, got) in keys.zip(&reply.got) {
            if let Some((value, by)) = got {
                self.wrote.insert(*by, (key, *value));
                self.written.insert((key, *value), *by);
            }
        }
    }

    /// Returns true if a transaction without a reply can have created this revision with these
    /// operations.
    fn leaves_room(&self, revision: u64, acts: &[Act]) -> bool {
        let writes = |(key, value): &(Item, Item)| acts.contains(&Act::Put(*key, *value));
        // True if a get found this value with another revision, and no other put writes this value.
        let elsewhere = |act: &Act| match act {
            Act::Put(key, value) if self.writers.get(&(*key, *value)) == Some(&1) => {
                (self.written.get(&(*key, *value))).is_some_and(|by| *by != revision)
            }
            _ => false,
        };
        revision <= self.latest
            && !self.made.contains(&revision)
            && self.wrote.get(&revision).is_none_or(writes)
            && !acts.iter().any(elsewhere)
    }
}

/// A condition of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Compare {
    /// The key has this value, or does not exist if `None`.
    Value(Item, Option<Item>),
    /// This revision wrote the key last, or the key does not exist if 0.
    Mod(Item, u64),
}

impl Compare {
    /// Returns the key that the condition looks at.
    pub(crate) fn key(&self) -> Item {
        let (Compare::Value(key, _) | Compare::Mod(key, _)) = self;
        *key
    }

    /// Returns true if the condition holds for this version of its key.
    pub(crate) fn holds(&self, found: Got) -> bool {
        match self {
            Compare::Value(_, value) => found.map(|(value, _)| value) == *value,
            Compare::Mod(_, by) => found.map_or(0, |(_, by)| by) == *by,
        }
    }
}

/// An operation on one key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Act {
    /// Reads the value and its revision.
    Get(Item),
    /// Sets the key to this value.
    Put(Item, Item),
    /// Deletes the key.
    Delete(Item),
}

impl Act {
    /// Returns the key of the operation.
    pub(crate) fn key(&self) -> Item {
        let (Act::Get(key) | Act::Put(key, _) | Act::Delete(key)) = self;
        *key
    }
}

/// A transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Op {
    /// Conditions that must all hold for `then`.
    pub compares: Vec<Compare>,
    /// Operations carried out, in order, if all conditions hold.
    pub then: Vec<Act>,
    /// Operations carried out, in order, if a condition does not hold.
    pub otherwise: Vec<Act>,
}

impl Op {
    /// Returns the operations that the transaction carries out, depending on whether all conditions
    /// held.
    pub fn acts(&self, held: bool) -> &[Act] {
        if held { &self.then } else { &self.otherwise }
    }
}

/// Reply of a get: the value and the revision that wrote it, or `None` if the key does not exist.
pub type Got = Option<(Item, u64)>;

/// Reply of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Reply {
    /// True if all conditions held.
    pub succeeded: bool,
    /// Revision of the store after the transaction.
    pub revision: u64,
    /// Replies of the gets, in order.
    pub got: Vec<Got>,
}

/// Content of a store: for each key the value and the revision that wrote it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Store {
    revision: u64,
    keys: BTreeMap<Item, (Item, u64)>,
}

impl Store {
    /// Returns the revision: the number of transactions that changed the store, plus one.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    fn holds(&self, compare: &Compare) -> bool {
        compare.holds(self.keys.get(&compare.key()).copied())
    }

    /// Carries out a transaction and returns its reply.
    pub(crate) fn carry_out(&mut self, op: &Op) -> Reply {
        let succeeded = op.compares.iter().all(|compare| self.holds(compare));
        let acts = op.acts(succeeded);
        let revision = self.revision + 1;
        let (mut got, mut wrote) = (Vec::new(), false);
        for act in acts {
            match act {
                Act::Get(key) => got.push(self.keys.get(key).copied()),
                Act::Put(key, value) => {
                    self.keys.insert(*key, (*value, revision));
                    wrote = true;
                }
                // Deleting a missing key changes nothing, so it creates no revision.
                Act::Delete(key) => wrote |= self.keys.remove(key).is_some(),
            }
        }
        self.revision += u64::from(wrote);
        Reply {
            succeeded,
            revision: self.revision,
            got,
        }
    }
}

impl Model for Txn {
    type Op = Op;
    type Reply = Reply;
    type State = Store;

    fn init(&self) -> Store {
        Store {
            revision: 1,
            keys: BTreeMap::new(),
        }
    }

    fn weight(&self, store: &Store) -> usize {
        32 * store.keys.len()
    }

    fn step(&self, store: &Store, op: &Op, reply: Option<&Reply>) -> Option<Store> {
        // Cloning the store is expensive, so this first checks whether the revision in the reply is
        // possible.
        let fits =
            |told: &Reply| told.revision >= store.revision && told.revision - store.revision <= 1;
        if !reply.is_none_or(fits) {
            return None;
        }
        let mut next = store.clone();
        self.apply(&mut next, op, reply).then_some(next)
    }

    fn apply(&self, store: &mut Store, op: &Op, reply: Option<&Reply>) -> bool {
        let before = store.revision;
        let answer = store.carry_out(op);
        match (reply, &self.told) {
            (Some(told), _) => *told == answer,
            (None, Some(told)) if answer.revision > before => {
                told.leaves_room(answer.revision, op.acts(answer.succeeded))
            }
            (None, _) => true,
        }
    }

    fn changes(&self, op: &Op) -> bool {
        let writes = |act: &Act| !matches!(act, Act::Get(_));
        op.then.iter().chain(&op.otherwise).any(writes)
    }
}

impl Txn {
    fn optional(&mut self, value: Datum<'_>) -> Option<Item> {
        (!value.is_null()).then(|| self.items.number(value))
    }

    fn compare(&mut self, said: Datum<'_>) -> Option<Compare> {
        let [what, key, value] = three(said)?;
        let key = self.items.number(key);
        match what.as_str()?.as_str() {
            "value" => Some(Compare::Value(key, self.optional(value))),
            "mod" => Some(Compare::Mod(key, revision(value)?)),
            _ => None,
        }
    }

    fn act(&mut self, said: Datum<'_>) -> Option<Act> {
        let mut parts = said.list()?;
        let what = parts.next()?;
        let key = self.items.number(parts.next()?);
        let value = parts.next();
        match (what.as_str()?.as_str(), value) {
            ("get", None) => Some(Act::Get(key)),
            ("delete", None) => Some(Act::Delete(key)),
            ("put", Some(value)) => Some(Act::Put(key, self.items.number(value))),
            _ => None,
        }
    }

    fn op(&mut self, said: Datum<'_>) -> Option<Op> {
        let [compares, then, otherwise] = three(said)?;
        Some(Op {
            compares: compares
                .list()?
                .map(|one| self.compare(one))
                .collect::<Option<_>>()?,
            then: then
                .list()?
                .map(|one| self.act(one))
                .collect::<Option<_>>()?,
            otherwise: otherwise
                .list()?
                .map(|one| self.act(one))
                .collect::<Option<_>>()?,
        })
    }

    fn reply(&mut self, op: &Op, said: Datum<'_>) -> Option<Reply> {
        let [succeeded, at, answers] = three(said)?;
        let succeeded = succeeded.as_bool()?;
        let acts = op.acts(succeeded);
        let mut answers = answers.list()?;
        let mut got = Vec::new();
        for act in acts {
            let answer = answers.next()?;
            match act {
                Act::Get(_) if answer.is_null() => got.push(None),
                Act::Get(_) => {
                    let [value, by] = answer.pair()?;
                    got.push(Some((self.items.number(value), revision(by)?)));
                }
                Act::Put(..) | Act::Delete(_) => {}
            }
        }
        answers.next().is_none().then_some(Reply {
            succeeded,
            revision: revision(at)?,
            got,
        })
    }
}

fn three(said: Datum<'_>) -> Option<[Datum<'_>; 3]> {
    let mut parts = said.list()?;
    let three = [parts.next()?, parts.next()?, parts.next()?];
    parts.next().is_none().then_some(three)
}

fn revision(value: Datum<'_>) -> Option<u64> {
    value.as_i64().and_then(|number| u64::try_from(number).ok())
}

impl Spoken for Txn {
    fn hear(&mut self, told: &Told<'_>) -> SaidOf<Self> {
        if told.verb() != "txn" {
            return told.unknown_verb("a store with transactions knows txn");
        }
        let Some(op) = self.op(told.argument()) else {
            return told.wrong_value("[compares, then, else]");
        };
        self.told.get_or_insert_default().ask(&op);
        match told.answer() {
            None => Ok(Some((op, None))),
            Some(answer) => match self.reply(&op, answer) {
                Some(reply) => {
                    self.told.get_or_insert_default().hear(&op, &reply);
                    Ok(Some((op, Some(reply))))
                }
                None => told.wrong_value("[succeeded, revision, answers]"),
            },
        }
    }
}
