//! Start of a cluster: waits until it is ready, and says for what it waits.

use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::run::progress::Progress;
use cluster::Cluster;
use cluster::deployment::Reports;
use cluster::health::recovery;
use console::exit::{Error, RunVerdict};
use records::plan::layout::Group;

/// Time between two looks at the steps at which nodes wait.
const LOOK_EVERY: Duration = Duration::from_secs(3);
/// Time after which the same steps are named again.
const REPEAT_AFTER: Duration = Duration::from_secs(15);

/// Starts all nodes. Waits until all answer and one leads, for at most `within`.
///
/// # Errors
/// A node ends, the time is up, or the user interrupts the run.
pub(super) async fn start(
    cluster: &Arc<Cluster>,
    supervisor: &mut JoinSet<()>,
    mut stopped: watch::Receiver<bool>,
    progress: Option<&Progress>,
    within: Duration,
) -> Result<(), Error> {
    let is_due = |node: &_| !cluster.deployment().node_profile(*node).lifecycle.waits;
    for node in cluster.nodes().into_iter().filter(is_due) {
        cluster
            .processes()
            .start(node)
            .map_err(|problem| Error::new(RunVerdict::NodeFailed, problem))?;
    }
    if let Some(supervision) = cluster.protocols().supervision {
        supervisor.spawn(supervision.supervise(cluster.clone()));
    }
    tokio::select! {
        ready = until_ready(cluster, within) => ready,
        never = say_waits(cluster, progress) => never,
        _ = stopped.wait_for(|stop| *stop) => Err(interrupted()),
    }
}

pub(super) fn interrupted() -> Error {
    Error::new(
        RunVerdict::Unknown,
        "interrupted before anything happened: nothing to check",
    )
}

/// Explains why the cluster can never become ready. `None` if it still may.
pub(super) fn obstacle(cluster: &Cluster) -> Option<String> {
    cluster.protocols().supervision?.obstacle()
}

async fn until_ready(cluster: &Cluster, within: Duration) -> Result<(), Error> {
    let began = Instant::now();
    let failed = |text: String| Err(Error::new(cluster.profile().verdict_of_failed_start, text));
    let is_ready = |group: &Group| match cluster.reports_of(group.nodes[0]) {
        // A primary leads long before its standbys have their first copy of the data.
        reports @ (Reports::Nothing | Reports::Leader | Reports::Position) => {
            let statuses = cluster.members().statuses_among(&group.nodes, began);
            recovery::missing(&group.nodes, &statuses, reports).is_none()
        }
        Reports::Log => cluster.members().leader_among(&group.nodes).is_some(),
    };
    let jobs = cluster
        .addresses()
        .layout()
        .nodes_where(|service| service.once);
    let has_begun = |node: &_| match jobs.contains(node) {
        true => cluster.processes().has_completed(*node),
        false => cluster.processes().has_started(*node),
    };
    while !(cluster.groups().iter().all(is_ready)
        && cluster.nodes().iter().all(has_begun)
        && for_setup(cluster).is_none())
    {
        if cluster.diagnosis().first_crash().is_some() {
            return failed("the cluster did not start".into());
        }
        if let Some(obstacle) = obstacle(cluster) {
            return failed(obstacle);
        }
        if began.elapsed() > within + cluster.reading_time() {
            let within = within.as_secs();
            let text = format!("the cluster was not ready within {within} s of the start");
            return failed(match for_leader(cluster).or_else(|| for_setup(cluster)) {
                Some(step) => format!("{text}: it waited for {step}"),
                None => text,
            });
        }
        // Most copies are ready within a few milliseconds.
        let pause =
            (began.elapsed() / 10).clamp(Duration::from_millis(1), Duration::from_millis(5));
        tokio::time::sleep(pause).await;
    }
    for node in cluster.nodes() {
        let runs = cluster
            .processes()
            .runs_expected(node, "--binary", || began.elapsed() > within);
        runs.await
            .map_err(|problem| Error::new(RunVerdict::Unknown, problem))?;
    }
    cluster.processes().started_all();
    Ok(())
}

/// Describes the wait for the setup record. `None` if it has come, or is not needed.
fn for_setup(cluster: &Cluster) -> Option<String> {
    let is_awaited = cluster.protocols().suite?.awaits_setup() && !cluster.sdk()?.is_set_up();
    let step = "the setup record, which no program has written \
                (commands.wait_for_setup = false does without it)";
    is_awaited.then(|| step.into())
}

/// Describes the wait for a leader. `None` if no node has come so far.
fn for_leader(cluster: &Cluster) -> Option<String> {
    (cluster.groups().iter()).find_map(|group| for_leader_of(cluster, group))
}

fn for_leader_of(cluster: &Cluster, Group { nodes, .. }: &Group) -> Option<String> {
    let statuses = cluster.members().statuses_among(nodes, cluster.began());
    let roles = (statuses.iter()).map(|(node, status)| format!("{node} says {}", status.role));
    let roles = roles.collect::<Vec<_>>().join(", ");
    let lacks_one = cluster.reports_of(nodes[0]) != Reports::Nothing
        && cluster.members().leader_among(nodes).is_none();
    (lacks_one && !statuses.is_empty())
        .then(|| format!("a leader, but {roles} (a system file says in [leader] how to find it)"))
}

/// Names the steps at which the start waits, whenever they change. Never returns.
async fn say_waits(cluster: &Cluster, progress: Option<&Progress>) -> Result<(), Error> {
    let Some(progress) = progress else {
        return std::future::pending().await;
    };
    let began = Instant::now();
    let mut said = (String::new(), began);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let mut steps: Vec<(String, String)> = Vec::new();
        for (node, step) in cluster.diagnosis().waits(cluster.began()).await {
            let node = cluster.addresses().layout().label(node);
            match steps.iter_mut().find(|(_, known)| *known == step) {
                Some((nodes, _)) => *nodes += &format!(", {node}"),
                None => steps.push((node, step)),
            }
        }
        let steps = (steps.iter()).map(|(nodes, step)| format!("on {nodes} for {step}"));
        let leader = for_leader(cluster)
            .or_else(|| for_setup(cluster))
            .map(|step| format!("for {step}"));
        let text = steps.chain(leader).collect::<Vec<_>>().join("; ");
        if !text.is_empty() && (text != said.0 || said.1.elapsed() >= REPEAT_AFTER) {
            let seconds = began.elapsed().as_secs();
            progress.say(&format!("after {seconds} s the start waits {text}"));
            said = (text, Instant::now());
        }
    }
}
