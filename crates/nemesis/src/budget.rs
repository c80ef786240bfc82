//! Limit on the number of nodes that faults may have down at the same time.
//!
//! A node is down if a fault killed or stopped it, or may make it end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use records::node::NodeId;
use records::plan::MaxDown;
use records::plan::layout::Layout;
use stdx::sync::lock;

/// Record of the nodes that each active fault has down, or may take down.
#[derive(Debug)]
pub struct Budget {
    most: MaxDown,
    /// Nodes that share a limit.
    groups: Vec<Vec<NodeId>>,
    held: Mutex<BTreeMap<u64, Held>>,
}

/// Nodes that one injected fault takes down.
#[derive(Debug)]
struct Held {
    nodes: BTreeSet<NodeId>,
    /// Maximum number of these nodes that are down at the same time.
    at_once: usize,
}

impl Budget {
    /// Creates the budget of a cluster in which no node is down. A minority counts within each group of services.
    pub fn new(most: MaxDown, layout: &Layout) -> Budget {
        let groups = match most {
            MaxDown::Minority => layout
                .groups()
                .into_iter()
                .map(|group| group.nodes)
                .collect(),
            _ => vec![layout.nodes_where(|_| true)],
        };
        Budget {
            most,
            groups,
            held: Mutex::default(),
        }
    }

    /// Reserves nodes for the fault with the id `injection`, and returns them.
    ///
    /// The fault wants to take down `wanted`, at most `at_once` of them at the same time. If the
    /// budget is too small for all, the first ones have priority. If the result is empty, the fault
    /// must be skipped. The nodes stay reserved until [`Budget::release`].
    pub fn take(&self, injection: u64, wanted: &[NodeId], at_once: usize) -> Vec<NodeId> {
        let mut held = lock(&self.held);
        let (in_turn, together): (Vec<&Held>, Vec<&Held>) =
            held.values().partition(|one| one.at_once < one.nodes.len());
        let down = BTreeSet::from_iter(together.iter().flat_map(|one| one.nodes.clone()));
        let mut given = wanted.to_vec();
        for group in &self.groups {
            let most = match self.most {
                MaxDown::All => usize::MAX,
                MaxDown::Nodes(most) => usize::from(most),
                MaxDown::Minority if held.is_empty() => usize::MAX,
                MaxDown::Minority => (group.len().saturating_sub(1) / 2).max(1),
            };
            let here =
                |nodes: &BTreeSet<NodeId>| group.iter().filter(|node| nodes.contains(node)).count();
            let others: usize = in_turn
                .iter()
                .map(|one| one.at_once.min(here(&one.nodes)))
                .sum();
            let mut room = most.saturating_sub(here(&down) + others);
            given.retain(|node| match at_once < wanted.len() {
                _ if !group.contains(node) => true,
                // Only `at_once` of these nodes are down at the same time. So either all of them fit, or none.
                true => at_once <= room,
                false => {
                    down.contains(node) || room.checked_sub(1).map(|less| room = less).is_some()
                }
            });
        }
        // All of these nodes are down already, so the fault would change nothing.
        if given.iter().all(|node| down.contains(node)) {
            return Vec::new();
        }
        let at_once = at_once.min(given.len());
        let nodes = given.iter().copied().collect();
        held.insert(injection, Held { nodes, at_once });
        given
    }

    /// Returns the nodes of a healed fault to the budget.
    pub fn release(&self, injection: u64) {
        let mut held = lock(&self.held);
        held.remove(&injection);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::rngs::StdRng;
    use rand::seq::SliceRandom as _;
    use rand::{RngExt as _, SeedableRng as _};

    fn nodes(numbers: &[u16]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_limit_cuts_down_what_comes_second_and_is_free_again_after_the_heal() {
        let budget = Budget::new(MaxDown::Nodes(2), &Layout::single(5));
        assert_eq!(budget.take(0, &nodes(&[3, 1, 2]), 3), nodes(&[3, 1]));
        assert_eq!(budget.take(1, &nodes(&[4]), 1), []);
        assert_eq!(budget.take(2, &nodes(&[1]), 1), [], "it is down already");
        budget.release(0);
        assert_eq!(budget.take(3, &nodes(&[4]), 1), nodes(&[4]));
        // A rolling restart may take down any node, but only one at a time.
        assert_eq!(budget.take(4, &nodes(&[1, 2, 3]), 1), nodes(&[1, 2, 3]));
        assert_eq!(budget.take(5, &nodes(&[5]), 1), []);
    }

    #[test]
    fn by_default_one_fault_may_have_all_and_several_a_minority() {
        let budget = Budget::new(MaxDown::Minority, &Layout::single(5));
        assert_eq!(budget.take(0, &nodes(&[1, 2, 3, 4, 5]), 5).len(), 5);
        assert_eq!(budget.take(1, &nodes(&[1]), 1), []);
        budget.release(0);
        assert_eq!(budget.take(2, &nodes(&[1]), 1).len(), 1);
        assert_eq!(budget.take(3, &nodes(&[1, 2, 3, 4, 5]), 5), nodes(&[1, 2]));
    }

    #[test]
    fn a_minority_counts_within_each_group_and_is_at_least_one_node() {
        let layout = crate::faults::services::tests::layout();
        let budget = Budget::new(MaxDown::Minority, &layout);
        assert_eq!(budget.take(0, &nodes(&[1]), 1), nodes(&[1]));
        assert_eq!(budget.take(1, &nodes(&[2, 4, 5, 7]), 4), nodes(&[4, 7]));
        assert_eq!(budget.take(2, &nodes(&[3, 6]), 1), []);
    }

    #[test]
    fn however_injections_follow_each_other_no_more_are_down_than_asked() {
        for seed in 0..300 {
            let mut rng = StdRng::seed_from_u64(seed);
            let most = rng.random_range(1..=4);
            let budget = Budget::new(MaxDown::Nodes(most), &Layout::single(5));
            let mut down: BTreeMap<u64, (Vec<NodeId>, usize)> = BTreeMap::new();
            for injection in 0..200 {
                if rng.random_bool(0.4)
                    && let Some((healed, _)) = down.pop_first()
                {
                    budget.release(healed);
                }
                let mut wanted = nodes(&[1, 2, 3, 4, 5]);
                wanted.shuffle(&mut rng);
                wanted.truncate(rng.random_range(1..=5));
                let at_once = if rng.random_bool(0.2) {
                    1
                } else {
                    wanted.len()
                };
                let given = budget.take(injection, &wanted, at_once);
                if !given.is_empty() {
                    down.insert(injection, (given, at_once));
                }
                let mut all: BTreeSet<NodeId> = BTreeSet::new();
                let mut one_each = 0;
                for (given, at_once) in down.values() {
                    if *at_once < given.len() {
                        one_each += at_once;
                    } else {
                        all.extend(given);
                    }
                }
                assert!(
                    all.len() + one_each <= usize::from(most),
                    "seed {seed}: {down:?}"
                );
            }
        }
    }
}
