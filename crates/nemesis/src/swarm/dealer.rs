//! Deals the cards of a deck. No card repeats before every other card of its deck has been played.
//!
//! The position of a deck is the number of times that each card has been played. Unlike an index, that position survives a
//! new card, a card that a cluster cannot play, and the merge of several shards.

use std::collections::BTreeMap;

use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;

use super::lanes::Row;
use super::{Swarm, cards};
use crate::faults::{self, Parse as _};
use records::faults::Capability;
use records::plan::{FaultSpec, Plan};
use records::run::seen::Plays;
use records::series::dealt::DeckName;

/// Number of faults without any request after which requests get no more time.
const BLIND_WAITS: u32 = 8;

/// Number of times that each card of each deck has been played.
#[derive(Clone, Debug, Default)]
pub struct Positions(pub(super) BTreeMap<String, u32>);

/// Returns the key of a card or a workload in the [`Positions`].
pub(super) fn key(row: Row, card: &str) -> String {
    format!("{}: {card}", row.key())
}

impl Positions {
    fn of(&self, key: &str) -> u32 {
        self.0.get(key).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, plays: &BTreeMap<String, u32>) {
        for (key, times) in plays {
            *self.0.entry(key.clone()).or_default() += times;
        }
    }
}

impl Swarm {
    /// Lists the cards of each deck for the largest cluster. Sequences are left out if no episode of `base` could play them.
    #[must_use]
    pub fn with_decks(mut self, base: &Plan) -> Swarm {
        if self.workloads_for_sequences(base).is_empty() {
            self.faults
                .retain(|name| !faults::record(name).directs_clients);
        }
        if !base.has_clients() {
            self.workloads.clear();
        }

        for row in Row::all() {
            let mut cards = row.deck.cards.map_or_default(|of| of(&self, &self.view));
            cards.retain(|card| self.faults.contains(&card.fault) && card.can_aim(&self.view));
            self.decks.insert(row.key(), cards);
        }
        self
    }

    /// Returns the names of all cards that apply to this database.
    pub fn cards(&self) -> BTreeMap<DeckName, Vec<String>> {
        let mut all = BTreeMap::new();
        for row in Row::all().filter(|row| self.applies(*row)) {
            let mut names = match row.deck.cards {
                Some(_) => Vec::from_iter(self.cards_of(row).map(cards::name)),
                None => self.racing_workloads(),
            };
            names.sort_unstable();
            names.dedup();
            all.insert(row.name(), names);
        }
        all
    }

    /// Returns true if a deck has anything to play.
    pub(super) fn applies(&self, row: Row) -> bool {
        match row.deck.cards {
            Some(_) => self.cards_of(row).next().is_some(),
            // If no fault can act, the commands still run.
            None => {
                !self.workloads.is_empty()
                    || Row::all().all(|other| self.cards_of(other).next().is_none())
            }
        }
    }

    /// Returns the cards of a deck, without those that the swarm avoids or that have proved to be useless.
    fn cards_of(&self, row: Row) -> impl Iterator<Item = &FaultSpec> {
        // The proxy sees no request if the program uses TLS.
        let kinds = &self.earlier.kinds;
        let is_blind = kinds.requests.is_empty() && kinds.blind_waits >= BLIND_WAITS;

        let cards = self.decks.get(row.key()).into_iter().flatten();
        cards.filter(move |card| {
            let scenario = card.text("name").unwrap_or_default();
            self.faults.contains(&card.fault)
                && faults::scenario_fits(scenario, self.profile.lacks_roles)
                && !(is_blind && card.facts().needs == Capability::Requests)
        })
    }

    /// Returns how often a card or a workload has been played. The hands of the running episodes count as played.
    pub(super) fn times_played(&self, row: Row, card: &str) -> u32 {
        let key = key(row, card);
        let hands = self.shares.running.values();
        self.positions.of(&key) + hands.filter(|hand| hand.keys.contains(&key)).count() as u32
    }

    /// Returns true if no episode has played some card of a deck to its end.
    pub(super) fn has_unplayed_card(&self, row: Row) -> bool {
        let mut keys = self.cards_of(row).map(|card| key(row, &cards::name(card)));
        keys.any(|key| self.positions.of(&key) == 0)
    }

    /// Returns the number of clusters that a deck has had, also in earlier nights.
    pub(super) fn clusters_of(&self, row: Row) -> u32 {
        let running = self.shares.running.values();
        self.positions.of(row.key()) + running.filter(|hand| hand.deck == row.key()).count() as u32
    }

    /// Returns true if a deck has had its two clusters with extreme settings.
    pub(super) fn is_past_extremes(&self, row: Row) -> bool {
        self.clusters_of(row) >= 2
    }

    /// Deals the least played cards that can act in the cluster of a plan, at most `count` of them.
    pub(super) fn deal(
        &self,
        row: Row,
        count: usize,
        fit: impl Fn(FaultSpec) -> FaultSpec,
        plan: &Plan,
        rng: &mut StdRng,
    ) -> Vec<FaultSpec> {
        let mut cards = Vec::from_iter(self.cards_of(row));
        cards.shuffle(rng);

        // A card that is in its deck several times comes that much more often.
        let copies = cards.clone();
        cards.sort_by_cached_key(|card| {
            let copies = copies.iter().filter(|other| *other == card).count() as u32;
            self.times_played(row, &cards::name(card)) / copies
        });

        let view = self.view_of(plan);
        let fitted = cards.into_iter().cloned().map(fit);
        fitted
            .filter(|card| card.can_aim(&view))
            .take(count)
            .collect()
    }
}

/// Returns what an episode has played of its hand, by the names of the cards. Companions are no cards of its deck.
pub(super) fn played(
    row: Row,
    deck: &[FaultSpec],
    plan: &Plan,
    plays: &BTreeMap<String, Plays>,
) -> BTreeMap<String, Plays> {
    let mut played = BTreeMap::new();
    if row.deck.cards.is_none() {
        let once = Plays {
            finished: 1,
            with_effect: 1,
        };
        played.insert(plan.stimulus.workload.clone(), once);
    }

    let names = Vec::from_iter(deck.iter().map(cards::name));
    for card in &plan.stimulus.specs {
        let name = cards::name(card);
        if let Some(plays) = plays.get(&card.to_string())
            && names.contains(&name)
        {
            played.insert(name, *plays);
        }
    }
    played
}
