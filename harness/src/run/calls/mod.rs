//! Runs the user's own commands beside the phases of a run, on a thread of their own.
//!
//! Without a client, the last commands begin as soon as all nodes are ready. Before an `eventually_` command, remaining
//! `anytime_` calls are killed. Without a `finally_`, so are parallel drivers, if one has finished.
//!
//! The seed chooses the template, the `first_` command, and between each singleton and the other drivers. `--template`
//! and `--skip-command` narrow that choice. Each episode of the swarm picks some of the drivers, their number, and one
//! last command. With the user's own checks it leaves nothing out, because a check may read the files of any command.
//!
//! Drivers should tolerate outages, so their exit code 0 does not show that a server worked. After the recovery, Ordeal
//! therefore calls the parallel and serial drivers once more, and each command that has had no turn. Calls of this last
//! round begin for at most 10 s.

mod call;
pub(super) mod checks;
pub(super) mod in_copy;
pub(super) mod output;
mod runner;
pub(super) mod setup;
mod turns;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;

use crate::run::interpreter::CallEvent;
use crate::run::progress::Progress;
use crate::run::stop::Stop;
use cluster::Cluster;
use records::plan::Plan;
use records::result::not_tested::NotTested;
use records::result::obligations::{Obligation, Shortfall, Subject};
use runner::Runner;

/// Time between two looks at the calls.
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// Phase of the run, as far as commands care.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    /// `first_` runs, and then the drivers.
    Driving,
    /// No more calls begin, and the open ones end.
    Healing,
    /// The cluster has recovered: the drivers get a last round.
    Recovered,
    /// The last commands run.
    Checking,
    /// All calls are killed.
    Over,
}

/// Step that the commands have finished.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Finished {
    Nothing,
    /// Faults may begin.
    First,
    /// The calls that began under faults have ended.
    OpenCalls,
    LastRound {
        had_calls: bool,
    },
}

/// Record of what the history does not show about the user's commands.
#[derive(Clone, Default)]
pub(super) struct Commands {
    pub(super) template: Option<String>,
    /// Names of those that the seed chose.
    pub(super) chosen: Vec<String>,
    pub(super) not_tested: Vec<NotTested>,
    pub(super) unmet: Vec<Obligation>,
}

impl Commands {
    fn of_error(reason: impl Into<String>) -> Commands {
        Commands {
            unmet: vec![Subject::Drivers.unmet(Shortfall::Missing, reason)],
            ..Commands::default()
        }
    }

    /// Returns a clause for each one that the verdict needs, but that did not run or end.
    pub(super) fn missing(&self) -> Vec<String> {
        let unmet = self.unmet.iter().filter_map(Obligation::unmet);
        unmet.map(|unmet| unmet.reason).collect()
    }
}

/// Commands at work. Dropping it ends them.
pub(super) struct Calls {
    stage: watch::Sender<Stage>,
    /// Closes when the thread ends.
    finished: watch::Receiver<Finished>,
    thread: Option<JoinHandle<Commands>>,
}

impl Calls {
    /// Runs the `first_` command to its end, and starts the drivers. Does nothing in a run without commands.
    pub(super) async fn begin(
        plan: &Plan,
        cluster: &Arc<Cluster>,
        (progress, stop): (&Arc<Progress>, &Stop),
        events: mpsc::UnboundedSender<CallEvent>,
    ) -> Calls {
        let (stage, staged) = watch::channel(Stage::Driving);
        let (finishes, finished) = watch::channel(Finished::Nothing);
        let (plan, cluster, progress, stop) = (
            plan.clone(),
            cluster.clone(),
            progress.clone(),
            stop.clone(),
        );
        let thread = plan.stimulus.commands.is_some().then(move || {
            tokio::task::spawn_blocking(move || {
                match Runner::new(&plan, &cluster, (&progress, &stop), events, staged) {
                    Some(runner) => runner.run(&finishes),
                    None => {
                        Commands::of_error("the system file no longer has the template of this run")
                    }
                }
            })
        });

        let calls = Calls {
            stage,
            finished,
            thread,
        };
        calls.wait_for(Finished::First).await;
        calls
    }

    async fn wait_for(&self, step: Finished) {
        let _ = self
            .finished
            .clone()
            .wait_for(|finished| *finished >= step)
            .await;
    }

    /// Moves on to a stage.
    pub(super) fn reach(&self, stage: Stage) {
        self.stage.send_modify(|now| *now = stage.max(*now));
    }

    /// Waits until no driver runs any more.
    pub(super) async fn drained(&self) {
        self.wait_for(Finished::OpenCalls).await;
    }

    /// Lets the drivers work on the recovered cluster. Returns true if any did.
    pub(super) async fn last_round(&self) -> bool {
        self.reach(Stage::Recovered);
        self.wait_for(Finished::LastRound { had_calls: false })
            .await;
        *self.finished.borrow() == Finished::LastRound { had_calls: true }
    }

    /// Runs the last commands if the cluster has recovered, and waits for all calls.
    pub(super) async fn finish(mut self, has_recovered: bool) -> Commands {
        self.reach(if has_recovered {
            Stage::Checking
        } else {
            Stage::Over
        });
        let Some(thread) = self.thread.take() else {
            return Commands::default();
        };
        thread
            .await
            .unwrap_or_else(|error| Commands::of_error(error.to_string()))
    }
}

impl Drop for Calls {
    fn drop(&mut self) {
        self.reach(Stage::Over);
    }
}
