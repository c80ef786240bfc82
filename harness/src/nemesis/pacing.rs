//! Paces the faults that end nodes: some hit a recovery, and others wait for it.
//!
//! A restart outlasts the heal. Without pacing, a server that starts slowly would be down from the first kill to the last.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use tokio::sync::{Mutex, watch};

use super::sleep;
use crate::cluster::Cluster;
use crate::cluster::deployment::Witness;
use crate::store::plan::Plan;

/// Number of faults in a row that may hit a cluster which is not known to serve.
const IN_A_ROW: u32 = 2;
/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(20);
/// Rests in seconds, in turn, for servers of which nothing shows when they serve again.
const BLIND_RESTS: [u64; 4] = [2, 8, 4, 16];

/// Pace that all lanes share.
pub(super) struct Pacing {
    is_on: bool,
    has_clients: bool,
    interval: Duration,
    longest_rest: Duration,
    /// Number of successful operations when the last such fault was healed.
    succeeded: AtomicU64,
    /// A lane holds it during a rest, so that the others rest too.
    streak: Mutex<Streak>,
}

#[derive(Default)]
struct Streak {
    faults: u32,
    rests: usize,
}

impl Pacing {
    pub(super) fn new(plan: &Plan) -> Pacing {
        Pacing {
            // Aimed lanes follow the work of the clients themselves.
            is_on: !(plan.has_clients() && plan.is_aimed()),
            has_clients: plan.has_clients(),
            interval: plan.stimulus.interval,
            longest_rest: plan.stimulus.time / 3,
            succeeded: AtomicU64::new(0),
            streak: Mutex::default(),
        }
    }

    /// Notes the heal of a fault that ended nodes.
    pub(super) fn healed(&self, cluster: &Cluster) {
        self.succeeded.store(cluster.serving().succeeded(), Relaxed);
    }

    /// Waits until the next fault may end nodes. Returns false if the time of the faults is over.
    pub(super) async fn wait(
        &self,
        cluster: &Cluster,
        until: Instant,
        stop: &mut watch::Receiver<bool>,
    ) -> bool {
        if !self.is_on {
            return true;
        }

        // An open port says little: many servers listen while they recover.
        let is_unsure = |node| {
            matches!(
                cluster.deployment().witness(node),
                Witness::Port | Witness::Nobody
            )
        };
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
        if streak.faults <= IN_A_ROW {
            return Instant::now() < until && !*stop.borrow();
        }

        let began = Instant::now();
        while !self.serves(cluster) && began.elapsed() < cluster.deployment().recovers_within() {
            if !sleep(LOOK, until, stop).await {
                return false;
            }
        }

        // The load needs some time on the recovered servers.
        let mut rest = self.interval.max(began.elapsed() / 2);
        if is_blind {
            rest = rest.max(Duration::from_secs(
                BLIND_RESTS[streak.rests % BLIND_RESTS.len()],
            ));
        }
        streak.faults = 0;
        streak.rests += 1;
        sleep(rest.min(self.longest_rest), until, stop).await
    }

    fn serves(&self, cluster: &Cluster) -> bool {
        if self.has_clients {
            return cluster.serving().succeeded() > self.succeeded.load(Relaxed);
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
