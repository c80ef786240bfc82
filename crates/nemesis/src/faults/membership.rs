//! The fault `membership` removes, demotes or replaces voters while clients work.
//!
//! The heal makes all nodes voters again.
//!
//! `churn` requests changes continuously. Only `few-voters` leaves a minority of the nodes as voters. The nemesis never
//! picks `few-voters` at random, because a second fault could then destroy the quorum or the last copies of the data.
//!
//! Other faults can block a change, so the nemesis retries it for 2 s, or longer if the action `remove-member` has a
//! longer `timeout`. The heal tries for 5 s to restore all voters, and leaves any missing voters to the next heal.

use super::prelude::*;
use cluster::deployment::Change;
use cluster::deployment::actions::OF_MEMBERS;
use cluster::members::membership;
use console::counts::counted;

/// Time limit for a change of members. It may take several attempts, because other faults may be in
/// the way.
const TRY: Duration = Duration::from_secs(2);
/// Time limit for making all nodes voters again. The next heal restores those that are still
/// missing.
const BACK: Duration = Duration::from_secs(5);

/// The fault `membership`.
pub const MEMBERSHIP: Fault = Fault {
    facts: &facts::MEMBERSHIP,
    settings: &[Setting::new("shape", Kind::Words(Move::WORDS), "").about(
        "what changes; churn asks for changes all the time, few-voters makes most nodes learners",
    )],
    trace: Trace::Visible,
    ..Fault::of::<Membership>()
};

word_enum! {
    /// What changes.
    pub enum Move {
        RemoveLeader = "remove-leader",
        RemoveOne = "remove-one",
        DemoteLeader = "demote-leader",
        DemoteOne = "demote-one",
        Replace = "replace",
        /// Two changes of a node at the same time. A database must admit one after the other.
        TwoAtOnce = "two-at-once",
        /// Four operators ask for one change after the other until the heal. So changes also reach leaders that were
        /// just elected, or that have not committed the change before.
        Churn = "churn",
        /// Fewer voters than learners are left. It is never drawn, because a second fault can then leave the cluster
        /// without a quorum.
        FewVoters = "few-voters",
    }
}

impl Move {
    /// Returns true if it needs a database that can make a voter a learner.
    pub fn demotes(self) -> bool {
        matches!(
            self,
            Move::DemoteLeader | Move::DemoteOne | Move::TwoAtOnce | Move::FewVoters
        )
    }
}

/// Longest time that an operator of a churn waits for a reply.
const IMPATIENT: Duration = Duration::from_millis(100);
/// Pause between two requests of such an operator.
const SHORT: Duration = Duration::from_millis(1);

/// Returns the lowest number of nodes that must stay voters: a majority of all nodes.
fn least(nodes: usize) -> usize {
    nodes / 2 + 1
}

#[derive(Serialize, Deserialize)]
struct Membership {
    voters: Vec<Named>,
    #[serde(default)]
    draw: u32,
}

impl Injector for Membership {
    /// Number of committed changes.
    type Before = u32;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let shapes = [
            (Move::RemoveLeader, 25),
            (Move::RemoveOne, 15),
            (Move::DemoteLeader, 15),
            (Move::DemoteOne, 15),
            (Move::Replace, 30),
            (Move::TwoAtOnce, 25),
            (Move::Churn, 75),
        ];
        let possible = |(shape, _): &(Move, u32)| !(view.lacks_learners && shape.demotes());
        let shapes: Vec<_> = shapes.into_iter().filter(possible).collect();
        let shape = settings.word("shape").unwrap_or(weighted(&shapes, rng));
        let mut nodes = view.nodes.clone();
        nodes.shuffle(rng);
        let stay = match shape {
            Move::Replace | Move::Churn => rng.random_range(least(nodes.len())..nodes.len()),
            Move::FewVoters => (nodes.len() - 1) / 2,
            _ => nodes.len() - 1,
        };
        if matches!(shape, Move::RemoveLeader | Move::DemoteLeader)
            && let Some(leader) = view.leader
        {
            nodes.retain(|node| *node != leader);
            nodes.push(leader);
        }
        let mut voters = nodes[..stay].to_vec();
        let mut gone = nodes[stay..].to_vec();
        voters.sort_unstable();
        gone.sort_unstable();
        let what = if shape == Move::Churn {
            "moved in and out of the cluster again and again"
        } else if matches!(
            shape,
            Move::DemoteLeader | Move::DemoteOne | Move::FewVoters
        ) {
            "made a learner"
        } else {
            "removed from the cluster"
        };
        Planned {
            shape: shape.word(),
            description: format!("{} {} {what}", list(&gone), was(&gone)),
            parameters: Self {
                voters: Named::all(&voters),
                draw: rng.random::<u32>(),
            },
            targets: gone,
        }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<u32, String> {
        // Otherwise the changes of a slow database add up, until only a minority of the nodes is left.
        if cluster.protocols().operator.is_some()
            && cluster.members().lacks_voters().await
            && let Err(problem) = membership::restore(cluster, BACK).await
        {
            fault.failed(format!("from earlier changes {problem}"));
            return Ok(0);
        }
        let gone = &fault.targets;
        let wanted = match (fault.shape()?, gone.first()) {
            (Move::Churn, _) => return Ok(0),
            (Move::FewVoters, _) => {
                let mut changes = 0;
                for &node in gone {
                    let change = Change::Demote(node);
                    changes += u32::from(membership::change(cluster, &change, TRY).await);
                }
                return Ok(changes);
            }
            (Move::TwoAtOnce, Some(node)) => {
                let (demote, remove) = (Change::Demote(*node), Change::Remove(*node));
                let (demoted, removed) = tokio::join!(
                    membership::change(cluster, &demote, TRY),
                    membership::change(cluster, &remove, TRY)
                );
                return Ok(u32::from(demoted) + u32::from(removed));
            }
            (Move::RemoveLeader | Move::RemoveOne, Some(node)) => Change::Remove(*node),
            (Move::DemoteLeader | Move::DemoteOne, Some(node)) => Change::Demote(*node),
            _ => {
                let all = cluster.members().led().into_iter();
                Change::Voters(all.filter(|node| !gone.contains(node)).collect())
            }
        };
        let done = membership::change(cluster, &wanted, TRY).await;
        Ok(u32::from(done))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        if fault.shape() == Ok(Move::Churn) {
            let draw = u64::from(self.draw);
            let operator = |number| change_again_and_again(cluster, fault, draw + number);
            tokio::join!(operator(0), operator(1), operator(2), operator(3));
        }
        std::future::pending().await
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: u32) -> Healed {
        let injected = u64::from(before) + fault.counted();
        let was_changed = cluster.members().lacks_voters().await;
        let (healed, missing) = restored(cluster).await;
        let failure = OF_MEMBERS
            .iter()
            .find_map(|name| cluster.actions().failure_of(name));
        // An operator who did not wait for the answer has not counted the change.
        let injected = injected.max(u64::from(was_changed && fault.shape() == Ok(Move::Churn)));
        if let Some(failure) = failure.filter(|_| injected == 0) {
            fault.failed(failure);
        }
        Ok((injected > 0).then(|| {
            format!(
                "{} committed{missing}",
                counted(injected + u64::from(healed), "change")
            )
        }))
    }
}

/// Makes all nodes voters again at the heal. Returns the number of changes, and a clause about what is still missing.
pub(super) async fn restored(cluster: &Cluster) -> (u32, String) {
    match membership::restore(cluster, BACK).await {
        Ok(changes) => (changes, String::new()),
        Err(problem) => (0, format!("; after {BACK:?} {problem}")),
    }
}

/// Asks for random changes of the targets, one after the other. Never returns.
async fn change_again_and_again(cluster: &Cluster, fault: &Active, seed: u64) {
    let mut rng = StdRng::seed_from_u64(seed);
    let (all, gone) = (cluster.members().led(), &fault.targets);
    loop {
        let some = |rng: &mut StdRng, nodes: &[NodeId]| nodes.choose(rng).copied();
        let (Some(node), Some(any)) = (some(&mut rng, gone), some(&mut rng, &all)) else {
            return std::future::pending().await;
        };
        let change = match rng.random_range(0..5) {
            0 => Change::Demote(node),
            1 => Change::Promote(node),
            2 => Change::Remove(node),
            3 => Change::Add(node),
            _ => Change::Voters(all.iter().copied().filter(|other| *other != node).collect()),
        };
        // The next leader is not known yet, so half of the requests go to any node.
        let leader = cluster.members().leader().filter(|_| rng.random_bool(0.5));
        let change = cluster
            .members()
            .change(leader.unwrap_or(any), &change, IMPATIENT);
        if change.await.is_ok() {
            fault.count(1);
        }
        tokio::time::sleep(membership::pause(cluster, SHORT)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_of_all_nodes_always_stays() {
        let mut rng = StdRng::seed_from_u64(3);
        for nodes in 3..=9_u16 {
            let view = View {
                nodes: (1..=nodes).map(NodeId).collect(),
                leader: Some(NodeId(2)),
                primaries: vec![NodeId(2)],
                kill_is_power_loss: true,
                ..View::default()
            };
            let spec = parsed("membership");
            for _ in 0..100 {
                let planned = spec.plan(&view, &mut rng).0;
                let stay = usize::from(nodes) - planned.targets.len();
                assert!(stay * 2 > usize::from(nodes), "{planned:?}");
                if planned.shape.ends_with("leader") {
                    assert_eq!(planned.targets, [NodeId(2)]);
                }
            }
        }
    }
}
