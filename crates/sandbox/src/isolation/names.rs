//! Host names inside the sandbox: the name that a process has, and the names that resolve.
// The libraries used here have no safe wrappers for these system calls.
#![allow(unsafe_code)]

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd as _;
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use nix::errno::Errno;

use crate::isolation::{entered, namespaces};

/// Lets all processes of the sandbox see this file as `/etc/hosts`.
///
/// # Errors
/// This process is in no sandbox, or the machine has no `/etc/hosts`.
pub fn use_hosts(file: &Path) -> io::Result<()> {
    if !entered() {
        return Err(io::Error::other("host names need the sandbox"));
    }
    let file = CString::new(file.as_os_str().as_bytes())?;
    namespaces::mount(&file, c"/etc/hosts", libc::MS_BIND)
}

/// Calls `spawn` on this thread. Processes that it starts have this host name, or else that of the machine.
///
/// # Errors
/// `spawn` fails, or this process is in no sandbox and may not create a namespace.
pub fn as_host<T>(name: Option<&str>, spawn: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
    let Some(name) = name else {
        return spawn();
    };
    let own = File::open("/proc/thread-self/ns/uts")?;
    // SAFETY: the argument is a number. The call only changes the namespace of this thread.
    Errno::result(unsafe { libc::unshare(libc::CLONE_NEWUTS) })?;
    // SAFETY: the kernel reads that many bytes of the name, which outlives the call.
    let named = Errno::result(unsafe { libc::sethostname(name.as_ptr().cast(), name.len()) });
    let spawned = named.map_err(io::Error::from).and_then(|_| spawn());
    // SAFETY: both arguments are numbers, and the descriptor is open.
    Errno::result(unsafe { libc::setns(own.as_raw_fd(), libc::CLONE_NEWUTS) })?;
    spawned
}
