//! Stops a thread for a moment. No step blocks, because a thread in uninterruptible sleep may never stop.

use std::time::{Duration, Instant};

use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use super::Missing;
use super::registers::Registers;
use crate::trace::{self, Resume};

const LOOK_EVERY: Duration = Duration::from_micros(200);

/// A thread that was asked to stop. Dropping this lets it go on.
pub(super) struct Hold {
    pub(super) thread: Pid,
    /// True if the calling thread traces it for a failpoint. That tracer takes the stop, and resumes the thread.
    is_borrowed: bool,
}

impl Hold {
    /// Asks a thread to stop before it runs any more of its own code.
    pub(super) fn interrupt(thread: Pid, may_trace: bool) -> Result<Hold, Missing> {
        if !may_trace {
            return Err(Missing::TracesItself);
        }

        let is_borrowed = ptrace::seize(thread, Options::empty()).is_err();
        // Only its tracer can interrupt a thread.
        match ptrace::interrupt(thread) {
            Ok(()) => Ok(Hold {
                thread,
                is_borrowed,
            }),
            Err(_) if trace::has_ended(thread) => Err(Missing::Ended),
            Err(_) => Err(Missing::Refused),
        }
    }

    /// Waits until the thread has stopped or ended, but not beyond a deadline.
    pub(super) fn wait(&self, deadline: Instant) {
        while matches!(self.registers(), Err(Missing::NotStopped)) && Instant::now() < deadline {
            std::thread::sleep(LOOK_EVERY);
        }
    }

    pub(super) fn registers(&self) -> Result<Registers, Missing> {
        Registers::of(self.thread)
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        if !self.is_borrowed
            && let Some(stop) = trace::try_wait(self.thread)
        {
            // This fails only if the thread was killed.
            let _ = trace::go_on(self.thread, stop, Resume::Untraced);
        }
    }
}
