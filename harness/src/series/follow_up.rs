//! The runs that follow up on earlier ones.

use std::path::Path;

use crate::findings::FollowUp;
use crate::run::options::RunOptions;
use crate::run::repeat_command::RepeatCommand;
use crate::run::sought::Sought;
use crate::series::{Job, Misfit, again};
use crate::store::plan::{Plan, Stimulus};
use crate::store::record::Purpose;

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
    options.sought = follow_up.symptom.map(|symptom| Sought {
        symptom,
        ends_run: matches!(follow_up.purpose, Purpose::Experiment { .. }),
    });

    Ok(Job {
        name,
        position,
        purpose: follow_up.purpose,
        is_alone: follow_up.is_alone,
        avoids: Vec::new(),
        options,
    })
}

/// Returns the command that repeats the follow-up in `directory`. No flags can name its faults.
pub(super) fn command(options: &RunOptions, directory: &Path) -> String {
    let replay = Some(directory.into());
    RepeatCommand {
        replay,
        ..options.command.clone()
    }
    .of_run(&options.plan)
}

/// Says why a remembered plan cannot run with today's options. `None` if it can.
pub fn misfit(plan: &Plan, today: &RunOptions) -> Option<String> {
    if plan.target.upgrade_to.is_some() && today.plan.target.upgrade_to.is_none() {
        return Some("it needs --upgrade-to".into());
    }

    let misfit = options_for(&plan.stimulus, today).err()?;
    Some(misfit.to_string())
}
