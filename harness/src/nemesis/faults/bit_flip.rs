//! The fault `bit-flip` kills a node, flips a bit in its files and starts it again.
//!
//! The node must refuse to start. The heal flips the bit back and restarts the node.

use rand::RngExt as _;
use rand::rngs::StdRng;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::cluster::deployment::Capability;
use crate::nemesis::faults::flipped_bit::{self, FlippedBit};
use crate::nemesis::faults::{Fault, Healed, View, list, targets, victims};
use crate::store::injury::Injection;
use crate::store::plan::{FaultPlan, FaultSpec};

/// Entry for `bit-flip` in the table of faults.
pub struct BitFlip;

impl Fault for BitFlip {
    fn name(&self) -> &'static str {
        "bit-flip"
    }

    fn about(&self) -> &'static str {
        "SIGKILL a node, flip a bit of its log or snapshot, and start it: it must refuse; the bit is flipped back to heal"
    }

    fn needs(&self) -> Capability {
        Capability::Checksums
    }

    fn max_nodes_down(&self, draft: &FaultPlan) -> usize {
        draft.targets.len()
    }

    fn plan(&self, view: &View, order: &FaultSpec, rng: &mut StdRng) -> FaultPlan {
        let (shape, targets) = victims(view, order, &[("leader", 40), ("one", 60)], rng);
        FaultPlan {
            shape: shape.into(),
            description: format!("a bit on the disk of {} was flipped", list(&targets)),
            targets,
            parameters: json!({ "draw": rng.random::<u32>() }),
        }
    }

    async fn inject(&self, cluster: &Cluster, injury: &Injection) -> Result<Value, String> {
        let draw = injury.parameters["draw"].as_u64().unwrap_or_default();
        let mut flipped = Vec::new();
        for node in targets(injury) {
            flipped.extend(FlippedBit::make(cluster, injury.id, node, draw)?);
        }
        Ok(json!(flipped))
    }

    async fn act(&self, cluster: &Cluster, injury: &Injection) -> Result<(), String> {
        for node in targets(injury) {
            cluster.let_start(injury.id, node)?;
            flipped_bit::starts(cluster, node).await;
        }
        std::future::pending().await
    }

    async fn heal(&self, cluster: &Cluster, injury: &Injection, before: &Value) -> Healed {
        let flipped: Vec<FlippedBit> = serde_json::from_value(before.clone()).unwrap_or_default();
        let mut effects = Vec::new();
        for bit in flipped {
            effects.extend(bit.restore(cluster, injury.id)?);
        }
        for node in targets(injury) {
            cluster.revive(injury.id, node)?;
        }
        Ok((!effects.is_empty()).then(|| effects.join("; ")))
    }
}
