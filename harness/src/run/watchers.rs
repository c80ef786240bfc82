//! Records what happens apart from the clients' operations: status, logs and messages of the nodes,
//! and stalls of the harness itself.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sandbox::descriptors;
use sandbox::process::Thread;
use tokio::task::JoinSet;

use cluster::Cluster;
use cluster::health::monitor;
use cluster::members::actions;
use cluster::os::beat::tick;
use cluster::os::host_info;
use cluster::os::scheduling_gaps::{self, Trouble};
use console::exit::{self, Error};
use records::Lines;
use records::run::observation::Observation;
use stdx::clock::nanos;

/// Tasks that watch a run. They end when this is dropped.
pub struct Watchers {
    of_statuses: JoinSet<()>,
    of_nodes: JoinSet<()>,
    _of_long_logs: JoinSet<()>,
    messages: Arc<Lines>,
    of_harness: Option<scheduling_gaps::Watch>,
}

impl Watchers {
    /// Starts to watch a cluster. `folder` is the run folder.
    ///
    /// # Errors
    /// A file cannot be created (exit code 73), or a thread cannot be started (70).
    pub fn start(
        cluster: &Arc<Cluster>,
        folder: &Path,
        status_interval: Duration,
    ) -> Result<Watchers, Error> {
        let messages = Arc::new(Lines::create(folder.join(records::MESSAGES))?);
        let asks = cluster
            .nodes()
            .into_iter()
            .map(|node| monitor::ask(cluster.clone(), node, status_interval));
        let of_statuses = JoinSet::from_iter(asks);

        let mut of_nodes = JoinSet::new();
        of_nodes.spawn(monitor::read(cluster.clone()));
        of_nodes.spawn(watch_own_disks(cluster.clone()));
        of_nodes.spawn(actions::tend(cluster.clone()));
        of_nodes.spawn(write_messages(cluster.clone(), messages.clone()));

        Ok(Watchers {
            of_statuses,
            of_nodes,
            _of_long_logs: JoinSet::from_iter([monitor::trim_logs(cluster.clone())]),
            messages,
            of_harness: Some(watch_stalls(cluster)?),
        })
    }

    /// Asks no node for its status any more.
    pub fn stop_asking(&mut self) {
        self.of_statuses.abort_all();
    }

    /// Records the last log lines and messages, and then leaves the nodes alone. Their logs still keep to their size limit.
    pub async fn stop_recording(&mut self) {
        tokio::time::sleep(LISTEN_RARELY + monitor::READ_EVERY).await;
        self.stop_asking();
        self.of_nodes.abort_all();
        self.of_harness = None;
    }

    /// Waits until the nodes' last log lines are read, because they are evidence
    /// too. Then stops watching.
    ///
    /// # Errors
    /// A message could not be recorded: exit code 73.
    pub async fn finish(mut self) -> Result<(), Error> {
        self.stop_recording().await;
        self.messages.check()
    }
}

/// Interval at which messages are fetched from busy links. A link remembers only its last 512 messages.
const LISTEN_EVERY: Duration = Duration::from_millis(50);
/// The same while each link carries few messages, and a batch costs more than its messages do.
const LISTEN_RARELY: Duration = Duration::from_millis(200);
const FEW_MESSAGES: usize = 25;

/// Records the messages between nodes until the task is aborted.
async fn write_messages(cluster: Arc<Cluster>, lines: Arc<Lines>) {
    let mut known = std::collections::BTreeMap::new();
    loop {
        let mut interval = LISTEN_RARELY;
        for batch in cluster.links().messages(&mut known) {
            lines.append(&batch);
            if batch.t.len() > FEW_MESSAGES {
                interval = LISTEN_EVERY;
            }
        }
        tick(interval).await;
    }
}

/// Records when the machine's own disks hold programs up. A leader whose sync hangs there rightly steps down.
async fn watch_own_disks(cluster: Arc<Cluster>) {
    const EVERY: Duration = Duration::from_millis(200);
    const BUSY_SHARE: f64 = 0.9;

    let mut last_ns = cluster.now_ns();
    let Some(mut waited) = host_info::waited_for_disks() else {
        return;
    };

    loop {
        tick(EVERY).await;
        let time_ns = cluster.now_ns();
        let duration_ns = time_ns - std::mem::replace(&mut last_ns, time_ns);

        let before = waited;
        waited = host_info::waited_for_disks().unwrap_or(before);
        if nanos(waited.saturating_sub(before).div_f64(BUSY_SHARE)) > duration_ns
            && waits_for_disk(&cluster)
        {
            let duration = Duration::from_nanos(duration_ns);
            cluster.cores().note_starved(duration);
            cluster.observe(&Observation::BusyDisk {
                time_ns,
                duration_ns,
            });
        }
    }
}

/// Returns true if the harness or a node is among the programs that wait. The waits of other programs prove nothing.
fn waits_for_disk(cluster: &Cluster) -> bool {
    let of_nodes = threads_of_nodes(cluster).into_iter().flatten();
    let mut threads = of_nodes.chain(Thread::all_of(std::process::id()));
    threads.any(|thread| thread.is_blocked)
}

fn threads_of_nodes(cluster: &Cluster) -> Vec<Vec<Thread>> {
    let nodes = cluster.nodes().into_iter();
    nodes
        .map(|node| cluster.processes().threads(node))
        .collect()
}

/// Records when the harness or a node was not scheduled, or the harness had no file descriptor left.
fn watch_stalls(cluster: &Arc<Cluster>) -> Result<scheduling_gaps::Watch, Error> {
    // Use a weak reference, so that the thread does not keep the cluster alive after the run.
    let cluster = Arc::downgrade(cluster);
    let watched = cluster.clone();
    let threads = move || {
        watched
            .upgrade()
            .as_deref()
            .map_or(Vec::new(), threads_of_nodes)
    };
    let tell = move |trouble: Trouble| {
        let Some(cluster) = cluster.upgrade() else {
            return;
        };
        if let Trouble::Stall(period) | Trouble::Overload(period) = trouble {
            cluster.cores().note_starved(period.duration);
        }

        let since = |moment: Instant| nanos(moment.saturating_duration_since(cluster.began()));
        cluster.observe(&match trouble {
            Trouble::Stall(stall) => Observation::Stall {
                time_ns: since(stall.ended),
                duration_ns: nanos(stall.duration),
            },
            Trouble::Overload(period) => Observation::Overload {
                time_ns: since(period.ended),
                duration_ns: nanos(period.duration),
            },
            Trouble::Crowded(period) => Observation::Crowded {
                time_ns: since(period.ended),
                duration_ns: nanos(period.duration),
            },
            Trouble::NoDescriptors(at) => Observation::OutOfDescriptors {
                time_ns: since(at),
                limit: descriptors::limit(),
            },
        });
    };
    scheduling_gaps::Watch::start(scheduling_gaps::WORTH_REPORTING, threads, tell)
        .map_err(|error| Error::new(exit::INTERNAL, format!("cannot start a thread: {error}")))
}
