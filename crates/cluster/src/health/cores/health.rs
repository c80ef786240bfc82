//! Derives the healthy core from what is wrong with nodes and links.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use sandbox::links::{Impairment, Rule};

use super::Link;
use records::faults::half_working::{HalfWorking, Kinds};
use records::node::{CLIENTS, NodeId, names};
use records::plan::layout::Group;
use records::run::cores::{Period, Voters, is_majority};

/// Longest delay of a link that still counts as healthy. Links between the zones of a cloud have a few milliseconds.
pub const MOST_LATENCY: Duration = Duration::from_millis(10);

/// All that is wrong with a cluster at one moment.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Health {
    pub(super) down: BTreeSet<NodeId>,
    /// Down nodes that run, but have not answered yet. They can already disturb the others.
    pub(super) starting: BTreeSet<NodeId>,
    pub(super) paused: BTreeSet<NodeId>,
    /// Nodes that have done their job. Nobody misses them.
    pub(super) completed: BTreeSet<NodeId>,
    /// Faults of disks and CPUs.
    pub(super) impaired: BTreeMap<NodeId, Kinds>,
    /// Rules of the links that have one.
    pub(super) rules: BTreeMap<Link, Rule>,
    pub(super) voters: Option<Voters>,
}

/// State of a link.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Quality {
    Healthy,
    Bad,
    Cut,
}

impl Health {
    /// Returns the period of this moment, without its time. If one link is cut, either of its ends could stay in the core.
    /// The core then keeps the nodes that it had `before`, or else the `leader`.
    pub fn period(&self, groups: &[Group], before: &[NodeId], leader: Option<NodeId>) -> Period {
        let mut running = Vec::from_iter(groups.iter().flat_map(|group| group.nodes.clone()));
        running.retain(|node| !self.down.contains(node) && !self.paused.contains(node));

        let Some(core) = self.core(&running, groups, before, leader) else {
            return Period::default();
        };
        // The cluster cannot know that clients miss one of its nodes, which may be the only one that serves.
        let has_clients = |node: &NodeId| {
            !self.rules.contains_key(&(CLIENTS, *node))
                && !self.rules.contains_key(&(*node, CLIENTS))
        };
        let outside = (running.iter().chain(&self.starting)).filter(|node| !core.contains(node));
        let mut half_working =
            BTreeMap::from_iter(outside.map(|node| (*node, self.faults_of(*node, &core))));
        half_working.retain(|_, kinds| !kinds.is_empty());
        if !core.iter().chain(half_working.keys()).all(has_clients) {
            return Period::default();
        }

        let links = |quality: Quality| {
            let all = self
                .rules
                .keys()
                .filter(|link| self.quality(**link) == quality);
            let between = all.filter(|(from, to)| ![*from, *to].contains(&CLIENTS));
            between
                .map(|(from, to)| [from.to_string(), to.to_string()])
                .collect()
        };
        Period {
            time_ns: 0,
            connected: names(core.union(&self.completed)),
            down: names(&self.down),
            starting: names(&self.starting),
            paused: names(&self.paused),
            half_working: (half_working.into_iter())
                .map(|(node, kinds)| (node.to_string(), kinds))
                .collect(),
            cut_links: links(Quality::Cut),
            bad_links: links(Quality::Bad),
            has_latency: (self.rules.keys())
                .any(|(from, to)| core.contains(from) && core.contains(to)),
            is_tcp_awake: false,
            voters: self.voters.clone(),
        }
    }

    /// Returns true if a link from or to the clients has a fault.
    pub fn hits_clients(&self) -> bool {
        let mut links = self.rules.keys();
        links.any(|(from, to)| [*from, *to].contains(&CLIENTS))
    }

    /// Searches for a quorum whose links all work. It is greedy, so an odd web of cuts may hide one. That demands too little.
    fn core(
        &self,
        running: &[NodeId],
        groups: &[Group],
        before: &[NodeId],
        leader: Option<NodeId>,
    ) -> Option<BTreeSet<NodeId>> {
        let mut healthy = running.to_vec();
        healthy.retain(|node| !self.impaired.contains_key(node));
        healthy.sort_by_key(|node| (!before.contains(node), Some(*node) != leader));

        let around = |first: &NodeId| {
            let mut core = BTreeSet::from([*first]);
            for &node in &healthy {
                let reaches = |peer: &NodeId| {
                    [(node, *peer), (*peer, node)].map(|link| self.quality(link))
                        == [Quality::Healthy; 2]
                };
                if core.iter().all(reaches) {
                    core.insert(node);
                }
            }
            core
        };
        let is_quorum = |core: &BTreeSet<NodeId>| {
            let own = names(core);
            let has = |node: &String| own.contains(node);
            (groups.iter())
                .all(|group| is_majority(&names(&group.nodes), self.voters.as_ref(), has))
        };

        let kept =
            |core: &BTreeSet<NodeId>| before.iter().filter(|node| core.contains(node)).count();
        let cores = healthy.iter().map(around).filter(is_quorum);
        cores.min_by_key(|core| Reverse((kept(core), core.len())))
    }

    /// Returns the faults of a running node outside the core. One that is cut off completely has none that matter.
    fn faults_of(&self, node: NodeId, core: &BTreeSet<NodeId>) -> Kinds {
        let links = Vec::from_iter(
            (core.iter()).map(|peer| [(node, *peer), (*peer, node)].map(|link| self.quality(link))),
        );
        let cuts = |pair: &[Quality; 2]| pair.iter().filter(|link| **link == Quality::Cut).count();
        if links.iter().all(|pair| cuts(pair) == 2) {
            return Kinds::new();
        }

        let mut kinds = self.impaired.get(&node).cloned().unwrap_or_default();
        if links.iter().any(|pair| cuts(pair) == 1) {
            kinds.insert(HalfWorking::OneWayCut);
        }
        if links.iter().any(|pair| cuts(pair) > 0) && links.iter().any(|pair| cuts(pair) == 0) {
            kinds.insert(HalfWorking::PartialCut);
        }
        if links.iter().flatten().any(|link| *link == Quality::Bad) {
            kinds.insert(HalfWorking::BadLink);
        }
        kinds
    }

    fn quality(&self, link: Link) -> Quality {
        match self.rules.get(&link) {
            None => Quality::Healthy,
            Some(rule) if rule.cuts() => Quality::Cut,
            Some(Rule::Shaped(impairments)) if is_only_latency(impairments) => Quality::Healthy,
            Some(_) => Quality::Bad,
        }
    }
}

fn is_only_latency(impairments: &[Impairment]) -> bool {
    let only_delays = |impairment: &Impairment| {
        let delay = impairment.delay;
        *impairment
            == Impairment {
                delay,
                ..Impairment::default()
            }
    };

    let delay: Duration = impairments.iter().map(|impairment| impairment.delay).sum();
    impairments.iter().all(only_delays) && delay <= MOST_LATENCY
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt as _, SeedableRng as _};

    use super::*;
    use records::faults::half_working;
    use records::plan::layout::Layout;

    fn delay(ms: u64) -> Rule {
        Rule::shape(Impairment {
            delay: Duration::from_millis(ms),
            ..Impairment::default()
        })
    }

    /// Describes the core of three nodes, of which n1 leads, and the faults outside it.
    fn described(down: &[u16], links: &[(u16, u16)], rule: Rule) -> String {
        let health = Health {
            down: down.iter().copied().map(NodeId).collect(),
            rules: (links.iter())
                .map(|(from, to)| ((NodeId(*from), NodeId(*to)), rule.clone()))
                .collect(),
            ..Health::default()
        };

        let period = health.period(&Layout::single(3).groups(), &[], Some(NodeId(1)));
        let words = format!(
            "{} {}",
            period.connected.concat(),
            half_working::list(&period.kinds())
        );
        words.trim().into()
    }

    #[test]
    fn the_links_of_a_node_outside_the_core_name_its_fault() {
        let into_1 = [(2, 1), (3, 1)];
        let around_1 = [(2, 1), (3, 1), (1, 2), (1, 3)];

        assert_eq!(described(&[], &[], Rule::Drop), "n1n2n3");
        assert_eq!(described(&[2], &[], Rule::Drop), "n1n3");
        assert_eq!(described(&[], &around_1, Rule::Reset), "n2n3");
        assert_eq!(described(&[], &into_1, Rule::Drop), "n2n3 one-way-cut");
        assert_eq!(
            described(&[], &into_1, Rule::lose_data()),
            "n2n3 one-way-cut"
        );
        assert_eq!(
            described(&[], &[(1, 2), (2, 1)], Rule::Drop),
            "n1n3 partial-cut"
        );
        assert_eq!(described(&[], &into_1, delay(200)), "n2n3 bad-link");
        assert_eq!(described(&[], &into_1, delay(5)), "n1n2n3");
    }

    #[test]
    fn a_node_that_has_not_answered_yet_can_be_half_working() {
        let health = Health {
            down: [NodeId(1)].into(),
            starting: [NodeId(1)].into(),
            rules: [((NodeId(2), NodeId(1)), delay(200))].into(),
            ..Health::default()
        };

        let period = health.period(&Layout::single(3).groups(), &[], None);
        assert_eq!(period.kinds(), [HalfWorking::BadLink].into());
        assert_eq!(period.starting, ["n1"]);
    }

    #[test]
    fn there_is_no_core_without_a_majority_or_without_clients() {
        assert_eq!(described(&[2, 3], &[], Rule::Drop), "");
        assert_eq!(described(&[3], &[(1, 2)], Rule::Drop), "");
        assert_eq!(described(&[2], &[(0, 3)], Rule::Drop), "");
    }

    /// The oracle tries every set of nodes. The greedy search may miss a core, but rarely.
    #[test]
    fn a_core_is_a_majority_without_any_fault() {
        let rng = &mut StdRng::seed_from_u64(1);
        let mut found = 0;
        let mut missed = 0;

        for _ in 0..3000 {
            let size = rng.random_range(1..=5);
            let nodes = Vec::from_iter((1..=size).map(NodeId));
            let mut health = Health::default();
            for &node in &nodes {
                if rng.random_bool(0.1) {
                    health.down.insert(node);
                } else if rng.random_bool(0.1) {
                    health.impaired.insert(node, [HalfWorking::SlowCpu].into());
                }
                for &peer in nodes.iter().filter(|peer| **peer != node) {
                    if rng.random_bool(0.12) {
                        health.rules.insert((node, peer), Rule::Drop);
                    }
                }
            }

            let is_core = |core: &[NodeId]| {
                let is_well = |node: &NodeId| {
                    !health.down.contains(node) && !health.impaired.contains_key(node)
                };
                let is_inside = |(from, to): &Link| core.contains(from) && core.contains(to);
                2 * core.len() > nodes.len()
                    && core.iter().all(is_well)
                    && !health.rules.keys().any(is_inside)
            };
            let subset = |bits: u32| {
                Vec::from_iter(
                    nodes
                        .iter()
                        .copied()
                        .filter(|node| bits >> (node.0 - 1) & 1 == 1),
                )
            };
            let exists = (0..1 << size).any(|bits| is_core(&subset(bits)));

            let period = health.period(&Layout::single(size).groups(), &[], None);
            let mut core = nodes.clone();
            core.retain(|node| period.connected.contains(&node.to_string()));
            assert!(core.is_empty() || is_core(&core), "{health:?}");
            found += u32::from(!core.is_empty());
            missed += u32::from(exists && core.is_empty());
        }
        assert!(
            found > 1500 && missed < 10,
            "{found} found, {missed} missed"
        );
    }
}
