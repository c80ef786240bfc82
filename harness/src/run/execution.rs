//! The acting part of a run: creates the cluster, takes it through its phases, starts its copies, and writes their records.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sandbox::{process, seccomp};
use serde::Serialize;
use tokio::runtime::Handle;

use super::binaries::Binaries;
use super::build_watch::BuildWatch;
use super::calls::checks::Checks;
use super::copies::Copies;
use super::durability;
use super::known_deadline::KnownDeadline;
use super::old_data::OldKeys;
use super::options::RunOptions;
use super::phases::ending::PhaseRecords;
use super::phases::{self, Phases, Testbed};
use super::progress::Progress;
use super::stop::{self, Stop};
use super::{images, log_stamps, panics, program, traffic, upgrade};
use cluster::Cluster;
use cluster::disks::Disks;
use cluster::network::addresses::RunAddresses;
use cluster::os::{free_space, host_info};
use cluster::sdk::Sdk;
use console::exit::Error;
use databases::{Database, VersionCommand};
use nemesis::support;
use records::Lines;
use records::faults::Capability;
use records::plan::{CrashCommand, Plan};
use records::run::inspection;
use records::run::run_end::{self, CpuTime, RunEnd};
use records::run::seen::{self, Earlier};
use stdx::clock::nanos;
use verdict::failures::Class;

/// Time limit for the program under test to print its version.
const VERSION_WITHIN: Duration = Duration::from_secs(5);

pub(super) struct Execution<'a> {
    pub(super) options: &'a RunOptions,
    pub(super) plan: &'a Plan,
    pub(super) database: &'a dyn Database,
    pub(super) binaries: &'a Binaries,
    pub(super) folder: &'a Path,
    pub(super) progress: &'a Arc<Progress>,
    pub(super) earlier: Earlier,
}

impl Execution<'_> {
    /// `temporary` has the `TMPDIR` of each node.
    pub(super) async fn run(
        &self,
        temporary: Option<&Path>,
        for_clients: &Handle,
    ) -> Result<(), Error> {
        let stop = Stop::new(
            self.options.known.clone(),
            self.options.sought.clone(),
            self.options.shell.clone(),
        );
        tokio::spawn(stop::on_interrupt(
            stop.clone(),
            self.progress.clone(),
            self.folder.into(),
        ));

        let began = Instant::now();
        let addresses = Arc::new(self.addresses(temporary)?);
        let digests = images::record(self.options, self.database, self.folder)?;
        let observations = Arc::new(Lines::create(self.folder.join(records::OBSERVATIONS))?);
        let cluster = Arc::new(self.cluster(addresses, observations.clone())?);
        cluster.behaviour().note(|seen| {
            seen.start_s = began
                .elapsed()
                .saturating_sub(cluster.reading_time())
                .as_secs_f64();
        });

        let testbed = Testbed {
            plan: self.plan,
            cluster: &cluster,
            directory: self.folder,
            progress: self.progress,
            stop: &stop,
        };
        let copies = Copies::new(
            testbed,
            self.options,
            self.database,
            self.binaries,
            for_clients,
        );
        if let Some(command) = CrashCommand::of_system(&self.plan.target.system) {
            let test = program::Test::new(testbed, self.options, &command, temporary)?;
            return panics::forbid(self.run_program(&test, testbed, &copies)).await;
        }
        if let Some(state) = &self.options.failed_state {
            return panics::forbid(copies.replay(state, None)).await;
        }

        let results_disk = free_space::Watch::start(self.folder);
        let library_version = self.library_version(&cluster);
        let environment = || {
            let version = library_version.clone();
            host_info::facts(
                version.unwrap_or_else(|| self.version(&cluster, &self.binaries.system)),
            )
        };

        let sampler = durability::watch(self.plan, &cluster);
        let (recorded, error) = self.run_phases(testbed, &environment, for_clients).await?;
        // All nodes have ended, so the kernel has written their mapped pages.
        let recording = cluster.recording().and_then(|it| it.recorder().finish());
        observations.check()?;
        self.write_seen(&cluster)?;

        let mut environment = environment();
        environment.extend(digests);
        let mut ending = self.ending(testbed, &recorded, environment);

        let write = |ending: &mut RunEnd| self.write_ending(ending, &cluster, &results_disk);
        if let Some(sdk) = cluster.sdk() {
            // The user's last checks read the records of the run.
            if let Some(checks) = Checks::of(testbed)
                && ending.has_all_calls()
            {
                write(&mut ending)?;
                ending.checks.extend(checks.run_after_nodes());
                cluster
                    .diagnosis()
                    .add_reports_of_commands(&mut ending.forbidden_lines);
            }
            sdk.finish()?;
        }
        write(&mut ending)?;

        if let Some(found) = copies.inspection() {
            self.write(inspection::FILE, &found)?;
        }
        if let Some(error) = error {
            return Err(error);
        }

        panics::forbid(copies.restore_backups(&mut ending)).await?;
        if recording.is_some() {
            cluster.disks().watch_outside_in_copies();
        }
        panics::forbid(copies.test_crash_states(recording, &mut ending)).await?;
        if sampler.is_some() {
            durability::conclude(self.plan, &cluster, &mut ending);
        }
        write(&mut ending)?;
        if self.plan.stimulus.crash_states {
            self.write_seen(&cluster)?;
        }
        Ok(())
    }

    /// Does the run of `ordeal crash`, which has none of the phases of a cluster.
    async fn run_program(
        &self,
        test: &program::Test<'_>,
        testbed: Testbed<'_>,
        copies: &Copies<'_>,
    ) -> Result<(), Error> {
        if let Some(state) = &self.options.failed_state {
            let check = &|saved: &Path, at_ns| test.check_saved(saved, at_ns);
            return copies.replay(state, Some(check)).await;
        }

        let cluster = testbed.cluster;
        let results_disk = free_space::Watch::start(self.folder);
        let build = BuildWatch::start(
            self.options,
            &self.binaries.system,
            &**cluster.deployment(),
            self.folder,
        );
        let course = test.run_once();
        let build_result = build.finish(self.folder);
        let course = course?;
        build_result?;

        let mut ending = test.ending(&course);
        self.write_ending(&mut ending, cluster, &results_disk)?;

        test.examine(course, copies, &mut ending)?;
        self.write_ending(&mut ending, cluster, &results_disk)
    }

    fn write_ending(
        &self,
        ending: &mut RunEnd,
        cluster: &Cluster,
        results_disk: &free_space::Watch,
    ) -> Result<(), Error> {
        ending.files = run_end::sizes(self.folder, self.plan.stimulus.nodes);
        ending.machine.disk_full_ns = results_disk.full_at().map(|at| nanos(at - cluster.began()));

        let all = process::own_cpu_time();
        let own = process::own_cpu_time_alone();
        ending.cpu = Some(CpuTime {
            nodes_s: all.saturating_sub(own).as_secs_f64(),
            ordeal_s: own.as_secs_f64(),
        });
        self.write(records::ENDING, ending)
    }

    fn needs(&self, capability: Capability) -> bool {
        support::needs(self.plan, capability)
    }

    fn addresses(&self, temporary: Option<&Path>) -> Result<RunAddresses, Error> {
        let plan = self.plan;
        let mut addresses =
            RunAddresses::allocate(plan.stimulus.nodes, self.folder, plan.target.links)?
                .with_layout(plan.layout());
        if let Some(state) = &self.options.failed_state {
            addresses = addresses.moved_to(state.place())?;
        }

        Ok(addresses
            .with_variables(self.options.variables.clone())
            .with_prepared(self.earlier.prepared.clone())
            .with_temporary(temporary)
            .with_http_routes(self.needs(Capability::Requests))?
            .with_client_links(self.needs(Capability::Clients)))
    }

    fn disks(&self, addresses: &RunAddresses) -> Result<Disks, Error> {
        let plan = self.plan;
        let mut disks = Disks::default();

        if support::needs_disks(plan, self.database) {
            disks = Disks::mount(addresses, plan)?;

            if let Some(problem) = seccomp::problem() {
                self.progress.line(&format!(
                    "without seccomp, sync(2) and syncfs(2) make nothing durable, so a power loss may take \
                     writes that a database synced that way: {problem}"
                ));
            }
        }

        disks.milder = plan.stimulus.milder.clone();
        Ok(disks)
    }

    /// Creates the cluster, and starts no node.
    fn cluster(
        &self,
        addresses: Arc<RunAddresses>,
        observations: Arc<Lines>,
    ) -> Result<Cluster, Error> {
        let Execution {
            options,
            plan,
            binaries,
            ..
        } = self;
        let disks = self.disks(&addresses)?;

        // The checks of a program run in parallel, so their assertions could not be attributed to a state.
        let has_assertions = databases::built_in_of(plan).is_none() && !plan.runs_one_program();
        let sdk = has_assertions
            .then(|| Sdk::install(self.folder, plan.stimulus.seed))
            .transpose()?;

        let mut needed = Plan::clone(plan);
        needed.contract.crash_model = support::crash_model(plan);
        let deployment =
            self.database
                .deploy(addresses.clone(), &needed, binaries.system.clone())?;

        if support::sets_traps(plan) {
            disks.learn_steps();
        }
        if support::replaces_disks(plan) {
            disks.keep_first()?;
        }

        let mut programs_to_read = Vec::new();
        if options.coverage.is_some() || self.needs(Capability::Tracing) {
            programs_to_read.push(binaries.system.as_path());
            programs_to_read.extend(plan.target.upgrade_to.as_deref());
        }

        let sought = options.sought.as_ref();
        let seeks_crash =
            sought.is_some_and(|sought| sought.identity.symptom.class == Class::Crash);

        let cluster = Cluster::new(
            addresses,
            deployment.into(),
            &binaries.shim,
            disks,
            observations,
        )?
        .with_clocks(self.needs(Capability::Clocks))?
        .with_http_proxy(self.needs(Capability::Requests))
        .with_restarts(plan.stimulus.restart_crashed)
        // The watch would take the stacks of calls on files one by one.
        .with_crash_stacks(plan.stimulus.traced_files.is_none() || seeks_crash)
        .with_coverage(options.coverage.as_deref(), programs_to_read)
        .with_sdk(sdk)
        .after_episodes(self.earlier.kinds.clone());

        if let Some(patterns) = &plan.stimulus.traced_files {
            cluster.disks().inspect(patterns);
        }
        if options
            .binary
            .as_deref()
            .is_some_and(|binary| !images::is_one(binary))
        {
            let installed = self.database.executable().path;

            for node in plan
                .layout()
                .nodes_where(|service| service.is_tested && !service.once)
            {
                cluster
                    .processes()
                    .expect(node, &binaries.system, installed.as_deref());
            }
        }
        Ok(cluster)
    }

    /// Also returns an error if the history could not be written completely.
    async fn run_phases(
        &self,
        testbed: Testbed<'_>,
        environment: &dyn Fn() -> Vec<(String, String)>,
        for_clients: &Handle,
    ) -> Result<(PhaseRecords, Option<Error>), Error> {
        let Execution {
            options,
            plan,
            binaries,
            folder,
            ..
        } = self;
        let cluster = testbed.cluster;

        let version = |binary: &Path| self.version(cluster, binary);
        let upgrade = plan
            .target
            .upgrade_to
            .as_ref()
            .map(|new| upgrade::of(plan, &binaries.system, new, version));

        let is_search = options.earlier.is_some() && !self.earlier.is_repeat;
        let known_deadline =
            (is_search && !options.known.entries.is_empty()).then(|| KnownDeadline {
                known: &options.known,
                plan,
                directory: folder,
                environment: environment(),
            });

        let stamper = log_stamps::Stamper::start(folder, cluster.began(), plan)?;
        let mut old_keys = OldKeys::of(plan, cluster);
        if let Some(old_keys) = &mut old_keys {
            old_keys.loads_within = self.earlier.loads_within;
            if self.earlier.discards_old_data {
                old_keys.keep_no_copy();
            }
        }

        let phases = Phases {
            testbed,
            upgrade,
            known_deadline,
            old_keys,
        };
        let build = BuildWatch::start(options, &binaries.system, &**cluster.deployment(), folder);
        if let Some(most_mb) = options.pcap_mb {
            traffic::start(cluster, most_mb)?;
        }
        let ended = panics::forbid(phases.run(for_clients)).await;
        cluster.processes().end_for_good();
        traffic::finish(cluster, self.progress);
        drop(stamper);

        let build_result = build.finish(folder);
        let ended = ended?;
        build_result.map(|()| ended)
    }

    /// Adds all that needs nodes which have ended.
    fn ending(
        &self,
        testbed: Testbed<'_>,
        recorded: &PhaseRecords,
        environment: Vec<(String, String)>,
    ) -> RunEnd {
        let cluster = testbed.cluster;
        let mut ending = recorded.flatten();
        ending.environment = environment;
        phases::description::add(testbed, &recorded.commands, &mut ending);
        phases::integrity::run(cluster, self.binaries.newest(self.plan), &mut ending);

        let untested = durability::not_tested(self.plan, self.database);
        ending.not_tested.extend(untested);
        cluster
            .diagnosis()
            .close_logs(ending.causes.iter_mut().chain(&mut ending.forbidden_lines));
        ending.client_errors = Some(cluster.serving().client_errors());
        ending.machine.failed_kill = cluster.processes().failed_kill();
        ending
    }

    fn version(&self, cluster: &Cluster, binary: &Path) -> Option<String> {
        if images::is_one(binary) {
            return None;
        }

        let command = self.database.executable().version?;
        self.printed_version(
            command.of_binary(binary, |program| cluster.addresses().command(program)),
        )
    }

    /// Returns the version of the library that the user's commands test. `None` if they name no command for that.
    fn library_version(&self, cluster: &Cluster) -> Option<Option<String>> {
        // An upgrade tests the server, whatever library the commands use.
        if self.plan.target.upgrade_to.is_some() {
            return None;
        }

        let version = self.printed_version(cluster.protocols().suite?.version_command()?);
        if version.is_none() {
            self.progress.line(
                "commands.version_command has failed, or printed nothing in time, so the reports name no version",
            );
        }
        Some(version)
    }

    fn printed_version(&self, command: Command) -> Option<String> {
        VersionCommand::printed_by(command, &self.folder.join("version"), VERSION_WITHIN)
    }

    /// Writes the measurements of the run, if anything will read them.
    fn write_seen(&self, cluster: &Cluster) -> Result<(), Error> {
        let is_watched = self.options.earlier.is_some()
            || self.plan.stimulus.load.measures_peak
            || support::sets_traps(self.plan)
            || self.needs(Capability::Tracing);

        if is_watched {
            self.write(seen::FILE, &cluster.seen())?;
        }
        Ok(())
    }

    fn write(&self, name: &str, content: &impl Serialize) -> Result<(), Error> {
        let path = self.folder.join(name);
        records::write_json(&path, content).map_err(|error| records::cannot_write(&path, &error))
    }
}
