//! The messages that may pass in one step of a scenario. Links drop all others one by one, so connections stay open
//! and the next step acts at once.

use std::collections::BTreeMap;
use std::time::Duration;

use sandbox::links::{Impairment, Kinds, Rule};

use crate::faults::values::kinds;
use records::node::NodeId;

/// A part of the protocol: the kinds of messages that a leader or candidate sends, and those that it gets.
#[derive(Clone, Copy)]
pub(super) struct Exchange {
    sends: &'static str,
    gets: &'static str,
}

pub(super) const PRE_VOTES: Exchange = Exchange {
    sends: "pre-vote",
    gets: "pre-vote-reply",
};
pub(super) const VOTES: Exchange = Exchange {
    sends: "pre-vote+vote",
    gets: "pre-vote-reply+vote-reply",
};
/// Heartbeats, and the reads that they confirm.
pub(super) const HEARTBEATS: Exchange = Exchange {
    sends: "heartbeat+read-index-reply",
    gets: "heartbeat-reply+read-index",
};
/// Writes of the followers' clients.
pub(super) const FORWARDS: Exchange = Exchange {
    sends: "forward-reply",
    gets: "forward",
};
pub(super) const ENTRIES: Exchange = Exchange {
    sends: "append+snapshot",
    gets: "append-reply+snapshot-reply",
};
/// All that a node needs to be elected and to lead.
pub(super) const LEADS: &[Exchange] = &[VOTES, HEARTBEATS, FORWARDS, ENTRIES];

type Link = (NodeId, NodeId);

/// State of all links. By default nothing passes.
#[derive(Clone, Default)]
pub(super) struct Wiring {
    passes: BTreeMap<Link, Kinds>,
    further: BTreeMap<Link, Rule>,
}

impl Wiring {
    /// Lets one node have these exchanges with others.
    pub(super) fn star(hub: NodeId, others: &[NodeId], exchanges: &[Exchange]) -> Wiring {
        Wiring::default().and(hub, others, exchanges)
    }

    /// Lets each of these nodes lead the others.
    pub(super) fn mesh(nodes: &[NodeId]) -> Wiring {
        let with = |wiring: Wiring, hub: &NodeId| wiring.and(*hub, nodes, LEADS);
        nodes.iter().fold(Wiring::default(), with)
    }

    /// Adds another [`Wiring::star`].
    pub(super) fn and(mut self, hub: NodeId, others: &[NodeId], exchanges: &[Exchange]) -> Wiring {
        for &other in others {
            for Exchange { sends, gets } in exchanges {
                for (link, names) in [((hub, other), sends), ((other, hub), gets)] {
                    let passes = self.passes.entry(link).or_default();
                    *passes = passes.and(kinds(names).expect("the constants name known kinds"));
                }
            }
        }
        self
    }

    /// Holds back all that these nodes send to another one. The first wiring without this hold delivers it.
    pub(super) fn holding(self, from: &[NodeId], to: NodeId) -> Wiring {
        self.with(from, &[to], &Rule::Hold(Duration::ZERO))
    }

    /// Impairs what passes from some nodes to others.
    pub(super) fn impairing(self, from: &[NodeId], to: &[NodeId], how: Impairment) -> Wiring {
        self.with(from, to, &Rule::shape(how))
    }

    fn with(mut self, from: &[NodeId], to: &[NodeId], rule: &Rule) -> Wiring {
        for &from in from {
            (self.further).extend(to.iter().map(|&to| ((from, to), rule.clone())));
        }
        self
    }

    /// Returns the rule of a link.
    pub(super) fn rule(&self, link: Link) -> Rule {
        let passes = self.passes.get(&link).copied().unwrap_or_default();
        let further = self.further.get(&link).cloned().unwrap_or_default();
        Rule::shape(Impairment::dropping(passes.others())).and(further)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn passes(wiring: &Wiring, from: u16, to: u16) -> String {
        match wiring.rule((NodeId(from), NodeId(to))) {
            Rule::Shaped(shapes) => (0..32)
                .filter(|kind| !shapes[0].kinds.unwrap().contains(*kind))
                .map(records::built_in::frames::kind_name)
                .collect::<Vec<_>>()
                .join(", "),
            rule => format!("{rule:?}"),
        }
    }

    #[test]
    fn only_the_hub_of_a_star_can_ask_for_votes() {
        let wiring = Wiring::star(NODES[0], &NODES, &[VOTES]);
        assert_eq!(passes(&wiring, 1, 2), "pre-vote, vote");
        assert_eq!(passes(&wiring, 2, 1), "pre-vote-reply, vote-reply");
        assert_eq!(passes(&wiring, 2, 3), "");
    }

    #[test]
    fn a_hold_acts_in_one_direction() {
        let wiring = Wiring::mesh(&NODES[..2]).holding(&NODES[1..2], NODES[0]);
        assert_eq!(passes(&wiring, 2, 1), "Hold(0ns)");
        assert!(passes(&wiring, 1, 2).contains("append, append-reply"));
        assert_eq!(passes(&wiring, 1, 3), "");
    }
}
