//! The nodes behind the roles of a sequence, and the faults that are in force on them.

use std::collections::{BTreeMap, BTreeSet};

use records::faults::sequence::{Letter, Links, Role, Roles};

use crate::faults::link_faults::Link;
use crate::faults::prelude::{Cluster, NodeId, Rule};

/// The state of a sequence.
pub(super) struct Cast<'a> {
    cluster: &'a Cluster,
    /// The nodes that play, in the order in which they get letters.
    nodes: Vec<NodeId>,
    pub(super) letters: BTreeMap<Letter, NodeId>,
    /// Links that the sequence blocks, each with its own rule.
    pub(super) blocked: BTreeMap<Link, Rule>,
    /// Nodes that the sequence has crashed or paused.
    pub(super) stopped: BTreeSet<NodeId>,
    /// Nodes that the sequence has crashed and not started. Such a node still runs if the crash hit only one program.
    pub(super) crashed: BTreeSet<NodeId>,
}

impl<'a> Cast<'a> {
    /// Gives the letter A to the first node.
    pub(super) fn new(cluster: &'a Cluster, nodes: Vec<NodeId>) -> Cast<'a> {
        Cast {
            cluster,
            letters: [(Letter::A, nodes[0])].into(),
            nodes,
            blocked: BTreeMap::new(),
            crashed: BTreeSet::new(),
            stopped: BTreeSet::new(),
        }
    }

    /// Returns the nodes that a role may stand for, the preferred one first. Only a new letter has several.
    pub(super) fn candidates(&self, role: Role) -> Vec<NodeId> {
        let Role::Named(letter) = role else {
            return vec![self.leader()];
        };
        if let Some(node) = self.letters.get(&letter) {
            return vec![*node];
        }

        let leader = self.leader();
        let mut free = self.nodes.clone();
        free.retain(|node| self.letters.values().all(|named| named != node));
        free.sort_by_key(|node| *node == leader);
        free
    }

    /// Lets a role stand for this node from now on, if the role is a letter.
    pub(super) fn assign(&mut self, role: Role, node: NodeId) {
        if let Role::Named(letter) = role {
            self.letters.insert(letter, node);
        }
    }

    pub(super) fn node(&mut self, role: Role) -> NodeId {
        // A replay on a smaller cluster may have more letters than nodes.
        let node = self.candidates(role).first().copied();
        let node = node.unwrap_or(self.nodes[0]);
        self.assign(role, node);
        node
    }

    pub(super) fn nodes(&mut self, roles: &Roles) -> Vec<NodeId> {
        let mut nodes = match roles {
            Roles::All => self.nodes.clone(),
            Roles::These(roles) => roles.iter().map(|role| self.node(*role)).collect(),
        };
        nodes.sort_unstable();
        nodes.dedup();
        nodes
    }

    /// Returns the leader of the majority. A leader that is cut off counts until the majority has another one.
    pub(super) fn leader(&self) -> NodeId {
        let members = self.cluster.members();
        let majority = self.majority();

        members
            .leader_among(&majority)
            .or_else(|| members.leader_among(&self.nodes))
            .or(majority.first().copied())
            .unwrap_or(self.nodes[0])
    }

    /// Returns those of all links that a step blocks.
    pub(super) fn links(&mut self, links: &Links, all: &[Link]) -> BTreeSet<Link> {
        let (side, blocks_out, blocks_in) = match links {
            Links::Around(roles) => (self.nodes(roles), true, true),
            Links::From(roles) => (self.nodes(roles), true, false),
            Links::To(roles) => (self.nodes(roles), false, true),
            Links::OneWay(from, to) => return [(self.node(*from), self.node(*to))].into(),
            Links::Between(first, second) => {
                let ends = (self.node(*first), self.node(*second));
                return [ends, (ends.1, ends.0)].into();
            }
        };

        let crosses = |(from, to): &Link| match (side.contains(from), side.contains(to)) {
            (true, false) => blocks_out,
            (false, true) => blocks_in,
            _ => false,
        };
        all.iter().copied().filter(crosses).collect()
    }

    /// Returns the running nodes that can talk with a node in both directions, including that node.
    fn partners(&self, node: NodeId) -> Vec<NodeId> {
        let mut partners = self.nodes.clone();
        partners.retain(|other| {
            !self.stopped.contains(&node)
                && !self.stopped.contains(other)
                && !self.blocked.contains_key(&(node, *other))
                && !self.blocked.contains_key(&(*other, node))
        });
        partners
    }

    /// Returns the largest group around one node. It may have no more than half of the nodes.
    pub(super) fn majority(&self) -> Vec<NodeId> {
        let groups = self.nodes.iter().map(|node| self.partners(*node));
        groups.rev().max_by_key(Vec::len).unwrap_or_default()
    }

    /// Returns true if a node reaches no majority, so that requests to it probably hang.
    pub(super) fn is_hindered(&self, node: NodeId) -> bool {
        2 * self.partners(node).len() <= self.nodes.len()
    }

    /// Returns true if a node, or the program that the sequence hits, needs a start.
    pub(super) fn is_down(&self, node: NodeId) -> bool {
        self.crashed.contains(&node) || !self.cluster.processes().is_running(node)
    }

    pub(super) fn is_whole(&self) -> bool {
        self.blocked.is_empty() && self.stopped.is_empty()
    }

    /// Returns true if a majority is fully connected, and exchanges no message with another node. Every database that
    /// serves with a majority must then serve.
    pub(super) fn has_clean_majority(&self) -> bool {
        let majority = self.majority();
        let is_clean = |inside: NodeId, other: NodeId| {
            let blocks =
                [(inside, other), (other, inside)].map(|link| self.blocked.contains_key(&link));
            if majority.contains(&other) {
                blocks == [false; 2]
            } else {
                blocks == [true; 2] || self.stopped.contains(&other)
            }
        };

        2 * majority.len() > self.nodes.len()
            && majority
                .iter()
                .all(|inside| self.nodes.iter().all(|other| is_clean(*inside, *other)))
    }
}
