//! Control of one process of a node: start, kill, stop, continue and wait. The process ends with
//! the harness.

mod exit;
mod limits;
mod pidfd;
mod spawner;
mod state;
#[cfg(test)]
mod tests;
mod tree;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::OpenOptions;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use crate::os::process::pidfd::PidFd;
use crate::util::sync::lock;

pub use crate::os::process::exit::{Exit, last_lines};
pub use crate::os::process::limits::Limit;
pub use crate::os::process::spawner::Surroundings;
pub use crate::os::process::state::State;

/// Maximum time to wait for the end after SIGKILL. The signal acts at once, except during an
/// uninterruptible wait, such as for a disk that hangs.
const KILLED_WITHIN: Duration = Duration::from_secs(10);
/// Maximum time to wait until SIGSTOP has stopped every thread.
const STOPPED_WITHIN: Duration = Duration::from_secs(2);
/// A thread that has not stopped after this time may wait for a disk that hangs.
const BLOCKED_AFTER: Duration = Duration::from_millis(10);

/// A process that the harness started. Any thread can call its methods, also after the process has
/// ended. Dropping it kills the process.
#[derive(Debug)]
pub struct Process {
    pid: u32,
    pidfd: PidFd,
    log: PathBuf,
    log_begin: u64,
    /// True if the harness also kills and stops the descendants of the process.
    with_children: bool,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    child: Child,
    exit: Option<Exit>,
    /// IDs of the holders that want the process stopped. It runs while there are none.
    holders: BTreeSet<u64>,
    /// Soft limits from before the harness first lowered them.
    healthy: BTreeMap<Limit, u64>,
}

impl Process {
    /// Starts `command` in a new session, with an empty standard input. Output is appended to the
    /// file `log`. Arguments, environment and working directory are those of `command`.
    ///
    /// # Errors
    /// The log cannot be written, or the program is missing or cannot be executed. The text names
    /// which.
    pub fn spawn(command: Command, log: &Path) -> io::Result<Process> {
        Process::spawn_in(Surroundings::default(), command, log)
    }

    /// Does the same in other surroundings.
    ///
    /// # Errors
    /// As for [`Process::spawn`], or the namespace cannot be entered, or the clock not installed.
    pub fn spawn_in(
        surroundings: Surroundings,
        mut command: Command,
        log: &Path,
    ) -> io::Result<Process> {
        command.stdin(Stdio::null());
        let log_begin = log_to(&mut command, log)?;
        Process::start(surroundings, command, log, log_begin)
    }

    /// Starts `command` in a new session, with the standard input that `command` has. Without a
    /// `log`, its output goes where that of the harness goes.
    ///
    /// # Errors
    /// As for [`Process::spawn`].
    pub fn spawn_with_input(mut command: Command, log: Option<&Path>) -> io::Result<Process> {
        match log {
            Some(log) => {
                let log_begin = log_to(&mut command, log)?;
                Process::start(Surroundings::default(), command, log, log_begin)
            }
            None => Process::start(Surroundings::default(), command, Path::new("/dev/null"), 0),
        }
    }

    fn start(
        surroundings: Surroundings,
        command: Command,
        log: &Path,
        log_begin: u64,
    ) -> io::Result<Process> {
        let program = explain(format!("cannot start {}", command.get_program().display()));
        let spawner::Spawned { child, pidfd } =
            spawner::spawn(command, surroundings).map_err(program)?;
        let inner = Inner {
            child,
            exit: None,
            holders: BTreeSet::new(),
            healthy: BTreeMap::new(),
        };
        Ok(Process {
            pid: inner.child.id(),
            pidfd,
            log: log.to_path_buf(),
            log_begin,
            with_children: false,
            inner: Mutex::new(inner),
        })
    }

    /// Includes the descendants of the process in every later kill, stop and continue.
    #[must_use]
    pub fn with_children(mut self) -> Process {
        self.with_children = true;
        self
    }

    /// Returns the process ID. The kernel may reuse it after the process has ended.
    pub fn pid(&self) -> u32 {
        self.pid
    }

    /// Returns the memory in bytes that the process and all its descendants use alone, without
    /// files and shared memory. 0 if it has ended. O(processes of the machine).
    pub fn memory_of_all(&self) -> u64 {
        let mut all = tree::descendants(self.pid);
        all.push(self.pid);
        all.into_iter().map(tree::memory).sum()
    }

    /// Kills the process with SIGKILL, even if it is stopped, and waits for its end. This takes
    /// some milliseconds.
    ///
    /// # Errors
    /// The process hangs in the kernel for more than 10 s.
    pub fn kill(&self) -> io::Result<Exit> {
        let children = self.children(Signal::SIGKILL)?;
        self.signal(Signal::SIGKILL)?;
        let late = || self.late("is still not dead", KILLED_WITHIN);
        let exit = self.wait(KILLED_WITHIN)?.ok_or_else(late)?;
        let patience = Instant::now() + KILLED_WITHIN;
        while tree::any_alive(&children) {
            if Instant::now() > patience {
                return Err(self.late("has children that are still not dead", KILLED_WITHIN));
            }
            thread::sleep(Duration::from_micros(100));
        }
        Ok(exit)
    }

    /// Stops the process at once, and does not wait until it stands. Only [`Process::kill`] may follow.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn freeze(&self) -> io::Result<()> {
        self.signal(Signal::SIGSTOP)?;
        self.children(Signal::SIGSTOP).map(drop)
    }

    /// Sends a signal to all descendants and returns their process IDs. It first stops the process,
    /// so that it cannot start more. Without [`Process::with_children`] it does nothing.
    fn children(&self, signal: Signal) -> io::Result<Vec<u32>> {
        // A process can start more children until every thread has stopped, so sending SIGSTOP is
        // not enough. If it does not stop in time, its descendants still get the signal.
        if !self.with_children || matches!(self.stand(), Ok(false)) {
            return Ok(Vec::new());
        }
        let children = tree::descendants(self.pid);
        tree::signal(&children, signal);
        Ok(children)
    }

    /// Asks the process to end, with SIGTERM or another signal. Does nothing if it has ended.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn ask_to_end(&self, by: Signal) -> io::Result<()> {
        self.signal(by).map(drop)
    }

    /// Stops the process (SIGSTOP) for `holder`, such as an injected fault's ID, and waits until
    /// every thread has stopped. The process continues when all its holders have resumed it. A
    /// second pause by the same holder changes nothing.
    ///
    /// # Errors
    /// The process has ended, or it does not stop within 2 s. In both cases the holder is
    /// registered.
    pub fn pause(&self, holder: u64) -> io::Result<()> {
        self.lock().holders.insert(holder);
        if !self.stand()? {
            return Err(self.not_running());
        }
        self.children(Signal::SIGSTOP).map(drop)
    }

    /// Stops the process and waits until every thread has stopped. Returns false if it has ended.
    fn stand(&self) -> io::Result<bool> {
        if !self.signal(Signal::SIGSTOP)? {
            return Ok(false);
        }
        let began = Instant::now();
        loop {
            match self.state()? {
                State::Stopped => return Ok(true),
                State::Ended => return Ok(false),
                State::Running if began.elapsed() > STOPPED_WITHIN => {
                    return Err(self.late("is still not stopped", STOPPED_WITHIN));
                }
                State::Running if began.elapsed() > BLOCKED_AFTER => {
                    let mut inner = self.lock();
                    if self.reap(&mut inner)?.is_none() {
                        state::stop_each_thread(self.pid)?;
                    }
                }
                State::Running => {}
            }
            thread::sleep(Duration::from_micros(100));
        }
    }

    /// Removes the pause of `holder`, if there is one. The process continues (SIGCONT) if it has no
    /// other holder. Does nothing if it has ended.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn resume(&self, holder: u64) -> io::Result<()> {
        self.release(|holders| {
            holders.remove(&holder);
        })
    }

    /// Removes every pause, so the process continues.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn resume_all(&self) -> io::Result<()> {
        self.release(BTreeSet::clear)
    }

    /// Returns the number of holders that want the process stopped.
    pub fn holders(&self) -> usize {
        self.lock().holders.len()
    }

    /// Limits the process to at most `most` of a resource from now on. Does nothing if it has
    /// ended.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn limit(&self, limit: Limit, most: u64) -> io::Result<()> {
        let mut inner = self.lock();
        if self.reap(&mut inner)?.is_none() {
            let before = limits::set_soft(self.pid, limit, most)?;
            inner.healthy.entry(limit).or_insert(before);
        }
        Ok(())
    }

    /// Restores the original limit. Does nothing if it was never lowered.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn unlimit(&self, limit: Limit) -> io::Result<()> {
        let mut inner = self.lock();
        if self.reap(&mut inner)?.is_none()
            && let Some(healthy) = inner.healthy.remove(&limit)
        {
            limits::set_soft(self.pid, limit, healthy)?;
        }
        Ok(())
    }

    /// Returns how much of a resource the process uses. `None` if it has ended.
    ///
    /// # Errors
    /// /proc is not readable.
    pub fn used(&self, limit: Limit) -> io::Result<Option<u64>> {
        let mut inner = self.lock();
        match self.reap(&mut inner)? {
            Some(_) => Ok(None),
            None => match limits::used(self.pid, limit) {
                // A plain user cannot read the open files of a process that is ending. Its memory
                // is already gone then.
                Err(error)
                    if error.kind() == io::ErrorKind::PermissionDenied
                        && limits::used(self.pid, Limit::Memory)? == 0 =>
                {
                    Ok(None)
                }
                used => used.map(Some),
            },
        }
    }

    /// Returns whether the process runs, is stopped or has ended, according to /proc.
    ///
    /// # Errors
    /// /proc is not readable.
    pub fn state(&self) -> io::Result<State> {
        // While this thread holds the lock, no other thread can reap the process. So the process ID
        // stays valid.
        let mut inner = self.lock();
        match self.reap(&mut inner)? {
            Some(_) => Ok(State::Ended),
            None => state::state(self.pid),
        }
    }

    /// Returns how the process ended. `None` while it lives.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn exit(&self) -> io::Result<Option<Exit>> {
        let mut inner = self.lock();
        self.reap(&mut inner)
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

    /// Sends a signal to the process. Returns false if it has ended.
    fn signal(&self, signal: Signal) -> io::Result<bool> {
        let mut inner = self.lock();
        self.signal_locked(&mut inner, signal)
    }

    fn signal_locked(&self, inner: &mut Inner, signal: Signal) -> io::Result<bool> {
        // The process is not reaped, and only the holder of the lock can reap it. So its ID cannot
        // belong to another process.
        if self.reap(inner)?.is_some() {
            return Ok(false);
        }
        signal::kill(Pid::from_raw(self.pid as i32), signal)?;
        Ok(true)
    }

    fn release(&self, change: impl FnOnce(&mut BTreeSet<u64>)) -> io::Result<()> {
        let mut inner = self.lock();
        change(&mut inner.holders);
        if inner.holders.is_empty() {
            if self.with_children {
                tree::signal(&tree::descendants(self.pid), Signal::SIGCONT);
            }
            self.signal_locked(&mut inner, Signal::SIGCONT)?;
        }
        Ok(())
    }

    fn reap(&self, inner: &mut Inner) -> io::Result<Option<Exit>> {
        if inner.exit.is_none()
            && let Some(status) = inner.child.try_wait()?
        {
            inner.exit = Some(Exit::read(status, &self.log, self.log_begin));
        }
        Ok(inner.exit.clone())
    }

    fn lock(&self) -> MutexGuard<'_, Inner> {
        lock(&self.inner)
    }

    fn not_running(&self) -> io::Error {
        let how = match self.exit() {
            Ok(Some(exit)) => format!(
                "it {}",
                if exit.signal().is_some() {
                    format!("was {exit}")
                } else {
                    exit.to_string()
                }
            ),
            _ => "it is ending".to_owned(),
        };
        io::Error::new(
            io::ErrorKind::NotFound,
            format!("the process {} is not running: {how}", self.pid),
        )
    }

    fn late(&self, what: &str, after: Duration) -> io::Error {
        let text = format!(
            "the process {} {what} after {} s: see /proc/{0}/wchan",
            self.pid,
            after.as_secs()
        );
        io::Error::new(io::ErrorKind::TimedOut, text)
    }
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
