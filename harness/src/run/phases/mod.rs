//! Phases of a run, from the start of the first process to the end of the last.
//!
//! Each phase returns its own record, and [`PhaseRecords`] flattens them for `ending.json`. The phases after the faults are
//! functions of a [`Testbed`] and its [`Clients`], so they serve any cluster, also one that no nemesis has touched.

pub(super) mod clients;
pub(super) mod description;
pub(super) mod ending;
mod eventually;
pub(super) mod faults;
pub(super) mod integrity;
pub(super) mod reads;
pub(super) mod recovery;
pub(super) mod shutdown;
mod startup;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::task::JoinSet;
use workloads::Workload;

use crate::run::calls::Calls;
use crate::run::calls::checks::Checks;
use crate::run::copies::backups;
use crate::run::known_deadline::KnownDeadline;
use crate::run::old_data::OldKeys;
use crate::run::progress::Progress;
use crate::run::stop::{Stop, nothing_judged};
use crate::run::watchers::Watchers;
use crate::run::{not_tested, shell, sought};
use clients::Clients;
use cluster::Cluster;
use cluster::deployment::Reports;
use console::exit::{self, Error, RunVerdict};
use ending::PhaseRecords;
use faults::{Faults, Injected};
use nemesis::operator::Upgrade;
use reads::Reads;
use records::plan::Plan;
use records::result::not_tested::NotTested;
use verdict::failures::Class;

/// Time that clients continue after the last heal. The history then shows the recovery from it too.
const TAIL: Duration = Duration::from_secs(1);

/// Time that the recovery still gets after an interrupt.
const AFTER_INTERRUPT: Duration = Duration::from_secs(20);

/// One cluster under test, and what each phase needs to work on it.
#[derive(Clone, Copy)]
pub(super) struct Testbed<'a> {
    pub(super) plan: &'a Plan,
    pub(super) cluster: &'a Arc<Cluster>,
    /// Directory for the history and the other records of this cluster.
    pub(super) directory: &'a Path,
    pub(super) progress: &'a Arc<Progress>,
    pub(super) stop: &'a Stop,
}

impl Testbed<'_> {
    /// Returns `None` if the user's commands are the only load.
    pub(super) fn workload(self) -> Option<&'static dyn Workload> {
        workloads::find(&self.plan.stimulus.workload)
    }

    /// Returns true if a fault may have taken the vote of a node. Only its steps show whether a sequence does that.
    fn may_lack_voters(self) -> bool {
        self.plan.changes_members() || self.cluster.members().has_unconfirmed_change()
    }

    async fn long_after_interrupt(self) {
        self.stop.interruption().await;
        tokio::time::sleep(AFTER_INTERRUPT).await;
    }
}

/// The phases of a run's own cluster.
pub(super) struct Phases<'a> {
    pub(super) testbed: Testbed<'a>,
    pub(super) upgrade: Option<Upgrade>,
    /// `None` if the run waits out every deadline.
    pub(super) known_deadline: Option<KnownDeadline<'a>>,
    pub(super) old_keys: Option<OldKeys<'a>>,
}

impl Phases<'_> {
    /// Executes all phases, and returns their records. Also returns an error if the history could not be written
    /// completely; the recorded part can still be checked.
    ///
    /// The clients and their interpreter run on `for_clients`, where no fault can keep them from their work.
    ///
    /// # Errors
    /// The cluster did not start, or a file of the run could not be written.
    pub(super) async fn run(
        &self,
        for_clients: &Handle,
    ) -> Result<(PhaseRecords, Option<Error>), Error> {
        let testbed = self.testbed;
        let Testbed {
            plan,
            cluster,
            directory,
            progress,
            stop,
        } = testbed;
        self.check_before_start()?;

        records::begin(directory, plan)?;
        let mut watchers = Watchers::start(cluster, directory, plan.status_interval())?;
        // Dropping this set aborts its task, so that no node is restarted after the run.
        let mut supervisor = JoinSet::new();
        let unrecorded = startup::run(testbed, &mut supervisor, self.old_keys.as_ref()).await?;
        let ledger = plan.promised().ledger();
        *cluster.serving().observers() = plan.observers();
        let clients = Clients::start(testbed, ledger, 0, for_clients).await?;
        let calls = Calls::begin(plan, cluster, (progress, stop), clients.call_events()).await;

        let faults = Faults {
            phases: self,
            clients: &clients,
            calls: &calls,
        };
        let injected = faults.run().await?;
        if stop
            .sought
            .as_ref()
            .is_some_and(|sought| sought.ends_with_sequences)
        {
            stop.sender.send_replace(true);
        }
        let nemesis = injected.nemesis.clone();
        let mut recorded = self.recover_and_read(injected, &clients, &calls).await;

        if recorded.has_recovered() && !recorded.main.is_decided && !stop.by_user() {
            backups::take_after_heal(cluster).await;
        }
        if let Some(checks) = Checks::of(testbed) {
            let serves = recorded.has_recovered() && !recorded.main.is_decided;
            recorded.checks = tokio::task::block_in_place(|| checks.run_while_nodes_serve(serves));
        }
        recorded.old_data = self.old_keys.as_ref().and_then(OldKeys::record);

        // The last commands follow the final reads, because they may destroy the data.
        cluster.end_crash_points(None);
        recorded.commands = calls.finish(recorded.has_recovered()).await;
        let commands = &recorded.commands.chosen;
        recorded.not_tested.extend(not_tested::of(
            plan,
            cluster,
            &nemesis.injections(),
            commands,
        ));
        if let Some(reason) = unrecorded {
            recorded.not_tested.push(NotTested::CrashStates { reason });
        }

        let error = clients.finish().await?.finish().err();
        supervisor.shutdown().await;
        if let Some(state) = self.state_for_shell(&recorded).await {
            watchers.stop_recording().await;
            shell::open(testbed, &state);
        }

        // The shutdown after a failed recovery takes a while, and nodes that it has ended must not look silent.
        if recorded.failed_recovery().is_some() {
            watchers.stop_asking();
        }
        recorded.logs = shutdown::run(cluster, recorded.failed_recovery()).await;
        if cluster.hold().has_begun() {
            cluster.hold().release();
            tokio::time::sleep(faults::LAST_WORDS).await;
        }

        watchers.finish().await?;
        nemesis.check()?;
        recorded.is_interrupted = stop.by_user();
        Ok((recorded, error))
    }

    /// Says which state of the cluster a shell would show. `None` if no shell is due.
    async fn state_for_shell(&self, recorded: &PhaseRecords) -> Option<String> {
        let Testbed {
            cluster,
            progress,
            stop,
            ..
        } = self.testbed;
        stop.shell.as_ref().filter(|_| !stop.by_user())?;

        if cluster.hold().has_begun() {
            let at_s = cluster.now_ns() as f64 / 1e9;
            return Some(format!(
                "The cluster is held as it was at {at_s:.3} s, when Ordeal noticed the failure. The clients have stopped."
            ));
        }
        let Some(title) = self.new_failure(recorded).await else {
            progress
                .line("no shell opens: the checks have found no new failure while the nodes ran");
            return None;
        };
        Some(if recorded.failed_recovery().is_some() {
            format!(
                "The run has failed: {title}. The cluster is held after the heal, from which it has not recovered."
            )
        } else {
            format!(
                "Only the final check has found a failure: {title}. The cluster is held at the end of the run, \
                 after the heal and the final reads, and not at the time of that failure."
            )
        })
    }

    /// Returns the title of the first failure so far that no known entry excuses.
    async fn new_failure(&self, recorded: &PhaseRecords) -> Option<String> {
        let Testbed {
            plan,
            cluster,
            stop,
            ..
        } = self.testbed;
        let mut recorded = recorded.clone();
        recorded.logs.forbidden_lines = cluster.diagnosis().forbidden_lines();

        let failures = sought::failures_so_far(plan, cluster, recorded).await;
        let new = failures
            .iter()
            .find(|failure| stop.known.entry(failure).is_none());
        Some(new?.symptom.title())
    }

    fn check_before_start(&self) -> Result<(), Error> {
        let testbed = self.testbed;

        if testbed.workload().is_none() && testbed.plan.has_clients() {
            let text = format!("{} was checked before", testbed.plan.stimulus.workload);
            return Err(Error::new(exit::INTERNAL, text));
        }
        if testbed.stop.by_user() {
            testbed.progress.verdict(&nothing_judged());
            let text = "interrupted before any node was started";
            return Err(Error::new(RunVerdict::Unknown, text));
        }
        Ok(())
    }

    /// Waits for the recovery and does the final reads, as far as they can still change the verdict.
    async fn recover_and_read(
        &self,
        injected: Injected,
        clients: &Clients,
        calls: &Calls,
    ) -> PhaseRecords {
        let testbed = self.testbed;
        let cluster = testbed.cluster;
        let Injected {
            main,
            nemesis,
            operator,
        } = injected;
        let mut recorded = PhaseRecords::after(main);
        if main.is_decided {
            // In a held cluster, the operator must not complete a repair.
            if !cluster.hold().has_begun() {
                operator.finish().await;
            }
            return recorded;
        }

        // Logs come to the same length only without new writes.
        if cluster.reports() == Reports::Log {
            calls.drained().await;
        }
        let old_keys = self.old_keys.as_ref();
        let for_old_data = old_keys.map_or(Duration::ZERO, OldKeys::recovery_time);
        let healed = faults::writes_owed_since(&nemesis, main.ended_ns);
        let options = recovery::Options {
            extra_time: for_old_data + faults::backoff_left(cluster, &nemesis),
            writes_since: healed,
            calls,
            known_deadline: self.known_deadline.as_ref(),
        };

        let mut recovery = recovery::run(testbed, clients, options).await;
        recorded.not_tested = eventually::run(testbed, clients, healed, &mut recovery).await;
        if !recovery.is_cut_short() {
            recorded.journal = reads::journal(cluster).await;
        }

        operator.finish().await;
        if let Some(failed) = recovery.failure() {
            recorded.operator_failed = cluster.actions().operator_owes(failed).await;
        }

        recorded.recovery = Some(recovery.clone());
        if self.has_sought_symptom(&recorded).await || self.is_stuck_for_shell(&recorded).await {
            recorded.main.is_decided = true;
        } else {
            recorded.reads = reads::run(testbed, clients, &recovery, old_keys).await;
        }

        if matches!(recorded.reads, Reads::Done(_) | Reads::NoWorkload) {
            recorded.applied_logs = Some(reads::applied_logs(cluster).await);
        }
        recorded
    }

    /// Returns true if a shell will show a failed recovery. Final reads could free the stuck node.
    async fn is_stuck_for_shell(&self, recorded: &PhaseRecords) -> bool {
        self.testbed.stop.shell.is_some()
            && recorded.failed_recovery().is_some()
            && self.new_failure(recorded).await.is_some()
    }

    /// Returns true if an experiment has its answer after the recovery. Final reads would mostly wait for dead nodes.
    async fn has_sought_symptom(&self, recorded: &PhaseRecords) -> bool {
        let Testbed { plan, cluster, .. } = self.testbed;
        let Some(sought) = &self.testbed.stop.sought else {
            return false;
        };

        let has_failed =
            recorded.failed_recovery().is_some() || cluster.diagnosis().first_crash().is_some();
        let may_show = matches!(
            sought.identity.symptom.class,
            Class::Crash | Class::Stuck | Class::NoRecovery
        );
        has_failed && may_show && sought.is_certain(plan, cluster, recorded.clone()).await
    }
}
