//! Decides which thread of the harness may trace the processes of a host.

use std::cell::{Cell, RefCell};
use std::sync::{PoisonError, RwLock, mpsc};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::sys::signal::{
    SaFlags, SigAction, SigEvent, SigHandler, SigSet, SigevNotify, Signal, sigaction,
};
use nix::sys::timer::{Expiration, Timer, TimerSetTimeFlags};
use nix::time::ClockId;
use nix::unistd::{Pid, gettid};

use super::{DEFERRED, Stop};
use crate::seccomp::Job;

/// No descriptor reports the stops of a tracee, so only a signal can wake a tracer for other work.
const WAKE: Signal = Signal::SIGURG;
/// Longest time for which a tracer waits.
pub(crate) const SLOW_TICK: Duration = Duration::from_millis(50);
/// The same while it has a failpoint, or has just had a job.
const TICK: Duration = Duration::from_millis(2);
const HURRIES_FOR: Duration = Duration::from_millis(100);
const LOOK_EVERY: Duration = Duration::from_micros(50);

/// The thread that traces all processes of a host at the moment, if one does.
#[derive(Debug, Default)]
pub(crate) struct Turns(RwLock<Option<(Pid, mpsc::Sender<Job>)>>);

impl Turns {
    /// Runs a job that traces one thread for a moment: here, or on the thread whose turn it is.
    pub(crate) fn run(&self, job: Job) {
        self.run_or_pass_on(job, |job| job());
    }

    /// Does the same for a job that may fail to let its thread go, because that thread never stops.
    pub(crate) fn run_and_release(&self, job: Job) {
        self.run_or_pass_on(job, on_own_tracer);
    }

    /// Does the same for such a job that traces many threads. Other jobs wait for it, because they would find theirs taken.
    pub(crate) fn run_alone(&self, job: Job) {
        let tracer = self.0.write().unwrap_or_else(PoisonError::into_inner);
        if tracer.is_none() {
            return on_own_tracer(job);
        }

        drop(tracer);
        self.run_and_release(job);
    }

    fn run_or_pass_on(&self, job: Job, run: fn(Job)) {
        match &*self.0.read().unwrap_or_else(PoisonError::into_inner) {
            None => run(job),
            Some((tracer, jobs)) => {
                let _ = jobs.send(job);
                interrupt_wait(*tracer);
            }
        }
    }

    /// Makes [`Turn::next`] return early.
    pub(crate) fn wake(&self) {
        if let Ok(turn) = self.0.try_read()
            && let Some((tracer, jobs)) = &*turn
        {
            let _ = jobs.send(Box::new(|| {}));
            interrupt_wait(*tracer);
        }
    }

    /// Makes it the turn of the calling thread. `None` while a job or another turn goes on.
    pub(crate) fn try_take(&self) -> Result<Option<Turn<'_>>, Errno> {
        extern "C" fn wake(_: i32) {}
        let Some(mut tracer) = self.0.try_write().ok().filter(|tracer| tracer.is_none()) else {
            return Ok(None);
        };
        // SAFETY: the handler does nothing.
        unsafe {
            sigaction(
                WAKE,
                &SigAction::new(SigHandler::Handler(wake), SaFlags::empty(), SigSet::empty()),
            )
        }?;
        SigSet::from(WAKE).thread_block()?;
        let here = SigevNotify::SigevThreadId {
            signal: WAKE,
            thread_id: gettid().as_raw(),
            si_value: 0,
        };
        let mut ticks = Timer::new(ClockId::CLOCK_MONOTONIC, SigEvent::new(here))?;
        ticks.set(
            Expiration::Interval(SLOW_TICK.into()),
            TimerSetTimeFlags::empty(),
        )?;
        let (sender, jobs) = mpsc::channel();
        *tracer = Some((gettid(), sender));
        Ok(Some(Turn {
            turns: self,
            jobs,
            ticks: RefCell::new(ticks),
            hurries_until: Cell::new(None),
        }))
    }
}

/// The caller must hold the lock of the turns, which keeps the tracer from ending.
fn interrupt_wait(tracer: Pid) {
    // SAFETY: a system call without pointers.
    unsafe {
        libc::syscall(
            libc::SYS_tgkill,
            std::process::id(),
            tracer.as_raw(),
            WAKE as i32,
        )
    };
}

/// Runs a job on a new thread, and returns when the kernel has released all that this thread traced.
///
/// A tracer can detach only from a stopped thread. The others stay taken until the tracer has exited: see ptrace(2).
fn on_own_tracer(job: Job) {
    let tracer = thread::Builder::new().name("tracer".into()).spawn(|| {
        job();
        gettid()
    });
    // After an error the job is dropped, which closes its channels.
    let Ok(Ok(tracer)) = tracer.map(JoinHandle::join) else {
        return;
    };

    // `join` returns early in the exit of a thread, before the kernel releases its tracees.
    while !super::has_ended(tracer) {
        thread::sleep(LOOK_EVERY);
    }
}

/// The right to trace all processes of a host, and the duty to run the jobs of others.
pub(crate) struct Turn<'a> {
    turns: &'a Turns,
    jobs: mpsc::Receiver<Job>,
    ticks: RefCell<Timer>,
    hurries_until: Cell<Option<Instant>>,
}

impl Turn<'_> {
    /// Shortens the ticks for a moment. Short ones throughout a run would cost too much.
    pub(crate) fn hurry(&self) {
        if self
            .hurries_until
            .replace(Some(Instant::now() + HURRIES_FOR))
            .is_none()
        {
            self.set_tick(TICK);
        }
    }

    fn set_tick(&self, tick: Duration) {
        let every = Expiration::Interval(tick.into());
        // Only a wrong argument makes this fail.
        let _ = self
            .ticks
            .borrow_mut()
            .set(every, TimerSetTimeFlags::empty());
    }

    /// Returns the next stop. Fails with EINTR after a job or a tick, and with ECHILD if no thread is traced.
    pub(crate) fn next(&self) -> Result<(Pid, Stop), Errno> {
        let (thread, stop) = self.wait()?;
        super::hiding::stopped(thread, stop);
        Ok((thread, stop))
    }

    fn wait(&self) -> Result<(Pid, Stop), Errno> {
        if let Some(stop) = DEFERRED.with_borrow_mut(|all| all.pop_front()) {
            return Ok(stop);
        }
        // A job that comes between the look and the wait is late by one tick.
        SigSet::from(WAKE).thread_unblock()?;
        let job = self.jobs.try_recv().ok();
        let stop = if job.is_none() {
            super::wait()
        } else {
            Err(Errno::EINTR)
        };
        SigSet::from(WAKE).thread_block()?;

        if let Some(job) = job {
            job();
            self.hurry();
        } else if self
            .hurries_until
            .get()
            .is_some_and(|until| until < Instant::now())
        {
            self.hurries_until.set(None);
            self.set_tick(SLOW_TICK);
        }
        stop
    }
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut tracer = self.turns.0.write().unwrap_or_else(PoisonError::into_inner);
        self.jobs.try_iter().for_each(|job| job());
        *tracer = None;
    }
}
