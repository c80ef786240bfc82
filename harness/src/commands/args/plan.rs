//! Turns the flags of a run into a [`Plan`].

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use sandbox::disk::DiskModel;
use sandbox::isolation::Wanted;
use sandbox::links::LinkBackend;

use super::flags::RunArgs;
use super::{calls, load, swarm, usage};
use cluster::deployment::backups::BACKUP;
use console::closest::no_such;
use console::exit::{self, Error};
use databases::{Database, STORE};
use nemesis::faults::Move;
use nemesis::faults::Parse as _;
use nemesis::support::{self, Unsupported};
use nemesis::{crash_states, faults, schedule};
use records::faults::names::is_keyword;
use records::plan::replication::Replication;
use records::plan::{
    Cadence, Contract, CrashModel, FaultSpec, MaxDown, Origin, Plan, Stimulus, Target,
};
use stdx::word::Word;

/// Returns the plan that the flags describe.
///
/// # Errors
/// A name is unknown or a value is invalid: exit code 64. The database does not support a choice:
/// exit code 69. The schedule cannot be read: exit code 66.
pub fn of(args: &RunArgs, system: &dyn Database, sandbox: Wanted) -> Result<Plan, Error> {
    let links = links(args, system, sandbox)?;
    if args.workload != records::run::calls::WORKLOAD {
        check_workload(&args.workload, system)?;
    }

    let crash_model = crash_model(args, system, sandbox)?;
    let mut view = faults::View::of(system.capabilities(), args.nodes);
    view.keeps_power = crash_model == CrashModel::Process;
    view.most_down = most_down(args);
    if args.strict {
        view.promises = view.promises.demands();
    }
    let target = target(args, system, links)?;
    let stimulus = stimulus(args, system, &view)?;

    for name in &stimulus.nemesis {
        check_fault(name, args, system, links, sandbox)?;
    }
    if let Some(problem) = faults::foreign_address(&stimulus) {
        let text = format!("the failpoint cannot act here, because {problem}");
        return Err(Error::new(exit::UNAVAILABLE, text));
    }
    check_settings(&stimulus, args, system, &view)?;

    let mut plan = Plan {
        target,
        contract: contract(args, system, crash_model)?,
        stimulus,
        origin: Origin::new(),
    };

    // Most workloads soon overwrite a write, and so hide that a backup lacks it.
    if system.capabilities().has_backups && plan.stimulus.nemesis.iter().any(|name| name == BACKUP)
    {
        plan.stimulus.load.lasting_writes |= plan.why_no_lasting_writes().is_none();
    }

    plan.add_writes_without_rivals();
    if plan.stimulus.plays_sequences() {
        nemesis::sequences::check(&plan)?;
        // The checks of lasting writes judge the writes of the steps.
        plan.stimulus.load.lasting_writes |= plan.why_no_lasting_writes().is_none();
    }

    if args.crash_states {
        if let Some(problem) =
            crash_states::problem_with(system, sandbox).or_else(|| crash_states::obstacle(&plan))
        {
            return Err(unavailable(if plan.runs_one_program() {
                format!("`ordeal crash` needs FUSE to record the program's files: {problem}")
            } else {
                let system = &args.system;
                format!("{system} can have no crash states here: {problem}; or drop --crash-states")
            }));
        }
        crash_states::add_to(&mut plan, &system.capabilities().features);
    }
    Ok(plan)
}

fn target(args: &RunArgs, system: &dyn Database, links: LinkBackend) -> Result<Target, Error> {
    Ok(Target {
        system: args.system.clone(),
        replication: replication(args, system)?,
        upgrade_to: upgrade_to(args, system)?,
        bugs: planted(args)?,
        node_flags: node_flags(args, system)?,
        settings: settings(args, system)?,
        tested: args.service.clone(),
        may_kill: args.calls.may_kill.clone(),
        verbs: load::verbs(system),
        compose_variables: system.remarks().variables,
        links,
        events: !args.no_events,
        // A replay has these flags too, so the caller sets them.
        binary: None,
        environment: BTreeMap::new(),
    })
}

fn contract(
    args: &RunArgs,
    system: &dyn Database,
    crash_model: CrashModel,
) -> Result<Contract, Error> {
    let mut contract = Contract {
        promises: system.capabilities().promises.clone(),
        strict: args.strict,
        crash_model,
        disk_model: disk_model(args)?,
        skipped_commands: calls::skipped(&args.calls, system)?,
        checks: system.capabilities().checks.clone(),
        limits: args.limits.given().or(system.capabilities().limits),
        ..Contract::default()
    };

    load::set_isolation(args, system, &mut contract)?;
    Ok(contract)
}

fn stimulus(args: &RunArgs, system: &dyn Database, view: &faults::View) -> Result<Stimulus, Error> {
    let cadence = word("cadence", &args.cadence)?;
    let usual_interval = match cadence {
        Cadence::Classic => Duration::from_secs(1),
        Cadence::Fast | Cadence::Aimed | Cadence::Deck => Duration::from_millis(250),
    };
    let interval = args.interval.unwrap_or(usual_interval);

    let schedule_name = args.schedule.as_deref().and_then(schedule::named_by);
    let is_aimed = schedule_name.is_some() || matches!(cadence, Cadence::Aimed | Cadence::Deck);
    if args.any_effect && !is_aimed {
        return Err(usage(
            "--any-effect works only with aimed faults: add --cadence aimed, or drop it",
        ));
    }

    // A run has either a schedule or faults to draw from.
    let mut names = args
        .nemesis
        .split(',')
        .filter_map(|spec| spec.split(':').next());
    if names.any(|name| name == BACKUP)
        && let Some(problem) = system.missing_backup_tools(args.binary.as_deref())
    {
        return Err(Error::new(exit::MISSING, problem));
    }

    let actions = actions(system)?;
    let mut schedule = Vec::new();
    let mut drawn_from = Vec::new();
    if let Some(file) = &args.schedule {
        schedule = schedule::read(file, view, args.time, interval.as_secs_f64())?;
    } else if !swarm::is_wanted(&args.nemesis)? {
        drawn_from = specs(args, &actions)?;
    }

    let mut nemesis = schedule::kinds(&schedule);
    for spec in &drawn_from {
        if !nemesis.contains(&spec.fault) {
            nemesis.push(spec.fault.clone());
        }
    }

    let layout = system.capabilities().layout(args.nodes);
    let has_services = !system.capabilities().services.is_empty();
    let usual_clients = 3 * usize::from(layout.serving()).max(layout.led().len());
    let seed = args.seed.unwrap_or_else(|| rand::random::<u32>().into());

    Ok(Stimulus {
        seed,
        time: args.time,
        nodes: layout.total(),
        services: if has_services {
            layout.services().into()
        } else {
            Vec::new()
        },

        workload: args.workload.clone(),
        concurrency: args.concurrency.unwrap_or(usual_clients),
        rate: args.rate,
        keys: args.keys,
        load: load::of(args, seed, system)?,
        commands: calls::of(args, system)?,

        needs_each_fault: !nemesis.is_empty() && is_aimed && !args.any_effect,
        nemesis,
        specs: drawn_from,
        schedule,
        schedule_name: schedule_name.map(|schedule| schedule.name.into()),
        // The faults of named schedules are aimed, and clients read everywhere after each heal.
        cadence: schedule_name.map_or(cadence, |_| Cadence::Aimed),
        interval,
        most_down: most_down(args),

        redrawn: redrawn(args, system)?,
        restart_crashed: args.restart_crashed,
        stop_on_violation: args.stop_on_violation,
        ..Stimulus::default()
    })
}

/// Returns the names of `--vary-at-restart`, if the system file allows each.
fn redrawn(args: &RunArgs, system: &dyn Database) -> Result<Vec<String>, Error> {
    let allowed = &system.capabilities().varied.at_restarts;
    let Some(name) = args
        .vary_at_restart
        .iter()
        .find(|name| !allowed.contains(name))
    else {
        return Ok(args.vary_at_restart.clone());
    };

    let advice = if allowed.is_empty() {
        "give it restart = true in [vary] of a system file".into()
    } else {
        format!("choose from {}", allowed.join(", "))
    };
    Err(usage(format!(
        "--vary-at-restart: a restart may not change '{name}': {advice}"
    )))
}

/// Refuses settings of faults that do not fit the database.
fn check_settings(
    stimulus: &Stimulus,
    args: &RunArgs,
    system: &dyn Database,
    view: &faults::View,
) -> Result<(), Error> {
    let scheduled = stimulus.schedule.iter().map(|entry| &entry.spec);
    let all = stimulus.specs.iter().chain(scheduled);
    check_promises(args, system, all.clone())?;

    for spec in all.clone() {
        check_program(spec, system)?;
        check_learners(spec, system)?;
    }
    for spec in &stimulus.specs {
        let views = spec.check().and_then(|settings| settings.views(view));
        views.map_err(|problem| usage(format!("--nemesis {spec}: {problem}")))?;
    }

    all.flat_map(added_flags)
        .try_for_each(|flag| system.check_flag(flag).map_err(usage))
}

pub(super) fn node_flags(args: &RunArgs, system: &dyn Database) -> Result<Vec<String>, Error> {
    for flag in &args.node_flags {
        system.check_flag(flag).map_err(usage)?;
    }
    Ok(args.node_flags.clone())
}

pub(super) fn settings(
    args: &RunArgs,
    system: &dyn Database,
) -> Result<BTreeMap<String, String>, Error> {
    args.settings
        .iter()
        .map(|text| setting(text, system))
        .collect()
}

pub(super) fn disk_model(args: &RunArgs) -> Result<DiskModel, Error> {
    let models = DiskModel::ALL.map(|model| (model.name(), model));
    named("disk model", &args.disk_model, &models)
}

/// Returns what a kill simulates if `--crash-model` is not given: a power loss, if the database can
/// simulate it or the harness can mount disks below the nodes.
pub fn usual_kill(system: &dyn Database, sandbox: Wanted) -> CrashModel {
    match system.capabilities().loses_power || support::problem_with_disks(sandbox).is_none() {
        true => CrashModel::PowerLoss,
        false => CrashModel::Process,
    }
}

/// Parses a word. `what` describes it in the error message.
fn word<W: Word>(what: &str, text: &str) -> Result<W, Error> {
    W::named(text).ok_or_else(|| usage(no_such(what, text, W::WORDS)))
}

/// Finds the value that belongs to a name in a list. `what` describes the
/// list in the error message.
///
/// # Errors
/// The name is not in the list: exit code 64.
pub fn named<T: Copy>(what: &str, name: &str, known: &[(&str, T)]) -> Result<T, Error> {
    let found = known.iter().find(|(known, _)| *known == name);
    found.map(|(_, value)| *value).ok_or_else(|| {
        let known: Vec<&str> = known.iter().map(|(known, _)| *known).collect();
        usage(no_such(what, name, &known))
    })
}

/// Returns the names of the operator actions that are faults of the database.
fn actions(system: &dyn Database) -> Result<Vec<&str>, Error> {
    match (system.capabilities().actions.iter()).find(|(name, _)| is_keyword(name)) {
        None => Ok(support::actions(system)),
        Some((name, _)) => Err(system.capabilities().places.refuse(
            &format!("actions.{name}"),
            "all, none, swarm and upgrade have a meaning of their own: choose another name",
        )),
    }
}

/// Refuses a change of members that the database lacks.
fn check_learners(spec: &FaultSpec, system: &dyn Database) -> Result<(), Error> {
    let chosen = |name: &str| spec.text(name).unwrap_or_default();
    let demotes = spec.row().changes_members
        && (Move::named(chosen("shape")).is_some_and(Move::demotes)
            || chosen("side") == "learners");
    match demotes && !system.capabilities().demotes() {
        true => Err(unavailable(format!(
            "{spec} makes a voter a learner, but {} has no action demote-member: drop the setting",
            system.name()
        ))),
        false => Ok(()),
    }
}

pub(super) fn upgrade_to(args: &RunArgs, system: &dyn Database) -> Result<Option<PathBuf>, Error> {
    let Some(binary) = &args.upgrade_to else {
        return Ok(None);
    };
    if !system.capabilities().upgrades {
        return Err(unavailable(format!(
            "all nodes of {} run the same programs: drop --upgrade-to, or describe it in a system file",
            system.name()
        )));
    }
    // Nodes start in another folder.
    Ok(Some(databases::file::images::absolute(binary)))
}

fn unavailable(text: String) -> Error {
    Error::new(exit::UNAVAILABLE, text)
}

fn links(args: &RunArgs, system: &dyn Database, sandbox: Wanted) -> Result<LinkBackend, Error> {
    let links = match &args.links {
        Some(links) => named("--links", links, &LinkBackend::NAMED)?,
        None => support::usual_links(system, sandbox),
    };
    if links == LinkBackend::Packets && sandbox == Wanted::Off {
        let text = "packet links need the sandbox: drop --links packets or --sandbox off";
        return Err(unavailable(text.into()));
    }
    if !system.capabilities().links.contains(&links) {
        return Err(unavailable(format!(
            "{} does not support links made of {}: drop --links",
            args.system,
            links.name()
        )));
    }
    if links == LinkBackend::Proxies
        && let Some(problem) = &*system.capabilities().problem_with_proxies
    {
        return Err(unavailable(format!("{problem}; or drop --links")));
    }
    Ok(links)
}

fn check_workload(name: &str, system: &dyn Database) -> Result<(), Error> {
    let Some(workload) = workloads::find(name) else {
        let known: Vec<&str> = workloads::WORKLOADS.iter().map(|w| w.name()).collect();
        return Err(usage(no_such("workload", name, &known)));
    };
    let can = system.capabilities();
    if workload.lacked_verb(&|verb| can.speaks(verb)).is_none() {
        return Ok(());
    }

    let mut choices = Vec::new();
    for verbs in [workload.verbs()]
        .into_iter()
        .chain(workload.alternative_verbs())
    {
        let lacked = Vec::from_iter(verbs.iter().copied().filter(|verb| !can.speaks(verb)));
        let noun = if lacked.len() == 1 { "verb" } else { "verbs" };
        choices.push(format!("the {noun} {}", lacked.join(" and ")));
    }
    let needed = choices.join(", or ");

    let usable = system.capabilities().workloads();
    let usable: Vec<&str> = usable.map(|workload| workload.name()).collect();
    let advice = match usable.is_empty() {
        true => "give its client at least the verbs read and write".into(),
        false => format!("choose one of these with --workload: {}", usable.join(", ")),
    };
    Err(usage(format!(
        "the workload {name} needs {needed}, which the client of {} does not speak: {advice}",
        system.name()
    )))
}

pub(super) fn crash_model(
    args: &RunArgs,
    system: &dyn Database,
    sandbox: Wanted,
) -> Result<CrashModel, Error> {
    let Some(kind) = args.crash_model.as_deref() else {
        let promises = &system.capabilities().promises;
        if !args.strict && promises.are_void_under(faults::POWER_LOSS.name) {
            return Ok(CrashModel::Process);
        }
        return Ok(usual_kill(system, sandbox));
    };
    let kind = word("crash model", kind)?;
    if kind == CrashModel::PowerLoss
        && !system.capabilities().loses_power
        && let Some(problem) = support::problem_with_disks(sandbox)
    {
        return Err(unavailable(format!(
            "a kill of {} cannot simulate a power loss here: {problem}; or drop --crash-model",
            args.system
        )));
    }
    Ok(kind)
}

fn replication(args: &RunArgs, system: &dyn Database) -> Result<Replication, Error> {
    let modes = Replication::NAMED.map(|mode| (mode.name(), mode));
    let mode = named("replication mode", &args.replication, &modes)?;
    let offered = &system.capabilities().replications[..];
    if !offered.contains(&mode) {
        let names: Vec<&str> = offered.iter().map(|mode| mode.name()).collect();
        return Err(unavailable(format!(
            "{} has no replication mode {mode}: it has {}",
            args.system,
            names.join(", ")
        )));
    }
    Ok(mode)
}

/// Reads the value of one `--setting`.
fn setting(text: &str, system: &dyn Database) -> Result<(String, String), Error> {
    let known: Vec<&str> = system
        .capabilities()
        .settings
        .iter()
        .map(String::as_str)
        .collect();
    let problem = match text.split_once('=') {
        _ if known.is_empty() => format!(
            "{} has no settings; drop it, or use --node-flag",
            system.name()
        ),
        None => format!("write it as NAME=VALUE, with one of {}", known.join(", ")),
        Some((name, _)) if !known.contains(&name) => no_such("setting", name, &known),
        Some((name, value)) => return Ok((name.into(), value.into())),
    };
    Err(usage(format!("--setting '{text}': {problem}")))
}

/// Refuses promises that name an unknown fault, and faults that go beyond the promises.
fn check_promises<'a>(
    args: &RunArgs,
    system: &dyn Database,
    specs: impl Iterator<Item = &'a FaultSpec>,
) -> Result<(), Error> {
    let promises = &system.capabilities().promises;
    let may_end = (promises.may_end_under.iter()).map(|name| ("may_end_under".to_owned(), name));
    let void = promises
        .void_under
        .iter()
        .map(|name| ("void_under".to_owned(), name));
    let of_services = promises.services.iter().flat_map(|(service, own)| {
        (own.may_end_under.iter())
            .map(move |name| (format!("services.{service}.may_end_under"), name))
    });
    for (field, name) in may_end.chain(void).chain(of_services) {
        faults::check_name(name, &support::actions(system)).map_err(|problem| {
            system
                .capabilities()
                .places
                .refuse(&format!("promises.{field}"), &problem)
        })?;
    }

    let skew = promises.clock_skew.filter(|_| !args.strict);
    for settings in specs.filter_map(|spec| spec.check().ok()) {
        skew.map_or(Ok(()), |skew| settings.check_skew(skew.0))
            .map_err(usage)?;
    }
    Ok(())
}

fn most_down(args: &RunArgs) -> MaxDown {
    match (args.max_down, args.allow_quorum_loss) {
        (Some(most), _) => MaxDown::Nodes(most),
        // A schedule is followed exactly, so it may take down any number of nodes.
        (None, allowed) if allowed || args.schedule.is_some() => MaxDown::All,
        (None, _) => MaxDown::Minority,
    }
}

/// Returns the flags that a fault adds to the command of a node, as `rolling-restart` can.
fn added_flags(spec: &FaultSpec) -> impl Iterator<Item = &str> {
    let flags = spec.text("flags").unwrap_or_default();
    flags.split_whitespace()
}

/// Refuses a fault that is aimed at a program which the nodes do not have.
fn check_program(spec: &FaultSpec, system: &dyn Database) -> Result<(), Error> {
    let known = &system.capabilities().programs;
    let known: Vec<&str> = known.iter().map(String::as_str).collect();
    let problem = match spec.text(faults::PROGRAM.name) {
        Some(_) if known.is_empty() => format!(
            "the nodes of {} have no [node.programs]: drop the setting",
            system.name()
        ),
        Some(name) if !known.contains(&name) => no_such("program", name, &known),
        _ => return Ok(()),
    };
    Err(usage(format!("{spec}: {problem}")))
}

/// Splits a list at its commas.
fn names(list: &str) -> Vec<String> {
    list.split(',')
        .map(str::trim)
        .filter(|name| !name.is_empty())
        .map(String::from)
        .collect()
}

/// Returns the bugs of `--bug`.
fn planted(args: &RunArgs) -> Result<Vec<String>, Error> {
    let bugs = args.bug.as_deref().map(names).unwrap_or_default();
    if args.bug.is_some() && bugs.is_empty() {
        return Err(usage("--bug names no bug: drop the flag if none is meant"));
    }
    let known: Vec<&str> = STORE.planted_bugs().names().collect();
    let strange = bugs.iter().find(|name| !known.contains(&name.as_str()));
    match strange {
        Some(name) => Err(usage(no_such("bug", name, &known))),
        None => Ok(bugs),
    }
}

/// Returns the faults of `--nemesis`, after checking each one.
fn specs(args: &RunArgs, actions: &[&str]) -> Result<Vec<FaultSpec>, Error> {
    let mut texts = names(&args.nemesis);
    if texts.is_empty() {
        return Err(usage(
            "--nemesis names no fault: use `none` for a run without faults",
        ));
    }
    if texts.iter().any(|name| name == "none") && texts.len() > 1 {
        return Err(usage(
            "--nemesis none cannot be combined with faults: drop one of them",
        ));
    }
    texts.retain(|name| name != "none");
    let mut specs: Vec<FaultSpec> = Vec::new();
    for text in &texts {
        let name = FaultSpec::name_in(text);
        let spec = faults::check_name(name, actions)
            .and_then(|()| FaultSpec::parse(text))
            .map_err(|problem| usage(format!("--nemesis: {problem}")))?;

        // At the cadence `deck`, the list is the order of the turns.
        if specs.contains(&spec) && args.cadence != Cadence::Deck.word() {
            return Err(usage(format!(
                "--nemesis names {} twice: once is enough",
                spec.fault
            )));
        }

        specs.push(spec);
    }
    Ok(specs)
}

/// Refuses a fault that does not work with this database, these links or a cluster of this size.
fn check_fault(
    name: &str,
    args: &RunArgs,
    system: &dyn Database,
    links: LinkBackend,
    sandbox: Wanted,
) -> Result<(), Error> {
    let Some(fault) = faults::find(name) else {
        return Ok(());
    };
    support::check(fault, system, args.nodes, links, sandbox).map_err(|unsupported| {
        let other = match args.schedule {
            Some(_) => "choose another fault in the schedule",
            None => "choose another --nemesis",
        };
        let Unsupported {
            what,
            reason,
            or_flag,
        } = unsupported;
        let or = match or_flag {
            Some(flag) => format!(" or {flag}"),
            None => " (`ordeal list faults --system SYSTEM`)".into(),
        };
        Error::new(exit::UNAVAILABLE, format!("{what}: {reason}; {other}{or}"))
    })
}
