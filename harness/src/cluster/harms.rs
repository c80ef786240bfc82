//! Records what faults do to the nodes. The cluster's controls call this, so it also sees the steps of every scenario.

use crate::cluster::Cluster;
use crate::network::addresses::NodeId;
use crate::store::observation::{Harm, Observation};
use crate::util::sync::lock;

impl Cluster {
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
