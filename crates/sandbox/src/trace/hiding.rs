//! Continues the system calls that only tracing has ended early.
//!
//! The kernel wakes a traced thread for each interrupt of its tracer, and even for a signal that the program ignores (`sig_ignored` in
//! kernel/signal.c). It then repeats most calls by itself. But the waits that signal(7) lists fail with EINTR, and a blocking write
//! returns what it has written so far.
//!
//! So the tracer sends such a thread back to its instruction, with the rest of the work. At each stop it first gives the thread the
//! registers with which the original call would return. Other code therefore never sees a changed call, and a signal that the program
//! does get ends the call as usual.
//!
//! The tracer also repeats a call of the disk that a signal has ended while the call waited for the harness. Without seccomp, no
//! signal would have interrupted that call.
//!
//! A program can still notice the tracer in these ways:
//!
//! - A continued wait may time out late, because the tracer does not know when it began. So a wait of over 2 s gets
//!   `EINTR` if its program must expect that anyway, because it handles a signal such as `SIGCHLD`, `SIGHUP` or
//!   `SIGUSR1`.
//! - A blocking write ends early if the tracer lets go just then, as at the end of a failpoint. A pause does the same.
//! - On aarch64 the tracer continues nothing, because the kernel has overwritten the call's first argument.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Instant;

use nix::unistd::Pid;

use super::blocking::{Blocking, Request};
use super::{Resume, Stop, signals};
use crate::processor::{CallSite, ERESTARTNOINTR, ERESTARTSYS, Registers};

const INTERRUPTED: i64 = -libc::EINTR as i64;

/// The calls that seccomp holds for a disk.
const HELD_FOR_DISK: [libc::c_long; 6] = [
    libc::SYS_fsync,
    libc::SYS_fdatasync,
    libc::SYS_sync,
    libc::SYS_syncfs,
    libc::SYS_sync_file_range,
    libc::SYS_mmap,
];

/// A call of the program that the tracer continues.
struct Continued {
    request: Request,
    /// Address behind its instruction.
    returns_to: u64,
    blocking: Blocking,
    /// The result of the call if it ends now.
    result: i64,
    /// Time of the first interruption. The beginning of the call is not on record.
    since: Instant,
    is_in_kernel: bool,
}

thread_local! {
    static CONTINUED: RefCell<BTreeMap<Pid, Continued>> = const { RefCell::new(BTreeMap::new()) };
}

/// Notes a stop, before the tracer looks at the thread.
pub(super) fn stopped(thread: Pid, stop: Stop) {
    if let Stop::Executed(former) = stop {
        take(former);
    }
    let Some(mut call) = take(thread) else {
        return;
    };
    if matches!(stop, Stop::Ended | Stop::Exiting | Stop::Executed(_)) {
        return;
    }
    let Ok(registers) = Registers::of(thread) else {
        return;
    };

    let result = registers.result().filter(|_| stop == Stop::Call);
    call.is_in_kernel = stop == Stop::Call && result.is_none();
    if call.is_in_kernel {
        return keep(thread, call);
    }

    let goes_on = result.is_none_or(|result| call.add(result));
    call.give_back(registers, goes_on);
    if goes_on {
        keep(thread, call);
    }
}

/// Prepares a stopped thread that is about to go on. Returns how it must be resumed.
pub(super) fn prepare(thread: Pid, stop: Stop, how: Resume) -> Resume {
    let known = take(thread);
    let Ok(mut registers) = Registers::of(thread) else {
        return how;
    };
    repeat_after_handler(&mut registers);

    let Some(mut call) = known.or_else(|| Continued::of(thread, &registers)) else {
        return how;
    };
    let stays = !matches!(how, Resume::Untraced);

    if call.is_in_kernel && stays {
        keep(thread, call);
        return Resume::ToCall;
    }

    // Without a tracer nobody could add up the parts of a transfer, or notice a signal that comes first.
    let can_go_on = stays || call.result == INTERRUPTED && !has_signal_for_handler(thread);
    let rest = if can_go_on && is_unseen(thread, stop) {
        call.rest(thread)
    } else {
        None
    };

    match rest {
        None => call.give_back(registers, false),
        Some(rest) if stays => {
            rest.repeat(&mut registers, call.returns_to);
            keep(thread, call);
            return Resume::ToCall;
        }
        Some(_) => call.request.repeat(&mut registers, call.returns_to),
    }
    how
}

/// Lets the kernel repeat an interrupted call of the disk, even if the signal's handler lacks `SA_RESTART`.
fn repeat_after_handler(registers: &mut Registers) {
    let call = registers.ended_call();
    if call.is_some_and(|call| HELD_FOR_DISK.contains(&call.number))
        && registers.result() == Some(-i64::from(ERESTARTSYS))
    {
        registers.set_result(-i64::from(ERESTARTNOINTR));
        // This fails only if the thread was killed.
        let _ = registers.write();
    }
}

fn take(thread: Pid) -> Option<Continued> {
    CONTINUED.with_borrow_mut(|all| all.remove(&thread))
}

fn keep(thread: Pid, call: Continued) {
    CONTINUED.with_borrow_mut(|all| all.insert(thread, call));
}

/// Returns true if an untraced thread would have slept through the cause of a stop.
fn is_unseen(thread: Pid, stop: Stop) -> bool {
    use libc::{SIGCHLD, SIGCONT, SIGURG, SIGWINCH};

    let Stop::Signal(signal) = stop else {
        return stop != Stop::Paused;
    };
    let status = super::proc_file(thread, "status");
    let is_in = |set| signals(&status, set) >> (signal - 1) & 1 == 1;

    let is_ignored_by_default = [SIGCHLD, SIGCONT, SIGURG, SIGWINCH].contains(&signal);
    is_in("SigIgn:") || is_ignored_by_default && !is_in("SigCgt:")
}

fn has_signal_for_handler(thread: Pid) -> bool {
    let status = super::proc_file(thread, "status");
    let set = |name| signals(&status, name);

    (set("SigPnd:") | set("ShdPnd:")) & set("SigCgt:") & !set("SigBlk:") != 0
}

impl Continued {
    /// Returns `None` unless the thread is about to return from a call that has ended early.
    fn of(thread: Pid, registers: &Registers) -> Option<Continued> {
        let request = Request {
            number: registers.ended_call()?.number,
            arguments: std::array::from_fn(|index| registers.argument(index)),
        };
        let result = registers.result()?;

        let blocking = match result {
            INTERRUPTED => request.as_wait(thread)?,
            1.. => request.as_transfer(thread, result as u64)?,
            _ => return None,
        };
        Some(Continued {
            request,
            returns_to: registers.counter(),
            blocking,
            result,
            since: Instant::now(),
            is_in_kernel: false,
        })
    }

    /// Takes the result of a repetition. Returns false if the program's call is over.
    fn add(&mut self, result: i64) -> bool {
        let is_interrupted = [INTERRUPTED, -i64::from(ERESTARTSYS)].contains(&result);

        match self.blocking {
            _ if is_interrupted => true,
            Blocking::Wait(_) => {
                self.result = result;
                false
            }
            // As in the kernel, the bytes so far outweigh an error.
            Blocking::Transfer { total_bytes } => {
                self.result += result.max(0);
                result > 0 && (self.result as u64) < total_bytes
            }
        }
    }

    /// Returns the call that does the rest of the work. `None` if the program's call must end now.
    fn rest(&mut self, thread: Pid) -> Option<Request> {
        match self.blocking {
            Blocking::Transfer { .. } => self.request.after_bytes(thread, self.result as u64),
            Blocking::Wait(None) => Some(self.request),
            Blocking::Wait(Some(timeout)) => {
                let left = timeout.length.checked_sub(self.since.elapsed());
                if left.is_none() {
                    self.result = timeout.result;
                }
                Some(self.request.within(left?))
            }
        }
    }

    /// Lets the thread stand at the end of the program's own call. Unless that `goes_on`, no later stop shows the call.
    fn give_back(&self, mut registers: Registers, goes_on: bool) {
        for (index, value) in self.request.arguments.into_iter().enumerate() {
            registers.set_argument(index, value);
        }
        registers.set_result(self.result);
        registers.set_counter(self.returns_to);
        registers.set_call(if goes_on { self.request.number } else { -1 });

        // This fails only if the thread was killed.
        let _ = registers.write();
    }
}

impl Request {
    /// Makes a thread go back to the instruction before `returns_to`, and make this call there.
    fn repeat(&self, registers: &mut Registers, returns_to: u64) {
        for (index, value) in self.arguments.into_iter().enumerate() {
            registers.set_argument(index, value);
        }
        registers.go_to(CallSite::before(returns_to, self.number));

        // This fails only if the thread was killed.
        let _ = registers.write();
    }
}
