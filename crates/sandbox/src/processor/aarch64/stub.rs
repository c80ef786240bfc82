//! Functions that replace `clock_gettime` and `gettimeofday` in the copy of the vDSO, and one that waits.
//!
//! They are written in assembly, because they run in another program at another address. They may use only their
//! own bytes, and the slots in the page behind them. They leave x28 alone, where Go's signal handler expects its
//! goroutine.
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
.globl ordeal_clock_wait
.globl ordeal_clock_end
.balign 16
ordeal_clock_start:
.Lstart:

// int clock_gettime(clock in w0, time in x1)
ordeal_clock_gettime:
  adr x9, .Lstart
  cmp w0, #15
  b.hi 9f
  ldr x10, [x9, #{slot_numbers}]
  lsl w11, w0, #2
  lsr x10, x10, x11
  and x10, x10, #15
  cmp x10, #{no_slot}
  b.eq 9f
  stp x29, x30, [sp, #-64]!
  mov x29, sp
  stp x19, x20, [sp, #16]
  stp x21, x22, [sp, #32]
  stp x23, x24, [sp, #48]
  mov w19, w0
  mov x20, x1
  add x11, x9, x10, lsl #3
  ldr x23, [x11, #{origins}]
  ldr x24, [x9, #{true_clock}]
  mov x11, #{slot}
  madd x21, x10, x11, x9
  add x21, x21, #{page}
2:
  ldr x22, [x21, #{sequence}]
  dmb ishld
  tbz x22, #0, 3f
  yield
  b 2b
3:
  mov w0, w19
  cmp w19, #{coarse}                // a coarse time may lie before the last change, and then step back
  b.ne 4f
  cbz x22, 4f
  mov w0, #{fine}
4:
  mov x1, x20
  blr x24
  cbnz w0, 8f
  isb                               // the time must be read before the sequence is read again
  ldr x2, [x21, #{rate}]
  ldr x3, [x21, #{offset}]
  ldr x4, [x21, #{since}]
  ldr x5, [x21, #{is_faulty}]
  dmb ishld
  ldr x6, [x21, #{sequence}]
  cmp x6, x22
  b.ne 2b
  orr x6, x2, x3
  cbz x6, 8f                        // the clock is right
  mov x7, #0xca00
  movk x7, #0x3b9a, lsl #16         // a second
  ldp x9, x10, [x20]
  madd x9, x9, x7, x10
  sub x10, x9, x23
  sub x10, x10, x4
  smulh x11, x10, x2
  mul x10, x10, x2
  extr x10, x11, x10, #32
  cbz x5, 5f
  ldr x11, [x21, #{readings}]
  add x11, x11, #1
  str x11, [x21, #{readings}]
  str x10, [x21, #{gain_seen}]
5:
  add x10, x10, x3
  adds x9, x9, x10
  csel x9, x9, xzr, pl              // no time is before 1970
  udiv x10, x9, x7
  msub x11, x10, x7, x9
  stp x10, x11, [x20]
8:
  ldp x23, x24, [sp, #48]
  ldp x21, x22, [sp, #32]
  ldp x19, x20, [sp, #16]
  ldp x29, x30, [sp], #64
  ret
9:
  ldr x16, [x9, #{true_clock}]
  br x16

// int gettimeofday(time in x0, zone in x1)
.balign 16
ordeal_clock_gettimeofday:
  stp x29, x30, [sp, #-48]!
  mov x29, sp
  str x0, [sp, #16]
  cbz x1, 1f
  str xzr, [x1]
1:
  cbz x0, 2f
  mov w0, #0
  add x1, sp, #32
  bl .Lstart
  ldr x0, [sp, #16]
  ldp x9, x10, [sp, #32]
  mov x11, #1000
  udiv x10, x10, x11
  stp x9, x10, [x0]
2:
  mov x0, #0
  ldp x29, x30, [sp], #48
  ret

// Stands in for a program's instruction `svc`. So it keeps the flags, and all registers but x0. A jump back would need one
// more register. Instead, the stub notes in its frame how the program goes on, and asks the harness to send it there.
.balign 16
ordeal_clock_wait:
  svc #0
  ldr x1, [sp, #32]
  add x1, x1, x0
  cbz x1, 1f
  str x0, [sp]                      // the program gets the result
  b 2f
1:
  ldr x1, [sp, #48]
  sub x1, x1, #4
  str x1, [sp, #48]                 // the program repeats its call
2:
  mov x0, #{end_frame}
  mov x1, #{absolute}
  mov x2, sp
  mov x8, #{timerfd_settime}
  svc #0
  add x0, x0, #{interrupted}
  cbz x0, 2b
  ldp x0, x1, [sp]                  // the harness cannot trace the thread any more; linkers take x16 too
  ldp x2, x3, [sp, #16]
  ldp x8, x16, [sp, #40]
  add sp, sp, #{rest}
  ret x16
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
    end_frame = const layout::END_FRAME,
    absolute = const libc::TIMER_ABSTIME,
    timerfd_settime = const libc::SYS_timerfd_settime,
    interrupted = const libc::EINTR,
    rest = const Frame::SIZE + layout::RED_ZONE,
);

unsafe extern "C" {
    static ordeal_clock_gettime: u8;
    static ordeal_clock_gettimeofday: u8;
    static ordeal_clock_wait: u8;
}

pub(crate) fn entries() -> Entries {
    let position = |function: *const u8| function.addr() - code().as_ptr().addr();
    Entries {
        clock_gettime: position(&raw const ordeal_clock_gettime),
        gettimeofday: position(&raw const ordeal_clock_gettimeofday),
        time: None,
        wait: position(&raw const ordeal_clock_wait),
    }
}

/// Returns the instructions for a jump from an earlier position.
pub(crate) fn jump(from: usize, jump: Jump) -> Vec<u8> {
    const B: u32 = 0x1400_0000;
    const LDR_X16: u32 = 0x5800_0010;
    const BR_X16: u32 = 0xd61f_0200;
    let steps_to = |target: usize| (target.wrapping_sub(from) / 4) as u32;

    let instructions = match jump {
        Jump::To(target) => vec![B | steps_to(target)],
        Jump::Through(target) => vec![LDR_X16 | steps_to(target) << 5, BR_X16],
    };
    instructions
        .into_iter()
        .flat_map(u32::to_le_bytes)
        .collect()
}
