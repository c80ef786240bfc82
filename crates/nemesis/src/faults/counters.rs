//! Counters of the target nodes, read before a fault and at its heal to measure the effect.

use console::counts::counted;
use std::collections::BTreeMap;

use super::prelude::*;

/// A counter of each target.
pub(super) type Readings = BTreeMap<NodeId, u64>;

/// Reads a counter of each target.
pub(super) fn readings(fault: &Active, mut of: impl FnMut(NodeId) -> u64) -> Readings {
    let read = |node: &NodeId| (*node, of(*node));
    fault.targets.iter().map(read).collect()
}

/// Returns `on 1 node` or `on 3 nodes`.
pub(super) fn on(nodes: usize) -> String {
    format!("on {}", counted(nodes, "node"))
}

/// Returns the total growth of the counters since [`readings`], and the number of nodes whose
/// counter grew.
pub(super) fn grown(
    fault: &Active,
    before: &Readings,
    mut of: impl FnMut(NodeId) -> u64,
) -> (u64, usize) {
    let by = fault.targets.iter().map(|&node| {
        let now = of(node);
        let earlier = before.get(&node).copied();
        now.saturating_sub(earlier.unwrap_or(now))
    });
    let by: Vec<u64> = by.filter(|by| *by > 0).collect();
    (by.iter().sum(), by.len())
}
