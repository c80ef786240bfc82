//! Command line: turns flags into a [`Plan`], or into one sentence about what is wrong with them.

mod bench;
mod calls;
pub mod crash;
pub mod credentials;
mod flags;

mod effect;
pub mod environment;
mod inside;
mod limits;
mod load;
pub mod paths;
pub mod plan;
pub(super) mod power;
mod refusal;
mod replay;
#[cfg(test)]
mod round_trip;
pub mod run_table;
pub mod schedule_file;
mod swarm;

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use clap_complete::Shell;
use sandbox::isolation::Wanted;
use sandbox::links::LinkBackend;

use crate::commands::args::schedule_file::ScheduleFile;
use crate::commands::check_system::CheckSystemArgs;
use crate::commands::stored_runs;
use crate::run;
use crate::run::FailedState;
use crate::run::options::{OutputOptions, RunOptions};
use crate::run::progress::Style;
use crate::run::repeat_command::RepeatCommand;
use crate::run::shell::Shell as FailureShell;
use cluster::os::build;
use cluster::os::debug_log;
use cluster::os::environment::Variables;
use console::exit::{self, Error};
use console::program;
use console::stdout::{self, print_line};
use nemesis::swarm::Swarm;
use nemesis::{crash_states, support};
use records::plan::Plan;
use records::plan::layout::FaultClass;
use verdict::checks::slo;
use verdict::checks::{MAX_BUDGET, USUAL_BUDGET};
use verdict::keep::Keep;

pub use crate::commands::args::bench::{BenchArgs, Load};
pub use crate::commands::args::effect::{Given, WITH_FINDING};
pub use crate::commands::args::flags::{
    BUDGET, CampaignArgs, CiArgs, InterruptedIs, MergeArgs, RecallArgs, RunArgs, ShrinkArgs,
    TableArgs, UnknownIs,
};
pub use crate::commands::args::replay::same_binary;

/// Fault-injection testing of replicated databases, on one machine, by one command.
#[derive(Debug, Parser)]
#[command(name = "ordeal", version, args_conflicts_with_subcommands = true)]
pub struct Cli {
    #[command(subcommand)]
    command: Option<UserCommand>,
    #[command(flatten)]
    run: RunArgs,
}

/// Returns the command. Its help is an overview, because clap's own list of all flags fills ten screens.
fn with_overview() -> clap::Command {
    let overview = include_str!("overview.txt").replace("{ordeal}", program::name());
    Cli::command().override_help(overview)
}

/// Command that the user gave.
#[derive(Debug, Subcommand)]
pub enum UserCommand {
    /// Run a test: start a cluster, inject faults during a workload, and check the history. This is the default
    /// command.
    Run(Box<RunArgs>),
    /// Run a program once, and check the files that a crash at any point would have left (docs/guides/crash.md).
    #[command(
        override_usage = "ordeal crash [FLAGS] [--setup COMMAND] (--dump COMMAND | --check COMMAND) -- PROGRAM [ARGUMENT]..."
    )]
    Crash(Box<crash::CrashArgs>),
    /// Watch a one-minute demonstration in which the built-in store loses writes and Ordeal detects the loss.
    Demo {
        /// Directory for the runs.
        #[arg(long, default_value = "results", value_name = "DIRECTORY")]
        out: PathBuf,
    },
    /// Take a guided tour of ten commands, which show what can go wrong in a database.
    Tour {
        /// Directory for the runs.
        #[arg(long, default_value = "results", value_name = "DIRECTORY")]
        out: PathBuf,
    },
    /// Run the checks again on the files of a stored run, and rewrite its verdict and report.
    Check {
        /// The run's directory, such as results/latest.
        run: PathBuf,
        /// Multiply the checker's search limits by this factor, from 1 to 1000, if the verdict was unknown because a
        /// search gave up. The search may use about 1 GB of memory times the factor.
        #[arg(long, value_name = "FACTOR", default_value_t = USUAL_BUDGET, value_parser = search_budget, allow_negative_numbers = true)]
        search_budget: u32,
    },
    /// Test each fault in a run of its own, and print a table of the results.
    Table(TableArgs),
    /// Compare the throughput and latency of the built-in store with those of etcd.
    Bench(BenchArgs),
    /// Run many tests within a time budget, group their failures by bug, and track the bugs from one invocation to the
    /// next. Made for CI (docs/reference/campaigns.md).
    Campaign(CampaignArgs),
    /// Merge the results of a campaign that was split over several machines with --shard.
    Merge(MergeArgs),
    /// Measure Ordeal itself: how many known bugs the swarm finds, and how quickly (scripts/README.md).
    Recall(RecallArgs),
    /// Reduce a failed run to the fewest faults that still cause its failure, and run experiments to find what the
    /// failure depends on.
    Shrink(ShrinkArgs),
    /// Do a run that another harness planned. It is on standard input.
    #[command(hide = true)]
    PlannedRun {
        /// The run's directory.
        #[arg(value_name = "DIRECTORY")]
        folder: PathBuf,
    },
    /// Check step by step that your system file or Compose file works: that the cluster starts, serves clients and
    /// recovers from faults (docs/tutorial.md).
    CheckSystem(CheckSystemArgs),
    /// Show which faults and databases work on this machine, and how to enable the others.
    Doctor,
    /// Kill the processes that were left behind when Ordeal itself was killed.
    Heal,
    /// Print a completion script for your shell.
    Completions {
        /// The shell.
        shell: Shell,
    },
    #[command(flatten)]
    /// A command for stored runs.
    Runs(stored_runs::Command),
    /// Run the same test of node or postgres once for each value of --replication, and compare the results in a table.
    Modes(Box<RunArgs>),
    /// List faults, schedules, workloads, systems or planted bugs.
    List {
        /// What to list: `faults`, `schedules`, `workloads`, `systems` or `bugs`. These lists are meant for scripts:
        /// `fault-names`, `bug-names`, `bug-commands`, `bugs-by-fault` and `bug-flags NAME`.
        what: Option<String>,
        /// Show only this entry: the settings of a fault, the text of a schedule, or the flags that expose a bug.
        name: Option<String>,
        /// With `faults`: list only the faults that work with this database, and add its operator actions. Give a name,
        /// a Compose file or a system file.
        #[arg(long)]
        system: Option<String>,
    },
}

/// Reads the command line, with the flags in its schedule file. `--help` and `--version` print and end the process with 0.
///
/// # Errors
/// Exit code 64 if a flag is unknown or invalid.
pub fn read(arguments: impl Iterator<Item = OsString>) -> Result<(UserCommand, Given), Error> {
    let words = Vec::from_iter(arguments);
    let (mut command, mut given) = parse(words.clone())?;

    if let UserCommand::Run(args) | UserCommand::Modes(args) = &mut command
        && let Some(file) = args.schedule_file()?
    {
        (*args, given) = file.join(&words).map_err(|error| file.explain(error))?;
    }
    Ok((command, given))
}

impl RunArgs {
    /// Reads the flags in the file of `--schedule`. `None` without such a file, and for a pipe, which can be read only once.
    ///
    /// # Errors
    /// As for [`ScheduleFile::read`].
    pub fn schedule_file(&self) -> Result<Option<ScheduleFile>, Error> {
        let path = self
            .schedule
            .as_deref()
            .filter(|path| path.is_file() && self.replay.is_none());
        path.map(ScheduleFile::read).transpose()
    }
}

fn parse(arguments: Vec<OsString>) -> Result<(UserCommand, Given), Error> {
    let mut command = with_overview();
    let subcommand = arguments
        .get(1)
        .and_then(|first| command.find_subcommand(first))
        .map_or("run", clap::Command::get_name)
        .to_owned();

    let read = command.try_get_matches_from_mut(arguments);
    let read = read.and_then(|matches| Ok((Cli::from_arg_matches(&matches)?, matches)));
    let (cli, matches) = match read {
        Ok(read) => read,
        Err(error) if error.use_stderr() => {
            return Err(usage(refusal::sentence(&error, &subcommand)));
        }
        Err(version) if version.kind() == ErrorKind::DisplayVersion => {
            print_line!("ordeal {}", build::version());
            std::process::exit(0);
        }
        Err(help) => help.exit(),
    };
    let (flags, matches) = match matches.subcommand() {
        Some((name, of_it)) => (command.find_subcommand(name), of_it),
        None => (Some(&command), &matches),
    };
    let given = flags.map(|flags| Given::of(flags, matches));
    let given = given.unwrap_or_else(|| Given::of(&command, matches));
    let run = || UserCommand::Run(Box::new(cli.run));
    Ok((cli.command.unwrap_or_else(run), given))
}

/// Reads the flags of a run.
///
/// # Errors
/// As for [`read`] and [`options`].
pub fn read_run(flags: impl IntoIterator<Item = OsString>) -> Result<RunOptions, Error> {
    match read(std::iter::once("ordeal".into()).chain(flags))? {
        (UserCommand::Run(args), given) => options(*args, &given, false),
        _ => Err(usage("the flags of a run are no run")),
    }
}

/// Does the same for a run of a campaign, whose flags may be meant for its other faults and workloads.
///
/// # Errors
/// As for [`read_run`].
pub fn read_combination(flags: impl IntoIterator<Item = OsString>) -> Result<RunOptions, Error> {
    match read(std::iter::once("ordeal".into()).chain(flags))? {
        (UserCommand::Run(args), given) => options(*args, &given.without_conditional(), false),
        _ => Err(usage("the flags of a run are no run")),
    }
}

/// Reads the flags of one run among many, whose output goes to a log. Also checks that everything is
/// installed.
///
/// # Errors
/// As for [`read_run`]. Exit code 66 if something is not installed.
pub fn one_of_many(flags: impl IntoIterator<Item = OsString>) -> Result<RunOptions, Error> {
    let options = read_run(flags)?;
    run::check_installed(&options)?;
    Ok(options)
}

fn usage(message: impl Into<String>) -> Error {
    Error::new(exit::USAGE, message)
}

/// Returns the folder behind a link such as `results/latest`, which soon points to another run.
fn run_behind(run: &Path) -> PathBuf {
    match std::fs::read_link(run) {
        Ok(target) => run.with_file_name(target),
        Err(_) => run.into(),
    }
}

/// Turns the flags of a run into options. `in_all_modes` is true for the command `modes`.
///
/// # Errors
/// Exit code 64 if a flag is invalid, and 69 if a fault cannot act on this cluster.
pub fn options(mut args: RunArgs, given: &Given, in_all_modes: bool) -> Result<RunOptions, Error> {
    if args.verbose {
        debug_log::start();
    }
    let variables = Variables::read(&args.env)?;
    credentials::note_variables(&variables);
    let shown = OutputOptions {
        style: match (args.quiet, args.json_lines) {
            (true, _) => Style::Quiet,
            (_, true) => Style::JsonLines,
            _ => Style::People,
        },
        live: args.live,
    };
    let sandbox = plan::named("--sandbox", &args.sandbox, &Wanted::NAMED)?;
    let Planned {
        mut plan,
        notes,
        warnings,
        swarm,
        failed_state,
    } = match args.replay.clone() {
        Some(run) => replay::plan(&run, &mut args, given, &variables, sandbox)?,
        None => fresh_plan(&mut args, given, sandbox, in_all_modes)?,
    };

    plan.contract.interrupted_is_unknown = args.interrupted_is == InterruptedIs::Unknown;
    if args.shell_on_failure.is_some() {
        plan.stimulus.stop_on_violation = true;
        plan.stimulus.stop_on_evidence = true;
    }
    plan.target.binary = args
        .binary
        .as_deref()
        .map(databases::file::images::absolute);
    credentials::conceal(&mut plan.target)?;
    plan.origin.labels = credentials::in_labels(&args.labels.given);
    environment::note(&variables, &mut plan);
    let program = crash::options(args.jobs, args.repeat, given, &plan)?;
    let command = RepeatCommand {
        jobs: program.jobs,
        omits_time: program.tests_every_kind,
        replay: args.replay.as_deref().map(run_behind),
        changes_nodes: given.has("setting") || given.has("node-flag"),
        schedule: args.schedule,
        allow_quorum_loss: args.allow_quorum_loss,
        out: args.out.clone(),
        binary: args.binary.clone(),
        sandbox,
        slo: args.slo.clone(),
        keep: args.keep,
        variables: variables.names().map(ToOwned::to_owned).collect(),
    };
    plan.origin.command = command.of_run(&plan);

    let has_many_runs = args.repeat > 1 || in_all_modes || swarm.is_some();
    let usual_keep = if has_many_runs {
        Keep::Failed
    } else {
        Keep::All
    };
    let slo = args.slo.as_deref().map(slo::read).transpose()?;
    let options = RunOptions {
        plan: Box::new(plan),
        binary: args.binary,
        out: args.out,
        folder: None,
        slo,
        shown,
        sandbox,
        repeat: args.repeat,
        variables,
        keep: args.keep.unwrap_or(usual_keep),
        command,
        notes,
        warnings,
        swarm,
        earlier: None,
        known: Default::default(),
        sought: None,
        assumes_change: args.assume_changed,
        coverage: None,
        failed_state,
        shell: args
            .shell_on_failure
            .map(|command| command.map_or(FailureShell::Interactive, FailureShell::Command)),
        pcap_mb: args.pcap,
        program,
    };

    options.hide_secrets();
    inside::check(&options, given, in_all_modes)?;
    Ok(options)
}

/// A plan, and what else its flags have asked for.
struct Planned {
    plan: Plan,
    notes: Vec<String>,
    warnings: Vec<String>,
    swarm: Option<Swarm>,
    failed_state: Option<FailedState>,
}

/// Plans a run that repeats no other. Fits the defaults in `args` to the database.
fn fresh_plan(
    args: &mut RunArgs,
    given: &Given,
    sandbox: Wanted,
    in_all_modes: bool,
) -> Result<Planned, Error> {
    let system = &*databases::testing(&args.system, &args.service)?;
    let complete = system.with_roles(args.binary.as_deref(), &args.calls.may_kill)?;
    let system = complete.as_deref().unwrap_or(system);
    let can = system.capabilities();
    args.nodes = nodes(given.has("nodes").then_some(args.nodes), system)?;

    // The usual fault needs links. A single server has none, and neither has etcd in a default container.
    let is_single =
        can.max_nodes == 1 && can.services.len() < 2 || is_only_container(system, args.nodes);
    let lacks_links = || support::usual_links(system, sandbox) == LinkBackend::None;
    if !given.has("nemesis") && (is_single || lacks_links()) {
        args.nemesis = "kill".into();
        if !is_single && let Some(problem) = &*can.problem_with_proxies {
            stdout::complain(&format!("the fault is kill, not partition: {problem}"));
        }
    }

    // A client that has only a queue, locks, sets or transactions cannot run the usual workload.
    if !given.has("workload") {
        if can.verbs.is_empty() && can.has_own_load() {
            args.workload = records::run::calls::WORKLOAD.into();
        } else if let Some(first) = can.workloads().next()
            && !(workloads::uses_keys(first) && can.speaks("read"))
        {
            args.workload = first.name().into();
        }
    }
    load::choose_level(&mut args.load, &args.workload, system);

    let plan = plan::of(args, system, sandbox)?;
    let swarm = swarm::of(args, given, &plan, system, sandbox, in_all_modes)?;
    let has_usual_kill = is_single && !given.has("nemesis") && args.schedule.is_none();
    if swarm.is_some() || has_usual_kill {
        power::demand(&plan, system, sandbox, args.crash_model.is_some())?;
    }
    let idle = effect::idle(given, args, &plan, system, (in_all_modes, swarm.is_some()))?;

    let mut remarks = system.remarks();
    if swarm
        .as_ref()
        .is_some_and(|swarm| swarm.white_box.is_none())
        && !args.no_crash_states
    {
        let problem =
            crash_states::problem_with(system, sandbox).or_else(|| crash_states::obstacle(&plan));
        remarks
            .warnings
            .extend(problem.map(|problem| format!("the swarm leaves out crash states: {problem}")));
    }

    Ok(Planned {
        plan,
        notes: [remarks.notes, idle].concat(),
        warnings: remarks.warnings,
        swarm,
        failed_state: None,
    })
}

/// Returns true if faults can reach the links of only one container.
fn is_only_container(system: &dyn databases::Database, size: u16) -> bool {
    let layout = system.capabilities().layout(size);
    let linked = layout.nodes_where(|service| service.gets(FaultClass::Network));
    matches!(linked[..], [only] if layout.service_of(only).has_image)
}

fn search_budget(text: &str) -> Result<u32, String> {
    match text.parse() {
        Ok(factor @ 1..=MAX_BUDGET) => Ok(factor),
        _ => Err(format!("give a whole number from 1 to {MAX_BUDGET}")),
    }
}

/// Returns the size of the cluster. `given` is the value of `--nodes`.
///
/// # Errors
/// The user gave more than the database can have: exit code 64.
pub(super) fn nodes(given: Option<u16>, system: &dyn databases::Database) -> Result<u16, Error> {
    let can = system.capabilities();
    let least = can.min_nodes;
    let most = can.max_nodes;
    let usual = can.usual_nodes.unwrap_or(flags::DEFAULT_NODES);

    match given {
        None => Ok(usual.max(least).min(most)),
        Some(asked) if can.services.len() > 1 && !(least..=most).contains(&asked) => {
            Err(usage(format!(
                "--nodes {asked}: the services under test of {} can have {least} to {most} nodes: drop --nodes, or choose one with --service",
                system.name()
            )))
        }
        Some(asked) if asked < least => Err(usage(format!(
            "--nodes {asked} is too few for {}, whose min_nodes is {least}: drop --nodes",
            system.name()
        ))),
        Some(asked) if asked <= most => Ok(asked),
        Some(asked) => Err(usage(format!(
            "--nodes {asked} is too many for {}, whose max_nodes is {most}: drop --nodes",
            system.name()
        ))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_overview_fits_two_screens_and_has_every_command() {
        let overview = include_str!("overview.txt");
        assert!(overview.lines().count() <= 60);
        let all = Cli::command();
        for command in all.get_subcommands().filter(|one| !one.is_hide_set()) {
            let name = command.get_name();
            assert!(overview.contains(&format!("\n  {name} ")), "{name}");
        }
    }

    #[test]
    fn the_help_of_a_run_ends_with_the_flags_that_most_users_never_need() {
        let mut all = Cli::command();
        let run = all.find_subcommand_mut("run").expect("a command");
        let help = run.render_long_help().to_string();

        let (_, last_group) = help.split_once(flags::BUILT_IN).expect("the heading");
        let words = last_group
            .lines()
            .filter_map(|line| line.strip_prefix("      --"));
        let flags = Vec::from_iter(words.filter_map(|line| line.split(' ').next()));
        assert_eq!(
            flags,
            [
                "bug",
                "no-events",
                "replication",
                "read-from",
                "any-effect",
                "measure-peak"
            ]
        );
    }
}
