//! Instructions and system calls of x86-64.

use crate::processor::Reference;

/// The processor's number in ELF files and in seccomp's data.
pub(crate) const MACHINE: u16 = libc::EM_X86_64;

/// The system calls that open a path without a descriptor of its directory.
pub(crate) const OPEN: &[libc::c_long] = &[libc::SYS_open];
/// The same for the calls that examine a path.
pub(crate) const EXAMINE: &[libc::c_long] = &[libc::SYS_stat, libc::SYS_lstat, libc::SYS_access];
/// Each instruction begins at a multiple of this.
pub(crate) const ALIGNMENT: usize = 1;
/// Bytes of the largest page that a kernel may use for ordinary memory.
pub(crate) const LARGEST_PAGE: usize = 4096;

/// The instruction `syscall`.
pub(crate) const SYSTEM_CALL: &[u8] = &[0x0f, 0x05];

/// The instruction `int3`.
pub(crate) const BREAKPOINT: &[u8] = &[0xcc];
/// The same, as an assembler takes it.
#[cfg(test)]
pub(crate) const BREAKPOINT_MNEMONIC: &str = "int3";
/// `si_code` of the signal of a breakpoint.
pub(crate) const BREAKPOINT_CODE: i32 = libc::SI_KERNEL;
/// Bytes by which a thread has passed a breakpoint when it gets that signal.
pub(crate) const PAST_BREAKPOINT: u64 = 1;

/// Returns true if some code begins with a breakpoint of its own.
pub(crate) fn begins_with_breakpoint(code: &[u8]) -> bool {
    code.starts_with(BREAKPOINT)
}

/// The calls that wait for epoll, with a timeout in milliseconds.
pub(crate) const EPOLL_WAITS: &[libc::c_long] = &[libc::SYS_epoll_wait, libc::SYS_epoll_pwait];

/// Calls on paths that newer processors have only in their forms with `at`.
pub(crate) const OLD_FILE_CALLS: &[(libc::c_long, &str)] = &[
    (libc::SYS_open, "open"),
    (libc::SYS_creat, "creat"),
    (libc::SYS_mknod, "mknod"),
    (libc::SYS_rename, "rename"),
    (libc::SYS_link, "link"),
    (libc::SYS_symlink, "symlink"),
    (libc::SYS_unlink, "unlink"),
    (libc::SYS_mkdir, "mkdir"),
    (libc::SYS_rmdir, "rmdir"),
];

/// Bytes of the longest instruction that calls, without its prefixes.
pub(crate) const LONGEST_CALL: usize = 7;

/// Returns true if some code can end with a call, as the code before each true return address does.
pub(crate) fn ends_with_call(code: &[u8]) -> bool {
    (0..code.len()).any(|start| match &code[start..] {
        [0xe8, _, _, _, _] => true,
        // The indirect call has 2 in the middle bits of its second byte.
        [0xff, operand, ..] => operand >> 3 & 7 == 2,
        _ => false,
    })
}

/// The bytes with which Go's linker fills the gaps between functions.
pub(crate) const GO_PADDING: &[u8] = &[0xcc];

/// Returns true if this instruction is likely the last one before a function of Go.
pub(crate) fn precedes_go_function(instruction: &[u8]) -> bool {
    instruction == GO_PADDING
}

/// Returns the addresses in the code at `start`. This does not decode it, so a few are accidents, which mostly lead nowhere.
pub(crate) fn references(code: &[u8], start: u64) -> Vec<Reference> {
    let mut all = Vec::new();

    let mut rest = code;
    while let [first, following @ ..] = rest {
        rest = following;
        let (kind, operand): (fn(u64) -> Reference, _) = match (first, following) {
            (0xe8 | 0xe9, operand) | (0x0f, [0x80..=0x8f, operand @ ..]) => {
                (Reference::Jump, operand)
            }
            (0xff, [0x15 | 0x25, operand @ ..]) => (Reference::Load, operand),
            // These are `mov` and `lea`, with an operand that counts from the next instruction.
            (0x48 | 0x4c, [0x8b, mode, operand @ ..]) if mode & 0xc7 == 5 => {
                (Reference::Load, operand)
            }
            (0x48 | 0x4c, [0x8d, mode, operand @ ..]) if mode & 0xc7 == 5 => {
                (Reference::Address, operand)
            }
            _ => continue,
        };

        if let Some((distance, behind)) = operand.split_first_chunk() {
            let next = start + (code.len() - behind.len()) as u64;
            all.push(kind(
                next.wrapping_add_signed(i32::from_le_bytes(*distance).into()),
            ));
        }
    }
    all
}
