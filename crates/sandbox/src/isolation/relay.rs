//! A process that stands in for its child. It waits for the child, passes signals on to it, and
//! ends in the same way.
// `fork` and signal handlers have no safe wrappers.
#![allow(unsafe_code)]

use std::io;
use std::sync::atomic::AtomicI32;
use std::sync::atomic::Ordering::Relaxed;

use nix::errno::Errno;
use nix::sys::signal::{
    SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, raise, sigaction, sigprocmask,
};
use nix::sys::wait::{Id, WaitPidFlag, WaitStatus, waitid, waitpid};
use nix::unistd::{ForkResult, Pid, fork};

/// Exit code if the end of the child is unknown: `EX_SOFTWARE` of sysexits.h.
const INTERNAL: i32 = 70;

/// The signals with which a user or a terminal ends a run.
const SIGNALS: [Signal; 3] = [Signal::SIGINT, Signal::SIGTERM, Signal::SIGHUP];

/// Process ID of the child that gets the signals. 0 if there is none.
static CHILD: AtomicI32 = AtomicI32::new(0);

extern "C" fn pass_on(signal: libc::c_int) {
    let child = CHILD.load(Relaxed);
    if child > 0 {
        let errno = Errno::last_raw();
        // SAFETY: kill(2) is allowed in a signal handler, and its arguments are numbers.
        unsafe { libc::kill(child, signal) };
        Errno::set_raw(errno);
    }
}

/// The parent's side of a fork.
pub(super) struct Relay {
    child: Pid,
    before: Vec<(Signal, SigAction)>,
}

impl Relay {
    /// Forks this process. The parent gets a relay, and the child gets `None`. In the child the
    /// signals stay blocked until it calls [`listen`] or forks itself.
    pub(super) fn fork() -> io::Result<Option<Relay>> {
        block(SigmaskHow::SIG_BLOCK);
        // SAFETY: the caller has a single thread. So no other thread can hold a lock that the child
        // would never get.
        match unsafe { fork() } {
            Ok(ForkResult::Child) => {
                CHILD.store(0, Relaxed);
                Ok(None)
            }
            Ok(ForkResult::Parent { child }) => {
                CHILD.store(child.as_raw(), Relaxed);
                let pass = SigAction::new(
                    SigHandler::Handler(pass_on),
                    SaFlags::SA_RESTART,
                    SigSet::empty(),
                );
                let handle = |signal| {
                    // SAFETY: the handler only calls functions that are allowed in signal handlers.
                    let before = unsafe { sigaction(signal, &pass) };
                    before.ok().map(|before| (signal, before))
                };
                let before = SIGNALS.into_iter().filter_map(handle).collect();
                listen();
                Ok(Some(Relay { child, before }))
            }
            Err(error) => {
                listen();
                Err(error.into())
            }
        }
    }

    /// Waits until the child ends, and returns its status.
    pub(super) fn wait(self) -> WaitStatus {
        let child = self.child;
        self.wait_for(Some(child))
    }

    /// Does the same for process 1 of a PID namespace, which must also reap orphans.
    pub(super) fn wait_as_first(self) -> WaitStatus {
        self.wait_for(None)
    }

    fn wait_for(self, whom: Option<Pid>) -> WaitStatus {
        // `WNOWAIT` leaves the process in the table. So its process ID cannot pass to another
        // process before the signal handler stops using it.
        let ended = WaitPidFlag::WEXITED | WaitPidFlag::WNOWAIT;
        let status = loop {
            match waitid(whom.map_or(Id::All, Id::Pid), ended) {
                Ok(status) => {
                    let is_child = status.pid() == Some(self.child);
                    if is_child {
                        CHILD.store(0, Relaxed);
                    }
                    let _ = waitpid(status.pid(), None);
                    if is_child {
                        break status;
                    }
                }
                Err(Errno::EINTR) => {}
                // The child does not exist. This should never happen, but without this case the
                // loop would never end.
                Err(_) => break WaitStatus::Exited(self.child, INTERNAL),
            }
        };
        for (signal, before) in &self.before {
            // SAFETY: this restores the handler from before the fork.
            let _ = unsafe { sigaction(*signal, before) };
        }
        status
    }
}

/// Unblocks the signals.
pub(super) fn listen() {
    block(SigmaskHow::SIG_UNBLOCK);
}

fn block(how: SigmaskHow) {
    let signals: SigSet = SIGNALS.into_iter().collect();
    // The call fails only for invalid arguments.
    let _ = sigprocmask(how, Some(&signals), None);
}

/// Converts a status to an exit code, as shells do: 128 plus the number of the signal.
pub(super) fn code(status: WaitStatus) -> i32 {
    match status {
        WaitStatus::Exited(_, code) => code,
        WaitStatus::Signaled(_, signal, _) => 128 + signal as i32,
        _ => INTERNAL,
    }
}

/// Ends this process at once, without cleanup.
pub(super) fn leave(code: i32) -> ! {
    // SAFETY: the argument is a number, and the call never returns. Buffered output belongs to
    // another process, so it must not be written here.
    unsafe { libc::_exit(code) }
}

/// Ends this process in the same way as another one ended.
pub(super) fn end_like(status: WaitStatus) -> ! {
    let code = code(status);
    if let Some(signal) = SIGNALS
        .into_iter()
        .find(|signal| 128 + *signal as i32 == code)
    {
        // The child did not handle this signal, and neither does this process. So the signal ends
        // it.
        let _ = raise(signal);
    }
    if code > 128 {
        eprintln!(
            "ordeal: the run's process was killed by signal {}; the history is kept: check it with `ordeal check`",
            code - 128
        );
        std::process::exit(INTERNAL);
    }
    std::process::exit(code)
}
