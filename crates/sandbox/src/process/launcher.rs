//! Starts many short commands, one after another, in namespaces of their own.
//!
//! A [`ProcessTree`](super::ProcessTree) forks the harness twice and installs a seccomp filter for each command, which costs more
//! than a short command itself. A launcher is a thread that has the namespaces and the filter already. Its children inherit them, so
//! `posix_spawn` is enough, and that copies no memory.
//!
//! It works only in the sandbox, whose first process adopts all orphans. Their namespaces show whose orphans they are.

use std::fs;
use std::io::{self, PipeReader, Read as _};
use std::os::fd::AsFd as _;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Arc, mpsc};
use std::thread;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::signal::{Signal, kill};
use nix::sys::stat::{Mode, fchmod};
use nix::unistd::Pid;

use super::pidfd::PidFd;
use super::{KILLED_WITHIN, descendants, late};
use crate::disk::Syncs;
use crate::isolation::{self, namespaces};
use crate::seccomp::{self, Interceptor, PathWatch, Terminal};

/// ID of the sandbox's first process.
const ADOPTER: u32 = 1;

/// A process that has left one of these namespaces is still known by the others.
const NAMESPACES: [&str; 3] = ["mnt", "net", "ipc"];

/// Time in which a process that has given up its namespaces hands its children over.
const EXITS_WITHIN: Duration = Duration::from_millis(20);

/// Most bytes of one read from a pipe.
const PIECE_BYTES: usize = 16 << 10;

/// Most reads after the end of a command. They empty the largest pipe, and a process that it has left may write for ever.
const MOST_LAST_READS: usize = 128;

/// The directories and the disk that the commands of a launcher see in place of the sandbox's own.
#[derive(Default)]
pub struct View {
    /// Pairs of a directory and the path at which the commands see it.
    pub directories: Vec<(PathBuf, PathBuf)>,
    /// Disk that gets their `sync` and `syncfs`, if this machine allows seccomp. Its syncs must not stall.
    pub disk: Option<Syncs>,
    /// Watch that sees their paths, on the same condition.
    pub paths: Option<PathWatch>,
    /// Canonical path of a file to which they flush each line of standard output, on the same condition.
    pub terminal: Option<PathBuf>,
}

/// Starts commands that share a network, and see no other network.
pub struct Launcher {
    commands: mpsc::Sender<(Command, mpsc::Sender<io::Result<Child>>)>,
    /// The identities of its [`NAMESPACES`].
    namespaces: Vec<PathBuf>,
}

/// One of the outputs of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stream {
    /// Standard output.
    Output,
    /// Standard error.
    Error,
}

/// A started command. Dropping it kills all its processes.
pub struct Launched<'a> {
    launcher: &'a Launcher,
    child: Child,
    pidfd: PidFd,
    /// The pipes that are still open.
    pipes: Vec<(Stream, PipeReader)>,
}

impl Launcher {
    /// Creates the namespaces.
    ///
    /// # Errors
    /// This process is in no sandbox, or the kernel refuses a namespace or a mount.
    pub fn new(view: View) -> io::Result<Launcher> {
        if !isolation::entered() {
            return Err(io::Error::other("a launcher needs the sandbox"));
        }

        let mut interceptors: Vec<Arc<dyn Interceptor>> = Vec::new();
        if let Some(mut disk) = view.disk {
            disk.can_stall = false;
            interceptors.push(Arc::new(disk));
        }
        interceptors.extend(view.paths.map(|paths| Arc::new(paths) as _));
        interceptors.extend(view.terminal.map(|file| Arc::new(Terminal::new(file)) as _));
        let has_filter = !interceptors.is_empty() && seccomp::problem().is_none();
        let install_filter = has_filter
            .then(|| seccomp::intercept_thread(interceptors))
            .transpose()?;

        let (commands, queue) = mpsc::channel::<(Command, mpsc::Sender<_>)>();
        let (report, reported) = mpsc::channel();
        thread::Builder::new()
            .name("launcher".into())
            .spawn(move || {
                let entered = enter(&view.directories).and_then(|namespaces| {
                    install_filter.map_or(Ok(()), |install| install())?;
                    Ok(namespaces)
                });

                // A send fails only if nobody waits for the answer.
                let _ = report.send(entered);
                for (mut command, answer) in queue {
                    let child = command.spawn();
                    // The command has the other ends of the pipes.
                    drop(command);
                    let _ = answer.send(child);
                }
            })?;

        let namespaces = reported.recv().map_err(io::Error::other)??;
        Ok(Launcher {
            commands,
            namespaces,
        })
    }

    /// Starts a command. If `joins_outputs` is true, all that it prints arrives in order as [`Stream::Error`].
    ///
    /// # Errors
    /// The command cannot be started.
    pub fn start(
        &self,
        mut command: Command,
        input: Stdio,
        joins_outputs: bool,
    ) -> io::Result<Launched<'_>> {
        let (reader, error) = open_pipe()?;
        let mut pipes = vec![(Stream::Error, reader)];
        if joins_outputs {
            command.stdout(error.try_clone()?);
        } else {
            let (reader, output) = open_pipe()?;
            pipes.push((Stream::Output, reader));
            command.stdout(output);
        }
        // A script that signals its own process group must not reach the harness.
        command.stdin(input).stderr(error).process_group(0);

        let (answer, answered) = mpsc::channel();
        let sent = self.commands.send((command, answer));
        sent.map_err(|_| io::Error::other("the launcher has ended"))?;
        let child = answered.recv().map_err(io::Error::other)??;
        Ok(Launched {
            launcher: self,
            pidfd: PidFd::open(child.id())?,
            child,
            pipes,
        })
    }

    /// Returns the orphans of its commands. All other processes that the commands have left are below those.
    fn orphans(&self) -> Vec<u32> {
        let mut orphans = descendants::children_of(ADOPTER);
        orphans.retain(|orphan| *orphan != std::process::id());

        // A process that is about to end has no namespaces, but may still have children.
        let mut has_waited = false;
        for orphan in orphans.iter().filter(|it| self.owns(**it).is_none()) {
            has_waited |= PidFd::open(*orphan)
                .and_then(|it| it.wait(EXITS_WITHIN))
                .is_ok();
        }
        if has_waited {
            orphans = descendants::children_of(ADOPTER);
        }

        orphans.retain(|orphan| self.owns(*orphan) == Some(true));
        orphans
    }

    /// Returns `None` if the namespaces of the process are unknown.
    fn owns(&self, pid: u32) -> Option<bool> {
        let theirs = namespaces_of(&pid.to_string()).ok()?;
        Some(theirs.iter().any(|one| self.namespaces.contains(one)))
    }
}

/// Gives the calling thread its namespaces, and returns their identities.
fn enter(directories: &[(PathBuf, PathBuf)]) -> io::Result<Vec<PathBuf>> {
    namespaces::separate_thread()?;
    for (directory, path) in directories {
        mount(
            Some(directory),
            path,
            None::<&str>,
            MsFlags::MS_BIND,
            None::<&str>,
        )?;
    }

    // A closed connection would keep its port from the next command. A container may forbid this setting.
    let _ = fs::write("/proc/sys/net/ipv4/tcp_max_tw_buckets", "0");
    namespaces_of("thread-self")
}

fn namespaces_of(process: &str) -> io::Result<Vec<PathBuf>> {
    let links = NAMESPACES
        .iter()
        .map(|kind| format!("/proc/{process}/ns/{kind}"));
    links.map(fs::read_link).collect()
}

fn open_pipe() -> io::Result<(PipeReader, io::PipeWriter)> {
    let (reader, writer) = io::pipe()?;
    // A command that runs as another user opens it again as `/dev/stderr`.
    fchmod(&writer, Mode::from_bits_truncate(0o622))?;
    Ok((reader, writer))
}

impl Launched<'_> {
    /// Passes the output to `take` until the first process ends. Returns `None` if that process still lives after `timeout`.
    ///
    /// # Errors
    /// The kernel refuses.
    pub fn wait(
        &mut self,
        timeout: Duration,
        take: &mut dyn FnMut(Stream, &[u8]),
    ) -> io::Result<Option<ExitStatus>> {
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(status) = self.child.try_wait()? {
                for _ in 0..MOST_LAST_READS {
                    if !self.read(Duration::ZERO, take)? {
                        break;
                    }
                }
                return Ok(Some(status));
            }

            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Ok(None);
            }
            self.read(left, take)?;
        }
    }

    /// Waits for output or for the end of the first process, and reads one piece of each pipe. Returns false if there was none.
    fn read(&mut self, timeout: Duration, take: &mut dyn FnMut(Stream, &[u8])) -> io::Result<bool> {
        let pipes = self.pipes.iter().map(|(_, pipe)| pipe.as_fd());
        let descriptors = pipes.chain([self.pidfd.as_fd()]);
        let mut polled = Vec::from_iter(descriptors.map(|it| PollFd::new(it, PollFlags::POLLIN)));

        let milliseconds = u16::try_from(timeout.as_micros().div_ceil(1000)).unwrap_or(u16::MAX);
        match poll(&mut polled, PollTimeout::from(milliseconds)) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(error) => return Err(error.into()),
        }
        let ready = Vec::from_iter(polled.iter().map(|it| it.any() == Some(true)));

        let mut has_read = false;
        let mut piece = [0; PIECE_BYTES];
        for number in (0..self.pipes.len()).rev().filter(|number| ready[*number]) {
            let (stream, pipe) = &mut self.pipes[number];
            match pipe.read(&mut piece)? {
                0 => drop(self.pipes.remove(number)),
                length => {
                    take(*stream, &piece[..length]);
                    has_read = true;
                }
            }
        }
        Ok(has_read)
    }

    /// Returns true if the first process has ended and has left others behind.
    pub fn has_orphans(&self) -> bool {
        !self.launcher.orphans().is_empty()
    }

    /// Kills all its processes, and waits for their end.
    ///
    /// # Errors
    /// A process hangs in the kernel for more than 30 s.
    pub fn kill(&mut self) -> io::Result<()> {
        if self.child.try_wait()?.is_none() {
            kill_tree(self.child.id())?;
            self.child.wait()?;
        }

        loop {
            let orphans = self.launcher.orphans();
            if orphans.is_empty() {
                return Ok(());
            }
            for orphan in orphans {
                kill_tree(orphan)?;
            }
        }
    }
}

/// Kills a process and its descendants, and waits for the end of that process.
fn kill_tree(root: u32) -> io::Result<()> {
    let Ok(pidfd) = PidFd::open(root) else {
        return Ok(());
    };

    // Parents come before their children, so that no shell goes on to its next command.
    let below = descendants::of(root);
    let _ = kill(Pid::from_raw(root as i32), Signal::SIGKILL);
    for process in below {
        process.signal(Signal::SIGKILL);
    }

    let deadline = Instant::now() + KILLED_WITHIN;
    while !pidfd.has_ended() {
        if Instant::now() > deadline {
            return Err(late(root, "is still not dead", KILLED_WITHIN));
        }
        pidfd.wait(KILLED_WITHIN)?;
    }
    Ok(())
}

impl Drop for Launched<'_> {
    fn drop(&mut self) {
        // A process that hangs in the kernel ends with the sandbox.
        let _ = self.kill();
    }
}
