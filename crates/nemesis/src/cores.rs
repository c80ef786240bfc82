//! Records the healthy core that the active faults leave, and how long it needs to replace a lost leader.

use std::time::{Duration, Instant};

use crate::Nemesis;
use crate::faults::{self, Trace};
use cluster::Cluster;
use cluster::health::cores::Health;
use cluster::os::beat::tick;
use records::node::NodeId;
use records::run::cores::Period;
use records::run::injection::Injection;
use records::run::observation::Observation;
use stdx::clock::nanos;
use stdx::sync::lock;

/// Time between two looks at the cluster.
const LOOK: Duration = Duration::from_millis(50);
/// Time between two looks at its members.
const LOOK_AT_MEMBERS: Duration = Duration::from_millis(500);

/// Time between two looks at its TCP connections. Each takes milliseconds.
const LOOK_AT_TCP: Duration = Duration::from_secs(1);

/// Measures the time from the clean loss of a leader to the next one.
#[derive(Default)]
struct Failovers {
    /// The core, if only clean faults act.
    connected: Vec<NodeId>,
    leaders: Vec<NodeId>,
    /// Leaders before the last change of the core.
    old_leaders: Vec<NodeId>,
    lost_leader: Option<Instant>,
}

impl Nemesis {
    /// Watches the cluster until the future is dropped.
    pub(super) async fn watch_cores(&self) {
        let cluster = &self.cluster;
        let mut failovers = Failovers::default();
        let mut known: Option<Health> = None;
        let mut is_plain = true;
        let mut were_clients_hit = false;
        let mut looked_at_tcp = Instant::now();

        loop {
            // This comes before the look at the links, because a scenario heals them as soon as a write has succeeded.
            self.note_failover(&mut failovers);

            let traces = Vec::from_iter(
                lock(&self.active)
                    .iter()
                    .map(|active| self.trace_of(active)),
            );
            let health = cluster.members().health();
            were_clients_hit |= health.hits_clients();
            let is_known = !traces.contains(&Trace::Unknown) && !cluster.serving().is_quiet();
            let health = is_known.then_some(health);

            if health != known {
                let leader = cluster.members().leader();
                let period = health.as_ref().map_or_else(Period::default, |health| {
                    health.period(&cluster.groups(), &cluster.cores().nodes(), leader)
                });

                is_plain = period.half_working.is_empty() && !period.has_latency;
                cluster.members().begin_period(period);
                known = health;
            }

            // The nodes' sockets say nothing about those of the clients.
            if !were_clients_hit && looked_at_tcp.elapsed() >= LOOK_AT_TCP {
                cluster.members().look_at_tcp();
                looked_at_tcp = Instant::now();
            }

            let mut connected = cluster.cores().nodes();
            if !is_plain || traces.iter().any(|trace| *trace != Trace::Clean) {
                connected.clear();
            }
            failovers.follow(connected, cluster.size(), cluster.members().primaries());

            // A quiet cluster has no core, and the clusters that play sequences are quiet most of the time.
            if known.is_none() {
                cluster.serving().end_of_quiet().await;
            }
            tick(LOOK).await;
        }
    }

    /// Asks for the members at the start and after each change, until the future is dropped.
    pub(super) async fn watch_voters(&self) {
        loop {
            self.cluster.members().discover_voters().await;
            tokio::time::sleep(LOOK_AT_MEMBERS).await;
            self.cluster.members().confirm_voters().await;
        }
    }

    fn trace_of(&self, active: &Injection) -> Trace {
        // A fault on one program leaves a node that only partly works.
        if self.cluster.processes().aim(active.id).is_some() {
            return Trace::Unknown;
        }

        match self.cluster.actions().find(&active.fault) {
            Ok((_, action)) if action.is_plain() => Trace::Visible,
            _ => faults::record(&active.fault).trace,
        }
    }

    fn note_failover(&self, failovers: &mut Failovers) {
        let cluster = &self.cluster;
        let Failovers {
            connected,
            old_leaders,
            lost_leader,
            ..
        } = failovers;

        // All clients may be waiting for the old leader, so a new one counts even before a write.
        let is_new = |leader: NodeId| connected.contains(&leader) && !old_leaders.contains(&leader);
        let is_over = |since: &mut Instant| {
            cluster.members().leader().is_some_and(is_new)
                || cluster.serving().has_written(connected, *since)
        };
        let Some(since) = lost_leader.take_if(is_over) else {
            return;
        };

        note_failover(cluster, since.elapsed());
    }
}

/// Records a failover that has just ended.
pub(crate) fn note_failover(cluster: &Cluster, took: Duration) {
    (cluster.behaviour()).note(|seen| seen.failovers_s.push(took.as_secs_f64()));
    cluster.observe(&Observation::Failover {
        time_ns: cluster.now_ns(),
        duration_ns: nanos(took),
    });
}

impl Failovers {
    /// Takes the present core and leaders of a cluster with `size` nodes.
    fn follow(&mut self, connected: Vec<NodeId>, size: usize, leaders: Vec<NodeId>) {
        let before = std::mem::replace(&mut self.leaders, leaders);
        if connected == self.connected {
            return;
        }

        let was_whole = self.connected.len() == size;
        let has_lost_leader =
            before.is_empty() || before.iter().any(|node| !connected.contains(node));
        self.lost_leader =
            (was_whole && has_lost_leader && !connected.is_empty()).then(Instant::now);
        self.connected = connected;
        self.old_leaders = before;
    }
}
