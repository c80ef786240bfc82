//! System calls that a container needs.
// The libraries used here have no safe wrappers for them.
#![allow(unsafe_code)]

use std::ffi::CString;
use std::fs::File;
use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _};
use std::os::unix::ffi::OsStrExt as _;
use std::path::Path;

use nix::errno::Errno;
use nix::sys::signal::{SaFlags, SigAction, SigHandler, SigSet, Signal, sigaction};
use nix::unistd::Pid;

use super::User;

/// Docker's default set. Without the others, an entry script cannot set the machine's clock or remount a bind mount.
const CAPABILITIES: u64 = 0xa804_25fb;
/// From linux/mount.h.
const OPEN_TREE_CLONE: i32 = 1;
const MOVE_MOUNT_F_EMPTY_PATH: i32 = 4;

/// Makes a system call that takes only numbers.
fn call(number: libc::c_long, [first, second]: [libc::c_long; 2]) -> io::Result<()> {
    // SAFETY: all callers are in this file, and none of their calls accesses memory.
    Errno::result(unsafe { libc::syscall(number, first, second, 0usize, 0usize, 0usize) })?;
    Ok(())
}

pub(super) fn unshare(kinds: i32) -> io::Result<()> {
    call(libc::SYS_unshare, [kinds.into(), 0])
}

/// Enters namespaces of another process. `mnt` must be the last, because it changes /proc.
pub(super) fn enter(process: u32, kinds: &[&str]) -> io::Result<()> {
    kinds.iter().try_for_each(|kind| {
        let namespace = File::open(format!("/proc/{process}/ns/{kind}"))?;
        call(libc::SYS_setns, [namespace.as_raw_fd().into(), 0])
    })
}

/// Sends any signal, also a real-time one. Does nothing if the process has ended.
pub(super) fn signal(process: Pid, number: i32) {
    let _ = call(libc::SYS_kill, [process.as_raw().into(), number.into()]);
}

/// Gives a signal its default action.
pub(super) fn reset(signal: Signal, flags: SaFlags) {
    // SAFETY: this installs no handler. It fails only for signals whose action cannot change.
    let _ = unsafe {
        sigaction(
            signal,
            &SigAction::new(SigHandler::SigDfl, flags, SigSet::empty()),
        )
    };
}

/// Returns the child in the parent, and `None` in the child.
pub(super) fn fork() -> io::Result<Option<Pid>> {
    // SAFETY: the runtime has a single thread.
    let child = Errno::result(unsafe { libc::fork() })?;
    Ok((child != 0).then(|| Pid::from_raw(child)))
}

pub(super) fn set_host_name(name: &str) -> io::Result<()> {
    // SAFETY: the kernel reads this many bytes of the name.
    Errno::result(unsafe { libc::sethostname(name.as_ptr().cast(), name.len()) })?;
    Ok(())
}

/// Limits the capabilities of all programs that this process executes.
pub(super) fn limit_capabilities() -> io::Result<()> {
    for one in (0..64).filter(|one| CAPABILITIES >> one & 1 == 0) {
        match call(libc::SYS_prctl, [libc::PR_CAPBSET_DROP.into(), one]) {
            // This kernel has no more of them.
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => break,
            dropped => dropped?,
        }
    }
    Ok(())
}

pub(super) fn set_user(user: &User) -> io::Result<()> {
    // SAFETY: the kernel reads this many numbers of the list.
    Errno::result(unsafe { libc::setgroups(user.groups.len(), user.groups.as_ptr()) })?;
    call(libc::SYS_setgid, [user.gid.into(), 0])?;
    call(libc::SYS_setuid, [user.uid.into(), 0])
}

/// Makes a bind mount that has no place yet. It lacks the mounts below `source`.
pub(super) fn detached(source: &Path) -> io::Result<File> {
    let (source, flags) = (
        CString::new(source.as_os_str().as_bytes())?,
        OPEN_TREE_CLONE | libc::O_CLOEXEC,
    );
    // SAFETY: the path ends with a zero byte. Nothing else owns the new descriptor.
    unsafe {
        let tree = libc::syscall(libc::SYS_open_tree, libc::AT_FDCWD, source.as_ptr(), flags);
        Ok(File::from_raw_fd(Errno::result(tree)? as i32))
    }
}

/// Gives such a mount its place.
pub(super) fn attach(tree: &File, target: &Path) -> io::Result<()> {
    let target = CString::new(target.as_os_str().as_bytes())?;
    let (tree, from, to, flags) = (
        tree.as_raw_fd(),
        c"".as_ptr(),
        target.as_ptr(),
        MOVE_MOUNT_F_EMPTY_PATH,
    );
    // SAFETY: both paths end with a zero byte, and outlive the call.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_move_mount, tree, from, libc::AT_FDCWD, to, flags)
    })?;
    Ok(())
}
