//! The one way to do a run again: its stimulus, with a target and a contract.

use std::fmt;
use std::sync::Arc;

use sandbox::isolation::Wanted;

use console::exit::Error;
use databases::{Capabilities, Database};
use nemesis::{faults, portable, support};
use records::plan::layout::Layout;
use records::plan::{Contract, CrashModel, Origin, Plan, Stimulus, Target};

/// The reason why a remembered stimulus cannot act on a target.
#[derive(Debug)]
pub enum Misfit {
    /// The system cannot be read.
    System(Error),
    /// It allows no cluster of this size.
    Size(u16),
    /// It has other services.
    Services,
    /// Its client cannot run this workload.
    Workload(String),
    /// It lacks this setting.
    Setting(String),
    /// It lacks this template.
    Template(String),
    /// Its nodes lack this program.
    Program(String),
    /// A fault cannot act, for this reason.
    Fault(String),
    /// A failpoint has an address of another processor. The text says what to do.
    Processor(String),
}

/// Prints a clause that can follow "because".
impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Misfit::System(error) => error.fmt(f),
            Misfit::Size(size) => write!(f, "the system allows no cluster of {size}"),
            Misfit::Services => f.write_str("the system has other services now"),
            Misfit::Workload(name) => write!(f, "the client cannot run the workload {name}"),
            Misfit::Setting(name) => write!(f, "the system has no setting {name}"),
            Misfit::Template(name) => write!(f, "the system has no template {name}"),
            Misfit::Program(name) => write!(f, "the nodes have no program {name}"),
            Misfit::Fault(reason) | Misfit::Processor(reason) => f.write_str(reason),
        }
    }
}

/// Returns the plan that does a remembered stimulus to a target, under a contract. Replays, repeats, reductions and
/// controls all get their plans here.
///
/// # Errors
/// The target or this machine lacks something that the stimulus needs.
pub fn again(
    stimulus: &Stimulus,
    target: &Target,
    contract: &Contract,
    sandbox: Wanted,
) -> Result<Plan, Misfit> {
    let system = system_of(target).map_err(Misfit::System)?;
    let mut plan = Plan {
        target: target.clone(),
        contract: contract.clone(),
        stimulus: stimulus.clone(),
        origin: Origin::new(),
    };

    // The user may have set a drawn flag or setting as the fix.
    let name_of = |flag: &str| flag.split('=').next().map(String::from);
    let is_set = |drawn: &String| {
        target
            .node_flags
            .iter()
            .any(|own| name_of(own) == name_of(drawn))
    };
    let drawn = stimulus.drawn();
    plan.stimulus.redrawn.retain(|name| {
        let was_drawn = drawn
            .iter()
            .any(|value| name_of(value).as_ref() == Some(name));
        !(was_drawn && (is_set(name) || target.settings.contains_key(name)))
    });
    plan.stimulus.drawn_flags.retain(|flag| !is_set(flag));
    plan.stimulus
        .drawn_settings
        .retain(|name, _| !target.settings.contains_key(name));

    // Such a database simulates power losses by itself, so no disk can keep its writes.
    let milder = &mut plan.stimulus.milder;
    milder.kills_keep_power |= milder.keeps_unsynced && system.capabilities().loses_power;

    // Recorded faults have the crash model of their own run.
    if plan.crash_model() == CrashModel::Process {
        plan.stimulus
            .schedule
            .iter_mut()
            .for_each(portable::keep_power);
    }

    check_cluster(&plan, system.capabilities())?;
    check_load(&plan, system.capabilities())?;
    check_faults(&plan, &*system, sandbox)?;
    Ok(plan)
}

/// Reads the system of a target.
///
/// # Errors
/// Its file or one of its images cannot be read.
pub fn system_of(target: &Target) -> Result<Arc<dyn Database>, Error> {
    let system = databases::testing(&target.system, &target.tested)?;
    let complete = system.with_roles(target.binary.as_deref(), &target.may_kill)?;
    Ok(complete.unwrap_or(system))
}

fn check_cluster(plan: &Plan, can: &Capabilities) -> Result<(), Misfit> {
    let size = plan.layout().size();
    if plan.layout().is_resizable() && !(can.min_nodes..=can.max_nodes).contains(&size) {
        return Err(Misfit::Size(size));
    }

    let names =
        |layout: Layout| Vec::from_iter(layout.all().map(|(_, service)| service.name.clone()));
    if names(plan.layout()) != names(can.layout(size)) {
        return Err(Misfit::Services);
    }

    let mut settings = plan.settings().into_keys();
    match settings.find(|name| !can.settings.contains(name)) {
        Some(name) => Err(Misfit::Setting(name)),
        None => Ok(()),
    }
}

fn check_load(plan: &Plan, can: &Capabilities) -> Result<(), Misfit> {
    let wanted = &plan.stimulus.workload;
    if plan.has_clients() && can.workloads().all(|workload| workload.name() != wanted) {
        return Err(Misfit::Workload(wanted.clone()));
    }

    let Some(load) = &plan.stimulus.commands else {
        return Ok(());
    };
    let is_meant = |name: &String| load.template.as_ref().is_none_or(|wanted| wanted == name);
    if can
        .templates
        .iter()
        .any(|template| is_meant(&template.name))
    {
        return Ok(());
    }
    Err(Misfit::Template(
        load.template.clone().unwrap_or("at all".into()),
    ))
}

fn check_faults(plan: &Plan, system: &dyn Database, sandbox: Wanted) -> Result<(), Misfit> {
    for name in &plan.stimulus.nemesis {
        faults::check_name(name, &support::actions(system)).map_err(Misfit::Fault)?;

        if let Some(fault) = faults::find(name)
            && let Err(unsupported) = support::check(
                fault,
                system,
                plan.layout().size(),
                plan.target.links,
                sandbox,
            )
        {
            return Err(Misfit::Fault(format!(
                "{}: {}",
                unsupported.what, unsupported.reason
            )));
        }
    }

    if let Some(problem) = faults::foreign_address(&plan.stimulus) {
        return Err(Misfit::Processor(problem));
    }

    let known = &system.capabilities().programs;
    let schedule = plan.stimulus.schedule.iter();
    let mut programs = schedule.filter_map(|fault| fault.spec.text(faults::PROGRAM.name));
    match programs.find(|name| known.iter().all(|program| program != name)) {
        Some(name) => Err(Misfit::Program(name.into())),
        None => Ok(()),
    }
}
