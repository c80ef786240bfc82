//! Starts copies after a run. Each is a short, ordinary run: a start, final reads, perhaps new writes and a restart, the user's
//! checks, and the search of the logs.
//!
//! | step | detail |
//! |---|---|
//! | start | All nodes start, and a cluster must recover. |
//! | reads | The keys that were written last, as many others, and as many old keys: of each sort 40, or 400 if writes follow, and 1,000 for a backup. The keys of each of the last eight transactions are also read together. |
//! | checks | The user's checks of integrity and `eventually_` commands run. In a run with clients, copies skip the checks while copies with checks have had over 35 % of the time. A copy with writes skips the checks only if copies with writes have also used up their own share of the time. |
//! | writes | A backup and some crash states get at least six. Every third write overwrites a key. |
//! | tasks | After the writes, a crash state runs each maintenance task that has no target and no undo. After a short load, a restart comes before the tasks. |
//! | restart | After the tasks, all nodes are killed and started, and the reads are repeated. This is left out if the system has repairs, or promises nothing after a kill. |
//!
//! Some copies get so many writes that a rare step, such as a checkpoint, happens again. A task such as a compaction can repair what
//! a faulty recovery has left in the files, which is why a copy with few writes also restarts before the tasks.

pub(super) mod backups;
pub mod crash_states;
mod operations;
mod steps;

use std::time::Duration;

use tokio::runtime::Handle;

use crate::run::binaries::Binaries;
use crate::run::calls::in_copy::Judges;
use crate::run::images;
use crate::run::options::RunOptions;
use crate::run::phases::Testbed;
use crate::run::watchers::Watchers;
use cluster::copies::{Copier, Files};
use console::exit::Error;
use databases::Database;
use records::node::NodeId;
use records::run::copies::{CopyResult, Outcome};
use records::run::inspection::Inspection;
use records::run::load::StoredRun;
use steps::Steps;
use verdict::checks::copies::Past;

/// Most clients of a copy. Each may need a process of its own, which costs more than all its reads.
const MOST_CLIENTS: usize = 3;

/// Starts the copies of one run.
pub(super) struct Copies<'a> {
    /// The run's own cluster, whose nodes have ended.
    first: Testbed<'a>,
    options: &'a RunOptions,
    database: &'a dyn Database,
    copier: Copier<'a>,
    for_clients: &'a Handle,
}

/// One copy to start.
struct Order<'a> {
    first: &'a StoredRun,
    past: &'a Past,
    /// `None` if it runs none of the user's commands.
    judges: Option<&'a Judges>,
    /// Number of the newest keys to read. As many others are read too.
    sample: usize,
    /// Chooses those others.
    seed: usize,
    /// Nodes that start after the others.
    late_nodes: &'a [NodeId],
    /// `None` if it gets only its first reads.
    load: Option<Load>,
    patience: Patience,
    /// True if its crash has interrupted the first start, whose work it may have to do again.
    repeats_first_start: bool,
    measures_coverage: bool,
    /// False if it goes without the user's checks.
    runs_checks: bool,
}

/// The writes that a copy gets after its first reads. A kill, a restart and more reads follow them.
#[derive(Clone, Copy)]
struct Load {
    writes: usize,
    /// Time after which it begins no further write.
    within: Duration,
}

impl Load {
    const SHORT: Load = Load::of(0);

    /// Returns a load with at least the writes that show whether a recovered store goes on correctly.
    const fn of(writes: usize) -> Load {
        const FEWEST_WRITES: usize = 6;
        Load {
            writes: if writes > FEWEST_WRITES {
                writes
            } else {
                FEWEST_WRITES
            },
            within: Duration::MAX,
        }
    }

    /// Returns false for a load that should make the store repeat a rare step, such as a checkpoint.
    fn is_short(self) -> bool {
        self.writes == Load::SHORT.writes
    }
}

/// The time that a copy gets for each of its steps.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Patience {
    /// As much as a recovery gets after a real crash.
    Full,
    /// A multiple of what other copies have needed. A copy that misses this time has not failed yet.
    Short(Duration),
}

/// Returns the record of a crash state that has passed. Its answers would only fill the file.
pub(super) fn passed() -> CopyResult {
    Outcome::Read(Default::default()).into()
}

impl<'a> Copies<'a> {
    pub(super) fn new(
        first: Testbed<'a>,
        options: &'a RunOptions,
        database: &'a dyn Database,
        binaries: &'a Binaries,
        for_clients: &'a Handle,
    ) -> Copies<'a> {
        let mut plan = first.plan.clone();
        let binary = binaries.newest(first.plan).to_owned();
        plan.target.binary = plan.target.upgrade_to.take().or(plan.target.binary);
        plan.stimulus.concurrency = MOST_CLIENTS.min(plan.layout().serving().into());

        let copier = Copier {
            first: first.cluster,
            database,
            plan,
            binary,
            shim: &binaries.shim,
        };
        Copies {
            first,
            options,
            database,
            copier,
            for_clients,
        }
    }

    /// Returns what a run that inspects a finding has found. Copies reduce the damage on which a node does not start.
    pub(super) fn inspection(&self) -> Option<Inspection> {
        self.copier.inspection(&|| self.first.stop.by_user())
    }

    pub(super) fn read_run(&self) -> Result<StoredRun, Error> {
        verdict::scratch::spill_if_long(self.first.directory);
        StoredRun::read(self.first.directory)
    }

    /// Takes a copy through all its steps. Its logs are in its directory `nodes` afterwards. `None` if the user interrupts that.
    async fn run(&self, order: &Order<'_>, files: Files<'_>) -> Option<CopyResult> {
        let result = tokio::select! {
            biased;
            () = self.first.stop.interruption() => return None,
            result = self.create_and_run(order, files) => result,
        };
        Some(result.unwrap_or_else(|error| Outcome::Undecided(error.message).into()))
    }

    async fn create_and_run(
        &self,
        order: &Order<'_>,
        files: Files<'_>,
    ) -> Result<CopyResult, Error> {
        let directory = self.copier.directory();
        let _layers = images::place_layers(self.options, self.database, &directory)?;
        let copy = self.copier.create(files, order.measures_coverage)?;
        let _watchers = Watchers::start(
            &copy.cluster,
            &directory,
            self.copier.plan.status_interval(),
        )?;

        let steps = Steps {
            testbed: Testbed {
                plan: &self.copier.plan,
                cluster: &copy.cluster,
                directory: &directory,
                ..self.first
            },
            order,
            for_clients: self.for_clients,
            sdk: self.first.cluster.sdk().map(AsRef::as_ref),
            began: self.began_of(order.first, &copy.cluster),
        };
        steps.run().await
    }

    /// Returns the start of a copy, counted from the start of the first run. A lease may have ended meanwhile.
    fn began_of(&self, first: &StoredRun, copy: &cluster::Cluster) -> Duration {
        /// Stands for the unknown time between a run and the replay of one of its states.
        const BEFORE_REPLAY: Duration = Duration::from_secs(60);

        let since_first = copy.began().duration_since(self.first.cluster.began());
        match first.history.events().next_back() {
            Some(last) if self.options.failed_state.is_some() => {
                last.time + BEFORE_REPLAY + since_first
            }
            _ => since_first,
        }
    }
}

impl Drop for Copies<'_> {
    fn drop(&mut self) {
        // Ignore errors: they only leave files behind. The parent stays if it has logs.
        let directory = self.copier.directory();
        let _ = stdx::files::remove(&directory);
        let _ = directory.parent().map(std::fs::remove_dir);
    }
}
