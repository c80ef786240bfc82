//! A proof that needs no Ordeal: the least damaged data directory on which a node does not start, and a script that starts it.
//!
//! The node starts alone in one copy after another, each with more of its lost data put back. Names stay as the power loss
//! left them, so each directory is one that the disk model allows.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, io};

use sandbox::process::{Exit, ProcessTree};

use crate::copies::Copier;
use crate::disks::damage;
use crate::disks::snapshot::Snapshot;
use crate::{Cluster, Crash};
use log_search::{Reach, Span};
use records::run::cause::{Kind, LogLine};
use records::run::inspection::{self, Damage, Inspection, NoProof, Proof};
use stdx::files::remove;

/// Longest wait for the first start to fail.
const FIRST_FAILS_WITHIN: Duration = Duration::from_secs(30);
/// Later starts get this multiple of the time that the first one took, and one more second.
const PATIENCE: u32 = 3;
/// Time after which the reduction begins no further start.
const BUDGET: Duration = Duration::from_secs(60);
/// Time between two looks at a process.
const LOOK_EVERY: Duration = Duration::from_millis(10);

impl Copier<'_> {
    /// Returns what a run that inspects a finding has found. All its nodes must have ended for good.
    ///
    /// If a node could not start, this also writes the proof into the run's directory, unless `is_cancelled` ends that.
    pub fn inspection(&self, is_cancelled: &dyn Fn() -> bool) -> Option<Inspection> {
        let mut inspection = self.first.disks().inspection()?;

        if let Some((crash, snapshot)) = self.first.disks().take_failed_start() {
            let proof = snapshot.and_then(|snapshot| self.prove(&crash, &snapshot, is_cancelled));
            inspection.proof = Some(proof);
        }
        Some(inspection)
    }

    fn prove(
        &self,
        crash: &Crash,
        snapshot: &Snapshot,
        is_cancelled: &dyn Fn() -> bool,
    ) -> Result<Proof, NoProof> {
        let mut starts = Starts {
            copier: self,
            cluster: self.first,
            crash,
            snapshot,
            all: snapshot.versions.damage()?,
            line: self.first.diagnosis().cause_of(crash, Kind::Crash).line,
            patience: FIRST_FAILS_WITHIN,
            is_cancelled,
        };
        let mut proof = starts.reduce()?;

        let directory = self.first.addresses.folder().join(inspection::PROOF);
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
    copier: &'a Copier<'a>,
    /// The run's own cluster.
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

    fn fails_with(&self, kept: &[Damage]) -> io::Result<bool> {
        let node = self.crash.node;
        let fill = |nodes: &Path| {
            self.snapshot
                .lay_out(&nodes.join(node.to_string()), &self.all, kept)
        };

        let fails = self
            .copier
            .reopen(fill)
            .map_err(io::Error::other)
            .and_then(|copy| {
                let log = copy.start_program(node, &self.crash.exit.program)?;
                self.ends_as_in_the_run(|| Ok(copy.exit_of(node)), &log)
            });
        self.copier.clear(None, &[])?;
        fails
    }

    /// Returns true if a program ends with the node's error before its patience is over.
    fn ends_as_in_the_run(
        &self,
        exit: impl Fn() -> io::Result<Option<Exit>>,
        log: &Path,
    ) -> io::Result<bool> {
        let began = Instant::now();
        let exit = loop {
            if let Some(exit) = exit()? {
                break exit;
            }
            if (self.is_cancelled)() {
                return Err(io::ErrorKind::Interrupted.into());
            }
            if began.elapsed() > self.patience {
                return Ok(false);
            }
            std::thread::sleep(LOOK_EVERY);
        };

        // A shell reports a signal as an exit code.
        let code = |exit: &Exit| exit.code().or(exit.signal().map(|signal| 128 + signal));
        Ok(code(&exit) == code(&self.crash.exit.exit) && self.has_the_error(log)?)
    }

    /// Writes the proof. Returns true if its script shows the error.
    fn write(&self, directory: &Path, kept: &[Damage]) -> Result<bool, NoProof> {
        let data = directory.join(inspection::DATA);
        self.snapshot.lay_out(&data, &self.all, kept)?;

        let script = directory.join(inspection::SCRIPT);
        self.cluster
            .write_script_of(self.crash.node, self.crash.program(), &data, &script)?;
        Ok(self.script_fails(&script)?)
    }

    fn script_fails(&self, script: &Path) -> io::Result<bool> {
        // The server's user can reach this place. A killed script cannot remove its copy.
        let scratch = PathBuf::from(format!("{}.proof", self.snapshot.data_path));
        fs::create_dir_all(&scratch)?;

        let mut command = self.cluster.addresses.command("sh");
        command.arg(script).env("TMPDIR", &scratch);
        let log = self.snapshot.directory.join("start.log");
        let tree = ProcessTree::spawn(self.cluster.host(self.crash.node), command, &log)?;

        let fails = self.ends_as_in_the_run(|| tree.exit(), &log);
        tree.kill()?;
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
