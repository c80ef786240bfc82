//! Operator actions of a system file as faults. All share one record, and each has the name of its table.

use super::prelude::*;
use cluster::deployment::Reports;
use cluster::deployment::actions::{Action, On, Scope, TRANSFER_LEADER, Trouble};
use records::plan::FaultPlan;

/// The record of every action.
pub static ACTION: Fault = Fault {
    facts: &facts::ACTION,
    admits,
    ..Fault::of::<Act>()
};

fn admits(settings: &Settings, view: &View) -> Result<(), String> {
    if settings.name() == TRANSFER_LEADER && view.layout.size() == 1 {
        return Err(format!(
            "{TRANSFER_LEADER} makes no sense here: it needs a second node"
        ));
    }
    Ok(())
}

/// Shape of a repair that is asked for by name: it kills nodes, so that the repair has work.
const PROVOKED: &str = "provoked";

#[derive(Serialize, Deserialize)]
struct Act {
    /// Chooses the second node.
    draw: u32,
    /// True if its targets end.
    ends: bool,
    /// True if it waited for the task before it.  Otherwise it began at any time.
    #[serde(default)]
    takes_turns: bool,
}

/// Returns true if the replay of a task must wait for the task before it, and for its node.
pub(crate) fn takes_turns(recorded: &FaultPlan) -> bool {
    Act::deserialize(&recorded.parameters).is_ok_and(|act| act.takes_turns)
}

/// What an action has done.
#[derive(Default)]
struct Done {
    /// Each place where it was tried, and whether it had an effect there.
    tries: Vec<(Scope, bool)>,
    effects: Vec<String>,
}

impl Injector for Act {
    type Before = Done;

    fn plan(view: &View, settings: &Settings, rng: &mut StdRng) -> Planned<Self> {
        let name = settings.name();
        let action = view.actions.get(name);
        let when = action.and_then(|action| action.when);
        let on = match (when, action.and_then(|action| action.on_or_usual(name))) {
            (Some(Trouble::NodeOut), _) => On::Follower,
            (Some(_), _) => On::All,
            (None, on) => on.unwrap_or(On::Any),
        };
        let has_target = action.is_some_and(Action::has_target);
        let shape = match on {
            On::Leader if !has_target => Shape::Leader,
            On::All => Shape::All,
            On::Leader | On::Follower | On::Any => Shape::One,
        };
        let (shape, mut targets) = victims(view, settings, &[(shape, 1)], rng);
        if on == On::Leader && !has_target {
            targets = view.leader.map_or(targets, |leader| vec![leader]);
        } else if matches!(on, On::Leader | On::Follower) && when.is_none() {
            targets.truncate(1);
            if view.primaries.contains(&targets[0]) {
                targets[0] =
                    other(&view.nodes, &view.primaries, rng.random()).unwrap_or(targets[0]);
            }
        }
        let nodes = list(&targets);
        Planned {
            shape: if when.is_some() { PROVOKED } else { shape },
            description: match (when, on) {
                (Some(_), _) => format!("{nodes} {} killed to provoke {name}", was(&targets)),
                (None, On::Leader) if has_target => format!("the operator ran {name} for {nodes}"),
                (None, _) => format!("the operator ran {name} on {nodes}"),
            },
            parameters: Self {
                draw: rng.random(),
                ends: when.is_some() || action.is_some_and(|action| action.restart.is_some()),
                takes_turns: view.follower_aware,
            },
            targets,
        }
    }

    fn nodes_down(&self, targets: usize) -> usize {
        if self.ends { targets } else { 0 }
    }

    async fn inject(&self, cluster: &Cluster, fault: &Active) -> Result<Done, String> {
        let (_, action) = cluster.actions().find(&fault.name)?;
        let mut done = Done::default();
        if action.when.is_some() {
            cluster.processes().freeze(&fault.targets);
            for &node in &fault.targets {
                done.effects.extend(
                    cluster
                        .processes()
                        .kill(fault.id, node)?
                        .then(|| format!("{node} ended")),
                );
            }
            return Ok(done);
        }
        for &aimed in &fault.targets {
            let Some((node, target)) = self.cast(cluster, &fault.name, action, aimed) else {
                fault.failed("no node led".into());
                break;
            };
            let mut scope = cluster.actions().scope(node, target).await;
            let effect = cluster.actions().perform(&fault.name, &mut scope).await;
            done.tries.push((scope, effect.is_ok()));
            match effect {
                Ok(effect) => done.effects.push(effect),
                Err(problem) => fault.failed(problem),
            }
        }
        Ok(done)
    }

    async fn act(&self, cluster: &Cluster, fault: &Active) -> Result<(), String> {
        // Without an undo nothing lasts, so the band in the report ends with the action.
        match cluster.actions().find(&fault.name)?.1.undo {
            Some(_) => std::future::pending().await,
            None => Ok(()),
        }
    }

    async fn heal(&self, cluster: &Cluster, fault: &Active, done: Done) -> Healed {
        if fault.shape == PROVOKED {
            for &node in &fault.targets {
                cluster.processes().revive(fault.id, node)?;
            }
        }
        // An action that seems to have failed may have worked.
        for (scope, has_worked) in &done.tries {
            if let Err(problem) = cluster
                .actions()
                .undo(&fault.name, scope, *has_worked)
                .await
                && *has_worked
            {
                fault.failed(format!("its undo {problem}"));
            }
        }
        Ok((!done.effects.is_empty()).then(|| done.effects.join("; ")))
    }
}

/// Runs an action without an undo for another fault, on one of these nodes if their roles allow it.
pub(super) async fn run_once(
    cluster: &Cluster,
    name: &str,
    nodes: &[NodeId],
    seed: u32,
) -> Result<(), String> {
    let mut rng = StdRng::seed_from_u64(seed.into());
    let act = Act {
        draw: rng.random(),
        ends: false,
        takes_turns: false,
    };
    let fault = Active {
        name: name.into(),
        targets: Vec::from_iter(other(nodes, &[], rng.random())),
        ..Active::default()
    };
    act.inject(cluster, &fault).await.map(drop)
}

impl Act {
    /// Returns the node that the action runs on, and its target. Roles count as they are now, because a replay has
    /// other leaders. `None` if it needs a leader, and the database has none at the moment.
    fn cast(
        &self,
        cluster: &Cluster,
        name: &str,
        action: &Action,
        aimed: NodeId,
    ) -> Option<(NodeId, NodeId)> {
        let nodes = cluster
            .addresses()
            .layout()
            .nodes_where(|service| service.faults && action.runs_on(service));
        let leaders = cluster.members().primaries_among(&nodes);
        let beside = |node| other(&nodes, &[node], self.draw).unwrap_or(node);
        let follower = match leaders.contains(&aimed) {
            true => other(&nodes, &leaders, self.draw).unwrap_or(aimed),
            false => aimed,
        };
        Some(match action.on_or_usual(name) {
            Some(On::Leader) if cluster.reports_of(aimed) != Reports::Nothing => {
                let leader = Some(aimed).filter(|node| leaders.len() > 1 && leaders.contains(node));
                (leader.or(cluster.members().leader_among(&nodes))?, follower)
            }
            Some(On::Follower) => (follower, beside(follower)),
            _ => (aimed, beside(aimed)),
        })
    }
}

/// Draws one of the nodes that are not `taken`.
fn other(nodes: &[NodeId], taken: &[NodeId], draw: u32) -> Option<NodeId> {
    let free: Vec<&NodeId> = nodes.iter().filter(|node| !taken.contains(node)).collect();
    free.get(draw as usize % free.len().max(1))
        .copied()
        .copied()
}
