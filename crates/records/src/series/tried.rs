//! The part of the search that a campaign's journal keeps, so that the next night begins with the untried.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::run::seen::{Kinds, MOST_SEQUENCES};

/// Most entries of each list that a night takes over. A longer list begins anew, which keeps the journal small.
const MOST: usize = 5_000;

/// The cards, functions, disk steps, requests and sequences that episodes have tried.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tried {
    /// The positions of the decks: the number of clusters of each deck, and of turns of each card and workload in that deck.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub cards: BTreeMap<String, u32>,
    /// Number of threads that failpoints held at each function.
    pub functions: BTreeMap<String, u32>,
    /// Number of crashes at each kind of disk step.
    pub disk_steps: BTreeMap<String, u32>,
    /// Number of crash states of each kind on which a node or a copy has started.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub crash_states: BTreeMap<String, u32>,
    /// Number of damaged files, by damage and kind: `flip: wal-*`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub damage: BTreeMap<String, u32>,
    /// Number of failed requests, by means and kind.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, u32>,
    /// Digests of the sequences that were played.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub sequences: BTreeSet<u32>,
}

impl Tried {
    /// Returns the record of one episode.
    pub fn new(seen: &Kinds) -> Tried {
        let held = seen
            .functions
            .iter()
            .filter(|(_, function)| function.holds > 0);

        Tried {
            cards: BTreeMap::new(),
            functions: held
                .map(|(name, function)| (name.clone(), function.holds))
                .collect(),
            disk_steps: seen.crashes.clone(),
            crash_states: seen.states.clone(),
            damage: seen.damage.clone(),
            requests: seen.requests.clone(),
            sequences: seen.sequences.clone(),
        }
    }

    /// Returns true if nothing was tried.
    pub fn is_empty(&self) -> bool {
        *self == Tried::default()
    }

    /// Adds the record of later episodes.
    pub fn add(&mut self, later: &Tried) {
        self.merge(later, u32::saturating_add);
    }

    /// Adds the record of another shard. Both began with the same counts, so a sum would have those twice.
    pub fn join(&mut self, other: &Tried) {
        self.merge(other, u32::max);
    }

    fn merge(&mut self, other: &Tried, combine: fn(u32, u32) -> u32) {
        self.sequences.extend(&other.sequences);

        for (ours, theirs) in [
            (&mut self.cards, &other.cards),
            (&mut self.functions, &other.functions),
            (&mut self.disk_steps, &other.disk_steps),
            (&mut self.crash_states, &other.crash_states),
            (&mut self.damage, &other.damage),
            (&mut self.requests, &other.requests),
        ] {
            for (name, count) in theirs {
                let known = ours.entry(name.clone()).or_default();
                *known = combine(*known, *count);
            }
        }
    }

    /// Halves the counts for a new night, because the database may have changed. No count drops to zero, and the decks
    /// keep their positions.
    pub fn begin_night(&mut self) {
        if self.sequences.len() > MOST_SEQUENCES {
            self.sequences.clear();
        }

        for counts in [
            &mut self.functions,
            &mut self.disk_steps,
            &mut self.crash_states,
            &mut self.damage,
            &mut self.requests,
        ] {
            if counts.len() > MOST {
                counts.clear();
            }
            counts
                .values_mut()
                .for_each(|count| *count = count.div_ceil(2));
        }
    }
}
