//! Starts copies after a run, and gives each the ordinary end of a run: recovery, reads at each node, new writes, a restart,
//! the user's checks, and the search of the logs.

pub(super) mod backups;
mod client;
pub mod crash_states;
mod steps;

use std::io;
use std::path::Path;

use tokio::task::JoinSet;

use crate::run::binaries::Binaries;
use crate::run::images;
use crate::run::options::RunOptions;
use crate::run::phases::Testbed;
use crate::run::watchers::Watchers;
use cluster::Cluster;
use cluster::copies::{Copier, Origin};
use console::exit::Error;
use databases::Database;
use records::node::NodeId;
use records::run::cause::{self, Cause, Kind};
use records::run::copies::{CopyResult, Outcome};
use records::run::inspection::Inspection;
use records::run::load::{self, StoredRun};
use records::run::observation::Observation;
use steps::Steps;
use verdict::checks::copies::{Debts, Demands};

/// Starts the copies of one run.
pub(super) struct Copies<'a> {
    /// The run's own cluster, whose nodes have ended.
    first: Testbed<'a>,
    options: &'a RunOptions,
    database: &'a dyn Database,
    copier: Copier<'a>,
}

/// One copy to start.
struct Order<'a> {
    origin: Origin,
    /// The writes of the run, and which of them the copy owes.
    debts: &'a Debts<'a>,
    demands: Demands,
    /// Number of the newest keys to read. As many others are read too.
    sample: usize,
    /// Nodes that start after the others.
    late_nodes: &'a [NodeId],
    /// Where its logs will be, relative to the run's directory.
    logs: &'a str,
    extent: Extent,
}

/// The steps that a copy gets.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Extent {
    Whole,
    /// Only its start and its first reads.
    Reads,
}

impl<'a> Copies<'a> {
    pub(super) fn new(
        first: Testbed<'a>,
        options: &'a RunOptions,
        database: &'a dyn Database,
        binaries: &'a Binaries,
    ) -> Copies<'a> {
        // The new program of an upgrade reads the files of both.
        let mut plan = first.plan.clone();
        let binary = plan
            .target
            .upgrade_to
            .as_ref()
            .unwrap_or(&binaries.system)
            .clone();
        plan.target.binary = plan.target.upgrade_to.take().or(plan.target.binary);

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
        }
    }

    /// Returns what a run that inspects a finding has found. Copies reduce the damage on which a node does not start.
    pub(super) fn inspection(&self) -> Option<Inspection> {
        self.copier.inspection(&|| self.first.stop.by_user())
    }

    fn read_run(&self) -> Result<StoredRun, Error> {
        verdict::scratch::spill_if_long(self.first.directory);
        StoredRun::read(self.first.directory)
    }

    /// Starts a copy on the files that `fill` lays out, and examines it. `None` if the user interrupts that.
    async fn examine(
        &self,
        order: &Order<'_>,
        fill: impl FnOnce(&Path) -> io::Result<()>,
    ) -> Option<CopyResult> {
        let result = tokio::select! {
            biased;
            () = self.first.stop.interruption() => return None,
            result = self.start_and_examine(order, fill) => result,
        };
        Some(result.unwrap_or_else(|error| Outcome::Undecided(error.message).into()))
    }

    async fn start_and_examine(
        &self,
        order: &Order<'_>,
        fill: impl FnOnce(&Path) -> io::Result<()>,
    ) -> Result<CopyResult, Error> {
        let directory = self.copier.directory();
        let _layers = images::place_layers(self.options, self.database, &directory)?;
        let measures_coverage = order.extent == Extent::Whole;
        let copy = self.copier.create(order.origin, measures_coverage, fill)?;
        let cluster = &copy.cluster;

        let watchers = Watchers::start(cluster, &directory, self.copier.plan.limits())?;
        let mut supervisor = JoinSet::new();
        let steps = Steps {
            testbed: Testbed {
                plan: &self.copier.plan,
                cluster,
                directory: &directory,
                ..self.first
            },
            order,
        };
        let (Ok(result) | Err(result)) = steps.run(&mut supervisor).await;

        // A node may have ended although the others have answered for it.
        let mut result = crash(cluster).unwrap_or(result);
        let has_crashed = cluster.diagnosis().first_crash().is_some();
        supervisor.shutdown().await;
        cluster.processes().end_for_good();
        drop(watchers);

        if !has_crashed {
            result = forbidden_line(cluster, &result).unwrap_or(result);
        }
        if !has_crashed && missed_deadline(&result.outcome) && was_starved(cluster) {
            let reason = "its cluster did not answer in time, but the machine was overloaded";
            result = Outcome::Undecided(reason.into()).into();
        }

        if let Some(line) = result.cause.as_mut().and_then(|cause| cause.line.as_mut()) {
            let kept = line.log.replacen("nodes", order.logs, 1);
            if let Outcome::NoStart { words, .. } | Outcome::Logged { words, .. } =
                &mut result.outcome
            {
                *words = words.replace(&line.log, &kept);
            }
            line.log = kept;
        }
        Ok(result)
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

fn missed_deadline(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Outcome::NoStart { .. } | Outcome::Unreadable { .. } | Outcome::Unwritable { .. }
    )
}

/// Returns a result if a node has ended by itself.
fn crash(cluster: &Cluster) -> Option<CopyResult> {
    for node in cluster.nodes() {
        cluster.processes().look_after(node);
    }

    let (causes, _) = cluster.diagnosis().causes_of_crashes();
    let cause = causes.into_iter().next()?;
    let outcome = Outcome::NoStart {
        words: cause.to_string(),
        cause: cause.line.as_ref().map(|line| line.message.clone()),
    };
    Some(with_cause(outcome, Some(cause)))
}

/// Returns a result if a node or a command has printed what it must not. That says more than what followed from it.
fn forbidden_line(cluster: &Cluster, so_far: &CopyResult) -> Option<CopyResult> {
    if matches!(so_far.outcome, Outcome::Refused { .. }) {
        return None;
    }

    let cause = cluster.diagnosis().forbidden_lines().into_iter().next()?;
    let outcome = Outcome::Logged {
        words: cause.to_string(),
        cause: cause.line.as_ref().map(|line| line.message.clone()),
    };
    Some(with_cause(outcome, Some(cause)))
}

/// Describes a cluster that does not become ready, with what its logs say.
async fn no_start(cluster: &Cluster, problem: String) -> CopyResult {
    // The gravest comes first.
    let diagnosis = cluster.diagnosis();
    let mut causes = diagnosis
        .why_not_ready(Kind::FailedRecovery, cluster.began())
        .await;
    causes.truncate(1);

    let outcome = Outcome::NoStart {
        words: cause::explained(problem, &causes),
        cause: None,
    };
    with_cause(outcome, causes.pop())
}

fn with_cause(outcome: Outcome, cause: Option<Cause>) -> CopyResult {
    CopyResult {
        cause,
        ..outcome.into()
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
