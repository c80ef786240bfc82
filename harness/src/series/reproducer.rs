//! Takes from a stored run all that its repeat needs.

use std::path::Path;
use std::time::Duration;

use checker::Valid;

use crate::series::system_of;
use console::exit::Error;
use nemesis::faults;
use nemesis::{portable, schedule};
use records::faults::Power;
use records::node::NodeId;
use records::plan::{MaxDown, Plan, ScheduledFault, Stimulus};
use records::result::verdict::VerdictFile;
use records::run::injection::Injection;
use records::run::load;
use records::series::record::{Freedom, Reproducer};
use verdict::findings::with_faults;
use verdict::metrics::leaders::{Leaders, Role};

/// Returns the stimulus of the run in `directory`, with what its seed chose: the faults, the template and the commands.
///
/// # Errors
/// Exit code 66 if its files are missing, and 65 if they are damaged.
pub fn stimulus_of(directory: &Path, plan: &Plan) -> Result<Stimulus, Error> {
    let mut stimulus = plan.stimulus.clone();

    if !stimulus.nemesis.is_empty() {
        stimulus.schedule = schedule::replay(directory)?;
    }
    stimulus.specs.clear();

    remember_commands(directory, &mut stimulus)?;
    Ok(stimulus)
}

fn remember_commands(directory: &Path, stimulus: &mut Stimulus) -> Result<(), Error> {
    if let Some(commands) = &mut stimulus.commands
        && let Some(ending) = load::ending(directory)?
        && !ending.commands.is_empty()
    {
        commands.template = ending.template.or(commands.template.take());
        commands.cast = ending.commands;
    }
    Ok(())
}

/// Reads the run in `directory`, which had this plan.
///
/// # Errors
/// Exit code 66 if its files are missing, and 65 if they are damaged.
pub fn reproducer(directory: &Path, plan: &Plan) -> Result<Reproducer, Error> {
    let mut injections = load::injections(directory)?;
    injections.retain(Injection::was_drawn);

    let faults = if injections.is_empty() {
        Vec::new()
    } else {
        schedule::replay(directory)?
    };
    let mut exact = plan.with(with_faults(&plan.stimulus, faults));
    remember_commands(directory, &mut exact.stimulus)?;
    exact.stimulus.traced_files = None;
    exact.origin.command.clear();
    exact.origin.repeats = None;

    // A run that stopped early has no later faults, so its planned time would only use up the budget.
    let faults_began_ns = injections
        .first()
        .map(|first| first.planned_ns[0].saturating_sub(first.at_ns));
    let since_faults =
        |time_ns: u64| Duration::from_nanos(time_ns.saturating_sub(faults_began_ns.unwrap_or(0)));
    if let Some(ending) = load::ending(directory)? {
        let ran = Duration::from_secs(since_faults(ending.main_phase_ended_ns).as_secs() + 2);
        exact.stimulus.time = plan.stimulus.time.min(ran);
    }

    let verdict: Option<VerdictFile> = records::read_json(&directory.join(records::VERDICT)).ok();

    // States cost time in each repeat.
    let mut failures = verdict.iter().flat_map(|verdict| &verdict.failures);
    exact.stimulus.crash_states &=
        failures.any(|failure| failure.circumstances.crash_state.is_some());

    Ok(Reproducer {
        was_waiting: false,
        plan: exact,
        by_roles: by_roles(directory, plan, &injections),
        failed_by: verdict
            .and_then(|verdict| failed_by_ns(&verdict))
            .map(since_faults),
        faults_began_ns,
        freedom: freedom(plan),
    })
}

/// Marks the flags and settings that the swarm can draw as drawn. A plan from a command does not say who chose them.
pub fn guess_drawn(plan: &mut Plan) {
    let Ok(system) = system_of(&plan.target) else {
        return;
    };
    let can = system.capabilities();

    let varied = can.varied.flags.iter().chain(&can.varied.settings);
    let drawable = Vec::from_iter(
        varied.flat_map(|(name, values)| values.iter().map(move |value| format!("{name}={value}"))),
    );
    plan.mark_as_drawn(|choice| can.white_box.is_some() || drawable.contains(choice));
}

/// Returns what experiments may change in a plan. That is nothing if its system file cannot be read.
pub fn freedom(plan: &Plan) -> Freedom {
    let Ok(system) = system_of(&plan.target) else {
        return Freedom::default();
    };
    let can = system.capabilities();

    let mut drivers = Vec::new();
    if let Some(load) = &plan.commands() {
        let templates = can
            .templates
            .iter()
            .filter(|template| load.template.iter().all(|name| *name == template.name));
        let commands = templates.flat_map(|template| template.allowed(load));
        drivers.extend(
            commands
                .filter(|command| command.prefix.drives())
                .map(|command| command.name.clone()),
        );
        drivers.sort();
        drivers.dedup();
    }

    // Commands may count on the nodes that the file names.
    let is_fixed = !plan.layout().is_resizable()
        || plan.stimulus.commands.is_some() && can.usual_nodes.is_some();
    let is_limited =
        matches!(plan.stimulus.most_down, MaxDown::Nodes(most) if most < plan.stimulus.nodes);
    let mut void_under = plan
        .contract
        .promises
        .void_under
        .iter()
        .filter_map(|name| faults::find(name));

    Freedom {
        sizes: (!is_fixed).then_some(can.min_nodes..=can.max_nodes),
        drivers,
        has_disk_model: !can.loses_power,
        may_black_out: !is_limited && !void_under.any(|fault| fault.power == Power::Lost),
    }
}

/// Returns the faults of a run as a schedule of roles.
fn by_roles(directory: &Path, plan: &Plan, injections: &[Injection]) -> Vec<ScheduledFault> {
    // A schedule of the user's has its roles already.
    let is_users = plan.stimulus.schedule_name.is_none()
        && plan
            .stimulus
            .schedule
            .iter()
            .all(|fault| fault.drawn.is_none());
    if is_users && !plan.stimulus.schedule.is_empty() {
        return plan.stimulus.schedule.clone();
    }

    let leaders = Leaders::seen(&load::observations(directory).unwrap_or_default(), u64::MAX);
    let leader_at = |time_ns: u64, group: &[NodeId]| {
        let earlier = leaders
            .reigns
            .iter()
            .filter(|reign| reign.from_ns <= time_ns && reign.role == Role::Leader);
        earlier
            .filter_map(|reign| NodeId::parse(&reign.node))
            .rfind(|node| group.contains(node))
    };

    // A fault that did nothing would only keep a repeat from being valid.
    let layout = plan.layout();
    let mut faults: Vec<ScheduledFault> = injections
        .iter()
        .filter(|injection| {
            injection.effect.is_some()
                || injection.has_provoked
                || injection.error.is_some()
                || injection.healed_ns.is_none()
        })
        .map(|injection| {
            portable::entry(injection, &layout, |group| {
                leader_at(injection.planned_ns[0], group)
            })
        })
        .collect();
    faults.sort_by_key(|fault| fault.at);
    faults
}

/// Returns the time by which each failed check had a violation. `None` if no operation shows one of them.
fn failed_by_ns(file: &VerdictFile) -> Option<u64> {
    let mut latest_ns = None;

    for check in file
        .verdicts
        .iter()
        .filter(|check| check.valid == Valid::No)
    {
        let detections = file.failures.iter().flat_map(|failure| &failure.detections);
        let proofs = detections
            .filter(|own| own.is_of(check))
            .flat_map(|own| &own.proof);
        let ends_ns = proofs.filter_map(|proof| {
            proof
                .operations
                .iter()
                .filter_map(|operation| operation.end_ns)
                .max()
        });
        latest_ns = latest_ns.max(Some(ends_ns.min()?));
    }
    latest_ns
}
