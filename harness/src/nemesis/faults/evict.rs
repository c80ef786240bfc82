//! The fault `evict` cuts the leader off together with some nodes, and asks it to remove all others from the cluster.
//!
//! This is what operators do when they take unreachable nodes for dead. The new members may go on only if a majority
//! of the old ones agreed. If a database counts the wrong members, both sides acknowledge writes.

use std::time::Duration;

use rand::rngs::StdRng;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use rand::{RngExt as _, SeedableRng as _};
use serde_json::{Value, json};

use crate::cluster::deployment::{Capability, Change};
use crate::cluster::{Cluster, membership};
use crate::nemesis::faults::link_faults::{crossed, effect_on, names, remove_rule, touching};
use crate::nemesis::faults::membership::restored;
use crate::nemesis::faults::process_faults;
use crate::nemesis::faults::sides::{cut_off_from_others, restart_on};
use crate::nemesis::faults::{Fault, Healed, Kind, Setting, View, list, time};
use crate::network::addresses::NodeId;
use crate::store::injury::Injection;
use crate::store::plan::{FaultPlan, FaultSpec};

/// Entry for `evict` in the table of faults.
pub struct Evict;

/// Time in which both sides can usually work once.
const LEAST: Duration = Duration::from_secs(2);
/// Longest time that the other side gets to elect a leader. Often it may not.
const ELECTS_WITHIN: Duration = Duration::from_millis(700);
/// Time between two looks for a leader.
const LOOK: Duration = Duration::from_millis(5);
/// Time limit for making all nodes voters again between two rounds.
const BACK: Duration = Duration::from_millis(2500);

/// Nodes that stay with the leader. Each word is a value of the setting `side`.
const MINORITY: &str = "minority";
const MAJORITY: &str = "majority";
const LEARNERS: &str = "learners";

impl Fault for Evict {
    fn name(&self) -> &'static str {
        "evict"
    }

    fn about(&self) -> &'static str {
        "cut the leader off with some nodes, and ask it to remove all others from the cluster"
    }

    fn needs(&self) -> Capability {
        Capability::Membership
    }

    fn settings(&self) -> &'static [Setting] {
        &[
            Setting {
                name: "side",
                kind: Kind::Words(&[MINORITY, MAJORITY, LEARNERS]),
                default: "",
                about: "the nodes that stay with the leader; learners have just lost their votes",
            },
            Setting {
                name: "step",
                kind: Kind::Time,
                default: "50-300ms",
                about: "how long both sides work",
            },
        ]
    }

    fn unsupported_reason(&self, nodes: u16) -> Option<String> {
        (nodes < 3).then(|| "it needs at least three voters".into())
    }

    fn least(&self) -> Duration {
        LEAST
    }

    fn max_nodes_down(&self, _draft: &FaultPlan) -> usize {
        1
    }

    fn plan(&self, view: &View, order: &FaultSpec, rng: &mut StdRng) -> FaultPlan {
        FaultPlan {
            shape: match order.text("side") {
                "" => "any".into(),
                side => side.into(),
            },
            description: format!(
                "an operator removed those of {} that a cut-off leader could not reach",
                list(&view.nodes)
            ),
            targets: view.nodes.clone(),
            parameters: json!({
                "draw": rng.random::<u32>(),
                "step_ms": super::millis(order.time("step", rng).unwrap_or_default()),
                "means": process_faults::means(view),
                "links": names(&touching(&view.nodes, &view.nodes, "both")),
            }),
        }
    }

    async fn inject(&self, cluster: &Cluster, injury: &Injection) -> Result<Value, String> {
        Ok(crossed(cluster, injury))
    }

    async fn act(&self, cluster: &Cluster, injury: &Injection) -> Result<(), String> {
        let draw = injury.parameters["draw"].as_u64().unwrap_or_default();
        let mut rng = StdRng::seed_from_u64(draw);
        loop {
            match cluster.leader() {
                Some(leader) => round(cluster, injury, leader, &mut rng).await?,
                None => tokio::time::sleep(LOOK).await,
            }
        }
    }

    async fn heal(&self, cluster: &Cluster, injury: &Injection, before: &Value) -> Healed {
        let did = remove_rule(cluster, injury, before);
        process_faults::revive(cluster, injury)?;
        let (_, missing) = restored(cluster).await;
        let dropped = did.map(|(did, _)| did.dropped).unwrap_or_default();
        let times = cluster.counted(injury.id);
        let often = match times {
            1 => "once".into(),
            _ => format!("{times} times"),
        };
        let effect = || format!("cut off {often}, {} dropped{missing}", dropped.amount());
        Ok((times > 0 && dropped.bytes > 0).then(|| effect_on(cluster, effect())))
    }
}

/// Divides the cluster once, and makes it whole again.
async fn round(
    cluster: &Cluster,
    injury: &Injection,
    leader: NodeId,
    rng: &mut StdRng,
) -> Result<(), String> {
    let step = time(&injury.parameters, "step_ms");
    let nodes = cluster.nodes();
    let drawn = [MINORITY, MAJORITY, LEARNERS];
    let possible = &drawn[..if nodes.len() > 3 { 3 } else { 2 }];
    let kind = match injury.shape.as_str() {
        "any" => possible.choose(rng).copied().unwrap_or(MINORITY),
        chosen => chosen,
    };
    let (side, others) = divide(&nodes, leader, kind, rng);
    if kind == LEARNERS {
        for node in side.iter().filter(|node| **node != leader) {
            membership::change(cluster, &Change::Demote(*node), ELECTS_WITHIN).await;
        }
    }
    let before = cluster.leader_and_term();
    cut_off_from_others(cluster, injury, &side);
    cluster.count(injury.id, 1);
    if kind != LEARNERS {
        remove(cluster, leader, &side, &others, rng).await;
    }
    cluster.elects(&others, before, ELECTS_WITHIN).await;
    tokio::time::sleep(step).await;
    // A node that knows of the removal changes sides. Together with the removed ones it was a majority before.
    let follower = side.iter().copied().find(|node| *node != leader);
    if kind == MAJORITY
        && let Some(moved) = follower
    {
        let how = process_faults::how_to_kill(injury);
        let now: Vec<NodeId> = others.iter().copied().chain([moved]).collect();
        restart_on(cluster, injury, &[moved], how, &now).await?;
        cluster
            .elects(&now, cluster.leader_and_term(), ELECTS_WITHIN)
            .await;
        tokio::time::sleep(step).await;
    }
    cut_off_from_others(cluster, injury, &nodes);
    // Other faults may be in the way. The next round, or the heal, then restores the rest.
    let _ = membership::restore(cluster, BACK).await;
    tokio::time::sleep(step).await;
    Ok(())
}

/// Asks the leader in several ways to go on with its side alone.
pub(super) async fn remove(
    cluster: &Cluster,
    leader: NodeId,
    side: &[NodeId],
    others: &[NodeId],
    rng: &mut StdRng,
) {
    let one_by_one = others.iter().copied().map(Change::Remove);
    let at_once = Change::Voters(side.to_vec());
    let mut changes: Vec<Change> = match rng.random_bool(0.5) {
        true => one_by_one.collect(),
        false => one_by_one.chain([at_once.clone()]).collect(),
    };
    if rng.random_bool(0.5) {
        changes.insert(0, at_once);
    }
    for change in &changes {
        membership::request(cluster, leader, change).await;
    }
}

/// Divides the nodes into those that stay with the leader, which come first, and the others.
fn divide(
    nodes: &[NodeId],
    leader: NodeId,
    kind: &str,
    rng: &mut StdRng,
) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut all = nodes.to_vec();
    all.shuffle(rng);
    all.sort_by_key(|node| *node != leader);
    let size = match kind {
        MAJORITY => nodes.len() / 2 + 1,
        // Three voters are left, of which two are on the other side.
        LEARNERS => nodes.len().saturating_sub(2),
        _ => rng.random_range(1..=(nodes.len() - 1) / 2),
    };
    let others = all.split_off(size.clamp(1, nodes.len() - 1));
    (all, others)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_leader_is_on_a_side_of_the_wanted_size() {
        let mut rng = StdRng::seed_from_u64(5);
        for size in 3..=9_u16 {
            let nodes: Vec<NodeId> = (1..=size).map(NodeId).collect();
            for (kind, is_majority) in [(MINORITY, false), (MAJORITY, true)] {
                let (side, others) = divide(&nodes, NodeId(2), kind, &mut rng);
                assert_eq!(side[0], NodeId(2));
                assert_eq!(side.len() + others.len(), nodes.len());
                assert_eq!(side.len() * 2 > nodes.len(), is_majority, "{side:?}");
            }
        }
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let (_, others) = divide(&nodes, NodeId(1), LEARNERS, &mut rng);
        assert_eq!(others.len(), 2, "a majority of the three voters");
    }
}
