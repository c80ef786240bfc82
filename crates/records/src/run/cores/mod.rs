//! The healthy core of a cluster over time, and when it must serve clients.
//!
//! A core is a quorum of nodes that are up, have no fault, and reach each other. The run records a [`Period`] for each
//! change. A [`Span`] joins the periods that one core has lasted through, and the [`Duty`] says from when it owes service.

mod duty;
mod spans;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::faults::half_working::Kinds;

pub use duty::{Duty, LONGEST_BACKOFF};
pub use spans::{Span, Terms, Timeline};

/// A period. It lasts until the next one begins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Period {
    /// Its beginning, in nanoseconds since the run began.
    pub time_ns: u64,
    /// Names of the nodes of the core. Empty if there is none, and then so are all other fields.
    pub connected: Vec<String>,
    /// Nodes that do not run, or have not answered since their start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub down: Vec<String>,
    /// Down nodes that run. They can already disturb the others.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub starting: Vec<String>,
    /// Nodes that are paused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paused: Vec<String>,
    /// Nodes outside the core that half work, each with its faults.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub half_working: BTreeMap<String, Kinds>,
    /// Links that pass nothing, as sender and receiver.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cut_links: Vec<[String; 2]>,
    /// Links that delay or lose messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bad_links: Vec<[String; 2]>,
    /// True if links within the core have the small latency of a real network.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_latency: bool,
    /// True if the kernel has shown that no TCP connection of the core has backed off. Only packet links need that.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_tcp_awake: bool,
    /// Nodes that vote. `None` if all do.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<Voters>,
}

/// Bounds on the configurations that may be in force. A request for a change may take effect without an answer, and a
/// node that lags still follows an old configuration.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voters {
    /// Nodes that vote in each of them.
    pub certain: Vec<String>,
    /// Nodes that vote in any of them.
    pub possible: Vec<String>,
}

impl Period {
    /// Returns all half-working faults.
    pub fn kinds(&self) -> Kinds {
        self.half_working.values().flatten().copied().collect()
    }

    /// Returns true if a node can exchange messages with some node of the core. It may then rightly lead.
    pub fn is_linked(&self, node: &str) -> bool {
        let is_cut = |from: &str, to: &str| {
            let mut links = self.cut_links.iter();
            links.any(|[sender, receiver]| sender == from && receiver == to)
        };

        let mut core = self.connected.iter();
        core.any(|peer| !is_cut(node, peer) && !is_cut(peer, node))
    }
}

/// Returns true if the nodes for which `has` is true are a majority of a group, in each configuration that may be in force.
pub fn is_majority(
    group: &[String],
    voters: Option<&Voters>,
    has: impl Fn(&String) -> bool,
) -> bool {
    let own = voters.filter(|voters| voters.possible.iter().any(|node| group.contains(node)));
    let certain = own.map_or(group, |voters| &voters.certain);
    let possible = own.map_or(group, |voters| &voters.possible);

    // The worst configuration has all missing nodes, and of the others only those that it must have.
    let present = certain.iter().filter(|node| has(node)).count();
    let missing = possible.iter().filter(|node| !has(node)).count();
    missing == 0 || present > missing
}
