//! A stopped thread on aarch64. A system call has its number in x8, and its arguments in x0 to x5.
//!
//! The kernel's ptrace.c and signal.c show a call in three ways that x86-64 does not:
//!
//! - The result replaces the first argument. Only /proc still has that.
//! - Before a stop for a signal or an interrupt, the kernel forgets the call. To repeat it, it has already moved the
//!   thread back to the instruction.
//! - At a stop at a call, x7 is not the program's, and the kernel discards what a tracer writes there. So registers from
//!   such a stop must be written back only at another one.
// nix has neither the number of the call nor the length of the registers.
#![allow(unsafe_code)]

use std::io;

use nix::errno::Errno;
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::code::SYSTEM_CALL;
use crate::processor::{CallSite, ERESTARTNOINTR, ERESTARTSYS};

// Sets of registers; see linux/elf.h.
const GENERAL: usize = 1;
const CALL_NUMBER: usize = 0x404;

// More results with which the kernel repeats a call.
const ERESTARTNOHAND: i32 = 514;
const ERESTART_RESTARTBLOCK: i32 = 516;

// Places in the kernel's `user_pt_regs`, which begins with x0 to x30, and ends with the flags.
const NUMBER: usize = 8;
const STACK_POINTER: usize = 31;
const COUNTER: usize = 32;
const FLAGS: usize = 33;
const WORDS: usize = 34;

/// Flags that say that the last instruction was an indirect branch. In guarded code, the next one must then be `bti`.
const BRANCH_TYPE: u64 = 0b11 << 10;

const NO_CALL: i32 = -1;

/// The registers of a stopped thread that the calling thread traces. Changes reach it with [`Registers::write`].
#[derive(Clone, Copy)]
pub(crate) struct Registers {
    thread: Pid,
    pub(super) raw: [u64; WORDS],
    /// Bytes of `raw` that the kernel has filled. A 32-bit program has fewer.
    length: usize,
    /// The call that the kernel is working on.
    in_call: i32,
    /// True at a stop at the end of a call.
    has_result: bool,
}

/// Reads a set of registers, and returns its length in bytes.
pub(super) fn read_set<T: Copy>(thread: Pid, set: usize, into: &mut [T]) -> io::Result<usize> {
    transfer(libc::PTRACE_GETREGSET, thread, set, into, size_of_val(into))
}

/// `T` must be an integer.
fn transfer<T: Copy>(
    request: libc::c_uint,
    thread: Pid,
    set: usize,
    values: &mut [T],
    length: usize,
) -> io::Result<usize> {
    let mut part = libc::iovec {
        iov_base: values.as_mut_ptr().cast(),
        iov_len: length.min(size_of_val(values)),
    };

    // SAFETY: the kernel stays within `values`, which outlives the call, and for which all bytes are valid.
    Errno::result(unsafe { libc::ptrace(request, thread.as_raw(), set, &raw mut part) })?;
    Ok(part.iov_len)
}

fn is_at_end_of_call(thread: Pid) -> io::Result<bool> {
    let request = libc::PTRACE_GET_SYSCALL_INFO;
    let mut kind = 0_u8;

    // SAFETY: the kernel writes only the first byte of its answer, to a variable that outlives the call.
    Errno::result(unsafe { libc::ptrace(request, thread.as_raw(), 1_usize, &raw mut kind) })?;
    Ok(kind == libc::PTRACE_SYSCALL_INFO_EXIT)
}

impl Registers {
    pub(crate) fn of(thread: Pid) -> io::Result<Registers> {
        let mut raw = [0; WORDS];
        let length = read_set(thread, GENERAL, &mut raw)?;

        let mut in_call = [NO_CALL];
        read_set(thread, CALL_NUMBER, &mut in_call)?;
        let [in_call] = in_call;

        Ok(Registers {
            thread,
            raw,
            length,
            in_call,
            has_result: is_at_end_of_call(thread)?,
        })
    }

    pub(crate) fn write(&self) -> io::Result<()> {
        let request = libc::PTRACE_SETREGSET;
        transfer(
            request,
            self.thread,
            GENERAL,
            &mut { self.raw },
            self.length,
        )?;
        transfer(request, self.thread, CALL_NUMBER, &mut [self.in_call], 4).map(drop)
    }

    pub(crate) fn is_64_bit(&self) -> bool {
        self.length == size_of_val(&self.raw)
    }

    pub(crate) fn counter(&self) -> u64 {
        self.raw[COUNTER]
    }

    pub(crate) fn set_counter(&mut self, address: u64) {
        self.raw[COUNTER] = address;
    }

    pub(crate) fn stack_pointer(&self) -> u64 {
        self.raw[STACK_POINTER]
    }

    pub(crate) fn set_stack_pointer(&mut self, address: u64) {
        self.raw[STACK_POINTER] = address;
    }

    /// Returns the system call that the thread is in, has just finished, or will repeat.
    pub(crate) fn call(&self) -> Option<CallSite> {
        if self.in_call != NO_CALL {
            return Some(CallSite::before(self.counter(), self.in_call.into()));
        }
        // This is the end of `rt_sigreturn`, and the registers are those from before the signal.
        if self.has_result {
            return None;
        }

        let next = self.next_call();
        let last = CallSite::before(next.instruction, next.number);
        let is_call = |call: &CallSite| {
            let code = ptrace::read(self.thread, call.instruction as ptrace::AddressType);
            code.is_ok_and(|code| code.to_le_bytes().starts_with(SYSTEM_CALL))
        };
        [next, last].into_iter().find(is_call)
    }

    /// Describes the next instruction as if it made a call.
    fn next_call(&self) -> CallSite {
        CallSite {
            number: (self.raw[NUMBER] as i32).into(),
            instruction: self.counter(),
        }
    }

    /// Returns the call that the thread has just finished, if the registers still have all its arguments. They never do, because
    /// the result replaces the first.
    pub(crate) fn ended_call(&self) -> Option<CallSite> {
        None
    }

    pub(crate) fn set_result(&mut self, result: i64) {
        self.raw[0] = result as u64;
    }

    /// Replaces the call that the thread is about to enter.
    pub(crate) fn set_call(&mut self, number: libc::c_long) {
        self.in_call = number as i32;
    }

    /// Returns an argument of that call, also at a stop at its end. They count from 0.
    pub(crate) fn argument(&self, index: usize) -> u64 {
        if index == 0 && self.has_result {
            // This fails only if the thread was killed.
            return self.first_argument().unwrap_or_default();
        }
        self.raw[index]
    }

    /// See proc_pid_syscall(5).
    fn first_argument(&self) -> Option<u64> {
        let line = std::fs::read_to_string(format!("/proc/{}/syscall", self.thread)).ok()?;
        let first = line.split(' ').nth(1)?.strip_prefix("0x")?;
        u64::from_str_radix(first, 16).ok()
    }

    pub(crate) fn set_argument(&mut self, index: usize, value: u64) {
        self.raw[index] = value;
    }

    /// Returns true if the thread stands in a call that has no result yet.
    pub(crate) fn is_unfinished(&self) -> bool {
        self.in_call != NO_CALL && !self.has_result
    }

    /// Returns the result at a stop at the end of a call, and `None` at its beginning. An error is negative.
    pub(crate) fn result(&self) -> Option<i64> {
        (!self.is_unfinished()).then_some(self.raw[0] as i64)
    }

    /// Returns true if the thread, which an interrupt has stopped, makes this call next.
    pub(crate) fn will_make(&self, call: CallSite) -> bool {
        self.in_call == NO_CALL && self.next_call() == call
    }

    /// Makes the thread go on at an instruction, with the number of a call in its register.
    pub(crate) fn go_to(&mut self, call: CallSite) {
        self.raw[COUNTER] = call.instruction;
        self.raw[NUMBER] = call.number as u64;
        self.raw[FLAGS] &= !BRANCH_TYPE;
        // Otherwise the kernel could take the first argument for a result that asks it to repeat a call.
        self.in_call = NO_CALL;
        self.has_result = false;
    }

    /// Returns registers with which the thread goes on as it would now, after it has made another call. The kernel could
    /// then no longer repeat an interrupted call, because it has lost the first argument.
    pub(crate) fn for_later(mut self) -> Registers {
        let error = self.result().filter(|_| self.in_call != NO_CALL);
        let number = match error.and_then(|error| i32::try_from(error.wrapping_neg()).ok()) {
            Some(ERESTARTSYS | ERESTARTNOINTR | ERESTARTNOHAND) => self.in_call.into(),
            Some(ERESTART_RESTARTBLOCK) => libc::SYS_restart_syscall,
            _ => return self,
        };

        self.set_argument(0, self.argument(0));
        self.go_to(CallSite::before(self.counter(), number));
        self
    }
}
