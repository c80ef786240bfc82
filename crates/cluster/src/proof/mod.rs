//! A proof that needs no Ordeal: the least damaged data directory on which a node does not start, and a script that starts it.
//!
//! The node starts alone, again and again, each time with more of its lost data put back. Names stay as the power loss
//! left them, so each directory is one that the disk model allows.

mod damage;

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, io};

use sandbox::disk::{Disk, Lost};
use sandbox::process::{Pipes, ProcessTree};

use crate::log_search::{Reach, Span};
use crate::programs::End;
use crate::{Cluster, Crash};
use damage::Versions;
pub(crate) use damage::files_below;
use records::cause::{Kind, LogLine};
use records::inspection::{self, Damage, LARGEST_PROOF_MIB, NoProof, Proof};
use records::node::NodeId;
use util::files::{copy_all, remove};

/// Longest wait for the first start to fail.
const FIRST_FAILS_WITHIN: Duration = Duration::from_secs(30);
/// Later starts get this multiple of the time that the first one took, and one more second.
const PATIENCE: u32 = 3;
/// Time after which the reduction begins no further start.
const BUDGET: Duration = Duration::from_secs(60);
/// Time between two looks at a process.
const LOOK_EVERY: Duration = Duration::from_millis(10);
/// The files of a node after a power loss. Dropping it deletes them.
pub(super) struct Snapshot {
    directory: PathBuf,
    versions: Versions,
    /// Path at which the node's programs find its data.
    data_path: String,
    /// Number of all lost changes.
    changes: u64,
}

impl Drop for Snapshot {
    fn drop(&mut self) {
        // Ignore an error: the files only take room.
        let _ = remove(&self.directory);
    }
}

impl Snapshot {
    /// Lets the coming power loss of a node keep the data that it takes.
    pub(super) fn prepare(cluster: &Cluster, node: NodeId) -> Result<Snapshot, NoProof> {
        let data_path = cluster
            .protocols()
            .saved_files
            .and_then(|files| files.data_path(node))
            .ok_or(NoProof::NoCommand)?;
        let disk = cluster.disks().of(node);

        let lengths = files_below(disk.below())?
            .into_iter()
            .map(|(_, length)| length);
        if lengths.sum::<u64>() > LARGEST_PROOF_MIB << 20 {
            return Err(NoProof::TooLarge);
        }

        // The snapshot of the node's last power loss is still there.
        let name = format!("nodes/.{node}-{}", cluster.now_ns());
        let directory = cluster.addresses.folder().join(name);
        let versions = Versions {
            damaged: directory.join("damaged"),
            intact: directory.join("intact"),
        };
        fs::create_dir_all(&versions.intact)?;
        disk.copy_intact_files_to(versions.intact.clone());

        Ok(Snapshot {
            directory,
            versions,
            data_path,
            changes: 0,
        })
    }

    /// Copies the files that the power loss has left.
    pub(super) fn take(mut self, disk: &Disk, lost: &Lost) -> Result<Snapshot, NoProof> {
        copy_all(disk.below(), &self.versions.damaged)?;
        self.changes = lost.files.len() as u64 + lost.unlisted;
        Ok(self)
    }

    /// Reduces the damage after which the node had this `crash`, and writes the proof into the run's directory.
    pub(super) fn prove(
        self,
        cluster: &Cluster,
        crash: &Crash,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Proof, NoProof> {
        let disk = cluster.disks().of(crash.node);
        disk.heal();

        let mut starts = Starts {
            cluster,
            crash,
            snapshot: &self,
            all: self.versions.damage()?,
            line: cluster.diagnosis().cause_of(crash, Kind::Crash).line,
            patience: FIRST_FAILS_WITHIN,
            is_cancelled,
        };

        // The run's own directory keeps the files with which the node has ended.
        let last = self.directory.join("last");
        disk.edit(|root| copy_all(root, &last))?;
        let proof = starts.reduce();
        disk.start_over(|root| fill(root, &last))?;

        let mut proof = proof?;
        let directory = cluster.addresses.folder().join(inspection::PROOF);
        match starts.write(&directory, &proof.damage) {
            Ok(script_fails) => proof.script_fails = script_fails,
            Err(reason) => {
                remove(&directory)?;
                return Err(reason);
            }
        }
        Ok(proof)
    }
}

/// Starts of one program without the rest of the cluster.
struct Starts<'a> {
    cluster: &'a Cluster,
    crash: &'a Crash,
    snapshot: &'a Snapshot,
    /// All data that can be put back.
    all: Vec<Damage>,
    /// The line with which the program ended in the run.
    line: Option<LogLine>,
    /// Time after which a program that still runs has started.
    patience: Duration,
    is_cancelled: &'a dyn Fn() -> bool,
}

impl Starts<'_> {
    fn reduce(&mut self) -> Result<Proof, NoProof> {
        let began = Instant::now();
        if !self.fails_with(&self.all)? {
            return Err(NoProof::NeedsCluster);
        }
        self.patience = began.elapsed() * PATIENCE + Duration::from_secs(1);

        let mut is_finished = true;
        let damage = damage::reduce(&self.all, |kept| {
            let has_time = began.elapsed() < BUDGET && !(self.is_cancelled)();
            let fails = has_time.then(|| self.fails_with(kept).ok()).flatten();
            is_finished &= fails.is_some();
            fails == Some(true)
        });

        let mut error = self.crash.exit.status_only();
        error.extend(self.line.iter().map(|line| format!(": {}", line.message)));
        Ok(Proof {
            error,
            repaired: self.all.len() - damage.len(),
            fixed: self.snapshot.changes.saturating_sub(self.all.len() as u64),
            damage,
            is_finished,
            script_fails: false,
        })
    }

    fn command(&self) -> Command {
        let deployment = &self.cluster.deployment;
        deployment.command(self.crash.node, self.crash.program(), &[])
    }

    /// Fills a directory with the node's files, which have only the `kept` damage.
    fn lay_out(&self, directory: &Path, kept: &[Damage]) -> io::Result<()> {
        let versions = &self.snapshot.versions;
        fill(directory, &versions.damaged)?;
        versions.repair(directory, &self.all, kept)
    }

    fn fails_with(&self, kept: &[Damage]) -> io::Result<bool> {
        let disk = self.cluster.disks().of(self.crash.node);
        disk.start_over(|root| self.lay_out(root, kept))?;

        let library = self.cluster.protocols().library;
        self.ends_as_in_the_run(self.command(), |log| {
            library.map_or(Ok(None), |library| {
                library.pipes(self.crash.node, self.crash.program(), log)
            })
        })
    }

    /// Runs a command on the node's host. Returns true if it ends with the node's error.
    fn ends_as_in_the_run(
        &self,
        command: Command,
        pipes: impl FnOnce(&Path) -> io::Result<Option<Arc<Pipes>>>,
    ) -> io::Result<bool> {
        let log = self.snapshot.directory.join("start.log");
        remove(&log)?;
        let mut host = self.cluster.host(self.crash.node);
        host.pipes = pipes(&log)?;
        let tree = ProcessTree::spawn(host, command, &log)?;

        let began = Instant::now();
        let exit = loop {
            if let Some(exit) = tree.exit()? {
                break exit;
            }
            if (self.is_cancelled)() {
                tree.kill()?;
                return Err(io::ErrorKind::Interrupted.into());
            }
            if began.elapsed() > self.patience {
                return tree.kill().map(|_| false);
            }
            std::thread::sleep(LOOK_EVERY);
        };

        // A shell reports a signal as an exit code.
        let code = |end: &End| {
            end.exit
                .code()
                .or(end.exit.signal().map(|signal| 128 + signal))
        };
        let end = End {
            exit,
            ..self.crash.exit.clone()
        };
        Ok(code(&end) == code(&self.crash.exit) && self.has_the_error(&log)?)
    }

    /// Writes the proof. Returns true if its script shows the error.
    fn write(&self, directory: &Path, kept: &[Damage]) -> Result<bool, NoProof> {
        let data = directory.join(inspection::DATA);
        fs::create_dir_all(&data)?;
        self.lay_out(&data, kept)?;

        let script = directory.join(inspection::SCRIPT);
        self.cluster.write_script_of(
            self.crash.node,
            self.crash.program(),
            None,
            &data,
            &script,
        )?;
        Ok(self.script_fails(&script)?)
    }

    fn script_fails(&self, script: &Path) -> io::Result<bool> {
        // The server's user can reach this place. A killed script cannot remove its copy.
        let scratch = PathBuf::from(format!("{}.proof", self.snapshot.data_path));
        fs::create_dir_all(&scratch)?;

        let mut command = self.cluster.addresses.command("sh");
        command.arg(script).env("TMPDIR", &scratch);
        let fails = self.ends_as_in_the_run(command, |_| Ok(None));

        remove(&scratch)?;
        fails
    }

    /// Returns true if a log has the line with which the node ended in the run.
    fn has_the_error(&self, log: &Path) -> io::Result<bool> {
        let Some(expected) = &self.line else {
            return Ok(true);
        };

        let whole = Span {
            end: fs::metadata(log)?.len(),
            ..Span::default()
        };
        let diagnosis = self.cluster.diagnosis();
        let line = diagnosis
            .why_ended_in(log, &self.crash.exit, whole, Reach::Full, false)
            .line;
        Ok(line.is_some_and(|line| gist(&line.message) == gist(&expected.message)))
    }
}

/// Returns the words of a message that are the same at each start: those without digits or paths.
fn gist(message: &str) -> Vec<&str> {
    let varies = |letter: char| letter.is_ascii_digit() || letter == '/';
    message
        .split_whitespace()
        .filter(|word| !word.contains(varies))
        .collect()
}

/// Replaces the content of a directory by a copy of another one's.
fn fill(directory: &Path, source: &Path) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        remove(&entry?.path())?;
    }
    copy_all(source, directory)
}
