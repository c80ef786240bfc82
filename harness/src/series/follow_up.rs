//! The runs that follow up on earlier ones.

use std::path::Path;

use crate::run::options::RunOptions;
use crate::run::repeat_command::RepeatCommand;
use crate::run::sought::Sought;
use crate::series::{Job, Misfit, again, guess_drawn};
use nemesis::faults;
use records::faults::Power;
use records::plan::{CrashModel, Plan, Stimulus};
use verdict::findings::FollowUp;

/// Returns the options that do a stimulus again. `today` has what the user has chosen for this command.
///
/// # Errors
/// The stimulus does not fit today's target.
pub fn options_for(stimulus: &Stimulus, today: &RunOptions) -> Result<RunOptions, Misfit> {
    let Plan {
        target,
        contract,
        origin,
        ..
    } = &*today.plan;

    let mut options = today.clone();
    *options.plan = again(stimulus, target, contract, today.sandbox)?;
    options.plan.origin.labels.clone_from(&origin.labels);

    // The files of a saved state fail whatever an experiment changes.
    options.failed_state = None;

    // An episode's repeat shares its setup and its disks. What other episodes have tried must not steer it.
    options.earlier = options.swarm.take().map(|swarm| swarm.earlier);
    if let Some(earlier) = &mut options.earlier {
        earlier.kinds = Default::default();
        earlier.is_repeat = true;
    }
    Ok(options)
}

/// Returns the run of a follow-up.
///
/// # Errors
/// As for [`options_for`].
pub fn job_of(
    follow_up: FollowUp,
    name: String,
    position: usize,
    today: &RunOptions,
) -> Result<Job, Misfit> {
    let mut options = options_for(&follow_up.stimulus, today)?;

    // The original may have gone on past failures that were known then. They must not end its repeat now.
    let stops_early = options.plan.stimulus.stop_on_violation && options.known.entries.is_empty();
    options.sought = follow_up.sought.map(|identity| Sought {
        identity,
        ends_run: follow_up.purpose.is_experiment() || stops_early,
        ends_with_sequences: follow_up.ends_with_sequences,
    });

    Ok(Job {
        name,
        position,
        purpose: follow_up.purpose,
        is_alone: follow_up.is_alone,
        avoids: Vec::new(),
        deck: None,
        options,
    })
}

/// Returns the command that repeats the follow-up in `directory`. No flags can name its faults.
pub(super) fn command(options: &RunOptions, directory: &Path) -> String {
    let replay = Some(directory.into());
    RepeatCommand {
        replay,
        changes_nodes: false,
        ..options.command.clone()
    }
    .of_run(&options.plan)
}

/// Says why a remembered plan cannot run with today's options. `None` if it can.
pub fn misfit(plan: &Plan, today: &RunOptions) -> Option<String> {
    if plan.target.upgrade_to.is_some() && today.plan.target.upgrade_to.is_none() {
        return Some("it needs --upgrade-to".into());
    }

    match options_for(&plan.stimulus, today) {
        Ok(repeat) => withdrawn_fault(plan, &today.plan).or_else(|| withdrawn_value(&repeat.plan)),
        Err(misfit) => Some(misfit.to_string()),
    }
}

/// Names a fault that always takes the power, if the user has since ruled out power losses.
fn withdrawn_fault(earlier: &Plan, today: &Plan) -> Option<String> {
    let was_changed = earlier.contract.crash_model != today.contract.crash_model;
    if !was_changed || today.contract.crash_model != CrashModel::Process {
        return None;
    }

    let mut names = earlier.stimulus.nemesis.iter();
    let name = names.find(|name| {
        faults::record(name).power == Power::Lost && !today.stimulus.nemesis.contains(name)
    })?;
    Some(format!("it needs {name}, and the crash model is process"))
}

/// Names a drawn value that the user has since taken out of `[vary]`.
fn withdrawn_value(repeat: &Plan) -> Option<String> {
    let mut drawable = repeat.clone();
    drawable.target.node_flags = std::mem::take(&mut drawable.stimulus.drawn_flags);
    drawable.target.settings = std::mem::take(&mut drawable.stimulus.drawn_settings);
    guess_drawn(&mut drawable);

    let drawable = drawable.stimulus.drawn();
    let mut drawn = repeat.stimulus.drawn().into_iter();
    let value = drawn.find(|value| !drawable.contains(value))?;
    Some(format!(
        "it has {value}, which the system file no longer varies"
    ))
}
