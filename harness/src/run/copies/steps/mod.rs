//! The steps of one copy. The first one that goes wrong ends the copy.

mod clients;
mod start;
mod tasks;

use std::time::Duration;

use checker::{Event, Kind};
use serde_json::Value;
use tokio::runtime::Handle;
use tokio::task::JoinSet;
use tracing::debug;

use super::operations::Sample;
use super::{Order, Patience};
use crate::run::calls::checks::Checks;
use crate::run::calls::in_copy::{Called, Host};
use crate::run::phases::clients::Clients;
use crate::run::phases::{Testbed, shutdown};
use cluster::copies::Origin;
use cluster::health::recovery::{FailedRecovery, Problem};
use cluster::sdk::Sdk;
use console::exit::Error;
use records::run::cause::{self, Unrecovered};
use records::run::copies::{CopyResult, CopyRun, Outcome};
use records::run::load;
use records::run::run_end::RunEnd;
use stdx::clock::nanos;
use verdict::checks::copies::contents;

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

/// The results of the steps so far.
struct Progress<'a> {
    sample: Sample<'a>,
    supervisor: JoinSet<()>,
    /// `None` until some node serves.
    clients: Option<Clients>,
    /// Names of the maintenance tasks that have run.
    tasks: Vec<String>,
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
            tasks: Vec::new(),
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
            && logs.crashes.is_empty()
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
        ending.node_failures = logs.crash_clauses;
        ending.forbidden_lines = logs.forbidden_lines;
        ending.set_clues(logs.clues);
        if let Some(failed) = &failed {
            ending.not_recovered = Some(failed.problem.words.clone());
            ending.obstacles.clone_from(&failed.problem.obstacles);
            ending.silent.clone_from(&failed.silent);
            ending.causes.clone_from(&failed.causes);
            ending.machine.clone_from(&failed.machine);
        }
        ending.causes.extend(logs.crashes);

        let run = CopyRun {
            events,
            writes: order.load.map_or(0, |load| load.writes),
            tasks: so_far.tasks,
            ending,
            broken_assertions: called.broken,
            ..CopyRun::default()
        };
        let has_written = run
            .events
            .iter()
            .any(|event| event.kind == Kind::Ok && !event.is_final);
        let mut result = result_of(run, key);
        // A store that keeps nothing through a restart cannot blame its backup for that. Only kills can test such a store.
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
        // A compaction rewrites the files from memory, and so would rescue writes that lie behind a torn record. Long loads
        // skip this restart, so that the tasks also meet a store that has recovered only once.
        if load.is_short() && self.has_tasks() {
            self.restart().await?;
        }
        self.run_tasks(&mut so_far.tasks).await?;
        self.restart().await?;
        if !plan.keeps_writes_through_crash() {
            return Ok(());
        }

        self.read(so_far).await
    }

    /// Returns the user's checks, and their results in the first run. `None` if the copy gets none.
    fn checks(&self) -> Option<(Checks<'_>, &RunEnd)> {
        let checks = Checks::of(self.testbed).filter(|_| self.order.runs_checks);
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
            Patience::Full if self.order.repeats_first_start => {
                cluster.profile().recovers_within.max(plan.limits().start())
            }
            Patience::Full => {
                cluster
                    .profile()
                    .recovers_within
                    .max(plan.limits().start.unwrap_or_default())
                    + preload.map_or(Duration::ZERO, |preload| preload.transfer_time())
            }
        }
    }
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
