//! One run, phase by phase: build, start, inject faults, heal, wait, read, judge, report.

mod after_heals;
pub mod binaries;
pub mod build_watch;
mod calls;
pub mod conclude;
mod copies;
mod durability;
mod early_stop;
mod execution;
mod failed_start;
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
pub mod program;
pub mod progress;
mod python_packages;
mod readers;
pub mod repeat_command;
pub mod shell;
pub mod sought;
mod start;
pub mod state_archive;
pub(crate) mod state_files;
mod stop;
mod ticker;
mod traffic;
mod upgrade;
mod watchers;
pub mod worker;

use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use sandbox::isolation;
use sandbox::links::LinkBackend;
use tokio::runtime::Runtime;

use crate::http_server;
use crate::run::options::RunOptions;
use crate::run::progress::{Progress, live_page};
use cluster::os::debug_log;
use cluster::os::host_info;
use cluster::os::orphans;
use cluster::os::processor;
use cluster::os::temporary::TemporaryDirectories;
use console::exit::{self, Error, RunVerdict};
pub use copies::crash_states::failed::FailedState;
use execution::Execution;
use nemesis::support;
use records::node::NodeId;
use verdict::keep;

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
    // The program of `ordeal crash` is neither built nor installed, so it needs no progress line.
    let say = |text: &str| {
        if !options.plan.runs_one_program() {
            progress.say(text);
        }
    };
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

pub(crate) fn start_runtime(name: &str, threads: usize) -> Result<Runtime, Error> {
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
    let execution = Execution {
        options,
        plan,
        database,
        binaries,
        folder,
        progress,
        earlier: options.earlier.clone().unwrap_or_default(),
    };
    let temporary_path = temporary.as_ref().map(TemporaryDirectories::path);
    let ended = runtime.block_on(execution.run(temporary_path, for_clients.handle()));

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
    progress.say_for_now("checking");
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
