//! The part of the search to which an episode of a swarm belongs.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The names of a deck and of its lane.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct DeckName {
    /// Name of the lane, such as `protocol`.
    pub lane: String,
    /// Name of the deck, such as `scenarios`.
    pub deck: String,
}

/// The cards that an episode has played, and the CPU time of that episode.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Dealt {
    /// The deck.
    #[serde(flatten)]
    pub name: DeckName,
    /// CPU time of all processes of the episode, in seconds.
    pub cpu_s: f64,
    /// Number of times that each card had an effect. A card that was played without any effect has 0.
    pub cards: BTreeMap<String, u32>,
}
