//! The IDs of nodes.

use serde::{Deserialize, Serialize};

/// ID of a cluster member, from 1. Displayed as `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct NodeId(pub u16);

/// All clients together, as one end of a link. No member has this ID.
pub const CLIENTS: NodeId = NodeId(0);

impl std::fmt::Display for NodeId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "n{}", self.0)
    }
}

impl NodeId {
    /// Parses a name such as `n1`.
    pub fn parse(name: &str) -> Option<NodeId> {
        name.strip_prefix('n')?.parse().ok().map(NodeId)
    }

    /// Parses the names in a record, and leaves out those that belong to no node.
    pub fn parse_all<'a>(names: impl IntoIterator<Item = &'a String>) -> Vec<NodeId> {
        let names = names.into_iter();
        names.filter_map(|name| NodeId::parse(name)).collect()
    }
}

/// Returns the names of nodes, as records store them.
pub fn names<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> Vec<String> {
    nodes.into_iter().map(ToString::to_string).collect()
}
