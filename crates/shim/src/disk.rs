//! Injected disk faults: a full disk and a failing sync.
//!
//! While the page asks for a full disk, writes to regular files below the folder fail with ENOSPC.
//! This is stricter than most file systems, where a program can overwrite the data that it has.
//! Here every write fails, as on a copy-on-write file system. A program can still read, remove,
//! set the length of files, and create empty files.
//!
//! For a failing sync, one sync fails with EIO, and nothing is synced.
//!
//! While the disk hangs, no write and no sync of such a file returns.

use std::ffi::{c_int, c_void};
use std::mem::MaybeUninit;
use std::ptr::null_mut;
use std::sync::atomic::{AtomicU64, Ordering};

use libc::{EIO, ENOSPC, iovec, off_t, size_t, ssize_t};

use crate::page::Page;
use crate::{attach, real};

/// Returns whether a call must fail because the disk is full. This affects a file below the folder.
/// The function then counts the refusal and sets `errno` to ENOSPC. Otherwise it leaves `errno` unchanged.
#[inline]
fn refuse(fd: c_int, count: impl Fn(&'static Page) -> &'static AtomicU64) -> bool {
    let Some(page) = attach::page() else {
        return false;
    };
    if page.disk_full.load(Ordering::Relaxed) == 0 {
        return false;
    }
    let saved = real::errno();
    let refused = below_folder(fd);
    if refused {
        count(page).fetch_add(1, Ordering::Relaxed);
    }
    real::set_errno(if refused { ENOSPC } else { saved });
    refused
}

/// Waits while the disk hangs and `fd` is a file on it. Leaves `errno` unchanged.
#[inline]
fn wait_for_disk(fd: c_int) {
    let Some(page) = attach::page() else {
        return;
    };
    if page.disk_hangs.load(Ordering::Relaxed) != 1 {
        return;
    }
    let saved = real::errno();
    if below_folder(fd) {
        while page.disk_hangs.load(Ordering::Relaxed) == 1 {
            // SAFETY: `poll` gets no descriptors, so it only waits for a millisecond.
            unsafe { libc::poll(null_mut(), 0, 1) };
        }
    }
    real::set_errno(saved);
}

/// Counts a sync towards the number after which the disk hangs. Leaves `errno` unchanged.
#[inline]
fn count_sync(fd: c_int) {
    let Some(hangs) = attach::page().map(|page| &page.disk_hangs) else {
        return;
    };
    let saved = real::errno();
    if hangs.load(Ordering::Relaxed) > 1 && below_folder(fd) {
        let lower = |left: u64| left.checked_sub(1).filter(|left| *left > 0);
        let _ = hangs.try_update(Ordering::Relaxed, Ordering::Relaxed, lower);
    }
    real::set_errno(saved);
}

fn refuse_write(fd: c_int) -> bool {
    wait_for_disk(fd);
    refuse(fd, |page| &page.writes_refused)
}

fn refuse_sync(fd: c_int) -> bool {
    wait_for_disk(fd);
    count_sync(fd);
    refuse(fd, |page| &page.syncs_refused)
}

/// Returns whether this sync must fail. If so, it counts the failure and sets `errno` to EIO.
/// Otherwise it leaves `errno` unchanged.
#[inline]
fn fail_sync(fd: c_int) -> bool {
    let Some(page) = attach::page() else {
        return false;
    };
    if page.sync_error.load(Ordering::Relaxed) == 0 {
        return false;
    }
    let saved = real::errno();
    let left = |left: u64| left.checked_sub(1);
    let fails = below_folder(fd)
        && page
            .sync_error
            .try_update(Ordering::Relaxed, Ordering::Relaxed, left)
            == Ok(1);
    if fails {
        page.syncs_failed.fetch_add(1, Ordering::Relaxed);
    }
    real::set_errno(if fails { EIO } else { saved });
    fails
}

/// Returns whether `fd` is a regular file below the folder.
#[cold]
#[inline(never)]
fn below_folder(fd: c_int) -> bool {
    let folder = attach::folder();
    if folder.is_empty() {
        return false;
    }
    let mut stat = MaybeUninit::<libc::stat>::uninit();
    // SAFETY: `fstat` fills `stat` before the code reads it. With a bad descriptor the call fails.
    let stat = unsafe {
        if libc::fstat(fd, stat.as_mut_ptr()) != 0 {
            return false;
        }
        stat.assume_init()
    };
    if stat.st_mode & libc::S_IFMT != libc::S_IFREG {
        return false;
    }
    let mut link = [0u8; 32];
    own_descriptor(fd, &mut link);
    let mut path = [0u8; libc::PATH_MAX as usize];
    // SAFETY: `link` ends with a zero byte. `readlink` writes at most `path.len()` bytes.
    let len = unsafe { libc::readlink(link.as_ptr().cast(), path.as_mut_ptr().cast(), path.len()) };
    let path = usize::try_from(len)
        .ok()
        .and_then(|len| path.get(..len))
        .unwrap_or_default();
    match path.strip_prefix(folder) {
        Some(rest) => rest.is_empty() || rest.starts_with(b"/") || folder == b"/",
        None => false,
    }
}

/// Writes the path `/proc/self/fd/N` and a zero byte to `to`.
fn own_descriptor(fd: c_int, to: &mut [u8; 32]) {
    let mut digits = [0u8; 10];
    let mut left = fd.unsigned_abs();
    let mut used = 0usize;
    for digit in digits.iter_mut().rev() {
        *digit = b'0'.wrapping_add((left % 10) as u8);
        left /= 10;
        used = used.saturating_add(1);
        if left == 0 {
            break;
        }
    }
    let digits = digits.iter().skip(digits.len().saturating_sub(used));
    // The path has 14 bytes and at most 10 digits, so the rest of `to` stays zero.
    for (to, from) in to.iter_mut().zip(b"/proc/self/fd/".iter().chain(digits)) {
        *to = *from;
    }
}

/// Declares functions that write to a descriptor. They return the number of written bytes or -1.
macro_rules! writes {
    ($($name:ident as $real:ident ( $($arg:ident : $type:ty),* );)*) => {$(
        /// Calls the C library's function of this name, or fails with ENOSPC if the disk is full.
        ///
        /// # Safety
        /// The arguments must be valid as the manual page requires.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name(fd: c_int, $($arg: $type),*) -> ssize_t {
            if refuse_write(fd) {
                return -1;
            }
            // SAFETY: the arguments are the caller's own.
            unsafe { real::$real(fd, $($arg),*) }
        }
    )*};
}

// `off_t` has 64 bits on this machine, so the names with 64 are the same functions.
writes! {
    write as write(from: *const c_void, len: size_t);
    pwrite as pwrite(from: *const c_void, len: size_t, at: off_t);
    pwrite64 as pwrite(from: *const c_void, len: size_t, at: off_t);
    writev as writev(from: *const iovec, count: c_int);
    pwritev as pwritev(from: *const iovec, count: c_int, at: off_t);
    pwritev64 as pwritev(from: *const iovec, count: c_int, at: off_t);
    pwritev2 as pwritev2(from: *const iovec, count: c_int, at: off_t, flags: c_int);
    pwritev64v2 as pwritev2(from: *const iovec, count: c_int, at: off_t, flags: c_int);
}

/// Declares functions that take a descriptor and return 0 or -1, each with the condition for its
/// refusal.
macro_rules! asks {
    ($($name:ident as $real:ident ( $fd:ident $(, $arg:ident : $type:ty)* ), if $refused:expr;)*) => {$(
        /// Calls the C library's function of this name, or fails with an injected error.
        ///
        /// # Safety
        /// The arguments must be valid as the manual page requires.
        #[unsafe(no_mangle)]
        pub unsafe extern "C" fn $name($fd: c_int $(, $arg: $type)*) -> c_int {
            if $refused {
                return -1;
            }
            // SAFETY: the arguments are the caller's own.
            unsafe { real::$real($fd $(, $arg)*) }
        }
    )*};
}

asks! {
    fsync as fsync(fd), if refuse_sync(fd) || fail_sync(fd);
    fdatasync as fdatasync(fd), if refuse_sync(fd) || fail_sync(fd);
    fallocate as fallocate(fd, mode: c_int, at: off_t, len: off_t), if takes_space(mode) && refuse_write(fd);
    fallocate64 as fallocate(fd, mode: c_int, at: off_t, len: off_t), if takes_space(mode) && refuse_write(fd);
}

/// Returns whether `fallocate` takes space in this mode. Punching holes and collapsing ranges free
/// it.
fn takes_space(mode: c_int) -> bool {
    mode & (libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_COLLAPSE_RANGE) == 0
}

/// Replaces posix_fallocate(3). It returns the error as its result and leaves `errno` unchanged.
///
/// # Safety
/// The arguments must be valid as the manual page requires.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn posix_fallocate(fd: c_int, at: off_t, len: off_t) -> c_int {
    let saved = real::errno();
    if refuse_write(fd) {
        real::set_errno(saved);
        return ENOSPC;
    }
    // SAFETY: the arguments are the caller's own.
    unsafe { real::posix_fallocate(fd, at, len) }
}

/// Replaces posix_fallocate(3) under its name for 64-bit offsets.
///
/// # Safety
/// The arguments must be valid as the manual page requires.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn posix_fallocate64(fd: c_int, at: off_t, len: off_t) -> c_int {
    // SAFETY: the arguments are the caller's own.
    unsafe { posix_fallocate(fd, at, len) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn descriptors_are_named_as_in_proc() {
        for (fd, name) in [(0, "0"), (7, "7"), (10, "10"), (i32::MAX, "2147483647")] {
            let mut link = [0; 32];
            own_descriptor(fd, &mut link);
            let end = link.iter().position(|byte| *byte == 0).unwrap();
            assert_eq!(link[..end], *format!("/proc/self/fd/{name}").as_bytes());
        }
    }
}
