//! Control of all processes that one command ever started: kill, stop, continue and end them
//! together. They are one program of a node.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::sys::signal::{self, Signal};
use nix::unistd::Pid;

use crate::process::descendants::{self, Descendant};
use crate::process::keeper::Reports;
use crate::process::limits::Lowered;
use crate::process::servers::Servers;
use crate::process::state::{self, State};
use crate::process::{Exit, KILLED_WITHIN, Limit, Part, Process, Surroundings};
use crate::util::sync::lock;

/// Maximum time to wait until SIGSTOP has stopped every thread.
const STOPPED_WITHIN: Duration = Duration::from_secs(2);
/// A thread that has not stopped after this time may wait for a disk that hangs.
const BLOCKED_AFTER: Duration = Duration::from_millis(10);
/// Time between two searches for processes that a signal has missed.
const SEARCH_EVERY: Duration = Duration::from_millis(20);
/// A launcher, such as `pg_ctl start`, ends before its server answers, or at most this much later.
const LAUNCHER_LINGERS: Duration = Duration::from_secs(1);
/// Time between two searches for servers.
const FIND_SERVERS_EVERY: Duration = Duration::from_secs(1);
/// Time that a pipeline gets to pass the last output of a server on.
const DRAINS_WITHIN: Duration = Duration::from_millis(500);

/// A command with all processes that it starts, also those that detach themselves. Any thread can
/// call its methods, also after the end. Dropping it kills the processes.
///
/// The tree ends with the command's first process, and the others are then killed, as a service
/// manager does. There are two exceptions, in which it lasts until its last process has ended: the
/// first process was a launcher, or the tree was asked to end.
///
/// The tree also ends when a server crashes behind a script, a pipeline or a launcher.
#[derive(Debug)]
pub struct ProcessTree {
    keeper: Process,
    first: u32,
    inner: Mutex<Inner>,
}

#[derive(Debug)]
struct Inner {
    reports: Reports,
    phase: Phase,
    /// Time of the first answer that a server gave.
    serves_since: Option<Instant>,
    servers: Servers,
    /// Time of the last search for servers.
    searched: Option<Instant>,
    /// Time at which the crash of a server was seen.
    crashed: Option<Instant>,
    /// Request to end, if there was one.
    asked: Option<Asked>,
    /// Processes that each holder wants stopped, by its ID.
    holders: BTreeMap<u64, Part>,
    lowered: BTreeMap<Limit, Lowered>,
}

#[derive(Debug)]
enum Phase {
    /// The first process lives.
    Started,
    /// The first process has started a server and ended with 0.
    Launched,
    /// Each process may outlive the others.
    Released,
    /// The first process or a server has ended, and others may still live.
    Ending,
    /// No process is left.
    Ended(Exit),
}

#[derive(Debug)]
struct Asked {
    by: Signal,
    /// Processes that have got the signal. Some servers take a second one as an order to abort.
    signalled: BTreeSet<u32>,
    /// Processes that pass the output of servers on. If they ended first, a server would fail on a broken pipe.
    readers: BTreeSet<u32>,
    /// Last time at which a server lived.
    written: Instant,
    searched: Instant,
}

impl ProcessTree {
    /// Starts `command` as [`Process::spawn`] does, but in other surroundings.
    ///
    /// # Errors
    /// As for [`Process::spawn`], or the namespace cannot be entered, or the clock not installed.
    pub fn spawn(
        surroundings: Surroundings,
        command: Command,
        log: &Path,
    ) -> io::Result<ProcessTree> {
        let (mut reports, pipe) = Reports::new()?;
        let keeper = Process::spawn_logged(surroundings, Some(pipe), command, log)?;
        let first = (reports.first()).ok_or_else(|| io::Error::other("its keeper was killed"))?;
        let inner = Inner {
            reports,
            phase: Phase::Started,
            serves_since: None,
            servers: Servers::default(),
            searched: None,
            crashed: None,
            asked: None,
            holders: BTreeMap::new(),
            lowered: BTreeMap::new(),
        };
        Ok(ProcessTree {
            keeper,
            first,
            inner: Mutex::new(inner),
        })
    }

    /// Notes that a server has answered. If the first process ends much later, it was no launcher.
    pub fn serves(&self) {
        let mut inner = lock(&self.inner);
        // Look first, because the time counts at which the first process ended.
        let _ = self.look(&mut inner);
        inner.serves_since.get_or_insert_with(Instant::now);
        let is_due = inner
            .searched
            .is_none_or(|at| at.elapsed() > FIND_SERVERS_EVERY);
        // The workers of a server that ends may still have its socket.
        if is_due && inner.asked.is_none() && !inner.servers.has(self.first) {
            inner.servers.find(&self.processes(), self.first);
            inner.searched = Some(Instant::now());
        }
    }

    /// Returns how the tree ended: as a server that crashed, or else as its first process, or after a launcher as
    /// its last server. `None` while any process lives.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn exit(&self) -> io::Result<Option<Exit>> {
        self.look(&mut lock(&self.inner))
    }

    /// Returns how the first process ended, without its last line. `None` while it lives.
    pub fn exit_of_first(&self) -> Option<Exit> {
        let keeper = self.keeper.exit().ok().flatten();
        let status = lock(&self.inner)
            .reports
            .first_status()
            .or(keeper.map(|exit| exit.status))?;
        Some(Exit {
            status,
            last_line: None,
        })
    }

    /// Kills all processes with SIGKILL, even if they are stopped, and waits until none is left.
    /// This takes some milliseconds.
    ///
    /// # Errors
    /// A process hangs in the kernel for more than 30 s.
    pub fn kill(&self) -> io::Result<Exit> {
        let began = Instant::now();
        loop {
            if let Some(exit) = self.exit()? {
                return Ok(exit);
            }
            // The time counts before the search, because this thread may itself be starved after it.
            let is_late = began.elapsed() > KILLED_WITHIN;
            if let Some(pid) = self.kill_round()?.filter(|_| is_late) {
                return Err(super::late(pid, "is still not dead", KILLED_WITHIN));
            }
        }
    }

    /// Kills the processes that one search finds, and waits a moment for the end of the tree.
    /// Returns one of these processes.
    fn kill_round(&self) -> io::Result<Option<u32>> {
        // Stop all first. Otherwise a process could see the death of another one, and act on it.
        let all = self.signal(&Part::ALL, Signal::SIGSTOP);
        all.iter().for_each(|one| one.signal(Signal::SIGKILL));
        self.keeper.wait(SEARCH_EVERY)?;
        Ok(all.last().map(|one| one.pid))
    }

    /// Lets the tree last until its last process has ended, however the first one ends.
    pub fn outlive_first(&self) {
        let mut inner = lock(&self.inner);
        if matches!(inner.phase, Phase::Started | Phase::Launched) {
            inner.phase = Phase::Released;
        }
    }

    /// Returns true if a process runs the program of the lookout, or was started by it.
    pub fn runs(&self, lookout: &super::Lookout) -> bool {
        lookout.finds(&self.processes(), self.keeper.pid())
    }

    /// Returns the session of the first process, and those of all that live.
    pub fn sessions(&self) -> Vec<u32> {
        let session = |process: &Descendant| {
            let session = nix::unistd::getsid(Some(Pid::from_raw(process.pid as i32)));
            Some(session.ok()?.as_raw() as u32)
        };
        let processes = self.processes();
        (processes.iter().filter_map(session).chain([self.first])).collect()
    }

    /// Adds the files of all processes.
    pub fn add_open_files(&self, files: &mut super::OpenFiles) {
        for process in self.processes() {
            files.add(process.pid);
        }
    }

    /// Returns true if a thread has work to do.
    pub fn is_busy(&self) -> bool {
        let is_busy = |process: &Descendant| super::state::is_busy(process.pid);
        self.processes().iter().any(is_busy)
    }

    /// Returns the IDs of all processes.
    pub fn pids(&self) -> Vec<u32> {
        self.processes().iter().map(|process| process.pid).collect()
    }

    /// Returns true if a process has a TCP socket with this local port.
    pub fn has_port(&self, port: u16) -> bool {
        let has_it = |process: &Descendant| super::servers::has_port(process.pid, port);
        self.processes().iter().any(has_it)
    }

    /// Returns true unless the kernel shows that no TCP connection in the tree's network namespace has backed off.
    pub fn may_have_backed_off(&self) -> bool {
        let processes = self.processes();
        let innermost = processes.iter().rfind(|process| lives(process));

        innermost.is_none_or(|process| super::backoff::is_possible(process.pid))
    }

    /// Returns true if a process of this part lives.
    pub fn has(&self, part: &Part) -> bool {
        part.of(self.processes()).iter().any(lives)
    }

    /// Kills the processes of a part with SIGKILL, and waits for their end.
    ///
    /// # Errors
    /// A process hangs in the kernel for more than 30 s.
    pub fn kill_part(&self, part: &Part) -> io::Result<()> {
        let began = Instant::now();
        // A process that stands can start no other. The second search finds those that it has just started.
        self.signal(part, Signal::SIGSTOP);
        let all = self.signal(part, Signal::SIGSTOP);
        all.iter().for_each(|one| one.signal(Signal::SIGKILL));
        while let Some(one) = all.iter().find(|one| lives(one)) {
            if began.elapsed() > KILLED_WITHIN {
                return Err(super::late(one.pid, "is still not dead", KILLED_WITHIN));
            }
            thread::sleep(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Asks the topmost processes of a part to end.
    pub fn ask_part_to_end(&self, part: &Part, by: Signal) {
        let all = part.of(self.processes());
        let is_top = |one: &&Descendant| !all.iter().any(|other| other.pid == one.parent);
        all.iter().filter(is_top).for_each(|one| one.signal(by));
    }

    /// Stops all processes at once, and does not wait until they stand. Only [`ProcessTree::kill`]
    /// may follow.
    pub fn freeze(&self) {
        // The search for the others takes time, in which the first one could sync.
        if lock(&self.inner).reports.first_status().is_none() {
            let _ = signal::kill(Pid::from_raw(self.first as i32), Signal::SIGSTOP);
            // The other threads of a traced process would run on until its tracer has passed that signal.
            state::stop_each_thread(self.first);
        }
        self.signal(&Part::ALL, Signal::SIGSTOP);
    }

    /// Asks each process to end that has executed a program of its own, or that has lost its parent. The others are
    /// workers, which their server ends in its own order.
    pub fn ask_to_end(&self, by: Signal) {
        let mut inner = lock(&self.inner);
        let _ = self.look(&mut inner);
        let all = self.processes();
        if inner.serves_since.is_some() {
            inner.servers.find(&all, self.first);
        }
        inner.servers.suspect(&all);
        let mut asked = Asked {
            by,
            signalled: BTreeSet::new(),
            readers: inner.servers.readers(&all),
            written: Instant::now(),
            searched: Instant::now(),
        };
        // The runtime of a container passes the request on, to process 1 alone.
        let is_container = all
            .iter()
            .any(|one| one.is_named(crate::container::RUNTIME));
        self.ask(&mut asked, |process| !process.is_worker && !is_container);
        inner.asked = Some(asked);
    }

    /// Sends the signal of a request to the keeper's children, and to the processes that `also`
    /// chooses.
    fn ask(&self, asked: &mut Asked, also: impl Fn(&Descendant) -> bool) {
        let is_drained = asked.written.elapsed() > DRAINS_WITHIN;
        for process in self.processes() {
            let is_due = match asked.readers.contains(&process.pid) {
                true => is_drained,
                false => process.parent == self.keeper.pid() || also(&process),
            };
            if is_due && asked.signalled.insert(process.pid) {
                // A shell lets its background processes ignore SIGINT.
                process.signal(match process.ignores(asked.by) {
                    true => Signal::SIGTERM,
                    false => asked.by,
                });
            }
        }
        asked.searched = Instant::now();
    }

    /// Stops all processes (SIGSTOP) for `holder`, such as an injected fault's ID, and waits until
    /// every thread has stopped. They continue when all holders have resumed them. A second pause
    /// by the same holder changes nothing.
    ///
    /// # Errors
    /// The tree has ended, or it does not stop within 2 s. In both cases the holder is registered.
    pub fn pause(&self, holder: u64) -> io::Result<()> {
        self.pause_part(holder, &Part::ALL)
    }

    /// Does the same to a part of the processes.
    ///
    /// # Errors
    /// As for [`ProcessTree::pause`]. The kind is `NotFound` if the part has no process.
    pub fn pause_part(&self, holder: u64, part: &Part) -> io::Result<()> {
        lock(&self.inner).holders.insert(holder, part.clone());
        let began = Instant::now();
        let mut stopped = Vec::new();
        // A process can start others until all its threads stand. So the search is complete only
        // if it finds nothing new when all known processes stand.
        loop {
            if let Some(exit) = self.exit()? {
                let text = format!("it is not running: {}", exit.status_only());
                return Err(io::Error::new(io::ErrorKind::NotFound, text));
            }
            let all = self.signal(part, Signal::SIGSTOP);
            let mut any_lives = false;
            for process in &all {
                any_lives |= stand(process.pid, began)? == State::Stopped;
            }
            if any_lives && all == stopped {
                return Ok(());
            }
            if !any_lives && *part != Part::ALL {
                return Err(io::ErrorKind::NotFound.into());
            }
            if began.elapsed() > STOPPED_WITHIN {
                return Err(super::late(self.first, NOT_STOPPED, STOPPED_WITHIN));
            }
            stopped = all;
        }
    }

    /// Removes the pause of `holder`, if there is one. The processes continue (SIGCONT) if they have
    /// no other holder.
    pub fn resume(&self, holder: u64) {
        self.release(|holders| drop(holders.remove(&holder)));
    }

    /// Removes every pause, so the processes continue.
    pub fn resume_all(&self) {
        self.release(BTreeMap::clear);
    }

    /// `remove` takes holders away.
    fn release(&self, remove: impl FnOnce(&mut BTreeMap<u64, Part>)) {
        let mut inner = lock(&self.inner);
        let before = inner.holders.len();
        remove(&mut inner.holders);
        if inner.holders.len() == before {
            return;
        }
        let mut free = self.processes();
        let parts = inner.holders.values();
        let held: Vec<Descendant> = parts.flat_map(|part| part.of(free.clone())).collect();
        free.retain(|one| !held.contains(one));
        // Children first. A parent such as `su` stops itself when it finds its child stopped.
        (free.iter().rev()).for_each(|one| one.signal(Signal::SIGCONT));
    }

    /// Lets each process get at most `headroom` more of a resource than it uses now.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn limit(&self, limit: Limit, headroom: u64) -> io::Result<()> {
        let mut inner = lock(&self.inner);
        let lowered = inner.lowered.entry(limit).or_default();
        (self.processes().iter()).try_for_each(|one| lowered.lower(one.pid, limit, headroom))
    }

    /// Restores the original limits. Does nothing if they were never lowered.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn unlimit(&self, limit: Limit) -> io::Result<()> {
        let Some(lowered) = lock(&self.inner).lowered.remove(&limit) else {
            return Ok(());
        };
        // A process that starts during the first round may still inherit the low limit.
        let mut rounds = (0..2).flat_map(|_| self.processes());
        rounds.try_for_each(|one| lowered.restore(one.pid, limit))
    }

    /// Returns true if a process has used up what [`ProcessTree::limit`] left to it.
    pub fn has_run_out(&self, limit: Limit) -> bool {
        let inner = lock(&self.inner);
        (inner.lowered.get(&limit)).is_some_and(|lowered| lowered.has_run_out(limit))
    }

    /// Returns all processes, parents before children.
    fn processes(&self) -> Vec<Descendant> {
        self.keeper().map(descendants::of).unwrap_or_default()
    }

    /// Returns the ID of the keeper. `None` once it is reaped, because the ID may then belong to another process.
    pub(crate) fn keeper(&self) -> Option<u32> {
        matches!(self.keeper.exit(), Ok(None)).then(|| self.keeper.pid())
    }

    fn signal(&self, part: &Part, signal: Signal) -> Vec<Descendant> {
        let all = part.of(self.processes());
        all.iter().for_each(|one| one.signal(signal));
        all
    }

    /// Reads the keeper's reports, and does what follows from them.
    fn look(&self, inner: &mut Inner) -> io::Result<Option<Exit>> {
        if let Phase::Ended(exit) = &inner.phase {
            return Ok(Some(exit.clone()));
        }
        // A keeper reports before it ends, so this order misses no report.
        let mut keeper = self.keeper.exit()?;
        let first = inner.reports.first_status();
        if let (Phase::Started, Some(first)) = (&inner.phase, first) {
            let has_served = |since: Instant| since.elapsed() > LAUNCHER_LINGERS;
            let is_launcher = first.success()
                && inner.asked.is_none()
                && !inner.serves_since.is_some_and(has_served);
            inner.phase = match is_launcher {
                true => Phase::Launched,
                false => Phase::Ending,
            };
        }
        inner.servers.update(&inner.reports.take_reaped());
        if inner.servers.crash.is_some()
            && !matches!(inner.phase, Phase::Released)
            && inner.crashed.get_or_insert_with(Instant::now).elapsed() > DRAINS_WITHIN
        {
            inner.phase = Phase::Ending;
        }
        match (&mut inner.asked, &inner.phase) {
            _ if keeper.is_some() => {}
            (Some(asked), _) if asked.searched.elapsed() > SEARCH_EVERY => {
                if inner.servers.any_lives() {
                    asked.written = Instant::now();
                }
                self.ask(asked, |_| false);
            }
            (None, Phase::Ending) => {
                self.kill_round()?;
                keeper = self.keeper.exit()?;
            }
            _ => {}
        }
        let Some(keeper) = keeper else {
            return Ok(None);
        };
        let status = match inner.phase {
            Phase::Launched => inner.servers.last.or(inner.reports.last_status()),
            Phase::Released => inner.reports.last_status(),
            _ => first,
        };
        // Without a report somebody has killed the keeper, and the first process with it.
        let status = inner.servers.crash.or(status).unwrap_or(keeper.status);
        let exit = Exit { status, ..keeper };
        inner.phase = Phase::Ended(exit.clone());
        Ok(Some(exit))
    }
}

fn lives(process: &Descendant) -> bool {
    state::state(process.pid) != State::Ended
}

const NOT_STOPPED: &str = "is still not stopped";

/// Waits until every thread of a process that got SIGSTOP has stopped or ended.
fn stand(pid: u32, began: Instant) -> io::Result<State> {
    loop {
        match state::state(pid) {
            State::Running if began.elapsed() > STOPPED_WITHIN => {
                return Err(super::late(pid, NOT_STOPPED, STOPPED_WITHIN));
            }
            State::Running if began.elapsed() > BLOCKED_AFTER => state::stop_each_thread(pid),
            State::Running => {}
            state => return Ok(state),
        }
        thread::sleep(Duration::from_micros(100));
    }
}

impl Drop for ProcessTree {
    fn drop(&mut self) {
        // `drop` cannot report an error.
        let _ = self.kill();
    }
}
