//! The links, the processes and the statuses of a run's nodes at any moment.

use std::collections::{BTreeMap, BTreeSet};

use crate::accounts::Run;
use crate::accounts::scene::{self, position};
use crate::metrics::blocks::Block;
use console::excerpt::shortened;
use records::result::account::{Condition, Frame, NodeFrame, Part};
use records::result::node_names::NodeNames;
use records::run::observation::{self, NodeStatus};

/// Most characters of a value that a node reports.
const LONGEST: usize = 80;

/// The records about all nodes. A node is its position in [`States::names`].
pub(super) struct States<'a> {
    /// The names that readers see.
    pub(super) names: Vec<String>,
    naming: NodeNames,
    nodes: Vec<Records<'a>>,
    blocks: Vec<Block<'a>>,
    /// Nodes without a role of their own are all recorded as followers.
    pub(super) has_roles: bool,
}

/// The records about one node, each in the order of time.
#[derive(Clone, Default)]
struct Records<'a> {
    statuses: Vec<(u64, &'a NodeStatus)>,
    /// Requests for a status, and whether each got an answer.
    requests: Vec<(u64, bool)>,
    /// Starts and ends of the process, and whether it ran afterwards.
    changes: Vec<(u64, bool)>,
}

fn until<T>(records: &[(u64, T)], at_ns: u64) -> &[(u64, T)] {
    &records[..records.partition_point(|(time_ns, _)| *time_ns <= at_ns)]
}

impl<'a> States<'a> {
    pub(super) fn new(run: &'a Run) -> States<'a> {
        let names = scene::nodes(run);
        let mut nodes = vec![Records::default(); names.len()];

        for observation in &run.observations {
            if let Some((time_ns, node, is_up)) = observation.start_or_end()
                && let Some(own) = position(node).and_then(|node| nodes.get_mut(node))
            {
                own.changes.push((time_ns, is_up));
            } else if let Some((time_ns, node, status)) = observation.probe()
                && let Some(own) = position(node).and_then(|node| nodes.get_mut(node))
            {
                own.requests.push((time_ns, status.is_some()));
                own.statuses.extend(status.map(|it| (time_ns, it)));
            }
        }

        States {
            names,
            naming: run.names(),
            nodes,
            blocks: scene::blocks(run),
            has_roles: observation::has_leader(&run.observations),
        }
    }

    /// Returns the statuses of a node until a moment, each with its time.
    pub(super) fn statuses(&self, node: usize, at_ns: u64) -> &[(u64, &'a NodeStatus)] {
        until(&self.nodes[node].statuses, at_ns)
    }

    /// Returns the last status of a node that still answers at the end of a frame.
    pub(super) fn status(&self, node: usize, frame: &Frame) -> Option<&'a NodeStatus> {
        let answers = [Condition::Up, Condition::CutOff].contains(&frame.nodes[node].condition);
        let (_, status) = self.statuses(node, frame.to_ns).last()?;
        answers.then_some(*status)
    }

    /// Returns since when a node has been down, paused, or cut from another node. `None` if it can reply to that node.
    pub(super) fn away_since_ns(&self, node: usize, from: usize, at_ns: u64) -> Option<u64> {
        let blocks = self.blocks_at(at_ns).filter(|block| match block.link() {
            Some(link) => link == [node, from] || link == [from, node],
            None => position(block.node) == Some(node),
        });
        let change = until(&self.nodes[node].changes, at_ns).last();
        let down_ns = change.filter(|(_, is_up)| !is_up).map(|(at_ns, _)| *at_ns);
        blocks.map(|block| block.time_ns.start).chain(down_ns).min()
    }

    fn blocks_at(&self, at_ns: u64) -> impl Iterator<Item = &Block<'a>> {
        (self.blocks.iter()).filter(move |block| block.time_ns.contains(&at_ns))
    }

    /// Gives a frame its links and its nodes.
    pub(super) fn fill(&self, frame: &mut Frame) {
        let cut = BTreeSet::from_iter(self.blocks_at(frame.to_ns).filter_map(Block::link));
        frame.cut_links = Vec::from_iter(cut);

        for node in 0..self.nodes.len() {
            let last = self.statuses(node, frame.to_ns).last();
            frame.nodes.push(NodeFrame {
                condition: self.condition(node, frame),
                parts: last.map_or_default(|(_, status)| self.parts(node, status)),
                status_ns: last.map(|(at_ns, _)| *at_ns),
            });
        }
    }

    fn condition(&self, node: usize, frame: &Frame) -> Condition {
        let records = &self.nodes[node];
        let change = until(&records.changes, frame.to_ns).last();
        let (started_ns, runs) = change.copied().unwrap_or((0, true));
        let answered_ns = self.statuses(node, frame.to_ns).last().map(|last| last.0);

        // A pause ends with its process.
        let is_paused = self.blocks_at(frame.to_ns).any(|block| {
            block.receiver.is_none()
                && position(block.node) == Some(node)
                && block.time_ns.start >= started_ns
        });
        let reached = (0..self.nodes.len()).filter(|other| {
            !frame.cut_links.contains(&[node, *other]) && !frame.cut_links.contains(&[*other, node])
        });

        // A node that has never answered may have no status at all.
        match until(&records.requests, frame.to_ns).last() {
            _ if !runs => Condition::Down,
            _ if is_paused => Condition::Paused,
            _ if answered_ns.is_some_and(|at_ns| at_ns < started_ns) => Condition::Starting,
            Some((_, false)) if answered_ns.is_some() => Condition::Silent,
            _ if 2 * reached.count() <= self.nodes.len() => Condition::CutOff,
            _ => Condition::Up,
        }
    }

    fn parts(&self, node: usize, status: &NodeStatus) -> BTreeMap<Part, String> {
        let mut parts = BTreeMap::new();
        if self.has_roles {
            parts.insert(Part::Role, status.role.to_string());
        }
        if let Some(leader) = &status.leader {
            parts.insert(Part::Leader, self.naming.of(leader).into());
        }

        // A database that lacks a number reports 0.
        for (part, number) in [
            (Part::Term, status.term),
            (Part::Position, status.last),
            (Part::Commit, status.commit),
            (Part::Applied, status.applied),
        ] {
            parts.extend((number > 0).then(|| (part, number.to_string())));
        }

        let replica = status.replica.as_deref();
        if let Some(digest) = replica.and_then(|replica| replica.digest.clone()) {
            parts.insert(Part::Digest, digest);
        }
        if let Some(members) = replica.and_then(|replica| replica.members.as_ref()) {
            let mut voters = self.list(&members.voters);
            if !members.outgoing.is_empty() {
                voters += &format!(" (outgoing: {})", self.list(&members.outgoing));
            }
            parts.insert(Part::Voters, voters);
            if !members.learners.is_empty() {
                parts.insert(Part::Learners, self.list(&members.learners));
            }

            // Most databases call a learner a follower.
            let mut learners = members.learners.iter();
            if !status.role.leads() && learners.any(|learner| position(learner) == Some(node)) {
                parts.insert(Part::Role, "learner".into());
            }
        }

        for value in parts.values_mut() {
            *value = shortened(value, LONGEST);
        }
        parts
    }

    fn list(&self, nodes: &BTreeSet<String>) -> String {
        Vec::from_iter(nodes.iter().map(|node| self.naming.of(node))).join(" ")
    }
}
