//! Records whether the crashes of a run could test durability: whether the machine can cut the power, and whether the nodes keep
//! their data on the disks that lose it.

use std::sync::Arc;

use sandbox::{disk, isolation};

use cluster::Cluster;
use cluster::disks::outside::Sampler;
use nemesis::{faults, support};
use records::plan::{Cadence, CrashModel, Plan};
use records::result::not_tested::NotTested;
use records::run::run_end::RunEnd;

/// Starts to look for data outside the disks, if those can lose power. A built-in database has its data where Ordeal puts it,
/// and the program of `ordeal crash` is no node.
pub(super) fn watch(plan: &Plan, cluster: &Arc<Cluster>) -> Option<Sampler> {
    let is_needed = cluster.disks().are_mounted()
        && support::may_cut_power(plan)
        && databases::built_in_of(plan).is_none()
        && !plan.runs_one_program();

    // All episodes of a swarm run the same program, so together they take enough samples.
    let is_episode = plan.stimulus.cadence == Cadence::Deck;
    let rest = if is_episode { 200 } else { 50 };
    is_needed.then(|| Sampler::start(cluster, rest))
}

/// Adds what the power losses of a run and of its crash states have missed.
pub(super) fn conclude(plan: &Plan, cluster: &Cluster, ending: &mut RunEnd) {
    let has_read_writes = plan.has_clients()
        && plan.keeps_writes_through_crash()
        && ending.reads_every_key
        && !ending.interrupted;
    let disks = cluster.disks();

    ending
        .obligations
        .extend(disks.missed_data(has_read_writes));
    ending.not_tested.extend(disks.untested_shared_data());
}

/// Lists power losses as not tested if the kills of a run would be power losses on a machine with FUSE.
pub(super) fn not_tested(plan: &Plan, database: &dyn databases::Database) -> Option<NotTested> {
    let only_kills = support::kills(plan)
        && plan.crash_model() == CrashModel::Process
        && !plan.promised().are_void_under(faults::POWER_LOSS.name)
        && !database.capabilities().loses_power;

    let lacks_disks = only_kills && (!isolation::entered() || disk::problem().is_some());
    lacks_disks.then_some(NotTested::PowerLosses)
}
