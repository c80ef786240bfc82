//! The memory on which the harness and the stub of a private clock agree. Positions count from the stub's first byte.

use std::sync::atomic::{AtomicI64, AtomicU64};

/// Bytes of the stub. Its code fills less than the first half, and the data of one process follow.
pub(crate) const STUB_SIZE: usize = 4096;
/// Position of the address of the kernel's `clock_gettime`.
pub(crate) const TRUE_CLOCK: usize = STUB_SIZE / 2;
/// Position of a word with four bits for each of the first 16 clocks: the number of its [`Slot`], or [`NO_SLOT`].
pub(crate) const SLOT_NUMBERS: usize = TRUE_CLOCK + 8;
/// Position of a number for each slot: by how much the process's time namespace is ahead of the harness's.
pub(crate) const ORIGINS: usize = SLOT_NUMBERS + 8;
/// Position of the addresses of all the kernel's functions.
pub(crate) const TABLE: usize = ORIGINS + 8 * SLOTS;

pub(crate) const SLOTS: usize = 4;
pub(crate) const NO_SLOT: u64 = 15;

/// Bytes below the stack pointer that a function may use. The ABI of x86-64 allows that, and Go does it on aarch64.
pub(crate) const RED_ZONE: u64 = 128;

/// The first argument of a `timerfd_settime` with which a stub asks the harness to end a [`Frame`]. It is no descriptor.
pub(crate) const END_FRAME: i64 = -0x6f72;

/// The drift of one kind of clock, and what the node has seen of it.
#[repr(C, align(64))]
#[derive(Debug)]
pub(crate) struct Slot {
    /// Odd while the harness changes the drift; 0 if it never has.
    pub sequence: AtomicU64,
    pub since_ns: AtomicI64,
    pub offset_ns: AtomicI64,
    pub rate: AtomicI64,
    /// 1 while a fault acts. A healed monotonic clock keeps its lead, but is not wrong.
    pub is_faulty: AtomicU64,
    /// Readings under a fault. Threads that race may count two as one.
    pub readings: AtomicU64,
    /// Time that the rate had added at the last of these readings.
    pub gain_seen_ns: AtomicI64,
}

/// The top of the stack while a thread waits in the stub. It lies below the [`RED_ZONE`].
pub(crate) struct Frame {
    /// The first arguments, as the program had them.
    pub arguments: [u64; 4],
    /// Error number, or 0 for success, after which the thread repeats the program's own call.
    pub repeats_after: Option<i32>,
    pub number: libc::c_long,
    /// Address behind the program's system call.
    pub returns_to: u64,
    /// The `timespec` or `itimerspec` for the kernel.
    pub time: [u64; 4],
}

impl Frame {
    /// Position of the time. A word before it is unused, so that the size is a multiple of 16, as aarch64 demands.
    pub(crate) const TIME: u64 = 8 * 8;
    pub(crate) const SIZE: u64 = Frame::TIME + 4 * 8;

    pub(crate) fn words(&self) -> Vec<u64> {
        // No call returns the negative of this.
        let repeats_after = self.repeats_after.unwrap_or(i32::MAX) as u64;
        let call = [repeats_after, self.number as u64, self.returns_to, 0];
        [self.arguments, call, self.time].concat()
    }
}

/// Positions of the functions in a stub's code.
pub(crate) struct Entries {
    pub clock_gettime: usize,
    pub gettimeofday: usize,
    /// `None` if the vDSO has no such function.
    pub time: Option<usize>,
    /// Makes a system call as a [`Frame`] describes it, and returns to the program.
    pub wait: usize,
}

/// Where a function in the copy of the vDSO leads.
#[derive(Clone, Copy)]
pub(crate) enum Jump {
    To(usize),
    /// To the address that is stored at this position.
    Through(usize),
}

/// Returns the code of all functions. The stub of each processor puts these symbols around it.
#[allow(unsafe_code)]
pub(crate) fn code() -> &'static [u8] {
    unsafe extern "C" {
        static ordeal_clock_start: u8;
        static ordeal_clock_end: u8;
    }

    let start = &raw const ordeal_clock_start;
    let length = (&raw const ordeal_clock_end).addr() - start.addr();
    // SAFETY: both symbols belong to the same section, and its bytes never change.
    unsafe { std::slice::from_raw_parts(start, length) }
}
