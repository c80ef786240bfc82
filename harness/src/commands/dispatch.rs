//! Reads the command line and calls the subcommand.

use std::process::ExitCode;

use sandbox::descriptors;

use crate::commands::args::{self, Given, RunArgs, UserCommand};
use crate::commands::ci::{Ci, Outputs};
use crate::commands::{
    bench, campaign, check, check_system, completions, demo, doctor, fault_table, list, merge,
    modes, morning, recall, repeat, schedules, shrink, stored_runs, swarm, tour, verify,
};
use crate::scheduler;
use cluster::os::build;
use cluster::os::orphans;
use console::exit::{Error, RunVerdict};
use console::{secrets, stdout};

fn run(flags: RunArgs, given: &Given, in_all_modes: bool) -> Result<RunVerdict, Error> {
    let ci = flags.ci.clone();
    let file = flags.schedule_file()?;
    let mut options = args::options(flags, given, in_all_modes).map_err(|error| match &file {
        Some(file) => file.explain(error),
        None => error,
    })?;
    let ci = Ci::new(&ci, None)?;
    options.known = ci.known.clone();
    options.say_notes();
    ci.warn_of_misspelt_faults(&[&options.plan.target]);

    // With --repeat the user chooses the number of runs.
    if let Some(replayed) = options
        .command
        .replay
        .as_ref()
        .filter(|_| !in_all_modes && !given.has("repeat"))
    {
        let finding = morning::directory::read(replayed)?;
        if let Some(state) = &options.failed_state {
            return verify::on_saved_state(state, finding.as_ref(), &options, &ci);
        }
        if let Some(finding) = finding {
            return verify::run(finding, replayed, &options, &ci);
        }
    }

    match &options.swarm {
        _ if in_all_modes => modes::compare(&options, &ci),
        Some(swarm) => swarm::run(&options, swarm, &ci),
        None => repeat::run(&options, &ci),
    }
}

/// Runs the `harness` command, which carries `system_files` inside its program.
pub fn main(system_files: build::Carried) -> ExitCode {
    sandbox::container::act_if_runtime();
    build::carry(system_files);
    descriptors::raise_limit();
    let words: Vec<_> = std::env::args_os().collect();

    // The message about a wrong flag quotes that flag.
    let texts = Vec::from_iter(words.iter().map(|word| word.to_string_lossy().into_owned()));
    secrets::add_credentials(secrets::credentials_in(&texts));

    let outputs = Outputs::named_in(args::crash::own_words(&words));
    let command = args::read(words.iter().cloned()).inspect(|_| outputs.begin());
    let done = command.and_then(|(command, mut given)| match command {
        UserCommand::Crash(args) => {
            let flags = args.into_run(&mut given)?;
            run(flags, &given, false)
        }
        UserCommand::Run(flags) => match &flags.schedule {
            Some(path) if path.is_dir() && flags.replay.is_none() => {
                schedules::run(path, &flags, &words)
            }
            _ => run(*flags, &given, false),
        },
        UserCommand::Modes(flags) => run(*flags, &given, true),
        UserCommand::Demo { out } => demo::show(&out),
        UserCommand::Tour { out } => tour::lead(&out),
        UserCommand::Check { run, search_budget } => check::check(&run, search_budget),
        UserCommand::PlannedRun { .. } => scheduler::execute(),
        UserCommand::Table(args) => fault_table::print(&args),
        UserCommand::Bench(args) => bench::compare(&args).map(|()| RunVerdict::Valid),
        UserCommand::Campaign(args) => campaign::run(&args),
        UserCommand::Merge(args) => merge::merge(&args),
        UserCommand::Recall(args) => recall::run(&args),
        UserCommand::Shrink(args) => shrink::shrink(&args),
        UserCommand::CheckSystem(args) => check_system::check(&args),
        UserCommand::Doctor => doctor::examine(),
        UserCommand::Heal => orphans::kill_orphans().map(|()| RunVerdict::Valid),
        UserCommand::Completions { shell } => {
            completions::print(shell);
            Ok(RunVerdict::Valid)
        }
        UserCommand::Runs(command) => stored_runs::act(&command),
        UserCommand::List { what, name, system } => {
            list::print(what.as_deref(), name.as_deref(), system.as_deref())
                .map(|()| RunVerdict::Valid)
        }
    });
    match done {
        Ok(verdict) => ExitCode::from(verdict.exit_code()),
        Err(error) => {
            stdout::complain(&format!("ordeal: {error}"));
            outputs.failed(&error);
            ExitCode::from(error.code)
        }
    }
}
