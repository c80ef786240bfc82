//! Instructions and system calls of aarch64.

use crate::processor::Reference;

/// The processor's number in ELF files and in seccomp's data.
pub(crate) const MACHINE: u16 = libc::EM_AARCH64;

/// The system calls that open a path without a descriptor of its directory.
pub(crate) const OPEN: &[libc::c_long] = &[];
/// The same for the calls that examine a path.
pub(crate) const EXAMINE: &[libc::c_long] = &[];
/// Each instruction begins at a multiple of this.
pub(crate) const ALIGNMENT: usize = 4;
/// Bytes of the largest page that a kernel may use for ordinary memory. Others use 4 or 16 KiB.
pub(crate) const LARGEST_PAGE: usize = 64 << 10;

/// The instruction `svc #0`.
pub(crate) const SYSTEM_CALL: &[u8] = &0xd400_0001_u32.to_le_bytes();

/// The instruction `brk #0`.
pub(crate) const BREAKPOINT: &[u8] = &0xd420_0000_u32.to_le_bytes();
/// The same, as an assembler takes it.
#[cfg(test)]
pub(crate) const BREAKPOINT_MNEMONIC: &str = "brk #0";
/// `si_code` of the signal of a breakpoint.
pub(crate) const BREAKPOINT_CODE: i32 = libc::TRAP_BRKPT;
/// Bytes by which a thread has passed a breakpoint when it gets that signal.
pub(crate) const PAST_BREAKPOINT: u64 = 0;

/// Returns true if some code begins with a breakpoint of its own. Compilers use `brk` with other numbers to crash.
pub(crate) fn begins_with_breakpoint(code: &[u8]) -> bool {
    let first = code.first_chunk().copied().map(u32::from_le_bytes);
    first.is_some_and(|instruction| instruction & 0xffe0_001f == 0xd420_0000)
}

/// The calls that wait for epoll, with a timeout in milliseconds.
pub(crate) const EPOLL_WAITS: &[libc::c_long] = &[libc::SYS_epoll_pwait];

/// Calls on paths that newer processors, such as this one, have only in their forms with `at`.
pub(crate) const OLD_FILE_CALLS: &[(libc::c_long, &str)] = &[];

/// Bytes of the longest instruction that calls.
pub(crate) const LONGEST_CALL: usize = 4;

/// Returns true if some code ends with a call, as the code before each true return address does.
pub(crate) fn ends_with_call(code: &[u8]) -> bool {
    last_instruction(code).is_some_and(|instruction| {
        let is_bl = instruction & 0xfc00_0000 == 0x9400_0000;
        // This includes the forms that check a signature, such as `blraa`.
        let is_blr = instruction & 0xfeff_f000 == 0xd63f_0000;
        is_bl || is_blr
    })
}

/// The bytes with which Go's linker fills the gaps between functions.
pub(crate) const GO_PADDING: &[u8] = &[0; 4];

/// Returns true if this instruction is likely the last one before a function of Go. Every fourth function leaves no gap.
pub(crate) fn precedes_go_function(instruction: &[u8]) -> bool {
    const RET: u32 = 0xd65f_03c0;
    let is_branch = |last: u32| last == RET || last & 0xfc00_0000 == 0x1400_0000;

    instruction == GO_PADDING || last_instruction(instruction).is_some_and(is_branch)
}

fn last_instruction(code: &[u8]) -> Option<u32> {
    code.last_chunk().copied().map(u32::from_le_bytes)
}

/// Returns the addresses in the code at `start`. Most need two instructions, and this follows no branch between them.
pub(crate) fn references(code: &[u8], start: u64) -> Vec<Reference> {
    let mut all = Vec::new();
    // The page that `adrp` has last put into each register.
    let mut pages = [None::<u64>; 32];

    for (bytes, at) in code.as_chunks().0.iter().zip((start..).step_by(ALIGNMENT)) {
        let instruction = u32::from_le_bytes(*bytes);
        let target = instruction as usize & 31;
        let page = pages[instruction as usize >> 5 & 31];
        let low = u64::from(instruction >> 10 & 0xfff);
        let distance =
            i64::from((instruction << 8) as i32 >> 13 << 2) | i64::from(instruction >> 29 & 3);

        if instruction & 0x7c00_0000 == 0x1400_0000 {
            // `b` and `bl`
            let distance = (instruction << 6) as i32 >> 4;
            all.push(Reference::Jump(at.wrapping_add_signed(distance.into())));
        } else if instruction & 0x9f00_0000 == 0x1000_0000 {
            // `adr`
            all.push(Reference::Address(at.wrapping_add_signed(distance)));
        } else if instruction & 0x9f00_0000 == 0x9000_0000 {
            // `adrp`
            pages[target] = Some((at & !0xfff).wrapping_add_signed(distance << 12));
        } else if instruction & 0xffc0_0000 == 0x9100_0000 {
            // `add`
            all.extend(page.map(|page| Reference::Address(page | low)));
            pages[target] = None;
        } else if instruction & 0xffc0_0000 == 0xf940_0000 {
            // `ldr`
            all.extend(page.map(|page| Reference::Load(page.wrapping_add(8 * low))));
            pages[target] = None;
        }
    }
    all
}

#[test]
fn addresses_are_found_in_pairs_of_instructions() {
    // adrp x1, -8192; add x0, x1, 16; ldr x2, [x1, 24]; bl -12; adr x3, 5
    let code = [
        0xd0ff_ffe1,
        0x9100_4020,
        0xf940_0c22,
        0x97ff_fffd,
        0x3000_0023,
    ];

    assert_eq!(
        references(code.map(u32::to_le_bytes).as_flattened(), 0x5008),
        [
            Reference::Address(0x3010),
            Reference::Load(0x3018),
            Reference::Jump(0x5008),
            Reference::Address(0x501d)
        ]
    );
}
