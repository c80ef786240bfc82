//! An order of transactions that may have flaws. It finds the flaws again after each change, and looks only at the
//! transactions that the change concerns.

use std::collections::{BTreeMap, BTreeSet};

use super::Place;
use crate::hash::Map;
use crate::models::Call;
use crate::models::container::Item;
use crate::models::txn::{Act, Compare, Got, Op, Reply};

/// Reason why a draft is no linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Flaw {
    /// No transaction creates this revision.
    Gap(u64),
    /// This transaction finds another store than its place and its reply need.
    Misfit(u32),
}

/// The transactions on one key.
#[derive(Default)]
struct Timeline {
    /// Values by the revision that wrote them. `None` is a deletion.
    writes: BTreeMap<u64, Option<Item>>,
    /// Transactions that depend on the key, each after the revision that it finds.
    readers: BTreeSet<(u64, u32)>,
}

/// An order with its flaws.
pub(super) struct Draft<'a> {
    calls: &'a [Call<Op, Reply>],
    /// Place of each transaction. `None` if it does not happen.
    pub(super) places: Vec<Option<Place>>,
    /// Transaction that creates each revision.
    pub(super) creators: Map<u64, u32>,
    /// Flaws with their sizes.
    pub(super) flaws: BTreeMap<Flaw, u64>,
    /// Sum of the sizes of all flaws, each times its weight.
    pub(super) cost: u64,
    /// Weights above 1.
    weights: Map<Flaw, u64>,
    keys: Map<Item, Timeline>,
}

impl<'a> Draft<'a> {
    /// Creates a draft in which no transaction creates the revisions `gaps`. O(n log n).
    pub(super) fn new(
        calls: &'a [Call<Op, Reply>],
        places: &[Option<Place>],
        gaps: &[u64],
    ) -> Draft<'a> {
        let mut draft = Draft {
            calls,
            places: places.to_vec(),
            creators: Map::default(),
            flaws: BTreeMap::new(),
            cost: 0,
            weights: Map::default(),
            keys: Map::default(),
        };
        let all = 0..calls.len() as u32;
        all.clone().for_each(|at| draft.enter(at));
        all.for_each(|at| draft.check(at));
        for gap in gaps {
            draft.resize(Flaw::Gap(*gap), 1);
        }
        draft
    }

    /// Moves a transaction, and returns its former place. If it creates a revision, that must be a gap.
    pub(super) fn put(&mut self, at: u32, place: Option<Place>) -> Option<Place> {
        self.leave(at);
        let former = std::mem::replace(&mut self.places[at as usize], place);
        self.enter(at);
        let mut concerned = vec![at];
        for place in [former, place].into_iter().flatten() {
            for (key, _) in writes(&self.calls[at as usize].op, place) {
                let Timeline { writes, readers } = &self.keys[&key];
                let next = writes.range(place.revision + 1..).next();
                let until = next.map_or(u64::MAX, |(revision, _)| *revision);
                concerned.extend(
                    readers
                        .range((place.revision, 0)..(until, 0))
                        .map(|(_, at)| at),
                );
            }
        }
        concerned.into_iter().for_each(|at| self.check(at));
        former
    }

    /// Makes a flaw more expensive, so that the search prefers others to it.
    pub(super) fn raise_weight(&mut self, flaw: Flaw) {
        *self.weights.entry(flaw).or_insert(1) += 1;
        self.cost += self.flaws.get(&flaw).unwrap_or(&0);
    }

    /// Calls `wrong` with a key for each way in which a transaction does not fit its place.
    pub(super) fn misfits(&self, at: u32, mut wrong: impl FnMut(Item)) {
        let Some(place) = self.places[at as usize] else {
            return;
        };
        let Call { op, reply, .. } = &self.calls[at as usize];
        let found = |key| self.version(key, place.before());
        let mut failed = op
            .compares
            .iter()
            .filter(|compare| !compare.holds(found(compare.key())));
        if place.succeeds {
            failed.map(Compare::key).for_each(&mut wrong);
        } else if failed.next().is_none() {
            op.compares.iter().map(Compare::key).for_each(&mut wrong);
        }
        let acts = op.acts(place.succeeds);
        let mut got = reply.iter().flat_map(|reply| &reply.got);
        let mut changes = false;
        for (step, act) in acts.iter().enumerate() {
            let now = || {
                let mut own = acts[..step].iter().filter_map(written);
                match own.rfind(|(key, _)| *key == act.key()) {
                    Some((_, value)) => value.map(|value| (value, place.revision)),
                    None => found(act.key()),
                }
            };
            match act {
                Act::Get(key) if got.next().is_some_and(|got| *got != now()) => wrong(*key),
                Act::Get(_) => {}
                Act::Put(..) => changes = true,
                Act::Delete(_) => changes |= now().is_some(),
            }
        }
        if changes != place.creates {
            acts.iter()
                .filter_map(written)
                .for_each(|(key, _)| wrong(key));
        }
    }

    fn version(&self, key: Item, revision: u64) -> Got {
        let (by, value) = self.keys.get(&key)?.writes.range(..=revision).next_back()?;
        Some(((*value)?, *by))
    }

    fn enter(&mut self, at: u32) {
        let (op, Some(place)) = (&self.calls[at as usize].op, self.places[at as usize]) else {
            return;
        };
        for key in reads(op, place) {
            self.timeline(key).readers.insert((place.before(), at));
        }
        for (key, value) in writes(op, place) {
            self.timeline(key).writes.insert(place.revision, value);
        }
        if place.creates {
            self.creators.insert(place.revision, at);
            self.resize(Flaw::Gap(place.revision), 0);
        }
    }

    fn leave(&mut self, at: u32) {
        let (op, Some(place)) = (&self.calls[at as usize].op, self.places[at as usize]) else {
            return;
        };
        for key in reads(op, place) {
            self.timeline(key).readers.remove(&(place.before(), at));
        }
        for (key, _) in writes(op, place) {
            self.timeline(key).writes.remove(&place.revision);
        }
        if place.creates {
            self.creators.remove(&place.revision);
            self.resize(Flaw::Gap(place.revision), 1);
        }
    }

    fn timeline(&mut self, key: Item) -> &mut Timeline {
        self.keys.entry(key).or_default()
    }

    fn check(&mut self, at: u32) {
        let mut size = 0;
        self.misfits(at, |_| size += 1);
        self.resize(Flaw::Misfit(at), size);
    }

    fn resize(&mut self, flaw: Flaw, size: u64) {
        let former = match size {
            0 => self.flaws.remove(&flaw),
            _ => self.flaws.insert(flaw, size),
        };
        let weight = self.weights.get(&flaw).unwrap_or(&1);
        self.cost = self.cost + weight * size - weight * former.unwrap_or(0);
    }
}

/// Returns the key that a step writes, with the new value.
pub(super) fn written(act: &Act) -> Option<(Item, Option<Item>)> {
    match *act {
        Act::Get(_) => None,
        Act::Put(key, value) => Some((key, Some(value))),
        Act::Delete(key) => Some((key, None)),
    }
}

/// Returns what a transaction writes at a place.
pub(super) fn writes(op: &Op, place: Place) -> impl Iterator<Item = (Item, Option<Item>)> {
    let acts = op.acts(place.succeeds).iter();
    acts.filter_map(written).filter(move |_| place.creates)
}

/// Returns the keys on which a transaction depends. A delete creates a revision only if its key exists.
fn reads(op: &Op, place: Place) -> impl Iterator<Item = Item> {
    let acts = op.acts(place.succeeds).iter();
    let acts = acts.filter(|act| !matches!(act, Act::Put(..)));
    op.compares
        .iter()
        .map(Compare::key)
        .chain(acts.map(Act::key))
}
