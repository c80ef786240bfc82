//! Memory that the harness shares with the clock functions of a node's processes.
// Mapping memory that another process uses has no safe wrapper.
#![allow(unsafe_code)]

use std::fs::File;
use std::io;
use std::num::NonZeroUsize;
use std::os::fd::{AsFd as _, BorrowedFd};
use std::ptr::NonNull;
use std::sync::atomic::Ordering::{Relaxed, Release, SeqCst};
use std::sync::atomic::fence;

use nix::sys::memfd::{MFdFlags, memfd_create};
use nix::sys::mman::{MapFlags, ProtFlags, mmap, munmap};
use nix::time::{ClockId, clock_gettime};

use super::deadline::Drift;
use crate::processor::layout::{SLOTS, Slot};

/// Bytes of the file. A kernel with larger pages rounds its mappings up.
pub(super) const SIZE: usize = 4096;
/// Name of the page among the mappings of a process.
pub(super) const NAME: &str = "ordeal-clock";

/// Clocks that count from the same origin. Each kind has a slot of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Wall,
    Monotonic,
    Raw,
    Boot,
}

impl Kind {
    pub(super) const COUNT: usize = SLOTS;
    pub(super) const MONOTONIC: [Kind; 3] = [Kind::Monotonic, Kind::Raw, Kind::Boot];

    /// Returns the kind of a clock. `None` for clocks of CPU time, which stay true.
    pub(super) const fn of(id: libc::clockid_t) -> Option<Kind> {
        match id {
            libc::CLOCK_REALTIME
            | libc::CLOCK_REALTIME_COARSE
            | libc::CLOCK_REALTIME_ALARM
            | libc::CLOCK_TAI => Some(Kind::Wall),
            libc::CLOCK_MONOTONIC | libc::CLOCK_MONOTONIC_COARSE => Some(Kind::Monotonic),
            libc::CLOCK_MONOTONIC_RAW => Some(Kind::Raw),
            libc::CLOCK_BOOTTIME | libc::CLOCK_BOOTTIME_ALARM => Some(Kind::Boot),
            _ => None,
        }
    }

    /// Returns the true time in nanoseconds.
    pub(super) fn now_ns(self) -> i64 {
        let id = match self {
            Kind::Wall => ClockId::CLOCK_REALTIME,
            Kind::Monotonic => ClockId::CLOCK_MONOTONIC,
            Kind::Raw => ClockId::CLOCK_MONOTONIC_RAW,
            Kind::Boot => ClockId::CLOCK_BOOTTIME,
        };
        clock_gettime(id).map_or(0, |now| now.tv_sec() * 1_000_000_000 + now.tv_nsec())
    }
}

/// The shared memory, as the harness sees it.
#[derive(Debug)]
pub(super) struct Page {
    file: File,
    at: NonNull<[Slot; Kind::COUNT]>,
}

// SAFETY: the memory consists of atomics, and is unmapped only when the page is dropped.
unsafe impl Send for Page {}
// SAFETY: as above.
unsafe impl Sync for Page {}

impl Page {
    pub(super) fn new() -> io::Result<Page> {
        let file = File::from(memfd_create(NAME, MFdFlags::MFD_CLOEXEC)?);
        file.set_len(SIZE as u64)?;
        let size = NonZeroUsize::new(SIZE).ok_or(io::ErrorKind::InvalidInput)?;
        let access = ProtFlags::PROT_READ | ProtFlags::PROT_WRITE;
        // SAFETY: the kernel chooses a free address, so the new mapping replaces nothing.
        let at = unsafe { mmap(None, size, access, MapFlags::MAP_SHARED, &file, 0) }?.cast();
        Ok(Page { file, at })
    }

    /// Returns the file that a process must map.
    pub(super) fn file(&self) -> BorrowedFd<'_> {
        self.file.as_fd()
    }

    fn slot(&self, kind: Kind) -> &Slot {
        // SAFETY: the mapping is aligned, longer than the slots, and lives as long as this page.
        let slots = unsafe { self.at.as_ref() };
        &slots[kind as usize]
    }

    /// Sets the drift that `new` computes from the true time, and returns it. Readers wait meanwhile, so none of
    /// them applies the old drift to a later time.
    pub(super) fn change(&self, kind: Kind, new: impl FnOnce(i64) -> Drift) -> Drift {
        let slot = self.slot(kind);
        slot.sequence.fetch_add(1, SeqCst);
        fence(SeqCst);
        let drift = new(kind.now_ns());
        slot.since_ns.store(drift.since_ns, Relaxed);
        slot.offset_ns.store(drift.offset_ns, Relaxed);
        slot.rate.store(drift.rate, Relaxed);
        let is_faulty = drift.rate != 0 || kind == Kind::Wall && drift.offset_ns != 0;
        slot.is_faulty.store(is_faulty.into(), Relaxed);
        if is_faulty {
            slot.gain_seen_ns.store(0, Relaxed);
        }
        slot.sequence.fetch_add(1, Release);
        drift
    }

    pub(super) fn readings(&self, kind: Kind) -> u64 {
        self.slot(kind).readings.load(Relaxed)
    }

    pub(super) fn gain_seen_ns(&self, kind: Kind) -> i64 {
        self.slot(kind).gain_seen_ns.load(Relaxed)
    }
}

impl Drop for Page {
    fn drop(&mut self) {
        // SAFETY: nothing refers to the mapping any more. An error leaves one page of memory in use.
        let _ = unsafe { munmap(self.at.cast(), SIZE) };
    }
}
