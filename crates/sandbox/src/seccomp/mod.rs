//! Lets the harness answer chosen system calls of a program and of all its descendants.
//!
//! `intercept` puts a seccomp filter on a new process. Children inherit it, and neither `exec` nor a change of
//! user removes it. The kernel holds each chosen call and notifies a thread of the harness; see seccomp_unotify(2).
//! Calls of 32-bit programs pass.

mod call;
mod filter;
mod install;
mod paths;
mod syncs;
mod terminal;

use std::io;
use std::os::fd::{AsFd as _, OwnedFd};
use std::process::{Command, Stdio};
use std::sync::{Arc, OnceLock, mpsc};
use std::thread::{self, JoinHandle};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

pub(crate) use call::Call;
pub(crate) use filter::{Condition, MARK, Pattern};
pub use paths::{Access, PathWatch};
pub(crate) use terminal::Terminal;

/// Work that may block. It runs on a thread that has no other work and no child.
pub(crate) type Job = Box<dyn FnOnce() + Send>;

/// Answers some system calls.
pub(crate) trait Interceptor: Send + Sync {
    /// Returns the calls that it wants.
    fn patterns(&self) -> Vec<Pattern>;

    /// Sees each call before the first interceptor that wants it answers.
    fn observe(&self, _call: &Call) {}

    /// Answers a call, or returns a job that does. This must not block, because all other calls wait meanwhile.
    fn answer(self: Arc<Self>, call: Call) -> Option<Job>;
}

/// Prepares a command so that the interceptors get its calls, the first `exec` included. Call it after all other
/// `pre_exec` closures are set. Returns the thread that listens, which ends with the last process.
///
/// # Errors
/// The harness is out of descriptors or threads. If the kernel refuses the filter, the command's start fails.
pub(crate) fn intercept(
    command: &mut Command,
    interceptors: Vec<Arc<dyn Interceptor>>,
) -> io::Result<JoinHandle<()>> {
    let handover = install::before_exec(command, filter_for(&interceptors))?;
    listen(interceptors, move || handover.receive())
}

/// Starts the listener for the interceptors. Returns a function that gives their filter to the thread which calls it, and so to
/// all processes that this thread starts later. The filter has no effect on other threads.
///
/// # Errors
/// The harness is out of descriptors or threads.
pub(crate) fn intercept_thread(
    interceptors: Vec<Arc<dyn Interceptor>>,
) -> io::Result<impl FnOnce() -> io::Result<()> + Send> {
    let mut filter = filter_for(&interceptors);
    let (sender, receiver) = mpsc::channel();
    listen(interceptors, move || receiver.recv().ok())?;

    Ok(move || {
        let listener = install::in_this_thread(&mut filter)?;
        sender.send(listener).map_err(io::Error::other)
    })
}

fn filter_for(interceptors: &[Arc<dyn Interceptor>]) -> Vec<libc::sock_filter> {
    let patterns = interceptors.iter().flat_map(|one| one.patterns());
    filter::compile(&Vec::from_iter(patterns))
}

/// Starts the thread that passes the calls of a listener on to the interceptors.
fn listen(
    interceptors: Vec<Arc<dyn Interceptor>>,
    receive_listener: impl FnOnce() -> Option<OwnedFd> + Send + 'static,
) -> io::Result<JoinHandle<()>> {
    let patterns: Vec<Vec<Pattern>> = interceptors.iter().map(|one| one.patterns()).collect();
    // Only its pool of blocking threads is used, which grows when calls block and shrinks afterwards.
    let pool = tokio::runtime::Builder::new_current_thread()
        .thread_name("system call")
        .build()?;
    let listen = move || {
        // Without a listener the start has failed, and reports why.
        let Some(listener) = receive_listener().map(Arc::new) else {
            return;
        };
        while let Some(call) = next(&listener) {
            interceptors.iter().for_each(|one| one.observe(&call));
            let is_its = |of: &Vec<Pattern>| of.iter().any(|one| one.number == call.number);
            let its = patterns.iter().position(is_its).map(|at| &interceptors[at]);
            if let Some(job) = its.and_then(|one| one.clone().answer(call)) {
                pool.spawn_blocking(job);
            }
        }
    };
    thread::Builder::new().name("seccomp".into()).spawn(listen)
}

/// Waits for the next call. `None` when no process has the filter any more.
fn next(listener: &Arc<OwnedFd>) -> Option<Call> {
    loop {
        let mut polled = [PollFd::new(listener.as_fd(), PollFlags::POLLIN)];
        match poll(&mut polled, PollTimeout::NONE) {
            Ok(_) | Err(Errno::EINTR) => {}
            Err(_) => return None,
        }
        let events = polled[0].revents()?;
        if events.contains(PollFlags::POLLIN) {
            // A signal may have ended the call meanwhile.
            if let Ok(call) = Call::receive(listener) {
                return Some(call);
            }
        } else if events.contains(PollFlags::POLLHUP) {
            return None;
        }
    }
}

/// Returns the reason why this machine allows no interceptors. `None` if it does.
pub fn problem() -> Option<String> {
    static PROBLEM: OnceLock<Option<String>> = OnceLock::new();
    PROBLEM.get_or_init(|| try_out(Vec::new()).err()).clone()
}

/// Runs a shell that does nothing under the interceptors, and leaves no thread behind.
///
/// # Errors
/// Returns a clause with the reason if this machine does not allow that.
pub(crate) fn try_out(interceptors: Vec<Arc<dyn Interceptor>>) -> Result<(), String> {
    // Before 5.9 a listener cannot pass a descriptor, and before 5.8 it does not learn of the last process's end.
    let release = crate::util::kernel::Release::running();
    if release.is_before(5, 9) {
        return Err(format!("Linux {} is older than 5.9", release.0));
    }
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", ":"]).stdin(Stdio::null());
    let listener = intercept(&mut shell, interceptors).map_err(|error| error.to_string())?;
    // This waits for the process only after its output has ended. An earlier wait could take the stops that an
    // interceptor waits for as its tracer.
    let ran = shell.output();
    drop(shell);
    listener.join().map_err(|_| "the listener failed")?;
    match ran {
        Ok(output) if output.status.success() => Ok(()),
        Ok(output) => Err(format!("/bin/sh ended with {}", output.status)),
        Err(error) if error.raw_os_error() == Some(libc::EBUSY) => {
            Err("another program, such as a container runtime, already listens to seccomp".into())
        }
        Err(error) => Err(format!(
            "/bin/sh cannot start with a seccomp filter ({error})"
        )),
    }
}
