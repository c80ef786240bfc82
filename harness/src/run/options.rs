//! Options of a run that are not part of its plan.

use std::path::{Path, PathBuf};

use sandbox::isolation::Wanted;

use crate::run::FailedState;
use crate::run::program::ProgramOptions;
use crate::run::progress::{Progress, Style};
use crate::run::repeat_command::RepeatCommand;
use crate::run::shell::Shell;
use crate::run::sought::Sought;
use cluster::os::environment::Variables;
use console::secrets;
use nemesis::support;
use nemesis::swarm::Swarm;
use records::faults::Capability;
use records::plan::Plan;
use records::plan::replication::Replication;
use records::run::seen::Earlier;
use stdx::files;
use verdict::checks::slo::Slo;
use verdict::failures::Known;
use verdict::keep::Keep;

/// Beginning of the name of a directory with the results of slow setups.
pub(crate) const SETUPS: &str = ".setups-";

/// Run that the user asked for.
#[derive(Clone, Debug)]
pub struct RunOptions {
    /// The plan.
    pub plan: Box<Plan>,
    /// Binary of the database under test, if the user named one.
    pub binary: Option<PathBuf>,
    /// Folder in which run folders are created.
    pub out: PathBuf,
    /// The run's own folder, if it is reserved already.
    pub folder: Option<PathBuf>,
    /// Service levels that the run must meet.
    pub slo: Option<Slo>,
    /// Style of the progress display, and its live page.
    pub shown: OutputOptions,
    /// Whether the run uses a sandbox.
    pub sandbox: Wanted,
    /// Number of times that the run is executed.
    pub repeat: u32,
    /// Environment variables that nodes and helper programs get in addition to Ordeal's own.
    pub variables: Variables,
    /// Files that stay in the run folder after the run is judged.
    pub keep: Keep,
    /// Parts of the repeat command that do not follow from the plan.
    pub command: RepeatCommand,
    /// Notes about flags that have no effect, one sentence each.
    pub notes: Vec<String>,
    /// Sentences that even a quiet run prints.
    pub warnings: Vec<String>,
    /// Swarm that draws the run from its seed. `None` if the plan is complete.
    pub swarm: Option<Swarm>,
    /// What the earlier episodes of a swarm have left for this one. `None` for other runs.
    pub earlier: Option<Earlier>,
    /// Failures at which `--stop-on-violation` does not stop.
    pub known: Known,
    /// What it looks for, if it follows up on a finding.
    pub sought: Option<Sought>,
    /// True if the user says that the program differs from the one with which earlier findings failed.
    pub assumes_change: bool,
    /// Directory in which the runs of a series note the functions that they reach. `None` if coverage is off.
    pub coverage: Option<PathBuf>,
    /// The state on which a replay starts a copy, in place of a test.
    pub failed_state: Option<FailedState>,
    /// The shell that opens at the first failure.
    pub shell: Option<Shell>,
    /// Size limit of the capture of packets, in megabytes. `None` for no capture.
    pub pcap_mb: Option<u64>,
    /// The choices that only `ordeal crash` has.
    pub program: ProgramOptions,
}

impl RunOptions {
    /// Makes this process keep the values of the user's variables out of its output. The run's names stay readable.
    pub fn hide_secrets(&self) {
        let system = Path::new(&self.plan.target.system);
        let system = (!self.plan.runs_one_program()).then_some(system);

        let mut names = names_of_plan(&self.plan);
        names.extend(
            self.variables
                .names()
                .map(|name| name.display().to_string()),
        );

        let files = [&self.binary, &self.folder, &self.command.replay];
        for path in files
            .into_iter()
            .flatten()
            .map(PathBuf::as_path)
            .chain(system)
            .chain([self.out.as_path()])
        {
            let forms = [Ok(path.to_owned()), std::path::absolute(path)];
            names.extend(
                forms
                    .iter()
                    .flatten()
                    .map(|path| path.display().to_string()),
            );
        }

        secrets::add(self.variables.secrets(), names);
    }

    /// Prints the notes about flags that have no effect, and the warnings.
    pub fn say_notes(&self) {
        let progress = Progress::new(self.shown.style);
        self.notes.iter().for_each(|note| progress.say(note));
        self.warnings
            .iter()
            .for_each(|warning| progress.line(warning));
    }

    /// Returns the options of the run with this seed. If there is a swarm, it draws that run.
    pub fn seeded(&self, seed: u64) -> RunOptions {
        let mut options = self.clone();
        if let Some(mut swarm) = options.swarm.take() {
            *options.plan = swarm.plan(seed, &self.plan);
            // The list is long, and only failpoints read it.
            if !support::needs(&options.plan, Capability::Tracing) {
                swarm.earlier.kinds.functions.clear();
            }
            swarm.earlier.loads_within = swarm.load_limit(&options.plan);
            swarm.earlier.discards_old_data = !swarm.reuses_old_data();
            options.earlier = Some(swarm.earlier);
        }
        options.plan.stimulus.seed = seed;
        options.plan.origin.command = options.command.of_run(&options.plan);
        options
    }

    /// Lets the episodes of a swarm share the results of slow setups, until the result of this call is dropped.
    #[must_use]
    pub fn share_setups(&mut self) -> Option<SharedSetups> {
        let name = format!("{SETUPS}{:016x}", rand::random::<u64>());
        let folder = std::path::absolute(self.out.join(name)).ok()?;
        self.swarm.as_mut()?.earlier.prepared = Some(folder.clone());
        Some(SharedSetups(folder))
    }

    /// Returns the same options with another replication mode.
    pub fn in_mode(&self, replication: Replication) -> RunOptions {
        let mut options = self.clone();
        options.plan.target.replication = replication;
        options.plan.origin.command = match self.command.replay {
            None => self.command.of_run(&options.plan),
            // `--replay` always uses the mode of the earlier run. So only the command for all
            // modes can repeat this run.
            Some(_) => self.command.of_all_modes(&self.plan),
        };
        options
    }
}

/// Returns the names in a plan, which must stay readable even if they contain a secret.
pub(crate) fn names_of_plan(plan: &Plan) -> Vec<String> {
    let system = &plan.target.system;
    let mut names = vec![records::short_name(system), plan.stimulus.workload.clone()];

    // The commands of `ordeal crash` are no name, and may contain credentials.
    if !plan.runs_one_program() {
        let stem = Path::new(system).file_stem();
        names.extend(stem.map(|stem| stem.display().to_string()));
        names.push(system.clone());
    }
    names.extend(
        plan.stimulus
            .nemesis
            .iter()
            .chain(&plan.contract.checks)
            .cloned(),
    );
    names.extend(plan.layout().all().map(|(_, service)| service.name.clone()));
    names.extend(plan.target.environment.keys().cloned());
    names
}

/// Folder with the results of slow setups. Dropping this deletes it.
pub struct SharedSetups(PathBuf);

impl Drop for SharedSetups {
    fn drop(&mut self) {
        // Ignore an error: no result depends on these files.
        let _ = files::remove(&self.0);
    }
}

/// Settings of the progress display.
#[derive(Clone, Copy, Debug, Default)]
pub struct OutputOptions {
    /// Audience and format.
    pub style: Style,
    /// Address of the live page; `None` for no page.
    pub live: Option<std::net::SocketAddr>,
}
