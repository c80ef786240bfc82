//! Functions that replace `clock_gettime`, `gettimeofday` and `time` in the copy of the vDSO, and one that waits.
//!
//! They are written in assembly, because they run in another program at another address. They may use only their
//! own bytes, and the slots in the page behind them.
// Assembly has no safe wrapper.
#![allow(unsafe_code)]

use std::arch::global_asm;
use std::mem::offset_of;

use super::code::LARGEST_PAGE;
pub(crate) use crate::processor::layout::code;
use crate::processor::layout::{self, Entries, Frame, Jump, Slot};

global_asm!(
    r#"
.section .text.ordeal_clock, "ax", @progbits
.globl ordeal_clock_start
.globl ordeal_clock_gettime
.globl ordeal_clock_gettimeofday
.globl ordeal_clock_time
.globl ordeal_clock_wait
.globl ordeal_clock_end
ordeal_clock_start:

# int clock_gettime(clock in edi, time in rsi)
ordeal_clock_gettime:
  cmp edi, 15
  ja 9f
  lea ecx, [4 * rdi]
  mov rax, qword ptr [rip + ordeal_clock_start + {slot_numbers}]
  shr rax, cl
  and eax, 15
  cmp eax, {no_slot}
  je 9f
  push rbx
  push r12
  push r13
  push r14
  push r15
  mov ebx, edi
  mov r12, rsi
  lea rcx, [rip + ordeal_clock_start + {origins}]
  mov r15, qword ptr [rcx + 8 * rax]
  imul eax, eax, {slot}
  lea r13, [rip + ordeal_clock_start + {page}]
  add r13, rax
2:
  mov r14, qword ptr [r13 + {sequence}]
  test r14b, 1
  je 3f
  pause
  jmp 2b
3:
  mov edi, ebx
  cmp ebx, {coarse}                 # a coarse time may lie before the last change, and then step back
  jne 4f
  test r14, r14
  je 4f
  mov edi, {fine}
4:
  mov rsi, r12
  call qword ptr [rip + ordeal_clock_start + {true_clock}]
  test eax, eax
  jne 8f
  lfence                            # the time must be read before the sequence is read again
  mov r8, qword ptr [r13 + {rate}]
  mov r9, qword ptr [r13 + {offset}]
  mov r10, qword ptr [r13 + {since}]
  mov r11, qword ptr [r13 + {is_faulty}]
  cmp r14, qword ptr [r13 + {sequence}]
  jne 2b
  mov rax, r8
  or rax, r9
  je 8f                             # the clock is right
  imul rsi, qword ptr [r12], 1000000000
  add rsi, qword ptr [r12 + 8]
  mov rax, rsi
  sub rax, r15
  sub rax, r10
  imul r8
  shrd rax, rdx, 32
  test r11, r11
  je 5f
  inc qword ptr [r13 + {readings}]
  mov qword ptr [r13 + {gain_seen}], rax
5:
  add rax, r9
  add rax, rsi
  jns 6f
  xor eax, eax                      # no time is before 1970
6:
  xor edx, edx
  mov r8d, 1000000000
  div r8
  mov qword ptr [r12], rax
  mov qword ptr [r12 + 8], rdx
  xor eax, eax
8:
  pop r15
  pop r14
  pop r13
  pop r12
  pop rbx
  ret
9:
  jmp qword ptr [rip + ordeal_clock_start + {true_clock}]

# int gettimeofday(time in rdi, zone in rsi)
.balign 16
ordeal_clock_gettimeofday:
  push rbx
  push r12
  sub rsp, 24
  mov rbx, rdi
  mov r12, rsi
  test rbx, rbx
  je 1f
  xor edi, edi
  mov rsi, rsp
  call ordeal_clock_gettime
  mov rax, qword ptr [rsp]
  mov qword ptr [rbx], rax
  mov rax, qword ptr [rsp + 8]
  xor edx, edx
  mov ecx, 1000
  div rcx
  mov qword ptr [rbx + 8], rax
1:
  test r12, r12
  je 2f
  mov qword ptr [r12], 0
2:
  xor eax, eax
  add rsp, 24
  pop r12
  pop rbx
  ret

# long time(time in rdi)
.balign 16
ordeal_clock_time:
  push rbx
  sub rsp, 16
  mov rbx, rdi
  xor edi, edi
  mov rsi, rsp
  call ordeal_clock_gettime
  mov rax, qword ptr [rsp]
  test rbx, rbx
  je 1f
  mov qword ptr [rbx], rax
1:
  add rsp, 16
  pop rbx
  ret

# Stands in for a program's instruction `syscall`. So it keeps the flags, and all registers but rax, rcx and r11.
.balign 16
ordeal_clock_wait:
  syscall
  pop rdi
  pop rsi
  pop rdx
  pop r10
  pop rcx
  lea rcx, [rcx + rax]
  pop r11
  jrcxz 2f
  pop rcx
  jmp 3f
2:
  mov rax, r11
  pop rcx
  lea rcx, [rcx - 2]
3:
  lea rsp, [rsp + {rest}]
  jmp rcx
ordeal_clock_end:
.text
"#,
    slot_numbers = const layout::SLOT_NUMBERS,
    no_slot = const layout::NO_SLOT,
    true_clock = const layout::TRUE_CLOCK,
    origins = const layout::ORIGINS,
    page = const LARGEST_PAGE,
    slot = const size_of::<Slot>(),
    sequence = const offset_of!(Slot, sequence),
    since = const offset_of!(Slot, since_ns),
    offset = const offset_of!(Slot, offset_ns),
    rate = const offset_of!(Slot, rate),
    is_faulty = const offset_of!(Slot, is_faulty),
    readings = const offset_of!(Slot, readings),
    gain_seen = const offset_of!(Slot, gain_seen_ns),
    coarse = const libc::CLOCK_MONOTONIC_COARSE,
    fine = const libc::CLOCK_MONOTONIC,
    rest = const Frame::SIZE - Frame::TIME + 8 + layout::RED_ZONE,
);

unsafe extern "C" {
    static ordeal_clock_gettime: u8;
    static ordeal_clock_gettimeofday: u8;
    static ordeal_clock_time: u8;
    static ordeal_clock_wait: u8;
}

pub(crate) fn entries() -> Entries {
    let position = |function: *const u8| function.addr() - code().as_ptr().addr();
    Entries {
        clock_gettime: position(&raw const ordeal_clock_gettime),
        gettimeofday: position(&raw const ordeal_clock_gettimeofday),
        time: Some(position(&raw const ordeal_clock_time)),
        wait: position(&raw const ordeal_clock_wait),
    }
}

/// Returns the instruction for a jump from an earlier position.
pub(crate) fn jump(from: usize, jump: Jump) -> Vec<u8> {
    let (opcode, target): (&[u8], _) = match jump {
        Jump::To(target) => (&[0xe9], target),
        Jump::Through(target) => (&[0xff, 0x25], target),
    };

    // The distance counts from the end of the instruction.
    let distance = target.wrapping_sub(from + opcode.len() + 4) as u32;
    [opcode, &distance.to_le_bytes()].concat()
}
