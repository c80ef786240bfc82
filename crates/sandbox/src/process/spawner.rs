//! Starts processes that cannot outlive the harness. One thread starts all of them, and the kernel
//! kills them when this thread ends.
// Code that runs between fork and exec has no safe wrapper.
#![allow(unsafe_code)]

use std::fs::File;
use std::os::fd::OwnedFd;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::sync::{Arc, OnceLock, mpsc};
use std::{io, thread};

use nix::errno::Errno;
use nix::sys::resource::{Resource, setrlimit};

use crate::clock::Clock;
use crate::descriptors;
use crate::disk::Syncs;
use crate::isolation::{as_host, namespaces};
use crate::process::keeper;
use crate::process::pidfd::PidFd;
use crate::seccomp::{self, Interceptor};

/// A child process, and the descriptor to wait for its end.
pub(super) struct Spawned {
    pub(super) child: Child,
    pub(super) pidfd: PidFd,
}

type Job = Box<dyn FnOnce() + Send>;

/// What a process finds instead of the machine's own.
#[derive(Clone, Default)]
pub struct Surroundings {
    /// Network namespace. `None` is the harness's own one.
    pub network: Option<Arc<OwnedFd>>,
    /// Host name. `None` is that of the machine.
    pub host_name: Option<String>,
    /// Private clock. It needs a keeper: a wait for the program itself would take the stops that its tracer waits for.
    pub clock: Option<Arc<Clock>>,
    /// Disk that gets the process's `sync` and `syncfs`, if this machine allows seccomp.
    pub disk: Option<Syncs>,
    /// Lookout that sees each `exec`, on the same condition.
    pub lookout: Option<Arc<super::Lookout>>,
    /// Gate at which the process waits for a tracer. It needs a keeper, as a clock does.
    pub gate: Option<super::Gate>,
    /// Pipes for its standard input and output. Only its standard error then goes to the log.
    pub pipes: Option<Arc<Pipes>>,
}

/// A process's own ends of two pipes.
pub struct Pipes {
    /// Its standard input.
    pub input: io::PipeReader,
    /// Its standard output.
    pub output: io::PipeWriter,
}

/// Starts the command in a new session. However the harness ends, the kernel then kills the process
/// with SIGKILL, even if it is stopped. With the pipe `keeper`, that process is a keeper, which kills
/// the command and all that it has started.
///
/// # Errors
/// The program is missing or cannot be executed, or a limit is reached.
pub(super) fn spawn(
    command: Command,
    surroundings: Surroundings,
    keeper: Option<OwnedFd>,
) -> io::Result<Spawned> {
    static SPAWNER: OnceLock<Option<mpsc::Sender<Job>>> = OnceLock::new();
    let gone = || io::Error::other("the thread that starts processes is gone: this is a bug");
    // The kernel sends the signal of `PR_SET_PDEATHSIG` when the *thread* that forked ends. So this
    // thread must never end.
    let spawner = SPAWNER.get_or_init(|| {
        let (jobs, queue) = mpsc::channel::<Job>();
        let work = move || queue.into_iter().for_each(|job| job());
        thread::Builder::new()
            .name("spawner".to_owned())
            .spawn(work)
            .ok()?;
        Some(jobs)
    });
    let clock = surroundings
        .clock
        .map(|clock| clock as Arc<dyn Interceptor>);
    let disk = surroundings.disk.filter(|_| seccomp::problem().is_none());
    let lookout = surroundings
        .lookout
        .filter(|_| seccomp::problem().is_none());
    let interceptors = clock
        .into_iter()
        .chain(disk.map(|disk| Arc::new(disk) as _))
        .chain(lookout.map(|lookout| lookout as _))
        .collect();
    let (answer, answered) = mpsc::channel();
    let job = move || {
        let here = || spawn_here(command, keeper, surroundings.gate, interceptors);
        let here = || as_host(surroundings.host_name.as_deref(), here);
        let spawned = match &surroundings.network {
            Some(network) => within(network, here),
            None => here(),
        };
        // If the caller no longer waits, the process runs until the harness ends.
        let _ = answer.send(spawned);
    };
    let spawner = spawner.as_ref().ok_or_else(gone)?;
    spawner.send(Box::new(job)).map_err(|_| gone())?;
    answered.recv().map_err(|_| gone())?
}

/// Starts a process in a network namespace. A child gets the namespace of the thread that forks it,
/// so this thread enters it first. The program itself may run as a user who is not allowed to.
fn within(network: &OwnedFd, spawn: impl FnOnce() -> io::Result<Spawned>) -> io::Result<Spawned> {
    let own = OwnedFd::from(File::open("/proc/thread-self/ns/net")?);
    namespaces::enter(network)?;
    let spawned = spawn();
    namespaces::enter(&own)?;
    spawned
}

fn spawn_here(
    mut command: Command,
    keeper: Option<OwnedFd>,
    gate: Option<super::Gate>,
    interceptors: Vec<Arc<dyn Interceptor>>,
) -> io::Result<Spawned> {
    let harness = std::process::id();
    let limits = descriptors::original_limits();
    // SAFETY: between fork and exec only async-signal-safe calls are allowed. These are plain
    // system calls. Nothing allocates, locks or panics.
    unsafe {
        command.pre_exec(move || {
            // In its own session the process does not get Ctrl-C from the terminal. Only the
            // harness does, which heals all faults first.
            Errno::result(libc::setsid())?;
            Errno::result(libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL))?;
            // The harness raised its own limit. A program under test gets the user's original
            // limit.
            if let Some((soft, hard)) = limits {
                setrlimit(Resource::RLIMIT_NOFILE, soft, hard)?;
            }
            // If the harness ended before `prctl`, the kernel never sends the signal.
            if libc::getppid() as u32 != harness {
                return Err(io::Error::from_raw_os_error(libc::ESRCH));
            }
            Ok(())
        });
    }
    if let Some(reports) = &keeper {
        keeper::insert(&mut command, reports);
    }
    if let Some(gate) = gate {
        gate.insert(&mut command);
    }
    if !interceptors.is_empty() {
        seccomp::intercept(&mut command, interceptors)?;
    }
    let mut child = command.spawn()?;
    match PidFd::open(child.id()) {
        Ok(pidfd) => Ok(Spawned { child, pidfd }),
        Err(error) => {
            child.kill()?;
            child.wait()?;
            Err(error)
        }
    }
}
