//! `--replay`: the plan that repeats a run or a finding.
//!
//! A run keeps its target and its contract. A finding takes them from today's system file and from the flags, as the
//! repeats of a night do, and keeps only those choices of the user that no flag replaces.

use std::path::{Path, PathBuf};

use sandbox::isolation::Wanted;

use super::{Given, Planned, RunArgs, calls, credentials, environment, load, plan};
use crate::commands::morning::directory;
use crate::run::{FailedState, build_watch, state_files};
use crate::series::{self, Misfit};
use cluster::os::environment::Variables;
use console::exit::{self, Error};
use console::stdout;
use databases::Database;
use databases::file::{images, variants};
use records::plan::{Contract, Plan, Target};
use verdict::failures::Known;
use verdict::findings::Finding;
use verdict::keep::Keep;
use verdict::repeats;

/// Plans the replay of the run or the finding in `directory`. Its binary and its limits become defaults in `args`.
///
/// # Errors
/// Exit code 64 if a flag has no effect, 65 or 66 if files are damaged or missing, and 69 if the plan no longer fits.
pub(super) fn plan(
    directory: &Path,
    args: &mut RunArgs,
    given: &Given,
    variables: &Variables,
    sandbox: Wanted,
) -> Result<Planned, Error> {
    records::Format::check_directory(directory)?;
    let known = args.ci.known.as_deref().map(Known::read).transpose()?;
    let state = FailedState::find_for_replay(directory, &known.unwrap_or_default())?;
    let stored = stored_target(directory, state.as_ref())?;
    let given = &credentials::take_from_flags(&stored, args, given);

    let mut notes = Vec::new();
    let failed_state = failed_state(state, directory, args, given, &mut notes)?;
    let records = failed_state.as_ref().map(FailedState::records);
    let directory = records.as_deref().unwrap_or(directory);

    let finding = directory::read(directory)?;
    let mut earlier = match &finding {
        Some(finding) => of_finding(finding, directory, args, given)?,
        None => of_run(directory)?,
    };
    if finding.is_none() && (failed_state.is_some() || lacks_file(&earlier.target.system)) {
        find_moved_system(&mut earlier.target, directory, args, given)?;
        given.without("system").check_replay(&earlier, false)?;
    } else {
        given.check_replay(&earlier, finding.is_some())?;
    }
    environment::check_replay(variables, &earlier)?;

    notes.extend(other_binary(&earlier.target, &mut args.binary));
    earlier.target.binary = args.binary.as_deref().map(images::absolute);

    if !earlier.target.compose_variables.is_empty() {
        credentials::check_compose(&earlier.target, &*databases::named(&earlier.target.system)?)?;
    }

    if finding.is_some() {
        let system = series::system_of(&earlier.target)?;
        update_target(&mut earlier.target, args, &*system)?;
        update_contract(&mut earlier.contract, args, given, &*system, sandbox)?;
    } else if let Some(copy) = databases::file::outdated_copy(&earlier.target.system, directory) {
        notes.push(format!(
            "the system file has changed since the earlier run, whose copy is {}: the nodes follow the new file, and the verdict the old promises",
            copy.display()
        ));
    }

    let repeated = series::again(
        &earlier.stimulus,
        &earlier.target,
        &earlier.contract,
        sandbox,
    );
    let mut plan = repeated.map_err(|misfit| refusal(directory, misfit))?;
    plan.origin.repeats = earlier.origin.repeats.filter(|_| failed_state.is_none());

    Ok(Planned {
        plan,
        notes,
        warnings: Vec::new(),
        swarm: None,
        failed_state,
    })
}

/// Returns the target of a finding, a run or a crash state. It is empty if the directory has none.
fn stored_target(directory: &Path, state: Option<&FailedState>) -> Result<Target, Error> {
    if let Some(finding) = directory::read(directory)?
        && let Some(case) = finding.examination.repeated()
    {
        return Ok(case.plan.target.clone());
    }

    let run = state.map_or(directory.into(), FailedState::records);
    let plan = records::read_json::<Plan>(&run.join(records::PLAN));
    Ok(plan.map(|plan| plan.target).unwrap_or_default())
}

/// Returns the saved state on which to start. A fix cannot repair files that the old program has left, so another program
/// gets the whole test, unless the user has named the state itself. No digest sees every fix, so a finding also gets the
/// whole test if that test is known to reproduce it.
fn failed_state(
    state: Option<FailedState>,
    directory: &Path,
    args: &mut RunArgs,
    given: &Given,
    notes: &mut Vec<String>,
) -> Result<Option<FailedState>, Error> {
    let Some(state) = state else {
        return Ok(None);
    };
    let is_named = state.is(directory);
    let reproduces =
        directory::read(directory)?.is_some_and(|finding| finding.passes_needed().is_some());
    let wants_whole_test = args.assume_changed || given.has("repeat") || given.changes_finding();
    if !is_named && (reproduces || wants_whole_test) {
        return Ok(None);
    }

    let earlier: Plan = records::read_json(&state.records().join(records::PLAN))?;
    let mut target = earlier.target.clone();
    target.binary = args
        .binary
        .clone()
        .or(earlier.target.binary.filter(|binary| binary.exists()));

    let changed = if state.is_of(&target) {
        build_watch::changed_file(directory)
    } else if state.state().is_of_program() {
        Some("the program, the check or the setup".into())
    } else {
        Some("the program, its system file or a script beside it".into())
    };
    if !is_named && let Some(changed) = changed {
        notes.push(format!(
            "{changed} has changed, so the whole test runs again; to test a fix of the recovery on the saved crash state, replay {}",
            state.directory().display()
        ));
        return Ok(None);
    }
    state_files::check(state.directory())?;
    args.binary = target.binary;
    Ok(Some(state))
}

fn lacks_file(system: &str) -> bool {
    databases::file::path_in(system).is_some_and(|file| !file.exists())
}

/// Lets `--system` name the system file, which has another path on another machine.
fn find_moved_system(
    target: &mut Target,
    directory: &Path,
    args: &RunArgs,
    given: &Given,
) -> Result<(), Error> {
    if given.has("system") {
        target.system = with_variant_of(&target.system, &args.system);
    } else if lacks_file(&target.system) {
        let text = format!(
            "{} was made with {}, which is not here: name it with --system",
            directory.display(),
            target.system
        );
        return Err(Error::new(exit::MISSING, text));
    }
    Ok(())
}

fn refusal(directory: &Path, misfit: Misfit) -> Error {
    let directory = directory.display();
    let text = match misfit {
        Misfit::System(error) => return error,
        Misfit::Processor(problem) => {
            format!("the failpoint of {directory} cannot act here, because {problem}")
        }
        Misfit::Fault(reason) => format!(
            "the plan of {directory} no longer fits, because {reason}: use the system file that it was made with, and see what `ordeal doctor` says about this machine"
        ),
        _ => format!(
            "the plan of {directory} no longer fits, because {misfit}: use the system file that it was made with"
        ),
    };
    Error::new(exit::UNAVAILABLE, text)
}

/// Reads the plan of an earlier run, with what its seed chose.
fn of_run(run: &Path) -> Result<Plan, Error> {
    let path = run.join(records::PLAN);
    if !path.exists() {
        let text = format!(
            "{} has no {}: give --replay the directory of a run, of a finding or of a crash state",
            run.display(),
            records::PLAN
        );
        return Err(Error::new(exit::MISSING, text));
    }

    let mut plan: Plan = records::read_json(&path)?;
    plan.stimulus = series::stimulus_of(run, &plan)?;

    // A repeated run already names the first run of its series.
    plan.origin.repeats = plan.origin.repeats.or_else(|| repeats::name(run));
    Ok(plan)
}

/// Returns the plan that tests for a finding.
fn of_finding(
    finding: &Finding,
    directory: &Path,
    args: &mut RunArgs,
    given: &Given,
) -> Result<Plan, Error> {
    let Some(case) = finding.examination.repeated() else {
        let text = format!(
            "{} has no plan, because its run is gone: wait until it fails again",
            finding.id
        );
        return Err(Error::new(exit::MISSING, text));
    };

    let mut plan = case.plan.clone();
    plan.target.system = if given.has("system") {
        with_variant_of(&finding.system, &args.system)
    } else {
        finding.system.clone()
    };
    if lacks_file(&plan.target.system) {
        let text = format!(
            "{} was found with {}, which is not here: name it with --system",
            finding.id, plan.target.system
        );
        return Err(Error::new(exit::MISSING, text));
    }

    if args.binary.is_none() {
        args.binary = same_binary(&plan.target, "finding");
    }

    let slo = directory.join(records::SLO);
    if slo.exists() {
        args.slo.get_or_insert(slo);
    }
    args.keep.get_or_insert(Keep::Failed);
    Ok(plan)
}

/// Returns the binary that an earlier run or finding tested, if it is still here, and says so. Another build may lack the bug.
pub fn same_binary(earlier: &Target, noun: &str) -> Option<PathBuf> {
    let binary = earlier.binary.clone().filter(|binary| binary.exists())?;

    stdout::complain(&format!(
        "testing {}, as the {noun} did; --binary names another",
        binary.display()
    ));
    Some(binary)
}

/// Returns `system` with the variant of `earlier`, unless it names one. On another machine only the path differs.
pub(super) fn with_variant_of(earlier: &str, system: &str) -> String {
    match (variants::split(earlier).1, variants::split(system).1) {
        (Some(variant), None) => format!("{system}:{variant}"),
        _ => system.into(),
    }
}

fn update_target(target: &mut Target, args: &RunArgs, system: &dyn Database) -> Result<(), Error> {
    target.verbs = load::verbs(system);
    target.node_flags.extend(plan::node_flags(args, system)?);
    target.settings.extend(plan::settings(args, system)?);

    if let Some(binary) = plan::upgrade_to(args, system)? {
        target.upgrade_to = Some(binary);
    }
    Ok(())
}

fn update_contract(
    contract: &mut Contract,
    args: &RunArgs,
    given: &Given,
    system: &dyn Database,
    sandbox: Wanted,
) -> Result<(), Error> {
    let can = system.capabilities();
    contract.promises = can.promises.clone();
    contract.checks = can.checks.clone();

    // A stored limit may be a flag of the campaign, which overrides the file's.
    let usual_limits = contract.limits.longest(can.limits);
    contract.limits = args.limits.given().or(usual_limits);

    contract.strict |= args.strict;
    contract
        .skipped_commands
        .extend(calls::skipped(&args.calls, system)?);
    if given.has("crash-model") {
        contract.crash_model = plan::crash_model(args, system, sandbox)?;
    }
    if given.has("disk-model") {
        contract.disk_model = plan::disk_model(args)?;
    }
    load::set_isolation(args, system, contract)
}

/// Says if a replay tests another program than the earlier run did. An upgrade begins with the same program again,
/// because it would otherwise often begin with the one that it ends with.
fn other_binary(earlier: &Target, binary: &mut Option<PathBuf>) -> Option<String> {
    let tested = earlier.binary.as_ref().filter(|_| binary.is_none())?;
    if earlier.upgrade_to.is_some() {
        *binary = Some(tested.clone());
        return None;
    }

    Some(format!(
        "the earlier run had --binary {}, and this one tests the usual program: add that flag to test the same",
        tested.display()
    ))
}
