//! The final reads and the new writes of a copy.

use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use checker::{Event, Kind};
use workloads::final_reads::FinalReads;
use workloads::ledger::Ledger;
use workloads::{Generator, Op, native_queue};

use super::{End, LOOK_EVERY, Progress, Step, Steps};
use crate::run::copies::operations::Once;
use crate::run::copies::{Load, Patience};
use crate::run::final_reads;
use crate::run::pacing::Shared;
use crate::run::phases::Testbed;
use crate::run::phases::clients::Clients;
use cluster::health::recovery::Problem;
use console::exit::Error;
use records::run::copies::Outcome;
use stdx::sync::lock;

/// Time that a missing write gets to turn up in a cluster whose reads are never stale.
const SHORT_WAIT: Duration = Duration::from_millis(500);

impl Steps<'_> {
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
    pub(super) async fn final_reads(
        &self,
        so_far: &mut Progress<'_>,
        wait: Duration,
    ) -> Result<Option<FinalReads>, End> {
        let plan = self.testbed.plan;
        if so_far.clients.is_none() {
            let earlier_events = self.order.past.events.len() as u64;
            let ledger = Ledger::default();
            let clients = Clients::start(self.testbed, ledger, earlier_events, self.for_clients);
            let undecided = |error: Error| End::Unstarted(Outcome::Undecided(error.message));
            so_far.clients = Some(clients.await.map_err(undecided)?);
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
            workload.final_reads(&load),
            load.nodes,
            wait,
        )))
    }

    /// Does the final reads. They give up early if no read works at all, so they begin anew until the time is over.
    pub(super) async fn read(&self, so_far: &mut Progress<'_>) -> Step {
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
    pub(super) async fn write(&self, so_far: &mut Progress<'_>, load: Load) -> Step {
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
}

fn refused_writes(last: &Event) -> End {
    let error = last.error.as_deref().unwrap_or("no answer");
    let node = last.node.as_deref().unwrap_or("n1");
    let problem = Problem::no_writes(node, error);
    let invocation = Event {
        kind: Kind::Invoke,
        ..last.clone()
    };
    let written = workloads::ledger::writes(&invocation, last);
    End::Unrecovered(problem, written.first().map(|(key, _)| (*key).into()))
}
