//! The fault `evict` cuts the leader off together with some nodes, and asks it to remove all others from the cluster.
//!
//! This is what operators do when they take unreachable nodes for dead. The new members may go on only if a majority
//! of the old ones agreed. If a database counts the wrong members, both sides acknowledge writes.
//!
//! `step` (`50-300ms`) is how long the sides work apart. Then all nodes become voters again, and the fault begins
//! again. With a system file, a pass has an effect only if the members change or a request still waits. An action that
//! is refused at once may not work at all, so it does not count. That holds for the scenario `new-members` too. After
//! three refusals in a row, `evict` leaves the links alone for the `timeout` of `remove-member`, because etcd removes a
//! member only if the others have been connected for a while.
//!
//! | `side` that stays with the leader | what must hold |
//! |---|---|
//! | `minority` | The removal fails. |
//! | `majority` | The removal succeeds. One of the leader's followers then loses power and joins the removed nodes. It must not form a quorum with them. |
//! | `learners` (four nodes or more) | The nodes with the leader were just demoted to learners, so the leader has no quorum. |

use super::link_faults::effect_on;
use super::membership::restored;
use super::prelude::*;
use cluster::deployment::Change;
use cluster::deployment::actions::OF_MEMBERS;
use cluster::members::membership;

/// The fault `evict`.
pub const EVICT: Fault = Fault {
    facts: &facts::EVICT,
    includes: &[
        facts::PARTITION.name,
        facts::KILL.name,
        facts::MEMBERSHIP.name,
    ],
    is_solitary: true,
    settings: &[
        Setting::new("side", Kind::Words(SIDES), "")
            .about("the nodes that stay with the leader; learners have just lost their votes"),
        Setting::new("step", Kind::Time, "50-300ms").about("how long both sides work"),
    ],
    least_time: LEAST,
    trace: Trace::Visible,
    ..Fault::of::<Evict>()
};

/// Time in which both sides can usually work once.
const LEAST: Duration = Duration::from_secs(2);
/// Longest time that the other side gets to elect a leader. Often it may not.
const ELECTS_WITHIN: Duration = Duration::from_millis(700);
/// Time between two looks for a leader.
const LOOK: Duration = Duration::from_millis(5);
/// Time limit for making all nodes voters again between two rounds.
const BACK: Duration = Duration::from_millis(2500);

word_enum! {
    /// Nodes that stay with the leader.
    enum Side {
        /// Drawn for each round.
        Any = "any",
        Minority = "minority",
        Majority = "majority",
        Learners = "learners",
    }
}

/// The sides that a user can choose.
const SIDES: &[&str] = Side::WORDS.split_at(1).1;

#[derive(Serialize, Deserialize)]
struct Evict {
    draw: u32,
    step_ms: Millis,
    means: CrashModel,
    links: Links,
}

impl Injector for Evict {
    type Before = Counters;

    fn nodes_down(&self, _targets: usize) -> usize {
        1
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        Planned {
            shape: settings.word("side").unwrap_or(Side::Any).word(),
            description: format!(
                "an operator removed those of {} that a cut-off leader could not reach",
                list(&view.nodes)
            ),
            targets: view.nodes.clone(),
            parameters: Self {
                draw: rng.random::<u32>(),
                step_ms: settings.millis("step", rng),
                means: process_faults::means(view),
                links: Links::touching(&view.nodes, &view.nodes, Direction::Both),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let mut rng = StdRng::seed_from_u64(self.draw.into());
        loop {
            match cluster.members().leader() {
                Some(leader) if !cluster.members().refuses_evictions() => {
                    self.round(cluster, fault, leader, &mut rng).await?;
                }
                _ => tokio::time::sleep(LOOK).await,
            }
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let dropped = self.links.restore(cluster.links(), fault, before).dropped;
        process_faults::revive(cluster, fault)?;
        let (_, missing) = restored(cluster).await;
        let times = fault.counted();
        let often = match times {
            1 => "once".into(),
            _ => format!("{times} times"),
        };
        let effect = || format!("cut off {often}, {} dropped{missing}", amount(&dropped));
        Ok((times > 0 && dropped.bytes > 0).then(|| effect_on(cluster, effect())))
    }
}

impl Evict {
    /// Divides the cluster once, and makes it whole again.
    async fn round(
        &self,
        cluster: &Cluster,
        fault: &Active,
        leader: NodeId,
        rng: &mut StdRng,
    ) -> Result<(), String> {
        let step = self.step_ms.time();
        let nodes = cluster.members().led();
        let drawn = [Side::Minority, Side::Majority, Side::Learners];
        let possible = &drawn[..if nodes.len() > 3 && cluster.members().can_demote() {
            3
        } else {
            2
        }];
        let kind = match fault.shape()? {
            Side::Any => possible.choose(rng).copied().unwrap_or(Side::Minority),
            chosen => chosen,
        };
        let (side, others) = divide(&nodes, leader, kind, rng);
        if kind == Side::Learners {
            for node in side.iter().filter(|node| **node != leader) {
                membership::change(cluster, &Change::Demote(*node), ELECTS_WITHIN).await;
            }
        }
        let before = cluster.members().leader_and_term();
        self.links.cut_off_from_others(cluster, fault, &side);
        if kind != Side::Learners {
            remove(cluster, leader, &side, &others, rng).await;
        }
        cluster
            .members()
            .elects(&others, before, ELECTS_WITHIN)
            .await;
        tokio::time::sleep(step).await;

        let is_taken = has_taken_change(cluster, leader).await;
        cluster.members().note_eviction(is_taken);
        if is_taken {
            fault.count(1);
        } else {
            note_refusal(cluster, fault);
        }

        // A node that knows of the removal changes sides. Together with the removed ones it was a majority before.
        let follower = side.iter().copied().find(|node| *node != leader);
        if kind == Side::Majority
            && !cluster.members().refuses_evictions()
            && let Some(moved) = follower
        {
            let how = How::kill(self.means);
            let now: Vec<NodeId> = others.iter().copied().chain([moved]).collect();
            self.links
                .restart_on(cluster, fault, &[moved], how, &now)
                .await?;
            cluster
                .members()
                .elects(&now, cluster.members().leader_and_term(), ELECTS_WITHIN)
                .await;
            tokio::time::sleep(step).await;
        }
        self.links.cut_off_from_others(cluster, fault, &nodes);
        // Other faults may be in the way. The next round, or the heal, then restores the rest.
        let _ = membership::restore(cluster, BACK).await;
        tokio::time::sleep(step).await;
        Ok(())
    }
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

/// Returns false if a node has refused all that an operator's actions asked of it. They may not work at all.
pub(super) async fn has_taken_change(cluster: &Cluster, asked: NodeId) -> bool {
    if cluster.protocols().operator.is_none() {
        return true;
    }

    // A node that is cut off cannot finish a change, so a request that still waits counts too.
    let members = cluster.members().listed_by(asked).await;
    members.is_none_or(|members| {
        !members.settled || members.voters.len() < cluster.members().led().len()
    })
}

/// Notes why the actions have changed no member. The cut has still happened.
pub(super) fn note_refusal(cluster: &Cluster, fault: &Active) {
    fault.provoked();
    if let Some(failure) = OF_MEMBERS
        .iter()
        .find_map(|name| cluster.actions().failure_of(name))
    {
        fault.failed(failure);
    }
}

/// Divides the nodes into those that stay with the leader, which come first, and the others.
fn divide(
    nodes: &[NodeId],
    leader: NodeId,
    kind: Side,
    rng: &mut StdRng,
) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut all = nodes.to_vec();
    all.shuffle(rng);
    all.sort_by_key(|node| *node != leader);
    let size = match kind {
        Side::Majority => nodes.len() / 2 + 1,
        // Three voters are left, of which two are on the other side.
        Side::Learners => nodes.len().saturating_sub(2),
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
            for (kind, is_majority) in [(Side::Minority, false), (Side::Majority, true)] {
                let (side, others) = divide(&nodes, NodeId(2), kind, &mut rng);
                assert_eq!(side[0], NodeId(2));
                assert_eq!(side.len() + others.len(), nodes.len());
                assert_eq!(side.len() * 2 > nodes.len(), is_majority, "{side:?}");
            }
        }
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let (_, others) = divide(&nodes, NodeId(1), Side::Learners, &mut rng);
        assert_eq!(others.len(), 2, "a majority of the three voters");
    }
}
