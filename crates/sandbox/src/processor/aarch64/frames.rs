//! Frames on aarch64. A call leaves its return address in x30, and a function that calls others saves it.

use gimli::{AArch64, Register, Vendor};
use nix::unistd::Pid;

use super::Registers;
use super::registers::read_set;
use crate::processor::GoReturn;

/// Tables have an instruction of their own for signed return addresses.
pub(crate) const VENDOR: Vendor = Vendor::AArch64;

/// Number of registers that matter. DWARF gives them the numbers from 0.
pub(crate) const REGISTERS: usize = 33;
pub(crate) const STACK_POINTER: Register = AArch64::SP;
pub(crate) const PROGRAM_COUNTER: Register = AArch64::PC;
/// The register in which a call leaves its return address.
pub(crate) const LINK: Option<Register> = Some(AArch64::X30);

/// Returns true if a function leaves this register as it was, unless its table says where it has saved it.
pub(crate) fn is_preserved(register: Register) -> bool {
    (AArch64::X19..=AArch64::X29).contains(&register)
}

/// Returns the registers in the order of their numbers.
pub(crate) fn numbered(registers: &Registers) -> [u64; REGISTERS] {
    std::array::from_fn(|number| registers.raw[number])
}

/// Returns the bits of a stopped thread's return addresses that hold a signature. They depend on the kernel's build; see
/// its pointer-authentication.rst.
pub(crate) fn signature_bits(thread: Pid) -> u64 {
    const NT_ARM_PAC_MASK: usize = 0x406;
    let mut masks = [0; 2];

    // A processor without signatures has no such registers.
    let _ = read_set(thread, NT_ARM_PAC_MASK, &mut masks);
    let [_of_data, of_code] = masks;
    of_code
}

/// If a signal handler returns to this code, returns the distance from the stack pointer to the registers that the
/// kernel has saved. The vDSO has no tables, and its sigreturn.S promises these instructions instead.
pub(crate) fn saved_by_signal(code: u64) -> Option<u64> {
    // mov x8, #139; svc #0
    const SIGRETURN: u64 = 0xd400_0001_d280_1168;
    const REGISTERS_AT: usize =
        size_of::<libc::siginfo_t>() + std::mem::offset_of!(libc::ucontext_t, uc_mcontext.regs);

    (code == SIGRETURN).then_some(REGISTERS_AT as u64)
}

/// Describes the return of a function of Go that has moved the stack pointer by `size`; see runtime/traceback.go.
pub(crate) fn go_return(stack_pointer: u64, size: u64, is_injected: bool) -> Option<GoReturn> {
    // To inject a call, the runtime first pushes the link register.
    let above = stack_pointer.checked_add(size)?;
    let pushed = if is_injected { 16 } else { 0 };
    Some(GoReturn {
        saved_at: (size > 0).then_some(stack_pointer),
        stack_pointer: above.checked_add(pushed)?,
        link_at: is_injected.then_some(above),
    })
}
