//! Local search for the transactions that fill gaps. It tries random changes near each flaw, and keeps those that make
//! the draft no worse. A flaw that stays gets a higher weight (Morris, "The Breakout Method for Escaping from Local
//! Minima", AAAI 1993).
//!
//! A depth-first search fails here: before it corrects an early choice, it tries all the later ones, of which hundreds
//! are equally good.

use std::collections::BTreeMap;
use std::hash::Hasher as _;

use super::Place;
use super::draft::{Draft, Flaw, writes, written};
use crate::hash::{Map, Quick};
use crate::linearizable::exact::transactions::{Answered, Writers, only_writers};
use crate::models::Call;
use crate::models::container::Item;
use crate::models::txn::{Compare, Op, Reply};

/// Changes that the search tries for one flaw before it turns to the next.
const TRIES: usize = 32;
/// The search gives up after about this many turns for each gap. The general search takes over then.
const TURNS: usize = 50;

/// Returns places for the transactions, so that all fit and no gap is left. `None` if the search gives up.
pub(super) fn fill(
    calls: &[Call<Op, Reply>],
    known: &[Option<Place>],
    gaps: &[u64],
) -> Option<Vec<Option<Place>>> {
    let mut repair = Repair {
        choices: Choices::new(calls, known, gaps),
        draft: Draft::new(calls, known, gaps),
        dice: Dice(0),
    };
    let mut turns = TURNS * (gaps.len() + 4);
    while !repair.draft.flaws.is_empty() {
        let flaws: Vec<Flaw> = repair.draft.flaws.keys().copied().collect();
        turns = turns.checked_sub(flaws.len())?;
        for flaw in flaws {
            repair.turn(flaw);
        }
    }
    Some(repair.draft.places)
}

/// A transaction that may fill a gap, and whether its conditions hold then.
type Candidate = (u32, bool);

/// The choices that the replies leave open.
#[derive(Default)]
struct Choices<'a> {
    calls: &'a [Call<Op, Reply>],
    known: &'a [Option<Place>],
    gaps: &'a [u64],
    /// The only transaction that writes a value to a key.
    writers: Writers,
    /// Candidates of unknown outcome in the order of their starts, by a key that they write. `None` has them all.
    unknown: Map<Option<Item>, Vec<Candidate>>,
    /// Deletes by the revision in their reply, which they may have created.
    deletes: Map<u64, Vec<Candidate>>,
    /// Earliest end of the transactions that reported each revision or a later one.
    deadlines: BTreeMap<u64, u32>,
    /// For a key and a revision of the store: the revision that had last written the key, or 0 if it was missing.
    versions: BTreeMap<(Item, u64), u64>,
}

impl<'a> Choices<'a> {
    fn new(
        calls: &'a [Call<Op, Reply>],
        known: &'a [Option<Place>],
        gaps: &'a [u64],
    ) -> Choices<'a> {
        let mut choices = Choices {
            calls,
            known,
            gaps,
            writers: only_writers(calls),
            ..Choices::default()
        };
        for (at, place) in (0..).zip(known) {
            match place {
                Some(place) => choices.add_known(at, *place),
                None => choices.add_unknown(at),
            }
        }
        for candidates in choices.unknown.values_mut() {
            candidates.sort_by_key(|(at, _)| calls[*at as usize].start);
            candidates.dedup();
        }
        let mut earliest = u32::MAX;
        for deadline in choices.deadlines.values_mut().rev() {
            earliest = earliest.min(*deadline);
            *deadline = earliest;
        }
        choices
    }

    fn add_known(&mut self, at: u32, place: Place) {
        let call = &self.calls[at as usize];
        let deadline = self.deadlines.entry(place.revision).or_insert(call.end);
        *deadline = call.end.min(*deadline);
        for (key, _) in writes(&call.op, place) {
            self.versions.insert((key, place.revision), place.revision);
        }
        // A delete may have found this revision or the one before it.
        let is_certain = place.creates || !call.op.then.iter().any(|act| written(act).is_some());
        for compare in call
            .op
            .compares
            .iter()
            .filter(|_| place.succeeds && is_certain)
        {
            if let Some(by) = self.version_for(compare) {
                self.versions.insert((compare.key(), place.before()), by);
            }
        }
        let Some(answered) = Answered::of(at, call) else {
            return;
        };
        let Some(found) = answered.found() else {
            return self
                .deletes
                .entry(place.revision)
                .or_default()
                .push((at, place.succeeds));
        };
        for (key, by) in answered.seen() {
            self.versions.insert((key, found), by);
        }
    }

    /// Returns the version of its key that a condition needs, if only one will do.
    fn version_for(&self, compare: &Compare) -> Option<u64> {
        match *compare {
            Compare::Mod(_, by) => Some(by),
            Compare::Value(_, None) => Some(0),
            Compare::Value(key, Some(value)) => {
                let writer = (*self.writers.get(&(key, value))?)?;
                Some(self.known[writer as usize]?.revision)
            }
        }
    }

    fn add_unknown(&mut self, at: u32) {
        let op = &self.calls[at as usize].op;
        let ways = [true, false].into_iter();
        for succeeds in ways.filter(|succeeds| *succeeds || !op.compares.is_empty()) {
            let keys = op.acts(succeeds).iter().filter_map(written);
            for list in keys.flat_map(|(key, _)| [None, Some(key)]) {
                self.unknown.entry(list).or_default().push((at, succeeds));
            }
        }
    }

    /// Draws a transaction that started early enough for a gap. If its outcome is unknown, it writes `key`.
    fn candidate(&self, gap: u64, key: Option<Item>, dice: &mut Dice) -> Option<Candidate> {
        let (_, deadline) = self.deadlines.range(gap..).next()?;
        let is_in_time = |(at, _): &Candidate| self.calls[*at as usize].start <= *deadline;
        if let Some(deletes) = self.deletes.get(&gap).filter(|_| dice.below(2) == 0) {
            return dice.late(deletes).filter(is_in_time);
        }
        let all = self.unknown.get(&key)?;
        dice.late(&all[..all.partition_point(is_in_time)])
    }

    /// Returns true if a later reply shows an older version of a key that the transaction would write.
    fn is_ruled_out(&self, at: u32, place: Place) -> bool {
        writes(&self.calls[at as usize].op, place).any(|(key, _)| {
            let mut later = self.versions.range((key, place.revision)..=(key, u64::MAX));
            later
                .next()
                .is_some_and(|(_, by)| (1..place.revision).contains(by))
        })
    }

    /// Returns the gaps that can decide which version of a key a transaction finds at `place`.
    fn gaps_before(&self, key: Item, place: Place) -> &'a [u64] {
        let mut earlier = self.versions.range((key, 0)..(key, place.before()));
        let from = earlier
            .next_back()
            .map_or(0, |((_, at), by)| if *by == 0 { *at } else { *by });
        let upto = &self.gaps[..self.gaps.partition_point(|gap| *gap <= place.revision)];
        &upto[upto.partition_point(|gap| *gap < from)..]
    }
}

struct Repair<'a> {
    choices: Choices<'a>,
    draft: Draft<'a>,
    dice: Dice,
}

impl Repair<'_> {
    /// Tries to remove a flaw.
    fn turn(&mut self, flaw: Flaw) {
        let cost = self.draft.cost;
        for _ in 0..TRIES {
            match flaw {
                _ if !self.draft.flaws.contains_key(&flaw) => break,
                Flaw::Gap(gap) => self.try_filling(gap, None),
                Flaw::Misfit(at) => self.try_fitting(at),
            }
        }
        // Also if the flaw only gave way to another one. Otherwise the two could take turns for ever.
        if self.draft.cost == cost {
            self.draft.raise_weight(flaw);
        }
    }

    fn try_fitting(&mut self, at: u32) {
        let mut keys = Vec::new();
        self.draft.misfits(at, |key| keys.push(key));
        if let Some(key) = self.dice.late(&keys)
            && let Some(place) = self.draft.places[at as usize]
            && let Some(gap) = self.dice.late(self.choices.gaps_before(key, place))
        {
            // The key needs another write, or the gap has one too many.
            match self.dice.below(4) {
                0 => self.try_change(gap, None),
                1 => self.try_filling(gap, None),
                _ => self.try_filling(gap, Some(key)),
            }
        }
    }

    fn try_filling(&mut self, gap: u64, key: Option<Item>) {
        let Some((at, succeeds)) = self.choices.candidate(gap, key, &mut self.dice) else {
            return;
        };
        let place = Place {
            revision: gap,
            creates: true,
            succeeds,
        };
        if !self.choices.is_ruled_out(at, place) {
            self.try_change(gap, Some((at, Some(place))));
        }
    }

    /// Empties a gap and moves a transaction there. Undoes both if the draft gets worse.
    fn try_change(&mut self, gap: u64, new: Option<(u32, Option<Place>)>) {
        let draft = &mut self.draft;
        let cost = draft.cost;
        let old = draft
            .creators
            .get(&gap)
            .map(|at| (*at, self.choices.known[*at as usize]));
        let undo = [old, new].map(|one| one.map(|(at, place)| (at, draft.put(at, place))));
        if draft.cost > cost {
            for (at, place) in undo.into_iter().flatten().rev() {
                draft.put(at, place);
            }
        }
    }
}

/// Random numbers that are the same in every run, so that a verdict repeats.
pub(super) struct Dice(pub(super) u64);

impl Dice {
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.0 += 1;
        let mut hash = Quick::default();
        // After one round, neighbours would still give related numbers.
        (0..3).for_each(|_| hash.write_u64(self.0));
        hash.finish() as usize % bound
    }

    /// Draws an item, and prefers late ones: most transactions happen soon after their start.
    fn late<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        let bits = items.len().checked_ilog2()? as usize;
        let reach = items
            .len()
            .min(16 << self.below(bits.saturating_sub(2).max(1)));
        Some(items[items.len() - 1 - self.below(reach)])
    }
}
