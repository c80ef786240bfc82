//! Check whether a fault can act on a database, with this cluster size and these links.

use std::sync::LazyLock;

use sandbox::clock::Clock;
use sandbox::disk;
use sandbox::failpoint::Failpoints;
use sandbox::isolation::{self, Wanted};
use sandbox::links::{LinkBackend, Links};

use super::faults::{self, Fault, healthy_core};
use super::needs::{Facility, Way, way_on, ways};
use cluster::deployment::actions;
use databases::Database;
use records::faults::Capability;
use records::faults::Power;
use records::plan::{CrashModel, Plan};

/// The reason why a fault cannot act in a run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unsupported {
    /// The problem, as a clause: `the fault kill cannot act on etcd`.
    pub what: String,
    /// The reason for the problem, as a clause.
    pub reason: String,
    /// Flag that the user can change instead of the fault.
    pub or_flag: Option<&'static str>,
}

/// Returns the reason why the harness cannot mount disks below the nodes. `None` if it can.
pub fn problem_with_disks(sandbox: Wanted) -> Option<String> {
    match sandbox {
        Wanted::Off => {
            Some("without a sandbox the harness mounts no disks: drop --sandbox off".into())
        }
        Wanted::Auto | Wanted::On => disk::problem_in_sandbox(),
    }
}

/// Returns the reason why this machine allows no packet links. The first call forks, so no thread may run then.
pub fn problem_with_packets() -> Option<String> {
    static PROBLEM: LazyLock<Option<String>> =
        LazyLock::new(|| isolation::problem_with(&Links::problem_with_packets));
    PROBLEM.clone()
}

/// Returns the links of a run without `--links`.
pub fn usual_links(system: &dyn Database, sandbox: Wanted) -> LinkBackend {
    match system.capabilities().links.first() {
        Some(LinkBackend::Packets)
            if sandbox != Wanted::Off && problem_with_packets().is_none() =>
        {
            LinkBackend::Packets
        }
        _ if system.capabilities().problem_with_proxies.is_some() => LinkBackend::None,
        _ => LinkBackend::Proxies,
    }
}

/// Returns whether the harness must mount disks below the nodes: a fault needs them, or a kill means a
/// power loss, which the database cannot simulate by itself.
pub fn needs_disks(plan: &Plan, system: &dyn Database) -> bool {
    let by_disk = |fault| way_on(fault, system.capabilities()).is_some_and(is_by_disk);
    let preloads = system.capabilities().has(Capability::Preload);

    plan.stimulus.crash_states
        || faults_of(plan).any(by_disk)
        || plan
            .named_by("kind")
            .any(|kind| healthy_core::names_disk(kind, preloads))
        || crash_model(plan) == CrashModel::PowerLoss && !system.capabilities().loses_power
}

/// Returns whether a fault of the run takes the power of disks that the harness has mounted.
pub fn disks_lose_power(plan: &Plan, system: &dyn Database) -> bool {
    let by_kill = crash_model(plan) == CrashModel::PowerLoss;
    faults_of(plan).any(|fault| fault.power == Power::Lost) || by_kill && needs_disks(plan, system)
}

/// Returns whether a fault or a crash state of the run simulates a power loss.
pub fn may_cut_power(plan: &Plan) -> bool {
    faults_of(plan).any(|fault| fault.power == Power::Lost)
        || crash_model(plan) == CrashModel::PowerLoss
}

/// Returns whether a fault or a crash state loses unsynced writes if a kill means a power loss.
pub fn kills(plan: &Plan) -> bool {
    plan.stimulus.crash_states || faults_of(plan).any(|fault| fault.power == Power::AsKill)
}

/// Returns the crashes that the run must be able to simulate. Power losses cost time, so only a fault brings them.
pub fn crash_model(plan: &Plan) -> CrashModel {
    match kills(plan) {
        true => plan.crash_model(),
        false => CrashModel::Process,
    }
}

/// Returns whether a fault of the run replaces disks.
pub fn replaces_disks(plan: &Plan) -> bool {
    faults_of(plan).any(|fault| fault.replaces_disks)
}

/// Returns whether a fault of the run may stop a node at a step of its disk.
pub fn sets_traps(plan: &Plan) -> bool {
    faults_of(plan).any(|fault| fault.sets_traps)
}

/// Returns whether a fault of the run has this requirement.
pub fn needs(plan: &Plan, need: Capability) -> bool {
    faults_of(plan).any(|fault| fault.needs == need)
}

fn faults_of(plan: &Plan) -> impl Iterator<Item = &'static Fault> {
    plan.stimulus
        .nemesis
        .iter()
        .filter_map(|name| faults::find(name))
}

fn is_by_disk(way: Way) -> bool {
    way.machine == Some(Facility::Disks)
}

/// Says what runs of this database lack without a sandbox, which disks and packet links need.
pub fn lost_without_sandbox(system: &dyn Database) -> String {
    let links = usual_links(system, Wanted::Off);
    let is_lost = |fault: &Fault| {
        way_on(fault, system.capabilities())
            .is_some_and(|way| is_by_disk(way) || way.links.is_some_and(|needed| needed != links))
    };
    let lost = faults::FAULTS.iter().filter(|fault| is_lost(fault));
    let names: Vec<&str> = lost.map(|fault| fault.name).collect();
    let mut text = format!(
        "Without it, these faults are refused: {}. ",
        names.join(", ")
    );
    if !system.capabilities().loses_power {
        text += "A killed node keeps its unsynced writes. ";
    }
    if links == LinkBackend::Proxies
        && system.capabilities().links.first() == Some(&LinkBackend::Packets)
    {
        text +=
            "Links are proxies, so their faults miss nodes that dial each other's own addresses. ";
    }
    text + "If the harness is killed, detached processes of a node may survive; `ordeal heal` ends them"
}

/// Returns the names of the operator actions that are faults of this database.
pub fn actions(system: &dyn Database) -> Vec<&str> {
    actions::faults(&system.capabilities().actions).collect()
}

/// Checks whether a fault has a way to act in a run, and whether this machine allows that way. `sandbox` is the user's choice
/// whether runs get one.
///
/// # Errors
/// Returns the reason if the fault cannot act.
pub fn check(
    fault: &Fault,
    system: &dyn Database,
    nodes: u16,
    links: LinkBackend,
    sandbox: Wanted,
) -> Result<(), Unsupported> {
    let (problem, on) = match way_in_run(fault, system, nodes, links)?.machine {
        Some(Facility::Disks) => (
            problem_with_disks(sandbox),
            format!(" on {}", system.name()),
        ),
        Some(Facility::Clocks) => (Clock::problem(), String::new()),
        Some(Facility::Tracing) => (Failpoints::problem(), String::new()),
        _ => return Ok(()),
    };
    problem.map_or(Ok(()), |reason| {
        Err(Unsupported {
            what: format!("the fault {} cannot act{on} here", fault.name),
            reason,
            or_flag: None,
        })
    })
}

/// Returns the way in which a fault acts on this database, over these links, in a cluster of `nodes` nodes.
///
/// # Errors
/// Returns the reason if the fault cannot act.
pub fn way_in_run(
    fault: &Fault,
    system: &dyn Database,
    nodes: u16,
    links: LinkBackend,
) -> Result<Way, Unsupported> {
    let name = fault.name;
    if let Some(reason) = fault.unsupported_reason(system.capabilities().layout(nodes).total()) {
        return Err(Unsupported {
            what: format!("the fault {name} makes no sense here"),
            reason,
            or_flag: (nodes < system.capabilities().max_nodes).then_some("--nodes"),
        });
    }
    let mut here = ways(fault);
    here.retain(|way| way.links.is_none_or(|needed| needed == links));
    if here.is_empty() {
        let problem = system.capabilities().problem_with_proxies.clone();
        return Err(Unsupported {
            what: format!("the fault {name} cannot act here"),
            or_flag: problem.is_none().then_some("--links"),
            reason: problem
                .unwrap_or_else(|| format!("it does not act on links that are {}", links.name())),
        });
    }
    if let Some(way) = here.iter().find(|way| way.suits(system.capabilities())) {
        return Ok(*way);
    }
    let or = match way_on(fault, system.capabilities()) {
        Some(way) if way.is_by_packets() => ", or --links packets",
        _ => "",
    };
    Err(Unsupported {
        what: format!("the fault {name} cannot act on {}", system.name()),
        reason: format!("{}{or}", system.capabilities().why_not(fault.needs)),
        or_flag: None,
    })
}
