//! Processes that the harness starts: one alone, or all that the command of a node starts. They end
//! with the harness.

mod backoff;
pub(crate) mod descendants;
mod exit;
pub(crate) mod gate;
pub mod interactive;
mod keeper;
mod launcher;
mod limits;
mod lookout;
mod open_files;
mod part;
mod pidfd;
mod scheduling;
mod servers;
mod spawner;
pub(crate) mod state;
#[cfg(test)]
mod tests;
mod tree;

use std::fs::OpenOptions;
use std::io;
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use nix::sys::signal::{self, Signal};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;

use crate::process::pidfd::PidFd;
use crate::util::sync::lock;

pub use crate::process::exit::{Exit, last_lines};
pub use crate::process::gate::Gate;
pub use crate::process::launcher::{Launched, Launcher, Stream, View};
pub use crate::process::limits::Limit;
pub use crate::process::lookout::Lookout;
pub use crate::process::open_files::OpenFiles;
pub use crate::process::part::Part;
pub use crate::process::scheduling::Thread;
pub use crate::process::spawner::{Pipes, Surroundings};
pub use crate::process::tree::ProcessTree;

/// Maximum time to wait for the end after SIGKILL. The signal acts at once, except during an
/// uninterruptible wait, such as for a disk that hangs, or on a starved machine.
const KILLED_WITHIN: Duration = Duration::from_secs(30);

/// Returns the CPU time that this process and all its descendants have used.
pub fn own_cpu_time() -> Duration {
    descendants::cpu_time_with(std::process::id())
}

/// Returns the CPU time of this process without its descendants.
pub fn own_cpu_time_alone() -> Duration {
    clock_gettime(ClockId::CLOCK_PROCESS_CPUTIME_ID).map_or(Duration::ZERO, Duration::from)
}

/// A process that the harness started. Any thread can call its methods, also after the process has
/// ended. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    pid: u32,
    pidfd: PidFd,
    log: PathBuf,
    log_begin: u64,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    child: Child,
    exit: Option<Exit>,
}

impl Process {
    /// Starts `command` in a new session, with an empty standard input. Output is appended to the
    /// file `log`. Arguments, environment and working directory are those of `command`.
    ///
    /// # Errors
    /// The log cannot be written, or the program is missing or cannot be executed. The text names
    /// which.
    pub fn spawn(command: Command, log: &Path) -> io::Result<Process> {
        Process::spawn_logged(Surroundings::default(), None, command, log)
    }

    /// With the pipe `keeper`, the process is a keeper, and the command runs below it.
    fn spawn_logged(
        surroundings: Surroundings,
        keeper: Option<OwnedFd>,
        mut command: Command,
        log: &Path,
    ) -> io::Result<Process> {
        command.stdin(Stdio::null());
        let log_begin = log_to(&mut command, log)?;
        if let Some(pipes) = &surroundings.pipes {
            command.stdin(pipes.input.try_clone()?);
            command.stdout(pipes.output.try_clone()?);
        }
        Process::start(surroundings, keeper, command, log, log_begin)
    }

    /// Starts `command` in a new session, with the standard input that `command` has. Without a
    /// `log`, its output goes where that of the harness goes.
    ///
    /// # Errors
    /// As for [`Process::spawn`].
    pub fn spawn_with_input(mut command: Command, log: Option<&Path>) -> io::Result<Process> {
        let log_begin = log.map_or(Ok(0), |log| log_to(&mut command, log))?;
        let log = log.unwrap_or(Path::new("/dev/null"));
        Process::start(Surroundings::default(), None, command, log, log_begin)
    }

    fn start(
        surroundings: Surroundings,
        keeper: Option<OwnedFd>,
        command: Command,
        log: &Path,
        log_begin: u64,
    ) -> io::Result<Process> {
        let program = explain(format!("cannot start {}", command.get_program().display()));
        let spawner::Spawned { child, pidfd } =
            spawner::spawn(command, surroundings, keeper).map_err(program)?;
        Ok(Process {
            pid: child.id(),
            pidfd,
            log: log.to_path_buf(),
            log_begin,
            inner: Mutex::new(Inner { child, exit: None }),
        })
    }

    /// Returns the process ID. The kernel may reuse it after the process has ended.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the memory in bytes that the process and all its descendants use alone, without
    /// files and shared memory. 0 if it has ended.
    pub fn memory_of_all(&self) -> u64 {
        descendants::memory_with(self.pid)
    }

    /// Returns the CPU time that the process and all its descendants have used. 0 if it has ended.
    pub fn cpu_time_of_all(&self) -> Duration {
        descendants::cpu_time_with(self.pid)
    }

    /// Waits for the end of the process, and returns its whole CPU time. The kernel keeps that time until the exit is read.
    pub async fn cpu_time_at_end(&self) -> Duration {
        // `exited` reports such an error.
        let _ = self.pidfd.ended().await;
        self.cpu_time_of_all()
    }

    /// Kills the process with SIGKILL, even if it is stopped, and waits for its end. This takes
    /// some milliseconds.
    ///
    /// # Errors
    /// The process hangs in the kernel for more than 30 s.
    pub fn kill(&self) -> io::Result<Exit> {
        self.ask_to_end(Signal::SIGKILL)?;
        let late = || late(self.pid, "is still not dead", KILLED_WITHIN);
        self.wait(KILLED_WITHIN)?.ok_or_else(late)
    }

    /// Asks the process to end, with SIGTERM or another signal. Does nothing if it has ended.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn ask_to_end(&self, by: Signal) -> io::Result<()> {
        // Only the holder of the lock can reap the process. So its ID cannot belong to another one.
        let mut inner = lock(&self.inner);
        if self.reap(&mut inner)?.is_none() {
            signal::kill(Pid::from_raw(self.pid as i32), by)?;
        }
        Ok(())
    }

    /// Returns how the process ended. `None` while it lives.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn exit(&self) -> io::Result<Option<Exit>> {
        self.reap(&mut lock(&self.inner))
    }

    /// Waits for the end of the process, and blocks the thread. `None` if it still lives after
    /// `timeout`.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn wait(&self, timeout: Duration) -> io::Result<Option<Exit>> {
        let late = Instant::now() + timeout;
        loop {
            let left = late.saturating_duration_since(Instant::now());
            self.pidfd.wait(left)?;
            let exit = self.exit()?;
            if exit.is_some() || left.is_zero() {
                return Ok(exit);
            }
        }
    }

    /// Waits for the end of the process without a timeout. The caller must be in a Tokio runtime
    /// with I/O.
    ///
    /// # Errors
    /// The kernel refuses.
    pub async fn exited(&self) -> io::Result<Exit> {
        loop {
            self.pidfd.ended().await?;
            if let Some(exit) = self.exit()? {
                return Ok(exit);
            }
        }
    }

    fn reap(&self, inner: &mut Inner) -> io::Result<Option<Exit>> {
        if inner.exit.is_none()
            && let Some(status) = inner.child.try_wait()?
        {
            inner.exit = Some(Exit::read(status, &self.log, self.log_begin));
        }
        Ok(inner.exit.clone())
    }
}

fn late(pid: u32, what: &str, after: Duration) -> io::Error {
    let seconds = after.as_secs();
    let text = format!("the process {pid} {what} after {seconds} s: see /proc/{pid}/wchan");
    io::Error::new(io::ErrorKind::TimedOut, text)
}

/// Appends the output of the command to the file `log`. Returns the length of the file before.
fn log_to(command: &mut Command, log: &Path) -> io::Result<u64> {
    let mut append = || {
        let file = OpenOptions::new().create(true).append(true).open(log)?;
        let begin = file.metadata()?.len();
        command.stderr(file.try_clone()?).stdout(file);
        Ok(begin)
    };
    append().map_err(explain(format!("cannot write the log {}", log.display())))
}

/// Returns a function that puts `what` before the text of an error.
fn explain(what: String) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{what}: {error}"))
}

impl Drop for Process {
    fn drop(&mut self) {
        // `drop` cannot report an error. The kernel kills the process with the harness anyway.
        let _ = self.kill();
    }
}
