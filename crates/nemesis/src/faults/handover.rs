//! The fault `handover` lets one majority replace another. The two share as few nodes as possible, and these
//! restart in between.
//!
//! A replicated database keeps its promises only because any two majorities share a node that remembers. With
//! random faults such a node is rarely the only one, so what it forgets is rarely missed. Here all that the first
//! majority has acknowledged depends on it.
//!
//! In two of three rounds, the shared nodes vote for the new majority's candidate, lose power, and rejoin the old
//! majority. This exposes a node that forgets its vote.

use std::time::Instant;

use sandbox::links::{Impairment, Probability};

use super::link_faults::effect_on;
use super::prelude::*;
use super::process_faults::{CatchUp, HANG};
use super::values::kinds;

/// The fault `handover`.
pub const HANDOVER: Fault = Fault {
    facts: &facts::HANDOVER,
    includes: &[facts::PARTITION.name],
    is_solitary: true,
    settings: &[
        Setting::new("shared", Kind::Words(Shared::WORDS), "")
            .about("what happens to the nodes that belong to both majorities"),
        Setting::new("step", Kind::Time, "50-500ms")
            .about("how long each majority works with its leader"),
        Setting {
            default: "0-150ms",
            ..HANG
        },
    ],
    least_time: LEAST,
    trace: Trace::Visible,
    ..Fault::of::<Handover>()
};

/// Time in which at least one majority usually replaces another.
const LEAST: Duration = Duration::from_secs(2);
/// Time of an election until one was measured.
const SHORTEST_ELECTION: Duration = Duration::from_millis(200);
/// Longest time that a majority gets to elect a leader.
const LEADS_WITHIN: Duration = Duration::from_secs(10);
/// Share of the faults in which the shared nodes do not restart.
const KEPT: f64 = 0.1;
/// Time in which writes reach some of the nodes.
const TRACES: Duration = Duration::from_millis(40);
/// Unit of the time in which disks catch up before the power fails.
const CATCH_UP: Duration = Duration::from_millis(1);

word_enum! {
    /// What happens to the nodes that belong to both majorities.
    enum Shared {
        Kill = "kill",
        Term = "term",
        Keep = "keep",
    }
}

#[derive(Serialize, Deserialize)]
struct Handover {
    first: Vec<Named>,
    shared: Shared,
    means: CrashModel,
    step_ms: Millis,
    hang_ms: Millis,
    links: Links,
}

impl Injector for Handover {
    type Before = Counters;

    fn nodes_down(&self, targets: usize) -> usize {
        match self.shared {
            Shared::Keep => 0,
            // Two majorities share one node, or two if the number of nodes is even.
            _ => 2 - targets % 2,
        }
    }

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let mut first = view.nodes.clone();
        first.shuffle(rng);
        first.sort_by_key(|node| view.leader != Some(*node));
        first.truncate(view.nodes.len() / 2 + 1);
        let may_kill = !view.promises.are_void_under(facts::KILL.name);
        let shared = match settings.word("shared") {
            Some(chosen) => chosen,
            None if rng.random_bool(KEPT) || !may_kill => Shared::Keep,
            None => Shared::Kill,
        };
        let what = match shared {
            Shared::Keep => "changed sides",
            Shared::Kill if view.kill_is_power_loss => "lost power",
            _ => "restarted",
        };
        let mut outside = view.nodes.clone();
        outside.retain(|node| !first.contains(node));

        Planned {
            shape: "majorities",
            description: format!(
                "a minority was cut off in turns, first {}, and at each turn {} of the majority {what}",
                list(&outside),
                if view.nodes.len() % 2 == 1 {
                    "one node"
                } else {
                    "two nodes"
                }
            ),
            targets: view.nodes.clone(),
            parameters: Self {
                first: Named::all(&first),
                shared,
                means: process_faults::means(view),
                step_ms: settings.millis("step", rng),
                hang_ms: if view.promises.are_void_under(facts::DISK_STALL.name) {
                    Millis::of(Duration::ZERO)
                } else {
                    settings.millis("hang", rng)
                },
                links: Links::touching(&view.nodes, &view.hosts(), Direction::Both),
            },
        }
    }

    async fn inject(&self, cluster: &Cluster, _: &Active) -> Result<Counters, String> {
        Ok(self.links.crossed(cluster.links()))
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        let step = self.step_ms.time();
        let mut now: Vec<NodeId> = self.first.iter().map(|node| node.0).collect();
        let how = match self.shared {
            Shared::Term => Some(How::Term),
            Shared::Keep => None,
            Shared::Kill => Some(How::kill(self.means)),
        };
        self.links.cut_off_from_others(cluster, fault, &now);
        tokio::time::sleep(step).await;
        let mut election = SHORTEST_ELECTION;
        for turn in 0_u32.. {
            let before = fault.leader(cluster);
            let leader = before.map(|(leader, _)| leader);
            let nodes = fault.targets.clone();
            let hangs = [Some(false), Some(true), None][(fault.id + u64::from(turn)) as usize % 3];
            if let (Some(How::PowerLoss), Some(hangs)) = (how, hangs) {
                let (voters, next) = replaced(&now, &nodes, leader, false);
                self.forget_vote(cluster, fault, (&now, &next), &voters, hangs, 3 * election)
                    .await?;
                tokio::time::sleep(step).await;
            }
            let (shared, next) = replaced(&now, &nodes, leader, turn % 2 == 1);
            if how == Some(How::PowerLoss) {
                let draw = fault.id as u32 + turn;
                let catch_up = (!draw.is_multiple_of(3)).then(|| CatchUp {
                    lasts: CATCH_UP * (1 + draw / 3 % 4),
                    hangs_again: draw % 3 == 1,
                });
                process_faults::hang(cluster, fault, &shared, self.hang_ms.time(), catch_up).await;
            }
            match how {
                Some(how) => {
                    self.links
                        .restart_on(cluster, fault, &shared, how, &next)
                        .await?
                }
                None => self.links.cut_off_from_others(cluster, fault, &next),
            }
            fault.count(1);
            let began = Instant::now();
            cluster
                .members()
                .elects(&next, before, LEADS_WITHIN.max(fault.outlasts))
                .await;
            election = election.max(began.elapsed());
            tokio::time::sleep(step).await;
            now = next;
        }
        Ok(())
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, before: Counters) -> Healed {
        let dropped = self.links.restore(cluster.links(), fault, before).dropped;
        process_faults::go_on(cluster, fault, &fault.targets);
        process_faults::revive(cluster, fault)?;
        let times = fault.counted();
        let effect = || format!("{times} new majorities, {} dropped", amount(&dropped));
        Ok((times > 0 && dropped.bytes > 0).then(|| effect_on(cluster, effect())))
    }
}

/// Returns the next majority of `nodes`, and the few nodes that it shares with `now`: one, or two if the number of
/// nodes is even. They include the leader only if `with_leader` is true.
fn replaced(
    now: &[NodeId],
    nodes: &[NodeId],
    leader: Option<NodeId>,
    with_leader: bool,
) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut shared = now.to_vec();
    shared.sort_by_key(|node| (leader == Some(*node)) != with_leader);
    shared.truncate(2 - nodes.len() % 2);
    let others = nodes.iter().filter(|node| !now.contains(node));
    let next = others.chain(&shared).copied().collect();
    (shared, next)
}

impl Handover {
    /// Lets the shared nodes elect a leader of the `next` majority, and then takes their power. The first majority goes on
    /// with them. If they forget their votes, they accept its writes again, and the new leader does not have these.
    ///
    /// With `hangs` their disks finish nothing meanwhile. A correct database then elects nobody, because no vote is stored.
    /// So this gives up after `patience`.
    async fn forget_vote(
        &self,
        cluster: &Cluster,
        fault: &Active,
        (now, next): (&[NodeId], &[NodeId]),
        shared: &[NodeId],
        hangs: bool,
        patience: Duration,
    ) -> Result<(), String> {
        // The other nodes of the next majority get all writes, and then more than the shared ones. Otherwise these would
        // not vote for them.
        self.links
            .cut_off_from_others(cluster, fault, &fault.targets);
        tokio::time::sleep(TRACES).await;
        for node in shared
            .iter()
            .filter(|_| hangs && !self.hang_ms.time().is_zero())
        {
            cluster.disks().hang(fault.id, *node, true);
        }
        tokio::time::sleep(TRACES).await;
        let before = fault.leader(cluster);
        self.links.cut_off_from_others(cluster, fault, next);
        // The shared nodes only vote: they neither lead nor get entries, which would remind them of the new term.
        for &link in &self.links.0 {
            let (from, to) = link;
            let lost = match (shared.contains(&from), shared.contains(&to)) {
                (true, false) => "pre-vote+vote",
                (false, true) => "append",
                _ => continue,
            };
            if next.contains(&from) && next.contains(&to) {
                let rule = Rule::shape(Impairment {
                    kinds: Some(kinds(lost)?),
                    loss: Probability::ALL,
                    ..Impairment::default()
                });
                cluster.links().want(fault.id, link, rule);
            }
        }
        if cluster.members().elects(next, before, patience).await {
            // Its clients leave writes in its log that nobody else has.
            tokio::time::sleep(TRACES).await;
        }
        self.links
            .restart_on(cluster, fault, shared, How::PowerLoss, now)
            .await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majorities_share_as_few_nodes_as_possible() {
        for size in 3..=9_u16 {
            let nodes: Vec<NodeId> = (1..=size).map(NodeId).collect();
            let mut now = nodes[..nodes.len() / 2 + 1].to_vec();
            for turn in 0..20 {
                let (with_leader, leader) = (turn % 2 == 1, now[turn % now.len()]);
                let (shared, next) = replaced(&now, &nodes, Some(leader), with_leader);
                assert_eq!(next.len(), nodes.len() / 2 + 1, "{next:?}");
                assert_eq!(shared.contains(&leader), with_leader, "{now:?} {next:?}");
                let both: Vec<&NodeId> = now.iter().filter(|node| next.contains(node)).collect();
                assert_eq!(both.len(), 2 - usize::from(size % 2), "{now:?} {next:?}");
                assert!(both.iter().all(|node| shared.contains(node)));
                now = next;
            }
        }
    }
}
