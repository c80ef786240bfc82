//! The steps of one copy. The first one that goes wrong ends the copy.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use checker::{Event, Kind};
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::debug;
use workloads::final_reads::FinalReads;
use workloads::ledger::Ledger;
use workloads::{Generator, Op, native_queue};

use super::operations::{Once, Sample};
use super::{Load, Order, Patience};
use crate::run::calls::checks::Checks;
use crate::run::calls::in_copy::{Called, Host};
use crate::run::pacing::Shared;
use crate::run::phases::clients::Clients;
use crate::run::phases::{Testbed, shutdown};
use crate::run::{final_reads, start};
use cluster::Cluster;
use cluster::copies::Origin;
use cluster::deployment::Reports;
use cluster::deployment::backups::BACKUP;
use cluster::health::recovery::{self, FailedRecovery, Problem};
use cluster::sdk::Sdk;
use console::exit::Error;
use records::run::cause::{self, Obstacle, Unrecovered};
use records::run::copies::{CopyResult, CopyRun, Outcome};
use records::run::load;
use records::run::observation::{Harm, Observation};
use records::run::run_end::RunEnd;
use stdx::clock::nanos;
use stdx::sync::lock;
use verdict::checks::copies::contents;

/// Holds nodes of the copy down. It has no faults that could use the same number.
const OWNER: u64 = 0;

/// Time that a missing write gets to turn up in a cluster whose reads are never stale.
const SHORT_WAIT: Duration = Duration::from_millis(500);

/// Time beside two failovers for a majority to elect a leader before the other nodes start.
const HEAD_START: Duration = Duration::from_secs(3);

/// Time between two looks, or two tries of a write.
const LOOK_EVERY: Duration = Duration::from_millis(100);

pub(super) struct Steps<'a> {
    pub(super) testbed: Testbed<'a>,
    pub(super) order: &'a Order<'a>,
    pub(super) for_clients: &'a Handle,
    /// The first run's.
    pub(super) sdk: Option<&'a Sdk>,
    /// The start of the copy, counted from the start of the first run.
    pub(super) began: Duration,
}

/// Why a copy ends early.
enum End {
    /// It has not come far enough for a run of its own.
    Unstarted(Outcome),
    /// It has not recovered. The key is one that it could not read or write.
    Unrecovered(Problem, Option<String>),
    /// Its answers or its nodes have shown enough.
    Decided,
}

type Step = Result<(), End>;

/// What the steps have gathered so far.
struct Progress<'a> {
    sample: Sample<'a>,
    supervisor: JoinSet<()>,
    /// `None` until some node serves.
    clients: Option<Clients>,
    ending: RunEnd,
}

impl Steps<'_> {
    pub(super) async fn run(&self) -> Result<CopyResult, Error> {
        let Testbed {
            plan,
            cluster,
            directory,
            ..
        } = self.testbed;
        let order = self.order;
        let mut so_far = Progress {
            sample: Sample::of(order.past, plan, order.sample, order.seed),
            supervisor: JoinSet::new(),
            clients: None,
            ending: RunEnd::default(),
        };

        let end = self.take_all(&mut so_far).await.err();
        cluster.end_crash_points(None);
        // As in the first run, the commands come last, because they may destroy the data.
        let called = match end {
            None => self.call_commands().await?,
            Some(_) => Called::default(),
        };
        for node in cluster.nodes() {
            cluster.processes().look_after(node);
        }
        let (failed, key) = match end {
            Some(End::Unstarted(outcome)) => return Ok(outcome.into()),
            Some(End::Unrecovered(problem, key)) => (
                Some(FailedRecovery::of(problem, cluster, cluster.began()).await),
                key,
            ),
            Some(End::Decided) | None => (None, None),
        };

        let mut events = Vec::new();
        if let Some(clients) = so_far.clients {
            clients.finish().await?.finish()?;
            let (history, _) = load::read_history(&directory.join(records::HISTORY))?;
            events.extend(history.events().map(|event| Event {
                time: event.time + self.began,
                ..event
            }));
        }
        for event in called.events {
            let index = events.len() as u64;
            events.push(Event { index, ..event });
        }
        so_far.supervisor.shutdown().await;
        // The stacks of stuck nodes take seconds, and only a copy with its full time is kept.
        let stuck = failed.as_ref().filter(|_| order.patience == Patience::Full);
        let mut logs = shutdown::run(cluster, stuck).await;

        let mut ending = so_far.ending;
        if failed.is_none()
            && logs.crashes.causes.is_empty()
            && matches!(cluster.addresses().origin(), Some(Origin::DataDirectories))
            && let Some((checks, first)) = self.checks()
        {
            ending
                .checks
                .extend(tokio::task::block_in_place(|| checks.run_after_copy(first)));
            cluster
                .diagnosis()
                .add_reports_of_commands(&mut logs.forbidden_lines);
        }
        ending.recovers_within_ns = nanos(cluster.profile().recovers_within);
        ending.node_failures = logs.crashes.clauses;
        ending.forbidden_lines = logs.forbidden_lines;
        ending.set_clues(logs.clues);
        if let Some(failed) = &failed {
            ending.not_recovered = Some(failed.problem.words.clone());
            ending.obstacles.clone_from(&failed.problem.obstacles);
            ending.silent.clone_from(&failed.silent);
            ending.causes.clone_from(&failed.causes);
        }
        ending.causes.extend(logs.crashes.causes);

        let run = CopyRun {
            events,
            writes: order.load.map_or(0, |load| load.writes),
            ending,
            broken_assertions: called.broken,
            ..CopyRun::default()
        };
        if failed.is_some() && run.ending.node_failures.is_empty() && was_starved(cluster) {
            let reason = "its cluster did not answer in time, but the machine was overloaded";
            return Ok(Outcome::Undecided(reason.into()).into());
        }
        let has_written = run
            .events
            .iter()
            .any(|event| event.kind == Kind::Ok && !event.is_final);
        let mut result = result_of(run, key);
        // A store that keeps nothing through a restart does not owe that to its backup. Only kills can test it.
        result.is_volatile = has_written
            && matches!(cluster.addresses().origin(), Some(Origin::Backup(_)))
            && matches!(&result.outcome, Outcome::Read(contents) if contents.values().all(Value::is_null));
        Ok(result)
    }

    async fn take_all(&self, so_far: &mut Progress<'_>) -> Step {
        let Testbed { plan, cluster, .. } = self.testbed;
        self.start(so_far).await?;
        debug!("the copy is ready after {:.1?}", cluster.began().elapsed());
        let read = self.read(so_far).await;
        debug!(
            "the copy has answered after {:.1?}",
            cluster.began().elapsed()
        );

        // The user's checks know nothing of the new writes. They also run after a lost write, which may be a known one.
        let serves = matches!(read, Ok(()) | Err(End::Decided))
            && cluster.diagnosis().first_crash().is_none();
        if let Some((checks, first)) = self.checks().filter(|_| serves) {
            so_far.ending.checks = tokio::task::block_in_place(|| checks.run_in_copy(first));
        }
        read?;

        let Some(load) = self.order.load.filter(|_| plan.has_clients()) else {
            return Ok(());
        };
        self.write(so_far, load).await?;
        if !self.may_restart() {
            return Ok(());
        }
        self.restart().await?;
        if !plan.keeps_writes_through_crash() {
            return Ok(());
        }

        self.read(so_far).await
    }

    /// Returns the user's checks, and their results in the first run. `None` if the copy gets none.
    fn checks(&self) -> Option<(Checks<'_>, &RunEnd)> {
        let Testbed {
            plan,
            cluster,
            progress,
            ..
        } = self.testbed;
        let checks = Checks::of(cluster, plan, progress).filter(|_| self.order.runs_checks);
        checks.zip(self.order.first.ending.as_ref())
    }

    async fn call_commands(&self) -> Result<Called, Error> {
        let Testbed { plan, cluster, .. } = self.testbed;
        let (Some(judges), Some(sdk), Some(suite)) =
            (self.order.judges, self.sdk, cluster.protocols().suite)
        else {
            return Ok(Called::default());
        };

        let full_limit = plan.limits().command.unwrap_or(suite.ends_within());
        let host = Host {
            cluster,
            sdk,
            began: self.began,
            limit: match self.order.patience {
                Patience::Full => full_limit,
                Patience::Short(limit) => limit.min(full_limit),
            },
        };
        judges
            .run(&host, self.order.first, self.order.past.time_ns)
            .await
    }

    /// Returns the time for one step.
    fn limit(&self) -> Duration {
        let Testbed { plan, cluster, .. } = self.testbed;
        let preload = plan.stimulus.load.preload;
        match self.order.patience {
            Patience::Short(limit) => limit,
            Patience::Full => {
                cluster
                    .profile()
                    .recovers_within
                    .max(plan.limits().start.unwrap_or_default())
                    + preload.map_or(Duration::ZERO, |preload| preload.transfer_time())
            }
        }
    }

    async fn start(&self, so_far: &mut Progress<'_>) -> Step {
        let Testbed {
            plan,
            cluster,
            progress,
            ..
        } = self.testbed;
        let restores = matches!(cluster.addresses().origin(), Some(Origin::Backup(_)));
        let backups = cluster.protocols().backups.filter(|_| restores);
        let mut limit = self.limit() + self.head_start();
        if let (Some(_), Ok((_, action))) = (backups, cluster.actions().find(BACKUP)) {
            limit += plan.limits().start() + action.timeout;
        }

        // The caller handles interrupts.
        let (_sender, never) = watch::channel(false);
        for node in self.order.late_nodes {
            let _ = cluster.processes().kill(OWNER, *node);
        }
        let mut supervisor = std::mem::take(&mut so_far.supervisor);
        let speaks = (self.order.patience == Patience::Full).then_some(&**progress);
        let start =
            async { Ok(start::start(cluster, &mut supervisor, never, speaks, limit).await) };
        let started = tokio::try_join!(start, self.start_late_nodes(so_far));
        so_far.supervisor = supervisor;

        if let (Err(error), ()) = started? {
            if let Some(outcome) = backups.and_then(|backups| backups.failed_restore()) {
                return Err(End::Unstarted(outcome));
            }
            // A setup command, the client or an empty cluster has failed. None of them has seen the saved files.
            if start::obstacle(cluster).is_some()
                || backups.is_some_and(|backups| !backups.is_in_files())
            {
                return Err(End::Unstarted(Outcome::Undecided(error.message)));
            }
            // The wait for a recovery names the obstacles as it does after a real crash.
            self.recover(3 * LOOK_EVERY).await?;
        }

        if let Some(backups) = backups {
            backups.finish_restore().await.map_err(End::Unstarted)?;
        }
        if cluster.size() > 1 || restores {
            self.recover(self.limit()).await?;
        }
        Ok(())
    }

    fn head_start(&self) -> Duration {
        if self.order.late_nodes.is_empty() {
            return Duration::ZERO;
        }
        HEAD_START + 2 * self.testbed.plan.limits().failover()
    }

    /// Starts the late nodes as soon as the others serve. Any order of starts is one that a crash allows.
    async fn start_late_nodes(&self, so_far: &mut Progress<'_>) -> Step {
        let Testbed { plan, cluster, .. } = self.testbed;
        if self.order.late_nodes.is_empty() {
            return Ok(());
        }
        let layout = cluster.addresses().layout();
        let mut early_nodes = layout.nodes_where(|service| service.has_clients);
        early_nodes.retain(|node| !self.order.late_nodes.contains(node));
        let owes_answers =
            cluster.reports() == Reports::Nothing && !final_reads::may_be_stale(plan);

        // A majority that never serves without them has broken no promise.
        let deadline = Instant::now() + self.head_start();
        while Instant::now() < deadline && cluster.members().leader().is_none() {
            tokio::time::sleep(LOOK_EVERY).await;
            // The log of a leader wins. Without leaders, a late node would bring its write back, so this reads at once.
            if owes_answers
                && early_nodes
                    .iter()
                    .all(|node| cluster.processes().is_up(*node))
            {
                if let Some(reads) = self.final_reads(so_far, Duration::ZERO).await? {
                    let clients = so_far.clients.as_ref().ok_or(End::Decided)?;
                    clients.run_final_reads(Box::new(reads)).await;
                }
                break;
            }
        }

        for node in self.order.late_nodes {
            // The new leader needs a moment to commit in its own term. The wait for the start reports an error.
            tokio::time::sleep(LOOK_EVERY).await;
            let _ = cluster.processes().revive(OWNER, *node);
        }
        Ok(())
    }

    async fn recover(&self, limit: Duration) -> Step {
        let cluster = self.testbed.cluster;
        let has_crashed = async {
            while cluster.diagnosis().first_crash().is_none() {
                tokio::time::sleep(LOOK_EVERY).await;
            }
        };
        tokio::select! {
            biased;
            () = has_crashed => Err(End::Decided),
            recovered = recovery::wait(cluster, limit) => {
                recovered.map(drop).map_err(|problem| End::Unrecovered(problem, None))
            }
        }
    }

    fn wait_for_late_writes(&self) -> Duration {
        let Testbed { plan, cluster, .. } = self.testbed;
        match cluster.size() {
            1 if !plan.terms().may_be_old
                && plan.promised().stale_reads == workloads::allowances::When::Never =>
            {
                Duration::ZERO
            }
            _ if final_reads::may_be_stale(plan) => self.limit(),
            _ => SHORT_WAIT,
        }
    }

    /// Starts the clients unless they run, and plans the reads of all writes so far. `None` if commands are the only load.
    async fn final_reads(
        &self,
        so_far: &mut Progress<'_>,
        wait: Duration,
    ) -> Result<Option<FinalReads>, End> {
        let plan = self.testbed.plan;
        if so_far.clients.is_none() {
            let clients = Clients::start(self.testbed, Ledger::default(), self.for_clients).await;
            let clients =
                clients.map_err(|error| End::Unstarted(Outcome::Undecided(error.message)))?;
            so_far.clients = Some(clients.continuing(self.order.past.events.len() as u64));
        }
        let (Some(workload), Some(clients)) = (self.testbed.workload(), &so_far.clients) else {
            return Ok(None);
        };

        // After new writes, the ledger of the clients has them too.
        let mut ledger = std::mem::take(&mut *lock(clients.ledger()));
        if ledger.keys() == 0 {
            ledger = so_far.sample.ledger(plan);
        }
        let load = plan.for_workload();
        Ok(Some(FinalReads::new(
            ledger,
            workload.final_reads_of(&load),
            load.nodes,
            wait,
        )))
    }

    /// Does the final reads. They give up early if no read works at all, so they begin anew until the time is over.
    async fn read(&self, so_far: &mut Progress<'_>) -> Step {
        let deadline = Instant::now() + self.limit();
        loop {
            match self.read_until(so_far, deadline).await {
                Err(End::Unrecovered(_, Some(_))) if Instant::now() < deadline => {
                    tokio::time::sleep(LOOK_EVERY).await;
                }
                step => return step,
            }
        }
    }

    async fn read_until(&self, so_far: &mut Progress<'_>, deadline: Instant) -> Step {
        let wait = self.wait_for_late_writes();
        let Testbed {
            plan,
            cluster,
            stop,
            ..
        } = self.testbed;
        let Some(mut reads) = self.final_reads(so_far, wait).await? else {
            return Ok(());
        };
        let clients = so_far.clients.as_ref().ok_or(End::Decided)?;
        let compares_replicas = cluster.size() > 1 && final_reads::may_be_stale(plan);
        reads = reads.until_keys_answer(self.limit());
        if compares_replicas {
            reads = final_reads::comparing(reads, cluster, plan);
        }

        let all_must_answer = cluster
            .protocols()
            .probes
            .is_none_or(|probes| probes.reads_everywhere());
        let is_enough = |reads: &FinalReads| {
            let may_be_late = self.order.patience == Patience::Full && reads.unanswered().is_none();
            let is_late = !may_be_late && Instant::now() > deadline;
            let is_done = reads.has_found_all() && !all_must_answer && !compares_replicas;
            let is_certain = wait.is_zero() && !compares_replicas && reads.unanswered().is_none();
            is_late || is_done || is_certain || cluster.diagnosis().first_crash().is_some()
        };
        let work = async |reads| clients.run_final_reads(reads).await;
        let done = final_reads::run(reads, (cluster, None, stop), work, is_enough).await;
        so_far.ending.compares_replicas = compares_replicas;
        so_far.ending.drain = (plan.stimulus.workload == native_queue::NAME).then_some(done.drain);

        if cluster.diagnosis().first_crash().is_some() {
            return Err(End::Decided);
        }
        let unanswered = done.unanswered.map(|(key, error)| {
            let problem =
                final_reads::problem(workloads::final_reads::Unreadable { keys: 1, error });
            (problem, key)
        });
        match (done.problem, unanswered) {
            (Some(problem), unanswered) => {
                return Err(End::Unrecovered(problem, unanswered.map(|(_, key)| key)));
            }
            (None, Some((problem, key))) => return Err(End::Unrecovered(problem, Some(key))),
            (None, None) => {}
        }

        let together = so_far.sample.reads_of_transactions();
        if !together.is_empty() {
            clients.run_final_reads(Box::new(Once::new(together))).await;
        }
        if done.has_found_all {
            Ok(())
        } else {
            Err(End::Decided)
        }
    }

    /// Sends the new writes. A write that fails is skipped, unless all fail for too long.
    async fn write(&self, so_far: &mut Progress<'_>, load: Load) -> Step {
        let Testbed { plan, cluster, .. } = self.testbed;
        let Some(clients) = &so_far.clients else {
            return Ok(());
        };
        *lock(clients.ledger()) = so_far.sample.ledger(plan);

        // Spare writes replace those that fail.
        let spare = (self.limit().as_millis() / LOOK_EVERY.as_millis()) as usize + 1;
        let mut writes = so_far.sample.new_writes(plan, load.writes + spare);
        let mut spare_writes: Vec<Op> = writes.split_off(load.writes.min(writes.len()));
        let mut once = Once::new(writes);
        once.until = Instant::now().checked_add(load.within);
        let once = Arc::new(Mutex::new(once));

        let mut worked = Instant::now();
        loop {
            let served = clients
                .totals()
                .ok
                .load(std::sync::atomic::Ordering::Relaxed);
            clients
                .run_all(Box::new(Shared(once.clone())) as Box<dyn Generator>)
                .await;
            let Some(failed) = std::mem::take(&mut lock(&once).failed).pop() else {
                return Ok(());
            };
            if cluster.diagnosis().first_crash().is_some() {
                return Err(End::Decided);
            }

            if clients
                .totals()
                .ok
                .load(std::sync::atomic::Ordering::Relaxed)
                > served
            {
                worked = Instant::now();
            } else if worked.elapsed() > self.limit() {
                return Err(refused_writes(&failed));
            }
            tokio::time::sleep(LOOK_EVERY).await;
            let mut once = lock(&once);
            once.until = once
                .until
                .map(|until| until.max(Instant::now() + LOOK_EVERY));
            once.operations.extend(spare_writes.pop());
        }
    }

    /// Returns false if the cluster needs an operator after a stop of all nodes, or promises nothing then.
    fn may_restart(&self) -> bool {
        let operator = self.testbed.cluster.protocols().operator;
        let mut actions = operator
            .iter()
            .flat_map(|operator| operator.actions().values());
        let promises = self.testbed.plan.promised();
        let kill = Harm::Kill.to_string();

        actions.all(|action| action.when.is_none())
            && !promises.are_void_under(&kill)
            && !promises.may_end_under.contains(&kill)
    }

    async fn restart(&self) -> Step {
        let cluster = self.testbed.cluster;
        let processes = cluster.processes();
        let layout = cluster.addresses().layout();
        let nodes =
            layout.nodes_where(|service| service.faults && !service.spared && !service.once);
        let undecided = |why| End::Unstarted(Outcome::Undecided(why));

        // A crash from here on would be the third one.
        cluster.end_crash_points(None);
        processes.freeze(&nodes);
        for node in &nodes {
            processes.kill(OWNER, *node).map_err(undecided)?;
        }
        cluster.forget_readiness();
        for node in &nodes {
            processes.revive(OWNER, *node).map_err(undecided)?;
        }
        self.recover(self.limit()).await
    }
}

fn refused_writes(last: &Event) -> End {
    let error = last.error.as_deref().unwrap_or("no answer");
    let node = last.node.as_deref().unwrap_or("n1");
    let problem = Problem {
        obstacles: vec![Obstacle {
            state: Unrecovered::NoWrites,
            node: Some(node.into()),
            error: Some(error.into()),
        }],
        words: format!("no write succeeded any more; the last error, at {node}: {error}"),
    };
    let invocation = Event {
        kind: Kind::Invoke,
        ..last.clone()
    };
    let written = workloads::ledger::writes(&invocation, last);
    End::Unrecovered(problem, written.first().map(|(key, _)| (*key).into()))
}

/// Sums a run up in its outcome. `key` is one that the copy could not read or write.
fn result_of(run: CopyRun, key: Option<String>) -> CopyResult {
    let ending = &run.ending;
    let of_kind = |kind| {
        ending
            .causes
            .iter()
            .find(|cause| cause.kind == kind)
            .cloned()
    };
    let message = |cause: &cause::Cause| cause.line.as_ref().map(|line| line.message.clone());
    let obstacle = ending.obstacles.first();
    let error = obstacle
        .and_then(|obstacle| obstacle.error.clone())
        .unwrap_or_default();

    // A crash or a forbidden line says more than what followed from it.
    let (outcome, cause) = if let Some(crash) = of_kind(cause::Kind::Crash) {
        let words = crash.to_string();
        (
            Outcome::NoStart {
                words,
                cause: message(&crash),
            },
            Some(crash),
        )
    } else if let Some(line) = ending.forbidden_lines.first() {
        let words = line.to_string();
        (
            Outcome::Logged {
                words,
                cause: message(line),
            },
            Some(line.clone()),
        )
    } else if let Some(problem) = &ending.not_recovered {
        match (obstacle.map(|obstacle| obstacle.state), key) {
            (Some(Unrecovered::Unreadable), Some(key)) => {
                (Outcome::Unreadable { key, error }, None)
            }
            (Some(Unrecovered::NoWrites), Some(key)) => (Outcome::Unwritable { key, error }, None),
            _ => {
                let cause = of_kind(cause::Kind::FailedRecovery);
                let words = cause::explained(problem.clone(), cause.as_slice());
                (Outcome::NoStart { words, cause: None }, cause)
            }
        }
    } else {
        (Outcome::Read(contents(&run.events)), None)
    };

    CopyResult {
        outcome,
        cause,
        checks: ending.checks.clone(),
        is_volatile: false,
        run: Some(Box::new(run)),
    }
}

/// Returns true if the machine was too busy for half of the life of a cluster.
fn was_starved(cluster: &Cluster) -> bool {
    let observations = load::observations(cluster.addresses().folder()).unwrap_or_default();
    let starved_ns = observations.iter().map(|observation| match observation {
        Observation::Stall { duration_ns, .. }
        | Observation::Overload { duration_ns, .. }
        | Observation::BusyDisk { duration_ns, .. } => *duration_ns,
        _ => 0,
    });
    starved_ns.sum::<u64>() > cluster.now_ns() / 2
}
