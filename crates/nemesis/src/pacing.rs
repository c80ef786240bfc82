//! Paces the faults after one that has ended nodes: some hit a recovery, and others wait for it.
//!
//! A restart outlasts the heal. Without pacing, a server that starts slowly would be down from the first kill to the last.

use std::time::{Duration, Instant};

use tokio::sync::{Mutex, watch};

use super::sleep;
use cluster::Cluster;
use cluster::deployment::Witness;
use records::plan::Plan;
use stdx::sync::lock;

/// Number of faults in a row that may hit a cluster which is not known to serve.
const IN_A_ROW: u32 = 2;
/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(20);
/// Rests in seconds, in turn, for servers of which nothing shows when they serve again.
const BLIND_RESTS: [u64; 4] = [2, 8, 4, 16];

/// Pace that all tracks share.
pub(super) struct Pacing {
    has_clients: bool,
    shortest_rest: Duration,
    longest_rest: Duration,
    /// Time of the last heal of a fault that ended nodes.
    healed: std::sync::Mutex<Option<Instant>>,
    /// A track holds it during a rest, so that the others rest too.
    streak: Mutex<Streak>,
}

#[derive(Default)]
struct Streak {
    faults: u32,
    rests: usize,
}

impl Pacing {
    pub(super) fn new(plan: &Plan) -> Pacing {
        // Aimed tracks leave the clients enough time by themselves.
        let needs_rest = !(plan.has_clients() && plan.is_aimed());

        Pacing {
            has_clients: plan.has_clients(),
            shortest_rest: plan.stimulus.interval * u32::from(needs_rest),
            longest_rest: plan.stimulus.time / 3,
            healed: std::sync::Mutex::default(),
            streak: Mutex::default(),
        }
    }

    /// Notes the heal of a fault that ended nodes.
    pub(super) fn healed(&self) {
        *lock(&self.healed) = Some(Instant::now());
    }

    /// Waits until the next fault may begin. Returns false if the time of the faults is over.
    pub(super) async fn wait(
        &self,
        cluster: &Cluster,
        may_hit_recovery: bool,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> bool {
        // An open port says little: many servers listen while they recover.
        let is_unsure = |node| matches!(cluster.witness(node), Witness::Port | Witness::Nobody);
        let servers = cluster
            .addresses()
            .layout()
            .nodes_where(|service| service.faults && !service.once && !service.spared);
        let is_blind = !self.has_clients && servers.into_iter().any(is_unsure);

        let mut streak = self.streak.lock().await;
        if self.serves(cluster) && !is_blind {
            streak.faults = 0;
        } else {
            streak.faults += 1;
        }
        if streak.faults == 0 || may_hit_recovery && streak.faults <= IN_A_ROW {
            return Instant::now() < until && !*stop.borrow();
        }

        let began = Instant::now();
        while !self.serves(cluster) && began.elapsed() < cluster.profile().recovers_within {
            if !sleep(LOOK, until, stop).await {
                return false;
            }
        }

        // The load needs some time on the recovered servers.
        let mut rest = self.shortest_rest.max(began.elapsed() / 2);
        if is_blind {
            rest = rest.max(Duration::from_secs(
                BLIND_RESTS[streak.rests % BLIND_RESTS.len()],
            ));
        }
        streak.faults = 0;
        streak.rests += 1;
        sleep(rest.min(self.longest_rest), until, stop).await
    }

    /// Returns true if the cluster has recovered from the last fault that ended nodes.
    pub(super) fn serves(&self, cluster: &Cluster) -> bool {
        if self.has_clients {
            return lock(&self.healed)
                .is_none_or(|healed| cluster.serving().has_served_since(healed));
        }

        cluster.groups().iter().all(|group| {
            let up = group
                .nodes
                .iter()
                .filter(|node| cluster.processes().is_up(**node));
            2 * up.count() > group.nodes.len()
        })
    }
}
