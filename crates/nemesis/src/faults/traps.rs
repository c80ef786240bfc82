//! Common parts of faults that stop a node at a step of its disk, or fail a request. Kinds that were rarely hit come first.

use std::sync::Arc;
use std::time::Instant;

use sandbox::disk::{DiskCall, Means, Sprung, Step, Trap};

use super::prelude::*;
use cluster::sdk::mixed;

/// Number of crashes at a kind of step after which a trap ignores it for half of its time. So frequent steps, at which
/// nodes soon have crashed often, leave most of the time to the rare ones.
const OFTEN: f64 = 3.0;

/// Share of its time after which a trap takes whatever comes.
pub(super) const LAST_CALL: f64 = 0.9;

/// Draws the number of steps that pass after the wanted one. A rare step often begins a sequence of usual ones.
pub(super) fn draw_skip(rng: &mut StdRng) -> u32 {
    rng.random_range(0..12_u32).saturating_sub(4)
}

/// Draws a number from 0 to 1 for the thing with this name. Threads ask in any order, so they cannot share a generator.
pub(super) fn lot(seed: u32, name: &str) -> f64 {
    mixed(seed.into(), name) as f64 / u64::MAX as f64
}

/// Decides whether a trap takes an event of this kind, which has come `times` times and was hit `hits` times. `waited` is
/// the share of the trap's time that is over.
pub(super) fn is_chosen(seed: u32, kind: &str, times: u32, hits: u32, waited: f64) -> bool {
    let hits = f64::from(hits);
    let is_due = waited >= 0.8 * hits / (hits + OFTEN);

    // So each kind has the same chance in a given time, however frequent it is. And a trap can get past the first
    // steps of a rare sequence, which is over too soon for the time to matter.
    let chance = 1.0 / (f64::from(times) * (1.0 + hits.min(OFTEN)));
    waited >= LAST_CALL || (is_due && lot(seed, &format!("{kind} {times}")) < chance)
}

/// Returns a choice of steps for a trap that waits for at most `time`. `phase` says what the nodes do meanwhile,
/// such as `recovery`. The same step counts as another one in each phase.
pub(super) fn rare_steps(
    cluster: &Cluster,
    phase: &'static str,
    time: Duration,
    seed: u32,
) -> impl Fn(&Step) -> bool + use<> {
    let (behaviour, began) = (cluster.behaviour().clone(), Instant::now());
    move |step| {
        let kind = step.kind.to_string();
        let crashes = behaviour.crashes_at(&format!("{phase}: {kind}"));
        let waited = began
            .elapsed()
            .div_duration_f64(time.max(Duration::from_nanos(1)));
        is_chosen(seed, &kind, step.times, crashes, waited)
    }
}

/// Returns a choice of steps that gives each kind its error in turn. A kind without an error is taken at once. A kind with more
/// errors must wait longer, because a kind with fewer errors may still come. With `prefers_sync`, other calls wait longer too.
pub(super) fn least_failed_steps(
    cluster: &Cluster,
    phase: &'static str,
    time: Duration,
    prefers_sync: bool,
) -> impl Fn(&Step) -> bool + use<> {
    let behaviour = cluster.behaviour().clone();
    let began = Instant::now();
    move |step| {
        let mut errors = f64::from(behaviour.crashes_at(&format!("{phase}: {}", step.kind)));
        if prefers_sync && step.kind.call != DiskCall::Sync {
            errors += OFTEN;
        }
        began.elapsed() >= time.mul_f64(LAST_CALL * errors / (errors + OFTEN))
    }
}

/// Sets a trap on the disks of some nodes.
pub(super) fn arm(cluster: &Cluster, fault: &Active, nodes: &[NodeId], trap: Trap) {
    let trap = Arc::new(trap);
    for node in nodes {
        cluster
            .disks()
            .of(*node)
            .arm(fault.id, Some((node.0, trap.clone())));
    }
}

/// Returns the trap of a fault.
pub(super) fn of(cluster: &Cluster, fault: &Active) -> Option<Arc<Trap>> {
    let mut nodes = fault
        .targets
        .iter()
        .filter(|_| cluster.disks().are_mounted());
    nodes.find_map(|node| cluster.disks().of(*node).trap(fault.id))
}

/// Removes the trap of a fault. If it has stopped a disk, that node loses power, and stays down until it is revived.
///
/// # Errors
/// The node cannot be killed, or its files cannot be changed.
pub(super) fn finish(
    cluster: &Cluster,
    fault: &Active,
    phase: &str,
) -> Result<Option<Sprung>, String> {
    let Some(trap) = of(cluster, fault) else {
        return Ok(None);
    };
    let (sprung, mut crashed) = (trap.disarm(), Ok(()));
    if let Some(sprung) = &sprung {
        let (node, key) = (
            NodeId(sprung.disk),
            format!("{phase}: {}", sprung.wanted.kind),
        );
        cluster
            .behaviour()
            .note(|seen| *seen.kinds.crashes.entry(key).or_default() += 1);
        if sprung.means != Means::Error {
            fault.step_log(cluster).begin_kill(&[node]);
            crashed = (cluster.processes().kill(fault.id, node))
                .and_then(|_| cluster.disks().lose_power(fault.id, node, None));
            fault.step_log(cluster).note_power_loss(node);
        }
    }
    for node in &fault.targets {
        cluster.disks().of(*node).arm(fault.id, None);
    }
    crashed.map(|()| sprung)
}

/// Describes what happened: `n2 lost power right before "sync wal-7", 2 steps later than "rename meta after write"`.
pub(super) fn in_words(sprung: &Sprung) -> String {
    let (step, skip) = sprung.place();
    let what = match sprung.means {
        Means::Before => "lost power right before",
        Means::After => "lost power right after",
        Means::Error => "got EIO from",
    };
    let (node, wanted) = (NodeId(sprung.disk), &step.kind);
    let (call, path) = (sprung.at.kind.call, sprung.at.path.display());
    match skip {
        0 => format!("{node} {what} \"{wanted}\""),
        1 => format!("{node} {what} \"{call} {path}\", 1 step later than \"{wanted}\""),
        _ => format!("{node} {what} \"{call} {path}\", {skip} steps later than \"{wanted}\""),
    }
}
