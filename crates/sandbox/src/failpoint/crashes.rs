//! Takes the stack of a thread as it crashes. Whichever tracer has the host shows its stops here.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::Mutex;
use std::thread::sleep;
use std::time::{Duration, Instant};

use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use super::signals;
use crate::executable::Executable;
use crate::stacks::{self, Process};
use crate::trace::{self, Stop};
use crate::util::sync::lock;

/// Most crashes of a host that are kept. The oldest one gives way.
const MOST_CRASHES: usize = 8;
/// Time limit for a stack. Most of it goes to the symbols of a large program.
const TAKEN_WITHIN: Duration = Duration::from_secs(10);
/// Time that the process then gets to end.
const ENDS_WITHIN: Duration = Duration::from_millis(100);

/// A process that a signal of its own making has ended, with or without a handler.
#[derive(Clone, Debug)]
pub struct Crash {
    /// How it ended. A handler may exit with any code.
    pub status: ExitStatus,
    /// The process, with only the thread that crashed. Its stack lacks the frames of handlers.
    pub process: Process,
}

#[derive(Debug, Default)]
pub(super) struct Crashes {
    all: Mutex<Vec<Crash>>,
    /// A stack may delay the end of a process until then.
    delayed_until: Mutex<Option<Instant>>,
}

impl Crashes {
    /// Looks at a stop of a thread that the caller traces, and is about to resume.
    pub(super) fn observe(&self, thread: Pid, stop: Stop) {
        match stop {
            Stop::Signal(signal) if signals::is_own_crash(thread, signal) => {
                if Executable::of(thread).is_none_or(|program| program.reports_crashes) {
                    return;
                }

                if signals::is_fatal(thread, signal) {
                    self.add(thread, ExitStatus::from_raw(signal), false);
                } else {
                    // The handler may return. So the stack waits for the end of the thread, which shows if it has.
                    let _ = ptrace::setoptions(thread, trace::FOLLOW | Options::PTRACE_O_TRACEEXIT);
                }
            }
            Stop::Exiting => {
                if let Ok(status) = ptrace::getevent(thread).map(|status| status as i32)
                    && ![0, libc::SIGKILL].contains(&status)
                {
                    self.add(thread, ExitStatus::from_raw(status), true);
                }
            }
            _ => {}
        }
    }

    fn add(&self, thread: Pid, status: ExitStatus, needs_handler: bool) {
        let id = trace::relative(thread, "Tgid:").unwrap_or(thread).as_raw() as u32;
        if lock(&self.all).iter().any(|crash| crash.process.id == id) {
            return;
        }

        *lock(&self.delayed_until) = Some(Instant::now() + TAKEN_WITHIN);
        let (process, is_in_handler) = stacks::of_crash(thread);
        *lock(&self.delayed_until) = Some(Instant::now() + ENDS_WITHIN);

        if is_in_handler || !needs_handler {
            let mut all = lock(&self.all);
            if all.len() == MOST_CRASHES {
                all.remove(0);
            }
            all.push(Crash { status, process });
        }
    }

    pub(super) fn take(&self) -> Vec<Crash> {
        std::mem::take(&mut lock(&self.all))
    }

    pub(super) fn wait(&self) {
        while lock(&self.delayed_until).is_some_and(|until| Instant::now() < until) {
            sleep(Duration::from_millis(1));
        }
    }
}
