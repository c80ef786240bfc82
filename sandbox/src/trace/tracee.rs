//! A thread that the harness traces for a moment, to change a system call or to make some of its own.
//!
//! Faults may stop or kill the thread meanwhile. All signals reach it, and ptrace(2) puts it back into its
//! process's stop when the harness lets go.

use std::io;
use std::mem::ManuallyDrop;

pub(crate) use libc::user_regs_struct as Registers;
use nix::errno::Errno;
use nix::sys::ptrace::{self, Options};
use nix::unistd::Pid;

use crate::seccomp::Call;
use crate::trace::{self, Resume, Stop};

/// Results with which the kernel makes a thread repeat its call; see linux/errno.h. Programs never see them.
const ERESTARTSYS: i32 = 512;
const ERESTARTNOINTR: i32 = 513;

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
}

fn will_repeat(registers: &Registers) -> bool {
    [ERESTARTSYS, ERESTARTNOINTR].contains(&(registers.rax as i32).wrapping_neg())
}

impl Tracee {
    /// Cancels a call and stops its thread, which repeats the call when it runs on. Returns the thread's registers
    /// too. `None` if a signal came first.
    ///
    /// # Errors
    /// The thread cannot be traced. The kernel then carries the call out.
    pub(crate) fn catch(call: Call) -> io::Result<Option<(Tracee, Registers)>> {
        let thread = Pid::from_raw(call.thread);
        let place = (call.number as u64, call.returns_to);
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
        let is_there = (registers.orig_rax, registers.rip) == place && will_repeat(&registers);
        Ok(
            (matches!(tracee.stop, Stop::Interrupted | Stop::Paused) && is_there)
                .then_some((tracee, registers)),
        )
    }

    /// Makes one [`Tracee::call`] with a thread that the caller traces and has stopped, but not inside a system call. The
    /// thread then stands as before. A signal that it was about to get is dropped.
    pub(crate) fn detour(
        thread: Pid,
        instruction: u64,
        number: libc::c_long,
        arguments: [u64; 6],
    ) -> io::Result<u64> {
        let registers = ptrace::getregs(thread)?;
        let mask = trace::signal_mask(thread)?;
        trace::set_signal_mask(thread, u64::MAX)?;

        // The caller resumes the thread.
        let mut tracee = ManuallyDrop::new(Tracee {
            thread,
            process: None,
            stop: Stop::Interrupted,
            is_borrowed: true,
            executed: None,
        });
        let result = tracee.call(instruction, number, arguments);
        if tracee.stop == Stop::Ended || tracee.executed.is_some() {
            drop(ManuallyDrop::into_inner(tracee));
            return Err(Errno::ESRCH.into());
        }

        tracee.set_registers(registers)?;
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
        Ok(ptrace::getregs(self.thread)?)
    }

    pub(crate) fn set_registers(&self, registers: Registers) -> io::Result<()> {
        Ok(ptrace::setregs(self.thread, registers)?)
    }

    /// Lets a caught thread repeat its call with these registers, and stops it at the call's end. Returns its
    /// registers there, or `None` if a signal came before the call.
    pub(crate) fn repeat(&mut self, with: Registers) -> io::Result<Option<Registers>> {
        self.process = trace::relative(self.thread, "Tgid:");
        loop {
            match self.resume()? {
                Stop::Call => break,
                Stop::Signal(_) => return Ok(None),
                _ => {}
            }
        }
        self.set_registers(with)?;
        self.run_to_call()?;
        self.registers().map(Some)
    }

    /// Makes the thread call the kernel with the instruction `syscall` at this address. It must stand at the end of
    /// a call and have no signal handlers, as after an `exec`. The caller restores its registers.
    pub(crate) fn call(
        &mut self,
        instruction: u64,
        number: libc::c_long,
        [rdi, rsi, rdx, r10, r8, r9]: [u64; 6],
    ) -> io::Result<u64> {
        let call = Registers {
            rip: instruction,
            rax: number as u64,
            // Otherwise the kernel could restart a call that it thinks it has interrupted.
            orig_rax: u64::MAX,
            rdi,
            rsi,
            rdx,
            r10,
            r8,
            r9,
            ..self.registers()?
        };
        loop {
            self.set_registers(call)?;
            self.run_to_call()?;
            self.run_to_call()?;
            let after = self.registers()?;
            match after.rax as i64 {
                error @ -4095..0 if !will_repeat(&after) => {
                    return Err(io::Error::from_raw_os_error(-error as i32));
                }
                -4095..0 => {}
                _ => return Ok(after.rax),
            }
        }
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
