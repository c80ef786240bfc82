//! Moments at which a fault does the most harm. Such a state often lasts for only milliseconds, so faults at random
//! times almost never meet it. A fault at one message is the job of the fault `sequence`.

use std::time::{Duration, Instant};

use rand::RngExt as _;
use rand::rngs::StdRng;
use tokio::sync::watch;

use crate::sleep;
use cluster::Cluster;
use cluster::health::behaviour::Cue;
use records::node::NodeId;

/// Time after which a track looks for a new leader or a cue again.
const LOOK: Duration = Duration::from_millis(5);

/// Event that ends a pause before a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Moment {
    /// A new leader is seen.
    Election,
    /// A node prints a new kind of line.
    NewLine,
    /// An operator's action has run for this much of the time that it last took.
    Action { percent: u32 },
}

/// A moment that has come.
#[derive(Default)]
pub(super) struct Came {
    /// The nodes that took part, if the fault should hit one of them.
    pub(super) nodes: Vec<NodeId>,
    /// `None` if the pause ended without it.
    pub(super) moment: Option<Moment>,
}

impl Moment {
    /// Draws a moment for most pauses. `None` means that the pause has no early end.
    pub(super) fn draw(rng: &mut StdRng) -> Option<Moment> {
        match rng.random_range(0..8) {
            0..3 => Some(Moment::Election),
            3 => Some(Moment::within_action(rng)),
            4 | 5 => Some(Moment::NewLine),
            _ => None,
        }
    }

    /// Draws a moment between the beginning and the end of an action.
    pub(super) fn within_action(rng: &mut StdRng) -> Moment {
        Moment::Action {
            percent: rng.random_range(0..=100),
        }
    }

    /// Returns words that can follow "right after".
    pub(super) fn words(self) -> &'static str {
        match self {
            Moment::Election => "an election",
            Moment::NewLine => "a new kind of log line",
            Moment::Action { .. } => "an operator's action began",
        }
    }

    /// Waits for the moment, for `pause` at most. Returns `None` if the run ends before.
    pub(super) async fn wait(
        self,
        cluster: &Cluster,
        pause: Duration,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> Option<Came> {
        let nodes = tokio::select! {
            goes_on = sleep(pause, until, stop) => return goes_on.then(Came::default),
            nodes = self.comes(cluster) => nodes,
        };

        if let Moment::Action { percent } = self {
            let delay = cluster.actions().expected_length() * percent / 100;
            sleep(delay, until, stop).await.then_some(())?;
        }
        Some(Came {
            nodes,
            moment: Some(self),
        })
    }

    /// Waits for the moment. Returns the nodes that took part.
    async fn comes(self, cluster: &Cluster) -> Vec<NodeId> {
        match self {
            Moment::Election => {
                // A database without terms has 0 for all.
                let before = cluster.members().leader_and_term();
                let is_new = |now: &(NodeId, u64)| {
                    Some(*now) != before && now.1 >= before.map_or(0, |(_, term)| term)
                };
                look(|| {
                    cluster
                        .members()
                        .leader_and_term()
                        .filter(is_new)
                        .map(|_| Vec::new())
                })
                .await
            }
            Moment::NewLine => vec![next_cue(cluster, Cue::NewLine).await],
            Moment::Action { .. } => vec![next_cue(cluster, Cue::Action).await],
        }
    }
}

async fn next_cue(cluster: &Cluster, cue: Cue) -> NodeId {
    let began = Instant::now();
    look(|| cluster.behaviour().cued(cue, began)).await
}

/// Calls `find` at an interval until it returns something.
async fn look<T>(find: impl Fn() -> Option<T>) -> T {
    loop {
        tokio::time::sleep(LOOK).await;
        if let Some(found) = find() {
            return found;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::faults::{self, View};
    use rand::SeedableRng as _;

    #[test]
    fn every_fault_that_can_be_aimed_hits_the_node() {
        let nodes: Vec<NodeId> = (1..=5).map(NodeId).collect();
        let view = View {
            nodes,
            leader: Some(NodeId(1)),
            ..View::default()
        };
        let mut rng = StdRng::seed_from_u64(1);
        let mut aimed = 0;
        for fault in faults::survivable() {
            if let Some(spec) = faults::parsed(fault.name).aimed_at(NodeId(4), &view) {
                let (plan, _) = spec.plan(&view, &mut rng);
                assert!(
                    plan.targets.contains(&NodeId(4)),
                    "{}: {plan:?}",
                    fault.name
                );
                aimed += 1;
            }
        }
        assert!(aimed > 10, "{aimed}");
        let chosen = faults::parsed("kill:leader");
        assert!(chosen.aimed_at(NodeId(4), &view).is_none());
    }
}
