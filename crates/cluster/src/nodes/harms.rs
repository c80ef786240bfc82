//! Records what faults do to the nodes. The cluster's controls call this, so it also sees the steps of every scenario.

use std::collections::BTreeMap;

use crate::Cluster;
use records::node::NodeId;
use records::run::observation::{Harm, Observation};
use stdx::sync::lock;

/// Most starts and ends that one fault records for one node or link. A slow CPU consists of thousands of pauses.
const MOST_CHANGES: u8 = 40;

/// Number of recorded changes, by fault, node and receiver. It is odd during a block.
pub(crate) type Blocks = BTreeMap<(u64, NodeId, Option<NodeId>), u8>;

impl Cluster {
    /// Notes whether the injected fault `owner` now pauses a node, or cuts its link to a `receiver`.
    pub(crate) fn record_block(
        &self,
        owner: u64,
        node: NodeId,
        receiver: Option<NodeId>,
        is_blocked: bool,
    ) {
        let mut blocks = lock(&self.blocks);
        let changes = blocks.entry((owner, node, receiver)).or_default();

        if *changes < MOST_CHANGES && is_blocked != (*changes % 2 == 1) {
            *changes += 1;
            self.observe(&Observation::Block {
                time_ns: self.now_ns(),
                fault: owner,
                node: node.to_string(),
                receiver: receiver.map(|receiver| receiver.to_string()),
                is_blocked,
            });
        }
    }

    /// Returns what the injected fault `owner` has done to each node so far.
    pub fn harms_of(&self, owner: u64) -> Vec<(NodeId, Harm)> {
        let harms = lock(&self.harms);
        let own = harms.iter().filter(|(fault, ..)| *fault == owner);
        own.map(|(_, node, harm)| (*node, *harm)).collect()
    }

    /// Notes that the injected fault `owner` has done this harm to a node.
    pub fn record_harm(&self, owner: u64, node: NodeId, harm: Harm) {
        if lock(&self.harms).insert((owner, node, harm)) {
            self.observe(&Observation::Harm {
                time_ns: self.now_ns(),
                fault: owner,
                harm,
                node: Some(node.to_string()),
            });
        }
    }
}
