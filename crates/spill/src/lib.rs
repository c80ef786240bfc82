//! An allocator that can move the heap into a scratch file.
//!
//! Every check of a run keeps something for each operation. After [`start`], these tables lie in a mapped file. The
//! kernel caches as much of that file as it has room for, so the process needs the same memory for a run of any length.
//! The checks need not know about it.
//!
//! ```no_run
//! #[global_allocator]
//! static ALLOCATOR: spill::Allocator = spill::Allocator;
//!
//! spill::start("results/latest".as_ref(), 1 << 30)?;
//! # Ok::<(), std::io::Error>(())
//! ```

#![allow(unsafe_code, reason = "an allocator hands out raw memory")]

mod file;
mod window;

use std::alloc::{GlobalAlloc, Layout, System};
use std::path::Path;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};
use std::{io, ptr, thread};

use dlmalloc::Dlmalloc;

use crate::file::{Mapping, ScratchFile};

/// Blocks of this many bytes go to the file from the start. Most smaller ones are soon freed, and the system's
/// allocator serves several threads better.
const LARGE: usize = 2 << 10;

/// Size of the smallest block that goes to the file.
static SMALLEST: AtomicUsize = AtomicUsize::new(usize::MAX);
static HEAP: OnceLock<Heap> = OnceLock::new();

/// The system's allocator until [`start`] is called. It also serves all blocks for which the disk has no room.
#[derive(Clone, Copy, Debug)]
pub struct Allocator;

/// Puts new blocks into a scratch file in `folder` until the process ends. The file has no name, and grows to at most
/// `capacity` bytes. A second call does nothing. [`Allocator`] must be the global allocator.
///
/// This starts a thread. A child that the process forks later shares the file, so it must call `exec` without
/// allocating.
///
/// # Errors
/// The system cannot create or map the file, or start the thread. All blocks then stay in memory.
pub fn start(folder: &Path, capacity: usize) -> io::Result<()> {
    if HEAP.get().is_some() {
        return Ok(());
    }
    let file = ScratchFile::create(folder, capacity)?;
    let usage = window::Usage::open()?;
    let mapping = file.mapping();
    let blocks = Mutex::new(Dlmalloc::new_with_allocator(file));
    if HEAP.set(Heap { mapping, blocks }).is_err() {
        return Ok(());
    }
    SMALLEST.store(LARGE, Ordering::Relaxed);
    let spill_all = || SMALLEST.store(0, Ordering::Relaxed);
    let watch = move || window::watch(mapping, &usage, spill_all);
    thread::Builder::new().name("spill".into()).spawn(watch)?;
    Ok(())
}

/// The blocks in the scratch file.
struct Heap {
    mapping: Mapping,
    blocks: Mutex<Dlmalloc<ScratchFile>>,
}

impl Heap {
    /// Returns the heap if a new block of this size belongs into it.
    fn for_size(size: usize) -> Option<&'static Heap> {
        match size >= SMALLEST.load(Ordering::Relaxed) {
            true => HEAP.get(),
            false => None,
        }
    }

    /// Returns the heap if it holds this block.
    fn holding(block: *mut u8) -> Option<&'static Heap> {
        HEAP.get().filter(|heap| heap.mapping.contains(block))
    }

    fn blocks(&self) -> MutexGuard<'_, Dlmalloc<ScratchFile>> {
        self.blocks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

// SAFETY: each block comes from one of two allocators, and its address shows which one. Every call passes on the
// caller's guarantees to that allocator. Nothing here allocates.
unsafe impl GlobalAlloc for Allocator {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            Heap::for_size(layout.size())
                .map(|heap| heap.blocks().malloc(layout.size(), layout.align()))
                .filter(|block| !block.is_null())
                .unwrap_or_else(|| System.alloc(layout))
        }
    }

    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: see above.
        unsafe {
            Heap::for_size(layout.size())
                .map(|heap| heap.blocks().calloc(layout.size(), layout.align()))
                .filter(|block| !block.is_null())
                .unwrap_or_else(|| System.alloc_zeroed(layout))
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: see above.
        unsafe {
            match Heap::holding(block) {
                Some(heap) => heap.blocks().free(block, layout.size(), layout.align()),
                None => System.dealloc(block, layout),
            }
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, size: usize) -> *mut u8 {
        // SAFETY: see above. The caller also guarantees that `size` is valid with the old alignment. A new block does
        // not overlap the old one, and both have at least the copied length.
        unsafe {
            if let Some(heap) = Heap::holding(block) {
                let grown = (heap.blocks()).realloc(block, layout.size(), layout.align(), size);
                if !grown.is_null() {
                    return grown;
                }
            } else if Heap::for_size(size).is_none() {
                return System.realloc(block, layout, size);
            }
            let moved = self.alloc(Layout::from_size_align_unchecked(size, layout.align()));
            if !moved.is_null() {
                ptr::copy_nonoverlapping(block, moved, layout.size().min(size));
                self.dealloc(block, layout);
            }
            moved
        }
    }
}
