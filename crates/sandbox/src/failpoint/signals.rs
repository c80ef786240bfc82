//! Undoes what tracing does to a program's own signals. Both effects come from `force_sig_info_to_task` in kernel/signal.c:
//!
//! - If a thread that blocks or ignores SIGTRAP hits a breakpoint, the kernel unblocks the signal and resets its action.
//! - A fault, such as a wrong address, cannot end a traced process 1.

use std::io;

use nix::sys::ptrace;
use nix::sys::signal::Signal;
use nix::unistd::Pid;

use crate::process::state::has_signal;
use crate::processor::code::{BREAKPOINT, PAST_BREAKPOINT, SYSTEM_CALL};
use crate::processor::layout::RED_ZONE;
use crate::processor::{CallSite, Registers};
use crate::trace::tracee::Tracee;
use crate::trace::{self, Memory};

/// Distance below the stack pointer at which an action fits, beyond the red zone.
const SCRATCH: u64 = RED_ZONE + 32;

/// The kernel's `struct sigaction`: handler, flags, restorer and mask.
type Action = [u64; 4];

/// What a program wants done with its own SIGTRAP.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OnTrap {
    Default,
    /// Something else. The process must get no breakpoint until that is read.
    Unread,
    Own {
        action: Action,
        /// Address of an instruction for system calls, with which the action can be set again.
        instruction: u64,
    },
}

fn has_own_action(thread: Pid) -> bool {
    let status = trace::proc_file(thread, "status");
    has_signal(&status, "SigCgt:", Signal::SIGTRAP)
        || has_signal(&status, "SigIgn:", Signal::SIGTRAP)
}

impl OnTrap {
    /// Notices that a process has an action of its own.
    pub(super) fn refresh(&mut self, process: Pid) {
        if *self == OnTrap::Default && has_own_action(process) {
            *self = OnTrap::Unread;
        }
    }

    /// Reads the action through an interrupted thread, if that stands in a system call. Elsewhere it could be in a
    /// restartable sequence, which a detour would break.
    pub(super) fn read(&mut self, thread: Pid, memory: &Memory) -> io::Result<()> {
        if let Some(CallSite { instruction, .. }) = Registers::of(thread)?.call() {
            *self = OnTrap::of(sigaction(thread, memory, instruction, None)?, instruction);
        }
        Ok(())
    }

    /// Reads the action through a thread that stands before a SIGTRAP, which it then no longer gets. Returns true if the
    /// program has ever set one: a reset leaves the flags, the restorer and the mask, which `exec` has cleared.
    pub(super) fn read_at_trap(&mut self, thread: Pid, memory: &Memory) -> io::Result<bool> {
        let instruction = match Registers::of(thread)?.call() {
            Some(call) => call.instruction,
            None => call_in_vdso(memory)?,
        };

        let action = sigaction(thread, memory, instruction, None)?;
        *self = OnTrap::of(action, instruction);
        Ok(action != Action::default())
    }

    /// Takes the action from a system call that is about to set it.
    pub(super) fn observe(&mut self, registers: &Registers, memory: &Memory) {
        if let Some(call) = registers.call()
            && call.number == libc::SYS_rt_sigaction
            && registers.is_unfinished()
            && registers.argument(0) as i32 == libc::SIGTRAP
            && let Ok(action) = memory.words(registers.argument(1))
        {
            *self = OnTrap::of(action, call.instruction);
        }
    }

    /// Notes that the program gets a SIGTRAP of its own, which uses some handlers up.
    pub(super) fn deliver(&mut self) {
        if matches!(self, OnTrap::Own { action: [_, flags, ..], .. } if *flags as i32 & libc::SA_RESETHAND != 0)
        {
            *self = OnTrap::Default;
        }
    }

    fn of(action: Action, instruction: u64) -> OnTrap {
        if action[0] == libc::SIG_DFL as u64 {
            OnTrap::Default
        } else {
            OnTrap::Own {
                action,
                instruction,
            }
        }
    }

    pub(super) fn ignores(self) -> bool {
        matches!(self, OnTrap::Own { action: [handler, ..], .. } if handler == libc::SIG_IGN as u64)
    }

    pub(super) fn has_handler(self) -> bool {
        matches!(self, OnTrap::Own { .. }) && !self.ignores()
    }

    /// Returns true if the kernel no longer has the program's action.
    pub(super) fn is_reset(self, thread: Pid) -> bool {
        matches!(self, OnTrap::Own { .. }) && !has_own_action(thread)
    }

    /// Sets the action again through a stopped thread, if it was reset.
    pub(super) fn restore(self, thread: Pid, memory: &Memory) {
        if let OnTrap::Own {
            action,
            instruction,
        } = self
            && self.is_reset(thread)
        {
            let _ = sigaction(thread, memory, instruction, Some(action));
        }
    }
}

/// Returns the address of an instruction for system calls that each process has.
fn call_in_vdso(memory: &Memory) -> io::Result<u64> {
    let vdso = memory.mapping("[vdso]")?;
    let code = memory.read(vdso.start, (vdso.end - vdso.start) as usize)?;

    let mut places = (0..code.len()).step_by(BREAKPOINT.len());
    let place = places.find(|at| code[*at..].starts_with(SYSTEM_CALL));
    Ok(vdso.start + place.ok_or(io::ErrorKind::NotFound)? as u64)
}

/// Makes a stopped thread call `rt_sigaction` for SIGTRAP. Returns the action that it had.
fn sigaction(
    thread: Pid,
    memory: &Memory,
    instruction: u64,
    new: Option<Action>,
) -> io::Result<Action> {
    let registers = Registers::of(thread)?;
    // Only at the thread's own instruction does a detour notice an interrupted sleep.
    let instruction = registers.call().map_or(instruction, |own| own.instruction);
    if registers.is_unfinished() || memory.read(instruction, SYSTEM_CALL.len())? != SYSTEM_CALL {
        return Err(io::ErrorKind::Unsupported.into());
    }

    let scratch = registers.stack_pointer().wrapping_sub(SCRATCH);
    let saved: Action = memory.words(scratch)?;
    memory.write_words(scratch, &new.unwrap_or(saved))?;

    let arguments = [
        libc::SIGTRAP as u64,
        new.map_or(0, |_| scratch),
        scratch,
        8,
        0,
        0,
    ];
    let call = CallSite {
        number: libc::SYS_rt_sigaction,
        instruction,
    };
    let old = Tracee::detour(thread, call, arguments).and_then(|_| memory.words(scratch));
    memory.write_words(scratch, &saved)?;
    old
}

/// Blocks SIGTRAP again after a breakpoint, if the thread seems to have blocked it. The mask before is not on record.
///
/// One sign is a handler that the kernel has dropped. The other is a mask with most signals, unless that spares all faults.
pub(super) fn block_trap_again(thread: Pid, has_lost_handler: bool) {
    const STANDARD: u64 = (1 << 31) - 1;
    let bit = |signal: i32| 1_u64 << (signal - 1);
    let faults = bit(libc::SIGILL) | bit(libc::SIGFPE) | bit(libc::SIGBUS) | bit(libc::SIGSEGV);

    let mask = trace::signal_mask(thread).unwrap_or_default();
    let blocks_most = (mask & STANDARD).count_ones() > STANDARD.count_ones() / 2;
    // With an empty mask, the breakpoint of another thread is the likelier cause of the loss.
    if has_lost_handler && mask != 0 || blocks_most && mask & faults != 0 {
        let _ = trace::set_signal_mask(thread, mask | bit(libc::SIGTRAP));
    }
}

/// Puts a thread behind the program's own trap instruction.
pub(super) fn skip_trap(thread: Pid) {
    if let Ok(mut registers) = Registers::of(thread) {
        registers.set_counter(registers.counter() - PAST_BREAKPOINT + BREAKPOINT.len() as u64);
        let _ = registers.write();
    }
}

/// Returns true if the thread's own instruction has caused the signal that it is about to get.
pub(super) fn is_from_instruction(thread: Pid) -> bool {
    ptrace::getsiginfo(thread).is_ok_and(|signal| signal.si_code > 0)
}

/// Returns true if a thread is about to get the signal of a crash, and has caused or raised it. The signal of `kill` reaches
/// any thread at any instruction.
pub(super) fn is_own_crash(thread: Pid, signal: i32) -> bool {
    use libc::{SIGABRT, SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGSYS, SIGTRAP};

    matches!(
        signal,
        SIGABRT | SIGBUS | SIGFPE | SIGILL | SIGSEGV | SIGSYS | SIGTRAP
    ) && ptrace::getsiginfo(thread)
        .is_ok_and(|signal| signal.si_code > 0 || signal.si_code == libc::SI_TKILL)
}

/// Returns true if a thread neither handles nor ignores a signal.
pub(super) fn is_fatal(thread: Pid, signal: i32) -> bool {
    let Ok(signal) = Signal::try_from(signal) else {
        return false;
    };

    let status = trace::proc_file(thread, "status");
    !has_signal(&status, "SigCgt:", signal) && !has_signal(&status, "SigIgn:", signal)
}

/// Returns true if only the tracer keeps this signal from ending a process 1.
pub(super) fn is_crash_of_init(thread: Pid, signal: i32) -> bool {
    use Signal::{SIGBUS, SIGFPE, SIGILL, SIGSEGV, SIGTRAP};
    let Ok(signal @ (SIGSEGV | SIGBUS | SIGILL | SIGFPE | SIGTRAP)) = Signal::try_from(signal)
    else {
        return false;
    };

    let status = trace::proc_file(thread, "status");
    let is_init = status
        .lines()
        .any(|line| line.starts_with("NStgid:") && line.ends_with("\t1"));
    is_init && !has_signal(&status, "SigCgt:", signal) && is_from_instruction(thread)
}

/// Lets a thread repeat the instruction of its crash without a tracer.
pub(super) fn crash_again(thread: Pid, signal: i32) {
    // Only a breakpoint may be reported after it has run.
    if signal == libc::SIGTRAP
        && let Ok(mut registers) = Registers::of(thread)
    {
        registers.set_counter(registers.counter() - PAST_BREAKPOINT);
        let _ = registers.write();
    }
    let _ = ptrace::detach(thread, None);
}
