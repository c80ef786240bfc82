//! Common parts of faults that end processes: when the nodes restart, and how long they were down.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use sandbox::disk::Loss;

use super::prelude::*;
use super::settings::draw_time;
use cluster::Tally;
use console::counts::counted;
use records::run::observation::Harm;

/// Signal that ends a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum How {
    /// SIGKILL.
    Kill,
    /// SIGKILL, and what the process has not synced is lost if the harness has mounted its disk.
    PowerLoss,
    /// SIGTERM. The process gets time to shut down.
    Term,
}

impl How {
    /// Returns how a kill ends a node. With a disk of the harness, a kill can take the power of any program.
    pub(super) fn kill(means: CrashModel) -> How {
        match means {
            CrashModel::PowerLoss => How::PowerLoss,
            CrashModel::Process => How::Kill,
        }
    }
}

/// Returns what a kill stands for.
pub(super) fn means(view: &View) -> CrashModel {
    match view.kill_is_power_loss {
        true => CrashModel::PowerLoss,
        false => CrashModel::Process,
    }
}

/// Time for a process to log an error and end after the kernel refused it a resource. It is long
/// enough for a busy machine.
pub const LAST_WORDS: Duration = Duration::from_millis(500);
/// Time limit for a process to end after SIGTERM.
const TERM_WITHIN: Duration = Duration::from_secs(5);

word_enum! {
    /// When nodes that have ended come back.
    enum Restart {
        Heal = "heal",
        AtOnce = "at-once",
    }
}

/// Times after which nodes restart if the user chooses none.
const SOON: RangeInclusive<Duration> = Duration::from_millis(5)..=Duration::from_millis(400);

pub(super) const RESTART: Setting = Setting::new("restart", Kind::WordsOrTime(Restart::WORDS), "")
    .about("when they come back: at the heal, at once, after a time");

/// The setting `hang`: how long syncs do not return before a power loss.
pub(super) const HANG: Setting = Setting::new("hang", Kind::Time, "")
    .about("how long no sync of them returns before they lose power");

/// Draws the time from the end of the nodes to their restart. `None` if they restart at the heal.
pub(super) fn restart(view: &View, settings: &Settings, rng: &mut StdRng) -> Option<Duration> {
    let often = if view.leader_aware && !view.limits.is_slow() {
        70
    } else {
        20
    };
    let drawn = weighted(
        &[
            (Some(Restart::Heal), 90 - often),
            (Some(Restart::AtOnce), 10),
            (None, often),
        ],
        rng,
    );
    if let Some(time) = settings.time("restart", rng) {
        return Some(time);
    }
    match settings.word("restart").or(drawn) {
        Some(Restart::Heal) => None,
        Some(Restart::AtOnce) => Some(Duration::ZERO),
        None => Some(draw_time(&SOON, rng)),
    }
}

/// Describes the restart: `, restarted after 20 ms`. Empty if the nodes restart at the heal.
pub(super) fn restarted(restart: Option<Duration>) -> String {
    match restart {
        Some(Duration::ZERO) => ", restarted at once".into(),
        Some(after) => format!(", restarted after {:.0} ms", Millis::of(after).0),
        None => String::new(),
    }
}

/// What faults had done to each target before this one.
pub(super) type Tallies = BTreeMap<NodeId, Tally>;

/// Records the tallies of the targets before the fault, for [`since`].
pub(super) fn before(cluster: &Cluster, fault: &Active) -> Tallies {
    let tally = |node: &NodeId| (*node, cluster.processes().tally(*node));
    fault.targets.iter().map(tally).collect()
}

/// Returns what happened to each target since [`before`].
pub(super) fn since(cluster: &Cluster, before: &Tallies) -> Vec<Tally> {
    let one = |(node, earlier): (&NodeId, &Tally)| cluster.processes().tally(*node) - *earlier;
    before.iter().map(one).collect()
}

/// Short time in which disks that hung work again, before the power fails.
#[derive(Clone, Copy, Debug)]
pub(super) struct CatchUp {
    /// Its length. Usually one or two syncs return.
    pub(super) lasts: Duration,
    /// True if the disks then hang once more. A node that wrongly counts its newest writes as synced acknowledges
    /// them now, and loses them.
    pub(super) hangs_again: bool,
}

/// Lets no sync of these nodes return for the drawn time, so that they have something to lose when the power fails. A
/// correct database acknowledges no write meanwhile that needs them.
///
/// With `catch_up` their disks go on for a moment, so that the power loss interrupts nodes that catch up. Otherwise
/// they go on after [`end`].
pub(super) async fn hang(
    cluster: &Cluster,
    fault: &Active,
    nodes: &[NodeId],
    lasts: Duration,
    catch_up: Option<CatchUp>,
) {
    if lasts.is_zero() {
        return;
    }
    fault
        .step_log(cluster)
        .begin_harm(Harm::DiskStall, nodes, "kept from syncing");
    let stop_syncs = async || {
        for node in nodes {
            cluster.disks().hang(fault.id, *node, true);
        }
        tokio::time::sleep(lasts).await;
    };
    stop_syncs().await;
    if let Some(catch_up) = catch_up {
        go_on(cluster, fault, nodes);
        pause(catch_up.lasts).await;
        if catch_up.hangs_again {
            stop_syncs().await;
        }
    }
}

/// Ends [`hang`], if the fault is over before its power loss.
pub(super) fn go_on(cluster: &Cluster, fault: &Active, nodes: &[NodeId]) {
    for node in nodes {
        cluster.disks().hang(fault.id, *node, false);
    }
}

/// Ends one node, and takes what it had not synced if that is the fault. Without a `loss`, the disk draws one.
pub(super) async fn end(
    cluster: &Cluster,
    fault: &Active,
    node: NodeId,
    how: How,
    loss: Option<Loss>,
) -> Result<(), String> {
    take_down(cluster, fault.id, node, how).await?;
    if how != How::PowerLoss {
        return Ok(());
    }
    cluster.disks().lose_power(fault.id, node, loss)?;
    cluster.disks().hang(fault.id, node, false);
    fault.step_log(cluster).note_power_loss(node);
    Ok(())
}

/// Ends one node, and keeps it down until it is revived. Returns false if it was not running.
pub(super) async fn take_down(
    cluster: &Cluster,
    owner: u64,
    node: NodeId,
    how: How,
) -> Result<bool, String> {
    match how {
        How::Kill | How::PowerLoss => cluster.processes().kill(owner, node),
        How::Term => cluster.processes().term(owner, node, TERM_WITHIN).await,
    }
}

/// Describes that a node has ended on its files, and why. `None` if it runs.
pub(super) fn refusal(cluster: &Cluster, node: NodeId) -> Option<String> {
    if cluster.processes().is_running(node) {
        return None;
    }

    let line = cluster.processes().last_line(node);
    Some(match line.filter(|line| !line.is_empty()) {
        Some(line) => format!("{node} ended: {line}"),
        None => format!("{node} ended"),
    })
}

/// Sleeps for `duration`. Returns at once if it is zero.
pub(super) async fn pause(duration: Duration) {
    if !duration.is_zero() {
        tokio::time::sleep(duration).await;
    }
}

/// Keeps a dead leader down until another node leads, if the fault is planned for that. With a slow failover it would
/// otherwise always be back first, and no successor would have to deal with what it left half done.
pub(super) async fn wait_for_successor(cluster: &Cluster, fault: &Active, node: NodeId) {
    let (began, peers) = (
        std::time::Instant::now(),
        cluster.addresses().layout().peers_of(node),
    );
    while began.elapsed() < fault.outlasts
        && peers.len() > 1
        && !cluster.processes().is_running(node)
        && cluster.members().leader_among(&peers).is_none()
        && !cluster.serving().has_written(&peers, began)
        && !cluster.serving().is_stopped()
    {
        pause(super::stage::LOOK).await;
    }
}

/// Restarts all targets, unless another fault keeps them down.
pub(super) fn revive(cluster: &Cluster, fault: &Active) -> Result<(), String> {
    let problems: Vec<String> = fault
        .targets
        .iter()
        .filter_map(|node| cluster.processes().revive(fault.id, *node).err())
        .collect();
    if problems.is_empty() {
        Ok(())
    } else {
        Err(problems.join("; "))
    }
}

/// Restarts all targets. Returns the effect in words.
pub(super) async fn heal(cluster: &Cluster, fault: &Active, before: &Tallies) -> Healed {
    go_on(cluster, fault, &fault.targets);
    // Wait for nodes that are still shutting down. The restart would skip them, because they still
    // run.
    let mut slow = Ok(());
    for &node in &fault.targets {
        slow = slow.and(
            cluster
                .processes()
                .finish(fault.id, node, TERM_WITHIN)
                .await,
        );
    }
    revive(cluster, fault)?;
    slow?;
    let tallies = since(cluster, before);
    if cluster.processes().aim(fault.id).is_some() {
        // Another program may start it again, so the time for which it was down is unknown.
        let nodes = tallies.iter().filter(|tally| tally.ends > 0).count();
        return Ok(
            (nodes > 0).then(|| format!("{nodes} of {} ended", counted(cluster.size(), "node")))
        );
    }
    Ok(effect(cluster, &tallies))
}

/// Describes how many nodes were down, and for how long. `None` if none was down.
pub(super) fn effect(cluster: &Cluster, tallies: &[Tally]) -> Option<String> {
    let nodes = tallies.iter().filter(|tally| tally.ends > 0).count();
    let ends: u64 = tallies.iter().map(|tally| tally.ends).sum();
    let longest = tallies.iter().map(|tally| tally.down_ns).max().unwrap_or(0) as f64 / 1e9;
    let times = if ends > nodes as u64 {
        format!(" in {ends} ends")
    } else {
        String::new()
    };
    let forced = match tallies
        .iter()
        .filter(|tally| tally.forced_stops > 0)
        .count()
    {
        0 => String::new(),
        count => format!("; {count} killed at the end of the grace period"),
    };
    (ends > 0).then(|| {
        format!(
            "{nodes} of {} down for {longest:.2} s{times}{forced}",
            counted(cluster.size(), "node")
        )
    })
}
