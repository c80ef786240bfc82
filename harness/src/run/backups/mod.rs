//! Restores backups at the end of a run, each into a fresh cluster, and records what those hold.
//!
//! Such a cluster takes over the addresses and links of the run's own, whose nodes have ended.

mod reads;

use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::run::binaries::Binaries;
use crate::run::calls::checks::Checks;
use crate::run::options::RunOptions;
use crate::run::progress::Progress;
use crate::run::stop::Stop;
use crate::run::watchers::Watchers;
use crate::run::{images, start};
use cluster::backups::{BACKUP, Backups};
use cluster::databases::Database;
use cluster::{Cluster, recovery};
use records::backups::{
    Backup, BackupsFile, CheckResults, DIRECTORY, Flaw, Outcome, RESTORED, Restore,
};
use records::cause::{self, Cause, Kind};
use records::node::NodeId;
use records::not_tested::NotTested;
use records::observation::Observation;
use records::plan::Plan;
use records::run_end::RunEnd;
use records::verdict::VerdictFile;
use records::{Lines, load};
use util::exit::Error;
use util::files;

/// Further restores begin for half of the run's time. Outside a swarm, they get at least this.
const LEAST_TIME: Duration = Duration::from_secs(30);

/// The parts of a run that its restores need.
pub(super) struct Restores<'a> {
    pub(super) options: &'a RunOptions,
    pub(super) database: &'a dyn Database,
    pub(super) binaries: &'a Binaries,
    pub(super) original: &'a Cluster,
    pub(super) progress: &'a Progress,
    pub(super) stop: &'a Stop,
}

impl Restores<'_> {
    /// Restores the backups that the run has kept, or notes in `ending` why it does not.
    ///
    /// # Errors
    /// The result cannot be written: exit code 73.
    pub(super) async fn run(&self, ending: &mut RunEnd) -> Result<(), Error> {
        let Some(backups) = self.original.protocols().backups else {
            return Ok(());
        };
        let plan = &self.options.plan;
        let taken = backups.archive().taken();
        let untested = |reason: &str| NotTested::Backups {
            reason: reason.into(),
        };

        if taken == 0 {
            if plan.stimulus.nemesis.iter().any(|fault| fault == BACKUP) {
                ending.not_tested.push(untested("none reported success"));
            } else if plan.is_aimed() {
                let lack = self
                    .database
                    .missing_backup_tools(self.options.binary.as_deref());
                ending.not_tested.extend(lack.as_deref().map(untested));
            }
            return Ok(());
        }
        // The backup of a broken cluster would only repeat its failure.
        if !self.stop.by_user()
            && (ending.recovered_after_ns.is_none() || ending.stopped_by_violation)
        {
            ending
                .not_tested
                .push(untested("the cluster itself had failed"));
            return Ok(());
        }

        let restores = self.restore_some(backups, ending).await;
        if restores.is_empty() {
            ending.interrupted = true;
            ending
                .not_tested
                .push(untested("the run was interrupted before a restore"));
            return Ok(());
        }

        let path = self.run_directory().join(records::BACKUPS);
        let file = BackupsFile {
            taken,
            may_lag: backups.may_lag(),
            restores,
        };
        records::write_json(&path, &file).map_err(|error| records::cannot_write(&path, &error))
    }

    fn run_directory(&self) -> &Path {
        self.original.addresses().folder()
    }

    /// All restores share this directory, because the sandbox may have mounted its `nodes` elsewhere.
    fn scratch(&self) -> PathBuf {
        self.run_directory().join(RESTORED).join("cluster")
    }

    async fn restore_some(&self, backups: &dyn Backups, ending: &RunEnd) -> Vec<Restore> {
        let plan = &self.options.plan;
        let least = if plan.is_aimed() {
            Duration::ZERO
        } else {
            LEAST_TIME
        };
        let end = Instant::now() + least.max(plan.stimulus.time / 2);

        let mut restores = Vec::new();
        for backup in backups.archive().kept() {
            let home = backups.archive().path(backup.number);
            let result = tokio::select! {
                biased;
                () = self.stop.interruption() => break,
                result = self.restore(&backup, &home, ending) => result,
            };
            let (outcome, checks) = result
                .unwrap_or_else(|error| (Outcome::Undecided(error.message), CheckResults::new()));
            let is_clean = self.clean_up(&backup, &home).is_ok();

            let goes_on = is_clean && matches!(outcome, Outcome::Read(_)) && Instant::now() < end;
            restores.push(Restore {
                backup,
                outcome,
                checks,
            });
            if !goes_on {
                break;
            }
        }
        restores
    }

    async fn restore(
        &self,
        backup: &Backup,
        home: &Path,
        ending: &RunEnd,
    ) -> Result<(Outcome, CheckResults), Error> {
        self.progress
            .say(&format!("restoring {backup} into a fresh cluster"));
        let scratch = self.scratch();
        self.move_in(backup, home)
            .map_err(|error| records::cannot_write(&scratch, &error))?;

        // The new program of an upgrade reads the files of both.
        let mut plan = Plan::clone(&self.options.plan);
        let binary = plan
            .target
            .upgrade_to
            .as_ref()
            .unwrap_or(&self.binaries.system)
            .clone();
        plan.target.binary = plan.target.upgrade_to.take().or(plan.target.binary);

        let _layers = images::place_layers(self.options, self.database, &scratch)?;
        let addresses = Arc::new(
            self.original
                .addresses()
                .for_restore(&scratch, backup.number),
        );
        let deployment = self.database.deploy(addresses.clone(), &plan, binary)?;
        let observations = Arc::new(Lines::create(scratch.join(records::OBSERVATIONS))?);
        let cluster = Arc::new(self.original.successor(
            addresses,
            deployment.into(),
            &self.binaries.shim,
            observations,
        )?);
        let reads = reads::choose(self.run_directory(), backup, ending)?;

        let watchers = Watchers::start(&cluster, &scratch, plan.limits())?;
        let mut supervisor = JoinSet::new();
        let mut checks = CheckResults::new();
        let outcome = match self.start(&cluster, &mut supervisor, backup).await {
            Ok(()) => {
                let read = reads::run(&cluster, reads, plan.limits().operation()).await;
                if let Outcome::Read(_) = read
                    && let Some(own) = Checks::of(&cluster, &plan, self.progress)
                {
                    checks = tokio::task::block_in_place(|| own.run_on_restored(ending));
                }
                crash(&cluster, backup).await.unwrap_or(read)
            }
            Err(outcome) => outcome,
        };
        let has_crashed = cluster.diagnosis().first_crash().is_some();
        supervisor.shutdown().await;
        cluster.processes().end_for_good();
        drop(watchers);

        let is_deadline = !has_crashed
            && matches!(
                outcome,
                Outcome::NoStart { .. } | Outcome::Unreadable { .. }
            );
        let outcome = match outcome {
            _ if is_deadline && was_starved(&cluster) => Outcome::Undecided(
                "its cluster did not answer in time, but the machine was overloaded".into(),
            ),
            Outcome::Read(_) | Outcome::Unreadable { .. } => {
                forbidden_line(&cluster, backup).unwrap_or(outcome)
            }
            _ => outcome,
        };
        Ok((outcome, checks))
    }

    async fn start(
        &self,
        cluster: &Arc<Cluster>,
        supervisor: &mut JoinSet<()>,
        backup: &Backup,
    ) -> Result<(), Outcome> {
        let protocols = cluster.protocols();
        let (Some(backups), Ok((_, action))) = (protocols.backups, cluster.actions().find(BACKUP))
        else {
            return Err(Outcome::Undecided(
                "the system has no table [backup]".into(),
            ));
        };

        if backups.is_in_files()
            && let Some(files) = protocols.saved_files
        {
            files.skip_setup();
        }

        // The caller handles interrupts.
        let (_sender, never) = watch::channel(false);
        let within = self.options.plan.limits().start() + action.timeout;
        if let Err(error) = start::start(cluster, supervisor, never, self.progress, within).await {
            return Err(match backups.failed_restore() {
                Some(outcome) => outcome,
                // A setup command, the client or an empty cluster has failed. None of them has seen the backup.
                None if start::obstacle(cluster).is_some() || !backups.is_in_files() => {
                    Outcome::Undecided(error.message)
                }
                None => no_start(cluster, error.message, backup).await,
            });
        }

        backups.finish_restore().await?;
        match recovery::wait(cluster, within).await {
            Ok(_) => Ok(()),
            Err(problem) => Err(no_start(cluster, problem.words, backup).await),
        }
    }

    fn moved(&self, backup: &Backup) -> PathBuf {
        self.scratch().join(backup.files())
    }

    /// The users of the servers can reach only the directory `nodes` of their own cluster.
    fn move_in(&self, backup: &Backup, home: &Path) -> io::Result<()> {
        let scratch = self.scratch();
        fs::create_dir_all(scratch.join("nodes").join(DIRECTORY))?;
        fs::rename(home, self.moved(backup))?;

        // It may have the key that unseals the data.
        let shared = self.run_directory().join("nodes/shared");
        if shared.is_dir() {
            files::copy_all(&shared, &scratch.join("nodes/shared"))?;
        }

        // Containers mount it.
        let sdk = scratch.join(records::SDK);
        files::remove(&sdk)?;
        symlink(self.run_directory().join(records::SDK), sdk)
    }

    /// Keeps the logs of a restored cluster, and deletes its data.
    fn clean_up(&self, backup: &Backup, home: &Path) -> io::Result<()> {
        // Ignore an error: a restore may use its backup up.
        let _ = fs::rename(self.moved(backup), home);

        let logs = self.run_directory().join(backup.logs());
        fs::create_dir_all(&logs)?;
        for entry in fs::read_dir(self.scratch().join("nodes"))? {
            let entry = entry?;
            let path = entry.path();
            if path.extension().is_some_and(|extension| extension == "log") {
                fs::rename(path, logs.join(entry.file_name()))?;
            } else {
                files::remove(&path)?;
            }
        }
        files::remove(&self.scratch().join(records::OBSERVATIONS))?;
        files::remove(&self.scratch().join(records::MESSAGES))
    }
}

/// Returns an outcome if a node has ended after its start. The reads reach only the leader.
async fn crash(cluster: &Cluster, backup: &Backup) -> Option<Outcome> {
    let has_crashed = |node: &NodeId| {
        cluster.processes().look_after(*node);
        cluster.diagnosis().is_crashed(*node)
    };

    let node = cluster.nodes().into_iter().find(has_crashed)?;
    Some(no_start(cluster, format!("{node} has ended"), backup).await)
}

fn forbidden_line(cluster: &Cluster, backup: &Backup) -> Option<Outcome> {
    let mut first = cluster.diagnosis().forbidden_lines().into_iter().next()?;
    point_at_kept_log(&mut first, backup);

    Some(Outcome::Logged {
        words: first.to_string(),
        cause: first.line.map(|line| line.message),
    })
}

fn point_at_kept_log(cause: &mut Cause, backup: &Backup) {
    if let Some(line) = &mut cause.line {
        line.log = line.log.replacen("nodes", &backup.logs(), 1);
    }
}

async fn no_start(cluster: &Cluster, problem: String, backup: &Backup) -> Outcome {
    // The gravest comes first, and all nodes have the same backup.
    let mut causes = cluster
        .diagnosis()
        .why_not_ready(Kind::FailedStart, cluster.began())
        .await;
    causes.truncate(1);
    for cause in &mut causes {
        point_at_kept_log(cause, backup);
    }

    let crash = causes.first().filter(|cause| cause.exit.is_some());
    Outcome::NoStart {
        cause: crash.and_then(|crash| Some(crash.line.as_ref()?.message.clone())),
        words: crash.map_or_else(|| cause::explained(problem, &causes), ToString::to_string),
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

/// Deletes all backups of a judged run but the first bad one. An error only leaves files behind.
pub(super) fn discard(run: &Path, file: &VerdictFile) {
    let Ok(backups) = fs::read_dir(run.join("nodes").join(DIRECTORY)) else {
        return;
    };
    let flaw = file.verdicts.iter().flat_map(Flaw::all_in).next();
    let evidence = flaw.map(|flaw| flaw.backup.number.to_string());

    for entry in backups.flatten() {
        if entry.file_name().to_str() != evidence.as_deref() {
            let _ = files::remove(&entry.path());
        }
    }
    let _ = files::remove(&run.join(RESTORED).join("cluster"));
}
