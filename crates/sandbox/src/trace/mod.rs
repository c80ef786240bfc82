//! The use of ptrace(2) that clocks, failpoints and stacks share.
//!
//! A thread can have only one tracer. A clock traces it for a moment, and a failpoint or coverage for as long as it has breakpoints.
//! At other times the watch for crashes may trace it. Either of the two then does the clock's jobs: see [`Turns`].
//!
//! A program must not notice a tracer. So failpoints, coverage and stacks ask `executable::may_trace` first, and end each stop with [`go_on`].
// nix cannot pass on real-time signals.
#![allow(unsafe_code)]

mod blocking;
mod hiding;
mod memory;
pub(crate) mod tracee;
mod turns;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::fs::File;
use std::io::Read as _;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd};

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

pub(crate) use memory::Memory;
pub(crate) use turns::{SLOW_TICK, Turn, Turns};

/// Options of a tracer that follows all new threads, processes and programs.
pub(crate) const FOLLOW: Options = Options::PTRACE_O_TRACESYSGOOD
    .union(Options::PTRACE_O_TRACECLONE)
    .union(Options::PTRACE_O_TRACEFORK)
    .union(Options::PTRACE_O_TRACEVFORK)
    .union(Options::PTRACE_O_TRACEEXEC);

/// Why a traced thread no longer runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is at the beginning or the end of a system call.
    Call,
    /// It is new, or its tracer has interrupted it.
    Interrupted,
    /// Its whole process is stopped.
    Paused,
    /// It is about to get this signal.
    Signal(i32),
    /// It has started a thread or a process.
    Cloned,
    /// It has executed a program. Before that it had this ID.
    Executed(Pid),
    /// It is about to end, and still has its memory.
    Exiting,
    Ended,
}

thread_local! {
    /// Stops that a job has taken from the kernel, but left to the tracer that runs it.
    static DEFERRED: RefCell<VecDeque<(Pid, Stop)>> = const { RefCell::new(VecDeque::new()) };
}

/// Leaves a stop to [`Turn::next`].
pub(crate) fn defer(thread: Pid, stop: Stop) {
    DEFERRED.with_borrow_mut(|all| all.push_back((thread, stop)));
}

/// Waits for a stop of any thread that the calling thread traces. Fails with ECHILD if there is none.
pub(crate) fn wait() -> Result<(Pid, Stop), Errno> {
    wait_for(-1, 0)
}

/// Takes the stop of one thread that the calling thread traces. `None` if it has not stopped.
pub(crate) fn try_wait(thread: Pid) -> Option<Stop> {
    let (stopped, stop) = wait_for(thread.as_raw(), libc::WNOHANG).ok()?;
    (stopped == thread).then_some(stop)
}

fn wait_for(which: i32, flags: i32) -> Result<(Pid, Stop), Errno> {
    let (mut status, only_mine) = (0, libc::__WALL | libc::__WNOTHREAD);
    // SAFETY: the kernel writes one number, which outlives the call.
    let thread = Errno::result(unsafe { libc::waitpid(which, &mut status, only_mine | flags) })?;
    let thread = Pid::from_raw(thread);
    let stop = match (status >> 16, libc::WSTOPSIG(status)) {
        _ if !libc::WIFSTOPPED(status) => Stop::Ended,
        (0, signal) if signal == libc::SIGTRAP | 0x80 => Stop::Call,
        (0, signal) => Stop::Signal(signal),
        (libc::PTRACE_EVENT_STOP, libc::SIGTRAP) => Stop::Interrupted,
        (libc::PTRACE_EVENT_STOP, _) => Stop::Paused,
        (libc::PTRACE_EVENT_EXEC, _) => {
            Stop::Executed(ptrace::getevent(thread).map_or(thread, |id| Pid::from_raw(id as i32)))
        }
        (libc::PTRACE_EVENT_EXIT, _) => Stop::Exiting,
        _ => Stop::Cloned,
    };
    Ok((thread, stop))
}

/// How a stopped thread goes on.
#[derive(Clone, Copy)]
pub(crate) enum Resume {
    Freely,
    /// Until the next beginning or end of a system call.
    ToCall,
    /// When its process continues.
    AfterPause,
    Untraced,
}

/// Lets a thread go on from a stop, and continues a system call that only tracing has ended. Unless the thread goes on untraced, its
/// next stop must come from [`Turn::next`]. Fails if it was killed meanwhile.
pub(crate) fn go_on(thread: Pid, from: Stop, how: Resume) -> Result<(), Errno> {
    resume(thread, from, hiding::prepare(thread, from, how))
}

/// Lets a thread go on as it stands, with the signal that it was about to get. Fails if it was killed meanwhile.
fn resume(thread: Pid, from: Stop, how: Resume) -> Result<(), Errno> {
    let request = match how {
        Resume::Freely => libc::PTRACE_CONT,
        Resume::ToCall => libc::PTRACE_SYSCALL,
        Resume::AfterPause => libc::PTRACE_LISTEN,
        Resume::Untraced => libc::PTRACE_DETACH,
    };
    let signal = match from {
        Stop::Signal(signal) => libc::c_long::from(signal),
        _ => 0,
    };
    // SAFETY: these requests take a signal's number, and touch no memory of the harness.
    Errno::result(unsafe { libc::ptrace(request, thread.as_raw(), 0usize, signal) }).map(drop)
}

/// Returns the signals that a stopped thread blocks.
pub(crate) fn signal_mask(thread: Pid) -> Result<u64, Errno> {
    let mut mask = 0_u64;
    // SAFETY: the kernel writes eight bytes to `mask`, which outlives the call.
    Errno::result(unsafe {
        libc::ptrace(
            libc::PTRACE_GETSIGMASK,
            thread.as_raw(),
            8usize,
            &raw mut mask,
        )
    })?;
    Ok(mask)
}

pub(crate) fn set_signal_mask(thread: Pid, mask: u64) -> Result<(), Errno> {
    // SAFETY: the kernel reads eight bytes from `mask`, which outlives the call.
    Errno::result(unsafe {
        libc::ptrace(
            libc::PTRACE_SETSIGMASK,
            thread.as_raw(),
            8usize,
            &raw const mask,
        )
    })
    .map(drop)
}

/// Sends SIGTRAP to one thread.
pub(crate) fn send_trap(thread: Pid) {
    // SAFETY: a system call without pointers.
    unsafe { libc::syscall(libc::SYS_tkill, thread.as_raw(), libc::SIGTRAP) };
}

/// Returns a file of a thread in /proc. It is empty if the thread is gone.
pub(crate) fn proc_file(thread: Pid, name: &str) -> String {
    // These files claim to be empty, so a buffer would grow in many small reads. A thread at a breakpoint waits for each.
    let mut bytes = Vec::with_capacity(8 << 10);
    let file = File::open(format!("/proc/{thread}/{name}"));

    match file.and_then(|file| file.take(u64::MAX).read_to_end(&mut bytes)) {
        Ok(_) => String::from_utf8(bytes)
            .unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into()),
        Err(_) => String::new(),
    }
}

/// Returns a set of signals in the status of a thread, such as `SigPnd:`. Signal 1 is the lowest bit.
pub(crate) fn signals(status: &str, set: &str) -> u64 {
    let mask = status.lines().find_map(|line| line.strip_prefix(set));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.unwrap_or_default()
}

/// Returns a copy of a descriptor of a thread. Linux 5.6 is the first that can do that.
fn duplicate(thread: Pid, descriptor: i32) -> Option<OwnedFd> {
    let own = |result: libc::c_long| {
        // SAFETY: the kernel has just created this descriptor, and nothing else owns it.
        (result >= 0).then(|| unsafe { OwnedFd::from_raw_fd(result as i32) })
    };
    let process = relative(thread, "Tgid:")?.as_raw();

    // SAFETY: a system call without pointers.
    let process = own(unsafe { libc::syscall(libc::SYS_pidfd_open, process, 0) })?;
    // SAFETY: the same.
    own(unsafe { libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), descriptor, 0) })
}

pub(crate) fn has_ended(thread: Pid) -> bool {
    let status = proc_file(thread, "status");
    status.is_empty() || status.contains("State:\tZ") || status.contains("State:\tX")
}

pub(crate) fn name_of(thread: Pid) -> String {
    proc_file(thread, "comm").trim_end().into()
}

/// Returns an ID from the status of a thread: `Tgid:` is its process, and `PPid:` the parent of that.
pub(crate) fn relative(thread: Pid, label: &str) -> Option<Pid> {
    id_in(&proc_file(thread, "status"), label)
}

/// Does the same with a status that has been read.
pub(crate) fn id_in(status: &str, label: &str) -> Option<Pid> {
    let id = status.lines().find_map(|line| line.strip_prefix(label))?;
    id.trim().parse().ok().map(Pid::from_raw)
}
