//! All that stacks must know about the processor. Only x86-64 is supported.

use gimli::{Register, X86_64};
use nix::unistd::Pid;

use super::Missing;

pub(super) const IS_SUPPORTED: bool = cfg!(target_arch = "x86_64");

pub(super) const STACK_POINTER: Register = X86_64::RSP;
pub(super) const PROGRAM_COUNTER: Register = X86_64::RA;
/// Registers that a function leaves as they were, unless its table says where it has saved them.
pub(super) const PRESERVED: [Register; 6] = [
    X86_64::RBX,
    X86_64::RBP,
    X86_64::R12,
    X86_64::R13,
    X86_64::R14,
    X86_64::R15,
];
/// Number of registers that matter. DWARF gives them the numbers from 0.
pub(super) const REGISTERS: u16 = 17;
/// Bytes of the longest instruction that calls, without its prefixes.
pub(super) const LONGEST_CALL: usize = 7;

/// The registers in one frame, as far as they are known.
#[derive(Clone, Default)]
pub(super) struct Registers {
    values: [Option<u64>; REGISTERS as usize],
    /// True if the thread is at the end of a system call that can wait for a file system.
    pub(super) is_in_file_call: bool,
}

impl Registers {
    pub(super) fn get(&self, register: Register) -> Option<u64> {
        *self.values.get(usize::from(register.0))?
    }

    pub(super) fn set(&mut self, register: Register, value: Option<u64>) {
        self.values[usize::from(register.0)] = value;
    }

    /// Returns the registers of a caller, if nothing is known but the place of its return address.
    pub(super) fn after_return(at: u64, return_address: u64) -> Registers {
        let mut caller = Registers::default();
        caller.set(STACK_POINTER, at.checked_add(8));
        caller.set(PROGRAM_COUNTER, Some(return_address));
        caller
    }
}

/// Reads the registers of a thread that the calling thread traces.
#[cfg(target_arch = "x86_64")]
pub(super) fn registers(thread: Pid) -> Result<Registers, Missing> {
    use libc::*;
    #[rustfmt::skip]
    const FILE_CALLS: &[c_long] = &[
        SYS_open, SYS_openat, SYS_openat2, SYS_creat, SYS_close, SYS_mknod, SYS_mknodat, SYS_bind,
        SYS_read, SYS_readv, SYS_pread64, SYS_preadv, SYS_preadv2,
        SYS_write, SYS_writev, SYS_pwrite64, SYS_pwritev, SYS_pwritev2, SYS_sendfile, SYS_splice, SYS_copy_file_range,
        SYS_truncate, SYS_ftruncate, SYS_fallocate,
        SYS_fsync, SYS_fdatasync, SYS_msync, SYS_sync_file_range, SYS_sync, SYS_syncfs,
        SYS_rename, SYS_renameat, SYS_renameat2, SYS_link, SYS_linkat, SYS_symlink, SYS_symlinkat,
        SYS_unlink, SYS_unlinkat, SYS_mkdir, SYS_mkdirat, SYS_rmdir,
    ];

    let r = match nix::sys::ptrace::getregs(thread) {
        Ok(registers) => registers,
        Err(_) if crate::trace::has_ended(thread) => return Err(Missing::Ended),
        Err(_) => return Err(Missing::NotStopped),
    };
    let values = [
        r.rax, r.rdx, r.rcx, r.rbx, r.rsi, r.rdi, r.rbp, r.rsp, r.r8, r.r9, r.r10, r.r11, r.r12,
        r.r13, r.r14, r.r15, r.rip,
    ];
    Ok(Registers {
        values: values.map(Some),
        is_in_file_call: FILE_CALLS.contains(&(r.orig_rax as c_long)),
    })
}

#[cfg(not(target_arch = "x86_64"))]
pub(super) fn registers(_: Pid) -> Result<Registers, Missing> {
    Err(Missing::Unsupported)
}

/// Returns true if some code can end with a call, as the code before each true return address does.
pub(super) fn ends_with_call(code: &[u8]) -> bool {
    (0..code.len()).any(|start| match &code[start..] {
        [0xe8, _, _, _, _] => true,
        // The indirect call has 2 in the middle bits of its second byte.
        [0xff, operand, ..] => operand >> 3 & 7 == 2,
        _ => false,
    })
}
