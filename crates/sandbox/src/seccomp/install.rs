//! Installs a filter between fork and exec, and hands its listener to the harness.
// Code that runs between fork and exec has no safe wrapper.
#![allow(unsafe_code)]

use std::io;
use std::os::fd::{AsRawFd as _, FromRawFd as _, OwnedFd, RawFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt as _;
use std::process::Command;

use nix::errno::Errno;

/// The harness's end of the socket on which a new process sends its listener.
pub(super) struct Handover(UnixStream);

/// Control message with one descriptor, as cmsg(3) lays it out.
#[repr(C)]
struct Rights {
    header: libc::cmsghdr,
    descriptor: RawFd,
}

/// Makes the command's process install this filter just before it executes its program.
pub(super) fn before_exec(
    command: &mut Command,
    mut filter: Vec<libc::sock_filter>,
) -> io::Result<Handover> {
    let (ours, theirs) = UnixStream::pair()?;
    let install_and_send = move || {
        let listener = install(&mut filter)?;
        // SAFETY: `transfer` passes a message whose buffers are valid during the call.
        let send = |message: *mut _| unsafe { libc::sendmsg(theirs.as_raw_fd(), message, 0) };
        // The kernel closes the process's own listener at the exec.
        transfer(listener, send)?;
        Ok(())
    };
    // SAFETY: between fork and exec only async-signal-safe calls are allowed. These are plain system calls.
    // Nothing allocates, locks or panics.
    unsafe { command.pre_exec(install_and_send) };
    Ok(Handover(ours))
}

/// Installs the filter for the calling thread and its future children. Returns its listener.
pub(super) fn in_this_thread(filter: &mut [libc::sock_filter]) -> io::Result<OwnedFd> {
    Ok(adopt(install(filter)?))
}

/// Takes a listener that the kernel has just given to this process.
fn adopt(listener: RawFd) -> OwnedFd {
    // SAFETY: the request takes a number. It lets caller and listener hand the processor to each other, and
    // kernels before 6.6 refuse it without harm.
    unsafe { libc::ioctl(listener, libc::SECCOMP_IOCTL_NOTIF_SET_FLAGS, 1u64) };
    // SAFETY: the kernel has just made this descriptor, and nothing else owns it.
    unsafe { OwnedFd::from_raw_fd(listener) }
}

/// Installs the filter, and returns its listener.
fn install(filter: &mut [libc::sock_filter]) -> Result<RawFd, Errno> {
    let program = libc::sock_fprog {
        len: filter.len() as u16,
        filter: filter.as_mut_ptr(),
    };
    // Without the second flag, older kernels slow the program down to guard against speculation.
    let needed = libc::SECCOMP_FILTER_FLAG_NEW_LISTENER | libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW;
    let with = |flags: libc::c_ulong| {
        let mode = libc::SECCOMP_SET_MODE_FILTER;
        // SAFETY: the kernel only reads the program, which outlives the call.
        Errno::result(unsafe { libc::syscall(libc::SYS_seccomp, mode, flags, &program) })
    };
    // With this flag of Linux 5.19, signals do not interrupt a call that the harness works on.
    let best = || match with(needed | libc::SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV) {
        Err(Errno::EINVAL) => with(needed),
        other => other,
    };
    let listener = match best() {
        // A plain user must first give up set-user-ID programs. Root's start scripts keep them.
        Err(Errno::EACCES) => nix::sys::prctl::set_no_new_privs().and_then(|()| best()),
        other => other,
    };
    listener.map(|listener| listener as RawFd)
}

/// Lets `call` send or receive one byte with a descriptor. Returns the descriptor that the message then has.
fn transfer(descriptor: RawFd, call: impl Fn(*mut libc::msghdr) -> isize) -> Result<RawFd, Errno> {
    // SAFETY: both structures consist of numbers and pointers, and all of them may be zero.
    let (mut rights, mut message): (Rights, libc::msghdr) = unsafe { std::mem::zeroed() };
    rights.header.cmsg_len = (size_of::<libc::cmsghdr>() + size_of::<RawFd>()) as _;
    rights.header.cmsg_level = libc::SOL_SOCKET;
    rights.header.cmsg_type = libc::SCM_RIGHTS;
    rights.descriptor = descriptor;
    let mut byte = 0u8;
    let mut part = libc::iovec {
        iov_base: (&raw mut byte).cast(),
        iov_len: 1,
    };
    message.msg_iov = &raw mut part;
    message.msg_iovlen = 1;
    message.msg_control = (&raw mut rights).cast();
    message.msg_controllen = size_of::<Rights>() as _;
    loop {
        match Errno::result(call(&raw mut message)) {
            Err(Errno::EINTR) => {}
            result => return result.map(|_| rights.descriptor),
        }
    }
}

impl Handover {
    /// Waits for the listener. `None` if the command was dropped and no process has sent one.
    pub(super) fn receive(self) -> Option<OwnedFd> {
        let socket = self.0.as_raw_fd();
        // SAFETY: `transfer` passes a message whose buffers are valid during the call.
        let receive = |message| unsafe { libc::recvmsg(socket, message, libc::MSG_CMSG_CLOEXEC) };
        let listener = transfer(-1, receive).ok().filter(|number| *number >= 0)?;
        Some(adopt(listener))
    }
}
