//! Actions with `when`: they run by themselves if the cluster needs an operator to come back.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use serde_json::json;

use crate::operator::{LOOK, Step, StepError, Work, has_answered};
use cluster::Cluster;
use cluster::deployment::Reports;
use cluster::deployment::actions::{Action, On, Trouble};
use records::node::NodeId;
use stdx::sync::lock;

/// Age up to which a status still counts.
const FRESH: Duration = Duration::from_secs(1);

/// What the operator sees of one service at one moment.
#[derive(Debug, Default)]
struct Sight {
    /// True if a node has lately said that it leads. Without leaders, if any node has answered.
    is_led: bool,
    nodes: BTreeMap<NodeId, Seen>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Seen {
    /// True if its process lives and is not paused.
    runs: bool,
    answers: bool,
    /// Number of its ends. Each begins the wait anew, because a node needs time to come up by itself.
    ends: u64,
    /// The same number when it last answered in a cluster with a leader.
    ends_when_served: u64,
}

impl Sight {
    fn look(&mut self, cluster: &Cluster, action: &Action) {
        let since = Instant::now().checked_sub(FRESH).unwrap_or(cluster.began());
        let layout = cluster.addresses().layout();
        let named = action
            .service
            .as_ref()
            .and_then(|name| layout.nodes_of(name).ok());
        let nodes = named.unwrap_or_else(|| layout.led());
        self.is_led = is_led(cluster, nodes[0], since);
        for node in nodes {
            let seen = self.nodes.entry(node).or_default();
            seen.ends = cluster.processes().tally(node).ends;
            seen.runs =
                cluster.processes().is_running(node) && !cluster.processes().is_paused(node);
            seen.answers = has_answered(cluster, node, since);
            if self.is_led && seen.answers && seen.ends == cluster.processes().tally(node).ends {
                seen.ends_when_served = seen.ends;
            }
        }
    }

    /// Returns the nodes that have this trouble now.
    fn with(&self, trouble: Trouble) -> Vec<NodeId> {
        let all = |is: fn(&Seen) -> bool| self.nodes.values().all(is);
        let is_stuck = !self.is_led && all(|seen| seen.runs);
        let has = |seen: &Seen| match trouble {
            Trouble::NoLeader => is_stuck,
            Trouble::TotalOutage => is_stuck && all(|seen| seen.ends > seen.ends_when_served),
            Trouble::NodeOut => self.is_led && seen.runs && !seen.answers,
        };
        let nodes = self.nodes.iter().filter(|(_, seen)| has(seen));
        nodes.map(|(node, _)| *node).collect()
    }
}

fn is_led(cluster: &Cluster, node: NodeId, since: Instant) -> bool {
    let group = cluster.addresses().layout().peers_of(node);
    let has_roles = cluster.reports_of(node) != Reports::Nothing;
    let (answers, leaders) = (
        cluster.members().statuses_among(&group, since),
        cluster.members().primaries_among(&group),
    );
    (answers.iter()).any(|(node, _)| !has_roles || leaders.contains(node))
}

impl Work {
    /// Runs each repair whenever its trouble has lasted long enough, until the work is over.
    pub(super) async fn repair(&self) {
        let (nemesis, cluster) = (&self.nemesis, &*self.nemesis.cluster);
        let actions = cluster
            .protocols()
            .operator
            .map(|operator| operator.actions());
        let repairs: Vec<_> = (actions.into_iter().flatten())
            .filter_map(|(name, action)| Some((name.as_str(), action, action.when?)))
            .collect();
        let mut sights = Vec::from_iter(repairs.iter().map(|_| Sight::default()));
        // Since when each node has had the trouble of each repair, and how often it had ended then.
        let mut since: BTreeMap<(&str, NodeId), (Instant, u64)> = BTreeMap::new();
        // While this is held, no fault is active. To form a cluster anew beside a part that is only cut off would be
        // the operator's mistake.
        let mut calm = None;
        while !repairs.is_empty() && self.goes_on().await {
            for (sight, (_, action, _)) in sights.iter_mut().zip(&repairs) {
                sight.look(cluster, action);
            }
            if sights.iter().all(|sight| sight.is_led) {
                calm = None;
            }
            for ((name, action, trouble), sight) in repairs.iter().copied().zip(&sights) {
                let nodes = sight.with(trouble);
                since.retain(|(of, node), (_, ends)| {
                    *of != name || nodes.contains(node) && *ends == sight.nodes[node].ends
                });
                let mut is_due = |node: &NodeId| {
                    let now = (Instant::now(), sight.nodes[node].ends);
                    since.entry((name, *node)).or_insert(now).0.elapsed() >= action.after
                };
                let mut due: Vec<NodeId> = nodes.into_iter().filter(&mut is_due).collect();
                if due.is_empty() || trouble != Trouble::NodeOut && due.len() < sight.nodes.len() {
                    continue;
                }
                if trouble != Trouble::NodeOut && calm.is_none() {
                    let had_faults = !lock(&nemesis.active).is_empty();
                    cluster.serving().set_repair_due(true);
                    calm = Some(nemesis.gate.write().await);
                    cluster.serving().set_repair_due(false);

                    if had_faults {
                        // The cluster first gets its time without faults.
                        since.clear();
                        break;
                    }
                }
                if trouble == Trouble::NodeOut || action.on != Some(On::All) {
                    due.truncate(1);
                }
                since.retain(|(of, node), _| *of != name || !due.contains(node));
                self.run(name, action, trouble, &due).await;
                calm = None;
                break;
            }
            if since.is_empty()
                && sights
                    .iter()
                    .flat_map(|sight| sight.nodes.values())
                    .any(|seen| !seen.runs)
            {
                calm = None;
            }
        }
    }

    async fn run(&self, name: &str, action: &Action, trouble: Trouble, nodes: &[NodeId]) {
        let cluster = &self.nemesis.cluster;
        let (why, result) = match trouble {
            Trouble::TotalOutage => ("after a total outage".into(), "the cluster served"),
            Trouble::NoLeader => ("because nobody led".into(), "the cluster served"),
            Trouble::NodeOut => (format!("because {} was out", nodes[0]), "it answered"),
        };
        let step = Step {
            id: self.nemesis.next_id.fetch_add(1, Relaxed),
            name,
            nodes,
            description: format!("the operator ran {name} {why}"),
            parameters: json!({}),
        };
        let work = async {
            let began = Instant::now();
            for node in nodes {
                let other = cluster
                    .members()
                    .leader_among(&cluster.addresses().layout().peers_of(*node))
                    .unwrap_or(cluster.addresses().after(*node));
                cluster
                    .actions()
                    .act(name, &mut cluster.actions().scope(*node, other).await)
                    .await?;
            }
            let done = Instant::now();
            let has_helped = || match trouble {
                Trouble::NodeOut => has_answered(cluster, nodes[0], done),
                Trouble::NoLeader | Trouble::TotalOutage => is_led(cluster, nodes[0], done),
            };
            while !has_helped() {
                if done.elapsed() > action.timeout {
                    return Err(StepError::Other(
                        "it succeeded, but did not help within its time limit".into(),
                    ));
                }
                tokio::time::sleep(LOOK).await;
            }
            Ok(format!(
                "{result} again after {:.1} s",
                began.elapsed().as_secs_f64()
            ))
        };
        self.record(step, work).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sight(is_led: bool, nodes: [(bool, bool, u64); 3]) -> Sight {
        let seen = nodes.map(|(runs, answers, ends)| Seen {
            runs,
            answers,
            ends,
            ends_when_served: 0,
        });
        let nodes = (1..).map(NodeId).zip(seen).collect();
        Sight { is_led, nodes }
    }

    #[test]
    fn an_outage_is_total_only_if_every_node_has_ended_and_runs_again() {
        let back = (true, false, 1);
        let troubles = |sight: Sight| {
            [Trouble::TotalOutage, Trouble::NoLeader, Trouble::NodeOut]
                .map(|one| sight.with(one).len())
        };
        assert_eq!(troubles(sight(false, [back; 3])), [3, 3, 0]);
        assert_eq!(
            troubles(sight(false, [back, back, (true, false, 0)])),
            [0, 3, 0]
        );
        assert_eq!(
            troubles(sight(false, [back, back, (false, false, 1)])),
            [0, 0, 0]
        );
        assert_eq!(
            troubles(sight(true, [back, (true, true, 1), (false, false, 1)])),
            [0, 0, 1]
        );
    }
}
