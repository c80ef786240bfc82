//! Read leases of `fcntl(2)`. A process that opens a leased file for writing waits until the holder lets it go on.
// The libraries used here have no wrappers for leases.
#![allow(unsafe_code)]

use std::fs::File;
use std::os::fd::AsRawFd as _;

const F_SETSIG: libc::c_int = 10;

fn control(file: &File, command: libc::c_int, argument: libc::c_int) -> libc::c_int {
    // SAFETY: the descriptor is open, and the commands of this module take a number.
    unsafe { libc::fcntl(file.as_raw_fd(), command, argument) }
}

/// Leases a file that is open only for reading. Returns false if it has a writer, or if its file system has no leases.
pub fn take(file: &File) -> bool {
    // The kernel announces a writer with SIGIO, which would end this process. SIGURG is ignored.
    control(file, F_SETSIG, libc::SIGURG) == 0
        && control(file, libc::F_SETLEASE, libc::F_RDLCK) == 0
}

/// Returns true if a writer waits for a file that was leased.
pub fn is_wanted(file: &File) -> bool {
    control(file, libc::F_GETLEASE, 0) == libc::F_UNLCK
}

/// Lets the writers go on.
pub fn release(file: &File) {
    control(file, libc::F_SETLEASE, libc::F_UNLCK);
}
