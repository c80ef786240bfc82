//! `--nemesis swarm`: finds out what the swarm can draw, and which flags have no effect with it.

use sandbox::isolation::Wanted;

use crate::commands::args::effect::Given;
use crate::commands::args::{RunArgs, usage};
use console::exit::Error;
use databases::Database;
use nemesis::faults::Parse as _;
use nemesis::faults::{FaultSpec, View, record, survivable};
use nemesis::support;
use nemesis::swarm::{self, Swarm};
use records::faults::Capability;
use records::faults::Power;
use records::plan::{CrashModel, Plan};

/// Cluster sizes of other databases. An even size has quorums of its own.
const SIZES: [u16; 7] = [3, 3, 3, 3, 4, 5, 1];

/// Returns true if the user asked for the swarm.
///
/// # Errors
/// Other faults stand beside it: exit code 64.
pub fn is_wanted(nemesis: &str) -> Result<bool, Error> {
    let mut names = nemesis.split(',').map(str::trim);
    match names.any(|name| name == swarm::NAME) {
        true if nemesis.contains(',') => Err(usage(
            "--nemesis swarm picks its faults itself: drop the others",
        )),
        wanted => Ok(wanted),
    }
}

/// Returns the swarm that the flags ask for. `None` if they ask for none.
///
/// # Errors
/// A flag contradicts it: exit code 64.
pub fn of(
    args: &RunArgs,
    given: &Given,
    plan: &Plan,
    system: &dyn Database,
    sandbox: Wanted,
    in_all_modes: bool,
) -> Result<Option<Swarm>, Error> {
    if args.schedule.is_some() || !is_wanted(&args.nemesis)? {
        return Ok(None);
    }
    if in_all_modes {
        let text =
            "`ordeal modes` repeats one plan, and --nemesis swarm runs many: name the faults";
        return Err(usage(text));
    }
    if args.repeat > 1 {
        let text = "--repeat repeats one plan, and --nemesis swarm runs many: give more --time in its place";
        return Err(usage(text));
    }
    if args.live.is_some() {
        let text =
            "--live shows one run, and --nemesis swarm does many: name the faults, or drop --live";
        return Err(usage(text));
    }
    let can = system.capabilities();
    let is_fixed = given.has("nodes") || !plan.layout().is_resizable();
    let mut sizes = match (is_fixed, can.white_box, can.usual_nodes) {
        (true, ..) => vec![args.nodes],
        (false, Some(white_box), _) => white_box.sizes(),
        // Commands may count on the nodes that the file names.
        (false, None, Some(_)) if plan.stimulus.commands.is_some() => vec![args.nodes],
        (false, None, Some(_)) => vec![args.nodes, 1],
        (false, None, None) => SIZES.map(|size| size.min(can.max_nodes)).into(),
    };
    sizes.retain(|size| *size >= can.min_nodes);
    if sizes.is_empty() {
        sizes.push(args.nodes);
    }
    // Some faults need more nodes than others. The swarm looks at the size that it has drawn.
    let largest = sizes.iter().copied().max().unwrap_or(args.nodes);
    let acts = |name: &&str| {
        let fault = nemesis::faults::find(name);
        fault.is_some_and(|fault| {
            support::check(fault, system, largest, plan.target.links, sandbox).is_ok()
        })
    };
    let faults = survivable().map(|fault| fault.name).filter(acts);
    let faults = faults.chain(support::actions(system));
    // The steps of a scenario wait for acknowledged writes.
    let awaits_writes = |name: &&str| !record(name).scenarios.is_empty();
    let faults = faults.filter(|name| plan.has_clients() || !awaits_writes(name));
    // A database that needs all its nodes has no core.
    let faults = faults.filter(|name| plan.serves_with_majority() || !record(name).comes_last);
    // Commands on a node use its links, and not those of the clients.
    let mut commands = can.templates.iter().flat_map(|template| &template.commands);
    let has_client_host = plan.has_clients() || commands.any(|command| command.services.is_empty());
    let faults = faults.filter(|name| has_client_host || record(name).needs != Capability::Clients);
    let promises = plan.promised();
    let is_void = |name: &str| promises.are_void_under(name);
    let faults = faults.filter(|name| !is_void(name));
    // Many databases trust their files, so damage needs a promise.
    let detects_damage = !promises.detects_damage_in.is_empty();
    let faults = faults.filter(|name| detects_damage || !record(name).leaves_damage);
    // The user or the file has ruled out power losses, so no fault that always is one may bring them back.
    let is_chosen = given.has("crash-model") || is_void(nemesis::faults::POWER_LOSS.name);
    let keeps_power = is_chosen && plan.contract.crash_model == CrashModel::Process;
    let faults = faults.filter(|name| !keeps_power || record(name).power != Power::Lost);
    let view = View {
        promises: promises.clone(),
        most_down: plan.stimulus.most_down,
        ..View::of(can, largest)
    };
    let faults = faults.filter(|name| FaultSpec::plain(name).can_aim(&view));
    let workloads = system.capabilities().workloads();
    let swarm = Swarm {
        faults: faults.map(String::from).collect(),
        workloads: match given.has("workload") {
            true => vec![args.workload.clone()],
            false => workloads.map(|workload| workload.name().into()).collect(),
        },
        sizes,
        view: view.clone(),
        programs: system.capabilities().programs.clone(),
        white_box: system.capabilities().white_box,
        varied: system.capabilities().varied.clone(),
        features: *can.features,
        loads_in_bulk: system.capabilities().loads_in_bulk,
        templates: can.templates.clone(),
        saves_states: !args.no_crash_states
            && nemesis::crash_states::problem_with(system, sandbox).is_none(),
        demotes: system.capabilities().demotes(),
        episode: args.episode,
        jobs: args.jobs.map(usize::from),
        given: given.names(),
        ..Swarm::default()
    };
    Ok(Some(swarm.with_decks(plan)))
}
