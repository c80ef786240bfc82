//! Frames on x86-64. A call pushes its return address.

use gimli::{Register, Vendor, X86_64};
use nix::unistd::Pid;

use super::Registers;
use crate::processor::GoReturn;

pub(crate) const VENDOR: Vendor = Vendor::Default;

/// Number of registers that matter. DWARF gives them the numbers from 0.
pub(crate) const REGISTERS: usize = 17;
pub(crate) const STACK_POINTER: Register = X86_64::RSP;
pub(crate) const PROGRAM_COUNTER: Register = X86_64::RA;
/// The register in which a call leaves its return address.
pub(crate) const LINK: Option<Register> = None;

/// Returns true if a function leaves this register as it was, unless its table says where it has saved it.
pub(crate) fn is_preserved(register: Register) -> bool {
    matches!(
        register,
        X86_64::RBX | X86_64::RBP | X86_64::R12 | X86_64::R13 | X86_64::R14 | X86_64::R15
    )
}

/// Returns the registers in the order of their numbers.
pub(crate) fn numbered(registers: &Registers) -> [u64; REGISTERS] {
    let r = &registers.raw;
    [
        r.rax, r.rdx, r.rcx, r.rbx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8, r.r9, r.r10, r.r11, r.r12,
        r.r13, r.r14, r.r15, r.rip,
    ]
}

/// Returns the bits of a stopped thread's return addresses that hold a signature.
pub(crate) fn signature_bits(_: Pid) -> u64 {
    0
}

/// If a signal handler returns to this code, returns the distance from the stack pointer to the registers that the
/// kernel has saved. Here the C library's tables describe them.
pub(crate) fn saved_by_signal(_code: u64) -> Option<u64> {
    None
}

/// Describes the return of a function of Go that has moved the stack pointer by `size`.
pub(crate) fn go_return(stack_pointer: u64, size: u64, _is_injected: bool) -> Option<GoReturn> {
    let at = stack_pointer.checked_add(size)?;
    Some(GoReturn {
        saved_at: Some(at),
        stack_pointer: at.checked_add(8)?,
        link_at: None,
    })
}
