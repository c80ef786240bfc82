//! One run, phase by phase: build, start, inject faults, heal, wait, read, judge, report.

mod after_heals;
pub mod binaries;
pub mod build_watch;
mod calls;
pub mod conclude;
mod copies;
mod early_stop;
pub mod failed_start;
mod final_reads;
mod histogram;
mod images;
pub mod interpreter;
mod known_deadline;
mod log_stamps;
mod not_tested;
mod old_data;
pub mod online_check;
pub mod options;
pub mod outcome;
mod pacing;
mod panics;
mod phases;
pub mod progress;
mod readers;
pub mod repeat_command;
pub mod sought;
mod start;
mod stop;
mod ticker;
mod upgrade;
mod watchers;
pub mod worker;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sandbox::isolation;
use sandbox::links::LinkBackend;
use sandbox::seccomp;
use tokio::runtime::Runtime;

use crate::http_server;
use crate::run::build_watch::BuildWatch;
use crate::run::options::RunOptions;
use crate::run::progress::{Progress, live_page};
use cluster::Cluster;
use cluster::databases;
use cluster::disks::Disks;
use cluster::network::addresses::RunAddresses;
use cluster::os::debug_log;
use cluster::os::free_space;
use cluster::os::host_info;
use cluster::os::orphans;
use cluster::os::processor;
use cluster::os::temporary::TemporaryDirectories;
use cluster::sdk::Sdk;
use copies::Copies;
pub use copies::crash_states::failed::FailedState;
use known_deadline::KnownDeadline;
use nemesis::support;
use old_data::OldKeys;
use phases::{Phases, Testbed};
use records::faults::Capability;
use records::node::NodeId;
use records::plan::Plan;
use records::run_end::{self, RunEnd};
use records::{Lines, inspection, keep, seen};
use stop::Stop;
use util::clock::nanos;
use util::exit::{self, Error, RunVerdict};
use verdict::failures::Class;

/// Time limit for the program under test to print its version.
const VERSION_WITHIN: Duration = Duration::from_secs(5);

/// Executes a run. Returns its verdict and its folder.
///
/// # Errors
/// The run could not begin, or its results could not be written.
pub fn run(options: &RunOptions) -> Result<(RunVerdict, PathBuf), Error> {
    let RunOptions {
        plan,
        binary,
        out,
        slo,
        shown,
        ..
    } = options;
    let (binary, shown) = (binary.as_deref(), *shown);
    let database = &*check_installed(options)?;
    database.check_results(out, options.sandbox)?;
    let progress = Arc::new(Progress::new(shown.style));
    // Bind before the sandbox starts: browsers run outside it, and the nodes inside.
    let live = shown.live.map(http_server::bind).transpose()?;
    let mut fresh = match &options.folder {
        Some(folder) => records::Fresh::reserved(folder),
        None => records::Fresh::new(out)?,
    };
    let say = |text: &str| progress.say(text);
    let installed = database.executable();
    let mut binaries = binaries::prepare(
        database
            .capabilities()
            .white_box
            .map(|known| known.package()),
        binary.or(installed.path.as_deref()),
        !plan.target.bugs.is_empty(),
        installed.is_copied && !binary.is_some_and(images::is_one),
        fresh.path(),
        &say,
    )?;
    if options.folder.is_none() {
        let moved = fresh.name(plan, &host_info::utc_compact())?;
        binaries.system = moved(binaries.system);
        binaries.shim = moved(binaries.shim);
    }
    let folder = fresh.path().to_path_buf();
    if let Some(slo) = slo {
        let path = folder.join(records::SLO);
        records::write_json(&path, slo).map_err(|error| records::cannot_write(&path, &error))?;
    }
    debug_log::copy_to(&folder.join(records::DEBUG_LOG));
    orphans::fix_owner_tag();
    let rest = || {
        run_in_sandbox(
            options,
            database,
            &binaries,
            &folder,
            &progress,
            live.as_ref(),
        )
    };
    let warn = |problem: &str| {
        let lost = support::lost_without_sandbox(database);
        say(&format!("{problem}. {lost}"));
    };
    let verdict = isolation::act(options.sandbox, &warn, &rest)
        .map_err(|problem| Error::new(exit::UNAVAILABLE, problem))??;
    Ok((verdict, folder))
}

/// Finds the database under test and checks that it is installed.
///
/// # Errors
/// Something is missing: exit code 66. The plan names an unknown database: exit code 65.
pub fn check_installed(options: &RunOptions) -> Result<Arc<dyn databases::Database>, Error> {
    if let Some(binary) = &options.binary
        && !images::is_one(binary)
    {
        binaries::check_executable("--binary", binary)?;
    }
    let plan = &options.plan;
    if let Some(binary) = &plan.target.upgrade_to
        && !images::is_one(binary)
    {
        binaries::check_executable("--upgrade-to", binary)?;
    }
    let database = databases::testing(&plan.target.system, &plan.target.tested).map_err(
        |error| match error.code {
            // A replayed plan may come from another version of Ordeal, which had other databases.
            exit::USAGE => {
                let system = &plan.target.system;
                let text = format!("the plan names a system that is unknown here: {system}");
                Error::new(exit::DAMAGED, text)
            }
            _ => error,
        },
    )?;
    if let Some(problem) = database.missing().filter(|_| options.binary.is_none()) {
        return Err(Error::new(exit::MISSING, problem));
    }

    let program = options.binary.clone().or(database.executable().path);
    for program in program.iter().chain(&plan.target.upgrade_to) {
        processor::check_program(program)?;
    }

    images::fetch(options, &*database)?;
    Ok(database)
}

fn start_runtime(name: &str, threads: usize) -> Result<Runtime, Error> {
    tokio::runtime::Builder::new_multi_thread()
        .thread_name(name)
        .worker_threads(threads)
        .enable_all()
        .build()
        .map_err(|error| Error::new(exit::INTERNAL, format!("cannot start: {error}")))
}

/// Starts the cluster, executes all phases and judges the run. All of this happens inside the
/// sandbox, if there is one.
fn run_in_sandbox(
    options: &RunOptions,
    database: &dyn databases::Database,
    binaries: &binaries::Binaries,
    folder: &Path,
    progress: &Arc<Progress>,
    live: Option<&TcpListener>,
) -> Result<RunVerdict, Error> {
    let plan = &*options.plan;
    if plan.target.links == LinkBackend::Packets && !isolation::entered() {
        let text = "packet links need the sandbox: drop --links packets or --sandbox off, or run `ordeal doctor`";
        return Err(Error::new(exit::UNAVAILABLE, text));
    }
    let runtime = start_runtime("faults", 2)?;
    // With a second thread, each operation would wake both. Only a load without a limit needs that one.
    let for_clients = start_runtime("clients", if plan.stimulus.rate > 0.0 { 1 } else { 2 })?;

    if let Some(listener) = live {
        let again = listener
            .try_clone()
            .map_err(|error| Error::new(exit::INTERNAL, format!("the live page: {error}")))?;
        let _here = runtime.enter();
        live_page::start(again, progress.clone())?;
    }
    let layers = images::place_layers(options, database, folder)?;
    // Where that fails, the programs cannot share files in /tmp either.
    let temporary = TemporaryDirectories::create(
        (1..=plan.stimulus.nodes).map(|node| NodeId(node).to_string()),
    )
    .ok();
    let ended = runtime.block_on(async {
        let stop = Stop::new(options.known.clone(), options.sought.clone());
        tokio::spawn(stop::on_interrupt(
            stop.clone(),
            progress.clone(),
            folder.to_path_buf(),
        ));
        let began = Instant::now();
        let addresses = RunAddresses::allocate(plan.stimulus.nodes, folder, plan.target.links)?.with_layout(plan.layout());
        let addresses = match &options.failed_state {
            Some(state) => addresses.moved_to(state.place())?,
            None => addresses,
        };
        let earlier = options.earlier.clone().unwrap_or_default();
        let addresses = addresses.with_variables(options.variables.clone()).with_prepared(earlier.prepared);
        let addresses = addresses.with_temporary(temporary.as_ref().map(TemporaryDirectories::path));
        let addresses = addresses.with_http_routes(support::needs(plan, Capability::Requests))?;
        let addresses = Arc::new(addresses.with_client_links(support::needs(plan, Capability::Clients)));
        let mut disks = match support::needs_disks(plan, database) {
            true => Disks::mount(&addresses, plan.disk_model(), plan.stimulus.seed)?,
            false => Disks::default(),
        };
        disks.milder = plan.stimulus.milder.clone();
        if support::needs_disks(plan, database)
            && let Some(problem) = seccomp::problem()
        {
            progress.line(&format!(
                "without seccomp, sync(2) and syncfs(2) make nothing durable, so a power loss may take \
                 writes that a database synced that way: {problem}"
            ));
        }
        let mut needed = Plan::clone(plan);
        needed.contract.crash_model = support::crash_model(plan);
        let is_described = databases::built_in_of(plan).is_none();
        let sdk = is_described.then(|| Sdk::install(folder, plan.stimulus.seed)).transpose()?;
        let digests = images::record(options, database, folder)?;
        let deployment = database.deploy(addresses.clone(), &needed, binaries.system.clone())?;
        if support::sets_traps(plan) {
            disks.learn_steps();
        }
        if support::replaces_disks(plan) {
            disks.keep_first()?;
        }
        let version_command = database.executable().version;
        let programs = addresses.clone();
        let version = |binary: &Path| {
            let command = version_command.as_ref().filter(|_| !images::is_one(binary))?;
            let command = command.of_binary(binary, |program| programs.command(program));
            printed_version(command, &folder.join("version"))
        };
        let upgrade = (plan.target.upgrade_to.as_ref()).map(|new| upgrade::of(&binaries.system, new, version));
        // An upgrade tests the server, whatever library the commands use.
        let library = deployment.protocols().suite.filter(|_| upgrade.is_none()).and_then(|suite| suite.version_command());
        let library_version = library.map(|command| printed_version(command, &folder.join("version")));
        if library_version == Some(None) {
            progress.line("commands.version_command has failed, or printed nothing in time, so the reports name no version");
        }
        let tested_version = || library_version.clone().unwrap_or_else(|| version(&binaries.system));
        let is_search = options.earlier.is_some() && !earlier.is_repeat;
        let known_deadline = (is_search && !options.known.entries.is_empty()).then(|| KnownDeadline {
            known: &options.known,
            plan,
            directory: folder,
            environment: host_info::facts(tested_version()),
        });
        let observations = Arc::new(Lines::create(folder.join(records::OBSERVATIONS))?);
        let needs_functions = options.coverage.is_some() || support::needs(plan, Capability::Tracing);
        let programs_to_read = [&*binaries.system].into_iter().chain(plan.target.upgrade_to.as_deref()).filter(|_| needs_functions);
        let seeks_crash = options.sought.as_ref().is_some_and(|sought| sought.identity.symptom.class == Class::Crash);
        let cluster = Arc::new(
            Cluster::new(
                addresses,
                deployment.into(),
                &binaries.shim,
                disks,
                observations.clone(),
            )?
            .with_clocks(support::needs(plan, Capability::Clocks))?
            .with_http_proxy(support::needs(plan, Capability::Requests))
            .with_restarts(plan.stimulus.restart_crashed)
            // The watch would take the stacks of calls on files one by one.
            .with_crash_stacks(plan.stimulus.traced_files.is_none() || seeks_crash)
            .with_coverage(options.coverage.as_deref(), programs_to_read)
            .with_sdk(sdk)
            .after_episodes(earlier.kinds),
        );
        cluster.behaviour().note(|seen| seen.start_s = began.elapsed().saturating_sub(cluster.reading_time()).as_secs_f64());
        if let Some(patterns) = &plan.stimulus.traced_files {
            cluster.disks().inspect(patterns);
        }
        let is_named = options.binary.as_deref().is_some_and(|binary| !images::is_one(binary));
        for node in plan.layout().nodes_where(|one| is_named && one.is_tested && !one.once) {
            cluster.processes().expect(node, &binaries.system, database.executable().path.as_deref());
        }
        let testbed = Testbed { plan, cluster: &cluster, directory: folder, progress, stop: &stop };
        let copies = Copies::new(testbed, options, database, binaries);
        if let Some(state) = &options.failed_state {
            return panics::forbid(copies.replay(state)).await;
        }

        let results_disk = free_space::Watch::start(folder);
        let stamper = log_stamps::Stamper::start(folder, cluster.began(), plan)?;
        let mut old_keys = OldKeys::of(plan, &cluster);
        if let Some(old_keys) = &mut old_keys {
            old_keys.loads_within = earlier.loads_within;
        }
        let phases = Phases { testbed, upgrade, known_deadline, old_keys };
        let build = BuildWatch::start(options, &binaries.system, &**cluster.deployment(), folder);
        let ended = panics::forbid(phases.run(for_clients.handle())).await;
        cluster.processes().end_for_good();
        drop(stamper);
        let build_result = build.finish(folder);
        let (mut recorded, error) = ended?;
        build_result?;
        observations.check()?;
        let is_watched = options.earlier.is_some() || plan.stimulus.load.measures_peak || support::sets_traps(plan) || support::needs(plan, Capability::Tracing);
        let write_seen = || {
            let path = folder.join(seen::FILE);
            records::write_json(&path, &cluster.seen()).map_err(|error| records::cannot_write(&path, &error))
        };
        if is_watched {
            write_seen()?;
        }

        let mut environment = host_info::facts(tested_version());
        environment.extend(digests);
        recorded.description = phases::description::of(testbed, &recorded.commands, environment);
        // The new program of an upgrade reads the files of both.
        let newest = plan.target.upgrade_to.as_ref().unwrap_or(&binaries.system);
        recorded.integrity = phases::integrity::run(&cluster, newest);

        let mut ending = recorded.flatten();
        cluster.diagnosis().close_logs(ending.causes.iter_mut().chain(&mut ending.forbidden_lines));
        ending.machine.failed_kill = cluster.processes().failed_kill();
        let write = |ending: &mut RunEnd| {
            ending.files = run_end::sizes(folder, plan.stimulus.nodes);
            ending.machine.disk_full_ns = results_disk.full_at().map(|at| nanos(at - cluster.began()));
            let path = folder.join(records::ENDING);
            records::write_json(&path, ending).map_err(|error| records::cannot_write(&path, &error))
        };
        if let Some(sdk) = cluster.sdk() {
            if let Some(checks) = calls::checks::Checks::of(&cluster, plan, progress).filter(|_| ending.has_all_calls()) {
                write(&mut ending)?;
                ending.checks.extend(checks.run_after_nodes());
                cluster.diagnosis().add_reports_of_commands(&mut ending.forbidden_lines);
            }
            sdk.finish()?;
        }
        write(&mut ending)?;
        if let Some(found) = cluster.disks().inspection(&|| stop.by_user()) {
            let path = folder.join(inspection::FILE);
            records::write_json(&path, &found).map_err(|error| records::cannot_write(&path, &error))?;
        }
        if error.is_none() {
            panics::forbid(copies.restore_backups(&mut ending)).await?;
            panics::forbid(copies.start_on_crash_states(&mut ending)).await?;
            write(&mut ending)?;
            if is_watched && plan.stimulus.crash_states {
                write_seen()?;
            }
        }
        error.map_or(Ok(()), Err)
    });
    for_clients.shutdown_background();
    drop(layers);
    drop(temporary);
    if isolation::ids::is_borrowed_root() {
        sandbox::container::tidy(folder);
    }
    if let Err(error) = ended {
        conclude::report_failed_start(folder, progress);
        // A setup command may wait for ever for the nodes, which are dead now.
        runtime.shutdown_background();
        return Err(error);
    }
    progress.say("checking");
    // Keep the runtime until the run is judged, because it handles interrupts.
    let verdict = verdict::checks::judge_folder(folder, verdict::checks::USUAL_BUDGET)
        .inspect(|judged| copies::backups::discard(folder, &judged.file))
        .and_then(|judged| conclude::announce(judged, folder, progress))
        .and_then(|verdict| keep::apply(folder, options.keep, verdict).map(|()| verdict));
    if live.is_some() {
        // Give the live page time to receive the verdict.
        std::thread::sleep(Duration::from_millis(200));
    }
    runtime.shutdown_background();
    verdict
}

/// Returns the version that a command prints. `file` takes its output, and is deleted.
fn printed_version(command: Command, file: &Path) -> Option<String> {
    databases::VersionCommand::printed_by(command, file, VERSION_WITHIN)
}
