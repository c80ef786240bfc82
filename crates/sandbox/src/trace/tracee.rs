//! A thread that the harness traces for a moment, to change a system call or to make some of its own.
//!
//! Faults may stop or kill the thread meanwhile. All signals reach it, and ptrace(2) puts it back into its
//! process's stop when the harness lets go.

use std::io;
use std::mem::ManuallyDrop;

use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use crate::processor::{CallSite, ERESTARTNOINTR, ERESTARTSYS, Registers};
use crate::seccomp::Call;
use crate::trace::{self, Resume, Stop};

/// A traced thread. Dropping it lets the thread run on.
pub(crate) struct Tracee {
    thread: Pid,
    /// Its process, if an `exec` may give the thread that ID.
    process: Option<Pid>,
    stop: Stop,
    /// True if a failpoint traces the thread already, and goes on to do so.
    is_borrowed: bool,
    /// The stop at an `exec`, of which that failpoint must learn.
    executed: Option<Stop>,
    /// True if the kernel has tried to continue an interrupted sleep in place of a [`Tracee::call`].
    was_asleep: bool,
}

impl Tracee {
    /// Cancels a call and stops its thread, which repeats the call when it runs on. Returns the thread's registers
    /// too. `None` if a signal came first.
    ///
    /// # Errors
    /// The thread cannot be traced. The kernel then carries the call out.
    pub(crate) fn catch(call: Call) -> io::Result<Option<(Tracee, Registers)>> {
        let thread = Pid::from_raw(call.thread);
        let site = CallSite::before(call.returns_to, call.number);
        let arguments = call.arguments;
        let is_borrowed = match ptrace::seize(thread, Options::PTRACE_O_TRACESYSGOOD) {
            // The kernel refuses a thread that has just been killed, too.
            Err(_) if !call.still_waits() => return Ok(None),
            // Only its tracer can interrupt a thread.
            Err(refused) => ptrace::interrupt(thread).map(|()| true).or(Err(refused))?,
            Ok(()) => false,
        };
        let mut tracee = Tracee {
            thread,
            process: None,
            stop: Stop::Interrupted,
            is_borrowed,
            executed: None,
            was_asleep: false,
        };
        if !is_borrowed {
            ptrace::interrupt(thread)?;
        }
        call.reply(Err(ERESTARTNOINTR));
        // A failpoint may stop the thread at the end of each call, which uses the interrupt up.
        while tracee.wait()? == Stop::Call {
            ptrace::interrupt(thread)?;
            trace::resume(thread, Stop::Call, Resume::Freely)?;
        }
        let registers = tracee.registers()?;
        let is_there =
            registers.will_make(site) && (0..6).all(|at| registers.argument(at) == arguments[at]);
        Ok(
            (matches!(tracee.stop, Stop::Interrupted | Stop::Paused) && is_there)
                .then_some((tracee, registers)),
        )
    }

    /// Makes one [`Tracee::call`] with a thread that the caller traces and has stopped, but not inside a system call. The
    /// thread then stands as before. A signal that it was about to get is dropped.
    pub(crate) fn detour(thread: Pid, call: CallSite, arguments: [u64; 6]) -> io::Result<u64> {
        let mut registers = Registers::of(thread)?.for_later();
        let mask = trace::signal_mask(thread)?;
        trace::set_signal_mask(thread, u64::MAX)?;

        // The caller resumes the thread.
        let mut tracee = ManuallyDrop::new(Tracee {
            thread,
            process: None,
            stop: Stop::Interrupted,
            is_borrowed: true,
            executed: None,
            was_asleep: false,
        });
        let result = tracee.call(call, arguments);
        if tracee.stop == Stop::Ended || tracee.executed.is_some() {
            drop(ManuallyDrop::into_inner(tracee));
            return Err(Errno::ESRCH.into());
        }

        if tracee.was_asleep {
            let number = libc::SYS_restart_syscall;
            registers.go_to(CallSite { number, ..call });
        }
        registers.write()?;
        trace::set_signal_mask(thread, mask)?;
        // Only after such a stop does the kernel repeat an interrupted call, or show a pause that the thread has passed.
        ptrace::interrupt(thread)?;
        result
    }

    /// Returns the thread's ID. After an `exec` it is that of the process.
    pub(crate) fn id(&self) -> i32 {
        self.thread.as_raw()
    }

    pub(crate) fn registers(&self) -> io::Result<Registers> {
        Registers::of(self.thread)
    }

    /// Lets a caught thread repeat its call with another value for an argument that is not the first, and stops it at
    /// the call's end. Returns its registers there, or `None` if a signal came before the call.
    pub(crate) fn repeat(&mut self, argument: usize, value: u64) -> io::Result<Option<Registers>> {
        self.process = trace::relative(self.thread, "Tgid:");
        loop {
            match self.resume()? {
                Stop::Call => break,
                Stop::Signal(_) => return Ok(None),
                _ => {}
            }
        }

        let mut registers = self.registers()?;
        registers.set_argument(argument, value);
        registers.write()?;
        self.run_to_call()?;
        self.registers().map(Some)
    }

    /// Makes the thread call the kernel. It must stand at the end of a call and have no signal handlers, as after an
    /// `exec`. The caller restores its registers.
    pub(crate) fn call(&mut self, call: CallSite, arguments: [u64; 6]) -> io::Result<u64> {
        let mut registers = self.registers()?;
        registers.go_to(call);
        for (index, value) in arguments.into_iter().enumerate() {
            registers.set_argument(index, value);
        }

        loop {
            registers.write()?;
            self.run_to_call()?;
            self.insist_on(call)?;
            self.run_to_call()?;

            let result = self
                .registers()?
                .result()
                .unwrap_or(-i64::from(libc::ENOSYS));
            if !(-4095..0).contains(&result) {
                return Ok(result as u64);
            }
            let error = -result as i32;
            if ![ERESTARTSYS, ERESTARTNOINTR].contains(&error) {
                return Err(io::Error::from_raw_os_error(error));
            }
        }
    }

    /// On aarch64, a thread that goes on at the instruction of an interrupted sleep gets `restart_syscall`, whatever its
    /// tracer has asked for.
    fn insist_on(&mut self, call: CallSite) -> io::Result<()> {
        let mut registers = self.registers()?;
        if registers.call() == Some(call) {
            return Ok(());
        }

        self.was_asleep = true;
        registers.set_call(call.number);
        registers.write()
    }

    fn run_to_call(&mut self) -> io::Result<()> {
        while self.resume()? != Stop::Call {}
        Ok(())
    }

    fn resume(&mut self) -> io::Result<Stop> {
        trace::resume(self.thread, self.stop, Resume::ToCall)?;
        self.wait()
    }

    /// Waits for the next stop. Fails with ESRCH if the thread has ended.
    fn wait(&mut self) -> io::Result<Stop> {
        let is_renamed =
            |to| Some(to) == self.process && trace::relative(self.thread, "Tgid:").is_none();
        // An `exec` waits until a tracer has taken the ends of all other threads, so this takes any stop.
        (self.thread, self.stop) = loop {
            match trace::wait() {
                Ok((thread, stop)) if thread == self.thread || is_renamed(thread) => {
                    break (thread, stop);
                }
                Ok((other, stop)) => trace::defer(other, stop),
                Err(Errno::EINTR) => {}
                Err(_) => break (self.thread, Stop::Ended),
            }
        };
        match self.stop {
            Stop::Ended => return Err(Errno::ESRCH.into()),
            Stop::Executed(_) => self.executed = Some(self.stop),
            _ => {}
        }
        Ok(self.stop)
    }
}

impl Drop for Tracee {
    fn drop(&mut self) {
        if self.is_borrowed {
            if self.stop == Stop::Call {
                // The thread may have passed a pause of its process. The next stop shows that.
                let _ = ptrace::interrupt(self.thread);
                self.stop = self.executed.unwrap_or(self.stop);
            }
            return trace::defer(self.thread, self.stop);
        }
        // A thread that was killed cannot be released. Its parent learns of its end only after its tracer has.
        while self.stop != Stop::Ended
            && trace::resume(self.thread, self.stop, Resume::Untraced).is_err()
        {
            let _ = self.wait();
        }
    }
}
