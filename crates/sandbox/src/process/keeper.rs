//! The keeper: a small process between the harness and the command of a node.
//!
//! The keeper is a child subreaper (`prctl(2)`), so the kernel makes it the parent of each process
//! below it that loses its own. No process can leave the tree, also not by `setsid` and a second
//! fork. Unlike a cgroup or a PID namespace, this needs no privilege. The keeper ends when the last
//! process below it has ended. If the harness dies, the keeper kills them all.
//!
//! The keeper is a fork of the harness that executes no program. Other threads may have held locks
//! at that fork, so its code only makes system calls: it does not allocate, lock or panic.
// Code that runs after a fork has no safe wrapper.
#![allow(unsafe_code)]

use std::collections::BTreeMap;
use std::ffi::CStr;
use std::fs::File;
use std::io::{self, Read as _};
use std::os::fd::{AsRawFd as _, OwnedFd, RawFd};
use std::os::unix::process::{CommandExt as _, ExitStatusExt as _};
use std::process::{Command, ExitStatus};
use std::ptr::null_mut;

use nix::errno::Errno;
use nix::fcntl::OFlag;
use nix::unistd::pipe2;

/// Name of the keeper in `ps`.
pub(super) const NAME: &CStr = c"ordeal-keeper";
/// Signal with which the kernel reports the death of the harness.
const ORPHANED: libc::c_int = libc::SIGHUP;

/// The harness's end of the pipe from a keeper. The keeper writes pairs of a process ID and a status: one that names
/// the command's first process, and then one for each process that it reaps.
#[derive(Debug)]
pub(super) struct Reports {
    pipe: File,
    first: Option<u32>,
    first_status: Option<ExitStatus>,
    last_status: Option<ExitStatus>,
    reaped: BTreeMap<u32, ExitStatus>,
}

impl Reports {
    /// Creates the pipe. The other end is for [`insert`].
    pub(super) fn new() -> io::Result<(Reports, OwnedFd)> {
        let (read, write) = pipe2(OFlag::O_CLOEXEC | OFlag::O_NONBLOCK)?;
        let reports = Reports {
            pipe: read.into(),
            first: None,
            first_status: None,
            last_status: None,
            reaped: BTreeMap::new(),
        };
        Ok((reports, write))
    }

    /// Returns the ID of the first process. It is known as soon as the command has started.
    pub(super) fn first(&mut self) -> Option<u32> {
        self.read().first
    }

    /// Returns how the first process ended. `None` while it lives.
    pub(super) fn first_status(&mut self) -> Option<ExitStatus> {
        self.read().first_status
    }

    /// Returns how the last process so far ended.
    pub(super) fn last_status(&mut self) -> Option<ExitStatus> {
        self.read().last_status
    }

    /// Returns the processes that the keeper has reaped since the last call.
    pub(super) fn take_reaped(&mut self) -> BTreeMap<u32, ExitStatus> {
        std::mem::take(&mut self.read().reaped)
    }

    fn read(&mut self) -> &mut Reports {
        // A write of eight bytes to a pipe is atomic.
        let mut pair = [[0; 4]; 2];
        while matches!(self.pipe.read(pair.as_flattened_mut()), Ok(8)) {
            let pid = u32::from_ne_bytes(pair[0]);
            let status = ExitStatus::from_raw(i32::from_ne_bytes(pair[1]));
            if self.first.is_none() {
                self.first = Some(pid);
                continue;
            }
            if self.first == Some(pid) {
                self.first_status.get_or_insert(status);
            }
            self.last_status = Some(status);
            self.reaped.insert(pid, status);
        }
        self
    }
}

/// Puts a keeper between the harness and the command: the child of the harness forks again before
/// the exec. Closures that the caller adds later run only in the command's process. `reports` must
/// stay open until the command has started.
pub(super) fn insert(command: &mut Command, reports: &OwnedFd) {
    let (harness, reports) = (std::process::id() as i32, reports.as_raw_fd());
    // SAFETY: between fork and exec only async-signal-safe calls are allowed. `split` makes plain
    // system calls.
    unsafe { command.pre_exec(move || split(harness, reports)) };
}

/// Forks. Returns only in the child, and the parent becomes the keeper.
fn split(harness: i32, reports: RawFd) -> io::Result<()> {
    // SAFETY: these are system calls. Their pointers refer to local variables and to a constant.
    unsafe {
        let (mut all, mut before) = (std::mem::zeroed(), std::mem::zeroed());
        libc::sigfillset(&raw mut all);
        // The keeper has the signal handlers of the harness, and none of them may run in it.
        libc::sigprocmask(libc::SIG_SETMASK, &raw const all, &raw mut before);
        Errno::result(libc::prctl(libc::PR_SET_CHILD_SUBREAPER, 1))?;
        Errno::result(libc::prctl(libc::PR_SET_PDEATHSIG, ORPHANED))?;
        let keeper = libc::getpid();
        let first = Errno::result(libc::fork())?;
        if first != 0 {
            libc::prctl(libc::PR_SET_NAME, NAME.as_ptr());
            keep(harness, first, reports);
        }
        libc::sigprocmask(libc::SIG_SETMASK, &raw const before, null_mut());
        // A script that signals its own process group must not reach the keeper.
        Errno::result(libc::setsid())?;
        Errno::result(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))?;
        match libc::getppid() == keeper {
            true => Ok(()),
            false => Err(Errno::ESRCH.into()),
        }
    }
}

/// Reaps processes until none is left, and then ends this one.
fn keep(harness: i32, first: i32, reports: RawFd) -> ! {
    // SAFETY: these are system calls, and their pointers refer to local variables.
    unsafe {
        // If the pipe is full, the keeper waits for the harness rather than lose a report.
        libc::fcntl(reports, libc::F_SETFL, 0);
        let report = |pair: [i32; 2]| libc::write(reports, pair.as_ptr().cast(), 8);
        // `Command::spawn` returns when the keeper has closed its descriptors, so this comes first.
        report([first, 0]);
        close_all_but(reports);
        let mut events = std::mem::zeroed();
        libc::sigemptyset(&raw mut events);
        libc::sigaddset(&raw mut events, libc::SIGCHLD);
        libc::sigaddset(&raw mut events, ORPHANED);
        loop {
            let mut status = 0;
            match libc::waitpid(-1, &raw mut status, libc::WNOHANG | libc::__WALL) {
                -1 => libc::_exit(0),
                0 => {
                    // Each death makes the keeper the parent of the next generation.
                    if libc::getppid() != harness && !kill_children() {
                        libc::_exit(0);
                    }
                    libc::sigwaitinfo(&raw const events, null_mut());
                }
                pid => {
                    report([pid, status]);
                }
            }
        }
    }
}

/// Closes the descriptors that the keeper has inherited. They would keep sockets and disks of the
/// harness open.
fn close_all_but(kept: RawFd) {
    // SAFETY: these are system calls. The keeper never uses the descriptors again.
    unsafe {
        let close = |from: RawFd, to: u32| libc::syscall(libc::SYS_close_range, from, to, 0) == 0;
        if close(0, kept as u32 - 1) && close(kept + 1, u32::MAX) {
            return;
        }
        // Linux has `close_range` since 5.9.
        let mut limit: libc::rlimit = std::mem::zeroed();
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit);
        let most = limit.rlim_max.min(1 << 20) as RawFd;
        for descriptor in (0..most).filter(|descriptor| *descriptor != kept) {
            libc::close(descriptor);
        }
    }
}

/// Sends SIGKILL to the keeper's children. Returns false if the kernel does not list them. The
/// first process then dies with the keeper, and `ordeal heal` finds the others.
fn kill_children() -> bool {
    // SAFETY: these are system calls. The kernel writes at most the length of `text`.
    unsafe {
        let list = libc::open(c"/proc/thread-self/children".as_ptr(), libc::O_RDONLY);
        if list < 0 {
            return false;
        }
        // Children that do not fit are in the list of the next round.
        let mut text = [0u8; 4096];
        libc::read(list, text.as_mut_ptr().cast(), text.len());
        libc::close(list);
        let mut pid = 0i32;
        for byte in text {
            if byte.is_ascii_digit() {
                pid = pid.wrapping_mul(10).wrapping_add(i32::from(byte - b'0'));
                continue;
            }
            // A space follows each complete number.
            if byte == b' ' && pid > 0 {
                libc::kill(pid, libc::SIGKILL);
            }
            pid = 0;
        }
        true
    }
}
