//! Notices when a link carries much more than usual. A node then gets a snapshot, or many entries at once.

use std::time::{Duration, Instant};

use crate::Cluster;
use records::node::NodeId;

/// Time between two looks at the counters.
const LOOK: Duration = Duration::from_millis(15);
/// Factor by which a large transfer exceeds the mean rate of the busiest link.
const FACTOR: f64 = 6.0;
/// Bytes that a large transfer has at least. An idle cluster sends less in a round of heartbeats.
const LEAST: u64 = 3000;

/// The counters of the links at the last look.
pub struct Transfers {
    passed: Vec<((NodeId, NodeId), u64)>,
    looked: Instant,
}

impl Transfers {
    /// Begins to count.
    pub fn from_now(cluster: &Cluster) -> Transfers {
        Transfers {
            passed: cluster.links().bytes_passed(),
            looked: Instant::now(),
        }
    }

    /// Waits for a large transfer. Returns its sender and its receiver.
    pub async fn large(&mut self, cluster: &Cluster) -> (NodeId, NodeId) {
        loop {
            tokio::time::sleep(LOOK).await;
            let before = std::mem::replace(self, Transfers::from_now(cluster));
            let busiest = before.passed.iter().map(|(_, bytes)| *bytes).max();
            let share = (self.looked - before.looked).div_duration_f64(cluster.began().elapsed());
            let least = LEAST.max((FACTOR * share * busiest.unwrap_or(0) as f64) as u64);
            let mut both = self.passed.iter().zip(&before.passed);
            if let Some(((link, _), _)) = both.find(|((_, now), (_, then))| *now >= then + least) {
                return *link;
            }
        }
    }
}
