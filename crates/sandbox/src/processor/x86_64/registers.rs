//! A stopped thread on x86-64. The kernel keeps the number of its call in `orig_rax`, and never changes an argument.

use std::io;

use nix::sys::ptrace;
use nix::unistd::Pid;

use crate::processor::{CallSite, ERESTARTNOINTR, ERESTARTSYS};

/// Code segment of 64-bit programs.
const LONG_MODE: u64 = 0x33;

/// The registers of a stopped thread that the calling thread traces. Changes reach it with [`Registers::write`].
#[derive(Clone, Copy)]
pub(crate) struct Registers {
    thread: Pid,
    pub(super) raw: libc::user_regs_struct,
}

impl Registers {
    pub(crate) fn of(thread: Pid) -> io::Result<Registers> {
        let raw = ptrace::getregs(thread)?;
        Ok(Registers { thread, raw })
    }

    pub(crate) fn write(&self) -> io::Result<()> {
        Ok(ptrace::setregs(self.thread, self.raw)?)
    }

    pub(crate) fn is_64_bit(&self) -> bool {
        self.raw.cs == LONG_MODE
    }

    pub(crate) fn counter(&self) -> u64 {
        self.raw.rip
    }

    pub(crate) fn set_counter(&mut self, address: u64) {
        self.raw.rip = address;
    }

    pub(crate) fn stack_pointer(&self) -> u64 {
        self.raw.rsp
    }

    pub(crate) fn set_stack_pointer(&mut self, address: u64) {
        self.raw.rsp = address;
    }

    /// Returns the system call that the thread is in, has just finished, or will repeat.
    pub(crate) fn call(&self) -> Option<CallSite> {
        let number = self.raw.orig_rax as libc::c_long;
        (number >= 0).then(|| CallSite::before(self.raw.rip, number))
    }

    /// Returns the call that the thread has just finished, if the registers still have all its arguments.
    pub(crate) fn ended_call(&self) -> Option<CallSite> {
        if self.is_64_bit() && !self.is_unfinished() {
            self.call()
        } else {
            None
        }
    }

    pub(crate) fn set_result(&mut self, result: i64) {
        self.raw.rax = result as u64;
    }

    /// Replaces the call that the thread is about to enter.
    pub(crate) fn set_call(&mut self, number: libc::c_long) {
        self.raw.orig_rax = number as u64;
    }

    /// Returns an argument of that call, also at a stop at its end. They count from 0.
    pub(crate) fn argument(&self, index: usize) -> u64 {
        *{ *self }.argument_mut(index)
    }

    pub(crate) fn set_argument(&mut self, index: usize, value: u64) {
        *self.argument_mut(index) = value;
    }

    fn argument_mut(&mut self, index: usize) -> &mut u64 {
        let raw = &mut self.raw;
        match index {
            0 => &mut raw.rdi,
            1 => &mut raw.rsi,
            2 => &mut raw.rdx,
            3 => &mut raw.r10,
            4 => &mut raw.r8,
            _ => &mut raw.r9,
        }
    }

    /// Returns true if the thread stands in a call that has no result yet.
    pub(crate) fn is_unfinished(&self) -> bool {
        // The kernel puts this error there beforehand.
        self.call().is_some() && self.raw.rax as i64 == -i64::from(libc::ENOSYS)
    }

    /// Returns the result at a stop at the end of a call, and `None` at its beginning. An error is negative.
    pub(crate) fn result(&self) -> Option<i64> {
        (!self.is_unfinished()).then_some(self.raw.rax as i64)
    }

    /// Returns true if the thread, which an interrupt has stopped, makes this call next.
    pub(crate) fn will_make(&self, call: CallSite) -> bool {
        let error = (self.raw.rax as i32).wrapping_neg();
        self.call() == Some(call) && [ERESTARTSYS, ERESTARTNOINTR].contains(&error)
    }

    /// Makes the thread go on at an instruction, with the number of a call in its register.
    pub(crate) fn go_to(&mut self, call: CallSite) {
        self.raw.rip = call.instruction;
        self.raw.rax = call.number as u64;
        // Otherwise the kernel could go back by one instruction, to repeat a call that it has interrupted.
        self.raw.orig_rax = u64::MAX;
    }

    /// Returns registers with which the thread goes on as it would now, after it has made another call.
    pub(crate) fn for_later(self) -> Registers {
        self
    }
}
