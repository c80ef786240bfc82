//! The one table of the search: three lanes, each with its share of the CPU time and its decks.
//!
//! A card is a fault with its settings. A deck has the cards that need the same kind of cluster. No other code names a lane
//! or a deck: it asks for the fields of a row.

use super::cards;
use super::{Swarm, View};
use records::plan::FaultSpec;
use records::series::dealt::DeckName;

/// A part of the search.
pub(super) struct Lane {
    name: &'static str,
    /// Percent of the CPU time, if the database is replicated.
    pub(super) share_in_cluster: u32,
    /// The same for a single server, which has no protocol: it fails by a race, or by its disk.
    pub(super) share_alone: u32,
    pub(super) decks: &'static [Deck],
}

/// Lists the cards of a deck for the cluster of a view.
type Cards = fn(&Swarm, &View) -> Vec<FaultSpec>;

/// Cards, and the kind of cluster on which they are played.
pub(super) struct Deck {
    name: &'static str,
    /// Its parts of the lane's CPU time.
    pub(super) parts: u32,
    /// Its further parts, until each of its cards has been played once. The other decks get that time back later.
    pub(super) advance: u32,
    /// `None` if its clusters get no fault. Its cards are then the workloads.
    pub(super) cards: Option<Cards>,
    pub(super) load: Load,
    pub(super) nodes: Nodes,
    pub(super) data: Data,
    /// True if tasks, restarts, cuts and pauses come beside its cards.
    pub(super) has_companions: bool,
    /// True if its cards wait for the cluster by themselves, and need no pause between them.
    pub(super) is_back_to_back: bool,
    pub(super) tests_crash_states: bool,
}

/// The work of the clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Load {
    /// The steps of sequences decide when clients write.
    Ordered,
    /// A light load, because more clusters find more than more operations do.
    Light,
    /// Mostly writes. A node needs a snapshot only if it has missed more writes than the log keeps.
    Writes,
    /// Many clients at a high rate. Most wait for nodes that are cut off, and some must send a request in the milliseconds
    /// in which a step can go wrong.
    Crowd,
    /// The highest rate that the database serves with the lane's share of the CPUs.
    Heavy,
}

/// The size of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Nodes {
    Several,
    /// One node if the database allows that, because no replica can then hide a loss.
    One,
    /// The first two clusters take the extremes, and then a coin flip decides.
    Either,
}

/// The values and the old data of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Data {
    /// One coin flip decides about large values, and another about old data. The clusters with extreme settings get neither:
    /// with large values and a snapshot after every few writes, a cluster uses the whole machine and still serves nothing.
    Any,
    /// Small values and no old data. They cost least, and the deadlines of the cards were measured with them.
    Small,
    /// Values that span a whole page. A later write to the same page would save the data of a failed sync.
    BeyondPage,
    /// Many old keys. On few keys, a task ends before it can race with a client.
    ManyKeys,
}

const USUAL: Deck = Deck {
    name: "",
    parts: 2,
    advance: 0,
    cards: None,
    load: Load::Light,
    nodes: Nodes::Several,
    data: Data::Any,
    has_companions: false,
    is_back_to_back: false,
    tests_crash_states: false,
};

const ON_DISKS: Deck = Deck {
    nodes: Nodes::Either,
    tests_crash_states: true,
    ..USUAL
};

/// Among equals, the first lane and its first deck come first.
pub(super) static LANES: [Lane; 3] = [
    Lane {
        name: "protocol",
        share_in_cluster: 55,
        share_alone: 0,
        decks: &[
            Deck {
                name: "grid",
                parts: 3,
                cards: Some(cards::grid),
                load: Load::Ordered,
                ..USUAL
            },
            Deck {
                name: "scenarios",
                // Each card is a hard case of its own, so even a short swarm should play them all.
                advance: 6,
                cards: Some(cards::scenarios),
                ..USUAL
            },
            Deck {
                name: "forms",
                // Each card stands for countless sequences. They are the cheapest steps, as long as their data is small.
                parts: 6,
                cards: Some(cards::forms),
                load: Load::Ordered,
                data: Data::Small,
                ..USUAL
            },
            Deck {
                name: "single messages",
                cards: Some(cards::single_messages),
                load: Load::Crowd,
                data: Data::Small,
                is_back_to_back: true,
                ..USUAL
            },
            Deck {
                name: "healthy cores",
                parts: 1,
                cards: Some(cards::healthy_cores),
                data: Data::Small,
                ..USUAL
            },
        ],
    },
    Lane {
        name: "disks",
        share_in_cluster: 35,
        share_alone: 50,
        decks: &[
            Deck {
                name: "requests",
                // If a program's requests pass the proxy, they are the way to its storage.
                parts: 8,
                cards: Some(cards::requests),
                nodes: Nodes::Several,
                is_back_to_back: true,
                ..ON_DISKS
            },
            Deck {
                name: "disk faults",
                cards: Some(cards::disk_faults),
                has_companions: true,
                ..ON_DISKS
            },
            Deck {
                name: "catch-ups",
                cards: Some(cards::catch_ups),
                load: Load::Writes,
                nodes: Nodes::Several,
                ..ON_DISKS
            },
            Deck {
                name: "errors",
                parts: 1,
                cards: Some(cards::errors),
                nodes: Nodes::One,
                data: Data::BeyondPage,
                ..ON_DISKS
            },
            Deck {
                name: "damage",
                cards: Some(cards::damage),
                data: Data::Small,
                is_back_to_back: true,
                ..USUAL
            },
            Deck {
                name: "other faults",
                cards: Some(cards::other_faults),
                has_companions: true,
                ..USUAL
            },
            Deck {
                name: "failpoints",
                parts: 1,
                cards: Some(cards::failpoints),
                is_back_to_back: true,
                ..ON_DISKS
            },
        ],
    },
    Lane {
        name: "races",
        share_in_cluster: 10,
        share_alone: 50,
        decks: &[
            Deck {
                name: "tasks",
                cards: Some(cards::tasks),
                load: Load::Heavy,
                data: Data::ManyKeys,
                is_back_to_back: true,
                ..USUAL
            },
            Deck {
                name: "workloads",
                load: Load::Heavy,
                data: Data::Small,
                ..USUAL
            },
        ],
    },
];

/// A deck with its lane.
#[derive(Clone, Copy)]
pub(super) struct Row {
    pub(super) lane: &'static Lane,
    pub(super) deck: &'static Deck,
}

impl Lane {
    pub(super) fn rows(&'static self) -> impl Iterator<Item = Row> {
        self.decks.iter().map(move |deck| Row { lane: self, deck })
    }
}

impl Row {
    pub(super) fn all() -> impl Iterator<Item = Row> {
        LANES.iter().flat_map(Lane::rows)
    }

    pub(super) fn name(self) -> DeckName {
        DeckName {
            lane: self.lane.name.into(),
            deck: self.deck.name.into(),
        }
    }

    /// Returns the name under which the swarm and the journal keep the state of the deck.
    pub(super) fn key(self) -> &'static str {
        self.deck.name
    }
}
