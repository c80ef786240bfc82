//! The main phase: clients work while the nemesis injects faults.

use std::future::pending;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sandbox::links::LinkBackend;
use tokio::sync::watch;
use tokio::time::timeout_at;
use workloads::{Generator, Workload, lasting};

use super::clients::{Clients, Pace};
use super::ending::PhaseRecords;
use super::{Phases, TAIL, Testbed};
use crate::run::after_heals::ReadsAfterHeals;
use crate::run::calls::{Calls, Stage};
use crate::run::online_check::{self, OnlineFindings};
use crate::run::pacing::{Observed, UnlessQuiet};
use crate::run::sought::Sought;
use crate::run::stop::when_unwritable;
use crate::run::{early_stop, known_deadline, ticker};
use cluster::Cluster;
use cluster::members::membership;
use cluster::os::host_info;
use console::exit::Error;
use nemesis::operator::AtWork;
use nemesis::{Nemesis, backoff};
use records::Lines;
use records::run::cores::Period;
use stdx::clock::nanos;

/// Longest time that clients continue after the last heal, if aimed faults have left too few operations for a verdict.
const LONGEST_TAIL: Duration = Duration::from_secs(10);

/// Time that faults and clients get to end after a violation, when all nodes are dead.
pub(super) const LAST_WORDS: Duration = Duration::from_millis(200);

/// Record of the main phase: when it ended, and what the cluster owes from then on.
#[derive(Clone, Copy, Default)]
pub(in crate::run) struct MainPhase {
    /// The machine's monotonic clock when the cluster began.
    pub(in crate::run) began_monotonic_ns: u64,
    pub(in crate::run) ended_ns: u64,
    /// True if a violation or a crash has ended the run early, because nothing later could change the verdict.
    pub(in crate::run) is_decided: bool,
    pub(in crate::run) is_interrupted: bool,
    pub(in crate::run) recovers_within: Duration,
    pub(in crate::run) planned_reads: u64,
}

impl MainPhase {
    /// Describes a main phase that ends now.
    pub(in crate::run) fn ending_now(testbed: Testbed<'_>) -> MainPhase {
        let cluster = testbed.cluster;
        let age_ns = nanos(cluster.began().elapsed());
        let load = testbed.plan.for_workload();
        let workload = testbed.workload();

        // The recovery has begun already if a sequence has waited for it in vain.
        let unrecovered = cluster.serving().unrecovered();
        let since_ns = unrecovered.map(|(_, since)| nanos(*since - cluster.began()));

        MainPhase {
            began_monotonic_ns: host_info::monotonic_ns().saturating_sub(age_ns),
            ended_ns: since_ns.unwrap_or_else(|| cluster.now_ns()),
            is_decided: false,
            is_interrupted: testbed.stop.by_user(),
            recovers_within: cluster.profile().recovers_within,
            planned_reads: workload.map_or(0, |workload| workload.final_reads(&load).len() as u64),
        }
    }
}

/// Result of the main phase.
pub(super) struct Injected {
    pub(super) main: MainPhase,
    pub(super) nemesis: Arc<Nemesis>,
    /// It goes on during the recovery.
    pub(super) operator: AtWork,
}

/// The participants of the main phase.
pub(super) struct Faults<'a> {
    pub(super) phases: &'a Phases<'a>,
    pub(super) clients: &'a Clients,
    pub(super) calls: &'a Calls,
}

impl Faults<'_> {
    /// Executes the phase. Afterwards all faults are healed, or the verdict is decided and all nodes are dead or held.
    ///
    /// # Errors
    /// The file of the faults cannot be created: exit code 73.
    pub(super) async fn run(&self) -> Result<Injected, Error> {
        let testbed = self.phases.testbed;
        let Testbed {
            plan,
            cluster,
            progress,
            stop,
            ..
        } = testbed;

        let online = check_online(testbed);
        if online.is_some() && stop.shell.is_some() {
            cluster.hold().expect();
        }
        let totals = self.clients.totals();
        tokio::spawn(when_unwritable(stop.sender.clone(), totals.clone()));

        let injections = Lines::create(testbed.directory.join(records::INJECTIONS))?;
        let nemesis = Nemesis::new(plan, cluster.clone(), injections, self.clients.notes());
        let nemesis = Arc::new(nemesis);
        let until = Instant::now() + plan.stimulus.time;
        let ticker = tokio::spawn(ticker::show(
            progress.clone(),
            cluster.clone(),
            totals.clone(),
            nemesis.clone(),
            online.clone(),
            until,
        ));
        let upgrade = self.phases.upgrade.clone();
        let operator = AtWork::start(nemesis.clone(), upgrade, until, stop.sender.subscribe());

        let work = self.work(&nemesis, until);
        tokio::pin!(work);
        let so_far = || PhaseRecords::after(MainPhase::ending_now(testbed));
        let is_decided = tokio::select! {
            () = &mut work => false,
            () = early_stop::at_new_failure(plan, cluster, online.clone(), (progress, stop)) => true,
            () = early_stop::at_sought_symptom(plan, cluster, online, (progress, stop), so_far) => true,
        };
        ticker.abort();

        if cluster.hold().has_begun() {
            self.calls.reach(Stage::Over);
        } else if is_decided {
            self.calls.reach(Stage::Over);
            cluster.processes().end_for_good();
            let _ = tokio::time::timeout(LAST_WORDS, work).await;
        } else {
            self.calls.reach(Stage::Healing);
            heal(testbed).await;
        }

        Ok(Injected {
            main: MainPhase {
                is_decided,
                ..MainPhase::ending_now(testbed)
            },
            nemesis: nemesis.clone(),
            operator,
        })
    }

    /// Runs load and faults to their end, and beside them the tasks that never end by themselves.
    async fn work(&self, nemesis: &Arc<Nemesis>, until: Instant) {
        let testbed = self.phases.testbed;
        let Testbed { plan, cluster, .. } = testbed;

        // Unlike the signal that stops the run, this signal leaves the recovery and the final reads as they are.
        let end = watch::Sender::new(*testbed.stop.sender.borrow());
        tokio::spawn(pass_on(testbed.stop.sender.subscribe(), end.clone()));

        let inject = nemesis.clone().run(plan, until, end.subscribe());
        let load_and_faults = async {
            match testbed.workload() {
                Some(workload) => {
                    // A sequence starts the workload only when a step says so. The recovery ends the quiet.
                    if plan.stimulus.plays_sequences() {
                        cluster.set_quiet(true);
                    }
                    self.clients.set_load(generator(testbed, workload, nemesis));
                    self.run_load(inject, until, &end).await;
                    self.prolong_load(workload, nemesis, until, &end).await;
                }
                None => drop(tokio::join!(self.wait_without_load(nemesis, until), inject)),
            }
            self.run_quiet_tail(nemesis).await;
        };
        let use_old_keys = async {
            if let Some(old_keys) = &self.phases.old_keys {
                old_keys.work(nemesis).await;
            }
            pending().await
        };
        let deadline = self.phases.known_deadline.as_ref();
        let end_if_spoiled = async {
            known_deadline::spoiled_cluster(deadline, cluster).await;
            testbed
                .progress
                .line("the cluster has a known failure, so the faults end here");
            end.send_replace(true);
            pending().await
        };

        // The watch outlasts the faults, because clients may go on without any.
        tokio::select! {
            () = load_and_faults => {}
            () = use_old_keys => {}
            () = end_if_spoiled => {}
            () = nemesis.watch_liveness(plan) => {}
            () = known_deadline::release_scenarios(deadline, cluster) => {}
        }
        cluster.members().begin_period(Period::default());
    }

    /// Lets the clients go on without faults, until enough of the run lies outside the failover windows of a promise.
    async fn run_quiet_tail(&self, nemesis: &Nemesis) {
        let Testbed { plan, cluster, .. } = self.phases.testbed;
        let serving = cluster.serving();

        // A scenario may have stopped the clients, so that the nodes must catch up without new writes.
        let stays_quiet = serving.is_quiet() && !plan.stimulus.plays_sequences();
        if stays_quiet || serving.unrecovered().is_some() {
            return;
        }

        while self.clients.has_load() && nemesis.needs_quiet_tail() {
            cluster.set_quiet(false);
            self.clients.run_tail().await;
        }
    }

    /// Lets the clients work for as long as the faults last, and at least for the time [`TAIL`] beyond `until`.
    async fn run_load(
        &self,
        inject: impl Future<Output = ()>,
        until: Instant,
        end: &watch::Sender<bool>,
    ) {
        let stimulus = &self.phases.testbed.plan.stimulus;
        if stimulus.plays_sequences() {
            return self.clients.run_load_during(Pace::ClosedLoop, inject).await;
        }

        let pace = if stimulus.load.open_loop {
            Pace::OpenLoop
        } else {
            Pace::ClosedLoop
        };
        let faults_and_tail = async {
            inject.await;
            let mut ended = end.subscribe();
            let tail_end = (until + TAIL).max(Instant::now());
            let _ = timeout_at(tail_end.into(), ended.wait_for(|has_ended| *has_ended)).await;
        };
        self.clients.run_load_during(pace, faults_and_tail).await;
    }

    /// Returns true while an upgrade is unfinished, and still has time.
    fn awaits_upgrade(&self, nemesis: &Nemesis, until: Instant) -> bool {
        let recovers_within = self.phases.testbed.cluster.profile().recovers_within;
        nemesis.is_upgrading() && Instant::now() < until + recovers_within
    }

    async fn wait_without_load(&self, nemesis: &Nemesis, until: Instant) {
        let mut stopped = self.phases.testbed.stop.sender.subscribe();
        let _ = timeout_at(until.into(), stopped.wait_for(|is_stopped| *is_stopped)).await;
        while self.awaits_upgrade(nemesis, until) {
            tokio::time::sleep(TAIL / 10).await;
        }
    }

    /// Lets the clients go on while an upgrade or a verdict needs them.
    async fn prolong_load(
        &self,
        workload: &dyn Workload,
        nemesis: &Nemesis,
        until: Instant,
        end: &watch::Sender<bool>,
    ) {
        let Testbed { plan, cluster, .. } = self.phases.testbed;
        if plan.stimulus.plays_sequences() {
            return;
        }

        // Some more seconds cost less than an episode without a verdict. A fifth of the work must be done by now.
        let latest = until + (2 * plan.stimulus.time).min(LONGEST_TAIL);
        let nearly_enough = workload.least() / 5..workload.least();
        let needs_a_little_more = || {
            plan.is_aimed()
                && Instant::now() < latest
                && nearly_enough.contains(&cluster.serving().succeeded())
        };
        while self.clients.has_load()
            && !*end.borrow()
            && (self.awaits_upgrade(nemesis, until) || needs_a_little_more())
        {
            self.clients.run_tail().await;
        }
    }
}

/// Ends load and faults when the whole run must stop.
async fn pass_on(mut stopped: watch::Receiver<bool>, end: watch::Sender<bool>) {
    if stopped.wait_for(|is_stopped| *is_stopped).await.is_ok() {
        end.send_replace(true);
    }
}

/// Starts to check the growing history, if anybody waits for the result.
fn check_online(testbed: Testbed<'_>) -> Option<Arc<OnlineFindings>> {
    let Testbed {
        plan,
        directory,
        progress,
        stop,
        ..
    } = testbed;

    // A mode that may lose writes, or a database with such promises, shows violations that count only sometimes.
    let is_conclusive =
        plan.promise().keeps() && plan.has_clients() && !plan.promised().allow_anomalies();
    let is_awaited = stop.at_any_failure(plan)
        || progress.is_watched()
        || stop.sought.as_ref().is_some_and(Sought::needs_online_check);

    (is_conclusive && is_awaited)
        .then(|| online_check::listen(directory, plan, stop, progress.clone()))
}

fn generator(
    testbed: Testbed<'_>,
    workload: &'static dyn Workload,
    nemesis: &Arc<Nemesis>,
) -> Box<dyn Generator> {
    let plan = testbed.plan;
    let load = plan.for_workload();

    let mut inner = workload.generator(&load);
    if plan.stimulus.load.lasting_writes {
        inner = if plan.promised().conflicts.are_allowed() {
            lasting::densely_beside(inner, &load)
        } else {
            lasting::beside(inner, &load)
        };
    }
    inner = Box::new(UnlessQuiet {
        inner,
        cluster: testbed.cluster.clone(),
    });

    if plan.is_aimed() && !plan.stimulus.plays_sequences() {
        inner = ReadsAfterHeals::around(inner, workload, load, nemesis.clone());
    }
    Box::new(Observed {
        inner,
        cluster: testbed.cluster.clone(),
        first_observer: plan.stimulus.concurrency,
    })
}

async fn heal(testbed: Testbed<'_>) {
    let cluster = testbed.cluster;
    cluster.serving().set_undisturbed_from(None);
    cluster.heal_all();

    if testbed.may_lack_voters() && cluster.serving().unrecovered().is_none() {
        // Make every node a voter again, because other faults may have prevented that. Ignore an error here: the wait for
        // recovery reports it.
        let _ = membership::restore(cluster, cluster.profile().recovers_within).await;
    }
}

/// Returns how long TCP may still back off on links that were cut.
pub(super) fn backoff_left(cluster: &Cluster, nemesis: &Nemesis) -> Duration {
    // Proxies reset the connections that they have cut.
    if cluster.addresses().way() != LinkBackend::Packets {
        return Duration::ZERO;
    }
    backoff::left(&nemesis.injections(), cluster.now_ns())
}

/// Returns the time from which a successful write shows a recovery. The main phase ended at `ended_ns`.
pub(super) fn writes_owed_since(nemesis: &Nemesis, ended_ns: u64) -> Duration {
    let injections = nemesis.injections();
    let heals_ns = injections
        .iter()
        .filter_map(|injection| Some(injection.healed_ns?[1]));

    // Writes may also have stopped long after the last fault.
    let near_end_ns = ended_ns.saturating_sub(nanos(2 * TAIL));
    Duration::from_nanos(heals_ns.fold(near_end_ns, u64::max))
}
