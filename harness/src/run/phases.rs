//! Phases of a run, from the start of the first process to the end of the last.

use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::{Duration, Instant};

use sandbox::links::LinkBackend;
use sandbox::process::own_cpu_time;
use tokio::runtime::Handle;
use tokio::sync::{mpsc, oneshot};
use tokio::task::{JoinHandle, JoinSet};
use workloads::final_reads::FinalReads;
use workloads::ledger::Ledger;
use workloads::{Generator, Load, Workload, lasting, native_queue};

use crate::run::after_heals::{ReadsAfterHeals, only_read};
use crate::run::calls::checks::Checks;
use crate::run::calls::{Calls, Stage};
use crate::run::final_reads::{self, Recording};
use crate::run::interpreter::{Interpreter, Phase, Totals};
use crate::run::known_deadline::{self, KnownDeadline};
use crate::run::old_data::OldKeys;
use crate::run::pacing::{Shared, UnlessQuiet};
use crate::run::progress::Progress;
use crate::run::readers::Readers;
use crate::run::sought::Sought;
use crate::run::stop::{Stop, Stoppable, nothing_judged, when_unwritable};
use crate::run::watchers::Watchers;
use crate::run::{early_stop, failed_start, not_tested, online_check, start, ticker, worker};
use cluster::deployment::Reports;
use cluster::os::host_info;
use cluster::recovery::FailedRecovery;
use cluster::recovery::writes::{self, Writes};
use cluster::{Cluster, membership, recovery};
use nemesis::operator::{AtWork, Upgrade};
use nemesis::{Nemesis, Note, backoff};
use records::Lines;
use records::calls::CommandLoad;
use records::cause::{Obstacle, Unrecovered};
use records::cores::Period;
use records::history::Recorder;
use records::node::NodeId;
use records::plan::Plan;
use records::run_end::{AppliedLog, RunEnd};
use records::stacks::Occasion;
use util::clock::nanos;
use util::counts::counted;
use util::exit::{self, Error, RunVerdict};
use util::sync::lock;
use verdict::failures::Class;

/// Time that clients continue after the last heal. The history then shows the recovery from it too.
const TAIL: Duration = Duration::from_secs(1);
/// The same if aimed faults have left too few operations for a verdict.
const LONGEST_TAIL: Duration = Duration::from_secs(10);
/// Pause without faults and new operations, in which open operations can end.
const QUIET: Duration = Duration::from_millis(300);

/// Time for which `--measure-peak` lifts the rate limit.
const PEAK: Duration = Duration::from_secs(1);

/// Time that the recovery still gets after an interrupt.
const AFTER_INTERRUPT: Duration = Duration::from_secs(20);

/// Most final reads that are repeated under each leader.
const MOST_TO_REPEAT: u64 = 2000;

/// Time that faults and clients get to end after a violation, when all nodes are dead.
const LAST_WORDS: Duration = Duration::from_millis(200);

/// State that all phases of a run share.
pub struct Phases<'a> {
    plan: &'a Plan,
    folder: &'a Path,
    cluster: &'a Arc<Cluster>,
    progress: &'a Arc<Progress>,
    stop: &'a Stop,
    /// `None` if the user's commands are the only load.
    workload: Option<&'static dyn Workload>,
    load: Load,
    upgrade: Option<Upgrade>,
    /// `None` if the run waits out every deadline.
    known_deadline: Option<KnownDeadline<'a>>,
    old_keys: Option<OldKeys<'a>>,
}

/// Clients of a run, and the interpreter that records their operations. The interpreter ends
/// when `phases` is dropped.
struct Clients {
    phases: mpsc::UnboundedSender<Phase>,
    /// Channel on which the nemesis reports its faults, because they are part of the history.
    notes: mpsc::UnboundedSender<Note>,
    interpreter: JoinHandle<Recorder>,
    totals: Arc<Totals>,
    /// Generator of the main phase, which goes on if writes are slow to come back.
    load: OnceLock<Arc<Mutex<Stoppable>>>,
    calls: Calls,
}

impl Clients {
    /// Lets clients execute the operations of a generator until it is done,
    /// or until the time `until`.
    async fn work(
        &self,
        generator: Box<dyn Generator>,
        until: Option<Instant>,
        (rate, is_open): (f64, bool),
        is_final: bool,
    ) {
        let (finished, is_finished) = oneshot::channel();
        let _ = self.phases.send(Phase {
            generator,
            until,
            rate,
            is_open,
            is_final,
            finished,
        });
        let _ = is_finished.await;
    }
}

impl<'a> Phases<'a> {
    /// Prepares the phases and starts nothing.
    ///
    /// # Errors
    /// The plan names an unknown workload: exit code 70. Earlier checks should have refused it.
    pub fn new(
        plan: &'a Plan,
        folder: &'a Path,
        cluster: &'a Arc<Cluster>,
        progress: &'a Arc<Progress>,
        stop: &'a Stop,
        upgrade: Option<Upgrade>,
        known_deadline: Option<KnownDeadline<'a>>,
    ) -> Result<Phases<'a>, Error> {
        let workload = workloads::find(&plan.stimulus.workload);
        if workload.is_none() && plan.has_clients() {
            return Err(Error::new(
                exit::INTERNAL,
                format!("{} was checked before", plan.stimulus.workload),
            ));
        }
        Ok(Phases {
            plan,
            folder,
            cluster,
            progress,
            stop,
            workload,
            load: plan.for_workload(),
            upgrade,
            known_deadline,
            old_keys: OldKeys::of(plan, cluster),
        })
    }

    /// Gives up the old data if clients need longer than this to write it.
    pub(super) fn with_load_limit(mut self, limit: Option<Duration>) -> Phases<'a> {
        if let Some(old_keys) = &mut self.old_keys {
            old_keys.loads_within = limit;
        }
        self
    }

    /// Executes all phases. Returns the facts about the run's end. Also returns a failure if the
    /// history could not be written completely; the recorded part can still be judged.
    ///
    /// The clients and their interpreter run on `for_clients`, where no fault can keep them from their work.
    ///
    /// # Errors
    /// The cluster did not start, or a file of the run could not be written.
    pub async fn run(&self, for_clients: &Handle) -> Result<(RunEnd, Option<Error>), Error> {
        if self.stop.by_user() {
            let text = "interrupted before any node was started";
            self.progress.verdict(&nothing_judged());
            return Err(Error::new(RunVerdict::Unknown, text));
        }
        records::begin(self.folder, self.plan)?;
        let watchers = Watchers::start(self.cluster, self.folder, self.plan.limits())?;
        // Dropping this set aborts its task, so that no node is restarted after the run.
        let mut supervisor = JoinSet::new();
        self.start_cluster(&mut supervisor).await?;
        let clients = self.start_clients(for_clients).await?;
        let ledger = Ledger::allowing(&self.plan.promised().allowances());
        let ledger = Arc::new(Mutex::new(ledger));
        let (nemesis, operator, is_certain) =
            self.break_it_while_clients_work(&clients, &ledger).await?;
        let mut ending = self.main_phase_ended();
        ending.stopped_by_violation = is_certain;
        if !is_certain {
            // Logs come to the same length only without new writes.
            if self.cluster.deployment().reports() == Reports::Log {
                clients.calls.drained().await;
            }
            self.recover(&nemesis, &clients, &ledger, &mut ending).await;
        }
        operator.finish().await;
        if ending.not_recovered.is_some() {
            ending.operator_failed = self.cluster.actions().operator_owes().await;
        }
        if !is_certain && self.has_sought_symptom(&ending).await {
            ending.stopped_by_violation = true;
        } else if ending.recovery_cut_short || self.drain_would_mislead(&ending) {
            ending.final_reads_expected = 0;
        } else if !is_certain {
            let ledger = std::mem::take(&mut *lock(&ledger));
            self.read_again(&clients, ledger, &mut ending).await;
            ending.applied_logs = Some(applied_logs(self.cluster).await);
        }
        if let Some(checks) = Checks::of(self.cluster, self.plan, self.progress) {
            ending.checks = tokio::task::block_in_place(|| checks.run_while_nodes_serve(&ending));
        }
        ending.old_data = self.old_keys.as_ref().and_then(OldKeys::record);
        let Clients {
            phases,
            interpreter,
            calls,
            ..
        } = clients;
        // The last commands follow the final reads, because they may destroy the data.
        calls.finish(&mut ending).await;
        ending.not_tested.extend(not_tested::of(
            self.plan,
            self.cluster,
            &nemesis.injections(),
            &ending.commands,
        ));
        drop(phases);
        let recorder = interpreter.await.map_err(|error| {
            Error::new(exit::INTERNAL, format!("the interpreter failed: {error}"))
        })?;
        supervisor.shutdown().await;
        if let Some(suspects) = stuck_nodes(&ending) {
            (self.cluster.diagnosis())
                .end_with_stacks(Occasion::FailedRecovery, &suspects)
                .await;
        }
        self.cluster.processes().end_for_good();
        let (causes, clauses) = self.cluster.diagnosis().causes_of_crashes();
        ending.causes.extend(causes);
        ending.node_failures = clauses;
        ending.forbidden_lines = self.cluster.diagnosis().forbidden_lines();
        ending.set_clues(self.cluster.diagnosis().clues());
        ending.unnoticed = self.cluster.disks().unnoticed();
        watchers.finish().await?;
        let error = recorder.finish().err();
        nemesis.check()?;
        ending.interrupted = self.stop.by_user();
        Ok((ending, error))
    }

    /// Starts all nodes and waits for the first leader.
    async fn start_cluster(&self, supervisor: &mut JoinSet<()>) -> Result<(), Error> {
        let (plan, cluster) = (self.plan, self.cluster);
        if plan.layout().has_several() {
            self.progress
                .say(&format!("the services are {}", plan.layout()));
        }
        let stopped = self.stop.sender.subscribe();
        let within = plan.limits().start();
        // A power loss must not take the files with which the nodes begin.
        for node in cluster.nodes() {
            cluster.disks().settle(node);
        }
        let start = async {
            start::start(cluster, supervisor, stopped, self.progress, within).await?;
            let took_s = cluster.began().elapsed().as_secs_f64();
            let reading_s = cluster.reading_time().as_secs_f64();
            let cpu_s = own_cpu_time().as_secs_f64();

            cluster.behaviour().note(|seen| {
                seen.start_s += (took_s - reading_s).max(0.0);
                seen.start_cpu_s = cpu_s;
            });
            Ok(())
        };
        let started = match &self.old_keys {
            None => start.await,
            Some(old_keys) => tokio::select! {
                biased;
                () = self.stop.interruption() => Err(start::interrupted()),
                started = old_keys.start_with(start, self.progress) => started,
            },
        };
        if let Err(error) = started {
            let interrupted = self.stop.by_user();
            return Err(failed_start::record(cluster, error, interrupted, self.progress).await);
        }
        for node in cluster.nodes() {
            cluster.disks().set_up_done(node);
        }
        let leader = cluster.members().leader();
        let unknown = match cluster.deployment().reports() {
            Reports::Nothing => "no leader is known, so faults on the leader choose a random node",
            Reports::Leader | Reports::Position | Reports::Log => "no leader yet",
        };
        self.progress.say(&format!(
            "{} of {} {} up, {}; run directory {}",
            counted(plan.stimulus.nodes, "node"),
            plan.target.system,
            if plan.stimulus.nodes == 1 {
                "is"
            } else {
                "are"
            },
            leader.map_or(unknown.into(), |leader| format!("{leader} leads")),
            self.folder.display()
        ));
        Ok(())
    }

    async fn start_clients(&self, runtime: &Handle) -> Result<Clients, Error> {
        let (notes, notes_in) = mpsc::unbounded_channel();
        let (phases, phases_in) = mpsc::unbounded_channel();
        let (done, done_in) = mpsc::unbounded_channel();
        let totals = Arc::new(Totals::default());
        let deployment = self.cluster.deployment();
        let timeout = self.plan.limits().operation();
        let pinnings: Vec<_> = (0..self.plan.stimulus.concurrency)
            .filter(|_| self.plan.has_clients())
            .map(|number| worker::pinning(number, self.load.nodes))
            .collect();
        let mut clients: Vec<_> = (pinnings.iter())
            .map(|pinning| {
                let _within = runtime.enter();
                worker::client(*pinning, &**deployment, timeout)
            })
            .collect();
        // All clients prepare themselves already. This only waits for the last one.
        for client in &mut clients {
            client.prepare().await;
        }
        let (mut workers, readers) = (Vec::new(), Arc::new(Readers::default()));
        for (number, (pinning, client)) in pinnings.into_iter().zip(clients).enumerate() {
            let (jobs, jobs_in) = mpsc::unbounded_channel();
            workers.push((jobs, pinning.first()));
            runtime.spawn(worker::run(
                number,
                pinning,
                (client, readers.clone()),
                self.cluster.clone(),
                timeout,
                jobs_in,
                done.clone(),
            ));
        }
        let recorder = Recorder::create(self.folder)?;
        let (calls, calls_in) = mpsc::unbounded_channel();
        let slots = self
            .plan
            .stimulus
            .commands
            .as_ref()
            .map_or(0, CommandLoad::slots);
        let interpreter = Interpreter::new(
            self.cluster.began(),
            recorder,
            workers,
            slots,
            totals.clone(),
        )
        .with_bursts(self.plan.is_aimed() && deployment.white_box().is_none());
        Ok(Clients {
            load: OnceLock::new(),
            phases,
            notes,
            interpreter: runtime.spawn(interpreter.run(done_in, notes_in, calls_in, phases_in)),
            totals,
            calls: Calls::begin(self.plan, self.cluster, (self.progress, self.stop), calls).await,
        })
    }

    /// Executes the main phase: clients work while the nemesis injects faults. All faults are
    /// healed when this returns.
    ///
    /// Also returns whether a certain violation or a crash ended the phase. All nodes are dead then, because
    /// nothing that follows could change the verdict.
    async fn break_it_while_clients_work(
        &self,
        clients: &Clients,
        ledger: &Arc<Mutex<Ledger>>,
    ) -> Result<(Arc<Nemesis>, AtWork, bool), Error> {
        let (plan, cluster, progress) = (self.plan, self.cluster, self.progress);
        let stopped = self.stop.sender.subscribe();
        // A mode that may lose writes, or a database with such promises, shows violations that count only sometimes.
        let is_checked = plan.promise().keeps()
            && plan.has_clients()
            && !plan.promised().allow_anomalies()
            && (self.stop.at_any_failure(plan)
                || progress.is_watched()
                || (self.stop.sought.as_ref()).is_some_and(Sought::needs_online_check));
        let found = is_checked
            .then(|| online_check::listen(self.folder, plan, self.stop, progress.clone()));
        let totals = clients.totals.clone();
        tokio::spawn(when_unwritable(self.stop.sender.clone(), totals.clone()));
        let nemesis = Arc::new(Nemesis::new(
            plan,
            cluster.clone(),
            Lines::create(self.folder.join(records::INJECTIONS))?,
            clients.notes.clone(),
        ));
        let until = Instant::now() + plan.stimulus.time;
        let shown = tokio::spawn(ticker::show(
            progress.clone(),
            cluster.clone(),
            totals,
            nemesis.clone(),
            found.clone(),
            until,
        ));
        let operate = async {
            let Some(workload) = self.workload else {
                let _ = tokio::time::timeout_at(
                    until.into(),
                    stopped.clone().wait_for(|stopped| *stopped),
                )
                .await;
                return;
            };
            let mut inner = workload.generator_of(&self.load);
            if plan.stimulus.load.lasting_writes {
                inner = lasting::beside(inner, &self.load);
            }
            let generator = Box::new(UnlessQuiet {
                inner,
                cluster: cluster.clone(),
            });
            let inner = match plan.is_aimed() {
                true => {
                    let load = self.load.clone();
                    ReadsAfterHeals::around(generator, workload, load, nemesis.clone())
                }
                false => generator,
            };
            let ledger = ledger.clone();
            let generator = Arc::new(Mutex::new(Stoppable {
                inner: Box::new(Recording { inner, ledger }),
                stopped: stopped.clone(),
            }));
            clients.load.get_or_init(|| generator.clone());
            let (mut end, mut is_open) = (until + TAIL, plan.stimulus.load.open_loop);
            loop {
                let generator = Box::new(Shared(generator.clone()));
                clients
                    .work(generator, Some(end), (plan.stimulus.rate, is_open), false)
                    .await;
                // Some more seconds cost less than an episode without a verdict. A fifth of the work must be done by now.
                let is_nearly_enough = plan.is_aimed()
                    && Instant::now() < until + (2 * plan.stimulus.time).min(LONGEST_TAIL)
                    && (workload.least() / 5..workload.least())
                        .contains(&cluster.serving().succeeded());
                if !(cluster.serving().is_awaited() || is_nearly_enough) || *stopped.borrow() {
                    break;
                }
                (end, is_open) = (Instant::now() + TAIL, false);
            }
        };
        let operator = AtWork::start(
            nemesis.clone(),
            self.upgrade.clone(),
            until,
            stopped.clone(),
        );
        let inject = nemesis.clone().run(plan, until, stopped.clone());
        let change_old_keys = async {
            if let Some(old_keys) = &self.old_keys {
                old_keys.change_some().await;
            }
            std::future::pending().await
        };
        // The watch outlasts the faults, because clients may go on without any.
        let work = async {
            tokio::select! {
                _ = async { tokio::join!(operate, inject) } => {}
                () = change_old_keys => {}
                () = nemesis.watch_liveness(plan) => {}
                () = known_deadline::release_scenarios(self.known_deadline.as_ref(), cluster) => {}
            }
            cluster.members().begin_period(Period::default());
        };
        tokio::pin!(work);
        let is_certain = tokio::select! {
            _ = &mut work => false,
            () = early_stop::at_new_failure(plan, cluster, found.clone(), (progress, self.stop)) => true,
            () = early_stop::at_sought_symptom(plan, cluster, found, (progress, self.stop), || self.main_phase_ended()) => true,
        };
        shown.abort();
        clients.calls.reach(if is_certain {
            Stage::Over
        } else {
            Stage::Healing
        });
        if is_certain {
            cluster.processes().end_for_good();
            let _ = tokio::time::timeout(LAST_WORDS, work).await;
            return Ok((nemesis.clone(), operator, true));
        }
        cluster.serving().set_undisturbed_from(None);
        cluster.heal_all();
        if plan.changes_members() {
            // Make every node a voter again, because other faults may have prevented that. Ignore
            // an error here: the wait for recovery reports it.
            let _ = membership::restore(cluster, cluster.deployment().recovers_within()).await;
        }
        Ok((nemesis.clone(), operator, false))
    }

    /// Returns the facts about the end of the main phase, which is now.
    fn main_phase_ended(&self) -> RunEnd {
        let cluster = self.cluster;
        let began_ns = host_info::monotonic_ns().saturating_sub(nanos(cluster.began().elapsed()));
        RunEnd {
            began_monotonic_ns: Some(began_ns),
            main_phase_ended_ns: cluster.now_ns(),
            recovers_within_ns: nanos(cluster.deployment().recovers_within()),
            final_reads_expected: self
                .workload
                .map_or(0, |one| one.final_reads_expected_of(&self.load)),
            ..RunEnd::default()
        }
    }

    /// Waits for the cluster to recover without help, and to take writes. Then reads the database's journal of written
    /// values, if it keeps one.
    async fn recover(
        &self,
        nemesis: &Nemesis,
        clients: &Clients,
        ledger: &Mutex<Ledger>,
        ending: &mut RunEnd,
    ) {
        let cluster = self.cluster;
        self.ask_afresh().await;
        (self.progress).say("faults and clients have stopped; waiting for the cluster to recover");
        let began = Instant::now();
        // A removal with an unknown outcome may be committed only now.
        let restore = async {
            loop {
                tokio::time::sleep(TAIL).await;
                if self.plan.changes_members() {
                    let _ = membership::restore(cluster, recovery::BOUND).await;
                }
            }
        };
        let mut limit = cluster.deployment().recovers_within();
        limit += self
            .old_keys
            .as_ref()
            .map_or(Duration::ZERO, OldKeys::recovery_time);
        // Proxies reset the connections that they have cut.
        if cluster.addresses().way() == LinkBackend::Packets {
            limit += backoff::left(&nemesis.injections(), cluster.now_ns());
        }
        // Writes may also have stopped long after the last fault.
        let heals = nemesis
            .injections()
            .into_iter()
            .filter_map(|one| Some(one.healed_ns?[1]));
        let since_ns = heals.fold(
            ending.main_phase_ended_ns.saturating_sub(nanos(2 * TAIL)),
            u64::max,
        );
        let times = [
            Duration::from_nanos(since_ns),
            cluster.began().elapsed() + limit,
        ];
        let recovered = async {
            let after = recovery::wait(cluster, limit).await?;
            // A scenario may have stopped the clients, so that the nodes had to catch up without new writes.
            cluster.set_quiet(false);
            let mut has_worked = false;
            let work = async || {
                let load = clients.load.get().filter(|_| !*self.stop.sender.borrow())?;
                let (now, end) = (cluster.began().elapsed(), Instant::now() + TAIL);
                if !std::mem::replace(&mut has_worked, true) {
                    self.progress.say("clients go on until writes work again");
                }
                clients
                    .work(
                        Box::new(Shared(load.clone())),
                        Some(end),
                        (self.plan.stimulus.rate, false),
                        false,
                    )
                    .await;
                Some(now)
            };
            ending.wrote_again = match writes::wait(ledger, self.load.nodes, times, work).await {
                Writes::Work => Some(true),
                Writes::Undecided => Some(false),
                Writes::Untried => None,
                Writes::Fail(problem) => return Err(problem),
            };

            if self.plan.stimulus.load.measures_peak {
                has_worked |= self.measure_peak(clients).await;
            }

            // The final reads and the last commands count on nodes that have caught up.
            if clients.calls.last_round().await || has_worked {
                self.ask_afresh().await;
                recovery::wait(cluster, limit).await?;
            }
            Ok(after)
        };
        let recovered = async {
            match recovered.await {
                Ok(after) => Ok(after),
                Err(problem) => Err(FailedRecovery::of(problem, cluster, began).await),
            }
        };
        let recovered = tokio::select! {
            recovered = recovered => Some(recovered),
            known = known_deadline::failed_recovery(self.known_deadline.as_ref(), cluster) => Some(Err(known)),
            () = self.long_after_interrupt() => None,
            never = restore => never,
        };

        // An interrupt during the faults also ends the operator's actions, which the cluster may need.
        let lacks_operator = self.stop.by_user()
            && cluster.serving().is_stopped()
            && cluster.deployment().operator().is_some();
        let Some(recovered) = recovered.filter(|recovered| recovered.is_ok() || !lacks_operator)
        else {
            ending.recovery_cut_short = true;
            return;
        };

        ending.asked = recovery::asked(cluster);
        match recovered {
            Ok(after) => ending.recovered_after_ns = Some(nanos(after)),
            Err(failed) => failed.write_into(ending),
        }
        ending.compares_positions = cluster.deployment().reports() >= Reports::Position;
        ending.reads_everywhere = cluster.deployment().reads_everywhere();
        cluster.deployment().on_writes_finished();
        match cluster.deployment().journal().await.transpose() {
            Ok(journal) => ending.journal = journal,
            Err(why) => ending.journal_unread = Some(why),
        }
    }

    /// Lets the clients work as fast as they can, and records their rate. Returns false if there are none.
    async fn measure_peak(&self, clients: &Clients) -> bool {
        let Some(load) = clients.load.get().filter(|_| !*self.stop.sender.borrow()) else {
            return false;
        };
        let served = || clients.totals.ok.load(Relaxed) + clients.totals.mismatches.load(Relaxed);

        // Operations that are still open at the end must not count towards the rate, nor stretch its time.
        let before = served();
        let cpu_before = own_cpu_time();
        let end = Instant::now() + PEAK;
        let count = async {
            tokio::time::sleep_until(end.into()).await;
            served() - before
        };
        let work = clients.work(
            Box::new(Shared(load.clone())),
            Some(end),
            (0.0, false),
            false,
        );
        let (count, ()) = tokio::join!(count, work);

        let cpu_time = own_cpu_time().saturating_sub(cpu_before);
        let rate = count as f64 / PEAK.as_secs_f64();
        self.progress.say(&format!(
            "without a rate limit, the database served {rate:.0} operations a second"
        ));
        self.cluster.behaviour().note(|seen| {
            seen.peak_rate = Some(rate);
            seen.peak_cpu_s = Some(cpu_time.as_secs_f64());
        });
        true
    }

    /// Returns true if an experiment has its answer after the recovery. Final reads would mostly wait for dead nodes.
    async fn has_sought_symptom(&self, ending: &RunEnd) -> bool {
        let Some(sought) = &self.stop.sought else {
            return false;
        };
        let has_failed =
            ending.not_recovered.is_some() || self.cluster.diagnosis().first_crash().is_some();

        has_failed
            && matches!(
                sought.identity.symptom.class,
                Class::Crash | Class::Stuck | Class::NoRecovery
            )
            && sought
                .is_certain(self.plan, self.cluster, ending.clone())
                .await
    }

    async fn long_after_interrupt(&self) {
        self.stop.interruption().await;
        tokio::time::sleep(AFTER_INTERRUPT).await;
    }

    /// Makes each node pass its health check again, and lets the probes and operations end that are under way.
    async fn ask_afresh(&self) {
        self.cluster.deployment().forget_readiness();
        tokio::time::sleep(QUIET).await;
    }

    /// Returns true if a node that stays behind could call the queue empty. The messages of the others would then look lost.
    fn drain_would_mislead(&self, ending: &RunEnd) -> bool {
        let is_behind = |obstacle: &Obstacle| obstacle.state == Unrecovered::Behind;

        self.plan.stimulus.workload == native_queue::NAME && ending.obstacles.iter().any(is_behind)
    }

    /// Does the final reads of all keys in `ledger`. Repeats those that the workload names under each leader.
    async fn read_again(&self, clients: &Clients, ledger: Ledger, ending: &mut RunEnd) {
        let Some(workload) = self.workload else {
            return;
        };
        if ledger.keys() > MOST_TO_REPEAT as usize {
            let text = format!(
                "reading the {} that clients wrote",
                counted(ledger.keys(), "key")
            );
            self.progress.say(&text);
        }
        let has_recovered = ending.not_recovered.is_none();
        let wait =
            final_reads::wait_for_late_writes(self.cluster, self.plan, has_recovered, self.stop);
        let compares = has_recovered && final_reads::may_be_stale(self.plan);
        ending.compares_replicas = compares;
        let read = async |ledger| {
            let named = workload.final_reads_of(&self.load);
            let mut reads = FinalReads::new(ledger, named, self.load.nodes, wait);
            if has_recovered {
                reads = reads.until_keys_answer(self.cluster.deployment().recovers_within());
            }
            if compares {
                reads = final_reads::comparing(reads, self.cluster, self.plan);
            }
            let work = async |reads| clients.work(reads, None, (0.0, false), true).await;
            final_reads::run(reads, (self.cluster, self.progress, self.stop), work).await
        };

        let began = Instant::now();
        let done = read(ledger).await;
        ending.drain = (workload.name() == native_queue::NAME).then_some(done.drain);

        let mut problem = done.problem;
        if let Some(old_keys) = &self.old_keys
            && has_recovered
            && problem.is_none()
        {
            tokio::select! {
                unreadable = old_keys.read_sample(wait) => problem = unreadable.map(final_reads::problem),
                () = self.long_after_interrupt() => {}
            }
        }

        // A probe and one write do not reach every shard.
        if let Some(problem) = problem.filter(|_| has_recovered) {
            let failed = FailedRecovery::of(problem, self.cluster, began).await;
            failed.write_into(ending);
            ending.recovered_after_ns = None;
        }

        let mut reads = done.reads;
        let is_short = ending.final_reads_expected <= MOST_TO_REPEAT;
        if ending.not_recovered.is_none() && is_short && only_read(workload) {
            let named = async || read(Ledger::default()).await.reads;
            reads += final_reads::under_each_leader(self.cluster, named).await;
        }
        ending.final_reads_expected = reads;
        ending.reads_every_key = true;
        ending.sends_false_conditions = true;
    }
}

/// Returns the nodes that a failed recovery names. `None` if there was none, or if a node that has ended explains it.
fn stuck_nodes(ending: &RunEnd) -> Option<Vec<NodeId>> {
    if ending.not_recovered.is_none() || ending.causes.iter().any(|cause| cause.exit.is_some()) {
        return None;
    }

    // Any node may keep the others from electing a leader.
    let obstacles =
        (ending.obstacles.iter()).filter(|obstacle| obstacle.state != Unrecovered::NoLeader);
    let names = obstacles
        .flat_map(|obstacle| &obstacle.node)
        .chain(&ending.silent);
    Some(names.filter_map(|name| NodeId::parse(name)).collect())
}

/// Asks each node which log entries it has applied. Nodes that do not reply are left out.
async fn applied_logs(cluster: &Cluster) -> Vec<AppliedLog> {
    let mut logs = Vec::new();
    for node in cluster.nodes() {
        logs.extend(cluster.deployment().applied_log(node).await);
    }
    logs
}
