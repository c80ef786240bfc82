//! The first phase: starts all nodes, on old data if the plan has any.

use sandbox::process::own_cpu_time;
use tokio::task::JoinSet;

use super::Testbed;
use crate::run::old_data::OldKeys;
use crate::run::{failed_start, start};
use cluster::deployment::Reports;
use console::counts::counted;
use console::exit::Error;
use records::plan::Plan;

/// Starts all nodes and waits for the first leader. If the disks cannot be recorded for crash states, returns the reason.
///
/// # Errors
/// The cluster did not start. The run then has its `verdict.json` already.
pub(super) async fn run(
    testbed: Testbed<'_>,
    supervisor: &mut JoinSet<()>,
    old_keys: Option<&OldKeys<'_>>,
) -> Result<Option<String>, Error> {
    let Testbed {
        plan,
        cluster,
        progress,
        stop,
        ..
    } = testbed;
    if plan.layout().has_several() {
        progress.say(&format!("the services are {}", plan.layout()));
    }

    // A power loss must not take the files with which the nodes begin.
    for node in cluster.nodes() {
        cluster.disks().settle(node);
    }

    // The loading of old data would fill the recording, and is in no history.
    let mut unrecorded = old_keys
        .is_none()
        .then(|| begin_recording(testbed))
        .flatten();

    let start = start_measured(testbed, supervisor);
    let started = match old_keys {
        None => start.await,
        Some(old_keys) => tokio::select! {
            biased;
            () = stop.interruption() => Err(start::interrupted()),
            started = old_keys.start_with(start, progress) => started,
        },
    };
    if let Err(error) = started {
        return Err(failed_start::record(testbed, error).await);
    }

    for node in cluster.nodes() {
        cluster.disks().set_up_done(node, old_keys.is_some());
    }
    if old_keys.is_some() {
        unrecorded = begin_recording(testbed);
    }
    if let Some(recording) = cluster.recording() {
        recording.mark_ready();
    }
    announce(testbed);
    Ok(unrecorded)
}

/// Returns the reason if that fails.
fn begin_recording(Testbed { plan, cluster, .. }: Testbed<'_>) -> Option<String> {
    let begin = || tokio::task::block_in_place(|| cluster.begin_recording(plan));
    plan.stimulus.crash_states.then(begin)?.err()
}

/// Starts the nodes, and notes what that has cost.
async fn start_measured(testbed: Testbed<'_>, supervisor: &mut JoinSet<()>) -> Result<(), Error> {
    let cluster = testbed.cluster;
    let stopped = testbed.stop.sender.subscribe();
    let within = testbed.plan.limits().start();
    start::start(cluster, supervisor, stopped, Some(testbed.progress), within).await?;

    let elapsed = cluster.began().elapsed();
    let start_time = elapsed.saturating_sub(cluster.reading_time());
    let cpu_time = own_cpu_time();
    let lacks_roles = cluster.reports() == Reports::Nothing;
    cluster.behaviour().note(|seen| {
        seen.lacks_roles = lacks_roles;
        seen.start_s += start_time.as_secs_f64();
        seen.start_cpu_s = cpu_time.as_secs_f64();
    });
    Ok(())
}

fn announce(testbed: Testbed<'_>) {
    let Testbed { plan, cluster, .. } = testbed;
    let verb = if plan.stimulus.nodes == 1 {
        "is"
    } else {
        "are"
    };
    let leadership = match cluster.members().leader() {
        Some(leader) => format!(", {leader} leads"),
        None if cluster.reports() != Reports::Nothing => ", no leader yet".into(),
        None if aims_at_leader(plan) => {
            ", no leader is known, so faults on the leader choose a random node".into()
        }
        None => String::new(),
    };

    testbed.progress.say(&format!(
        "{} of {} {verb} up{leadership}; run directory {}",
        counted(plan.stimulus.nodes, "node"),
        plan.target.system,
        testbed.directory.display()
    ));
}

/// Returns true if the user has aimed a fault at the leader. Other users of a database without a leader need no warning.
fn aims_at_leader(plan: &Plan) -> bool {
    let scheduled = plan.stimulus.schedule.iter().map(|fault| &fault.spec);
    let mut specs = plan.stimulus.specs.iter().chain(scheduled);

    plan.stimulus.nodes > 1 && specs.any(|spec| spec.to_string().contains("leader"))
}
